"""A session with etcd's API as JSON, over any HTTP client."""

import json
import time
from typing import Any, Callable, Protocol

from harness import b64, unb64, wait
from session import TIMEOUT, SECURE, Writer, check_remaining, expect, kill_leader, restart, step


class Call(Protocol):
    """A POST request in flight."""

    @property
    def lines(self) -> list[str]:
        """The lines of the response body received so far."""

    def outcome(self, seconds: float = 0) -> str:
        """Waits up to `seconds`. Returns the HTTP status, a description of the failure, or '' if still in flight."""


# Starts a call, given its URL, its token (which may be empty) and its body.
Post = Callable[[str, str, str], Call]


class RequestError(Exception):
    """An error response, or a failure of the HTTP client."""


class Api:
    """A client of a cluster. It uses one address at a time, and the next one after a failure."""

    def __init__(self, post: Post, addresses: list[str], token: str = '') -> None:
        self.post = post
        self.addresses = list(addresses)
        self.token = token

    def at(self, *addresses: str) -> 'Api':
        """Returns a client of other members, with the same token."""
        return Api(self.post, list(addresses), self.token)

    def logged_in(self, user: str) -> 'Api':
        if not SECURE:
            return self
        token = self.request('auth/authenticate', {'name': user, 'password': f'{user}-secret'})['token']
        return Api(self.post, self.addresses, token)

    def start(self, path: str, body: dict[str, Any]) -> Call:
        scheme = 'https' if SECURE else 'http'
        return self.post(f'{scheme}://{self.addresses[0]}/v3/{path}', self.token, json.dumps(body))

    def request(self, path: str, body: dict[str, Any]) -> Any:
        """Sends the request once to the current member. Returns the response, or raises RequestError."""
        call = self.start(path, body)
        outcome = call.outcome(10)
        if outcome == '200':
            return json.loads(call.lines[0])
        if not outcome.isdigit() or outcome == '503':
            self.addresses.append(self.addresses.pop(0))
        raise RequestError(f'{outcome or "no response"} {call.lines}')

    def expect_error(self, path: str, body: dict[str, Any], reason: str) -> None:
        try:
            self.request(path, body)
        except RequestError as error:
            assert reason in str(error), error
        else:
            raise AssertionError(f'{path} {body} is not refused')

    def read(self, path: str, body: dict[str, Any]) -> Any:
        """Tries the members in turn. The request must be idempotent."""
        for _ in self.addresses[1:]:
            try:
                return self.request(path, body)
            except RequestError as error:
                print(path, error)
        return self.request(path, body)

    def put(self, key: str, value: str, **more: Any) -> Any:
        return self.request('kv/put', {'key': b64(key), 'value': b64(value), **more})

    def get(self, key: str, **more: Any) -> list[str]:
        """Returns the values in key order."""
        response = self.read('kv/range', {'key': b64(key), **more})
        return [unb64(pair.get('value', '')) for pair in response.get('kvs', [])]

    def watch(self, revision: int) -> Call:
        body = {'create_request': {'key': b64('count'), 'start_revision': revision}}
        return self.start('watch', body)


def events(watch: Call) -> list[tuple[int, str]]:
    """Returns the revision and value of each event that the watch has received."""
    return [(int(event['kv']['mod_revision']), unb64(event['kv']['value']))
            for line in list(watch.lines) for event in json.loads(line)['result'].get('events', [])]


