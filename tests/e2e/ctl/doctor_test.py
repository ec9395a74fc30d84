#!/usr/bin/env python3
"""Faults of real processes: `lockstepctl doctor` names each, and its alert fires in a real Prometheus.

Every packaged alert rule must fire in some scenario, and so must those of etcd's mixin in etcd_alerts.py.

usage: [LOCKSTEP_OLD=OLD_BIN] doctor_test.py BIN [TEST...]

BIN holds lockstepd and lockstepctl. With the lockstepd of an earlier release in OLD_BIN, it also tests a
cluster of two versions. Speaks TAP.
"""

import concurrent.futures
import http.client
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
import time
from pathlib import Path

import auth_support
import etcd_alerts
import grpc  # type: ignore[import]
from disk_faults_test import failing
from etcd_members import AUTHORITY, Certificates, Members, wait
from nodes import TIMING, TLS_TIMING, Nodes, Skip, free_ports, run_tests
from prometheus_server import DASHBOARD, Prometheus, alert_rules

ALL = [1, 2, 3]
UNREACHABLE, WARNING, CRITICAL = 4, 7, 8
PATIENCE = 90
FIRED: set[tuple[str, str]] = set()  # the name and severity of each rule that a scenario has provoked
# In memory, a sync is fast however busy the machine's disk is.
IN_MEMORY = os.access('/dev/shm', os.W_OK) and shutil.disk_usage('/dev/shm').free > 2 << 30
DEPEND_ON_THE_DISK = ['LockstepSlowDisk', 'etcdHighFsyncDurations', 'etcdGRPCRequestsSlow',
                      'etcdMemberCommunicationSlow']


def rules_of(prometheus):
    return {(rule['alert'], rule['labels']['severity']) for rule in prometheus.rules}


def can_mount():
    return not subprocess.run('unshare --mount mount -t tmpfs none /tmp'.split(), capture_output=True,
                              check=False).returncode


class Cluster(Nodes):
    """Nodes that `prometheus` scrapes as `job`."""

    def __init__(self, programs, prometheus, job):
        super().__init__(4, programs)
        self.prometheus = prometheus
        self.job = job
        self.credentials = []

    def __exit__(self, *_):
        self.prometheus.scrape(self.job, [])
        super().__exit__()

    def launch(self, *flags, nodes=ALL, members=None, programs=None, timing=TIMING):
        for node in nodes:
            self.metrics.setdefault(node, f'127.0.0.1:{free_ports(1)[0]}')
            self.start(node, members or nodes, programs, [*timing, *flags])
        self.prometheus.scrape(self.job, list(self.metrics.values()))

    def post(self, node, path, request, headers=None):
        connection = http.client.HTTPConnection(self.client[node], timeout=60)
        try:
            connection.request('POST', f'/v3/{path}', json.dumps(request), headers or {})
            return json.loads(connection.getresponse().read())
        finally:
            connection.close()

    def copy(self, source, target):
        shutil.rmtree(Path(self.folder, target), ignore_errors=True)
        shutil.copytree(Path(self.folder, source), Path(self.folder, target))

    def enable_auth(self):
        for command in ('user add root', 'user add monitor', 'user grant-role root root', 'auth enable'):
            self.succeed(*command.split())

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
        self.poll(matches, lambda: f'exit code {code} and {expected}\n{runs[-1]}\n{self.log(node)[-1500:]}')
        if alerts and expected:
            self.expect_alerts(*(name for name, _ in expected), meanwhile=meanwhile)
        return len(runs)

    def poll(self, holds, describe):
        end = time.monotonic() + PATIENCE
        while not holds():
            assert time.monotonic() < end, f'not in {PATIENCE} s: {describe()}'
            time.sleep(0.5)

    def expect_alerts(self, *names, meanwhile=lambda: None):
        """Waits until each rule of these names has fired. Packaged rules go by their keys in alert_rules()."""
        alerts = {alert_rules()[name]['alert'] if name in alert_rules() else name for name in names}
        missing = {each for each in rules_of(self.prometheus) if each[0] in alerts}
        assert {name for name, _ in missing} == alerts, names

        def all_have_fired():
            meanwhile()
            fired = missing & self.prometheus.alerts(self.job, 'firing')
            FIRED.update(fired)
            missing.difference_update(fired)
            return not missing
        self.poll(all_have_fired, lambda: f'{missing} fire; active: {self.prometheus.alerts(self.job)}')

    def expect_sample(self, query):
        self.poll(lambda: self.prometheus.query(query.replace('$job', self.job)), lambda: query)

    def expect_silence(self, **options):
        """Three times in a row: a loaded machine causes real elections."""
        wait('no finding', lambda: all(self.expect(0, {}, **options) == 1 for _ in range(3)), PATIENCE)

    def expect_no_alert(self, members, among=None):
        """Not even a pending one, at a time when the rules have had five scrapes of each member to judge by."""
        self.expect_sample(f'count(count_over_time(lockstep_leader_id{{job="$job"}}[1m]) >= 5) >= {members}')

        def active():
            return [name for name, _ in self.prometheus.alerts(self.job)
                    if (among is None or name in among) and (IN_MEMORY or name not in DEPEND_ON_THE_DISK)]
        self.poll(lambda: not active(), lambda: f'no alert, but {active()}')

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
    follower = cluster.leader() % 3 + 1  # its redirects are no failures
    stop = threading.Event()

    def write():
        while not stop.is_set():
            cluster.run('put', 'k', 'v' * 50_000, node=follower)
            stop.wait(0.2)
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
            cluster.expect_sample('grpc_server_handled_total{job="$job",grpc_code="Redirected"} > 0')
            cluster.expect_no_alert(3)
            for direction in ('sent', 'received'):  # the leader sends the values to both other members
                cluster.expect_sample(f'count(etcd_network_peer_{direction}_bytes_total{{job="$job"}} > 50000) >= 2')
        finally:
            stop.set()
        writer.result()


