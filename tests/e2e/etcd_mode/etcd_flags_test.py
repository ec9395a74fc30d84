"""etcd's flags far from their defaults, and the layouts of installers, as a client sees them.

Requests are sent once, without retries: like etcd, a member must serve them as soon as its port is open.
"""

import time

import pytest

from harness import AUTHORITY, ETCD_MODE, b64, ok, wait
from url_requests import call_url, request_url, wait_url

TLS = ['--cert-file=server.pem', '--key-file=server.key', '--trusted-ca-file=ca.pem', '--client-cert-auth']


@pytest.fixture
def cluster(new_cluster):
    return new_cluster(3, ETCD_MODE)


@pytest.fixture
def member(new_cluster):
    """A stopped member whose client port has mTLS. Its requests present a certificate."""
    member, = cluster = new_cluster(1, ETCD_MODE, flags=TLS, client_scheme='https')
    cluster.certificates.make('ca', extensions=AUTHORITY)
    cluster.certificates.make('server', 'ca')
    member.tls = cluster.certificates.context('server')
    return member


def read(member):
    return member.try_call('kv/range', {'key': b64('k')})


def member_names(member):
    return sorted(each['name'] for each in member.try_call('cluster/member/list')['members'])


def outcome(response):
    return response.get('message', 'ok').removeprefix('etcdserver: ')


def puts(key_bytes, value_bytes):
    return lambda member: outcome(member.try_put('k' * key_bytes, 'v' * value_bytes))


def transacts(count):
    operations = [{'request_put': {'key': b64(f'k{i}')}} for i in range(count)]
    return lambda member: outcome(member.try_call('kv/txn', {'success': operations}))


def reads_history(member):
    for _ in range(3):
        member.try_put('k')
    return outcome(member.try_call('kv/range', {'key': b64('k'), 'revision': 2}))


def notifications_in_2_s(member):
    request = {'create_request': {'key': b64('k'), 'progress_notify': True}}
    count = member.send('watch', request, {'Grpc-Timeout': '2S'}).getresponse().read().count(b'"result"') - 1
    return 'many' if count > 5 else count


