"""Security settings apply to incoming and outgoing connections. Settings that cannot be enforced prevent startup."""

import contextlib
import select
import socket
import ssl

import pytest

from harness import AUTHORITY, ETCD_MODE, TLS_TIMING, can_mount, run, wait
from harness.http2 import PREFACE

TLS_FILES = {'cert-file': 'node.pem', 'key-file': 'node.key', 'trusted-ca-file': 'clients.pem',
             'peer-cert-file': 'node.pem', 'peer-key-file': 'node.key', 'peer-trusted-ca-file': 'members.pem'}
PEER_TLS = [f'--{setting}={file}' for setting, file in TLS_FILES.items() if setting.startswith('peer-')]
ONE_YEAR = ['-days', '365']
# Fragments of etcd's YAML.
KEYS, CA, GROUP = 'cert-file: node.pem, key-file: node.key', 'trusted-ca-file: clients.pem', 'client-transport-security'
WITHOUT_CA = f'{GROUP}: {{{KEYS}}}\n'


def issue(cluster, name, alt_names, ca='members', subject='localhost'):
    extensions = ['basicConstraints=CA:FALSE', f'subjectAltName={alt_names}' if alt_names else '']
    cluster.certificates.make(name, ca, extensions, subject, ONE_YEAR)


def with_two_cas(cluster):
    """Creates one CA for members with the certificate 'node', one for clients with 'me', and tls.toml."""
    for ca, name, alt_names in (('members', 'node', 'IP:127.0.0.1'), ('clients', 'me', '')):
        cluster.certificates.make(ca, extensions=AUTHORITY, options=ONE_YEAR)
        issue(cluster, name, alt_names, ca, name)
    (cluster.directory / 'tls.toml').write_text(
        ''.join(f'{setting} = "{cluster.directory / file}"\n' for setting, file in TLS_FILES.items()))
    cluster.ctl_flags[:] = ['--timeout=2s', '--cacert=members.pem', '--cert=me.pem', '--key=me.key']
    return cluster


@pytest.fixture
def cluster(new_cluster):
    return with_two_cas(new_cluster(flags=TLS_TIMING))


@pytest.fixture
def etcd_cluster(new_cluster):
    return with_two_cas(new_cluster(1, ETCD_MODE, flags=PEER_TLS, peer_scheme='https'))


@pytest.fixture
def member(new_cluster):
    return with_two_cas(new_cluster(1, ETCD_MODE))[1]


def admits(cluster, port, certificate, source='127.0.0.1'):
    """Returns whether the port responds to a client that presents this certificate."""
    context = cluster.certificates.context(certificate)
    context.load_verify_locations(cluster.directory / 'members.pem')
    context.check_hostname = True  # also enables the verification of the chain
    context.set_alpn_protocols(['h2'])
    try:
        with socket.create_connection(('127.0.0.1', port), 20, (source, 0)) as plain, \
                context.wrap_socket(plain, server_hostname='127.0.0.1') as connection:
            connection.sendall(PREFACE)
            return bool(connection.recv(1))
    except (ConnectionError, ssl.SSLError):
        return False


def admitted(cluster, port, certificates=('node', 'me', None)):
    return [name for name in certificates if admits(cluster, port, name)]


def join(member, address, *flags):
    return member.start('--config=tls.toml', '--join', address, *flags, peers=[], wait=False)


def test_bootstrap_repair_and_join_work_with_two_cas(cluster):
    first, second, third = cluster[1], cluster.add(), cluster.add()
    cluster.start('--config=tls.toml', '--bootstrap-expect=3', *(f'--discover={m.peer}' for m in cluster), peers=[])
    cluster.put('key', 'value')
    wait('TLS in the status', lambda: ', TLS' in first.ctl('status', code=None).stdout)
    assert admitted(cluster, first.peer_port) == ['node']
    assert admitted(cluster, first.client_port) == ['me']

    second.stop()
    state = second.data_dir / 'state.db'
    state.write_bytes(state.read_bytes()[:100].ljust(state.stat().st_size, b'?'))  # keeps SQLite's header
    second.restart()
    assert sorted(cluster.wait_voters().values()) == [1, 3, 4]

    third.stop()
    late = join(cluster.add(), first.client, '--join-replaces=3')
    late.wait_log("a member's peer address")
    late.stop()
    follower = second if first.status()['leader_id'] == 1 else first
    join(late, follower.peer, '--join-replaces=3')
    assert sorted(cluster.wait_voters().values()) == [1, 4, 5]
    late.wait_value('key', 'value')


