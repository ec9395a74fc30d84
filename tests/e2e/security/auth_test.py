#!/usr/bin/env python3
"""Tokens, certificates, snapshots, lockstepctl and the audit log of members with authentication enabled.

usage: auth_test.py BIN

BIN holds lockstepd and lockstepctl. Speaks TAP.
"""

import http.client
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import time

from auth_support import FAST, add_user, done, enable, log_in, password, permission
from etcd_members import AUTHORITY, Certificates, Members, b64, wait
from nodes import Skip, run_tests

INVALID_TOKEN = 'etcdserver: invalid auth token'
DENIED = 'etcdserver: permission denied'


def lockstep(programs, count=1):
    return Members([os.path.join(programs, 'lockstepd'), 'etcd'], count)


def ctl(programs, member, *arguments, stdin='', code=0):
    run = subprocess.run([os.path.join(programs, 'lockstepctl'), f'--endpoints=127.0.0.1:{member.client}', *arguments],
                         cwd=member.directory, input=stdin, capture_output=True, text=True, check=False, timeout=60)
    assert (run.returncode == 0) == (code == 0), f'{arguments}: exit {run.returncode}: {run.stdout}{run.stderr}'
    return run.stdout + run.stderr


def user_flag(user):
    return f'--user={user}:{password(user)}'


def with_token(token):
    return {'headers': {'Authorization': token}}


def check_users(member):
    """They are those of enable()."""
    wait('a login', lambda: 'token' in member.call('auth/authenticate',
                                                   {'name': 'alice', 'password': password('alice')}))
    alice = log_in(member, 'alice')
    done(member.put('alice/k', **alice))
    assert member.put('root/k', **alice)['message'] == DENIED
    assert 'user name is empty' in member.put('alice/k')['message']


def a_token_survives_the_loss_of_the_leader_and_restarts(programs):
    with lockstep(programs, 3) as members:
        members.start(FAST)
        leader = members.leader()
        enable(leader)
        alice = log_in(leader, 'alice')
        leader.kill()
        survivor = next(each for each in members.all if each is not leader)
        wait('a put', lambda: 'header' in survivor.put('alice/k', **alice))
        for member in members.all:
            member.kill()
        members.start(FAST)
        for member in members.all:
            wait('a put', lambda member=member: 'header' in member.put('alice/k', **alice))
            check_users(member)


def a_token_expires_unless_it_is_used(programs):
    with lockstep(programs) as members:
        member = members.start(FAST, '--auth-token-ttl=4')
        enable(member)
        unused, used = log_in(member, 'alice'), log_in(member, 'alice')
        end = time.monotonic() + 6
        while time.monotonic() < end:
            done(member.put('alice/k', **used))
            time.sleep(0.2)
        assert member.put('alice/k', **unused).get('message') == INVALID_TOKEN


def a_certificate_names_the_user_except_at_the_gateway(programs):
    with lockstep(programs) as members:
        files = Certificates(members.directory)
        files.make('ca', extensions=AUTHORITY)
        for name in ('server', 'alice', 'mallory'):
            files.make(name, 'ca')
        member = members.start(FAST, '--cert-file=server.pem', '--key-file=server.key', '--trusted-ca-file=ca.pem',
                               '--client-cert-auth', client='https')
        member.tls = files.context('alice')
        enable(member)
        for name, key, code in (('alice', 'alice/k', 0), ('alice', 'root/k', 1), ('mallory', 'alice/k', 1)):
            output = ctl(programs, member, '--cacert=ca.pem', f'--cert={name}.pem', f'--key={name}.key', 'put', key,
                         'v', code=code)
            assert code == 0 or 'permission denied' in output, output
        assert 'code' in member.put('alice/k')


