"""`--clock virtual` and `--clock exact`: what they cover, and what they refuse."""

import json
import os
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest

import clock_programs
from harness import ROOT, Background, free_ports, run, wait

pytest_plugins = ['serve_fixtures']

PROGRAM = sys.executable, '-B', clock_programs.__file__

RUNTIME_TOOLS = {'go': 'go', 'node': 'node', 'java': 'javac'}
# Each prints the seconds that its timers took, and then what differs between ordinary runs.
RUNTIMES = {
    'go': ('main.go', '''package main
import ("fmt"; "math/rand"; "time")
func main() {
    start, done := time.Now(), make(chan int)
    for i := range 5 { go func() { <-time.After(100 * time.Second); done <- i }() }
    order := []int{<-done, <-done, <-done, <-done, <-done}
    fmt.Println(int(time.Since(start).Seconds()), order, rand.Int(), time.Now(), done)
}'''),
    'node': ('main.js', '''const start = Date.now();
setTimeout(() => console.log(Math.round((Date.now() - start) / 1000), Math.random(), performance.now()), 100000);'''),
    'java': ('Main.java', '''public class Main {
    public static void main(String[] arguments) throws Exception {
        long start = System.nanoTime();
        Thread.sleep(50000);
        new java.util.concurrent.SynchronousQueue<String>().poll(50, java.util.concurrent.TimeUnit.SECONDS);
        System.out.println((System.nanoTime() - start) / 1000000000 + " " + java.util.UUID.randomUUID());
    }
}''')}


@pytest.fixture(params=['virtual', 'exact'])
def clock(request):
    request.getfixturevalue(f'{request.param}_clock')
    return request.param


@pytest.fixture
def timed(sim, clock):
    return lambda *flags, **options: sim('serve', '--clock', clock, *flags, **options)


@pytest.mark.parametrize('name', [program.__name__ for program in clock_programs.WAITS])
def test_wait_takes_its_virtual_time(timed, name):
    monotonic, date, seconds = json.loads(timed('--', *PROGRAM, 'measure', name, timeout=90).stdout)
    assert 99.99 < monotonic < 101 and abs(date - monotonic) < 0.1 and seconds in (100, 101)


@pytest.mark.parametrize('runtime', RUNTIMES)
def test_runtime_follows_the_clock(timed, clock, runtime, tmp_path):
    if not shutil.which(RUNTIME_TOOLS[runtime]):
        pytest.skip(f'needs {RUNTIME_TOOLS[runtime]}')
    name, source = RUNTIMES[runtime]
    (tmp_path / name).write_text(source)
    if runtime != 'node':
        run(*{'go': ['go', 'build'], 'java': ['javac']}[runtime], name, cwd=tmp_path, timeout=300,
            env={'CGO_ENABLED': '0'})
    command = {'go': ['./main'], 'node': ['node', name], 'java': ['java', '-cp', '.', 'Main']}[runtime]
    flags = ['--double-check'] if clock == 'exact' else []
    assert timed(*flags, '--', *command, timeout=90).stdout.split()[0] == '100'


def test_output_and_exit_code_pass_through(timed):
    result = timed('--', 'sh', '-c', 'cat; seq 100000; echo problem >&2; exit 7', code=7)
    assert result.stdout.split() == [str(number) for number in range(1, 100001)]
    assert result.stderr.startswith('problem\n')
    assert 'cannot run' in timed('--', './missing', code=127).stderr


def test_slow_reader_of_the_output_stops_the_clock(simulator, clock):
    script = 'seq 100000; date +%s >&2; seq 100000; date +%s >&2'
    first, second = run('sh', '-c', f'"$0" serve --clock {clock} -- sh -c "{script}" | (sleep 1; cat >/dev/null)',
                        simulator).stderr.split()
    assert int(second) - int(first) <= 1


def test_closed_output_ends_the_command(simulator, clock):
    assert run('sh', '-c', f'"$0" serve --clock {clock} -- yes | head -n 1', simulator).stdout == 'y\n'


def test_busy_command_does_not_hold_up_the_clock(sim, virtual_clock):
    sim('serve', '--clock', 'virtual', '--', *PROGRAM, 'busy_retries')


def test_settle_keeps_its_limit_while_all_members_are_down(timed, simulator):
    script = '"$0" inject crash-all for=1000; date +%s; "$0" settle 10s; date +%s'
    before, after = timed('--', 'sh', '-c', script, simulator).stdout.split()
    assert int(after) - int(before) in (10, 11)


def test_suspended_exact_run_stops_the_clock(simulator, exact_clock, tmp_path):
    script = 'setsid sleep 500 & echo started; until test -e resumed; do sleep 0.01; done; date -u +%M'
    with subprocess.Popen([simulator, 'serve', '--clock', 'exact', '--', 'sh', '-c', script], cwd=tmp_path,
                          stdout=subprocess.PIPE, process_group=0) as served:
        assert served.stdout and served.stdout.readline() == b'started\n'
        os.killpg(served.pid, signal.SIGTSTP)
        time.sleep(0.5)
        (tmp_path / 'resumed').touch()
        has_continued = select.select([served.stdout], [], [], 0.5)[0]
        os.killpg(served.pid, signal.SIGCONT)
        assert not has_continued
        assert int(served.communicate()[0]) < 8


