#!/usr/bin/env python3
"""What real members serve and report across bootstraps, restarts and elections.

usage: restarts_test.py BIN [BIN_0_2]

BIN holds lockstepd and lockstepctl. With the programs of release 0.2 in BIN_0_2, it also tests
clusters that this release has restored from different snapshots. Speaks TAP.
"""

import base64
import functools
import http.client
import json
import os
import signal
import subprocess
import sys

from nodes import Nodes, run_tests

ALL = [1, 2, 3]
KEY = base64.b64encode(b'k').decode()


def call(nodes, node, path, body=None):
    """The HTTP status and the body of a response; status 0 if the node does not listen."""
    connection = http.client.HTTPConnection(nodes.client[node], timeout=30)
    try:
        connection.request('GET' if body is None else 'POST', path, None if body is None else json.dumps(body))
        response = connection.getresponse()
        return response.status, response.read().decode()
    except ConnectionError:
        return 0, ''
    finally:
        connection.close()


def start(nodes, which, **options):
    for node in which:
        nodes.start(node, ALL, **options)
    nodes.wait('they listen', lambda: all(call(nodes, node, '/livez')[0] == 200 for node in which))


def ctl(nodes, which, *arguments):
    return subprocess.run([os.path.join(nodes.programs, 'lockstepctl'), '--endpoints',
                           ','.join(nodes.client[node] for node in which), *arguments],
                          stdin=subprocess.DEVNULL, capture_output=True, check=False, text=True, timeout=60)


def local_read(nodes, node):
    return call(nodes, node, '/v3/kv/range', {'key': KEY, 'serializable': True})


def crashed_survivor_refuses(nodes):
    start(nodes, ALL)
    nodes.put('k', 'v')
    nodes.wait('member 1 has the key', lambda: nodes.get(1, 'k') == 'v')
    for node in ALL:
        nodes.stop(node, signal.SIGKILL)
    start(nodes, [1])
    nodes.stop(1)  # a clean stop does not make it know more
    start(nodes, [1])
    backup = os.path.join(nodes.folder, 'backup.db')
    for command in (['snapshot', 'save', backup], ['--timeout', '2s', 'get', 'k', '--consistency', 'serializable']):
        run = ctl(nodes, [1], *command)
        assert run.returncode != 0 and 'lockstepctl recover' in run.stderr, run
    assert not os.path.exists(backup)
    for status, text in (local_read(nodes, 1), call(nodes, 1, '/v3/maintenance/hash', {}),
                         call(nodes, 1, '/v3/maintenance/hashkv', {})):
        assert status == 503 and 'lockstepctl recover' in text, text

    watch = http.client.HTTPConnection(nodes.client[1], timeout=30)
    watch.request('POST', '/v3/watch', json.dumps({'create_request': {'key': KEY}}))
    start(nodes, [2])
    created = json.loads(watch.getresponse().readline())['result']
    watch.close()
    assert created['created'] and int(created['header']['revision']) > 1, created
    assert KEY in local_read(nodes, 1)[1]
    assert ctl(nodes, [1], 'snapshot', 'save', backup).returncode == 0


def stopped_survivor_serves(nodes):
    start(nodes, ALL, timing=[])
    nodes.put('k', 'v')
    leader = nodes.leader()
    nodes.wait('the leader has the key', lambda: nodes.get(leader, 'k') == 'v')
    for node in set(ALL) - {leader}:
        nodes.stop(node, signal.SIGKILL)
    assert not nodes.ctl(leader, 'put', 'k', 'uncommitted', timeout='500ms')['ok']
    nodes.stop(leader)
    start(nodes, [leader])
    assert not os.path.exists(os.path.join(nodes.folder, str(leader), 'clean-stop'))
    run = ctl(nodes, [leader], 'get', 'k', '--raw', '--consistency', 'serializable')
    assert run.stdout == 'v', run
    run = ctl(nodes, [leader], 'snapshot', 'save', os.path.join(nodes.folder, 'backup.db'))
    assert run.returncode == 0, run


def first_leader_restarts(nodes):
    start(nodes, [1, 2], timing=[])
    nodes.wait('a leader', lambda: call(nodes, 1, '/readyz')[0] == 200)
    for node in (1, 2):
        nodes.stop(node, signal.SIGKILL)
    start(nodes, [1, 2], timing=[])
    nodes.leader()
    for node in (1, 2):
        status, text = call(nodes, node, '/v3/lease/grant', {'TTL': 60})
        assert status == 200, text


def election_keeps_lease_time(nodes):
    start(nodes, ALL)
    nodes.wait('a lease', lambda: call(nodes, 1, '/v3/lease/grant', {'ID': 7, 'TTL': 100})[0] == 200)

    def ttl():
        return int(json.loads(call(nodes, min(nodes.running), '/v3/lease/timetolive', {'ID': 7})[1]).get('TTL', 100))
    nodes.wait('the lease ages', lambda: ttl() <= 93)
    nodes.stop(nodes.leader())
    nodes.leader()
    assert 0 < ttl() <= 96


def restore_by_old_release(nodes, members, values):
    """Restores these members from the snapshot of a cluster in which these values were put."""
    peers = [f'--peer={node}={nodes.peer[node]},{nodes.client[node]}' for node in ALL]
    with Nodes(1, sys.argv[2]) as old:
        old.start(1, [1])
        old.leader()
        for value in values:
            old.put('k', value)
        snapshot = os.path.join(old.folder, 'snapshot.db')
        ctl(old, [1], 'snapshot', 'save', snapshot).check_returncode()
        for node in members:
            ctl(old, [1], 'snapshot', 'restore', snapshot, f'--node-id={node}', *peers,
                '--data-dir', os.path.join(nodes.folder, str(node))).check_returncode()


def expect_inconsistent(nodes, node):
    nodes.wait(f'member {node} logs it', lambda: 'event=data-inconsistent' in nodes.log(node), seconds=20)
    assert '[-]data_corruption' in call(nodes, node, '/readyz')[1]
    assert 'ALARM CORRUPT' in call(nodes, node, '/health')[1]
    assert 'CORRUPT' in call(nodes, node, '/v3/maintenance/alarm', {})[1]
    run = ctl(nodes, [node], 'status')
    assert run.returncode == 3 and 'healthy' not in run.stdout, run


def three_digests(nodes):
    for node in ALL:
        restore_by_old_release(nodes, [node], [str(node)])
    start(nodes, ALL, timing=[])
    for node in ALL:
        expect_inconsistent(nodes, node)


def follower_ahead_of_leader(nodes):
    restore_by_old_release(nodes, [1, 2], ['monday'])
    restore_by_old_release(nodes, [3], ['tuesday'] * 50)
    start(nodes, [1, 2], timing=[])
    nodes.put('k', 'new')
    start(nodes, [3], timing=[])
    expect_inconsistent(nodes, 3)
    assert nodes.get(3, 'k') == 'refused'
    assert local_read(nodes, 3)[0] == 503


def run_on_nodes(test):
    with Nodes(3, sys.argv[1]) as nodes:
        test(nodes)


def main():
    tests = [crashed_survivor_refuses, stopped_survivor_serves, first_leader_restarts, election_keeps_lease_time]
    if len(sys.argv) > 2:
        tests += [three_digests, follower_ahead_of_leader]
    return run_tests({test.__name__: functools.partial(run_on_nodes, test) for test in tests})


if __name__ == '__main__':
    sys.exit(main())
