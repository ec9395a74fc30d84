#!/usr/bin/env python3
"""Clients that list much, or do not read their responses, harm only themselves.

Usage: slow_clients_test.py ROOT_OF_THE_SOURCES DIRECTORY_OF_PROGRAMS
"""

import base64
import http.client
import itertools
import json
import os
import random
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc  # type: ignore[import]
from grpc_clients_test import Client, generate, no_failed_call
from nodes import TIMING, Nodes, run_tests

CEILING_MIB = 256
KEYS = 10_000
PAGE = 3_000  # such a list is not streamed
VALUE = random.Random(1).randbytes(100_000)
LISTS = 8
REQUEST_TIMEOUT_S = 7


class Member:
    def __init__(self, nodes, messages):
        self.nodes = nodes
        self.messages = messages
        self.etcd = messages['etcd.rpc']
        nodes.start(1, [1], timing=[*TIMING, '--memory-bytes-max', f'{CEILING_MIB}MiB'])
        nodes.put('ready', '')
        with self.connect() as client:
            client.put(b'large', VALUE)
            transact = client.unary('/etcdserverpb.KV/Txn', self.etcd.TxnResponse)
            for first in range(0, KEYS, 100):
                puts = [{'request_put': {'key': b'k/%04d' % number, 'value': VALUE[number:number + 6000]}}
                        for number in range(first, first + 100)]
                transact(self.etcd.TxnRequest(success=puts), timeout=60)

    def connect(self):
        return Client(self.messages, self.nodes.client[1],
                      **{'grpc.max_receive_message_length': -1, 'grpc.http2.bdp_probe': 0})

    def start_list(self, client, limit=PAGE):
        """The client receives the response only when the result is iterated."""
        method = client.channel.unary_stream('/etcdserverpb.KV/Range', lambda request: request.SerializeToString(),
                                             self.etcd.RangeResponse.FromString)
        return method(self.etcd.RangeRequest(key=b'k/', range_end=b'k0', limit=limit), timeout=300)

    def start_json_list(self, limit):
        connection = http.client.HTTPConnection(self.nodes.client[1], timeout=120)
        key, end = (base64.b64encode(text).decode() for text in (b'k/', b'k0'))
        connection.request('POST', '/v3/kv/range', json.dumps({'key': key, 'range_end': end, 'limit': limit}))
        return connection

    def wait_for_pending(self, count):
        self.nodes.wait(f'{count} pending requests',
                        lambda: self.nodes.ctl(1, 'status')['nodes'][0].get('pending_requests', 0) == count)


def peak_mib(nodes):
    status = Path(f'/proc/{nodes.running[1].pid}/status').read_text('utf-8')
    return int(status.split('VmHWM:')[1].split()[0]) >> 10


def read_all(lists, keys=PAGE):
    with ThreadPoolExecutor(len(lists)) as pool:
        assert list(pool.map(lambda call: len(next(call).kvs), lists)) == [keys] * len(lists)


def a_get_passes_lists_and_they_wait_until_their_deadline(member):
    with member.connect() as client:
        lists = [member.start_list(client) for _ in range(3)]
        member.wait_for_pending(2)
        get = client.unary('/etcdserverpb.KV/Range', member.etcd.RangeResponse)
        assert get(member.etcd.RangeRequest(key=b'large'), timeout=60).kvs[0].value == VALUE
        time.sleep(REQUEST_TIMEOUT_S + 1)
        read_all(lists)


def a_read_ends_when_its_client_has_left(member):
    with member.connect() as client:
        unread = member.start_list(client)
        unread.initial_metadata()
        lists = [member.start_list(client) for _ in range(4)]
        member.wait_for_pending(len(lists))
        for call in lists:
            call.cancel()
        member.wait_for_pending(0)
        read_all([unread])


def concurrent_lists_stay_within_the_memory_ceiling(member):
    clients = [member.connect() for _ in range(LISTS)]
    for keys in (PAGE, KEYS):
        read_all([member.start_list(client, keys) for client in clients], keys)
    print(f'# peak {peak_mib(member.nodes)} MiB')
    assert peak_mib(member.nodes) < CEILING_MIB


def lists_that_are_not_streamed_stay_within_the_memory_ceiling(member):
    everything = {'key': b'k/', 'range_end': b'k0'}

    def transact(*ranges):
        with member.connect() as client:
            request = member.etcd.TxnRequest(success=[{'request_range': each} for each in ranges])
            response = client.unary('/etcdserverpb.KV/Txn', member.etcd.TxnResponse)(request, timeout=120)
            return sum(len(each.response_range.kvs) for each in response.responses)
    ranges = (everything | {'sort_order': 'DESCEND'}, everything | {'sort_target': 'MOD'})
    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(lambda _: transact(*ranges), range(4))) == [2 * KEYS] * 4
        in_json = pool.map(lambda _: len(json.load(member.start_json_list(KEYS).getresponse())['kvs']), range(4))
        assert list(in_json) == [KEYS] * 4
    try:
        transact(*[everything] * 4)
        raise AssertionError('a response of nearly the ceiling was not refused')
    except grpc.RpcError as error:
        assert 'memory-bytes-max' in error.details(), error.details()
    print(f'# peak {peak_mib(member.nodes)} MiB')
    assert peak_mib(member.nodes) < CEILING_MIB


def a_list_succeeds_although_json_clients_do_not_read(member):
    others = [member.start_json_list(PAGE) for _ in range(2)]
    time.sleep(1)
    with member.connect() as client:
        read = client.unary('/etcdserverpb.KV/Range', member.etcd.RangeResponse)
        request = member.etcd.RangeRequest(key=b'k/', range_end=b'k0', sort_order='DESCEND')
        assert len(read(request, timeout=45).kvs) == KEYS  # the idle timeout is 60 s
    for other in others:
        other.close()
    member.wait_for_pending(0)


