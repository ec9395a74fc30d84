#!/usr/bin/env python3
"""What gRPC's own client sees of a node, whose port for clients is none of gRPC's.

usage: grpc_clients_test.py SOURCE_ROOT BIN

BIN holds lockstepd and lockstepctl. Needs python3-grpcio, and is skipped without it. Speaks TAP.
"""

import contextlib
import glob
import importlib
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from nodes import TIMING, Nodes, run_tests

try:
    import grpc  # type: ignore[import]
except ImportError:
    print('1..0 # SKIP there is no python3-grpcio')
    sys.exit(0)

KV = '/lockstep.v1.Kv/'
HEALTH = '/grpc.health.v1.Health/'


def generate(root, folder):
    """The modules that protoc makes of the messages of ours and of gRPC's services."""
    files = [os.path.relpath(path, root) for folders in ('', 'etcd/')
             for path in glob.glob(os.path.join(root, f'net/proto/{folders}*.proto'))]
    subprocess.run(['protoc', f'--proto_path={root}', f'--python_out={folder}', *files], check=True)
    sys.path.insert(0, folder)
    names = ('kv', 'cluster', 'health', 'reflection_v1', 'reflection_v1alpha', 'etcd.rpc')
    return {name: importlib.import_module(f'net.proto.{name}_pb2') for name in names}


class Client:
    """One connection to a node, or to one of several."""

    def __init__(self, messages, *addresses, **options):
        self.messages = messages
        # Each client of a process has a connection of its own, and what it learnt of others is not its.
        options = {'grpc.use_local_subchannel_pool': 1, 'grpc.enable_http_proxy': 0, **options}
        self.channel = grpc.insecure_channel('ipv4:' + ','.join(addresses), list(options.items()))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.channel.close()

    def unary(self, path, answer):
        return self.channel.unary_unary(path, lambda request: request.SerializeToString(), answer.FromString)

    def put(self, key, value, **options):
        kv = self.messages['kv']
        call = self.unary(KV + 'Put', kv.PutResponse)
        return call(kv.PutRequest(key=key, value=value), **{'timeout': 20, **options})

    def get(self, key, **options):
        """The value, or None."""
        kv = self.messages['kv']
        answer = self.unary(KV + 'Get', kv.GetResponse)(kv.GetRequest(keys=[key]), **{'timeout': 20, **options})
        return answer.results[0].found.value if answer.results[0].HasField('found') else None

    def watch_health(self, service, **options):
        health = self.messages['health']
        call = self.channel.unary_stream(HEALTH + 'Watch', lambda request: request.SerializeToString(),
                                         health.HealthCheckResponse.FromString)
        return call(health.HealthCheckRequest(service=service), **options)

    def check_health(self, service):
        health = self.messages['health']
        call = self.unary(HEALTH + 'Check', health.HealthCheckResponse)
        return call(health.HealthCheckRequest(service=service), timeout=20).status


def failure(call):
    """How a call fails."""
    try:
        answer = call()
    except grpc.RpcError as error:
        return error
    raise AssertionError(f'it succeeded: {answer}')


def expect_code(code, call):
    error = failure(call)
    assert error.code() == code, error
    return error


def no_failed_call(test):
    try:
        test()
    except grpc.RpcError as error:
        raise AssertionError(f'a call has failed: {error}') from error


class News:
    """What a stream of the server brings, as it comes."""

    def __init__(self, stream):
        self.stream = stream
        self.messages = []
        self.end = None
        self.thread = threading.Thread(target=self.read)
        self.thread.start()

    def read(self):
        try:
            for message in self.stream:
                self.messages.append(message)
        except grpc.RpcError as error:
            self.end = error


