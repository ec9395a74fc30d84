"""Drives the program tests/e2e/workload.cc, and helps tests that measure."""

import base64
import os
import statistics
import subprocess
import time
from typing import Any, NamedTuple

from .process import MIB, MemoryPeak, Repeater, wait


def env_int(name, default):
    return int(os.environ.get(name, default))


def print_durations(what, seconds):
    if seconds:
        print(f'{what}: median {statistics.median_high(seconds):.3f} s of {len(seconds)} '
              f'(minimum {min(seconds):.3f}, maximum {max(seconds):.3f})')


class ResidentMemory(MemoryPeak):
    """Samples a member's resident memory within a `with` block, for printing."""

    interval = 0.02

    def __init__(self, member):
        super().__init__(member, 'VmRSS')

    def __str__(self):
        self.step()
        return (f'{self.baseline // MIB} MiB at the start, {(self.baseline + self.growth) // MIB} at the peak, '
                f'{self.member.memory() // MIB} at the end')


class WriteStats(NamedTuple):
    """The background writes since a given time. Durations are in seconds."""

    done: int  # successful writes that began after that time
    failed: int  # counted only for start_puts()
    first: float  # until the first of the successful writes returned
    slowest: float
    longest_gap: float  # without a successful write


class Workload:
    """A process with a C++ client of all members. It exits with the cluster. Not thread-safe."""

    def __init__(self, build_dir, cluster, tls_files=()):
        self.process: Any = cluster.cleanup.enter_context(subprocess.Popen(
            [build_dir / 'tests/e2e/workload', cluster.endpoints(), *tls_files],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        cluster.cleanup.callback(self.process.kill)

    def close(self):
        """Closes the session, and waits for the exit."""
        self.process.stdin.close()
        assert self.process.wait(60) == 0

    def _call(self, *words):
        print(*words, sep='\t', file=self.process.stdin, flush=True)
        response = self.process.stdout.readline()
        assert response, f'the workload program exited with {self.process.wait()} during {words[0]}'
        return response.rstrip('\n')

    # Single requests. Values are bytes. A write returns 'ok', or the kind of its error.

    def put(self, key, value):
        return self._call('put', key, base64.b64encode(value).decode())

    def delete(self, key):
        return self._call('delete', key)

    def get(self, key):
        """Returns the value, None if the key does not exist, or False if the read fails."""
        response = self._call('get', key)
        if response == 'failed':
            return False
        return None if response == 'absent' else base64.b64decode(response)

    def applied_index(self, member):
        """Returns 0 if the member does not respond."""
        return int(self._call('applied-index', member.client))

    # Bulk writes of key0, key1, ..., which must all succeed.

    def fill(self, keys, value_bytes):
        """Uses 64 concurrent puts."""
        assert self._call('fill', keys, value_bytes) == 'ok'

    def fill_random(self, keys, value_bytes):
        """Writes incompressible values, in transactions of about 100 kB."""
        assert self._call('fill-random', keys, value_bytes) == 'ok'

    # Background load. Times are those of time.monotonic().

    def start_mixed(self, pause_ms=5):
        """Starts six clients that run all kinds of operations on five keys, and record a history."""
        self._call('start-mixed', pause_ms)
        return self

    def start_puts(self, threads):
        """Starts threads that each overwrite one key with 100 bytes, without pauses."""
        self._call('start-puts', threads)

    def stop(self):
        self._call('stop')

    def write_stats(self, since=0.0):
        done, failed, *durations = map(int, self._call('write-stats', int(since * 1e9)).split())
        return WriteStats(done, failed, *(nanoseconds / 1e9 for nanoseconds in durations))

    def wait_write(self, since, timeout=30):
        """Waits for the success of a write that began after `since`, and returns the seconds between the two."""
        wait('a successful write', lambda: self.write_stats(since).done, timeout)
        return self.write_stats(since).first

    def assert_linearizable(self):
        """Call stop() first. Saves the history in $LOCKSTEP_HISTORY if set. Returns how many operations succeeded."""
        verdict, done, failed, unknown = self._call('check').rsplit(' ', 3)
        print(f'operations: {done} done, {failed} certainly not done, {unknown} unknown')
        assert verdict == 'linearizable'
        return int(done)

    def assert_stale_read_is_detected(self):
        """Tests the checker by falsifying one read of the history."""
        print('with one read made stale:', flush=True)
        assert self._call('check-stale').startswith('not linearizable')

    # The state.db of stopped members.

    def assert_equal_rows(self, member, other):
        """Also fails if there are no rows."""
        assert self._call('compare-rows', member.data_dir, other.data_dir) == 'equal'

    def alter_value(self, member):
        """Changes a value and keeps all checksums valid, as a bug or a bit flip in memory would."""
        self._call('alter-value', member.data_dir)


class KeyWriter(Repeater):
    """Writes each key once, within a `with` block. Unlike Writer, it keeps one C++ client and its session."""

    interval = 0.001

    def __init__(self, build_dir, cluster):
        self.client = Workload(build_dir, cluster)
        self.attempts = 0
        self.acknowledged = {}  # the time, by key

    def step(self):
        key = f'key{self.attempts}'
        self.attempts += 1
        if self.client.put(key, f'of {key}'.encode()) == 'ok':
            self.acknowledged[key] = time.monotonic()

    def wait_writes(self, count):
        target = len(self.acknowledged) + count
        wait(f'{count} more writes', lambda: len(self.acknowledged) > target)

    def verify(self):
        """Asserts that no acknowledged write is lost."""
        for key in self.acknowledged:
            assert self.client.get(key) == f'of {key}'.encode()
        times = list(self.acknowledged.values())
        gap = max(later - earlier for earlier, later in zip(times, times[1:]))
        print(f'{len(times)} keys written and read back; longest gap between two writes: {gap:.3f} s')
