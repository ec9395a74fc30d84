"""A copy admits no client that its original refuses, and a switchover leaves no client of the original behind."""

import json

import grpc  # type: ignore[import]
import pytest

from harness import AUTHORITY, ETCD_MODE, REAL_ETCD, TIMING, b64, rpc, wait
from harness.auth import FAST_BCRYPT, enable_auth, log_in, password, user_flag
from harness.standby import (change_ports, follow, grant, is_fenced, leases, standby_status, switch_over, urls,
                             wait_identical, wait_status)

ETCD_TIMING = ['--heartbeat-interval=30', '--election-timeout=300']
ALLOW = '--standby-allow-unprotected=on'
WITHHELD = 'this member serves no keys'
SECRET = {'key': b64('secret'), 'serializable': True}
NAMES = ['subjectAltName=IP:127.0.0.1,DNS:store.test']


class Pki:
    """The CA `ca` has issued `server`, `client` and `nameless`. `other` has the same name, and has issued `foreign`."""

    def __init__(self, files):
        self.files = files
        files.make('ca', extensions=AUTHORITY)
        files.make('other', extensions=AUTHORITY, subject='ca')
        files.make('server', 'ca', NAMES)
        files.make('foreign', 'other', NAMES)
        files.make('nameless', 'ca')
        files.make('client', 'ca')

    def pem(self, name):
        return self.files.path(f'{name}.pem')

    def key(self, name):
        return self.files.path(f'{name}.key')

    def serving(self, name='server', clients='ca'):
        flags = [f'--cert-file={self.pem(name)}', f'--key-file={self.key(name)}']
        return flags + ([f'--trusted-ca-file={self.pem(clients)}'] if clients else [])

    def following(self):
        return [f'--standby-trusted-ca-file={self.pem("ca")}', f'--standby-cert-file={self.pem("client")}',
                f'--standby-key-file={self.key("client")}']

    def peering(self):
        return [flag.replace('--', '--peer-', 1) for flag in self.serving()]

    def importing(self, source):
        return ['import', '--once', '--overwrite', f'--from={source.client_url}', f'--from-cacert={self.pem("ca")}',
                f'--from-cert={self.pem("client")}', f'--from-key={self.key("client")}']

    def connect(self, cluster, servers='ca'):
        """Makes the test a client with a certificate."""
        cluster.client_scheme = 'https'
        cluster.ctl_flags[1:] = [f'--cacert={self.pem(servers)}', f'--cert={self.pem("client")}',
                                 f'--key={self.key("client")}']
        for member in cluster:
            member.tls = self.files.context('client')
        return cluster


@pytest.fixture(scope='module')
def pki(new_module_cluster):
    return Pki(new_module_cluster().certificates)


def start_etcd(new_cluster, *flags):
    return new_cluster(1, REAL_ETCD, flags=ETCD_TIMING).start(*flags).leader()


@pytest.fixture
def etcd(new_cluster, pki):
    """Requires client certificates, and has no users, like that of kubeadm."""
    cluster = pki.connect(new_cluster(1, REAL_ETCD, flags=ETCD_TIMING))
    member = cluster.start(*pki.serving(), '--client-cert-auth=true').leader()
    member.put('secret')
    return member


def restart(member, *flags):
    member.kill()
    return member.start(*flags)


def restart_open(member, *flags):
    member.tls = None
    return restart(member, *flags)


def assert_withholds(member):
    member.wait('the refusal', lambda: WITHHELD in member.try_call('kv/range', SECRET).get('message', ''))
    for path, request in (('watch', {'create_request': {'key': b64('secret'), 'start_revision': 1}}),
                          ('maintenance/snapshot', {}), ('inspect/usage', {})):
        assert WITHHELD in member.request('POST', f'/v3/{path}', json.dumps(request)).body
    assert member.request('GET', '/health').status == 503


def test_follow_needs_the_protection_of_the_source_on_every_member(etcd, pki, new_cluster):
    cluster = new_cluster(3, flags=TIMING + pki.following()).start()
    cluster.leader()
    assert 'requires TLS and client certificates' in follow(cluster, etcd.client_url, code=4).stderr

    cluster.kill()
    pki.connect(cluster)
    weak = cluster[3].start(*pki.serving(clients=None))
    cluster.start(*pki.serving())
    cluster.wait_converged()
    refusal = follow(cluster, etcd.client_url, code=4).stderr
    assert 'requires client certificates, but the client port of node 3' in refusal

    restart(weak, *pki.serving())
    follow(cluster, etcd.client_url)
    wait_identical(etcd, weak)
    assert 0 < weak.metrics()['lockstep_certificate_expiry_seconds{setting="standby-cert-file"}'] <= 2 * 86400

    # The requirement outlasts the link.
    switch_over(cluster)
    assert_withholds(restart_open(weak))
    weak.wait_log('data-unprotected')
    assert restart_open(weak, ALLOW).retry('kv/range', SECRET)['kvs']


