"""After a switchover or a promotion, only the new cluster accepts writes, whatever happens to the old one."""

import json
import signal
import time

import pytest

from harness import REAL_ETCD, b64, run, wait
from harness.auth import enable_auth, password, user_flag
from harness.standby import (PATIENT, REFUSAL, Link, assert_only_writer, follow, grant, is_fenced, standby_status,
                             switch_over, urls, write_history)

ETCD_FLAGS = ['--heartbeat-interval=30', '--election-timeout=300']
FINISHED_EARLIER = 9


def etcd_version():
    return tuple(int(number) for number in run('etcd', '--version').stdout.split()[2].split('.'))


def predecessors(target):
    return standby_status(target).get('predecessors', [])


def wait_problem(target, text):
    wait(f'the problem {text!r}', lambda: any(text in each['problem'] for each in predecessors(target)), backoff=True)


def wait_guarded(target):
    wait('a confirmed fence', lambda: (found := predecessors(target)) and all(each['fenced'] for each in found))


def refuses_writes(etcd):
    return 'corrupt' in etcd.try_call('kv/deleterange', {'key': b64('absent')}).get('message', '')


def set_alarm(etcd, action, alarm, member_id):
    etcd.call('maintenance/alarm', {'action': action, 'alarm': alarm, 'memberID': member_id})


def disarm(etcd):
    for alarm in etcd.call('maintenance/alarm')['alarms']:
        set_alarm(etcd, 'DEACTIVATE', alarm['alarm'], alarm['memberID'])


@pytest.fixture
def standby(new_cluster):
    return new_cluster().start().leader()


@pytest.fixture
def etcd(new_cluster, standby):
    """Is the source of `standby`."""
    member = new_cluster(1, REAL_ETCD, flags=ETCD_FLAGS).start().leader()
    write_history(member)
    follow(standby, member.client_url)
    return member


@pytest.fixture
def source(new_cluster, standby):
    """Is the source of `standby`."""
    member = new_cluster().start().leader()
    write_history(member)
    follow(standby, member.client_url)
    return member


def test_disarmed_etcd_is_fenced_again_by_any_leader(new_cluster):
    etcd, lockstep = new_cluster(3, REAL_ETCD, flags=ETCD_FLAGS).start(), new_cluster(3).start()
    write_history(etcd.leader())
    lockstep.leader()
    follow(lockstep, urls(etcd))
    wait('the switchover', lambda: switch_over(lockstep, code=None).returncode in (0, FINISHED_EARLIER))
    lockstep.leader().kill()
    etcd[1].kill()
    disarm(etcd.leader())
    wait('the fence', lambda: refuses_writes(etcd[2]))
    wait_guarded(lockstep)


def test_other_alarm_does_not_lift_the_fence(etcd, standby):
    switch_over(standby)
    for action in ('ACTIVATE', 'DEACTIVATE'):
        set_alarm(etcd, action, 'NOSPACE', 1)
        wait('the fence', lambda: refuses_writes(etcd))


def test_full_etcd_is_fenced_only_if_the_fence_will_stay(etcd, standby):
    set_alarm(etcd, 'ACTIVATE', 'NOSPACE', 1)
    if etcd_version() < (3, 6):
        for flag in ('--dry-run', '--yes'):
            assert 'NOSPACE' in switch_over(standby, flag, code=4).stderr
        disarm(etcd)
    switch_over(standby)
    assert refuses_writes(etcd)


def test_writes_behind_a_lifted_fence_are_reported_until_the_retirement(etcd, standby):
    switch_over(standby)
    standby.stop()
    disarm(etcd)
    stray = etcd.put('stray')
    wait_problem(standby.restart(), f'revisions {stray} to {stray}')
    assert refuses_writes(etcd) and standby.metrics()['lockstep_predecessors_unfenced'] == 1
    assert 'predecessor-unfenced' in standby.ctl('doctor', code=8).stdout
    assert 'responds' in standby.ctl('standby', 'retire', code=4).stderr
    etcd.kill()
    standby.ctl('standby', 'retire')
    assert not predecessors(standby) and standby.metrics()['lockstep_predecessors_unfenced'] == 0


