"""One server: its command line, its process, and requests to it by lockstepctl and HTTP."""

import base64
import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import time
from pathlib import Path
from typing import Any, NamedTuple

from .ports import free_ports
from .process import Background, environment, run, wait

# A member's mode selects the program and its flags.
NATIVE, ETCD_MODE, REAL_ETCD = 'lockstepd', 'lockstepd etcd', 'etcd'
ETCDUTL = os.environ.get('ETCDUTL', 'etcdctl')  # etcd's restore tool
ELECTION_ERRORS = ('etcdserver: no leader', 'etcdserver: leader changed')


def b64(data):
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def unb64(text):
    return base64.b64decode(text).decode()


def ok(response):
    """Asserts that a response of the JSON gateway is not an error, and returns it."""
    assert 'code' not in response, response
    return response


def with_defaults(defaults, arguments):
    """Prepends to `arguments` each default (--name=value) that they do not set. The programs reject repeated flags."""
    words = [str(word) for word in arguments]
    names = {word.partition('=')[0] for word in (words[:words.index('--')] if '--' in words else words)}
    return [flag for flag in defaults if flag.partition('=')[0] not in names] + words


class Response(NamedTuple):
    status: int  # 0 if the connection failed; the body is then the error
    body: str
    headers: Any


class CtlTarget:
    """Runs lockstepctl against a member or a cluster. Arguments override --endpoints and `ctl_flags`."""

    programs: Path
    directory: Path
    ctl_flags: list[str]

    def endpoints(self):
        raise NotImplementedError

    def ctl_command(self, *arguments):
        defaults = [f'--endpoints={self.endpoints()}', *self.ctl_flags]
        return [str(self.programs / 'lockstepctl'), *with_defaults(defaults, arguments)]

    def ctl(self, *arguments, wrapper=(), **options):
        """Has the options and the result of run(), so the command must succeed unless `code` is given."""
        return run(*wrapper, *self.ctl_command(*arguments), cwd=self.directory, **options)

    def ctl_json(self, *arguments, timeout='3s', code=None, **options):
        """Returns the output of --json, also after a failure: its field 'ok' is then false."""
        return json.loads(self.ctl('--json', f'--timeout={timeout}', *arguments, code=code, **options).stdout)

    def ctl_background(self, *arguments, **options):
        return Background(*self.ctl_command(*arguments), cwd=self.directory, **options)


