"""lockstepctl's ranges, leases, watches, locks and imports, also while leaders are killed."""

import contextlib
import json
import signal
import subprocess
import time

import pytest

from harness import REAL_ETCD, Proxy, b64, run, wait
from harness.auth import FAST_BCRYPT, enable_auth, user_flag
from harness.steps import Loop


@pytest.fixture(scope='module')
def shared_cluster(new_module_cluster):
    return new_module_cluster(3)


@pytest.fixture
def cluster(shared_cluster):
    """The shared cluster, after restarting the members that an earlier test has killed."""
    shared_cluster.start().put('ready', '')
    return shared_cluster


@pytest.fixture
def ctl(cluster):
    """A function that runs lockstepctl against `cluster`, and returns its stdout."""
    return lambda *arguments, **options: cluster.ctl(*arguments, **options).stdout


def fill(cluster, prefix, count, size=1):
    lines = (json.dumps({'key': f'{prefix}{number:05}', 'value': str(number) * size}) for number in range(count))
    cluster.ctl('import', '-', stdin='\n'.join(lines))


def test_range_is_read_in_pages(cluster, ctl):
    fill(cluster, 'page/', 2500)
    revision = json.loads(ctl('--json', 'get', '--prefix', 'page/', '--limit', '1'))['revision']
    ctl('put', 'page/00001', 'new')
    names = [f'page/{number:05}' for number in range(2500)]
    assert ctl('get', '--prefix', 'page/', '--keys-only').split() == names
    assert ctl('get', '--prefix', 'page/', '--keys-only', '--order', 'descend').split() == names[::-1]
    output = ctl('get', 'page/', '--range-end', 'page/00003', '--revision', revision)
    assert output == 'page/00000 0\npage/00001 1\npage/00002 2\n'
    assert ctl('get', '--prefix', 'page/', '--count-only') == '2500\n'
    page = json.loads(ctl('--json', 'get', '--from-key', 'page/00100', '--limit', '1200'))
    assert [kv['key'] for kv in page['keys']] == names[100:1300]
    assert page['ok'] and page['more'] and page['count'] >= 2400
    newest = ctl('get', '--prefix', 'page/', '--sort-by', 'modify', '--order', 'descend', '--limit', '1')
    assert newest == 'page/00001 new\n'
    assert ctl('get', '--prefix', 'page/', '--min-mod-rev', revision + 1) == 'page/00001 new\n'
    assert ctl('get', '--prefix', 'none/', code=1) == ''
    assert json.loads(ctl('--json', 'get', '--prefix', 'none/', code=1))['keys'] == []


def test_range_is_deleted(cluster, ctl):
    fill(cluster, 'gone/', 3)
    output = ctl('delete', '--prefix', 'gone/', '--previous')
    assert output == 'gone/00000 0\ngone/00001 1\ngone/00002 2\ndeleted 3\n'
    ctl('delete', '--prefix', 'gone/', code=1)
    ctl('delete', '--prefix', '', code=2)


def test_dry_run_lists_what_delete_removes(member):
    fill(member.start(), '', 3)
    for words, keys in (('00001', '1'), ('--prefix 0', '012'), ('--from-key 00001', '12'), ('--all', '012'),
                        ('0 --range-end 00002', '01'), ('absent', '')):
        output = member.ctl('delete', '--dry-run', *words.split(), code=0 if keys else 1).stdout
        assert output.splitlines() == [*(f'0000{key}' for key in keys), f'would delete {len(keys)}']
    assert member.ctl('rm', '--dry-run', '--previous', '00001').stdout == '00001 1\nwould delete 1\n'
    *listed, total = map(json.loads, member.ctl('--json', 'delete', '--dry-run', '--all').stdout.splitlines())
    assert len(listed) == total['would_delete'] == 3
    done = member.ctl('delete', '--all')
    assert (done.stdout, done.stderr) == ('deleted 3\n', f'lockstepctl: deleted at revision {total["revision"] + 1}\n')


