"""Clients that read large ranges, or do not read their responses, neither block others nor exhaust the memory."""

import contextlib
import itertools
import json
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import MIB, b64, wait
from harness.rpc import V1, Client, put_op
from harness.websocket import WebSocket

MEMORY_LIMIT = 256 * MIB
KEYS = 10_000
PAGE = 3_000  # a range of this many keys is not streamed
PREFIX: dict = {'key': b'k/', 'range_end': b'k0'}
VALUE = random.Random(1).randbytes(100_000)
REQUEST_TIMEOUT_S = 7
BEFORE_IDLE_TIMEOUT_S = 40  # after 60 s, the member drops a stalled client even if it blocks no other


@pytest.fixture(scope='module')
def member(new_module_cluster):
    """The cases share this member, and the last one that uses it deletes its keys."""
    member = new_module_cluster()[1].start(f'--memory-bytes-max={MEMORY_LIMIT}')
    with Client(member) as call:
        call('Put', V1, key=b'large', value=VALUE)
        for first in range(0, KEYS, 100):
            call('Txn', success=[put_op(b'k/%04d' % n, VALUE[n:n + 6000]) for n in range(first, first + 100)])
    return member


@pytest.fixture
def connect(member):
    """Returns a function that opens a connection with a fixed receive window, for the duration of the case."""
    with contextlib.ExitStack() as stack:
        yield lambda: stack.enter_context(Client(member, wait=False, options={'grpc.http2.bdp_probe': 0}))


def start_range(client, limit=PAGE):
    """The client receives the response only when the result is iterated."""
    return client.method('Range', kind='unary_stream')({**PREFIX, 'limit': limit}, 300)


def start_json_range(member, limit=PAGE):
    return member.send('kv/range', {'key': b64('k/'), 'range_end': b64('k0'), 'limit': limit}, timeout=120)


def wait_pending(member, count):
    wait(f'{count} pending', lambda: member.status().get('pending_requests', 0) == count, BEFORE_IDLE_TIMEOUT_S)


def in_parallel(function, items):
    with ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(function, items))


def read_all(ranges, keys=PAGE):
    assert in_parallel(lambda call: len(next(call).kvs), ranges) == [keys] * len(ranges)


def test_concurrent_ranges_stay_within_the_memory_limit(member, connect):
    clients = [connect() for _ in range(8)]
    for keys in (PAGE, KEYS):
        read_all([start_range(client, keys) for client in clients], keys)
    assert member.memory('VmHWM') < MEMORY_LIMIT


def test_get_overtakes_ranges_which_wait_until_their_deadline(member, connect):
    client = connect()
    ranges = [start_range(client) for _ in range(3)]
    wait_pending(member, 2)
    assert client.method('Range')({'key': b'large'}, 60).kvs[0].value == VALUE
    time.sleep(REQUEST_TIMEOUT_S + 1)
    read_all(ranges)


def test_canceled_ranges_leave_the_queue(member, connect):
    client = connect()
    unread = start_range(client)
    unread.initial_metadata()
    ranges = [start_range(client) for _ in range(4)]
    wait_pending(member, len(ranges))
    for call in ranges:
        call.cancel()
    wait_pending(member, 0)
    read_all([unread])


def test_reads_succeed_despite_many_stalled_clients(member, connect):
    unread = [start_range(client, 500) for client in [connect() for _ in range(12)] for _ in range(3)]
    read = connect().method('Range')
    unread[0].initial_metadata()
    time.sleep(1)
    assert read({'key': b'large'}, BEFORE_IDLE_TIMEOUT_S).kvs[0].value == VALUE
    assert len(read({**PREFIX, 'limit': 500}, BEFORE_IDLE_TIMEOUT_S).kvs) == 500
    for call in unread:
        call.cancel()
    wait_pending(member, 0)


def test_ranges_that_are_not_streamed_stay_within_the_memory_limit(member, connect):
    def count_by_txn(_):
        reads = [{'request_range': PREFIX | order} for order in ({'sort_order': 'DESCEND'}, {'sort_target': 'MOD'})]
        with connect() as call:
            return sum(len(each.response_range.kvs) for each in call('Txn', success=reads).responses)

    def count_by_json(_):
        return len(json.load(start_json_range(member, KEYS).getresponse())['kvs'])
    assert in_parallel(count_by_txn, range(4)) == [2 * KEYS] * 4
    assert in_parallel(count_by_json, range(4)) == [KEYS] * 4
    assert 'memory-bytes-max' in connect().error('Txn', success=[{'request_range': PREFIX}] * 4)
    assert member.memory('VmHWM') < MEMORY_LIMIT


def test_slow_json_client_gets_its_response_although_another_waits(member):
    slow = start_json_range(member).getresponse()
    waiting = start_json_range(member)
    wait_pending(member, 1)
    body = b''
    for _ in range(130):  # longer than the timeout, and less than the kernel would buffer
        body += slow.read(8000)
        time.sleep(0.1)
    assert len(json.loads(body + slow.read())['kvs']) == len(json.load(waiting.getresponse())['kvs']) == PAGE


