"""What a call keeps outside the replica is charged: its headers, its working state and its unread responses."""

import struct
from urllib.parse import unquote

import hpack  # type: ignore[import]
import pytest

from harness import MIB, http2, wait
from harness.http2 import field
from harness.rpc import MODULES, TIMEOUT_S, Client, put_op

ELECTION = MODULES['etcd.election']
OBSERVE = '/v3electionpb.Election/Observe'
EXHAUSTED, UNAVAILABLE, REFUSED_STREAM = '8', '14', 'reset 7'


@pytest.fixture
def call(member):
    return Client(member.start(f'--memory-bytes-max={64 * MIB}'))


def reserved(member, account):
    return member.metrics()[f'lockstep_memory_reserved_bytes{{account="{account}"}}']


class PausedClient:
    """A connection that accepts one byte of each response."""

    def __init__(self, member):
        self.socket = member.cluster.cleanup.enter_context(member.socket(timeout=TIMEOUT_S))
        self.socket.sendall(http2.PREFACE + http2.frame(http2.SETTINGS, 0, 0, struct.pack('>HI', 4, 1)))
        self.outcomes = {}  # by stream: the first of ('data', ''), a status with its text, and a reset
        self._calls = 0
        self._decoder = hpack.Decoder()

    def start(self, count, path, request=None, headers=b''):
        self.socket.sendall(http2.on_streams(count, lambda stream: http2.call(stream, path, request, headers),
                                             first=2 * self._calls + 1))
        self._calls += count
        return self

    def await_outcomes(self):
        while len(self.outcomes) < self._calls:
            self._read_frame()
        return set(self.outcomes.values())

    def synchronize(self):
        """Returns once the member has processed all input."""
        self.socket.sendall(http2.frame(http2.PING, 0, 0, bytes(8)))
        while self._read_frame() != (http2.PING, http2.ACK):
            pass

    def _read(self, size):
        data = b''
        while len(data) < size:
            piece = self.socket.recv(size - len(data))
            assert piece, 'the member closed the connection'
            data += piece
        return data

    def _read_frame(self):
        head = self._read(9)
        kind, flags, stream = struct.unpack_from('>BBI', head, 3)
        payload = self._read(int.from_bytes(head[:3], 'big'))
        if kind == http2.DATA:
            self.outcomes.setdefault(stream, ('data', ''))
        elif kind == http2.RST_STREAM:
            self.outcomes.setdefault(stream, (f'reset {int.from_bytes(payload, "big")}', ''))
        elif kind == http2.HEADERS and 'grpc-status' in (headers := dict(self._decoder.decode(payload))):
            self.outcomes.setdefault(stream, (headers['grpc-status'], unquote(headers.get('grpc-message', ''))))
        return kind, flags


@pytest.mark.parametrize('path, message, count, refusal', [
    ('/lockstep.v1.Inspect/GetUsage', b'\x10' + http2.varint(1000), 6, EXHAUSTED),
    ('/lockstep.v1.Inspect/GetDiagnostics', b'', 60, EXHAUSTED),
    (http2.REFLECTION, field(1, b'h' * 15_000) + field(4, b'etcdserverpb.KV'), 40, UNAVAILABLE),
], ids=['usage', 'diagnostics', 'reflection'])
def test_unread_reports_are_refused_and_leave_memory_for_monitors(member, call, path, message, count, refusal):
    for first in range(0, 1000, 100):
        call('Txn', success=[put_op(b'%04d' % n + b'k' * 1000) for n in range(first, first + 100)])
    clients = [PausedClient(member).start(count, path, message) for _ in range(10)]
    outcomes = set().union(*(client.await_outcomes() for client in clients))
    assert {status for status, _ in outcomes} == {'data', refusal}
    assert all('too many requests: the member has no memory' in text for status, text in outcomes if status == refusal)
    assert call('Status').leader and call('Status', MODULES['cluster']).node_id
    for client in clients:
        client.socket.close()
    wait('the release of the memory', lambda: reserved(member, 'lists') == 0)
    assert PausedClient(member).start(1, path, message).await_outcomes() == {('data', '')}


