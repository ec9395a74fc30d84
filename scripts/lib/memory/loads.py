"""What heavy clients do. Amounts are for a limit of 256 MiB, and Trial.scaled() converts them.

A function whose name ends in _again sends a moderate request of the same kind, and returns whether it was served.
"""

import asyncio
import itertools
import resource
from pathlib import Path
from typing import Any, Callable

from harness.rpc import ETCD, V1, put_op

from .client import OK, Call
from .data import (BULK, DELETED, EVENTS, KB, LISTED, MANY, NOISE, QUEUED, REFILLED, SESSION, WATCHED, ZEROS, Keys,
                   Request, etcd, native)
from .trial import SMALL_KEY, Trial

SMALL_GET = etcd('Range', key=SMALL_KEY)
RESERVED_FILES = 2000  # for other loads, and for the member's own files


async def send_largest(trial: Trial, name: str, request: Callable[[int], Request], count: int) -> None:
    """Shrinks a refused request until it is served, since the largest accepted one needs the most memory."""
    size = count
    while size and not await trial.call(request(size)):
        size = size * 3 // 4
    trial.notes.append(f'{name} served for {size} of {count} values')


# Watches.

async def watch(trial: Trial, payload_bytes: int, **fields: Any) -> Call:
    """Creates a paused watch, which succeeds with the response that completes `payload_bytes`."""
    call = (await trial.connect()).start(*etcd('Watch', create_request=fields), half_closes=False)

    def on_message(tail: bytes, is_whole: bool) -> None:
        if is_whole and (response := ETCD.WatchResponse.FromString(tail)).canceled:
            call.end('WATCH_COMPACTED' if response.compact_revision else 'WATCH_CANCELED', response.cancel_reason)
        elif call.received_bytes >= payload_bytes:
            call.end(OK)
    call.on_message = on_message
    return call


async def wait_created(trial: Trial, watches: list[Call]) -> None:
    is_created = await trial.wait(lambda: all(call.received_bytes or call.status for call in watches))
    trial.expect(is_created, 'a watch was neither created nor refused')


def abandon(*calls: Call) -> None:
    for call in calls:
        call.end('ABANDONED')
        call.connection.close()


async def paused_watchers(trial: Trial) -> None:
    watches = [await watch(trial, WATCHED.count * WATCHED.value_bytes, **WATCHED.span(0, WATCHED.count))
               for _ in range(trial.scaled(300))]
    await wait_created(trial, watches)
    is_written = await trial.send(map(WATCHED.put, range(WATCHED.count)))
    await trial.pause()
    if not is_written:
        abandon(*watches)
    await trial.finish(*watches)


