"""etcd's restore procedures, with etcd's own tools, on `lockstepd etcd`.

These procedures copy, replace or delete DATA_DIR/member, which has lockstepd's files. The variable ETCDUTL names etcd's
restore tool (default: etcdctl).
"""

import itertools
import json
import os
import shutil
import signal

import pytest

from harness import ETCD_MODE, NATIVE, TIMING, b64, can_mount, run
from optional_tools import require

GOOD, BAD, NEWEST = ({'k': value} for value in ('good', 'bad', 'newest'))


@pytest.fixture
def cluster(new_cluster):
    return new_cluster(3, ETCD_MODE, flags=['--heartbeat-interval=50', '--election-timeout=500'])


@pytest.fixture
def member(cluster):
    return cluster[1]


@pytest.fixture
def snapshot(member):
    """A snapshot with the contents GOOD. It leaves `member` stopped, as a cluster of one with the contents BAD."""
    restart(member).put('k', 'good')
    path = member.save_snapshot()
    member.put('k', 'bad')
    member.kill()
    return path


def restart(member, *flags, peers=None, **options):
    """Kills and starts the member. As in the functions below, it is by default its cluster's only initial member."""
    member.kill()
    return member.start(*flags, peers=[member] if peers is None else peers, **options)


def restart_as_real_etcd(member):
    member.kill()
    return member.spawn('etcd', *member.command(peers=[member])[len(member.program()):])


def start_error(member, **options):
    member.kill()
    return member.run(peers=[member], code=3, **options).stderr


def restore(member, snapshot, *flags, peers=None):
    """Kills the member, and replaces only DATA_DIR/member with the output of etcd's restore tool."""
    member.kill()
    output = member.directory / 'output'
    member.restore(snapshot, '--data-dir', output, *flags, peers=peers or [member])
    shutil.rmtree(member.data_dir / 'member', ignore_errors=True)
    os.renames(output / 'member', member.data_dir / 'member')


def put(member, key, value='v'):
    """Retries every error, and returns the response header."""
    return member.retry('kv/put', {'key': b64(key), 'value': b64(value)})['header']


def replaced(member):
    return list(member.data_dir.glob('replaced-*'))


def test_restore_is_imported_once(member, snapshot):
    for _ in range(2):
        restore(member, snapshot)
        assert restart(member).contents() == GOOD
        member.put('k', 'newest')
        run('cp', member.data_dir / 'member/snap/db', member.directory / 'copy', code=1)
        restart_as_real_etcd(member).wait_exit()
        assert restart(member).contents() == NEWEST


def test_emptied_member_directory_starts_empty(member, snapshot):
    run('sh', '-c', 'rm -rf member/*', cwd=member.data_dir)
    assert restart(member).contents() == {}


def test_archive_of_member_has_the_data_and_is_recovered(member, snapshot):
    run('tar', '-cf', '../member.tar', 'member', cwd=member.data_dir)
    seen = restart(member).put('k', 'newest')
    member.wipe()
    member.data_dir.mkdir()
    run('tar', '-xf', '../member.tar', cwd=member.data_dir)
    assert 'lockstepctl recover' in start_error(member)
    member.recover('--yes-lose-what-only-others-had')
    assert restart(member).contents() == BAD and member.put('k') > seen


@pytest.mark.parametrize('end', ['stop', 'kill'])
@pytest.mark.parametrize('copied_while', ['stopped', 'running'])
def test_outdated_copy_of_member_stops_the_start(cluster, copied_while, end):
    def end_all():
        for member in cluster:
            getattr(member, end)()

    if (copied_while, end) == ('running', 'kill') and run('stat', '-c', '%W', cluster.directory).stdout == '0\n':
        pytest.skip('needs a file system with birth times')
    put(cluster.start()[1], 'k', 'good')
    assert [member.contents() for member in cluster] == [GOOD] * 3
    if copied_while == 'stopped':
        end_all()
    for member in cluster:
        run('cp', '-a', 'member', f'../saved-{member}', cwd=member.data_dir)
    if copied_while == 'stopped':
        cluster.start()
    put(cluster[1], 'k', 'newest')
    end_all()
    for member in cluster:
        # After a clean stop, even overwriting the files in place is detected.
        if end == 'kill':
            shutil.rmtree(member.data_dir / 'member')
        run('cp', '-aT', f'../saved-{member}', 'member', cwd=member.data_dir)
        member.start(wait=False).wait('an exit or a start', lambda: not member.is_running() or member.is_listening())
        assert member.process.poll() == 3
        assert 'it is a copy' in member.log()


