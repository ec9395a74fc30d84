#!/usr/bin/env python3
"""A member whose disk stalls (injected by strace) harms only itself.

Usage: stalled_member_test.py DIRECTORY_OF_PROGRAMS
"""

import json
import os
import random
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from base64 import b64encode
from pathlib import Path

from disk_faults_test import failing
from nodes import Nodes, run_tests

MEMBERS = [1, 2, 3]
# Writes wait at 8 MiB behind a checkpoint.
FLAGS = ['--checkpoint-bytes', '1MiB', '--disk-stall-timeout-ms', '2000']
VALUE = b64encode(random.Random(1).randbytes(100_000)).decode()
PUTS = 200


def post(nodes, node, path, request):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    return direct.open(f'http://{nodes.client[node]}/v3/{path}', json.dumps(request).encode(), timeout=60)


def tracer_of(nodes, node):
    return int(Path(f'/proc/{nodes.running[node].pid}/status').read_text().split('TracerPid:')[1].split()[0])


def put(nodes, node, key):
    """Returns the revision. Fails if the put is refused or times out."""
    with post(nodes, node, 'kv/put', {'key': b64encode(key.encode()).decode(), 'value': VALUE}) as response:
        return int(json.load(response)['header']['revision'])


def start_with_slow_follower(nodes, delay, file, flags):
    """Node 1 follows, and its syncs of `file` are delayed. Returns the leader."""
    for node in MEMBERS:
        nodes.start(node, MEMBERS, timing=flags)
    nodes.put('k', 'v')
    nodes.stop(1)
    leader = nodes.leader()
    nodes.start(1, MEMBERS, failing(nodes, 'fdatasync', delay, file), flags)
    nodes.wait('node 1 serves', lambda: nodes.get(1, 'k') == 'v')
    return leader


def writes_through_a_follower_survive_a_stalled_checkpoint(programs):
    with Nodes(3, programs) as nodes:
        for node in MEMBERS:
            nodes.start(node, MEMBERS, timing=FLAGS)
        nodes.put('k', 'v')
        nodes.stop(1)
        # strace counts for each thread; `when` is past the calls of the start.
        nodes.start(1, MEMBERS, failing(nodes, 'fdatasync', 'delay_exit=300000000:when=3+', '1/state.db-wal'), FLAGS)
        nodes.wait('node 1 leads', lambda: nodes.leader() == 1
                   or nodes.ctl(nodes.leader(), 'leader', 'transfer', '1')['ok'])
        strace = tracer_of(nodes, 1)
        try:
            revisions = [put(nodes, 2, f'k{number}') for number in range(PUTS)]
            assert revisions == list(range(revisions[0], revisions[0] + PUTS)), 'each put takes effect once'
            assert 'event=checkpoint-stalled' in nodes.log(1), nodes.log(1)
            assert nodes.leader() != 1
        finally:
            os.kill(strace, signal.SIGKILL)  # ends the delay
        assert put(nodes, 1, 'afterwards') == revisions[-1] + 1


def a_follower_with_a_stalled_log_sends_its_clients_away(programs):
    key = {'key': b64encode(b'k').decode()}
    with Nodes(3, programs) as nodes:
        leader = start_with_slow_follower(nodes, 'delay_exit=300000000:when=20+', '1/log.db-entries', FLAGS)
        try:
            with post(nodes, 1, 'watch', {'create_request': key}) as watch:
                assert json.loads(watch.readline())['result']['created']
                for number in range(40):
                    put(nodes, leader, f'other{number}')
                # It is in flight when the stall is detected, and must not wait for its own timeout.
                try:
                    with post(nodes, 1, 'lease/keepalive', {'ID': 7}) as response:
                        refusal = response.read()
                except urllib.error.HTTPError as error:
                    refusal = error.read()
                assert b'disk is stalled' in refusal, refusal
                assert 'disk is stalled' in watch.readline().decode()
            for path in ('kv/range', 'kv/put'):
                try:
                    post(nodes, 1, path, key)
                    raise AssertionError(f'{path} succeeded')
                except urllib.error.HTTPError as error:
                    assert 'disk is stalled' in error.read().decode()
            with post(nodes, 1, 'kv/range', {**key, 'serializable': True}) as response:
                assert json.load(response)['count'] == '1'
        finally:
            os.kill(tracer_of(nodes, 1), signal.SIGKILL)  # ends the delay
        nodes.wait('node 1 serves again', lambda: nodes.get(1, 'k') == 'v')