def a_slow_json_client_gets_its_response_although_another_waits(member):
    slow = member.start_json_list(PAGE).getresponse()
    waiting = member.start_json_list(PAGE)
    member.wait_for_pending(1)
    body = b''
    for _ in range(130):  # longer than the timeout, and less than the kernel would buffer
        body += slow.read(8000)
        time.sleep(0.1)
    assert len(json.loads(body + slow.read())['kvs']) == len(json.load(waiting.getresponse())['kvs']) == PAGE


def reads_succeed_although_many_others_do_not_read(member):
    others = [member.connect() for _ in range(12)]
    unread = [member.start_list(other, 500) for other in others for _ in range(3)]
    with member.connect() as client:
        read = client.unary('/etcdserverpb.KV/Range', member.etcd.RangeResponse)
        unread[0].initial_metadata()
        time.sleep(1)
        assert read(member.etcd.RangeRequest(key=b'large'), timeout=40).kvs[0].value == VALUE
        # Without the reset of blocking responses, it would wait for 60 s.
        assert len(read(member.etcd.RangeRequest(key=b'k/', range_end=b'k0', limit=500), timeout=40).kvs) == 500
    for call in unread:
        call.cancel()
    member.wait_for_pending(0)


def a_watch_gets_its_events_although_others_do_not_read(member):
    with member.connect() as client:
        delete = client.unary('/etcdserverpb.KV/DeleteRange', member.etcd.DeleteRangeResponse)
        revision = delete(member.etcd.DeleteRangeRequest(key=b'k/', range_end=b'k0'), timeout=60).header.revision
    request = member.etcd.WatchRequest(
        create_request={'key': b'k/', 'range_end': b'k0', 'start_revision': revision, 'prev_kv': True})

    def watch(client):
        method = client.channel.stream_stream('/etcdserverpb.Watch/Watch', lambda message: message.SerializeToString(),
                                              member.etcd.WatchResponse.FromString)
        stream = method(iter([request]), timeout=120)
        assert next(stream).created
        return stream
    clients = [member.connect() for _ in range(3)]
    *stalled, reading = (watch(client) for client in clients)
    assert len(next(reading).events) == KEYS
    member.nodes.wait('a stalled stream is reset', lambda: any(stream.done() for stream in stalled))


def all_that_was_accepted_is_read_and_deleted_within_the_ceiling(programs, messages):
    etcd = messages['etcd.rpc']
    flags = [*TIMING, '--memory-bytes-max', f'{CEILING_MIB}MiB']
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1], timing=flags)
        nodes.put('ready', '')
        with Client(messages, nodes.client[1]) as client:
            transact = client.unary('/etcdserverpb.KV/Txn', etcd.TxnResponse)
            keys = 0
            try:
                for keys in itertools.count(0, 125):
                    puts = [{'request_put': {'key': b'k/%018d' % number, 'value': VALUE[:20]}}
                            for number in range(keys, keys + 125)]
                    transact(etcd.TxnRequest(success=puts), timeout=60)
            except grpc.RpcError as error:
                assert 'space' in error.details(), error.details()
            filled = peak_mib(nodes)

            def list_all(_):
                with Client(messages, nodes.client[1], **{'grpc.max_receive_message_length': -1}) as reader:
                    read = reader.unary('/etcdserverpb.KV/Range', etcd.RangeResponse)
                    return len(read(etcd.RangeRequest(key=b'k/', range_end=b'k0'), timeout=120).kvs)
            with ThreadPoolExecutor(3) as pool:
                assert list(pool.map(list_all, range(3))) == [keys] * 3
            listed = peak_mib(nodes)
            delete = client.unary('/etcdserverpb.KV/DeleteRange', etcd.DeleteRangeResponse)
            assert delete(etcd.DeleteRangeRequest(key=b'k/', range_end=b'k0'), timeout=120).deleted == keys > 400_000
        deleted = peak_mib(nodes)
        nodes.stop(1, signal.SIGKILL)  # the next process applies the delete again, and writes its checkpoint
        nodes.start(1, [1], timing=flags)
        nodes.put('after', '')
        time.sleep(3)
        print(f'# {keys} keys; peak MiB: {filled} filled, {listed} listed, {deleted} deleted, '
              f'{peak_mib(nodes)} restarted')
        assert max(deleted, peak_mib(nodes)) < CEILING_MIB


def main():
    root, programs = (os.path.abspath(argument) for argument in sys.argv[1:3])
    with tempfile.TemporaryDirectory() as directory, Nodes(1, programs) as nodes:
        member = Member(nodes, generate(root, directory))
        tests = (concurrent_lists_stay_within_the_memory_ceiling, a_get_passes_lists_and_they_wait_until_their_deadline,
                 a_read_ends_when_its_client_has_left, reads_succeed_although_many_others_do_not_read,
                 lists_that_are_not_streamed_stay_within_the_memory_ceiling,
                 a_slow_json_client_gets_its_response_although_another_waits,
                 a_list_succeeds_although_json_clients_do_not_read, a_watch_gets_its_events_although_others_do_not_read)
        cases = {test.__name__: lambda test=test: no_failed_call(lambda: test(member)) for test in tests}
        large_delete = all_that_was_accepted_is_read_and_deleted_within_the_ceiling
        return run_tests({**cases, large_delete.__name__: lambda: large_delete(programs, member.messages)})


if __name__ == '__main__':
    sys.exit(main())