def test_json_reserves_its_escapes(member, call):
    call('RoleAdd', name='\x01' * 100_000)
    assert member.call('auth/role/list')['roles'] == ['\x01' * 100_000]
    for number in range(12):
        call('RoleAdd', name=f'{number}' + '\x01' * 500_000)
    assert 'no memory for this call' in member.try_call('auth/role/list').get('error', '')
    assert len(call('RoleList').roles) == 13


def test_observers_are_charged_until_they_have_read(member, call):
    count, size = 10, 200_000
    call('Campaign', ELECTION, name=b'e', value=bytes(size))
    client = PausedClient(member).start(count, OBSERVE, field(1, b'e'))
    assert client.await_outcomes() == {('data', '')}
    assert reserved(member, 'lists') >= count * size
    client.socket.close()
    wait('the release of the memory', lambda: reserved(member, 'lists') == 0)


def test_observers_are_charged_after_an_error(member, call):
    call('Campaign', ELECTION, name=b'e', value=bytes(200_000))
    client = PausedClient(member).start(1, OBSERVE)
    client.socket.sendall(http2.frame(http2.DATA, 0, 1, http2.message(field(1, b'e'))))
    assert client.await_outcomes() == {('data', '')}
    client.socket.sendall(http2.frame(http2.DATA, 0, 1, http2.message(b'', is_compressed=True)))
    client.synchronize()
    assert call('Range', key=b'k').count == 0  # the replica has then noticed any release
    assert reserved(member, 'lists') >= 200_000


def test_observers_keep_no_buffer_once_they_have_read(member, call):
    call('Campaign', ELECTION, name=b'e', value=bytes(1_400_000))
    before, observers = member.memory('VmHWM'), []
    for _ in range(60):
        observers.append(call.method('Observe', ELECTION, 'unary_stream')({'name': b'e'}, TIMEOUT_S))
        assert len(next(observers[-1]).kv.value) == 1_400_000
    assert member.memory('VmHWM') - before < 40 * MIB


@pytest.mark.parametrize('header, calls_max, refusal', [('x' * 4000, 10_000, EXHAUSTED), ('x', 40_000, REFUSED_STREAM)],
                         ids=['long-token', 'short-token'])
def test_calls_without_a_request_are_refused(member, header, calls_max, refusal):
    member.start(f'--memory-bytes-max={64 * MIB}')  # it would close the newer of two connections
    client = PausedClient(member).start(1, '/etcdserverpb.KV/Put', headers=http2.header('token', header, True))
    for _ in range(calls_max // 200):
        if not client.outcomes:
            client.start(200, '/etcdserverpb.KV/Put', headers=http2.LAST_HEADER).synchronize()
    assert {status for status, _ in client.outcomes.values()} == {refusal}
    client.socket.close()
    assert Client(member)('Range', key=b'k').count == 0
    wait('the release of the memory', lambda: reserved(member, 'requests') + reserved(member, 'connections') < MIB)


def test_unread_pages_are_charged(member, call):
    idle, client = reserved(member, 'connections'), PausedClient(member)
    request = http2.GET + http2.AUTHORITY_HEADER + http2.path_header('/metrics')
    client.socket.sendall(http2.on_streams(
        10, lambda stream: http2.frame(http2.HEADERS, http2.END_HEADERS | http2.END_STREAM, stream, request)))
    wait('the charge for the pages', lambda: reserved(member, 'connections') > idle + MIB // 2)
    client.socket.close()
    wait('the release of the memory', lambda: reserved(member, 'connections') < idle + MIB // 2)


def test_small_grants_to_a_large_role_wait_for_their_work(member):
    call = Client(member.start())
    call('RoleAdd', name='r')
    for letter in b'abc':
        call('RoleGrantPermission', name='r', perm={'key': bytes([letter]) * 1_000_000})
    grant = field(1, b'r') + field(2, field(2, b'k'))
    assert PausedClient(member).start(20, '/etcdserverpb.Auth/RoleGrantPermission', grant).await_outcomes() == {
        ('data', '')}
    assert member.metrics()['lockstep_request_wait_seconds_total{reason="work"}'] > 0
