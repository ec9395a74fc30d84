"""Writes unique keys through the client Service, and remembers which writes were acknowledged."""

import json
import random
import secrets
import socket
import threading
import time
from contextlib import closing
from http.client import HTTPConnection, HTTPException

from harness import b64, unb64
from watching import background

WRITERS = 3


class Login:
    """A user whose connections share a token. A password check at each reconnect overloads an emulated member."""

    def __init__(self, name, password):
        self.name, self.password, self.token = name, password, ''


class Client:
    """A connection to the JSON gateway of one pod. `tls` is an SSLContext, which verifies the name `host`."""

    def __init__(self, ip, host, tls=None, login=None, timeout=30):
        self.connection = HTTPConnection(host)
        self.connection.auto_open = False
        self.connection.sock = socket.create_connection((ip, 7201), timeout)
        self.connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.connection.sock = tls.wrap_socket(self.connection.sock, server_hostname=host)
        self.headers: dict[str, str] = {}
        self.login = login
        if login:
            login.token = login.token or self.call('auth/authenticate', name=login.name,
                                                   password=login.password)['token']
            self.headers = {'Authorization': login.token}

    def call(self, path, **request):
        self.connection.request('POST', f'/v3/{path}', json.dumps(request), self.headers)
        response = self.connection.getresponse()
        body = response.read()
        if response.status == 401 and self.login:
            self.login.token = ''
        if response.status != 200:
            raise HTTPException(f'{path}: {body!r}')
        return json.loads(body)

    def close(self):
        self.connection.close()


class Load:
    """`addresses()` returns the Service's ready endpoints; `connect(ip, timeout)` returns a Client."""

    def __init__(self, addresses, connect):
        self.addresses, self.connect = addresses, connect
        self.acknowledged: dict[str, tuple[str, int]] = {}  # value and revision by key
        self.times: list[float] = []
        self.is_running = False
        self.threads: list[threading.Thread] = []

    def start(self):
        self.is_running = True
        self.threads = [background(self.write) for _ in range(WRITERS)]

    def stop(self):
        self.is_running = False
        for thread in self.threads:
            thread.join()

    def write(self):
        while self.is_running:
            try:
                with closing(self.connect(random.choice(self.addresses()), 3)) as client:
                    for _ in range(50):  # then another pod gets its turn
                        if not self.is_running:
                            break
                        key, value = f'load/{secrets.token_hex(8)}', secrets.token_hex(8)
                        header = client.call('kv/put', key=b64(key), value=b64(value))['header']
                        self.acknowledged[key] = value, int(header['revision'])
                        self.times.append(time.monotonic())
                        time.sleep(0.2)
            except (OSError, HTTPException, IndexError):
                time.sleep(0.5)

    def revision(self):
        """Returns the revision of the last acknowledged write."""
        return max((revision for _, revision in dict(self.acknowledged).values()), default=0)

    def missing(self, ip):
        """Returns the acknowledged keys that a linearizable read at this pod lacks, or has with another value."""
        expected = dict(self.acknowledged)
        with closing(self.connect(ip, 30)) as client:
            rows = client.call('kv/range', key=b64('load/'), range_end=b64('load0')).get('kvs', [])
        found = {unb64(row['key']): unb64(row['value']) for row in rows}
        return {key for key, (value, _) in expected.items() if found.get(key) != value}
