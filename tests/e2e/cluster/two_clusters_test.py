#!/usr/bin/env python3
"""Real nodes that were tried before, and are started anew with lists that disagree with their past.

usage: two_clusters_test.py BIN [OLD_BIN]

BIN holds lockstepd and lockstepctl. OLD_BIN holds those of another release, by which nodes are tried
first. What was acknowledged must be there, or be refused; it must never be denied. Speaks TAP.
"""

import os
import re
import shutil
import subprocess
import sys
import time

from nodes import TIMING, Nodes, run_tests


def expect(nodes, node, key, allowed):
    found = nodes.get(node, key)
    assert found in allowed, f'node {node} says of {key}: {found}'


def met(nodes, node):
    return 'event=other-cluster' in nodes.log(node)


def passes_for_serving(nodes, node):
    """What the health service says of the store, as the log of the last start has it."""
    log = nodes.log(node).rsplit('event=starting', 1)[1]  # `serving` may precede `ready`
    return log.rfind('event=serving') > log.rfind('event=not-serving')


def expect_other_cluster(nodes, node):
    """The node says in words that its data is not that of the others, and does not pass for healthy."""
    status = nodes.ctl(node, 'status')['nodes'][0]
    assert status['other_cluster'] and not status['healthy'], status
    assert any('lockstepd --join' in trouble for trouble in status['troubles']), status
    assert 'event=data-of-other-cluster' in nodes.log(node), nodes.log(node)


def tried_alone(programs, old):
    """Node 1 has data. It and two new ones are started with a list of three."""
    with Nodes(3, programs) as nodes:
        nodes.start(1, [1], old)
        nodes.put('old', 'x')
        nodes.stop(1)
        for node in (1, 2, 3):
            nodes.start(node, [1, 2, 3])
        nodes.wait('they say what they have met', lambda: met(nodes, 1) and (met(nodes, 2) or met(nodes, 3)))
        nodes.wait('node 1 serves its data', lambda: nodes.get(1, 'old') == 'x')
        time.sleep(2)
        for node in (1, 2, 3):
            expect(nodes, node, 'old', ('x', 'refused'))
            assert nodes.running[node].poll() is None, f'node {node} has ended'
        expect(nodes, 1, 'old', ('x',))
        expect_other_cluster(nodes, 1)
        nodes.wait('it is healthy, since only it has data', lambda: passes_for_serving(nodes, 1))
        for node in (2, 3):
            troubles = nodes.ctl(node, 'status')['nodes'][0]['troubles']
            assert any('is not a member' in trouble and f'--join {nodes.client[1]}' in trouble
                       for trouble in troubles), troubles


def founded_meanwhile(programs, old):
    """The two new ones have formed a cluster before node 1 comes."""
    with Nodes(3, programs) as nodes:
        nodes.start(1, [1], old)
        nodes.put('old', 'x')
        nodes.stop(1)
        nodes.start(2, [1, 2, 3])
        nodes.start(3, [1, 2, 3])
        nodes.put('new', 'y')
        nodes.start(1, [1, 2, 3])
        nodes.wait('node 1 says what it has met', lambda: met(nodes, 1))
        nodes.wait('node 1 serves its data', lambda: nodes.get(1, 'old') == 'x')
        time.sleep(2)
        expect(nodes, 1, 'old', ('x',))
        for node in (2, 3):
            expect(nodes, node, 'new', ('y',))
            assert nodes.running[node].poll() is None, f'node {node} has ended'
        others = [nodes.ctl(node, 'status')['nodes'][0] for node in (2, 3)]
        assert all(status['healthy'] for status in others), others
        # Their leader hears from node 1; who follows need not.
        troubles = [trouble for status in others for trouble in status['troubles']]
        assert any('node 1 belongs to another' in trouble for trouble in troubles), others
        expect_other_cluster(nodes, 1)
        assert not passes_for_serving(nodes, 1), 'a balancer would mix two clusters'


