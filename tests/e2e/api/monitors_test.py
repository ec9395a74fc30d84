"""Metrics and health checks on the client port get a response while other connections hold all memory."""

import contextlib
import json
import ssl

from harness import AUTHORITY, MIB, b64, wait
from harness.http2 import PREFACE

MEMORY_LIMIT = 64 * MIB
PAGES = ['/metrics', '/health', '/livez', '/readyz']
WATCH = json.dumps({'create_request': {'key': b64('k')}})
JSON_WATCH = f'POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: {len(WATCH)}\r\n\r\n{WATCH}'.encode()


def is_admitted(member, request):
    """Sends `request` on a new connection, which stays open until the case ends."""
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        connection = member.cluster.cleanup.enter_context(member.socket())
        if member.tls:
            connection = member.cluster.cleanup.enter_context(
                member.tls.wrap_socket(connection, server_hostname='127.0.0.1'))
        connection.sendall(request)
        return connection.recv(1) != b''
    return False


def exhaust(member, request):
    assert not all(is_admitted(member, request) for _ in range(900)), 'the member has admitted all connections'


def fill_index(member):
    """Leaves little memory to connections."""
    for first in range(0, 10_000, 100):
        puts = [{'request_put': {'key': b64('%03000d' % number)}} for number in range(first, first + 100)]
        if 'succeeded' not in member.try_call('kv/txn', {'success': puts}):
            break


def assert_monitors_are_served(member, request):
    for page in PAGES:
        exhaust(member, request)
        assert member.request('GET', page).status != 0, page
    assert member.metrics()['lockstep_refused_connections_total'] >= len(PAGES)


def test_beside_grpc_connections(member):
    fill_index(member.start(f'--memory-bytes-max={MEMORY_LIMIT}'))
    assert_monitors_are_served(member, PREFACE)


def test_beside_json_watchers(member):
    fill_index(member.start(f'--memory-bytes-max={MEMORY_LIMIT}'))
    assert_monitors_are_served(member, JSON_WATCH)

    def refuses_a_watch_after_a_page():
        exhaust(member, JSON_WATCH)
        with contextlib.closing(member.connect()) as monitor:
            monitor.request('GET', '/livez')
            assert monitor.getresponse().read()
            with contextlib.suppress(ConnectionError):
                monitor.sock.sendall(JSON_WATCH)
                return monitor.sock.recv(1) == b''
        return True
    wait('a refusal', refuses_a_watch_after_a_page)  # a closing connection may have left room


def test_over_tls(new_cluster):
    member = new_cluster(1, client_scheme='https')[1]
    files = member.cluster.certificates
    files.make('ca', extensions=AUTHORITY)
    files.make('node', 'ca')
    member.tls = files.context()
    fill_index(member.start(f'--memory-bytes-max={MEMORY_LIMIT}', '--cert-file=node.pem', '--key-file=node.key'))
    assert_monitors_are_served(member, PREFACE)
    context = files.context()
    context.set_alpn_protocols(['h2', 'http/1.1'])  # as Prometheus and curl do

    def chooses_http1():
        exhaust(member, PREFACE)
        with context.wrap_socket(member.socket(), server_hostname='127.0.0.1') as monitor:
            return monitor.selected_alpn_protocol() == 'http/1.1'
    wait('HTTP/1.1', chooses_http1)