def single_node_is_healthy_until_it_stops(cluster):
    cluster.launch(nodes=[1])
    cluster.expect_silence()
    cluster.expect_no_alert(1)
    cluster.stop(1)
    cluster.expect(UNREACHABLE, {('cluster-unreachable', 0): '--endpoints'})
    cluster.prometheus.scrape(cluster.job, [])
    cluster.expect_alerts('targets-missing')


def volume_is_rolled_back_and_then_lost(cluster):
    cluster.launch(nodes=[1])
    cluster.put('k', 'old')
    before = cluster.post(1, 'maintenance/hash', {})['hash']
    cluster.stop(1)
    cluster.copy('1', 'image')
    cluster.launch(nodes=[1])
    cluster.wait('a restart keeps the hash', lambda: cluster.get(1, 'k') == 'old')
    assert cluster.post(1, 'maintenance/hash', {})['hash'] == before
    cluster.put('k', 'new')
    assert cluster.post(1, 'maintenance/hash', {})['hash'] != before
    cluster.expect_no_alert(1)
    cluster.stop(1)
    cluster.copy('image', '1')
    cluster.launch(nodes=[1])
    cluster.expect_alerts('revision-decreased')
    cluster.expect_no_alert(1, among=['LockstepClusterReplaced'])
    cluster.stop(1)
    shutil.rmtree(Path(cluster.folder, '1'))
    cluster.launch(nodes=[1])
    cluster.expect_alerts('cluster-replaced')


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
    cluster.expect_alerts('quorum-lost')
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
                       nodes=[node], members=ALL, timing=TLS_TIMING)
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
    if not can_mount():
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
        cluster.expect_alerts('etcdDatabaseQuotaLowSpace')


def filling_then_full_quota(cluster):
    cluster.launch('--data-bytes-max=100000', nodes=[1])
    cluster.put('a', 'v' * 70_000)
    cluster.expect_silence()
    cluster.put('b', 'v' * 15_000)
    cluster.expect(WARNING, {('quota-filling', 1): 'data-bytes-max'})
    cluster.run('put', 'c', 'v' * 20_000)
    cluster.expect(CRITICAL, {('no-space', 1): 'quota'})


