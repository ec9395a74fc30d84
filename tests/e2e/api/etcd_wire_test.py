"""The HTTP and WebSocket details that etcd's clients rely on, and the responses that they get during an election."""

import json
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import ETCD_MODE, Background, b64, rpc, run, wait
from harness.auth import FAST_BCRYPT, enable_auth, new_token
from harness.websocket import CLOSE, CONTINUATION, PING, PONG, WebSocket, websocket_frame

KEY = {'key': b64('k')}
WATCH = {'create_request': KEY}
LARGE = 'x' * 1_000_000


@pytest.fixture
def member(etcd_member):
    return etcd_member


def raw_watch(member, **fields):
    """Posts a watch request. Returns the connection as a file, positioned at the body, and the response headers."""
    body = json.dumps({'create_request': KEY | fields})
    with member.socket() as connection:
        connection.sendall(f'POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n{body}'.encode())
        stream = connection.makefile('rb')
    return stream, b''.join(iter(stream.readline, b'\r\n')).decode()


def read_chunk(stream):
    """Returns the watch response in the next HTTP chunk."""
    chunk = stream.read(int(stream.readline(), 16))
    stream.readline()
    return json.loads(chunk)['result']


def wait_no_watchers(member):
    wait('no watchers', lambda: member.metrics()['etcd_debugging_mvcc_watcher_total'] == 0, 40)


def test_authority_header_may_be_a_url(member):
    member.start().put('k')
    for command in (['endpoint', 'status'], ['endpoint', 'hashkv'], ['defrag']):
        run('etcdctl', f'--endpoints={member.client_url}', *command)


def test_json_is_served_over_http2(member):
    def curl(path, data):
        return ['curl', '-skN', '--noproxy', '*', '--max-time', '30', '--data-binary', data,
                '-w', ' %{http_version} %{http_code}', f'{member.client_url}/v3/{path}']

    def post(path, request):
        body, version, status = run(*curl(path, '@-'), stdin=json.dumps(request)).stdout.rsplit(' ', 2)
        assert version == '2'
        return int(status), json.loads(body)

    member.cluster.client_scheme = 'https'
    member.cluster.certificates.make('server')
    member.start('--cert-file=server.pem', '--key-file=server.key')
    with Background(*curl('watch', json.dumps(WATCH))) as watch:
        wait('the first response', lambda: watch.out)
        assert json.loads(watch.out[0])['result']['created']
        assert post('kv/put', {**KEY, 'value': b64(LARGE)})[0] == 200
        wait('the event', lambda: len(watch.out) > 1)
        assert json.loads(watch.out[1])['result']['events'][0]['kv']['value'] == b64(LARGE)
        assert post('kv/range', KEY)[1]['kvs'][0]['value'] == b64(LARGE)
        assert post('kv/put', {})[0] == 400
        assert post('kv/put', {**KEY, 'value': b64(LARGE * 30)})[0] == 429
        member.process.terminate()
        assert watch.process.wait(20) == 0  # the stream was closed cleanly


def test_watch_response_is_one_chunk(member):
    stream, headers = raw_watch(member.start())
    with stream:
        assert ' 200 ' in headers and read_chunk(stream)['created']
        for size in (10, 7000, 1_000_000, 11):
            member.put('k', 'x' * size)
            assert read_chunk(stream)['events'][0]['kv']['value'] == b64('x' * size)
    wait_no_watchers(member)


def test_watch_response_stays_below_4_mib(member):
    member.start().put('k', LARGE)
    with raw_watch(member, prev_kv=True)[0] as stream, ThreadPoolExecutor(12) as pool:
        read_chunk(stream)
        puts = [pool.submit(member.put, 'k', LARGE) for _ in range(12)]
        assert all(len(read_chunk(stream)['events']) == 1 for _ in puts)


def test_websocket_carries_watches(member):
    watch = WebSocket(member.start('--cors=https://app.test'), '/v3/watch', 'Origin: https://app.test')
    assert 's3pPLMBiTxaQ9kYGzzhZRbK+xOo=' in watch.headers  # the example of RFC 6455
    watch.send(WATCH)
    assert watch.receive()['result']['created']
    member.put('k', LARGE)
    assert watch.receive()['result']['events'][0]['kv']['value'] == b64(LARGE)
    watch.send('ping', PING)
    assert watch.receive() == PONG
    watch.send({'cancel_request': {}})
    assert watch.receive()['result']['canceled']
    unary = WebSocket(member, '/v3/kv/range')
    unary.send({**KEY, 'count_only': True})
    assert (unary.receive()['count'], unary.receive(), unary.stream.read()) == ('1', CLOSE, b'')
    assert ' 403 ' in WebSocket(member, '/v3/watch', 'Origin: https://other.test').headers
    member.process.terminate()
    assert member.wait_exit(20) == -signal.SIGTERM and watch.stream.read() == b''


