#!/usr/bin/env python3
"""Runs a session of a client of etcd against three nodes, and kills their leader when the session asks for it.

usage: run_session.py [--secure [--proxy NAME]] BIN COMMAND...

  --secure      The nodes require client certificates, and authentication is enabled (secure.py has the users). The
                variable SESSION_CERTIFICATES names the directory with members.pem, guest.pem and guest.key.
  --proxy NAME  The session reaches the nodes through nginx, haproxy or haproxy-tcp, and gets the proxy's addresses.

BIN holds lockstepd and lockstepctl. COMMAND is a program that gets one more argument: the nodes' addresses for
clients, with commas between them. It speaks in lines:

  step NAME      What follows is tried under this name. It has passed when the next step begins, or when the
                 program ends with exit code 0.
  skip REASON    There is no such client here.
  kill           Kills the leader with SIGKILL. The answer is its address, in a line.
  restart        Starts it again. The answer is its address, once it follows the new leader.
  pause          Stops the leader with SIGSTOP. The answer is its address.
  resume         Continues it. The answer is its address, once it follows the new leader.

What it writes otherwise, or as errors, is shown if a step fails. Speaks TAP.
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

# Seconds that a session may take, on a busy machine too.
PATIENCE = 240


class Session:
    """A session that runs, and the TAP of it."""

    def __init__(self, cluster: Cluster, options: argparse.Namespace, errors: IO[bytes]) -> None:
        self.cluster = cluster
        self.addresses = {member: f'127.0.0.1:{member.spare_port}' if options.proxy else member.client
                          for member in cluster}
        self.victim: Member  # the member that was last killed or paused
        self.killed: Member | None = None
        self.errors = errors
        self.remarks: list[str] = []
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

    def end(self) -> None:
        # First a chance to stop what has left its group, as PostgreSQL does.
        self.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(5)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)

    def verdict(self, why: str = '') -> None:
        """The step has passed, or failed for this reason."""
        self.count += 1
        print(f"{'not ok' if why else 'ok'} {self.count} - {self.step}", flush=True)
        for line in why.splitlines():
            print(f'# {line}', flush=True)
        self.remarks.clear()

    def answer(self, text: str) -> None:
        assert self.process.stdin
        try:
            self.process.stdin.write(text + '\n')
            self.process.stdin.flush()
        except BrokenPipeError:
            pass  # its exit code tells

    def follow(self) -> None:
        """Until the session ends."""
        assert self.process.stdout
        for line in self.process.stdout:
            word, _, rest = line.strip().partition(' ')
            if word == 'step':
                if self.step:
                    self.verdict()
                self.step = rest
            elif word in ('kill', 'restart', 'pause', 'resume'):
                self.answer(self.control(word))
            elif word == 'skip':
                self.skipped = rest
            else:
                self.remarks.append(line.rstrip())
        code = self.process.wait()
        if code:
            self.errors.seek(0)
            told = self.errors.read().decode(errors='replace').splitlines()
            raise AssertionError('\n'.join([f'the session ends with {code}', *self.remarks[-20:], *told[-40:]]))
        assert self.step or self.skipped, 'the session has tried nothing'
        for member in self.cluster.others(self.killed):
            assert member.is_running(), f'{member} has exited'

    def run(self) -> int:
        """The exit code."""
        why = ''
        try:
            self.follow()
        except AssertionError as error:
            why = f'{error}\n{self.cluster.log_tails()}'
        if self.skipped and not why:
            print(f'1..0 # SKIP {self.skipped}')
            return 0
        self.step = self.step or 'the session begins'
        self.verdict(why)
        print(f'1..{self.count}')
        return 1 if why else 0


def main() -> int:
    parser = argparse.ArgumentParser(usage=__doc__.partition('usage: ')[2])
    parser.add_argument('--secure', action='store_true')
    parser.add_argument('--proxy', choices=proxies.NAMES)
    parser.add_argument('bin')
    parser.add_argument('command', nargs=argparse.REMAINDER)
    options = parser.parse_args()
    if not options.command:
        parser.error('there is no COMMAND')
    if options.proxy and not options.secure:
        parser.error('--proxy needs --secure')
    # Whoever ends this program ends its nodes, too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with Cluster(options.bin, 3) as cluster:
        stack = cluster.cleanup
        if options.secure:
            secure.configure_tls(cluster)
        cluster.start().put('ready', '')
        if options.secure:
            secure.enable_authentication(cluster)
        proxy = proxies.start(options.proxy, cluster) if options.proxy else None
        session = Session(cluster, options, stack.enter_context(tempfile.TemporaryFile()))
        late = threading.Timer(PATIENCE, session.end)
        late.start()
        stack.callback(session.end)
        stack.callback(late.cancel)
        code = session.run()
        if code and proxy:
            for line in proxy.err[-30:]:
                print(f'# {options.proxy}: {line}')
    return code


if __name__ == '__main__':
    sys.exit(main())