def filling_memory(cluster):
    cluster.launch('--memory-bytes-max=64MiB', '--key-bytes-max=1MiB', nodes=[1], timing=etcd_alerts.SLOW_ELECTIONS)
    with grpc.insecure_channel(cluster.client[1], [('grpc.enable_http_proxy', 0)]) as channel:
        put = channel.unary_unary('/etcdserverpb.KV/Put')
        for n in range(15):  # each counts twice, with the reserve for its delete; the index has 32 MiB
            put(b'\x0a\x80\x80\x40' + bytes([n]) * (1 << 20), timeout=PATIENCE, wait_for_ready=True)  # only a key
    cluster.expect(WARNING, {('memory-filling', 1): 'memory-bytes-max'})


def expiring_certificate_is_renewed(cluster):
    files, flags = cluster.certificates(days=10)
    cluster.launch(*flags, timing=TLS_TIMING)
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
    write_and_stop('common')
    for node in pair:
        cluster.copy(str(node), f'image-{node}')
    write_and_stop('abandoned')
    cluster.copy('2', 'abandoned')
    for node in pair:
        cluster.copy(f'image-{node}', str(node))
    write_and_stop('kept')
    cluster.copy('abandoned', '2')
    cluster.launch(nodes=pair)
    cluster.wait('doctor names it', lambda: re.search(r'^critical digest-mismatch: .*\n  next step: .*snapshot save',
                                                      cluster.run('doctor').stdout, re.M), PATIENCE)
    cluster.expect_alerts('digest-mismatch')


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
    cluster.expect_alerts('other-cluster', 'member-trouble')


def etcd_flags_and_passwords(cluster):
    with Members([os.path.join(cluster.programs, 'lockstepd'), 'etcd'], 3) as members:
        first = members.start(auth_support.FAST, '--heartbeat-interval=50', '--election-timeout=300')
        cluster.client[1] = f'127.0.0.1:{first.client}'
        cluster.log = lambda _: first.log()
        cluster.enable_auth()
        cluster.expect(UNREACHABLE, {('cluster-unreachable', 0): '--user'}, alerts=False)
        cluster.credentials = ['--user=monitor:secret']
        cluster.expect(WARNING, {('peer-auth-missing', 0): 'nodes 1, 2, 3'}, alerts=False)
        assert 'checked 3 of 3' in cluster.run('doctor').stdout
        for member in members.all[1:]:
            member.kill()
        cluster.expect(CRITICAL, {('quorum-lost', 0): 'the login needs a leader'}, alerts=False)


def authentication_without_peer_certificates(cluster):
    """No finding for a single member on loopback. peer-auto-tls verifies nobody."""
    cluster.launch(auth_support.FAST, nodes=[1])
    cluster.enable_auth()
    cluster.credentials = ['--user=root:secret']
    cluster.expect_silence()
    cluster.expect_no_alert(1)
    cluster.wait('a warning', lambda: cluster.log(1).count('event=peer-auth-missing') == 1)
    cluster.stop(1)
    cluster.launch(nodes=[1])
    cluster.wait('another after the start', lambda: cluster.log(1).count('event=peer-auth-missing') == 2)
    cluster.stop(1)
    shutil.rmtree(Path(cluster.folder, '1'))
    cluster.credentials = []
    cluster.launch(auth_support.FAST, '--peer-auto-tls=on', timing=TLS_TIMING)
    cluster.enable_auth()
    cluster.credentials = ['--user=root:secret']
    cluster.expect(WARNING, {('peer-auth-missing', 0): 'peer-cert-file'})


def one_ca_for_clients_and_peers(cluster):
    files, flags = cluster.certificates(days=365)
    files.make('other-ca', extensions=AUTHORITY, options=['-days', '365'])
    files.join('bundle', 'other-ca', 'ca')
    flags[-1] = f'--peer-trusted-ca-file={files.path("bundle.pem")}'
    cluster.launch(auth_support.FAST, *flags, timing=TLS_TIMING)
    cluster.expect_silence()
    cluster.expect_no_alert(3)
    assert 'peer-ca-shared' not in cluster.log(1)
    cluster.enable_auth()
    cluster.expect(WARNING, {('peer-ca-shared', 0): 'nodes 1, 2, 3'})
    cluster.wait('warnings', lambda: all('event=peer-ca-shared' in cluster.log(node) for node in ALL))