def lockstepctl_manages_users_and_the_audit_log_tells(programs):
    with lockstep(programs) as members:
        member = members.start(FAST, '--log-level=debug', '--lockstep-settings=audit-log=audit')

        def run(user, *arguments, **options):
            return ctl(programs, member, *([user_flag(user)] if user else []), *arguments, **options)
        assert 'root' in run('', 'auth', 'enable', code=1)
        run('', 'user', 'add', 'root', stdin=password('root') + '\n')
        run('', 'user', 'grant-role', 'root', 'root')
        run('', 'auth', 'enable')
        run('root', 'user', 'add', 'alice', stdin=password('alice') + '\n')
        assert 'only the user name' in run('root', 'user', 'add', 'bob:bob-secret', stdin='x\n', code=1)
        assert '72 bytes' in run('root', 'user', 'add', 'bob', stdin='x' * 73 + '\n', code=1)
        run('root', 'role', 'add', 'app')
        run('root', 'role', 'grant-permission', 'app', 'readwrite', '--prefix', 'alice/')
        run('root', 'user', 'grant-role', 'alice', 'app')
        assert 'app' in run('alice', 'user', 'get', 'alice') and 'alice/' in run('alice', 'role', 'get', 'app')
        run('alice', 'put', 'alice/"\n', 'value-secret')
        assert 'permission denied' in run('alice', 'put', 'other', 'v', code=1)
        assert 'wrong-secret' not in ctl(programs, member, '--user=alice:wrong-secret', 'get', 'alice/k', code=1)
        token = log_in(member, 'alice')['headers']['Authorization']
        run('root', 'user', 'passwd', 'alice', stdin='new-secret\n')
        assert member.put('alice/k', **with_token(token))['message'] == INVALID_TOKEN
        member.process.terminate()
        member.process.wait(30)

        audit = Certificates(members.directory).read('audit').decode()
        records = [(each['user'], each['action'], each['subject']) for each in map(json.loads, audit.splitlines())]
        assert records[-2:] == [('alice', 'put', 'alice/"\n'), ('root', 'user-change-password', 'alice')], records
        for secret in ('-secret', '$2', token.split('.')[0]):
            assert secret not in audit + member.log(), secret


def a_watch_ends_with_its_permission(programs):
    with lockstep(programs) as members:
        member = members.start(FAST)
        enable(member)
        root = log_in(member, 'root')
        connection = member.connect()
        connection.request('POST', '/v3/watch', json.dumps({'create_request': permission('alice')}),
                           **log_in(member, 'alice'))
        stream = connection.getresponse()
        assert json.loads(stream.readline())['result']['created']
        done(member.call('auth/role/revoke', {'role': 'alice', **permission('alice')}, **root))
        done(member.put('alice/k', **root))
        result = json.loads(stream.readline())['result']
        connection.close()
        assert result['canceled'] and DENIED in result['cancel_reason'] and 'events' not in result, result


def an_audit_log_that_cannot_be_written_is_reported(programs):
    with lockstep(programs) as members:
        member = members.start('--lockstep-settings=audit-log=/dev/full')
        wait('an error in the log', lambda: done(member.put('k')) and 'audit-dropped' in member.log())


def a_flood_of_logins_delays_only_its_host(programs):
    def post(host, user):
        connection = http.client.HTTPConnection('127.0.0.1', member.client, 60, (host, 0))
        connection.request('POST', '/v3/auth/authenticate', json.dumps({'name': user, 'password': password(user)}))
        return connection

    with lockstep(programs) as members:
        member = members.start(FAST)
        enable(member)
        root = log_in(member, 'root')
        add_user(member, 'slow', **root)
        done(member.call('auth/user/changepw', {'name': 'slow', 'hashedPassword': b64('$2a$12$' + '.' * 53)}, **root))
        flood = [post('127.0.0.2', 'slow') for _ in range(200)]
        done(member.put('root/k', **root))
        assert 'token' in json.load(post('127.0.0.1', 'alice').getresponse())
        answered = select.select([each.sock for each in flood], [], [], 0)[0]
        assert len(answered) < len(flood) / 2, len(answered)


def a_login_takes_as_long_for_an_unknown_user(programs):
    def hash_ticks(user, secret):
        """The processor time of the node, which does not depend on the machine's load."""
        def ticks():
            with open(f'/proc/{member.process.pid}/stat', encoding='ascii') as stat:
                return sum(map(int, stat.read().split()[13:15]))
        before = ticks()
        response = member.call('auth/authenticate', {'name': user, 'password': secret})
        assert 'authentication failed' in response['message'], response
        return ticks() - before

    with lockstep(programs) as members:
        member = members.start('--bcrypt-cost=11')
        enable(member)
        known = hash_ticks('alice', 'wrong')
        for user, secret in (('nobody', 'wrong'), ('nobody', 'w' * 100), ('alice', 'a\0b')):
            assert hash_ticks(user, secret) > known / 2, (user, secret)


