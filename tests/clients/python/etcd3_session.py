#!/usr/bin/env python3
"""A session of python-etcd3, for run_session.py. Each of its clients connects to one member.

usage: etcd3_session.py ADDRESS,ADDRESS,ADDRESS
"""

import sys
import time
from typing import Any

from harness import wait
from session import SECURE, Writer, check_remaining, expect, kill_leader, restart, skip, step

try:
    import etcd3  # type: ignore[import]
except ImportError:
    skip('there is no python3-etcd3')


def connect(address: str, user: str = 'app') -> Any:
    """Without a user, the certificate identifies the client."""
    host, port = address.split(':')
    options = {}
    if SECURE:
        options = {'ca_cert': f'{SECURE}/members.pem', 'cert_cert': f'{SECURE}/guest.pem',
                   'cert_key': f'{SECURE}/guest.key'}
        if user:
            options |= {'user': user, 'password': f'{user}-secret'}
    return etcd3.client(host=host, port=int(port), timeout=10, **options)


def permissions(client: Any, address: str) -> None:
    step('roles limit what users may do')
    guest = connect(address, user='')
    expect(guest.get('once')[0], b'd')
    for writer, key in ((client, 'zone'), (guest, 'once')):
        try:
            writer.put(key, 'x')
        except Exception as error:  # pylint: disable=broad-except
            assert 'etcdserver: permission denied' in str(error), error
        else:
            raise AssertionError(f'{key} was put')


def pairs(found: Any) -> list[tuple[bytes, bytes]]:
    return [(meta.key, value) for value, meta in found]


def keys_and_txns(client: Any) -> None:
    step('puts, gets and ranges')
    client.put('fruit/apple', 'red')
    expect(client.put('fruit/apple', 'green', prev_kv=True).prev_kv.value, b'red')
    value, meta = client.get('fruit/apple')
    expect((value, meta.version), (b'green', 2))
    expect(client.get('fruit/none'), (None, None))
    client.put('fruit/banana', b'\x00\xff')
    client.put('fruit/cherry', '')
    expect(pairs(client.get_prefix('fruit/', sort_order='descend')),
           [(b'fruit/cherry', b''), (b'fruit/banana', b'\x00\xff'), (b'fruit/apple', b'green')])
    expect(pairs(client.get_range('fruit/b', 'fruit/c')), [(b'fruit/banana', b'\x00\xff')])
    expect(client.delete('fruit/apple'), True)
    expect(client.delete('fruit/apple'), False)
    expect(client.delete_prefix('fruit/').deleted, 2)

    step('transactions')
    expect(client.put_if_not_exists('once', 'a'), True)
    expect(client.put_if_not_exists('once', 'b'), False)
    expect(client.replace('once', 'b', 'c'), False)
    expect(client.replace('once', 'a', 'c'), True)
    on = client.transactions
    for version, expected in ((2, True), (9, False)):
        done, responses = client.transaction(
            compare=[on.version('once') == version, on.value('once') > 'b'],
            success=[on.put('once', 'd'), on.delete('none')], failure=[on.get('once')])
        expect(done, expected)
    expect([pairs(found) for found in responses], [[(b'once', b'd')]])


class Watch:
    """Collects the events of a key. After an error, start() resumes from the next revision."""

    def __init__(self, client: Any, key: str, revision: int) -> None:
        self.key = key
        self.next = revision
        self.events: list[tuple[int, str]] = []
        self.last_response_at = 0.0
        self.error: Exception | None = None
        self.start(client)

    def start(self, client: Any) -> None:
        self.error = None
        client.add_watch_callback(self.key, self.on_response, start_revision=self.next)

    def on_response(self, response: Any) -> None:
        if isinstance(response, Exception):
            self.error = response
            return
        self.last_response_at = time.monotonic()
        self.events += [(event.mod_revision, event.value.decode()) for event in response.events]
        self.next = response.header.revision + 1


def main() -> None:
    clients = {address: connect(address) for address in sys.argv[1].split(',')}
    first, *_ = clients.values()
    keys_and_txns(first)
    if SECURE:
        permissions(first, next(iter(clients)))

    step('the leader dies while keys are written and watched')
    leader = next(member for member in first.members if member.id == first.status().leader.id)
    leader_address = leader.client_urls[0].partition('://')[2]
    to_leader = clients[leader_address]
    follower_address, other_address = (address for address in clients if address != leader_address)
    follower, other = clients[follower_address], clients[other_address]
    began = follower.put('began', '').header.revision
    lease = follower.lease(60)
    granted = time.monotonic()
    follower.put('leased', 'x', lease=lease)
    short_requested = time.monotonic()  # the TTL starts before the response arrives
    short = other.lease(5)
    other.put('short', 'x', lease=short)
    lock = to_leader.lock('lock', ttl=60)
    expect(lock.acquire(), True)
    stays, moves = Watch(follower, 'count', began), Watch(to_leader, 'count', began)
    expiry = Watch(other, 'short', began)
    writer = Writer(lambda value: other.put('count', value).header.revision)
    writer.await_puts(30)
    expect(kill_leader(), leader_address)
    wait('the end of the watch at the leader', lambda: moves.error)
    moves.start(other)
    writer.await_puts(30)

    step('leases survive the failover with their remaining TTL')
    check_remaining(lambda: lease.remaining_ttl, 60, granted)
    expect(lease.keys, [b'leased'])
    wait('the expiry of the short lease', lambda: len(expiry.events) == 2)
    lived = expiry.last_response_at - short_requested
    assert 4.99 <= lived < 9, f'5 s took {lived:.1f}'
    expect(other.get('short'), (None, None))
    expect([response.TTL for response in lease.refresh()], [60])
    lease.revoke()
    expect(follower.get('leased'), (None, None))

    step('a lock is held until released')
    # Send a rival's request directly: with current versions of tenacity, this client cannot wait for a lock.
    expect(other.put_if_not_exists(lock.key, 'rival'), False)
    rival = other.lock('lock', ttl=60)
    lock.etcd_client = follower
    expect((lock.is_acquired(), lock.release()), (True, True))
    expect((rival.acquire(), lock.is_acquired()), (True, False))

    step('the killed member restarts and catches up')
    expect(restart(), leader_address)
    writer.await_puts(20)
    writer.stop()
    last = other.get('count')[0]
    wait('a response from the member', lambda: is_reachable(to_leader))
    expect(to_leader.get('count')[0], last)

    step('watches have missed and repeated nothing')
    newest = other.get('count')[1].mod_revision
    watches = [Watch(to_leader, 'count', began), stays, moves]
    wait('the last event', lambda: all(watch.next > newest for watch in watches))
    for watch in watches:
        writer.check(watch.events)
        expect(watch.events, watches[0].events)

    step('a compaction')
    connect(other_address, 'root').compact(newest)
    refused = Watch(other, 'count', newest - 1)  # the others may not have applied the compaction yet
    wait('the cancellation of the watch', lambda: refused.error)
    expect((refused.events, getattr(refused.error, 'compacted_revision', None)), ([], newest))


def is_reachable(client: Any) -> bool:
    try:
        client.get('count')
        return True
    except etcd3.exceptions.Etcd3Exception:
        return False


main()
