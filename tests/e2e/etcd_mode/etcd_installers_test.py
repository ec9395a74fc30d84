#!/usr/bin/env python3
"""Complete configurations in the forms that installers of etcd write: each starts and serves at all its client URLs.

usage: etcd_installers_test.py BIN

BIN holds lockstepd. Speaks TAP.

Only paths, ports and hosts differ from a real installation: a second loopback address stands for the machine's own
address and for the wildcard address.
"""

import http.client
import json
import os
import socket
import ssl
import sys
from urllib.parse import urlsplit

from etcd_members import AUTHORITY, Certificates, Members, b64, wait
from nodes import free_ports, run_tests

HOST = '127.0.0.2'
CLIENT = ['extendedKeyUsage=clientAuth']
MEMBER = [f'subjectAltName=DNS:localhost,IP:127.0.0.1,IP:{HOST}', 'extendedKeyUsage=serverAuth,clientAuth']


class Site(Members):
    """Members with certificates from one CA for the client port and another for the peer port."""

    def __init__(self, program, count=1):
        super().__init__(program, count)
        self.files = Certificates(self.directory)
        for name in ('ca', 'peer-ca'):
            self.files.make(name, extensions=AUTHORITY)
        self.files.make('client', 'ca', CLIENT)
        self.files.make('server', 'ca', MEMBER)
        self.files.make('peer', 'peer-ca', MEMBER)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.load_verify_locations(self.files.path('ca.pem'))
        self.tls.load_cert_chain(self.files.path('client.pem'), self.files.path('client.key'))

    def launch(self, member, flags=(), variables=()):
        """Starts the member with no variables but these."""
        self.spawn(member, ['env', '-i', *variables, *self.program, *flags])

    def connect(self, url):
        parts = urlsplit(url)
        if parts.scheme.startswith('unix'):
            family, address = socket.AF_UNIX, self.files.path(parts.netloc)
        else:
            family, address = socket.AF_INET, (parts.hostname, parts.port)
        with socket.socket(family) as plain:
            plain.settimeout(20)
            plain.connect(address)
            if parts.scheme in ('https', 'unixs'):
                return self.tls.wrap_socket(plain, server_hostname=parts.hostname)
            return plain.dup()

    def request(self, url, path, request=None):
        """A POST of `request`, or else a GET. The status and the body; status 0 if the connection has failed."""
        connection = http.client.HTTPConnection(urlsplit(url).netloc)
        try:
            connection.sock = self.connect(url)
            if request is None:
                connection.request('GET', path)
            else:
                connection.request('POST', path, json.dumps(request))
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)
        finally:
            connection.close()

    def call(self, url, path, request):
        status, body = self.request(url, f'/v3/{path}', request)
        assert status == 200, f'{url}: {path}: {status} {body}'
        return json.loads(body)

    def await_page(self, member, url, path):
        def answers():
            assert member.process.poll() is None, f'{member.name} has exited:\n{member.log()[-2000:]}'
            return self.request(url, path)[0] == 200
        wait(f'{url}{path} answers', answers)

    def assert_serves(self, member, *urls):
        for url in urls:
            self.await_page(member, url, '/readyz')
            value = b64(os.urandom(8))
            self.call(url, 'kv/put', {'key': b64(url), 'value': value})
            read = self.call(url, 'kv/range', {'key': b64(url)})
            assert [each['value'] for each in read.get('kvs', [])] == [value], f'{url}: {read}'

    def admit(self, url, member, start):
        """Adds `member` as a learner through `url`, starts it, and promotes it when it has caught up."""
        added = self.call(url, 'cluster/member/add', {'peerURLs': [peer_url(member)], 'isLearner': True})
        start()
        self.await_page(member, f'https://{HOST}:{member.client}', '/livez')
        learner = {'ID': added['member']['ID']}
        wait('the promotion', lambda: self.request(url, '/v3/cluster/member/promote', learner)[0] == 200)


def peer_url(member):
    return f'https://{HOST}:{member.peer}'


