"""Calls that reach one of a member's limits."""

import contextlib
import resource
import time

from harness import MIB, rpc, wait
from harness.http2 import DATA, END_STREAM, PREFACE, call, field, frame, header, on_streams
from rewriting import extend_messages, padding
from scene import PASSWORD, PATIENCE, PREFIX, USER, WATCHED
from .common import KV, NO_WINDOW, case, incomplete_requests, other_connection, send_frames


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
    with other_connection(scene, on_streams(100_000, lambda stream: call(stream, KV + 'Range'))):
        calls = scene.watch_many(110).calls  # a connection may always have 100 streams
        wait('the responses', lambda: all(each['created'] or each['retry'] for each in sum(calls, [])), PATIENCE)


@case('too many open calls')
def call_limit(scene):
    scene.start()
    scene.connect('put')
    with other_connection(scene, on_streams(100_000, lambda stream: call(stream, KV + 'Range'))):
        with scene.without_quorum():  # keeps the first 100 puts open
            for _ in range(110):
                calls = scene.put().calls
            wait('a refusal for each library', lambda: scene.is_etcd or all(
                any(each['error'] for each in reports) for reports in zip(*calls)), PATIENCE)


def watch_beside_connections(scene, count):
    """Opens up to `count` other connections, until the member refuses more. They close after the watches start."""
    scene.start_revision = scene.sync()
    with contextlib.ExitStack() as others:
        def is_admitted():
            with contextlib.suppress(ConnectionError):
                other = others.enter_context(scene.member.socket(timeout=PATIENCE))
                other.sendall(PREFACE)
                return other.recv(1)
        refusals = 0
        for _ in range(count):
            refusals = 0 if is_admitted() else refusals + 1
            if refusals == 3:
                break
            time.sleep(refusals)  # the member may still be closing an earlier connection
        assert scene.is_etcd or refusals == 3, 'the member has admitted all connections'
        *_, python = scene.watch().calls[0]
        scene.write(3)
        wait('an attempt to connect', lambda: python['created'] or python['error'], PATIENCE)
        time.sleep(2)


@case('too many connections')
def connection_limit(scene):
    scene.start(open_files_max=256)
    if not scene.is_etcd:  # the setting does not lower an inherited limit
        resource.prlimit(scene.member.process.pid, resource.RLIMIT_NOFILE, (256, 256))
    watch_beside_connections(scene, 256)


@case('a new connection finds no memory')
def connection_memory(scene):
    scene.start(memory_bytes_max='64MiB')
    watch_beside_connections(scene, 2048)  # at 32 KiB each, they would take all of it


@case('new keys need the memory of a connection')
def closed_connection(scene):
    """The member closes its newest connections, which are those of the clients."""
    scene.start(memory_bytes_max='64MiB')
    scene.start_revision = scene.sync()
    with contextlib.ExitStack() as others:
        for _ in range(800):
            others.enter_context(other_connection(scene, NO_WINDOW))
        scene.watch().wait('created')
        for first in range(0, 155_000, 125):
            scene.call('Txn', success=[rpc.put_op(b'%08d' % number, b'') for number in range(first, first + 125)])
        if not scene.is_etcd:
            scene.member.wait_log('connections-refused')
        scene.write(3)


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


@case('a user is at its limit of bytes and of watches', flags=['--bytes=0', '--watches=0'])
@case('a user is at its limit of requests', flags=['--requests-per-second=0'])
def user_limit(scene, flags):
    scene.start()
    scene.enable_auth()
    if not scene.is_etcd:
        scene.member.ctl(f'--user=root:{PASSWORD}', 'user', 'set-limits', USER, *flags)
    scene.start_revision = scene.sync()
    scene.watch()
    scene.put()


@case('256 MiB of requests are incomplete, and a new one is large', size=50_000)
@case('256 MiB of requests are incomplete, and a new one is small', size=1)
def receive_limit(scene, size):
    scene.start()
    scene.start_revision = scene.sync()
    scene.rule = extend_messages(PREFIX.encode(), padding(size))
    with other_connection(scene, incomplete_requests(256 * MIB)):
        reports = scene.watch().calls[0][1:]  # Go retries silently
        scene.put(size).wait_returned()
        wait('the responses', lambda: all(any(each.values()) for each in reports), PATIENCE)


