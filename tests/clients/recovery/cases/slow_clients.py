"""Clients that stop reading or sending."""

import contextlib
import struct
import time

from harness import MIB, Proxy, rpc, wait
from harness.http2 import DATA, END_STREAM, HEADERS, PREFACE, RST_STREAM, WINDOW_UPDATE, call, field, frame, message
from rewriting import extend_messages, padding
from scene import PATIENCE, PREFIX, WATCHED
from .common import (KV, NO_WINDOW, case, failing_disk, incomplete_requests, other_connection, revoke_permission_early,
                     start_with_backlog)

MEMORY_FOR_FOUR = {'memory_bytes_max': '256MiB'}  # four unread backlogs use up an eighth of it, and three do not


@contextlib.contextmanager
def unread_put(scene):
    """Sends a put on a connection without a flow-control window. Its response must outlast the block."""
    with scene.member.socket(timeout=PATIENCE) as other, other.makefile('rb') as received:
        other.sendall(PREFACE + NO_WINDOW + call(1, KV + 'Put', field(1, b'unwatched')))
        yield
        other.sendall(frame(WINDOW_UPDATE, 0, 1, struct.pack('>I', 1000)))
        kind = None
        while kind != DATA:
            head, flags, stream = struct.unpack('>IBI', received.read(9))
            received.read(head >> 8)
            kind = head & 0xff
            assert kind != RST_STREAM and not (stream and flags & END_STREAM), 'the response to a put was dropped'


@case('the client pauses for 65 s')
def long_pause(scene):
    scene.start_native()
    scene.fill()
    scene.connect('list').pause().start('list', PREFIX).wait_paused()
    watchers = scene.watch().wait('created').pause()
    scene.delete()
    watchers.wait_paused()
    with unread_put(scene):
        time.sleep(65)


def pause_beside(scene, values):
    """Outlasts the timeout for unread responses. A later one, with `values` of 100 kB, is still unread then."""
    end = time.monotonic() + 65
    if values:
        scene.fill(values, 'other/')
        time.sleep(max(0, end - 50 - time.monotonic()))
        request = {'key': b'other/', 'range_end': b'other0', 'prev_kv': True}
        add_paused_readers(scene, 1, lambda other: other.method('DeleteRange').future(request))
    time.sleep(max(5, end - time.monotonic()))


# The four responses take over half of 64 MiB.
@case('the client holds a list for 65 s, beyond the memory limit', values=700)
@case('the client holds a list for 65 s, within the memory limit', values=0)
def abandoned_list(scene, values):
    scene.start(answers_bytes_max='64MiB')
    scene.fill()
    scene.connect('list').pause().start('list', PREFIX).wait_paused()
    pause_beside(scene, values)


def pause_in_deletes(scene):
    """Each client deletes keys of its own, and pauses within the response."""
    clients = scene.connect('delete').pause()
    for proxy in clients.proxies:
        scene.fill(prefix=f'{proxy.address}/')
    clients.calls.append([driver.send(proxy.address, 'delete', f'{proxy.address}/')
                          for driver, proxy in zip(scene.drivers, clients.proxies)])
    clients.wait_paused()


@case("the client holds a write's response for 65 s, beyond the memory limit", values=700)
@case("the client holds a write's response for 65 s, within the memory limit", values=0)
def abandoned_write(scene, values):
    scene.start(answers_bytes_max='64MiB')
    pause_in_deletes(scene)
    pause_beside(scene, values)


def pause_at_port(scene, is_full):
    """Outlasts the port's timeouts. If `is_full`, later requests exceed a sixteenth of the memory then."""
    time.sleep(30)
    with other_connection(scene, incomplete_requests(33 * MIB if is_full else 0)):
        time.sleep(35)


@case("the client pauses for 65 s within a request, and the port's buffers are full", is_full=True)
@case('the client pauses for 65 s within a request', is_full=False)
def incomplete_request(scene, is_full):
    scene.start(memory_bytes_max='512MiB')
    scene.start_revision = scene.sync()
    scene.rule = extend_messages(PREFIX.encode(), padding(50_000))
    scene.connect('watch').pause(in_request=True)
    scene.watch().wait_paused()
    scene.rule = None
    scene.connect('put').pause(in_request=True)
    scene.put(200_000).wait_paused()
    pause_at_port(scene, is_full)


@case('the permission is revoked, and the client pauses for 65 s')
def revoked_and_paused(scene):
    revoke_permission_early(scene)
    time.sleep(65)


@case("the disk stalls and recovers, the client pauses for 65 s, and the port's buffers are full")
def abandoned_stream(scene):
    start_with_backlog(scene, disk_stall_timeout_ms=5000, memory_bytes_max='512MiB')
    with failing_disk(scene) as stall:
        scene.watch_backlog()
        stall()
    pause_at_port(scene, True)


def wait_disconnected(scene):
    wait('closed connections', lambda: scene.member.metrics()['etcd_debugging_mvcc_watcher_total'] == 0, PATIENCE)


