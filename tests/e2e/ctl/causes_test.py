"""The tools name the client that leaks leases, a member that is out of service, and missing backups."""

import json

from harness import wait
from harness.auth import FAST_BCRYPT, enable_auth, log_in, new_token, user_flag
from harness.rpc import Client
from harness.standby import PATIENT, follow


def test_usage_divides_the_index_and_names_the_holders_of_leases(new_cluster):
    cluster = new_cluster(3).start(FAST_BCRYPT)
    leader = cluster.leader()
    follower = cluster.others(leader)[0]
    grant = Client(follower).method('LeaseGrant')
    enable_auth(leader)
    alice = [('token', new_token(leader, 'alice'))]
    root = log_in(leader, 'root')
    for _ in range(6):
        for each in [grant.future({'TTL': 3600}, metadata=alice) for _ in range(500)]:
            each.result()
    for lease in (1, 2, 3):
        leader.call('lease/grant', {'ID': lease, 'TTL': 3600}, **root)
    leader.call('lease/revoke', {'ID': 2}, **root)

    index = leader.ctl_json(user_flag('root'), 'usage', timeout='40s')['index']
    assert index['leases'] == leader.metrics()['lockstep_leases'] == 3002
    assert index['leases_bytes'] == 3002 * 320 and index['history_bytes'] == 0
    first, second = index['lease_holders']
    assert first['user'] == 'alice' and first['client'].startswith('127.0.0.1:') and 2400 < first['leases'] <= 3002
    assert (second['user'], second['leases']) == ('root', 2)
    assert 'leases (3002)' in leader.ctl(user_flag('root'), 'usage').stdout
    metrics = leader.metrics()
    assert metrics['lockstep_index_bytes'] == sum(
        value for name, value in metrics.items() if name.startswith('lockstep_index_part_bytes'))


def test_status_fails_without_a_leader(new_cluster):
    cluster = new_cluster(3).start()
    survivor = cluster.leader()
    survivor.ctl('status')
    for member in cluster.others(survivor):
        member.kill()
    wait('no leader', lambda: not survivor.status()['leader_id'])
    assert 'no leader' in survivor.ctl('status', code=8).stdout
    assert not json.loads(survivor.ctl('--json', 'status', code=8).stdout)['ok']


def test_status_fails_behind_a_fence(new_cluster):
    source, standby = (new_cluster().start().leader() for _ in range(2))
    source.put('k')
    follow(standby, source.client_url)
    standby.ctl('status')
    standby.ctl('standby', 'switchover', PATIENT)
    assert 'fenced' in source.ctl('status', code=8).stdout


def test_doctor_notes_that_no_backup_is_scheduled(member):
    member.start().put('k')
    assert 'no member schedules backups' in member.ctl('doctor', code=None).stdout
    report = member.ctl_json('doctor')
    assert report['no_backup_scheduled'] and 'backup' not in str(report['findings'])
    member.stop()
    member.start('--backup-dir=backups').put('k')
    assert not member.ctl_json('doctor')['no_backup_scheduled']
