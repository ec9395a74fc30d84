"""Complete configurations in the forms that installers of etcd write: each starts and serves at all its client URLs.

Only paths, ports and hosts differ from a real installation: a second loopback address stands for the machine's own
address and for the wildcard address.
"""

import os
import ssl

from harness import AUTHORITY, ETCD_MODE, b64, free_ports
from url_requests import call_url, wait_url

HOST = '127.0.0.2'
CLIENT = ['extendedKeyUsage=clientAuth']
MEMBER = [f'subjectAltName=DNS:localhost,IP:127.0.0.1,IP:{HOST}', 'extendedKeyUsage=serverAuth,clientAuth']


def with_certificates(cluster):
    """Creates one CA for the client port and another for the peer port. Requests then verify the server."""
    files = cluster.certificates
    for name in ('ca', 'peer-ca'):
        files.make(name, extensions=AUTHORITY)
    files.make('client', 'ca', CLIENT)
    files.make('server', 'ca', MEMBER)
    files.make('peer', 'peer-ca', MEMBER)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.load_verify_locations(files.path('ca.pem'))
    tls.load_cert_chain(files.path('client.pem'), files.path('client.key'))
    for member in cluster:
        member.tls = tls
    return cluster


def launch(member, flags=(), variables=()):
    """Starts the member in etcd mode with only these flags and environment variables."""
    member.spawn('env', '-i', *variables, member.programs / 'lockstepd', 'etcd', *flags)


def assert_serves(member, *urls):
    for url in urls:
        wait_url(member, url, '/readyz')
        value = b64(os.urandom(8))
        call_url(member, url, 'kv/put', {'key': b64(url), 'value': value})
        assert [kv['value'] for kv in call_url(member, url, 'kv/range', {'key': b64(url)})['kvs']] == [value]


def add_as_learner(url, member, start):
    """Adds `member` through `url`, calls start(), and promotes the member when it has caught up."""
    added = call_url(member, url, 'cluster/member/add', {'peerURLs': [peer_url(member)], 'isLearner': True})
    start()
    wait_url(member, client_url(member), '/livez')
    wait_url(member, url, '/v3/cluster/member/promote', {'ID': added['member']['ID']})


def client_url(member):
    return f'https://{HOST}:{member.client_port}'


def peer_url(member):
    return f'https://{HOST}:{member.peer_port}'


def initial_cluster(members):
    return ','.join(f'{member.name}={peer_url(member)}' for member in members)


class RancherServer:
    """k3s and RKE2 keep the member's name and a YAML file in the data directory. They write the file at each start."""

    def __init__(self, member):
        self.member = member
        self.metrics = f'http://127.0.0.1:{free_ports(1)[0]}'
        self.url = f'https://127.0.0.1:{member.client_port}'
        self.http_url = f'https://127.0.0.1:{member.spare_port}'
        self.client_urls = []

    def start(self, extra_settings='', hosts=('127.0.0.1', HOST)):
        member, files = self.member, self.member.cluster.certificates
        self.client_urls = [f'https://{host}:{member.client_port}' for host in hosts]
        os.makedirs(files.path(member.name), mode=0o700, exist_ok=True)
        files.write(f'{member.name}/name', member.name.encode())
        files.write(f'{member.name}/config', f'''\
name: {member.name}
data-dir: {files.path(member.name)}
advertise-client-urls: {self.client_urls[-1]}
listen-client-urls: {','.join(self.client_urls)}
listen-client-http-urls: {self.http_url}
listen-peer-urls: {','.join(f'https://{host}:{member.peer_port}' for host in hosts)}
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
{extra_settings}
'''.encode())
        launch(member, [f'--config-file={files.path(member.name)}/config'])

    def bootstrap_settings(self):
        return (f'initial-cluster-state: new\ninitial-cluster: {initial_cluster([self.member])}\n'
                f'initial-advertise-peer-urls: {peer_url(self.member)}\n')

    def bootstrap(self):
        self.start(self.bootstrap_settings())

    def join(self):
        """The member's peer URL is only in initial-cluster."""
        self.start(f'initial-cluster-state: existing\ninitial-cluster: {initial_cluster(self.member.cluster)}')

    def reset(self):
        """The member does not listen at the peer URL that it advertises."""
        self.start(self.bootstrap_settings() + 'force-new-cluster: true', hosts=['127.0.0.1'])

    def assert_serves(self):
        assert_serves(self.member, *self.client_urls, self.http_url)
        wait_url(self.member, self.metrics, '/metrics')


def test_k3s_bootstraps_and_restarts_without_initial_settings(new_cluster):
    cluster = with_certificates(new_cluster(1, ETCD_MODE))
    server = RancherServer(cluster[1])
    server.bootstrap()
    server.assert_serves()
    server.member.kill()
    server.start()
    server.assert_serves()
    assert server.member.try_call('kv/range', {'key': b64(server.url)})['kvs'][0]['version'] == '2'
    assert [each['peerURLs'] for each in server.member.try_call('cluster/member/list')['members']] == [
        [peer_url(server.member)]]


