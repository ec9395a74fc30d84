"""`lockstepctl usage`, `top` and `bundle`, the slow-request log, and the causes that `doctor` names."""

import json
import lzma
import os
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import MIB, ROOT, Proxy, SyscallFault, b64, wait
from harness.auth import FAST_BCRYPT, enable_auth, log_in, password, user_flag
from harness.rpc import Client, put_op

PHASES = ['queue', 'replication', 'sync', 'apply', 'load', 'send']


def query(target, *arguments):
    return target.ctl_json(*arguments, timeout='40s', code=0)


def findings(member):
    return {each['name']: each['message'] for each in member.ctl_json('doctor', timeout='40s')['findings']}


def slow_request(member, key):
    request = wait('a slow request', lambda: next(
        (each for each in query(member, 'top')['slow_requests'] if each['key'] == key), None))
    assert 0 <= request['took_ms'] - sum(request[f'{phase}_ms'] for phase in PHASES) < len(PHASES)
    return request


def test_usage_of_a_member_and_of_its_snapshot(member):
    client = Client(member.start())
    client('Put', key=b'app/hot', value=b'compacted')
    compacted = client('Put', key=b'app/hot', value=b'123').header.revision
    client('Compact', revision=compacted)
    for batch in range(20):
        client('Txn', success=[put_op(b'app/jobs/%02d%02d' % (batch, i), b'x' * 87) for i in range(100)])
    for key in (b'app/hot', b'app/hot', b'gone', b'\x1b[2J\xff/k'):
        client('Put', key=key, value=b'123')
    client('DeleteRange', key=b'gone')

    usage = query(member, 'usage')
    assert [(row.get('name'), row['keys'], row['live_bytes'], row['history_bytes']) for row in usage['prefixes']] == [
        ('app/', 2001, 200_010, 20), ('app/jobs/', 2000, 200_000, 0), (None, 1, 10, 0)]
    assert [(row['name'], row['history_versions'], row['writes']) for row in usage['most_rewritten_keys']] == [
        ('app/hot', 2, 4), ('gone', 2, 0)]
    text = member.ctl('usage').stdout
    assert '    app/jobs/\n' in text and '\x1b' not in text

    snapshot = member.save_snapshot()
    for flags in ([''], ['app/jobs/0', '--limit=3', '--separators=1', '--sort=keys']):
        running = query(member, 'usage', *flags) | {'node_id': 0}
        running.pop('index', None)  # a file has none
        assert query(member, 'usage', *flags, '--snapshot', snapshot) == running
    snapshot.write_bytes(snapshot.read_bytes().replace(b'app/hot', b'app/hut'))
    assert 'SHA-256' in member.ctl('usage', '--snapshot', snapshot, code=4).stderr


def test_usage_of_a_snapshot_of_etcd_equals_that_of_its_restore(member):
    snapshot = member.directory / 'etcd.snapshot'
    snapshot.write_bytes(lzma.decompress((ROOT / 'tests/data/formats/etcd-3.4.snapshot.xz').read_bytes()))
    usage = query(member, 'usage', '--snapshot', snapshot)
    member.restore(snapshot, '--keep-history')
    assert usage['total']['keys'] == Client(member.start())('Range', key=b'\0', range_end=b'\0').count > 0
    assert usage['largest_keys'] == query(member, 'usage')['largest_keys']


