#!/usr/bin/env python3
"""Floods of HTTP/2, gRPC and TLS without credentials: the node stays under its memory ceiling, and serves its users.

usage: anonymous_grpc_test.py BIN [CASE...]

BIN holds lockstepd. Speaks TAP, with each flood's peak memory and slowest put as a comment.
"""

import contextlib
import gzip
import os
import resource
import socket
import struct
import sys
import threading
import time

import grpc  # type: ignore[import]

from auth_support import FAST, add_user, done, enable, log_in, password
from etcd_members import AUTHORITY, Certificates, Members, b64, wait
from floods_test import CONTINUATION, DATA, END_HEADERS, END_STREAM, GREETING, HEADERS, MIB, SETTINGS, frame
from nodes import run_tests

CEILING_MIB = 256
PUT, TXN, WATCH = '/etcdserverpb.KV/Put', '/etcdserverpb.KV/Txn', '/etcdserverpb.Watch/Watch'
LOGIN = '/etcdserverpb.Auth/Authenticate'
REFLECTION = '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo'
FUTURE_TOKEN = 'abcdefghijklmnop.999999999'
# With an initial window of 0, the node can send no message.
UNREAD = frame(SETTINGS, payload=struct.pack('>HI', 4, 0))


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, content):
    return varint(number << 3 | 2) + varint(len(content)) + content


def string(text):
    """In HPACK."""
    return (bytes([len(text)]) if len(text) < 127 else b'\x7f' + varint(len(text) - 127)) + text.encode()


def header(name, value, is_indexed=False):
    """The last indexed one is repeated by LAST_HEADER."""
    return (b'\x40' if is_indexed else b'\0') + string(name) + string(value)


LAST_HEADER = b'\xbe'


def frames(first, further, stream, payload, last_flags):
    pieces = [payload[at:at + 16384] for at in range(0, len(payload), 16384)]
    return b''.join(frame(further if n else first, last_flags if n == len(pieces) - 1 else 0, stream, piece)
                    for n, piece in enumerate(pieces))


def message(content, is_compressed=False):
    return struct.pack('>?I', is_compressed, len(content)) + content


def calls(count, path, body=b'', headers=b'', ends=True, first=1):
    block = b'\x83\x86\x04' + string(path) + b'\x0f\x10' + string('application/grpc') + headers
    return b''.join(frames(HEADERS, CONTINUATION, stream, block, END_HEADERS) +
                    frames(DATA, DATA, stream, body, END_STREAM if ends else 0)
                    for stream in range(first, first + 2 * count, 2))


def login_request(user, secret):
    return field(1, user.encode()) + field(2, secret.encode())


