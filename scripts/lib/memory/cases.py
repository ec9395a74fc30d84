"""The cases, and the procedure that runs one."""

import asyncio
import shutil
import time
from functools import partial
from pathlib import Path
from typing import Awaitable, Callable, NamedTuple

from harness import Cluster
from harness.auth import FAST_BCRYPT

from . import calls, loads, metadata, replication, reports
from .data import DELETED, EVENTS, LEASED, LISTED, LONG, MANY, REFILLED, TINY, ZEROS, Keys
from .trial import SMALL_KEY, Trial, start_members

RECOVERY_TIMEOUT_S = 20
CASE_TIMEOUT_FACTOR = 5  # times the timeout of one call


class Case(NamedTuple):
    description: str
    load: Callable[[Trial], Awaitable[None]]
    again: Callable[[Trial], Awaitable[bool]]
    data: tuple[Keys, ...] = ()
    members: int = 1
    flags: tuple[str, ...] = ()


CLIENT_CASES = {
    'paused-watchers': Case('300 paused watchers of one prefix, while 4 MB are written',
                            loads.paused_watchers, loads.watch_again),
    'kept-values': Case('a small transaction that puts 400 values of 1 MB with ignore_value',
                        loads.kept_values, loads.kept_values_again, (ZEROS,)),
    'unread-writes': Case('40 unread responses of writing transactions, of 10 MB each',
                          loads.unread_writes, loads.transaction_again, (LISTED,)),
    'writing-range': Case('a range of 240 MB in a writing transaction',
                          loads.range_in_write, loads.transaction_again, (LISTED,)),
    'nested-range': Case('a range of 240 MB in a nested transaction',
                         loads.range_in_nested, loads.transaction_again, (LISTED,)),
    'delete-previous': Case('a delete that returns 240 MB of previous values',
                            loads.delete_previous, loads.delete_again, (DELETED,)),
    'watched-delete': Case('a delete of 300,000 keys with four watchers: paused or not, with prev_kv or not',
                           loads.watched_delete, loads.watch_again, (MANY,)),
    'large-events': Case('40 paused watchers, each with another revision of 7 MB',
                         loads.large_events, loads.watch_again, (EVENTS,)),
    'whole-reads': Case('descending lists of 25 to 149 MB beside transactions of 1 MB',
                        loads.whole_reads, loads.list_again, (LISTED,)),
    'refill': Case('four rounds of writing and deleting 300,000 keys', loads.refill, loads.put_again),
    'freed-memory': Case('descending lists of small and of large values in quick succession',
                         loads.freed_memory, loads.list_again, (LISTED, MANY)),
    'sessions': Case('75 sessions, each with 4 MB of unacknowledged responses', loads.sessions, loads.put_in_session),
    'unread-sockets': Case('100 clients that each send 50 gets of 100 kB, and stop reading their sockets',
                           loads.unread_sockets, loads.list_again, (LISTED,)),
    'partial-requests': Case('2,300 connections with 550 MB of requests that lack their last byte',
                             loads.partial_requests, loads.put_again),
    'idle-connections': Case('10,000 connections that are idle after one get', loads.idle_connections, loads.get_again),
}


async def together(trial: Trial) -> None:
    # A member may refuse new connections, so the other loads connect before those that open thousands.
    async def run(case: Case) -> None:
        await asyncio.sleep(8 if case.load in (loads.partial_requests, loads.idle_connections) else 0)
        await case.load(trial)

    await replication.outrun_follower(trial)
    pooled = 100 + trial.scaled(100)
    await trial.send(pooled * [loads.SMALL_GET], concurrency=pooled)
    trial.pause_seconds = 20  # so that the loads overlap
    trial.timeout *= 2
    await asyncio.gather(replication.install_snapshot(trial), *map(run, CLIENT_CASES.values()))


async def crowded_index(trial: Trial) -> None:
    async def fill_and_delete() -> None:
        await asyncio.sleep(5)
        trial.expect(not await trial.fill(TINY), 'the index did not fill')
        await replication.fill_again(trial)

    await trial.send(200 * [loads.SMALL_GET], concurrency=200)  # these connections are reused
    await loads.many_watches(trial, 50, trial.scaled(33_000))
    await loads.sessions(trial)
    trial.pause_seconds = 20
    await asyncio.gather(fill_and_delete(), loads.unread_sockets(trial), loads.paused_watchers(trial),
                         loads.idle_connections(trial))


