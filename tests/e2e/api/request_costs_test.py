"""Each call is charged for its decoded request and for what it keeps, and is refused in the same way at each member."""

import queue
import struct
import time
from typing import Any

import grpc  # type: ignore[import]
import pytest

from harness import MIB, http2, wait
from harness.rpc import ALL_KEYS, ETCD, MODULES, TIMEOUT_S, V1, Client, put_op

LOCK, ELECTION = MODULES['etcd.lock'], MODULES['etcd.election']
EXHAUSTED = grpc.StatusCode.RESOURCE_EXHAUSTED
TXN = '/etcdserverpb.KV/Txn'


@pytest.fixture
def call(member):
    return Client(member.start(f'--memory-bytes-max={64 * MIB}'))


def failure(function, *arguments, **fields):
    with pytest.raises(grpc.RpcError) as raised:
        function(*arguments, **fields)
    return raised.value


def nested_gets(width):
    request = ETCD.TxnRequest(success=width * [{'request_range': {'key': b'k'}}])
    for _ in range(2):
        request = ETCD.TxnRequest(success=width * [{'request_txn': request}])
    return request.SerializeToString()


def reserved(member, account):
    return member.metrics()[f'lockstep_memory_reserved_bytes{{account="{account}"}}']


def test_transactions_with_many_operations_take_turns(member, call):
    request, before = nested_gets(24), member.memory('VmHWM')
    clients = [Client(member, wait=False) for _ in range(24)]
    responses = [client.channel.unary_unary(TXN).future(request, TIMEOUT_S) for client in clients]
    assert call('Range', key=b'k').count == 0
    assert all(ETCD.TxnResponse.FromString(response.result()).succeeded for response in responses)
    assert member.memory('VmHWM') - before < 56 * MIB
    wait('the release of the memory', lambda: reserved(member, 'requests') < 100_000)
    wait('the applied commands to be freed', lambda: member.metrics()['lockstep_memory_shortfall_bytes'] == 0, 20)


def test_request_that_can_never_be_decoded_names_the_remedy(call):
    unknown_fields = http2.field(1, b'k') + 700_000 * http2.field(15, b'')
    for path, request in ((TXN, nested_gets(42)), ('/etcdserverpb.KV/Put', unknown_fields)):
        error = failure(call.channel.unary_unary(path), request, TIMEOUT_S)
        assert error.code() == EXHAUSTED
        assert 'once decoded' in error.details() and 'split it, or raise memory-bytes-max' in error.details()
    assert call('Range', key=b'k').count == 0


def test_decoding_stops_at_the_limit_of_operations(member, call):
    comparisons, before = 700_000 * http2.field(1, b''), member.memory('VmHWM')
    session = V1.Session(id=1, sequence=1)
    for path, request in ((TXN, comparisons), (TXN, http2.field(2, http2.field(4, comparisons))),
                          ('/lockstep.v1.Kv/Get', comparisons), ('/lockstep.v1.Kv/Txn', 700_000 * http2.field(2, b'')),
                          ('/lockstep.v1.Kv/Execute',
                           V1.ExecuteRequest(session=session, txn=comparisons).SerializeToString())):
        error = failure(call.channel.unary_unary(path), request, TIMEOUT_S)
        assert (error.code(), 'too many operations' in error.details()) == (grpc.StatusCode.INVALID_ARGUMENT, True)
    assert 'too many operations' in member.try_call('kv/txn', {'compare': 700_000 * [{}]})['error']
    assert member.memory('VmHWM') - before < 30 * MIB


def test_burst_of_lock_calls_is_refused_and_leaves_memory_for_other_methods(member, call):
    name, count = b'n' * 4000, 700
    holder = call('Lock', LOCK, name=name).key
    idle = reserved(member, 'connections')
    clients = [Client(member, wait=False) for _ in range(8)]
    waiters = [clients[i % 8].method('Lock', LOCK).future({'name': name}, TIMEOUT_S) for i in range(count)]

    def is_settled():
        return call('Range', **ALL_KEYS, count_only=True).count - 1 + sum(each.done() for each in waiters) == count
    wait('each call to wait or to be refused', is_settled, TIMEOUT_S)
    refused = [each for each in waiters if each.done()]
    assert 0 < len(refused) < count - 100
    assert {each.code() for each in refused} == {EXHAUSTED}
    assert all('retry with fewer calls in flight, or raise memory-bytes-max' in each.details() for each in refused)

    other = Client(member, wait=False)  # a new connection must be accepted at once
    lease = other('LeaseGrant', TTL=60).ID
    assert next(other.method('LeaseKeepAlive', kind='stream_stream')(iter([{'ID': lease}]), TIMEOUT_S)).TTL == 60
    assert not other.watch(created=True, key=b'k').canceled
    other('Unlock', LOCK, key=holder)
    wait('the next holder', lambda: any(each.done() and each.code() == grpc.StatusCode.OK for each in waiters))
    for each in waiters:
        each.cancel()
    wait('the release of the memory', lambda: reserved(member, 'connections') < idle + MIB)


