"""The gRPC library's client against the client port, which has its own implementation of gRPC."""

import contextlib
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc  # type: ignore[import]
import pytest
from google.protobuf import descriptor_pb2, descriptor_pool  # type: ignore[import]

from harness import MIB, ROOT, wait
from harness.rpc import ETCD, MODULES, V1, Client

KV = 'lockstep.v1.Kv'
HEALTH = MODULES['health']
Health = HEALTH.HealthCheckResponse
LARGE = b'x' * 1_000_000


class NativeClient(Client):
    """Calls lockstep.v1 and the health service, with gRPC's default limit on the size of a response."""

    def __init__(self, member, options=None, addresses=None):
        options = {'grpc.max_receive_message_length': 4 * MIB, **(options or {})}
        super().__init__(member, wait=False, addresses=addresses, options=options)

    def put(self, key, value, timeout=20, **options):
        return self.method('Put', V1)({'key': key, 'value': value}, timeout, **options)

    def get(self, key, **options):
        result = self.method('Get', V1)({'keys': [key]}, 20, **options).results[0]
        return result.found.value if result.HasField('found') else None

    def health(self, service=''):
        return self.method('Check', HEALTH)({'service': service}, 20).status


class HealthWatch:
    """Collects the statuses of a service on a thread. Leaving a `with` block asserts that the stream is still open."""

    def __init__(self, client, service=''):
        self.stream = client.method('Watch', HEALTH, 'unary_stream')({'service': service})
        self.statuses: list[int] = []
        threading.Thread(target=self.read, daemon=True).start()
        wait('the first status', lambda: self.statuses)

    def read(self):
        with contextlib.suppress(grpc.RpcError):
            for response in self.stream:
                self.statuses.append(response.status)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        assert self.stream.is_active()
        self.stream.cancel()


def expect_error(code, call, *arguments, **options):
    with pytest.raises(grpc.RpcError) as raised:
        call(*arguments, **options)
    assert raised.value.code().name == code, raised.value
    return raised.value


def heal(cluster, *flags):
    """Starts the stopped members, and returns the leader."""
    # Restarted members may follow a leader that has not heard from them yet and is about to step down.
    cluster.start(*flags).put('quorum', 'restored')
    return cluster.leader()


@pytest.fixture(scope='module')
def cluster(new_module_cluster):
    return new_module_cluster(3)


@pytest.fixture
def leader(cluster):
    return heal(cluster)


@pytest.fixture
def client(leader):
    with NativeClient(leader) as client:
        yield client


def test_values_round_trip(client):
    for value in (b'', b'\x00\xff', LARGE):
        client.put(b'key', value)
        assert client.get(b'key') == value
    assert client.get(b'none') is None


def test_errors_have_codes_and_details(cluster, leader, client):
    with NativeClient(cluster.others(leader)[0]) as follower:
        error = expect_error('UNAVAILABLE', follower.put, b'key', b'')
    assert leader.client in error.details()
    detail = V1.ErrorDetail.FromString(dict(error.trailing_metadata())['lockstep-error-bin'])
    assert detail.kind == V1.ErrorDetail.NOT_LEADER and detail.certain
    assert (detail.leader_id, detail.leader_address) == (leader.id, leader.client)
    expect_error('INVALID_ARGUMENT', client.put, b'x' * 100_000, b'')
    for path in (f'/{KV}/Nothing', '/no.Service/Get'):
        expect_error('UNIMPLEMENTED', client.channel.unary_unary(path), b'', timeout=20)
    expect_error('INVALID_ARGUMENT', client.channel.unary_unary(f'/{KV}/Get'), b'\xff', timeout=20)


def test_oversized_request_fails_only_its_own_call(client):
    with HealthWatch(client):
        for _ in range(3):
            assert 'larger than max' in expect_error('RESOURCE_EXHAUSTED', client.put, b'key', LARGE * 30).details()
        metadata = [('many', 'x' * 40_000), ('more', 'x' * 40_000)]
        expect_error('RESOURCE_EXHAUSTED', client.get, b'key', metadata=metadata)
        client.get(b'key')


