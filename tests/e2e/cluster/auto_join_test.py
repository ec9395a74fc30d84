#!/usr/bin/env python3
"""Nodes that all run one command with --auto-join: lost, copied and restored volumes, and scaling up.

usage: auto_join_test.py BIN

BIN holds lockstepd and lockstepctl. Speaks TAP.
"""

import glob
import os
import pathlib
import shutil
import signal
import subprocess
import sys

from nodes import TIMING, Nodes, run_tests


def data_dir(nodes, node):
    return os.path.join(nodes.folder, str(node))


def start(nodes, node, *flags, size=3, first=1):
    command = [os.path.join(nodes.programs, 'lockstepd'), '--bootstrap-expect', str(size), '--auto-join', 'on',
               '--data-dir', data_dir(nodes, node), '--listen-peer', nodes.peer[node],
               '--listen-client', nodes.client[node], '--listen-metrics', 'off', *TIMING, *flags]
    for member in range(first, first + size):
        command += ['--discover', nodes.peer[member]]
    with open(data_dir(nodes, node) + '.log', 'ab') as log:
        nodes.running[node] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def bootstrap(nodes, *flags):
    for node in (1, 2, 3):
        start(nodes, node, *flags)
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


def restore_first(nodes):
    """Node 1 gets a snapshot of itself, under the cluster's old name."""
    snapshot = os.path.join(nodes.folder, 'snapshot')
    assert nodes.ctl(1, 'snapshot', 'save', snapshot, timeout='30s')['ok']
    lose_volume(nodes, 1)
    assert nodes.ctl(1, 'snapshot', 'restore', snapshot, '--data-dir', data_dir(nodes, 1), '--node-id', '1',
                     '--peer', f'1={nodes.peer[1]},{nodes.client[1]}')['ok']


def empty_nodes_join_a_restored_one(programs):
    with Nodes(3, programs) as nodes:
        bootstrap(nodes)
        restore_first(nodes)
        for node in (2, 3):
            lose_volume(nodes, node)
        for node in (3, 2, 1):
            start(nodes, node)
        assert sorted(await_voters(nodes).values()) == [1, 2, 3]


def await_yielded(nodes, node):
    nodes.wait('the claim', lambda: nodes.ctl(node, 'status')['nodes'][0].get('other_cluster'))
    refusal = nodes.ctl(node, 'put', 'a', 'lost', timeout='1s')
    assert not refusal['ok'] and 'second cluster' in str(refusal), refusal
    nodes.wait('the advice', lambda: 'belongs to another cluster that has a member' in nodes.log(node))


def a_restore_beside_a_running_cluster_does_not_serve(programs):
    with Nodes(3, programs) as nodes:
        bootstrap(nodes)
        restore_first(nodes)
        nodes.put('a', 'newer')
        start(nodes, 1)
        await_yielded(nodes, 1)
        assert nodes.get(2, 'a') == 'newer'


def grow_from_one(nodes):
    start(nodes, 1, size=1)
    nodes.put('a', 'kept')
    for node in (2, 3):
        start(nodes, node, size=1)
    await_voters(nodes)


def the_first_member_rejoins_a_cluster_that_has_grown(programs):
    with Nodes(3, programs) as nodes:
        grow_from_one(nodes)
        for flags in ((), ('--join', nodes.peer[2])):
            lose_volume(nodes, 1)
            start(nodes, 1, *flags, size=1)
            await_voters(nodes)
        assert nodes.log(1).count('event=formed') == 1


def a_cluster_that_bootstrapped_alone_yields_to_the_earlier_one(programs):
    with Nodes(3, programs) as nodes:
        grow_from_one(nodes)
        for node in (2, 3):
            nodes.stop(node, signal.SIGKILL)
        lose_volume(nodes, 1)
        start(nodes, 1, size=1)
        nodes.wait('an empty cluster', lambda: nodes.get(1, 'a') == 'denied')
        for node in (2, 3):
            start(nodes, node, size=1)
        await_yielded(nodes, 1)
        lose_volume(nodes, 1)
        start(nodes, 1, size=1)
        await_voters(nodes)


