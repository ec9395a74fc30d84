"""All tools agree on which members are healthy, and name the causes that the members know."""

import os
import tarfile

import pytest

from harness import AUTHORITY, ETCD_MODE, LEAF, TLS_TIMING, Proxy, wait
from monitored_cluster import tls_flags


def findings(member):
    report = member.ctl_json('doctor', timeout='8s')
    return {(each['name'], each['node_id']): f"{each['message']} {each['next_step']}" for each in report['findings']}


def verdicts(member):
    return {member.status().get('healthy'), member.metrics().get('lockstep_healthy') == 1,
            *(member.request('GET', path).status == 200 for path in ('/readyz', '/health'))}


def tolerances(leader):
    return {leader.metrics().get('lockstep_fault_tolerance'), leader.ctl_json('status').get('fault_tolerance')}


def start_behind_proxies(cluster):
    proxies = {member: cluster.cleanup.enter_context(Proxy(member.peer)) for member in cluster}
    cluster.flags += [f'--peer={member.id}={proxies[member].address},{member.client}' for member in cluster]
    for member in cluster:
        member.start('--listen-peer', member.peer, *TLS_TIMING)
    cluster.put('k')
    cluster.wait_converged()
    return proxies


def test_follower_that_gets_only_heartbeats_is_not_healthy(new_cluster):
    cluster = new_cluster(3)
    proxies = start_behind_proxies(cluster)
    leader = cluster.leader()
    follower = cluster.others(leader)[0]
    proxies[follower].stall_large_writes(True)
    leader.ctl('put', 'k', os.urandom(10_000).hex())
    wait('an unhealthy follower', lambda: verdicts(follower) == {False})
    wait('no fault tolerance', lambda: tolerances(leader) == {0} and verdicts(leader) == {True})
    wait('the findings', lambda: {('member-lagging', follower.id), ('no-fault-tolerance', 0)} <= set(findings(leader)))
    wait('the cause', lambda: 'lagging, cluster degraded' in follower.ctl('status').stdout)

    successor, = (member for member in cluster.others(leader) if member is not follower)
    leader.ctl_json('leader', 'transfer', str(successor.id))
    assert cluster.leader().metrics().get('lockstep_fault_tolerance') != 1

    follower.restart()
    wait('its leader', lambda: follower.status().get('lagging'))
    assert verdicts(follower) == {False} and 'event=serving' not in follower.log()
    proxies[follower].stall_large_writes(False)
    wait('a healthy cluster', lambda: verdicts(follower) == {True} and tolerances(cluster.leader()) == {1})


def test_leader_that_cannot_commit_is_not_healthy(new_cluster):
    cluster = new_cluster(3)
    for proxy in start_behind_proxies(cluster).values():
        proxy.stall_large_writes(True)
    leader = cluster.leader()
    assert not leader.ctl_json('put', 'k', os.urandom(10_000).hex())['ok']
    wait('an unhealthy leader', lambda: verdicts(leader) == {False} and tolerances(leader) == {-1})
    wait('the finding', lambda: 'Stop the leader' in findings(leader).get(('quorum-lost', 0), ''))


def test_certificate_of_another_ca_is_named(new_cluster):
    cluster = new_cluster(3)
    files = cluster.certificates
    for ca in ('ca', 'other-ca'):
        files.make(ca, extensions=AUTHORITY)
    files.make('wrong', 'other-ca')
    cluster.ctl_flags += ['--cacert=ca.pem', '--cert=m1.pem', '--key=m1.key']
    for member in cluster:
        files.make(member.name, 'ca')
        member.start(*tls_flags('', member.name), *tls_flags('peer-', member.name), *TLS_TIMING)
    cluster.put('k')
    for suffix in ('key', 'pem'):
        os.replace(files.path(f'wrong.{suffix}'), files.path(f'm3.{suffix}'))
    cluster[3].wait_log('event=certificate-invalid setting=peer-cert-file')
    assert 'certificate-renewed' not in cluster[3].log()
    wait('the cause', lambda: 'handshake failed' in findings(cluster[1]).get(('client-port-unreachable', 3), ''))

    cluster[3].restart()
    cause = 'unable to get local issuer certificate'
    finding = wait('the cause', lambda: cause in (
        text := findings(cluster[1]).get(('member-unreachable', 3), '')) and text)
    assert '--check-config' in finding and '--join' not in finding
    cluster[1].wait_log('event=tls-refused')
    cluster[1].ctl('bundle', 'bundle.tar.gz')
    with tarfile.open(cluster.directory / 'bundle.tar.gz') as archive:
        bundle = {each.name: file.read().decode() for each in archive if (file := archive.extractfile(each))}
    assert cause in bundle['lockstep-bundle/doctor.txt']
    assert any('tls-refused' in line and '(redacted)' in line and cause in line
               for line in bundle['lockstep-bundle/node-1/warnings.txt'].splitlines())


