"""Runs `promtool test rules` on the alert rules, and compares them with doctor's findings and thresholds."""

import re

import pytest
import yaml  # type: ignore[import]

from harness import ROOT, run
from harness.prometheus import ALERTS, ETCD_RULES, packaged_rules

PAGE = (ROOT / 'docs/operate/monitoring.md').read_text()
MINUTES = 90
BACKUP = 'backup_interval_seconds=3600 uptime_seconds={} backup_age_seconds={}'.format
CERTIFICATE = 'certificate_expiry_seconds={} certificate_renewal_due_seconds={}'.format
DATA = 'database_size_bytes[database=state]=500'
LEADER = f'{DATA} peer_match_index[peer=2]=1 peer_match_index[peer=3]=1'
LINK = 'peer_connected[peer=2]={} leader_id={} | peer_unreachable[peer=2]={}'.format
SPACE = 'space_low_bytes[resource={0}]=100 space_available_bytes[resource={0}]={1}'.format
ORIGIN = 'cluster_info[cluster_id=c,origin={}]={}'.format
SETTING = 'setting_info[setting={},value={}]=1'.format

# For each alert, the clusters in which it fires, and those in which it does not. "|" separates members.
# A value holds throughout, or grows by what follows "+" each minute. "A~B" is A for the last minute only, and
# "A~~B" for the last 20. "_" is no sample.
CASES = {
    'cluster-unreachable': (['up=0 | up=0'], ['up=0 | up=1', 'up=0~1']),
    'targets-missing': (['up=_~~1 | up=_~~0'], ['up=_~~1 | up=1~~_', 'up=0', 'up=_~1']),
    'cluster-replaced': ([f"{ORIGIN('a', '_~~1')} {ORIGIN('b', '1~~_')}", f"{ORIGIN('a', 1)} | {ORIGIN('b', '1~_')}"],
                         [ORIGIN('a', '1~~_'), f"{ORIGIN('a', '_~~1')} | {ORIGIN('a', '1~~_')}",
                          f"{ORIGIN('a', '_~~1')} | {ORIGIN('b', 1)}"]),
    'revision-decreased': (['revision=1~~9 is_leader=1', 'revision=_~~9 | revision=1~~_ is_leader=1'],
                           ['revision=1~~9 is_leader=0 | revision=9 is_leader=1', 'revision=1~9 is_leader=1',
                            'revision=0+100 is_leader=1 | revision=50+100 is_leader=0']),
    'quorum-lost': (['leader_id=0 | leader_id=0', 'leader_id=1 fault_tolerance=-1'],
                    ['leader_id=0 | leader_id=2 fault_tolerance=0', 'leader_id=0~1']),
    'no-fault-tolerance': (['fault_tolerance=0 voters=3 | voters=3', 'fault_tolerance=0 voters=2'],
                           ['fault_tolerance=1 voters=3', 'fault_tolerance=0 voters=1',
                            'fault_tolerance=0~1 voters=3']),
    'member-unreachable': (['peer_unreachable[peer=2]=1'],
                           ['peer_unreachable[peer=2]=0', 'peer_unreachable[peer=2]=1~0']),
    'member-partitioned': (['leader_id=0 is_leader=0 | leader_id=2 is_leader=1'],
                           ['leader_id=0 is_leader=0 | leader_id=0 is_leader=0', 'leader_id=1 is_leader=1']),
    'peer-link-down': ([LINK(0, 1, 0)], [LINK(1, 1, 0), LINK('0~1', 1, 0), LINK(0, 0, 0), LINK(0, 1, 1)]),
    'member-lagging': (['member_lagging[peer=2]=1 | member_lagging[peer=2]=0'],
                       ['member_lagging[peer=2]=0', 'member_lagging[peer=2]=1~0']),
    'slow-disk': (['log_sync_median_seconds=0.1'], ['log_sync_median_seconds=0.099', 'log_sync_median_seconds=1~0']),
    'disk-stalled': (['log_sync_in_flight_seconds=5~0'], ['log_sync_in_flight_seconds=4.9']),
    'member-starved': (['stalled_ratio=0.5'], ['stalled_ratio=0.49', 'stalled_ratio=0.9~0']),
    'failed-logins': (['recent_failed_logins=5'], ['recent_failed_logins=4', 'recent_failed_logins=99~0']),
    'wrong-clock': (['clock_offset_seconds=1', 'clock_offset_seconds=-600'], ['clock_offset_seconds=-0.9']),
    'disk-filling': ([SPACE('data-dir', 99), SPACE('wal-dir', 0)], [SPACE('data-dir', 100), SPACE('quota', 0)]),
    'no-snapshot-space': ([f"{LEADER} | {SPACE('data-dir', 499)}"],
                          [f"{LEADER} | {SPACE('data-dir', 500)}", f"{DATA} {SPACE('data-dir', 0)}"]),
    'quota-filling': ([SPACE('quota', 99)], [SPACE('quota', 100), SPACE('memory', 0)]),
    'memory-filling': ([SPACE('memory', 99)], [SPACE('memory', 100), SPACE('data-dir', 0)]),
    'no-space': (['no_space=1~0'], ['no_space=0']),
    'certificate-expiring': ([CERTIFICATE(300, -1)], [CERTIFICATE(3600, 0), CERTIFICATE(-1, -9)]),
    'certificate-invalid': (['certificate_invalid=1'], ['certificate_invalid=0', 'certificate_invalid=1~0']),
    'certificate-expired': (['certificate_expiry_seconds=0~1'], ['certificate_expiry_seconds=1']),
    'peer-auth-missing': (['peer_auth_missing=1 | peer_auth_missing=0'], ['peer_auth_missing=0']),
    'peer-ca-shared': (['peer_ca_shared=1 | peer_ca_shared=1'], ['peer_ca_shared=0']),
    'version-mismatch': (['build_info[version=a]=1 | build_info[version=b]=1'],
                         ['build_info[version=a]=1 | build_info[version=a]=1']),
    'setting-mismatch': ([f"{SETTING('a', 1)} | {SETTING('a', 2)}"],
                         [f"{SETTING('a', 1)} {SETTING('b', 2)} | {SETTING('a', 1)} {SETTING('b', 2)}"]),
    'digest-mismatch': (['inconsistent=1~0'], ['inconsistent=0']),
    'backup-overdue': ([BACKUP(60, 7201), BACKUP(7201, 'Inf')], [BACKUP(9000, 7200), BACKUP(7200, 'Inf')]),
    'backup-failing': (['backup_failing=1'], ['backup_failing=0', 'backup_failing=1~0']),
    'standby-lagging': (['standby_lag_seconds=31'], ['standby_lag_seconds=30', 'standby_lag_seconds=31~0']),
    'standby-diverged': (['standby_diverged=1~0 | standby_diverged=1~0'], ['standby_diverged=0']),
    'predecessor-unfenced': (['predecessors_unfenced=1'], ['predecessors_unfenced=0']),
    'switchover-unfinished': (['switchover_unfinished=1'], ['switchover_unfinished=0', 'switchover_unfinished=1~0']),
    'alarm-raised': (['alarms=1~0 | alarms=1~0'], ['alarms=0']),
    'other-cluster': (['other_cluster=1'], ['other_cluster=0']),
    'member-trouble': (['troubles=1'], ['troubles=0', 'troubles=1 inconsistent=1', 'troubles=1 other_cluster=1']),
}