def a_follower_with_a_stalled_checkpoint_reports_it_and_ends_its_watches(programs):
    with Nodes(3, programs) as nodes:
        leader = start_with_slow_follower(nodes, 'delay_exit=300000000:when=3+', '1/state.db-wal', FLAGS)
        try:
            with post(nodes, 1, 'watch', {'create_request': {'key': b64encode(b'k').decode()}}) as watch:
                assert json.loads(watch.readline())['result']['created']
                for number in range(2 * PUTS):
                    put(nodes, leader, f'other{number}')
                assert 'disk is stalled' in watch.readline().decode()
            assert not nodes.ctl(1, 'status')['nodes'][0]['healthy']
            assert 'disk-stalled' in json.dumps(nodes.ctl(1, 'doctor', timeout='10s'))
            nodes.wait('a warning', lambda: 'event=disk-stalled' in nodes.log(1))
        finally:
            os.kill(tracer_of(nodes, 1), signal.SIGKILL)  # ends the delay
        nodes.wait('node 1 is healthy again', lambda: nodes.ctl(1, 'status')['nodes'][0]['healthy'])


def a_follower_with_a_stalled_checkpoint_refuses_the_writes_of_its_clients(programs):
    def refuses():
        try:
            put(nodes, 1, 'other')
            return False
        except urllib.error.HTTPError as error:
            return 'disk is stalled' in error.read().decode()

    def statuses():
        return {subprocess.check_output(['curl', '-s', '--noproxy', '*', '-o', os.devnull, '-w', '%{http_code}',
                                         f'http://{nodes.client[1]}/{path}']) for path in ('readyz', 'health')}

    with Nodes(3, programs) as nodes:
        leader = start_with_slow_follower(nodes, 'delay_exit=300000000:when=3+', '1/state.db-wal', FLAGS)
        try:
            nodes.wait('a refusal', refuses, seconds=90)
            assert statuses() == {b'503'}
            nodes.wait('node 1 is not ready', lambda: 'event=not-serving' in nodes.log(1).split('event=serving')[-1])
            put(nodes, leader, 'elsewhere')
            assert nodes.get(1, 'k') == 'v'
        finally:
            os.kill(tracer_of(nodes, 1), signal.SIGKILL)  # ends the delay
        nodes.wait('node 1 is ready', lambda: statuses() == {b'200'})
        put(nodes, 1, 'afterwards')


def a_follower_with_slow_syncs_gets_no_snapshot(programs):
    flags = ['--entries-retained', '2', '--checkpoint-entries', '5', '--election-timeout-ms', '3000']
    # All syncs are slow; or a few outlast the retransmission timeout.
    for delay in ('delay_exit=100000', 'delay_exit=2500000:when=5..8'):
        with Nodes(3, programs) as nodes:
            leader = start_with_slow_follower(nodes, delay, '1/log.db-entries', flags)
            snapshots = nodes.log(1).count('event=snapshot-installed')
            for number in range(PUTS):
                put(nodes, leader, f'other{number}')
            nodes.put('k', 'last')
            nodes.wait('node 1 has caught up', lambda nodes=nodes: nodes.get(1, 'k') == 'last')
            assert nodes.log(1).count('event=snapshot-installed') == snapshots, delay


def main():
    programs = os.path.abspath(sys.argv[1])
    return run_tests({test.__name__: lambda test=test: test(programs)
                      for test in (writes_through_a_follower_survive_a_stalled_checkpoint,
                                   a_follower_with_a_stalled_log_sends_its_clients_away,
                                   a_follower_with_a_stalled_checkpoint_reports_it_and_ends_its_watches,
                                   a_follower_with_a_stalled_checkpoint_refuses_the_writes_of_its_clients,
                                   a_follower_with_slow_syncs_gets_no_snapshot)})


if __name__ == '__main__':
    sys.exit(main())