def test_slow_json_client_returns_its_memory_to_new_keys(new_cluster):
    member = new_cluster()[1].start(f'--memory-bytes-max={64 * MIB}')
    call = Client(member)
    for first in range(0, 120, 10):
        call('Txn', success=[put_op(b'k/%04d' % n, VALUE) for n in range(first, first + 10)])
    slow = start_json_range(member).getresponse()
    assert slow.status == 200
    for keys in itertools.count(0, 125):
        slow.read(100)
        if call.error('Txn', success=[put_op(b'new/%08d' % n, b'') for n in range(keys, keys + 125)]):
            break

    def has_returned_memory():
        slow.read(20_000)
        time.sleep(0.1)
        return member.metrics()['lockstep_memory_reserved_bytes{account="lists"}'] == 0
    wait('the end of the response', has_returned_memory, 30)


@pytest.mark.parametrize('transport', ['http', 'websocket'])
def test_paused_json_watcher_holds_memory_until_another_needs_it(new_cluster, transport):
    member = new_cluster()[1].start(f'--memory-bytes-max={96 * MIB}')
    call = Client(member)
    for first in range(0, 150, 10):
        call('Txn', success=[put_op(b'k/%04d' % n, VALUE) for n in range(first, first + 10)])
    request = {**PREFIX, 'start_revision': call('DeleteRange', **PREFIX).header.revision, 'prev_kv': True}
    body = {'create_request': {**request, 'key': b64('k/'), 'range_end': b64('k0')}}
    if transport == 'http':
        paused = member.send('watch', body)
    else:
        paused = WebSocket(member, '/v3/watch')
        paused.send(body)
    time.sleep(3)
    wait('its memory', lambda: member.metrics()['lockstep_memory_reserved_bytes{account="lists"}'] > 40 * MIB)
    stream = call.method('Watch', kind='stream_stream')(iter([{'create_request': request}]), BEFORE_IDLE_TIMEOUT_S)
    assert next(stream).created
    assert len(next(stream).events) == 150
    assert member.memory('RssAnon') < 96 * MIB


def test_watches_that_wait_for_a_leader_stay_within_the_limit(new_cluster):
    cluster = new_cluster(3, flags=[f'--memory-bytes-max={64 * MIB}']).start()
    member = cluster.leader()
    member.put(b'k')
    cluster.kill()
    member.start(wait=False).wait_listening()
    client = Client(member, wait=False)
    requests = itertools.repeat({'create_request': {'key': b'k' * 4000}}, 30_000)
    stream = client.method('Watch', kind='stream_stream')(requests, 60)
    time.sleep(8)
    assert not stream.done()
    assert MIB < member.metrics()['lockstep_memory_reserved_bytes{account="requests"}'] < 32 * MIB
    assert member.memory('RssAnon') < 64 * MIB
    stream.cancel()


def test_range_succeeds_despite_stalled_json_clients(member, connect):
    with contextlib.closing(start_json_range(member)), contextlib.closing(start_json_range(member)):
        time.sleep(1)
        assert len(connect().method('Range')({**PREFIX, 'sort_order': 'DESCEND'}, 45).kvs) == KEYS
    wait_pending(member, 0)


def test_watch_gets_its_events_despite_stalled_watchers(connect):
    revision = connect()('DeleteRange', **PREFIX).header.revision
    request = {'create_request': {**PREFIX, 'start_revision': revision, 'prev_kv': True}}

    def watch():
        stream = connect().method('Watch', kind='stream_stream')(iter([request]), 120)
        assert next(stream).created
        return stream
    *stalled, reading = (watch() for _ in range(3))
    assert len(next(reading).events) == KEYS
    wait('the reset of a stalled stream', lambda: any(stream.done() for stream in stalled), BEFORE_IDLE_TIMEOUT_S)


def test_full_store_is_read_and_deleted_within_the_memory_limit(new_cluster):
    member = new_cluster()[1].start(f'--memory-bytes-max={MEMORY_LIMIT}')
    call = Client(member)
    for keys in itertools.count(0, 125):
        if error := call.error('Txn', success=[put_op(b'k/%018d' % n, VALUE[:20]) for n in range(keys, keys + 125)]):
            break
    assert 'space' in error
    readers = [Client(member, wait=False) for _ in range(3)]
    assert in_parallel(lambda reader: len(reader('Range', **PREFIX).kvs), readers) == [keys] * 3
    assert call('DeleteRange', **PREFIX).deleted == keys > 400_000
    assert member.memory('VmHWM') < MEMORY_LIMIT
    member.restart()  # the new process applies the delete again, and writes its checkpoint
    member.cluster.put('after', '')
    time.sleep(3)
    assert member.memory('VmHWM') < MEMORY_LIMIT
