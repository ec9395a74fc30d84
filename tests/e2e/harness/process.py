"""Runs commands, waits for conditions, and samples the memory of a process."""

import os
import shlex
import subprocess
import threading
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
MIB = 1 << 20


def wait(what, condition, timeout=60, backoff=False):
    """Polls condition() until it returns a true value, and returns that value.

    With `backoff`, the pauses grow. Use it for a condition that starts processes, and that stays true once it is.
    """
    start = time.monotonic()
    while not (result := condition()):
        elapsed = time.monotonic() - start
        if elapsed > timeout:
            raise AssertionError(f'timed out after {timeout} s waiting for: {what}')
        time.sleep(0.05 + (min(elapsed / 4, 0.5) if backoff else 0))
    return result


def environment(variables):
    # pytest removes a variable after each test, perhaps while another thread is here.
    inherited = {name: value for name in os.environ if (value := os.environ.get(name)) is not None}
    return {**inherited, **{name: str(value) for name, value in (variables or {}).items()}}


def run(*command, code=0, stdin='', env=None, timeout=120, **options):
    """Runs a command, and returns a CompletedProcess whose stdout and stderr are text.

    The exit code must equal `code`, unless that is None. `stdin` is text or bytes. `env` adds to the environment.
    """
    words = [str(word) for word in command]
    try:
        raw = subprocess.run(words, input=stdin.encode() if isinstance(stdin, str) else stdin, env=environment(env),
                             capture_output=True, check=False, timeout=timeout, **options)
    except subprocess.TimeoutExpired as error:
        raise AssertionError(f'{error}\n{error.stderr!r}') from None
    out, err = (data.decode(errors='replace') for data in (raw.stdout, raw.stderr))
    if code not in (None, raw.returncode):
        raise AssertionError(f'{shlex.join(words)} exited with {raw.returncode}, not {code}\n{err}{out[-4000:]}')
    return subprocess.CompletedProcess(words, raw.returncode, out, err)


class Background:
    """Runs a command in a new session, and collects its lines in `out` and `err`. Leaving `with` kills it."""

    def __init__(self, *command, env=None, **options):
        self.process = subprocess.Popen([str(word) for word in command], env=environment(env), text=True,
                                        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                        start_new_session=True, **options)
        self.out: list[str] = []
        self.err: list[str] = []
        self._readers = [threading.Thread(target=self._read, args=pair, daemon=True)
                         for pair in ((self.process.stdout, self.out), (self.process.stderr, self.err))]
        for reader in self._readers:
            reader.start()

    @staticmethod
    def _read(stream, lines):
        with stream:
            for line in stream:
                lines.append(line.rstrip('\n'))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.finish()

    def finish(self, signal=None):
        """Sends the signal, if any. Waits for the exit and for the end of the output, and returns the exit code."""
        if signal:
            self.process.send_signal(signal)
        code = self.process.wait(60)
        for reader in self._readers:
            reader.join(60)
            assert not reader.is_alive(), 'a child of the command still holds its output open'
        return code

    def logged(self, text):
        return any(text in line for line in self.err)


class Repeater:
    """Calls step() repeatedly on a thread, within a `with` block. Leaving the block raises the thread's error."""

    interval = 0.0

    def step(self):
        raise NotImplementedError

    def __enter__(self):
        self._stopped = threading.Event()
        self._error = None
        self._thread = threading.Thread(target=self._repeat)
        self._thread.start()
        return self

    def _repeat(self):
        try:
            while not self._stopped.wait(self.interval):
                self.step()
        except Exception as error:
            self._error = error

    def __exit__(self, *_):
        self._stopped.set()
        self._thread.join()
        if self._error:
            raise self._error


class MemoryPeak(Repeater):
    """Samples member.memory(field). `growth` is the largest increase over `baseline`, in bytes."""

    interval = 0.005

    def __init__(self, member, field='RssAnon'):
        self.member, self.field = member, field
        self.baseline = member.memory(field)
        self.growth = 0

    def step(self):
        self.growth = max(self.growth, self.member.memory(self.field) - self.baseline)