def test_timeout_is_in_virtual_time(timed):
    assert 'timed out after 600 s' in timed('--timeout', '10m', '--', 'sleep', '601', code=124).stderr
    timed('--timeout', '10m', '--', 'sleep', '599')


def test_faults_last_for_virtual_time(timed):
    script = 'from clock_programs import *; start = time.time(); call("kv/put", key="k"); print(time.time() - start)'
    output = timed('--fault', 'cut-off for=300', '--', sys.executable, '-B', '-c', script,
                   env={'PYTHONPATH': Path(__file__).parent}).stdout
    assert 299 < float(output) < 306


def test_tutorial_skips_the_waiting(simulator, virtual_clock, tmp_path):
    section = (ROOT / 'docs/develop/chaos-tests.md').read_text().partition('## Skip the waiting')[2]
    command, output = re.findall(r'```\w+\n(.*?)```', section, re.DOTALL)[:2]
    shutil.copy(ROOT / 'docs/examples/transfer/transfer.py', tmp_path)
    path = f'{simulator.parent}:{os.environ["PATH"]}'
    assert run('sh', '-c', command, cwd=tmp_path, env={'PATH': path}).stdout.endswith(output)


def test_command_may_change_its_user(sim, virtual_clock):
    if os.geteuid() != 0:
        pytest.skip('needs root')
    sim('serve', '--clock', 'virtual', '--', 'setpriv', '--reuid', 65534, 'sleep', 600)


def test_stand_in_runs_on_the_same_clock(timed):
    url = f'127.0.0.1:{free_ports(1)[0]}'
    script = f'etcd --data-dir d --listen-client-urls http://{url} --advertise-client-urls http://{url} & exec "$@"'
    output = timed('--stand-in', '--', 'sh', '-c', script, 'sh', *PROGRAM, 'measure', 'lease_expiry',
                   env={'ETCDCTL_ENDPOINTS': url}).stdout
    assert 100 <= json.loads(output)[0] < 102


def test_wait_for_something_outside_is_reported(timed, tmp_path):
    os.mkfifo(tmp_path / 'fifo')
    assert 'outside that runs in real time: cat in openat()' in timed('--', 'cat', 'fifo', code=124).stderr
    with socket.create_server(str(tmp_path / 's'), family=socket.AF_UNIX):
        assert '/s, which is outside the command' in timed('--', *PROGRAM, 'connect', tmp_path / 's', code=2).stderr


def test_server_outside_is_refused(sim, virtual_clock):
    with socket.create_server(('127.0.0.1', 0)) as server:
        port = server.getsockname()[1]
        assert f'connects to port {port} of 127.0.0.1, which is outside the command' in sim(
            'serve', '--clock', 'virtual', '--', *PROGRAM, 'connect', '127.0.0.1', port, code=2).stderr
    assert 'ConnectionRefusedError' in sim(
        'serve', '--clock', 'virtual', '--', *PROGRAM, 'connect', '127.0.0.1', port, code=1).stderr


@pytest.mark.parametrize('how', ['send', 'sendto', 'sendmsg'])
def test_datagram_to_a_server_outside_is_refused(sim, virtual_clock, how):
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(('127.0.0.1', 0))
        port = server.getsockname()[1]
        command = 'serve', '--clock', 'virtual', '--', *PROGRAM, 'send_datagram', how, '127.0.0.1', port
        assert f'sends a datagram to port {port} of 127.0.0.1, which is outside' in sim(*command, code=2).stderr
    sim(*command)


def test_datagrams_within_the_command_arrive(timed):
    timed('--', *PROGRAM, 'exchange_datagrams')


def test_exact_failure_names_a_server_that_the_private_network_lacks(sim, exact_clock):
    serve = 'serve', '--clock', 'exact', '--'
    assert 'no server at port 5432 of 127.0.0.1' in sim(*serve, *PROGRAM, 'connect', '127.0.0.1', 5432, code=1).stderr
    assert 'no server' not in sim(*serve, 'sh', '-c', '"$@"; true', 'sh', *PROGRAM, 'connect', '127.0.0.1', 5432).stderr
    assert 'no server' not in sim(*serve, 'false', code=1).stderr


def test_wait_for_the_cluster_is_no_deadlock_after_a_signal(timed):
    timed('--', *PROGRAM, 'poll_after_ignored_signal')