class Node:
    """A member with authentication, and a user who keeps writing."""

    def __init__(self, members, *flags, tls=False):
        self.files = Certificates(members.directory)
        self.tls = tls
        if tls:
            self.files.make('ca', extensions=AUTHORITY)
            self.files.make('node', 'ca')
            flags += ('--cert-file=node.pem', '--key-file=node.key', '--peer-cert-file=node.pem',
                      '--peer-key-file=node.key', '--peer-trusted-ca-file=ca.pem')
        scheme = 'https' if tls else 'http'
        self.member = members.start(FAST, f'--lockstep-settings=memory-bytes-max={CEILING_MIB}MiB', *flags,
                                    client=scheme, peer=scheme)
        self.member.tls = self.files.context() if tls else None
        members.leader()
        enable(self.member)
        self.token = log_in(self.member, 'alice')['headers']['Authorization']
        self.sockets = []

    def channel(self):
        """Has a connection of its own."""
        address, options = f'127.0.0.1:{self.member.client}', [('grpc.use_local_subchannel_pool', 1)]
        if self.tls:
            return grpc.secure_channel(address, grpc.ssl_channel_credentials(self.files.read('ca.pem')), options)
        return grpc.insecure_channel(address, options)

    def put(self, channel, value=b'v'):
        channel.unary_unary(PUT)(field(1, b'alice/k') + field(2, value), 60, [('token', self.token)])

    def flood(self, connections, data, port=None):
        """Sends `data` on each connection, from another host than the user's, until the node has read it."""
        port = port or self.member.client
        for _ in range(connections):
            self.sockets.append(socket.create_connection(('127.0.0.1', port), 60, ('127.0.0.2', 0)))
            with contextlib.suppress(ConnectionError):
                self.sockets[-1].sendall(data)

        def is_read():
            with open('/proc/net/tcp', encoding='ascii') as table:
                rows = [line.split() for line in table if f':{port:04X} ' in line]
            # The receive queues of the node's sockets, and the send queues of ours.
            return not any(int(row[4].split(':')[row[1].endswith(f':{port:04X}')], 16) for row in rows
                           if row[3] == '01' and '0200007F' in row[1] + row[2])
        wait('the node reads the flood', is_read, 120)

    @contextlib.contextmanager
    def serving_a_user(self):
        seconds, errors, stop = [], [], threading.Event()

        def write(channel):
            while not stop.wait(0.02):
                begin = time.monotonic()
                try:
                    self.put(channel)
                except grpc.RpcError as error:
                    errors.append(error)
                seconds.append(time.monotonic() - begin)

        with self.channel() as channel:
            self.put(channel)
            idle = self.member.peak_mib()
            writer = threading.Thread(target=write, args=[channel])
            writer.start()
            try:
                yield
                with self.channel() as newcomer:
                    newcomer.unary_unary(LOGIN)(login_request('alice', password('alice')), 60)
                    self.put(newcomer, b'v' * MIB)
                wait('a put', lambda: seconds)
            except grpc.RpcError as error:
                errors.append(error)
            finally:
                stop.set()
                writer.join()
                for each in self.sockets:
                    each.close()
        peak = self.member.peak_mib()
        print(f'# peak {peak} MiB, idle {idle} MiB; slowest of {len(seconds)} puts {max(seconds, default=0):.2f} s')
        assert not errors, errors[0]
        assert peak < CEILING_MIB and peak - idle < CEILING_MIB / 2, f'{peak} MiB'


def many_connections(node):
    node.flood(900, GREETING + calls(40, WATCH, ends=False))
    wait('the log reports it', lambda: 'anonymous-clients-closed' in node.member.log())


def many_streams(node):
    node.flood(2, GREETING + calls(20_000, LOGIN, message(b'k' * 16_000)[:6], ends=False))


def unfinished_messages(node):
    node.flood(80, GREETING + calls(4, PUT, message(b'v' * 1_000_000)[:-1], ends=False))


def messages_behind_a_forged_token(node):
    node.flood(40, GREETING + calls(4, WATCH, message(b'v' * 1_000_000)[:-1], header('token', FUTURE_TOKEN), False))


def compressed_messages(node):
    body = message(gzip.compress(field(1, b'k' * 15 * MIB)), is_compressed=True)
    for path in ('/lockstep.v1.Kv/Put', '/grpc.health.v1.Health/Watch'):
        node.flood(4, GREETING + calls(5, path, body, header('grpc-encoding', 'gzip'), ends=False))


def large_headers(node):
    node.flood(3, GREETING + calls(1500, PUT, headers=header('token', 't' * 60_000), ends=False))


def repeated_headers(node):
    first = calls(1, LOGIN, headers=header('origin', 'o' * 4000, is_indexed=True), ends=False)
    node.flood(5, GREETING + first + calls(10_000, LOGIN, headers=LAST_HEADER, ends=False, first=3))


def unfinished_headers(node):
    node.flood(900, GREETING + frames(HEADERS, CONTINUATION, 1, header('n' * 60_000, 'v' * 60_000)[:-1], 0))