def test_waiter_without_memory_for_its_watch_learns_the_cause(call):
    call('Lock', LOCK, name=b'n')
    streams: list[tuple[Any, int, Any]] = []
    for key_bytes in (1_000_000, 100_000, 10_000, 1000, 1):  # a refusal ends only its own stream
        while not streams or not streams[-1][0].canceled or streams[-1][1] != key_bytes:
            requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
            requests.put({'create_request': {'key': b'w' * key_bytes}})
            responses = call.method('Watch', kind='stream_stream')(iter(requests.get, None), TIMEOUT_S)
            streams.append((next(responses), key_bytes, responses))
            requests.put(None)
    lock = failure(call, 'Lock', LOCK, name=b'n')
    observer = failure(list, call.method('Observe', ELECTION, 'unary_stream')({'name': b'n'}, TIMEOUT_S))
    assert (lock.code(), observer.code()) == (EXHAUSTED, grpc.StatusCode.UNAVAILABLE)
    assert all('no memory for another watch' in each.details() for each in (lock, observer))
    wait("the deletion of the waiter's key", lambda: call('Range', **ALL_KEYS).count == 1)


def test_unread_keep_alives_are_charged_and_pause_their_streams(member, call):
    lease, count = call('LeaseGrant', ID=1 << 62, TTL=600).ID, 4000
    requests = count * http2.message(ETCD.LeaseKeepAliveRequest(ID=lease).SerializeToString())
    opening = (http2.PREFACE + http2.frame(http2.SETTINGS, payload=struct.pack('>HI', 4, 0)) +  # without a window
               http2.call(1, '/etcdserverpb.Lease/LeaseKeepAlive') +
               http2.frames(http2.DATA, http2.END_STREAM, 1, requests))
    connections = [member.cluster.cleanup.enter_context(member.socket()) for _ in range(100)]
    for connection in connections:
        connection.sendall(opening)

    def has_paused():
        before = reserved(member, 'lists')
        time.sleep(0.5)
        return reserved(member, 'lists') == before > 8 * MIB
    wait('the streams to pause', has_paused)
    assert call('Range', key=b'k').count == 0
    assert reserved(member, 'lists') < 24 * MIB, 'all responses together would take more'

    window = (1 << 30).to_bytes(4, 'big')
    for connection in connections:
        connection.sendall(b''.join(http2.frame(http2.WINDOW_UPDATE, 0, stream, window) for stream in (0, 1)))
    for connection in connections:
        responses, kind, flags = b'', None, 0
        with connection.makefile('rb') as received:
            while not (kind == http2.HEADERS and flags & http2.END_STREAM):
                head = received.read(9)
                kind, flags, payload = head[3], head[4], received.read(int.from_bytes(head[:3], 'big'))
                responses += payload if kind == http2.DATA else b''
        assert responses.count(http2.varint(lease)) == count
    wait('the release of the memory', lambda: reserved(member, 'lists') == 0)


def test_campaign_counts_its_value_once(member):
    call = Client(member.start())
    call('LeaseGrant', ID=7, TTL=600)
    for letter, version in ((b'a', 1), (b'a', 1), (b'b', 2)):
        value = letter * 1_500_000
        elected = call('Campaign', ELECTION, name=b'e', lease=7, value=value)
        leader = call('Leader', ELECTION, name=b'e').kv
        assert (leader.value == value, leader.version, leader.lease) == (True, version, 7)
        assert (elected.leader.rev, elected.header.revision) == (leader.create_revision, leader.mod_revision)


def test_too_large_response_has_one_code_at_all_members(new_cluster):
    cluster = new_cluster(3).start()
    clients = [Client(member) for member in cluster]
    for key in (b'a', b'b'):
        clients[0]('Put', key=key, value=key * 1_400_000)
    cluster.wait_converged()
    sorted_list = {'request_range': {**ALL_KEYS, 'sort_target': 'VALUE', 'sort_order': 'ASCEND'}}
    errors = [failure(client, 'Txn', success=[put_op(b'written')] + 127 * [sorted_list]) for client in clients]
    assert [error.code() for error in errors] == 3 * [EXHAUSTED]
    assert all('too large' in error.details() for error in errors)
    assert clients[0]('Range', key=b'written').count == 0
