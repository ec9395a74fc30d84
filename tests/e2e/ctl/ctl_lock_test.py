"""lockstepctl lock, elect and watch: mutual exclusion of jobs, terminals, a partitioned member, nested calls."""

import os
import select
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from harness import Background, Proxy, b64, run, wait

# Holds a file lock for as long as any of its processes lives. $2 is its handler of SIGTERM. It exits after a
# minute, or when the file is removed.
WORKER = '''exec 9<"$1"; flock 9; trap "$2" TERM; echo started
i=0; while [ -e "$1" ] && [ $((i += 1)) -lt 200 ]; do sleep 0.3; done'''
SLOW_EXIT = 'trap "" TERM; sleep 1; echo stopped; exit'
NO_EXIT = 'echo ignored'
# Runs WORKER as an orphan in a session of its own.
DETACHED = '(setsid "$@" &); while [ -e "$5" ]; do sleep 0.3; done'
# Echoes lines and reports SIGINT. Python would delay a handler until the next line if the signal came just before
# read(2).
INTERACTIVE = '''import os, signal, threading
signal.signal(signal.SIGINT, signal.SIG_DFL)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
def report():
    while signal.sigwait([signal.SIGINT]): os.write(1, b"<sigint>")
threading.Thread(target=report, daemon=True).start()
print(f"<pid {os.getpid()}><ready>")
while line := input(): print(f"<{line}>")
raise SystemExit(9)'''


@pytest.fixture(scope='module')
def member(new_module_cluster):
    return new_module_cluster().start().leader()


def queue_length(member, name):
    return sum(key.startswith(name + '/') for key in member.kvs())


def interrupt_holder(member, interrupt, handler, wrapper=DETACHED, acquire=('lock', 'job')):
    """Runs WORKER under a lock, calls interrupt(holder, proxy), and returns the holder after its exit.

    The next holder must find no process of WORKER alive.
    """
    with (Proxy(member.client) as proxy, tempfile.NamedTemporaryFile(dir=member.directory) as file,
          Background(member.programs / 'lockstepctl', '--endpoints', proxy.address, *acquire, '--ttl', '5s', '--',
                     'sh', '-c', wrapper, 'sh', 'sh', '-c', WORKER, 'sh', file.name, handler) as holder):
        try:
            wait('the job', lambda: 'started' in holder.out)
            with member.ctl_background(*acquire, '--', 'flock', '--nonblock', file.name, 'true') as waiter:
                wait('the waiter', lambda: queue_length(member, 'job') == 2 or waiter.process.poll())
                interrupt(holder, proxy)
                assert waiter.finish() == 0, ('two jobs ran', holder.err, waiter.err)
        finally:
            file.close()
            if holder.process.poll() is None:
                os.killpg(holder.process.pid, signal.SIGCONT)
        holder.finish()
    return holder


def test_signal_reaches_all_descendants(member):
    for wrapper, acquire in (('"$@"; true', ('lock', 'job')), (DETACHED, ('elect', 'job', 'me'))):
        holder = interrupt_holder(member, lambda holder, _: holder.process.terminate(), SLOW_EXIT, wrapper, acquire)
        assert holder.finish() == 128 + signal.SIGTERM and 'stopped' in holder.out, holder.err


def test_background_processes_keep_the_lock(member):
    def interrupt(holder, _):
        wait('the notice', lambda: holder.logged('background') or holder.process.poll())
        holder.process.terminate()
    assert interrupt_holder(member, interrupt, SLOW_EXIT, '"$@" & exit 7').finish() == 7


def test_daemon_outlives_a_normal_exit(member):
    with tempfile.NamedTemporaryFile() as file:
        member.ctl('lock', 'daemon', '--', 'sh', '-c', '(setsid "$@" 2>&1 &) | head -1', 'sh',
                   'sh', '-c', WORKER, 'sh', file.name, 'exit')
        run('flock', '--nonblock', file.name, 'true', code=1)


def test_job_is_stopped_before_its_lease_expires(member):
    holder = interrupt_holder(member, lambda _, proxy: proxy.cut(), NO_EXIT)
    assert 'ignored' in holder.out and holder.logged('was lost') and holder.finish() != 0, holder.err


def test_job_is_stopped_if_lockstepctl_is_killed(member):
    assert 'ignored' in interrupt_holder(member, lambda holder, _: holder.process.kill(), NO_EXIT).out


def test_job_is_stopped_if_the_process_group_is_suspended(member):
    holder = interrupt_holder(member, lambda holder, _: os.killpg(holder.process.pid, signal.SIGSTOP), NO_EXIT)
    assert holder.finish() != 0


def test_job_is_stopped_if_the_supervisor_is_killed(member):
    holder = interrupt_holder(member, lambda holder, _: os.kill(int(holder.out[0]), signal.SIGKILL), NO_EXIT,
                              'echo $PPID; ' + DETACHED)
    assert holder.finish() == 128 + signal.SIGKILL


