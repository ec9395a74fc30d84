"""Loads whose responses are built outside the replica. Amounts are for a limit of 256 MiB."""

import asyncio

from harness import http2

from .data import MB, NAMED, NOISE, Request
from .loads import abandon
from .metadata import send_pipelined
from .trial import Trial

STATUS = Request('/lockstep.v1.Cluster/Status', http2.message(b''))
DIAGNOSTICS = Request('/lockstep.v1.Inspect/GetDiagnostics', http2.message(b''))
LARGEST_USAGE = Request('/lockstep.v1.Inspect/GetUsage', http2.message(b'\x10' + http2.varint(1000)))
REFLECTION = Request(http2.REFLECTION, 20 * http2.message(http2.field(4, b'etcdserverpb.KV')))


async def leave_unread(trial: Trial, request: Request, connections: int, streams: int) -> None:
    """A monitor must be served while the calls are paused."""
    monitor = await trial.connect()
    calls = []
    for _ in range(trial.scaled(connections)):
        connection = await trial.connect()
        connection.close_windows()
        calls += [connection.start(*request) for _ in range(streams)]
    await trial.pause()
    trial.expect(await trial.finish(monitor.start(*STATUS)), 'a monitor was refused')
    abandon(*calls)
    await trial.finish(*calls)


async def usage_scans(trial: Trial) -> None:
    assert await trial.send(map(NAMED.put, range(trial.scaled(NAMED.count)))), \
        f'the initial data was refused: {trial.outcomes}'
    trial.outcomes.clear()
    await leave_unread(trial, LARGEST_USAGE, 60, 8)


async def usage_again(trial: Trial) -> bool:
    return await trial.call(LARGEST_USAGE)


async def unread_reports(trial: Trial) -> None:
    for request, connections in ((DIAGNOSTICS, 100), (REFLECTION, 100), (STATUS, 600)):
        await leave_unread(trial, request, connections, 100)


async def diagnostics_again(trial: Trial) -> bool:
    return await trial.call(DIAGNOSTICS)


async def unread_pages(trial: Trial) -> None:
    for _ in range(trial.scaled(400)):
        connection = await trial.connect()
        connection.close_windows()
        for _ in range(20):
            connection.request_page('/metrics')
    await trial.pause()


async def escaped_names(trial: Trial) -> None:
    names = (b'%d' % number + b'\x1f' * (MB // 4) for number in range(trial.scaled(120)))
    for name in names:
        await send_pipelined(trial, [Request('/etcdserverpb.Auth/RoleAdd', http2.message(http2.field(1, name)))])
    responses = await asyncio.gather(*(
        asyncio.to_thread(trial.target.request, 'POST', '/v3/auth/role/list', '{}', timeout=trial.timeout)
        for _ in range(4)))
    trial.notes.append(f'{sum(response.status == 200 for response in responses)} of {len(responses)} served as JSON')


async def roles_again(trial: Trial) -> bool:
    return await trial.call(Request('/etcdserverpb.Auth/RoleList', http2.message(b'')))


async def observers(trial: Trial) -> None:
    """The observers of a large value read it, and those of a moderate one do not."""
    for name, size, count in ((b'large', MB, 400), (b'moderate', MB // 5, 3000)):
        campaign = http2.message(http2.field(1, name) + http2.field(3, NOISE[:size]))
        assert await trial.call(Request('/v3electionpb.Election/Campaign', campaign)), 'the campaign was refused'
        connections = [await trial.connect() for _ in range(20)]
        calls = [connections[number % 20].start('/v3electionpb.Election/Observe', http2.message(http2.field(1, name)))
                 for number in range(trial.scaled(count))]
        if name == b'large':
            for call in calls:
                call.resume()
        await trial.pause()
        abandon(*calls)
        await trial.finish(*calls)