class Member(CtlTarget):
    """A server with its own ports, data directory and log. Tests may change its attributes between starts."""

    def __init__(self, cluster, node_id):
        self.cluster = cluster
        self.id = node_id
        self.name = f'm{node_id}'
        self.mode = cluster.mode
        self.programs = cluster.programs
        self.ctl_flags = cluster.ctl_flags
        self.directory = cluster.directory  # the working directory, which all members share
        self.data_dir = self.directory / str(node_id)
        self.log_file = self.directory / f'{node_id}.log'
        self.client_port, self.peer_port, self.spare_port = free_ports(3)
        self.process: Any = None
        self.is_paused = False
        self.tls = None  # the SSLContext for requests to the client port
        self._log_offset = 0

    def __repr__(self):
        return self.name

    @property
    def client(self):
        return f'127.0.0.1:{self.client_port}'

    @property
    def peer(self):
        return f'127.0.0.1:{self.peer_port}'

    @property
    def client_url(self):
        return f'{self.cluster.client_scheme}://{self.client}'

    @property
    def peer_url(self):
        return f'{self.cluster.peer_scheme}://{self.peer}'

    def endpoints(self):
        return self.client

    # The command line.

    def program(self, programs=None):
        lockstepd = str(Path(programs or self.programs, 'lockstepd'))
        return {NATIVE: [lockstepd], ETCD_MODE: [lockstepd, 'etcd'], REAL_ETCD: ['etcd']}[self.mode]

    def bootstrap_flags(self, peers=None):
        """Returns the flags that list the initial members: `peers`, or by default the whole cluster."""
        peers = list(self.cluster if peers is None else peers)
        if not peers:
            return []
        if self.mode == NATIVE:
            return [f'--node-id={self.id}', *(f'--peer={each.id}={each.peer},{each.client}' for each in peers)]
        return [f'--initial-advertise-peer-urls={self.peer_url}',
                '--initial-cluster=' + ','.join(f'{each.name}={each.peer_url}' for each in peers)]

    def command(self, *flags, peers=None, programs=None, wrapper=()):
        """Returns the command line. `flags` override the cluster's flags, which override the generated ones.

        peers=[] omits the initial members, as --join requires. `programs` selects another release of lockstepd.
        """
        generated = self.bootstrap_flags(peers)
        if self.mode == NATIVE:
            generated = generated or [f'--listen-peer={self.peer}', f'--listen-client={self.client}']
            generated += ['--listen-metrics=off']
        else:
            generated += [f'--name={self.name}', f'--listen-peer-urls={self.peer_url}',
                          f'--listen-client-urls={self.client_url}', f'--advertise-client-urls={self.client_url}']
        defaults = with_defaults([f'--data-dir={self.data_dir}', *generated], self.cluster.flags)
        return [*wrapper, *self.program(programs), *with_defaults(defaults, flags)]

    # The process.

    def spawn(self, *command, env=None, cwd=None, **options):
        """Starts any command as this member's process, without waiting. `options` go to Popen."""
        assert not self.is_running(), f'{self} is already running'
        with open(self.log_file, 'ab') as log:
            self._log_offset = log.tell()
            self.process = subprocess.Popen([str(word) for word in command], env=environment(env), stdout=log,
                                            stderr=log, stdin=subprocess.DEVNULL, cwd=cwd or self.directory, **options)
        self.is_paused = False
        return self

    def start(self, *flags, wait=True, env=None, **options):
        """Starts command(), and by default waits until the client port is open. There may be no leader yet."""
        self.spawn(*self.command(*flags, **options), env=env)
        return self.wait_listening() if wait else self

    def restart(self):
        """Kills the process if it is running, and repeats its command line."""
        self.kill()
        return self.spawn(*self.process.args).wait_listening()

    def run(self, *flags, code=0, env=None, **options):
        """Runs command() until it exits, for --check-config or a start that must fail. Returns a CompletedProcess."""
        return run(*self.command(*flags, **options), code=code, env=env, cwd=self.directory)

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex(('127.0.0.1', self.client_port)) == 0

    def wait(self, what, condition, timeout=60, backoff=False):
        """Waits like wait(), but fails early if the process has exited."""
        def check():
            was_running = self.is_running()
            result = condition()
            assert result or was_running, f'{self} exited while waiting for: {what}\n{self.log()[-1000:]}'
            return result
        return wait(f'{self}: {what}', check, timeout, backoff)

    def wait_listening(self):
        self.wait('an open client port', self.is_listening)
        return self

    def wait_exit(self, timeout=60):
        """Returns the exit code."""
        wait(f'the exit of {self}', lambda: not self.is_running(), timeout)
        return self.process.returncode

    def stop(self):
        """Sends SIGTERM, and returns the exit code."""
        self.process.terminate()
        return self.wait_exit(30)

    def kill(self):
        if self.is_running():
            self.process.kill()
            self.process.wait(30)

    def wipe(self):
        """Kills the process, and deletes the data directory."""
        self.kill()
        if self.data_dir.exists():
            shutil.rmtree(self.data_dir)

    @property
    def node_dir(self):
        """The directory of the node's files, which etcd mode moves into member/."""
        inside = self.data_dir / 'member/lockstep'
        return inside if inside.exists() else self.data_dir

    def value_files(self):
        """Returns the paths of the value files, oldest first."""
        return sorted(self.node_dir.glob('state.db-values_*'), key=lambda path: int(path.name.rpartition('_')[2]))

    def state_bytes(self):
        """Returns the size of state.db and its value files."""
        total = 0
        for path in (self.node_dir / 'state.db', *self.value_files()):
            with contextlib.suppress(FileNotFoundError):
                total += path.stat().st_size
        return total

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)
        # The other threads keep running until one of them is scheduled to handle the signal.
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self.is_paused = True

    def resume(self):
        self.process.send_signal(signal.SIGCONT)
        self.is_paused = False

    def log(self, all_starts=False):
        """Returns stdout and stderr since the last start, or since the first."""
        return self.log_file.read_bytes()[0 if all_starts else self._log_offset:].decode(errors='replace')

    def wait_log(self, text, timeout=60):
        self.wait(f'{text!r} in the log', lambda: text in self.log(), timeout)

    def proc_status(self, field):
        """Returns a numeric field of /proc/PID/status."""
        return int(Path(f'/proc/{self.process.pid}/status').read_text().split(f'\n{field}:')[1].split()[0])

    def memory(self, field='VmRSS'):
        """Returns bytes. VmHWM is the peak resident size, and RssAnon excludes mapped files."""
        return self.proc_status(field) << 10

    def cpu_seconds(self):
        fields = Path(f'/proc/{self.process.pid}/stat').read_text().rpartition(') ')[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf('SC_CLK_TCK')

    # Requests by lockstepctl.

    def status(self):
        """Returns this member's entry of `lockstepctl status`, which lacks most fields if it is unreachable."""
        return self.ctl_json('status')['nodes'][0]

    def get(self, key):
        """Returns the value, None if the key does not exist, or False if the read fails."""
        response = self.ctl_json('get', key)
        return response['ok'] and (response['keys'][0] or {}).get('value')

    def wait_value(self, key, value):
        self.wait(f'the value of {key}', lambda: self.get(key) == value, backoff=True)

    def save_snapshot(self, *flags, name='snapshot'):
        self.ctl('--timeout=120s', *flags, 'snapshot', 'save', self.directory / name)
        return self.directory / name

    def restore(self, snapshot, *flags, peers=None, **options):
        """Restores a snapshot into the data directory: with lockstepctl in native mode, else with etcd's tool."""
        arguments = with_defaults([f'--data-dir={self.data_dir}', *self.bootstrap_flags(peers)], flags)
        if self.mode == NATIVE:
            return self.ctl('snapshot', 'restore', snapshot, *arguments, **options)
        return run(ETCDUTL, 'snapshot', 'restore', snapshot, f'--name={self.name}', *arguments, cwd=self.directory,
                   **options)

    def recover(self, *flags, **options):
        """Runs `lockstepctl recover` on the data directory. The new cluster has the name 'recovered'."""
        return self.ctl('recover', f'--data-dir={self.data_dir}', '--new-cluster-name=recovered',
                        f'--peer-address={self.peer}', f'--client-address={self.client}', *flags, **options)

    # Requests by HTTP. Each function passes its `options` to the one that it builds on.

    def socket(self, port=None, timeout=20):
        return socket.create_connection(('127.0.0.1', port or self.client_port), timeout)

    def connect(self, port=None, tls=None, timeout=40):
        if context := tls or (self.tls if port is None else None):
            return http.client.HTTPSConnection('127.0.0.1', port or self.client_port, timeout=timeout, context=context)
        return http.client.HTTPConnection('127.0.0.1', port or self.client_port, timeout=timeout)

    def request(self, method, path, body=None, headers=None, **options):
        with contextlib.closing(self.connect(**options)) as connection:
            try:
                connection.request(method, path, body, headers or {})
                response = connection.getresponse()
                return Response(response.status, response.read().decode(), response.headers)
            except (OSError, http.client.HTTPException) as error:
                return Response(0, str(error), {})

    def metrics(self, **options):
        """Returns the value of each series, by its name including labels."""
        response = self.request('GET', '/metrics', **options)
        assert response.status == 200, response
        samples = (line.rsplit(' ', 1) for line in response.body.splitlines() if line and line[0] != '#')
        return {series: float(value) for series, value in samples}

    def send(self, path, request=None, headers=None, **options):
        """Posts JSON to /v3/PATH, and returns the connection without reading the response."""
        connection = self.connect(**options)
        connection.request('POST', f'/v3/{path}', json.dumps(request or {}), headers or {})
        return connection

    def try_call(self, path, request=None, **options):
        """Posts JSON to /v3/PATH once, and returns the response or the error object. The connection must succeed."""
        response = self.request('POST', f'/v3/{path}', json.dumps(request or {}), **options)
        assert response.status != 0, f'{self}: {path}: {response.body}'
        return json.loads(response.body)

    def call(self, path, request=None, **options):
        """Returns a successful response. Retries only the errors of an election, which a loaded machine can cause."""
        deadline = time.monotonic() + 40
        while True:
            response = self.try_call(path, request, **options)
            if response.get('message') not in ELECTION_ERRORS or time.monotonic() > deadline:
                return ok(response)
            time.sleep(0.05)

    def retry(self, path, request=None, **options):
        """Returns a successful response. Retries every error, so the request may execute more than once."""
        deadline = time.monotonic() + 60
        while (response := self.request('POST', f'/v3/{path}', json.dumps(request or {}), **options)).status != 200:
            assert self.is_running() and time.monotonic() < deadline, f'{self}: {path}: {response.body}'
            time.sleep(0.05)
        return json.loads(response.body)

    def try_put(self, key, value='v', **options):
        return self.try_call('kv/put', {'key': b64(key), 'value': b64(value)}, **options)

    def put(self, key, value='v', lease=0, **options):
        """Returns the revision."""
        response = self.call('kv/put', {'key': b64(key), 'value': b64(value), 'lease': lease}, **options)
        return int(response['header']['revision'])

    def delete(self, key, **options):
        return self.call('kv/deleterange', {'key': b64(key)}, **options)

    def watch(self, key, **options):
        """Creates a watch, and returns the HTTP response. Each further line of it is one watch response."""
        stream = self.send('watch', {'create_request': {'key': b64(key)}}, **options).getresponse()
        assert json.loads(stream.readline())['result']['created']
        return stream

    def kvs(self, **options):
        """Returns every KeyValue message by its decoded key."""
        response = self.retry('kv/range', {'key': b64('\0'), 'range_end': b64('\0')}, **options)
        return {unb64(kv['key']): kv for kv in response.get('kvs', [])}

    def contents(self, **options):
        """Returns all keys and values, decoded."""
        return {key: unb64(kv.get('value', '')) for key, kv in self.kvs(**options).items()}
