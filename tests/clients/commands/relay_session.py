#!/usr/bin/env python3
"""A session with etcd's API as JSON through the HTTP client of another language, for run_session.py.

usage: relay_session.py COMMAND... ADDRESS,ADDRESS,ADDRESS

COMMAND is a relay: it makes all requests with one HTTP client, concurrently. It first writes the line "ready". For each
line "ID URL TOKEN BODY" that it reads (TOKEN may be empty), it sends a POST request and writes:

  ID version MAJOR   the version of HTTP, once the response begins
  ID line TEXT       for each line of the response's body, as it arrives
  ID end OUTCOME     the HTTP status, or a description of the failure
"""

import subprocess
import sys
import threading

import json_session
from session import SECURE, expect, step


class Relayed:
    """A json_session.Call."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.version = ''
        self.lines: list[str] = []
        self.end = ''
        self.ended = threading.Event()

    def outcome(self, seconds: float = 0) -> str:
        self.ended.wait(seconds)
        return self.end


class Relay:
    def __init__(self, command: list[str]) -> None:
        self.calls: list[Relayed] = []
        self.lock = threading.Lock()
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        expect(self.process.stdout.readline(), 'ready\n')
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            number, kind, text = line.rstrip('\n').split(' ', 2)
            call = self.calls[int(number)]
            if kind == 'version':
                call.version = text
            elif kind == 'line':
                call.lines.append(text)
            else:
                call.end = text
                call.ended.set()

    def post(self, url: str, token: str, body: str) -> Relayed:
        with self.lock:
            self.calls.append(Relayed(url))
            print(len(self.calls) - 1, url, token, body, file=self.process.stdin, flush=True)
            return self.calls[-1]


def main() -> None:
    relay = Relay(sys.argv[1:-1])
    json_session.run(relay.post, sys.argv[-1].split(','))
    if SECURE:
        step('the responses came over HTTP/2')
        # Java falls back to HTTP/1.1 for an address at which a TCP proxy has closed a connection during the handshake.
        failed = set()
        for call in relay.calls:
            address = call.url.split('/')[2]
            if not call.version:
                failed.add(address)
            elif address not in failed:
                expect((call.url, call.version), (call.url, '2'))


main()