def peers_have_their_own_ca_or_allowed_names(cluster):
    files, flags = cluster.certificates(days=365)
    files.make('peer-ca', extensions=AUTHORITY, options=['-days', '365'])
    files.make('peer', 'peer-ca', options=['-days', '365'])
    own_ca = [f'--peer-{flag}-file={files.path(name)}'
              for flag, name in (('cert', 'peer.pem'), ('key', 'peer.key'), ('trusted-ca', 'peer-ca.pem'))]
    for protection in (own_ca, ['--peer-cert-allowed-cn=node']):
        with Members([os.path.join(cluster.programs, 'lockstepd'), 'etcd'], 3) as members:
            first = members.start(auth_support.FAST, *flags, '--client-cert-auth', *protection, client='https',
                                  peer='https')
            cluster.client[1] = f'127.0.0.1:{first.client}'
            cluster.log = lambda _, first=first: first.log()
            cluster.enable_auth()
            cluster.expect_silence()


def dashboard_has_data(cluster):
    _, flags = cluster.certificates(days=365)
    cluster.launch(*flags, f'--backup-dir={cluster.folder}/backups', timing=TLS_TIMING)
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
    cluster.poll(all_have_data, lambda: f'data for {queries}')


def member_of_another_version(cluster):
    """Its program is a copy of lockstepd in which the version is replaced."""
    program, copy = Path(cluster.programs, 'lockstepd'), Path(cluster.folder, 'lockstepd')
    version = subprocess.check_output([program, '--version']).split()[1]
    subprocess.run(['strip', '-o', copy, program], check=True)
    # Written by another process: a child that this one forks meanwhile would keep the file busy.
    subprocess.run([b'sed', b'-i', b's/%b\\x00/9%b\\x00/g' % (re.escape(version), version[1:]), copy], check=True,
                   env={**os.environ, 'LC_ALL': 'C'})
    cluster.launch(nodes=[1, 2], members=ALL)
    cluster.launch(nodes=[3], members=ALL, programs=cluster.folder)
    cluster.expect_alerts('version-mismatch')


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
             *etcd_alerts.SCENARIOS, single_node_is_healthy_until_it_stops, partitioned_member,
             broken_link_between_followers, unreachable_client_port,
             slow_disk, filling_then_full_disk, filling_then_full_quota,
             expiring_certificate_is_renewed, mismatched_setting, two_histories, failing_and_overdue_backup,
             raised_alarm, member_with_data_of_another_cluster, etcd_flags_and_passwords, dashboard_has_data,
             volume_is_rolled_back_and_then_lost, filling_memory, member_of_another_version,
             authentication_without_peer_certificates, one_ca_for_clients_and_peers,
             peers_have_their_own_ca_or_allowed_names, healthy_under_load_and_with_a_new_learner]
    if 'LOCKSTEP_OLD' in os.environ:
        tests.append(mismatched_versions)
    tests = [test for test in tests if test.__name__ in sys.argv[2:] or not sys.argv[2:]]
    if IN_MEMORY:
        tempfile.tempdir = '/dev/shm'

    def run(test):
        with Cluster(os.path.abspath(sys.argv[1]), prometheus, f'lockstep-etcd-{test.__name__}') as cluster:
            test(cluster)

    def every_rule_has_fired():
        missing = rules_of(prometheus) - FIRED
        if missing == {('LockstepDiskFilling', 'warning')} and not can_mount():
            raise Skip('cannot mount a file system')
        assert not missing, f'no scenario has provoked {missing}'
    # The tests mostly wait.
    with (Prometheus([*alert_rules().values(), *etcd_alerts.RULES]) as prometheus,
          concurrent.futures.ThreadPoolExecutor(4) as pool):
        results: dict = {test.__name__: pool.submit(run, test).result for test in tests}
        return run_tests(results if sys.argv[2:] else {**results, 'every_rule_has_fired': every_rule_has_fired})


if __name__ == '__main__':
    sys.exit(main())