def test_websocket_accepts_fragments_and_bursts(member):
    watch = WebSocket(member.start(), '/v3/watch')
    request = json.dumps(WATCH).encode()
    watch.write(websocket_frame(request[:9], is_last=False) + websocket_frame(b'ping', PING)
                + websocket_frame(request[9:], CONTINUATION))
    assert watch.receive() == PONG and watch.receive()['result']['created']
    watch.write(websocket_frame(request) * 1000)
    assert [watch.receive()['result']['watch_id'] for _ in range(1000)] == [str(n + 1) for n in range(1000)]
    watch.write(websocket_frame(b' ' * 40_000, is_last=False) + websocket_frame(b' ' * 40_000, CONTINUATION))
    assert watch.receive() == CLOSE
    wait_no_watchers(member)


def test_browser_authenticates_a_websocket(member):
    def can_watch(*headers):
        watch = WebSocket(member, '/v3/watch', *headers)
        assert ('Sec-WebSocket-Protocol: Bearer\r\n' in watch.headers) == any('Bearer,' in each for each in headers)
        watch.send({'create_request': {'key': b64('alice/k')}})
        return 'canceled' not in watch.receive()['result']

    member.start(FAST_BCRYPT, '--cors=*,https://app.test').put('k')
    assert can_watch('Cookie: token=of-another-application')
    token = new_token(enable_auth(member), 'alice')
    subprotocol, cookie = f'Sec-WebSocket-Protocol: Bearer, {token}', f'Cookie: a=b; token={token}'
    assert can_watch(subprotocol, 'Origin: https://other.test', 'Cookie: token=stale')
    assert can_watch(f'Authorization: {token}') and can_watch(cookie)
    assert not can_watch() and not can_watch('Sec-WebSocket-Protocol: Bearer, none.1')
    for origin in ('https://app.test', 'http://node.test', 'https://node.test'):
        assert can_watch(cookie, f'Origin: {origin}')
    for origin in ('https://other.test', 'http://app.test', 'http://node.test:81', 'http://node.test.x', 'null'):
        assert not can_watch(cookie, f'Origin: {origin}')
    assert member.try_put('alice/k', headers={'Cookie': f'token={token}'})['message'].endswith('user name is empty')


def test_status_codes_and_headers_match_etcd(member):
    member.start(FAST_BCRYPT).put('k')
    connection = member.send('watch', WATCH)
    with connection.getresponse() as response:
        # Patroni cancels a watch through the socket, which http.client drops after "Connection: close".
        assert response.chunked and response.headers['Date'] and connection.sock is not None
    connection.close()
    for path, location in (('//version?a', '/version?a'), ('/v3//kv/range', '/v3/kv/range'), ('//\\a.test', None)):
        status, _, headers = member.request('POST', path)
        assert (status, headers['Location']) == (307 if location else 404, location)
    assert [member.request('POST', path).status for path in ('/v3alpha/kv/range', '/health')] == [404, 405]
    status, _, headers = member.request('GET', '/v3/watch', headers={'Upgrade': 'websocket'})
    assert (status, headers['Sec-WebSocket-Version']) == (400, '13')
    enable_auth(member)
    status, _, headers = member.request('POST', '/v3/kv/range', json.dumps(KEY), {'Authorization': 'none.1'})
    assert status == 401 and headers['WWW-Authenticate']
    status, _, headers = member.request('POST', '/v3/lease/keepalive', '{"ID":1}')
    assert (status, headers['Transfer-Encoding']) == (400, 'chunked')


def test_cors_preflight_and_large_headers_are_accepted(member):
    member.start('--cors=*')
    for path in ('/', '/health', '/v3/kv/range'):
        status, _, headers = member.request('OPTIONS', path)
        assert (status, headers['Access-Control-Allow-Origin']) == (200, '*'), path
    assert 'header' in member.try_put('k', headers={'Cookie': 'x' * 30_000})


