"""lockstepd under the name etcd: it is started, reconfigured, monitored and stopped as etcd is.

The tests share one cluster, and each continues from the previous one.
"""

import json
import os
import signal
import socket

import grpc  # type: ignore[import]
import pytest

from harness import ETCD_MODE, run, wait
from harness.rpc import Client

READY = '"msg":"ready to serve client requests'


@pytest.fixture(scope='module')
def cluster(new_module_cluster, programs):
    cluster = new_module_cluster(3, ETCD_MODE)
    (cluster.directory / 'etcd').symlink_to(programs / 'lockstepd')
    return cluster


def start(member, *flags, peers=None, as_variables=False, env=()):
    """Starts the link named etcd in a clean environment. `as_variables` turns all flags into ETCD_* variables."""
    arguments = member.command(*flags, peers=peers)[len(member.program()):]
    if as_variables:
        settings = (flag.removeprefix('--').split('=', 1) for flag in arguments)
        env, arguments = [*env, *(f'ETCD_{name.upper().replace("-", "_")}={value}' for name, value in settings)], []
    return member.spawn('env', '-i', f'PATH={os.environ["PATH"]}', *env, member.directory / 'etcd', *arguments)


def start_added(member):
    """Starts the member with the settings that `etcdctl member add` prints."""
    listed = member_list(member.cluster[1])
    peers = [each for each in member.cluster if each.peer_url in listed or each is member]
    return start(member, '--initial-cluster-state', 'existing', peers=peers)


def call(member, method, **request):
    return Client(member, wait=False).method(method)(request, timeout=10, wait_for_ready=True)


def call_error(member, method, **request):
    """Returns the code and message of the error, or None if the call succeeds."""
    try:
        call(member, method, **request)
    except grpc.RpcError as error:
        return error.code().name, error.details()
    return None


def member_list(member):
    return {each.peerURLs[0]: each for each in call(member, 'MemberList', linearizable=True).members}


def attributes(entry):
    return entry.name, list(entry.clientURLs), entry.isLearner


def log_records(member):
    return [json.loads(line) for line in member.log(all_starts=True).split('\n')[:-1]]


def logged(member, field, text):
    return any(text in str(record.get(field)) for record in log_records(member))


def add(cluster, is_learner=False):
    """Adds a member through a follower, without starting it. Returns the member and its ID."""
    member = cluster.add()
    status = call(cluster[1], 'Status')
    follower = cluster[2 if status.leader == status.header.member_id else 1]
    added = call(follower, 'MemberAdd', peerURLs=[member.peer_url], isLearner=is_learner).member
    assert attributes(added) == ('', [], is_learner) and added.peerURLs == [member.peer_url]
    assert member_list(cluster[3])[member.peer_url] == added
    return member, added.ID


def save_snapshot(member, file):
    chunks = Client(member).method('Snapshot', kind='unary_stream')({}, timeout=40)
    file.write_bytes(b''.join(chunk.blob for chunk in chunks))


def test_members_started_in_three_ways_bootstrap(cluster):
    one, two, three = cluster
    urls = [three.client_url, f'http://localhost:{three.client_port}']
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(f'{cluster.directory}/notify')
        systemd.settimeout(40)
        # Debian's unit sets only variables, and waits for a notification.
        start(one, as_variables=True, env=[f'NOTIFY_SOCKET={systemd.getsockname()}'])
        # kubeadm sets only flags, and has a port for probes.
        start(two, '--experimental-initial-corrupt-check=true', '--experimental-watch-progress-notify-interval=5s',
              f'--listen-client-urls=http://127.0.0.2:{two.client_port},{two.client_url}',
              f'--listen-metrics-urls=http://127.0.0.1:{two.spare_port}', '--snapshot-count=10000')
        # Bitnami's chart advertises several URLs, and sets some variables to their defaults.
        start(three, f'--advertise-client-urls={",".join(urls)}', '--log-level=info', '--client-cert-auth=false',
              f'--listen-client-urls=http://0.0.0.0:{three.client_port}', '--initial-cluster-token=etcd-cluster',
              f'--listen-peer-urls=http://0.0.0.0:{three.peer_port}', '--initial-cluster-state=new',
              as_variables=True, env=['ETCD_SERVICE_PORT=2379'])
        assert systemd.recv(100) == b'READY=1'
    for member in cluster:
        member.wait_log(READY)
    assert {url: attributes(entry) for url, entry in member_list(one).items()} == {
        member.peer_url: (member.name, urls if member is three else [member.client_url], False) for member in cluster}
    call(two, 'Put', key=b'greeting', value=b'hello')
    assert call(three, 'Range', key=b'greeting').kvs[0].value == b'hello'


def test_log_has_the_format_of_etcd(cluster):
    for member in cluster:
        for record in log_records(member):
            assert record.keys() >= {'level', 'ts', 'caller', 'msg'} and record['level'] != 'error', record
        assert any(record.get('snapshot-count') == 10000 for record in log_records(member))
        assert logged(member, 'msg', 'serving client traffic')
    assert logged(cluster[3], 'note', 'ETCD_SERVICE_PORT')


