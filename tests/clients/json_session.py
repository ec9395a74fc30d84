"""A session with etcd's API as JSON, over any HTTP client."""

import json
import time
from typing import Any, Callable, Protocol

from harness import b64, unb64, wait
from session import PATIENCE, SECURE, Writer, check_remaining, expect, kill_leader, restart, step


class Call(Protocol):
    """A POST request that is under way."""

    @property
    def lines(self) -> list[str]:
        """Of the response's body, so far."""

    def outcome(self, seconds: float = 0) -> str:
        """Waits so long for the end. The HTTP status, a description of the failure, or '' if it goes on."""


# Starts a call, given its URL, its token (which may be empty) and its body.
Post = Callable[[str, str, str], Call]


class Refused(Exception):
    """What a member answers, or the HTTP client says, instead of an answer."""


class Api:
    """The members of a cluster. It uses one address at a time, and the next one after a failure."""

    def __init__(self, post: Post, addresses: list[str], token: str = '') -> None:
        self.post = post
        self.addresses = list(addresses)
        self.token = token

    def at(self, *addresses: str) -> 'Api':
        """Other members, with the same token."""
        return Api(self.post, list(addresses), self.token)

    def logged_in(self, user: str) -> 'Api':
        if not SECURE:
            return self
        token = self.ask('auth/authenticate', {'name': user, 'password': f'{user}-secret'})['token']
        return Api(self.post, self.addresses, token)

    def start(self, path: str, request: dict[str, Any]) -> Call:
        scheme = 'https' if SECURE else 'http'
        return self.post(f'{scheme}://{self.addresses[0]}/v3/{path}', self.token, json.dumps(request))

    def ask(self, path: str, request: dict[str, Any]) -> Any:
        """The answer of one member, which is asked once."""
        call = self.start(path, request)
        outcome = call.outcome(10)
        if outcome == '200':
            return json.loads(call.lines[0])
        if not outcome.isdigit() or outcome == '503':
            self.addresses.append(self.addresses.pop(0))
        raise Refused(f'{outcome or "no answer"} {call.lines}')

    def expect_refusal(self, path: str, request: dict[str, Any], reason: str) -> None:
        try:
            self.ask(path, request)
        except Refused as refusal:
            assert reason in str(refusal), refusal
        else:
            raise AssertionError(f'{path} {request} is not refused')

    def read(self, path: str, request: dict[str, Any]) -> Any:
        """The answer of the first member that has one: to ask twice does no harm."""
        for _ in self.addresses[1:]:
            try:
                return self.ask(path, request)
            except Refused as refusal:
                print(path, refusal)
        return self.ask(path, request)

    def put(self, key: str, value: str, **more: Any) -> Any:
        return self.ask('kv/put', {'key': b64(key), 'value': b64(value), **more})

    def get(self, key: str, **more: Any) -> list[str]:
        """Values, in the order of the keys."""
        answer = self.read('kv/range', {'key': b64(key), **more})
        return [unb64(pair.get('value', '')) for pair in answer.get('kvs', [])]

    def watch(self, revision: int) -> Call:
        request = {'create_request': {'key': b64('count'), 'start_revision': revision}}
        return self.start('watch', request)


def events(watch: Call) -> list[tuple[int, str]]:
    """The values that a watch has told, with their revisions."""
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
    expect(api.ask('kv/deleterange', {'key': b64('fruit/'), **fruit})['deleted'], '2')
    expect(api.get('fruit/apple'), [])

    step('transactions')
    once = {'compare': [{'key': b64('once'), 'target': 'CREATE', 'create_revision': 0}],
            'success': [{'request_put': {'key': b64('once'), 'value': b64('a')}}],
            'failure': [{'request_range': {'key': b64('once')}}]}
    expect(api.ask('kv/txn', once)['succeeded'], True)
    again = api.ask('kv/txn', once)
    expect(again.get('succeeded', False), False)
    expect(unb64(again['responses'][0]['response_range']['kvs'][0]['value']), 'a')


def run(post: Post, addresses: list[str]) -> None:
    anonymous = Api(post, addresses)
    api = anonymous.logged_in('app')
    keys_and_txns(api)

    if SECURE:
        step('users may do what their roles permit, and a certificate names none')
        api.expect_refusal('kv/put', {'key': b64('zone')}, 'permission denied')
        anonymous.expect_refusal('kv/range', {'key': b64('once')}, 'user name is empty')

    step('the leader dies while keys are written and watched')
    began = int(api.put('began', '')['header']['revision'])
    watches = {address: api.at(address).watch(began) for address in addresses}
    lease = api.ask('lease/grant', {'TTL': 60})['ID']
    granted = time.monotonic()
    api.put('leased', 'x', lease=lease)
    lock = api.ask('lock/lock', {'name': b64('lock'), 'lease': lease})['key']
    writer = Writer(lambda value: int(api.put('count', value)['header']['revision']))
    writer.go_on(30)
    killed = kill_leader()
    wait('the end of the watch at the leader', watches[killed].outcome)
    seen = events(watches.pop(killed))
    survivors = api.at(*watches)
    moved = survivors.watch(seen[-1][0] + 1 if seen else began)
    writer.go_on(30)

    step('leases live on, and no longer than they should')
    check_remaining(lambda: int(survivors.read('lease/timetolive', {'ID': lease})['TTL']), 60, granted)
    expect(survivors.ask('lease/keepalive', {'ID': lease})['result']['TTL'], '60')
    expect(survivors.get('leased'), ['x'])

    step('a lock is held until it is given back')
    waiting = survivors.start('lock/lock',
                              {'name': b64('lock'), 'lease': survivors.ask('lease/grant', {'TTL': 60})['ID']})
    wait('who waits stands in the queue', lambda: len(survivors.get('lock/', range_end=b64('lock0'))) == 2)
    expect(waiting.outcome(), '')
    survivors.ask('lock/unlock', {'key': lock})
    expect(waiting.outcome(PATIENCE), '200')
    survivors.ask('lease/revoke', {'ID': lease})
    expect(survivors.get('leased'), [])

    step('the dead member comes back, and knows all')
    expect(restart(), killed)
    writer.go_on(10)
    writer.stop()
    newest = survivors.read('kv/range', {'key': b64('count')})['kvs'][0]
    revision, value = int(newest['mod_revision']), unb64(newest['value'])
    expect(api.at(killed).get('count'), [value])

    step('watches have missed and repeated nothing')
    late = api.at(killed).watch(began)
    wait('the last event', lambda: all(events(watch)[-1:] == [(revision, value)]
                                       for watch in [late, moved, *watches.values()]))
    for told in (events(late), seen + events(moved), *map(events, watches.values())):
        writer.check(told)
        expect(told, events(late))

    step('a compaction')
    survivors.logged_in('root').ask('kv/compaction', {'revision': revision})
    survivors.expect_refusal('kv/range', {'key': b64('count'), 'revision': began},
                             'required revision has been compacted')
    refused = survivors.watch(began)
    wait('an end of the watch', lambda: len(refused.lines) > 1)
    expect(json.loads(refused.lines[1])['result']['compact_revision'], str(revision))