@case('the request queue is full')
def queue_limit(scene):
    """Other clients leave a response unread, so their further reads wait, until they take all memory.

    All connect first, because the waiting reads leave no memory for new connections.
    """
    scene.start(memory_bytes_max='64MiB', answers_bytes_max='1MiB')
    scene.call('Put', key=b'value', value=bytes(60_000))
    scene.call('Put', key=b'small', value=bytes(100))
    scene.sync()
    clients = scene.connect('put')
    clients.wait('done', clients.send('list', 'nothing'))
    read = field(1, b'small') + field(2, b'small' + bytes(15_000))
    with contextlib.ExitStack() as stack:
        # Over half of answers-bytes-max, but within the account's minimum, so that the member ends no call.
        for _ in range(12):
            stack.enter_context(other_connection(scene, NO_WINDOW + call(1, KV + 'Range', field(1, b'value'))))
        others = [stack.enter_context(other_connection(scene, NO_WINDOW)) for _ in range(640)]
        for number, other in enumerate(others, 2):
            reads = on_streams(2 + 140 // number, lambda stream: call(stream, KV + 'Range', read))  # its share
            send_frames(other, reads)
        # The member is now within one request of its limit. Tiny reads are always admitted, and take it well beyond.
        tiny = field(1, b'small') + field(2, b'small' + bytes(1000))
        for other in others[-200:]:
            send_frames(other, call(1001, KV + 'Range', tiny))
        scene.put(16_000).wait_returned()


@case("a write's response finds no memory")
def dropped_response(scene):
    """After small responses, a put and two deletes start together.

    The put enlarges the response to the first delete beyond its reservation, so that it takes all memory.
    """
    scene.start(answers_bytes_max='1MiB')
    clients = scene.connect('delete')
    for _ in range(10):
        clients.wait_returned(clients.send('delete', 'nothing'))
    size, sent, held = 1_200_000, [], []
    drop_range_end = extend_messages(b'single', field(2, b''))

    def send_together(kind, flags, stream, payload):
        if kind != DATA:
            return None
        sent.append(len(payload))
        if sum(sent) <= size:  # all but the end of the put
            return None
        held.append(drop_range_end(kind, flags, stream, payload) or frame(kind, flags, stream, payload))
        if not (flags & END_STREAM and b'single' in b''.join(held)):
            return b''
        scene.rule = None
        return b''.join(held)

    def wait_held(count):
        wait('a request', lambda: sum(each[4] & END_STREAM for each in held) == count, PATIENCE)

    clients.calls.append([])
    for driver, proxy in zip(scene.drivers, clients.proxies):
        scene.call('Put', key=b'single', value=b'v')
        scene.sync()
        sent.clear()
        held.clear()
        scene.rule = send_together
        put = driver.send(proxy.address, 'put', f'{PREFIX}large', size)
        wait_held(1)
        first = driver.send(proxy.address, 'delete', PREFIX)
        wait_held(2)
        proxy.stall_after(30_000)
        second = driver.send(proxy.address, 'delete', 'single')
        wait('the second delete', lambda: not scene.call('Range', key=b'single').count, PATIENCE)
        scene.sync()
        proxy.stall_after(None)
        clients.wait_returned([put, first, second])
        clients.calls[0].append(second)


@case("a write's response can never fit")
def oversized_response(scene):
    """Clients share half of the limit, and the deleted values exceed that."""
    scene.start(memory_bytes_max='64MiB')
    clients = scene.connect('delete')
    clients.calls.append([])
    count, left = 400, 0
    for driver, proxy in zip(scene.drivers, clients.proxies):
        if not left:
            scene.fill(count)
        reports = driver.send(proxy.address, 'delete', PREFIX)
        clients.calls[0].append(reports)
        clients.wait_returned([reports])
        left = scene.call('Range', **WATCHED, count_only=True).count
        assert left == (count if reports['error'] else 0), f'{left} keys are left after {reports}'


@case('a transaction would copy too many values')
def copy_limit(scene):
    """jetcd cannot set ignore_value, so the proxies add those puts. Their 3 MB exceed 1/32 of the limit."""
    scene.start(memory_bytes_max='64MiB')
    scene.fill(30)
    puts = rpc.ETCD.TxnRequest(success=[rpc.put_op(key.encode(), ignore_value=True) for key in scene.filled])
    scene.rule = extend_messages(b'unwatched', puts.SerializeToString())
    revision = scene.sync()
    clients = scene.connect('txn').start('txn', 'unwatched')
    clients.wait_returned()
    written = scene.call('Range', key=b'unwatched').header.revision - revision
    assert written == sum(bool(each['done']) for each in clients.calls[0]), f'{written} revisions were written'


@case('too many logins wait')
def login_limit(scene):
    """Logins wait for a quorum. Each kilobyte counts as one of 10,000, so the few that time out make no room."""
    scene.start()
    scene.enable_auth()
    scene.connect('watch')
    scene.revoke_tokens()
    scene.start_revision = scene.sync()
    scene.rule = extend_messages(PASSWORD.encode(), padding(15_000))
    login = field(1, USER.encode()) + field(2, PASSWORD.encode())
    with contextlib.ExitStack() as others, scene.without_quorum():
        for size in (0, *[15_000] * 7, 0):
            others.enter_context(other_connection(scene, on_streams(
                100, lambda stream: call(stream, '/etcdserverpb.Auth/Authenticate', login + padding(size)))))
        _, java, *_ = scene.watch().calls[0]
        wait('the end of a login', lambda: scene.is_etcd or java['error'], PATIENCE)
        time.sleep(1)


@case('too many tokens are being checked')
def token_check_limit(scene):
    """A token from beyond the member's log waits for a quorum, even if its connection has closed."""
    scene.start()
    scene.enable_auth()
    scene.connect('put').disconnect()
    request = PREFACE + call(1, KV + 'Range', field(1, b'k'), header('token', 'a' * 16 + '.1000000'))
    with contextlib.ExitStack() as others:
        if not scene.is_etcd:  # whose checks wait anyway
            others.enter_context(scene.without_quorum())
        for other in [others.enter_context(scene.member.socket()) for _ in range(1100)]:
            other.sendall(request)
        time.sleep(1)
        scene.put(100_000).wait_returned()
