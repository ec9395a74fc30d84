#!/usr/bin/env python3
"""What browsers, monitors and tools for HTTP get from a node's port for clients.

usage: http_clients_test.py BIN

BIN holds lockstepd and lockstepctl. Needs curl and nghttp, and skips what needs one that is not
installed. Speaks TAP.
"""

import http.client
import os
import re
import socket
import subprocess
import sys
import time

from nodes import Nodes, run_tests

REQUEST = b'GET /version HTTP/1.1\r\nHost: node\r\n\r\n'


def run(*command):
    return subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          check=False, text=True, timeout=60, env={**os.environ, 'no_proxy': '*'}).stdout


class Tests:
    """Those of one node."""

    def __init__(self, address):
        self.address = address
        self.host, port = address.split(':')
        self.port = int(port)

    def connect(self):
        connection = socket.create_connection((self.host, self.port))
        connection.settimeout(20)
        return connection

    def ask(self, request, then_end=False):
        """All that comes until the node ends, and how many seconds that took."""
        began = time.monotonic()
        with self.connect() as connection:
            connection.sendall(request)
            if then_end:
                connection.shutdown(socket.SHUT_WR)
            answer = b''
            while part := connection.recv(1 << 16):
                answer += part
        return answer, time.monotonic() - began

    def a_connection_is_kept(self):
        connection = http.client.HTTPConnection(self.host, self.port, timeout=20)
        connection.connect()
        kept = connection.sock
        for path, code in (('/version', 200), ('/metrics', 200), ('/none', 404), ('/livez?verbose', 200)):
            connection.request('GET', path)
            answer = connection.getresponse()
            assert (answer.status, len(answer.read())) == (code, int(answer.headers['content-length'])), path
        connection.request('HEAD', '/version')
        answer = connection.getresponse()
        assert answer.status == 200 and int(answer.headers['content-length']) > 0 and answer.read() == b''
        connection.request('POST', '/version', body=iter([b'some', b'body']), encode_chunked=True,
                           headers={'Transfer-Encoding': 'chunked'})
        answer = connection.getresponse()
        assert (answer.status, answer.headers['allow']) == (405, 'GET, HEAD, OPTIONS')
        answer.read()
        assert connection.sock is kept
        connection.close()

    def requests_need_not_wait_for_answers(self):
        paths = [b'/version', b'/none', b'/livez'] * 20
        request = b''.join(b'GET %s HTTP/1.1\r\nHost: node\r\n\r\n' % path for path in paths)
        for then_end in (False, True):
            answer, _ = self.ask(request, then_end)
            codes = [int(code) for code in re.findall(rb'HTTP/1.1 (\d+)', answer)]
            assert codes == [200, 404, 200] * 20, answer

    def old_clients_are_told_the_end(self):
        answer, took = self.ask(b'GET /version HTTP/1.0\r\n\r\n')
        assert answer.startswith(b'HTTP/1.') and b' 200 ' in answer and took < 3, (answer, took)
        # One that says that it sends no more still gets its answer.
        answer, _ = self.ask(b'GET /metrics HTTP/1.0\r\n\r\n', then_end=True)
        assert answer.endswith(b'\n') and b'lockstep_' in answer, answer

    def what_is_no_request_is_refused(self):
        too_long = b'GET /version HTTP/1.1\r\nHost: node\r\nlong: ' + b'x' * 1_000_000 + b'\r\n\r\n'
        answer, took = self.ask(too_long)
        assert re.match(rb'HTTP/1.1 4(31|13|00) ', answer) and took < 8, (answer, took)
        answer, _ = self.ask(b'no request at all\r\n\r\n')
        assert answer == b'' or b' 400 ' in answer, answer

    def curl_speaks_both(self):
        url = f'http://{self.address}/version'
        for option, version in (('--http1.0', '1.1'), ('--http1.1', '1.1'), ('--http2', '1.1'),
                                ('--http2-prior-knowledge', '2')):
            told = run('curl', '--silent', '--show-error', option, '--write-out', ' %{http_version} %{http_code}', url)
            assert 'lockstep' in told and told.endswith(f' {version} 200'), f'{option}: {told}'
            told = run('curl', '--silent', '--show-error', option, '--head', url)
            assert ' 200' in told.splitlines()[0], f'{option}: {told}'
        for _ in range(30):  # it depends on when its request arrives in how many pieces
            told = run('curl', '--silent', '--http2-prior-knowledge', '--write-out', '%{http_code}', '--data', 'x',
                       f'http://{self.address}/lockstep.v1.Kv/Get')
            assert told == '415', told

    def nghttp_speaks_http2(self):
        told = run('nghttp', '--stat', '--no-dep', '--multiply=100', f'http://{self.address}/version')
        assert len(re.findall(r' 200 +\d+ /version', told)) == 100, told


def main():
    with Nodes(1, os.path.abspath(sys.argv[1])) as nodes:
        nodes.start(1, [1])
        nodes.put('key', 'value')
        tests = Tests(nodes.client[1])
        chosen = {name: getattr(tests, name) for name in sys.argv[2:] or vars(Tests)
                  if name not in ('connect', 'ask') and name[0] != '_'}
        return run_tests(chosen)


if __name__ == '__main__':
    sys.exit(main())
