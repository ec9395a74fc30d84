"""A member whose disk stalls (injected by strace) reports the stall, and does not block the other members."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import signal
import subprocess
import time

import pytest

from harness import SyscallFault, b64, ok, wait
from optional_tools import require

VALUE = random.Random(1).randbytes(100_000)
PUTS = 200
STALLED = 'disk is stalled'
# strace counts calls per thread; `when` skips the calls during startup.
CHECKPOINT_STALL = ('delay_exit=300000000:when=3+', 'state.db-wal')
LOG_STALL = ('delay_exit=300000000:when=20+', 'log.db-entries')


@pytest.fixture
def cluster(new_cluster):
    # Writes block when they are 8 MiB ahead of the checkpoint.
    return new_cluster(3, flags=['--checkpoint-bytes=1MiB', '--disk-stall-timeout-ms=2000'])


def write(member, count=1):
    """Puts `count` large values without retries, and returns their revisions."""
    return [int(ok(member.try_put(f'k{number}', VALUE, timeout=60))['header']['revision']) for number in range(count)]


@contextlib.contextmanager
def slow_follower(cluster, delay, file):
    """Starts the cluster, and yields member 1 and the leader. Member 1 syncs `file` slowly until the block ends."""
    member = cluster[1]
    cluster.start().put('k', 'v')
    member.stop()
    leader = cluster.leader()
    member.start(wrapper=SyscallFault(member, 'fdatasync', delay, file).wrapper)
    strace = member.proc_status('TracerPid')
    assert strace != 0  # kill(0) would hit our whole process group
    try:
        member.wait_value('k', 'v')
        yield member, leader
    finally:
        os.kill(strace, signal.SIGKILL)


@contextlib.contextmanager
def paused_disks(members, keep_busy):
    """No sync of the members returns until the block ends. Yields a pool for calls that wait for one."""
    require('strace')
    scope = pathlib.Path('/proc/sys/kernel/yama/ptrace_scope')
    if scope.exists() and scope.read_text().strip() != '0':
        pytest.skip('Yama restricts tracing a running process')
    tracers = [subprocess.Popen(['strace', '-qf', '-o', os.devnull, '-e', 'trace=fsync,fdatasync', '-e',
                                 'inject=fsync,fdatasync:delay_enter=300s', '-p', str(member.proc_status('Pid'))])
               for member in members]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        try:
            for member in members:
                wait('the tracer', lambda: keep_busy(member) and is_traced(member))
            yield pool
        finally:
            for tracer in tracers:
                tracer.kill()
                tracer.wait()


def is_traced(member):
    threads = pathlib.Path(f'/proc/{member.proc_status("Pid")}/task').glob('*/status')
    return all('TracerPid:\t0\n' not in status.read_text() for status in threads)


def test_forwarded_writes_survive_a_stalled_checkpoint_of_the_leader(cluster):
    with slow_follower(cluster, *CHECKPOINT_STALL) as (member, _):
        wait('a transfer', lambda: cluster.leader() is member or cluster.ctl_json('leader', 'transfer', 1)['ok'])
        revisions = write(cluster[2], PUTS)
        assert revisions == list(range(revisions[0], revisions[0] + PUTS)), 'each put must take effect once'
        assert 'event=checkpoint-stalled' in member.log()
        assert cluster.leader() is not member
    assert write(member) == [revisions[-1] + 1]


def test_follower_with_a_stalled_log_serves_only_serializable_reads(cluster):
    with slow_follower(cluster, *LOG_STALL) as (member, leader), member.watch('k', timeout=60) as watch:
        write(leader, 40)
        assert STALLED in watch.readline().decode()
        assert STALLED in member.request('POST', '/v3/lease/keepalive', '{"ID":7}').body
        for path in ('kv/range', 'kv/put'):
            response = member.request('POST', f'/v3/{path}', json.dumps({'key': b64('k')}))
            assert response.status >= 400 and STALLED in response.body
        assert member.try_call('kv/range', {'key': b64('k'), 'serializable': True})['count'] == '1'
    member.wait_value('k', 'v')


def test_leases_and_reads_outlast_a_pause_of_all_disks(cluster):
    cluster.start().put('k', 'v')
    members = [cluster[number] for number in (1, 2, 3)]
    leader = cluster.leader()
    ok(leader.try_call('lease/grant', {'ID': 7, 'TTL': 3}))
    for member in members:
        member.wait_value('k', 'v')
        wait('the lease', lambda: member.try_call('lease/timetolive', {'ID': 7}).get('grantedTTL') == '3')

    def renew(member):
        return json.loads(member.request('POST', '/v3/lease/keepalive', '{"ID":7}').body)['result'].get('TTL')

    with paused_disks(members, renew) as pool:
        put = pool.submit(leader.try_put, 'k', 'late', timeout=60)
        until = time.monotonic() + 5  # beyond the TTL and the stall timeout
        while time.monotonic() < until:
            for member in members:
                assert (renew(member), member.get('k')) == ('3', 'v')
            time.sleep(0.2)
        assert not put.done(), 'the disks must have paused'
    leader.wait_value('k', 'late')


def test_follower_with_a_stalled_checkpoint_reports_it_and_cancels_watches(cluster):
    with slow_follower(cluster, *CHECKPOINT_STALL) as (member, leader), member.watch('k', timeout=60) as watch:
        write(leader, 2 * PUTS)
        assert STALLED in watch.readline().decode()
        assert not member.status()['healthy']
        assert 'disk-stalled' in json.dumps(member.ctl_json('doctor', timeout='10s'))
        member.wait_log('event=disk-stalled')
    wait('a healthy member', lambda: member.status()['healthy'])


def test_follower_with_a_stalled_checkpoint_refuses_writes(cluster):
    def health_statuses():
        return {member.request('GET', path).status for path in ('/readyz', '/health')}

    with slow_follower(cluster, *CHECKPOINT_STALL) as (member, leader):
        wait('a refusal', lambda: STALLED in member.try_put('other', VALUE, timeout=60).get('message', ''), 90)
        assert health_statuses() == {503}
        wait('the loss of readiness', lambda: 'event=not-serving' in member.log().split('event=serving')[-1])
        write(leader)
        assert member.get('k') == 'v'
    wait('readiness', lambda: health_statuses() == {200})
    write(member)


@pytest.mark.parametrize('delay', ['delay_exit=100000', 'delay_exit=2500000:when=5..8'],
                         ids=['all are slow', 'a few outlast the retransmission timeout'])
def test_follower_with_slow_syncs_gets_no_snapshot(new_cluster, delay):
    cluster = new_cluster(3, flags=['--entries-retained=2', '--checkpoint-entries=5', '--election-timeout-ms=3000'])
    with slow_follower(cluster, delay, 'log.db-entries') as (member, leader):
        snapshots = member.log().count('event=snapshot-installed')
        write(leader, PUTS)
        cluster.put('k', 'last')
        member.wait_value('k', 'last')
        assert member.log().count('event=snapshot-installed') == snapshots