def test_unknown_metadata_is_ignored(client):
    client.put(b'key', b'value')
    metadata = [('blanks', ' x '), ('bytes-bin', b'\x00\xff'), ('grpc-tags-bin', b'x'), ('long', 'x' * 7000),
                ('twice', 'a'), ('twice', 'b')]
    assert client.get(b'key', metadata=metadata) == b'value'


def test_call_fails_at_its_deadline(cluster, leader, client):
    for follower in cluster.others(leader):
        follower.kill()
    # The deadline expires before the leader notices the loss of its quorum. Either side may report the expiry first.
    began = time.monotonic()
    expect_error('DEADLINE_EXCEEDED', client.put, b'key', b'', timeout=0.1)
    assert 0.09 < time.monotonic() - began < 5
    # With an early election, the restarted members could replace the leader just after heal() has found it.
    with NativeClient(heal(cluster, '--early-election=off')) as client:
        client.put(b'key', b'', timeout=1e9)


def test_canceled_calls_do_not_affect_others(client):
    with HealthWatch(client):
        put = client.method('Put', V1)
        for _ in range(5000):
            put.future({'key': b'key', 'value': b'x'}).cancel()
        client.get(b'key')


def test_thousand_concurrent_calls_succeed(client):
    put, get = client.method('Put', V1), client.method('Get', V1)
    keys = [b'%d' % number for number in range(1000)]
    writes = [put.future({'key': key, 'value': key}, 60) for key in keys]
    assert len({write.result().header.revision for write in writes}) == 1000
    reads = [get.future({'keys': [key]}, 60) for key in keys]
    assert [read.result().results[0].found.value for read in reads] == keys


def test_compressed_requests_are_accepted(client):
    for compression in (grpc.Compression.Gzip, grpc.Compression.Deflate):
        client.put(b'key', b'x' * 100_000, compression=compression)
        assert client.get(b'key', compression=compression) == b'x' * 100_000


def test_large_response_passes_a_small_window(leader):
    with NativeClient(leader, {'grpc.http2.lookahead_bytes': 1024, 'grpc.http2.bdp_probe': 0}) as client:
        client.put(b'key', LARGE)
        assert client.get(b'key') == LARGE


def test_range_stream_does_not_read_ahead_of_its_client(client):
    keys = {'key': b'chunk/', 'range_end': b'chunk0'}
    for number in range(48):
        revision = client.put(b'chunk/%02d' % number, LARGE).header.revision
    range_stream = client.method('RangeStream', kind='unary_stream')
    merged = ETCD.RangeResponse()
    for chunk in range_stream(keys, 60):
        merged.MergeFrom(chunk.range_response)
    assert (len(merged.kvs), merged.count, merged.header.revision) == (48, 48, revision)
    chunks = range_stream(keys, 60)
    next(chunks)
    time.sleep(1)
    client.method('DeleteRange')(keys, 20)
    client.method('Compact')({'revision': revision + 1}, 20)
    assert 'has been compacted' in expect_error('OUT_OF_RANGE', list, chunks).details()


def test_frequent_keepalive_pings_are_accepted(leader):
    options = {'grpc.keepalive_time_ms': 100, 'grpc.http2.max_pings_without_data': 0,
               'grpc.http2.min_ping_interval_without_data_ms': 100}
    with NativeClient(leader, options) as client, HealthWatch(client):
        time.sleep(3)


def test_idle_clients_keep_their_connections(leader):
    def connected_addresses():
        rows = map(str.split, Path('/proc/net/tcp').read_text().splitlines())
        return {row[2] for row in rows if row[1].endswith(f':{leader.client_port:04X}') and row[3] == '01'}
    with contextlib.ExitStack() as clients:
        before = connected_addresses()
        for _ in range(8):
            clients.enter_context(NativeClient(leader)).health()
        opened = connected_addresses() - before
        time.sleep(19)  # idle clients read few of the server's pings
        assert len(opened & connected_addresses()) >= 8


