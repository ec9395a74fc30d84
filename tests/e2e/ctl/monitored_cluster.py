"""A cluster that `lockstepctl doctor` and Prometheus observe, for doctor_test.py."""

import functools
import json
import os
import shutil
import time

from harness import AUTHORITY, ETCD_MODE, Cluster, wait
from harness.prometheus import packaged_rules

UNREACHABLE, WARNING, CRITICAL = 4, 7, 8  # doctor's exit codes
TIMEOUT_S = 90
ONE_YEAR = ['-days', '365']
FIRED: set[tuple[str, str]] = set()  # the name and severity of each rule that a scenario has triggered
# In memory, a sync is fast however busy the machine's disk is.
IN_MEMORY = os.access('/dev/shm', os.W_OK) and shutil.disk_usage('/dev/shm').free > 2 << 30
DISK_LATENCY_ALERTS = ['LockstepSlowDisk', 'etcdHighFsyncDurations', 'etcdGRPCRequestsSlow',
                       'etcdMemberCommunicationSlow']


def poll(condition, describe):
    """Waits like wait(), but polls less often, and calls describe() for the message after the last attempt."""
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f'timed out waiting for: {describe()}'
        time.sleep(0.5)


def tls_flags(prefix, certificate='node', ca='ca'):
    """`prefix` is '' for the client port, or 'peer-'."""
    return [f'--{prefix}cert-file={certificate}.pem', f'--{prefix}key-file={certificate}.key',
            f'--{prefix}trusted-ca-file={ca}.pem']


class MonitoredCluster(Cluster):
    """Three members, which Prometheus scrapes after launch(). The methods identify members by node ID."""

    def __init__(self, programs, prometheus, name):
        super().__init__(programs, 3)
        self.prometheus, self.job = prometheus, f'lockstep-etcd-{name}'
        self.ctl_flags.clear()  # doctor runs with its default timeout
        self.cleanup.callback(prometheus.scrape, self.job, [])

    def launch(self, *flags, nodes=(1, 2, 3), peers=None, **options):
        """Starts `nodes` without waiting. They are also the initial members, unless `peers` is given."""
        if peers:
            flags += ('--allow-empty-cluster=on',)  # the others may start later
        for node in nodes:
            self[node].start(f'--listen-metrics=127.0.0.1:{self[node].spare_port}', *flags, wait=False,
                             peers=[self[peer] for peer in peers or nodes], **options)
        self.prometheus.scrape(self.job, [f'127.0.0.1:{member.spare_port}' for member in self if member.process])

    def start_empty_in_etcd_mode(self, *flags):
        self.flags.clear()
        for member in self:
            member.wipe()
            member.mode = ETCD_MODE
        self.start(*flags)

    def copy(self, source, target):
        shutil.rmtree(self.directory / target, ignore_errors=True)
        shutil.copytree(self.directory / source, self.directory / target)

    def try_ctl(self, *arguments, node=1):
        return self[node].ctl(*arguments, code=None, stdin='secret\n')

    def enable_auth(self):
        def is_done(command):
            result = self.try_ctl(*command.split())
            # An attempt that has timed out may have taken effect.
            return result.returncode == 0 or 'already exists' in result.stderr

        for command in ('user add root', 'user add monitor', 'user grant-role root root', 'auth enable'):
            wait(command, functools.partial(is_done, command), TIMEOUT_S)

    def enable_tls(self, days=365):
        """Configures mTLS on both ports with a certificate valid for `days`, and returns the Certificates."""
        self.certificates.make('ca', extensions=AUTHORITY, options=ONE_YEAR)
        for name, lifetime in (('root', 365), ('renewed', 365), ('node', days)):
            self.certificates.make(name, 'ca', options=['-days', lifetime])
        self.ctl_flags += ['--cacert=ca.pem', '--cert=root.pem', '--key=root.key']
        self.flags += [*tls_flags(''), *tls_flags('peer-')]
        return self.certificates

    def expect(self, code, expected, node=1, alerts=True, meanwhile=lambda: None):
        """Waits until doctor reports exactly the `expected` findings, and by default until their alerts fire.

        `expected` maps (name, node ID) to a substring of the finding. Returns how often doctor has run.
        """
        runs = []

        def matches():
            meanwhile()
            runs.append(self.try_ctl('--json', 'doctor', node=node))
            report = json.loads(runs[-1].stdout)
            found = {(each['name'], each['node_id']): each for each in report['findings']}
            assert all(each['message'] and each['next_step'] for each in found.values()), report
            assert report['ok'] == (runs[-1].returncode == 0) == (not found), runs[-1]
            ignored = {key for key in found if key[0] == 'slow-disk' and key not in expected and not IN_MEMORY}
            return (found.keys() - ignored == expected.keys() and
                    runs[-1].returncode == max(code, WARNING if ignored else 0) and
                    all(text in found[key]['message'] + found[key]['next_step'] for key, text in expected.items()))
        poll(matches, lambda: f'exit code {code} and {expected}\n{runs[-1]}')
        if alerts and expected:
            self.expect_alerts(*(name for name, _ in expected), meanwhile=meanwhile)
        return len(runs)

    def expect_alerts(self, *names, meanwhile=lambda: None):
        """Waits until each rule of these names has fired. Packaged rules are named as in packaged_rules()."""
        alerts = {packaged_rules()[name]['alert'] if name in packaged_rules() else name for name in names}
        missing = {each for each in self.prometheus.all_alerts if each[0] in alerts}
        assert {name for name, _ in missing} == alerts, names

        def all_have_fired():
            meanwhile()
            fired = missing & self.prometheus.alerts(self.job, 'firing')
            FIRED.update(fired)
            missing.difference_update(fired)
            return not missing
        poll(all_have_fired, lambda: f'{missing} fire; active: {self.prometheus.alerts(self.job)}')

    def expect_sample(self, query):
        poll(lambda: self.prometheus.query(query.replace('$job', self.job)), lambda: query)

    def expect_no_finding(self, **options):
        """Waits for three clean reports in a row. It retries because a loaded machine causes real elections."""
        wait('no finding', lambda: all(self.expect(0, {}, **options) == 1 for _ in range(3)), TIMEOUT_S)

    def expect_no_alert(self, member_count, among=None):
        """Waits for five scrapes of each member, and then until no alert is pending or firing."""
        self.expect_sample(f'count(count_over_time(lockstep_leader_id{{job="$job"}}[1m]) >= 5) >= {member_count}')

        def active():
            return [name for name, _ in self.prometheus.alerts(self.job)
                    if (among is None or name in among) and (IN_MEMORY or name not in DISK_LATENCY_ALERTS)]
        poll(lambda: not active(), lambda: f'no alert, but {active()}')
