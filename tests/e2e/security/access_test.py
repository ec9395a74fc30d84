#!/usr/bin/env python3
"""Security settings are enforced in both directions, or stop the start.

Usage: access_test.py PROGRAMS_DIRECTORY [TEST...]
"""

import contextlib
import functools
import json
import os
import pathlib
import select
import shutil
import signal
import socket
import ssl
import subprocess
import sys

from nodes import TLS_TIMING, Nodes, Skip, run_tests

MAKE_CERTIFICATES = '''
new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc'
for ca in members clients; do $new -subj /CN=$ca -out $ca.pem -keyout $ca.key; done
new="$new -days 365 -addext basicConstraints=CA:FALSE"
$new -subj /CN=node -out node.pem -keyout node.key -CA members.pem -CAkey members.key \\
  -addext subjectAltName=IP:127.0.0.1
$new -subj /CN=me -out me.pem -keyout me.key -CA clients.pem -CAkey clients.key
'''
TLS_FILES = {'cert-file': 'node.pem', 'key-file': 'node.key', 'trusted-ca-file': 'clients.pem',
             'peer-cert-file': 'node.pem', 'peer-key-file': 'node.key', 'peer-trusted-ca-file': 'members.pem'}
CLIENT_FLAGS = ['--cacert', 'members.pem', '--cert', 'me.pem', '--key', 'me.key']
PEER_TLS = ['--peer-cert-file=node.pem', '--peer-key-file=node.key', '--peer-trusted-ca-file=members.pem']
HTTP2_PREFACE = b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0'


def port_of(address):
    return int(address.split(':')[1])


class Site(Nodes):
    """Nodes in a directory with one CA for members and one for clients."""

    def __init__(self, programs):
        super().__init__(5, programs)
        self.path = pathlib.Path(self.folder)
        self.etcd = [f'{programs}/lockstepd', 'etcd']
        self.run('sh', '-ec', MAKE_CERTIFICATES).check_returncode()
        (self.path / 'tls.toml').write_text(
            ''.join(f'{setting} = "{self.path / name}"\n' for setting, name in TLS_FILES.items()))

    def run(self, *command, **variables):
        try:
            return subprocess.run(command, cwd=self.folder, env={**os.environ, **variables}, text=True, timeout=20,
                                  stdin=subprocess.DEVNULL, capture_output=True, check=False)
        except subprocess.TimeoutExpired as error:
            raise AssertionError(f'did not exit: {command}') from error

    def issue(self, name, alt_names):
        """A certificate of the members' CA, with the Common Name localhost."""
        self.run(*'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=localhost'.split(),
                 *f'-CA members.pem -CAkey members.key -out {name}.pem -keyout {name}.key'.split(),
                 *(['-addext', f'subjectAltName={alt_names}'] if alt_names else [])).check_returncode()

    def spawn(self, node, *command):
        with open(self.path / f'{node}.log', 'wb') as log:
            self.running[node] = subprocess.Popen(command, cwd=self.folder, stdin=subprocess.DEVNULL,
                                                  stdout=log, stderr=log)

    def native(self, node, *flags):
        self.spawn(node, f'{self.programs}/lockstepd', f'--data-dir={node}', '--listen-metrics=off', *TLS_TIMING,
                   '--listen-peer', self.peer[node], '--listen-client', self.client[node], *flags)

    def static(self, node, members):
        return [f'--node-id={node}', *(f'--peer={n}={self.peer[n]},{self.client[n]}' for n in members)]

    def etcd_flags(self, node, client='http', peer='http'):
        client, peer = f'{client}://{self.client[node]}', f'{peer}://{self.peer[node]}'
        return [f'--name=m{node}', f'--data-dir=./{node}', f'--listen-client-urls={client}',
                f'--advertise-client-urls={client}', f'--listen-peer-urls={peer}',
                f'--initial-advertise-peer-urls={peer}', f'--initial-cluster=m{node}={peer}']

    def yaml(self, text):
        base = ''.join(flag[2:].replace('=', ': ', 1) + '\n' for flag in self.etcd_flags(1, client='https'))
        (self.path / 'etcd.yml').write_text(base + text + '\n')
        return '--config-file=etcd.yml'

    def lockstepctl(self, endpoint, *arguments):
        return self.run(f'{self.programs}/lockstepctl', '--endpoints', endpoint, '--timeout=2s', *arguments)

    def ctl(self, node, *arguments, timeout=None):
        return json.loads(self.lockstepctl(self.client[node], '--json', *CLIENT_FLAGS, *arguments).stdout)

    def wait_for_voters(self, ids):
        self.wait(f'voters {ids}', lambda: [(n, 'voter') for n in ids] == [
            (member['node_id'], member['standing']) for member in self.ctl(1, 'member', 'list').get('members', [])])

    def admits(self, address, name=None, source='127.0.0.1'):
        """Whether the port responds to a client with this certificate."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.path / 'members.pem')
        context.set_alpn_protocols(['h2'])
        if name:
            context.load_cert_chain(self.path / f'{name}.pem', self.path / f'{name}.key')
        try:
            with socket.create_connection(('127.0.0.1', port_of(address)), 20, (source, 0)) as plain, \
                    context.wrap_socket(plain, server_hostname='127.0.0.1') as connection:
                connection.sendall(HTTP2_PREFACE)
                return bool(connection.recv(1))
        except (ConnectionError, ssl.SSLError):
            return False

    def handshakes(self, certificate, start):
        """Starts node 1, and returns whether it completes each of its first handshakes with a mock of node 2."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        context.set_ciphers('ECDHE-ECDSA-AES128-GCM-SHA256')
        context.set_alpn_protocols(['h2'])
        context.load_cert_chain(self.path / f'{certificate}.pem', self.path / f'{certificate}.key')
        results = set()
        with socket.create_server(('127.0.0.1', port_of(self.peer[2]))) as listener:
            listener.settimeout(30)
            start()
            for _ in range(2):
                with listener.accept()[0] as plain:
                    plain.settimeout(30)
                    request = b''
                    with contextlib.suppress(ConnectionError, ssl.SSLError), \
                            context.wrap_socket(plain, server_side=True) as connection:
                        request = connection.recv(1)
                    results.add(bool(request))
            self.discard(1)
        return results

    def discard(self, node):
        self.stop(node, signal.SIGKILL)
        shutil.rmtree(self.path / str(node))


