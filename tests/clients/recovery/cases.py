"""Provokes each case of docs/reference/client-recovery.md.

When a function returns, the paused clients resume, one more key is written, and the calls are judged.
A sleep outlasts a timeout of the server; no outcome requires that something is fast.
"""

import contextlib
import os
import resource
import signal
import struct
import time

from harness import Proxy, SyscallFault, rpc, wait
from scene import LEASE_TTL, PATIENCE, PREFIX, USER, WATCHED

CASES = {}  # in the order in which they start: the long ones first
MEMORY_FOR_FOUR = {'memory_bytes_max': '256MiB'}  # four unread backlogs use up an eighth of it, and three do not


def case(name, **arguments):
    def register(function):
        CASES[name] = lambda scene: function(scene, **arguments)
        return function
    return register


def start_with_backlog(scene, *flags, **settings):
    scene.start(*flags, **settings)
    scene.fill()
    scene.delete()


def start_with_jwt(scene):
    """Returns the file of the key."""
    key = scene.cluster.directory / 'jwt.key'
    key.write_text('k' * 64)
    scene.start(f'--auth-token=jwt,sign-method=HS256,priv-key={key},ttl=1h')
    scene.enable_auth()
    return key


def frame(kind, flags=0, stream=0, payload=b''):
    return struct.pack('>IBI', len(payload) << 8 | kind, flags, stream) + payload


def header_block(method):
    fields = {':method': 'POST', ':scheme': 'http', ':authority': 'test', ':path': f'/etcdserverpb.KV/{method}',
              'content-type': 'application/grpc'}
    return ''.join(f'\0{chr(len(name))}{name}{chr(len(value))}{value}' for name, value in fields.items()).encode()


DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 3, 4, 6, 8
END_STREAM, END_HEADERS = 1, 4
INITIAL_WINDOW_SIZE = 4
PREFACE = b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n' + frame(SETTINGS)


# Slow clients.

@contextlib.contextmanager
def unread_put(scene):
    """Sends a put on a connection without a flow-control window. Its response must outlast the block."""
    request = rpc.ETCD.PutRequest(key=b'unwatched').SerializeToString()
    with scene.member.socket(timeout=PATIENCE) as other, other.makefile('rb') as frames:
        other.sendall(PREFACE + frame(SETTINGS, payload=struct.pack('>HI', INITIAL_WINDOW_SIZE, 0)) +
                      frame(HEADERS, END_HEADERS, 1, header_block('Put')) +
                      frame(DATA, END_STREAM, 1, struct.pack('>BI', 0, len(request)) + request))
        yield
        other.sendall(frame(WINDOW_UPDATE, 0, 1, struct.pack('>I', 1000)))
        kind = None
        while kind != DATA:
            head, flags, stream = struct.unpack('>IBI', frames.read(9))
            frames.read(head >> 8)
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


def keep_memory_short(scene):
    """Outlasts the timeout for unread responses. A later one keeps half of 64 MiB in use when they are dropped."""
    end = time.monotonic() + 65
    time.sleep(15)
    request = {'key': b'other/', 'range_end': b'other0', 'prev_kv': True}
    add_paused_readers(scene, 1, lambda other: other.method('DeleteRange').future(request))
    time.sleep(max(5, end - time.monotonic()))


@case('the client holds a list for 65 s while memory is short')
def abandoned_list(scene):
    scene.start(answers_bytes_max='64MiB')
    scene.fill(350, 'other/')
    scene.fill()
    scene.connect('list').pause().start('list', PREFIX).wait_paused()
    keep_memory_short(scene)


@case("the client holds a write's response for 65 s while memory is short")
def abandoned_write(scene):
    scene.start(answers_bytes_max='64MiB')
    scene.fill(350, 'other/')
    clients = scene.connect('delete').pause()
    for proxy in clients.proxies:
        scene.fill(prefix=f'{proxy.address}/')
    clients.calls.append([driver.send(proxy.address, 'delete', f'{proxy.address}/')
                          for driver, proxy in zip(scene.drivers, clients.proxies)])
    clients.wait_paused()
    keep_memory_short(scene)