def test_kv_is_healthy_only_with_a_leader(cluster, leader, client):
    wait('a healthy store', lambda: client.health(KV) == Health.SERVING)
    assert client.health() == Health.SERVING
    expect_error('NOT_FOUND', client.health, 'none')
    follower, other = cluster.others(leader)
    with NativeClient(follower) as client, HealthWatch(client, KV) as store, HealthWatch(client) as server, \
            HealthWatch(client, 'none') as unknown:
        leader.kill()
        other.kill()
        wait('no leader', lambda: store.statuses[-1] == Health.NOT_SERVING)
        assert client.health(KV) == Health.NOT_SERVING
        cluster.start()
        wait('a new leader', lambda: store.statuses[-1] == Health.SERVING)
        assert (server.statuses, unknown.statuses) == ([Health.SERVING], [Health.SERVICE_UNKNOWN])


@pytest.mark.parametrize('version', ['v1', 'v1alpha'])
def test_reflection_describes_the_services(client, version):
    api = MODULES[f'reflection_{version}']
    requests = [{'list_services': ''}, {'file_containing_symbol': 'lockstep.v1.Cluster'},
                {'file_containing_symbol': f'{KV}.Put'}, {'file_by_filename': 'net/proto/health.proto'},
                {'file_containing_symbol': 'none'}, {'all_extension_numbers_of_type': 'lockstep.v1.PutRequest'}]
    reflect = client.method('ServerReflectionInfo', api, 'stream_stream')
    listing, *files, unknown, extensions = reflect(iter(requests), 20)
    services = ('lockstep.v1.Cluster', KV, 'grpc.health.v1.Health', f'grpc.reflection.{version}.ServerReflection')
    declared = {f'{re.findall(r"^package (.*);", text, re.M)[0]}.{name}'
                for text in map(Path.read_text, ROOT.glob('net/proto/**/*.proto'))
                for name in re.findall(r'^service (\w+)', text, re.M)}
    of_peers = {'lockstep.v1.Peer', 'lockstep.v1.Forming', 'lockstep.v1.Handover'}
    assert {service.name for service in listing.list_services_response.service} == declared - of_peers
    for response, service in zip(files, services):
        pool = descriptor_pool.DescriptorPool()
        for file in reversed(response.file_descriptor_response.file_descriptor_proto):  # a file precedes its imports
            pool.Add(descriptor_pb2.FileDescriptorProto.FromString(file))
        assert pool.FindServiceByName(service).methods
    assert unknown.error_response.error_code == grpc.StatusCode.NOT_FOUND.value[0]
    assert unknown.original_request == api.ServerReflectionRequest(**requests[4])
    assert extensions.WhichOneof('message_response') == 'error_response'


@pytest.mark.parametrize('repetition', range(3))
def test_clients_fail_over_without_errors_when_a_member_stops(cluster, leader, repetition):
    follower = cluster.others(leader)[0]
    done = threading.Event()
    counts = [0] * 8

    def read(reader):
        while not done.is_set():
            client.get(b'key')
            counts[reader] += 1

    def wait_for_reads():
        """Counts reads instead of sleeping, since a restarted member may take any time to catch up."""
        before = list(counts)
        wait('reads', lambda: any(reader.done() for reader in readers) or
             all(now > then + 10 for now, then in zip(counts, before)))
    with NativeClient(follower, addresses=[follower.client, leader.client]) as client, \
            NativeClient(follower) as watcher, ThreadPoolExecutor(8) as pool:
        watch = HealthWatch(watcher)
        readers = [pool.submit(read, reader) for reader in range(8)]
        try:
            wait_for_reads()
            began = time.monotonic()
            follower.stop()
            assert time.monotonic() - began < 5, 'the shutdown waited for a watch'
            wait_for_reads()
        finally:
            done.set()
        for reader in readers:
            reader.result()
        assert watch.stream.code() == grpc.StatusCode.UNAVAILABLE