def messages_that_expand(node):
    nested = field(2, field(1, field(1, b'k'))) * 100
    for _ in range(100):
        nested = field(2, field(4, nested))
    node.flood(1, GREETING + calls(1, '/lockstep.v1.Kv/Txn', message(field(2, b'') * 4_000_000)))
    for body in (field(1, b'') * 700_000, field(1, b'') * 8000, nested):
        node.flood(4, GREETING + calls(min(50, 2 * MIB // len(body)), TXN, message(body)))


def unread_reflection(node):
    node.flood(12, GREETING + UNREAD + calls(60, REFLECTION, message(field(4, b'etcdserverpb.KV')) * 20, ends=False))


def health_watches(node):
    node.flood(3, GREETING + calls(4000, '/grpc.health.v1.Health/Watch', message(field(1, b's' * 16_000))))


def unread_pages(node):
    block = b'\x82\x86\x04' + string('/metrics')
    pages = b''.join(frame(HEADERS, END_HEADERS | END_STREAM, stream, block) for stream in range(1, 200, 2))
    node.flood(20, GREETING + UNREAD + pages)


def unfinished_json(node):
    block = b'\x83\x86\x04' + string('/v3/kv/put')
    node.flood(50, GREETING + b''.join(frame(HEADERS, END_HEADERS, stream, block) +
                                       frames(DATA, DATA, stream, b' ' * 1_000_000, 0) for stream in (1, 3, 5, 7)))


def forged_jwts(node):
    head, claims, signature = node.token.split('.')
    token = header('token', f'{head}.{claims[::-1]}.{signature}', is_indexed=True)
    for path in (PUT, LOGIN):
        node.flood(2, GREETING + calls(1, path, message(b''), token) +
                   calls(500, path, message(b''), LAST_HEADER, first=3))


def logins(node):
    root = log_in(node.member, 'root')
    add_user(node.member, 'slow', **root)
    done(node.member.call('auth/user/changepw', {'name': 'slow', 'hashedPassword': b64('$2a$10$' + '.' * 53)}, **root))
    node.flood(20, GREETING + calls(500, LOGIN, message(login_request('slow', 'p' * 16_000))))


def unfinished_handshakes(node):
    hello = (b'\x01' + (131_000).to_bytes(3, 'big') + b'\x03\x03').ljust(128_000, b'\0')
    records = b''.join(b'\x16\x03\x01' + struct.pack('>H', 16_000) + hello[at:at + 16_000]
                       for at in range(0, len(hello), 16_000))
    for port in (node.member.client, node.member.peer):
        node.flood(700, records, port)
    wait('the log reports it', lambda: 'anonymous-clients-closed' in node.member.log())


def error_of(method, request, token=None):
    try:
        method(request, 60, [('token', token)] if token else [])
    except grpc.RpcError as error:
        return error.code().name, error.details()
    return None


def refusals_have_the_usual_errors(node):
    for size in (1, MIB):
        request = field(1, b'alice/k') + field(2, b'v' * size)
        with node.channel() as channel:
            put = channel.unary_unary(PUT)
            assert error_of(put, request) == ('INVALID_ARGUMENT', 'etcdserver: user name is empty')
            for token in ('wrong', FUTURE_TOKEN):
                assert error_of(put, request, token) == ('UNAUTHENTICATED', 'etcdserver: invalid auth token')
            get = field(1, b'alice/k') + field(99, b'v' * size)
            assert error_of(channel.unary_unary('/lockstep.v1.Kv/Get'), get)[0] == 'UNAUTHENTICATED'
            assert error_of(channel.unary_unary(LOGIN), login_request('alice', 'p' * 20_000)) == (
                'INVALID_ARGUMENT', 'etcdserver: request is too large')
            assert error_of(put, request, node.token) is None


def run(lockstep, case):
    with Members(lockstep) as members:
        flags = []
        if case is forged_jwts:
            Certificates(members.directory).openssl(*'ecparam -genkey -name secp384r1 -out jwt.key'.split())
            flags.append('--auth-token=jwt,sign-method=ES384,priv-key=jwt.key')
        node = Node(members, *flags, tls=case is unfinished_handshakes)
        with node.serving_a_user():
            case(node)


def main():
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    lockstep = [os.path.join(os.path.abspath(sys.argv[1]), 'lockstepd'), 'etcd']
    cases = (many_connections, many_streams, unfinished_messages, messages_behind_a_forged_token, compressed_messages,
             large_headers, repeated_headers, unfinished_headers, messages_that_expand, unread_reflection,
             health_watches, unread_pages, unfinished_json, forged_jwts, logins, unfinished_handshakes,
             refusals_have_the_usual_errors)
    return run_tests({case.__name__.replace('_', ' '): lambda case=case: run(lockstep, case) for case in cases
                      if case.__name__ in sys.argv[2:] or len(sys.argv) == 2})


if __name__ == '__main__':
    sys.exit(main())
