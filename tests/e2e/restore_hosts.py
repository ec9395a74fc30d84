"""Machines on loopback for the tests of backup and restore. ETCDUTL names etcd's restore tool (default: etcdctl)."""

import http.client
import json
import os
import shutil
import subprocess
import tempfile
import time
from base64 import b64decode, b64encode
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, Callable, Iterator

from nodes import free_ports

ETCDUTL = os.environ.get('ETCDUTL', 'etcdctl')
PATIENCE = 60


class Unavailable(AssertionError):
    """A request has failed."""


def run(*command: object, code: int | None = 0, **options: Any) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([str(word) for word in command], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          check=False, timeout=PATIENCE, **options)
    assert code in (None, done.returncode), done
    return done


def encode(text: str) -> str:
    return b64encode(text.encode()).decode()


class Host:
    def __init__(self, number: int, root: Path, programs: Path, ports: list[int]) -> None:
        self.number = number
        self.name = f'm{number}'
        self.root = root / self.name
        self.root.mkdir()
        self.data = self.root / 'data'
        self.programs = programs
        self.peer, self.client = (f'127.0.0.1:{port}' for port in ports)
        self.process: subprocess.Popen[bytes] | None = None

    def spawn(self, *command: object, **options: Any) -> None:
        self.kill()
        with open(self.root / 'log', 'wb') as log:
            self.process = subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, cwd=self.root, **options)

    def etcd_flags(self, election_ms: int = 500) -> list[object]:
        return ['--name', self.name, '--data-dir', self.data, '--listen-peer-urls', f'http://{self.peer}',
                '--listen-client-urls', f'http://{self.client}', '--advertise-client-urls', f'http://{self.client}',
                '--heartbeat-interval', election_ms // 10, '--election-timeout', election_ms]

    def initial(self, members: list['Host']) -> list[str]:
        return ['--initial-advertise-peer-urls', f'http://{self.peer}', '--initial-cluster',
                ','.join(f'{host.name}=http://{host.peer}' for host in members)]

    def start(self, members: list['Host'], *flags: object, **options: Any) -> None:
        """With etcd's flags. Without `members` there are no --initial-* flags."""
        self.spawn(self.programs / 'lockstepd', 'etcd', *self.etcd_flags(),
                   *(self.initial(members) if members else []), *flags, **options)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def has_exited(self) -> bool:
        return self.process is None or self.process.poll() is not None

    def log(self) -> str:
        return (self.root / 'log').read_text(errors='replace')

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        end = time.monotonic() + PATIENCE
        while True:
            is_last = self.has_exited() or time.monotonic() > end
            try:
                if result := condition():
                    return result
            except Unavailable as error:
                what = str(error)
            assert not is_last, f'{self.name}: waited for {what}\n{self.log()[-2500:]}'
            time.sleep(0.05)

    def refuses(self, cause: str, code: int = 3) -> None:
        self.wait('an exit', self.has_exited)
        assert self.process and self.process.returncode == code and cause in self.log(), self.log()[-1500:]

    def call(self, path: str, **request: Any) -> Any:
        try:
            with closing(http.client.HTTPConnection(self.client, timeout=15)) as connection:
                connection.request('POST', f'/v3/{path}', json.dumps(request))
                response = connection.getresponse()
                body = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise Unavailable(f'{path}: {error}') from error
        if response.status != 200:
            raise Unavailable(f'{path}: {body!r}')
        return json.loads(body)

    def retry(self, path: str, **request: Any) -> Any:
        return self.wait(path, lambda: self.call(path, **request))

    def put(self, key: str, value: str) -> Any:
        return self.retry('kv/put', key=encode(key), value=encode(value))['header']

    def keys(self) -> dict[str, str]:
        found = self.retry('kv/range', key='AA==', range_end='AA==').get('kvs', [])
        return {b64decode(each['key']).decode(): b64decode(each['value']).decode() for each in found}

    def has(self, **expected: str) -> None:
        found = self.keys()
        assert found == expected, f'{self.name} differs in {sorted(found.items() ^ expected.items())[:6]}'

    def ctl(self, *arguments: object, code: int | None = 0) -> subprocess.CompletedProcess[str]:
        return run(self.programs / 'lockstepctl', *arguments, code=code)

    def save(self, name: str = 'snapshot') -> Path:
        self.ctl('--endpoints', self.client, 'snapshot', 'save', self.root / name)
        return self.root / name

    def restore(self, snapshot: Path, members: list['Host'], *flags: object) -> None:
        """Stops the member, and replaces its member/ by what etcd's tool restores."""
        self.kill()
        fresh = self.root / 'fresh'
        run(ETCDUTL, 'snapshot', 'restore', snapshot, '--data-dir', fresh, '--name', self.name,
            *self.initial(members), *flags)
        self.data.mkdir(exist_ok=True)
        shutil.rmtree(self.data / 'member', ignore_errors=True)
        (fresh / 'member').rename(self.data / 'member')
        fresh.rmdir()


@contextmanager
def machines(count: int, programs: Path) -> Iterator[list[Host]]:
    with tempfile.TemporaryDirectory(prefix='lockstep-test-') as root:
        ports = free_ports(2 * count)
        hosts = [Host(n + 1, Path(root), programs, ports[2 * n:2 * n + 2]) for n in range(count)]
        try:
            yield hosts
        finally:
            for host in hosts:
                host.kill()


def on_machines(tests: list[Callable[..., None]], programs: Path, names: list[str]) -> dict[str, Callable[[], None]]:
    """For run_tests(): gives each test a new machine for each of its parameters. `names` selects, unless empty."""
    def bind(test: Callable[..., None]) -> Callable[[], None]:
        def bound() -> None:
            with machines(test.__code__.co_argcount, programs) as hosts:
                test(*hosts)
        return bound
    by_name = {test.__name__: bind(test) for test in tests}
    return {name: by_name[name] for name in names or by_name}