def advice_of(nodes, node, text):
    """Waits for the trouble that contains the text."""
    found: list[str] = []

    def is_reported():
        found[:] = [each for each in nodes.ctl(node, 'status')['nodes'][0].get('troubles', []) if text in each]
        return found
    nodes.wait(f'node {node} reports "{text}"', is_reported)
    return found[0]


def misplaced_directory(programs, _):
    """Node 3 starts on the directory of another cluster's node 3. The operator follows its advice."""
    members = [1, 2, 3]
    with Nodes(3, programs) as nodes, Nodes(3, programs) as others:
        for cluster in (nodes, others):
            for node in members:
                cluster.start(node, members)
            # The members' incarnations are committed one at a time, between these writes.
            for value in 'abcd':
                cluster.put('k', value)
                cluster.wait('the write', lambda cluster=cluster, value=value: all(
                    cluster.get(node, 'k') == value for node in members))
            cluster.stop(3)
        nodes.put('k', 'ours')
        others.stop(1)
        others.stop(2)
        shutil.rmtree(os.path.join(nodes.folder, '3'))
        shutil.move(os.path.join(others.folder, '3'), nodes.folder)
        nodes.start(3, members)
        command = re.findall(r'lockstepd (--join.*?)(?:\. |$)', advice_of(nodes, 3, "this node's data belongs"))[0]
        nodes.stop(3)
        for blank, value in (('HOST:PORT', nodes.peer[3]), ('HOST:PORT', nodes.client[3]), ('EMPTY_DIRECTORY', 'new')):
            command = command.replace(blank, value, 1)
        with open(os.path.join(nodes.folder, '3.log'), 'ab') as log:
            nodes.running[3] = subprocess.Popen(
                [os.path.abspath(os.path.join(programs, 'lockstepd')), *command.split(), '--listen-metrics', 'off',
                 *TIMING], cwd=nodes.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        nodes.wait("it has this cluster's data", lambda: nodes.get(3, 'k') == 'ours')
        nodes.wait('node 3 is replaced', lambda: [
            each['node_id'] for each in nodes.ctl(1, 'member', 'list').get('members', [])] == [1, 2, 4])


def lose_two_volumes(nodes, members):
    for node in members:
        nodes.start(node, members)
    for value in 'abcd':  # meanwhile the members' incarnations are committed
        nodes.put('k', value)
        nodes.wait('the write', lambda value=value: all(nodes.get(node, 'k') == value for node in members))
    for node in (1, 2):
        nodes.stop(node)
        shutil.rmtree(os.path.join(nodes.folder, str(node)))


def rejected_node_stays_down(programs, _):
    """The survivor returns during the bootstrap of an empty node, and is down again when that node restarts."""
    members = [1, 2, 3]
    with Nodes(3, programs) as nodes:
        lose_two_volumes(nodes, members)
        nodes.stop(3)
        nodes.start(1, members)
        nodes.wait('its files', lambda: os.path.exists(os.path.join(nodes.folder, '1', 'members')))
        nodes.start(3, members)
        assert nodes.running[1].wait(30) == 7, nodes.log(1)
        nodes.stop(3)
        nodes.start(1, members)
        assert nodes.running[1].wait(30) == 7, nodes.log(1)
        assert 'rejected this node at an earlier start' in nodes.log(1), nodes.log(1)


def emptied_majority(programs, _):
    """Two of three volumes are lost. The empty nodes find the survivor before they create anything."""
    members = [1, 2, 3]
    with Nodes(3, programs) as nodes:
        lose_two_volumes(nodes, members)
        for node in (1, 2):
            nodes.start(node, members)
        for node in (1, 2):
            assert nodes.running[node].wait(30) == 7, nodes.log(node)
            assert 'event=expelled' in nodes.log(node), nodes.log(node)
            assert not os.path.exists(os.path.join(nodes.folder, str(node), 'log.db'))


def main():
    programs = sys.argv[1]
    old = sys.argv[2] if len(sys.argv) > 2 else None
    return run_tests({test.__name__: lambda test=test: test(programs, old)
                      for test in (tried_alone, founded_meanwhile, misplaced_directory, emptied_majority,
                                   rejected_node_stays_down)})


if __name__ == '__main__':
    sys.exit(main())
