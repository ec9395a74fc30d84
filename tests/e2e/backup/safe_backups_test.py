"""With default flags, a backup has every write, a restore reuses no revision, and Defragment leaves no value."""

import json
import os
import time

import pytest

from harness import ETCD_MODE, NATIVE, REAL_ETCD, b64, run
from harness.standby import Link, follow, switch_over


def compact_revision_of_watch(member, start):
    with member.send('watch', {'create_request': {'key': b64('k'), 'start_revision': start}}).getresponse() as watch:
        assert json.loads(watch.readline())['result']['created']
        return int(json.loads(watch.readline())['result']['compact_revision'])


def header(member):
    return member.retry('kv/put', {'key': b64('k'), 'value': b64('later')})['header']


@pytest.mark.parametrize('mode', [NATIVE, ETCD_MODE])
def test_repeated_restores_reuse_no_revision(new_cluster, mode):
    first, second, third = cluster = new_cluster(3, mode).start()
    cluster.put('k', 'saved')
    snapshot = first.save_snapshot()
    for _ in range(2):
        seen = [header(first) for _ in range(20)][-1]
        for member in cluster:
            member.wipe()
        time.sleep(2)  # the term of a restore counts seconds, and must pass those of the elections since
        for member in (first, second):
            member.restore(snapshot)
            member.start()
        # The first response, even a local one, already has the new revision.
        local = second.retry('kv/range', {'key': b64('k'), 'serializable': True})
        revision = int(local['header']['revision'])
        assert int(seen['revision']) < revision < 2 ** 53 and local['kvs'][0]['value'] == b64('saved')
        assert int(local['header']['raft_term']) > int(seen['raft_term'])
        assert compact_revision_of_watch(first, int(seen['revision']) + 1) == revision
        third.restore(snapshot)
        assert third.start().contents() == {'k': 'saved'}
        first.restart()
        assert int(third.retry('kv/range', {'key': b64('k')})['header']['revision']) == revision


def test_restore_beside_a_member_of_an_earlier_one_names_the_step(new_cluster):
    first, second, third = cluster = new_cluster(3).start()
    cluster.put('k', 'saved')
    snapshot = first.save_snapshot()

    def restore(member):
        member.wipe()
        member.restore(snapshot)
        return member
    cluster.kill()
    for member in cluster:
        restore(member).start()
    cluster.wait_converged()
    seen = cluster.leader().put('k', 'later')
    second.kill()
    assert 'stop all members of the earlier restore' in restore(first).run(code=7).stderr
    for member in (third, second):
        restore(member)
    assert cluster.start().leader().put('other') > seen and first.contents()['k'] == 'saved'


def test_restore_after_a_clock_that_was_ahead(member):
    def restore(snapshot, *flags):
        member.wipe()
        member.restore(snapshot, *flags)
        return member.start().put('k')

    member.start().put('k')
    before = member.save_snapshot(name='before')
    ahead = restore(before, '--bump-revision', 6 * 10 ** 13)
    assert restore(member.save_snapshot(name='after')) > ahead + 10 ** 9
    revision = restore(before)
    assert revision < ahead and compact_revision_of_watch(member, ahead + 1) == revision


def refusal(member):
    """Returns why both tools refuse to save, after checking that --allow-stale saves."""
    file = member.directory / 'refused'
    assert run('etcdctl', f'--endpoints={member.client}', 'snapshot', 'save', file, code=None).returncode != 0
    refused = member.ctl('snapshot', 'save', file, code=4)
    assert not file.exists()
    assert member.ctl_json('snapshot', 'save', '--allow-stale', 'stale', timeout='20s', code=0)['may_be_stale']
    return refused.stderr


def test_only_current_clusters_are_backed_up(new_cluster):
    source, standby, other = (new_cluster().start().leader() for _ in range(3))
    follow(standby, Link(source).url)
    follow(other, source.client_url)
    revision = source.put('k')
    assert standby.ctl_json('snapshot', 'status', standby.save_snapshot())['revision'] == revision
    source.kill()
    assert 'cannot confirm' in refusal(standby)
    source.start().put('k')
    switch_over(standby)
    assert 'fenced' in refusal(source)
    assert 'taken over' in refusal(other)
    source.kill()
    source.start(f'--backup-dir={source.directory}/backups', '--backup-interval-ms=1s').wait_log('event=backup-failed')
    assert not list(source.directory.glob('backups/*.snapshot'))


def test_fenced_etcd_is_not_backed_up(new_cluster):
    etcd, = new_cluster(1, REAL_ETCD).start()
    header(etcd)
    etcd.save_snapshot()
    etcd.call('maintenance/alarm', {'action': 'ACTIVATE', 'memberID': 7, 'alarm': 'CORRUPT'})
    assert 'CORRUPT' in etcd.ctl('snapshot', 'save', 'refused', code=4).stderr


def test_defragment_clears_the_log(new_cluster):
    cluster = new_cluster(3)

    def holders():
        return [member for member in cluster if any(secret.encode() in file.read_bytes()
                                                    for file in member.node_dir.glob('*.db*'))]

    secret = os.urandom(12).hex()
    cluster.start().put('kept', 'v')
    for number in range(20):
        cluster[1].put(f'secret-{number}', secret)
    cluster[1].call('kv/deleterange', {'key': b64('secret-'), 'range_end': b64('secret.')})
    cluster[1].call('kv/compaction', {'revision': cluster[1].put('kept', 'new')})
    assert holders()
    for member in cluster:
        member.call('maintenance/defragment')
    assert not holders()
    cluster.put('after', 'v')
    cluster.kill()
    assert [member.contents() for member in cluster.start()] == [{'kept': 'new', 'after': 'v'}] * 3


def test_size_in_use_excludes_a_finished_compaction(member):
    def in_use():
        return int(member.call('maintenance/status')['dbSizeInUse'])

    member.start()
    for number in range(60):
        member.put(f'k{number}', os.urandom(100_000))
    member.call('maintenance/defragment')
    full = in_use()
    member.call('kv/deleterange', {'key': b64('k'), 'range_end': b64('l')})
    member.call('kv/compaction', {'revision': member.put('other')})
    member.wait('a smaller size in use', lambda: in_use() < full / 4, timeout=20)
