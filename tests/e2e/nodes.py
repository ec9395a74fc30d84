"""Real nodes, for tests in Python."""

import functools
import itertools
import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import traceback

TIMING = ['--election-timeout-ms', '300', '--heartbeat-ms', '50']
# The time to connect to a peer follows the election timeout, and on a busy machine handshakes need more.
TLS_TIMING = ['--election-timeout-ms=1500', '--heartbeat-ms=250']
PORTS_IN_BLOCK = 500


@functools.cache
def claimed_ports():
    """Cycles through a block of ports that no other test program uses, as ClaimPorts() of process.cc does."""
    with socket.socket(socket.AF_UNIX) as claim:
        for first in range(10000, 32000, PORTS_IN_BLOCK):
            try:
                claim.bind(f'\0lockstep-test-ports-{first}')
            except OSError:
                continue
            claim.detach()  # the kernel releases the name when this process exits
            return itertools.cycle(range(first, first + PORTS_IN_BLOCK))
    raise AssertionError('too many test programs are running: all ports are claimed')


def is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(('127.0.0.1', port))
        except OSError:
            return False
        return True


def free_ports(count):
    """Free ports of 127.0.0.1, below the ephemeral range. Each call returns different ones."""
    candidates = itertools.islice(claimed_ports(), PORTS_IN_BLOCK)
    ports = list(itertools.islice(filter(is_free, candidates), count))
    assert len(ports) == count, 'no free ports'
    return ports


class Nodes:
    """Machines 1 to `count`, each with a folder and two ports."""

    def __init__(self, count, programs):
        self.programs = programs
        self.folder = tempfile.mkdtemp(prefix='lockstep-test-')
        ports = free_ports(2 * count)
        self.peer = {n: f'127.0.0.1:{ports[2 * n - 2]}' for n in range(1, count + 1)}
        self.client = {n: f'127.0.0.1:{ports[2 * n - 1]}' for n in range(1, count + 1)}
        self.metrics = {}  # the addresses of those that serve metrics
        self.running = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for node in list(self.running):
            self.stop(node, signal.SIGKILL)
        shutil.rmtree(self.folder)

    def start(self, node, members, programs=None, timing=TIMING):
        command = [os.path.join(programs or self.programs, 'lockstepd'), '--node-id', str(node),
                   '--data-dir', os.path.join(self.folder, str(node)),
                   '--listen-metrics', self.metrics.get(node, 'off'), *timing]
        for member in members:
            command += ['--peer', f'{member}={self.peer[member]},{self.client[member]}']
        with open(os.path.join(self.folder, f'{node}.log'), 'ab') as log:
            self.running[node] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self, node, how=signal.SIGTERM):
        process = self.running.pop(node)
        process.send_signal(how)
        process.wait(30)

    def log(self, node):
        with open(os.path.join(self.folder, f'{node}.log'), encoding='utf-8', errors='replace') as log:
            return log.read()

    def ctl(self, node, *arguments, timeout='3s'):
        """What lockstepctl says when it asks this node alone."""
        run = subprocess.run([os.path.join(self.programs, 'lockstepctl'), '--json', '--timeout', timeout,
                              '--endpoints', self.client[node], *arguments],
                             stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                             check=False, text=True)
        return json.loads(run.stdout)

    def leader(self):
        """The one that all running nodes follow."""
        found: list[int] = []

        def one():
            found[:] = {self.ctl(node, 'status')['nodes'][0].get('leader_id') for node in self.running}
            return len(found) == 1 and found[0] in self.running
        self.wait('one leader for all', one)
        return found[0]

    def put(self, key, value):
        """Until a node that runs acknowledges it."""
        self.wait(f'a write of {key}', lambda: any(self.ctl(node, 'put', key, value, timeout='1s')['ok']
                                                   for node in self.running))

    def get(self, node, key):
        """The value, 'refused', or 'denied': the node says that there is none."""
        answer = self.ctl(node, 'get', key)
        if not answer['ok']:
            return 'refused'
        return answer['keys'][0]['value'] if answer['keys'][0] else 'denied'

    def wait(self, what, holds, seconds=40):
        end = time.monotonic() + seconds
        while not holds():
            if time.monotonic() > end:
                logs = '\n'.join(f'--- node {node}\n{self.log(node)[-3000:]}' for node in self.peer
                                 if os.path.exists(os.path.join(self.folder, f'{node}.log')))
                raise AssertionError(f'not in {seconds} s: {what}\n{logs}')
            time.sleep(0.1)


def despite_elections(send, seconds=40):
    """Returns send(), a response of the JSON gateway. Retries while it is refused, without effect, for want of a
    leader: a member that has just started knows none, and a loaded machine causes elections."""
    end = time.monotonic() + seconds
    while True:
        response = send()
        if (response.get('message') not in ('etcdserver: no leader', 'etcdserver: leader changed')
                or time.monotonic() > end):
            return response
        time.sleep(0.05)


class Skip(Exception):
    """A test cannot run here. tests/allowed_skips.toml must list it."""


def describe_failure(error):
    """The location of a failed assertion, and its message or else its source text. Never empty."""
    frame = traceback.extract_tb(error.__traceback__)[-1]
    return f'{os.path.basename(frame.filename)}:{frame.lineno}: {str(error) or frame.line}'


def run_tests(tests):
    """Runs functions by their names and speaks TAP of them. The exit code: 1 if one has failed."""
    failed = 0
    for number, (name, test) in enumerate(tests.items(), 1):
        try:
            test()
            print(f'ok {number} - {name}', flush=True)
        except Skip as reason:
            print(f'ok {number} - {name} # SKIP {reason}', flush=True)
        except AssertionError as error:
            failed += 1
            print(f'not ok {number} - {name}')
            for line in describe_failure(error).splitlines():
                print(f'# {line}', flush=True)
    print(f'1..{len(tests)}')
    return 1 if failed else 0
