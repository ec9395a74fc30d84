#!/usr/bin/env python3
"""Disaster drill: three nodes under load are killed, and brought back by recover and by restore.

usage: backup_drill_test.py BIN [TEST...]

BIN holds lockstepd and lockstepctl. Needs etcdctl. Speaks TAP.
"""

import itertools
import json
import shutil
import sys
import threading
from pathlib import Path

from nodes import TIMING, run_tests
from restore_hosts import Host, Unavailable, encode, on_machines, run


def identity(host: Host, members: list[Host], name: str) -> list[str]:
    return ['--cluster-name', name, '--node-id', str(host.number),
            *(f'--peer={each.number}={each.peer},{each.client}' for each in members)]


def start(host: Host, members: list[Host], name: str = 'lockstep') -> None:
    host.spawn(host.programs / 'lockstepd', '--data-dir', host.data, '--listen-metrics=off', *TIMING,
               *identity(host, members, name))


def crash_under_load(hosts: list[Host], survivor: Host) -> dict[str, str]:
    """Kills all members while clients write. Returns the writes that the survivor is known to have."""
    acknowledged: list[tuple[int, Host, str]] = []

    def write(host: Host) -> None:
        for number in itertools.count():
            key = f'{host.name}-{number}'
            try:
                header = host.call('kv/put', key=encode(key), value=encode(key))['header']
                acknowledged.append((int(header['revision']), host, key))
            except Unavailable:
                if host.has_exited():
                    return

    def confirmed() -> dict[str, str]:
        last = max((revision for revision, host, _ in acknowledged if host is survivor), default=0)
        return {key: key for revision, _, key in acknowledged if revision <= last}

    for host in hosts:
        host.has()
    writers = [threading.Thread(target=write, args=[host]) for host in hosts]
    for writer in writers:
        writer.start()
    survivor.wait('500 writes', lambda: len(confirmed()) >= 500)
    for host in hosts:
        host.kill()
    for writer in writers:
        writer.join()
    return confirmed()


def drill(a: Host, b: Host, c: Host) -> None:
    hosts = [a, b, c]
    for host in hosts:
        start(host, hosts)
    written = crash_under_load(hosts, b)
    shutil.copytree(b.data, b.root / 'copy')

    # The survivor does not know what is committed. It must not hand out its last checkpoint.
    start(b, hosts)
    b.wait('its start', lambda: 'is ready' in b.log())
    for tool in ([f'{b.programs}/lockstepctl', '--timeout', '4s'], ['etcdctl', '--dial-timeout', '20s']):
        saved = run(*tool, '--endpoints', b.client, 'snapshot', 'save', b.root / 'lone', code=None)
        assert saved.returncode != 0 and 'lockstepctl recover' in saved.stderr, saved
        assert not (b.root / 'lone').exists()

    def recover() -> dict[str, str]:
        b.kill()
        b.ctl('recover', '--data-dir', b.data, '--new-cluster-name', 'recovered', '--peer-address', b.peer,
              '--client-address', b.client, '--yes-lose-what-only-others-had')
        start(b, hosts, 'recovered')
        return b.keys()

    keys = recover()
    assert written.items() <= keys.items(), written.keys() - keys.keys()
    b.data = b.root / 'copy'
    assert recover() == keys
    snapshot = b.save()

    for host in hosts:
        host.data = host.root / 'restored'
        host.ctl('snapshot', 'restore', snapshot, '--data-dir', host.data, *identity(host, hosts, 'restored'))
        start(host, hosts, 'restored')
    for host in hosts:
        host.has(**keys)
    a.put('after', 'it')
    c.has(**keys, after='it')


def no_empty_cluster_beside_restored_data(a: Host) -> None:
    home = a.data
    a.data = home / 'node'
    home.mkdir()
    start(a, [a])
    a.put('k', 'v')
    snapshot = a.save()
    a.kill()
    restore = ['snapshot', 'restore', str(snapshot), *identity(a, [a], 'new')]
    for command in (restore, ['downgrade']):
        assert f'{home}/node does' in a.ctl(*command, '--data-dir', home, code=4).stderr
    shutil.rmtree(home / 'node')
    assert '--initial-cluster-state existing' in a.ctl(*restore, '--data-dir', home).stdout
    start(a, [a])
    a.refuses(f'{home} does')
    for file in home.iterdir():
        file.unlink()
    a.ctl(*restore, '--data-dir', home / 'node')
    start(a, [a])
    a.refuses("cluster-name 'lockstep' is wrong")
    # Lockstep's restore under etcd's flags: complete, then interrupted.
    a.start([a])
    a.has(k='v')
    a.kill()
    shutil.rmtree(a.data)
    (a.data / 'restored.new').mkdir(parents=True)
    a.start([a])
    a.refuses('was interrupted')
    # etcd's restore under Lockstep's flags.
    shutil.rmtree(a.data)
    a.restore(snapshot, [a])
    start(a, [a])
    a.refuses("only 'lockstepd etcd'")


def partitioned_member_is_not_saved_silently(a: Host, b: Host, c: Host, elsewhere: Host) -> None:
    for host in (a, b, c):
        host.start([a, b, c])
    a.put('k', 'old')
    # Stopped in order, it knows what it had applied. It returns where its peers do not reach it.
    assert a.process
    a.process.terminate()
    a.process.wait()
    revision = int(b.put('k', 'new')['revision'])
    a.start([a, b, c], '--listen-peer-urls', f'http://{elsewhere.peer}')
    a.retry('kv/range', key=encode('k'), serializable=True)
    file = a.root / 'snapshot'
    save = ['--json', 'snapshot', 'save', file, '--endpoints']
    assert not a.ctl(*save, f'{a.client},{b.client},{c.client}').stderr
    assert json.loads(a.ctl('--json', 'snapshot', 'status', file).stdout)['revision'] == revision
    complete = file.read_bytes()
    assert 'no quorum' in a.ctl(*save, a.client, '--timeout=1s', '--require-quorum', code=4).stdout
    assert file.read_bytes() == complete
    stale = a.ctl(*save, a.client, '--timeout=4s')
    assert json.loads(stale.stdout)['may_be_stale'] and 'may lack acknowledged writes' in stale.stderr, stale


if __name__ == '__main__':
    sys.exit(run_tests(on_machines(
        [drill, no_empty_cluster_beside_restored_data, partitioned_member_is_not_saved_silently],
        Path(sys.argv[1]).resolve(), sys.argv[2:])))