def initial_cluster(members):
    return ','.join(f'{member.name}={peer_url(member)}' for member in members)


class RancherServer:
    """k3s and RKE2 keep the member's name and a YAML file in the data directory. They write the file at each start."""

    def __init__(self, site, member):
        self.site = site
        self.member = member
        self.metrics = f'http://127.0.0.1:{free_ports(1)[0]}'
        self.url = f'https://127.0.0.1:{member.client}'
        self.http_url = f'https://127.0.0.1:{member.spare}'
        self.client_urls = []

    def start(self, further_settings='', hosts=('127.0.0.1', HOST)):
        member, files = self.member, self.site.files
        self.client_urls = [f'https://{host}:{member.client}' for host in hosts]
        os.makedirs(files.path(member.name), mode=0o700, exist_ok=True)
        files.write(f'{member.name}/name', member.name.encode())
        files.write(f'{member.name}/config', f'''\
name: {member.name}
data-dir: {files.path(member.name)}
advertise-client-urls: {self.client_urls[-1]}
listen-client-urls: {','.join(self.client_urls)}
listen-client-http-urls: {self.http_url}
listen-peer-urls: {','.join(f'https://{host}:{member.peer}' for host in hosts)}
listen-metrics-urls: {self.metrics}
socket-options:
  reuse-port: true
  reuse-address: true
client-transport-security:
  trusted-ca-file: {files.path('ca.pem')}
  cert-file: {files.path('server.pem')}
  key-file: {files.path('server.key')}
  client-cert-auth: true
peer-transport-security:
  trusted-ca-file: {files.path('peer-ca.pem')}
  cert-file: {files.path('peer.pem')}
  key-file: {files.path('peer.key')}
  client-cert-auth: true
heartbeat-interval: 500
election-timeout: 5000
snapshot-count: 10000
experimental-watch-progress-notify-interval: 5000000000
experimental-initial-corrupt-check: true
logger: zap
log-outputs:
- stderr
{further_settings}
'''.encode())
        self.site.launch(member, [f'--config-file={files.path(member.name)}/config'])

    def new_cluster(self):
        return (f'initial-cluster-state: new\ninitial-cluster: {initial_cluster([self.member])}\n'
                f'initial-advertise-peer-urls: {peer_url(self.member)}\n')

    def found(self):
        self.start(self.new_cluster())

    def join(self):
        """The member's peer URL is only in the list of the cluster."""
        self.start(f'initial-cluster-state: existing\ninitial-cluster: {initial_cluster(self.site.all)}')

    def reset(self):
        """The member does not listen at the peer URL that it advertises."""
        self.start(self.new_cluster() + 'force-new-cluster: true', hosts=['127.0.0.1'])

    def assert_serves(self):
        self.site.assert_serves(self.member, *self.client_urls, self.http_url)
        self.site.await_page(self.member, self.metrics, '/metrics')


def k3s_founds_a_cluster_and_restarts_without_initial_settings(program):
    with Site(program) as site:
        server = RancherServer(site, site.all[0])
        server.found()
        server.assert_serves()
        server.member.kill()
        server.start()
        server.assert_serves()
        assert site.call(server.url, 'kv/range', {'key': b64(server.url)})['kvs'][0]['version'] == '2'
        assert [each['peerURLs'] for each in site.call(server.url, 'cluster/member/list', {})['members']] == [
            [peer_url(server.member)]]


def rke2_joins_a_second_server_and_resets_the_cluster(program):
    with Site(program, 2) as site:
        first, second = (RancherServer(site, member) for member in site.all)
        first.found()
        first.assert_serves()
        site.admit(first.url, second.member, second.join)
        second.assert_serves()
        for member in site.all:
            member.kill()
        first.reset()
        first.assert_serves()


