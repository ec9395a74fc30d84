#!/usr/bin/env python3
"""Patroni, with a primary and a replica, moves from etcd to Lockstep and back.

usage: patroni_switchover.py PATRONI POSTGRES_BIN BIN ADDRESSES

Run by run_session.py --standby. Patroni itself writes too rarely to measure a pause, so other keys are written too.
"""

import contextlib
import json
import signal
import sys
import tempfile
import time
from typing import Any, Callable

from harness import b64, unb64, wait
from patroni_session import TTL, Patroni, call, change_settings
from session import expect, note, step
from switchover import Load, Stores, Throttle

NAMES = ('first', 'second')


def make_put(address: str, key: str) -> Callable[[str], int]:
    def put(value: str) -> int:
        response = call(address, 'kv/put', {'key': b64(key), 'value': b64(value)})
        assert 'header' in response, response.get('message', 'a closed connection')
        return int(response['header']['revision'])
    return put


def read(address: str, key: str, revision: int = 0) -> Any:
    return call(address, 'kv/range', {'key': b64(key), 'revision': revision})['kvs'][0]


def identity(instances: list[Patroni], address: str) -> list[Any]:
    """What a failover, a demotion or a lost lease would change."""
    statuses = [instance.get('/patroni') for instance in instances]
    keys = [read(address, f'/service/orders/{key}') for key in ('leader', *(f'members/{name}' for name in NAMES))]
    return [keys[0]['value'], *((key['lease'], key['create_revision']) for key in keys),
            *((status['role'], status['timeline'], status['postmaster_start_time']) for status in statuses)]


def run(start: Callable[[str], Patroni], stores: Stores) -> None:
    primary = start(NAMES[0])
    wait('a primary', primary.is_primary)
    wait('Patroni holds the leader key', lambda: 'the leader with the lock' in primary.log())
    replica = start(NAMES[1])
    wait('a replica', lambda: replica.get('/patroni').get('replication_state') == 'streaming')
    instances = [primary, replica]
    before = identity(instances, stores.address)
    expect(before[0], b64(NAMES[0]))
    load = Load(lambda number: make_put(stores.address, f'count-{number}'))

    def check_after_ttl(mark: int) -> None:
        end = time.monotonic() + TTL + 4
        while time.monotonic() < end:
            assert primary.is_primary(), 'the primary has stopped'
            time.sleep(0.5)
        expect(identity(instances, stores.address), before)
        for instance in instances:
            assert 'demot' not in instance.log().lower(), 'Patroni has demoted its primary'
        change_settings(primary, stores.address, mark)
        wait('the replica has the new settings', lambda: replica.get('/config').get('mark') == mark)

    step('Patroni moves to Lockstep: after a TTL, the leader, timeline and leases are the same')
    with load.measure('switchover to Lockstep'):
        stores.move_to_lockstep()
    stores.stop_etcd()
    # etcd is down for longer than the TTL. The replay would not catch up with so many writes on a busy machine.
    load.stop()
    check_after_ttl(1)

    step('Lockstep replays its revisions to etcd')
    stores.replay()
    later_load = Load(lambda number: make_put(stores.address, f'later-{number}'))

    step('Patroni moves back to etcd: after a TTL, the leader, timeline and leases are the same')
    with later_load.measure('switchover to etcd'), Throttle(stores, later_load):
        stores.move_to_etcd()
    later_load.stop()
    check_after_ttl(2)

    step('etcd has each acknowledged write at its revision')
    for prefix, each in (('count', load), ('later', later_load)):
        for number, writer in enumerate(each.writers):
            request = {'create_request': {'key': b64(f'{prefix}-{number}'), 'start_revision': 1}}
            events: list[tuple[int, str]] = []
            with stores.etcd[1].send('watch', request).getresponse() as stream:
                while not events or events[-1][0] < max(writer.revisions.values()):
                    events += [(int(event['kv']['mod_revision']), unb64(event['kv']['value']))
                               for event in json.loads(stream.readline())['result'].get('events', [])]
            writer.check(events)
    for name, instance in zip(NAMES, instances):
        note(f'{name} has logged {instance.log().count(" ERROR: ")} errors')


def main() -> None:
    program, postgres_bin, programs, addresses = sys.argv[1:]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    step('Patroni bootstraps a primary and a replica on etcd, behind HAProxy')
    with contextlib.ExitStack() as stack:
        stores = Stores(stack, programs, addresses)

        def start(name: str) -> Patroni:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix='lockstep-patroni-'))
            # Without use_proxies, Patroni discovers etcd's members, and bypasses HAProxy.
            patroni = Patroni(program, postgres_bin, [stores.address], directory, name, use_proxies=True)
            stack.callback(patroni.stop)
            stack.callback(lambda: print(*patroni.log().splitlines()[-10:], sep='\n', flush=True))
            return patroni
        run(start, stores)


if __name__ == '__main__':
    main()
