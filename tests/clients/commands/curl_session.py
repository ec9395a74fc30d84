#!/usr/bin/env python3
"""A session of curl with etcd's API as JSON, for run_session.py.

usage: curl_session.py ADDRESS,ADDRESS,ADDRESS
"""

import shutil
import sys

import json_session
from session import SECURE, Child, skip

STATUS = 'status '
CURL = ['curl', '--silent', '--show-error', '--no-buffer', '--write-out', f'\n{STATUS}%{{http_code}}']
if SECURE:
    CURL += ['--cacert', f'{SECURE}/members.pem', '--cert', f'{SECURE}/guest.pem', '--key', f'{SECURE}/guest.key']


class Curl:
    """One run of curl: a json_session.Call."""

    def __init__(self, url: str, token: str, body: str) -> None:
        self.child = Child(*CURL, *(['--header', f'Authorization: {token}'] if token else []), '--data', body, url)

    @property
    def lines(self) -> list[str]:
        return [line for line in self.child.lines if line and not line.startswith(STATUS)]

    def outcome(self, seconds: float = 0) -> str:
        self.child.thread.join(seconds)
        if self.child.thread.is_alive():
            return ''
        code = self.child.process.wait()
        return f'curl exited with {code}' if code else self.child.lines[-1].removeprefix(STATUS)


if not shutil.which('curl'):
    skip('there is no curl')
json_session.run(Curl, sys.argv[1].split(','))
