"""Tokens, certificates, snapshots, lockstepctl and the audit log of members with authentication enabled."""

import http.client
import json
import select
import time

import pytest

from harness import AUTHORITY, ETCD_MODE, REAL_ETCD, b64, run, wait
from harness.auth import (FAST_BCRYPT, INVALID_TOKEN, PERMISSION_DENIED, add_user, credentials, enable_auth, log_in,
                          new_token, password, permission, user_flag, with_token)


@pytest.fixture
def member(etcd_member):
    return etcd_member


def check_users(member):
    """Asserts that the permissions of enable_auth() are enforced."""
    member.retry('auth/authenticate', credentials('alice'))
    alice = log_in(member, 'alice')
    member.put('alice/k', **alice)
    assert member.try_put('root/k', **alice)['message'] == PERMISSION_DENIED
    assert 'user name is empty' in member.try_put('alice/k')['message']


def test_token_survives_the_loss_of_the_leader_and_restarts(new_cluster):
    cluster = new_cluster(3, ETCD_MODE).start(FAST_BCRYPT)
    leader = enable_auth(cluster.leader())
    alice = log_in(leader, 'alice')
    leader.kill()
    survivor = cluster.others(leader)[0]
    wait('a put', lambda: 'header' in survivor.try_put('alice/k', **alice))
    cluster.kill()
    for member in cluster.start(FAST_BCRYPT):
        wait('a put', lambda member=member: 'header' in member.try_put('alice/k', **alice))
        check_users(member)


def test_etcd_refuses_a_token_without_waiting_for_its_index(member, new_cluster):
    enable_auth(member.start(FAST_BCRYPT))
    root = log_in(member, 'root')
    for _ in range(50):  # more entries than etcd will have
        member.put('k', **root)
    etcd = new_cluster(1, REAL_ETCD)[1].start(FAST_BCRYPT)
    etcd.retry('kv/range', {'key': b64('k')})
    assert enable_auth(etcd).try_put('k', timeout=5, **log_in(member, 'root'))['message'] == INVALID_TOKEN


def test_token_expires_unless_it_is_used(member):
    enable_auth(member.start(FAST_BCRYPT, '--auth-token-ttl=4'))
    unused, used = log_in(member, 'alice'), log_in(member, 'alice')
    end = time.monotonic() + 6
    while time.monotonic() < end:
        member.put('alice/k', **used)
        time.sleep(0.2)
    assert member.try_put('alice/k', **unused).get('message') == INVALID_TOKEN


def test_certificate_names_the_user_except_at_the_gateway(member):
    member.cluster.client_scheme = 'https'
    files = member.cluster.certificates
    files.make('ca', extensions=AUTHORITY)
    for name in ('server', 'alice', 'mallory'):
        files.make(name, 'ca')
    member.start(FAST_BCRYPT, '--cert-file=server.pem', '--key-file=server.key', '--trusted-ca-file=ca.pem',
                 '--client-cert-auth')
    member.tls = files.context('alice')
    enable_auth(member)
    for name, key, allowed in (('alice', 'alice/k', True), ('alice', 'root/k', False), ('mallory', 'alice/k', False)):
        result = member.ctl('--cacert=ca.pem', f'--cert={name}.pem', f'--key={name}.key', 'put', key, 'v', code=None)
        assert (result.returncode == 0) == allowed
        assert allowed or 'permission denied' in result.stderr
    for flags, what in (([], 'root/k'), (['--prefix'], 'the whole prefix root/k')):
        error = member.ctl('--cacert=ca.pem', '--cert=alice.pem', '--key=alice.key', 'get', 'root/k', *flags, code=4)
        assert f'the user alice (the common name of --cert) may not read {what} ' in error.stderr
    assert 'code' in member.try_put('alice/k')


def test_lockstepctl_user_management_is_audited(member):
    member.start(FAST_BCRYPT, '--log-level=debug', '--lockstep-settings=audit-log=audit')

    def ctl(user, *arguments, stdin='', fails=False):
        result = member.ctl(*([user_flag(user)] if user else []), *arguments, stdin=stdin, code=None)
        assert (result.returncode != 0) == fails, result
        return result.stdout + result.stderr
    assert 'root' in ctl('', 'auth', 'enable', fails=True)
    ctl('', 'user', 'add', 'root', stdin=password('root') + '\n')
    ctl('', 'user', 'grant-role', 'root', 'root')
    ctl('', 'auth', 'enable')
    ctl('root', 'user', 'add', 'alice', stdin=password('alice') + '\n')
    assert 'only the user name' in ctl('root', 'user', 'add', 'bob:bob-secret', stdin='x\n', fails=True)
    assert '72 bytes' in ctl('root', 'user', 'add', 'bob', stdin='x' * 73 + '\n', fails=True)
    ctl('root', 'role', 'add', 'app')
    ctl('root', 'role', 'grant-permission', 'app', 'readwrite', '--prefix', 'alice/')
    ctl('root', 'user', 'grant-role', 'alice', 'app')
    assert 'app' in ctl('alice', 'user', 'get', 'alice') and 'alice/' in ctl('alice', 'role', 'get', 'app')
    ctl('alice', 'put', 'alice/"\n', 'value-secret')
    assert 'permission denied' in ctl('alice', 'put', 'other', 'v', fails=True)
    assert 'wrong-secret' not in ctl('', '--user=alice:wrong-secret', 'get', 'alice/k', fails=True)
    token = new_token(member, 'alice')
    ctl('root', 'user', 'passwd', 'alice', stdin='new-secret\n')
    assert member.try_put('alice/k', **with_token(token))['message'] == INVALID_TOKEN
    member.stop()

    audit = (member.directory / 'audit').read_text()
    records = [(each['user'], each['action'], each['subject']) for each in map(json.loads, audit.splitlines())]
    assert records[-2:] == [('alice', 'put', 'alice/"\n'), ('root', 'user-change-password', 'alice')], records
    for secret in ('-secret', '$2', token[:16]):
        assert secret not in audit + member.log(), secret


