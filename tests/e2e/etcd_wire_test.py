#!/usr/bin/env python3
"""What etcd's clients send around their requests, and what they see during an election.

usage: etcd_wire_test.py BIN

BIN holds lockstepd. Speaks TAP.
"""

import json
import os
import shutil
import socket
import struct
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from etcd_members import Certificates, Members, b64, wait
from nodes import Skip, run_tests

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


class WebSocket:
    def __init__(self, member, path, origin=''):
        self.stream, self.headers = send(
            member, f'GET {path} HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n'
            f'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=={origin}')

    def send(self, message, opcode=1):
        payload = json.dumps(message).encode()
        assert len(payload) < 126
        self.stream.write(bytes([0x80 | opcode, 0x80 | len(payload), 0, 0, 0, 0]) + payload)
        self.stream.flush()

    def receive(self):
        first, length = self.stream.read(2)
        if length >= 126:
            (length,) = struct.unpack('>H' if length == 126 else '>Q', self.stream.read(2 if length == 126 else 8))
        payload = self.stream.read(length)
        return json.loads(payload) if first == 0x81 else first & 15


def a_websocket_carries_watches(program):
    with Members(program) as members:
        member = members.start('--cors=https://app.test')
        watch = WebSocket(member, '/v3/watch', '\r\nOrigin: https://app.test')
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
        assert ' 403 ' in WebSocket(member, '/v3/watch', '\r\nOrigin: https://other.test').headers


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
        watches = [send(member, 'POST /v3/watch HTTP/1.1', json.dumps(WATCH).encode()) for _ in range(101)]
        assert [' 200 ' in headers for _, headers in watches] == [True] * 100 + [False]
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
             ready_means_that_a_read_works)
    return run_tests({test.__name__.replace('_', ' '): lambda test=test: test(program) for test in tests})


if __name__ == '__main__':
    sys.exit(main())