def test_rke2_joins_a_second_server_and_resets_the_cluster(new_cluster):
    cluster = with_certificates(new_cluster(2, ETCD_MODE))
    first, second = (RancherServer(member) for member in cluster)
    first.bootstrap()
    first.assert_serves()
    add_as_learner(first.url, second.member, second.join)
    second.assert_serves()
    cluster.kill()
    first.reset()
    first.assert_serves()


def test_kubeasz_has_flags_and_a_plain_local_url(new_cluster):
    """One CA and one certificate serve both ports, and the two client URLs have the same port number."""
    cluster = with_certificates(new_cluster(3, ETCD_MODE))
    for member in cluster:
        launch(member, [
            f'--name={member.name}', f'--data-dir={member.name}', '--wal-dir=',
            f'--listen-client-urls={client_url(member)},http://127.0.0.1:{member.client_port}',
            f'--advertise-client-urls={client_url(member)}',
            f'--listen-peer-urls={peer_url(member)}', f'--initial-advertise-peer-urls={peer_url(member)}',
            f'--initial-cluster={initial_cluster(cluster)}', '--initial-cluster-state=new',
            '--initial-cluster-token=etcd-cluster-0',
            '--trusted-ca-file=ca.pem', '--cert-file=server.pem', '--key-file=server.key',
            '--peer-trusted-ca-file=ca.pem', '--peer-cert-file=server.pem', '--peer-key-file=server.key',
            '--auto-compaction-mode=periodic', '--auto-compaction-retention=1', '--snapshot-count=50000',
            f'--max-request-bytes={10 << 20}', f'--quota-backend-bytes={8 << 30}'])
    for member in cluster:
        assert_serves(member, client_url(member), f'http://127.0.0.1:{member.client_port}')


def test_apisix_has_variables_in_a_compose_file(member):
    """The original leaves the peer URLs at their default, a fixed port."""
    url, peer = f'http://{HOST}:{member.client_port}', f'http://localhost:{member.peer_port}'
    launch(member, variables=[
        f'ETCD_LISTEN_CLIENT_URLS={url}', f'ETCD_ADVERTISE_CLIENT_URLS=http://localhost:{member.client_port}',
        f'ETCD_LISTEN_PEER_URLS={peer}', f'ETCD_INITIAL_ADVERTISE_PEER_URLS={peer}',
        'ETCD_DATA_DIR=data', 'ETCD_ENABLE_V2=true', 'ALLOW_NONE_AUTHENTICATION=yes'])
    assert_serves(member, url)


def test_apisix_has_a_file_with_empty_and_obsolete_keys(member):
    url, peer = member.client_url, member.peer_url
    empty = ''.join(f'{key}:\n' for key in ('data-dir', 'wal-dir', 'initial-cluster', 'cors', 'discovery',
                                            'discovery-srv', 'discovery-proxy'))
    no_tls = '{trusted-ca-file: , cert-file: , key-file: , auto-tls: false, client-cert-auth: false}'
    (member.directory / 'etcd.yml').write_text(f'''\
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
''')
    launch(member, ['--config-file', 'etcd.yml'])
    assert_serves(member, url)


OPENSHIFT_CIPHERS = ['TLS_AES_128_GCM_SHA256', 'TLS_AES_256_GCM_SHA384', 'TLS_CHACHA20_POLY1305_SHA256',
                     *(f'TLS_ECDHE_{key}_WITH_{cipher}' for key in ('ECDSA', 'RSA')
                       for cipher in ('AES_128_GCM_SHA256', 'AES_256_GCM_SHA384', 'CHACHA20_POLY1305_SHA256'))]


def start_openshift_pod(member, cluster, state, unix_url):
    launch(member, [
        f'--listen-client-urls={client_url(member)},{unix_url}',
        f'--advertise-client-urls={client_url(member)}',
        f'--listen-peer-urls={peer_url(member)}', f'--initial-advertise-peer-urls={peer_url(member)}',
        f'--listen-metrics-urls=https://{HOST}:{member.spare_port}', '--metrics=extensive',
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
        # The pod has these too. They are not settings of etcd.
        'ETCD_IMAGE=registry.test/etcd', 'ETCD_STATIC_POD_VERSION=7', 'ETCD_UNSUPPORTED_ARCH=arm64',
        'ETCDCTL_API=3', 'ETCDCTL_CACERT=ca.pem', 'ETCDCTL_CERT=client.pem', 'ETCDCTL_KEY=client.key',
        f'ETCDCTL_ENDPOINTS={client_url(member)}', f'ALL_ETCD_ENDPOINTS={client_url(member)}'])


def test_openshift_has_flags_and_variables_and_joins_as_a_learner(new_cluster):
    cluster = with_certificates(new_cluster(2, ETCD_MODE))
    bootstrap, member = cluster
    unix_url = f'unixs://{HOST}:0'
    start_openshift_pod(bootstrap, [bootstrap], 'new', 'unixs://127.0.0.1:0')
    assert_serves(bootstrap, client_url(bootstrap))
    add_as_learner(client_url(bootstrap), member, lambda: start_openshift_pod(member, cluster, 'existing', unix_url))
    assert_serves(member, client_url(member), unix_url)
    wait_url(member, f'https://{HOST}:{member.spare_port}', '/metrics')