def kubeasz_has_flags_and_a_plain_local_url(program):
    """One CA and one certificate serve both ports, and the two client URLs have the same port number."""
    with Site(program, 3) as site:
        for member in site.all:
            site.launch(member, [
                f'--name={member.name}', f'--data-dir={member.name}', '--wal-dir=',
                f'--listen-client-urls=https://{HOST}:{member.client},http://127.0.0.1:{member.client}',
                f'--advertise-client-urls=https://{HOST}:{member.client}',
                f'--listen-peer-urls={peer_url(member)}', f'--initial-advertise-peer-urls={peer_url(member)}',
                f'--initial-cluster={initial_cluster(site.all)}', '--initial-cluster-state=new',
                '--initial-cluster-token=etcd-cluster-0',
                '--trusted-ca-file=ca.pem', '--cert-file=server.pem', '--key-file=server.key',
                '--peer-trusted-ca-file=ca.pem', '--peer-cert-file=server.pem', '--peer-key-file=server.key',
                '--auto-compaction-mode=periodic', '--auto-compaction-retention=1', '--snapshot-count=50000',
                f'--max-request-bytes={10 << 20}', f'--quota-backend-bytes={8 << 30}'])
        for member in site.all:
            site.assert_serves(member, f'https://{HOST}:{member.client}', f'http://127.0.0.1:{member.client}')


def apisix_has_variables_in_a_compose_file(program):
    """The original leaves the peer URLs at their default, a fixed port."""
    with Site(program) as site:
        member = site.all[0]
        url, peer = f'http://{HOST}:{member.client}', f'http://localhost:{member.peer}'
        site.launch(member, variables=[
            f'ETCD_LISTEN_CLIENT_URLS={url}', f'ETCD_ADVERTISE_CLIENT_URLS=http://localhost:{member.client}',
            f'ETCD_LISTEN_PEER_URLS={peer}', f'ETCD_INITIAL_ADVERTISE_PEER_URLS={peer}',
            'ETCD_DATA_DIR=data', 'ETCD_ENABLE_V2=true', 'ALLOW_NONE_AUTHENTICATION=yes'])
        site.assert_serves(member, url)


def apisix_has_a_file_with_empty_and_obsolete_keys(program):
    with Site(program) as site:
        member = site.all[0]
        url, peer = f'http://127.0.0.1:{member.client}', f'http://127.0.0.1:{member.peer}'
        empty = ''.join(f'{key}:\n' for key in ('data-dir', 'wal-dir', 'initial-cluster', 'cors', 'discovery',
                                                'discovery-srv', 'discovery-proxy'))
        no_tls = '{trusted-ca-file: , cert-file: , key-file: , auto-tls: false, client-cert-auth: false}'
        site.files.write('etcd.yml', f'''\
# Keys without a value keep their defaults.
{empty}
name: 'default'
listen-client-urls: {url}
advertise-client-urls: {url}
listen-peer-urls: {peer}
initial-advertise-peer-urls: {peer}
initial-cluster-state: 'new'
initial-cluster-token: 'etcd-cluster'
force-new-cluster: false
strict-reconfig-check: false
client-transport-security: {no_tls}
peer-transport-security: {no_tls}

election-timeout: 1000
heartbeat-interval: 100
auto-compaction-retention: "1"
auto-compaction-mode: periodic
quota-backend-bytes: 0
snapshot-count: 10000
max-wals: 5
max-snapshots: 5

logger: zap
log-outputs: [stderr]
debug: false
enable-pprof: true

# etcd 3.6 has dropped most of these.
enable-v2: true
discovery-fallback: 'proxy'
proxy: 'off'
proxy-dial-timeout: 1000
proxy-read-timeout: 0
proxy-write-timeout: 5000
proxy-refresh-interval: 30000
proxy-failure-wait: 5000
'''.encode())
        site.launch(member, ['--config-file', 'etcd.yml'])
        site.assert_serves(member, url)


OPENSHIFT_CIPHERS = ['TLS_AES_128_GCM_SHA256', 'TLS_AES_256_GCM_SHA384', 'TLS_CHACHA20_POLY1305_SHA256',
                     *(f'TLS_ECDHE_{key}_WITH_{cipher}' for key in ('ECDSA', 'RSA')
                       for cipher in ('AES_128_GCM_SHA256', 'AES_256_GCM_SHA384', 'CHACHA20_POLY1305_SHA256'))]