@case('the client pauses for 65 s within a request')
def incomplete_request(scene):
    scene.start()
    scene.connect('put').pause(in_request=True)
    scene.put(200_000).wait_paused()
    time.sleep(65)


@case('the disk stalls and recovers, and the client pauses for 65 s')
def abandoned_stream(scene):
    start_with_backlog(scene, disk_stall_timeout_ms=5000)
    with failing_disk(scene) as stall:
        scene.watch_backlog()
        stall()
    time.sleep(65)


@case('a new connection is silent for 13 s')
def late_preface(scene):
    scene.start()
    scene.start_revision = scene.sync()
    scene.handshake_seconds = 13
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
    wait('closed connections', lambda: scene.member.metrics()['etcd_debugging_mvcc_watcher_total'] == 0, PATIENCE)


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


# Authentication. Most cases revoke tokens, with the same error as an expiry: a short TTL could end during their setup.

@case('a new call has an expired token')
def expired_token(scene):
    ttl = 20
    scene.start(f'--auth-token-ttl={ttl}')
    scene.enable_auth()
    scene.connect('watch')
    scene.connect('put')
    scene.expire_tokens(ttl)
    scene.start_revision = scene.sync()
    scene.watch()
    scene.put()


# jetcd may log in once for each watch, so the first case has the default cost of a login. etcd always gets the lowest,
# because its logins time out on a busy machine.
@case('restart, 300 watches, invalid token', count=300, cost=10, memory=0)
@case('restart, 1,200 watches, invalid token, 64 MiB of memory', count=1200, cost=4, memory='64MiB')
def restart_with_invalid_token(scene, count, cost, memory):
    scene.start(f'--bcrypt-cost={4 if scene.is_etcd else cost}', memory_bytes_max=memory)
    scene.enable_auth()
    scene.watch_many(count).wait('created')
    scene.revoke_tokens()
    scene.restart()


@case('restart, 300 watches, invalid JWT')
def restart_with_invalid_jwt(scene):
    key = start_with_jwt(scene)
    scene.watch_many(300).wait('created')
    key.write_text('n' * 64)
    scene.restart()


@case('the token becomes invalid, early')
def token_revoked(scene):
    start_with_backlog(scene)
    scene.enable_auth()
    scene.watch_backlog()
    scene.keep_alive()
    scene.revoke_tokens()


@case('a new watch has an invalid token, and there is no leader')
def login_without_leader(scene):
    scene.start()
    scene.enable_auth()
    scene.connect('watch')
    scene.revoke_tokens()
    scene.start_revision = scene.sync()
    with scene.without_quorum():
        _, java, *_ = scene.watch().calls[0]
        wait('a refusal of the token', lambda: java['retry'], PATIENCE)
        time.sleep(20)


@case('restart, JWT older than a change of roles')
def outdated_jwt(scene):
    start_with_jwt(scene)
    scene.watch().wait('created')
    scene.keep_alive()
    scene.call('RoleAdd', name='another')
    scene.sync()
    scene.restart()


@case('the permission is revoked, early')
def permission_revoked(scene):
    start_with_backlog(scene)
    scene.enable_auth()
    scene.watch_backlog()
    scene.call('UserRevokeRole', name=USER, role=USER)
    scene.sync()


@case('authentication is enabled')
def authentication_enabled(scene):
    scene.start()
    scene.watch().wait('created')
    scene.connect('put')
    scene.enable_auth()
    scene.put(100_000)  # refused before it is read


@case('a new call lacks the permission')
def no_permission(scene):
    scene.start()
    scene.enable_auth()
    scene.connect('watch')
    scene.connect('put')
    scene.call('UserRevokeRole', name=USER, role=USER)
    scene.sync()
    scene.watch()
    scene.put()


# Members.

@case('shutdown')
def shutdown(scene):
    scene.start()
    scene.watch().wait('created')
    scene.keep_alive()
    scene.write(3)
    scene.restart()


