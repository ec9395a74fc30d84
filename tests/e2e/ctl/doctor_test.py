"""Faults of real processes: `lockstepctl doctor` reports each, and its alert fires in a real Prometheus.

Every packaged alert rule, and every supported rule of etcd's mixin, must fire in some scenario.
"""

import itertools
import json
import math
import os
import re
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import AUTHORITY, MIB, TLS_TIMING, Cluster, SyscallFault, can_mount, run, wait, with_tmpfs
from harness.auth import FAST_BCRYPT
from harness.prometheus import DASHBOARD, Prometheus
from harness.rpc import Client
from harness.standby import PATIENT, Link, follow
from harness.steps import Loop
from harness.wall_clock import WallClock
from monitored_cluster import (CRITICAL, FIRED, IN_MEMORY, ONE_YEAR, TIMEOUT_S, UNREACHABLE, WARNING, MonitoredCluster,
                               poll, tls_flags)
from optional_tools import require

ALL = [1, 2, 3]
SLOW_ELECTIONS = ['--election-timeout-ms=3000', '--heartbeat-ms=300']
SCENARIOS: dict = {}


@pytest.fixture(scope='module')
def prometheus():
    """Also moves the module's temporary directories into memory, if possible."""
    with pytest.MonkeyPatch.context() as patch:
        if IN_MEMORY:
            patch.setattr('tempfile.tempdir', '/dev/shm')
        with Prometheus() as server:
            yield server


@pytest.fixture(scope='module')
def futures(request, programs, prometheus):
    """Runs the selected scenarios in file order, four at a time because they mostly wait."""
    def run_scenario(name):
        with MonitoredCluster(programs, prometheus, name) as cluster:
            SCENARIOS[name](cluster)
    selected = {item.name for item in request.session.items if item.path == request.path}
    pool = ThreadPoolExecutor(4)
    yield {name: pool.submit(run_scenario, name) for name in SCENARIOS if name in selected}
    pool.shutdown(cancel_futures=True)


def scenario(function):
    """Registers function(MonitoredCluster) for the thread pool, and returns a test that waits for its result."""
    SCENARIOS[function.__name__] = function
    return lambda futures: futures[function.__name__].result()


@scenario
def test_stalled_disk_and_lagging_member(cluster):
    cluster.launch(nodes=[1, 2], peers=ALL)
    cluster.put('k', 'v')
    fault = SyscallFault(cluster[3], 'fdatasync', 'delay_exit=300000000:when=6+', 'log.db-entries')
    cluster.launch(nodes=[3], peers=ALL, wrapper=fault.wrapper)
    strace = wait('strace to attach', lambda: cluster[3].proc_status('TracerPid'))
    try:
        cluster.expect(CRITICAL, {('disk-stalled', 3): 'dmesg', ('member-lagging', 3): 'status --cluster',
                                  ('no-fault-tolerance', 0): 'node 3'},
                       meanwhile=lambda: cluster.try_ctl('put', 'k', 'v'))
    finally:
        os.kill(strace, signal.SIGKILL)  # ends the delay
    cluster.expect_no_finding()


@scenario
def test_standby_that_is_cut_off_and_then_diverges(cluster):
    cluster.launch(nodes=[1])
    standby = cluster.leader()
    with Cluster(cluster.programs) as other:
        source = other.start().leader()
        source.stop()
        old = shutil.copytree(source.data_dir, source.directory / 'old')
        source.restart().retry('kv/put', {'key': 'YQ=='})
        link = Link(source)
        follow(standby, link.url)
        link.hold_at_fence()
        with standby.ctl_background('standby', 'switchover', PATIENT):
            link.wait_holding()
        cluster.expect(CRITICAL, {('switchover-unfinished', 0): '--undo', ('standby-lagging', 0): 'standby status'})
        source.wipe()
        old.rename(source.data_dir)
        source.restart().cluster.leader()
        link.release()
        wait('the undo', lambda: standby.ctl('standby', 'switchover', '--undo', code=None).returncode in (0, 3))
        cluster.expect(CRITICAL, {('standby-diverged', 0): 'right data'})
        source.kill()
        standby.ctl('standby', 'promote', '--force')  # the proxy still accepts connections
        cluster.expect(CRITICAL, {('predecessor-unfenced', 0): 'standby retire'})


