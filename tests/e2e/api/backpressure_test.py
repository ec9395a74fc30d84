#!/usr/bin/env python3
"""Real nodes under bursts, and with responses larger than their memory ceiling.

usage: backpressure_test.py BIN [TEST...]
"""

import contextlib
import functools
import os
import re
import signal
import socket
import sys
import threading
import types
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import cast


from kv_calls import ALL_KEYS, ETCD, TIMEOUT_S, Calls, put
from nodes import TIMING, Nodes, run_tests

MIB = 1 << 20


def value_of(number, size=MIB):
    return bytes([number % 251]) * size


def fill(call, count, **more):
    for number in range(count):
        call('Put', key=b'%04d' % number, value=value_of(number), **more)


class MemoryPeak:
    """The most anonymous memory that a process has had above its start, sampled."""

    def __init__(self, process):
        self.status = Path(f'/proc/{process.pid}/status')
        self.start = self.read()
        self.growth = 0
        self.done = threading.Event()
        self.thread = threading.Thread(target=self.sample)

    def read(self):
        return int(re.findall(r'RssAnon:\s+(\d+)', self.status.read_text(encoding='ascii'))[0]) << 10

    def sample(self):
        while not self.done.wait(0.005):
            self.growth = max(self.growth, self.read() - self.start)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.done.set()
        self.thread.join()
        print(f'# memory grew by {self.growth // MIB} MiB')


class PausingRelay:
    """Forwards one connection to a node, and pauses after the first MiB of responses."""

    def __init__(self, target):
        self.listener = socket.create_server(('127.0.0.1', 0))
        self.address = f'127.0.0.1:{self.listener.getsockname()[1]}'
        self.paused, self.resume = threading.Event(), threading.Event()
        threading.Thread(target=self.serve, args=[target.rsplit(':', 1)], daemon=True).start()

    def serve(self, target):
        with self.listener, self.listener.accept()[0] as client, socket.create_connection(target) as node:
            threading.Thread(target=self.copy, args=[client, node], daemon=True).start()
            self.copy(node, client)

    def copy(self, source, sink):
        copied = 0
        with contextlib.suppress(OSError):
            while data := source.recv(MIB):
                sink.sendall(data)
                copied += len(data)
                if copied > MIB:
                    self.paused.set()
                    self.resume.wait(TIMEOUT_S)


def begin(call, name, **fields):
    request = getattr(ETCD, name + 'Request')(**fields).SerializeToString()
    return call.channel.unary_unary('/etcdserverpb.KV/' + name).future(request, timeout=TIMEOUT_S)


def bursts_wait_for_capacity(programs):
    members = [1, 2, 3]
    limits = ['--pending-requests-max', '16', '--queued-requests-max', '16', '--uncommitted-bytes-max', '256KiB',
              '--answers-bytes-max', '1MiB']
    with Nodes(3, programs) as nodes:
        for node in members:
            nodes.start(node, members, timing=[*TIMING, *limits])
        calls = [Calls(nodes, node) for node in members * 2]
        calls[0]('Put', key=b'k', value=value_of(0, 30_000))
        puts = [begin(call, 'Put', key=b'k', value=value_of(number, 30_000), prev_kv=True)
                for number in range(100) for call in calls]
        gets = [begin(call, 'Range', key=b'k') for _ in range(100) for call in calls]
        versions = sorted(ETCD.PutResponse.FromString(each.result()).prev_kv.version for each in puts)
        assert versions == list(range(1, 601)), versions
        assert all(len(ETCD.RangeResponse.FromString(each.result()).kvs[0].value) == 30_000 for each in gets)


def flow_control_paces_a_burst_larger_than_the_ceiling(programs):
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1], timing=[*TIMING, '--memory-bytes-max', '128MiB'])
        call = Calls(nodes)
        with MemoryPeak(nodes.running[1]) as memory:
            puts = [begin(call, 'Put', key=b'%04d' % number, value=value_of(number)) for number in range(400)]
            assert len({ETCD.PutResponse.FromString(each.result()).header.revision for each in puts}) == 400
        assert memory.growth < 128 * MIB


def large_writes_of_many_connections_take_turns(programs):
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1], timing=[*TIMING, '--memory-bytes-max', '128MiB'])
        calls = [Calls(nodes) for _ in range(200)]
        with MemoryPeak(nodes.running[1]) as memory:
            nodes.running[1].send_signal(signal.SIGSTOP)  # so that all requests arrive together
            try:
                puts = [begin(call, 'Put', key=b'k', value=value_of(number)) for number, call in enumerate(calls)]
            finally:
                nodes.running[1].send_signal(signal.SIGCONT)
            assert len({ETCD.PutResponse.FromString(each.result()).header.revision for each in puts}) == 200
        assert memory.growth < 128 * MIB