def test_hunt_survives_the_removal_of_its_program(simulator, virtual_clock, tmp_path):
    shutil.copy(simulator, tmp_path / 'copy')
    run(tmp_path / 'copy', 'hunt', '--clock', 'virtual', '--faults', 'none', '--seeds', 2, '--',
        'sh', '-c', 'rm -f copy; etcdctl put k v', cwd=tmp_path)


def test_loop_that_polls_a_file_lets_others_run(timed):
    timed('--', *PROGRAM, 'poll_file')


def test_other_hosts_are_refused(sim, exact_clock):
    """The exact clock's network has no route to either."""
    assert 'connects to port 80 of 198.51.100.1' in sim(
        'serve', '--clock', 'exact', '--', *PROGRAM, 'connect', '198.51.100.1', 80, code=2).stderr
    assert 'sends a datagram to port 123 of 198.51.100.1' in sim(
        'serve', '--clock', 'exact', '--', *PROGRAM, 'send_datagram', 'sendto', '198.51.100.1', 123, code=2).stderr
    result = sim('serve', '--clock', 'exact', '--', *PROGRAM, 'query_dns', code=2)
    assert result.stdout == 'connected\n' and 'at a DNS server' in result.stderr


def test_clock_follows_a_spinning_thread(sim, virtual_clock):
    sim('serve', '--clock', 'virtual', '--', *PROGRAM, 'spin')


def test_exact_clock_gives_up_on_a_spinning_thread(sim, exact_clock):
    assert 'for 10 s without a system call' in sim(
        'serve', '--clock', 'exact', '--', *PROGRAM, 'spin', code=2, timeout=300).stderr


@pytest.mark.parametrize('sent', [signal.SIGTERM, signal.SIGKILL])
def test_signal_ends_the_tree(simulator, clock, tmp_path, sent):
    def is_running():
        for process in Path('/proc').glob('[0-9]*'):
            try:
                if (process / 'cwd').readlink() == tmp_path:
                    return True
            except OSError:
                pass
        return False
    with Background('env', '-C', tmp_path, simulator, 'serve', '--clock', clock, '--timeout', '1000h', '--',
                    'sh', '-c', 'echo started; sleep 3000000') as served:
        wait('the start', lambda: served.out)
        assert is_running()
        assert served.finish(sent) == (128 + sent if sent == signal.SIGTERM else -sent)
    wait('the end of all processes', lambda: not is_running())


@pytest.mark.parametrize('send', [os.kill, os.killpg])
def test_interrupt_reaches_the_command_once_and_leaves_it_five_seconds(simulator, clock, send):
    script = '''trap 'trap "echo twice" INT; sleep 4; echo clean; sleep 2; echo late' INT
        (echo started; exec sleep 3000000)'''
    with Background(simulator, 'serve', '--clock', clock, '--timeout', '1000h', '--', 'sh', '-c', script) as served:
        wait('the start', lambda: served.out)
        send(served.process.pid, signal.SIGINT)
        assert served.finish() == 128 + signal.SIGTERM and served.out == ['started', 'clean']


@pytest.mark.parametrize('forbidden', ['ptrace', 'pidfd_getfd'])
@pytest.mark.parametrize('verb', [['serve'], ['hunt', '--seeds', 1]])
def test_forbidden_tracing_is_reported(simulator, virtual_clock, tmp_path, verb, forbidden):
    result = run(*PROGRAM, 'forbid', forbidden, simulator, *verb, '--clock', 'virtual', '--', 'touch', 'ran',
                 cwd=tmp_path, code=2)
    assert f'this system forbids tracing ({forbidden}: ' in result.stderr and not (tmp_path / 'ran').exists()


def test_forbidden_namespaces_are_reported(simulator, virtual_clock):
    result = run(*PROGRAM, 'forbid', 'unshare', simulator, 'serve', '--clock', 'exact', '--', 'true', code=2)
    assert 'needs namespaces' in result.stderr


@pytest.mark.parametrize('flags, error', [
    ('serve --clock virtual', 'need a command'),
    ('serve --clock fast -- true', 'fast'),
    ('serve --clock virtual --schedule 1 -- true', '--schedule needs --clock exact'),
    ('serve --double-check -- true', '--double-check needs --clock exact'),
    ('hunt --seeds 1 --double-check -- true', '--double-check needs --clock exact'),
    ('hunt --seeds 1 --clock exact', '--clock needs a command'),
    ('traced -- true', 'internal')])
def test_usage_errors(sim, flags, error):
    assert error in sim(*flags.split(), code=2).stderr


def test_virtual_hunt_outlasts_a_ttl_of_minutes_only_on_request(sim, virtual_clock):
    hunt = 'hunt', '--clock', 'virtual', '--faults', 'cut-off', '--seeds', 2, '--no-shrink'
    output = sim(*hunt, '--outage-max', '10m', '--', *PROGRAM, 'brief_lease', code=1).stdout
    assert "serve --clock virtual --fault 'cut-off for=122" in output and 'the outage was long' in output
    sim(*hunt, '--', *PROGRAM, 'brief_lease')
