"""Operators add, replace, move and remove members. No acknowledged write is lost, and no member is added twice."""

import pytest

from harness import free_ports, run, wait
from harness.membership import NameServer, kill_on_event, wait_ready, wait_voters
from harness.workload import KeyWriter

USAGE, NOT_DONE = 2, 4  # lockstepctl
REMOVED, JOIN_REFUSED = 7, 8  # lockstepd


@pytest.fixture
def cluster(new_cluster):
    # The log is short, so that new members receive a snapshot.
    return new_cluster(5, flags=['--checkpoint-entries=50', '--entries-retained=10'])


def join(member, through, *flags):
    return member.start('--join', through.client, *flags, peers=[], wait=False)


def grow(first, *others):
    """Starts a cluster of one, and adds the others one by one. Returns the node ID of each."""
    ids = wait_voters(first.start(peers=[first]))
    for member in others:
        ids = wait_voters(*ids, join(member, first))
    return ids


def test_cluster_grows_and_shrinks_under_load(cluster, build_dir):
    a, b, c, d, _ = cluster
    grow(a)
    with KeyWriter(build_dir, cluster) as writer:
        writer.wait_writes(100)
        # Kill b after it has chosen its incarnation, and again once it has a node ID, perhaps from its first attempt.
        kill_on_event(join(b, a), 'joining')
        kill_on_event(join(b, a), 'joined', 'ready')
        assert wait_voters(a, join(b, a))[b] == 2

        wait_voters(a, b, join(c, b))
        b.kill()
        wait_ready(join(b, c))
        assert 'event=join-ignored' in b.log()

        ids = wait_voters(a, c, join(d, c, '--join-replaces=2'))
        assert b.wait_exit() == REMOVED and 'event=expelled' in b.log()

        assert cluster.ctl('leader', 'transfer', ids[d]).stdout == f'leadership went to node {ids[d]}\n'
        wait('the new leader', lambda: a.ctl_json('member', 'list').get('leader_id') == ids[d])
        cluster.ctl('member', 'remove', ids[d])
        assert d.wait_exit() == REMOVED
        cluster.ctl('member', 'remove', ids[a], '--json')
        assert a.wait_exit() == REMOVED
        wait_voters(c)
        cluster.ctl('member', 'remove', ids[c], code=NOT_DONE)  # the last member
        writer.wait_writes(10)
    writer.verify()


def test_member_catches_up_after_all_others_were_replaced(cluster):
    """It knows the address of no current member, and must respond to an unknown leader."""
    a, b, away, d, e = cluster
    ids = grow(a, b, away)
    away.kill()
    wait_voters(b, join(d, a, '--join-replaces', ids[a]), stopped=[away])
    assert a.wait_exit() == REMOVED
    wait_voters(d, join(e, d, '--join-replaces', ids[b]), stopped=[away])
    assert b.wait_exit() == REMOVED
    cluster.ctl('put', 'a', '1')
    join(away, a).wait('the write', lambda: (status := away.status()).get('keys') == 1 and status['leader_id'])
    cluster.wait_converged()
    assert cluster.running() == [away, d, e]


def test_moved_member_is_found_at_its_updated_address(cluster):
    a, moved, c, *_ = cluster
    ids = grow(a, moved, c)
    moved.kill()
    moved.client_port, moved.peer_port = free_ports(2)
    cluster.ctl('member', 'update', ids[moved], '--peer-address', moved.peer, '--client-address', moved.client)
    cluster.ctl('put', 'a', '1')
    assert wait_voters(a, join(moved, a), c) == ids
    c.kill()  # now the quorum needs the moved member
    cluster.ctl('put', 'b', '2')
    wait('the transfer', lambda: cluster.ctl('leader', 'transfer', ids[moved], code=None).returncode == 0)
    a.restart()
    cluster.ctl('put', 'c', '3')
    assert cluster.ctl('get', 'a', 'b', 'c').stdout == 'a 1\nb 2\nc 3\n'


def test_members_are_discovered_by_dns(cluster, programs):
    leader, follower, *_ = cluster
    dns = NameServer(cluster)
    follower.start(*dns.flags, peers=[], wait=False).wait_log('event=join-waits')
    grow(leader)
    dns.serve('client', leader.client_port)
    wait_voters(leader, follower)

    ctl = [programs / 'lockstepctl', *dns.flags]
    dns.serve('client', follower.client_port)
    run(*ctl, 'put', 'a', '1')
    dns.serve('client', leader.client_port, follower.client_port)
    assert run(*ctl, 'status').stdout.count('\n') == 3
    dns.serve('client')
    assert '_lockstep-client._tcp.example.test' in run(*ctl, 'get', 'a', code=NOT_DONE).stderr
    assert 'mutually exclusive' in run(*ctl, 'get', 'a', '--endpoints', leader.client, code=USAGE).stderr


def test_join_with_another_cluster_name_is_refused(cluster):
    a, b, *_ = cluster
    grow(a)
    assert join(b, a, '--cluster-name=other').wait_exit() == JOIN_REFUSED
    assert "named 'lockstep'" in b.log()
    wait_voters(a)