def drops_silent_client(member):
    """Whether a silent HTTP/2 client is disconnected within 6 s."""
    with member.socket(timeout=6) as connection:
        connection.sendall(b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0')
        try:
            while connection.recv(4096):
                pass
        except TimeoutError:
            return False
        return True


def allowed_origin(origin):
    return lambda member: member.request('GET', '/version', headers={'Origin': origin}).headers.get(
        'Access-Control-Allow-Origin')


def status_for_host(host):
    return lambda member: member.request('POST', '/v3/kv/range', '{"key": "aw=="}', {'Host': host}).status


def client_url_count(member):
    member.wait_log('ready to serve')
    return len(member.try_call('cluster/member/list')['members'][0]['clientURLs'])


LONG_URLS = ','.join(f'http://{letter * 50}.{"d" * 40}.test:2379' for letter in 'abc')

FLAG_EFFECTS = [
    ('--max-request-bytes=100', puts(1, 50), 'ok'),
    ('--max-request-bytes=100', puts(1, 200), 'request is too large'),
    ('--max-request-bytes=104857600', puts(1, 12_000_000), 'ok'),
    ('--max-request-bytes=1572864', puts(1_000_000, 1), 'ok'),
    ('--max-txn-ops=2', transacts(3), 'too many operations in txn request'),
    ('--max-txn-ops=100000', transacts(20_000), 'ok'),
    ('--snapshot-count=1', reads_history, 'ok'),
    ('--snapshot-count=100000000000', reads_history, 'ok'),
    ('--quota-backend-bytes=9000000000000', puts(1, 1), 'ok'),
    ('--auto-compaction-retention=10000', reads_history, 'ok'),
    ('--auto-compaction-retention= --initial-cluster-token= --pre-vote=t --enable-v2', reads_history, 'ok'),
    ('--auto-compaction-mode=revision --auto-compaction-retention=5m', reads_history, 'ok'),
    ('--watch-progress-notify-interval=1ms', notifications_in_2_s, 'many'),
    ('--watch-progress-notify-interval=0s', notifications_in_2_s, 0),
    ('--grpc-keepalive-interval=1s --grpc-keepalive-timeout=1s', drops_silent_client, True),
    ('--grpc-keepalive-interval=0 --grpc-keepalive-timeout=1s', drops_silent_client, False),
    ('--enable-grpc-gateway=false', lambda member: member.request('POST', '/v3/kv/range', '{}').status, 404),
    ('--cors=https://a.test,https://b.test', allowed_origin('https://b.test'), 'https://b.test'),
    ('--enable-distributed-tracing', lambda member: 'tracing has no effect' in member.log(), True),
    ('--cors=https://a.test', allowed_origin('https://b.test'), None),
    ('--host-whitelist=a.test,::1', status_for_host('a.test'), 200),
    ('--host-whitelist=a.test,::1', status_for_host('[::1]:2379'), 200),
    ('--host-whitelist=a.test', status_for_host('a.test.evil.test:2379'), 421),
    ('--host-whitelist=a.test,*', status_for_host('b.test'), 200),
    (f'--advertise-client-urls={LONG_URLS}', client_url_count, 2),
    ('--advertise-client-urls=unix://socket:0', client_url_count, 1),
    ('--log-level=info', lambda member: member.request('GET', '/version', port=member.peer_port).status, 200),
    ('--log-level=info', lambda member: member.request('GET', '/metrics', port=member.peer_port).status, 404),
    ('--lockstep-settings=key-bytes-max=8,open-files-max=2000', lambda member: puts(9, 1)(member) == 'ok', False),
]


@pytest.mark.parametrize('flags, observe, expected', FLAG_EFFECTS, ids=[row[0][:70] for row in FLAG_EFFECTS])
def test_flag_takes_effect(etcd_member, flags, observe, expected):
    assert observe(etcd_member.start(*flags.split())) == expected


def test_lockstep_settings_rejects_identity_and_invalid_values(etcd_member):
    for setting in ('node-id=2', 'trusted-ca-file=', 'nothing=1', 'open-files-max', 'open-files-max=many',
                    'audit-log=no/such/file', 'audit-log=.'):
        error = etcd_member.run('--check-config', f'--lockstep-settings={setting}', code=2).stderr
        assert setting.split('=')[0] in error


def test_https_and_a_local_http_port_as_in_kubeasz(member):
    member.start(f'--listen-client-urls={member.client_url},http://127.0.0.1:{member.spare_port}',
                 '--host-whitelist=a.test')
    assert member.request('GET', '/version', port=member.spare_port).status == 421
    ok(member.try_put('k'))
    ok(member.try_put('k', port=member.spare_port, headers={'Host': 'a.test'}))
    assert member.request('GET', '/version', tls=member.cluster.certificates.context()).status == 0
    assert request_url(member, f'http://{member.client}', '/version')[0] == 0
    assert 'need no certificate' in member.log()


def test_unix_socket_and_https_metrics_as_in_openshift(member):
    unix_url, metrics_url = 'unixs://127.0.0.1:0', f'https://127.0.0.1:{member.spare_port}'
    anonymous = member.cluster.certificates.context()
    for _ in range(2):  # the second start finds the socket of a killed process
        member.start(f'--listen-client-urls={member.client_url},{unix_url}', f'--listen-metrics-urls={metrics_url}')
        wait_url(member, metrics_url, '/metrics')
        assert member.request('GET', '/metrics', port=member.spare_port, tls=anonymous).status == 0
        assert request_url(member, metrics_url, '/v3/kv/range', {})[0] == 404
        assert request_url(member, unix_url, '/version')[0] == 200
        member.kill()


def test_config_file_with_an_http_port_as_in_k3s(member):
    http_url = f'https://127.0.0.1:{member.spare_port}'
    # The notations of the values are from other installers.
    (member.directory / 'config').write_text(f'''
name: m1
listen-client-urls: {member.client_url}
listen-client-http-urls: {http_url}
listen-peer-urls: {member.peer_url}
initial-advertise-peer-urls: {member.peer_url}
client-transport-security: {{cert-file: server.pem, key-file: server.key, trusted-ca-file: ca.pem}}
heartbeat-interval: 500
election-timeout: 5_000
quota-backend-bytes: 8.589934592e+09
log-format: ""
enable-v2: true
''')
    member.spawn(*member.program(), '--config-file=config').wait_listening()
    wait_url(member, http_url, '/version')
    call_url(member, http_url, 'kv/put', {'key': b64('k')})
    assert member.try_call('maintenance/status')['dbSizeQuota'] == '8589934592'


def test_name_may_have_spaces_and_accents(cluster):
    cluster[1].name, cluster[2].name = 'node one', 'nöde two'
    for _ in range(2):
        for member in cluster:
            member.spawn(*(word for word in member.command() if not word.startswith('--data-dir=')))
        assert member_names(cluster.leader()) == ['m3', 'node one', 'nöde two']
        ok(cluster.leader().try_put('k'))
        cluster.kill()
    assert (cluster.directory / 'nöde two.etcd').is_dir()  # the default data directory


def test_force_new_cluster(cluster):
    survivor, former_peer, lost = cluster.start()
    ok(cluster.leader().try_put('k'))
    old_id = read(survivor)['header']['cluster_id']
    cluster.kill()
    former_peer.start()
    new_ids = set()
    for flags in (['--force-new-cluster'], ['--force-new-cluster'], []):
        survivor.kill()
        response = read(survivor.start(*flags))
        ok(survivor.try_put('other'))
        assert response['kvs'][0]['value'] == b64('v') and member_names(survivor) == ['m1']
        new_ids.add(response['header']['cluster_id'])
    assert len(new_ids) == 1 and old_id not in new_ids

    former_peer.kill()
    assert 'member' in survivor.try_call('cluster/member/add', {'peerURLs': [lost.peer_url]})
    lost.start('--initial-cluster-state=existing', '--data-dir=empty', peers=[survivor, lost])
    lost.wait('the data', lambda: read(lost).get('kvs') == response['kvs'])


def test_advice_about_volumes_applies_to_etcd_mode(cluster):
    member = cluster.start()[1]
    for value in 'abcd':  # meanwhile the members' incarnations are committed
        ok(cluster.leader().try_put('k', value))
        assert read(member)['kvs'][0]['value'] == b64(value)
    member.kill()
    assert member.start('--data-dir=empty', wait=False).wait_exit() == 7
    assert 'etcdctl member add' in member.log() and '--join' not in member.log(all_starts=True)
    assert not list(cluster.directory.glob('empty/**/log.db')), 'it must not have bootstrapped'
    member.peer_port = member.spare_port
    assert 'moved-from=' in member.run('--lockstep-settings=auto-move=off', code=3).stderr.splitlines()[-1]
    member.run('--check-config', '--lockstep-settings=allow-empty-cluster=on')


def test_only_unix_client_urls(new_cluster):
    urls = {member: f'unix://{member.name}.sock:0' for member in new_cluster(2, ETCD_MODE)}
    for member, url in urls.items():
        member.start(f'--listen-client-urls={url}', f'--advertise-client-urls={url}', wait=False)
    for member, url in urls.items():
        member.wait_log('ready to serve')
        call_url(member, url, 'kv/put', {'key': b64('k')})
        call_url(member, url, 'cluster/member/list', {'linearizable': True})


def test_members_have_two_peer_urls(cluster):
    def start(member, peers, *flags):
        initial = ','.join(f'{peer.name}={url}' for peer in peers for url in reversed(urls[peer]))
        own = ','.join(urls[member])
        member.start('--listen-peer-urls', own, '--initial-advertise-peer-urls', own, '--initial-cluster', initial,
                     *flags)

    urls = {member: [f'http://127.0.0.2:{member.peer_port}', member.peer_url] for member in cluster}
    first, second, third = cluster
    for member in (first, second):
        start(member, [first, second])
    ok(first.try_put('k'))
    wait('the new member', lambda: 'member' in first.try_call('cluster/member/add', {'peerURLs': urls[third]}))
    start(third, cluster, '--initial-cluster-state=existing')
    third.wait('the data', lambda: read(third).get('kvs'))
    assert f'peers use only {third.peer_url}' in third.log()


def test_follower_forwards_member_update_to_a_moved_leader(cluster):
    def listed_urls():
        members = follower.call('cluster/member/list', {'linearizable': True})['members']
        return next(each['peerURLs'] for each in members if each['ID'] == member_id)

    moved, follower = cluster.others(cluster.start().leader())
    moved.put('k')
    member_id, old_url = moved.call('maintenance/status')['header']['member_id'], moved.peer_url
    moved.stop()
    moved.peer_port = moved.spare_port
    moved.start()
    while (leader := cluster.leader()) is not moved:
        leader.call('maintenance/transfer-leadership', {'targetID': member_id})
    assert listed_urls() == [old_url]
    follower.call('cluster/member/update', {'ID': member_id, 'peerURLs': [moved.peer_url]})
    assert listed_urls() == [moved.peer_url]


def test_log_shows_whether_a_member_was_removed(cluster):
    """Bitnami's image starts a member and waits for the first of these lines."""
    member_line, removed_line = 'established TCP streaming connection', 'has been permanently removed'
    leader = cluster.start().leader()
    removed = cluster.others(leader)[0]
    removed.wait_log(member_line)
    member_id = removed.call('maintenance/status')['header']['member_id']
    removed.kill()
    wait('the removal', lambda: 'members' in leader.try_call('cluster/member/remove', {'ID': member_id}))
    removed.start(wait=False).wait_exit()
    assert removed_line in removed.log() and member_line not in removed.log() and 'ready to serve' not in removed.log()
    assert '"level":"fatal"' in removed.run('--data-dir=/dev/null/data', code=None).stderr


def test_restarted_follower_serves_writes_immediately(cluster):
    follower = cluster.others(cluster.start().leader())[0]
    for pause in (0, 0.2, 0.5, 0.9, 1.2):  # the leader's backoff grows meanwhile
        follower.kill()
        time.sleep(pause)
        ok(read(follower.start()))
        ok(follower.try_put('k'))


def test_elections_do_not_wait_for_the_timeout(cluster):
    ok(cluster.start().leader().try_put('k'))
    cluster.kill()
    killed_at = time.monotonic()
    # Voters take turns half a heartbeat apart. On a busy machine, short turns split the vote, which costs the timeout.
    cluster.start('--election-timeout=50000', '--heartbeat-interval=2000')
    ok(cluster.leader().try_put('k'))
    assert time.monotonic() - killed_at < 20
    cluster.leader().kill()
    killed_at = time.monotonic()
    ok(cluster.leader().try_put('k'))
    assert time.monotonic() - killed_at < 40