def series_of(cluster):
    for number, member in enumerate(cluster.split('|')):
        for name, labels, value in re.findall(r'(\w+)(?:\[(.*?)\])?=(\S+)', member):
            more = ''.join(f',{key}="{text}"' for key, text in re.findall(r'(\w+)=([^,]+)', labels))
            last, before = value.split('~')[0], value.split('~')[-1]
            recent = 20 if '~~' in value else 1
            values = (f'{value}x{MINUTES}' if '+' in value
                      else ' '.join([before] * (MINUTES + 1 - recent) + [last] * recent))
            yield {'series': f'{"" if name == "up" else "lockstep_"}{name}{{job="lockstep",instance="{number}"{more}}}',
                   'values': values}


@pytest.mark.parametrize('name', CASES)
def test_alert_fires_only_when_it_should(name, tmp_path):
    query = 'count(ALERTS{alertstate="firing"}) or vector(0)'
    tests = [{'name': cluster, 'interval': '1m', 'input_series': list(series_of(cluster)),
              'promql_expr_test': [{'expr': query, 'eval_time': f'{MINUTES}m',
                                    'exp_samples': [{'labels': '{}', 'value': fires}]}]}
             for fires, clusters in zip((1, 0), CASES[name], strict=True) for cluster in clusters]
    rules, cases = tmp_path / 'rules.yml', tmp_path / 'cases.yml'
    rules.write_text(yaml.safe_dump({'groups': [{'name': 'one', 'rules': [packaged_rules()[name]]}]}))
    cases.write_text(yaml.safe_dump({'rule_files': [str(rules)], 'evaluation_interval': '1m', 'tests': tests}))
    run('promtool', 'test', 'rules', cases)