async def large_events(trial: Trial) -> None:
    """Each watcher has other keys, so the member cannot share their events."""
    size = 70
    spans = [EVENTS.span(size * group, size) for group in range(trial.scaled(EVENTS.count) // size)]
    watches = [await watch(trial, size * EVENTS.value_bytes, prev_kv=True, **span) for span in spans]
    await wait_created(trial, watches)
    for span, call in zip(spans, watches):
        if not await trial.call(etcd('DeleteRange', **span)):
            abandon(call)
    await trial.pause()
    await trial.finish(*watches)


async def watched_delete(trial: Trial) -> None:
    count = trial.scaled(MANY.count)
    span = MANY.span(0, count)
    watches = [await watch(trial, count * (MANY.value_bytes if prev_kv else len(MANY.key(0))), prev_kv=prev_kv, **span)
               for prev_kv in (True, False, True, False)]
    await wait_created(trial, watches)
    for call in watches[:2]:
        call.resume()
    if not await trial.call(etcd('DeleteRange', **span)):
        abandon(*watches)
    await trial.pause()
    await trial.finish(*watches)


async def many_watches(trial: Trial, key_bytes: int, count: int) -> list[Call]:
    """Creates watches on 50 streams, one after another. A refusal ends only its own stream."""
    calls = []
    for _ in range(50):
        path, body = etcd('Watch', create_request={'key': b'x' * key_bytes, 'range_end': b'y' * key_bytes})
        calls.append((await trial.connect()).start(path, body * (count // 50), half_closes=False).resume())
        await wait_created(trial, calls)
    return calls


async def long_watches(trial: Trial) -> None:
    calls = await many_watches(trial, 4000, trial.scaled(25_000))
    await trial.pause()
    abandon(*calls)
    await trial.finish(*calls)


async def watch_again(trial: Trial) -> bool:
    if not await put_again(trial):
        return False
    span = BULK.span(0, BULK.count)
    call = await watch(trial, BULK.count * BULK.value_bytes, prev_kv=True, **span)
    await wait_created(trial, [call])
    return await trial.call(etcd('DeleteRange', **span)) and await trial.finish(call)


# Writes with large effects or responses.

def keep_values(count: int) -> Request:
    puts = [put_op(ZEROS.key(number), ignore_value=True) for number in range(count)]
    return etcd('Txn', success=[{'request_txn': {'success': puts[at:at + 100]}} for at in range(0, count, 100)])


async def kept_values(trial: Trial) -> None:
    await send_largest(trial, 'ignore_value', keep_values, trial.scaled(ZEROS.count))


async def kept_values_again(trial: Trial) -> bool:
    return await trial.call(keep_values(2))


def writing_range(first: int, count: int) -> Request:
    return etcd('Txn', success=[put_op(b'written'), {'request_range': LISTED.span(first, count)}])


def nested_range(count: int) -> Request:
    return etcd('Txn', success=[{'request_txn': {'success': [{'request_range': LISTED.span(0, count)}]}}])


async def unread_writes(trial: Trial) -> None:
    calls = [await trial.start(writing_range(100 * client % trial.scaled(LISTED.count), 100))
             for client in range(trial.scaled(40))]
    await trial.pause()
    await trial.finish(*calls)


async def range_in_write(trial: Trial) -> None:
    await send_largest(trial, 'writing range', lambda count: writing_range(0, count), trial.scaled(LISTED.count))


async def range_in_nested(trial: Trial) -> None:
    await send_largest(trial, 'nested range', nested_range, trial.scaled(LISTED.count))


async def transaction_again(trial: Trial) -> bool:
    return await trial.call(writing_range(0, trial.scaled(100))) and await trial.call(nested_range(trial.scaled(100)))


async def delete_previous(trial: Trial) -> None:
    await send_largest(trial, 'delete', lambda count: etcd('DeleteRange', prev_kv=True, **DELETED.span(0, count)),
                       trial.scaled(DELETED.count))


async def delete_again(trial: Trial) -> bool:
    return await put_again(trial) and await trial.call(etcd('DeleteRange', prev_kv=True, **BULK.span(0, BULK.count)))


async def put_in_session(trial: Trial) -> bool:
    """Opens a session, and leaves four previous values of 1 MB unacknowledged in it."""
    opening = await trial.start(native('OpenSession', time_to_live_ms=600_000, forward=True))
    if not await trial.finish(opening):
        return False
    session = {'id': V1.OpenSessionResponse.FromString(opening.tail).session_id, 'forward': True}
    return await trial.send((native('Put', session={**session, 'sequence': number + 1}, key=SESSION.key(number),
                                    value=SESSION.value(number)) for number in range(4)), concurrency=1)


async def sessions(trial: Trial) -> None:
    await asyncio.gather(*(put_in_session(trial) for _ in range(trial.scaled(75))))


# Bulk reads and writes.

def descending(keys: Keys, count: int) -> Request:
    return etcd('Range', sort_order='DESCEND', **keys.span(0, count))


async def whole_reads(trial: Trial) -> None:
    async def read() -> None:
        await asyncio.sleep(0.5)  # lets the writes build a backlog
        await trial.send(descending(LISTED, trial.scaled(count)) for count in 2 * (250, 250, 600, 1000, 1490))
        await send_largest(trial, 'list', lambda count: descending(LISTED, count), trial.scaled(1490))
    reader = asyncio.create_task(read())
    writes = itertools.repeat(next(BULK.batches(BULK.count)), trial.scaled(600))
    await asyncio.gather(reader, trial.send(itertools.takewhile(lambda _: not reader.done(), writes), concurrency=32))


async def list_again(trial: Trial) -> bool:
    return await trial.call(descending(LISTED, trial.scaled(100)))


async def freed_memory(trial: Trial) -> None:
    """Alternates between small and large allocations, which cannot reuse each other's freed memory."""
    for keys, count in 3 * [(MANY, 60_000), (LISTED, 450), (MANY, 120_000), (LISTED, 900)]:
        await trial.call(descending(keys, trial.scaled(count)))


async def refill(trial: Trial, rounds: int = 4) -> None:
    for _ in range(rounds):
        await trial.fill(REFILLED)
        await trial.call(etcd('DeleteRange', **REFILLED.span(0, trial.scaled(REFILLED.count))))


async def put_again(trial: Trial) -> bool:
    return await trial.call(next(BULK.batches(BULK.count)))


# Connections.

def connections_allowed(trial: Trial, count: int, share: float) -> int:
    """Scales `count`, up to a share of the open files that this process and the members may have."""
    files = min(resource.getrlimit(resource.RLIMIT_NOFILE)[0], 25_000)  # ephemeral ports are limited too
    return max(1, min(trial.scaled(count), int(share * (files - RESERVED_FILES))))


async def idle_connections(trial: Trial) -> None:
    count = connections_allowed(trial, 10_000, 0.6)
    calls: list[Call] = []
    while len(calls) < count:
        batch = await asyncio.gather(*(trial.start(SMALL_GET) for _ in range(min(100, count - len(calls)))))
        await asyncio.gather(*(call.finish(trial.timeout) for call in batch))
        calls += batch
    await trial.pause()
    await trial.finish(*calls)
    trial.notes.append(f'{sum(not call.connection.transport.is_closing() for call in calls)} of {count} stayed open')
    abandon(*calls)


async def get_again(trial: Trial) -> bool:
    return await trial.send(100 * [SMALL_GET], concurrency=100)


def note_socket_queues(trial: Trial) -> None:
    """Notes the data in the kernel's queues of the client port. A cgroup counts it, but it is not resident memory."""
    rows = map(str.split, Path('/proc/net/tcp').read_text().splitlines())
    address = f'0100007F:{trial.target.client_port:04X}'
    size = sum(int(queue, 16) for row in rows if row[1] == address for queue in row[4].split(':'))
    trial.notes.append(f'socket queues {size / trial.limit:.2f}')


async def unread_sockets(trial: Trial) -> None:
    calls = []
    for client in range(trial.scaled(100)):
        connection = await trial.connect()
        connection.transport.pause_reading()
        for number in range(50 * client, 50 * (client + 1)):
            key = LISTED.key(number % trial.scaled(LISTED.count))
            calls.append(connection.start(*etcd('Range', key=key)).resume())
    await trial.pause()
    note_socket_queues(trial)
    for call in calls:
        call.connection.transport.resume_reading()
    await trial.finish(*calls)


async def queued_requests(trial: Trial) -> None:
    """The first responses stay unread, so the later requests of each connection wait."""
    request = etcd('Range', key=QUEUED.key(0), range_end=QUEUED.key(0) + bytes(15 * KB))
    await trial.call(QUEUED.put(0))
    connections = [await trial.connect() for _ in range(connections_allowed(trial, 2800, 0.2))]
    calls = []
    for number, connection in enumerate(connections, 2):
        connection.close_windows()
        calls += [connection.start(*request) for _ in range(5 + trial.scaled(560) // number)]
        await asyncio.sleep(0)
    await trial.pause()
    abandon(*calls)
    await trial.finish(*calls)


async def partial_requests(trial: Trial) -> None:
    calls = []
    for clients, streams, size in ((200, 1, 1400 * KB), (100, 100, 15 * KB), (2000, 1, 60 * KB)):
        path, body = etcd('Put', key=b'partial', value=NOISE[:size])
        incomplete = body[:-1]
        for _ in range(connections_allowed(trial, clients, 0.2)):
            connection = await trial.connect()
            calls += [connection.start(path, incomplete, half_closes=False) for _ in range(streams)]
    await trial.pause()
    note_socket_queues(trial)
    abandon(*calls)
    await trial.finish(*calls)
