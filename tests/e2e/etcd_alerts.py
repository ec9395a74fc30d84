"""The alerts of etcd's mixin that docs/operate/monitoring.md claims, and scenarios for doctor_test.py that provoke them.

Names, metrics, thresholds and times are those of contrib/mixin/alerts/alerts.libsonnet in etcd's repository.
"""

import itertools
import signal
import time

from disk_faults_test import failing
from etcd_members import b64, wait

SERVER_ERRORS = 'DataLoss|DeadlineExceeded|FailedPrecondition|Internal|ResourceExhausted|Unavailable|Unknown'
SIZE, QUOTA = 'etcd_mvcc_db_total_size_in_bytes', 'etcd_server_quota_backend_bytes'
SLOW_ELECTIONS = ['--election-timeout-ms=3000', '--heartbeat-ms=300']


def p99(histogram, labels=''):
    return f'histogram_quantile(0.99, rate({histogram}_bucket{{{labels}}}[5m]))'


def share_of_failed_calls():
    failed, every = (f'sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{codes}[5m]))'
                     for codes in (f'{{grpc_code=~"{SERVER_ERRORS}"}}', ''))
    return f'{failed} / {every}'


RULES = [{'alert': name, 'labels': {'severity': severity}, 'for': duration, 'expr': condition}
         for name, severity, duration, condition in (
    ('etcdMembersDown', 'warning', '20m', 'up == 0'),
    ('etcdInsufficientMembers', 'critical', '3m', '2 * sum by (job) (up) < count by (job) (up) + 1'),
    ('etcdNoLeader', 'critical', '1m', 'etcd_server_has_leader == 0'),
    ('etcdHighNumberOfLeaderChanges', 'warning', '5m',
     'increase(max by (job) (etcd_server_leader_changes_seen_total)[15m:1m]) >= 4'),
    ('etcdHighNumberOfFailedGRPCRequests', 'warning', '10m', f'{share_of_failed_calls()} > 0.01'),
    ('etcdHighNumberOfFailedGRPCRequests', 'critical', '5m', f'{share_of_failed_calls()} > 0.05'),
    ('etcdGRPCRequestsSlow', 'critical', '10m', p99('grpc_server_handling_seconds', 'grpc_type="unary"') + ' > 0.15'),
    ('etcdMemberCommunicationSlow', 'warning', '10m', p99('etcd_network_peer_round_trip_time_seconds') + ' > 0.15'),
    ('etcdHighNumberOfFailedProposals', 'warning', '15m', 'rate(etcd_server_proposals_failed_total[15m]) > 5'),
    ('etcdHighFsyncDurations', 'warning', '10m', p99('etcd_disk_wal_fsync_duration_seconds') + ' > 0.5'),
    ('etcdHighFsyncDurations', 'critical', '10m', p99('etcd_disk_wal_fsync_duration_seconds') + ' > 1'),
    ('etcdDatabaseQuotaLowSpace', 'critical', '10m', f'{SIZE} / {QUOTA} > 0.95'),
    ('etcdExcessiveDatabaseGrowth', 'warning', '10m', f'predict_linear({SIZE}[4h], 4 * 3600) > {QUOTA}'),
)]


def writes_without_a_quorum(cluster):
    cluster.launch()
    leader = cluster.leader()
    for node in {1, 2, 3} - {leader}:
        cluster.stop(node, signal.SIGKILL)

    def write():
        for _ in range(30):
            cluster.post(leader, 'kv/put', {'key': b64('k')}, {'Grpc-Timeout': '1m'})  # a millisecond
    cluster.expect_alerts('etcdMembersDown', 'etcdInsufficientMembers', 'etcdNoLeader',
                          'etcdHighNumberOfFailedGRPCRequests', 'etcdHighNumberOfFailedProposals', meanwhile=write)
    # The other condition of etcdMembersDown.
    cluster.expect_sample('count(rate(etcd_network_peer_sent_failures_total{job="$job"}[10s]) > 0.01) == 2')


def leadership_moves_around(cluster):
    cluster.launch()
    nodes = itertools.cycle('123')

    def transfer():
        cluster.run('leader', 'transfer', next(nodes))
        time.sleep(1)
    cluster.expect_alerts('etcdHighNumberOfLeaderChanges', meanwhile=transfer)


def syncs_take_more_than_a_second(cluster):
    cluster.launch(nodes=[1], timing=SLOW_ELECTIONS,
                   programs=failing(cluster, 'fdatasync', 'delay_exit=1100000', '1/log.db-entries'))
    cluster.leader()
    cluster.expect_alerts('etcdHighFsyncDurations', 'etcdGRPCRequestsSlow',
                          meanwhile=lambda: cluster.post(1, 'kv/put', {'key': b64('k')}))


def slow_network_to_a_member(cluster):
    cluster.launch(nodes=[1, 2], members=[1, 2, 3], timing=SLOW_ELECTIONS)
    leader = cluster.leader()
    cluster.launch(nodes=[3], members=[1, 2, 3], timing=SLOW_ELECTIONS,
                   programs=failing(cluster, 'sendto', 'delay_enter=250000'))
    cluster.expect_alerts('etcdMemberCommunicationSlow',
                          meanwhile=lambda: cluster.post(leader, 'kv/put', {'key': b64('k')}))
    cluster.expect_no_alert(3, among=['etcdMemberCommunicationSlow'])  # an idle leader does not repeat its last sample


def compressible_values_fill_the_quota(cluster):
    quota = 4 << 20
    cluster.launch(f'--data-bytes-max={quota}', nodes=[1])
    cluster.expect_no_alert(1)
    keys = itertools.count()

    def put():
        return cluster.post(1, 'kv/put', {'key': b64(f'k{next(keys)}'), 'value': b64('v' * 20_000)})
    cluster.expect_alerts('etcdExcessiveDatabaseGrowth', meanwhile=put)
    wait('the quota is reached', lambda: 'space exceeded' in put().get('message', ''), 90)
    cluster.expect_alerts('etcdDatabaseQuotaLowSpace')
    status = cluster.post(1, 'maintenance/status', {})
    assert 0.95 * quota < int(status['dbSizeInUse']) <= int(status['dbSize']) < 1.5 * quota, status
    assert int(status['dbSizeQuota']) == quota, status


SCENARIOS = [slow_network_to_a_member, compressible_values_fill_the_quota, writes_without_a_quorum,
             syncs_take_more_than_a_second, leadership_moves_around]
