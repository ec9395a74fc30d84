"""A standby of a real etcd: clients move to Lockstep with their revisions and leases, and back by a replay."""

import hashlib
import signal

import pytest

from harness import REAL_ETCD, b64, wait
from harness.auth import enable_auth, log_in, user_flag
from harness.standby import (PATIENT, Link, assert_only_writer, assert_same_history, change_port, change_ports, follow,
                             is_fenced, leases, next_revisions, put_many, read_all, standby_status, switch_over,
                             wait_identical, wait_status, watch_from, write_history)


@pytest.fixture
def etcd(new_cluster):
    cluster = new_cluster(1, REAL_ETCD, flags=['--heartbeat-interval=30', '--election-timeout=300'])
    member = cluster.start().leader()
    write_history(member)
    return member


@pytest.fixture
def link(etcd):
    return Link(etcd)


@pytest.fixture
def standby(new_cluster, link):
    member = new_cluster().start().leader()
    follow(member, link.url)
    return member


@pytest.fixture
def lockstep(etcd, new_cluster):
    """Has taken over from etcd, and replays to it."""
    member = new_cluster().start().leader()
    follow(member, etcd.client_url)
    switch_over(member)
    assert 'clients can reach etcd' in member.ctl('standby', 'replay', '--to', etcd.client_url, code=4).stderr
    change_ports(etcd.cluster)
    member.ctl('standby', 'replay', '--to', etcd.client_url)
    return member


def go_back(lockstep, **options):
    return switch_over(lockstep, '--to=etcd', **options)


def restart_with(etcd, *flags):
    etcd.kill()
    return etcd.start(f'--advertise-client-urls=http://127.0.0.1:{etcd.spare_port}', *flags).cluster.leader()


def test_revisions_history_and_leases_are_identical(etcd, standby):
    write_history(etcd, 'later/', lease=20)
    granted = leases(etcd)
    assert standby_status(standby)['other_kind'] == 'etcd'
    assert 'CORRUPT alarm' in switch_over(standby, '--dry-run').stderr and not is_fenced(etcd)
    switch_over(standby)
    assert_same_history(etcd, standby)
    assert leases(standby) == granted == {7: 600, 8: 601, 20: 600, 21: 601}
    assert_only_writer(standby, etcd.restart().cluster.leader())


def test_watcher_and_lock_move_with_their_client(etcd, standby):
    seen = etcd.put('watched')
    assert next_revisions(watch_from(etcd, 'watched', seen), 1) == [seen]
    missed = etcd.put('watched')
    lock = etcd.call('lock/lock', {'name': b64('mutex'), 'lease': 8})['key']
    switch_over(standby)
    watch = watch_from(standby, 'watched', seen + 1)
    assert [missed, standby.put('watched')] == next_revisions(watch, 2)
    assert standby.call('lease/keepalive', {'ID': 8})['result']['TTL'] == '601'
    assert standby.call('lock/lock', {'name': b64('mutex'), 'lease': 8})['key'] == lock
    standby.call('lease/revoke', {'ID': 8})
    assert 'kvs' not in standby.call('kv/range', {'key': lock})


def test_large_revisions(etcd, standby):
    put_many(etcd, [f'k/{number:0400}' for number in range(10_000)])  # their delete exceeds any one request
    before = etcd.put('large', 'v' * 1_000_000)
    assert etcd.call('kv/deleterange', {'key': b64('k/'), 'range_end': b64('k0')})['deleted'] == '10000'
    switch_over(standby)
    assert read_all(standby) == read_all(etcd)
    count = {'key': b64('k/'), 'range_end': b64('k0'), 'revision': before, 'count_only': True}
    assert standby.call('kv/range', count)['count'] == '10000'


def test_etcd_is_compacted_while_the_standby_is_down(etcd, standby):
    standby.kill()
    etcd.delete('a')
    write_history(etcd, 'later/', lease=20)
    etcd.call('kv/compaction', {'revision': etcd.put('last'), 'physical': True})
    wait_identical(etcd, standby.restart())


def test_restore_with_a_bumped_revision_erases_no_key(etcd, standby):
    standby.stop()
    before = etcd.put('marker of a bump')
    etcd.call('kv/deleterange', {'key': b64('lock')})  # as if the backup lacked it
    revision = etcd.put('later')
    snapshot = etcd.save_snapshot()
    # etcd 3.4 lacks --bump-revision, which writes a put without a key. So this turns the key into an unknown field.
    data = snapshot.read_bytes()[:-32].replace(b'\n\x10marker of a bump', b'z\x10marker of a bump')
    snapshot.write_bytes(data + hashlib.sha256(data).digest())
    etcd.wipe()
    etcd.restore(snapshot)
    etcd.start().retry('kv/compaction', {'revision': revision})
    wait_status(standby.restart(), data='diverged')
    assert standby_status(standby)['divergence'] == f'the source was restored from a backup, at revision {before}'
    assert b64('lock') in [kv['key'] for kv in read_all(standby)[1]]