def test_copy_needs_the_tls_between_the_members_of_its_source(pki, new_cluster):
    source = pki.connect(new_cluster()).start(*pki.serving(), *pki.peering()).leader()
    source.put('secret')
    cluster = pki.connect(new_cluster(2, flags=TIMING + pki.following() + pki.serving())).start()
    cluster.leader()
    assert 'TLS between' in follow(cluster, source.client_url, code=4).stderr
    assert 'TLS between' in cluster.ctl(*pki.importing(source), code=4).stderr
    cluster.kill()
    cluster.start(*pki.peering()).leader()
    follow(cluster, source.client_url)


def test_plaintext_listener_beside_tls_is_open(etcd, pki, new_cluster):
    member = pki.connect(new_cluster(1, ETCD_MODE))[1]
    settings = ','.join(flag.removeprefix('--') for flag in pki.following())
    member.start(*pki.serving(), f'--lockstep-settings={settings}',
                 f'--listen-client-urls={member.client_url},http://127.0.0.1:{member.spare_port}').cluster.leader()
    assert 'requires TLS and client certificates' in follow(member, etcd.client_url, code=4).stderr
    assert 'requires TLS and client certificates' in member.ctl(*pki.importing(etcd), code=4).stderr


def test_open_standby_needs_the_setting(etcd, pki, member):
    member.start(*pki.following(), ALLOW).cluster.leader()
    follow(member, etcd.client_url)
    wait_identical(etcd, member)
    assert '[tls] node 1: it has no TLS' in switch_over(member, '--dry-run', code=4).stderr

    assert_withholds(restart(member, *pki.following()))
    with pytest.raises(grpc.RpcError, match=WITHHELD):
        rpc.Client(member, wait=False).channel.unary_unary('/lockstep.v1.Standby/Switchover')(b'')
    assert 'standby-allow-unprotected' in member.ctl('doctor', code=None).stdout
    wait('the status', lambda: 'unprotected, standby' in member.ctl('status', code=8).stdout)
    revision = etcd.put('later')
    wait('the copy', lambda: standby_status(member)['revision'] == revision)


def test_client_certificates_that_the_source_requires_later(pki, new_cluster, member):
    etcd = pki.connect(new_cluster(1, REAL_ETCD, flags=ETCD_TIMING)).start(*pki.serving(clients=None)).leader()
    pki.connect(member.cluster).start(*pki.serving(clients=None), *pki.following()).leader()
    follow(member, etcd.client_url)
    watch = member.watch('secret')
    restart(etcd, *pki.serving(), '--client-cert-auth=true').retry('kv/put', {'key': b64('secret')})
    assert WITHHELD in watch.readline().decode()
    assert_withholds(member)


def test_standby_of_an_earlier_release_withholds_its_keys(etcd, pki, member, old_programs):
    member.start(*pki.following(), programs=old_programs).cluster.leader()
    if follow(member, etcd.client_url, code=None).returncode != 0:
        pytest.skip('that release has no open standby')
    etcd.kill()
    assert_withholds(restart(member, *pki.following()))
    revision = int(etcd.restart().retry('kv/put', {'key': b64('later')})['header']['revision'])
    wait('the copy', lambda: standby_status(member)['revision'] == revision)
    assert_withholds(member)
    member.kill()
    pki.connect(member.cluster).start(*pki.following(), *pki.serving())
    wait_identical(etcd, member)


def test_authentication_that_the_source_enables_later(new_cluster):
    source = new_cluster().start(FAST_BCRYPT).leader()
    cluster = new_cluster(3)
    user_file = cluster.directory / 'user'
    user_file.touch(0o600)
    user_file.write_text(f'root:{password("root")}')
    leader = cluster.start(f'--standby-user-file={user_file}', f'--standby-trusted-address={source.client}').leader()
    follow(cluster, source.client_url)
    cluster.wait_converged()
    watches = [member.watch('secret') for member in cluster]
    enable_auth(source)
    revision = source.put('secret', **log_in(source, 'root'))
    for watch in watches:
        response = json.loads(watch.readline())['result']
        assert response.get('canceled') and 'events' not in response
    wait('the copy', lambda: standby_status(leader, user_flag('root')).get('revision') == revision)


@pytest.mark.parametrize('is_in_snapshot', [False, True])
def test_promoted_standby_has_the_ttl_of_a_new_lease(new_cluster, member, is_in_snapshot):
    source = start_etcd(new_cluster)
    member.start().cluster.leader()
    if not is_in_snapshot:
        follow(member, source.client_url)
    grant(source, 7, 3600)
    source.put('secret', lease=7)
    if is_in_snapshot:
        follow(member, source.client_url, '--no-wait')
    wait('the key', lambda: member.try_call('kv/range', SECRET).get('kvs'))
    source.kill()
    member.ctl('standby', 'promote')
    assert leases(member) == {7: 3600}


