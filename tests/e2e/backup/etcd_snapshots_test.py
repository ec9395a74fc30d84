"""Snapshots in etcd's format: saving them under load, and restoring clusters from them."""

import bz2
import gzip
import json
import lzma
import shutil

import pytest

from format_archives import FORMATS
from harness import b64, unb64, wait
from harness.steps import Loop

ALL_KEYS = {'key': b64('\0'), 'range_end': b64('\0')}


@pytest.fixture(scope='module')
def source(new_module_cluster):
    """A cluster with a lease and some history. The tests share it, and run in order."""
    first, second, _ = cluster = new_module_cluster(3).start('--cluster-name=old')
    cluster.put('started')
    second.put('leased', 'x', first.call('lease/grant', {'TTL': 1000})['ID'])
    for number in range(30):
        first.put(f'versions-{number % 3}', str(number))
    first.delete('versions-1')
    return cluster


@pytest.fixture
def snapshot(source):
    """The snapshot that the first test has saved under load, or a new one if that test has not run."""
    return next(source.directory.glob('snapshot'), None) or source[1].save_snapshot()


def kvs_at(member, revision=0):
    return member.call('kv/range', {**ALL_KEYS, 'revision': revision}).get('kvs', [])


def start_restored(cluster, snapshot, *flags):
    for member in cluster:
        assert json.loads(member.restore(snapshot, '--json', '--cluster-name=new', *flags).stdout)['ok']
    cluster.start('--cluster-name=new').leader()
    return cluster


def restore_error(member, file):
    return json.loads(member.restore(file, '--json', code=4).stdout)['message']


def test_snapshot_under_load_has_all_acknowledged_writes(source):
    with Loop(lambda number: source[number % 3 + 1].put(f'load-{number % 500}', str(number) * 50)) as load:
        wait('some load', lambda: load.count > 100)
        for member in source:
            last = load.count - 1
            revision = member.ctl_json('snapshot', 'status', member.save_snapshot())['revision']
            versions = {unb64(kv['key']): int(kv['version']) for kv in kvs_at(member, revision)}
            assert versions[f'load-{last % 500}'] > last // 500
    assert not [file for member in source for file in member.data_dir.glob('*snapshot*')]


def test_restored_cluster_keeps_history_leases_and_revisions(source, snapshot, new_cluster):
    revision = source.ctl_json('snapshot', 'status', snapshot)['revision']
    first, second, third = cluster = start_restored(new_cluster(3), snapshot, '--keep-history')
    for member in cluster:
        assert kvs_at(member) == kvs_at(source[1], revision)
    assert kvs_at(second, revision - 20) == kvs_at(source[2], revision - 20)
    lease = source[1].call('lease/leases')['leases'][0]
    response = third.call('lease/timetolive', {**lease, 'keys': True})
    assert response['grantedTTL'] == '1000' and response['keys'] == [b64('leased')]
    second.put('after', 'x')
    assert first.kvs()['after']['mod_revision'] == str(revision + 1)
    first.call('lease/revoke', lease)
    assert 'leased' not in second.kvs()
    second.stop()
    second.restart().wait_value('after', 'x')
    assert kvs_at(second) == kvs_at(first)
    assert not any('diverged' in member.log(all_starts=True) for member in cluster)


def test_snapshot_of_etcd_is_restored(member):
    file = member.directory / 'snapshot'
    file.write_bytes(lzma.decompress((FORMATS / 'etcd-3.4.snapshot.xz').read_bytes()))
    status = member.ctl_json('snapshot', 'status', file)
    assert (status['hash'], status['revision'], status['records']) == ('7d21332c', 10, 17)  # as etcdctl prints them
    restored = json.loads(member.restore(file, '--json', '--keep-history').stdout)
    assert (restored['revision'], restored['keys'], restored['leases']) == (10, 5, 1)
    found = {key: (unb64(kv['value']), kv['create_revision'], kv['mod_revision'], kv['version'])
             for key, kv in member.start().kvs().items()}
    assert found == {'a': ('3', '2', '8', '3'), 'b': ('again', '9', '9', '1'), 'leased': ('x', '5', '5', '1'),
                     't': ('1', '10', '10', '1'), 'u': ('2', '10', '10', '1')}
    assert [unb64(kv['key']) for kv in kvs_at(member, 6)] == ['a', 'leased']
    assert 'required revision has been compacted' in member.try_call('kv/range', {**ALL_KEYS, 'revision': 3})['message']
    response = member.call('lease/timetolive', {**member.call('lease/leases')['leases'][0], 'keys': True})
    assert response['grantedTTL'] == '3600' and response['keys'] == [b64('leased')]


def test_mark_compacted_cancels_earlier_watches(source, snapshot, new_cluster):
    revision = source.ctl_json('snapshot', 'status', snapshot)['revision']
    cluster = start_restored(new_cluster(3), snapshot, '--bump-revision=1000000', '--mark-compacted')
    cluster.put('started')
    request = {'create_request': {'key': b64('a'), 'start_revision': revision + 5}}
    with cluster[1].send('watch', request).getresponse() as watch:
        assert json.loads(watch.readline())['result']['created']
        assert int(json.loads(watch.readline())['result']['compact_revision']) == revision + 1_000_000


def test_corrupt_file_is_rejected(snapshot, member):
    intact = snapshot.read_bytes()
    for name, content in (('truncated', intact[:len(intact) // 2]), ('no-hash', intact[:-32]), ('empty', b''),
                          ('bit-flip', intact[:9000] + bytes([intact[9000] ^ 1]) + intact[9001:])):
        file = member.directory / name
        file.write_bytes(content)
        assert str(file) in restore_error(member, file) and not member.data_dir.exists()


def test_archive_is_rejected_with_advice(snapshot, member):
    intact = snapshot.read_bytes()
    files = {kind: shutil.make_archive(str(snapshot), kind, snapshot.parent, snapshot.name) for kind in ('tar', 'zip')}
    empty_zstd_frame = bytes.fromhex('28b52ffd2000010000')
    for kind, content in (('gzip', gzip.compress(intact, 1)), ('xz', lzma.compress(intact, preset=0)),
                          ('bzip2', bz2.compress(intact[:4096])), ('zstd', empty_zstd_frame)):
        files[kind] = f'packed{len(files)}'
        (member.directory / files[kind]).write_bytes(content)
    for kind, file in files.items():
        for error in (member.ctl_json('snapshot', 'status', file, code=4)['message'], restore_error(member, file)):
            assert f'in {kind} format; unpack it' in error


def test_concurrent_snapshots_are_limited(source):
    for number in range(30):
        source[1].put(f'large-{number}', 'x' * 1_000_000)
    stalled = [source[2].send('maintenance/snapshot').getresponse() for _ in range(2)]
    for stream in stalled:
        assert int(json.loads(stream.readline())['result']['remaining_bytes']) > 30_000_000
    assert 'too many requests' in source[2].ctl_json('snapshot', 'save', 'third', timeout='10s', code=4)['message']
    assert not list(source.directory.glob('third*'))
    for stream in stalled:
        stream.close()
    wait('a free slot', lambda: source[2].ctl_json('snapshot', 'save', 'third', timeout='10s')['ok'], timeout=10)


def test_shutdown_cancels_a_stalled_snapshot(source):
    """The stream stalls because of the previous test's large values."""
    with source[3].send('maintenance/snapshot').getresponse() as stream:
        stream.readline()
        assert source[3].stop() == 0
