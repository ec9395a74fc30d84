"""Loads that fill the index or restart members."""

import asyncio
import contextlib
import time
from typing import AsyncIterator

from harness import Member
from harness.rpc import ETCD

from . import loads
from .data import BURST, HUGE, KB, LISTED, MB, NOISE, STEADY, TINY, Keys, etcd
from .trial import Trial, metric, start_members

WRITTEN_BYTES_PER_SECOND = 5 * MB
SHORT_LOG = ('--entries-retained=10',)  # a member that was down then needs a snapshot


def applied_index(member: Member) -> int:
    return metric(member, 'lockstep_applied_index')


async def stop_follower(trial: Trial) -> None:
    await trial.kill(trial.follower)
    await asyncio.sleep(3)  # until the leader regards it as down


async def start_follower(trial: Trial) -> int:
    """Waits until the follower has caught up. Returns the number of snapshot transfers that were started."""
    def has_caught_up() -> bool:
        try:
            target = applied_index(trial.leader)
            time.sleep(0.25)
            return applied_index(trial.follower) >= target
        except AssertionError:  # a starting or busy member may refuse to serve metrics
            return False

    start = time.monotonic()
    await asyncio.to_thread(trial.follower.restart)
    is_done = await trial.wait(has_caught_up)
    replaced = sum(member.log().count('event=snapshot-replaced') for member in trial.cluster)
    installed = trial.follower.log().count('event=snapshot-installed')
    is_receiving = not installed and metric(trial.follower, 'lockstep_snapshot_stored_bytes_total') > 0
    transfers = replaced + installed + is_receiving
    trial.notes.append(f'transfers {transfers} ({installed} installed) in {time.monotonic() - start:.0f} s')
    trial.expect(is_done, 'the follower did not catch up')
    if is_done:
        await trial.start_gets(trial.follower)
    return transfers


async def outrun_follower(trial: Trial) -> None:
    """Stops the follower, and logs deletes of absent keys, which even a full store accepts."""
    await stop_follower(trial)
    request = etcd('Txn', success=[{'request_delete_range': {'key': b'~' + NOISE[at:at + 4000]}}
                                   for at in range(0, 400_000, 4000)])
    await trial.send(trial.scaled(100) * [request], concurrency=1)


async def install_snapshot(trial: Trial) -> None:
    trial.expect(await start_follower(trial) > 0, 'no snapshot was measured')


async def kept_values_replayed(trial: Trial) -> None:
    await loads.kept_values(trial)
    await trial.kill(*trial.cluster)
    await asyncio.to_thread(start_members, trial.cluster)
    for member in trial.cluster:
        await trial.start_gets(member)
    await trial.pause()
    peak = max(member.memory('VmHWM') - member.memory('RssFile') for member in trial.cluster)
    trial.notes.append(f'peak after the restart {peak / trial.limit:.2f}')


async def refill_with_restart(trial: Trial) -> None:
    await loads.refill(trial, rounds=1)
    await trial.kill(trial.follower)
    await asyncio.gather(loads.refill(trial, rounds=3), start_follower(trial))


async def fill_index(trial: Trial, keys: Keys = TINY) -> None:
    if keys.lease:
        assert await trial.call(etcd('LeaseGrant', ID=keys.lease, TTL=3600)), 'the lease was refused'
    trial.expect(not await trial.fill(keys), 'the index did not fill')
    await note_keys(trial)


async def note_keys(trial: Trial) -> None:
    call = await trial.start(etcd('Range', count_only=True, **TINY.span(0, trial.scaled(TINY.count))))
    assert await trial.finish(call), f'counting the keys failed: {call.status} {call.details}'
    trial.notes.append(f'{ETCD.RangeResponse.FromString(call.tail).count} keys')


async def fill_in_burst(trial: Trial) -> None:
    await trial.send(list(BURST.batches(trial.scaled(BURST.count))), concurrency=trial.scaled(200))
    await note_keys(trial)