def a_range_beyond_the_ceiling_is_streamed_from_one_revision(programs):
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1], timing=[*TIMING, '--memory-bytes-max', '128MiB'])
        call = Calls(nodes)
        fill(call, 300)
        with MemoryPeak(nodes.running[1]) as memory:
            listing = begin(call, 'Range', **ALL_KEYS, limit=290)
            writer = Calls(nodes)
            while not listing.done():
                writer('Put', key=b'0289', value=b'changed')
        assert memory.growth < 64 * MIB
        listed = ETCD.RangeResponse.FromString(listing.result())
        assert (listed.count, listed.more, len(listed.kvs)) == (300, True, 290)
        assert all(kv.value == value_of(number) for number, kv in enumerate(listed.kvs[:289]))
        assert listed.kvs[289] == call('Range', key=b'0289', revision=listed.header.revision).kvs[0]
        del listed

        assert 'more than 268435456 bytes' in call.error('Range', **ALL_KEYS, sort_order='DESCEND')

        for revision, code, text in ((writer('Put', key=b'other').header.revision, 'OUT_OF_RANGE', 'compacted'),
                                     (0, 'UNAVAILABLE', 'repeat it')):
            relay = PausingRelay(nodes.client[1])
            slow = Calls(cast(Nodes, types.SimpleNamespace(client={1: relay.address}, wait=nodes.wait)))
            listing = begin(slow, 'Range', **ALL_KEYS, revision=revision)
            assert relay.paused.wait(TIMEOUT_S)
            writer('Compact', revision=writer('Put', key=b'other').header.revision)
            relay.resume.set()
            assert listing.code().name == code and text in listing.details(), listing


def watchers_share_a_large_revision(programs):
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1])
        call = Calls(nodes)
        lease = call('LeaseGrant', TTL=600).ID
        fill(call, 40, lease=lease)
        request = ETCD.WatchRequest(create_request={**ALL_KEYS, 'prev_kv': True})
        watchers = [Calls(nodes) for _ in range(8)]
        streams = [each.channel.stream_stream('/etcdserverpb.Watch/Watch', ETCD.WatchRequest.SerializeToString,
                                              ETCD.WatchResponse.FromString)(iter([request]), timeout=TIMEOUT_S)
                   for each in watchers]
        assert all(next(stream).created for stream in streams)
        with MemoryPeak(nodes.running[1]) as memory:
            call('LeaseRevoke', ID=lease)
            call('Put', key=b'after')
            # Concurrently, because the server resets a stream that leaves such a response unread for 10 s.
            with ThreadPoolExecutor(len(streams)) as pool:
                responses = list(pool.map(lambda stream: next(stream), streams))
            for stream, response in zip(streams, responses):
                events = list(response.events)
                events += [] if len(events) > 40 else next(stream).events
                assert [event.prev_kv.value for event in events[:40]] == [value_of(n) for n in range(40)]
                assert [event.kv.key for event in events[40:]] == [b'after']
        assert memory.growth < 80 * MIB


def large_responses_of_commands_are_not_copied(programs):
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1], timing=[*TIMING, '--cache-bytes', '256MiB'])
        call = Calls(nodes)
        fill(call, 60)
        values = [value_of(number) for number in range(60)]
        with MemoryPeak(nodes.running[1]) as memory:
            txn = call('Txn', success=[{'request_range': ALL_KEYS}, put(b'0000', values[0], prev_kv=True)])
            removal = call('DeleteRange', **ALL_KEYS, prev_kv=True)
        assert [kv.value for kv in txn.responses[0].response_range.kvs] == values
        assert txn.responses[1].response_put.prev_kv.value == values[0]
        assert removal.deleted == 60 and [kv.value for kv in removal.prev_kvs] == values
        assert memory.growth < 50 * MIB


def main():
    tests = {test.__name__: test for test in (
        bursts_wait_for_capacity, flow_control_paces_a_burst_larger_than_the_ceiling,
        large_writes_of_many_connections_take_turns, a_range_beyond_the_ceiling_is_streamed_from_one_revision,
        watchers_share_a_large_revision, large_responses_of_commands_are_not_copied)}
    programs = os.path.abspath(sys.argv[1])
    return run_tests({name: functools.partial(tests[name], programs) for name in sys.argv[2:] or tests})


if __name__ == '__main__':
    sys.exit(main())
