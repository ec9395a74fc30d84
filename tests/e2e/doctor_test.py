#!/usr/bin/env python3
"""Faults of real processes: `lockstepctl doctor` names each, and its alert holds in a real Prometheus.

usage: [LOCKSTEP_OLD=OLD_BIN] doctor_test.py BIN [TEST...]

BIN holds lockstepd and lockstepctl. With the lockstepd of an earlier release in OLD_BIN, it also tests a
cluster of two versions. Speaks TAP.
"""

import concurrent.futures
import json
import math
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

import auth_support
from disk_faults_test import failing
from etcd_members import AUTHORITY, Certificates, Members, wait
from nodes import TIMING, Nodes, Skip, free_ports, run_tests
from prometheus_server import DASHBOARD, Prometheus, alert_rules

ALL = [1, 2, 3]
UNREACHABLE, WARNING, CRITICAL = 4, 7, 8
PATIENCE = 90
# In memory, a sync is fast however busy the machine's disk is.
IN_MEMORY = os.access('/dev/shm', os.W_OK) and shutil.disk_usage('/dev/shm').free > 2 << 30


class Cluster(Nodes):
    """Nodes that `prometheus` scrapes as `job`."""

    def __init__(self, programs, prometheus, job, metrics):
        super().__init__(4, programs)
        self.prometheus = prometheus
        self.job = job
        self.metrics = dict(zip(ALL, metrics, strict=True))
        self.credentials = []

    def launch(self, *flags, nodes=ALL, members=None, programs=None):
        for node in nodes:
            self.start(node, members or nodes, programs, [*TIMING, *flags])

    def run(self, *arguments, node=1):
        return subprocess.run([os.path.join(self.programs, 'lockstepctl'), '--endpoints', self.client[node],
                               *self.credentials, *arguments], cwd=self.folder, input='secret\n',
                              capture_output=True, text=True, check=False, timeout=120)

    def succeed(self, *arguments):
        self.wait(f'{arguments} succeeds', lambda: self.run(*arguments).returncode == 0, PATIENCE)

    def expect(self, code, expected, node=1, alerts=True, meanwhile=lambda: None):
        """Waits until doctor reports exactly these findings: {(name, node ID): a part of its text}."""
        runs = []

        def matches():
            meanwhile()
            runs.append(self.run('--json', 'doctor', node=node))
            report = json.loads(runs[-1].stdout)
            found = {(each['name'], each['node_id']): each for each in report['findings']}
            assert all(each['message'] and each['next_step'] for each in found.values()), report
            assert report['ok'] == (runs[-1].returncode == 0) == (not found), runs[-1]
            excused = {key for key in found if key[0] == 'slow-disk' and key not in expected and not IN_MEMORY}
            return (found.keys() - excused == expected.keys() and
                    runs[-1].returncode == max(code, WARNING if excused else 0) and
                    all(text in found[key]['message'] + found[key]['next_step'] for key, text in expected.items()))
        try:
            wait(f'exit code {code} and {expected}', matches, PATIENCE)
        except AssertionError as error:
            raise AssertionError(f'{error}\n{runs[-1]}\n{self.log(node)[-1500:]}') from None
        for name, _ in expected if alerts else ():
            wait(f'the alert for {name}', lambda name=name: self.prometheus.holds(name, self.job), PATIENCE)
        return len(runs)

    def expect_silence(self, **options):
        """Three times in a row: a loaded machine causes real elections."""
        wait('no finding', lambda: all(self.expect(0, {}, **options) == 1 for _ in range(3)), PATIENCE)

    def expect_no_alert(self, members):
        scraped = f'count(lockstep_leader_id{{job="{self.job}"}} > 0) == {members}'
        names = [name for name in alert_rules() if IN_MEMORY or name != 'slow-disk']
        wait('no alert', lambda: self.prometheus.query(scraped) and
             not any(self.prometheus.holds(name, self.job) for name in names), PATIENCE)

    def certificates(self, days):
        """Flags for mTLS. The CA, the client and `renewed` last a year."""
        files = Certificates(self.folder)
        files.make('ca', extensions=AUTHORITY, options=['-days', '365'])
        for name, lifetime in (('root', 365), ('renewed', 365), ('node', days)):
            files.make(name, 'ca', options=['-days', str(lifetime)])
        self.credentials = ['--cacert=ca.pem', '--cert=root.pem', '--key=root.key']
        return files, [f'--{port}{flag}-file={files.path(name)}' for port in ('', 'peer-')
                       for flag, name in (('cert', 'node.pem'), ('key', 'node.key'), ('trusted-ca', 'ca.pem'))]


