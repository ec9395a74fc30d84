"""A user at its limit is refused by that limit's name, and the limits survive restarts, backups and a switchover."""

import json
import tarfile

import grpc  # type: ignore[import]
import pytest

from harness import ETCD_MODE, REAL_ETCD, b64, wait
from harness.auth import FAST_BCRYPT, add_user, enable_auth, log_in, new_token, password, user_flag
from harness.rpc import MODULES, TIMEOUT_S, Client
from harness.standby import follow, switch_over

ROOT = user_flag('root')
EXHAUSTED = grpc.StatusCode.RESOURCE_EXHAUSTED


@pytest.fixture
def member(new_cluster):
    return enable_auth(new_cluster().start(FAST_BCRYPT).leader())


def set_limits(member, *flags, **options):
    return member.ctl(ROOT, 'user', 'set-limits', 'alice', *flags, **options)


def limits(member, user='root'):
    return member.ctl_json(user_flag(user), 'user', 'get', 'alice', timeout='20s').get('limits')


def exceeded(response):
    """Returns the name of the limit that has refused a JSON request."""
    assert response.get('code') == EXHAUSTED.value[0], response
    return response['message'].removeprefix('etcdserver: user limit exceeded: ')


def use_up_limits(member):
    alice = log_in(member, 'alice')
    member.put('alice/1', 'x' * 93, **alice)
    member.call('lease/grant', {'TTL': 600}, **alice)
    set_limits(member, '--bytes=150', '--keys=2', '--leases=1', '--watches=5', '--weight=3')
    member.put('alice/2', '', **alice)


def check_limits(member):
    """Asserts the state that use_up_limits() leaves."""
    member.retry('auth/authenticate', {'name': 'alice', 'password': password('alice')})
    alice = log_in(member, 'alice')
    assert exceeded(member.try_put('alice/2', 'x' * 44, **alice)) == 'bytes'
    assert exceeded(member.try_put('alice/3', '', **alice)) == 'keys'
    assert exceeded(member.try_call('lease/grant', {'TTL': 600}, **alice)) == 'leases'
    assert limits(member, 'alice') == {
        'user': 'alice', 'history_bytes': 0, 'bytes': {'max': 150, 'used': 107}, 'keys': {'max': 2, 'used': 2},
        'leases': {'max': 1, 'used': 1}, 'watches': {'max': 5, 'used': 0}, 'weight': {'max': 3, 'used': 0}}


def test_every_member_refuses_and_restarts_keep_the_limits(new_cluster):
    cluster = new_cluster(3).start(FAST_BCRYPT)
    use_up_limits(enable_auth(cluster.leader()))
    for member in cluster:
        check_limits(member)
    cluster.kill()
    member = cluster.start(FAST_BCRYPT)[1]
    check_limits(member)

    alice = log_in(member, 'alice')
    assert 'user limit exceeded: keys' in member.ctl(user_flag('alice'), 'put', 'alice/3', '', code=4).stderr
    assert member.call('kv/range', {'key': b64('alice/1')}, **alice)['count'] == '1'
    member.delete('alice/1', **alice)
    member.put('alice/3', '', **alice)
    set_limits(member, *(f'--{name}=none' for name in ('bytes', 'keys', 'leases', 'watches', 'weight')))
    assert limits(member) is None
    assert member.ctl(ROOT, 'user', 'get', 'alice').stdout == 'alice\n'


def test_usage_and_metrics_show_use_beside_limit(member):
    use_up_limits(member)
    assert member.ctl_json(ROOT, 'usage', timeout='20s')['limits'] == [limits(member)]
    for command in (['usage'], ['user', 'get', 'alice']):
        assert ['2', '2', 'keys', 'alice'] in map(str.split, member.ctl(ROOT, *command).stdout.splitlines())
    expected = {'lockstep_user_limit{limit="bytes",user="alice"}': 150,
                'lockstep_user_used{limit="bytes",user="alice"}': 107}
    wait('the metrics', lambda: expected.items() <= member.metrics().items())

    member.ctl(ROOT, 'bundle', member.directory / 'bundle.tar.gz')
    with tarfile.open(member.directory / 'bundle.tar.gz') as bundle:
        files = (bundle.extractfile(each) for each in bundle)
        assert not any(b'user="alice"' in file.read() for file in files if file)