def test_probe_endpoints(cluster):
    member = cluster[2]
    for port in (member.spare_port, member.client_port):
        assert member.request('GET', '/health', port=port)[:2] == (200, '{"health":"true","reason":""}')
        assert member.request('GET', '/readyz', port=port).status == 200
        assert '# TYPE' in member.request('GET', '/metrics', port=port).body
    socket.create_connection(('127.0.0.2', member.client_port), timeout=5).close()  # the first of its two URLs


def test_added_member_becomes_a_voter(cluster):
    member, member_id = add(cluster)
    assert call_error(cluster[1], 'MemberAdd', peerURLs=[member.peer_url]) == (
        'FAILED_PRECONDITION', 'etcdserver: Peer URLs already exists')
    # An unstarted member does not count toward the quorum, so two members are still enough.
    cluster[3].stop()
    call(cluster[1], 'Put', key=b'greeting', value=b'still here')
    start_added(member).wait_log(READY)
    entry = member_list(member)[member.peer_url]
    assert attributes(entry) == (member.name, [member.client_url], False)
    assert call(member, 'Range', key=b'greeting').kvs[0].value == b'still here'
    assert entry.ID == call(member, 'Status').header.member_id == member_id
    wait('the automatic promotion', lambda: logged(cluster[1], 'members', 'voters 1 2 3 4'))


def test_restart_ignores_the_initial_cluster(cluster):
    member = start(cluster[3], '--initial-cluster=x=http://x:1', '--initial-cluster-state=existing', as_variables=True)
    wait('the new client URL', lambda: member_list(cluster[1])[member.peer_url].clientURLs == [member.client_url])
    wait('the write', lambda: call(member, 'Range', key=b'greeting', serializable=True).kvs[0].value == b'still here')


def test_learner_is_promoted(cluster):
    learner, member_id = add(cluster, is_learner=True)
    assert call_error(cluster[1], 'MemberAdd', peerURLs=[cluster.add().peer_url], isLearner=True) == (
        'FAILED_PRECONDITION', 'etcdserver: too many learner members in cluster')
    assert call_error(cluster[1], 'MemberPromote', ID=member_id) == (
        'FAILED_PRECONDITION', 'etcdserver: can only promote a learner member which is in sync with leader')
    start_added(learner).wait_log(READY)
    assert member_list(cluster[1])[learner.peer_url].isLearner
    for member in (cluster[1], cluster[2]):  # at least one is a follower
        wait('the promotion', lambda: not member_list(cluster[1])[learner.peer_url].isLearner
             or not call_error(member, 'MemberPromote', ID=member_id))


def test_member_that_lost_its_data_is_rejected_and_removed(cluster):
    lost = cluster[5]
    lost.wipe()
    assert start_added(lost).wait_exit() == 8 and logged(lost, 'error', 'has already been started')
    member_id = member_list(cluster[1])[lost.peer_url].ID
    for member in (cluster[1], cluster[2]):
        call_error(member, 'MemberRemove', ID=member_id)
    assert lost.peer_url not in member_list(cluster[2])
    _, unstarted_id = add(cluster)
    call(cluster[2], 'MemberRemove', ID=unstarted_id)
    assert len(member_list(cluster[2])) == 4


def test_member_that_was_not_added_is_rejected(cluster):
    member = start_added(cluster.add())
    assert member.wait_exit() == 8 and logged(member, 'error', 'member add')


def test_restore_by_etcdctl_is_imported(cluster):
    save_snapshot(cluster[1], cluster.directory / 'snapshot')
    first, second = pair = cluster.add(), cluster.add()
    for member in pair:
        member.restore('snapshot', peers=pair)
        start(member, peers=pair)
    for member in pair:
        member.wait_log(READY)
    assert call(second, 'Range', key=b'greeting').kvs == call(cluster[1], 'Range', key=b'greeting').kvs
    assert first.stop() == -signal.SIGTERM
    start_added(first)  # a restart ignores these flags, which name the other cluster
    wait('a write', lambda: not call_error(first, 'Put', key=b'a', value=b'b'))


def test_data_directory_of_etcd_is_rejected(cluster):
    """A database that etcd has run on may lack the writes in its WAL."""
    member = cluster.add()
    (member.data_dir / 'member/snap').mkdir(parents=True)
    save_snapshot(cluster[1], member.data_dir / 'member/snap/db')
    assert start(member, peers=[member]).wait_exit() == 3 and logged(member, 'error', 'snapshot restore')


def test_exit_codes_and_version_match_etcd(cluster):
    assert cluster[1].stop() == -signal.SIGTERM and logged(cluster[1], 'msg', 'closed etcd server')
    cluster[2].process.send_signal(signal.SIGINT)
    assert cluster[2].wait_exit() == -signal.SIGINT
    assert run(cluster.directory / 'etcd', '--proxy=on', code=2).stderr.count('\n') == 1
    assert run(cluster.directory / 'etcd', '--version').stdout.splitlines()[0] == 'etcd Version: 3.6.14'
