"""Discovery by DNS, and members that are known both by a name (localhost) and by its address (127.0.0.1)."""

import pytest

from harness import ETCD_MODE, can_mount, run
from harness.membership import NameServer, member_list

EXIT_FAILURE, EXIT_USAGE = 1, 2
needs_namespaces = pytest.mark.skipif(not can_mount(), reason='needs namespaces')


def named(member):
    return f'localhost:{member.peer_port}'


def wait_listed(member, addresses):
    expected = sorted((address, 'voter') for address in addresses)
    member.wait(f'the members {expected}',
                lambda: sorted((each['peer_address'], each['standing']) for each in member_list(member)) == expected)


def auto_join(member, *flags):
    discover = [f'--discover={named(each)}' for each in member.cluster]
    return member.start('--bootstrap-expect=3', '--auto-join=on', *discover, *flags, peers=[], wait=False)


@pytest.mark.parametrize('advertises', [False, True])
def test_lost_member_is_replaced_from_its_address(new_cluster, advertises):
    cluster = new_cluster(3)
    a, b, c = [auto_join(member) for member in cluster]
    cluster.put('k', 'kept')
    cluster.wait_voters()
    c.wipe()
    auto_join(c, *([f'--advertise-peer={c.peer}'] if advertises else [])).wait_value('k', 'kept')
    wait_listed(a, [named(a), named(b), c.peer if advertises else named(c)])


def test_restart_at_the_address_of_the_listed_name_is_no_move(member):
    member.start('--bootstrap-expect=1', f'--discover={named(member)}', '--auto-move=off', peers=[])
    member.cluster.put('k', 'kept')
    member.restart().wait_value('k', 'kept')


def test_joined_member_is_listed_by_its_record(new_cluster):
    a, b = cluster = new_cluster(2)
    dns = NameServer(cluster)
    dns.serve_records({'_lockstep-client': [a.client_port], '_lockstep-peer': [b.peer_port]})
    a.start(peers=[a])
    b.start(*dns.flags, peers=[])
    wait_listed(a, [a.peer, named(b)])


def test_added_member_is_one_member_by_name_and_address(new_cluster):
    a, b = new_cluster(2, ETCD_MODE)
    a.start(peers=[a]).retry('cluster/member/add', {'peerURLs': [f'http://{named(b)}']})
    for url in (b.peer_url, f'http://[::ffff:127.0.0.1]:{b.peer_port}'):
        assert 'already exists' in a.try_call('cluster/member/add', {'peerURLs': [url]}).get('message', '')
    b.start('--initial-cluster-state=existing').put('k')


def test_initial_list_with_a_name_and_its_address_is_refused(etcd_member):
    etcd_member.start(f'--initial-cluster=m1={etcd_member.peer_url},m2=http://{named(etcd_member)}', wait=False)
    assert etcd_member.wait_exit() == EXIT_USAGE and 'this node twice' in etcd_member.log()


def test_search_domains(member):
    dns = NameServer(member.cluster)
    dns.serve_records({'_lockstep-client': [member.client_port], '_lockstep-peer': [member.peer_port]})
    _, server = dns.flags
    search = {'LOCALDOMAIN': 'other.test test'}
    member.start('--bootstrap-expect=1', '--discovery-srv=example', server, peers=[], env=search)
    put = [member.programs / 'lockstepctl', '--timeout=20s', server, 'put', 'k', 'v']
    run(*put, '--discovery-srv=example', env=search)
    assert 'not found' in run(*put, '--discovery-srv=example.', env=search, code=None).stderr
    run(*put, '--discovery-srv=example.test', env={'LOCALDOMAIN': 'refused.invalid', 'RES_OPTIONS': 'ndots:5'})


def start_by_srv(member, dns, *flags):
    return member.start('--discovery-srv=example', f'--initial-advertise-peer-urls={member.peer_url}', *flags,
                        peers=[], wrapper=dns.wrapper, wait=False)


@needs_namespaces
@pytest.mark.parametrize('service, scheme, flags', [
    ('_etcd-server', 'http', []),
    ('_etcd-server-ssl-blue', 'https', ['--peer-auto-tls', '--discovery-srv-name=blue'])], ids=['plain', 'tls'])
def test_etcd_members_bootstrap_join_and_restart(new_cluster, service, scheme, flags):
    *first, added = cluster = new_cluster(4, ETCD_MODE, flags=flags, peer_scheme=scheme)
    dns = NameServer(cluster, as_system=True)
    dns.serve_records({service: [member.peer_port for member in first]})
    for member in [start_by_srv(member, dns) for member in first]:
        member.wait_log('member-confirmed')
    listed = first[0].retry('cluster/member/list', {'linearizable': True})['members']
    assert {each['name']: each['peerURLs'] for each in listed} == {
        member.name: [f'{scheme}://{named(member)}'] for member in first}
    first[0].put('k')

    first[0].retry('cluster/member/add', {'peerURLs': [added.peer_url]})
    dns.serve_records({service: [member.peer_port for member in cluster]})
    assert start_by_srv(added, dns, '--initial-cluster-state=existing').contents() == {'k': 'v'}
    dns.stop()
    assert first[0].restart().contents() == {'k': 'v'}


@needs_namespaces
def test_etcd_member_does_not_bootstrap_from_wrong_records(etcd_member):
    own, other = etcd_member.peer_port, etcd_member.spare_port
    dns = NameServer(etcd_member.cluster, as_system=True)
    for records, error in (({'_etcd-server-ssl': [own]}, 'SRV _etcd-server._tcp.example'),
                           ({'_etcd-server': [other]}, 'exactly one SRV record'),
                           ({'_etcd-server': [own], '_etcd-server-ssl': [other]}, 'use one scheme')):
        dns.serve_records(records)
        assert start_by_srv(etcd_member, dns).wait_exit() == EXIT_FAILURE and error in etcd_member.log()
        assert not (etcd_member.data_dir / 'log.db').exists()
