#!/usr/bin/env python3
"""Scheduled backups and `snapshot restore --revision`, on real processes.

usage: scheduled_backups_test.py BIN

BIN holds lockstepd and lockstepctl. Speaks TAP.
"""

import json
import pathlib
import shutil
import signal
import subprocess
import sys
import urllib.request

from ctl_support import Api, Cluster
from nodes import TIMING, Nodes, run_tests


def run(nodes, program, *arguments):
    return subprocess.run([pathlib.Path(nodes.programs, program), *map(str, arguments)], capture_output=True,
                          text=True, check=False, timeout=120)


def start(nodes, node, directory, *flags, interval='1s'):
    nodes.start(node, nodes.peer, timing=[*TIMING, '--backup-dir', str(directory), '--backup-interval-ms', interval,
                                          '--backup-keep', '3', '--disk-reserve-mib', '1', *flags])


def backups(directory):
    return sorted(path.name for path in directory.glob('*.snapshot'))


def await_backups(nodes, count):
    """Until the nodes have together written `count` more."""
    def written():
        return sum(nodes.log(node).count('event=backup-written') for node in nodes.running)
    goal = written() + count
    nodes.wait(f'{count} more backups', lambda: written() >= goal)


def restore(nodes, snapshot, *flags):
    """Replaces the cluster with node 1 alone."""
    for node in list(nodes.running):
        nodes.stop(node, signal.SIGKILL)
    data = pathlib.Path(nodes.folder, '1')
    shutil.rmtree(data, ignore_errors=True)
    result = run(nodes, 'lockstepctl', 'snapshot', 'restore', snapshot, '--data-dir', data, '--node-id', 1,
                 '--peer', f'1={nodes.peer[1]},{nodes.client[1]}', *flags)
    if result.returncode == 0:
        nodes.start(1, [1])
        nodes.leader()
    return result


def metric(address, name):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f'http://{address}/metrics', timeout=30) as page:
        return next(float(line.split()[1]) for line in page.read().decode().splitlines() if line.startswith(name + ' '))


def members_share_a_directory(programs):
    with Nodes(3, programs) as nodes:
        directory = pathlib.Path(nodes.folder, 'shared backups')
        for node in nodes.peer:
            start(nodes, node, directory)
        nodes.put('a', 'saved')
        nodes.stop(nodes.leader(), signal.SIGKILL)
        await_backups(nodes, 6)
        for node in list(nodes.running):
            nodes.stop(node)
        names = backups(directory)
        assert 3 <= len(names) <= 4, names  # two members may finish together
        assert (directory / names[-1]).stat().st_mode & 0o777 == 0o600
        assert restore(nodes, directory / names[-1]).returncode == 0
        assert nodes.get(1, 'a') == 'saved'


def a_restart_keeps_the_schedule_and_verifies(programs):
    with Nodes(1, programs) as nodes:
        directory = pathlib.Path(nodes.folder, 'backups')

        def restart():
            if nodes.running:
                nodes.stop(1, signal.SIGKILL)
            start(nodes, 1, directory, interval='8760h')
            nodes.leader()
            nodes.wait('an age', lambda: metric(nodes.client[1], 'lockstep_backup_age_seconds') < 600)

        restart()
        first = backups(directory)
        assert metric(nodes.client[1], 'lockstep_backup_size_bytes') == (directory / first[0]).stat().st_size
        restart()
        assert backups(directory) == first and len(first) == 1
        with open(directory / first[0], 'r+b') as file:
            file.seek(9000)
            file.write(b'rot')
        restart()
        assert 'event=backup-corrupt' in nodes.log(1)
        assert len(backups(directory)) == 2


def a_failure_removes_nothing_and_stops_nothing(programs):
    with Nodes(1, programs) as nodes:
        directory = pathlib.Path(nodes.folder, 'backups')
        start(nodes, 1, directory)
        nodes.put('a', 'b')
        await_backups(nodes, 4)
        nodes.stop(1)
        good = backups(directory)
        obstacle = directory / f"lockstep-{good[0].split('-')[3].removesuffix('.snapshot')}-1.part"
        (obstacle / 'file').mkdir(parents=True)
        start(nodes, 1, directory)
        nodes.leader()
        nodes.wait('failures', lambda: metric(nodes.client[1], 'lockstep_backup_failures_total') >= 3)
        assert backups(directory) == good and 'event=backup-failed' in nodes.log(1)
        nodes.put('c', 'd')
        shutil.rmtree(obstacle)
        await_backups(nodes, 1)


