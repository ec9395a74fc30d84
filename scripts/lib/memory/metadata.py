"""Loads whose memory is not in keys and values, but in leases, users and roles. Amounts are for a limit of 256 MiB."""

import asyncio
import itertools
from typing import Iterable

from harness import auth, http2

from .client import OK
from .data import LEASED_LONG, LEASED_SHORT, MB, NOISE, Keys, Request, etcd
from .loads import abandon, wait_created
from .trial import Trial, metric

LEASE_TTL_S = 3600
WITH_LEASES = b'\x08\x01'  # a DescribeSourceRequest


async def send_pipelined(trial: Trial, requests: Iterable[Request]) -> None:
    """Prepares a case with many small requests, all of which must succeed."""
    connection, remaining = await trial.connect(), iter(requests)
    while calls := [connection.start(*request).resume() for request in itertools.islice(remaining, 200)]:
        assert await trial.finish(*calls), f'the initial data was refused: {trial.outcomes}'
    trial.outcomes.clear()


async def pause_and_read(trial: Trial, request: Request, count: int) -> None:
    """Each client pauses before it reads. Some may be refused or time out, but the responses fit one at a time."""
    calls = await asyncio.gather(*(trial.start(request) for _ in range(count)))
    await trial.pause()
    await trial.finish(*calls)
    trial.expect(any(call.status == OK for call in calls), 'none was served')


async def lease_list(trial: Trial) -> None:
    await send_pipelined(trial, (etcd('LeaseGrant', ID=number + (1 << 62), TTL=LEASE_TTL_S)
                                 for number in range(trial.scaled(300_000))))
    await pause_and_read(trial, etcd('LeaseLeases'), 20)
    responses = await asyncio.gather(*(
        asyncio.to_thread(trial.target.request, 'POST', '/v3/lease/leases', '{}', timeout=trial.timeout)
        for _ in range(8)))
    served = sum(response.status == 200 for response in responses)
    trial.expect(served > 0, 'none was served as JSON')
    trial.notes.append(f'{served} of {len(responses)} served as JSON')
    snapshot = Request('/etcdserverpb.Maintenance/Snapshot', http2.message(b''))
    describe = Request('/lockstep.v1.Standby/Describe', http2.message(WITH_LEASES))
    await asyncio.gather(pause_and_read(trial, snapshot, 2), pause_and_read(trial, describe, 8))


async def unread_keep_alives(trial: Trial) -> None:
    assert await trial.call(etcd('LeaseGrant', ID=1 << 62, TTL=LEASE_TTL_S))
    keep_alive = etcd('LeaseKeepAlive', ID=1 << 62)
    requests = 5000 * keep_alive.body
    connections = [await trial.connect() for _ in range(trial.scaled(500))]
    for connection in connections:
        connection.close_windows()
    calls = [connection.start(keep_alive.path, requests, half_closes=False) for connection in 4 * connections]
    await trial.pause()
    trial.expect(metric(trial.target, 'lockstep_memory_shortfall_bytes') == 0, 'the responses were not charged')
    abandon(*calls)
    await trial.finish(*calls)


async def list_keys_of_lease(trial: Trial, keys: Keys, count: int) -> None:
    assert await trial.call(etcd('LeaseGrant', ID=keys.lease, TTL=LEASE_TTL_S)) and await trial.fill(keys), \
        f'the initial data was refused: {trial.outcomes}'
    trial.outcomes.clear()
    request = etcd('LeaseTimeToLive', ID=keys.lease, keys=True)
    await (pause_and_read(trial, request, count) if count > 1 else trial.call(request))


async def lease_keys(trial: Trial) -> None:
    await list_keys_of_lease(trial, LEASED_SHORT, 30)


async def lease_long_keys(trial: Trial) -> None:
    await list_keys_of_lease(trial, LEASED_LONG, 1)


async def lease_again(trial: Trial) -> bool:
    return await trial.call(etcd('LeaseTimeToLive', ID=1))


async def shared_role(trial: Trial) -> None:
    member = trial.target
    users = [f'user{number}' for number in range(trial.scaled(1000))]

    def prepare() -> None:
        member.call('auth/role/add', {'name': 'shared'})
        for number in range(1000):
            permission = {'permType': 'READWRITE', **auth.permission(f'/registry/namespaces/tenant-{number}')}
            member.call('auth/role/grant', {'name': 'shared', 'perm': permission})
        for user in users:
            member.call('auth/user/add', auth.credentials(user))
            member.call('auth/user/grant', {'user': user, 'role': 'shared'})
        trial.stop_gets(member)
        auth.enable_auth(member)

    await asyncio.to_thread(prepare)
    root = await asyncio.to_thread(auth.new_token, member, 'root')
    await trial.start_gets(member, root)
    key = b'/registry/namespaces/tenant-0/key'
    watches = []
    for number, user in enumerate(users):
        if number % 50 == 0:
            connection = await trial.connect()
        connection.headers = http2.header('token', await asyncio.to_thread(auth.new_token, member, user))
        trial.expect(await trial.finish(connection.start(*etcd('Range', key=key))), 'a get was refused')
        watches.append(connection.start(*etcd('Watch', create_request={'key': key}), half_closes=False).resume())
    await wait_created(trial, watches)

    cpu_seconds = member.cpu_seconds()
    for number in range(10):
        await asyncio.to_thread(member.call, 'auth/role/add', {'name': f'empty{number}'}, **auth.with_token(root))
    trial.notes.append(f'10 new roles took {member.cpu_seconds() - cpu_seconds:.2f} CPU seconds')
    trial.expect(not any(call.status for call in watches), 'a watch has ended')
    abandon(*watches)

    await asyncio.to_thread(trial.stop_gets, member)
    await asyncio.to_thread(member.call, 'auth/disable', **auth.with_token(root))
    await trial.start_gets(member)


async def large_role(trial: Trial) -> None:
    """Each grant rewrites the whole role."""
    def grant(key: bytes) -> Request:
        content = http2.field(1, b'large') + http2.field(2, http2.field(2, key))
        return Request('/etcdserverpb.Auth/RoleGrantPermission', http2.message(content))

    await send_pipelined(trial, [Request('/etcdserverpb.Auth/RoleAdd', http2.message(http2.field(1, b'large')))])
    for number in range(min(trial.scaled(24), 24)):
        await send_pipelined(trial, [grant(NOISE[number:number + MB // 2])])
    await send_pipelined(trial, (grant(b'%d' % number) for number in range(200)))