def test_top_names_users_and_needs_root(member):
    Client(member.start(FAST_BCRYPT))
    alice = log_in(enable_auth(member), 'alice')

    def rows(*flags):
        return query(member, user_flag('root'), 'top', *flags)['rows']
    with member.watch('alice/hot', **alice) as stream:
        member.put('alice/hot', 'v' * 5000, **alice)
        assert stream.readline()
        member.call('kv/range', {'key': b64('alice/'), 'range_end': b64('alice0')}, **alice)
        assert {(row['operation'], row['prefix'], row['requests'], row['watches'],
                 row['sent_bytes_per_second'] >= 5000 * row['requests_per_second'])
                for row in rows() if row['user'] == 'alice' and row['client'].startswith('127.0.0.1:')} == {
            ('put', 'alice/hot', 1, 0, False), ('watch', 'alice/hot', 1, 1, True), ('list', 'alice/', 1, 0, True),
            ('auth', '', 1, 0, False)}
        [row] = rows('--by=user', '--sort=watches', '--limit=1')
        assert (row['user'], row['requests']) == ('alice', 4) and 'prefix' not in row
    for command in ('top', 'usage'):
        assert 'permission denied' in member.ctl(user_flag('alice'), command, code=4).stderr
        assert not member.ctl(command, code=4).stdout
    for user in ('alice', 'root'):
        assert ('load were skipped' in member.ctl(user_flag(user), 'doctor', code=None).stderr) == (user == 'alice')


def test_top_counts_a_hash_as_no_get(member):
    member.start().put('key', 'value')
    member.call('maintenance/hashkv', {})
    operations = {(row['operation'], row['prefix']) for row in query(member, 'top')['rows']}
    assert ('other', '') in operations and ('get', 'a') not in operations


def test_slow_sync_is_logged_at_a_limited_rate(member):
    fault = SyscallFault(member, 'fdatasync', 'delay_exit=400000', 'log.db-entries')
    client = Client(member.start('--election-timeout-ms=3000', wrapper=fault.wrapper))
    puts = [client.method('Put').future({'key': b'slow\n', 'value': b'private'}) for _ in range(100)]
    assert all(put.result() for put in puts)
    assert slow_request(member, 'slow\n')['sync_ms'] >= 200
    wait('the log event', lambda: client('Put', key=b'slow\n') and r'operation=put key="slow\n"' in member.log())
    assert member.log().count('event=slow-request') < 50 and 'private' not in member.log()
    assert query(member, 'top')['members'][0]['log_sync_ms'] >= 400


def test_slow_replication_and_queue(new_cluster):
    cluster = new_cluster(2).start('--election-timeout-ms=5000', '--pending-requests-max=4')
    leader = cluster.leader()
    [follower] = cluster.others(leader)
    put = Client(leader).method('Put')
    follower.pause()
    first = put.future({'key': b'first'})
    wait('the first put', lambda: leader.status()['pending_requests'])
    second = put.future({'key': b'second'})
    time.sleep(1.5)
    follower.resume()
    assert first.result() and second.result()
    assert slow_request(leader, 'first')['replication_ms'] >= 200
    assert slow_request(leader, 'second')['queue_ms'] >= 200


def test_slow_load(member):
    Client(member.start())('Put', key=b'cold', value=os.urandom(1000))
    member.stop()
    fault = SyscallFault(member, 'pread64', 'delay_exit=50000', 'state.db')
    member.start('--slow-request-ms=40', wrapper=fault.wrapper)
    assert Client(member)('Range', key=b'cold').kvs
    assert slow_request(member, 'cold')['load_ms'] >= 25


@pytest.mark.parametrize('flags', [[], ['--memory-bytes-max=128MiB']], ids=['one read', 'scan'])
def test_slow_client(member, flags):
    client = Client(member.start(*flags))
    for i in range(40):
        client('Put', key=b'large/%d' % i, value=b'v' * MIB)
    with ThreadPoolExecutor() as pool, Proxy(member.client) as proxy:
        slow = Client(member, addresses=[proxy.address])
        proxy.stall_after(100_000)
        listed = pool.submit(slow, 'Range', key=b'large/', range_end=b'large0')
        wait('the response', lambda: proxy.stalled)
        time.sleep(1)
        proxy.stall_after(None)
        assert len(listed.result().kvs) == 40
    assert slow_request(member, 'large/')['send_ms'] >= 200
    assert [row['requests'] for row in query(member, 'top')['rows'] if row['operation'] == 'list'] == [1]
    assert 'repeated-lists' not in findings(member)