def test_history_has_all_retained_versions(member):
    member.start().ctl('history', 'h/a', code=1)
    for words in ('put h/a 1', 'put h/b 1', 'put h/a 2', 'delete h/a', 'put h/a 3', 'put other 1'):
        member.ctl(*words.split())
    lines = ['2 put h/a 1', '3 put h/b 1', '4 put h/a 2', '5 delete h/a', '6 put h/a 3']
    assert member.ctl('history', 'h/b').stdout == '3 put h/b 1\n'
    assert member.ctl('history', '--prefix', 'h/').stdout.splitlines() == lines
    for revision, retained in ((4, lines[1:]), (5, [lines[1], *lines[3:]])):
        member.ctl('compact', revision)
        done = member.ctl('history', '--prefix', 'h/')
        assert done.stdout.splitlines() == retained and f'before revision {revision} was compacted' in done.stderr
    assert member.ctl('history', '--prefix', 'h/', '--revision=4').stdout.splitlines() == lines[3:]
    member.ctl('compact', 7)
    event, end = map(json.loads, member.ctl('--json', 'history', 'h/a').stdout.splitlines())
    assert event['value'] == '3' and end == {'ok': True, 'revision': 7, 'events': 1, 'compacted': 7}


@pytest.mark.parametrize('compacts', [False, True])
def test_interrupted_history_has_no_gap(member, compacts):
    member.start()
    revisions = [member.put('k', 'v' * 500_000) for _ in range(48)]
    with subprocess.Popen(member.ctl_command('history', 'k'), stdout=subprocess.PIPE) as history:
        assert history.stdout
        first = history.stdout.readline()  # the full pipe now blocks the command
        later = member.restart().put('k')
        if compacts:
            member.ctl('compact', later)
        printed = [int(line.split()[0]) for line in (first, *history.stdout)]
    assert history.returncode == (4 if compacts else 0)
    assert printed == (revisions[:len(printed)] if compacts else revisions)


def test_revision_that_is_too_large_to_watch_is_not_called_compacted(member):
    member.start('--memory-bytes-max=16GiB')  # allows the copies
    keys = [f'k/{number}' for number in range(270)]
    for key in keys:
        member.put(key, 'v' * 1_000_000)
    puts = [{'request_put': {'key': b64(key), 'ignore_value': True}} for key in keys]
    nested = [{'request_txn': {'success': puts[part::3]}} for part in range(3)]
    revision = member.call('kv/txn', {'success': nested})['header']['revision']
    member.put('k/later')
    member.stop()
    member.start('--memory-bytes-max=1GiB').wait_value('k/later', 'v')  # empties the cache
    for command in ('history', 'watch'):
        done = member.ctl(command, '--prefix', 'k/', '--revision', revision, code=4)
        assert 'size limit of a watch' in done.stderr and 'compacted' not in done.stderr and not done.stdout


def test_history_of_etcd_is_complete_or_refused(new_cluster):
    etcd = new_cluster(1, REAL_ETCD).start().leader()
    etcd.put('k')
    etcd.put('other')
    done = etcd.ctl('history', 'k', code=None)
    assert (done.returncode, done.stdout, '3.5.13' in done.stderr) in ((0, '2 put k v\n', False), (4, '', True))


def test_history_and_alarms_need_permission(member):
    member.start(FAST_BCRYPT).put('alice/k')
    member.call('maintenance/alarm', {'action': 'ACTIVATE', 'memberID': 1, 'alarm': 'NOSPACE'})
    enable_auth(member)
    assert member.ctl(user_flag('alice'), 'history', '--prefix', 'alice/').stdout == '2 put alice/k v\n'
    for words in ('history --from-key alice/', 'alarm disarm', 'delete --all --dry-run'):
        assert 'permission denied' in member.ctl(user_flag('alice'), *words.split(), code=4).stderr
    member.ctl('alarm', 'list', code=4)
    assert member.ctl(user_flag('root'), 'alarm', 'disarm').stdout == 'node 1 NOSPACE disarmed\n'