def healthy_under_load_and_with_a_new_learner(cluster):
    cluster.launch()
    cluster.expect_silence()
    stop = threading.Event()

    def write():
        while not stop.is_set():
            cluster.run('put', 'k', 'v' * 50_000)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            with open(os.path.join(cluster.folder, '4.log'), 'wb') as log:
                cluster.running[4] = subprocess.Popen(
                    [os.path.join(cluster.programs, 'lockstepd'), '--join', cluster.client[1], '--join-as=learner',
                     '--listen-peer', cluster.peer[4], '--listen-client', cluster.client[4], '--listen-metrics=off',
                     '--data-dir=4', *TIMING], cwd=cluster.folder, stdout=log, stderr=log)
            cluster.wait('it has joined', lambda: 'checked 4 of 4' in cluster.run('doctor').stdout, PATIENCE)
            cluster.expect_silence(node=4)
            cluster.expect_no_alert(3)
        finally:
            stop.set()
        writer.result()


def single_node_is_healthy_until_it_stops(cluster):
    cluster.launch(nodes=[1])
    cluster.expect_silence()
    cluster.expect_no_alert(1)
    cluster.stop(1)
    cluster.expect(UNREACHABLE, {('cluster-unreachable', 0): '--endpoints'})


def killed_member_then_lost_quorum(cluster):
    cluster.launch()
    cluster.expect_silence()
    cluster.stop(3, signal.SIGKILL)
    cluster.expect(WARNING, {('member-unreachable', 3): '--join-replaces 3', ('no-fault-tolerance', 0): '2 of 3'})
    assert re.search(r'^warning member-unreachable: node 3 .*\n  next step: Start', cluster.run('doctor').stdout, re.M)
    remark = re.compile(r'node 3 has not been heard for \d+ m?s; one more failure loses the quorum')
    for node in (1, 2):
        def shows_it(node=node):
            status, members = cluster.run('status', node=node), cluster.run('member', 'list', node=node)
            return (status.returncode == 0 and remark.search(status.stdout) and 'degraded' in status.stdout and
                    re.search(r'^3 .* unreachable$', members.stdout, re.M) and remark.search(members.stderr))
        cluster.wait('status and member list show it', shows_it)
    for command in (['status'], ['member', 'list']):
        cluster.wait('JSON has it', lambda command=command: {'unreachable_members': [3], 'fault_tolerance': 0}.items()
                     <= cluster.ctl(1, *command).items())
    everyone = cluster.run('--json', 'status', '--cluster')
    assert everyone.returncode == UNREACHABLE, everyone
    assert [each.get('node_id') for each in json.loads(everyone.stdout)['nodes']] == [1, 2, None], everyone

    cluster.stop(2, signal.SIGKILL)
    cluster.expect(CRITICAL, {('quorum-lost', 0): 'lockstepctl recover', ('member-unreachable', 2): cluster.peer[2],
                              ('member-unreachable', 3): cluster.peer[3]}, alerts=False)
    wait('the alert', lambda: cluster.prometheus.holds('quorum-lost', cluster.job), PATIENCE)
    cluster.launch(nodes=[2, 3], members=ALL)
    cluster.expect_silence()


def frozen_leader(cluster):
    cluster.launch()
    frozen = cluster.leader()
    cluster.running[frozen].send_signal(signal.SIGSTOP)
    cluster.expect(WARNING, {('member-unreachable', frozen): 'has not heard', ('no-fault-tolerance', 0): ''},
                   node=frozen % 3 + 1)


def partitioned_member(cluster):
    """Its peer port speaks TLS, unlike those of the others."""
    cluster.launch()
    cluster.expect_silence()
    cluster.stop(3)
    cluster.launch('--peer-auto-tls=on', nodes=[3], members=ALL)
    for node in (1, 3):
        cluster.expect(WARNING, {('member-partitioned', 3): cluster.peer[3], ('no-fault-tolerance', 0): ''}, node=node)


