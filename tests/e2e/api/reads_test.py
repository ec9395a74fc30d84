"""Every member serves reads at every consistency level. Without a leader it serves only serializable reads."""

import pytest

from harness.membership import wait_all_converged

NOT_DONE = 4


@pytest.fixture
def cluster(new_cluster):
    return new_cluster(3, flags=['--election-timeout-ms=1000', '--lease-reads=on']).start()


def read(member, consistency, *flags):
    return member.ctl('get', '--raw', 'k', '--consistency', consistency, *flags).stdout


def test_every_member_serves_every_consistency_level(cluster):
    leader = cluster.leader()
    follower = cluster.others(leader)[0]
    for value in map(str, range(20)):
        cluster.ctl('put', 'k', value)
        assert read(follower, 'linearizable') == read(leader, 'lease') == read(follower, 'lease') == value
    assert read(follower, 'bounded', '--max-age=60s') == read(follower, 'serializable') == '19'
    for member, path in (follower, 'forwarded'), (follower, 'local'), (leader, 'lease'):
        assert member.metrics()[f'lockstep_reads_total{{path="{path}"}}'] >= 1


def test_member_without_a_leader_serves_serializable_reads(cluster):
    cluster.ctl('put', 'k', 'v')
    wait_all_converged(cluster)
    leader = cluster.leader()
    follower, other = cluster.others(leader)
    other.pause()
    leader.kill()
    follower.ctl('--timeout=3s', 'get', 'k', code=NOT_DONE)  # the outcome of a read is never unknown
    assert read(follower, 'serializable', '--timeout=3s') == 'v'
    other.resume()
    cluster.leader()
    assert read(follower, 'linearizable') == 'v'
