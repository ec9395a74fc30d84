"""Errors that an operator meets during an outage name their cause and the next step."""

import pytest

from harness import can_mount, wait, with_tmpfs

NOT_DONE = 4


@pytest.fixture
def snapshot(member):
    """A snapshot of `member`, which is left stopped and without a data directory."""
    member.start().put('k')
    path = member.save_snapshot()
    member.wipe()
    return path


def assert_rejected(member, snapshot, cause):
    for result in (member.ctl('snapshot', 'status', snapshot, code=NOT_DONE), member.restore(snapshot, code=NOT_DONE)):
        assert cause in result.stderr and 'an earlier backup' in result.stderr


def test_put_without_a_quorum(new_cluster):
    cluster = new_cluster(3).start()
    cluster.put('k')
    cluster[2].kill()
    cluster[3].kill()
    wait('no leader', lambda: not cluster[1].status().get('leader_id'))
    for order in ([1], [1, 2, 3], [3, 2, 1]):
        endpoints = ','.join(cluster[node].client for node in order)
        error = cluster.ctl('--endpoints', endpoints, '--timeout=3s', 'put', 'k', 'w', code=NOT_DONE).stderr
        assert f'{cluster[1].client} had no leader' in error and 'lockstepctl doctor' in error
        assert 'TLS' not in error
    error = cluster[2].ctl('--timeout=3s', 'put', 'k', 'w', code=NOT_DONE).stderr
    assert 'check the endpoints' in error and 'quorum' not in error


def test_corrupt_snapshot(member, snapshot):
    content = bytearray(snapshot.read_bytes())
    content[len(content) // 2] ^= 1
    snapshot.write_bytes(content)
    assert_rejected(member, snapshot, 'corrupt')
    assert 'an earlier backup' not in member.ctl('snapshot', 'status', 'missing', code=NOT_DONE).stderr


def test_snapshot_without_its_trailer(member, snapshot):
    content = snapshot.read_bytes()
    assert member.ctl_json('snapshot', 'status', snapshot).get('verified') is True
    for changed in (content[:-1], content[:-31], content + b'\n'):
        snapshot.write_bytes(changed)
        assert_rejected(member, snapshot, 'trailer')
    # A database from etcd's data directory has no trailer either.
    snapshot.write_bytes(content[:-32])
    result = member.ctl('--json', 'snapshot', 'status', snapshot)
    assert '"verified":false' in result.stdout and 'not verified' in result.stderr


@pytest.mark.skipif(not can_mount(), reason='needs a mount namespace')
def test_restore_onto_a_full_disk(member, snapshot):
    disk = member.directory / 'disk'
    disk.mkdir()
    result = member.restore(snapshot, '--data-dir', disk / 'new', wrapper=with_tmpfs(disk, '16k'), code=NOT_DONE)
    assert 'free disk space' in result.stderr


def test_empty_snapshot(member):
    (member.directory / 'snapshot').touch()
    assert_rejected(member, 'snapshot', 'the file is empty')


def test_wrong_data_directory(new_cluster):
    cluster = new_cluster(3).start()
    # The entries that record the members' incarnations are committed one at a time, between these writes.
    for value in 'abcd':
        cluster.put('k', value)
        for member in cluster:
            member.wait_value('k', value)
    _, second, third = cluster
    third.stop()
    error = third.run('--data-dir', cluster.directory / 'mistyped', code=7).stderr
    assert 'mistyped' in error.partition('lockstepd: ')[2] and 'check data-dir' in error
    assert '--join-replaces 3 ' in error
    assert 'stop the other process' in third.run('--data-dir', second.data_dir, code=3).stderr
    second.stop()
    assert 'check data-dir, node-id and cluster-name' in third.run('--data-dir', second.data_dir, code=3).stderr


def test_status_of_two_clusters(new_cluster):
    first, second = both = new_cluster(2)
    for member in both:
        member.start(f'--cluster-name=cluster-{member.id}', peers=[member]).put('k')
    assert f'{first.client} and {second.client} belong to different clusters' in both.ctl('status').stdout
    assert 'different clusters' not in first.ctl('status').stdout
    assert 'Only if its own cluster does not need this node' in both.ctl('doctor', code=None).stdout
