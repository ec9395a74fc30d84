"""Injects disk and network faults. A wrapper is a command prefix, for `wrapper=` of Member.start() and ctl()."""

import contextlib
import select
import socket
import threading
import time
import weakref
from typing import Callable, Optional

from optional_tools import require

from .process import run


def with_tmpfs(directory, size):
    """Returns a wrapper that mounts a private tmpfs of `size`, such as '16m', on an existing directory."""
    return ['unshare', '--mount', 'sh', '-c', f'mount -t tmpfs -o size={size} none "$0" && exec "$@"', directory]


def can_mount():
    return run(*with_tmpfs('/tmp', '4k'), 'true', code=None).returncode == 0


class SyscallFault:
    """Makes a system call fail or stall under `wrapper`; only for the file `path`, if one is given.

    `action` has the syntax of strace's --inject, such as 'error=EIO:when=2'. `path` is relative to the data directory.
    """

    def __init__(self, member, call, action, path=None):
        require('strace')
        self.trace = member.directory / f'{member.id}.strace'
        # With -D the program stays our child, and strace exits with it. LeakSanitizer does not work under ptrace.
        self.wrapper = ['sh', '-c', 'ASAN_OPTIONS="$ASAN_OPTIONS:detect_leaks=0" exec strace "$@"', 'sh',
                        '-Df', '-o', self.trace, '-e', f'trace={call}', '-e', f'inject={call}:{action}',
                        *(['-P', (member.data_dir / path).resolve()] if path else [])]

    def was_injected(self):
        return self.trace.exists() and '(INJECTED)' in self.trace.read_text()


class Proxy:
    """Forwards TCP connections to a local server. It can stall responses or large writes, or cut the server off."""

    def __init__(self, server: str, handshake_seconds: float = 0) -> None:
        self.handshake_seconds = handshake_seconds
        self.port = int(server.split(':')[1])
        self.listener = socket.create_server(('127.0.0.1', 0))
        self.address = f'127.0.0.1:{self.listener.getsockname()[1]}'
        self.changed = threading.Condition()
        self.budget: Optional[int] = None
        self.counts_requests = False
        self.clients: weakref.WeakSet[socket.socket] = weakref.WeakSet()
        # Called for each connection. Its result may alter the bytes that the client sends.
        self.make_filter: Callable[[], Callable[[bytes], bytes]] = lambda: bytes
        self.is_cut = False
        self.stalls_large_writes = False
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self) -> 'Proxy':
        return self

    def __exit__(self, *_: object) -> None:
        self.cut()
        self.stall_after(None)
        self.stall_large_writes(False)
        self.listener.shutdown(socket.SHUT_RDWR)

    def cut(self) -> None:
        self.is_cut = True

    def disconnect(self) -> None:
        """Closes the current connections, and discards what they have not forwarded."""
        for client in list(self.clients):
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def stall_after(self, count: Optional[int], of_requests: bool = False) -> None:
        """Stalls after forwarding this many more bytes of responses, or of requests. None resumes."""
        with self.changed:
            self.budget, self.counts_requests = count, of_requests
            self.changed.notify_all()

    def stall_large_writes(self, stalls: bool) -> None:
        """Stalls each connection once its client sends 4 KiB in one piece, as a path that drops large packets does."""
        with self.changed:
            self.stalls_large_writes = stalls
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
            ends, poll = {end.fileno(): end for end in (client, server)}, select.poll()
            for end in ends.values():
                poll.register(end, select.POLLIN)
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.clients.add(client)
            alter = self.make_filter()
            time.sleep(self.handshake_seconds)
            while True:
                for end in (ends[number] for number, _ in poll.poll()):
                    size = 1 << 18 if self.budget is None else 4096
                    data = end.recv(size)
                    if not data or self.is_cut:
                        return
                    data = alter(data) if end is client else data
                    for at in range(0, len(data), size):
                        self.hold_back(min(size, len(data) - at), end is client)
                        (client if end is server else server).sendall(data[at:at + size])

    def hold_back(self, size: int, is_request: bool) -> None:
        """Counts a piece, and waits while it must not be forwarded."""
        with self.changed:
            if is_request and size >= 4096:
                self.changed.wait_for(lambda: not self.stalls_large_writes)
            if is_request == self.counts_requests and self.budget is not None:
                self.budget -= size
                self.changed.wait_for(lambda: not self.stalled)