def test_joining_by_a_client_address_needs_a_peer_certificate(cluster):
    cluster.certificates.join('both', 'members', 'clients')
    cluster.flags += ['--trusted-ca-file=both.pem']
    cluster.start('--config=tls.toml').put('key', 'value')
    refused = join(cluster.add(), cluster[1].client, '--peer-cert-file=me.pem', '--peer-key-file=me.key')
    refused.wait_log('join-waits')
    refused.stop()
    join(cluster.add(), cluster[1].client)
    assert sorted(cluster.wait_voters().values()) == [1, 2]


@pytest.mark.parametrize('dialer', ['raft', 'join', 'bootstrap', 'added member'])
@pytest.mark.parametrize('alt_name, flag, connects', [
    ('DNS:localhost', '--tls-min-version=TLS1.2', True),
    ('IP:127.0.0.1', '--tls-min-version=TLS1.2', False),
    ('DNS:localhost', '--tls-min-version=TLS1.3', False),
    ('DNS:localhost', '--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384', False)])
def test_outgoing_connections_follow_the_settings(request, dialer, alt_name, flag, connects):
    [member] = request.getfixturevalue('etcd_cluster' if dialer == 'added member' else 'cluster')
    mock = f'localhost:{member.spare_port}'
    native = ['--config=tls.toml', '--trusted-ca-file=members.pem']
    flags = {'raft': [*native, *member.bootstrap_flags(), f'--peer=2={mock}'],
             'join': [*native, '--join', mock],
             'bootstrap': [*native, '--bootstrap-expect=2', '--discover', member.peer, '--discover', mock],
             'added member': ['--initial-cluster-state=existing', f'--initial-advertise-peer-urls={member.peer_url}',
                              f'--initial-cluster=m1={member.peer_url},m2=https://{mock}']}[dialer]
    issue(member.cluster, 'mock', alt_name)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_ciphers('ECDHE-ECDSA-AES128-GCM-SHA256')
    context.set_alpn_protocols(['h2'])
    context.load_cert_chain(member.directory / 'mock.pem', member.directory / 'mock.key')
    with socket.create_server(('127.0.0.1', member.spare_port)) as listener:
        listener.settimeout(30)
        member.start(*flags, flag, peers=[], wait=False)
        for _ in range(2):
            received = b''
            with listener.accept()[0] as plain, contextlib.suppress(ConnectionError, ssl.SSLError):
                plain.settimeout(30)
                with context.wrap_socket(plain, server_side=True) as connection:
                    received = connection.recv(1)
            assert bool(received) == connects


@pytest.mark.parametrize('alt_name, good, bad', [
    ('', 'localhost', 'localhost'), ('IP:127.0.0.1', '127.0.0.1', 'localhost'),
    ('DNS:localhost', 'localhost', '127.0.0.1')])
def test_lockstepctl_ignores_the_common_name(cluster, alt_name, good, bad):
    issue(cluster, 'server', alt_name)
    port = cluster[1].start('--cert-file=server.pem', '--key-file=server.key').client_port
    flags = cluster.ctl_flags if alt_name else ['--insecure-skip-tls-verify']
    put = [cluster.programs / 'lockstepctl', f'--endpoints={good}:{port}', *flags, 'put', 'a', '1']
    wait('a write', lambda: run(*put, cwd=cluster.directory, code=None).returncode == 0)
    assert 'subjectAltName' in cluster.ctl(f'--endpoints={bad}:{port}', 'put', 'a', '2', code=4).stderr


@pytest.mark.parametrize('fixture, flags, verifies', [
    ('etcd_cluster', [], True), ('etcd_cluster', ['--peer-skip-client-san-verification'], False),
    ('cluster', [], False), ('cluster', ['--peer-skip-client-san-verification=off'], True)])