def test_import_needs_the_protection_of_the_source(etcd, pki, new_cluster):
    cluster = new_cluster(3).start()
    leader = cluster.leader()
    assert 'requires TLS and client certificates' in cluster.ctl(*pki.importing(etcd), code=4).stderr
    assert not leader.kvs()
    assert cluster.ctl_json(*pki.importing(etcd), '--allow-unprotected', timeout='20s')['unprotected']

    cluster.kill()
    cluster[3].start()
    pki.connect(cluster).start(*pki.serving())
    assert 'not every member' in cluster[1].ctl(*pki.importing(etcd), code=4).stderr
    restart(cluster[3], *pki.serving())
    assert not cluster[1].ctl_json(*pki.importing(etcd), timeout='20s')['unprotected']


def test_import_ends_once_the_source_enables_authentication(new_cluster, member):
    source = start_etcd(new_cluster, FAST_BCRYPT)
    member.start().cluster.leader()
    with member.ctl_background('import', f'--from={source.client}', f'--from-user=root:{password("root")}') as job:
        wait('the import to catch up', lambda: job.logged('caught up'))
        enable_auth(source)
        source.put('secret', **log_in(source, 'root'))
        assert job.finish() != 0
    assert 'secret' not in member.kvs()


def test_replay_pauses_while_any_member_of_etcd_is_open(pki, new_cluster, member):
    etcd = pki.connect(new_cluster(3, REAL_ETCD, flags=ETCD_TIMING)).start(*pki.serving(), '--client-cert-auth=true')
    etcd.leader().put('secret')
    pki.connect(member.cluster).start(*pki.serving(), *pki.following()).leader()
    follow(member, urls(etcd))
    switch_over(member)
    change_ports(etcd)
    member.ctl('standby', 'replay', '--to', urls(etcd))
    wait_status(member, data='equal')

    def has_paused():
        return 'requires client certificates, but in etcd' in standby_status(member)['last_error']
    protected = etcd[3].process.args
    etcd[3].kill()
    etcd[3].spawn(*(word for word in protected if not word.startswith(('--trusted-ca-file', '--client-cert-auth'))))
    wait('the pause', has_paused, backoff=True)
    member.put('later')
    assert has_paused() and 'later' not in etcd.leader().kvs()
    etcd[3].kill()
    etcd[3].spawn(*protected)
    wait('the replay', lambda: 'later' in etcd.leader().kvs(), backoff=True)


def test_switchover_checks_the_certificates(etcd, pki, member):
    pki.connect(member.cluster, servers='other').start(*pki.serving('foreign'), *pki.following()).leader()
    follow(member, etcd.client_url)
    for flag in ('--dry-run', '--yes'):
        assert '--accept server-ca ' in switch_over(member, flag, code=4).stderr

    pki.files.join('both', 'ca', 'other')
    pki.connect(member.cluster)
    restart(member, *pki.serving('nameless', clients='both'), *pki.following())
    refusal = switch_over(member, '--dry-run', code=4).stderr
    assert 'lacks store.test' in refusal and '--accept server-names ' in refusal
    switch_over(member, '--dry-run', '--accept=server-names')

    restart(member, *pki.serving(clients='other'), *pki.following())
    foreign = [f'--cert={pki.pem("foreign")}', f'--key={pki.key("foreign")}']
    assert '--accept client-ca ' in switch_over(member, *foreign, '--accept=server-ca', code=4).stderr
    assert not is_fenced(etcd)
    switch_over(member, *foreign, '--accept=client-ca')


def test_switchover_checks_that_clients_use_tls(pki, new_cluster, member):
    source = start_etcd(new_cluster)
    pki.connect(member.cluster).start(*pki.serving()).leader()
    follow(member, source.client_url)
    assert 'it requires TLS' in switch_over(member, '--dry-run', code=4).stderr
    switch_over(member, '--accept=tls')


def test_switchover_checks_the_keys_against_the_limits_of_every_member(new_cluster):
    source = start_etcd(new_cluster, '--max-request-bytes=3000000')
    cluster = new_cluster(3)
    cluster[3].start('--value-bytes-max=100000')
    cluster.start().leader()
    follow(cluster, source.client_url)
    cluster.wait_converged()
    for key, size, cause in (('k' * 5000, 1, 'has 5000 bytes, but key-bytes-max is 4096'),
                             ('large', 1_900_000, 'but request-bytes-max is 1572864'),
                             ('medium', 200_000, 'has 200000 bytes, but value-bytes-max is 100000'),
                             ('lockstep/.state-machine/a', 1, 'has a reserved prefix')):
        source.put(key, 'v' * size)
        wait_identical(source, cluster.leader())
        assert cause in switch_over(cluster, '--dry-run', code=4).stderr
        source.delete(key)
    source.put('k' * 5000)
    wait_identical(source, cluster.leader())
    assert '--accept keys' in switch_over(cluster, code=4).stderr
    assert not is_fenced(source)
    switch_over(cluster, '--accept=keys')
