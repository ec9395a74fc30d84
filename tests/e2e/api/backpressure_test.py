"""Bursts of requests, and responses that are larger than a member's memory limit."""

import random
import select
import time
from concurrent.futures import ThreadPoolExecutor

from harness import MIB, MemoryPeak, Proxy, http2, wait
from harness.rpc import ALL_KEYS, TIMEOUT_S, Client, put_op

MEMORY_LIMIT = '--memory-bytes-max=128MiB'
NOISE = random.Random(1).randbytes(2 * MIB)  # compressible values would take little memory


def value_of(number, size=MIB):
    return bytes([number % 251]) + NOISE[1:size]


def fill(call, count, **fields):
    for number in range(count):
        call('Put', key=b'%04d' % number, value=value_of(number), **fields)


def submit(call, name, **fields):
    return call.method(name).future(fields, TIMEOUT_S)


def test_bursts_wait_for_capacity(new_cluster):
    cluster = new_cluster(3).start('--pending-requests-max=16', '--queued-requests-max=16',
                                   '--uncommitted-bytes-max=256KiB', '--answers-bytes-max=1MiB')
    calls = [Client(member) for member in cluster.members * 2]
    calls[0]('Put', key=b'k', value=value_of(0, 30_000))
    puts = [submit(call, 'Put', key=b'k', value=value_of(number, 30_000), prev_kv=True)
            for number in range(100) for call in calls]
    gets = [submit(call, 'Range', key=b'k') for _ in range(100) for call in calls]
    assert sorted(put.result().prev_kv.version for put in puts) == list(range(1, 601))
    assert all(len(get.result().kvs[0].value) == 30_000 for get in gets)


def test_flow_control_paces_watch_creations(new_cluster):
    """They pile up while the check of the stream's token waits for a quorum."""
    member, other = new_cluster(2).start().members
    member.put('key')
    other.pause()
    count = 120_000
    with member.socket() as connection:
        connection.sendall(http2.PREFACE)
        connection.recv(1)
        connection.sendall(http2.frame(http2.SETTINGS, http2.ACK))
        token = http2.header('token', 'a' * 16 + '.1000')
        windows = [http2.frame(http2.WINDOW_UPDATE, 0, stream, (100 * MIB).to_bytes(4, 'big')) for stream in (0, 1)]
        connection.sendall(http2.call(1, '/etcdserverpb.Watch/Watch', headers=token) + b''.join(windows) +
                           http2.frames(http2.DATA, 0, 1, http2.message(http2.field(1, b'')) * count))
        time.sleep(0.5)
        other.resume()

        def has_all_watches():
            while select.select([connection], [], [], 0)[0]:
                assert connection.recv(MIB)
            return member.metrics()['etcd_debugging_mvcc_watcher_total'] == count
        member.wait('all watches', has_all_watches)


def test_flow_control_paces_a_burst_larger_than_the_memory_limit(member):
    call = Client(member.start(MEMORY_LIMIT))
    with MemoryPeak(member) as memory:
        puts = [submit(call, 'Put', key=b'%04d' % number, value=value_of(number)) for number in range(400)]
        assert len({put.result().header.revision for put in puts}) == 400
    assert memory.growth < 128 * MIB


def test_large_writes_on_many_connections_stay_within_the_memory_limit(member):
    member.start(MEMORY_LIMIT)
    calls = [Client(member) for _ in range(200)]
    with MemoryPeak(member) as memory:
        member.pause()  # so that all requests arrive together
        puts = [submit(call, 'Put', key=b'k', value=value_of(number)) for number, call in enumerate(calls)]
        member.resume()
        assert len({put.result().header.revision for put in puts}) == 200
    assert memory.growth < 128 * MIB


def test_range_beyond_the_memory_limit_is_streamed_from_one_revision(member):
    call = Client(member.start(MEMORY_LIMIT))
    fill(call, 300)
    with MemoryPeak(member) as memory:
        listing = submit(call, 'Range', **ALL_KEYS, limit=290)
        writer = Client(member)
        while not listing.done():
            writer('Put', key=b'0289', value=b'changed')
    assert memory.growth < 64 * MIB
    listed = listing.result()
    assert (listed.count, listed.more, len(listed.kvs)) == (300, True, 290)
    assert all(kv.value == value_of(number) for number, kv in enumerate(listed.kvs[:289]))
    assert listed.kvs[289] == call('Range', key=b'0289', revision=listed.header.revision).kvs[0]
    del listed

    assert 'memory-bytes-max leaves' in call.error('Range', **ALL_KEYS, sort_order='DESCEND')

    # The revision is compacted while the response is in flight.
    for revision, code, text in ((writer('Put', key=b'other').header.revision, 'OUT_OF_RANGE', 'compacted'),
                                 (0, 'UNAVAILABLE', 'repeat it')):
        with Proxy(member.client) as proxy, Client(member, addresses=[proxy.address]) as slow:
            proxy.stall_after(MIB)
            listing = submit(slow, 'Range', **ALL_KEYS, revision=revision)
            wait('the stall', lambda: proxy.stalled, TIMEOUT_S)
            writer('Compact', revision=writer('Put', key=b'other').header.revision)
            proxy.stall_after(None)
            assert listing.code().name == code and text in listing.details()


def test_watchers_share_a_large_revision(member):
    call = Client(member.start())
    lease = call('LeaseGrant', TTL=600).ID
    fill(call, 40, lease=lease)
    request = {'create_request': {**ALL_KEYS, 'prev_kv': True}}
    streams = [Client(member).method('Watch', kind='stream_stream')(iter([request]), TIMEOUT_S) for _ in range(8)]
    assert all(next(stream).created for stream in streams)
    with MemoryPeak(member) as memory:
        call('LeaseRevoke', ID=lease)
        call('Put', key=b'after')
        # Read concurrently, because the server resets a stream that leaves such a response unread for 10 s.
        with ThreadPoolExecutor(len(streams)) as pool:
            responses = list(pool.map(lambda stream: next(stream), streams))
        for stream, response in zip(streams, responses):
            events = list(response.events)
            events += [] if len(events) > 40 else next(stream).events
            assert [event.prev_kv.value for event in events[:40]] == [value_of(n) for n in range(40)]
            assert [event.kv.key for event in events[40:]] == [b'after']
    assert memory.growth < 80 * MIB


def test_large_write_responses_are_not_copied(member):
    call = Client(member.start('--cache-bytes=256MiB'))
    fill(call, 60)
    values = [value_of(number) for number in range(60)]
    with MemoryPeak(member) as memory:
        txn = call('Txn', success=[{'request_range': ALL_KEYS}, put_op(b'0000', values[0], prev_kv=True)])
        removal = call('DeleteRange', **ALL_KEYS, prev_kv=True)
    assert [kv.value for kv in txn.responses[0].response_range.kvs] == values
    assert txn.responses[1].response_put.prev_kv.value == values[0]
    assert removal.deleted == 60 and [kv.value for kv in removal.prev_kvs] == values
    assert memory.growth < 50 * MIB
