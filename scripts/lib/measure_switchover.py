"""The measurements of scripts/measure-switchover, which describes and checks the options."""

import argparse
import contextlib
import itertools
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Callable, Iterator

from harness import MIB, REAL_ETCD, Background, Cluster, Member, rpc, run, wait
from harness.process import Repeater
from harness.standby import change_ports

FILL_VALUE_BYTES = 4000
LONG_SECONDS = 3600  # the limit for work that grows with the data
STALL_SECONDS = 120
LAG_LINES = 20


def revision(member: Member) -> int:
    return int(member.metrics()['etcd_debugging_mvcc_current_revision'])


def newest_revision(cluster: Cluster) -> int:
    return max(map(revision, cluster.running()))


def await_revision(cluster: Cluster, goal: int) -> None:
    while (reached := newest_revision(cluster)) < goal:
        wait(f'a revision after {reached}', lambda: newest_revision(cluster) > reached, STALL_SECONDS)
        time.sleep(0.1)


def urls(cluster: Cluster) -> str:
    return ','.join(member.client_url for member in cluster)


def standby(lockstep: Cluster, *arguments: str) -> None:
    run(*lockstep.ctl_command('standby', *arguments), timeout=LONG_SECONDS)


def timed(action: Callable[[], None]) -> float:
    began = time.monotonic()
    action()
    return time.monotonic() - began


def bench(cluster: Cluster, *flags: str) -> list[Any]:
    return [cluster.programs / 'lockstep-bench', 'run', '--api=etcd', f'--endpoints={cluster.endpoints()}',
            '--warmup=0s', '--timeout=60s', *flags]


def fill(etcd: Cluster, megabytes: int) -> None:
    if keys := megabytes * 1_000_000 // FILL_VALUE_BYTES:
        run(*bench(etcd, '--fill', f'--keys={keys}', f'--value-size={FILL_VALUE_BYTES}', '--op=get', '--duration=10ms'),
            timeout=LONG_SECONDS)


def put_each(cluster: Cluster, count: int, value_bytes: int = 0, has_leases: bool = False) -> None:
    """Makes one revision for each key, whereas the fill of lockstep-bench uses large transactions."""
    with rpc.Client(cluster.leader()) as client, ThreadPoolExecutor(64) as pool:
        def put(number: int) -> None:
            lease = client('LeaseGrant', TTL=4 * LONG_SECONDS).ID if has_leases else 0
            client('Put', key=b'single/%d' % number, value=os.urandom(value_bytes), lease=lease)
        list(pool.map(put, range(count)))


@contextlib.contextmanager
def clusters(programs: Path, *lockstep_flags: str) -> Iterator[tuple[Cluster, Cluster]]:
    """Yields etcd and Lockstep, both empty, and with their default timeouts."""
    with (Cluster(programs, 3, REAL_ETCD, [f'--quota-backend-bytes={64 << 30}']) as etcd,
          Cluster(programs, 3, flags=lockstep_flags) as lockstep):
        etcd.start().leader()
        lockstep.start().leader()
        yield etcd, lockstep


class Probe(Repeater):
    """Puts a new key every 10 ms at `client`, and never repeats a put."""

    interval = 0.01

    def __init__(self, client: rpc.Client, prefix: bytes) -> None:
        self.client = client
        self.keys = (b'%s%d' % (prefix, number) for number in itertools.count())
        self.acknowledged: dict[bytes, float] = {}
        self.failures = 0

    def step(self) -> None:
        key = next(self.keys)
        if self.client.error('Put', key=key):
            self.failures += 1
        else:
            self.acknowledged[key] = time.monotonic()

    def await_puts(self) -> None:
        goal = len(self.acknowledged) + 20
        wait('more puts', lambda: len(self.acknowledged) >= goal)


def switch(lockstep: Cluster, source: Cluster, target: Cluster, name: str) -> None:
    """Prints the pause of one switchover, and checks that the target has each acknowledged write."""
    prefix = f'probe/{name}/'.encode()
    with rpc.Client(source.leader()) as old, rpc.Client(target.leader(), wait=False) as new:
        new('Status')  # connects
        with Probe(old, prefix) as probe:
            probe.await_puts()
            command = timed(lambda: standby(lockstep, 'switchover', '--to=this' if target is lockstep else '--to=etcd',
                                            f'--fence-timeout={STALL_SECONDS}s'))
            probe.client = new
            probe.await_puts()
        stored = {kv.key for kv in new('Range', key=prefix, range_end=prefix + b'\xff').kvs}
    assert stored >= probe.acknowledged.keys(), f'lost writes: {probe.acknowledged.keys() - stored}'
    pause = max(later - earlier for earlier, later in itertools.pairwise(probe.acknowledged.values()))
    print(f'  to {name}: pause of writes {pause * 1000:.0f} ms, {probe.failures} failed writes; '
          f'the command took {command:.1f} s with its comparison')


def measure_pause(options: argparse.Namespace) -> None:
    for megabytes, leases in itertools.product(options.megabytes, options.leases):
        print(f'pause: {megabytes} MB, {leases} leases')
        with clusters(options.bin) as (etcd, lockstep):
            fill(etcd, megabytes)
            put_each(etcd, leases, has_leases=True)
            print(f'  follow: {timed(lambda: standby(lockstep, "follow", "--from", urls(etcd))):.1f} s')
            switch(lockstep, etcd, lockstep, 'Lockstep')
            change_ports(etcd)
            standby(lockstep, 'replay', '--to', urls(etcd))
            switch(lockstep, lockstep, etcd, 'etcd')