async def crowded_follower(trial: Trial) -> None:
    trial.target = trial.follower
    await crowded_index(trial)


async def all_again(trial: Trial) -> bool:
    return all([await again(trial) for again in dict.fromkeys(case.again for case in CLIENT_CASES.values())])


CASES = {
    **CLIENT_CASES,
    'together': Case('all of the above concurrently, while a follower receives a snapshot', together, all_again,
                     (LISTED, DELETED, EVENTS, ZEROS, MANY), members=3, flags=replication.SHORT_LOG),
    'queued-requests': Case('2,800 connections that each send a few reads of 15 kB, and read no response',
                            loads.queued_requests, loads.put_again, flags=('--key-bytes-max=16384',)),
    'nested-gets': Case('16 concurrent transactions of 42 x 42 x 42 nested gets', calls.nested_gets, loads.get_again),
    'long-transactions': Case('300 concurrent transactions of 2,000 gets', calls.long_transactions, loads.get_again,
                              (MANY,)),
    'lock-burst': Case('30,000 Lock calls on 100 connections, ten for each name', calls.lock_burst, calls.lock_again,
                       (MANY,)),
    'open-calls': Case('60,000 calls with a token of 4 kB and no request; then 100,000 with a short token',
                       calls.open_calls, loads.get_again, (MANY,)),
    'usage-scans': Case('480 unread GetUsage calls, each for 1,000 keys of 1 kB',
                        reports.usage_scans, reports.usage_again),
    'unread-reports': Case('10,000 unread GetDiagnostics calls; as many reflection streams; 60,000 Status calls',
                           reports.unread_reports, reports.diagnostics_again, (MANY,)),
    'unread-pages': Case('400 connections that each request /metrics 20 times over HTTP/2, and read nothing',
                         reports.unread_pages, loads.get_again, (MANY,)),
    'escaped-names': Case('30 MB of role names, listed as JSON, in which each character takes six bytes',
                          reports.escaped_names, reports.roles_again),
    'observers': Case('400 Observe streams that read a value of 1 MB; then 3,000 that leave one of 200 kB unread',
                      reports.observers, loads.get_again),
    'long-watches': Case('25,000 watches of ranges with keys of 4 kB', loads.long_watches, loads.watch_again),
    'lease-list': Case('300,000 leases, listed by 20 paused clients, 8 as JSON, 8 standbys and 2 backups',
                       metadata.lease_list, metadata.lease_again),
    'unread-keep-alives': Case('2,000 streams that each send 5,000 keep-alives, and read no response',
                               metadata.unread_keep_alives, metadata.lease_again),
    'lease-keys': Case('30 paused clients that ask for the 200,000 keys of one lease',
                       metadata.lease_keys, metadata.lease_again),
    'lease-long-keys': Case('one request for the 23,000 keys of one lease, of 3 kB each',
                            metadata.lease_long_keys, metadata.lease_again),
    'shared-role': Case('1,000 users of a role with 1,000 prefixes, each with a get and a watch; then new roles',
                        metadata.shared_role, loads.put_again, flags=(FAST_BCRYPT,)),
    'large-role': Case('200 concurrent small grants to a role of 12 MB', metadata.large_role, loads.put_again),
    'kept-values-restart': Case('kept-values, after which all members are killed and restarted',
                                replication.kept_values_replayed, loads.kept_values_again, (ZEROS,), members=3),
    'refill-restart': Case('refill, while a follower restarts',
                           replication.refill_with_restart, loads.put_again, members=3),
    'keys': Case('keys of 8 bytes with values of 16, until they are refused; then a delete of all',
                 replication.fill_index, replication.fill_again),
    'burst': Case('keys, from 200 clients whose transactions have 2,000 puts each',
                  replication.fill_in_burst, replication.fill_again),
    'sparse-keys': Case('five rounds of ever longer keys until they are refused, of which 1 in 16 stays',
                        replication.thin_out, loads.put_again),
    'slow-reader': Case('burst, while clients of two members slowly read descending lists of 110 MB',
                        replication.fill_beside_slow_readers, replication.fill_again, (LISTED,), members=3),
    'crowded-index': Case('keys and their delete, beside all the watches, sessions and connections that fit',
                          crowded_index, replication.fill_again, (LISTED,), members=3),
    'crowded-follower': Case('crowded-index, with the clients at a follower, which cannot refuse the keys',
                             crowded_follower, replication.fill_again, (LISTED,), members=3),
    'snapshot': Case('a snapshot for a follower whose index is full', replication.snapshot_on_full_index,
                     replication.fill_again, members=3, flags=replication.SHORT_LOG),
    'snapshot-leased': Case('snapshot, with keys that have a lease',
                            partial(replication.snapshot_on_full_index, keys=LEASED),
                            replication.fill_again, members=3, flags=replication.SHORT_LOG),
    'snapshot-long-keys': Case('snapshot, with keys of 1 kB', partial(replication.snapshot_on_full_index, keys=LONG),
                               replication.fill_again, members=3, flags=replication.SHORT_LOG),
    'snapshot-history': Case('snapshot, with a million versions of 2,000 keys', replication.snapshot_on_long_history,
                             replication.fill_again, members=3, flags=replication.SHORT_LOG),
    'catch-up': Case('a snapshot of four times the limit beside 5 MB/s of writes, which must need one transfer',
                     replication.catch_up, loads.put_again, members=3, flags=replication.SHORT_LOG),
    'reboot': Case('a follower that misses 40 MB of writes, which must need no snapshot',
                   replication.reboot, loads.put_again, members=3),
}