@case('shutdown, early')
def early_shutdown(scene):
    start_with_backlog(scene)
    scene.watch_backlog()
    scene.restart()


@case('crash, early')
def crash(scene):
    start_with_backlog(scene)
    scene.watch_backlog()
    scene.keep_alive()
    scene.member.restart()


@case('crash, early, with 1 MB of past events')
def crash_with_small_backlog(scene):
    scene.start()
    scene.fill(10)
    scene.delete()
    scene.watch_backlog()
    scene.member.restart()
    for proxy in scene.clients['watch'].proxies:
        proxy.discard_buffered()


@case('the member has formed a second cluster')
def second_cluster(scene):
    scene.start_native()
    member = scene.member
    snapshot = None if scene.is_etcd else member.save_snapshot()
    member.wipe()
    if scene.is_etcd:
        member.start(peers=[member])
    else:
        member.restore(snapshot, peers=[member])
        member.start(peers=[member]).wait_log('belongs to another cluster that has a member')
    scene.watch()
    scene.put()


@case('the member is removed, early')
def member_removed(scene):
    start_with_backlog(scene)
    scene.watch_backlog()
    scene.keep_alive()
    for clients in scene.clients.values():
        for proxy in clients.proxies:
            proxy.port = scene.leader.client_port  # for new connections, as a load balancer would
    # etcd refuses this in a cluster's first seconds.
    scene.leader.retry('cluster/member/remove', {'ID': scene.member.call('maintenance/status')['header']['member_id']})
    scene.member.wait_exit()


@case('no leader, early')
def no_leader(scene):
    start_with_backlog(scene)
    scene.watch_backlog()
    scene.keep_alive()
    with scene.without_quorum():
        time.sleep(LEASE_TTL / 3 + 10)  # a renewal is due, and times out


@case('no leader')
def write_without_leader(scene):
    scene.start()
    with scene.without_quorum():
        scene.put().wait_returned()


@case('no leader, and the watch requires one')
def leader_required(scene):
    scene.start()
    go, java, *_ = scene.watch('leader').wait('created').calls[0]
    with scene.without_quorum():
        wait('the end of the watches', lambda: go['error'] and java['error'], PATIENCE)


@contextlib.contextmanager
def failing_disk(scene):
    """Restarts the member. Yields a function that stalls its log until the block ends."""
    member = scene.member
    member.stop()
    log = f'member/wal/{0:016}-{0:016}.wal' if scene.is_etcd else 'log.db-entries'
    member.start(*scene.flags, wrapper=SyscallFault(member, 'fdatasync', 'delay_exit=600000000:when=20+', log).wrapper)
    strace = member.proc_status('TracerPid')
    assert strace != 0  # kill(0) would hit our whole process group
    try:
        scene.sync()
        yield lambda: wait('a failed write', lambda: 'code' in member.try_put('unwatched'), PATIENCE)
    finally:
        os.kill(strace, signal.SIGKILL)


@case('the disk stalls and recovers, early')
def disk_recovers(scene):
    start_with_backlog(scene, disk_stall_timeout_ms=5000)
    with failing_disk(scene) as stall:
        scene.watch_backlog()
        scene.keep_alive()
        stall()


@case('the disk stays stalled')
def disk_stays_stalled(scene):
    scene.start(disk_stall_timeout_ms=5000)
    stall = scene.cluster.cleanup.enter_context(failing_disk(scene))
    scene.watch().wait('created')
    stall()
    scene.put()


# History.

