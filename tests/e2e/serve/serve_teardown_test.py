"""Ports that close while calls are in flight. Most such errors show only under AddressSanitizer."""

import contextlib
import http.client
import threading

import grpc  # type: ignore[import]
import pytest

from harness import b64, wait
from harness.rpc import Client

pytest_plugins = ['serve_fixtures']


def open_watch(member):
    stream = member.send('watch', {'create_request': {'key': b64('k')}}).getresponse()
    assert b'"created":true' in stream.readline()
    return stream


def test_exit_with_open_streams_and_a_waiting_write(serve):
    cluster = serve()
    streams = [open_watch(member) for member in cluster]
    cluster.inject('isolate node=1 for=forever on=write')
    streams.append(cluster[1].send('kv/put', {'key': b64('k')}))
    cluster[1].wait_log('fault: isolate')
    cluster.finish()


def test_restore_with_an_open_stream(serve):
    cluster = serve('--nodes', 1)
    cluster[1].put('a', '')
    cluster[1].put('b', '')
    with contextlib.closing(open_watch(cluster[1])):
        cluster.inject('restore-backup for=0 revisions=1')
        assert cluster[1].retry('kv/range', {'key': b64('a')})['header']['revision'] == '2'


def connect_and_call(member, number):
    """Makes the first call of a new connection: unary or streaming, in gRPC or JSON."""
    with contextlib.suppress(OSError, http.client.HTTPException, grpc.RpcError):
        if number % 4 == 0:
            member.send('lease/grant', {'TTL': 60}).getresponse().read()
        elif number % 4 == 1:
            member.send('watch', {'create_request': {'key': b64('k')}}).getresponse().readline()
        elif number % 4 == 2:
            Client(member, wait=False).error('LeaseGrant', TTL=60)
        else:
            watch = Client(member, wait=False).method('Watch', kind='stream_stream')
            next(watch(iter([{'create_request': {'key': b'k'}}])))


@pytest.mark.parametrize('fault', ['crash', 'stop timeout_ms=1000'])
def test_member_goes_down_during_connects_and_first_calls(serve, fault):
    cluster = serve()
    is_done = threading.Event()

    def call(number):
        while not is_done.wait(0.01):
            connect_and_call(cluster[number % 3 + 1], number)
    threads = [threading.Thread(target=call, args=(number,)) for number in range(8)]
    for thread in threads:
        thread.start()
    try:
        for count, trigger in enumerate(['Lease.LeaseGrant', 'watch'] * 2, 1):
            cluster.inject(f'{fault} node=called for=0.05 on={trigger}')
            wait('the fault', lambda: cluster[1].log().count('fault: ') == count)
        cluster[1].retry('kv/put', {'key': b64('k')})
        cluster.finish()
    finally:
        is_done.set()
        for thread in threads:
            thread.join()
