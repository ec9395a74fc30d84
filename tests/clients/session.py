"""What the sessions in Python share: how they speak to run_session.py, and the writes that go on meanwhile."""

import itertools
import os
import subprocess
import sys
import threading
import time
from typing import Callable

from harness import wait

# Seconds in which anything must have happened, on a busy machine too.
PATIENCE = 60

# The directory with the certificates, under run_session.py --secure. Otherwise empty.
SECURE = os.environ.get('SESSION_CERTIFICATES', '')


def step(name: str) -> None:
    print('step', name, flush=True)


def skip(reason: str) -> None:
    """Ends the session."""
    print('skip', reason, flush=True)
    sys.exit(0)


def ask(what: str) -> str:
    print(what, flush=True)
    answer = sys.stdin.readline().strip()
    assert answer, f'nobody answers {what!r}'
    return answer


def kill_leader() -> str:
    """The address for clients that it had."""
    return ask('kill')


def restart() -> str:
    """Starts the killed member again."""
    return ask('restart')


def expect(found: object, expected: object) -> None:
    assert found == expected, f'found {found!r}, and not {expected!r}'


class Running:
    """A command that goes on, and the lines that it has written."""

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
        """So that it still gives back what it holds."""
        self.process.terminate()
        self.process.wait(PATIENCE)


class Writer:
    """Puts the numbers from 0 up into one key, each once, whatever becomes of it."""

    def __init__(self, put: Callable[[str], int]) -> None:
        """`put` returns the revision, and raises anything if it does not know that the value was put."""
        self.put = put
        self.revisions: dict[str, int] = {}
        self.unknown: set[str] = set()
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        for number in map(str, itertools.count()):
            if self.over.is_set():
                return
            try:
                self.revisions[number] = self.put(number)
            except Exception as error:  # pylint: disable=broad-except
                print(f'put {number}: {error!r}', flush=True)
                self.unknown.add(number)
                time.sleep(0.05)

    def go_on(self, count: int) -> None:
        """Until so many more have been put."""
        so_far = len(self.revisions)
        wait(f'{count} more puts', lambda: len(self.revisions) >= so_far + count)

    def stop(self) -> None:
        self.over.set()
        self.thread.join(PATIENCE)
        assert not self.thread.is_alive(), 'a put does not end'

    def check(self, events: list[tuple[int, str]]) -> None:
        """Whether the values with their revisions, as somebody saw them, are what this writer was told."""
        order = [revision for revision, _ in events]
        assert order == sorted(set(order)), f'revisions out of order, or twice: {order}'
        seen = {value: revision for revision, value in events}
        expect(len(seen), len(events))
        missed = {value: revision for value, revision in self.revisions.items() if seen.get(value) != revision}
        assert not missed, f'put and not seen at their revisions: {missed}'
        made_up = set(seen) - set(self.revisions) - self.unknown
        assert not made_up, f'seen and never put: {made_up}'


def check_remaining(ask_remaining: Callable[[], int], granted: int, since: float) -> None:
    """Whether a lease, granted at `since` for so many seconds, has as many left as if no leader had died since."""
    time.sleep(max(0.0, since + 4 - time.monotonic()))  # or a lease that began anew would look the same
    before = time.monotonic() - since
    remaining = ask_remaining()
    after = time.monotonic() - since
    assert granted - after - 3 <= remaining <= granted - before + 1, (
        f'{remaining} s are left of {granted} after {before:.1f} s')