@pytest.mark.parametrize('goal', ['finish', 'undo'])
def test_both_are_killed_between_fence_and_takeover(etcd, standby, link, goal):
    etcd.put('last')
    before = read_all(etcd)
    link.hold_at_fence()
    with standby.ctl_background('standby', 'switchover', PATIENT) as command:
        link.wait_holding()
        command.finish(signal.SIGKILL)
    standby.kill()
    link.release()
    for member in (etcd, standby):
        assert is_fenced(member.restart().cluster.leader())
    standby.ctl('standby', 'switchover', PATIENT if goal == 'finish' else '--undo')
    active, other = (standby, etcd) if goal == 'finish' else (etcd, standby)
    assert read_all(active) == before
    assert_only_writer(active, other)


def test_replay_and_the_way_back(etcd, lockstep):
    write_history(lockstep, 'later/', lease=20)
    lockstep.restart().cluster.leader()
    lockstep.call('lease/revoke', {'ID': 7})
    assert standby_status(lockstep)['mode'] == 'replaying'
    granted = leases(lockstep)
    assert '--to etcd' in switch_over(lockstep, code=4).stderr
    assert 'etcd accepts writes' in go_back(lockstep).stdout
    assert_same_history(lockstep, etcd)
    assert leases(etcd) == granted
    assert_only_writer(etcd, lockstep)
    follow(lockstep, etcd.client_url)
    wait_identical(etcd, lockstep)


def test_revision_that_is_too_large_fences_nothing(etcd, lockstep):
    restart_with(etcd, '--max-txn-ops=10')
    put_many(lockstep, [f'k/{number}' for number in range(50)])
    assert '--max-txn-ops' in go_back(lockstep, code=4).stderr
    lockstep.put('still active')
    wait_identical(lockstep, restart_with(etcd))
    go_back(lockstep)
    assert_only_writer(etcd, lockstep)


def test_revision_that_changes_a_key_twice_fences_nothing(etcd, lockstep):
    lockstep.ctl('txn', 'then put twice 1; then put twice 2')
    wait_status(lockstep, data='diverged')
    assert 'snapshot' in go_back(lockstep, code=4).stderr
    lockstep.put('still active')
    assert 'twice' not in etcd.kvs()


def test_write_to_etcd_during_the_replay_needs_a_restore(etcd, lockstep):
    etcd.put('stray')
    wait_status(lockstep, data='diverged')
    assert 'diverged' in go_back(lockstep, code=4).stderr
    wait('the fence', lambda: is_fenced(etcd))
    snapshot = lockstep.save_snapshot()
    lockstep.put('after the snapshot')
    etcd.wipe()
    etcd.restore(snapshot)
    lockstep.ctl('standby', 'replay', '--no-wait', '--to', etcd.client_url)
    wait_identical(lockstep, restart_with(etcd))
    go_back(lockstep)
    assert_only_writer(etcd, lockstep)


def test_stopped_replay_fences_etcd(etcd, lockstep):
    lockstep.ctl('standby', 'replay', '--stop')
    assert is_fenced(etcd)
    lockstep.put('later')
    go_back(lockstep, code=4)
    assert standby_status(lockstep)['mode'] == 'active' and 'later' not in etcd.kvs()


def test_replay_pauses_behind_a_fence_while_clients_can_reach_etcd(etcd, lockstep):
    change_port(etcd).wait_listening().cluster.leader()
    wait('the fence', lambda: is_fenced(etcd))
    lockstep.put('meanwhile')
    change_ports(etcd.cluster)
    wait_identical(lockstep, etcd)


def test_replay_pauses_while_the_users_differ(etcd, lockstep):
    lockstep.put('secret', **log_in(enable_auth(lockstep), 'root'))
    wait('the pause', lambda: 'authentication' in standby_status(lockstep, user_flag('root'))['last_error'])
    assert 'secret' not in etcd.kvs()


def test_put_between_deleted_ranges_is_replayed(etcd, lockstep):
    put_many(lockstep, [f'{prefix}/{number}' for prefix in 'xz' for number in range(100)])
    deletes = [{'request_delete_range': {'key': b64(f'{prefix}/'), 'range_end': b64(f'{prefix}0')}} for prefix in 'xz']
    lockstep.call('kv/txn', {'success': [*deletes, {'request_put': {'key': b64('y')}}]})
    wait_identical(lockstep, etcd)
