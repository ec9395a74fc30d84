#!/usr/bin/env python3
"""lockstepctl lock, elect and watch: one job at a time, terminals, a partitioned member, nested calls.

usage: ctl_lock_test.py BIN [TEST...]

BIN holds lockstepd and lockstepctl. Speaks TAP.
"""

import contextlib
import functools
import os
import select
import signal
import subprocess
import sys
import tempfile
from typing import Callable

from ctl_support import Api, Cluster, Proxy, Running, encoded
from nodes import TIMING, Nodes, run_tests

# Holds a file lock for as long as any of its processes lives. $2 is its handler of SIGTERM. It exits after a
# minute, or when the file is removed.
WORKER = '''exec 9<"$1"; flock 9; trap "$2" TERM; echo started
i=0; while [ -e "$1" ] && [ $((i += 1)) -lt 200 ]; do sleep 0.3; done'''
SLOW_EXIT = 'trap "" TERM; sleep 1; echo stopped; exit'
NO_EXIT = 'echo ignored'
# Runs it as an orphan in a session of its own.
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


def hand_over(cluster: Cluster, event: Callable[[Running, Proxy], None], handler: str, wrapper: str = DETACHED,
              hold: tuple[str, ...] = ('lock', 'job')) -> Running:
    """Runs WORKER under a lock and causes `event`. The next holder must find none of its processes alive."""
    with Proxy(cluster.nodes.client[1]) as proxy, tempfile.NamedTemporaryFile(dir=cluster.nodes.folder) as file:
        with Running([cluster.command()[0], '--endpoints', proxy.address, *hold, '--ttl', '5s', '--',
                      'sh', '-c', wrapper, 'sh', 'sh', '-c', WORKER, 'sh', file.name, handler]) as first:
            try:
                cluster.nodes.wait('the job', lambda: 'started' in first.out)
                with cluster.begin(*hold, '--', 'flock', '--nonblock', file.name, 'true') as second:
                    cluster.nodes.wait('the waiter', lambda: queued(cluster, 'job') == 2 or second.process.poll())
                    event(first, proxy)
                    assert second.end() == 0, ('two jobs ran', first.err, second.err)
            finally:
                file.close()
                if first.process.poll() is None:
                    os.killpg(first.process.pid, signal.SIGCONT)
            first.end()
    return first


def queued(cluster: Cluster, name: str) -> int:
    return sum(key.startswith(name + '/') for key in Api(cluster.nodes.client[1]).keys())


def a_signal_reaches_all_descendants(cluster: Cluster) -> None:
    for wrapper, hold in (('"$@"; true', ('lock', 'job')), (DETACHED, ('elect', 'job', 'me'))):
        first = hand_over(cluster, lambda holder, _: holder.process.terminate(), SLOW_EXIT, wrapper, hold)
        assert first.end() == 128 + signal.SIGTERM and 'stopped' in first.out, (first.out, first.err)


def background_processes_keep_the_lock(cluster: Cluster) -> None:
    def event(holder: Running, _: Proxy) -> None:
        cluster.nodes.wait('the notice', lambda: holder.said('background') or holder.process.poll())
        holder.process.terminate()
    assert hand_over(cluster, event, SLOW_EXIT, '"$@" & exit 7').end() == 7


def a_daemon_outlives_a_normal_exit(cluster: Cluster) -> None:
    with tempfile.NamedTemporaryFile() as file:
        cluster.run('lock', 'daemon', '--', 'sh', '-c', '(setsid "$@" 2>&1 &) | head -1', 'sh',
                    'sh', '-c', WORKER, 'sh', file.name, 'exit')
        assert subprocess.call(['flock', '--nonblock', file.name, 'true']) == 1


def a_job_is_stopped_before_its_lease_expires(cluster: Cluster) -> None:
    first = hand_over(cluster, lambda _, proxy: proxy.cut(), NO_EXIT)
    assert 'ignored' in first.out and first.said('was lost') and first.end() != 0, (first.out, first.err)


