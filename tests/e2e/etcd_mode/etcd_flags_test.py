#!/usr/bin/env python3
"""etcd's flags far from their defaults, and configurations like those that installers write: what a client sees.

usage: etcd_flags_test.py BIN

BIN holds lockstepd. Speaks TAP.
"""

import http.client
import json
import os
import socket
import sys
import time

from etcd_members import AUTHORITY, Certificates, Members, b64, wait
from nodes import run_tests

TLS = ['--cert-file=server.pem', '--key-file=server.key', '--trusted-ca-file=ca.pem', '--client-cert-auth']


def outcome(response):
    return response.get('message', 'ok').removeprefix('etcdserver: ')


def puts(key_bytes, value_bytes):
    return lambda member: outcome(member.put('k' * key_bytes, 'v' * value_bytes))


def transacts(count):
    operations = [{'request_put': {'key': b64(f'k{i}')}} for i in range(count)]
    return lambda member: outcome(member.call('kv/txn', {'success': operations}))


def reads_history(member):
    for _ in range(3):
        member.put('k')
    return outcome(member.call('kv/range', {'key': b64('k'), 'revision': 2}))


def notifications_in_2_s(member):
    connection = member.connect()
    connection.request('POST', '/v3/watch', json.dumps({'create_request': {'key': 'aw==', 'progress_notify': True}}),
                       {'Grpc-Timeout': '2S'})
    count = connection.getresponse().read().count(b'"result"') - 1
    return 'many' if count > 5 else count


