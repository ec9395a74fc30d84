#!/usr/bin/env python3
"""Runs a session, a program that exercises an etcd client, against three nodes. Kills their leader on request.

usage: run_session.py [--simulated | --standby | --secure [--proxy NAME]] BIN COMMAND...

  --simulated   BIN/lockstep-sim serves the nodes, and its faults replace the signals below.
  --standby     The nodes stay empty, so that they can follow another cluster, and have the default timeouts.
  --secure      The nodes require client certificates, and authentication is enabled (secure.py has the users). The
                variable SESSION_CERTIFICATES names the directory with members.pem, guest.pem and guest.key.
  --proxy NAME  The session reaches the nodes through nginx, haproxy or haproxy-tcp, and gets the proxy's addresses.

BIN is the directory of lockstepd and lockstepctl. COMMAND gets the nodes' comma-separated client addresses as its
last argument, and this directory and tests/e2e in PYTHONPATH. It prints these lines, and reads the replies from stdin:

  step NAME      Starts a test case. The case passes when the next step starts, or when the program exits with 0.
  skip REASON    Reports that the client is not installed.
  note TEXT      Prints TEXT as a comment, also if the step passes.
  kill           Kills the leader with SIGKILL. The reply is its address.
  restart        Restarts that member. The reply is its address, once it follows the new leader.
  pause          Stops the leader with SIGSTOP. The reply is its address.
  resume         Resumes that member. The reply is its address, once it follows the new leader.

All other output of COMMAND is shown if a step fails. Prints TAP.
"""

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import threading
from typing import IO

HERE = os.path.dirname(os.path.abspath(__file__))
E2E = os.path.join(os.path.dirname(HERE), 'e2e')
sys.path.insert(0, E2E)

import proxies  # noqa: E402
import secure  # noqa: E402
from harness import Cluster, Member  # noqa: E402
from simulated import SimulatedCluster  # noqa: E402

# The limit for a session, in seconds. It allows for a busy machine.
TIMEOUT = 240


class Session:
    """Runs the session's program, and reports its steps as TAP."""

    def __init__(self, cluster: Cluster, options: argparse.Namespace, errors: IO[bytes]) -> None:
        self.cluster = cluster
        self.addresses = {member: f'127.0.0.1:{member.spare_port}' if options.proxy else member.client
                          for member in cluster}
        self.victim: Member  # the member that was last killed or paused
        self.killed: Member | None = None
        self.errors = errors
        self.output: list[str] = []
        self.step = ''
        self.skipped = ''
        self.count = 0
        environment = {**os.environ, 'PYTHONPATH': f'{HERE}:{E2E}', 'no_proxy': '127.0.0.1',
                       'SESSION_CERTIFICATES': str(cluster.directory) if options.secure else ''}
        # The program gets its own process group, so that its children can be killed with it.
        self.process = subprocess.Popen([*options.command, ','.join(self.addresses.values())], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=errors, text=True, start_new_session=True,
                                        env=environment)

    def control(self, command: str) -> str:
        """Kills or pauses the leader, or restarts or resumes that member. Returns its address."""
        is_fault = command in ('kill', 'pause')
        if is_fault:
            self.victim = self.cluster.leader()
        getattr(self.victim, command)()
        self.killed = self.victim if command == 'kill' else None
        if not is_fault:
            self.cluster.leader()
        return self.addresses[self.victim]

    def stop(self) -> None:
        # SIGTERM lets the program stop children that have left its group, as PostgreSQL does.
        self.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(5)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)

    def report_step(self, failure: str = '') -> None:
        """Prints the result of the current step, which has passed if `failure` is empty."""
        self.count += 1
        print(f"{'not ok' if failure else 'ok'} {self.count} - {self.step}", flush=True)
        for line in failure.splitlines():
            print(f'# {line}', flush=True)
        self.output.clear()

    def reply(self, text: str) -> None:
        assert self.process.stdin
        try:
            self.process.stdin.write(text + '\n')
            self.process.stdin.flush()
        except BrokenPipeError:
            pass  # serve() reports the exit code

    def serve(self) -> None:
        """Handles the program's lines until it exits. Raises AssertionError if it fails, or if a member has crashed."""
        assert self.process.stdout
        for line in self.process.stdout:
            word, _, rest = line.strip().partition(' ')
            if word == 'step':
                if self.step:
                    self.report_step()
                self.step = rest
            elif word in ('kill', 'restart', 'pause', 'resume'):
                self.reply(self.control(word))
            elif word == 'skip':
                self.skipped = rest
            elif word == 'note':
                print(f'# {rest}', flush=True)
            else:
                self.output.append(line.rstrip())
        code = self.process.wait()
        if code:
            self.errors.seek(0)
            stderr = self.errors.read().decode(errors='replace').splitlines()
            # The error comes first, so that a truncated log still shows it.
            raise AssertionError('\n'.join([f'the session exited with {code}', *stderr[-40:], *self.output[-20:]]))
        assert self.step or self.skipped, 'the session ran no step'
        for member in self.cluster.others(self.killed):
            assert member.is_running(), f'{member} has exited'
        if isinstance(self.cluster, SimulatedCluster):
            self.cluster.stop()
            for line in self.cluster.server.err:
                print(f'# {line}')

    def run(self) -> int:
        """Returns the exit code."""
        failure = ''
        try:
            self.serve()
        except AssertionError as error:
            failure = f'{error}\n{self.cluster.log_tails()}'
        if self.skipped and not failure:
            print(f'1..0 # SKIP {self.skipped}')
            return 0
        self.step = self.step or 'the session begins'
        self.report_step(failure)
        print(f'1..{self.count}')
        return 1 if failure else 0


def main() -> int:
    parser = argparse.ArgumentParser(usage=__doc__.partition('usage: ')[2])
    kind = parser.add_mutually_exclusive_group()
    kind.add_argument('--simulated', action='store_true')
    kind.add_argument('--standby', action='store_true')
    kind.add_argument('--secure', action='store_true')
    parser.add_argument('--proxy', choices=proxies.NAMES)
    parser.add_argument('bin')
    parser.add_argument('command', nargs=argparse.REMAINDER)
    options = parser.parse_args()
    if not options.command:
        parser.error('there is no COMMAND')
    if options.proxy and not options.secure:
        parser.error('--proxy needs --secure')
    # Unwind on SIGTERM, so that the nodes are killed too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with SimulatedCluster(options.bin) if options.simulated else Cluster(options.bin, 3) as cluster:
        stack = cluster.cleanup
        if options.secure:
            secure.configure_tls(cluster)
        if options.standby:
            cluster.flags.clear()
        cluster.start()
        if options.standby:
            cluster.leader()
        elif not options.simulated:
            cluster.put('ready', '')
        if options.secure:
            secure.enable_authentication(cluster)
        proxy = proxies.start(options.proxy, cluster) if options.proxy else None
        session = Session(cluster, options, stack.enter_context(tempfile.TemporaryFile()))
        watchdog = threading.Timer(TIMEOUT, session.stop)
        watchdog.start()
        stack.callback(session.stop)
        stack.callback(watchdog.cancel)
        code = session.run()
        if code and proxy:
            for line in proxy.err[-30:]:
                print(f'# {options.proxy}: {line}')
    return code


if __name__ == '__main__':
    sys.exit(main())
