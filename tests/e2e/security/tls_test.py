"""Members use TLS with their clients and with each other."""

import ssl

import pytest

from harness import AUTHORITY, TLS_TIMING, run, wait
from harness.membership import wait_all_converged
from harness.workload import Workload

USAGE, NOT_DONE = 2, 4


def credentials(name):
    return [f'--cert={name}.pem', f'--key={name}.key']


def make_certificates(cluster, prefix=''):
    cluster.certificates.make(f'{prefix}ca', extensions=AUTHORITY)
    for name in 'node', 'client':
        cluster.certificates.make(prefix + name, f'{prefix}ca')


def rejected(member, *arguments):
    """Runs lockstepctl without the cluster's credentials, and returns its error."""
    return run(member.programs / 'lockstepctl', '--endpoints', member.client, '--timeout=2s', *arguments,
               code=NOT_DONE, cwd=member.directory).stderr


@pytest.fixture
def cluster(new_cluster):
    files = ['cert-file=node.pem', 'key-file=node.key', 'trusted-ca-file=ca.pem']
    cluster = new_cluster(3, flags=[*TLS_TIMING, *(prefix + file for prefix in ('--', '--peer-') for file in files)])
    make_certificates(cluster)
    cluster.ctl_flags += ['--cacert=ca.pem', *credentials('client')]
    return cluster.start()


def test_only_valid_client_certificates_are_accepted(cluster):
    leader = cluster.leader()
    leader.ctl('put', 'a', '1')
    assert leader.ctl('get', 'a').stdout == '1\n'
    wait_all_converged(cluster)
    make_certificates(cluster, 'other-')
    cluster.certificates.make('expired', 'ca', expired=True)
    put = ['put', 'a', '2']
    assert 'certificate required' in rejected(leader, *put, '--cacert=ca.pem')
    rejected(leader, *put, '--cacert=ca.pem', *credentials('other-client'))
    rejected(leader, *put, '--cacert=ca.pem', *credentials('expired'))
    assert 'certificate verify failed' in rejected(leader, *put, '--cacert=other-ca.pem', *credentials('client'))
    rejected(leader, *put)  # plaintext
    assert leader.ctl('get', 'a').stdout == '1\n'
    assert 'event=tls-refused' in leader.log()


def test_auto_tls_uses_self_signed_certificates(new_cluster):
    cluster = new_cluster(3, flags=TLS_TIMING).start('--auto-tls', 'on', '--peer-auto-tls', 'on')
    cluster.ctl_flags += ['--insecure-skip-tls-verify']
    leader = cluster.leader()
    leader.ctl('put', 'a', '1')
    wait_all_converged(cluster)
    rejected(leader, '--tls', 'get', 'a')  # the system's CAs
    rejected(leader, 'get', 'a')  # plaintext


def test_bench_supports_tls(cluster, programs):
    bench = [programs / 'lockstep-bench', 'run', '--endpoints', cluster.leader().client, '--duration=100ms',
             '--warmup=0s', '--cacert=ca.pem']
    assert 'certificate' in run(*bench, '--timeout=2s', code=1, cwd=cluster.directory).stderr
    run(*bench, '--timeout=20s', *credentials('client'), cwd=cluster.directory)


def test_http_endpoints_and_status(cluster):
    leader = cluster.leader()
    client, anonymous = cluster.certificates.context('client'), cluster.certificates.context()
    client.load_verify_locations(cluster.directory / 'ca.pem')
    client.verify_mode = ssl.CERT_REQUIRED
    assert leader.request('GET', '/readyz', tls=client).body == 'ok\n'
    assert 'lockstep_requests_total' in leader.request('GET', '/metrics', tls=client).body
    assert leader.request('GET', '/readyz', tls=anonymous).status == 0
    status = leader.status()
    assert status['client_tls'] is True and status['peer_tls'] is True


def test_renewed_certificates_are_reloaded(cluster, build_dir):
    leader = cluster.leader()
    follower = cluster.others(leader)[0]
    client = Workload(build_dir, cluster, [cluster.directory / name for name in ('ca.pem', 'client.pem', 'client.key')])
    assert client.put('a', b'1') == 'ok'
    make_certificates(cluster, 'next-')
    for name in 'client.key', 'client.pem', 'node.key', 'node.pem', 'ca.pem':
        (cluster.directory / f'next-{name}').replace(cluster.directory / name)
    leader.wait_value('a', '1')
    assert client.put('a', b'2') == 'ok', 'existing connections stay open'
    # The peers and the running client reconnect with the new certificates.
    follower.restart()
    wait_all_converged(cluster)
    wait('a new connection of the client', lambda: client.applied_index(follower))
    assert 'event=certificate-renewed' in leader.log()


@pytest.mark.parametrize('flags, error', [
    ('--cert-file node.pem', 'cert-file and key-file must be set together'),
    ('--trusted-ca-file node.pem', 'require cert-file'),
    ('--peer-cert-file node.pem --peer-key-file node.key', 'must be set together'),
    ('--tls-min-version TLS1.3 --tls-max-version TLS1.2', 'higher than'),
    ('--cert-file node.pem --key-file client.key', 'client.key'),
    ('--cert-file none.pem --key-file node.key', 'none.pem'),
    ('--cert-file node.pem --key-file node.key --cipher-suites ROT13', "'ROT13'"),
])
def test_invalid_flags_fail_the_start(member, flags, error):
    make_certificates(member.cluster)
    assert error in member.run(*flags.split(), code=USAGE).stderr