def two_cas_bootstrap_join_and_repair(site):
    bootstrap = ['--config=tls.toml', '--bootstrap-expect=3', *(f'--discover={site.peer[n]}' for n in (1, 2, 3))]
    for node in (1, 2, 3):
        site.native(node, *bootstrap)
    site.put('key', 'value')
    site.wait('TLS in the status', lambda: ', TLS' in site.lockstepctl(site.client[1], *CLIENT_FLAGS, 'status').stdout)
    assert [name for name in ('node', 'me', None) if site.admits(site.peer[1], name)] == ['node']
    assert [name for name in ('node', 'me', None) if site.admits(site.client[1], name)] == ['me']

    site.stop(2)
    state = site.path / '2' / 'state.db'
    state.write_bytes(state.read_bytes()[:100].ljust(state.stat().st_size, b'?'))  # keeps SQLite's header
    site.native(2, *bootstrap)
    site.wait_for_voters([1, 3, 4])

    site.stop(3)
    site.native(4, '--config=tls.toml', '--join', site.client[1], '--join-replaces=3')
    site.wait('advice', lambda: "a member's peer address" in site.log(4))
    site.stop(4)
    follower = 2 if site.ctl(1, 'status')['nodes'][0]['leader_id'] == 1 else 1
    site.native(4, '--config=tls.toml', '--join', site.peer[follower], '--join-replaces=3')
    site.wait_for_voters([1, 4, 5])
    site.wait('the key', lambda: site.get(4, 'key') == 'value')


