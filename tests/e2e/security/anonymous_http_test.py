#!/usr/bin/env python3
"""What a client without credentials can cost a node over HTTP, JSON and WebSocket.

usage: anonymous_http_test.py BIN [TEST...]

BIN holds lockstepd and lockstepctl. Each test has a node of its own, with authentication and a memory ceiling. Its
peak RSS must stay under the ceiling, and all puts of an authenticated client must succeed. Speaks TAP.
"""

import contextlib
import functools
import glob
import json
import os
import re
import resource
import select
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, Iterable

from auth_support import FAST, done, enable, log_in, password
from etcd_members import Member, Members, b64, wait
from floods_test import DATA, END_HEADERS, END_STREAM, GREETING, HEADERS, SETTINGS, frame, text
from nodes import run_tests
from websocket_client import BINARY, CONTINUATION, HANDSHAKE, PING, websocket_frame

MIB = 1 << 20
CEILING = 256 * MIB
CREATE = b'{"create_request":{"key":"aw=="}}'


def post(path: str, body: bytes, missing: int = 0) -> bytes:
    return f'POST /v3/{path} HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body) + missing}\r\n\r\n'.encode() + body


def get(target: str) -> bytes:
    return f'GET {target} HTTP/1.1\r\nHost: x\r\n\r\n'.encode()


def upgrade(path: str) -> bytes:
    return f'GET /v3/{path} HTTP/1.1\r\nHost: x\r\n{HANDSHAKE}\r\n\r\n'.encode()


def empty_operations(size: int) -> bytes:
    """A transaction of about this size, with as many messages as possible."""
    return b'{"success":[' + b'{},' * (size // 3) + b'{}]}'


class Anonymous:
    """Connections that stay open, and are not read unless a test does so."""

    def __init__(self, member: Member, stack: contextlib.ExitStack) -> None:
        self.member = member
        self.stack = stack

    def send(self, data: bytes, port: int = 0) -> socket.socket:
        connection = self.stack.enter_context(socket.socket())
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.settimeout(60)
        connection.connect(('127.0.0.1', port or self.member.client))
        with contextlib.suppress(ConnectionError):  # the node may evict it
            connection.sendall(data)
        return connection

    def respond(self, data: bytes) -> bytes:
        """The start of the response."""
        return self.send(data).recv(4096)

    def pour(self, connections: Iterable[socket.socket], data: bytes, total: int) -> None:
        """Repeats `data` on each, until `total` bytes are sent or the node reads none for a second."""
        poll = select.poll()
        by_descriptor = {each.fileno(): each for each in connections}
        offsets = dict.fromkeys(by_descriptor, 0)
        for descriptor, connection in by_descriptor.items():
            connection.setblocking(False)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 16 << 10)
            poll.register(descriptor, select.POLLOUT)
        while total > 0 and (ready := poll.poll(1000)):
            for descriptor, _ in ready:
                try:
                    sent = by_descriptor[descriptor].send(data[offsets[descriptor]:])
                except ConnectionError:
                    poll.unregister(descriptor)
                    continue
                offsets[descriptor] = (offsets[descriptor] + sent) % len(data)
                total -= sent

    def post_over_http2(self, path: str, body: bytes, count: int) -> None:
        """On one connection. The bodies must fit the node's first windows."""
        connection = self.send(GREETING)
        frames = [frame(SETTINGS, 1)]
        for stream in range(1, 2 * count, 2):
            frames.append(frame(HEADERS, END_HEADERS, stream, b'\x83\x86\x04' + text(f'/v3/{path}'.encode())))
            frames += [frame(DATA, 0, stream, body[at:at + 16384]) for at in range(0, len(body), 16384)]
            frames.append(frame(DATA, END_STREAM, stream))
        with contextlib.suppress(ConnectionError):
            connection.recv(1)  # its settings, which the first frame acknowledges
            connection.sendall(b''.join(frames))

    def cpu_seconds(self, thread: str) -> float:
        """Of the node's threads with this name."""
        ticks = []
        for path in glob.glob(f'/proc/{self.member.process.pid}/task/*/stat'):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(path, encoding='ascii') as stat:
                name, _, fields = stat.read().partition('(')[2].rpartition(') ')
                ticks += [int(each) for each in fields.split()[11:13] if name == thread]
        assert ticks, f'there is no thread {thread}'
        return sum(ticks) / os.sysconf('SC_CLK_TCK')


def many_connections(anonymous: Anonymous) -> None:
    for _ in range(4000):
        anonymous.send(b'OPTIONS / HTTP/1.1\r\nHost: x\r\n\r\nGET / HTTP/1.1\r\nLong: ' + b'x' * 30_000)


def unread_metrics(anonymous: Anonymous) -> None:
    for port in (anonymous.member.client, anonymous.member.spare):
        for _ in range(1000):
            anonymous.send(get('/metrics') * 10, port)
        wait('a scrape', lambda: anonymous.member.request('GET', '/metrics', port=port)[0] == 200)