@scenario
def test_expired_peer_ca(cluster):
    files = cluster.enable_tls(days=100_000)  # overflows a 64-bit count of nanoseconds
    files.make('old-ca', extensions=AUTHORITY, expired=True)
    files.join('bundle', 'old-ca', 'ca')
    cluster.launch('--peer-trusted-ca-file=bundle.pem', nodes=[1])
    cluster.expect_no_finding()
    files.join('bundle', 'old-ca')
    cluster.expect(CRITICAL, {('certificate-expired', 1): 'peer-trusted-ca-file', ('certificate-invalid', 1): 'issuer'})


@scenario
def test_paused_leader(cluster):
    cluster.launch()
    leader = cluster.leader()
    leader.pause()
    cluster.expect(WARNING, {('member-unreachable', leader.id): 'has not heard', ('no-fault-tolerance', 0): ''},
                   node=cluster.others(leader)[0].id)


@scenario
def test_killed_member_then_lost_quorum(cluster):
    cluster.launch()
    cluster.expect_no_finding()
    cluster[3].kill()
    cluster.expect(WARNING, {('member-unreachable', 3): '--join-replaces 3', ('no-fault-tolerance', 0): '2 of 3'})
    report = cluster.try_ctl('doctor').stdout
    assert re.search(r'^warning member-unreachable: node 3 .*\n  next step: Start', report, re.M)
    remark = re.compile(r'node 3 has not been heard for \d+ m?s; one more failure loses the quorum')
    for node in (1, 2):
        def is_reported(node=node):
            status, members = cluster.try_ctl('status', node=node), cluster.try_ctl('member', 'list', node=node)
            return (status.returncode == 0 and remark.search(status.stdout) and 'degraded' in status.stdout and
                    re.search(r'^3 .* unreachable$', members.stdout, re.M) and remark.search(members.stderr))
        wait('the remark in status and member list', is_reported)
    for command in (['status'], ['member', 'list']):
        wait('the JSON fields', lambda: {'unreachable_members': [3], 'fault_tolerance': 0}.items()
             <= cluster[1].ctl_json(*command).items())
    statuses = json.loads(cluster[1].ctl('--json', 'status', '--cluster', code=UNREACHABLE).stdout)['nodes']
    assert [status.get('node_id') for status in statuses] == [1, 2, None]

    cluster[2].kill()
    cluster.expect(CRITICAL, {('quorum-lost', 0): 'lockstepctl recover', ('member-unreachable', 2): cluster[2].peer,
                              ('member-unreachable', 3): cluster[3].peer}, alerts=False)
    cluster.expect_alerts('quorum-lost')
    cluster.launch(nodes=[2, 3], peers=ALL)
    cluster.expect_no_finding()


@scenario
def test_slow_network_to_a_member(cluster):
    cluster.launch(*SLOW_ELECTIONS, nodes=[1, 2], peers=ALL)
    leader = cluster.leader()
    fault = SyscallFault(cluster[3], 'sendto', 'delay_enter=250000')
    cluster.launch(*SLOW_ELECTIONS, nodes=[3], peers=ALL, wrapper=fault.wrapper)
    cluster.expect_alerts('etcdMemberCommunicationSlow', meanwhile=lambda: leader.try_put('k'))
    cluster.expect_no_alert(3, among=['etcdMemberCommunicationSlow'])  # an idle leader does not repeat its last sample


@scenario
def test_compressible_values_fill_the_quota(cluster):
    quota = 4 * MIB
    cluster.launch(f'--data-bytes-max={quota}', nodes=[1])
    cluster.expect_no_alert(1)
    keys = itertools.count()

    def put():
        return cluster[1].try_put(f'k{next(keys)}', 'v' * 20_000)
    cluster.expect_alerts('etcdExcessiveDatabaseGrowth', meanwhile=put)
    wait('a full quota', lambda: 'space exceeded' in put().get('message', ''), 90)
    cluster.expect_alerts('etcdDatabaseQuotaLowSpace')
    status = cluster[1].try_call('maintenance/status')
    assert 0.95 * quota < int(status['dbSizeInUse']) <= int(status['dbSize']) < 1.5 * quota
    assert int(status['dbSizeQuota']) == quota


@scenario
def test_writes_without_a_quorum(cluster):
    cluster.launch()
    leader = cluster.leader()
    for member in cluster.others(leader):
        member.kill()

    def write():
        for _ in range(30):
            leader.try_put('k', '', headers={'Grpc-Timeout': '1m'})  # a millisecond
    cluster.expect_alerts('etcdMembersDown', 'etcdInsufficientMembers', 'etcdNoLeader',
                          'etcdHighNumberOfFailedGRPCRequests', 'etcdHighNumberOfFailedProposals', meanwhile=write)
    # This is the second condition of etcd's own etcdMembersDown.
    cluster.expect_sample('count(rate(etcd_network_peer_sent_failures_total{job="$job"}[10s]) > 0.01) == 2')