class MemoryPeaks(Repeater):
    """The peaks of each member in bytes, over all its starts. The limit applies to anonymous memory."""

    interval = 0.02

    def __init__(self, cluster: Cluster) -> None:
        self.peaks = {member: {'RssAnon': 0, 'VmHWM': 0} for member in cluster}

    def step(self) -> None:
        for member, peaks in self.peaks.items():
            with contextlib.suppress(OSError, IndexError):  # the member has just been killed
                for field, peak in peaks.items():
                    peaks[field] = max(peak, member.memory(field))


def print_lag(elapsed: float, etcd: Cluster, lockstep: Cluster) -> None:
    copied = newest_revision(lockstep)  # read first, so that the lag is an upper bound
    written = newest_revision(etcd)
    reported = max(member.metrics().get('lockstep_standby_lag_seconds', 0) for member in lockstep.running())
    print(f'  {elapsed:6.1f} s: etcd at revision {written:9}, lag {written - copied:8} revisions, '
          f'{reported:5.1f} s by its metric')


def write_at_full_rate(options: argparse.Namespace, etcd: Cluster, lockstep: Cluster, kills: bool) -> None:
    first, began = newest_revision(etcd), time.monotonic()
    with Background(*bench(etcd, '--op=put', f'--duration={options.seconds}s', f'--concurrency={options.concurrency}',
                           f'--value-size={options.value_bytes}')) as load:
        while load.process.poll() is None:
            elapsed = time.monotonic() - began
            print_lag(elapsed, etcd, lockstep)
            if kills and elapsed >= options.seconds / 2:
                kills = False
                print(f'  killed and restarted the leader, {lockstep.leader().restart()}')
            with contextlib.suppress(subprocess.TimeoutExpired):
                load.process.wait(max(0.5, options.seconds / LAG_LINES))
        assert load.finish() == 0, '\n'.join(load.out + load.err)
    assert not kills, 'the writes have ended before the kill: give more --seconds'
    print_lag(time.monotonic() - began, etcd, lockstep)
    print(f'  etcd has taken {(newest_revision(etcd) - first) / options.seconds:.0f} writes/s')


def measure_lag(options: argparse.Namespace) -> None:
    limit = options.memory_mib * MIB
    for kills in (False, True):
        print(f'lag: {options.concurrency} writes of {options.value_bytes} bytes in flight for {options.seconds} s'
              + (", and the standby's leader is killed halfway" if kills else ''))
        with clusters(options.bin, f'--memory-bytes-max={limit}') as (etcd, lockstep):
            with MemoryPeaks(lockstep) as memory:
                standby(lockstep, 'follow', '--from', urls(etcd))
                write_at_full_rate(options, etcd, lockstep, kills)
                catch_up = timed(lambda: await_revision(lockstep, newest_revision(etcd)))
                print(f'  caught up {catch_up:.1f} s after the last write')
                standby(lockstep, 'switchover', '--dry-run')  # compares all keys
            for member, peaks in memory.peaks.items():
                print(f'  {member}: peak resident memory {peaks["VmHWM"] / MIB:.0f} MiB, anonymous '
                      f'{peaks["RssAnon"] / MIB:.0f} MiB, of {options.memory_mib} MiB')
            assert len(lockstep.running()) == 3, 'a member has exited'
            assert all(peaks['RssAnon'] <= limit for peaks in memory.peaks.values()), 'a member has exceeded its limit'


def measure_replay(options: argparse.Namespace) -> None:
    print(f'replay: a backlog of {options.revisions} puts of {options.value_bytes} bytes')
    with clusters(options.bin) as (etcd, lockstep):
        standby(lockstep, 'follow', '--from', urls(etcd))
        standby(lockstep, 'switchover')
        change_ports(etcd)
        put_each(lockstep, options.revisions, options.value_bytes)
        first, last, began = newest_revision(etcd), newest_revision(lockstep), time.monotonic()
        standby(lockstep, 'replay', '--no-wait', '--to', urls(etcd))
        await_revision(etcd, last)
        elapsed = time.monotonic() - began
        print(f'  {last - first} revisions in {elapsed:.1f} s: {(last - first) / elapsed:.0f} revisions/s')
        standby(lockstep, 'switchover', '--to=etcd', '--dry-run')  # compares all keys


def numbers(text: str) -> list[int]:
    return [int(word) for word in text.split(',')]


def main() -> int:
    parts = {'pause': measure_pause, 'lag': measure_lag, 'replay': measure_replay}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--bin', type=Path, required=True)
    parser.add_argument('--part', action='append', choices=parts)
    parser.add_argument('--megabytes', type=numbers, default='200,2000')
    parser.add_argument('--leases', type=numbers, default='1000')
    for name, default in (('seconds', 60), ('concurrency', 256), ('memory-mib', 512), ('value-bytes', 256),
                          ('revisions', 20000)):
        parser.add_argument(f'--{name}', type=int, default=default)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))  # unwinding stops the members
    print(run('etcd', '--version').stdout.splitlines()[0])
    try:
        for part in options.part or parts:
            parts[part](options)
    except AssertionError as error:
        print(f'measure-switchover: {error}', file=sys.stderr)
        return 1
    return 0


if __name__ == '__main__':
    sys.exit(main())