def broken_link_between_followers(cluster):
    """Each member has its own CA, and nodes 2 and 3 do not trust each other's."""
    files = Certificates(cluster.folder)
    for node in ALL:
        files.make(f'ca{node}', extensions=AUTHORITY, options=['-days', '365'])
        files.make(f'node{node}', f'ca{node}', options=['-days', '365'])
    for node, trusted in ((1, ALL), (2, [1, 2]), (3, [1, 3])):
        bundle = Path(files.path(f'trusted{node}.pem'))
        bundle.write_text(''.join(Path(files.path(f'ca{each}.pem')).read_text() for each in trusted))
        own = files.path(f'node{node}')
        cluster.launch(f'--peer-cert-file={own}.pem', f'--peer-key-file={own}.key', f'--peer-trusted-ca-file={bundle}',
                       nodes=[node], members=ALL)
    cluster.expect(WARNING, {('peer-link-down', 2): 'to node 3', ('peer-link-down', 3): 'to node 2'},
                   meanwhile=lambda: cluster.run('leader', 'transfer', '1'))


def unreachable_client_port(cluster):
    cluster.launch(nodes=[1, 2], members=ALL)
    cluster.launch('--auto-tls=on', nodes=[3], members=ALL)
    cluster.expect(WARNING, {('client-port-unreachable', 3): 'member update 3'}, alerts=False)


def slow_disk(cluster):
    cluster.launch(nodes=[1], programs=failing(cluster, 'fdatasync', 'delay_exit=150000', '1/log.db-entries'))
    cluster.expect(WARNING, {('slow-disk', 1): 'iostat'}, meanwhile=lambda: cluster.run('put', 'k', 'v'))


def stalled_disk_and_lagging_member(cluster):
    cluster.launch(nodes=[1, 2], members=ALL)
    cluster.put('k', 'v')
    cluster.launch(nodes=[3], members=ALL,
                   programs=failing(cluster, 'fdatasync', 'delay_exit=300000000:when=6+', '3/log.db-entries'))
    status = Path(f'/proc/{cluster.running[3].pid}/status')
    strace = wait('strace is attached', lambda: int(status.read_text().split('TracerPid:')[1].split()[0]))
    try:
        cluster.expect(CRITICAL, {('disk-stalled', 3): 'dmesg', ('member-lagging', 3): 'status --cluster'},
                       meanwhile=lambda: cluster.run('put', 'k', 'v'))
    finally:
        os.kill(strace, signal.SIGKILL)  # ends the delay
    cluster.expect_silence()


def filling_then_full_disk(cluster):
    if subprocess.run('unshare --mount mount -t tmpfs none /tmp'.split(), capture_output=True, check=False).returncode:
        raise Skip('cannot mount a file system')
    data = Path(cluster.folder, '1')
    data.mkdir()
    script = Path(cluster.folder, 'lockstepd')
    mount = f'mount -t tmpfs -o size=96m none {shlex.quote(str(data))} && exec "$0" "$@"'
    command = ['unshare', '--mount', 'sh', '-c', mount, os.path.join(cluster.programs, 'lockstepd')]
    script.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
    script.chmod(0o755)
    cluster.launch('--disk-reserve-mib=24', nodes=[1], programs=cluster.folder)
    cluster.expect_silence()
    with open(f'/proc/{cluster.running[1].pid}/root{data}/ballast', 'wb') as ballast:
        os.posix_fallocate(ballast.fileno(), 0, 52 << 20)
        cluster.expect(WARNING, {('disk-filling', 1): 'Free space'})
        os.posix_fallocate(ballast.fileno(), 0, 76 << 20)
        cluster.expect(CRITICAL, {('no-space', 1): 'disk of data-dir'})


def filling_then_full_quota(cluster):
    cluster.launch('--data-bytes-max=100000', nodes=[1])
    cluster.put('a', 'v' * 70_000)
    cluster.expect_silence()
    cluster.put('b', 'v' * 15_000)
    cluster.expect(WARNING, {('quota-filling', 1): 'data-bytes-max'})
    cluster.run('put', 'c', 'v' * 20_000)
    cluster.expect(CRITICAL, {('no-space', 1): 'quota'})


