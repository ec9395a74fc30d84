"""Lockstep's and etcd's alert rules, and a real Prometheus that evaluates them with shortened durations."""

import functools
import http.client
import json
import re
import subprocess
import tempfile
import urllib.parse
from pathlib import Path

import yaml  # type: ignore[import]

from .ports import free_ports
from .process import ROOT

ALERTS = ROOT / 'server/packaging/monitoring/alerts.yml'
DASHBOARD = ALERTS.with_name('dashboard.json')

SPEED_UP = 30
INTERVAL = '2s'  # the scrape and evaluation interval: one minute, scaled
FOR_SECONDS_MAX = 2  # on a busy machine scrapes time out, and each timeout restarts `for`
UNITS = {'s': 1, 'm': 60, 'h': 3600, 'd': 86400}

SERVER_ERRORS = 'DataLoss|DeadlineExceeded|FailedPrecondition|Internal|ResourceExhausted|Unavailable|Unknown'
SIZE, QUOTA = 'etcd_mvcc_db_total_size_in_bytes', 'etcd_server_quota_backend_bytes'


def p99(histogram, labels=''):
    return f'histogram_quantile(0.99, rate({histogram}_bucket{{{labels}}}[5m]))'


def error_ratio():
    failed, total = (f'sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{codes}[5m]))'
                     for codes in (f'{{grpc_code=~"{SERVER_ERRORS}"}}', ''))
    return f'{failed} / {total}'


# The alerts of etcd's mixin that docs/operate/monitoring.md lists as working. Their names, metrics, thresholds and
# durations are those of contrib/mixin/alerts/alerts.libsonnet in etcd's repository.
ETCD_RULES = [{'alert': name, 'labels': {'severity': severity}, 'for': duration, 'expr': condition}
              for name, severity, duration, condition in (
    ('etcdMembersDown', 'warning', '20m', 'up == 0'),
    ('etcdInsufficientMembers', 'critical', '3m', '2 * sum by (job) (up) < count by (job) (up) + 1'),
    ('etcdNoLeader', 'critical', '1m', 'etcd_server_has_leader == 0'),
    ('etcdHighNumberOfLeaderChanges', 'warning', '5m',
     'increase(max by (job) (etcd_server_leader_changes_seen_total)[15m:1m]) >= 4'),
    ('etcdHighNumberOfFailedGRPCRequests', 'warning', '10m', f'{error_ratio()} > 0.01'),
    ('etcdHighNumberOfFailedGRPCRequests', 'critical', '5m', f'{error_ratio()} > 0.05'),
    ('etcdGRPCRequestsSlow', 'critical', '10m', p99('grpc_server_handling_seconds', 'grpc_type="unary"') + ' > 0.15'),
    ('etcdMemberCommunicationSlow', 'warning', '10m', p99('etcd_network_peer_round_trip_time_seconds') + ' > 0.15'),
    ('etcdHighNumberOfFailedProposals', 'warning', '15m', 'rate(etcd_server_proposals_failed_total[15m]) > 5'),
    ('etcdHighFsyncDurations', 'warning', '10m', p99('etcd_disk_wal_fsync_duration_seconds') + ' > 0.5'),
    ('etcdHighFsyncDurations', 'critical', '10m', p99('etcd_disk_wal_fsync_duration_seconds') + ' > 1'),
    ('etcdDatabaseQuotaLowSpace', 'critical', '10m', f'{SIZE} / {QUOTA} > 0.95'),
    ('etcdExcessiveDatabaseGrowth', 'warning', '10m', f'predict_linear({SIZE}[4h], 4 * 3600) > {QUOTA}'),
)]


@functools.cache
def packaged_rules():
    """Returns the packaged rules by key. LockstepQuorumLost has the key quorum-lost."""
    return {'-'.join(re.findall('[A-Z][a-z]+', rule['alert'])[1:]).lower(): rule
            for rule in yaml.safe_load(ALERTS.read_text())['groups'][0]['rules']}


def scaled_seconds(duration):
    return int(duration[:-1]) * UNITS[duration[-1]] // SPEED_UP


def scaled(rule):
    """Divides ranges, offsets, `for` and the horizon of predict_linear() by SPEED_UP. Thresholds stay."""
    expression = re.sub(r'\b\d+[smhd]\b', lambda match: f'{scaled_seconds(match[0])}s', rule['expr'])
    expression = re.sub(r'(predict_linear\(.*?\],[^)]*)\)', rf'\1 / {SPEED_UP})', expression)
    return {**rule, 'expr': expression, 'for': f'{min(scaled_seconds(rule.get("for", "0s")), FOR_SECONDS_MAX)}s'}


class Prometheus:
    def __init__(self):
        rules = [*packaged_rules().values(), *ETCD_RULES]
        self.all_alerts = {(rule['alert'], rule['labels']['severity']) for rule in rules}
        self.directory = tempfile.TemporaryDirectory(prefix='lockstep-test-')
        self.port, = free_ports(1)
        Path(self.directory.name, 'targets').mkdir()
        Path(self.directory.name, 'rules.yml').write_text(
            yaml.safe_dump({'groups': [{'name': 'all', 'rules': [scaled(rule) for rule in rules]}]}))
        Path(self.directory.name, 'prometheus.yml').write_text(yaml.safe_dump({
            'global': {'scrape_interval': INTERVAL, 'evaluation_interval': INTERVAL},
            'rule_files': ['rules.yml'],
            'scrape_configs': [{'job_name': 'all',
                                'file_sd_configs': [{'files': ['targets/*.json'], 'refresh_interval': '5s'}]}]}))
        self.process = subprocess.Popen(
            ['prometheus', '--config.file=prometheus.yml', '--storage.tsdb.path=data', '--log.level=error',
             f'--web.listen-address=127.0.0.1:{self.port}'], cwd=self.directory.name, stdin=subprocess.DEVNULL)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait(30)
        self.directory.cleanup()

    def scrape(self, job, addresses):
        """Replaces the targets of a job, as service discovery does."""
        new = Path(self.directory.name, job)
        new.write_text(json.dumps([{'targets': addresses, 'labels': {'job': job}}]))
        new.rename(new.parent / 'targets' / f'{job}.json')

    def query(self, expression):
        """Returns the samples of an instant query, or none while the server starts."""
        assert self.process.poll() is None, 'Prometheus has exited'
        connection = http.client.HTTPConnection('127.0.0.1', self.port, timeout=60)
        try:
            connection.request('GET', '/api/v1/query?' + urllib.parse.urlencode({'query': expression}))
            response = connection.getresponse()
            body = response.read()
        except ConnectionRefusedError:
            return []
        finally:
            connection.close()
        if response.status == 503:
            return []
        assert response.status == 200, (expression, body)
        return json.loads(body)['data']['result']

    def alerts(self, job, state='pending|firing'):
        """Returns the name and severity of each of the job's alerts."""
        return {(sample['metric']['alertname'], sample['metric']['severity'])
                for sample in self.query(f'ALERTS{{job="{job}",alertstate=~"{state}"}}')}
