#!/usr/bin/env python3
"""Lock, Campaign and Observe outlive their token, and end with their user's permission.

usage: waiting_calls_test.py BIN

BIN holds lockstepd. Speaks TAP.
"""

import contextlib
import functools
import json
import os
import sys
import time
from typing import Any

from auth_support import FAST, add_user, done, enable, log_in, password
from etcd_members import Member, Members, b64, wait
from nodes import run_tests

NAME = b64('alice/queue')
TOKEN_SECONDS = 3


class Waiters:
    """A call of each kind by alice, which wait behind a key of root."""

    def __init__(self, member: Member, stack: contextlib.ExitStack) -> None:
        self.member = member
        self.as_root('kv/put', key=b64('alice/queue/first'))
        self.connections = {}
        for count, path in enumerate(('election/observe', 'lock/lock', 'election/campaign'), 1):
            self.alice = log_in(member, 'alice')
            self.connections[path] = stack.enter_context(contextlib.closing(member.connect()))
            self.connections[path].request('POST', f'/v3/{path}', json.dumps({'name': NAME}), **self.alice)
            wait(f'{path} waits', lambda: self.queue_length() == count)
        self.observed = self.connections['election/observe'].getresponse()
        assert 'result' in json.loads(self.observed.readline())
        self.as_root('kv/put', key=b64('other'))  # the calls' next reads precede what a test does

    def as_root(self, path: str, **request: object) -> Any:
        return done(self.member.call(path, request, **log_in(self.member, 'root')))

    def queue_length(self) -> int:
        return int(self.as_root('kv/range', key=b64('alice/queue/'), range_end=b64('alice/queue0'))['count'])

    def response(self, path: str) -> Any:
        return json.load(self.connections[path].getresponse())

    def assert_served(self) -> None:
        self.as_root('kv/deleterange', key=b64('alice/queue/first'))
        key = done(self.response('lock/lock'))['key']
        assert json.loads(self.observed.readline())['result']['kv']['key'] == key
        self.as_root('lock/unlock', key=key)
        key = done(self.response('election/campaign'))['leader']['key']
        assert json.loads(self.observed.readline())['result']['kv']['key'] == key

    def assert_denied(self) -> None:
        for error in (self.response('lock/lock'), self.response('election/campaign'),
                      json.loads(self.observed.readline())['error']):
            assert error['message'] == 'etcdserver: permission denied', error
        wait('the waiters have left the queue', lambda: self.queue_length() == 1)


def the_token_expires(waiters: Waiters) -> None:
    time.sleep(1.25 * TOKEN_SECONDS + 1.5)
    assert waiters.member.put('alice/k', **waiters.alice).get('message') == 'etcdserver: invalid auth token'
    waiters.assert_served()


def users_change(waiters: Waiters) -> None:
    add_user(waiters.member, 'bob', **log_in(waiters.member, 'root'))
    waiters.as_root('auth/user/changepw', name='alice', password=password('another'))
    waiters.assert_served()


def the_role_is_revoked(waiters: Waiters) -> None:
    waiters.as_root('auth/user/revoke', name='alice', role='alice')
    waiters.assert_denied()


def the_user_is_deleted(waiters: Waiters) -> None:
    waiters.as_root('auth/user/delete', name='alice')
    waiters.assert_denied()


def main() -> int:
    def run(test: Any, flag: str) -> None:
        with Members([os.path.abspath(os.path.join(sys.argv[1], 'lockstepd')), 'etcd']) as members, \
                contextlib.ExitStack() as stack:
            with open(os.path.join(members.directory, 'secret'), 'w', encoding='ascii') as secret:
                secret.write('s' * 32)
            member = members.start(FAST, flag.format(TOKEN_SECONDS if test is the_token_expires else 300))
            wait('a leader', lambda: 'header' in member.put('k'))
            enable(member)
            test(Waiters(member, stack))

    flags = {'simple token': '--auth-token-ttl={}', 'JWT': '--auth-token=jwt,sign-method=HS256,priv-key=secret,ttl={}s'}
    return run_tests({f'{kind}: {test.__name__.replace("_", " ")}': functools.partial(run, test, flag)
                      for kind, flag in flags.items()
                      for test in (the_token_expires, users_change, the_role_is_revoked, the_user_is_deleted)})


if __name__ == '__main__':
    sys.exit(main())
