"""A cluster under load keeps serving while other programs disturb its machine, in one way after another.

LOCKSTEP_SOAK_SECONDS sets the total duration. Each disturbance lasts until its ExitStack unwinds.
"""

import contextlib
import os
import resource
import socket
import sqlite3
import time

from harness import MIB
from harness.membership import wait_all_converged
from harness.process import Repeater
from harness.workload import KeyWriter, Workload, env_int

SECONDS = env_int('LOCKSTEP_SOAK_SECONDS', 15)


def open_connections(stack, port, count):
    for _ in range(count):
        stack.enter_context(socket.socket()).connect_ex(('127.0.0.1', port))


class ForMember(Repeater):
    def __init__(self, member):
        self.member = member


class ConnectionBursts(ForMember):
    def step(self):
        with contextlib.ExitStack() as stack:
            open_connections(stack, self.member.client_port, 200)


class DatabaseLocker(ForMember):
    """Locks state.db briefly, like a tool that copies or inspects it."""

    interval = 0.1

    def step(self):
        database = sqlite3.connect(self.member.data_dir / 'state.db', timeout=0)
        with contextlib.closing(database), contextlib.suppress(sqlite3.OperationalError):
            database.execute('BEGIN IMMEDIATE')
            time.sleep(0.02)
            database.rollback()


class LogPipe(Repeater):
    """A FIFO for stderr, which is copied to the member's log within a `with` block."""

    interval = 0.005

    def __init__(self, member):
        path = member.log_file.with_suffix('.fifo')
        os.mkfifo(path)
        self.wrapper = ['sh', '-c', 'exec "$@" 2>"$0"', path]
        self.pipe = member.cluster.cleanup.enter_context(open(path, 'r+b', buffering=0))
        self.log = member.cluster.cleanup.enter_context(open(member.log_file, 'ab', buffering=0))
        os.set_blocking(self.pipe.fileno(), False)

    def step(self):
        self.log.write((self.pipe.read(65536) or b'').replace(b'\0', b''))

    def fill(self):
        while self.pipe.write(bytes(4096)):  # returns None on EAGAIN
            pass


def disturb(kind, member, log, stack):
    if kind == 'blocked logs':
        log.fill()
        return
    stack.enter_context(log)
    if kind == 'connection bursts':
        stack.enter_context(ConnectionBursts(member))
    elif kind == 'idle connections':
        for port in member.peer_port, member.client_port, member.spare_port:
            open_connections(stack, port, 100)
    elif kind == 'no file descriptors':
        pid = member.process.pid
        limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (max(map(int, os.listdir(f'/proc/{pid}/fd'))) + 1, limits[1]))
        stack.callback(resource.prlimit, pid, resource.RLIMIT_NOFILE, limits)
    elif kind == 'locked databases':
        stack.enter_context(DatabaseLocker(member))
    else:
        assert kind == 'none'


def test_cluster_serves_on_a_disturbed_machine(new_cluster, build_dir):
    kinds = ['none', 'connection bursts', 'idle connections', 'blocked logs', 'no file descriptors', 'locked databases']
    cluster = new_cluster(3, flags=['--election-timeout-ms=500', '--heartbeat-ms=50', '--checkpoint-entries=1000'])
    logs = {member: LogPipe(member) for member in cluster}
    for member, log in logs.items():
        member.start(f'--listen-metrics=127.0.0.1:{member.spare_port}', wrapper=log.wrapper)
    cluster.leader()
    memory = {member: member.memory() for member in cluster}
    # Longer pauses keep the history of a long run small enough to check.
    workload = Workload(build_dir, cluster).start_mixed(pause_ms=50 if SECONDS > 60 else 5)
    with KeyWriter(build_dir, cluster) as writer:
        for kind in kinds:
            start = time.monotonic()
            with contextlib.ExitStack() as stack:
                for member, log in logs.items():
                    disturb(kind, member, log, stack)
                if kind == 'blocked logs':
                    cluster.ctl('leader', 'transfer')  # every member logs this
                time.sleep(SECONDS / len(kinds))
            writes = workload.write_stats(start)
            print(f'{kind}: longest gap between writes of the mixed load, with its pauses: {writes.longest_gap:.3f} s')
            assert writes.done, kind
    workload.stop()
    writer.verify()
    assert len(writer.acknowledged) > 100
    wait_all_converged(cluster)
    for member, before in memory.items():
        print(f'node {member.id}: {before // MIB} MiB before, {member.memory() // MIB} MiB after')
    workload.assert_linearizable()