def test_unusable_file_is_reported_until_it_is_corrected(new_cluster):
    cluster = new_cluster(1)
    files = cluster.certificates
    files.make('ca', extensions=AUTHORITY)
    files.make('node', 'ca')
    member = cluster[1].start(*tls_flags('peer-'))
    key = files.read('node.key')
    files.write('node.key', files.read('ca.key'))
    wait('the finding', lambda: 'does not match' in findings(member).get(('certificate-invalid', 1), ''))
    files.write('node.key', key)
    wait('no finding', lambda: ('certificate-invalid', 1) not in findings(member))


def test_client_certificate_is_no_server_certificate(new_cluster):
    cluster = new_cluster(1)
    cluster.certificates.make('ca', extensions=AUTHORITY)
    cluster.certificates.make('node', 'ca', extensions=[*LEAF, 'extendedKeyUsage=clientAuth'])
    assert 'lacks serverAuth' in cluster[1].run(*tls_flags(''), '--check-config').stderr


# Validities, in days from now.
FRESH, OVERDUE, EXPIRED = (-1, 900), (-900, 10), (-900, -1)
SHORT, SHORT_OVERDUE = (-0.8, 0.2), (-0.95, 0.05)


@pytest.mark.parametrize('changes, warning', [
    ({'node': SHORT, 'intermediate': SHORT, 'ca': SHORT}, None),
    ({'node': SHORT_OVERDUE}, 'peer-cert-file: a certificate is overdue'),
    ({'node': SHORT, 'intermediate': OVERDUE}, 'peer-cert-file: a certificate is overdue'),
    ({'intermediate': EXPIRED}, 'peer-cert-file: a certificate has expired'),
    ({'ca': SHORT_OVERDUE}, 'peer-trusted-ca-file: a certificate is overdue'),
    ({'ca': EXPIRED}, 'peer-trusted-ca-file: a certificate has expired'),
    ({'other-ca': OVERDUE}, 'peer-trusted-ca-file: a certificate is overdue'),
    ({'other-ca': SHORT_OVERDUE}, None),
    ({'other-ca': EXPIRED}, None),
    ({'node': (1, 900)}, 'not yet valid'),
    ({'trusted': ['other-ca']}, 'unable to get local issuer'),
    ({'revoked': ['intermediate']}, 'revoked'),
    ({'extensions': [*LEAF, 'extendedKeyUsage=serverAuth']}, 'purpose'),
    ({'extensions': ['subjectAltName=IP:127.0.0.2']}, 'lacks 127.0.0.1'),
    ({'allowed': 'another'}, 'no allowed name'),
])
def test_check_config_predicts_failing_handshakes(new_cluster, changes, warning):
    cluster = new_cluster(1, mode=ETCD_MODE, peer_scheme='https')
    files = cluster.certificates
    for name, issuer in (('ca', None), ('other-ca', None), ('intermediate', 'ca')):
        files.make_dated(name, issuer, *changes.get(name, FRESH), AUTHORITY)
    files.make_dated('node', 'intermediate', *changes.get('node', FRESH), changes.get('extensions', LEAF))
    files.join('node', 'node', 'intermediate')
    files.join('trusted', *changes.get('trusted', ['other-ca', 'ca']))
    files.revoke('crl', 'ca', *changes.get('revoked', []))
    lines = cluster[1].run(*tls_flags('peer-', ca='trusted'), '--peer-crl-file=crl', '--check-config',
                           f'--peer-cert-allowed-cn={changes.get("allowed", "node")}').stderr.splitlines()
    assert len(lines) == bool(warning) and all(warning in line for line in lines), lines
