"""Scheduled backups and `snapshot restore --revision`, on real processes."""

import shutil

import pytest

from harness import wait

AGE, FAILURES = 'lockstep_backup_age_seconds', 'lockstep_backup_failures_total'


@pytest.fixture
def directory(tmp_path):
    return tmp_path / 'scheduled backups'


def backup_flags(directory, interval='1s'):
    return ['--backup-dir', directory, '--backup-interval-ms', interval, '--backup-keep=3', '--disk-reserve-mib=1']


def backups(directory):
    return sorted(directory.glob('*.snapshot'))


def wait_backups(count, *members):
    """Waits until the members have together written `count` more backups."""
    def written():
        return sum(member.log().count('event=backup-written') for member in members)
    goal = written() + count
    wait(f'{count} more backups', lambda: written() >= goal)


def test_members_share_a_directory(new_cluster, member, directory):
    cluster = new_cluster(3).start(*backup_flags(directory))
    cluster.put('a', 'saved')
    cluster.leader().kill()
    wait_backups(6, *cluster)
    for each in cluster.running():
        each.stop()
    files = backups(directory)
    assert 3 <= len(files) <= 4  # two members may finish together
    assert files[-1].stat().st_mode & 0o777 == 0o600
    member.restore(files[-1])
    assert member.start().contents() == {'a': 'saved'}


def test_retention_follows_revisions_after_a_wrong_clock(member, directory):
    member.start(*backup_flags(directory))
    wait_backups(1, member)
    member.stop()
    first = backups(directory)[0]
    origin = first.name.split('-')[3]
    ahead, behind = (directory / f'lockstep-{year}0101T000000.000Z-r{revision}-{origin}'
                     for year, revision in ((2200, 1), (1980, 1000)))
    for file in (ahead, behind):
        shutil.copy(first, file)
    member.start(*backup_flags(directory)).put('k')
    member.wait('the deletion of old data with a late date', lambda: not ahead.exists())
    assert behind.exists() and member.log().count('event=backup-misdated') == 1


def test_restart_keeps_the_schedule_and_verifies_the_backup(member, directory):
    def restart():
        member.kill()
        member.start(*backup_flags(directory, '8760h')).cluster.leader()
        member.wait('a recent backup', lambda: member.metrics()[AGE] < 600)
        return backups(directory)

    first, = restart()
    assert member.metrics()['lockstep_backup_size_bytes'] == first.stat().st_size
    assert restart() == [first]
    with open(first, 'r+b') as file:
        file.seek(9000)
        file.write(b'rot')
    assert len(restart()) == 2 and 'event=backup-corrupt' in member.log()


def test_failure_keeps_old_backups_and_the_service(member, directory):
    member.start(*backup_flags(directory)).put('a')
    wait_backups(4, member)
    member.stop()
    good = backups(directory)
    obstacle = directory / f"lockstep-{good[0].stem.split('-')[3]}-1.part"
    (obstacle / 'file').mkdir(parents=True)
    member.restart().cluster.leader()
    member.wait('failures', lambda: member.metrics()[FAILURES] >= 3)
    assert backups(directory) == good and 'event=backup-failed' in member.log()
    member.put('b')
    shutil.rmtree(obstacle)
    wait_backups(1, member)


def test_member_without_a_quorum_writes_no_backup(new_cluster):
    first, second, third = cluster = new_cluster(3)
    for member in cluster:
        member.start(*backup_flags(cluster.directory / f'backups-{member.id}'))
    wait('a backup', lambda: backups(cluster.directory / 'backups-1'))
    second.kill()
    third.kill()
    wait('an old backup', lambda: first.metrics()[AGE] > 3)
    assert first.metrics()[FAILURES] == 0


def test_new_cluster_keeps_the_backups_of_a_lost_one(member, directory):
    wait_backups(2, member.start(*backup_flags(directory)))
    member.wipe()
    old = backups(directory)
    assert 'set allow-empty-cluster' in member.run(*backup_flags(directory), code=3).stderr
    wait_backups(5, member.start(*backup_flags(directory), '--allow-empty-cluster=on'))
    assert backups(directory)[:len(old)] == old
    assert 'has no keys' in member.ctl('snapshot', 'status', old[-1]).stderr


def test_invalid_settings_are_rejected(member):
    valid = f'--backup-dir={member.data_dir}-backups'
    member.run('--check-config', valid)
    for flags, error in (([f'--backup-dir={member.data_dir}/x/../backups'], 'inside data-dir'),
                         ([f'--backup-dir={member.data_dir}'], 'inside data-dir'),
                         (['--backup-keep=3'], 'requires backup-dir'),
                         ([valid, '--backup-keep=0'], 'backup-keep')):
        assert error in member.run('--check-config', *flags, code=2).stderr


def test_restoring_an_earlier_revision_undoes_a_delete(member):
    member.start().put('ready')
    compacted = member.put('order', 'first')
    member.call('lease/grant', {'ID': 7, 'TTL': 3600})
    member.put('lock', 'held', lease=7)
    before = member.put('order', 'second')
    expected = member.kvs()
    member.delete('order')
    member.call('lease/revoke', {'ID': 7})
    last = member.put('later')
    member.call('kv/compaction', {'revision': compacted})
    snapshot = member.save_snapshot()
    assert member.ctl_json('snapshot', 'status', snapshot, code=0)['oldest_revision'] == compacted

    member.wipe()
    for revision in (compacted - 1, last + 1):
        assert f'revisions {compacted} to {last}' in member.restore(snapshot, '--revision', revision, code=4).stderr
        assert not member.data_dir.exists()
    member.restore(snapshot, '--revision', '', code=2)

    assert 'granted again' in member.restore(snapshot, '--revision', before, '--keep-history').stderr
    assert member.start().kvs() == expected
    assert member.call('lease/timetolive', {'ID': 7})['grantedTTL'] == '60'
    assert member.put('next') == before + 1

    member.wipe()
    member.restore(snapshot, '--revision', compacted, '--bump-revision', 1000, '--mark-compacted')
    assert member.start().contents() == {'ready': 'v', 'order': 'first'}
    assert member.put('next') == last + 1001
