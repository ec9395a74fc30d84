#!/usr/bin/env python3
"""Clients that mean harm: each loses its own connection, or is bounded, and others are served meanwhile.

usage: floods_test.py BIN

BIN holds lockstepd and lockstepctl. Speaks TAP. What each kind of frame does is tested in memory
(tests/server/shell/rpc/http2_floods_test.cc); this is about a whole node and its memory.
"""

import os
import socket
import struct
import sys
import threading
import time

from nodes import Nodes, run_tests

DATA, HEADERS, PRIORITY, RESET, SETTINGS, PING, WINDOW_UPDATE, CONTINUATION = 0, 1, 2, 3, 4, 6, 8, 9
END_STREAM, END_HEADERS = 1, 4

MIB = 1 << 20


def frame(kind, flags=0, stream=0, payload=b''):
    return struct.pack('>I', len(payload))[1:] + bytes([kind, flags]) + struct.pack('>I', stream) + payload


GREETING = b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n' + frame(SETTINGS)


def text(value):
    """As HPACK writes a string of less than 127 bytes."""
    return bytes([len(value)]) + value


def call(stream, path, message=None):
    """A call with its message, or one that is begun and left."""
    # :method POST, :scheme http, :authority, :path, and content-type, none of them to be remembered.
    block = b'\x83\x86\x01' + text(b'node') + b'\x04' + text(path) + b'\x0f\x10' + text(b'application/grpc')
    begun = frame(HEADERS, END_HEADERS, stream, block)
    if message is None:
        return begun
    return begun + frame(DATA, END_STREAM, stream, b'\0' + struct.pack('>I', len(message)) + message)


def page(stream, path):
    return frame(HEADERS, END_HEADERS | END_STREAM, stream, b'\x82\x86\x01' + text(b'node') + b'\x04' + text(path))


def get(key):
    """A GetRequest."""
    return b'\n' + text(key)