def a_login_waits_until_its_own_deadline(programs):
    def post():
        connection = member.connect(timeout=120)
        connection.request('POST', '/v3/auth/authenticate', json.dumps({'name': 'root', 'password': password('root')}),
                           {'Grpc-Timeout': '120S'})
        return connection

    with lockstep(programs) as members:
        member = members.start('--bcrypt-cost=11')
        enable(member)
        # More than it hashes at a time, so that the last ones are queued during the pause.
        logins = [post() for _ in range(12)]
        assert 'token' in json.load(logins.pop(0).getresponse())
        members.pause([member])
        time.sleep(7.5)
        member.process.send_signal(signal.SIGCONT)
        assert 'token' in json.load(logins[-1].getresponse())


def restore(members, snapshot, *flags):
    member = members.all[0]
    url = f'http://127.0.0.1:{member.peer}'
    subprocess.run(['etcdctl', 'snapshot', 'restore', snapshot, f'--name={member.name}',
                    f'--initial-cluster={member.name}={url}', f'--initial-advertise-peer-urls={url}'],
                   cwd=members.directory, check=True, capture_output=True)
    return members.start(FAST, *flags)


def save(member):
    path = os.path.join(member.directory, 'snapshot')
    subprocess.run(['etcdctl', f'--endpoints=127.0.0.1:{member.client}', user_flag('root'), 'snapshot', 'save', path],
                   check=True, capture_output=True, timeout=60)
    return path


def users_travel_from_and_to_etcd(programs):
    if not shutil.which('etcd') or not shutil.which('etcdctl'):
        raise Skip('there is no etcd')
    with Members(['etcd']) as first, lockstep(programs) as second, Members(['etcd']) as third:
        member = first.start(FAST)
        first.leader()
        enable(member)
        ours = restore(second, save(member))
        check_users(ours)
        check_users(restore(third, save(ours)))

        root = log_in(ours, 'root')
        done(member.put('imported/k', 'v', **log_in(member, 'root')))
        ctl(programs, ours, user_flag('root'), 'import', '--once', '--prefix=imported/',
            f'--from=127.0.0.1:{member.client}', f'--from-user=root:{password("root")}')
        assert ours.call('kv/range', {'key': b64('imported/k')}, **root)['kvs'][0]['value'] == b64('v')


def a_member_is_added_with_authentication_enabled(programs):
    with lockstep(programs, 3) as members:
        late = members.all.pop()
        members.start(FAST)
        leader = members.leader()
        enable(leader)
        root = log_in(leader, 'root')
        follower = next(each for each in members.all if each is not leader)
        done(follower.call('cluster/member/add', {'peerURLs': [f'http://127.0.0.1:{late.peer}']}, **root))
        members.all.append(late)
        members.spawn(late, members.command(late, [FAST, '--initial-cluster-state=existing']))
        wait('it listens', late.is_listening)
        wait('it votes', lambda: all(each.get('name') and not each.get('isLearner')
                                     for each in leader.call('cluster/member/list', **root)['members']))
        check_users(late)


def main():
    programs = os.path.abspath(sys.argv[1])
    tests = (a_token_survives_the_loss_of_the_leader_and_restarts, a_token_expires_unless_it_is_used,
             a_certificate_names_the_user_except_at_the_gateway, lockstepctl_manages_users_and_the_audit_log_tells,
             a_watch_ends_with_its_permission, an_audit_log_that_cannot_be_written_is_reported,
             a_flood_of_logins_delays_only_its_host, a_login_takes_as_long_for_an_unknown_user,
             a_login_waits_until_its_own_deadline, users_travel_from_and_to_etcd,
             a_member_is_added_with_authentication_enabled)
    return run_tests({test.__name__.replace('_', ' '): lambda test=test: test(programs) for test in tests})


if __name__ == '__main__':
    sys.exit(main())