def joining_by_a_client_address_needs_a_peer_certificate(site):
    (site.path / 'both.pem').write_text(''.join((site.path / f'{ca}.pem').read_text() for ca in ('members', 'clients')))
    flags = ['--config=tls.toml', '--trusted-ca-file=both.pem']
    site.native(1, *flags, *site.static(1, [1]))
    site.put('key', 'value')
    site.native(2, *flags, '--join', site.client[1], '--peer-cert-file=me.pem', '--peer-key-file=me.key')
    site.wait('a refusal', lambda: 'join-waits' in site.log(2))
    site.stop(2)
    site.native(3, *flags, '--join', site.client[1])
    site.wait_for_voters([1, 2])


def outgoing_connections_follow_the_settings(site):
    site.issue('named', 'DNS:localhost')
    site.issue('unnamed', 'IP:127.0.0.1')
    mock = f'localhost:{port_of(site.peer[2])}'
    native = functools.partial(site.native, 1, '--config=tls.toml', '--trusted-ca-file=members.pem')
    dialers = {
        'raft': functools.partial(native, *site.static(1, [1]), f'--peer=2={mock}'),
        'join': functools.partial(native, '--join', mock),
        'bootstrap': functools.partial(native, '--bootstrap-expect=2', '--discover', site.peer[1], '--discover', mock),
        'added member': functools.partial(
            site.spawn, 1, *site.etcd, *site.etcd_flags(1, peer='https'), *PEER_TLS, '--initial-cluster-state=existing',
            f'--initial-cluster=m1=https://{site.peer[1]},m2=https://{mock}')}
    cases = [('named', '--tls-min-version=TLS1.2', True), ('unnamed', '--tls-min-version=TLS1.2', False),
             ('named', '--tls-min-version=TLS1.3', False),
             ('named', '--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384', False)]
    wrong = [(name, certificate, flag) for name, start in dialers.items() for certificate, flag, connects in cases
             if site.handshakes(certificate, functools.partial(start, flag)) != {connects}]
    assert not wrong, wrong


def lockstepctl_ignores_the_common_name(site):
    for node, alt_name, good, bad in ((1, '', 'localhost', 'localhost'), (2, 'IP:127.0.0.1', '127.0.0.1', 'localhost'),
                                      (3, 'DNS:localhost', 'localhost', '127.0.0.1')):
        site.issue(node, alt_name)
        site.native(node, *site.static(node, [node]), f'--cert-file={node}.pem', f'--key-file={node}.key')
        port = port_of(site.client[node])
        flags = CLIENT_FLAGS if alt_name else ['--insecure-skip-tls-verify']
        site.wait('a write', lambda: site.lockstepctl(f'{good}:{port}', *flags, 'put', 'a', '1').returncode == 0)
        refused = site.lockstepctl(f'{bad}:{port}', *CLIENT_FLAGS, 'put', 'a', '2')
        assert refused.returncode == 4 and 'subjectAltName' in refused.stderr, refused


def peers_connect_from_certified_addresses(site):
    # No name here needs a name server.
    names = {'elsewhere': 'IP:127.0.0.9', 'resolves': 'IP:127.0.0.9,DNS:localhost', 'wildcard': 'DNS:*.example.test',
             'unrestricted': ''}
    for name, alt_names in names.items():
        site.issue(name, alt_names)
    site.spawn(1, *site.etcd, *site.etcd_flags(1, peer='https'), *PEER_TLS)
    site.spawn(2, *site.etcd, *site.etcd_flags(2, peer='https'), *PEER_TLS, '--peer-skip-client-san-verification')
    site.native(3, *site.static(3, [3]), *PEER_TLS, '--peer-skip-client-san-verification=off')
    site.native(4, *site.static(4, [4]), *PEER_TLS)
    for node in site.running:
        site.wait('the peer port', lambda: site.admits(site.peer[node], 'node'))
        admitted = [name for name in names if site.admits(site.peer[node], name)]
        assert admitted == (['resolves', 'unrestricted'] if node in (1, 3) else list(names)), (node, admitted)
        assert site.admits(site.peer[node], 'elsewhere', source='127.0.0.9')


