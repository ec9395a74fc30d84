"""Talks to the drivers: one process for each client library, which holds any number of clients.

A driver reads lines `CALL CLIENT COMMAND ARGUMENT...`, and executes them concurrently:

  connect ADDRESS [USER PASSWORD]   creates CLIENT, with default settings except for larger messages and timeouts
  watch PREFIX REVISION [leader]    with previous values; `leader` requires a leader, if the library can
  keep-alive TTL                    grants a lease, and keeps renewing it
  delete PREFIX                     with previous values; reports the event `repeated` if it has deleted nothing
  txn KEY                           a transaction that puts an empty value
  put KEY BYTES, list PREFIX, close

It prints lines `CALL KIND TEXT` with what an application would see:

  created, event KEY@REVISION, renewed
  done                              the library's function has returned
  retry ERROR                       the library reports an error, and tries again
  error ERROR                       the call has ended
"""

import itertools
import subprocess
import tempfile
import threading
from typing import Any

LANGUAGES = ('Go', 'Java', 'Node.js', 'Python')

Reports = dict[str, list[str]]  # the texts of one call, by kind


class Driver:
    def __init__(self, command):
        self.errors = tempfile.TemporaryFile('a+')
        self.process: Any = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                             stderr=self.errors, text=True)
        self.calls: dict[int, Reports] = {}
        self.numbers = itertools.count()
        self.lock = threading.Lock()
        threading.Thread(target=self.read, daemon=True).start()

    def close(self):
        self.process.kill()
        self.process.wait()

    def read(self):
        for line in self.process.stdout:
            call, kind, *text = line.split()
            self.calls[int(call)][kind].append(' '.join(text))

    def check_running(self):
        if self.process.poll() is not None:
            self.errors.seek(0)
            raise AssertionError(f'{self.process.args} has exited:\n{self.errors.read()[-2000:]}')

    def send(self, *words):
        """Starts a call. Returns its reports, which grow as they arrive."""
        self.check_running()
        with self.lock:
            call = next(self.numbers)
            self.calls[call] = {kind: [] for kind in ('created', 'event', 'renewed', 'done', 'retry', 'error')}
            print(call, *words, file=self.process.stdin, flush=True)
        return self.calls[call]