def test_current_copies_are_accepted(member, snapshot):
    def replace_by_copy(path):
        run('sh', '-ec', 'cp -a "$0" "$0.copy"; rm -r "$0"; mv "$0.copy" "$0"', path)

    replace_by_copy(member.data_dir)
    assert restart(member).contents() == BAD
    member.stop()
    replace_by_copy(member.data_dir / 'member')
    assert restart(member).contents() == BAD


def test_member_on_another_volume_is_refused(member, snapshot):
    link, volume = member.data_dir / 'member', member.directory / 'volume'
    link.rename(volume)
    link.symlink_to(volume)
    assert restart(member).contents() == BAD
    link.unlink()
    shutil.rmtree(volume)
    restore(member, snapshot)
    link.rename(volume)
    # The volume has a restore. Then lockstepd's files are gone, as in a new container. Then the volume is empty too.
    for emptied in (None, member.data_dir, volume):
        if emptied:
            shutil.rmtree(emptied)
            emptied.mkdir()
        if not link.is_symlink():
            link.symlink_to(volume)
        assert 'symbolic link or a mount point' in start_error(member)


@pytest.mark.skipif(not can_mount(), reason='needs a mount namespace')
def test_mounted_member_is_refused(member):
    (member.data_dir / 'member').mkdir(parents=True)
    mount = ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" "$0" && exec "$@"', member.data_dir / 'member']
    assert 'symbolic link or a mount point' in start_error(member, wrapper=mount)


def test_long_keys_are_restored_with_a_warning(cluster, new_cluster):
    etcd, member, _ = cluster
    key, warning = 'k' * 5000, 'the longest key has 5000 bytes'
    put(restart_as_real_etcd(etcd), key)
    snapshot = etcd.save_snapshot()
    assert warning in new_cluster(1, NATIVE)[1].restore(snapshot).stderr
    restore(member, snapshot)
    assert restart(member).contents() == {key: 'v'} and warning in member.log()


def test_removed_member_joins_again(cluster):
    first, _, third = cluster.start()
    member_id = put(third, 'k')['member_id']
    third.kill()
    put(first, 'k')
    first.retry('cluster/member/remove', {'ID': member_id})
    shutil.rmtree(third.data_dir / 'member')
    first.retry('cluster/member/add', {'peerURLs': [third.peer_url]})
    assert third.start('--initial-cluster-state=existing').contents() == {'k': 'v'}


def test_membership_comes_from_the_restore(cluster, snapshot):
    first, second, third = cluster
    cluster_ids = set()
    # The first round has no --initial-* flags. The second has those of a cluster that grew member by member, and
    # restores each member while the others still run.
    for token in ('first', 'second'):
        for member in cluster:
            restore(member, snapshot, '--initial-cluster-token', token, peers=cluster)
            member.start(peers=[] if token == 'first' else cluster.members[:member.id])
            assert member is not second or member.contents() == GOOD
        assert [member.contents() for member in cluster] == [GOOD] * 3
        cluster_ids.add(put(third, 'k', token)['cluster_id'])
        assert first.contents() == {'k': token}
    assert len(cluster_ids) == 2
    # A restored member repairs itself from its peers.
    third.kill()
    (third.node_dir / 'state.db').unlink()
    for _ in range(2):
        assert restart(third, peers=[]).contents() == {'k': 'second'}
    restore(third, snapshot)
    assert third.start('--initial-cluster-state=existing').contents() == GOOD


def test_single_restored_member_grows(cluster, snapshot):
    first, second, _ = cluster
    wal_dir = f'--wal-dir={cluster.directory}/wal'
    restore(first, snapshot, wal_dir)
    assert first.start(wal_dir, peers=[]).contents() == GOOD
    assert [each['peerURLs'] for each in first.retry('cluster/member/list')['members']] == [[first.peer_url]]
    first.retry('cluster/member/add', {'peerURLs': [second.peer_url]})
    assert second.start('--initial-cluster-state=existing', peers=[first, second]).contents() == GOOD


def test_only_a_complete_restore_is_imported(cluster, snapshot):
    member, other, _ = cluster
    directory, database = member.data_dir / 'member', member.data_dir / 'member/snap/db'
    run('cp', snapshot, database)
    assert 'files of etcd beside' in start_error(member)
    restore(member, snapshot, f'--initial-cluster=m1=http://{member.peer},m2=https://{other.peer}')
    assert 'needs TLS' in start_error(member)
    restore(member, snapshot)
    restored = database.read_bytes()
    shutil.copy(snapshot, database)
    assert 'does not match' in start_error(member)
    database.write_bytes(restored)
    wal, = directory.glob('wal/*.wal')
    intact = wal.read_bytes()[:4096]
    for corrupt in (intact[:100], intact.replace(b'"m1"', b'"m9"')):
        wal.write_bytes(corrupt)
        assert 'corrupt' in start_error(member)
    # etcd is killed before a write has reached its database.
    wal.write_bytes(intact)
    put(restart_as_real_etcd(member), 'k', 'only in the WAL')
    member.kill()
    database.write_bytes(restored)
    assert 'etcd has run' in start_error(member)