def keys_and_txns(api: Api) -> None:
    step('puts, gets and ranges')
    api.put('fruit/apple', 'red')
    changed = api.put('fruit/apple', 'green', prev_kv=True)
    expect(unb64(changed['prev_kv']['value']), 'red')
    api.put('fruit/banana', 'yellow')
    fruit = {'range_end': b64('fruit0')}
    expect(api.get('fruit/', **fruit), ['green', 'yellow'])
    expect(api.get('fruit/', **fruit, sort_order='DESCEND', sort_target='KEY', limit=1), ['yellow'])
    expect(api.get('fruit/', **fruit, revision=changed['header']['revision']), ['green'])
    expect(api.read('kv/range', {'key': b64('fruit/'), **fruit, 'count_only': True})['count'], '2')
    expect(api.request('kv/deleterange', {'key': b64('fruit/'), **fruit})['deleted'], '2')
    expect(api.get('fruit/apple'), [])

    step('transactions')
    once = {'compare': [{'key': b64('once'), 'target': 'CREATE', 'create_revision': 0}],
            'success': [{'request_put': {'key': b64('once'), 'value': b64('a')}}],
            'failure': [{'request_range': {'key': b64('once')}}]}
    expect(api.request('kv/txn', once)['succeeded'], True)
    again = api.request('kv/txn', once)
    expect(again.get('succeeded', False), False)
    expect(unb64(again['responses'][0]['response_range']['kvs'][0]['value']), 'a')


def run(post: Post, addresses: list[str]) -> None:
    anonymous = Api(post, addresses)
    api = anonymous.logged_in('app')
    keys_and_txns(api)

    if SECURE:
        step('roles limit what users may do, and a certificate identifies no user')
        api.expect_error('kv/put', {'key': b64('zone')}, 'permission denied')
        anonymous.expect_error('kv/range', {'key': b64('once')}, 'user name is empty')

    step('the leader dies while keys are written and watched')
    began = int(api.put('began', '')['header']['revision'])
    watches = {address: api.at(address).watch(began) for address in addresses}
    lease = api.request('lease/grant', {'TTL': 60})['ID']
    granted = time.monotonic()
    api.put('leased', 'x', lease=lease)
    lock = api.request('lock/lock', {'name': b64('lock'), 'lease': lease})['key']
    writer = Writer(lambda value: int(api.put('count', value)['header']['revision']))
    writer.await_puts(30)
    killed = kill_leader()
    wait('the end of the watch at the leader', watches[killed].outcome)
    seen = events(watches.pop(killed))
    survivors = api.at(*watches)
    moved = survivors.watch(seen[-1][0] + 1 if seen else began)
    writer.await_puts(30)

    step('leases survive the failover with their remaining TTL')
    check_remaining(lambda: int(survivors.read('lease/timetolive', {'ID': lease})['TTL']), 60, granted)
    expect(survivors.request('lease/keepalive', {'ID': lease})['result']['TTL'], '60')
    expect(survivors.get('leased'), ['x'])

    step('a lock is held until released')
    waiting = survivors.start('lock/lock',
                              {'name': b64('lock'), 'lease': survivors.request('lease/grant', {'TTL': 60})['ID']})
    wait('the key of the waiter', lambda: len(survivors.get('lock/', range_end=b64('lock0'))) == 2)
    expect(waiting.outcome(), '')
    survivors.request('lock/unlock', {'key': lock})
    expect(waiting.outcome(TIMEOUT), '200')
    survivors.request('lease/revoke', {'ID': lease})
    expect(survivors.get('leased'), [])

    step('the killed member restarts and catches up')
    expect(restart(), killed)
    writer.await_puts(10)
    writer.stop()
    newest = survivors.read('kv/range', {'key': b64('count')})['kvs'][0]
    revision, value = int(newest['mod_revision']), unb64(newest['value'])
    expect(api.at(killed).get('count'), [value])

    step('watches have missed and repeated nothing')
    late = api.at(killed).watch(began)
    wait('the last event', lambda: all(events(watch)[-1:] == [(revision, value)]
                                       for watch in [late, moved, *watches.values()]))
    for received in (events(late), seen + events(moved), *map(events, watches.values())):
        writer.check(received)
        expect(received, events(late))

    step('a compaction')
    survivors.logged_in('root').request('kv/compaction', {'revision': revision})
    survivors.expect_error('kv/range', {'key': b64('count'), 'revision': began},
                           'required revision has been compacted')
    refused = survivors.watch(began)
    wait('the cancellation of the watch', lambda: len(refused.lines) > 1)
    expect(json.loads(refused.lines[1])['result']['compact_revision'], str(revision))
