"""Runs lockstep-bench against real members. The runs are too short for meaningful numbers."""

import contextlib
import json
import os
import re
import signal
import socket
from pathlib import Path

import pytest

from harness import Background, run, wait
from harness.rpc import Client


@pytest.fixture
def bench(programs):
    return lambda *arguments, **options: run(programs / 'lockstep-bench', *arguments, '--keys=200', '--duration=100ms',
                                             '--warmup=10ms', **options)


@pytest.fixture
def data_dir(tmp_path):
    (tmp_path / 'data').mkdir()
    return tmp_path / 'data'


@pytest.fixture
def compare(programs, data_dir):
    return ['compare', '--against', programs / 'lockstepd', '--dir', data_dir]


def command_lines_with(directory):
    """Returns them by process ID."""
    lines = {}
    for process in Path('/proc').glob('[0-9]*'):
        with contextlib.suppress(OSError):
            if bytes(directory) in (line := (process / 'cmdline').read_bytes()):
                lines[int(process.name)] = line.decode()
    return lines


def processes_using(directory):
    return len(command_lines_with(directory))


def test_run_with_the_native_api(bench, new_cluster):
    cluster = new_cluster(3, flags=[]).start()
    command = ['run', '--endpoints', cluster.endpoints()]
    assert 'key not found' in bench(*command, '--op=get', code=1).stderr
    result = bench(*command, '--fill', '--concurrency=1,32', '--pids', f'first={cluster[1].process.pid}', '--json',
                   '--op=put,get,get-lease,get-serializable,get-bounded,cas,get:50+put:50')
    assert result.stderr == '' and result.stdout.count('\n') == 1 + 2 * 7
    assert '"servers":[{"name":"first"' in result.stdout
    bench(*command, '--sessions', '--connections=1', '--concurrency=1000', '--op=put,cas')
    bench(*command, '--to=all', '--op=get,get-serializable')


def test_run_with_the_etcd_api(bench, new_cluster):
    cluster = new_cluster(3, flags=[]).start()
    result = bench('run', '--api=etcd', '--endpoints', cluster.endpoints(), '--fill', '--concurrency=1,32', '--json',
                   '--op=range,txn,watch,lease,keep-alive,range:50+put:50', '--range-keys=1,100', '--watchers=1,50',
                   '--leases=100')
    assert result.stderr == '' and result.stdout.count('\n') == 1 + 2 * 9
    assert '"op":"range-100"' in result.stdout and '"op":"watch-50"' in result.stdout
    bench('run', '--api=etcd', f'--endpoints={cluster[1].client}', '--to=all', '--op=watch', '--watchers=20',
          '--rate=200')


def test_run_reports_a_killed_member(bench, member, programs):
    command = ['run', '--endpoints', member.start().client]
    with Background(programs / 'lockstep-bench', *command, '--duration=1h', '--fill', '--keys=10',
                    '--warmup=0s') as running:
        wait('the fill', lambda: any('fill' in line for line in running.out))
        member.kill()
        assert running.finish() == 1 and running.logged(f'{member.client}: ')
    assert 'Connection refused' in bench(*command, '--timeout=10ms', code=1).stderr


@pytest.mark.parametrize('flags, expected', [
    ('--api etcd --nodes 1 --watch-memory --lease-memory --timeout 1m',
     ["through etcd's API", 'watch-memory', 'lease-memory']),
    ('--api etcd --to follower --op put --concurrency 1', ['at a follower']),
    ('--api etcd --to all --op heartbeats --concurrency 16',
     ['at all members', 'lockstep leader: ', 'other follower: ']),
    ('--tls --nodes 1 --op put --concurrency 8', ['1 node each', 'over TLS']),
], ids=['memory', 'follower', 'all', 'tls'])
def test_compare(bench, compare, flags, expected):
    output = bench(*compare, '--rounds=1', *flags.split()).stdout
    for text in expected:
        assert text in output


def test_compare_compacts_the_history_in_its_last_round(bench, compare):
    output = bench(*compare, '--api=etcd', '--nodes=1', '--rounds=3', '--op=put', '--concurrency=4', '--json',
                   '--compact-history').stdout
    puts = [line for line in map(json.loads, output.splitlines()) if line.get('op') == 'put']
    assert [line.get('compactions', 0) for line in puts] == [0, 0, 0, 0, 1, 1]


def test_each_resumed_watch_receives_one_event_in_every_run(bench, member):
    command = ['run', '--api=etcd', '--endpoints', member.start().client, '--op=resume-watches', '--watchers=150',
               '--json']
    assert 'use --fill' in bench(*command, code=1).stderr
    for flags in ['--fill'], []:
        assert json.loads(bench(*command, *flags).stdout.splitlines()[-1])['operations'] == 150
    Client(member)('Compact', revision=100)
    assert 'fell behind the compaction' in bench(*command, code=1).stderr


def test_compare_writes_a_report_and_cleans_up(bench, compare, data_dir, tmp_path):
    output = bench(*compare, '--rounds=1', '--op=put,get', '--concurrency=1,8', '--failover', '--restart', '--catch-up',
                   '--html', tmp_path / 'report.html').stdout
    for text in 'lockstep ops/s', 'other ops/s', 'fill', 'put', 'get', 'failover', 'restart', 'catch-up':
        assert text in output
    assert (tmp_path / 'report.html').stat().st_size > 1000
    assert not list(data_dir.iterdir()) and not processes_using(data_dir)


def test_interrupted_compare_cleans_up(programs, compare, data_dir):
    with Background(programs / 'lockstep-bench', *compare, '--duration=1h', '--keys=10') as running:
        wait('the heading, which follows the start of both clusters', lambda: running.out)
        assert processes_using(data_dir) >= 7
        assert running.finish(signal.SIGINT) == -signal.SIGINT
    assert not list(data_dir.iterdir()) and not processes_using(data_dir)


def test_compare_reports_a_program_that_exits(bench, data_dir):
    assert '/bin/false has exited' in bench('compare', '--against=/bin/false', '--dir', data_dir, code=1).stderr


def test_ports_of_a_member_stay_reserved_while_it_is_down(programs, compare, data_dir):
    def members():
        return {pid: line for pid, line in command_lines_with(data_dir).items() if '--node-id' in line}
    with Background(programs / 'lockstep-bench', *compare, '--nodes=1', '--duration=1h') as running:
        pid, line = wait('a member', members).popitem()
        running.process.send_signal(signal.SIGSTOP)
        os.kill(pid, signal.SIGKILL)
        wait("the member's exit", lambda: pid not in members())
        ports = set(re.findall(r'127\.0\.0\.1:(\d+)', line))
        assert len(ports) == 2
        for port in ports:
            with socket.socket() as other, pytest.raises(OSError, match='Address already in use'):
                other.bind(('127.0.0.1', int(port)))
        running.process.kill()