def test_deadline_cancels_a_lock_waiter(member):
    member.start().call('lock/lock', {'name': b64('l')})
    assert member.try_call('lock/lock', {'name': b64('l')}, headers={'Grpc-Timeout': '200m'})['code'] == 4
    wait("the deletion of the waiter's key", lambda: len(member.kvs()) == 1, 40)  # before its lease expires


def test_watches_leave_connections_for_leases(member):
    member.start(wrapper=['prlimit', '--nofile=600']).call('lease/grant', {'ID': 7, 'TTL': 60})
    watches = [raw_watch(member) for _ in range(109)]
    assert [' 200 ' in headers for _, headers in watches] == [True] * 108 + [False]
    assert member.try_call('lease/keepalive', {'ID': 7})['result']['TTL'] == '60'


def test_single_voter_leads_immediately(member):
    for revision in ('2', '3'):
        member.start('--heartbeat-interval=5000', '--election-timeout=50000')
        assert member.try_put('k', timeout=20)['header']['revision'] == revision
        member.kill()


def test_requests_wait_for_the_next_leader(new_cluster):
    cluster = new_cluster(3, ETCD_MODE).start()
    assert 'header' in cluster[1].try_call('lease/grant', {'ID': 7, 'TTL': 60})
    cluster.leader().kill()
    with ThreadPoolExecutor() as pool:
        renewal, lease, read = pool.map(lambda path: cluster.running()[0].try_call(path, {'ID': 7, **KEY}),
                                        ('lease/keepalive', 'lease/timetolive', 'kv/range'))
    assert renewal['result']['TTL'] == '60' and 'header' in lease and 'header' in read


def test_leadership_transfer_fails_no_request(new_cluster):
    cluster = new_cluster(3, ETCD_MODE).start()
    cluster[1].call('lease/grant', {'ID': 7, 'TTL': 60})
    done = threading.Event()

    def send_requests(member):
        while not done.is_set():
            assert 'error' not in member.try_put('k')
            assert 'error' not in member.try_call('kv/range', KEY)
            assert 'error' not in member.try_call('lease/keepalive', {'ID': 7})

    with ThreadPoolExecutor(6) as pool:
        clients = [pool.submit(send_requests, member) for member in cluster.members * 2]
        try:
            for _ in range(10):
                time.sleep(0.2)
                leader = cluster.leader()
                target = cluster[leader.id % 3 + 1].call('maintenance/status')['header']['member_id']
                leader.try_call('maintenance/transfer-leadership', {'targetID': target})
        finally:
            done.set()
    for client in clients:
        client.result()
    assert int(cluster.leader().call('maintenance/status')['raftTerm']) > 5


def test_hasleader_applies_to_every_call(new_cluster):
    member, other = new_cluster(2, ETCD_MODE).start('--heartbeat-interval=50', '--election-timeout=300')
    required = {'headers': {'Grpc-Metadata-hasleader': 'true'}}
    wait('a put with the header', lambda: 'header' in member.try_put('k', **required))
    other.kill()
    wait('no leader', lambda: 'leader' not in member.call('maintenance/status'))
    stale = {**KEY, 'serializable': True}
    assert member.try_call('kv/range', stale)['count'] == '1'
    for response in (member.try_call('kv/range', stale, **required), member.try_put('k', **required)):
        assert response['message'] == 'etcdserver: no leader'
    time.sleep(1)  # a stream is refused after three election timeouts
    assert member.try_call('watch', WATCH, **required)['error']['message'] == 'etcdserver: no leader'


def test_linearizable_member_list_waits_for_a_leader(new_cluster):
    cluster = new_cluster(2, ETCD_MODE).start('--heartbeat-interval=50', '--election-timeout=300')
    member = cluster.leader()
    other, = cluster.others(member)
    client = rpc.Client(member)
    other.pause()
    wait('no leader', lambda: 'leader' not in member.call('maintenance/status'))
    response = client.method('MemberList').future({'linearizable': True}, timeout=60)
    time.sleep(0.5)
    other.resume()
    assert len(response.result().members) == 2


def test_readiness_requires_a_linearizable_read(new_cluster):
    cluster = new_cluster(2, ETCD_MODE).start('--heartbeat-interval=400', '--election-timeout=4000')
    leader = cluster.leader()
    wait('readiness', lambda: '[+]non_learner ok' in leader.request('GET', '/readyz?verbose').body)
    cluster.others(leader)[0].pause()
    status, body, _ = leader.request('GET', '/readyz')
    assert status == 503 and 'a linearizable read has failed' in body
    assert leader.request('GET', '/health?serializable=true').status == 200
