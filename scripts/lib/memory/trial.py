"""One run of a case: its cluster, its clients, and what is measured from outside the members."""

import asyncio
import contextlib
import re
import time
from collections import Counter
from pathlib import Path
from typing import Any, Callable, Iterable

import grpc  # type: ignore[import]
from harness import MIB, Cluster, Member
from harness.process import Repeater
from harness.rpc import Client

from .client import OK, TIMEOUT, Call, Connection
from .data import Keys, Request

REFERENCE_LIMIT = 256 * MIB
SMALL_KEY = b'small'
GET_TIMEOUT_S = 5


def start_members(cluster: Cluster) -> Cluster:
    """Gives each member a metrics port, because heavy clients may exhaust the client port's connections."""
    for member in cluster:
        member.start(f'--listen-metrics=127.0.0.1:{member.spare_port}', wait=False)
    for member in cluster:
        member.wait_listening()
    return cluster


def metric(member: Member, name: str) -> int:
    return int(member.metrics(port=member.spare_port).get(name, 0))


class Peaks(Repeater):
    """Samples the anonymous resident memory of all members, across restarts."""

    interval = 0.01

    def __init__(self, cluster: Cluster) -> None:
        self.bytes = {member: 0 for member in cluster}
        self._mapped = dict(self.bytes)

    def step(self) -> None:
        for member in self.bytes:
            with contextlib.suppress(OSError, KeyError):  # the member is down
                text = Path(f'/proc/{member.process.pid}/status').read_text()
                sizes = {name: int(kib) << 10 for name, kib in re.findall(r'\n(VmHWM|Rss\w+):\s*(\d+)', text)}
                self._mapped[member] = max(self._mapped[member], sizes['RssFile'] + sizes['RssShmem'])
                # The kernel's high-water mark reveals a peak between two samples, but includes mapped files.
                self.bytes[member] = max(self.bytes[member], sizes['RssAnon'], sizes['VmHWM'] - self._mapped[member])


class SmallGets(Repeater):
    """Sends linearizable gets to one member, on a connection and a thread of their own."""

    interval = 0.05

    def __init__(self, member: Member, token: str) -> None:
        self._member = member
        self._metadata = [('token', token)] if token else []
        self._get = Client(member, wait=not token).method('Range')  # its probe has no token
        self.durations: list[float] = []
        self.failures: Counter[str] = Counter()

    def step(self) -> None:
        start = time.monotonic()
        try:
            if not self._get({'key': SMALL_KEY}, timeout=GET_TIMEOUT_S, metadata=self._metadata).kvs:
                self.failures['the key is missing'] += 1
        except grpc.RpcError as error:
            self.failures[f'{self._member}: {error.code().name}: {error.details()}'] += 1
        self.durations.append(time.monotonic() - start)