def test_alarms_are_listed_and_disarmed(member):
    member.start('--data-bytes-max=100000')
    for alarm in ('NOSPACE', 'CORRUPT'):
        member.call('maintenance/alarm', {'action': 'ACTIVATE', 'memberID': 1, 'alarm': alarm})
    assert member.ctl('alarm', 'list').stdout == 'node 1 NOSPACE raised\nnode 1 CORRUPT raised\n'
    assert member.ctl_json('alarm', 'disarm')['alarms'][1] == {'node_id': 1, 'type': 'CORRUPT', 'state': 'disarmed'}
    assert member.ctl('alarm', 'list').stdout == ''
    member.ctl('put', 'a', 'v' * 85_000)
    member.ctl('put', 'b', 'v' * 20_000, code=None)
    wait('the alarm', lambda: member.ctl('alarm', 'list').stdout)
    assert member.ctl('alarm', 'disarm', code=3).stdout == 'node 1 NOSPACE automatic\n'


def test_transfer_with_one_voter_is_not_retried(member):
    member.start().put('k')
    assert member.ctl_json('leader', 'transfer', timeout='20s', code=4)['error'] == 'not-ready'
    member.ctl('leader', 'transfer', member.id)


def test_empty_lock_name_gets_a_warning(cluster):
    for words in (['lock', ''], ['elect', '', 'v']):
        assert 'NAME is empty' in cluster.ctl(*words, '--', 'true', code=2).stderr


def test_physical_compaction_promises_no_wait(member):
    assert 'No effect on Lockstep' in member.ctl('compact', '--help').stdout


def test_lease_commands(ctl):
    lease = ctl('lease', 'grant', '60s').strip()
    assert ctl('put', 'leased', 'v', '--lease', lease, '--previous').endswith(', was (absent)\n')
    shown = json.loads(ctl('--json', 'lease', 'show', lease))
    assert shown['ttl'] == 60 and shown['keys'] == [{'key': 'leased'}]
    assert ctl('lease', 'keep-alive', '--once', lease) == 'renewed for 60 s\n'
    assert lease in ctl('lease', 'list').split()
    assert ctl('lease', 'revoke', lease) == 'revoked 1 of 1\n'
    ctl('get', 'leased', code=1)
    ctl('lease', 'show', lease, code=1)
    ctl('lease', 'revoke', lease, code=1)
    ctl('put', 'leased', 'v', '--lease', lease, code=4)


def test_watch_survives_a_killed_leader(cluster, ctl):
    leader = cluster.leader()
    leader_first = f'--endpoints={cluster.endpoints(leader)}'
    with cluster.ctl_background(leader_first, '--json', 'watch', '--prefix', 'w/', 'alone') as watch:
        wait('the watch', lambda: watch.logged('watching from revision'))
        assert watch.logged(leader.client), watch.err
        for number in range(5):
            ctl('put', f'w/{number}', 'before')
        cluster.leader().kill()
        for number in range(5):
            ctl('put', f'w/{number}', 'after')
        ctl('delete', 'w/0')
        wait('all events', lambda: len(watch.out) >= 11)
        assert watch.logged('the watch was interrupted; trying another member'), watch.err
    events = [json.loads(line) for line in watch.out]
    seen = [(event['event'], event['key'], event.get('value')) for event in events]
    assert seen == [*(('put', f'w/{number}', value) for value in ('before', 'after') for number in range(5)),
                    ('delete', 'w/0', None)]
    revisions = [event['revision'] for event in events]
    assert revisions == sorted(set(revisions))


def test_watch_runs_a_command(cluster, ctl):
    script = 'read -r line; echo "$LOCKSTEP_EVENT|$LOCKSTEP_DATA_KEY|$LOCKSTEP_VALUE|$LOCKSTEP_PREVIOUS_VALUE|$line"'
    with cluster.ctl_background('watch', 'run', '--previous', '--', 'sh', '-c', script) as watch:
        wait('the watch', lambda: watch.logged('watching from'))
        ctl('put', 'run', '$(echo no) *')
        ctl('put', 'run', '2')
        wait('two commands', lambda: len(watch.out) == 2)
    assert watch.out[0].startswith('put|run|$(echo no) *||{"event":"put"')
    assert watch.out[1].startswith('put|run|2|$(echo no) *|')