def a_peer_in_the_hosts_file_needs_no_name_server(site):
    if site.run('unshare', '--mount', '--net', 'mount', '-t', 'tmpfs', 'none', site.folder).returncode != 0:
        raise Skip('cannot mount in a namespace')
    site.issue('names', 'DNS:first.test,DNS:member.test')
    with socket.socket(type=socket.SOCK_DGRAM) as name_server:  # it never responds
        name_server.bind(('127.53.%d.%d' % divmod(port_of(site.peer[1]), 256), 53))
        (site.path / 'resolv.conf').write_text(f'nameserver {name_server.getsockname()[0]}\n')
        (site.path / 'hosts').write_text('127.0.0.1 member.test\n')
        site.spawn(1, 'unshare', '--mount', 'sh', '-c',
                   'mount --bind resolv.conf /etc/resolv.conf && mount --bind hosts /etc/hosts && exec "$@"', 'sh',
                   *site.etcd, *site.etcd_flags(1, peer='https'), *PEER_TLS)
        site.wait('the peer port', lambda: site.admits(site.peer[1], 'node'))
        admitted = False
        with contextlib.suppress(TimeoutError):
            admitted = site.admits(site.peer[1], 'names')
        assert admitted and not select.select([name_server], [], [], 0)[0]


KEYS = 'cert-file: node.pem, key-file: node.key'
CA = 'trusted-ca-file: clients.pem'
GROUP = 'client-transport-security'
OPEN = f'{GROUP}: {{{KEYS}}}\n'


def yaml_restrictions_are_enforced(site):
    wrong = []
    for text in (f'x-tls: &tls {{{CA}, client-cert-auth: true, cert-file: other}}\n{GROUP}: {{<<: *tls, {KEYS}}}',
                 f'a: &a {{{CA}}}\nb: &b {{<<: *a}}\n{GROUP}: {{{KEYS}, <<: [*b, {{trusted-ca-file: members.pem}}]}}',
                 f'x-ca-file: &ca clients.pem\n<<: {{{GROUP}: {{{KEYS}, trusted-ca-file: *ca, allowed-cn: []}}}}\n---',
                 f'{GROUP.title()}: {{{KEYS}, Trusted-CA-File: clients.pem}}'):
        site.spawn(1, *site.etcd, site.yaml(text))
        site.wait('the client port', lambda: site.admits(site.client[1], 'me'))
        if site.admits(site.client[1]) or site.admits(site.client[1], 'node'):
            wrong.append(text)
        site.discard(1)
    assert not wrong, wrong