class Trial:
    """Measures a running cluster. Heavy clients connect to `target`, by default the first leader."""

    def __init__(self, cluster: Cluster, limit: int) -> None:
        self.cluster, self.limit = cluster, limit
        self.leader: Member = cluster.leader()
        self.target = self.leader
        self.timeout = max(90, self.scaled(90))  # seconds, for one call or one wait
        self.pause_seconds = 4
        self.peaks = Peaks(cluster)
        self.gets: list[SmallGets] = []
        self.outcomes: Counter[tuple[str, str]] = Counter()  # by status and error text, without its sizes
        self.is_served_again = False
        self.notes: list[str] = []
        self.errors: list[str] = []
        self._connections: list[Connection] = []
        self._pool: list[Connection] = []  # idle connections of send()
        self._probes = {member: contextlib.ExitStack() for member in cluster}

    @property
    def follower(self) -> Member:
        return self.cluster.others(self.leader)[-1]

    def scaled(self, amount: int) -> int:
        """Converts an amount for a limit of 256 MiB to this trial's limit."""
        return max(1, amount * self.limit // REFERENCE_LIMIT)

    def expect(self, condition: bool, error: str) -> None:
        if not condition:
            self.errors.append(error)

    async def start_gets(self, member: Member, token: str = '') -> None:
        self.gets.append(self._probes[member].enter_context(await asyncio.to_thread(SmallGets, member, token)))

    def stop_gets(self, *members: Member) -> None:
        for member in members:
            self._probes[member].close()

    async def kill(self, *members: Member) -> None:
        await asyncio.to_thread(self.stop_gets, *members)
        self.peaks.step()
        for member in members:
            self.expect(member.is_running(), f'{member} exited')
            member.kill()

    async def connect(self, member: Member | None = None) -> Connection:
        loop = asyncio.get_running_loop()
        _, connection = await loop.create_connection(Connection, '127.0.0.1', (member or self.target).client_port)
        self._connections.append(connection)
        return connection

    def disconnect(self) -> None:
        while self._connections:
            self._connections.pop().close()

    async def start(self, request: Request) -> Call:
        """Starts a paused call on a new connection."""
        return (await self.connect()).start(*request)

    async def finish(self, *calls: Call) -> bool:
        """Reads the responses and counts the outcomes. Returns whether all calls succeeded."""
        await asyncio.gather(*(call.finish(self.timeout) for call in calls))
        self.outcomes.update((call.status, re.sub(r'\d{4,}', 'N', call.details)) for call in calls)
        return all(call.status == OK for call in calls)

    async def call(self, request: Request) -> bool:
        return await self.send([request], concurrency=1)

    async def send(self, requests: Iterable[Request], concurrency: int = 8) -> bool:
        """Sends requests on several connections, each until its first failure. Returns whether all succeeded."""
        remaining = iter(requests)

        async def work() -> bool:
            self._pool = [each for each in self._pool if not each.transport.is_closing()]
            connection = self._pool.pop() if self._pool else await self.connect()
            is_served = True
            while is_served and (request := next(remaining, None)):
                is_served = await self.finish(connection.start(*request))
            self._pool.append(connection)
            return is_served
        return all(await asyncio.gather(*(work() for _ in range(concurrency))))

    async def fill(self, keys: Keys) -> bool:
        return await self.send(keys.batches(self.scaled(keys.count)))

    async def pause(self) -> None:
        """Waits for `pause_seconds`, and then for as long as the peaks rise."""
        await asyncio.sleep(self.pause_seconds - 2)
        before = 0
        while (now := sum(self.peaks.bytes.values())) > before + self.limit // 100:
            before = now
            await asyncio.sleep(2)

    async def wait(self, condition: Callable[[], Any]) -> bool:
        """Polls a condition, which may block. Returns false after the timeout."""
        deadline = time.monotonic() + self.timeout
        while not await asyncio.to_thread(condition):
            if time.monotonic() > deadline:
                return False
            await asyncio.sleep(0.25)
        return True

    def failures(self) -> list[str]:
        checks = {'over the limit': max(self.peaks.bytes.values()) > self.limit,
                  'gets starved': any(gets.failures for gets in self.gets),
                  'neither served nor refused': any(status == TIMEOUT for status, _ in self.outcomes),
                  'not served again': not self.is_served_again}
        return [name for name, has_failed in checks.items() if has_failed] + self.errors

    def summary(self) -> str:
        members = [self.leader, *self.cluster.others(self.leader)]
        durations = [duration for gets in self.gets for duration in gets.durations]
        failed = sum(gets.failures.total() for gets in self.gets)
        statuses = Counter(status for status, _ in self.outcomes.elements())
        return ' | '.join([
            'peak ' + ' '.join(f'{self.peaks.bytes[member] / self.limit:.2f}' for member in members),
            f'gets {len(durations)}, {failed} failed, slowest {max(durations, default=0):.2f} s',
            'heavy ' + ', '.join(f'{count} {status}' for status, count in statuses.most_common()),
            'again ' + ('yes' if self.is_served_again else 'no'), *self.notes])

    def error_texts(self) -> list[str]:
        return ([f'{count} {status}: {details}' for (status, details), count in self.outcomes.items() if details] +
                [f'{count} gets: {text}' for gets in self.gets for text, count in gets.failures.items()])