def test_peer_must_connect_from_an_address_in_its_certificate(request, fixture, flags, verifies):
    cluster = request.getfixturevalue(fixture)
    # No name here needs a name server.
    names = {'elsewhere': 'IP:127.0.0.9', 'resolves': 'IP:127.0.0.9,DNS:localhost', 'wildcard': 'DNS:*.example.test',
             'unrestricted': ''}
    for name, alt_names in names.items():
        issue(cluster, name, alt_names)
    port = cluster[1].start(*PEER_TLS, *flags).peer_port
    wait('the peer port', lambda: admits(cluster, port, 'node'))
    assert admitted(cluster, port, names) == (['resolves', 'unrestricted'] if verifies else list(names))
    assert admits(cluster, port, 'elsewhere', source='127.0.0.9')


@pytest.mark.skipif(not can_mount(), reason='cannot mount in a namespace')
def test_a_peer_in_the_hosts_file_needs_no_name_server(etcd_cluster):
    [member] = etcd_cluster
    issue(etcd_cluster, 'names', 'DNS:first.test,DNS:member.test')
    with socket.socket(type=socket.SOCK_DGRAM) as name_server:  # never responds
        name_server.bind(('127.53.%d.%d' % divmod(member.peer_port, 256), 53))
        (member.directory / 'resolv.conf').write_text(f'nameserver {name_server.getsockname()[0]}\n')
        (member.directory / 'hosts').write_text('127.0.0.1 member.test\n')
        script = 'mount --bind resolv.conf /etc/resolv.conf && mount --bind hosts /etc/hosts && exec "$@"'
        member.start(wrapper=['unshare', '--mount', 'sh', '-c', script, 'sh'])
        wait('the peer port', lambda: admits(etcd_cluster, member.peer_port, 'node'))
        assert admits(etcd_cluster, member.peer_port, 'names') and not select.select([name_server], [], [], 0)[0]


def yaml_command(member, text):
    """Writes the member's flags, with an https client URL, and `text` to a file. Returns a command that reads it."""
    member.cluster.client_scheme = 'https'
    settings = [flag[2:].replace('=', ': ', 1) for flag in member.command() if flag.startswith('--')]
    (member.directory / 'etcd.yml').write_text('\n'.join([*settings, text, '']))
    return [*member.program(), '--config-file=etcd.yml']


@pytest.mark.parametrize('text', [
    f'x-tls: &tls {{{CA}, client-cert-auth: true, cert-file: other}}\n{GROUP}: {{<<: *tls, {KEYS}}}',
    f'a: &a {{{CA}}}\nb: &b {{<<: *a}}\n{GROUP}: {{{KEYS}, <<: [*b, {{trusted-ca-file: members.pem}}]}}',
    f'x-ca-file: &ca clients.pem\n<<: {{{GROUP}: {{{KEYS}, trusted-ca-file: *ca, allowed-cn: []}}}}\n---',
    f'{GROUP.title()}: {{{KEYS}, Trusted-CA-File: clients.pem}}',
], ids=['merge', 'nested merges', 'top-level merge', 'capitals'])
def test_yaml_restrictions_are_enforced(member, text):
    member.spawn(*yaml_command(member, text)).wait('TLS', lambda: admits(member.cluster, member.client_port, 'me'))
    assert admitted(member.cluster, member.client_port) == ['me']


def startup_error(member, command, *flags, **env):
    # A member that wrongly accepts the settings exits too, with another code, because its port is occupied.
    with socket.create_server(('127.0.0.1', member.peer_port)):
        return run(*command, *flags, code=2, env=env, cwd=member.directory, timeout=20).stderr