def expiring_certificate_is_renewed(cluster):
    files, flags = cluster.certificates(days=10)
    cluster.launch(*flags)
    cluster.expect(WARNING, {('certificate-expiring', node): 'expires in 9 days' for node in ALL})
    for suffix in ('pem', 'key'):
        os.replace(files.path(f'renewed.{suffix}'), files.path(f'node.{suffix}'))
    cluster.expect_silence()


def expired_peer_ca(cluster):
    files, flags = cluster.certificates(days=100_000)  # beyond what nanoseconds count
    files.make('old-ca', extensions=AUTHORITY, expired=True)
    files.join('bundle', 'old-ca', 'ca')
    cluster.launch(*flags[:-1], f'--peer-trusted-ca-file={files.path("bundle.pem")}', nodes=[1])
    cluster.expect_silence()
    files.join('bundle', 'old-ca')
    cluster.expect(CRITICAL, {('certificate-expired', 1): 'peer-trusted-ca-file'})


def mismatched_setting(cluster):
    cluster.launch(nodes=[1, 2], members=ALL)
    cluster.launch('--history-age-ms=1h', '--cache-bytes=1MiB', nodes=[3], members=ALL)
    cluster.expect(WARNING, {('setting-mismatch', 0): '3600000 on node 3; 86400000 on nodes 1, 2'})


def two_histories(cluster):
    """The disks are reverted to an image, and later one of them to an image of the abandoned history."""
    pair = [1, 2]

    def write_and_stop(value):
        cluster.launch(nodes=pair)
        cluster.put('k', value)
        cluster.wait('both have it', lambda: all(cluster.get(node, 'k') == value for node in pair))
        for node in pair:
            cluster.stop(node)

    def copy(source, target):
        shutil.rmtree(Path(cluster.folder, target), ignore_errors=True)
        shutil.copytree(Path(cluster.folder, source), Path(cluster.folder, target))
    write_and_stop('common')
    for node in pair:
        copy(str(node), f'image-{node}')
    write_and_stop('abandoned')
    copy('2', 'abandoned')
    for node in pair:
        copy(f'image-{node}', str(node))
    write_and_stop('kept')
    copy('abandoned', '2')
    cluster.launch(nodes=pair)
    cluster.wait('doctor names it', lambda: re.search(r'^critical digest-mismatch: .*\n  next step: .*snapshot save',
                                                      cluster.run('doctor').stdout, re.M), PATIENCE)
    wait('the alert', lambda: cluster.prometheus.holds('digest-mismatch', cluster.job), PATIENCE)


def failing_and_overdue_backup(cluster):
    backups = Path(cluster.folder, 'volume', 'backups')
    backups.parent.mkdir()
    cluster.launch(f'--backup-dir={backups}', '--backup-interval-ms=2s', nodes=[1])
    cluster.wait('a backup', lambda: any(backups.glob('*.snapshot')))
    cluster.expect_silence()
    backups.parent.rename(Path(cluster.folder, 'unmounted'))
    shutil.rmtree(backups.parent, ignore_errors=True)
    backups.parent.touch()
    cluster.expect(WARNING, {('backup-failing', 1): 'snapshot save', ('backup-overdue', 1): str(backups)})


def raised_alarm(cluster):
    cluster.launch(nodes=[1])
    cluster.put('k', 'v')
    subprocess.run(['curl', '-sSf', '--noproxy', '*', f'http://{cluster.client[1]}/v3/maintenance/alarm', '--data',
                    '{"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"}'], check=True, capture_output=True)
    cluster.expect(CRITICAL, {('alarm-raised', 1): 'etcdctl alarm disarm'})
    assert 'alarm raised' in cluster.run('status').stdout


def member_with_data_of_another_cluster(cluster):
    cluster.launch(nodes=[3])
    cluster.put('k', 'alone')
    cluster.stop(3)
    cluster.launch(nodes=[1, 2], members=ALL)
    cluster.put('k', 'v')
    cluster.launch(nodes=[3], members=ALL)
    cluster.wait('doctor names it', lambda: all(
        f'{text}: ' in cluster.run('doctor').stdout for text in ('critical other-cluster', 'warning member-trouble')))
    cluster.wait('the advice replaces it', lambda: 'DIRECTORY --join-replaces 3' in cluster.run('doctor').stdout)
    for finding in ('other-cluster', 'member-trouble'):
        wait('the alert', lambda finding=finding: cluster.prometheus.holds(finding, cluster.job), PATIENCE)


