#!/usr/bin/env python3
"""Errors that an operator meets during an outage name their cause and the next step.

usage: next_steps_test.py BIN

BIN holds lockstepd and lockstepctl. Speaks TAP.
"""

import signal
import subprocess
import sys
from pathlib import Path

from nodes import TIMING, Nodes, Skip, run_tests

NOT_DONE = 4


def error_of(nodes, *arguments, wrapper=()):
    result = subprocess.run([*wrapper, Path(nodes.programs, 'lockstepctl'), *arguments], capture_output=True,
                            text=True, check=False, timeout=120)
    assert result.returncode == NOT_DONE, result
    return result.stderr


def save_snapshot(nodes):
    nodes.start(1, [1])
    nodes.put('k', 'v')
    snapshot = Path(nodes.folder, 'snapshot')
    assert nodes.ctl(1, 'snapshot', 'save', str(snapshot), timeout='60s')['ok']
    return snapshot


def restore_arguments(nodes, snapshot, data):
    return ['snapshot', 'restore', snapshot, '--data-dir', data, '--node-id', '1', '--peer', f'1={nodes.peer[1]}']


def put_without_a_quorum(nodes):
    for node in nodes.peer:
        nodes.start(node, nodes.peer)
    nodes.put('k', 'v')
    nodes.stop(2, signal.SIGKILL)
    nodes.stop(3, signal.SIGKILL)
    nodes.wait('no leader', lambda: not nodes.ctl(1, 'status')['nodes'][0].get('leader_id'))
    for order in ([1], [1, 2, 3], [3, 2, 1]):
        endpoints = ','.join(nodes.client[node] for node in order)
        error = error_of(nodes, '--endpoints', endpoints, '--timeout', '3s', 'put', 'k', 'w')
        assert f'{nodes.client[1]} had no leader' in error and 'lockstepctl doctor' in error, error
        assert 'TLS' not in error, error
    error = error_of(nodes, '--endpoints', nodes.client[2], '--timeout', '3s', 'put', 'k', 'w')
    assert 'check the endpoints' in error and 'quorum' not in error, error


def corrupt_snapshot(nodes):
    snapshot = save_snapshot(nodes)
    content = bytearray(snapshot.read_bytes())
    content[len(content) // 2] ^= 1
    snapshot.write_bytes(content)
    for arguments in (['snapshot', 'status', snapshot], restore_arguments(nodes, snapshot, Path(nodes.folder, 'new'))):
        error = error_of(nodes, *arguments)
        assert 'corrupt' in error and 'an earlier backup' in error, error
    assert 'an earlier backup' not in error_of(nodes, 'snapshot', 'status', Path(nodes.folder, 'missing'))


def snapshot_without_its_trailer(nodes):
    snapshot = save_snapshot(nodes)
    content = snapshot.read_bytes()
    assert nodes.ctl(1, 'snapshot', 'status', snapshot).get('verified') is True
    restore = restore_arguments(nodes, snapshot, Path(nodes.folder, 'new'))
    for changed in (content[:-1], content[:-31], content + b'\n'):
        snapshot.write_bytes(changed)
        for arguments in (['snapshot', 'status', snapshot], restore):
            error = error_of(nodes, *arguments)
            assert 'trailer' in error and 'an earlier backup' in error, error
    # Like a database from etcd's data directory, which has no trailer.
    snapshot.write_bytes(content[:-32])
    result = subprocess.run([Path(nodes.programs, 'lockstepctl'), '--json', 'snapshot', 'status', snapshot],
                            capture_output=True, text=True, check=True, timeout=120)
    assert '"verified":false' in result.stdout and 'not verified' in result.stderr, result


def restore_onto_a_full_disk(nodes):
    disk = Path(nodes.folder, 'disk')
    disk.mkdir()
    mounted = ['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs -o size=16k none "$0" && exec "$@"', str(disk)]
    if subprocess.run([*mounted, 'true'], capture_output=True, check=False).returncode != 0:
        raise Skip('needs a mount namespace')
    error = error_of(nodes, *restore_arguments(nodes, save_snapshot(nodes), disk / 'new'), wrapper=mounted)
    assert 'free disk space' in error, error


def empty_snapshot(nodes):
    snapshot = Path(nodes.folder, 'snapshot')
    snapshot.touch()
    for arguments in (['snapshot', 'status', snapshot], restore_arguments(nodes, snapshot, Path(nodes.folder, 'new'))):
        error = error_of(nodes, *arguments)
        assert 'the file is empty' in error and 'an earlier backup' in error, error


def wrong_data_directory(nodes):
    for node in nodes.peer:
        nodes.start(node, nodes.peer)
    # The entries that record the members' incarnations are committed one at a time, between these writes.
    for value in 'abcd':
        nodes.put('k', value)
        nodes.wait('the write', lambda value=value: all(nodes.get(node, 'k') == value for node in nodes.peer))
    command = nodes.running[3].args
    nodes.stop(3)

    def refusal(name, code):
        command[command.index('--data-dir') + 1] = Path(nodes.folder, name)
        result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
        assert result.returncode == code, result
        return result.stderr
    error = refusal('mistyped', 7)
    assert 'mistyped' in error.partition('lockstepd: ')[2] and 'check data-dir' in error, error
    assert '--join-replaces 3 ' in error, error
    assert 'stop the other process' in refusal('2', 3)
    nodes.stop(2)
    assert 'check data-dir, node-id and cluster-name' in refusal('2', 3)


def status_of_two_clusters(nodes):
    for node in (1, 2):
        nodes.start(node, [node], timing=[*TIMING, '--cluster-name', f'cluster-{node}'])
        nodes.wait('a leader', lambda node=node: nodes.ctl(node, 'put', 'k', 'v')['ok'])

    def status(*members):
        return subprocess.check_output([Path(nodes.programs, 'lockstepctl'), 'status', '--timeout', '60s',
                                        '--endpoints', ','.join(nodes.client[node] for node in members)], text=True)
    assert f'{nodes.client[1]} and {nodes.client[2]} belong to different clusters' in status(1, 2)
    assert 'different clusters' not in status(1)
    advice = subprocess.run([Path(nodes.programs, 'lockstepctl'), 'doctor', '--timeout', '60s', '--endpoints',
                             f'{nodes.client[1]},{nodes.client[2]}'],
                            capture_output=True, text=True, check=False).stdout
    assert 'Only if its own cluster does not need this node' in advice, advice


def main():
    def run(test):
        with Nodes(3, sys.argv[1]) as nodes:
            test(nodes)
    tests = (put_without_a_quorum, corrupt_snapshot, restore_onto_a_full_disk, empty_snapshot, wrong_data_directory,
             status_of_two_clusters, snapshot_without_its_trailer)
    return run_tests({test.__name__: lambda test=test: run(test) for test in tests})


if __name__ == '__main__':
    sys.exit(main())