def move_files_beside_member(member):
    """Leaves the files where earlier releases and `lockstepctl snapshot restore` put them."""
    member.kill()
    run('sh', '-ec', 'rm member/lockstep/member-link; mv member/lockstep/* .; rm -r member', cwd=member.data_dir)


def test_data_beside_member_is_never_replaced(member, snapshot):
    directory = member.data_dir / 'member'
    restore(member, snapshot)
    run('cp', '-a', directory, member.directory / 'imported')
    restart(member).put('k', 'newest')
    move_files_beside_member(member)
    restore(member, snapshot)
    assert 'either may be the newer one' in start_error(member)
    shutil.rmtree(directory)
    (member.directory / 'imported').rename(directory)
    assert restart(member).contents() == NEWEST and not (directory / 'snap/db').is_file()


def kill_at_each_rename(member, contents):
    """Kills a start at each rename(2) in turn. The next start must have `contents`."""
    before = member.data_dir.rename(member.directory / f'before-{contents["k"]}')
    timing = ['--heartbeat-interval=10', '--election-timeout=100']
    for step in itertools.count(1):
        shutil.copytree(before, member.data_dir)
        restart(member, *timing, wait=False, wrapper=['strace', '-D', '-o', os.devnull, '-e', 'trace=/^rename',
                                                      '-e', f'inject=/^rename:signal=KILL:when={step}'])
        member.wait('the kill', lambda: not member.is_running() or 'serving client traffic' in member.log())
        if member.is_running():
            assert step > 5
            member.kill()
            return
        assert member.wait_exit() == -signal.SIGKILL
        assert restart(member, *timing).contents() == contents
        assert not list(member.data_dir.glob('*.db*'))
        member.wipe()


def test_move_and_restore_survive_kills(member, snapshot):
    require('strace')
    move_files_beside_member(member)
    kill_at_each_rename(member, BAD)
    restore(member, snapshot)
    os.truncate(next(member.data_dir.glob('member/wal/*.wal')), 4096)  # avoids copying 64 MB of zeros
    kill_at_each_rename(member, GOOD)


@pytest.mark.parametrize('mode', [ETCD_MODE, NATIVE])
def test_different_restores_reject_each_other(cluster, snapshot, new_cluster, mode):
    def start_from(member, file, *flags):
        member.wipe()
        printed = member.restore(file, *flags).stdout
        if mode == ETCD_MODE:
            return member.start(*cluster.flags)
        advised = printed.split('start it with: lockstepd')[1].split()
        return member.spawn(*member.program(), *advised, '--listen-metrics=off', *TIMING)

    restart(cluster[3]).put('k', 'else')  # at the same revision as in `snapshot`
    mistakes = [[cluster[3].save_snapshot(name='other')]]
    if mode == NATIVE:  # etcdctl 3.4 lacks these flags
        mistakes += [[snapshot, '--bump-revision=5', '--mark-compacted'], [snapshot, '--keep-history']]
    first, second, third = new_cluster(3, mode)
    start_from(first, snapshot)
    start_from(second, snapshot)
    assert first.contents() == GOOD
    for mistake in mistakes:
        for member in (first, start_from(third, *mistake)):
            member.wait_log('restored from different snapshots')
        assert third.request('POST', '/v3/kv/range', json.dumps({'key': b64('k')}), timeout=15).status != 200
    assert start_from(third, snapshot).contents() == GOOD


def test_etcd_modifies_and_compacts_a_snapshot(cluster):
    member, etcd, _ = cluster
    contents = restart(member).contents()
    assert not contents
    for count in range(1, 248):
        last = f'k{count:03}'
        contents[last] = 'v' * 3000
        member.put(last, contents[last])
        if count in (124, 246, 247):  # a branch page holds 123 children
            restore(etcd, member.save_snapshot())
            restart_as_real_etcd(etcd)
            etcd.call('kv/compaction', {'revision': put(etcd, last, 'new')['revision'], 'physical': True})
            assert etcd.contents() == {**contents, last: 'new'}
            etcd.call('kv/deleterange', {'key': b64('\0'), 'range_end': b64('\0')})
            etcd.call('kv/compaction', {'revision': etcd.put('k'), 'physical': True})
            assert restart_as_real_etcd(etcd).contents() == {'k': 'v'}
