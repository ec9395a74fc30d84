#!/usr/bin/env python3
"""etcd's restore procedures, with etcd's own tools, on `lockstepd etcd`.

usage: etcd_restore_test.py BIN [TEST...]

BIN holds lockstepd and lockstepctl. Needs etcd, etcdctl and strace. If LOCKSTEP_0_2 names the BIN of release 0.2,
upgrade and rollback are tested too. Speaks TAP.
"""

import itertools
import os
import shutil
import signal
import sys
from pathlib import Path
from typing import Callable

from nodes import TIMING, Skip, run_tests
from restore_hosts import Host, Unavailable, encode, on_machines, run


def good_then_bad(host: Host) -> Path:
    """Leaves a stopped member with k=bad, and returns a snapshot with k=good."""
    host.start([host])
    host.put('k', 'good')
    snapshot = host.save()
    host.put('k', 'bad')
    host.kill()
    return snapshot


def restarts_with(host: Host, **keys: str) -> None:
    host.start([host])
    host.has(**keys)


def start_etcd(host: Host) -> None:
    host.spawn('etcd', *host.etcd_flags(), *host.initial([host]))


def replaced_member_is_imported_once(a: Host) -> None:
    snapshot = good_then_bad(a)
    for _ in range(2):
        a.restore(snapshot, [a])
        restarts_with(a, k='good')
        a.put('k', 'newest')
        assert run('cp', a.data / 'member/snap/db', a.root / 'copy', code=None).returncode != 0
        start_etcd(a)
        a.wait('the failure of etcd', a.has_exited)
        restarts_with(a, k='newest')


def deleted_member_starts_empty(a: Host) -> None:
    good_then_bad(a)
    run('sh', '-c', 'rm -rf member/*', cwd=a.data)
    restarts_with(a)
    a.data, = a.data.glob('replaced-*')
    restarts_with(a, k='bad')


def member_on_another_volume_is_refused(a: Host) -> None:
    snapshot = good_then_bad(a)
    member, volume = a.data / 'member', a.root / 'volume'
    member.rename(volume)
    member.symlink_to(volume)
    restarts_with(a, k='bad')
    assert 'member-directory-not-used' in a.log()
    member.unlink()
    shutil.rmtree(volume)
    a.restore(snapshot, [a])
    member.rename(volume)
    # A restore in the volume; the same without the node's files, as in a new container; an empty volume.
    for removed in (a.root / 'nothing', a.data, volume):
        for directory in (volume, a.data):
            if directory == removed:
                shutil.rmtree(directory)
            directory.mkdir(exist_ok=True)
        if not member.is_symlink():
            member.symlink_to(volume)
        a.start([a])
        a.refuses('symbolic link or a mount point')


def mounted_member_is_refused(a: Host) -> None:
    if run('unshare', '--mount', 'mount', '-t', 'tmpfs', 'none', a.root, code=None).returncode != 0:
        raise Skip('cannot mount in a namespace')
    (a.data / 'member').mkdir(parents=True)
    a.spawn('unshare', '--mount', 'sh', '-c', 'mount --bind "$0" "$0" && exec "$@"', a.data / 'member',
            a.programs / 'lockstepd', 'etcd', *a.etcd_flags(), *a.initial([a]))
    a.refuses('symbolic link or a mount point')


def long_keys_are_restored_with_a_warning(a: Host, b: Host) -> None:
    start_etcd(a)
    a.put('k' * 5000, 'v')
    snapshot = a.save()
    restored = b.ctl('snapshot', 'restore', snapshot, '--data-dir', b.root / 'other', '--node-id', 1,
                     '--peer', f'1={b.peer},{b.client}')
    assert 'the longest key has 5000 bytes' in restored.stderr, restored
    b.restore(snapshot, [b])
    restarts_with(b, **{'k' * 5000: 'v'})
    assert 'the longest key has 5000 bytes' in b.log()


def removed_member_joins_again(a: Host, b: Host, c: Host) -> None:
    for host in (a, b, c):
        host.start([a, b, c])
    member = c.put('k', 'v')['member_id']
    c.kill()
    a.put('k', 'v')
    a.retry('cluster/member/remove', ID=member)
    run('rm', '-rf', c.data / 'member')
    a.retry('cluster/member/add', peerURLs=[f'http://{c.peer}'])
    c.start([a, b, c], '--initial-cluster-state', 'existing')
    c.has(k='v')


def members_come_from_the_restore(a: Host, b: Host, c: Host) -> None:
    hosts = [a, b, c]
    snapshot = good_then_bad(a)
    clusters = set()
    # No flags, then those of a cluster that grew. The second round restores beside members that still run.
    for token in ('first', 'second'):
        for host in hosts:
            host.restore(snapshot, hosts, '--initial-cluster-token', token)
            host.start([] if token == 'first' else hosts[:host.number])
            if host is b:
                b.has(k='good')
        for host in hosts:
            host.has(k='good')
        clusters.add(c.put('k', token)['cluster_id'])
        a.has(k=token)
    assert len(clusters) == 2, clusters
    # Such a member repairs itself.
    c.kill()
    (c.data / 'state.db').unlink()
    for _ in range(2):
        c.start([])
        c.has(k='second')
    c.restore(snapshot, [c])
    c.start(hosts, '--initial-cluster-state', 'existing')
    c.has(k='good')


