#!/usr/bin/env python3
"""A session of curl with etcd's API as JSON, for run_session.py.

usage: curl_session.py ADDRESS,ADDRESS,ADDRESS
"""

import shutil
import sys

import json_session
from session import SECURE, Running, skip

STATUS = 'status '
CURL = ['curl', '--silent', '--show-error', '--no-buffer', '--write-out', f'\n{STATUS}%{{http_code}}']
if SECURE:
    CURL += ['--cacert', f'{SECURE}/members.pem', '--cert', f'{SECURE}/guest.pem', '--key', f'{SECURE}/guest.key']


class Curl:
    """One run of curl: a json_session.Call."""

    def __init__(self, url: str, token: str, body: str) -> None:
        self.running = Running(*CURL, *(['--header', f'Authorization: {token}'] if token else []), '--data', body, url)

    @property
    def lines(self) -> list[str]:
        return [line for line in self.running.lines if line and not line.startswith(STATUS)]

    def outcome(self, seconds: float = 0) -> str:
        self.running.thread.join(seconds)
        if self.running.thread.is_alive():
            return ''
        code = self.running.process.wait()
        return f'curl ends with {code}' if code else self.running.lines[-1].removeprefix(STATUS)


if not shutil.which('curl'):
    skip('there is no curl')
json_session.run(Curl, sys.argv[1].split(','))
