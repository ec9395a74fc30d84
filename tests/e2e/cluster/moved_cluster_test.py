"""All members get new addresses at the same time. They find each other by their flags, and update the member list.

Here a Member stands for a host with its addresses. Node N takes the data directory nodeN from host to host.
"""

import resource
import socket
import time

import pytest

from harness.membership import NameServer, voter_ids, wait_voters

NOT_FOUND = 1


@pytest.fixture
def cluster(new_cluster):
    return new_cluster(6)


@pytest.fixture
def old(cluster):
    return cluster.members[:3]


@pytest.fixture
def new(cluster):
    return cluster.members[3:]


def start(node, host, *flags):
    return host.start(f'--data-dir={host.directory}/node{node}', *flags, peers=[], wait=False)


def start_listed(node, hosts, prefix='node'):
    """Starts a node with --peer flags that place node N on hosts[N - 1]."""
    peers = (f'--peer={number}={host.peer},{host.client}' for number, host in enumerate(hosts, 1))
    host = hosts[node - 1]
    return host.start(f'--data-dir={host.directory}/{prefix}{node}', f'--node-id={node}', *peers, wait=False)


def start_all(hosts, **options):
    return [start_listed(node, hosts, **options) for node in range(1, len(hosts) + 1)]


def ctl(hosts, *arguments, **options):
    return hosts[0].ctl('--endpoints', ','.join(host.client for host in hosts), *arguments, **options)


def stop(hosts):
    for host in hosts:
        host.process.terminate()
    for host in hosts:
        host.wait_exit()


def write_and_stop(hosts):
    ctl(hosts, 'put', 'before', '1')
    stop(hosts)


def assert_works_at(hosts):
    ctl(hosts, 'put', 'after', '1')
    assert ctl(hosts, 'get', 'before').stdout == '1\n'
    wait_voters(*hosts)


def test_peer_flags_with_new_addresses(old, new):
    write_and_stop(start_all(old))
    assert_works_at(start_all(new))
    assert 'event=setting-without-effect setting=peer' in new[0].log()
    new[0].wait_log('event=address-updated')
    # One node's wrong address for another node changes nothing.
    stop(new)
    assert_works_at([start_listed(1, [new[0], old[0], new[2]]), start_listed(2, new), start_listed(3, new)])
    assert 'event=setting-without-effect' not in new[1].log()
    assert not any('event=address-updated' in host.log() for host in new)


def test_chain_of_known_addresses_is_enough(old, new):
    """Only node 2 has the new address of node 1, and only node 3 that of node 2."""
    write_and_stop(start_all(old))
    start_listed(1, [new[0], old[1], old[2]])
    start_listed(2, [new[0], new[1], old[2]])
    start_listed(3, [old[0], new[1], new[2]])
    assert_works_at(new)


def test_members_swap_addresses(old):
    write_and_stop(start_all(old))
    assert_works_at(start_all([old[1], old[2], old[0]]))


def test_other_cluster_at_the_old_addresses_stays_separate(old, new):
    """The other cluster has the same name and node IDs."""
    write_and_stop(start_all(old))
    ctl(start_all(old, prefix='other'), 'put', 'other', '1')
    assert_works_at(start_all(new))
    ctl(old, 'get', 'after', code=NOT_FOUND)
    assert voter_ids(*old)


def test_failed_probe_of_the_new_client_address_is_repeated(old, new):
    def start_alone(host):
        return start(1, host, '--bootstrap-expect=1', f'--discover={host.peer}')
    write_and_stop([start_alone(old[0])])
    host, port = old[0].client.split(':')
    with socket.create_server((host, int(port))) as silent:
        silent.settimeout(30)
        moved = start_alone(new[0])
        # While the node waits for a response from its old address, it runs out of file descriptors.
        with silent.accept()[0]:
            limits = resource.prlimit(moved.process.pid, resource.RLIMIT_NOFILE)
            resource.prlimit(moved.process.pid, resource.RLIMIT_NOFILE, (1, limits[1]))
            time.sleep(2.5)
            resource.prlimit(moved.process.pid, resource.RLIMIT_NOFILE, limits)
    moved.wait_log('event=address-updated')


def test_bootstrapped_members_use_discovery(old, new):
    def discover(hosts):
        flags = [f'--discover={host.peer}' for host in hosts]
        return [start(node, host, '--bootstrap-expect=3', *flags) for node, host in enumerate(hosts, 1)]
    write_and_stop(discover(old))
    assert_works_at(discover(new))


@pytest.mark.parametrize('method', ['join', 'dns'])
def test_joined_members_find_the_first_member(cluster, old, new, method):
    dns = NameServer(cluster)

    def point_to(host):
        if method == 'join':
            return ['--join', host.client]
        dns.serve('client', host.client_port)
        return dns.flags

    ctl(start_all(old[:1]), 'put', 'before', '1')
    flags = point_to(old[0])
    for node in 2, 3:
        start(node, old[node - 1], *flags)
        wait_voters(*old[:node])
    stop(old)
    # Node 1 lists only itself, and learns the other addresses when those nodes contact it.
    flags = point_to(new[0])
    assert_works_at([start_listed(1, new[:1]), start(2, new[1], *flags), start(3, new[2], *flags)])


def test_peer_flag_does_not_add_a_member(old):
    write_and_stop(start_all(old[:2]))
    first, second, extra = start_all(old)
    extra.wait_log('event=no-member')
    status = extra.ctl('status', code=None).stdout
    assert 'is not a member' in status and f'lockstepd --join {first.client}' in status
    ctl([first, second], 'put', 'after', '1')
    assert first.status()['other_cluster'] is False


def test_isolated_member_reports_the_missing_peers(old):
    member = start_listed(1, old)
    member.wait_log('event=no-majority')
    for node in 2, 3:
        assert f'event=peer-unreachable peer={node} tried={old[node - 1].peer}' in member.log()
    assert f'missing: node 2 at {old[1].peer}' in member.log()
    status = member.ctl('status', code=None).stdout
    assert '1 of 3 voters are connected, and a quorum needs 2' in status and 'refused' in status