def test_compacted_revision_is_reported(cluster, ctl):
    revision = int(ctl('put', 'old', '1').split()[1])
    ctl('put', 'old', '2')
    assert ctl('get', 'old', '--revision', revision) == '1\n'
    ctl('compact', revision + 1)
    error = cluster.ctl('watch', 'old', '--revision', revision, code=4).stderr
    assert f'the history before revision {revision + 1} was compacted' in error
    ctl('get', 'old', '--revision', revision, code=4)


def test_lock_is_exclusive(cluster, ctl):
    script = 'mkdir inside && sleep 0.2 && rmdir inside; exit $((7 * $?))'  # fails if two run concurrently
    lockers = [cluster.ctl_background('lock', 'one', '--', 'sh', '-c', script) for _ in range(4)]
    assert [locker.finish() for locker in lockers] == [0, 0, 0, 0], [locker.err for locker in lockers]
    ctl('lock', 'one', '--', 'sh', '-c', 'exit 9', code=9)
    ctl('lock', 'one', '--', 'there-is-no-such-program', code=127)
    ctl('get', '--prefix', 'one/', code=1)


def test_lock_survives_a_killed_leader(cluster, ctl):
    leader_first = f'--endpoints={cluster.endpoints(cluster.leader())}'
    with cluster.ctl_background(leader_first, 'lock', 'held') as holder:
        wait('the lock', lambda: len(holder.out) == 1)
        assert holder.out[0].startswith('held/')
        with cluster.ctl_background(leader_first, 'lock', 'held', '--', 'echo', 'mine') as waiter:
            cluster.leader().kill()
            cluster.leader()
            time.sleep(1)
            assert waiter.out == []
            ctl('lock', 'held', '--wait', '300ms', code=4)
            assert holder.finish(signal.SIGTERM) == 0, holder.err
            assert waiter.finish() == 0 and waiter.out == ['mine'], waiter.err


def test_lost_lock_stops_the_command(cluster, ctl):
    script = 'trap "echo stopped; exit 0" TERM; echo "$LOCKSTEP_LEASE"; while :; do sleep 0.1; done'
    with cluster.ctl_background('lock', 'lost', '--ttl', '3s', '--', 'sh', '-c', script) as holder:
        wait('the lock', lambda: len(holder.out) == 1)
        ctl('lease', 'revoke', holder.out[0])
        assert holder.finish() == 5 and holder.out[1:] == ['stopped'], holder.err


def test_signal_reaches_the_command(cluster, ctl):
    with cluster.ctl_background('lock', 'signal', '--', 'sleep', '60') as holder:
        wait('the lock', lambda: cluster.ctl('get', '--prefix', 'signal/', code=None).returncode == 0)
        assert holder.finish(signal.SIGTERM) == 128 + signal.SIGTERM, holder.err
    ctl('get', '--prefix', 'signal/', code=1)


def test_election_has_one_leader(cluster, ctl):
    with cluster.ctl_background('elect', 'president', 'first') as first:
        wait('a leader', lambda: len(first.out) == 1)
        with cluster.ctl_background('elect', 'president', 'second') as second:
            wait('a candidate', lambda: ctl('get', '--prefix', 'president/', '--count-only') == '2\n')
            assert ctl('get', first.out[0]) == 'first\n' and not second.out
            assert first.finish(signal.SIGINT) == 0
            wait('the next leader', lambda: len(second.out) == 1)


