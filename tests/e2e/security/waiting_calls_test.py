"""Waiting Lock, Campaign and Observe calls outlive their token, and fail when their user loses the permission."""

import json
import time

import pytest

from harness import b64, ok, wait
from harness.auth import FAST_BCRYPT, INVALID_TOKEN, PERMISSION_DENIED, add_user, enable_auth, log_in, password

pytestmark = pytest.mark.parametrize(
    'token_flag', ['--auth-token-ttl={}', '--auth-token=jwt,sign-method=HS256,priv-key=secret,ttl={}s'],
    ids=['simple token', 'JWT'])


class Waiters:
    """Starts the member, and one call of each kind as alice. The calls wait behind a key that root has put."""

    def __init__(self, member, token_flag, token_ttl=300):
        (member.directory / 'secret').write_text('s' * 32)
        self.member = enable_auth(member.start(FAST_BCRYPT, token_flag.format(token_ttl)))
        self.as_root('kv/put', key=b64('alice/queue/first'))
        self.connections = {}
        for count, path in enumerate(('election/observe', 'lock/lock', 'election/campaign'), 1):
            self.alice = log_in(member, 'alice')
            self.connections[path] = member.send(path, {'name': b64('alice/queue')}, timeout=20, **self.alice)
            wait(f'{path} in the queue', lambda: self.queue_length() == count)
        self.observed = self.connections['election/observe'].getresponse()
        assert 'result' in json.loads(self.observed.readline())
        self.as_root('kv/put', key=b64('other'))  # orders the calls' next reads before the test's first request

    def as_root(self, path, **request):
        return self.member.call(path, request, **log_in(self.member, 'root'))

    def queue_length(self):
        return int(self.as_root('kv/range', key=b64('alice/queue/'), range_end=b64('alice/queue0'))['count'])

    def response(self, path):
        return json.load(self.connections[path].getresponse())

    def assert_served(self):
        self.as_root('kv/deleterange', key=b64('alice/queue/first'))
        key = ok(self.response('lock/lock'))['key']
        assert json.loads(self.observed.readline())['result']['kv']['key'] == key
        self.as_root('lock/unlock', key=key)
        key = ok(self.response('election/campaign'))['leader']['key']
        assert json.loads(self.observed.readline())['result']['kv']['key'] == key


def test_calls_outlive_their_token(etcd_member, token_flag):
    token_ttl = 3
    waiters = Waiters(etcd_member, token_flag, token_ttl)
    time.sleep(1.25 * token_ttl + 1.5)
    assert etcd_member.try_put('alice/k', **waiters.alice).get('message') == INVALID_TOKEN
    waiters.assert_served()


def test_calls_survive_a_new_user_and_a_new_password(etcd_member, token_flag):
    waiters = Waiters(etcd_member, token_flag)
    add_user(etcd_member, 'bob', **log_in(etcd_member, 'root'))
    waiters.as_root('auth/user/changepw', name='alice', password=password('another'))
    waiters.assert_served()


@pytest.mark.parametrize('action, fields', [('revoke', {'role': 'alice'}), ('delete', {})], ids=['role', 'user'])
def test_calls_fail_when_the_role_or_user_is_removed(etcd_member, token_flag, action, fields):
    waiters = Waiters(etcd_member, token_flag)
    waiters.as_root(f'auth/user/{action}', name='alice', **fields)
    for error in (waiters.response('lock/lock'), waiters.response('election/campaign'),
                  json.loads(waiters.observed.readline())['error']):
        assert error['message'] == PERMISSION_DENIED
    wait("the deletion of the waiters' keys", lambda: waiters.queue_length() == 1, 40)  # before their leases expire