def a_member_without_a_quorum_writes_none(programs):
    with Nodes(3, programs) as nodes:
        for node in nodes.peer:
            start(nodes, node, pathlib.Path(nodes.folder, f'backups-{node}'))
        directory = pathlib.Path(nodes.folder, 'backups-1')
        nodes.wait('a backup', lambda: backups(directory))
        nodes.stop(2, signal.SIGKILL)
        nodes.stop(3, signal.SIGKILL)
        nodes.wait('an old backup', lambda: metric(nodes.client[1], 'lockstep_backup_age_seconds') > 3)
        assert metric(nodes.client[1], 'lockstep_backup_failures_total') == 0


def a_new_cluster_keeps_the_backups_of_a_lost_one(programs):
    with Nodes(1, programs) as nodes:
        directory = pathlib.Path(nodes.folder, 'backups')
        start(nodes, 1, directory)
        await_backups(nodes, 2)
        nodes.stop(1, signal.SIGKILL)
        old = backups(directory)
        shutil.rmtree(pathlib.Path(nodes.folder, '1'))
        start(nodes, 1, directory)
        assert nodes.running.pop(1).wait(30) == 3 and 'set allow-empty-cluster' in nodes.log(1), nodes.log(1)
        start(nodes, 1, directory, '--allow-empty-cluster', 'on')
        await_backups(nodes, 5)
        assert backups(directory)[:len(old)] == old
        assert 'has no keys' in run(nodes, 'lockstepctl', 'snapshot', 'status', directory / old[-1]).stderr


def wrong_settings_are_refused(programs):
    with Nodes(1, programs) as nodes:
        data = pathlib.Path(nodes.folder, 'data')
        for flags, text in ((['--backup-dir', f'{data}/x/../backups'], 'inside data-dir'),
                            (['--backup-dir', str(data)], 'inside data-dir'),
                            (['--backup-keep', '3'], 'requires backup-dir'),
                            (['--backup-dir', f'{data}-backups', '--backup-keep', '0'], 'backup-keep'),
                            (['--backup-dir', f'{data}-backups'], None)):
            result = run(nodes, 'lockstepd', '--check-config', '--node-id', 1, '--data-dir', data,
                         '--peer', f'1={nodes.peer[1]},{nodes.client[1]}', *flags)
            assert result.returncode == (2 if text else 0) and (text or '') in result.stderr, (flags, result)


def an_earlier_revision_undoes_a_delete(programs):
    with Nodes(1, programs) as nodes:
        cluster, api = Cluster(nodes), Api(nodes.client[1])
        compacted = api.put('order', 'first')
        api.call('lease/grant', ID=7, TTL=3600)
        api.put('lock', 'held', lease=7)
        before = api.put('order', 'second')
        expected = api.keys()
        api.delete('order')
        api.call('lease/revoke', ID=7)
        last = api.put('later', 'x')
        api.call('kv/compaction', revision=compacted)
        snapshot = pathlib.Path(nodes.folder, 'file')
        cluster.run('snapshot', 'save', str(snapshot))
        assert json.loads(cluster.run('--json', 'snapshot', 'status', str(snapshot)))['oldest_revision'] == compacted

        for revision in (compacted - 1, last + 1):
            refused = restore(nodes, snapshot, '--revision', revision)
            assert refused.returncode != 0 and f'revisions {compacted} to {last}' in refused.stderr, refused
            assert not pathlib.Path(nodes.folder, '1').exists()
        assert restore(nodes, snapshot, '--revision', '').returncode == 2

        assert 'granted again' in restore(nodes, snapshot, '--revision', before).stderr
        assert api.keys() == expected
        assert api.call('lease/timetolive', ID=7)['grantedTTL'] == '60'
        assert api.put('next', 'x') == before + 1

        restore(nodes, snapshot, '--revision', compacted, '--bump-revision', 1000, '--mark-compacted')
        assert nodes.get(1, 'order') == 'first' and nodes.get(1, 'lock') == 'denied'
        assert api.put('next', 'x') == last + 1001


def main():
    tests = (members_share_a_directory, a_restart_keeps_the_schedule_and_verifies,
             a_failure_removes_nothing_and_stops_nothing, a_member_without_a_quorum_writes_none,
             a_new_cluster_keeps_the_backups_of_a_lost_one, wrong_settings_are_refused,
             an_earlier_revision_undoes_a_delete)
    return run_tests({test.__name__.replace('_', ' '): lambda test=test: test(sys.argv[1]) for test in tests})


if __name__ == '__main__':
    sys.exit(main())