def lockstepctl_is_killed(cluster: Cluster) -> None:
    assert 'ignored' in hand_over(cluster, lambda holder, _: holder.process.kill(), NO_EXIT).out


def the_process_group_is_suspended(cluster: Cluster) -> None:
    assert hand_over(cluster, lambda holder, _: os.killpg(holder.process.pid, signal.SIGSTOP), NO_EXIT).end() != 0


def the_supervisor_is_killed(cluster: Cluster) -> None:
    first = hand_over(cluster, lambda holder, _: os.kill(int(holder.out[0]), signal.SIGKILL), NO_EXIT,
                      'echo $PPID; ' + DETACHED)
    assert first.end() == 128 + signal.SIGKILL


def is_stopped(screen: bytes) -> bool:
    """Of the process that has printed its ID."""
    pid = int(screen.split(b'<pid ')[1].split(b'>')[0])
    with open(f'/proc/{pid}/stat', encoding='utf-8') as stat:
        return stat.read().rpartition(') ')[2].startswith('T')


def a_job_uses_the_terminal(cluster: Cluster) -> None:
    """Under an interactive shell: input, Ctrl-Z and fg, and a Ctrl-C that arrives once."""
    master, terminal = os.openpty()
    shell = subprocess.Popen(['setsid', '--ctty', 'sh', '-is', *cluster.command(
        'lock', 'tty', '--ttl', '60s', '--', sys.executable, '-c', INTERACTIVE)],
        stdin=terminal, stdout=terminal, stderr=terminal)
    screen = b''
    try:
        for typed, expected in ((b'"$@"\n', b'<ready>'), (b'one\n', b'<one>'), (b'\x03', b'<sigint>'),
                                (b'\x1a', b'Stopped'), (b'fg; echo "<$?>"\ntwo\n', b'<two>'), (b'\n', b'<9>')):
            if typed.startswith(b'fg'):
                # The shell waits for lockstepctl alone. Until the job stops too, it reads what is typed.
                cluster.nodes.wait('the job to stop', lambda: is_stopped(screen))
            os.write(master, typed)
            while expected not in screen:
                assert select.select([master], [], [], 40)[0], (expected, screen)
                screen += os.read(master, 4096)
        assert screen.count(b'<sigint>') == 1, screen
    finally:
        os.close(master)
        os.close(terminal)
        shell.kill()
        shell.wait()


def start(nodes: Nodes, node: int, *flags: str) -> None:
    nodes.start(node, list(nodes.peer), timing=[*TIMING, *flags])


def a_partitioned_member_blocks_nobody(cluster: Cluster) -> None:
    with Nodes(3, cluster.nodes.programs) as nodes, contextlib.ExitStack() as stack:
        listen = dict(nodes.peer)
        proxies = {node: stack.enter_context(Proxy(address)) for node, address in listen.items()}
        nodes.peer = {node: proxy.address for node, proxy in proxies.items()}
        for node, address in listen.items():
            start(nodes, node, '--listen-peer', address)
        three = Cluster(nodes)
        leader = three.leader()
        follower = leader % 3 + 1
        holder = stack.enter_context(three.begin('lock', 'n', first=leader))
        nodes.wait('the lock', lambda: holder.out)
        waiters = [stack.enter_context(three.begin(*hold, '--ttl', '120s', '--', 'true', first=follower))
                   for hold in (['lock', 'n'], ['elect', 'n', 'me'])]
        watch = stack.enter_context(three.begin('watch', 'w', first=follower))
        nodes.wait('the waiters', lambda: queued(three, 'n') == 3 and watch.said('watching'))
        stream = stack.enter_context(Api(nodes.client[follower]).open(
            'watch', {'create_request': {'key': encoded('w')}}, {'Grpc-Metadata-Hasleader': 'true'}))
        assert b'"created":true' in stream.readline()

        proxies[follower].cut()
        assert holder.end(signal.SIGTERM) == 0, holder.err
        nodes.put('w', 'news')
        nodes.wait('the turn of both waiters', lambda: [one.process.poll() for one in waiters] == [0, 0])
        nodes.wait('the event', lambda: watch.out)
        assert b'etcdserver: no leader' in stream.readline()


