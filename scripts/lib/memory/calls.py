"""Loads whose calls take far more memory than their requests have bytes. Amounts are for a limit of 256 MiB."""

from harness import http2
from harness.rpc import ETCD

from .data import MANY, Request, etcd
from .loads import abandon
from .trial import SMALL_KEY, Trial


async def nested_gets(trial: Trial) -> None:
    width = 42
    operations = width * [ETCD.RequestOp(request_range={'key': SMALL_KEY[:1]})]
    for _ in range(2):
        operations = width * [ETCD.RequestOp(request_txn={'success': operations})]
    count = trial.scaled(16)
    await trial.send(count * [etcd('Txn', success=operations)], concurrency=count)


async def long_transactions(trial: Trial) -> None:
    gets = [{'request_range': {'key': MANY.key(number), 'keys_only': True}} for number in range(2000)]
    count = trial.scaled(300)
    await trial.send(count * [etcd('Txn', success=gets)], concurrency=count)


def lock(name: bytes) -> Request:
    """The member grants a lease for each such call."""
    return Request('/v3lockpb.Lock/Lock', http2.message(http2.field(1, name)))


async def lock_burst(trial: Trial) -> None:
    connections = [await trial.connect() for _ in range(100)]
    calls = [connections[number % 100].start(*lock(b'lock%d' % (number // 10)))
             for number in range(trial.scaled(30_000))]
    await trial.pause()
    trial.expect(not any(each.transport.is_closing() for each in connections), 'a connection was closed')
    abandon(*calls)
    await trial.finish(*calls)


async def lock_again(trial: Trial) -> bool:
    return await trial.call(lock(b'again'))


async def open_calls(trial: Trial) -> None:
    """HPACK repeats a header for one byte. The calls never send their request."""
    for token_bytes, count in ((4000, 60_000), (1, 100_000)):
        connections = [await trial.connect() for _ in range(50)]
        calls = []
        for connection in connections:
            connection.headers = http2.header('token', 't' * token_bytes, is_indexed=True)
            for _ in range(trial.scaled(count) // len(connections)):
                calls.append(connection.start('/etcdserverpb.KV/Range', b'', half_closes=False))
                connection.headers = http2.LAST_HEADER
        await trial.pause()
        abandon(*calls)
        await trial.finish(*calls)