async def fill(trial: Trial, data: tuple[Keys, ...]) -> None:
    for keys in data:
        assert await trial.fill(keys), f'the initial data was refused: {trial.outcomes}'
    trial.disconnect()


async def is_served_again(trial: Trial, case: Case) -> bool:
    deadline = time.monotonic() + RECOVERY_TIMEOUT_S
    heavy_outcomes = trial.outcomes.copy()
    retries = 0
    while not await case.again(trial):
        retries += 1
        if time.monotonic() > deadline:
            return False  # the outcomes show why
        await asyncio.sleep(1)
    if retries:
        trial.notes.append(f'served again at attempt {retries + 1}')
    trial.outcomes = heavy_outcomes
    return True


async def measure(trial: Trial, case: Case) -> None:
    with trial.peaks:
        try:
            async with asyncio.timeout(CASE_TIMEOUT_FACTOR * trial.timeout):
                for member in trial.cluster:
                    await trial.start_gets(member)
                await case.load(trial)
                trial.disconnect()
                trial.is_served_again = await is_served_again(trial, case)
        except (AssertionError, OSError) as error:
            trial.errors.append(repr(error))
        finally:
            trial.disconnect()
            await trial.kill(*trial.cluster)


class Runner:
    """Runs each case on a new cluster. Keeps filled data directories of single members in `scratch`, for reuse."""

    def __init__(self, programs: Path, limit: int, scratch: Path, logs: Path | None) -> None:
        self.programs, self.limit, self.scratch, self.logs = programs, limit, scratch, logs
        self._ports: dict[tuple[Keys, ...], tuple[int, int]] = {}  # a data directory records its member's addresses

    def run(self, name: str) -> Trial:
        case = CASES[name]
        flags = [f'--memory-bytes-max={self.limit}', f'--transaction-operations-max={REFILLED.puts_max}', *case.flags]
        with Cluster(self.programs, case.members, flags=flags) as cluster:
            if case.data:
                self._prepare(cluster, case.data)
            trial = Trial(start_members(cluster), self.limit)
            trial.leader.put(SMALL_KEY)
            asyncio.run(measure(trial, case))
            if self.logs:
                self.logs.mkdir(parents=True, exist_ok=True)
                for member in cluster:
                    shutil.copy(member.log_file, self.logs / f'{name}-{member}.log')
            return trial

    def _prepare(self, cluster: Cluster, data: tuple[Keys, ...]) -> None:
        """Leaves the members stopped, with the data."""
        first = cluster[1]
        copy = self.scratch / b''.join(keys.letter for keys in data).decode()
        is_shared = not cluster.others(first) and sum(case.data == data for case in CLIENT_CASES.values()) > 1
        if is_shared and data in self._ports:
            first.client_port, first.peer_port = self._ports[data]
            shutil.copytree(copy, first.data_dir)
            return
        asyncio.run(fill(Trial(start_members(cluster), self.limit), data))
        cluster.wait_converged()
        for member in cluster:
            member.stop()
        if is_shared:
            shutil.copytree(first.data_dir, copy)
            self._ports[data] = first.client_port, first.peer_port