def test_watch_is_canceled_when_permission_is_revoked(member):
    enable_auth(member.start(FAST_BCRYPT))
    root = log_in(member, 'root')
    connection = member.send('watch', {'create_request': permission('alice')}, **log_in(member, 'alice'))
    stream = connection.getresponse()
    assert json.loads(stream.readline())['result']['created']
    member.call('auth/role/revoke', {'role': 'alice', **permission('alice')}, **root)
    member.put('alice/k', **root)
    result = json.loads(stream.readline())['result']
    assert 'lost its permission' in json.loads(stream.readline())['error']['message']
    connection.close()
    assert result['canceled'] and PERMISSION_DENIED in result['cancel_reason'] and 'events' not in result, result


def test_audit_log_that_cannot_be_written_is_reported(member):
    member.start('--lockstep-settings=audit-log=/dev/full')
    wait('an error in the log', lambda: member.put('k') and 'audit-dropped' in member.log())


def test_flood_of_logins_delays_only_its_host(member):
    def post(host, user):
        connection = http.client.HTTPConnection('127.0.0.1', member.client_port, 60, (host, 0))
        connection.request('POST', '/v3/auth/authenticate', json.dumps(credentials(user)))
        return connection

    enable_auth(member.start(FAST_BCRYPT))
    root = log_in(member, 'root')
    add_user(member, 'slow', **root)
    member.call('auth/user/changepw', {'name': 'slow', 'hashedPassword': b64('$2a$12$' + '.' * 53)}, **root)
    flood = [post('127.0.0.2', 'slow') for _ in range(200)]
    member.put('root/k', **root)
    assert 'token' in json.load(post('127.0.0.1', 'alice').getresponse())
    responded = select.select([each.sock for each in flood], [], [], 0)[0]
    assert len(responded) < len(flood) / 2, len(responded)


def test_login_takes_as_long_for_an_unknown_user(member):
    def login_seconds(user, secret):
        """Measures CPU time, which does not depend on the machine's load."""
        before = member.cpu_seconds()
        response = member.try_call('auth/authenticate', {'name': user, 'password': secret})
        assert 'authentication failed' in response['message'], response
        return member.cpu_seconds() - before

    enable_auth(member.start('--bcrypt-cost=11'))
    known = login_seconds('alice', 'wrong')
    for user, secret in (('nobody', 'wrong'), ('nobody', 'w' * 100), ('alice', 'a\0b')):
        assert login_seconds(user, secret) > known / 2, (user, secret)


def test_login_waits_as_long_as_its_client(member):
    enable_auth(member.start('--bcrypt-cost=11'))
    # The member hashes fewer passwords at a time, so the last ones are queued during the pause.
    logins = [member.send('auth/authenticate', credentials('root'), headers, timeout=120)
              for headers in [{'Grpc-Timeout': '120S'}, {}] * 6]
    assert 'token' in json.load(logins.pop(0).getresponse())
    member.pause()
    time.sleep(7.5)
    member.resume()
    for login in logins[-2:]:
        assert 'token' in json.load(login.getresponse())


def test_snapshots_carry_users_from_and_to_etcd(new_cluster):
    def migrate(source, mode):
        snapshot = source.directory / 'snapshot'
        run('etcdctl', f'--endpoints={source.client}', user_flag('root'), 'snapshot', 'save', snapshot)
        target = new_cluster(1, mode)[1]
        target.restore(snapshot)
        return target.start(FAST_BCRYPT)

    member = enable_auth(new_cluster(1, REAL_ETCD).start(FAST_BCRYPT).leader())
    ours = migrate(member, ETCD_MODE)
    check_users(ours)
    check_users(migrate(ours, REAL_ETCD))

    root = log_in(ours, 'root')
    member.put('imported/k', 'v', **log_in(member, 'root'))
    ours.ctl(user_flag('root'), 'import', '--once', '--prefix=imported/',
             f'--from={member.client}', f'--from-user=root:{password("root")}')
    assert ours.call('kv/range', {'key': b64('imported/k')}, **root)['kvs'][0]['value'] == b64('v')


def test_member_is_added_with_authentication_enabled(new_cluster):
    cluster = new_cluster(2, ETCD_MODE).start(FAST_BCRYPT)
    leader = enable_auth(cluster.leader())
    root = log_in(leader, 'root')
    follower = cluster.others(leader)[0]
    late = cluster.add()
    follower.call('cluster/member/add', {'peerURLs': [late.peer_url]}, **root)
    late.start(FAST_BCRYPT, '--initial-cluster-state=existing')
    wait('it votes', lambda: all(each.get('name') and not each.get('isLearner')
                                 for each in leader.call('cluster/member/list', **root)['members']))
    check_users(late)