@case('a snapshot is installed', compacts=False)
@case('a compacted snapshot is installed', compacts=True)
def snapshot(scene, compacts):
    scene.start('--snapshot-count=10', '--snapshot-catchup-entries=5',
                entries_retained=5, snapshot_log_bytes_max=0, appends_in_flight_max=4)
    scene.watch().wait('created')
    scene.member.pause()
    unwatched = 600 if scene.is_etcd else 50  # more than the leader sends without an acknowledgment
    for _ in range(unwatched):
        scene.call('Put', key=b'unwatched')
    scene.write(5)
    if compacts:
        scene.call('Compact', revision=scene.call('Put', key=b'unwatched').header.revision, physical=True)
    for _ in range(unwatched):
        scene.call('Put', key=b'unwatched')
    scene.member.resume()
    scene.member.wait_log('applied snapshot' if scene.is_etcd else 'snapshot-installed')


@case('the start revision is compacted')
def start_compacted(scene):
    scene.start()
    scene.start_revision = scene.sync()
    scene.write(3)
    scene.call('Compact', revision=scene.sync())
    scene.sync()
    scene.watch()


@case('the start revision is negative')
def start_negative(scene):
    scene.start()
    scene.start_revision = -1
    scene.watch()


@case('a compaction passes a paused client, early')
def compaction(scene):
    start_with_backlog(scene)
    scene.watch_backlog()
    scene.call('Compact', revision=scene.sync())
    scene.sync()


# Limits.

@case('a revision has too many values to load')
def large_revision(scene):
    scene.start(memory_bytes_max='256MiB')
    scene.fill(3000)
    scene.delete()
    scene.watch()


@case('too many watches')
def watch_limit(scene):
    scene.start(memory_bytes_max='64MiB')
    count = 8192
    stream = rpc.Client(scene.member).method('Watch', kind='stream_stream')(
        iter([{'create_request': {'key': b'quiet'}}] * count), timeout=3 * PATIENCE)
    scene.cluster.cleanup.callback(stream.cancel)
    assert not any(next(stream).canceled for _ in range(count))
    scene.start_revision = scene.sync()
    scene.watch()


@case('too many streams')
def stream_limit(scene):
    scene.start()
    scene.start_revision = scene.sync()
    block = header_block('Range')
    streams = b''.join(frame(HEADERS, END_HEADERS, 2 * number + 1, block) for number in range(100_000))
    with scene.member.socket(timeout=PATIENCE) as other:
        other.sendall(PREFACE + streams + frame(PING, payload=b'all open'))
        received = b''
        while b'all open' not in received:
            assert (data := other.recv(4096))
            received += data
        calls = scene.watch_many(110).calls  # a connection may always have 100 streams
        wait('the responses', lambda: all(each['created'] or each['retry'] for each in sum(calls, [])), PATIENCE)


@case('too many connections')
def connection_limit(scene):
    scene.start(open_files_max=256)
    if not scene.is_etcd:  # the setting does not lower an inherited limit
        resource.prlimit(scene.member.process.pid, resource.RLIMIT_NOFILE, (256, 256))
    scene.start_revision = scene.sync()
    with contextlib.ExitStack() as others:
        def is_admitted():
            with contextlib.suppress(ConnectionError):
                other = others.enter_context(scene.member.socket(timeout=PATIENCE))
                other.sendall(PREFACE)
                return other.recv(1)
        refusals = 0
        for _ in range(256):
            refusals = 0 if is_admitted() else refusals + 1
            if refusals == 3:
                break
            time.sleep(refusals)  # the member may still be closing an earlier connection
        assert scene.is_etcd or refusals == 3, 'the member has admitted all connections'
        *_, python = scene.watch().calls[0]
        scene.write(3)
        wait('an attempt to connect', lambda: python['created'] or python['error'], PATIENCE)
        time.sleep(2)


@case('the request is too large')
def large_request(scene):
    scene.start('--max-request-bytes=100000')
    scene.put(200_000)


@case('the message is too large')
def large_message(scene):
    scene.start('--max-request-bytes=100000')
    scene.put(700_000)
    scene.watch(prefix='k' * 350_000)


@case('the quota is exceeded')
def quota(scene):
    scene.start('--quota-backend-bytes=1000000')
    wait('a full store', lambda: 'space exceeded' in scene.admin.error('Put', key=b'large', value=bytes(1_200_000)))
    scene.put(1_200_000)