def test_unenforceable_flags_prevent_startup(member):
    plain, with_file = member.command(), yaml_command(member, WITHOUT_CA)
    member.cluster.client_scheme = member.cluster.peer_scheme = 'https'
    for flag in ('--client-cert-auth', '--trusted-ca-file=ca', '--peer-client-cert-auth', '--peer-trusted-ca-file=ca'):
        for command in (plain, member.command('--auto-tls', '--peer-auto-tls')):
            assert flag.split('=')[0] + ': cannot be enforced' in startup_error(member, command, flag)
    for flags in ([*PEER_TLS, f'--initial-advertise-peer-urls=https://{member.peer}'],
                  [f'--initial-cluster=m1=http://{member.peer},m2=https://127.0.0.1:{member.spare_port}']):
        assert 'dialed in plaintext' in startup_error(member, plain, *flags)
    assert 'any public CA' in startup_error(member, member.command('--cert-file=c', '--key-file=k', *PEER_TLS),
                                            '--client-cert-auth')
    assert 'value is missing' in startup_error(member, plain, '--initial-cluster-token', '--client-cert-auth')
    assert 'conflicts with' in startup_error(member, plain, '--client-cert-auth=false', ETCD_CLIENT_CERT_AUTH='true')
    assert 'conflicts with' in startup_error(member, plain, ETCD_LISTEN_CLIENT_URLS=f'https://{member.client}')
    assert 'given twice' in startup_error(member, plain, '--trusted-ca-file=ca', '--trusted-ca-file=')
    assert 'ETCD_CA_FILE would be ignored' in startup_error(member, plain, ETCD_CA_FILE='ca')
    assert 'move it into the file' in startup_error(member, with_file, '--client-cert-auth')
    assert 'move it into the file' in startup_error(member, with_file, ETCD_TLS_MIN_VERSION='TLS1.3')
    assert 'move it into the file' in startup_error(member, with_file, f'--listen-peer-urls=https://{member.client}')


def test_unenforceable_yaml_prevents_startup(member):
    for message, text in (
            ('first YAML document', f'{WITHOUT_CA}---\nlisten-peer-urls: https://{member.client}'),
            ('first YAML document', f'{WITHOUT_CA}---\n{GROUP}: {{{CA}}}'),
            ('allowed-cn: not supported', f'{GROUP}: {{{KEYS}, allowed-cn: [alice]}}'),
            ('ca-file: not supported', f'{GROUP}: {{{KEYS}, ca-file: clients.pem}}'),
            ('allowed-cn: cannot be enforced', WITHOUT_CA + 'peer-transport-security: {<<: {Allowed-CN: [alice]}}'),
            ('set twice', f'{GROUP}: {{{KEYS}, {CA}, trusted-ca-file: ""}}'),
            ('set twice', f'{CA}\n{GROUP}: {{{KEYS}, trusted-ca-file: ""}}'),
            ('set twice', f'{GROUP}: {{{CA}}}\n{WITHOUT_CA}'),
            ('ambiguous', f'{GROUP}: {{{KEYS}, client-cert-auth: false, <<: {{client-cert-auth: true}}}}'),
            ('cycle', f'{GROUP}: &a {{{KEYS}, <<: *a}}'),
            ('would be ignored', WITHOUT_CA + 'tls_min_version: TLS1.3'),
            ('would be ignored', WITHOUT_CA + 'ClientTLSInfo: {CRLFile: revoked}'),
            ('would be ignored', WITHOUT_CA + f'unused: &a {{{CA}, self: *a}}'),
            ('would be ignored', f'peer-transport-securty: &a {{{KEYS}}}\n{GROUP}: *a')):
        assert message in startup_error(member, yaml_command(member, text)), text


def test_member_changes_follow_the_peer_scheme(etcd_cluster, etcd_member):
    def etcdctl(member, *arguments):
        return run('etcdctl', '--endpoints', member.client, *arguments, code=None, env={'ETCDCTL_API': 3})

    etcd_cluster.add()
    plaintext = etcd_member.start('--discovery-password=hunter2')
    for member in (*etcd_cluster.start(), plaintext):
        member.wait('a write', lambda: etcdctl(member, 'put', 'a', '1').returncode == 0)
    add = ['member', 'add', 'new', '--learner', f'--peer-urls=https://127.0.0.1:{plaintext.spare_port}']
    assert etcdctl(etcd_cluster[1], *add).returncode == 0
    for member in etcd_cluster:  # one of them forwards to the leader
        assert 'Peer URLs already exists' in etcdctl(member, *add).stderr
    assert 'requires peer TLS' in etcdctl(plaintext, *add).stderr
    member_id = etcdctl(plaintext, 'member', 'list').stdout.partition(',')[0]
    assert 'requires peer TLS' in etcdctl(plaintext, 'member', 'update', member_id, add[-1]).stderr
    assert 'hunter2' not in plaintext.log()
