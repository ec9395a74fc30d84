"""Metrics with etcd's names change as etcd's do. Each case also runs against the etcd on PATH."""

import re
import time

import pytest

from harness import ETCD_MODE, REAL_ETCD, ROOT, b64, wait
from harness.rpc import Client, put_op

TIMING = ['--heartbeat-interval=100', '--election-timeout=1000']


@pytest.fixture(params=[ETCD_MODE, REAL_ETCD], ids=['lockstep', 'etcd'])
def cluster(request, new_cluster):
    return new_cluster(3, request.param).start(*TIMING)


def total(member, name):
    """Sums the series of a metric."""
    return sum(value for series, value in member.metrics().items() if series.partition('{')[0] == name)


def test_every_member_counts_what_it_applies(cluster):
    leader = cluster.leader()
    client = Client(cluster.others(leader)[0], wait=False)
    for _ in range(5):
        client('Put', key=b'a')
    client('Txn', success=[put_op(b'b'), put_op(b'c')])
    client('DeleteRange', key=b'a', range_end=b'c')
    client('LeaseRevoke', ID=client('LeaseGrant', TTL=60).ID)
    client('Put', key=b'leased', lease=client('LeaseGrant', TTL=2).ID)
    client('Compact', revision=3)
    expected = {'etcd_mvcc_put_total': 8, 'etcd_mvcc_delete_total': 2, 'etcd_mvcc_txn_total': 1,
                'etcd_debugging_lease_granted_total': 2, 'etcd_debugging_lease_revoked_total': 2,
                'etcd_debugging_mvcc_compact_revision': 3}
    for member in cluster:
        member.wait('the expiry', lambda member=member: total(member, 'etcd_debugging_lease_revoked_total') == 2)
        assert {name: total(member, name) for name in expected} == expected
    assert sorted(total(member, 'etcd_debugging_server_lease_expired_total') for member in cluster) == [0, 0, 1]

    leader.call('maintenance/hash')
    leader.call('maintenance/defragment')
    for name in ('etcd_mvcc_hash_duration_seconds_count', 'etcd_disk_backend_defrag_duration_seconds_count'):
        leader.wait(name, lambda name=name: total(leader, name) == 1)
    assert leader.metrics()[f'etcd_server_id{{server_id="{int(leader.call("maintenance/status")["leader"]):x}"}}']


def test_stalls_and_lost_members_are_counted(cluster):
    leader = cluster.leader()

    def pause_the_leader():
        paused = cluster.leader()
        paused.pause()
        time.sleep(0.45)
        paused.resume()
        return total(paused, 'etcd_server_heartbeat_send_failures_total')
    wait('a late heartbeat', pause_the_leader)

    leader = cluster.leader()
    leader.wait('two peers', lambda: total(leader, 'etcd_network_active_peers') == 2)
    for member in cluster.others(leader):
        member.kill()
    assert 'code' in leader.try_call('kv/range', {'key': b64('a')})
    for name in ('etcd_network_disconnected_peers_total', 'etcd_server_slow_apply_total',
                 'etcd_server_slow_read_indexes_total'):
        leader.wait(name, lambda name=name: total(leader, name))
    assert total(leader, 'etcd_network_active_peers') == 0


def test_watcher_that_does_not_read_is_slow(etcd_member):
    client = Client(etcd_member.start())
    with etcd_member.watch('k'):
        assert total(etcd_member, 'etcd_debugging_mvcc_slow_watcher_total') == 0
        wait('a slow watcher', lambda: client('Put', key=b'k', value=bytes(1_000_000)) and
             total(etcd_member, 'etcd_debugging_mvcc_slow_watcher_total') == 1)
    wait('no slow watcher', lambda: client('Put', key=b'k') and
         total(etcd_member, 'etcd_debugging_mvcc_slow_watcher_total') == 0)


def test_snapshot_transfer_is_counted(new_cluster):
    cluster = new_cluster(3).start('--entries-retained=10', '--checkpoint-entries=20')
    leader = cluster.leader()
    late = cluster.others(leader)[0]
    late.kill()
    wait('a compacted log', lambda: leader.put('k') and leader.status()['first_index'] > 30)
    late.restart()
    late.wait('the snapshot', lambda: total(late, 'etcd_network_snapshot_receive_success') == 1)
    assert total(late, 'etcd_network_snapshot_receive_total_duration_seconds_count') == 1
    assert sum(total(member, 'etcd_network_snapshot_send_success') for member in cluster) >= 1


def test_manual_lists_the_absent_metrics(new_cluster):
    def names(mode):
        leader = new_cluster(2, mode).start(*TIMING).leader()
        leader.put('k')
        leader.request('GET', '/readyz')
        return set(re.findall(r'^# TYPE ((?:etcd|grpc|os)_\w+)', leader.request('GET', '/metrics').body, re.M))
    section = (ROOT / 'docs/operate/monitoring.md').read_text().partition('### Absent metrics')[2]
    listed = '|'.join(re.findall(r'`((?:etcd|grpc)_[\w*]+)`', ''.join(re.findall(r'^\|.*?\|', section, re.M))))
    absent = re.compile(listed.replace('*', r'\w+'))
    present = names(ETCD_MODE)
    assert not [name for name in names(REAL_ETCD) - present if not absent.fullmatch(name)]
    assert not [name for name in present if absent.fullmatch(name)]
