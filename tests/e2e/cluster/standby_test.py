"""A standby of a Lockstep cluster: it loses no acknowledged write, and the two never accept writes together."""

import json
import os
import shutil
import signal
import tarfile
import time

import pytest

from harness import AUTHORITY, Writer, b64, wait
from harness.auth import FAST_BCRYPT, PERMISSION_DENIED, add_user, enable_auth, log_in, password, user_flag
from harness.standby import (PATIENT, REFUSAL, Link, assert_only_writer, assert_same_history, follow, grant, is_fenced,
                             leases, next_revisions, put_many, read_all, standby_status, switch_over, urls,
                             wait_identical, wait_status, watch_from, write_history)


@pytest.fixture
def source(new_cluster):
    member = new_cluster().start().leader()
    write_history(member)
    return member


@pytest.fixture
def empty(new_cluster):
    return new_cluster().start().leader()


@pytest.fixture
def link(source):
    return Link(source)


@pytest.fixture
def standby(empty, link):
    follow(empty, link.url)
    return empty


def findings(target):
    return {finding['name'] for finding in target.ctl_json('doctor', timeout='20s')['findings']}


def wait_metrics(member, **expected):
    wait(f'the metrics {expected}', lambda: expected.items() <= member.metrics().items())


def test_standby_has_the_same_history(source, standby):
    write_history(source, 'later/', lease=20)
    wait_identical(source, standby)
    assert_same_history(source, standby)
    revision, _ = read_all(source)
    wait_status(standby, mode='following', other_kind='lockstep', revision=revision, other_revision=revision,
                caught_up=True, switching=False, data='equal')
    assert 'following' in standby.ctl('standby', 'status').stdout
    wait_metrics(standby, lockstep_standby=1, lockstep_fenced=0, lockstep_standby_diverged=0,
                 lockstep_standby_lag_revisions=0)
    assert not [finding for finding in findings(standby) if finding.startswith(('standby', 'switchover'))]


def test_standby_serves_only_serializable_reads_and_watches(source, standby):
    for path, request in (('kv/put', {'key': b64('a')}), ('kv/deleterange', {'key': b64('a')}),
                          ('kv/range', {'key': b64('a')}), ('kv/compaction', {'revision': 2}),
                          ('lease/grant', {'TTL': 60}), ('lease/revoke', {'ID': 7}), ('auth/role/add', {'name': 'r'})):
        assert REFUSAL in standby.try_call(path, request).get('message', 'accepted'), path
    assert standby.ctl('get', 'a', '--consistency=serializable').stdout == '2\n'
    watch = watch_from(standby, 'new', 1)
    assert [source.put('new')] == next_revisions(watch, 1)


def test_wrong_commands_change_nothing(source, empty):
    for arguments in (['follow'], ['replay'], ['switchover', '--undo', '--dry-run'],
                      ['switchover', '--fence-timeout=0s']):
        empty.ctl('standby', *arguments, code=2)
    for url, message in ((f'ftp://{source.client}', 'must begin with http://'),
                         (f'http://127.0.0.1:{source.spare_port}', 'Connection refused'),
                         (f'http://root:secret@{source.client}', 'standby-user-file')):
        result = follow(empty, url, code=None)
        assert result.returncode in (2, 4) and message in result.stderr and 'secret' not in result.stderr
    switch_over(empty, code=4)
    assert 'this cluster itself' in follow(empty, empty.client_url, code=4).stderr
    for url, message in ((empty.client_url, 'this cluster itself'), (source.client_url, 'is a Lockstep cluster')):
        assert message in empty.ctl('standby', 'replay', '--to', url, code=4).stderr
    empty.put('own')
    follow(empty, source.client_url, code=4)
    assert standby_status(empty)['mode'] == 'active' and empty.contents() == {'own': 'v'}


def test_only_one_of_two_standbys_takes_over(source, standby, new_cluster):
    second = new_cluster().start().leader()
    assert 'accepts no writes' in follow(second, standby.client_url, code=4).stderr
    follow(second, source.client_url)
    switch_over(standby)
    wait('the report', lambda: 'another standby' in standby_status(second)['last_error'])
    assert 'another standby' in switch_over(second, code=4).stderr
    assert 'another source' in follow(second, standby.client_url, code=4).stderr
    assert_only_writer(standby, second)
    assert_only_writer(standby, source)


