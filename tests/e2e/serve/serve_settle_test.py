"""`lockstep-sim settle`. The tests advance the clock while it waits, so that they need not wait themselves."""

import queue
import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import run, wait
from harness.rpc import Client

pytest_plugins = ['serve_fixtures']


@pytest.fixture
def settle():
    """Calls settle in the background. Returns its future once it has had the time to return too early."""
    with ThreadPoolExecutor() as pool:
        def start(cluster):
            future = pool.submit(cluster.control, 'settle')
            assert 'has not settled within 0.5 s' in cluster.control('settle', '500ms', status=400)['error']
            return future
        yield start


def register(client, key, ttl=100):
    lease = client('LeaseGrant', TTL=ttl).ID
    client('Put', key=key, lease=lease)
    return lease


def abandon_lease(cluster, ttl, lease=7):
    """Grants a lease on a connection that is then closed."""
    body = b'{"ID":%d,"TTL":%d}' % (lease, ttl)
    with socket.create_connection(('127.0.0.1', cluster[1].client_port)) as connection:
        connection.sendall(b'POST /v3/lease/grant HTTP/1.0\r\nContent-Length: %d\r\n\r\n%s' % (len(body), body))
        assert b'"TTL":"%d"' % ttl in connection.makefile('rb').read()


def test_waits_for_a_delayed_request_and_replays(serve, settle, tmp_path):
    cluster = serve('--fault', 'delay-request for=100', '--record', tmp_path / 'plan')
    call = Client(cluster[1], wait=False).method('Put').future({'key': b'k', 'value': b'late'})
    cluster[1].wait_log('fault: ')
    assert call.cancel()
    settled = settle(cluster)
    assert cluster[1].contents() == {} and not settled.done()
    cluster.control('advance', '100s')
    assert settled.result() == {} and cluster[1].contents() == {'k': 'late'}
    log = cluster.finish()
    (trace_hash, replay), = re.findall(r'trace hash (\w+); to replay: (.*)', log)
    assert f'trace hash  {trace_hash}' in run('sh', '-c', replay).stdout and 'warning' not in log


@pytest.mark.parametrize('fault', [
    'crash node=leader for=forever', 'crash-all for=0.3', 'stop node=leader for=0.3 timeout_ms=100',
    'pause node=leader for=forever', 'isolate node=leader for=forever', 'cut-off for=forever', 'no-space for=forever',
    'new-member node=leader for=forever', 'restore-backup for=forever revisions=1', 'crash node=leader for=0.3'])
def test_every_member_serves_afterwards(serve, fault):
    cluster = serve()
    cluster[1].put('k')
    cluster.inject(fault)
    cluster.control('settle')
    assert [member.try_put('k').get('message') for member in cluster] == [None] * 3
    assert 'warning' not in cluster.finish()


def test_waits_for_a_member_that_has_just_restarted(sim, simulator, virtual_clock):
    error = sim('serve', '--clock', 'virtual', '--fault', 'crash node=3 for=forever', '--', simulator, 'settle', '1ms',
                code=2).stderr
    assert re.search(r'within 0.001 s: member \w+ does not serve', error)


def test_keep_alives_stay_withheld_until_the_lease_has_expired(serve, settle):
    cluster = serve('--fault', 'withhold-keep-alives for=forever on=Lease.LeaseKeepAlive')
    client = Client(cluster[1], wait=False)
    renewal = cluster[1].send('lease/keepalive', {'ID': register(client, b'k')})
    cluster[1].wait_log('fault: ')
    settled = settle(cluster)
    assert list(cluster[1].contents()) == ['k']
    cluster.control('advance', '101s')
    assert settled.result() == {} and cluster[1].contents() == {}
    assert b'TTL' not in renewal.getresponse().read()


def test_waits_only_for_the_lease_of_a_client_that_has_left(serve, settle):
    cluster = serve()
    client = Client(cluster[1], wait=False)
    register(client, b'connected', ttl=200)
    cluster[1].put('outlasts the test', lease=cluster[1].call('lease/grant', {'TTL': 3600})['ID'])
    cluster.control('settle')
    abandon_lease(cluster, 100)
    cluster[1].put('left', lease=7)
    settled = settle(cluster)
    cluster.control('advance', '101s')
    assert settled.result() == {} and list(cluster[1].contents()) == ['connected', 'outlasts the test']


@pytest.mark.parametrize('renews', [False, True])
def test_lease_that_lost_a_keep_alive_must_expire_or_be_renewed(serve, settle, renews):
    cluster = serve('--fault', 'lose-request on=Lease.LeaseKeepAlive')
    client = Client(cluster[1], wait=False)
    keep_alive = client.method('LeaseKeepAlive', kind='stream_stream')
    lease = register(client, b'k')
    assert 'timed out' in keep_alive(iter([{'ID': lease}])).exception().details()
    settled = settle(cluster)
    if renews:
        wait('settle', lambda: next(keep_alive(iter([{'ID': lease}]))) and settled.done())
    else:
        cluster.control('advance', '101s')
    assert settled.result() == {} and list(cluster[1].contents()) == ['k'] * renews


def test_longer_limit_waits_for_a_longer_lease(serve):
    cluster = serve()
    abandon_lease(cluster, 3600)
    cluster.control('settle', '1h')
    with ThreadPoolExecutor() as pool:
        settled = pool.submit(cluster.control, 'settle', '2h')
        cluster.control('settle')
        cluster.control('settle')
        was_waiting = not settled.done()
        cluster.control('advance', '3601s')
        assert was_waiting and settled.result() == {}


def test_lease_that_is_granted_after_the_faults_is_not_awaited(serve, settle):
    cluster = serve()
    abandon_lease(cluster, 100)
    settled = settle(cluster)
    abandon_lease(cluster, 250, lease=8)
    cluster.control('advance', '101s')
    assert settled.result(10) == {}


@pytest.mark.parametrize('has_fault', [False, True])
def test_silent_holder_has_abandoned_its_lease_only_after_a_fault(serve, has_fault):
    cluster = serve()
    client = Client(cluster[1], wait=False)
    requests: queue.Queue = queue.Queue()
    requests.put({'ID': register(client, b'k')})
    stream = client.method('LeaseKeepAlive', kind='stream_stream')(iter(requests.get, None))
    try:
        next(stream)
        if has_fault:
            cluster.inject('slow-disk node=2 for=0.01 by_us=1')
        cluster.control('settle', '10s')
        cluster.control('advance', '60s')
        response = cluster.control('settle', '1s', status=400 if has_fault else 200)
        assert ('neither expired nor been renewed' in response.get('error', '')) == has_fault
    finally:
        requests.put(None)


def test_leaves_time_for_events_to_reach_the_program(serve):
    cluster = serve()
    start = time.monotonic()
    cluster.control('settle')
    assert time.monotonic() - start >= 0.14


def test_command(serve, sim):
    cluster = serve('--fault', 'crash node=1 for=3600')
    assert "within 0.1 s: the fault 'crash node=1 for=3600' is pending" in sim(
        'settle', '100ms', '--url', cluster.url, code=2).stderr
    assert 'expected a duration' in sim('settle', 'soon', '--url', cluster.url, code=2).stderr
    cluster.control('heal')
    sim('settle', '--url', cluster.url)


def test_timeout_names_what_settle_waits_for(sim, simulator):
    error = sim('serve', '--timeout', '3s', '--fault', 'crash node=1 for=3600', '--', simulator, 'settle',
                code=124).stderr
    assert "settle was still waiting, because the fault 'crash node=1 for=3600' is pending" in error