@case('the socket stays full, early')
def full_socket(scene):
    def open_windows(kind, flags, stream, payload):
        updates = b''.join(frame(WINDOW_UPDATE, 0, each, struct.pack('>I', 100 * MIB)) for each in (0, stream))
        return frame(kind, flags, stream, payload) + updates if kind == HEADERS else None
    scene.start('--grpc-keepalive-interval=50s', '--grpc-keepalive-timeout=10s')
    scene.fill(200)
    scene.delete()
    scene.rule = open_windows
    scene.watch_backlog()
    scene.rule = None
    wait_disconnected(scene)
    scene.clients['watch'].disconnect()


@case('a new connection is silent for 13 s', seconds=13)
@case('a new connection is silent for 33 s', seconds=33)
def late_preface(scene, seconds):
    scene.start()
    scene.start_revision = scene.sync()
    scene.handshake_seconds = seconds
    clients = scene.watch()
    scene.write(3)
    time.sleep(10)
    for proxy in clients.proxies:
        proxy.handshake_seconds = 0


@case('the client pauses for 16 s, early')
def early_pause(scene):
    scene.start()
    scene.fill(200)
    scene.delete()
    scene.watch_backlog()
    time.sleep(16)


@case('a ping times out, early')
def ping_timeout(scene):
    start_with_backlog(scene, '--grpc-keepalive-interval=1s', '--grpc-keepalive-timeout=10s')
    scene.watch_backlog()
    wait_disconnected(scene)


def add_paused_readers(scene, count, start_call):
    """Starts a call on each of `count` other connections, and waits until all pause within a large response."""
    proxies = [scene.cluster.cleanup.enter_context(Proxy(scene.member.client)) for _ in range(count)]
    for proxy in proxies:
        proxy.stall_after(30_000)
        scene.cluster.cleanup.callback(start_call(rpc.Client(scene.member, False, [proxy.address])).cancel)
    wait('large responses', lambda: all(proxy.stalled for proxy in proxies), PATIENCE)
    return proxies


def add_paused_watchers(scene):
    request = {'create_request': {**WATCHED, 'start_revision': scene.start_revision, 'prev_kv': True}}
    return add_paused_readers(scene, 4, lambda other: other.method('Watch', kind='stream_stream')(iter([request])))


@case('other watchers hold the memory, early')
def others_hold_memory(scene):
    start_with_backlog(scene, **MEMORY_FOR_FOUR)
    add_paused_watchers(scene)
    scene.watch()


@case('the client holds memory that others need, early')
def client_holds_memory(scene):
    start_with_backlog(scene, **MEMORY_FOR_FOUR)
    scene.watch_backlog()
    for proxy in add_paused_watchers(scene):
        proxy.stall_after(None)


@case('the client holds a list while others wait')
def unread_list(scene):
    scene.start(answers_bytes_max='64MiB')  # half of it is for large reads, which is enough for four
    scene.fill()
    scene.connect('list').pause().start('list', PREFIX).wait_paused()
    for proxy in add_paused_readers(scene, 4, lambda other: other.method('Range').future(WATCHED)):
        proxy.stall_after(None)


@case('new keys need the memory of a list that is not read yet')
def overdrawn_by_keys(scene):
    """A full index and the four lists exceed the limit."""
    scene.start(memory_bytes_max='96MiB', answers_bytes_max='64MiB')
    scene.fill()
    scene.connect('list').pause().start('list', PREFIX).wait_paused()
    for first in range(0, 6500, 100):
        scene.call('Txn', success=[rpc.put_op(b'%04000d' % number, b'') for number in range(first, first + 100)])
    if not scene.is_etcd:
        wait('the resets', lambda: not scene.member.metrics()['lockstep_memory_reserved_bytes{account="lists"}'])


@case("the client holds a write's response while others wait")
def unread_write(scene):
    """Eight readers take turns, so some still wait after the first of the four responses has been dropped."""
    scene.start(answers_bytes_max='64MiB')
    scene.fill()
    pause_in_deletes(scene)
    add_paused_readers(scene, 8, lambda other: other.method('Range').future(WATCHED))
    for proxy in scene.clients['delete'].proxies:
        assert not scene.call('Range', key=f'{proxy.address}/0000'.encode()).count, 'a delete was not executed'


@case('the client pauses for 12 s among 100 paused watchers')
def many_paused_watchers(scene):
    """The watchers miss 9 MB each, 14 times the limit in total. The pause outlasts the timeout for held memory."""
    limit = 64 * MIB
    scene.start(memory_bytes_max=limit)
    request = rpc.ETCD.WatchRequest(create_request=WATCHED).SerializeToString()
    watch = NO_WINDOW + call(1, '/etcdserverpb.Watch/Watch') + frame(DATA, 0, 1, message(request))
    for _ in range(100):
        scene.cluster.cleanup.enter_context(other_connection(scene, watch))
    clients = scene.watch().wait('created').pause()
    scene.write(90, 100_000)
    clients.wait_paused()
    time.sleep(12)
    if not scene.is_etcd:
        held = scene.member.metrics()['lockstep_memory_reserved_bytes{account="events"}']
        assert limit / 64 < held < limit / 2, f'events hold {held} bytes, but must borrow a little'
