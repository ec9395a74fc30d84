#!/usr/bin/env python3
"""What programs get that speak etcd's API as JSON over HTTP/1.1.

usage: json_clients_test.py BIN [TEST...]

BIN holds lockstepd and lockstepctl. Speaks TAP. tests/conformance has more about what is answered; this is
about connections.
"""

import http.client
import json
import os
import socket
import sys
import time
from base64 import b64encode
from typing import Any

from nodes import Nodes, despite_elections, run_tests

Json = dict[str, Any]


def text(plain: str) -> str:
    """As JSON has bytes."""
    return b64encode(plain.encode()).decode()


class Tests:
    """Those of one node."""

    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        host, port = nodes.client[1].split(':')
        self.address = (host, int(port))

    def connect(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(*self.address, timeout=20)

    def begin(self, path: str, request: Json) -> http.client.HTTPResponse:
        """An answer whose lines are still to be read."""
        connection = self.connect()
        connection.request('POST', path, json.dumps(request))
        return connection.getresponse()

    def ask(self, path: str, request: Json) -> Json:
        with self.begin(path, request) as answer:
            return {'status': answer.status, **json.loads(answer.read())}

    def put(self, key: str, value: str) -> None:
        request = {'key': text(key), 'value': text(value)}
        assert despite_elections(lambda: self.ask('/v3/kv/put', request))['status'] == 200

    def watch(self, key: str) -> http.client.HTTPResponse:
        answer = self.begin('/v3/watch', {'create_request': {'key': text(key)}})
        assert json.loads(answer.readline())['result']['created']
        return answer

    def descriptors(self) -> int:
        return len(os.listdir(f'/proc/{self.nodes.running[1].pid}/fd'))

    def a_connection_is_kept(self) -> None:
        connection = self.connect()
        connection.connect()
        kept = connection.sock
        value = text('x' * 1_000_000)
        for path, request, status in (('put', {'key': text('a'), 'value': value}, 200), ('none', {}, 404),
                                      ('range', {'key': text('a')}, 200), ('range', {}, 400)):
            connection.request('POST', f'/v3/kv/{path}', json.dumps(request))
            answer = connection.getresponse()
            told = json.loads(answer.read())
            assert answer.status == status, (path, answer.status)
            if path == 'range' and status == 200:
                assert told['kvs'][0]['value'] == value
        connection.request('POST', '/v3/kv/range', body=iter([b'{"key":', b'"YQ=="}']), encode_chunked=True,
                           headers={'Transfer-Encoding': 'chunked'})
        assert b'"count":"1"' in connection.getresponse().read()
        assert connection.sock is kept
        connection.close()

    def who_sends_no_more_is_answered(self) -> None:
        with socket.create_connection(self.address, timeout=20) as connection:
            connection.sendall(b'POST /v3/kv/range HTTP/1.0\r\nContent-Length: 14\r\n\r\n{"key":"YQ=="}')
            connection.shutdown(socket.SHUT_WR)
            answer = b''
            while part := connection.recv(1 << 16):
                answer += part
        assert b' 200 ' in answer and answer.endswith(b'}'), answer[-1000:]

    def what_is_too_large_is_refused(self) -> None:
        for size, message in ((2_000_000, 'etcdserver: request is too large'),
                              (3_000_000, 'grpc: received message larger than max'),
                              (30_000_000, 'the request body exceeds the limit of ')):
            answer = self.ask('/v3/kv/put', {'key': text('a'), 'value': text('x' * size)})
            assert answer['message'].startswith(message) and answer['error'] == answer['message'], answer

    def a_slow_client_keeps_nobody_waiting(self) -> None:
        slow = [socket.create_connection(self.address) for _ in range(50)]
        for connection in slow:
            connection.sendall(b'POST /v3/kv/range HTTP/1.1\r\nHost: node\r\nContent-Length: 14\r\n\r\n{"key":')
        began = time.monotonic()
        assert self.ask('/v3/kv/range', {'key': text('b')})['status'] == 200
        assert time.monotonic() - began < 2
        for connection in slow:
            connection.close()

    def a_silent_watch_goes_on(self) -> None:
        watch = self.watch('silent')
        time.sleep(13)  # any other silent connection would have ended
        began = time.monotonic()
        for value in ('1', '2'):
            self.put('silent', value)
            (event,) = json.loads(watch.readline())['result']['events']
            assert event['kv']['value'] == text(value)
        assert time.monotonic() - began < 2
        watch.close()

    def a_reader_gets_all_in_the_end(self) -> None:
        watch = self.watch('large')
        for number in range(30):
            self.put('large', str(number) + 'x' * 500_000)
        versions: list[str] = []
        while len(versions) < 30:  # some events may share a line
            versions += [event['kv']['version'] for event in json.loads(watch.readline())['result']['events']]
        assert versions == [str(number + 1) for number in range(30)]
        watch.close()

    def who_leaves_ends_its_watch(self) -> None:
        before = self.descriptors()
        watches = [self.watch(str(number)) for number in range(50)]
        assert self.descriptors() >= before + 50
        for watch in watches:
            watch.close()
        self.nodes.wait('the end of all watches', lambda: self.descriptors() <= before + 3, seconds=5)

    def a_lease_is_kept_alive(self) -> None:
        lease = self.ask('/v3/lease/grant', {'TTL': 60})['ID']
        with self.begin('/v3/lease/keepalive', {'ID': lease}) as answer:
            assert [json.loads(line)['result']['TTL'] for line in answer] == ['60']

    def a_node_that_stops_ends_watches(self) -> None:
        watch = self.watch('a')
        began = time.monotonic()
        process = self.nodes.running[1]
        self.nodes.stop(1)
        assert process.returncode == 0 and time.monotonic() - began < 10, self.nodes.log(1)[-3000:]
        try:
            assert watch.readline() == b''
        except (http.client.IncompleteRead, ConnectionError):
            pass


def main() -> int:
    with Nodes(1, os.path.abspath(sys.argv[1])) as nodes:
        nodes.start(1, [1])
        nodes.put('key', 'value')
        tests = Tests(nodes)
        names = sys.argv[2:] or [name for name in vars(Tests) if '_' in name and name[0] != '_']
        return run_tests({name: getattr(tests, name) for name in names})


if __name__ == '__main__':
    sys.exit(main())