def test_job_uses_the_terminal(member):
    """Under an interactive shell, the job gets input, Ctrl-Z and fg, and exactly one SIGINT for Ctrl-C."""
    master, terminal = os.openpty()
    job = member.ctl_command('lock', 'tty', '--ttl', '60s', '--', sys.executable, '-c', INTERACTIVE)
    shell = subprocess.Popen(['setsid', '--ctty', 'sh', '-is', *job], stdin=terminal, stdout=terminal, stderr=terminal)
    screen = b''
    try:
        for typed, expected in ((b'"$@"\n', b'<ready>'), (b'one\n', b'<one>'), (b'\x03', b'<sigint>'),
                                (b'\x1a', b'Stopped'), (b'fg; echo "<$?>"\ntwo\n', b'<two>'), (b'\n', b'<9>')):
            if typed.startswith(b'fg'):
                # The shell waits only for lockstepctl. The job would consume the input until it stops too.
                pid = int(screen.split(b'<pid ')[1].split(b'>')[0])
                wait('the job to stop', lambda: 'State:\tT' in Path(f'/proc/{pid}/status').read_text())
            os.write(master, typed)
            while expected not in screen:
                assert select.select([master], [], [], 40)[0], (expected, screen)
                screen += os.read(master, 4096)
        assert screen.count(b'<sigint>') == 1
    finally:
        os.close(master)
        os.close(terminal)
        shell.kill()
        shell.wait()


def test_clients_leave_a_partitioned_member(new_cluster):
    def start_client(first, *arguments):
        return enter(cluster.ctl_background('--endpoints', cluster.endpoints(first), *arguments))

    cluster = new_cluster(3)
    enter = cluster.cleanup.enter_context
    proxies = {member: enter(Proxy(member.peer)) for member in cluster}
    cluster.flags += [f'--peer={member.id}={proxies[member].address},{member.client}' for member in cluster]
    for member in cluster:
        member.start('--listen-peer', member.peer)
    cluster.put('ready')
    leader = cluster.leader()
    follower = cluster.others(leader)[0]
    holder = start_client(leader, 'lock', 'n')
    wait('the lock', lambda: holder.out)
    waiters = [start_client(follower, *acquire, '--ttl', '120s', '--', 'true')
               for acquire in (['lock', 'n'], ['elect', 'n', 'me'])]
    watch = start_client(follower, 'watch', 'w')
    wait('the waiters', lambda: queue_length(leader, 'n') == 3 and watch.logged('watching'))
    stream = enter(follower.send('watch', {'create_request': {'key': b64('w')}},
                                 {'Grpc-Metadata-Hasleader': 'true'}).getresponse())
    assert b'"created":true' in stream.readline()

    proxies[follower].cut()
    assert holder.finish(signal.SIGTERM) == 0, holder.err
    cluster.put('w', 'news')
    wait('the turn of both waiters', lambda: [waiter.process.poll() for waiter in waiters] == [0, 0])
    wait('the event', lambda: watch.out)
    assert b'etcdserver: no leader' in stream.readline()


def check_nested_calls(member, **variables):
    ctl = ['env', *(f'LOCKSTEP_{name}={value}' for name, value in variables.items()),
           f'LOCKSTEP_ENDPOINTS={member.client}', f'PATH={member.programs}:{os.environ["PATH"]}', 'lockstepctl']
    script = ['sh', '-c', 'lockstepctl get "$LOCKSTEP_DATA_KEY"']
    assert run(*ctl, 'lock', 'outer', '--', 'lockstepctl', 'elect', 'inner', 'me', '--', *script).stdout == 'me\n'
    revision = run(*ctl, 'put', 'watched', 'v').stdout.split()[1]
    with Background(*ctl, 'watch', 'watched', '--revision', revision, '--', *script) as watch:
        wait('the command', lambda: watch.out or watch.logged('the command exited'))
        assert watch.out == ['v'], watch.err


def test_lockstepctl_works_inside_a_command(member, new_cluster):
    check_nested_calls(member)
    secure = new_cluster()
    secure.certificates.make('test')
    cert, key, other = (secure.directory / name for name in ('test.pem', 'test.key', 'other.key'))
    secure.start('--cert-file', cert, '--key-file', key, '--trusted-ca-file', cert, '--client-cert-auth', 'on')
    check_nested_calls(secure[1], CACERT=cert, CERT=cert, TLS_KEY=key)
    run('openssl', 'genpkey', '-algorithm', 'ed25519', '-out', other)
    error = member.ctl('--cert', cert, '--key', other, 'get', 'a', code=2).stderr
    assert f'{other}: the key does not match the certificate in {cert}' in error


def test_permanent_error_ends_the_wait(member):
    for acquire in (['lock', 'n' * 4096], ['elect', 'n' * 4096, 'me']):
        assert 'key-bytes-max' in member.ctl(*acquire, '--wait', '60s', '--', 'true', code=4).stderr.splitlines()[-1]
