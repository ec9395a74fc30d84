"""A member whose client connections are spread over several threads behaves as one."""

import json
import os
import queue
import signal
from pathlib import Path
from typing import Any

import grpc  # type: ignore[import]
import pytest

from harness import MIB, wait
from harness.rpc import MODULES, TIMEOUT_S, Client

THREADS = 4


def client_threads(member: Any) -> list[Path]:
    tasks = Path(f'/proc/{member.process.pid}/task').iterdir()
    return [task for task in tasks if (task / 'comm').read_text().rstrip('-0123456789\n') == 'clients']


def open_stream(client: Client, name: str, request: dict) -> Any:
    """Starts a bidirectional call, and does not half-close it."""
    requests: queue.Queue = queue.Queue()
    requests.put(request)
    responses = client.method(name, kind='stream_stream')(iter(requests.get, None), timeout=TIMEOUT_S)
    responses.add_done_callback(lambda _: requests.put(None))
    return responses


@pytest.fixture
def clients(member: Any) -> list[Client]:
    member.start(f'--client-threads={THREADS}')
    return [Client(member) for _ in range(3 * THREADS)]


def test_default_follows_the_affinity_mask(member: Any) -> None:
    member.start(wrapper=('taskset', '--cpu-list', str(min(os.sched_getaffinity(0))))).put('k')
    assert len(client_threads(member)) == 1 and 'client_threads=1' in member.log()


def test_watches_leases_and_metrics_span_the_threads(member: Any, clients: list[Client]) -> None:
    assert len(client_threads(member)) == THREADS
    watches = [open_stream(client, 'Watch', {'create_request': {'key': b'k'}}) for client in clients]
    assert all(next(watch).created for watch in watches)
    lease = clients[0]('LeaseGrant', TTL=600).ID
    revisions = [client('Put', key=b'k', lease=lease).header.revision for client in clients]
    for watch in watches:
        seen: list[int] = []
        while len(seen) < len(revisions):
            seen += [event.kv.mod_revision for event in next(watch).events]
        assert seen == revisions
    assert all(next(open_stream(client, 'LeaseKeepAlive', {'ID': lease})).TTL == 600 for client in clients)
    metrics = member.metrics()
    assert metrics['etcd_debugging_mvcc_watcher_total'] == len(clients)
    assert [count for series, count in metrics.items()
            if series.startswith('grpc_server_started_total') and '"Put"' in series and 'etcdserverpb' in series
            ] == [len(clients)]


def test_all_threads_report_health_and_drain(member: Any, clients: list[Client]) -> None:
    health = MODULES['health']
    for client in clients:
        wait('readiness', lambda: client('Check', health, service='lockstep.v1.Kv').status == 1)
    watches = [open_stream(client, 'Watch', {'create_request': {'key': b'k'}}) for client in clients]
    assert all(next(watch).created for watch in watches)
    member.process.send_signal(signal.SIGTERM)
    for watch in watches:
        with pytest.raises(grpc.RpcError, match='the node is shutting down'):
            next(watch)
    assert member.wait_exit() == 0


def test_the_limit_of_snapshots_spans_the_threads(member: Any, clients: list[Client]) -> None:
    for number in range(30):
        clients[0]('Put', key=b'%d' % number, value=os.urandom(MIB))
    stalled = [member.send('maintenance/snapshot').getresponse() for _ in range(2)]
    assert all(json.loads(stream.readline())['result'] for stream in stalled)
    for client in clients:
        with pytest.raises(grpc.RpcError, match='too many requests'):
            next(client.method('Snapshot', kind='unary_stream')({}, timeout=TIMEOUT_S))


def test_json_stream_times_out_on_an_idle_member(member: Any) -> None:
    member.start(f'--client-threads={THREADS}').put('k')
    stream = member.watch('k', headers={'Grpc-Timeout': '2S'})
    assert json.loads(stream.readline())['error']['code'] == grpc.StatusCode.DEADLINE_EXCEEDED.value[0]