def test_export_can_be_imported(ctl):
    for key, value in (('x/1', b'\x00\xff\r\n'), ('x/2', 'ä"'.encode()), ('x/3', b'')):
        ctl('put', key, '-', stdin=value)
    lines = ctl('export', 'x/')
    assert len(lines.splitlines()) == 3
    ctl('delete', '--prefix', 'x/')
    windows_text = '\ufeff' + lines.replace('\n', '\r\n')
    assert ctl('import', '-', stdin=windows_text) == 'imported 3 keys\n'
    assert ctl('import', '-', stdin=lines) == 'imported 0 keys; 3 already existed\n'
    before, after = ([(kv.get('value'), kv.get('value_base64')) for kv in map(json.loads, text.splitlines())]
                     for text in (lines, ctl('export', 'x/')))
    assert after == before
    ctl('put', 'x/3', 'mine')
    ctl('import', '-', stdin=lines, code=3)
    assert ctl('get', 'x/3') == 'mine\n'
    ctl('import', '-', '--overwrite', stdin=lines)
    assert ctl('get', 'x/3') == '""\n'


def test_import_error_has_the_line_number(cluster, ctl):
    (cluster.directory / 'lines').write_text('{"key":"good","value":"1"}\n\n{"key":"bad"}\n')
    error = cluster.ctl('import', 'lines', code=2).stderr
    assert 'line 3: expected either "value" or "value_base64"; imported 1 key before' in error
    assert ctl('get', 'good') == '1\n'


def test_import_names_the_keys_that_it_keeps(cluster, ctl):
    ctl('put', 'kept key', 'mine')
    (cluster.directory / 'lines').write_text('{"key":"fresh","value":"1"}\n{"key":"kept key","value":"1"}\n')
    error = cluster.ctl('import', 'lines', code=3).stderr
    assert 'kept 1 key with another value' in error and error.endswith(':\n  "kept key"\n')
    assert cluster.ctl_json('import', 'lines', code=3)['kept_keys'] == [{'key': 'kept key'}]


def test_unknown_command_gets_advice(cluster):
    for words, advice in (('docter', "did you mean 'doctor'?"), ('member lsit', "did you mean 'list'?"),
                          ('endpoint health', "try 'status'"), ('alarm disram', "did you mean 'disarm'?"),
                          ('nonsense', '--help lists the commands'), ('put k v more', "'more'\n")):
        assert advice in cluster.ctl(*words.split(), code=2).stderr


def exported(cluster):
    kvs = map(json.loads, cluster.ctl('export').stdout.splitlines())
    return {kv.get('key', ''): kv.get('value', '') for kv in kvs}


def revoke_leases(ctl):
    """Revokes the leases of earlier tests, whose keys could expire between an import and the comparison."""
    for lease in ctl('lease', 'list').split():
        ctl('lease', 'revoke', lease, code=None)  # it may have expired
    assert ctl('lease', 'list') == ''


def import_under_load(endpoints, put, target, inject_fault=lambda: None):
    """Kills an import and resumes it, while put(key, value) keeps writing to the source at `endpoints`."""
    with contextlib.ExitStack() as load:
        writer = load.enter_context(Loop(lambda number: put(f'live/{number % 50}', number)))
        with target.ctl_background('import', '--from', endpoints):
            wait('the first keys', lambda: int(target.ctl('get', '--all', '--count-only').stdout) > 200)
        with target.ctl_background('import', '--from', endpoints) as job:
            inject_fault()
            wait('the import to catch up', lambda: job.logged('caught up') or job.process.poll() is not None, 120)
            assert job.logged('caught up'), job.err
            load.close()
            assert job.finish(signal.SIGTERM) == 0, job.err
    assert job.out[0].startswith('imported ') and job.logged('resuming an unfinished import'), job.err
    copy = exported(target)
    assert {f'live/{number % 50}': str(number) for number in range(writer.count)}.items() <= copy.items()
    assert not any(key.startswith('lockstep/') for key in copy)


def kill_import_when_caught_up(target, *flags):
    with target.ctl_background('import', *flags) as job:
        wait('the import to catch up', lambda: job.logged('caught up'))