def floods_of_pages(anonymous: Anonymous) -> None:
    began = time.monotonic()
    for number in range(40):
        for path in ('/metrics', '/health'):
            anonymous.send(b''.join(get(f'{path}?{number}-{each}') for each in range(200)), anonymous.member.spare)
    while time.monotonic() < began + 3:
        assert anonymous.member.request('GET', '/livez', port=anonymous.member.spare)[0] == 200
        time.sleep(0.2)
    assert anonymous.cpu_seconds('pages-render') < (time.monotonic() - began) / 3


def unfinished_bodies(anonymous: Anonymous) -> None:
    for _ in range(70):
        anonymous.send(post('kv/put', b' ' * 4 * MIB, missing=1))
    alice = log_in(anonymous.member, 'alice')
    wait('a large put displaces them', lambda: 'header' in anonymous.member.put('alice/l', 'x' * MIB, **alice), 20)


def large_bodies(anonymous: Anonymous) -> None:
    request = post('kv/txn', empty_operations(2 * MIB))
    for _ in range(150):
        anonymous.send(request)


def bodies_that_expand(anonymous: Anonymous) -> None:
    for body in (empty_operations(2 * MIB), b'{"success":' + b'[' * 6 * MIB, b'{"none":' + b'[' * 6 * MIB,
                 b'{"none":' * (MIB // 2), b"{'none':'\"','success':" + b'[' * 6 * MIB):
        assert b' 400 ' in anonymous.respond(post('kv/txn', body)), body[:30]
    status, error, _ = anonymous.member.request('POST', '/v3/kv/put', json.dumps({'key': '!' * MIB}))
    assert status == 400 and len(error) < 1000, 'the error quotes the body'


def large_bodies_over_http2(anonymous: Anonymous) -> None:
    for _ in range(90):
        anonymous.post_over_http2('kv/txn', empty_operations(900_000), 4)


def unread_watches(anonymous: Anonymous) -> None:
    for _ in range(10):
        anonymous.post_over_http2('watch', CREATE * 1000, 10)
    for _ in range(100):
        anonymous.send(post('watch', CREATE * 1000))


def requests_on_a_websocket(anonymous: Anonymous) -> None:
    connection = anonymous.send(upgrade('watch'))
    assert b' 101 ' in connection.recv(4096)
    anonymous.pour([connection], websocket_frame(CREATE * 1000), 100 * MIB)


def websocket_fragments(anonymous: Anonymous) -> None:
    message = websocket_frame(b' ', BINARY, is_last=False) + websocket_frame(b' ', CONTINUATION, is_last=False) * 65_000
    connections = [anonymous.send(upgrade('watch') + message + websocket_frame(b'', PING)) for _ in range(50)]
    for connection in connections:
        with connection.makefile('rb') as stream:
            assert b' 101 ' in b''.join(iter(stream.readline, b'\r\n')) and stream.read(2) == b'\x8a\0', 'no pong'


def unread_pongs(anonymous: Anonymous) -> None:
    connections = [anonymous.send(upgrade('watch')) for _ in range(4)]
    anonymous.pour(connections, websocket_frame(b'x' * 125, PING) * 500, 2 * CEILING)


def run(programs: str, test: Callable[[Anonymous], None]) -> None:
    with Members([os.path.join(programs, 'lockstepd'), 'etcd']) as members, contextlib.ExitStack() as stack:
        member = members.start(FAST, '--lockstep-settings=memory-bytes-max=256MiB',
                               '--listen-metrics-urls=http://127.0.0.1:{spare}')
        wait('a leader', lambda: 'header' in member.put('k'))
        enable(member)
        alice = log_in(member, 'alice')
        over = threading.Event()

        def put() -> float:
            """Returns the longest latency."""
            longest = 0.0
            while not longest or not over.wait(0.1):
                began = time.monotonic()
                done(member.put('alice/k', timeout=60, **alice))
                longest = max(longest, time.monotonic() - began)
            return longest

        with ThreadPoolExecutor(1) as pool:
            puts = pool.submit(put)
            try:
                test(Anonymous(member, stack))
                ctl = subprocess.run([os.path.join(programs, 'lockstepctl'), f'--endpoints=127.0.0.1:{member.client}',
                                      f'--user=alice:{password("alice")}', '--timeout=30s', 'put', 'alice/k', 'grpc'],
                                     capture_output=True, text=True, check=False)
                assert ctl.returncode == 0, ctl.stderr
            finally:
                over.set()
                with open(f'/proc/{member.process.pid}/status', encoding='ascii') as status:
                    peak = int(re.findall(r'VmHWM:\s*(\d+)', status.read())[0]) << 10
                print(f'# peak RSS: {peak // MIB} MiB', flush=True)
        assert peak < CEILING, f'peak RSS: {peak // MIB} MiB'
        print(f'# slowest put: {puts.result():.2f} s')
        assert done(member.call('kv/range', {'key': b64('alice/k')}, **alice))['count'] == '1'


def main() -> int:
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    tests = (many_connections, unread_metrics, floods_of_pages, unfinished_bodies, large_bodies, bodies_that_expand,
             large_bodies_over_http2, unread_watches, requests_on_a_websocket, websocket_fragments, unread_pongs)
    known = {test.__name__: functools.partial(run, os.path.abspath(sys.argv[1]), test) for test in tests}
    return run_tests({name: known[name] for name in sys.argv[2:] or known})


if __name__ == '__main__':
    sys.exit(main())