@scenario
def test_syncs_take_more_than_a_second(cluster):
    fault = SyscallFault(cluster[1], 'fdatasync', 'delay_exit=1100000', 'log.db-entries')
    cluster.launch(*SLOW_ELECTIONS, nodes=[1], wrapper=fault.wrapper)
    cluster.leader()
    cluster.expect_alerts('etcdHighFsyncDurations', 'etcdGRPCRequestsSlow', meanwhile=lambda: cluster[1].try_put('k'))


@scenario
def test_frequent_leader_changes(cluster):
    cluster.launch()
    nodes = itertools.cycle('123')

    def transfer():
        cluster.try_ctl('leader', 'transfer', next(nodes))
        time.sleep(1)
    cluster.expect_alerts('etcdHighNumberOfLeaderChanges', meanwhile=transfer)


@scenario
def test_single_node_is_healthy_until_it_stops(cluster):
    cluster.launch(nodes=[1])
    cluster.expect_no_finding()
    cluster.expect_no_alert(1)
    cluster[1].stop()
    cluster.expect(UNREACHABLE, {('cluster-unreachable', 0): '--endpoints'})
    cluster.prometheus.scrape(cluster.job, [])
    cluster.expect_alerts('targets-missing')


@scenario
def test_partitioned_member(cluster):
    """Only node 3 uses TLS on its peer port."""
    cluster.launch()
    cluster.expect_no_finding()
    cluster[3].stop()
    cluster.launch('--peer-auto-tls=on', nodes=[3], peers=ALL)
    for node in (1, 3):
        cluster.expect(WARNING, {('member-partitioned', 3): cluster[3].peer, ('no-fault-tolerance', 0): ''}, node=node)


@scenario
def test_broken_link_between_followers(cluster):
    """Each member has its own CA, and nodes 2 and 3 do not trust each other's."""
    files = cluster.certificates
    for node in ALL:
        files.make(f'ca{node}', extensions=AUTHORITY, options=ONE_YEAR)
        files.make(f'node{node}', f'ca{node}', options=ONE_YEAR)
    for node, trusted in ((1, ALL), (2, [1, 2]), (3, [1, 3])):
        files.join(f'trusted{node}', *(f'ca{each}' for each in trusted))
        cluster.launch(*tls_flags('peer-', f'node{node}', f'trusted{node}'), *TLS_TIMING, nodes=[node], peers=ALL)
    cluster.expect(WARNING, {('peer-link-down', 2): 'to node 3', ('peer-link-down', 3): 'to node 2'},
                   meanwhile=lambda: cluster.try_ctl('leader', 'transfer', '1'))


@scenario
def test_unreachable_client_port(cluster):
    cluster.launch(nodes=[1, 2], peers=ALL)
    cluster.launch('--auto-tls=on', nodes=[3], peers=ALL)
    cluster.expect(WARNING, {('client-port-unreachable', 3): 'member update 3'}, alerts=False)


@scenario
def test_slow_disk(cluster):
    fault = SyscallFault(cluster[1], 'fdatasync', 'delay_exit=150000', 'log.db-entries')
    cluster.launch(nodes=[1], wrapper=fault.wrapper)
    cluster.expect(WARNING, {('slow-disk', 1): 'iostat'}, meanwhile=lambda: cluster.try_ctl('put', 'k', 'v'))


@scenario
def test_filling_then_full_disk(cluster):
    if not can_mount():
        pytest.skip('needs a mount namespace')
    data = cluster[1].data_dir
    data.mkdir()
    cluster.launch('--disk-reserve-mib=24', nodes=[1], wrapper=with_tmpfs(data, '96m'))
    cluster.expect_no_finding()
    with open(f'/proc/{cluster[1].process.pid}/root{data}/ballast', 'wb') as ballast:
        os.posix_fallocate(ballast.fileno(), 0, 52 * MIB)
        cluster.expect(WARNING, {('disk-filling', 1): 'Free space'})
        os.posix_fallocate(ballast.fileno(), 0, 76 * MIB)
        cluster.expect(CRITICAL, {('no-space', 1): 'disk of data-dir'})
        cluster.expect_alerts('etcdDatabaseQuotaLowSpace')