def test_doctor_names_the_prefix_and_the_client(member):
    client = Client(member.start('--data-bytes-max=4400000', '--slow-request-ms=0'))
    client('Put', key=b'app/config/a')
    client('Put', key=b'other/a')
    for i in range(40):
        client('Put', key=b'app/leak/%d' % i, value=b'v' * 100_000)
    message = findings(member)['quota-filling']
    assert 'app/leak/ has 99 % of the data' in message and ', and 127.0.0.1:' in message

    def findings_after_lists():
        for _ in range(15):
            client('Range', key=b'app/', range_end=b'app0')
        return findings(member)
    assert 'lists app/ repeatedly' in wait('the finding', lambda: findings_after_lists().get('repeated-lists'))
    assert 'slow-request' not in member.log()
    member.stop()
    client = Client(member.start('--slow-request-ms=1'))
    assert 'list requests of 127.0.0.1:' in wait('the finding', lambda: findings_after_lists().get('slow-requests'))


def read_bundle(member, name, *flags):
    member.ctl('bundle', name, *flags)
    assert (member.directory / name).stat().st_mode & 0o077 == 0
    with tarfile.open(member.directory / name, 'r:gz') as archive:
        return {each.name.removeprefix('lockstep-bundle/'): file.read().decode()
                for each in archive if (file := archive.extractfile(each))}


def test_bundle_has_no_secret_and_tolerates_a_lost_member(new_cluster):
    cluster = new_cluster(3).start(FAST_BCRYPT, '--election-timeout-ms=1000')
    cluster.put('private-key', 'private-value')
    leader = enable_auth(cluster.leader())
    follower, lost = cluster.others(leader)
    lost.kill()
    leader.wait_log('event=peer-lost')
    files = read_bundle(leader, 'a.tar.gz', user_flag('root'))
    assert 'member-unreachable' in files['doctor.txt'] and lost.client in files['errors.txt']
    for each in (leader, follower):
        assert json.loads(files[f'node-{each.id}/status.json'])['node_id'] == str(each.id)
        assert 'bcrypt-cost' in files[f'node-{each.id}/settings.txt']
        assert 'lockstep_voters 3' in files[f'node-{each.id}/metrics.txt']
    assert 'event=peer-lost' in files[f'node-{leader.id}/warnings.txt']
    peer_secrets = (leader.data_dir / 'peer-secret').read_text().split()
    assert not [word for word in ('private-', password('root'), *peer_secrets) if word in str(files)]
    named = str(read_bundle(leader, 'b.tar.gz', user_flag('root'), '--with-names'))
    assert 'private-key' in named and 'private-value' not in named
    denied = str(read_bundle(leader, 'c.tar.gz', user_flag('alice'), '--with-names'))
    assert 'permission denied' in denied and 'private-' not in denied and 'settings.txt' not in denied
    assert 'top: ' in denied
    assert 'exists' in leader.ctl('bundle', 'a.tar.gz', code=4).stderr


def test_tools_need_no_quorum(new_cluster):
    cluster = new_cluster(2).start()
    cluster.put('k')
    cluster.wait_converged()
    cluster[1].kill()
    wait('no leader', lambda: not cluster[2].status()['leader_id'])
    assert query(cluster, 'usage')['total']['keys'] == 1
    assert 'may be stale' in cluster.ctl('usage').stderr and 'may be stale' in cluster.ctl('alarm', 'list').stderr
    cluster.ctl('alarm', 'disarm', code=4)
    assert cluster[1].client in cluster.ctl('top').stderr
    assert 'quorum-lost' in read_bundle(cluster, 'a.tar.gz')['doctor.txt']
    cluster.kill()
    for command in (['usage'], ['top'], ['bundle', 'b.tar.gz']):
        cluster.ctl('--timeout=1s', *command, code=4)
    assert not list(cluster.directory.glob('b.tar.gz*'))
