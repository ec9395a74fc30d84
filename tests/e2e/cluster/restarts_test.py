"""Reads, leases and health reports across bootstraps, restarts and elections."""

import json

import pytest

from harness import TIMING, b64, ok, wait

KEY = b64('k')


@pytest.fixture
def cluster(new_cluster):
    """Three stopped members. They and lockstepctl have their default timeouts."""
    cluster = new_cluster(3, flags=[])
    cluster.ctl_flags.clear()
    return cluster


def start(members, *flags):
    for member in members:
        member.start(*flags, wait=False)
    wait('liveness', lambda: all(member.request('GET', '/livez').status == 200 for member in members))


def serializable_read(member):
    return member.request('POST', '/v3/kv/range', json.dumps({'key': KEY, 'serializable': True}))


def test_crashed_member_refuses_local_reads_until_it_has_a_quorum(cluster):
    member = cluster[1]
    cluster.start(*TIMING).put('k', 'v')
    member.wait_value('k', 'v')
    cluster.kill()
    start([member], *TIMING)
    member.stop()  # after a crash, a clean stop does not establish the commit index
    start([member], *TIMING)
    for command in (['snapshot', 'save', '--allow-stale', 'backup.db'],
                    ['--timeout=2s', 'get', 'k', '--consistency=serializable']):
        result = member.ctl(*command, code=None)
        assert result.returncode != 0 and 'lockstepctl recover' in result.stderr
    assert not (cluster.directory / 'backup.db').exists()
    for response in (serializable_read(member), member.request('POST', '/v3/maintenance/hash', '{}'),
                     member.request('POST', '/v3/maintenance/hashkv', '{}')):
        assert response.status == 503 and 'lockstepctl recover' in response.body

    watch = member.send('watch', {'create_request': {'key': KEY}})
    start([cluster[2]], *TIMING)
    created = json.loads(watch.getresponse().readline())['result']
    watch.close()
    assert created['created'] and int(created['header']['revision']) > 1
    assert KEY in serializable_read(member).body
    member.ctl('snapshot', 'save', 'backup.db')


def test_cleanly_stopped_member_serves_local_reads_without_a_quorum(cluster):
    cluster.start().put('k', 'v')
    leader = cluster.leader()
    leader.wait_value('k', 'v')
    for follower in cluster.others(leader):
        follower.kill()
    assert not leader.ctl_json('put', 'k', 'uncommitted', timeout='500ms')['ok']
    leader.stop()
    start([leader], *TIMING)
    assert not (leader.data_dir / 'clean-stop').exists()
    assert leader.ctl('get', 'k', '--raw', '--consistency=serializable').stdout == 'v'
    leader.ctl('--timeout=4s', 'snapshot', 'save', '--allow-stale', 'backup.db')


def test_leases_are_granted_after_the_first_leader_crashes(cluster):
    majority = cluster.members[:2]
    start(majority, '--allow-empty-cluster=on')
    wait('a leader', lambda: cluster[1].request('GET', '/readyz').status == 200)
    cluster.kill()
    start(majority)
    cluster.leader()
    for member in majority:
        ok(member.try_call('lease/grant', {'TTL': 60}))


def test_election_keeps_the_remaining_ttl(cluster):
    def ttl():
        return int(cluster.running()[0].try_call('lease/timetolive', {'ID': 7}).get('TTL', 100))
    cluster.start(*TIMING)[1].retry('lease/grant', {'ID': 7, 'TTL': 100})
    wait('an older lease', lambda: ttl() <= 93)
    cluster.leader().stop()
    cluster.leader()
    assert 0 < ttl() <= 96
