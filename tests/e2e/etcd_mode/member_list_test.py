"""Once a member has served a request or reported health, the member list describes it. No assertion here is retried."""

import pytest

from harness import ETCD_MODE, NATIVE, ok
from harness.ports import free_ports
from url_requests import call_url, request_url


def assert_listed(member, at):
    """Asks another member, because a member knows its own URLs anyway."""
    members = ok(at.try_call('cluster/member/list', {'linearizable': True}))['members']
    entry = next(each for each in members if each['peerURLs'] == [member.peer_url])
    assert entry.get('clientURLs') == [member.client_url]
    assert member.mode == NATIVE or entry['name'] == member.name


def put(member):
    member.put('k')


def report_health(member):
    member.wait('health', lambda: member.request('GET', '/health').status == 200)


@pytest.mark.parametrize('mode', [ETCD_MODE, NATIVE])
@pytest.mark.parametrize('serve', [put, report_health])
def test_first_start_and_new_client_url(new_cluster, mode, serve):
    cluster = new_cluster(3, mode).start()
    for member in cluster:
        serve(member)
        assert_listed(member, at=cluster.others(member)[0])
    member.stop()
    member.name, (member.client_port,) = 'renamed', free_ports(1)
    serve(member.start())
    assert_listed(member, at=cluster[1])


def test_restored_cluster(new_cluster):
    source = new_cluster(1, ETCD_MODE)[1].start()
    source.put('k')
    snapshot = source.save_snapshot()
    first, second = cluster = new_cluster(2, ETCD_MODE)
    for member in cluster:
        member.restore(snapshot)
    put(cluster.start()[1])
    assert_listed(first, at=second)


def test_added_learner_is_listed_and_promoted_at_once(new_cluster):
    first, learner = new_cluster(2, ETCD_MODE)
    put(first.start(peers=[first]))
    added = first.call('cluster/member/add', {'peerURLs': [learner.peer_url], 'isLearner': True})['member']
    report_health(learner.start('--initial-cluster-state=existing'))
    assert_listed(learner, at=first)
    ok(first.try_call('cluster/member/promote', {'ID': added['ID']}))


def test_member_without_a_leader_serves_what_needs_none(new_cluster):
    member, _ = cluster = new_cluster(2, ETCD_MODE).start()
    put(member)
    for each in cluster:
        each.stop()
    member.client_port, = free_ports(1)
    member.start()
    assert [member.client_url] in [each['clientURLs'] for each in member.call('cluster/member/list')['members']]
    assert member.call('kv/range', {'key': 'aw==', 'serializable': True})['kvs']


def test_cluster_of_one_needs_no_tcp_port(new_cluster):
    member, other = new_cluster(2, ETCD_MODE)
    client, peer = 'unix://client:0', 'unix://peer:0'
    flags = [f'--listen-client-urls={client}', f'--advertise-client-urls={client}', f'--listen-peer-urls={peer}']
    assert 'only a cluster of one' in member.run(*flags, code=2).stderr
    for _ in range(2):
        member.kill()
        member.start(*flags, f'--initial-advertise-peer-urls={peer}', f'--initial-cluster=m1={peer}', wait=False)
        member.wait_log('ready to serve')
        assert [each['peerURLs'] for each in call_url(member, client, 'cluster/member/list', {})['members']] == [[peer]]
    for endpoint in (client, 'unix:client:0', f'unix://{member.directory}/client:0'):
        member.ctl('--endpoints', endpoint, 'put', 'k', 'v')
    assert 'checked 1 of 1' in member.ctl('--endpoints', client, 'doctor').stdout
    status, body = request_url(member, client, '/v3/cluster/member/add', {'peerURLs': [other.peer_url]})
    assert status == 400 and 'only over TCP' in str(body)