def etcd_flags_and_passwords(cluster):
    with Members([os.path.join(cluster.programs, 'lockstepd'), 'etcd'], 3) as members:
        first = members.start(auth_support.FAST, '--heartbeat-interval=50', '--election-timeout=300')
        cluster.client[1] = f'127.0.0.1:{first.client}'
        cluster.log = lambda _: first.log()
        for command in ('user add root', 'user add monitor', 'user grant-role root root', 'auth enable'):
            cluster.succeed(*command.split())
        cluster.expect(UNREACHABLE, {('cluster-unreachable', 0): '--user'}, alerts=False)
        cluster.credentials = ['--user=monitor:secret']
        cluster.expect_silence()
        assert 'checked 3 of 3' in cluster.run('doctor').stdout
        for member in members.all[1:]:
            member.kill()
        cluster.expect(CRITICAL, {('quorum-lost', 0): 'the login needs a leader'}, alerts=False)


def dashboard_has_data(cluster):
    _, flags = cluster.certificates(days=365)
    cluster.launch(*flags, f'--backup-dir={cluster.folder}/backups')
    dashboard = json.loads(DASHBOARD.read_text())
    (metric, label), = re.findall(r'label_values\((\w+), (\w+)\)', json.dumps(dashboard['templating']))
    queries = [f'{metric}{{{label}="$job"}}'] + [target['expr'] for panel in dashboard['panels']
                                                 for target in panel['targets']]

    def has_data(query):
        samples = cluster.prometheus.query(query.replace('$job', cluster.job).replace('$__rate_interval', '1m'))
        return any(math.isfinite(float(sample['value'][1])) for sample in samples)

    def all_have_data():
        cluster.run('put', 'k', 'v')
        cluster.run('put', '--lease', '1', 'k', 'v')  # fails
        queries[:] = [query for query in queries if not has_data(query)]
        return not queries
    try:
        wait('data for each query', all_have_data, PATIENCE)
    except AssertionError as error:
        raise AssertionError(f'{error}: {queries}') from None


def mismatched_versions(cluster):
    old = os.environ['LOCKSTEP_OLD']
    cluster.launch(programs=old)
    cluster.expect_silence()
    cluster.stop(1)
    cluster.expect(WARNING, {('member-unreachable', 1): '', ('no-fault-tolerance', 0): ''}, node=2, alerts=False)
    cluster.launch(nodes=[1], members=ALL)
    cluster.expect(WARNING, {('version-mismatch', 0): 'rolling upgrade'})


def main():
    tests = [stalled_disk_and_lagging_member, expired_peer_ca, frozen_leader, killed_member_then_lost_quorum,
             healthy_under_load_and_with_a_new_learner, single_node_is_healthy_until_it_stops, partitioned_member,
             broken_link_between_followers, unreachable_client_port,
             slow_disk, filling_then_full_disk, filling_then_full_quota,
             expiring_certificate_is_renewed, mismatched_setting, two_histories, failing_and_overdue_backup,
             raised_alarm, member_with_data_of_another_cluster, etcd_flags_and_passwords, dashboard_has_data]
    if 'LOCKSTEP_OLD' in os.environ:
        tests.append(mismatched_versions)
    tests = [test for test in tests if test.__name__ in sys.argv[2:] or not sys.argv[2:]]
    if IN_MEMORY:
        tempfile.tempdir = '/dev/shm'
    targets = {f'lockstep-{test.__name__}': [f'127.0.0.1:{port}' for port in free_ports(3)] for test in tests}

    def run(test):
        job = f'lockstep-{test.__name__}'
        with Cluster(os.path.abspath(sys.argv[1]), prometheus, job, targets[job]) as cluster:
            test(cluster)
    # The tests mostly wait.
    with Prometheus(targets) as prometheus, concurrent.futures.ThreadPoolExecutor(4) as pool:
        return run_tests({test.__name__: pool.submit(run, test).result for test in tests})


if __name__ == '__main__':
    sys.exit(main())