class Bystander:
    """Somebody else, who goes on asking and looks at the node's memory."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.ended = threading.Event()
        self.answers = 0
        self.slowest = 0.0
        self.before = self.peak = self.memory()
        self.thread = threading.Thread(target=self.ask)

    def memory(self):
        with open(f'/proc/{self.nodes.running[1].pid}/status', encoding='ascii') as status:
            return next(int(line.split()[1]) * 1024 for line in status if line.startswith('VmRSS'))

    def ask(self):
        asked = 0
        # Three times at least, however short the flood is and however busy the machine.
        while not self.ended.wait(0.02) or asked < 3:
            asked += 1
            began = time.monotonic()
            self.answers += self.nodes.ctl(1, 'get', 'key', timeout='20s')['ok']
            self.slowest = max(self.slowest, time.monotonic() - began)
            self.peak = max(self.peak, self.memory())

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.thread.join()

    def check(self, grows):
        """Nobody waited long, whatever else the machine does, and there are not `grows` bytes more."""
        grown = self.peak - self.before
        told = f'{grown / MIB:.0f} MiB more, {self.answers} answers to others in {self.slowest:.2f} s at most'
        assert grown < grows and self.answers > 2 and self.slowest < 10, told


class Tests:
    def __init__(self, nodes):
        self.nodes = nodes
        self.host, port = nodes.client[1].split(':')
        self.port = int(port)
        # Half a preface, nothing, and one that does not answer when it is asked whether it is there.
        self.silent = [self.connect(b'PRI * HTT'), self.connect(b''), self.connect()]
        self.silent_since = time.monotonic()

    def connect(self, greeting=GREETING):
        connection = socket.create_connection((self.host, self.port))
        connection.settimeout(3)
        connection.sendall(greeting)
        return connection

    def flood(self, parts, reads=True, grows=100 * MIB):
        """Sends all of `parts`; whether the node ended the connection before it had them."""
        with self.connect() as connection, Bystander(self.nodes) as bystander:
            if reads:
                threading.Thread(target=self.read, args=(connection,), daemon=True).start()
            ended = False
            try:
                for part in parts:
                    connection.sendall(part)
            except TimeoutError:
                pass  # it takes no more
            except OSError:
                ended = True
            time.sleep(0.5)
        bystander.check(grows)
        return ended

    @staticmethod
    def read(connection):
        try:
            while connection.recv(1 << 16):
                pass
        except OSError:
            pass

    def frames_without_use(self):
        for useless in (frame(PING, payload=bytes(8)), frame(SETTINGS), frame(WINDOW_UPDATE, payload=b'\0\0\0\1'),
                        frame(PRIORITY, stream=1, payload=bytes(3) + b'\2\0')):
            assert self.flood(useless * 1000 for _ in range(3000)), useless

    def resets(self):
        cancel = struct.pack('>I', 8)
        assert self.flood(b''.join(call(stream, b'/lockstep.v1.Kv/Get', get(b'key')) + frame(RESET, 0, stream, cancel)
                                   for stream in range(first, first + 200, 2))
                          for first in range(1, 200_000, 200))

    def resets_that_the_node_is_made_to_send(self):
        too_much = struct.pack('>I', (1 << 31) - 1)  # for a window that is open
        assert self.flood(b''.join(call(stream, b'/lockstep.v1.Kv/Get', get(b'key')) +
                                   frame(WINDOW_UPDATE, 0, stream, too_much) for stream in range(first, first + 200, 2))
                          for first in range(1, 200_000, 200))

    def headers_without_end(self):
        header = b'\0' + text(b'a') + text(b'x' * 100)
        assert self.flood([frame(HEADERS, 0, 1, header)] + [frame(CONTINUATION, 0, 1, header * 100)] * 1000)

    def headers_that_grow(self):
        page_of = b'\x82\x86\x01' + text(b'node') + b'\x04' + text(b'/')
        remembered = page_of + b'\x40' + text(b'a') + b'\x7f\x81\x1e' + b'x' * 3968
        assert self.flood([frame(HEADERS, 5, 1, remembered)] +
                          [frame(HEADERS, 5, stream, b'\xbe' * 16_000) for stream in range(3, 20_000, 2)])

    def calls_that_are_begun_and_left(self):
        for path in (b'/lockstep.v1.Kv/Put', b'/grpc.health.v1.Health/Watch'):
            self.flood((b''.join(call(stream, path) for stream in range(first, first + 2000, 2))
                        for first in range(1, 400_000, 2000)), grows=300 * MIB)

    def answers_that_nobody_reads(self):
        self.nodes.put('large', 'x' * 100_000)
        asks = (lambda stream: page(stream, b'/metrics'),
                lambda stream: call(stream, b'/lockstep.v1.Kv/Get', get(b'large')),
                lambda stream: call(stream, b'/lockstep.v1.Cluster/Status', b''),
                lambda stream: call(stream, b'/none', b''))
        for ask in asks:
            # Not read at all; and read, but within a window that never grows.
            for reads in (False, True):
                self.flood((b''.join(ask(stream) for stream in range(first, first + 200, 2))
                            for first in range(1, 60_000, 200)), reads, grows=400 * MIB)

    def exchanges_that_nobody_reads(self):
        request = b'\x22\x0elockstep.v1.Kv'  # file_containing_symbol
        message = b'\0' + struct.pack('>I', len(request)) + request
        path = b'/grpc.reflection.v1.ServerReflection/ServerReflectionInfo'
        for reads in (False, True):
            self.flood((call(stream, path) + frame(DATA, 0, stream, message * 700) for stream in range(1, 10_000, 2)),
                       reads, grows=400 * MIB)

    def pages_that_nobody_reads(self):
        with self.connect(b'') as connection, Bystander(self.nodes) as bystander:
            try:
                for _ in range(1000):
                    connection.sendall(b'GET /metrics HTTP/1.1\r\nHost: node\r\n\r\n' * 100)
            except OSError:
                pass
            time.sleep(1)
            ticks = self.processor_time()
            time.sleep(2)
            assert self.processor_time() - ticks < 1, 'the node is busy with a client that does nothing'
        bystander.check(50 * MIB)

    def processor_time(self):
        with open(f'/proc/{self.nodes.running[1].pid}/stat', encoding='ascii') as stat:
            fields = stat.read().rsplit(')', 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf('SC_CLK_TCK')

    def requests_that_cannot_be_read(self):
        before = len(self.nodes.log(1))
        no_text = b'\x12\x02\xff\xfe'  # where a name should be
        self.flood(call(stream, b'/lockstep.v1.Kv/OpenSession', no_text) for stream in range(1, 10_000, 2))
        assert len(self.nodes.log(1)) - before < 10_000, self.nodes.log(1)[before:][:1000]

    def very_many_connections(self):
        with Bystander(self.nodes) as bystander:
            connections = [self.connect() for _ in range(2000)]
            time.sleep(1)
        for connection in connections:
            connection.close()
        bystander.check(150 * MIB)

    def who_says_nothing_is_not_waited_for(self):
        time.sleep(max(0.0, self.silent_since + 18 - time.monotonic()))
        for connection in self.silent:
            while connection.recv(1 << 16):
                pass
            connection.close()


def main():
    with Nodes(1, os.path.abspath(sys.argv[1])) as nodes:
        nodes.start(1, [1])
        nodes.put('key', 'value')
        tests = Tests(nodes)
        helpers = ('connect', 'flood', 'read', 'processor_time')
        return run_tests({name: getattr(tests, name) for name in sys.argv[2:] or vars(Tests)
                          if name not in helpers and name[0] != '_'})


if __name__ == '__main__':
    sys.exit(main())