def start_openshift_pod(site, member, cluster, state, unix_url):
    site.launch(member, [
        f'--listen-client-urls=https://{HOST}:{member.client},{unix_url}',
        f'--advertise-client-urls=https://{HOST}:{member.client}',
        f'--listen-peer-urls={peer_url(member)}', f'--initial-advertise-peer-urls={peer_url(member)}',
        f'--listen-metrics-urls=https://{HOST}:{member.spare}', '--metrics=extensive',
        '--client-cert-auth=true', '--trusted-ca-file=ca.pem', '--cert-file=server.pem', '--key-file=server.key',
        '--peer-client-cert-auth=true', '--peer-trusted-ca-file=peer-ca.pem', '--peer-cert-file=peer.pem',
        '--peer-key-file=peer.key',
        '--snapshot-count=10000', '--experimental-initial-corrupt-check=true', '--log-level=info', '--logger=zap',
    ], [
        f'ETCD_NAME={member.name}', f'ETCD_DATA_DIR={member.name}',
        f'ETCD_INITIAL_CLUSTER={initial_cluster(cluster)}', f'ETCD_INITIAL_CLUSTER_STATE={state}',
        'ETCD_HEARTBEAT_INTERVAL=100', 'ETCD_ELECTION_TIMEOUT=1000', f'ETCD_QUOTA_BACKEND_BYTES={8 << 30}',
        f'ETCD_CIPHER_SUITES={",".join(OPENSHIFT_CIPHERS)}', 'ETCD_TLS_MIN_VERSION=TLS1.2',
        'ETCD_SOCKET_REUSE_ADDRESS=true', 'ETCD_ENABLE_PPROF=true', 'ETCD_EXPERIMENTAL_MAX_LEARNERS=3',
        'ETCD_EXPERIMENTAL_WARNING_APPLY_DURATION=200ms', 'ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s',
        # The pod has these too. They are no settings of etcd.
        'ETCD_IMAGE=registry.test/etcd', 'ETCD_STATIC_POD_VERSION=7', 'ETCD_UNSUPPORTED_ARCH=arm64',
        'ETCDCTL_API=3', 'ETCDCTL_CACERT=ca.pem', 'ETCDCTL_CERT=client.pem', 'ETCDCTL_KEY=client.key',
        f'ETCDCTL_ENDPOINTS=https://{HOST}:{member.client}', f'ALL_ETCD_ENDPOINTS=https://{HOST}:{member.client}'])


def openshift_has_flags_and_variables_and_joins_as_a_learner(program):
    with Site(program, 2) as site:
        bootstrap, member = site.all
        bootstrap_url, unix_url = f'https://{HOST}:{bootstrap.client}', f'unixs://{HOST}:0'
        start_openshift_pod(site, bootstrap, [bootstrap], 'new', 'unixs://127.0.0.1:0')
        site.assert_serves(bootstrap, bootstrap_url)
        site.admit(bootstrap_url, member, lambda: start_openshift_pod(site, member, site.all, 'existing', unix_url))
        site.assert_serves(member, f'https://{HOST}:{member.client}', unix_url)
        site.await_page(member, f'https://{HOST}:{member.spare}', '/metrics')


def main():
    program = [os.path.abspath(os.path.join(sys.argv[1], 'lockstepd')), 'etcd']
    return run_tests({test.__name__.replace('_', ' '): lambda test=test: test(program) for test in (
        k3s_founds_a_cluster_and_restarts_without_initial_settings, rke2_joins_a_second_server_and_resets_the_cluster,
        kubeasz_has_flags_and_a_plain_local_url, apisix_has_variables_in_a_compose_file,
        apisix_has_a_file_with_empty_and_obsolete_keys, openshift_has_flags_and_variables_and_joins_as_a_learner)})


if __name__ == '__main__':
    sys.exit(main())