def single_restored_member_grows(a: Host, b: Host) -> None:
    a.restore(good_then_bad(a), [a], '--wal-dir', a.root / 'wal')
    a.start([], '--wal-dir', a.root / 'wal')
    a.has(k='good')
    assert [each['peerURLs'] for each in a.retry('cluster/member/list')['members']] == [[f'http://{a.peer}']]
    a.retry('cluster/member/add', peerURLs=[f'http://{b.peer}'])
    b.start([a, b], '--initial-cluster-state', 'existing')
    b.has(k='good')


def only_a_complete_restore_is_imported(a: Host, b: Host) -> None:
    snapshot = good_then_bad(a)
    member = a.data / 'member'
    shutil.copytree(member, b.data / 'member')
    b.start([b])
    b.refuses('no backup')

    def refused(cause: str) -> None:
        a.start([a])
        a.refuses(cause)
        assert not list(a.data.glob('replaced-*'))

    run('cp', snapshot, member / 'snap/db')
    refused('cannot be imported')
    a.restore(snapshot, [a, b], '--initial-cluster', f'm1=http://{a.peer},m2=https://{b.peer}')
    refused('needs TLS')
    a.restore(snapshot, [a])
    database = (member / 'snap/db').read_bytes()
    shutil.copy(snapshot, member / 'snap/db')
    refused('does not match')
    (member / 'snap/db').write_bytes(database)
    wal, = member.glob('wal/*.wal')
    os.truncate(wal, 4096)
    intact = wal.read_bytes()
    for corrupt in (intact[:100], intact.replace(b'"m1"', b'"m9"')):
        wal.write_bytes(corrupt)
        refused('corrupt')
    # etcd is killed before a write has reached its database.
    wal.write_bytes(intact)
    start_etcd(a)
    a.put('k', 'only in the WAL')
    a.kill()
    (member / 'snap/db').write_bytes(database)
    refused('etcd has run')
    # As the error says.
    shutil.rmtree(member)
    (a.data / 'member-link').unlink()
    restarts_with(a, k='bad')


def running_node_keeps_its_files(a: Host, b: Host) -> None:
    a.start([a])
    a.put('k', 'v')
    run('rm', '-rf', a.data / 'member')
    b.data = a.data
    b.start([b])
    b.refuses('log.db')
    assert not list(a.data.glob('replaced-*'))


def unlinked_data_is_never_replaced(a: Host) -> None:
    """In directories as release 0.2 leaves them."""
    snapshot = good_then_bad(a)
    run('rm', '-r', a.data / 'member', a.data / 'member-link')
    restarts_with(a, k='bad')
    a.restore(snapshot, [a])
    run('cp', '-a', a.data / 'member', a.root / 'imported')
    restarts_with(a, k='good')
    a.put('k', 'newest')
    a.restore(snapshot, [a])
    (a.data / 'member-link').unlink()
    a.start([a])
    a.refuses('either may be the newer one')
    shutil.rmtree(a.data / 'member')
    (a.root / 'imported').rename(a.data / 'member')
    restarts_with(a, k='newest')
    assert not (a.data / 'member/snap/db').is_file()
    a.kill()
    shutil.rmtree(a.data / 'member')
    a.ctl('recover', '--data-dir', a.data, '--new-cluster-name', 'new', '--peer-address', a.peer,
          '--client-address', a.client, '--yes-lose-what-only-others-had')
    restarts_with(a, k='newest')


def upgrade_and_rollback(a: Host, b: Host, c: Host) -> None:
    hosts = [a, b, c]
    new, old = a.programs, Path(os.environ['LOCKSTEP_0_2']).resolve()
    snapshot = good_then_bad(a)
    shutil.rmtree(a.data)
    for host in hosts:
        host.restore(snapshot, hosts)
        host.programs = old
        host.start(hosts)
    for step, a.programs in enumerate((new, old, new, old, new)):
        a.put('k', str(step))
        a.kill()
        if a.programs == old:
            run(new / 'lockstepctl', 'downgrade', '--data-dir', a.data)
        if step == 3:
            shutil.rmtree(a.data / 'member')  # 0.2 ignores this, so the next upgrade must too
        a.start(hosts)
        a.has(k=str(step))
        assert not list(a.data.glob('replaced-*')) + list(a.data.glob('damaged-*'))


