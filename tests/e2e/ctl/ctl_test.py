#!/usr/bin/env python3
"""lockstepctl as people use it: ranges, watches, locks, and a cluster that is taken over, while leaders die.

usage: ctl_test.py BIN [TEST...]

BIN holds lockstepd and lockstepctl; etcd must be in PATH. Speaks TAP.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from typing import Callable

from ctl_support import Cluster, Etcd, Proxy
from nodes import TIMING, Nodes, free_ports, run_tests


class Tests:
    """Those of one cluster."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.wait = cluster.nodes.wait
        self.run = cluster.run

    def a_range_is_read_in_pages(self) -> None:
        self.cluster.fill('page/', 2500)
        revision = json.loads(self.run('--json', 'get', '--prefix', 'page/', '--limit', '1'))['revision']
        self.run('put', 'page/00001', 'new')
        names = [f'page/{number:05}' for number in range(2500)]
        assert self.run('get', '--prefix', 'page/', '--keys-only').split() == names
        assert self.run('get', '--prefix', 'page/', '--keys-only', '--order', 'descend').split() == names[::-1]
        then = self.run('get', 'page/', '--range-end', 'page/00003', '--revision', str(revision))
        assert then == 'page/00000 0\npage/00001 1\npage/00002 2\n', then
        assert self.run('get', '--prefix', 'page/', '--count-only') == '2500\n'
        some = json.loads(self.run('--json', 'get', '--from-key', 'page/00100', '--limit', '1200'))
        assert [one['key'] for one in some['keys']] == names[100:1300]
        assert some['ok'] and some['more'] and some['count'] >= 2400
        newest = self.run('get', '--prefix', 'page/', '--sort-by', 'modify', '--order', 'descend', '--limit', '1')
        assert newest == 'page/00001 new\n'
        assert self.run('get', '--prefix', 'page/', '--min-mod-rev', str(revision + 1)) == 'page/00001 new\n'
        assert self.run('get', '--prefix', 'none/', code=1) == ''
        assert json.loads(self.run('--json', 'get', '--prefix', 'none/', code=1))['keys'] == []

    def a_range_is_deleted(self) -> None:
        self.cluster.fill('gone/', 3)
        told = self.run('delete', '--prefix', 'gone/', '--previous')
        assert told == 'gone/00000 0\ngone/00001 1\ngone/00002 2\ndeleted 3\n', told
        self.run('delete', '--prefix', 'gone/', code=1)
        self.run('delete', '--prefix', '', code=2)

    def a_lease_holds_a_key(self) -> None:
        lease = self.run('lease', 'grant', '60s').strip()
        assert self.run('put', 'leased', 'v', '--lease', lease, '--previous').endswith(', was (absent)\n')
        shown = json.loads(self.run('--json', 'lease', 'show', lease))
        assert shown['ttl'] == 60 and shown['keys'] == [{'key': 'leased'}], shown
        assert self.run('lease', 'keep-alive', '--once', lease) == 'renewed for 60 s\n'
        assert lease in self.run('lease', 'list').split()
        assert self.run('lease', 'revoke', lease) == 'revoked 1 of 1\n'
        self.run('get', 'leased', code=1)
        self.run('lease', 'show', lease, code=1)
        self.run('lease', 'revoke', lease, code=1)
        self.run('put', 'leased', 'v', '--lease', lease, code=4)

    def a_watch_outlives_a_killed_leader(self) -> None:
        leader = self.cluster.leader()
        with self.cluster.begin('--json', 'watch', '--prefix', 'w/', 'alone', first=leader) as watch:
            self.wait('the watch', lambda: watch.said('watching from revision'))
            assert watch.said(self.cluster.nodes.client[leader]), watch.err
            for number in range(5):
                self.run('put', f'w/{number}', 'before')
            self.cluster.kill_leader()
            for number in range(5):
                self.run('put', f'w/{number}', 'after')
            self.run('delete', 'w/0')
            self.wait('all events', lambda: len(watch.out) >= 11)
            assert watch.said('the watch was interrupted; trying another member'), watch.err
        self.cluster.heal()
        events = [json.loads(line) for line in watch.out]
        told = [(event['event'], event['key'], event.get('value')) for event in events]
        assert told == [*(('put', f'w/{number}', value) for value in ('before', 'after') for number in range(5)),
                        ('delete', 'w/0', None)], told
        revisions = [event['revision'] for event in events]
        assert revisions == sorted(set(revisions)), revisions

    def a_watch_runs_a_command(self) -> None:
        script = 'read -r line; echo "$LOCKSTEP_EVENT|$LOCKSTEP_KEY|$LOCKSTEP_VALUE|$LOCKSTEP_PREVIOUS_VALUE|$line"'
        with self.cluster.begin('watch', 'run', '--previous', '--', 'sh', '-c', script) as watch:
            self.wait('the watch', lambda: watch.said('watching from'))
            self.run('put', 'run', '$(echo no) *')
            self.run('put', 'run', '2')
            self.wait('two commands', lambda: len(watch.out) == 2)
        assert watch.out[0].startswith('put|run|$(echo no) *||{"event":"put"'), watch.out
        assert watch.out[1].startswith('put|run|2|$(echo no) *|'), watch.out

    def what_was_compacted_is_named(self) -> None:
        revision = int(self.run('put', 'old', '1').split()[1])
        self.run('put', 'old', '2')
        assert self.run('get', 'old', '--revision', str(revision)) == '1\n'
        self.run('compact', str(revision + 1))
        error = self.cluster.explained('watch', 'old', '--revision', str(revision), code=4)
        assert f'the history before revision {revision + 1} was compacted' in error, error
        self.cluster.explained('get', 'old', '--revision', str(revision), code=4)

    def a_lock_is_held_by_one(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            # Each sees nobody else inside, and leaves again.
            script = f'mkdir {folder}/inside && sleep 0.2 && rmdir {folder}/inside; exit $((7 * $?))'
            lockers = [self.cluster.begin('lock', 'one', '--', 'sh', '-c', script) for _ in range(4)]
            assert [locker.end() for locker in lockers] == [0, 0, 0, 0], [locker.err for locker in lockers]
        self.run('lock', 'one', '--', 'sh', '-c', 'exit 9', code=9)
        self.run('lock', 'one', '--', 'there-is-no-such-program', code=127)
        self.run('get', '--prefix', 'one/', code=1)

    def a_lock_outlives_a_killed_leader(self) -> None:
        leader = self.cluster.leader()
        with self.cluster.begin('lock', 'held', first=leader) as holder:
            self.wait('the lock', lambda: len(holder.out) == 1)
            assert holder.out[0].startswith('held/'), holder.out
            with self.cluster.begin('lock', 'held', '--', 'echo', 'mine', first=leader) as next_one:
                self.cluster.kill_leader()
                self.cluster.leader()
                time.sleep(1)
                assert next_one.out == [], next_one.out
                self.cluster.explained('lock', 'held', '--wait', '300ms', code=4)
                assert holder.end(signal.SIGTERM) == 0, holder.err
                assert next_one.end() == 0 and next_one.out == ['mine'], (next_one.out, next_one.err)
        self.cluster.heal()

    def who_loses_a_lock_is_told(self) -> None:
        script = 'trap "echo told; exit 0" TERM; echo "$LOCKSTEP_LEASE"; while :; do sleep 0.1; done'
        with self.cluster.begin('lock', 'lost', '--ttl', '3s', '--', 'sh', '-c', script) as holder:
            self.wait('the lock', lambda: len(holder.out) == 1)
            self.run('lease', 'revoke', holder.out[0])
            assert holder.end() == 5 and holder.out[1:] == ['told'], (holder.out, holder.err)

    def a_signal_reaches_the_command(self) -> None:
        with self.cluster.begin('lock', 'signal', '--', 'sleep', '60') as holder:
            self.wait('the lock', lambda: subprocess.run(self.cluster.command('get', '--prefix', 'signal/'),
                                                         capture_output=True, check=False).returncode == 0)
            assert holder.end(signal.SIGTERM) == 128 + signal.SIGTERM, holder.err
        self.run('get', '--prefix', 'signal/', code=1)

    def one_leads(self) -> None:
        with self.cluster.begin('elect', 'president', 'first') as first:
            self.wait('a leader', lambda: len(first.out) == 1)
            with self.cluster.begin('elect', 'president', 'second') as second:
                self.wait('a candidate', lambda: self.run('get', '--prefix', 'president/', '--count-only') == '2\n')
                assert self.run('get', first.out[0]) == 'first\n' and not second.out
                assert first.end(signal.SIGINT) == 0
                self.wait('the next leader', lambda: len(second.out) == 1)

    def what_is_exported_can_be_imported(self) -> None:
        for key, value in (('x/1', b'\x00\xff\r\n'), ('x/2', 'ä"'.encode()), ('x/3', b'')):
            self.run('put', key, '-', given=value)
        lines = self.run('export', 'x/')
        assert len(lines.splitlines()) == 3
        self.run('delete', '--prefix', 'x/')
        saved = '\ufeff' + lines.replace('\n', '\r\n')
        assert self.run('import', '-', given=saved.encode('utf-16')) == 'imported 3 keys\n'
        assert self.run('import', '-', given=saved.encode()) == 'imported 0 keys; 3 already existed\n'
        values = [json.loads(line) for line in lines.splitlines()]
        again = [json.loads(line) for line in self.run('export', 'x/').splitlines()]
        assert [(one.get('value'), one.get('value_base64')) for one in again] == \
               [(one.get('value'), one.get('value_base64')) for one in values]
        self.run('put', 'x/3', 'mine')
        self.run('import', '-', given=lines.encode(), code=3)
        assert self.run('get', 'x/3') == 'mine\n'
        self.run('import', '-', '--overwrite', given=lines.encode())
        assert self.run('get', 'x/3') == '""\n'

    def a_bad_line_has_a_number(self) -> None:
        with tempfile.NamedTemporaryFile('w') as file:
            file.write('{"key":"good","value":"1"}\n\n{"key":"bad"}\n')
            file.flush()
            error = self.cluster.explained('import', file.name, code=2)
        assert 'line 3: expected either "value" or "value_base64"; imported 1 keys' in error, error
        assert self.run('get', 'good') == '1\n'


def contents(cluster: Cluster) -> dict[str, str]:
    """All keys and values."""
    keys = [json.loads(line) for line in cluster.run('export').splitlines()]
    return {key.get('key', ''): key.get('value', '') for key in keys}


def revoke_leases(cluster: Cluster) -> None:
    """Those of earlier tests, whose keys could expire between an import and the comparison."""
    for lease in cluster.run('lease', 'list').split():
        subprocess.run(cluster.command('lease', 'revoke', lease), capture_output=True, check=False)  # may have expired
    assert cluster.run('lease', 'list') == ''


def take_over(source: str, put: Callable[[str, str], None], target: Cluster, trouble: Callable[[], None]) -> None:
    """Imports while a client goes on to write, and something happens."""
    writing = threading.Event()
    written: dict[str, str] = {}

    def write() -> None:
        number = 0
        while writing.is_set():
            key, value = f'live/{number % 50}', str(number)
            put(key, value)
            written[key] = value
            number += 1
    writing.set()
    writer = threading.Thread(target=write)
    writer.start()
    try:
        # It dies, and is begun again.
        with target.begin('import', '--from', source) as first:
            target.nodes.wait('the beginning', lambda: int(target.run('get', '--all', '--count-only')) > 200)
            first.end(signal.SIGKILL)
        with target.begin('import', '--from', source) as second:
            trouble()
            target.nodes.wait('all but the last changes',
                              lambda: second.said('caught up') or second.process.poll() is not None, seconds=120)
            assert second.said('caught up'), second.err
            writing.clear()
            writer.join()
            assert second.end(signal.SIGTERM) == 0, second.err
            assert second.out[0].startswith('imported '), second.out
            assert second.said('resuming an unfinished import'), second.err
    finally:
        writing.clear()
        writer.join()
    there = contents(target)
    assert {key: there.get(key) for key in written} == written
    assert not any(key.startswith('lockstep/') for key in there)


def a_cluster_is_taken_over(source: Cluster, programs: str) -> None:
    """Leaders of both die meanwhile."""
    revoke_leases(source)
    source.fill('data/', 5000, size=20)
    lease = source.run('lease', 'grant', '20s').strip()
    source.run('put', 'leased', 'kept', '--lease', lease)
    with source.begin('lease', 'keep-alive', lease), Nodes(3, programs) as nodes:
        target = Cluster(nodes)
        nodes.ctl(1, 'put', 'mine', 'in the way')
        error = target.explained('import', '--from', source.nodes.client[1], code=4)
        assert 'the target already has 2 keys' in error, error
        target.run('delete', '--all')

        def kill_leaders() -> None:
            time.sleep(0.5)
            for cluster in (source, target):
                cluster.kill_leader()
                cluster.heal()
        take_over(','.join(source.nodes.client.values()), lambda key, value: void(source.run('put', key, value)),
                  target, kill_leaders)
        theirs = contents(source)
        assert contents(target) == theirs and len(theirs) > 5000
        assert json.loads(target.run('--json', 'lease', 'show', lease))['keys'] == [{'key': 'leased'}]


def a_copy_that_was_away_for_long_is_mended(source: Cluster, programs: str) -> None:
    """The source has forgotten what has changed since, and the target has lost a lease."""
    revoke_leases(source)
    lease = source.run('lease', 'grant', '3s').strip()
    with source.begin('lease', 'keep-alive', lease), Nodes(1, programs) as nodes:
        source.run('put', 'alive', 'yes', '--lease', lease)
        source.run('put', 'old', 'before')
        target = Cluster(nodes)
        with target.begin('import', '--overwrite', '--from', source.nodes.client[1]) as first:
            nodes.wait('all keys', lambda: first.said('caught up'))
            first.end(signal.SIGKILL)
        nodes.wait('the end of the lease', lambda: 'alive' not in contents(target))
        # With the history there, only the lease is to be mended.
        target.run('import', '--once', '--from', source.nodes.client[1])
        assert contents(target) == contents(source)

        with target.begin('import', '--overwrite', '--from', source.nodes.client[1]) as second:
            nodes.wait('all keys', lambda: second.said('caught up'))
            second.end(signal.SIGKILL)
        source.run('delete', 'old')
        revision = source.run('put', 'new', 'after').split()[1]
        source.run('compact', revision)
        error = target.explained('import', '--once', '--from', source.nodes.client[1], code=0)
        assert 'resuming an unfinished import' in error, error
        assert contents(target) == contents(source)


def an_import_resumes_before_its_last_write_commits(programs: str) -> None:
    with Nodes(1, programs) as source_nodes, Nodes(1, programs) as nodes:
        source, target = Cluster(source_nodes), Cluster(nodes)
        target.run('delete', '--all')
        with target.begin('import', '--from', source_nodes.client[1]) as first:
            nodes.wait('all keys', lambda: first.said('caught up'))
            first.end(signal.SIGKILL)
        source.run('put', 'late', 'v')
        mark = json.loads(nodes.get(1, 'lockstep/import'))
        source_nodes.running[1].send_signal(signal.SIGSTOP)
        with target.begin('import', '--once', '--from', source_nodes.client[1]) as second:
            nodes.wait('it has read the mark', lambda: second.said('resuming'))
            # What the killed process could have had in flight.
            target.run('put', 'late', 'v')
            target.run('put', 'lockstep/import', json.dumps({**mark, 'step': mark['step'] + 1}))
            source_nodes.running[1].send_signal(signal.SIGCONT)
            assert second.end() == 0, second.err
        assert contents(target) == contents(source)


def void(_: object) -> None:
    """For a call whose answer nobody needs."""


def an_etcd_is_taken_over(programs: str) -> None:
    with Nodes(1, programs) as nodes:
        target = Cluster(nodes)
        with Etcd(nodes) as etcd:
            address = etcd.address
            target.run('delete', '--all')
            there = [os.path.join(programs, 'lockstepctl'), '--timeout', '20s', '--endpoints', address]
            lines = ''.join(json.dumps({'key': f'data/{number}', 'value': 'etcd'}) + '\n' for number in range(3000))
            subprocess.run([*there, 'import', '-'], input=lines, text=True, check=True, stdout=subprocess.DEVNULL)
            lease = subprocess.run([*there, 'lease', 'grant', '600s'], check=True, capture_output=True, text=True)

            def put(key: str, value: str) -> None:
                subprocess.run([*there, 'put', key, value, '--lease', lease.stdout.strip()], check=True,
                               stdout=subprocess.DEVNULL)
            take_over(f'http://{address}', put, target, lambda: None)
            theirs = subprocess.run([*there, 'get', '--all'], check=True, capture_output=True, text=True).stdout
            assert target.run('get', '--all') == theirs


def a_distant_member_is_reached(cluster: Cluster) -> None:
    cluster.heal()
    with Proxy(cluster.nodes.client[1], handshake_seconds=1.5) as proxy:
        subprocess.run([cluster.command()[0], '--timeout', '20s', '--endpoints', proxy.address, 'put', 'far', 'away'],
                       check=True, stdout=subprocess.DEVNULL)


def a_follower_is_enough(programs: str) -> None:
    """The members know each other by client addresses at which the client reaches nobody."""
    with Nodes(3, programs) as nodes:
        reachable = dict(nodes.client)
        nodes.client = {node: f'127.0.0.1:{port}' for node, port in zip(reachable, free_ports(3))}
        for node, address in reachable.items():
            nodes.start(node, list(reachable), timing=[*TIMING, '--listen-client', address])
        nodes.client = reachable
        for address in reachable.values():
            subprocess.run([os.path.join(programs, 'lockstepctl'), '--timeout', '20s', '--endpoints', address,
                            'put', 'k', 'v'], check=True, stdout=subprocess.DEVNULL)


def the_server_is_not_linked(programs: str) -> None:
    libraries = subprocess.check_output(['ldd', os.path.join(programs, 'lockstepctl')], text=True)
    assert not any(name in libraries for name in ('microhttpd', 'prometheus', 'yaml')), libraries


def main() -> int:
    programs = os.path.abspath(sys.argv[1])
    with Nodes(3, programs) as nodes:
        cluster = Cluster(nodes)
        tests = Tests(cluster)
        known: dict[str, Callable[[], None]] = {
            name: getattr(tests, name) for name in vars(Tests) if '_' in name and name[0] != '_'}
        known['a_cluster_is_taken_over'] = lambda: a_cluster_is_taken_over(cluster, programs)
        known['a_copy_that_was_away_for_long_is_mended'] = \
            lambda: a_copy_that_was_away_for_long_is_mended(cluster, programs)
        known['an_import_resumes_before_its_last_write_commits'] = \
            lambda: an_import_resumes_before_its_last_write_commits(programs)
        known['a_distant_member_is_reached'] = lambda: a_distant_member_is_reached(cluster)
        known['a_follower_is_enough'] = lambda: a_follower_is_enough(programs)
        known['the_server_is_not_linked'] = lambda: the_server_is_not_linked(programs)
        known['an_etcd_is_taken_over'] = lambda: an_etcd_is_taken_over(programs)
        return run_tests({name: known[name] for name in sys.argv[2:] or known})


if __name__ == '__main__':
    sys.exit(main())