@scenario
def test_no_space_for_a_snapshot(cluster):
    if not can_mount():
        pytest.skip('needs a mount namespace')
    data = cluster[3].data_dir
    data.mkdir()
    flags = ['--disk-reserve-mib=4', *SLOW_ELECTIONS]
    cluster.launch(*flags, nodes=[1, 2], peers=ALL)
    client = Client(cluster.leader())
    cluster.launch(*flags, nodes=[3], peers=ALL, wrapper=with_tmpfs(data, '256m'))
    for number in range(96):
        client('Put', key=bytes([number + 1]), value=os.urandom(MIB // 2))
    cluster.expect_no_finding()
    volume = f'/proc/{cluster[3].process.pid}/root{data}'
    with open(f'{volume}/ballast', 'wb') as ballast:
        os.posix_fallocate(ballast.fileno(), 0, shutil.disk_usage(volume).free - 28 * MIB)
        cluster.expect(WARNING, {('no-snapshot-space', 3): 'enlarge'})


@scenario
def test_filling_then_full_quota(cluster):
    cluster.launch('--data-bytes-max=100000', nodes=[1])
    cluster.put('a', 'v' * 70_000)
    cluster.expect_no_finding()
    cluster.put('b', 'v' * 15_000)
    cluster.expect(WARNING, {('quota-filling', 1): 'data-bytes-max'})
    cluster.try_ctl('put', 'c', 'v' * 20_000)
    cluster.expect(CRITICAL, {('no-space', 1): 'quota'})


@scenario
def test_expiring_certificate_is_renewed(cluster):
    files = cluster.enable_tls()
    files.make_dated('node', 'ca', -355, 10)
    files.make('renewed', 'ca', options=['-days', '1'])
    cluster.launch(*TLS_TIMING)
    cluster.expect(WARNING, {('certificate-expiring', node): 'expires in 9 days' for node in ALL})
    for suffix in ('pem', 'key'):
        os.replace(files.path(f'renewed.{suffix}'), files.path(f'node.{suffix}'))
    cluster.expect_no_finding()


@scenario
def test_mismatched_setting(cluster):
    cluster.launch(nodes=[1, 2], peers=ALL)
    cluster.launch('--history-age-ms=1h', '--cache-bytes=1MiB', nodes=[3], peers=ALL)
    cluster.expect(WARNING, {('setting-mismatch', 0): '3600000 on node 3; 86400000 on nodes 1, 2'})


@scenario
def test_diverged_histories(cluster):
    """The disks are reverted to an image, and later one of them to an image of the abandoned history."""
    pair = [1, 2]

    def write_and_stop(value):
        cluster.launch(nodes=pair)
        cluster.put('k', value)
        wait('the value on both members', lambda: all(cluster[node].get('k') == value for node in pair))
        for node in pair:
            cluster[node].stop()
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
    finding = re.compile(r'^critical digest-mismatch: .*\n  next step: .*snapshot save', re.M)
    wait('the finding', lambda: finding.search(cluster.try_ctl('doctor').stdout), TIMEOUT_S)
    cluster.expect_alerts('digest-mismatch')


@scenario
def test_failing_and_overdue_backup(cluster):
    backups = cluster.directory / 'volume/backups'
    backups.parent.mkdir()
    cluster.launch(f'--backup-dir={backups}', '--backup-interval-ms=2s', nodes=[1])
    wait('a backup', lambda: any(backups.glob('*.snapshot')))
    cluster.expect_no_finding()
    backups.parent.rename(cluster.directory / 'unmounted')
    shutil.rmtree(backups.parent, ignore_errors=True)
    backups.parent.touch()
    cluster.expect(WARNING, {('backup-failing', 1): 'snapshot save', ('backup-overdue', 1): str(backups)})


@scenario
def test_raised_alarm(cluster):
    cluster.launch(nodes=[1])
    cluster.put('k', 'v')
    cluster[1].call('maintenance/alarm', {'action': 'ACTIVATE', 'memberID': 1, 'alarm': 'NOSPACE'})
    cluster.expect(CRITICAL, {('alarm-raised', 1): 'lockstepctl alarm disarm'})
    assert 'alarm raised' in cluster.try_ctl('status').stdout


@scenario
def test_member_with_data_of_another_cluster(cluster):
    cluster.launch(nodes=[3])
    cluster.put('k', 'alone')
    cluster[3].stop()
    cluster.launch(nodes=[1, 2], peers=ALL)
    cluster.put('k', 'v')
    cluster.launch(nodes=[3], peers=ALL)
    wait('the findings', lambda: all(text in cluster.try_ctl('doctor').stdout
                                     for text in ('critical other-cluster: ', 'warning member-trouble: ')))
    wait('the advice to replace node 3', lambda: 'DIRECTORY --join-replaces 3' in cluster.try_ctl('doctor').stdout)
    cluster.expect_alerts('other-cluster', 'member-trouble')


@scenario
def test_wrong_clock(cluster):
    clock = WallClock(cluster.directory)
    clock.shift(600)
    cluster.launch(nodes=[1, 2], peers=ALL)
    cluster.launch(nodes=[3], peers=ALL, env=clock.env)
    cluster.expect(WARNING, {('wrong-clock', 3): '600 s ahead'})
    clock.shift(0)
    cluster.expect_no_finding()


@scenario
def test_wrong_clock_of_all_members(cluster):
    clock = WallClock(cluster.directory)
    clock.shift(-86400)
    cluster.launch(nodes=[1], env=clock.env)
    wait('the finding', lambda: 'behind that of this machine' in cluster.try_ctl('doctor').stdout)
    clock.shift(0)
    cluster.expect_no_finding()


@scenario
def test_failed_logins(cluster):
    cluster.launch(FAST_BCRYPT, nodes=[1])
    cluster.enable_auth()
    cluster.ctl_flags += ['--user=root:secret']

    def fail():
        cluster[1].try_call('auth/authenticate', {'name': 'monitor', 'password': 'old'})
    cluster.expect(WARNING, {('failed-logins', 1): 'password'}, meanwhile=fail)
    cluster[1].wait_log('user=monitor')


@scenario
def test_starved_leader(cluster):
    cluster.launch(*SLOW_ELECTIONS)
    cluster.put('k', 'v')
    leader = cluster.leader()

    def throttle(_):
        leader.pause()
        time.sleep(0.45)
        leader.resume()
        time.sleep(0.05)
    with Loop(throttle):
        wait('the finding', lambda: f'member-starved: node {leader.id} ' in cluster.try_ctl('doctor').stdout)
        cluster.expect_alerts('member-starved')


@scenario
def test_etcd_flags_and_passwords(cluster):
    cluster.start_empty_in_etcd_mode(FAST_BCRYPT, '--heartbeat-interval=50', '--election-timeout=300')
    cluster.enable_auth()
    cluster.expect(UNREACHABLE, {('cluster-unreachable', 0): '--user'}, alerts=False)
    cluster.ctl_flags += ['--user=monitor:secret']
    cluster.expect_no_finding()
    assert 'checked 3 of 3' in cluster.try_ctl('doctor').stdout
    cluster[2].kill()
    cluster[3].kill()
    cluster.expect(CRITICAL, {('quorum-lost', 0): 'the login needs a leader'}, alerts=False)


@scenario
def test_dashboard_has_data(cluster):
    cluster.enable_tls()
    cluster.launch(f'--backup-dir={cluster.directory}/backups', *TLS_TIMING)
    dashboard = json.loads(DASHBOARD.read_text())
    (metric, label), = re.findall(r'label_values\((\w+), (\w+)\)', json.dumps(dashboard['templating']))
    queries = [f'{metric}{{{label}="$job"}}'] + [target['expr'] for panel in dashboard['panels']
                                                 for target in panel['targets']]

    def has_data(query):
        samples = cluster.prometheus.query(query.replace('$job', cluster.job).replace('$__rate_interval', '1m'))
        return any(math.isfinite(float(sample['value'][1])) for sample in samples)

    def all_have_data():
        cluster.try_ctl('put', 'k', 'v')
        cluster.try_ctl('put', '--lease', '1', 'k', 'v')  # fails
        queries[:] = [query for query in queries if not has_data(query)]
        return not queries
    poll(all_have_data, lambda: f'data for {queries}')


@scenario
def test_volume_is_rolled_back_and_then_lost(cluster):
    cluster.launch(nodes=[1])
    cluster.put('k', 'old')
    before = cluster[1].try_call('maintenance/hash')['hash']
    cluster[1].stop()
    cluster.copy('1', 'image')
    cluster.launch(nodes=[1])
    cluster[1].wait_value('k', 'old')
    assert cluster[1].try_call('maintenance/hash')['hash'] == before
    cluster.put('k', 'new')
    assert cluster[1].try_call('maintenance/hash')['hash'] != before
    cluster.expect_no_alert(1)
    cluster[1].stop()
    cluster.copy('image', '1')
    cluster.launch(nodes=[1])
    cluster.expect_alerts('revision-decreased')
    cluster.expect_no_alert(1, among=['LockstepClusterReplaced'])
    cluster[1].stop()
    cluster[1].wipe()
    cluster.launch(nodes=[1])
    cluster.expect_alerts('cluster-replaced')


@scenario
def test_filling_memory(cluster):
    cluster.launch('--memory-bytes-max=64MiB', '--key-bytes-max=1MiB', *SLOW_ELECTIONS, nodes=[1])
    client = Client(cluster[1])
    for number in range(15):  # each key counts twice, with the reserve for its delete; the index has 32 MiB
        client('Put', key=bytes([number]) * MIB)
    cluster.expect(WARNING, {('memory-filling', 1): 'memory-bytes-max'})


@scenario
def test_member_of_another_version(cluster):
    """Node 3 runs a copy of lockstepd in which the version string is replaced."""
    program, copy = cluster.programs / 'lockstepd', cluster.directory / 'lockstepd'
    version = run(program, '--version').stdout.split()[1]
    run('strip', '-o', copy, program)
    # If this process wrote the file, a child that another thread forks meanwhile would keep it busy.
    run('sed', '-i', rf's/{re.escape(version)}\x00/9{version[1:]}\x00/g', copy, env={'LC_ALL': 'C'})
    cluster.launch(nodes=[1, 2], peers=ALL)
    cluster.launch(nodes=[3], peers=ALL, programs=cluster.directory)
    cluster.expect_alerts('version-mismatch')


@scenario
def test_peers_have_their_own_ca_or_allowed_names(cluster):
    files = cluster.enable_tls()
    files.make('peer-ca', extensions=AUTHORITY, options=ONE_YEAR)
    files.make('peer', 'peer-ca', options=ONE_YEAR)
    cluster.client_scheme = cluster.peer_scheme = 'https'
    for peer_flags in (tls_flags('peer-', 'peer', 'peer-ca'), [*tls_flags('peer-'), '--peer-cert-allowed-cn=node']):
        cluster.start_empty_in_etcd_mode(FAST_BCRYPT, *tls_flags(''), '--client-cert-auth', *peer_flags)
        cluster.enable_auth()
        cluster.expect_no_finding()


@scenario
def test_healthy_under_load_and_with_a_new_learner(cluster):
    cluster.launch()
    cluster.expect_no_finding()
    follower = cluster.others(cluster.leader())[0]  # its redirects must not count as failures
    with Loop(lambda _: follower.ctl('put', 'k', 'v' * 50_000, code=None), interval=0.2):
        cluster.add().start('--join', cluster[1].client, '--join-as=learner', peers=[], wait=False)
        wait('the learner', lambda: 'checked 4 of 4' in cluster.try_ctl('doctor').stdout, TIMEOUT_S)
        cluster.expect_no_finding(node=4)
        cluster.expect_sample('grpc_server_handled_total{job="$job",grpc_code="Redirected"} > 0')
        cluster.expect_no_alert(3)
        for direction in ('sent', 'received'):  # the leader sends the values to both other members
            cluster.expect_sample(f'count(etcd_network_peer_{direction}_bytes_total{{job="$job"}} > 50000) >= 2')


def test_mismatched_versions(programs, old_programs, prometheus):
    if len({run(each / 'lockstepd', '--version').stdout.splitlines()[0] for each in (programs, old_programs)}) == 1:
        pytest.skip('both builds have the same version number')
    with MonitoredCluster(programs, prometheus, 'mismatched_versions') as cluster:
        cluster.launch(programs=old_programs)
        cluster.expect_no_finding()
        cluster[1].stop()
        cluster.expect(WARNING, {('member-unreachable', 1): '', ('no-fault-tolerance', 0): ''}, node=2, alerts=False)
        cluster.launch(nodes=[1], peers=ALL)
        cluster.expect(WARNING, {('version-mismatch', 0): 'rolling upgrade'})


def test_every_rule_has_fired(prometheus):
    """Needs all of the scenarios above."""
    require('openssl', 'strace')
    # These need a member of release 0.5. tests/repo/alerts_test.py checks their rules.
    during_upgrades = {('LockstepPeerAuthMissing', 'warning'), ('LockstepPeerCaShared', 'warning')}
    missing = prometheus.all_alerts - FIRED - during_upgrades
    if missing == {('LockstepDiskFilling', 'warning'), ('LockstepNoSnapshotSpace', 'warning')} and not can_mount():
        pytest.skip('needs a mount namespace')
    assert not missing
