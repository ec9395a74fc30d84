#!/usr/bin/env python3
"""What etcd's clients send around their requests, and what they see during an election.

usage: etcd_wire_test.py BIN

BIN holds lockstepd. Speaks TAP.
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from auth_support import FAST, enable, log_in
from etcd_members import Certificates, Members, b64, wait
from nodes import Skip, run_tests
from websocket_client import CLOSE, CONTINUATION, PING, PONG, WebSocket, websocket_frame

WATCH = {'create_request': {'key': b64('k')}}


def require(program):
    if not shutil.which(program):
        raise Skip(f'there is no {program}')


def send(member, head, body=b''):
    """A connection, as a file, after a request and the headers of its response; and these."""
    with socket.create_connection(('127.0.0.1', member.client), 20) as connection:
        stream = connection.makefile('rwb')
    stream.write(f'{head}\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n'.encode() + body)
    stream.flush()
    return stream, b''.join(iter(stream.readline, b'\r\n')).decode()


def read_chunk(stream):
    chunk = stream.read(int(stream.readline(), 16))
    stream.readline()
    return chunk


def a_url_may_be_the_authority(program):
    require('etcdctl')
    with Members(program) as members:
        member = members.start()
        member.put('k')
        for command in (['endpoint', 'status'], ['endpoint', 'hashkv'], ['defrag']):
            run = subprocess.run(['etcdctl', f'--endpoints=http://127.0.0.1:{member.client}', *command],
                                 capture_output=True, text=True, check=False, timeout=60)
            assert run.returncode == 0, run.stderr


def json_is_served_over_http2(program):
    require('curl')
    with Members(program) as members:
        files = Certificates(members.directory)
        files.make('server')
        member = members.start('--cert-file=server.pem', '--key-file=server.key', client='https')

        def curl(path):
            return ['curl', '-skN', '--noproxy', '*', '--max-time', '30', '--data-binary', '@-', '-w',
                    ' %{http_version} %{http_code}', f'https://127.0.0.1:{member.client}/v3/{path}']

        def post(path, request):
            body, version, status = subprocess.run(curl(path), input=json.dumps(request), capture_output=True,
                                                   text=True, check=True).stdout.rsplit(' ', 2)
            assert version == '2', version
            return int(status), json.loads(body)

        with subprocess.Popen(curl('watch'), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as watch:
            assert watch.stdin and watch.stdout
            watch.stdin.write(json.dumps(WATCH))
            watch.stdin.close()
            assert json.loads(watch.stdout.readline())['result']['created']
            value = b64('x' * 1_000_000)
            assert post('kv/put', {'key': b64('k'), 'value': value})[0] == 200
            assert json.loads(watch.stdout.readline())['result']['events'][0]['kv']['value'] == value
            assert post('kv/range', {'key': b64('k')})[1]['kvs'][0]['value'] == value
            assert post('kv/put', {})[0] == 400
            assert post('kv/put', {'key': b64('k'), 'value': b64('x' * 30_000_000)})[0] == 429
            member.process.terminate()
            assert watch.wait(20) == 0  # the stream has ended in order


def a_message_of_a_watch_is_one_chunk(program):
    with Members(program) as members:
        member = members.start()
        stream, headers = send(member, 'POST /v3/watch HTTP/1.1', json.dumps(WATCH).encode())
        with stream:
            assert ' 200 ' in headers and json.loads(read_chunk(stream))['result']['created']
            for size in (10, 7000, 1_000_000, 11):
                member.put('k', 'x' * size)
                assert json.loads(read_chunk(stream))['result']['events'][0]['kv']['value'] == b64('x' * size)
        wait('the watch ends with its client',
             lambda: 'etcd_debugging_mvcc_watcher_total 0' in member.request('GET', '/metrics')[1])


def a_watch_response_stays_below_4_mib(program):
    with Members(program) as members:
        member = members.start()
        member.put('k', 'x' * 1_000_000)
        request = {'create_request': {'key': b64('k'), 'prev_kv': True}}
        stream, _ = send(member, 'POST /v3/watch HTTP/1.1', json.dumps(request).encode())
        with stream, ThreadPoolExecutor(12) as pool:
            read_chunk(stream)
            puts = [pool.submit(member.put, 'k', 'x' * 1_000_000) for _ in range(12)]
            counts: list[int] = []
            while sum(counts) < len(puts):
                counts.append(len(json.loads(read_chunk(stream))['result']['events']))
            assert max(counts) == 1, counts


def a_websocket_carries_watches(program):
    with Members(program) as members:
        member = members.start('--cors=https://app.test')
        watch = WebSocket(member, '/v3/watch', 'Origin: https://app.test')
        assert 's3pPLMBiTxaQ9kYGzzhZRbK+xOo=' in watch.headers  # the example of RFC 6455
        watch.send(WATCH)
        assert watch.receive()['result']['created']
        member.put('k', 'x' * 1_000_000)
        assert watch.receive()['result']['events'][0]['kv']['value'] == b64('x' * 1_000_000)
        watch.send('ping', opcode=9)
        assert watch.receive() == 10
        watch.send({'cancel_request': {}})
        assert watch.receive()['result']['canceled']
        unary = WebSocket(member, '/v3/kv/range')
        unary.send({'key': b64('k'), 'count_only': True})
        assert (unary.receive()['count'], unary.receive(), unary.stream.read()) == ('1', 8, b'')
        assert ' 403 ' in WebSocket(member, '/v3/watch', 'Origin: https://other.test').headers
        member.process.terminate()
        assert member.process.wait(20) == -signal.SIGTERM and watch.stream.read() == b''


def a_websocket_takes_fragments_and_bursts(program):
    with Members(program) as members:
        member = members.start()
        watch = WebSocket(member, '/v3/watch')
        request = json.dumps(WATCH).encode()
        watch.write(websocket_frame(request[:9], is_last=False) + websocket_frame(b'ping', PING)
                    + websocket_frame(request[9:], CONTINUATION))
        assert watch.receive() == PONG and watch.receive()['result']['created']
        watch.write(websocket_frame(request) * 1000)
        assert [watch.receive()['result']['watch_id'] for _ in range(1000)] == [str(n + 1) for n in range(1000)]
        watch.write(websocket_frame(b' ' * 40_000, is_last=False) + websocket_frame(b' ' * 40_000, CONTINUATION))
        assert watch.receive() == CLOSE
        wait('the watches end', lambda: 'etcd_debugging_mvcc_watcher_total 0' in member.request('GET', '/metrics')[1])


def a_browser_authenticates_a_websocket(program):
    def watches(member, *headers):
        watch = WebSocket(member, '/v3/watch', *headers)
        assert ('Sec-WebSocket-Protocol: Bearer\r\n' in watch.headers) == any('Bearer,' in each for each in headers)
        watch.send({'create_request': {'key': b64('alice/k')}})
        return 'canceled' not in watch.receive()['result']

    with Members(program) as members:
        member = members.start(FAST, '--cors=*,https://app.test')
        member.put('k')
        assert watches(member, 'Cookie: token=of-another-application')
        enable(member)
        token = log_in(member, 'alice')['headers']['Authorization']
        subprotocol, cookie = f'Sec-WebSocket-Protocol: Bearer, {token}', f'Cookie: a=b; token={token}'
        assert watches(member, subprotocol, 'Origin: https://other.test', 'Cookie: token=stale')
        assert watches(member, f'Authorization: {token}') and watches(member, cookie)
        assert not watches(member) and not watches(member, 'Sec-WebSocket-Protocol: Bearer, none.1')
        for origin in ('https://app.test', 'http://node.test', 'https://node.test'):
            assert watches(member, cookie, f'Origin: {origin}'), origin
        for origin in ('https://other.test', 'http://app.test', 'http://node.test:81', 'http://node.test.x', 'null'):
            assert not watches(member, cookie, f'Origin: {origin}'), origin
        assert member.put('alice/k', headers={'Cookie': f'token={token}'})['message'].endswith('user name is empty')


def status_lines_and_headers_are_those_of_etcd(program):
    with Members(program) as members:
        member = members.start(FAST)
        member.put('k')
        connection = member.connect()
        connection.request('POST', '/v3/watch', json.dumps(WATCH))
        with connection.getresponse() as response:
            # Patroni ends a watch through the socket, which http.client drops after "Connection: close".
            assert response.chunked and response.headers['Date'] and connection.sock is not None, response.headers
        connection.close()
        for path, location in (('//version?a', '/version?a'), ('/v3//kv/range', '/v3/kv/range'), ('//\\a.test', None)):
            status, _, headers = member.request('POST', path)
            assert (status, headers['Location']) == (307 if location else 404, location), path
        assert [member.request('POST', path)[0] for path in ('/v3alpha/kv/range', '/health')] == [404, 405]
        status, _, headers = member.request('GET', '/v3/watch', headers={'Upgrade': 'websocket'})
        assert (status, headers['Sec-WebSocket-Version']) == (400, '13')
        enable(member)
        status, _, headers = member.request('POST', '/v3/kv/range', '{"key":"aw=="}', {'Authorization': 'none.1'})
        assert status == 401 and headers['WWW-Authenticate'], headers
        status, _, headers = member.request('POST', '/v3/lease/keepalive', '{"ID":1}')
        assert (status, headers['Transfer-Encoding']) == (400, 'chunked')


def options_cors_and_large_headers(program):
    with Members(program) as members:
        member = members.start()
        for path in ('/', '/health', '/v3/kv/range'):
            status, _, headers = member.request('OPTIONS', path)
            assert (status, headers['Access-Control-Allow-Origin']) == (200, '*'), path
        assert 'header' in member.put('k', headers={'Cookie': 'x' * 30_000})


def a_deadline_ends_a_wait_for_a_lock(program):
    with Members(program) as members:
        member = members.start()
        member.call('lock/lock', {'name': b64('l')})
        assert member.call('lock/lock', {'name': b64('l')}, headers={'Grpc-Timeout': '200m'})['code'] == 4
        queue = {'key': b64('l/'), 'range_end': b64('l0'), 'count_only': True}
        wait('the waiter has left', lambda: member.call('kv/range', queue)['count'] == '1')


def watches_leave_room_for_leases(program):
    with Members(['prlimit', '--nofile=600', *program]) as members:
        member = members.start()
        member.call('lease/grant', {'ID': 7, 'TTL': 60})
        watches = [send(member, 'POST /v3/watch HTTP/1.1', json.dumps(WATCH).encode()) for _ in range(109)]
        assert [' 200 ' in headers for _, headers in watches] == [True] * 108 + [False]
        assert member.call('lease/keepalive', {'ID': 7})['result']['TTL'] == '60'


def the_only_voter_leads_at_once(program):
    with Members(program) as members:
        for revision in ('2', '3'):
            member = members.start('--heartbeat-interval=5000', '--election-timeout=50000')
            assert member.put('k')['header']['revision'] == revision
            member.kill()


def requests_wait_for_the_next_leader(program):
    with Members(program, 3) as members:
        members.start().call('lease/grant', {'ID': 7, 'TTL': 60})
        leader = members.leader()
        follower = next(each for each in members.all if each is not leader)
        leader.kill()
        with ThreadPoolExecutor() as pool:
            calls = [pool.submit(follower.call, path, {'ID': 7, 'key': b64('k')})
                     for path in ('lease/keepalive', 'lease/timetolive', 'kv/range')]
        assert calls[0].result()['result']['TTL'] == '60', calls[0].result()
        assert all('header' in call.result() for call in calls[1:]), [call.result() for call in calls]


def a_leadership_transfer_shows_no_error(program):
    with Members(program, 3) as members:
        members.start().call('lease/grant', {'ID': 7, 'TTL': 60})
        done = threading.Event()

        def use(member):
            responses = []
            while not done.is_set():
                responses += [member.put('k'), member.call('kv/range', {'key': b64('k')}),
                              member.call('lease/keepalive', {'ID': 7})]
            return [each for each in responses if 'error' in each]

        with ThreadPoolExecutor(6) as pool:
            users = [pool.submit(use, member) for member in members.all * 2]
            try:
                for _ in range(10):
                    time.sleep(0.2)
                    leader = members.leader()
                    target = members.all[members.all.index(leader) - 1].call('maintenance/status')['header']
                    leader.call('maintenance/transfer-leadership', {'targetID': target['member_id']})
            finally:
                done.set()
        errors = [error for user in users for error in user.result()]
        assert not errors, errors
        assert int(members.leader().call('maintenance/status')['raftTerm']) > 5


def hasleader_holds_for_every_call(program):
    with Members(program, 2) as members:
        member = members.start('--heartbeat-interval=50', '--election-timeout=300')
        required = {'headers': {'Grpc-Metadata-hasleader': 'true'}}
        member.put('k')
        wait('a put with the header', lambda: 'header' in member.put('k', **required))
        members.all[1].kill()
        wait('no leader', lambda: 'leader' not in member.call('maintenance/status'))
        stale = {'key': b64('k'), 'serializable': True}
        assert member.call('kv/range', stale)['count'] == '1'
        for response in (member.call('kv/range', stale, **required), member.put('k', **required),
                         member.call('watch', WATCH, **required)['error']):
            assert response['message'] == 'etcdserver: no leader', response


def ready_means_that_a_read_works(program):
    with Members(program, 2) as members:
        members.start('--heartbeat-interval=400', '--election-timeout=4000')
        leader = members.leader()
        wait('ready', lambda: '[+]non_learner ok' in leader.request('GET', '/readyz?verbose')[1])
        members.pause(each for each in members.all if each is not leader)
        status, body, _ = leader.request('GET', '/readyz')
        assert status == 503 and 'a linearizable read has failed' in body, body
        assert leader.request('GET', '/health?serializable=true')[0] == 200


def main():
    program = [os.path.abspath(os.path.join(sys.argv[1], 'lockstepd')), 'etcd']
    tests = (a_url_may_be_the_authority, json_is_served_over_http2, a_message_of_a_watch_is_one_chunk,
             a_watch_response_stays_below_4_mib, a_websocket_carries_watches, options_cors_and_large_headers,
             a_deadline_ends_a_wait_for_a_lock, watches_leave_room_for_leases, the_only_voter_leads_at_once,
             requests_wait_for_the_next_leader, a_leadership_transfer_shows_no_error, hasleader_holds_for_every_call,
             ready_means_that_a_read_works, a_websocket_takes_fragments_and_bursts, a_browser_authenticates_a_websocket,
             status_lines_and_headers_are_those_of_etcd)
    return run_tests({test.__name__.replace('_', ' '): lambda test=test: test(program) for test in tests})


if __name__ == '__main__':
    sys.exit(main())