def kill_at_each_rename(host: Host, value: str) -> None:
    """Kills a start at each of its steps. The next start must have k=value, and the other data must be whole."""
    before = host.data.rename(host.root / f'before-{value}')
    command = [host.programs / 'lockstepd', 'etcd', *host.etcd_flags(100), *host.initial([host])]
    for step in itertools.count(1):
        shutil.copytree(before, host.data)
        host.spawn('strace', '-D', '-o', os.devnull, '-e', 'trace=/^rename', '-e',
                   f'inject=/^rename:signal=KILL:when={step}', *command)
        host.wait('the kill', lambda: host.has_exited() or 'serving client traffic' in host.log())
        if not host.has_exited():
            assert step > 10, step
            host.kill()
            return
        host.refuses('', -signal.SIGKILL)
        host.spawn(*command)
        host.has(k=value)
        host.kill()
        aside, = host.data.glob('replaced-*')
        for file in (*before.glob('*.db*'), before / 'join'):
            assert (aside / file.name).read_bytes() == file.read_bytes(), (step, file)
        shutil.rmtree(host.data)


def restore_and_its_undo_survive_kills(a: Host) -> None:
    snapshot = good_then_bad(a)
    run('mv', a.data / 'member', a.root / 'member.bak')
    a.restore(snapshot, [a])
    os.truncate(next(a.data.glob('member/wal/*.wal')), 4096)  # spares copying 64 MB of zeros
    kill_at_each_rename(a, 'good')
    shutil.rmtree(a.data / 'member')
    run('mv', a.root / 'member.bak', a.data / 'member')
    kill_at_each_rename(a, 'bad')


def different_restores_refuse_each_other(a: Host, b: Host, c: Host) -> None:
    hosts = [a, b, c]
    snapshot = good_then_bad(a)
    c.start([c])
    c.put('k', 'else')  # at the same revision
    other = c.save()

    def with_etcd(host: Host, file: Path, *flags: str) -> None:
        host.restore(file, hosts, *flags)
        host.start(hosts)

    def with_lockstep(host: Host, file: Path, *flags: str) -> None:
        printed = host.ctl('snapshot', 'restore', file, '--data-dir', host.data, '--node-id', host.number, *flags,
                           *(f'--peer={each.number}={each.peer},{each.client}' for each in hosts)).stdout
        start = printed.split('start it with: lockstepd')[1].split()
        host.spawn(host.programs / 'lockstepd', *start, '--listen-metrics', 'off', *TIMING)

    def wipe(host: Host) -> Host:
        host.kill()
        shutil.rmtree(host.data, ignore_errors=True)
        return host

    mistakes: list[tuple[Path, list[str]]] = [
        (other, []), (snapshot, ['--bump-revision=5', '--mark-compacted']), (snapshot, ['--mark-compacted'])]
    for restore in (with_etcd, with_lockstep):
        for host in hosts:
            wipe(host)
        restore(a, snapshot)
        restore(b, snapshot)
        a.has(k='good')
        for file, flags in mistakes if restore is with_lockstep else mistakes[:1]:  # etcdctl 3.4 cannot bump
            restore(wipe(c), file, *flags)
            for host in (a, c):
                host.wait('the cause', lambda: 'restored from different snapshots' in host.log())
            try:
                response = c.call('kv/range', key=encode('k'))
            except Unavailable:
                continue
            raise AssertionError(f'the odd member serves: {response}')
        restore(wipe(c), snapshot)
        c.has(k='good')


def etcd_changes_and_compacts_a_snapshot(a: Host, b: Host) -> None:
    a.start([a])
    a.has()
    keys = {}
    for count in range(1, 248):
        last = f'k{count:03}'
        keys[last] = 'v' * 3000
        a.put(last, keys[last])
        if count in (124, 246, 247):  # a branch page holds 123 children
            b.restore(a.save(), [b])
            start_etcd(b)
            b.call('kv/compaction', revision=b.put(last, 'new')['revision'], physical=True)
            b.has(**{**keys, last: 'new'})
            b.call('kv/deleterange', key='AA==', range_end='AA==')
            b.call('kv/compaction', revision=b.put('k', 'v')['revision'], physical=True)
            start_etcd(b)
            b.has(k='v')


def main() -> int:
    tests: list[Callable[..., None]] = [
        replaced_member_is_imported_once, deleted_member_starts_empty, removed_member_joins_again,
        members_come_from_the_restore, single_restored_member_grows, only_a_complete_restore_is_imported,
        running_node_keeps_its_files, unlinked_data_is_never_replaced, restore_and_its_undo_survive_kills,
        different_restores_refuse_each_other, etcd_changes_and_compacts_a_snapshot,
        member_on_another_volume_is_refused, mounted_member_is_refused, long_keys_are_restored_with_a_warning]
    if 'LOCKSTEP_0_2' in os.environ:
        tests.append(upgrade_and_rollback)
    return run_tests(on_machines(tests, Path(sys.argv[1]).resolve(), sys.argv[2:]))


if __name__ == '__main__':
    sys.exit(main())
