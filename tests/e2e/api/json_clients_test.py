"""Connection handling of the JSON gateway over HTTP/1.1. tests/conformance checks the contents of the responses."""

import contextlib
import http.client
import json
import os
import socket
import time

import pytest

from harness import b64, wait


@pytest.fixture(scope='module')
def member(new_module_cluster):
    """The cases share this member, and the last one stops it."""
    cluster = new_module_cluster().start()
    cluster.put('key', 'value')
    return cluster[1]


def next_kvs(watch):
    return [event['kv'] for event in json.loads(watch.readline())['result']['events']]


def test_connection_is_kept_alive(member):
    connection = member.connect()
    connection.connect()
    first_socket = connection.sock
    value = b64('x' * 1_000_000)
    for path, request, status in (('put', {'key': b64('a'), 'value': value}, 200), ('none', {}, 404),
                                  ('range', {'key': b64('a')}, 200), ('range', {}, 400)):
        connection.request('POST', f'/v3/kv/{path}', json.dumps(request))
        response = connection.getresponse()
        body = json.load(response)
        assert response.status == status, path
        if path == 'range' and status == 200:
            assert body['kvs'][0]['value'] == value
    connection.request('POST', '/v3/kv/range', iter([b'{"key":', b'"YQ=="}']))  # chunked
    assert b'"count":"1"' in connection.getresponse().read()
    assert connection.sock is first_socket
    connection.close()


def test_half_closed_connection_gets_its_response(member):
    with member.socket() as connection, connection.makefile('rb') as stream:
        connection.sendall(b'POST /v3/kv/range HTTP/1.0\r\nContent-Length: 14\r\n\r\n{"key":"YQ=="}')
        connection.shutdown(socket.SHUT_WR)
        response = stream.read()
    assert b' 200 ' in response and response.endswith(b'}')


@pytest.mark.parametrize('size, message', [(2_000_000, 'etcdserver: request is too large'),
                                           (3_000_000, 'grpc: received message larger than max'),
                                           (30_000_000, 'the request body exceeds the limit of ')])
def test_oversized_request_is_refused(member, size, message):
    response = member.try_put('a', 'x' * size)
    assert response['message'].startswith(message) and response['error'] == response['message']


def test_slow_clients_do_not_delay_others(member):
    with contextlib.ExitStack() as stack:
        for connection in [stack.enter_context(member.socket()) for _ in range(50)]:
            connection.sendall(b'POST /v3/kv/range HTTP/1.1\r\nHost: node\r\nContent-Length: 14\r\n\r\n{"key":')
        began = time.monotonic()
        assert member.request('POST', '/v3/kv/range', json.dumps({'key': b64('b')})).status == 200
        assert time.monotonic() - began < 2


def test_idle_watch_stays_open(member):
    with member.watch('idle') as watch:
        time.sleep(13)  # longer than the idle timeout of other connections
        began = time.monotonic()
        for value in ('1', '2'):
            member.put('idle', value)
            assert [kv['value'] for kv in next_kvs(watch)] == [b64(value)]
        assert time.monotonic() - began < 2


def test_slow_watcher_gets_every_event(member):
    with member.watch('large') as watch:
        for number in range(30):
            member.put('large', str(number) + 'x' * 500_000)
        versions: list[str] = []
        while len(versions) < 30:  # some events may share a line
            versions += [kv['version'] for kv in next_kvs(watch)]
    assert versions == [str(number + 1) for number in range(30)]


def test_disconnect_cancels_the_watch(member):
    def descriptors():
        return len(os.listdir(f'/proc/{member.process.pid}/fd'))
    before = descriptors()
    watches = [member.watch(str(number)) for number in range(50)]
    assert descriptors() >= before + 50
    for watch in watches:
        watch.close()
    wait('closed descriptors', lambda: descriptors() <= before + 3, 5)


def test_lease_is_kept_alive(member):
    lease = member.call('lease/grant', {'TTL': 60})['ID']
    with member.send('lease/keepalive', {'ID': lease}).getresponse() as response:
        assert [json.loads(line)['result']['TTL'] for line in response] == ['60']


def test_shutdown_closes_watches(member):
    watch = member.watch('a')
    began = time.monotonic()
    assert member.stop() == 0 and time.monotonic() - began < 10
    with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
        assert watch.readline() == b''
