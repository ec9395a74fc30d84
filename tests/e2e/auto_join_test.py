#!/usr/bin/env python3
"""Nodes that all run one command with --auto-join: lost volumes, a restore, and scaling up.

usage: auto_join_test.py BIN

BIN holds lockstepd and lockstepctl. Speaks TAP.
"""

import os
import shutil
import signal
import subprocess
import sys

from nodes import TIMING, Nodes, run_tests


def data_dir(nodes, node):
    return os.path.join(nodes.folder, str(node))


def start(nodes, node, *flags, size=3):
    command = [os.path.join(nodes.programs, 'lockstepd'), '--bootstrap-expect', str(size), '--auto-join', 'on',
               '--data-dir', data_dir(nodes, node), '--listen-peer', nodes.peer[node],
               '--listen-client', nodes.client[node], '--listen-metrics', 'off', *TIMING, *flags]
    for member in range(1, size + 1):
        command += ['--discover', nodes.peer[member]]
    with open(data_dir(nodes, node) + '.log', 'ab') as log:
        nodes.running[node] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def bootstrap(nodes):
    for node in (1, 2, 3):
        start(nodes, node)
    nodes.put('a', 'kept')
    await_voters(nodes)


def lose_volume(nodes, node):
    nodes.stop(node, signal.SIGKILL)
    shutil.rmtree(data_dir(nodes, node))


def await_voters(nodes):
    """Until the members are exactly the running nodes, all voters, and all have the data. Returns their IDs."""
    ids = {}

    def is_settled():
        for node in nodes.running:
            ids[node] = nodes.ctl(node, 'status')['nodes'][0].get('node_id')
        lists = [nodes.ctl(node, 'member', 'list').get('members', []) for node in nodes.running]
        return all({(each['node_id'], each['standing']) for each in members} ==
                   {(each, 'voter') for each in ids.values()} for members in lists)
    nodes.wait('one voter for each node', is_settled, seconds=90)
    for node in nodes.running:
        nodes.wait('the data', lambda node=node: nodes.get(node, 'a') == 'kept')
    return ids


def each_lost_volume_is_replaced(programs):
    with Nodes(3, programs) as nodes:
        bootstrap(nodes)
        for node in (1, 1, 2, 3):
            lose_volume(nodes, node)
            start(nodes, node)
            ids = await_voters(nodes)
        assert ids == {1: 5, 2: 6, 3: 7}, ids


def two_lost_volumes_bootstrap_no_second_cluster(programs):
    with Nodes(3, programs) as nodes:
        bootstrap(nodes)
        lose_volume(nodes, 2)
        lose_volume(nodes, 3)
        start(nodes, 2)
        start(nodes, 3)
        nodes.wait('both to wait', lambda: all('event=join-waits' in nodes.log(node) for node in (2, 3)))
        assert all(nodes.log(node).count('event=formed') == 1 for node in (2, 3))
        assert not nodes.ctl(2, 'put', 'b', 'c', timeout='1s')['ok']


def a_running_member_is_not_replaced(programs):
    with Nodes(4, programs) as nodes:
        bootstrap(nodes)
        start(nodes, 4, '--advertise-peer', nodes.peer[2])
        nodes.wait('a refusal', lambda: 'is not replaced' in nodes.log(4) or 'event=joined' in nodes.log(4))
        assert 'event=joined' not in nodes.log(4), nodes.log(4)


def new_nodes_are_added(programs):
    with Nodes(5, programs) as nodes:
        bootstrap(nodes)
        start(nodes, 4, size=5)
        start(nodes, 5, size=5)
        assert sorted(await_voters(nodes).values()) == [1, 2, 3, 4, 5]


def empty_nodes_join_a_restored_one(programs):
    with Nodes(3, programs) as nodes:
        bootstrap(nodes)
        snapshot = os.path.join(nodes.folder, 'snapshot')
        assert nodes.ctl(1, 'snapshot', 'save', snapshot, timeout='30s')['ok']
        for node in (1, 2, 3):
            lose_volume(nodes, node)
        assert nodes.ctl(1, 'snapshot', 'restore', snapshot, '--data-dir', data_dir(nodes, 1), '--node-id', '1',
                         '--peer', f'1={nodes.peer[1]},{nodes.client[1]}')['ok']
        for node in (3, 2, 1):
            start(nodes, node)
        assert sorted(await_voters(nodes).values()) == [1, 2, 3]


def main():
    tests = (each_lost_volume_is_replaced, two_lost_volumes_bootstrap_no_second_cluster,
             a_running_member_is_not_replaced, new_nodes_are_added, empty_nodes_join_a_restored_one)
    return run_tests({test.__name__.replace('_', ' '): lambda test=test: test(sys.argv[1]) for test in tests})


if __name__ == '__main__':
    sys.exit(main())
