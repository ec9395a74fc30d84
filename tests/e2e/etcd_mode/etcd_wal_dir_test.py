"""--wal-dir with real processes: the log moves when the flag changes, and no data is lost."""

import random
import shutil

import pytest

from harness import ETCD_MODE, b64, ok

VALUE = random.Random(1).randbytes(100_000)  # incompressible, so that the log grows by as much


@pytest.fixture
def member(etcd_member):
    return etcd_member


def restart(member, *flags):
    member.kill()
    return member.start(*flags)


def key_count(member):
    return int(member.try_call('kv/range', {'key': 'AA==', 'range_end': 'AA==', 'count_only': True}).get('count', 0))


def size(directory, pattern):
    return sum(path.stat().st_size for path in directory.glob(pattern))


def test_log_follows_the_flag(member):
    data = member.data_dir.name
    for written, wal_dir in enumerate(('', 'a', 'a/', 'b', '', data, 'a', f'{data}/member/wal', '')):
        assert key_count(restart(member, f'--data-dir={data}', f'--wal-dir={wal_dir}')) == written, wal_dir
        ok(member.try_put(f'k{written}', VALUE))
        is_outside = wal_dir != '' and 'member' not in wal_dir
        assert (size(member.node_dir, 'log.db-entries') < len(VALUE)) == is_outside, wal_dir
        assert not is_outside or size(member.directory / wal_dir, '*.entries') > len(VALUE)


def test_missing_log_stops_the_start(member):
    member.start('--wal-dir=a').put('k')
    member.kill()
    (member.directory / 'a').rename(member.directory / 'b')
    assert 'Mount that disk' in member.run('--wal-dir=a', code=3).stderr
    assert key_count(member.start('--wal-dir=b')) == 1 and 'log-moved' in member.log(all_starts=True)


def test_missing_log_is_repaired_only_on_request(new_cluster):
    member, _, _ = (each.start(f'--wal-dir=wal-{each.id}') for each in new_cluster(3, ETCD_MODE))
    ok(member.try_put('k'))
    member.kill()
    shutil.rmtree(member.directory / 'wal-1')
    assert f'replace {member.node_dir}/log.db-entries' in member.run('--wal-dir=wal-1', code=3).stderr
    (member.node_dir / 'log.db-entries').unlink()
    member.restart().wait('the repair', lambda: member.is_listening() and key_count(member) == 1)


def test_outdated_copies_are_not_mixed_with_current_files(member):
    member.start('--wal-dir=wal').put('k')
    member.kill()
    shutil.copytree(member.directory / 'wal', member.directory / 'old-wal')
    shutil.copytree(member.data_dir, member.directory / 'old-data')
    member.restart().put('later')
    member.kill()
    assert 'Mount that disk' in member.run('--data-dir=old-data', code=3).stderr
    assert key_count(restart(member, '--data-dir=old-data', '--wal-dir=old-wal')) == 1
    assert key_count(restart(member, '--wal-dir=old-wal')) == 2


def test_copy_does_not_disturb_the_original(member):
    member.start('--wal-dir=wal').put('k')
    shutil.copytree(member.data_dir, member.directory / 'copy')
    for wal_dir in ('wal', ''):
        result = member.run('--data-dir=copy', f'--wal-dir={wal_dir}', '--listen-client-urls=unix://copy:0',
                            f'--listen-peer-urls=http://127.0.0.1:{member.spare_port}', code=3)
        assert 'in use by another process' in result.stderr
    ok(member.try_put('other'))
    assert key_count(member.restart()) == 2


def test_downgrade_keeps_the_log_in_its_directory(new_cluster):
    member, _ = cluster = new_cluster(2, ETCD_MODE)  # without its peer, the member stays at the first cluster version
    member.start('--wal-dir=wal').wait_log('serving client traffic')
    member.wait('the members file', lambda: size(member.node_dir, 'members'))
    member.kill()
    member.ctl('downgrade', '--data-dir', member.data_dir)
    assert any((member.directory / 'wal').iterdir()) and (member.data_dir / 'log.db').exists()
    member.start('--wal-dir=wal', wait=False)
    cluster[2].start()
    cluster.leader()
    ok(member.try_put('k'))
    assert 'data-damaged' not in member.log(all_starts=True)


def test_force_new_cluster_keeps_the_data_and_a_complete_copy(new_cluster):
    survivor, _ = (each.start(f'--wal-dir=wal-{each.id}') for each in new_cluster(2, ETCD_MODE))
    ok(survivor.try_put('k', VALUE))
    survivor.cluster.kill()
    (survivor.directory / 'wal-1').rename(survivor.directory / 'moved')
    survivor.start('--wal-dir=moved', '--force-new-cluster')
    assert survivor.try_call('kv/range', {'key': b64('k')})['kvs'][0]['value'] == b64(VALUE)
    assert size(survivor.node_dir, 'before-recovery-*/log.db-entries') > len(VALUE)
    assert size(survivor.node_dir, 'log.db-entries') < 512