def test_import_survives_killed_leaders(cluster, ctl, new_cluster):
    def restart_leaders():
        time.sleep(0.5)
        cluster.leader().restart()
        target.leader().restart()

    revoke_leases(ctl)
    fill(cluster, 'data/', 5000, size=20)
    lease = ctl('lease', 'grant', '20s').strip()
    ctl('put', 'leased', 'kept', '--lease', lease)
    with cluster.ctl_background('lease', 'keep-alive', lease):
        target = new_cluster(3).start()
        target.put('a')
        target.put('b')
        assert 'the target already has 2 keys' in target.ctl('import', '--from', cluster[1].client, code=4).stderr
        target.ctl('delete', '--all')
        import_under_load(cluster.endpoints(), lambda *kv: ctl('put', *kv), target, restart_leaders)
        original = exported(cluster)
        assert exported(target) == original and len(original) > 5000
        assert target.ctl_json('lease', 'show', lease, timeout='20s', code=0)['keys'] == [{'key': 'leased'}]


def test_import_resumes_after_lease_expiry_and_compaction(cluster, ctl, member):
    revoke_leases(ctl)
    source = f'--from={cluster[1].client}'
    lease = ctl('lease', 'grant', '3s').strip()
    with cluster.ctl_background('lease', 'keep-alive', lease):
        ctl('put', 'alive', 'yes', '--lease', lease)
        ctl('put', 'old', 'before')
        member.start().put('ready', '')
        kill_import_when_caught_up(member, '--overwrite', source)
        wait('the lease to expire', lambda: 'alive' not in exported(member))
        member.ctl('import', '--once', source)  # the source still has the history, so only the lease needs repair
        assert exported(member) == exported(cluster)

        kill_import_when_caught_up(member, '--overwrite', source)
        ctl('delete', 'old')
        ctl('compact', ctl('put', 'new', 'after').split()[1])
        assert 'resuming an unfinished import' in member.ctl('import', '--once', source).stderr
        assert exported(member) == exported(cluster)


def test_import_resumes_before_its_last_write_commits(new_cluster):
    source, target = (new_cluster().start().leader() for _ in range(2))
    source.put('early')
    kill_import_when_caught_up(target, '--from', source.client)
    source.put('late')
    progress = json.loads(target.get('lockstep/import'))
    source.pause()
    with target.ctl_background('import', '--once', '--from', source.client) as job:
        wait('the import to read its progress', lambda: job.logged('resuming'))
        # The killed process could have had these writes in flight.
        target.put('late')
        target.put('lockstep/import', json.dumps({**progress, 'step': progress['step'] + 1}))
        source.resume()
        assert job.finish() == 0, job.err
    assert exported(target) == exported(source)


def test_import_from_etcd_under_load(new_cluster):
    target = new_cluster().start().leader()
    etcd = new_cluster(1, REAL_ETCD).start('--heartbeat-interval=30', '--election-timeout=300').leader()
    fill(etcd, 'data/', 3000)
    lease = etcd.ctl('lease', 'grant', '600s').stdout.strip()
    import_under_load(etcd.client_url, lambda *kv: etcd.ctl('put', *kv, '--lease', lease), target)
    assert target.ctl('get', '--all').stdout == etcd.ctl('get', '--all').stdout


def test_slow_handshake_succeeds(cluster, ctl):
    with Proxy(cluster[1].client, handshake_seconds=1.5) as proxy:
        ctl('--endpoints', proxy.address, 'put', 'far', 'away')


def test_follower_serves_if_advertised_addresses_are_unreachable(new_cluster):
    cluster = new_cluster(3)
    cluster.flags += [f'--peer={member.id}={member.peer},127.0.0.1:{member.spare_port}' for member in cluster]
    for member in cluster:
        member.start('--listen-client', member.client)
    for member in cluster:
        member.ctl('put', 'k', 'v')


def test_server_libraries_are_not_linked(programs):
    libraries = run('ldd', programs / 'lockstepctl').stdout
    assert not [name for name in ('microhttpd', 'prometheus', 'yaml') if name in libraries]
