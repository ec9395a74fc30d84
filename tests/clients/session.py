"""Helpers for the Python sessions: the line protocol of run_session.py, and a background writer."""

import itertools
import os
import subprocess
import sys
import threading
import time
from typing import Callable

from harness import wait

# The limit for any wait, in seconds. It allows for a busy machine.
TIMEOUT = 60

# The directory with the certificates, under run_session.py --secure. Otherwise empty.
SECURE = os.environ.get('SESSION_CERTIFICATES', '')


def step(name: str) -> None:
    print(f'step {name}\n', end='', flush=True)


def note(text: str) -> None:
    print(f'note {text}\n', end='', flush=True)


def skip(reason: str) -> None:
    """Ends the session."""
    print('skip', reason, flush=True)
    sys.exit(0)


def control(what: str) -> str:
    print(what, flush=True)
    response = sys.stdin.readline().strip()
    assert response, f'no reply to {what!r}'
    return response


def kill_leader() -> str:
    """Returns the killed member's client address."""
    return control('kill')


def restart() -> str:
    """Starts the killed member again."""
    return control('restart')


def expect(found: object, expected: object) -> None:
    assert found == expected, f'found {found!r}, expected {expected!r}'


class Child:
    """Runs a command, and collects its stdout. Unlike harness.Background, it is killed with the session's group."""

    def __init__(self, *command: str) -> None:
        self.lines: list[str] = []
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        self.thread = threading.Thread(target=self.read, daemon=True)
        self.thread.start()

    def read(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            self.lines.append(line.strip())

    def stop(self) -> None:
        """Sends SIGTERM, so that the command can release its locks."""
        self.process.terminate()
        self.process.wait(TIMEOUT)


class Writer:
    """Puts 0, 1, 2, ... into one key, and never retries a put."""

    def __init__(self, put: Callable[[str], int]) -> None:
        """`put` returns the revision, and raises an exception if the outcome is unknown."""
        self.put = put
        self.revisions: dict[str, int] = {}
        self.unknown: set[str] = set()
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        for number in map(str, itertools.count()):
            if self.stopped.is_set():
                return
            try:
                self.revisions[number] = self.put(number)
            except Exception as error:  # pylint: disable=broad-except
                print(f'put {number}: {error!r}\n', end='', flush=True)  # one write, since other threads print too
                self.unknown.add(number)
                time.sleep(0.05)

    def await_puts(self, count: int) -> None:
        """Waits until `count` more puts have been acknowledged."""
        before = len(self.revisions)
        wait(f'{count} more puts', lambda: len(self.revisions) >= before + count)

    def stop(self) -> None:
        self.stopped.set()
        self.thread.join(TIMEOUT)
        assert not self.thread.is_alive(), 'a put hangs'

    def check(self, events: list[tuple[int, str]]) -> None:
        """Asserts that the events are in order, have each acknowledged put once, and have no other writer's."""
        order = [revision for revision, _ in events]
        assert order == sorted(set(order)), f'revisions out of order, or twice: {order}'
        seen = {value: revision for revision, value in events}
        expect(len(seen), len(events))
        missed = {value: revision for value, revision in self.revisions.items() if seen.get(value) != revision}
        assert not missed, f'put and not seen at their revisions: {missed}'
        phantom = set(seen) - set(self.revisions) - self.unknown
        assert not phantom, f'seen and never put: {phantom}'


def check_remaining(get_remaining: Callable[[], int], granted: int, since: float) -> None:
    """Asserts that a failover has not changed the expiry of a lease granted at `since` for `granted` seconds."""
    time.sleep(max(0.0, since + 4 - time.monotonic()))  # otherwise a reset TTL would go unnoticed
    before = time.monotonic() - since
    remaining = get_remaining()
    after = time.monotonic() - since
    assert granted - after - 3 <= remaining <= granted - before + 1, (
        f'{remaining} s are left of {granted} after {before:.1f} s')