def test_each_finding_has_an_alert_and_a_row_in_the_manual():
    run('promtool', 'check', 'rules', ALERTS)
    source = (ROOT / 'server/tools/ctl/doctor/finding.h').read_text()
    findings = {name: severity.lower() for name, severity in re.findall(r'\{"([a-z-]+)",\s+k(\w+)', source)}
    assert findings == dict(re.findall(r'^\| `([a-z-]+)` \| (\w+) \|', PAGE, re.MULTILINE))
    del findings['client-port-unreachable']  # it depends on where doctor runs
    del findings['repeated-lists'], findings['slow-requests']  # they name clients, which the metrics do not
    labels = {name: rule['labels'] for name, rule in packaged_rules().items()}
    assert {name: each for name, each in labels.items() if 'finding' in each} == {
        name: {'severity': severity, 'finding': name} for name, severity in findings.items()}
    assert {packaged_rules()[name]['alert']: each['severity'] for name, each in labels.items() if 'finding' not in each
            } == dict(re.findall(r'^\| `(Lockstep\w+)` \| (\w+) \|', PAGE, re.MULTILINE))
    assert labels.keys() == CASES.keys()


def test_manual_lists_the_tested_alerts_of_etcd():
    listed = re.findall(r'`(etcd[A-Z]\w+)`', ''.join(re.findall(r'^\| `etcd[A-Z].*?\|', PAGE, re.MULTILINE)))
    assert set(listed) == {rule['alert'] for rule in ETCD_RULES}


def test_thresholds_match_doctor():
    source = (ROOT / 'server/node/base/health_rules.h').read_text().replace("'", '')
    for constant, finding, pattern in (('kSlowLogSync', 'slow-disk', r'>= (\S+)'),
                                       ('kStalledLogSync', 'disk-stalled', r'>= (\S+)'),
                                       ('kManyFailedLogins', 'failed-logins', r'>= (\S+)'),
                                       ('kWrongClock', 'wrong-clock', r'>= (\S+)'),
                                       ('kBackupOverdueAfterIntervals', 'backup-overdue', r'(\S+) \*')):
        (unit, number), = re.findall(rf'{constant} = (Milliseconds\(|Seconds\(|)(\d+)', source)
        in_rule = {float(each) for each in re.findall(pattern, packaged_rules()[finding]['expr'])}
        assert in_rule == {int(number) / (1000 if unit == 'Milliseconds(' else 1)}, (constant, in_rule)