def is_pinged(member):
    """Whether a silent HTTP/2 client is disconnected within 6 s."""
    with socket.create_connection(('127.0.0.1', member.client), 6) as connection:
        connection.sendall(b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0')
        try:
            while connection.recv(4096):
                pass
        except TimeoutError:
            return False
        return True


def allowed_origin(origin):
    return lambda member: member.request('GET', '/version', headers={'Origin': origin})[2].get(
        'Access-Control-Allow-Origin')


def status_for_host(host):
    return lambda member: member.request('POST', '/v3/kv/range', '{"key": "aw=="}', {'Host': host})[0]


def client_urls(member):
    wait('it is ready', lambda: 'ready to serve' in member.log())
    return len(member.call('cluster/member/list')['members'][0]['clientURLs'])


LONG_URLS = ','.join(f'http://{letter * 50}.{"d" * 40}.test:2379' for letter in 'abc')

RANGES = [
    ('--max-request-bytes=100', puts(1, 50), 'ok'),
    ('--max-request-bytes=100', puts(1, 200), 'request is too large'),
    ('--max-request-bytes=104857600', puts(1, 12_000_000), 'ok'),
    ('--max-request-bytes=1572864', puts(1_000_000, 1), 'ok'),
    ('--max-txn-ops=2', transacts(3), 'too many operations in txn request'),
    ('--max-txn-ops=100000', transacts(20_000), 'ok'),
    ('--snapshot-count=1', reads_history, 'ok'),
    ('--snapshot-count=100000000000', reads_history, 'ok'),
    ('--quota-backend-bytes=9000000000000', puts(1, 1), 'ok'),
    ('--auto-compaction-retention=10000', reads_history, 'ok'),
    ('--auto-compaction-retention= --initial-cluster-token= --pre-vote=t --enable-v2', reads_history, 'ok'),
    ('--auto-compaction-mode=revision --auto-compaction-retention=5m', reads_history, 'ok'),
    ('--watch-progress-notify-interval=1ms', notifications_in_2_s, 'many'),
    ('--watch-progress-notify-interval=0s', notifications_in_2_s, 0),
    ('--grpc-keepalive-interval=1s --grpc-keepalive-timeout=1s', is_pinged, True),
    ('--grpc-keepalive-interval=0 --grpc-keepalive-timeout=1s', is_pinged, False),
    ('--enable-grpc-gateway=false', lambda member: member.request('POST', '/v3/kv/range', '{}')[0], 404),
    ('--cors=https://a.test,https://b.test', allowed_origin('https://b.test'), 'https://b.test'),
    ('--cors=https://a.test', allowed_origin('https://b.test'), None),
    ('--host-whitelist=a.test,::1', status_for_host('a.test'), 200),
    ('--host-whitelist=a.test,::1', status_for_host('[::1]:2379'), 200),
    ('--host-whitelist=a.test', status_for_host('a.test.evil.test:2379'), 421),
    ('--host-whitelist=a.test,*', status_for_host('b.test'), 200),
    (f'--advertise-client-urls={LONG_URLS}', client_urls, 2),
    ('--advertise-client-urls=unix://socket:0', client_urls, 1),
    ('--log-level=info', lambda member: member.request('GET', '/version', port=member.peer)[0], 200),
    ('--log-level=info', lambda member: member.request('GET', '/metrics', port=member.peer)[0], 404),
    ('--lockstep-settings=key-bytes-max=8,open-files-max=2000', lambda member: puts(9, 1)(member) == 'ok', False),
]


def a_flag_counts(program, flags, observe, expected):
    with Members(program) as members:
        seen = observe(members.start(*flags.split()))
        assert seen == expected, seen


def own_settings_cannot_change_who_a_member_is(program):
    with Members(program) as members:
        for setting in ('node-id=2', 'trusted-ca-file=', 'nothing=1', 'open-files-max', 'open-files-max=many',
                        'audit-log=no/such/file', 'audit-log=.'):
            code, text = members.check(f'--lockstep-settings={setting}')
            assert code == 2 and setting.split('=')[0] in text, text


def certify(members):
    files = Certificates(members.directory)
    files.make('ca', extensions=AUTHORITY)
    files.make('server', 'ca')
    members.all[0].tls = files.context('server')
    return files


def https_and_a_local_http_port(program):
    """As kubeasz has it."""
    with Members(program) as members:
        files = certify(members)
        member = members.start(*TLS, '--listen-client-urls=https://127.0.0.1:{client},http://127.0.0.1:{spare}',
                               '--host-whitelist=a.test', client='https')
        assert member.request('GET', '/version', port=member.spare)[0] == 421
        assert 'header' in member.put('k')
        assert 'header' in member.put('k', port=member.spare, headers={'Host': 'a.test'})
        assert member.request('GET', '/version', tls=files.context())[0] == 0
        assert member.request('GET', '/version', port=member.client)[0] == 0
        assert 'need no certificate' in member.log()


def a_unix_socket_and_https_metrics(program):
    """As OpenShift has it."""
    with Members(program) as members:
        files = certify(members)
        path = os.path.join(members.directory, '127.0.0.1:0')
        for _ in range(2):  # the second start finds the socket of a killed process
            member = members.start(*TLS, '--listen-client-urls=https://127.0.0.1:{client},unixs://127.0.0.1:0',
                                   '--listen-metrics-urls=https://127.0.0.1:{spare}', client='https')
            wait('metrics', lambda: member.request('GET', '/metrics', port=member.spare, tls=member.tls)[0] == 200)
            assert member.request('GET', '/metrics', port=member.spare, tls=files.context())[0] == 0
            assert member.request('POST', '/v3/kv/range', '{}', port=member.spare, tls=member.tls)[0] == 404
            with socket.socket(socket.AF_UNIX) as plain:
                plain.settimeout(20)
                plain.connect(path)
                with member.tls.wrap_socket(plain) as tls:
                    tls.sendall(b'GET /version HTTP/1.0\r\n\r\n')
                    assert b' 200 ' in tls.recv(4096)
            member.kill()


def a_file_with_a_port_for_http(program):
    """As k3s and RKE2 write it, with spellings from other installers."""
    with Members(program) as members:
        files = certify(members)
        member = members.all[0]
        files.write('config', f'''
name: m0
listen-client-urls: https://127.0.0.1:{member.client}
listen-client-http-urls: https://127.0.0.1:{member.spare}
listen-peer-urls: http://127.0.0.1:{member.peer}
initial-advertise-peer-urls: http://127.0.0.1:{member.peer}
client-transport-security: {{cert-file: server.pem, key-file: server.key, trusted-ca-file: ca.pem}}
heartbeat-interval: 500
election-timeout: 5_000
quota-backend-bytes: 8.589934592e+09
log-format: ""
enable-v2: true
'''.encode())
        members.spawn(member, [*program, '--config-file=config'])
        wait('it listens', member.is_listening)
        wait('its second port', lambda: member.request('GET', '/version', port=member.spare, tls=member.tls)[0])
        assert 'header' in member.put('k', port=member.spare, tls=member.tls)
        assert member.call('maintenance/status')['dbSizeQuota'] == '8589934592'


def a_name_may_have_spaces_and_accents(program):
    with Members(program, 3) as members:
        names = ['node one', 'nöde two', 'm2']
        for member, name in zip(members.all, names):
            member.name = name
        for _ in range(2):
            members.start()
            assert sorted(each['name'] for each in members.leader().call('cluster/member/list')['members']
                          ) == sorted(names)
            assert 'header' in members.leader().put('k')
            for member in members.all:
                member.kill()


def a_survivor_is_forced_into_a_new_cluster(program):
    with Members(program, 3) as members:
        survivor = members.start()
        assert 'header' in members.leader().put('k')
        old = survivor.call('kv/range', {'key': b64('k')})
        for member in members.all:
            member.kill()
        stranger, lost = members.all[1:]
        members.spawn(stranger, members.command(stranger, []))
        clusters = set()
        for flags in (['--force-new-cluster'], ['--force-new-cluster'], []):
            survivor.kill()
            members.spawn(survivor, members.command(survivor, flags))
            wait('it listens', survivor.is_listening)
            read = survivor.call('kv/range', {'key': b64('k')})
            assert read['kvs'][0]['value'] == b64('v') and 'header' in survivor.put('other'), read
            assert [each['name'] for each in survivor.call('cluster/member/list')['members']] == ['m0']
            clusters.add(read['header']['cluster_id'])
        assert len(clusters) == 1 and old['header']['cluster_id'] not in clusters, clusters

        members.all.remove(stranger)
        stranger.kill()
        assert 'member' in survivor.call('cluster/member/add', {'peerURLs': [f'http://127.0.0.1:{lost.peer}']})
        members.spawn(lost, members.command(lost, ['--initial-cluster-state=existing', '--data-dir=empty']))
        wait('it listens', lost.is_listening)
        wait('it has the data', lambda: lost.call('kv/range', {'key': b64('k')}).get('kvs') == read['kvs'])


def advice_about_volumes_can_be_followed(program):
    with Members(program, 3) as members:
        member = members.start()
        for value in 'abcd':  # meanwhile the members' incarnations are committed
            assert 'header' in members.leader().put('k', value)
            assert member.call('kv/range', {'key': b64('k')})['kvs'][0]['value'] == b64(value)

        def refusal(*flags):
            member.kill()
            members.spawn(member, members.command(member, flags))
            return member.process.wait(60), member.log().splitlines()[-1]
        code, text = refusal('--data-dir=empty')
        assert code == 7 and 'etcdctl member add' in member.log() and '--join' not in member.log(), text
        assert not os.path.exists(os.path.join(members.directory, 'empty', 'log.db')), 'it must not have bootstrapped'
        member.peer = member.spare
        code, text = refusal('--lockstep-settings=auto-move=off')
        assert code == 3 and 'auto-move on' in text, text
        assert members.check('--lockstep-settings=allow-empty-cluster=on')[0] == 0


def clients_have_only_unix_sockets(program):
    with Members(program, 2) as members:
        for member in members.all:
            members.spawn(member, members.command(member, [f'--{flag}-client-urls=unix://{member.name}.sock:0'
                                                           for flag in ('listen', 'advertise')]))
        for member in members.all:
            wait('it is ready', lambda member=member: 'ready to serve' in member.log())
            connection = http.client.HTTPConnection('localhost')
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(20)
            connection.sock.connect(os.path.join(members.directory, f'{member.name}.sock:0'))
            for path, request in (('kv/put', {'key': b64('k')}), ('cluster/member/list', {'linearizable': True})):
                connection.request('POST', f'/v3/{path}', json.dumps(request))
                response = connection.getresponse()
                assert response.status == 200, response.read()
                response.read()
            connection.close()


def members_have_two_peer_urls(program):
    with Members(program, 3) as members:
        def urls(member):
            return [f'http://127.0.0.{n}:{member.peer}' for n in (2, 1)]

        def start(member, known, *flags):
            cluster = ','.join(f'{each.name}={url}' for each in known for url in reversed(urls(each)))
            own = ','.join(urls(member))
            members.spawn(member, members.command(member, [
                f'--listen-peer-urls={own}', f'--initial-advertise-peer-urls={own}', f'--initial-cluster={cluster}',
                *flags]))
            wait('it listens', member.is_listening)

        first, second, third = members.all
        for member in (first, second):
            start(member, [first, second])
        assert 'header' in first.put('k')
        wait('it is added', lambda: 'member' in first.call('cluster/member/add', {'peerURLs': urls(third)}))
        start(third, members.all, '--initial-cluster-state=existing')
        wait('it has the data', lambda: third.call('kv/range', {'key': b64('k')}).get('kvs'))
        assert f'peers use only http://127.0.0.1:{third.peer}' in third.log()


def the_log_tells_a_script_whether_it_is_a_member(program):
    """Bitnami's image starts a member and waits for the first of these lines."""
    member_line, removed_line = 'established TCP streaming connection', 'has been permanently removed'
    with Members(program, 3) as members:
        members.start()
        leader = members.leader()
        removed = next(each for each in members.all if each is not leader)
        wait('a member', lambda: member_line in removed.log())
        number = removed.call('maintenance/status')['header']['member_id']
        removed.kill()
        wait('it is removed', lambda: 'members' in leader.call('cluster/member/remove', {'ID': number}))
        before = len(removed.log())
        members.spawn(removed, members.command(removed, []))
        removed.process.wait(60)
        log = removed.log()[before:]
        assert removed_line in log and member_line not in log and 'ready to serve' not in log, log
        members.spawn(removed, members.command(removed, ['--data-dir=/dev/null/data']))
        removed.process.wait(60)
        assert '"level":"fatal"' in removed.log()


def a_restarted_follower_serves_writes_at_once(program):
    with Members(program, 3) as members:
        members.start()
        leader = members.leader()
        follower = next(each for each in members.all if each is not leader)
        for pause in (0, 0.2, 0.5, 0.9, 1.2):  # the leader's backoff grows meanwhile
            follower.kill()
            time.sleep(pause)
            members.spawn(follower, members.command(follower, []))
            wait('it listens', follower.is_listening)
            assert 'header' in follower.call('kv/range', {'key': b64('k')})
            assert 'header' in follower.put('k'), follower.log()[-2000:]


def elections_need_no_timeout(program):
    """The test would give up before the election timeout ends."""
    with Members(program, 3) as members:
        members.start()
        assert 'header' in members.leader().put('k')
        for member in members.all:
            member.kill()
        assert 'header' in members.start('--election-timeout=50000').put('k')
        members.leader().kill()
        assert 'header' in members.leader().put('k')


def main():
    program = [os.path.abspath(os.path.join(sys.argv[1], 'lockstepd')), 'etcd']
    tests = {f'{row[0]}: {row[2]} ({n})': lambda row=row: a_flag_counts(program, *row) for n, row in enumerate(RANGES)}
    for test in (own_settings_cannot_change_who_a_member_is, https_and_a_local_http_port,
                 a_unix_socket_and_https_metrics, a_file_with_a_port_for_http, a_survivor_is_forced_into_a_new_cluster,
                 advice_about_volumes_can_be_followed, clients_have_only_unix_sockets, members_have_two_peer_urls,
                 the_log_tells_a_script_whether_it_is_a_member, a_restarted_follower_serves_writes_at_once,
                 elections_need_no_timeout, a_name_may_have_spaces_and_accents):
        tests[test.__name__.replace('_', ' ')] = lambda test=test: test(program)
    return run_tests(tests)


if __name__ == '__main__':
    sys.exit(main())