async def thin_out(trial: Trial) -> None:
    """The remaining keys of each round pin memory that the longer keys of the next cannot use."""
    for letter, padding in zip(b'nopqr', (100, 200, 300, 400, 500)):
        keys = Keys(bytes([letter]), TINY.count, 16, padding=padding)
        await trial.fill(keys)
        await trial.send(etcd('Txn', success=[{'request_delete_range': keys.span(at + 1, 15)}
                                              for at in range(first, first + 1600, 16)])
                         for first in range(0, trial.limit // (300 + 3 * padding), 1600))
        await asyncio.sleep(3)
    await trial.call(etcd('DeleteRange', key=b'n', range_end=b's'))


@contextlib.asynccontextmanager
async def slow_reader(trial: Trial, member: Member) -> AsyncIterator[None]:
    """A list takes the memory that the index does not use yet, and its client reads 100 kB a second."""
    count = min(trial.scaled(1100), 2600)  # a member with 1 GiB refuses to sort more than 256 MiB
    request = etcd('Range', sort_order='DESCEND', serializable=True, **LISTED.span(0, count))
    call = (await trial.connect(member)).start(*request)

    async def read() -> None:
        while not call.status:
            call.connection.grant(call.stream, 25 * KB)
            await asyncio.sleep(0.25)
    reader = asyncio.create_task(read())
    await trial.wait(lambda: call.received_bytes or call.status)
    trial.expect(not call.status, f'the list was refused: {call.details}')
    yield
    await trial.finish(call)
    await reader


async def fill_beside_slow_readers(trial: Trial) -> None:
    async with slow_reader(trial, trial.leader), slow_reader(trial, trial.follower):
        await fill_in_burst(trial)
        await trial.call(etcd('DeleteRange', **TINY.span(0, trial.scaled(TINY.count))))


async def fill_again(trial: Trial) -> bool:
    """A full store must be able to delete all keys, and then to accept new ones."""
    delete = etcd('DeleteRange', **TINY.span(0, trial.scaled(TINY.count)))
    return await trial.call(delete) and await trial.send(TINY.batches(1000))


async def snapshot_on_full_index(trial: Trial, keys: Keys = TINY) -> None:
    await fill_index(trial, keys)
    await replace_index(trial)


async def snapshot_on_long_history(trial: Trial) -> None:
    """Overwrites few keys until the history is about to be compacted."""
    batches = 10 * list(BURST.batches(BURST.puts_max))
    while metric(trial.leader, 'lockstep_index_bytes') < 0.42 * trial.limit:
        assert await trial.send(batches), 'the versions were refused'
    await replace_index(trial)


async def replace_index(trial: Trial) -> None:
    target = applied_index(trial.leader)
    assert await trial.wait(lambda: applied_index(trial.follower) >= target), 'the follower lacks keys'
    await outrun_follower(trial)
    await install_snapshot(trial)


async def catch_up(trial: Trial) -> None:
    await stop_follower(trial)
    assert await trial.fill(HUGE), 'the data was refused'
    follower = asyncio.create_task(start_follower(trial))
    connection = await trial.connect()
    start = time.monotonic()
    writes: list[asyncio.Task[bool]] = []
    while not follower.done():  # keeps the rate even if responses are slow
        writes.append(asyncio.create_task(trial.finish(connection.start(*STEADY.put(len(writes) % STEADY.count)))))
        await asyncio.sleep(start + len(writes) * STEADY.value_bytes / WRITTEN_BYTES_PER_SECOND - time.monotonic())
    written = sum(await asyncio.gather(*writes)) * STEADY.value_bytes
    trial.notes.append(f'writes {written / MB / (time.monotonic() - start):.1f} MB/s')
    trial.expect(await follower == 1, 'not exactly one transfer')


async def reboot(trial: Trial) -> None:
    await stop_follower(trial)
    assert await trial.send(STEADY.batches(40 * MB // STEADY.value_bytes), concurrency=1), 'the writes were refused'
    trial.expect(await start_follower(trial) == 0, 'a snapshot was needed')
