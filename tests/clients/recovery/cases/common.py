"""The list of cases, and the steps that several groups of them share."""

import contextlib
import os
import signal
import struct

from harness import SyscallFault, wait
from harness.http2 import DATA, PING, PREFACE, SETTINGS, call, frame, message, on_streams
from scene import PATIENCE, USER

CASES = {}  # in the order in which they start
KV = '/etcdserverpb.KV/'
NO_WINDOW = frame(SETTINGS, payload=struct.pack('>HI', 4, 0))  # INITIAL_WINDOW_SIZE


def case(name, **arguments):
    def register(function):
        CASES[name] = lambda scene: function(scene, **arguments)
        return function
    return register


def start_with_backlog(scene, *flags, **settings):
    scene.start(*flags, **settings)
    scene.fill()
    scene.delete()


def revoke_permission_early(scene):
    start_with_backlog(scene)
    scene.enable_auth()
    scene.watch_backlog()
    scene.call('UserRevokeRole', name=USER, role=USER)
    scene.sync()


@contextlib.contextmanager
def failing_disk(scene):
    """Restarts the member. Yields a function that stalls its log until the block ends."""
    member = scene.member
    member.stop()
    log = f'member/wal/{0:016}-{0:016}.wal' if scene.is_etcd else 'member/lockstep/log.db-entries'
    member.start(*scene.flags, wrapper=SyscallFault(member, 'fdatasync', 'delay_exit=600000000:when=20+', log).wrapper)
    strace = member.proc_status('TracerPid')
    assert strace != 0  # kill(0) would hit our whole process group
    try:
        scene.sync()
        yield lambda: wait('a failed write', lambda: 'code' in member.try_put('unwatched'), PATIENCE)
    finally:
        os.kill(strace, signal.SIGKILL)


def send_frames(connection, data):
    """Waits until the member has read them."""
    connection.sendall(data + frame(PING, payload=b'all read'))
    received = b''
    while b'all read' not in received:
        assert (more := connection.recv(1 << 16))
        received = received[-8:] + more


@contextlib.contextmanager
def other_connection(scene, data):
    """Opens a connection, and waits until the member has read the frames `data`."""
    with scene.member.socket(timeout=PATIENCE) as other:
        send_frames(other, PREFACE + data)
        yield other


def incomplete_requests(total):
    """Encodes puts that lack their last byte, and have `total` bytes without it."""
    def encode(stream):
        size = min(16_000, total - stream // 2 * 16_000)
        return call(stream, KV + 'Put') + frame(DATA, 0, stream, message(bytes(size + 1))[:-1])
    return on_streams(total // 16_000 + 1, encode)