def test_lease_lasts_while_etcd_renews_it(etcd, standby):
    ttl = 4
    grant(etcd, 30, ttl)
    etcd.put('held', lease=30)
    with standby.ctl_background('standby', 'switchover', PATIENT) as command:
        end = time.monotonic() + 60
        while time.monotonic() < end:
            if command.process.poll() is not None:
                end = min(end, time.monotonic() + 2 * ttl)
            assert etcd.call('lease/keepalive', {'ID': 30})['result'].get('TTL')
            time.sleep(0.3)
        assert command.finish() == 0
    assert 'held' in standby.kvs()
    wait('the expiry', lambda: 'held' not in standby.kvs())


@pytest.mark.parametrize('kind', ['etcd', 'source'])
def test_source_that_returns_after_a_promotion_is_fenced(standby, kind, request):
    old = request.getfixturevalue(kind)
    old.kill()
    standby.ctl('standby', 'promote')
    wait_problem(standby, old.client)
    assert_only_writer(standby, old.restart().cluster.leader())
    wait_guarded(standby)


def test_source_that_was_followed_through_a_proxy_stays_guarded(etcd, standby):
    link = Link(etcd)
    follow(standby, link.url)
    switch_over(standby)
    link.proxy.cut()
    standby.restart().cluster.leader()
    disarm(etcd)
    wait('the fence', lambda: refuses_writes(etcd))
    wait_guarded(standby)


def test_loopback_url_that_a_remote_source_advertises_is_ignored(new_cluster, standby):
    bystander = new_cluster(1, REAL_ETCD, flags=ETCD_FLAGS).start().leader()
    etcd = new_cluster(1, REAL_ETCD, flags=ETCD_FLAGS)[1]
    etcd.start(f'--advertise-client-urls={bystander.client_url}').cluster.leader()
    write_history(etcd)
    follow(standby, f'http://[::ffff:7f00:1]:{etcd.client_port}')  # does not look like a loopback address
    switch_over(standby)
    etcd.kill()
    standby.ctl('standby', 'retire')
    assert not predecessors(standby) and not refuses_writes(bystander)


def test_source_is_not_lost_while_an_unnamed_member_runs(new_cluster, standby):
    source = new_cluster(3).start()
    write_history(source.leader())
    follow(standby, source[1].client_url)
    source[1].kill()
    assert 'the source responds' in standby.ctl('standby', 'promote', code=4).stderr
    standby.ctl('standby', 'promote', '--force')
    assert_only_writer(standby, source.leader())


def test_second_promoted_standby_is_reported(source, standby, new_cluster):
    second = new_cluster().start().leader()
    follow(second, source.client_url)
    standby.ctl('standby', 'promote', '--force')
    wait_guarded(standby)
    second.ctl('standby', 'promote', '--force')
    wait_problem(second, 'another standby')


def assert_keeps_writes(fenced, active, revision):
    wait('the divergence', lambda: 'DIVERGED' in fenced.ctl('standby', 'status', code=None).stdout)
    assert 'standby-diverged' in fenced.ctl('doctor', code=8).stdout
    assert f'revisions {revision} to ' in follow(fenced, active.client_url, code=4).stderr
    assert fenced.call('kv/range', {'key': b64('stray'), 'serializable': True, 'revision': revision})['kvs']


def test_writes_that_a_promotion_leaves_behind_are_reported_and_kept(source, standby):
    standby.stop()
    stray = source.put('stray')
    source.stop()
    standby.restart().cluster.leader().ctl('standby', 'promote')
    source.restart()
    wait_problem(standby, f'revisions {stray} to {stray}')
    assert_keeps_writes(source, standby, stray)


def test_standby_is_not_promoted_after_another_has_taken_over(source, standby, new_cluster):
    reserve = new_cluster().start().leader()
    follow(reserve, source.client_url)
    switch_over(standby)
    wait('the error', lambda: 'taken over' in standby_status(reserve)['last_error'])
    source.kill()
    reserve.restart().cluster.leader()
    assert 'taken over' in reserve.ctl('standby', 'promote', code=4).stderr
    assert 'taken over' in standby_status(reserve)['last_error']

    standby.kill()
    source.restart().cluster.leader().ctl('standby', 'promote', '--force')
    wait('the end of the error', lambda: not standby_status(reserve)['last_error'])
    source.kill()
    reserve.ctl('standby', 'promote')