def test_backup_has_the_limits_and_etcd_opens_it(member, new_cluster):
    use_up_limits(member)
    snapshot = member.save_snapshot(ROOT)
    restored = new_cluster()[1]
    restored.restore(snapshot)
    check_limits(restored.start(FAST_BCRYPT))

    etcd = new_cluster(1, REAL_ETCD)[1]
    etcd.restore(snapshot)
    etcd.start(FAST_BCRYPT).retry('auth/authenticate', {'name': 'alice', 'password': password('alice')})
    etcd.put('alice/3', **log_in(etcd, 'alice'))
    assert etcd.ctl(ROOT, 'user', 'get', 'alice').stdout == 'alice\n'


@pytest.mark.parametrize('is_before_seeding', [True, False])
def test_switchover_keeps_the_limits(member, new_cluster, is_before_seeding):
    standby = new_cluster()[1]
    user_file = standby.directory / 'user'
    user_file.touch(0o600)
    user_file.write_text(f'root:{password("root")}')
    standby.start(FAST_BCRYPT, f'--standby-user-file={user_file}',
                  f'--standby-trusted-address={member.client}').cluster.leader()
    if is_before_seeding:
        use_up_limits(member)
    follow(standby, member.client_url, ROOT)
    if not is_before_seeding:
        use_up_limits(member)
    wait('the limits', lambda: b'"weight"' in standby.request('GET', '/metrics').body.encode())
    switch_over(standby, ROOT)
    check_limits(standby)


def test_watches_and_waiting_locks_count_until_they_end(member):
    set_limits(member, '--watches=1')
    alice, token = log_in(member, 'alice'), [('token', new_token(member, 'alice'))]
    call = Client(member, wait=False)
    lock = call.method('Lock', MODULES['etcd.lock'])
    lock({'name': b'alice/lock'}, TIMEOUT_S, token)

    def create():
        connection = member.send('watch', {'create_request': {'key': b64('alice/k')}}, **alice)
        member.cluster.cleanup.callback(connection.close)
        return connection, json.loads(connection.getresponse().readline())['result'].get('cancel_reason')
    first, reason = create()
    assert reason is None
    assert create()[1] == 'rpc error: code = ResourceExhausted desc = etcdserver: user limit exceeded: watches'
    refused = lock.future({'name': b'alice/lock'}, TIMEOUT_S, token)
    assert (refused.code(), refused.details()) == (EXHAUSTED, 'etcdserver: user limit exceeded: watches')
    assert limits(member)['watches'] == {'max': 1, 'used': 1}
    assert 'watches (no-space)' in member.ctl(user_flag('alice'), 'watch', 'alice/k', code=4).stderr
    first.close()
    wait('the end of the watch', lambda: limits(member)['watches']['used'] == 0)
    assert create()[1] is None


def test_rate_spares_keep_alives_and_other_users(member):
    alice = log_in(member, 'alice')
    add_user(member, 'bob', **log_in(member, 'root'))
    lease = member.call('lease/grant', {'TTL': 600}, **alice)['ID']
    set_limits(member, '--requests-per-second=0')
    assert exceeded(member.try_call('kv/range', {'key': b64('alice/k')}, **alice)) == 'requests-per-second'
    assert member.call('lease/keepalive', {'ID': lease}, **alice)['result']['TTL'] == '600'
    assert limits(member, 'alice')['requests_per_second'] == {'max': 0, 'used': 0}
    member.put('bob/k', **log_in(member, 'bob'))

    set_limits(member, '--requests-per-second=1')
    wait('a lock, which takes several steps',
         lambda: 'key' in member.try_call('lock/lock', {'name': b64('alice/lock')}, **alice))


def test_mistakes_are_named(new_cluster):
    member = new_cluster(1, ETCD_MODE).start(FAST_BCRYPT).leader()
    add_user(member, 'alice')
    assert 'until you run' in member.ctl('user', 'set-limits', 'alice', '--keys=0').stderr
    member.put('alice/k')
    add_user(member, 'root')
    member.call('auth/enable')
    assert 'above its limit of keys' in set_limits(member, '--bytes=1.5MiB').stderr
    for flag, message in (('--keys=-1', 'expected a number'), ('--bytes=much', 'expected a size'),
                          ('--weight=0', 'from 1 to 100'), ('--json', 'no limit is given')):
        assert message in set_limits(member, flag, code=2).stderr
    assert 'root cannot have limits' in member.ctl(ROOT, 'user', 'set-limits', 'root', '--keys=1', code=2).stderr
    assert 'user name not found' in member.ctl(ROOT, 'user', 'set-limits', 'bob', '--keys=1', code=4).stderr
    assert 'permission denied' in member.ctl(user_flag('alice'), 'user', 'set-limits', 'alice', '--keys=none',
                                             code=4).stderr