def test_dry_run_fences_nothing(source, standby):
    result = switch_over(standby, '--dry-run', '--json')
    assert 'will fence the source' in result.stderr
    assert {'ok': True, 'mode': 'following', 'data': 'equal'}.items() <= json.loads(result.stdout).items()
    assert_only_writer(source, standby)


def test_switchover_and_back(source, standby):
    before, granted = read_all(source), leases(source)
    assert f'switched at revision {before[0]}' in switch_over(standby).stdout
    assert read_all(standby) == before and leases(standby) == granted
    assert standby_status(source)['mode'] == 'fenced'
    wait_metrics(source, lockstep_fenced=1)
    assert 'finished earlier' in switch_over(standby, code=9).stderr
    assert 'has finished' in standby.ctl('standby', 'switchover', '--undo', code=4).stderr
    source.ctl('standby', 'promote', code=4)
    assert_only_writer(standby, source.restart())

    write_history(standby, 'later/', lease=20)
    follow(source, standby.client_url)
    granted = leases(standby)
    switch_over(source)
    assert_same_history(standby, source)
    assert leases(source) == granted
    assert_only_writer(source, standby)


def test_leases_expire_only_in_the_active_cluster(source, standby):
    grant(source, 30, ttl=2)
    source.try_call('kv/put', {'key': b64('short'), 'lease': 30})  # on a loaded machine it may have expired already
    switch_over(standby)
    fenced = source.call('maintenance/status')['header']['revision']
    wait('the expiry', lambda: 'short' not in standby.kvs())
    assert source.call('maintenance/status')['header']['revision'] == fenced


def test_leaders_are_killed_while_a_client_writes(new_cluster):
    source, standby = new_cluster(3).start(), new_cluster(3).start()
    source.leader()
    standby.leader()
    with Writer(source) as writer:
        follow(standby, urls(source))
        for cluster in (source, standby):
            cluster.leader().kill()
            count = writer.acknowledged
            wait('more writes', lambda: writer.acknowledged > count + 2)
            cluster.start()
    # An election on a loaded machine may undo the switchover, or leave it unfinished.
    wait('the switchover', lambda: switch_over(standby, code=None).returncode in (0, 9))
    writer.verify(standby)
    last = standby_status(standby)['switched_at']
    for old, new in zip(source, standby):
        wait('identical keys', lambda: read_all(old, last)[1] == read_all(new, last)[1])
    standby.wait_converged()
    assert_only_writer(standby.leader(), source.leader())


@pytest.mark.parametrize('victim', ['command', 'standby', 'source'])
def test_kill_while_seeding(source, empty, link, victim):
    put_many(source, [f'k/{number}' for number in range(500)], 'v' * 1000)
    link.proxy.stall_after(200_000)
    with empty.ctl_background('standby', 'follow', '--from', link.url) as command:
        wait('a part of the snapshot', lambda: link.proxy.stalled)
        wait_status(empty, mode='seeding')
        empty.ctl('standby', 'promote', '--force', code=4)
        assert REFUSAL in empty.try_call('kv/range', {'key': b64('a'), 'serializable': True})['message']
        if victim == 'command':
            command.finish(signal.SIGKILL)
        else:
            (empty if victim == 'standby' else source).restart()
            link.proxy.disconnect()
        source.retry('kv/put', {'key': b64('meanwhile')})
        link.proxy.stall_after(None)
        wait_identical(source, empty)
    assert_same_history(source, empty)


def test_source_is_compacted_while_the_standby_is_down(source, standby):
    standby.kill()
    source.delete('a')
    write_history(source, 'later/', lease=20)
    source.call('kv/compaction', {'revision': source.put('last')})
    wait_identical(source, standby.restart())
    granted = leases(source)
    switch_over(standby)
    assert leases(standby) == granted


@pytest.mark.parametrize('goal', ['finish', 'undo'])
@pytest.mark.parametrize('victim', ['command', 'standby', 'source'])
def test_kill_between_fence_and_takeover(source, standby, link, victim, goal):
    source.put('last')
    before = read_all(source)
    link.hold_at_fence()
    with standby.ctl_background('standby', 'switchover', PATIENT) as command:
        link.wait_holding()
        assert is_fenced(source) and is_fenced(standby)
        command.finish(signal.SIGKILL)
    if victim != 'command':
        (standby if victim == 'standby' else source).restart().cluster.leader()
    assert is_fenced(source) and is_fenced(standby)
    link.release()
    if goal == 'finish':
        assert switch_over(standby, code=None).returncode in (0, 9)
        active, other = standby, source
    else:
        # The leader does not need the command, so it may finish first.
        result = standby.ctl('standby', 'switchover', '--undo', code=None)
        assert result.returncode == 0 or 'has finished' in result.stderr, result.stderr
        active, other = (source, standby) if result.returncode == 0 else (standby, source)
    assert read_all(active) == before
    assert_only_writer(active, other)