class Tests:
    """Those of one cluster, which each leaves as it was."""

    def __init__(self, nodes, messages):
        self.nodes = nodes
        self.messages = messages
        self.leader = None

    def client(self, node=None, **options):
        return Client(self.messages, self.nodes.client[node or self.leader], **options)

    def find_leader(self):
        # Restarted nodes may follow a leader that has not heard from them yet and is about to step down.
        self.nodes.put('quorum', 'restored')
        self.leader = self.nodes.leader()

    def a_call_is_answered(self):
        with self.client() as client:
            for value in (b'', b'\x00\xff', b'x' * 1_000_000):
                client.put(b'key', value)
                assert client.get(b'key') == value
            assert client.get(b'none') is None

    def an_error_tells_all(self):
        kv = self.messages['kv']
        follower = next(node for node in self.nodes.running if node != self.leader)
        with self.client(follower) as client:
            error = expect_code(grpc.StatusCode.UNAVAILABLE, lambda: client.put(b'key', b''))
            assert self.nodes.client[self.leader] in error.details(), error
            detail = kv.ErrorDetail.FromString(dict(error.trailing_metadata())['lockstep-error-bin'])
            assert (detail.kind, detail.certain, detail.leader_id, detail.leader_address) == (
                kv.ErrorDetail.NOT_LEADER, True, self.leader, self.nodes.client[self.leader]), detail
        with self.client() as client:
            expect_code(grpc.StatusCode.INVALID_ARGUMENT, lambda: client.put(b'x' * 100_000, b''))
            for path in (KV + 'Nothing', '/no.Service/Get'):
                call = client.unary(path, kv.GetResponse)
                expect_code(grpc.StatusCode.UNIMPLEMENTED, lambda: call(kv.GetRequest(), timeout=20))
            call = client.channel.unary_unary(KV + 'Get')
            expect_code(grpc.StatusCode.INVALID_ARGUMENT, lambda: call(b'\xff', timeout=20))

    def what_is_too_large_ends_alone(self):
        with self.client() as client:
            running = client.watch_health('')
            next(running)
            for _ in range(3):
                error = expect_code(grpc.StatusCode.RESOURCE_EXHAUSTED,
                                    lambda: client.put(b'key', b'x' * 30_000_000))
                assert 'larger than max' in error.details(), error
            expect_code(grpc.StatusCode.RESOURCE_EXHAUSTED,
                        lambda: client.get(b'key', metadata=[('many', 'x' * 40_000), ('more', 'x' * 40_000)]))
            client.get(b'key')
            assert running.is_active()
            running.cancel()

    def metadata_harms_nothing(self):
        with self.client() as client:
            client.put(b'key', b'value')
            metadata = [('blanks', ' x '), ('bytes-bin', b'\x00\xff'), ('grpc-tags-bin', b'x'),
                        ('long', 'x' * 7000), ('twice', 'a'), ('twice', 'b')]
            assert client.get(b'key', metadata=metadata) == b'value'

    def a_deadline_ends_a_call(self):
        others = [node for node in self.nodes.running if node != self.leader]
        with self.client() as client:
            for node in others:
                self.nodes.stop(node, signal.SIGKILL)
            try:
                # Sooner than the node notices that it is alone. Its answer may be there before the client gives up.
                began = time.monotonic()
                expect_code(grpc.StatusCode.DEADLINE_EXCEEDED, lambda: client.put(b'key', b'', timeout=0.1))
                assert 0.09 < time.monotonic() - began < 5
            finally:
                for node in others:  # together they could replace the leader just after it was found
                    self.nodes.start(node, [1, 2, 3], timing=[*TIMING, '--early-election=off'])
                self.find_leader()
        with self.client() as client:
            client.put(b'key', b'', timeout=1e9)

    def cancelled_calls_cost_no_other(self):
        kv = self.messages['kv']
        with self.client() as client:
            watch = client.watch_health('')
            next(watch)
            put = client.unary(KV + 'Put', kv.PutResponse)
            for _ in range(5000):
                put.future(kv.PutRequest(key=b'key', value=b'x')).cancel()
            client.get(b'key')
            assert watch.is_active()
            watch.cancel()

    def a_thousand_calls_at_once(self):
        kv = self.messages['kv']
        with self.client() as client:
            put = client.unary(KV + 'Put', kv.PutResponse)
            calls = [put.future(kv.PutRequest(key=b'%d' % i, value=b'%d' % i), timeout=60) for i in range(1000)]
            revisions = {call.result().header.revision for call in calls}
            assert len(revisions) == 1000
            get = client.unary(KV + 'Get', kv.GetResponse)
            reads = [get.future(kv.GetRequest(keys=[b'%d' % i]), timeout=60) for i in range(1000)]
            assert [read.result().results[0].found.value for read in reads] == [b'%d' % i for i in range(1000)]

    def compressed_requests_are_read(self):
        with self.client() as client:
            for coding in (grpc.Compression.Gzip, grpc.Compression.Deflate):
                client.put(b'key', b'x' * 100_000, compression=coding)
                assert client.get(b'key', compression=coding) == b'x' * 100_000

    def a_small_window_takes_a_large_answer(self):
        with self.client(**{'grpc.http2.lookahead_bytes': 1024, 'grpc.http2.bdp_probe': 0}) as client:
            client.put(b'key', b'x' * 1_000_000)
            assert client.get(b'key') == b'x' * 1_000_000

    def a_range_in_parts_waits_for_its_client(self):
        """What a client has not read is not read for it either, and can be compacted."""
        etcd = self.messages['etcd.rpc']
        keys = {'key': b'part/', 'range_end': b'part0'}
        with self.client() as client:
            for number in range(48):
                revision = client.put(b'part/%02d' % number, b'x' * 1_000_000).header.revision
            stream = client.channel.unary_stream(
                '/etcdserverpb.KV/RangeStream', lambda request: request.SerializeToString(),
                etcd.RangeStreamResponse.FromString)
            whole = etcd.RangeResponse()
            for part in stream(etcd.RangeRequest(**keys), timeout=60):
                whole.MergeFrom(part.range_response)
            assert (len(whole.kvs), whole.count, whole.header.revision) == (48, 48, revision)
            parts = stream(etcd.RangeRequest(**keys), timeout=60)
            next(parts)
            time.sleep(1)
            client.unary('/etcdserverpb.KV/DeleteRange', etcd.DeleteRangeResponse)(
                etcd.DeleteRangeRequest(**keys), timeout=20)
            client.unary('/etcdserverpb.KV/Compact', etcd.CompactionResponse)(
                etcd.CompactionRequest(revision=revision + 1), timeout=20)
            error = expect_code(grpc.StatusCode.OUT_OF_RANGE, lambda: list(parts))
            assert 'has been compacted' in error.details(), error

    def keepalive_is_welcome(self):
        options = {'grpc.keepalive_time_ms': 100, 'grpc.http2.max_pings_without_data': 0,
                   'grpc.http2.min_ping_interval_without_data_ms': 100}
        with self.client(**options) as client:
            watch = client.watch_health('')
            next(watch)
            time.sleep(3)
            assert watch.is_active()
            watch.cancel()

    def idle_clients_keep_their_connections(self):
        def ports():
            """The client ports of the member's established connections."""
            own = f':{int(self.nodes.client[self.leader].split(":")[1]):04X}'
            with open('/proc/net/tcp', encoding='ascii') as table:
                return {row[2] for row in map(str.split, table) if row[1].endswith(own) and row[3] == '01'}
        with contextlib.ExitStack() as clients:
            before = ports()
            for _ in range(8):
                clients.enter_context(self.client()).check_health('')
            opened = ports() - before
            time.sleep(19)  # they read few of their pings meanwhile
            assert len(opened & ports()) >= 8

    def health_follows_the_leader(self):
        health = self.messages['health'].HealthCheckResponse
        with self.client() as client:
            self.nodes.wait('a store that serves', lambda: client.check_health('lockstep.v1.Kv') == health.SERVING)
            assert client.check_health('') == health.SERVING
            expect_code(grpc.StatusCode.NOT_FOUND, lambda: client.check_health('none'))
        follower, other = (node for node in self.nodes.running if node != self.leader)
        with self.client(follower) as client:
            store, server, unknown = (News(client.watch_health(name)) for name in ('lockstep.v1.Kv', '', 'none'))
            self.nodes.wait('the present state', lambda: store.messages and server.messages and unknown.messages)
            for node in (self.leader, other):
                self.nodes.stop(node, signal.SIGKILL)  # without a word to the third one
            try:
                self.nodes.wait('no leader', lambda: store.messages[-1].status == health.NOT_SERVING)
                assert client.check_health('lockstep.v1.Kv') == health.NOT_SERVING
            finally:
                for node in (self.leader, other):
                    self.nodes.start(node, [1, 2, 3])
            self.nodes.wait('another leader', lambda: store.messages[-1].status == health.SERVING)
            for news, states in ((server, [health.SERVING]), (unknown, [health.SERVICE_UNKNOWN])):
                assert [message.status for message in news.messages] == states, news.messages
            for news in (store, server, unknown):
                assert news.stream.is_active()
                news.stream.cancel()
                news.thread.join()
        self.find_leader()

    def reflection_tells_what_there_is(self):
        for version in ('v1', 'v1alpha'):
            with self.client() as client:
                self.reflect(client, version)

    def reflect(self, client, version):
        from google.protobuf import descriptor_pb2, descriptor_pool  # type: ignore[import]
        reflection = self.messages[f'reflection_{version}']
        ask = client.channel.stream_stream(f'/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo',
                                           lambda request: request.SerializeToString(),
                                           reflection.ServerReflectionResponse.FromString)
        request = reflection.ServerReflectionRequest
        asked = [request(list_services=''), request(file_containing_symbol='lockstep.v1.Cluster'),
                 request(file_containing_symbol='lockstep.v1.Kv.Put'),
                 request(file_by_filename='net/proto/health.proto'), request(file_containing_symbol='none'),
                 request(all_extension_numbers_of_type='lockstep.v1.PutRequest')]
        services, *files, unknown, extensions = ask(iter(asked), timeout=20)
        names = {service.name for service in services.list_services_response.service}
        assert {'lockstep.v1.Kv', 'lockstep.v1.Cluster', 'grpc.health.v1.Health',
                f'grpc.reflection.{version}.ServerReflection'} <= names, names
        for answer, service in zip(files, ('lockstep.v1.Cluster', 'lockstep.v1.Kv', 'grpc.health.v1.Health')):
            parsed = [descriptor_pb2.FileDescriptorProto.FromString(file)
                      for file in answer.file_descriptor_response.file_descriptor_proto]
            pool = descriptor_pool.DescriptorPool()
            for file in reversed(parsed):  # what is imported comes after who imports it
                pool.Add(file)
            assert pool.FindServiceByName(service).methods
        assert unknown.error_response.error_code == grpc.StatusCode.NOT_FOUND.value[0], unknown
        assert unknown.original_request == asked[4]
        assert extensions.WhichOneof('message_response') == 'error_response', extensions

    def a_stop_under_load_fails_no_call(self):
        """Clients that know several nodes go to another one, by themselves."""
        follower = next(node for node in self.nodes.running if node != self.leader)
        for _ in range(3):
            with Client(self.messages, self.nodes.client[follower], self.nodes.client[self.leader]) as client:
                self.stop_under_load(follower, client)
            self.nodes.start(follower, [1, 2, 3])
            self.find_leader()

    def stop_under_load(self, node, client):
        ended = threading.Event()
        calls = [0] * 8

        def read(reader):
            while not ended.is_set():
                client.get(b'key')
                calls[reader] += 1

        def wait_for_calls(what):
            """Counts them, since a member that has just restarted may take any time to catch up."""
            before = list(calls)
            self.nodes.wait(what, lambda: any(reader.done() for reader in readers) or
                            all(now > then + 10 for now, then in zip(calls, before)))
        with self.client(node) as other, ThreadPoolExecutor(8) as pool:
            watch = News(other.watch_health(''))
            self.nodes.wait('the watch', lambda: watch.messages)
            readers = [pool.submit(read, reader) for reader in range(8)]
            try:
                wait_for_calls('reads before the stop')
                began = time.monotonic()
                self.nodes.stop(node)
                took = time.monotonic() - began
                wait_for_calls('reads after the stop')
            finally:
                ended.set()
            for reader in readers:
                reader.result()
            assert took < 5, f'it waited for a watch: {took} s'
            watch.thread.join()
            assert watch.end is not None and watch.end.code() == grpc.StatusCode.UNAVAILABLE, watch.end


def main():
    root, programs = (os.path.abspath(argument) for argument in sys.argv[1:3])
    with tempfile.TemporaryDirectory() as folder, Nodes(3, programs) as nodes:
        tests = Tests(nodes, generate(root, folder))
        for node in (1, 2, 3):
            nodes.start(node, [1, 2, 3])
        tests.find_leader()
        helpers = ('client', 'find_leader', 'reflect', 'stop_under_load')
        chosen = sys.argv[3:] or [name for name in vars(Tests) if name not in helpers and name[0] != '_']
        return run_tests({name: lambda name=name: no_failed_call(getattr(tests, name)) for name in chosen})


if __name__ == '__main__':
    sys.exit(main())