def check_nested_calls(nodes: Nodes, **variables: str) -> None:
    ctl = ['env', *(f'LOCKSTEP_{name}={value}' for name, value in variables.items()),
           f'LOCKSTEP_ENDPOINTS={nodes.client[1]}', f'PATH={nodes.programs}:{os.environ["PATH"]}', 'lockstepctl']
    script = ['sh', '-c', 'test "$LOCKSTEP_KEY" = "$LOCKSTEP_DATA_KEY" && lockstepctl get "$LOCKSTEP_KEY"']
    with Running([*ctl, 'lock', 'outer', '--', 'lockstepctl', 'elect', 'inner', 'me', '--', *script]) as nested:
        assert nested.end() == 0 and nested.out == ['me'], nested.err
    revision = subprocess.check_output([*ctl, 'put', 'watched', 'v'], text=True).split()[1]
    with Running([*ctl, 'watch', 'watched', '--revision', revision, '--', *script]) as watch:
        nodes.wait('the command', lambda: watch.out or watch.said('the command exited'))
        assert watch.out == ['v'], watch.err
    if 'TLS_KEY' not in variables:  # a command may still name a key file of its own
        with Running([*ctl, 'lock', 'outer', '--', 'env', 'LOCKSTEP_KEY=missing', 'lockstepctl', 'status']) as own:
            assert own.end() == 2, own.err


def lockstepctl_works_inside_a_command(cluster: Cluster) -> None:
    check_nested_calls(cluster.nodes)
    with Nodes(1, cluster.nodes.programs) as nodes:
        cert, key = (os.path.join(nodes.folder, name) for name in ('cert.pem', 'key.pem'))
        subprocess.run(['openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes',
                        '-subj', '/CN=test', '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', key, '-out', cert],
                       check=True, capture_output=True)
        start(nodes, 1, '--cert-file', cert, '--key-file', key, '--trusted-ca-file', cert, '--client-cert-auth', 'on')
        check_nested_calls(nodes, CACERT=cert, CERT=cert, KEY=key)
        check_nested_calls(nodes, CACERT=cert, CERT=cert, TLS_KEY=key, KEY='overridden')
        other = os.path.join(nodes.folder, 'other.pem')
        subprocess.run(['openssl', 'genpkey', '-algorithm', 'ed25519', '-out', other], check=True)
        error = cluster.explained('--cert', cert, '--key', other, 'get', 'a', code=2)
        assert f'{other}: the key does not match the certificate in {cert}' in error, error


def a_permanent_refusal_ends_the_wait(cluster: Cluster) -> None:
    for hold in (['lock', 'n' * 4096], ['elect', 'n' * 4096, 'me']):
        error = cluster.explained(*hold, '--wait', '60s', '--', 'true', code=4)
        assert 'key-bytes-max' in error.splitlines()[-1], error[-500:]


TESTS = [a_signal_reaches_all_descendants, background_processes_keep_the_lock, a_daemon_outlives_a_normal_exit,
         a_job_is_stopped_before_its_lease_expires, lockstepctl_is_killed, the_process_group_is_suspended,
         the_supervisor_is_killed, a_job_uses_the_terminal, a_partitioned_member_blocks_nobody,
         lockstepctl_works_inside_a_command, a_permanent_refusal_ends_the_wait]


def main() -> int:
    with Nodes(1, os.path.abspath(sys.argv[1])) as nodes:
        cluster = Cluster(nodes)
        known = {test.__name__: functools.partial(test, cluster) for test in TESTS}
        return run_tests({name: known[name] for name in sys.argv[2:] or known})


if __name__ == '__main__':
    sys.exit(main())