def test_unfinished_switchover_is_reported_and_undone(source, standby, link):
    link.hold_at_fence()
    with standby.ctl_background('standby', 'switchover', PATIENT):
        link.wait_holding()
    standby.restart().cluster.leader()
    wait_status(standby, mode='following', switching=True)
    wait_metrics(standby, lockstep_switchover_unfinished=1)
    assert 'switchover-unfinished' in findings(standby)
    assert source.request('GET', '/readyz').status == 503 and standby.request('GET', '/readyz').status == 200
    link.release()
    standby.ctl('standby', 'switchover', '--undo')
    assert_only_writer(source, standby)
    wait_identical(source, standby)
    wait_metrics(standby, lockstep_switchover_unfinished=0)


def test_switchover_undoes_itself_after_the_fence_timeout(source, standby, link):
    link.hold_at_fence()
    with standby.ctl_background('standby', 'switchover', '--fence-timeout=2s') as command:
        # On a loaded machine, the time may be over before the source is fenced.
        wait('the fence', lambda: link.is_holding.is_set() or command.process.poll() is not None)
        time.sleep(2.1)
        link.release()
        code = command.finish()
    assert 'fence-lifted' in source.log() or not link.is_holding.is_set()
    assert code == 4 and 'undone' in command.err[-1]
    assert_only_writer(source, standby)


def test_fence_is_lifted_after_the_loss_of_the_standby(source, standby, link):
    before = read_all(source)
    link.hold_at_fence()
    with standby.ctl_background('standby', 'switchover', PATIENT):
        link.wait_holding()
        standby.kill()
    source.ctl('standby', 'promote', '--force')
    assert read_all(source)[1] == before[1]
    assert source.put('a') > before[0]


def test_recovery_keeps_a_fence(source, standby):
    switch_over(standby)
    source.stop()
    source.recover('--yes-lose-what-only-others-had')
    source.start('--cluster-name=recovered', '--initial-cluster-state=existing').cluster.leader()
    assert_only_writer(standby, source)


def test_recovered_standby_lifts_its_fence(source, standby, link):
    link.hold_at_fence()
    with standby.ctl_background('standby', 'switchover', PATIENT):
        link.wait_holding()
        standby.kill()
    link.release()
    standby.recover('--yes-lose-what-only-others-had')
    standby.start('--cluster-name=recovered', '--initial-cluster-state=existing').cluster.leader()
    wait('the report', lambda: 'recover' in standby.ctl('standby', 'status', code=None).stdout)
    standby.ctl('standby', 'switchover', '--undo', code=3)
    assert_only_writer(source, standby)


def test_promotion_reuses_no_revision(source, empty):
    standby = empty
    follow(standby, source.client_url)
    revision, kvs = read_all(standby)
    standby.kill()
    lost = source.put('lost')
    source.process.send_signal(signal.SIGSTOP)  # it does not respond, but may come back
    assert 'the source responds' in standby.restart().cluster.leader().ctl('standby', 'promote', code=4).stderr
    source.kill()
    assert 'promoted' in standby.ctl('standby', 'promote').stdout
    assert read_all(standby)[1] == kvs and 7 in leases(standby)
    assert standby.put('new') > lost
    assert int(next(watch_from(standby, 'lost', revision + 1))['compact_revision']) > lost
    source.wipe()
    follow(source.restart().cluster.leader(), standby.client_url)
    wait_identical(standby, source)