def copy_volume(nodes, node, to):
    nodes.stop(node)
    shutil.copytree(data_dir(nodes, node), data_dir(nodes, to))
    start(nodes, node)


def a_copy_does_not_take_the_place_of_its_member(programs):
    with Nodes(6, programs) as nodes:
        bootstrap(nodes)
        copy_volume(nodes, 2, 5)
        nodes.put('b', 'after the copy')
        before = await_voters(nodes)
        for flags, reason in ((('--auto-move', 'off'), 'start once with auto-move on'), ((), 'is a copy of')):
            start(nodes, 5, *flags, first=4)
            assert nodes.running.pop(5).wait(30) == 3 and reason in nodes.log(5), nodes.log(5)
        nodes.stop(2)
        start(nodes, 5, first=4)
        assert nodes.running.pop(5).wait(30) == 3 and nodes.log(5).count('is a copy of') == 2, nodes.log(5)
        # A corrupt copy that has never met its member.
        pathlib.Path(data_dir(nodes, 5), 'diverged').write_text('corrupt data')
        start(nodes, 5, '--advertise-peer', nodes.peer[5], first=4)
        nodes.wait('a refusal', lambda: f'is listed at {nodes.peer[2]}' in nodes.log(5))
        assert nodes.get(5, 'a') == 'refused'
        nodes.stop(5)
        start(nodes, 2)
        assert await_voters(nodes) == before


def the_volume_of_a_replaced_member_is_rebuilt(programs):
    with Nodes(4, programs) as nodes:
        bootstrap(nodes)
        copy_volume(nodes, 2, 4)
        lose_volume(nodes, 2)
        start(nodes, 2)
        await_voters(nodes)
        lose_volume(nodes, 2)
        shutil.move(data_dir(nodes, 4), data_dir(nodes, 2))
        start(nodes, 2)
        assert nodes.running[2].wait(30) == 7
        start(nodes, 2)
        assert await_voters(nodes)[2] == 5
        assert nodes.ctl(1, 'member', 'remove', '5', timeout='30s')['ok']
        for _ in range(2):  # a member that an operator has removed stays out
            assert nodes.running[2].wait(30) == 7
            start(nodes, 2)


def a_total_loss_beside_backups_bootstraps_only_on_request(programs):
    with Nodes(3, programs) as nodes:
        backups = os.path.join(nodes.folder, 'backups')
        flags = ('--backup-dir', backups, '--backup-interval-ms', '1s')
        bootstrap(nodes, *flags)
        nodes.wait('a backup', lambda: glob.glob(f'{backups}/*.snapshot'))
        lose_volume(nodes, 1)
        start(nodes, 1, *flags)
        await_voters(nodes)
        for node in (1, 2, 3):
            lose_volume(nodes, node)
        for node in (1, 2, 3):
            start(nodes, node, *flags)
        nodes.wait('all to wait', lambda: all('set allow-empty-cluster' in nodes.log(node) for node in (1, 2, 3)))
        assert not nodes.ctl(1, 'put', 'b', 'c', timeout='1s')['ok']
        for node in (1, 2, 3):
            nodes.stop(node)
            start(nodes, node, *flags, '--allow-empty-cluster', 'on')
        nodes.wait('an empty cluster', lambda: nodes.get(1, 'a') == 'denied')


def main():
    tests = (each_lost_volume_is_replaced, two_lost_volumes_bootstrap_no_second_cluster,
             a_running_member_is_not_replaced, new_nodes_are_added, empty_nodes_join_a_restored_one,
             a_restore_beside_a_running_cluster_does_not_serve, the_first_member_rejoins_a_cluster_that_has_grown,
             a_cluster_that_bootstrapped_alone_yields_to_the_earlier_one, a_copy_does_not_take_the_place_of_its_member,
             the_volume_of_a_replaced_member_is_rebuilt, a_total_loss_beside_backups_bootstraps_only_on_request)
    return run_tests({test.__name__.replace('_', ' '): lambda test=test: test(sys.argv[1]) for test in tests})


if __name__ == '__main__':
    sys.exit(main())
