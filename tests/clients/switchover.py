"""Moves the clients of HAProxy from three etcd members to Lockstep and back, for run_session.py --standby.

HAProxy's configuration comes from docs/operate/standby.md. PATH must have etcd and haproxy.
"""

import collections
import contextlib
import itertools
import json
import re
import threading
import time
from typing import Any, Callable, Iterator

from harness import REAL_ETCD, ROOT, Cluster, free_ports, run, wait
from harness.process import Repeater
from harness.standby import change_port, change_ports, urls
from proxies import accepts
from session import Child, Writer, expect, note

PAGE = (ROOT / 'docs/operate/standby.md').read_text()
WRITERS, WRITES_PER_SECOND = 5, 100
SLOWDOWN = 10  # while a replay lags by more than a second of writes
DONE, NOT_DONE, UNKNOWN, FINISHED_EARLIER = 0, 4, 5, 9  # lockstepctl's exit codes


def from_page(pattern: str) -> str:
    found = re.search(pattern, PAGE, re.MULTILINE | re.DOTALL)
    assert found, f'the manual has nothing like {pattern}'
    return found[0]


class Load:
    """Writers that together make WRITES_PER_SECOND, each to a key of its own."""

    def __init__(self, make_put: Callable[[int], Callable[[str], int]]) -> None:
        """`make_put` gets a writer's number, and returns the argument of its Writer."""
        self.acknowledged: list[float] = []
        self.errors: list[str] = []
        self.is_slowed = False
        self.began = time.monotonic()
        self.writers = [Writer(self.paced(make_put(number), number)) for number in range(WRITERS)]

    def paced(self, put: Callable[[str], int], number: int) -> Callable[[str], int]:
        due = self.began + number / WRITES_PER_SECOND

        def paced_put(value: str) -> int:
            nonlocal due
            period = WRITERS / WRITES_PER_SECOND * (SLOWDOWN if self.is_slowed else 1)
            now = time.monotonic()
            time.sleep(max(0.0, due - now))
            due = max(due, now - period) + period  # no burst makes up for a pause
            try:
                revision = put(value)
            except Exception as error:
                self.errors.append(str(error))
                raise
            self.acknowledged.append(time.monotonic())
            return revision
        return paced_put

    def await_writes(self) -> None:
        """Waits for about two seconds' worth of writes from each writer."""
        goals = [len(writer.revisions) + 2 * WRITES_PER_SECOND // WRITERS for writer in self.writers]
        wait('more writes', lambda: all(len(writer.revisions) >= goal for writer, goal in zip(self.writers, goals)))

    @contextlib.contextmanager
    def measure(self, what: str) -> Iterator[None]:
        """Prints the longest gap between acknowledged writes, from the block's start until all writers succeed."""
        self.await_writes()
        first, first_error = len(self.acknowledged) - 1, len(self.errors)
        yield
        self.await_writes()
        times, errors = sorted(self.acknowledged[first:]), self.errors[first_error:]
        pause = max(later - earlier for earlier, later in itertools.pairwise(times))
        note(f'{what}: longest pause of writes {pause * 1000:.0f} ms, {len(errors)} failed writes, '
             f'{len(times) / (times[-1] - times[0]):.0f} writes/s')
        for text, count in collections.Counter(errors).most_common(4):
            note(f'  {count} times: {" ".join(text.split())[:200]}')

    def stop(self) -> None:
        for writer in self.writers:
            writer.stop()
        note(f'in all: {len(self.acknowledged)} acknowledged writes, {len(self.errors)} failed')


class Stores:
    """etcd, Lockstep at `addresses`, and HAProxy, which listens at `address`. Clients reach etcd at first."""

    def __init__(self, stack: contextlib.ExitStack, programs: str, addresses: str) -> None:
        self.lockstep = addresses.split(',')
        version = run('etcd', '--version').stdout.split()[2]
        note(f'etcd {version}')
        # As kubeadm does. Without progress notifications, a quiet watch resumes at a revision that is compacted.
        prefix = 'experimental-' if version.startswith(('3.4.', '3.5.')) else ''
        flags = [f'--{prefix}watch-progress-notify-interval=5s']
        self.etcd = stack.enter_context(Cluster(programs, 3, REAL_ETCD, flags))
        self.etcd.start().leader()
        self.etcd_lock = threading.Lock()  # for restarts of etcd's members
        self.ctl = [f'{programs}/lockstepctl', f'--endpoints={addresses}']
        self.port, = free_ports(1)
        self.address = f'127.0.0.1:{self.port}'
        self.file = self.etcd.directory / 'haproxy.cfg'
        self.file.write_text(self.configuration())
        self.follow()  # first, since an empty cluster would pass the proxy's health check
        self.proxy = self.start_proxy()
        stack.callback(lambda: self.proxy.stop())

    def configuration(self) -> str:
        text, count = re.subn(r'bind :\d+', f'bind {self.address}', from_page(r'^listen store$.*?(?=^```)'))
        expect(count, 1)
        for name, addresses in (('old', self.etcd.endpoints().split(',')), ('new', self.lockstep)):
            lines = ''.join(rf'server {name}{number} {address}\1\n' for number, address in enumerate(addresses, 1))
            text, count = re.subn(rf'server {name}1 \S+(.*)\n', lines, text)
            expect(count, 1)
        return text

    def start_proxy(self) -> Child:
        proxy = Child('haproxy', '-q', '-db', '-f', str(self.file))
        wait('the port of HAProxy', lambda: accepts(self.port))
        return proxy

    def restart_proxy(self) -> None:
        self.proxy.process.kill()
        self.proxy.process.wait()
        self.proxy = self.start_proxy()

    def standby(self, *arguments: str) -> Any:
        """Repeats the command until it has succeeded, as when a replay lags on a busy machine."""
        def attempt() -> Any:
            result = run(*self.ctl, '--json', 'standby', *arguments, code=None)
            assert result.returncode in (DONE, NOT_DONE, UNKNOWN, FINISHED_EARLIER), result
            if result.returncode in (NOT_DONE, UNKNOWN):
                note(f'{arguments[0]}: {result.stdout.strip()[:300]}')
                return None
            return json.loads(result.stdout)
        return wait(f'standby {arguments[0]}', attempt, backoff=True)

    def follow(self) -> None:
        expect(self.standby('follow', '--from', urls(self.etcd))['mode'], 'following')

    def move_to_lockstep(self) -> None:
        self.standby('switchover')
        expect(self.standby('status')['mode'], 'active')

    def stop_etcd(self) -> None:
        """The leader stops last, or it would wait for seconds to transfer leadership to a member that is stopping."""
        leader = self.etcd.leader()
        for member in (*self.etcd.others(leader), leader):
            member.stop()

    def replay(self) -> None:
        with self.etcd_lock:
            change_ports(self.etcd)
        self.standby('replay', '--to', urls(self.etcd))

    def move_to_etcd(self) -> None:
        self.standby('switchover', '--to', 'etcd')
        with self.etcd_lock:
            leader = self.etcd.leader()
            for member in (*self.etcd.others(leader), leader):
                change_port(member).wait_listening().cluster.leader()
        expect(self.standby('status')['mode'], 'fenced')


class Throttle(Repeater):
    """Slows the load while a replay lags, within a `with` block. On a busy machine, it might never catch up."""

    interval = 1.0

    def __init__(self, stores: Stores, load: Load) -> None:
        self.stores, self.load = stores, load
        self.slowed_steps = 0

    def step(self) -> None:
        status = self.stores.standby('status')
        lag = status['revision'] - status['other_revision'] if status['mode'] == 'replaying' else 0
        self.load.is_slowed = lag > WRITES_PER_SECOND
        self.slowed_steps += self.load.is_slowed

    def __exit__(self, *error: object) -> None:
        super().__exit__(*error)
        self.load.is_slowed = False
        if self.slowed_steps:
            note(f'the replay lagged, so writes were slowed for about {self.slowed_steps} s, which alone makes '
                 f'pauses of up to {1000 * SLOWDOWN * WRITERS // WRITES_PER_SECOND} ms')