def unenforceable_settings_stop_the_start(site):
    wrong = []

    def expect(message, *flags, **variables):
        # The occupied port ends a node that accepts the settings.
        with socket.create_server(('127.0.0.1', port_of(site.peer[1]))):
            result = site.run(*site.etcd, *flags, **variables)
        if result.returncode != 2 or message not in result.stderr:
            wrong.append(f'{message}: exit {result.returncode}: {result.stderr[-150:]}')

    plain = site.etcd_flags(1)
    automatic = [*site.etcd_flags(1, 'https', 'https'), '--auto-tls', '--peer-auto-tls']
    for flag in ('--client-cert-auth', '--trusted-ca-file=ca', '--peer-client-cert-auth', '--peer-trusted-ca-file=ca'):
        for base in (plain, automatic):
            expect(flag.split('=')[0] + ': cannot be enforced', *base, flag)
    expect('dialed in plaintext', *plain, *PEER_TLS, f'--initial-advertise-peer-urls=https://{site.peer[1]}')
    expect('dialed in plaintext', *plain, f'{plain[-1]},m2=https://{site.peer[2]}')
    expect('value is missing', *plain, '--initial-cluster-token', '--client-cert-auth')
    expect('conflicts with', *plain, '--client-cert-auth=false', ETCD_CLIENT_CERT_AUTH='true')
    expect('move it into the file', site.yaml(OPEN), '--client-cert-auth')
    expect('move it into the file', site.yaml(OPEN), ETCD_TLS_MIN_VERSION='TLS1.3')
    secure_url = f'https://{site.client[1]}'
    expect('conflicts with', *plain, ETCD_LISTEN_CLIENT_URLS=secure_url)
    expect('move it into the file', site.yaml(OPEN), f'--listen-peer-urls={secure_url}')
    expect('given twice', *plain, '--trusted-ca-file=ca', '--trusted-ca-file=')
    expect('ETCD_CA_FILE would be ignored', *plain, ETCD_CA_FILE='ca')
    for message, text in (
            ('first YAML document', f'{OPEN}---\nlisten-peer-urls: {secure_url}'),
            ('allowed-cn: not supported', f'{GROUP}: {{{KEYS}, allowed-cn: [alice]}}'),
            ('ca-file: not supported', f'{GROUP}: {{{KEYS}, ca-file: clients.pem}}'),
            ('allowed-cn: cannot be enforced', OPEN + 'peer-transport-security: {<<: {Allowed-CN: [alice]}}'),
            ('set twice', f'{GROUP}: {{{KEYS}, {CA}, trusted-ca-file: ""}}'),
            ('set twice', f'{CA}\n{GROUP}: {{{KEYS}, trusted-ca-file: ""}}'),
            ('set twice', f'{GROUP}: {{{CA}}}\n{OPEN}'),
            ('ambiguous', f'{GROUP}: {{{KEYS}, client-cert-auth: false, <<: {{client-cert-auth: true}}}}'),
            ('cycle', f'{GROUP}: &a {{{KEYS}, <<: *a}}'),
            ('would be ignored', OPEN + 'tls_min_version: TLS1.3'),
            ('would be ignored', OPEN + 'ClientTLSInfo: {CRLFile: revoked}'),
            ('would be ignored', OPEN + f'unused: &a {{{CA}, self: *a}}'),
            ('would be ignored', f'peer-transport-securty: &a {{{KEYS}}}\n{GROUP}: *a'),
            ('first YAML document', f'{OPEN}---\n{GROUP}: {{{CA}}}')):
        expect(message, site.yaml(text))
    assert not wrong, '\n'.join(wrong)


def member_changes_follow_the_peer_scheme(site):
    def etcdctl(node, *arguments):
        return site.run('etcdctl', '--endpoints', site.client[node], *arguments, ETCDCTL_API='3')

    add = ['member', 'add', 'new', '--learner', f'--peer-urls=https://{site.peer[4]}']
    for node in (1, 2):
        site.spawn(node, *site.etcd, *site.etcd_flags(node, peer='https'), *PEER_TLS,
                   f'--initial-cluster=m1=https://{site.peer[1]},m2=https://{site.peer[2]}')
    site.spawn(3, *site.etcd, *site.etcd_flags(3), '--discovery-password=hunter2')
    site.wait('all members', lambda: all(etcdctl(node, 'put', 'a', '1').returncode == 0 for node in site.running))
    assert etcdctl(1, *add).returncode == 0
    for node in (1, 2):  # one of them forwards to the leader
        assert 'Peer URLs already exists' in etcdctl(node, *add).stderr
    assert 'requires peer TLS' in etcdctl(3, *add).stderr, 'a plaintext cluster accepted an https peer'
    assert 'requires peer TLS' in etcdctl(3, 'member', 'update', '1', add[-1]).stderr
    assert 'hunter2' not in site.log(3)


def main():
    def run(test):
        with Site(os.path.abspath(sys.argv[1])) as site:
            test(site)

    tests = {test.__name__: functools.partial(run, test) for test in (
        two_cas_bootstrap_join_and_repair, joining_by_a_client_address_needs_a_peer_certificate,
        outgoing_connections_follow_the_settings, lockstepctl_ignores_the_common_name,
        peers_connect_from_certified_addresses, yaml_restrictions_are_enforced,
        unenforceable_settings_stop_the_start, member_changes_follow_the_peer_scheme,
        a_peer_in_the_hosts_file_needs_no_name_server)}
    return run_tests({name: tests[name] for name in sys.argv[2:] or tests})


if __name__ == '__main__':
    sys.exit(main())