def test_cluster_yields_to_a_predecessor_that_is_promoted_later(source, standby):
    switch_over(standby)
    stray = standby.put('stray')
    source.ctl('standby', 'promote', '--force')
    assert_keeps_writes(standby, source, stray)
    assert_only_writer(source, standby)


def test_unrelated_cluster_at_the_address_is_reported_and_left_alone(source, standby):
    switch_over(standby)
    source.wipe()
    source.restart().cluster.leader()
    wait_problem(standby, 'another cluster')
    assert not is_fenced(source)
    follow(source, standby.client_url)
    wait('the retirement', lambda: not predecessors(standby))


def test_successor_guards_all_earlier_clusters(etcd, standby, new_cluster):
    switch_over(standby)
    third = new_cluster().start().leader()
    follow(third, standby.client_url)
    switch_over(third)
    disarm(etcd)
    wait('the fence', lambda: refuses_writes(etcd))
    wait_guarded(third)
    assert [each['kind'] for each in predecessors(third)] == ['etcd', 'lockstep']


def test_health_passes_only_at_the_active_cluster(source, standby):
    def health():
        return [member.request('GET', '/health').status for member in (source, standby)]
    assert health() == [200, 503]
    switch_over(standby)
    wait('the change of health', lambda: health() == [503, 200])
    assert source.request('GET', '/health?serializable=true').status == 200


def test_fenced_cluster_ends_watches_and_refuses_stale_reads(source, standby):
    request = {'create_request': {'key': b64('a')}}
    stream = source.send('watch', request).getresponse()
    assert json.loads(stream.readline())['result']['created']
    switch_over(standby)
    assert REFUSAL in stream.read().decode()
    assert REFUSAL in source.request('POST', '/v3/watch', json.dumps(request)).body
    read = {'key': b64('a'), 'serializable': True}
    assert source.try_call('kv/range', read)['code'] == 14
    assert source.call('kv/range', {**read, 'revision': 2})['kvs']


def test_successor_has_another_cluster_id(source, standby):
    switch_over(standby)
    ids = {member.call('maintenance/status')['header']['cluster_id'] for member in (source, standby)}
    assert len(ids) == 2


def test_command_that_moves_nothing_says_so(etcd, standby):
    assert 'does not replay' in switch_over(standby, '--to=etcd', code=4).stderr
    revision = json.loads(switch_over(standby, '--json').stdout)['switched_at']
    assert standby.put('later') > revision
    assert f'earlier, at revision {revision}' in switch_over(standby, code=FINISHED_EARLIER).stderr
    assert 'standby replay' in switch_over(standby, '--to=etcd', code=4).stderr


def test_interrupted_command_names_the_next_step(source, standby):
    link = Link(source)
    follow(standby, link.url)
    link.hold_at_fence()
    with standby.ctl_background('standby', 'switchover', PATIENT) as command:
        link.wait_holding()
        assert command.finish(signal.SIGINT) == 5
    assert 'run this command again' in command.err[-1]


def test_fence_never_turns_off_the_permission_checks(new_cluster):
    """Debian 12's etcd is too old for a standby with users, and Debian 13's is too old for the fence."""
    etcd, standby = new_cluster(1, REAL_ETCD, flags=ETCD_FLAGS).start().leader(), new_cluster()[1]
    enable_auth(etcd)
    user_file = standby.directory / 'user'
    user_file.touch(0o600)
    user_file.write_text(f'root:{password("root")}\n')
    standby.start(f'--standby-user-file={user_file}', f'--standby-trusted-address={etcd.client}').cluster.leader()
    if etcd_version() < (3, 5):
        assert 'upgrade it' in follow(standby, etcd.client_url, user_flag('root'), code=4).stderr
        return
    follow(standby, etcd.client_url, user_flag('root'))
    if etcd_version() < (3, 5, 36):
        assert '3.5.36' in switch_over(standby, user_flag('root'), code=4).stderr
    else:
        switch_over(standby, user_flag('root'))
    assert 'code' in etcd.try_call('auth/user/list', {})
