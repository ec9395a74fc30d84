"""What the tests of lockstepctl share: running commands, clusters, a real etcd, and a TCP proxy."""

import base64
import contextlib
import http.client
import json
import os
import select
import shutil
import signal
import socket
import subprocess
import threading
import time
import urllib.error
import urllib.request
from typing import IO, Any, Optional

from nodes import Nodes, despite_elections, free_ports

Json = dict[str, Any]


class Running:
    """A lockstepctl that goes on, and what it has said so far."""

    def __init__(self, command: list[str]) -> None:
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                        stderr=subprocess.PIPE, text=True, start_new_session=True)
        self.out: list[str] = []
        self.err: list[str] = []
        assert self.process.stdout and self.process.stderr
        self.readers = [threading.Thread(target=self.read, args=(stream, lines)) for stream, lines in
                        ((self.process.stdout, self.out), (self.process.stderr, self.err))]
        for reader in self.readers:
            reader.start()

    def read(self, stream: IO[str], lines: list[str]) -> None:
        for line in stream:
            lines.append(line.rstrip('\n'))

    def __enter__(self) -> 'Running':
        return self

    def __exit__(self, *_: object) -> None:
        if self.process.poll() is None:
            self.process.kill()
        self.end()

    def end(self, how: int = 0) -> int:
        """Its exit code, after a signal if one is given."""
        if how:
            self.process.send_signal(how)
        code = self.process.wait(60)
        for reader in self.readers:
            reader.join()
        return code

    def said(self, text: str) -> bool:
        return any(text in line for line in self.err)


class Cluster:
    """Nodes that all run, and lockstepctl with the addresses of all."""

    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self.all = list(nodes.peer)
        self.heal()
        nodes.put('ready', '')

    def command(self, *arguments: str, first: int = 1) -> list[str]:
        order = sorted(self.all, key=lambda node: node != first)
        return [os.path.join(self.nodes.programs, 'lockstepctl'), '--timeout', '20s', '--endpoints',
                ','.join(self.nodes.client[node] for node in order), *arguments]

    def run(self, *arguments: str, code: int = 0, given: bytes = b'') -> str:
        run = subprocess.run(self.command(*arguments), input=given, capture_output=True, check=False)
        assert run.returncode == code, (arguments, run.returncode, run.stderr.decode())
        return run.stdout.decode()

    def explained(self, *arguments: str, code: int) -> str:
        """What it says on standard error."""
        run = subprocess.run(self.command(*arguments), capture_output=True, check=False, text=True)
        assert run.returncode == code, (arguments, run.returncode, run.stderr)
        return run.stderr

    def begin(self, *arguments: str, first: int = 1) -> Running:
        return Running(self.command(*arguments, first=first))

    def leader(self) -> int:
        found: set[int] = set()

        def known() -> bool:
            found.clear()
            found.update(self.nodes.ctl(node, 'status')['nodes'][0].get('leader_id', 0)
                         for node in self.nodes.running)
            return len(found) == 1 and 0 not in found
        self.nodes.wait('a leader', known)
        return found.pop()

    def kill_leader(self) -> None:
        self.heal()  # a test that has failed may have left one dead
        self.nodes.stop(self.leader(), signal.SIGKILL)

    def heal(self) -> None:
        for node in set(self.all) - set(self.nodes.running):
            self.nodes.start(node, self.all)

    def fill(self, prefix: str, count: int, size: int = 1) -> None:
        lines = (json.dumps({'key': f'{prefix}{number:05}', 'value': str(number) * size}) for number in range(count))
        self.run('import', '-', given='\n'.join(lines).encode())


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Api:
    """The JSON gateway of etcd or Lockstep: a view of the data that does not depend on lockstepctl."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def open(self, path: str, body: Json, headers: dict[str, str]) -> http.client.HTTPResponse:
        request = urllib.request.Request(f'http://{self.address}/v3/{path}', json.dumps(body).encode(), headers)
        return self.opener.open(request, timeout=40)

    def call(self, path: str, **body: object) -> Json:
        def send() -> Json:
            try:
                with self.open(path, body, {}) as response:
                    return json.load(response)
            except urllib.error.HTTPError as error:
                if error.code != http.HTTPStatus.SERVICE_UNAVAILABLE:
                    raise
                return json.load(error)

        response = despite_elections(send)
        assert 'code' not in response, response
        return response

    def put(self, key: str, value: str, lease: int = 0) -> int:
        """Returns the revision."""
        return int(self.call('kv/put', key=encoded(key), value=encoded(value), lease=lease)['header']['revision'])

    def delete(self, key: str) -> None:
        self.call('kv/deleterange', key=encoded(key))

    def keys(self) -> dict[str, Json]:
        found = self.call('kv/range', key=encoded('\0'), range_end=encoded('\0')).get('kvs', [])
        return {base64.b64decode(one['key']).decode(): one for one in found}


class Etcd:
    """A single etcd member beside `nodes`, which must be running."""

    def __init__(self, nodes: Nodes) -> None:
        assert shutil.which('etcd'), 'etcd is not in PATH: install the package etcd-server'
        self.nodes = nodes
        self.directory = os.path.join(nodes.folder, 'etcd')
        self.address, self.peer = (f'127.0.0.1:{port}' for port in free_ports(2))

    def __enter__(self) -> 'Etcd':
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        client, peer = f'http://{self.address}', f'http://{self.peer}'
        self.process = subprocess.Popen(
            ['etcd', '--data-dir', self.directory, '--listen-client-urls', client, '--advertise-client-urls', client,
             '--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', f'default={peer}',
             '--heartbeat-interval', '30', '--election-timeout', '300'],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            self.nodes.wait('etcd', self.serves)
        except AssertionError:
            self.stop()
            raise

    def serves(self) -> bool:
        try:
            return 'header' in Api(self.address).call('kv/range', key=encoded('a'))
        except OSError:
            return False

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()


class Proxy:
    """Forwards TCP connections to a local server. It can stall the responses, or cut the server off."""

    def __init__(self, server: str, handshake_seconds: float = 0) -> None:
        self.handshake_seconds = handshake_seconds
        self.port = int(server.split(':')[1])
        self.listener = socket.create_server(('127.0.0.1', 0))
        self.address = f'127.0.0.1:{self.listener.getsockname()[1]}'
        self.changed = threading.Condition()
        self.budget: Optional[int] = None
        self.is_cut = False
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self) -> 'Proxy':
        return self

    def __exit__(self, *_: object) -> None:
        self.cut()
        self.stall_after(None)
        self.listener.shutdown(socket.SHUT_RDWR)

    def cut(self) -> None:
        self.is_cut = True

    def stall_after(self, response_bytes: Optional[int]) -> None:
        """None ends the stall."""
        with self.changed:
            self.budget = response_bytes
            self.changed.notify_all()

    @property
    def stalled(self) -> bool:
        with self.changed:
            return self.budget is not None and self.budget < 0

    def accept(self) -> None:
        with self.listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.forward, args=(self.listener.accept()[0],), daemon=True).start()

    def forward(self, client: socket.socket) -> None:
        with client, contextlib.suppress(OSError), socket.create_connection(('127.0.0.1', self.port)) as server:
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            time.sleep(self.handshake_seconds)
            while True:
                for end in select.select([client, server], [], [])[0]:
                    data = end.recv(4096)
                    if not data or self.is_cut:
                        return
                    with self.changed:
                        if end is server and self.budget is not None:
                            self.budget -= len(data)
                            self.changed.wait_for(lambda: not self.stalled)
                    (client if end is server else server).sendall(data)