def test_source_that_reuses_revisions_is_a_divergence(source, standby):
    source.stop()
    old = shutil.copytree(source.data_dir, source.directory / 'old')
    source.restart().retry('kv/put', {'key': b64('only in the standby')})
    wait_identical(source, standby)
    before = read_all(standby)
    standby.kill()
    source.wipe()
    old.rename(source.data_dir)
    source.restart().cluster.leader()
    for key in ('other', 'another'):
        source.put(key)
    wait_status(standby.restart(), data='diverged')
    assert 'DIVERGED' in standby.ctl('standby', 'status', code=3).stdout
    assert 'standby-diverged' in findings(standby)
    wait_metrics(standby, lockstep_standby_diverged=1)
    assert 'diverged' in switch_over(standby, code=4).stderr
    assert read_all(standby) == before
    assert_only_writer(source, standby)
    source.kill()
    standby.ctl('standby', 'promote', '--force')  # the proxy still accepts connections
    assert 'only in the standby' in standby.kvs()


def test_snapshot_of_a_standby_restores_to_an_active_cluster(source, standby, member):
    assert 'warning' not in standby.ctl('snapshot', 'save', 'snapshot').stderr
    member.restore(standby.directory / 'snapshot')
    member.start().cluster.leader()
    assert member.contents() == source.contents()
    assert_only_writer(member, standby)


def test_tls_and_users(new_cluster):
    source, standby = new_cluster(client_scheme='https')[1], new_cluster()[1]
    files = source.cluster.certificates
    files.make('ca', extensions=AUTHORITY)
    for name in ('server', 'client'):
        files.make(name, 'ca')
    source.tls = files.context('client')
    source.start(FAST_BCRYPT, '--cert-file=server.pem', '--key-file=server.key', '--trusted-ca-file=ca.pem',
                 '--client-cert-auth=true')
    source.retry('kv/put', {'key': b64('alice/a')})
    root = log_in(enable_auth(source), 'root')
    files.write('user', b'root:wrong-password\n')
    os.chmod(files.path('user'), 0o600)
    standby.start('--log-level=debug', '--standby-allow-unprotected=on',
                  f'--standby-user-file={files.path("user")}',
                  f'--standby-trusted-ca-file={files.path("ca.pem")}',
                  f'--standby-cert-file={files.path("client.pem")}', f'--standby-key-file={files.path("client.key")}')
    standby.cluster.leader()
    assert 'https://' in follow(standby, f'http://{source.client}', code=4).stderr
    os.chmod(files.path('user'), 0o644)
    assert 'all users can read' in follow(standby, source.client_url, code=4).stderr
    os.chmod(files.path('user'), 0o640)
    assert 'authentication failed' in follow(standby, source.client_url, code=4).stderr
    files.write('user', f'\ufeffroot:{password("root")}\r\n  \r\n'.encode())  # as an editor on Windows saves it
    follow(standby, source.client_url, user_flag('root'))
    standby.ctl('get', 'alice/a', '--consistency=serializable', code=4)
    standby.ctl(user_flag('alice'), 'standby', 'switchover', code=4)
    bundle = standby.directory / 'bundle.tar.gz'
    standby.ctl(user_flag('root'), 'bundle', bundle)

    add_user(source, 'bob', **root)
    switch_over(standby, user_flag('root'), '--accept=tls')
    bob = log_in(standby, 'bob')
    standby.put('bob/b', **bob)
    assert standby.try_put('alice/b', **bob)['message'] == PERMISSION_DENIED

    paths = [standby.log_file, standby.save_snapshot(user_flag('root')), *standby.data_dir.rglob('*')]
    contents = {str(path): path.read_bytes() for path in paths if path.is_file()}
    with tarfile.open(bundle) as archive:
        contents |= {entry.name: file.read() for entry in archive if (file := archive.extractfile(entry))}
    assert any(b'standby-user-file' in content for content in contents.values())
    for secret in (password('root').encode(), b'wrong-password', files.read('client.key').splitlines()[1]):
        assert not [name for name, content in contents.items() if secret in content]


def test_password_goes_only_to_a_trusted_address(source, new_cluster):
    enable_auth(source)
    standby = new_cluster()[1]
    user_file = standby.directory / '..data/user'  # as Kubernetes mounts a Secret, with mode 0644
    user_file.parent.mkdir()
    user_file.write_text(f'root:{password("root")}\n')
    standby.start(f'--standby-user-file={user_file}', f'--standby-trusted-address={source.client}').cluster.leader()
    assert 'standby-trusted-address' in follow(standby, Link(source).url, code=4).stderr
    follow(standby, source.client_url, user_flag('root'))


def test_standby_keeps_its_authentication(source, empty):
    enable_auth(empty)
    assert 'would lose its authentication' in follow(empty, source.client_url, user_flag('root'), code=4).stderr
