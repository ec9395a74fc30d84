"""lockstepctl import from a real etcd: however it is interrupted, exit code 0 means equal data."""

import json
import random
import signal
import subprocess

import pytest

from harness import REAL_ETCD, Background, Proxy, b64, wait
from harness.auth import add_user, credentials, enable_auth, password, permission, user_flag
from harness.process import Repeater

PROGRESS_KEY = 'lockstep/import'  # exists in the target until the import is complete


class Importer:
    """Runs `lockstepctl import`, which reaches the source through a proxy."""

    def __init__(self, source, target):
        self.source, self.target = source, target
        self.proxy = source.cluster.cleanup.enter_context(Proxy(source.client))
        self.arguments = ['import', '--from', self.proxy.address]

    def once(self, *flags, code=0):
        return self.target.ctl(*self.arguments, '--once', *flags, code=code)

    def following(self, *flags, wrapper=()):
        """Returns a running import that has caught up."""
        job = Background(*wrapper, *self.target.ctl_command(*self.arguments, *flags))
        wait('the import to catch up', lambda: job.logged('caught up') or job.process.poll() is not None)
        assert job.process.poll() is None, job.err
        return job

    def stalled(self, after_bytes):
        """Returns an import that has received `after_bytes` from the source, or has exited."""
        self.proxy.stall_after(after_bytes)
        job = self.target.ctl_background('--timeout=4s', *self.arguments, '--once')
        wait('the stall', lambda: self.proxy.stalled or job.process.poll() is not None)
        return job

    def resume(self, job):
        """Ends the stall, and returns the exit code of the import."""
        self.proxy.stall_after(None)
        return job.finish()


@pytest.fixture
def source(new_cluster):
    return new_cluster(1, REAL_ETCD).start('--heartbeat-interval=30', '--election-timeout=300').leader()


@pytest.fixture
def target(member):
    member.start().put('ready')
    member.delete('ready')
    return member


@pytest.fixture
def importer(source, target):
    return Importer(source, target)


def grant(member, lease, ttl=600):
    member.call('lease/grant', {'ID': lease, 'TTL': ttl})


def revoke(member, lease):
    member.call('lease/revoke', {'ID': lease})


def fill(member, count=600):
    """Creates keys in random order."""
    puts = [{'request_put': {'key': b64(f'k/{number}'), 'value': b64('v' * 50)}}
            for number in random.Random(1).sample(range(count), count)]
    for first in range(0, count, 50):
        member.call('kv/txn', {'success': puts[first:first + 50]})


def create_lock_queue(member):
    """The order of the queue differs from the order of its keys. The holder has lease 5."""
    for lease in (5, 4, 6):
        grant(member, lease)
        member.put(f'q/{lease}', '', lease)


def lock_order(member):
    leased = {key: int(kv['create_revision']) for key, kv in member.kvs().items() if 'lease' in kv}
    return sorted(leased, key=leased.__getitem__)


def assert_same_data(source, target):
    original, copy = ({(key, kv.get('value'), kv.get('lease')) for key, kv in member.kvs().items()}
                      for member in (source, target))
    assert original and copy == original
    assert lock_order(target) == lock_order(source)


def test_repeated_interruptions(source, target, importer):
    create_lock_queue(source)
    fill(source)
    for interrupt in (signal.SIGINT, signal.SIGKILL):
        interruptions = 0
        # Interrupt twice while listing, then ever later while copying and verifying.
        for after_bytes in (2000, 30_000, 2000, *range(65_000, 400_000, 15_000)):
            with importer.stalled(after_bytes) as job:
                job.process.send_signal(interrupt)
                if (code := importer.resume(job)) == 0:
                    break
            assert code in (128 + signal.SIGINT, -signal.SIGKILL) and PROGRESS_KEY in target.kvs(), job.err
            interruptions += 1
        assert_same_data(source, target)
        assert interruptions >= 4
        target.ctl('delete', '--all')


def test_source_and_target_fail(source, target, importer):
    fill(source)
    for member, after_bytes, codes in ((source, 35_000, [5]), (target, 5000, [4, 5])):
        with importer.stalled(after_bytes) as job:
            member.kill()
            assert importer.resume(job) in codes, job.err
        member.restart().cluster.leader()
    importer.once()
    assert_same_data(source, target)


def test_source_is_compacted_during_the_copy(source, target, importer):
    create_lock_queue(source)
    fill(source)
    with importer.stalled(30_000) as job:
        source.delete('q/5')
        source.delete('q/6')
        source.call('kv/compaction', {'revision': source.put('q/5', '', 5)})
        assert importer.resume(job) == 0 and job.logged('compacted'), job.err
    assert_same_data(source, target)


def test_lock_order_survives_a_lost_lease(source, target, importer):
    create_lock_queue(source)
    importer.following().finish(signal.SIGKILL)
    revoke(target, 5)
    with importer.following() as job:
        assert lock_order(target) == ['q/5', 'q/4', 'q/6']
        revoke(target, 4)
        assert job.finish(signal.SIGINT) == 0, job.err
    assert_same_data(source, target)


def test_leases_without_keys_are_imported(source, target, importer):
    grant(source, 1)
    grant(source, 2)
    with importer.following() as job:
        revoke(source, 2)
        grant(source, 3, ttl=700)
        assert job.finish(signal.SIGTERM) == 0, job.err
    ttls = [target.call('lease/timetolive', {'ID': lease}).get('grantedTTL') for lease in (1, 2, 3)]
    assert ttls == ['600', None, '700']


def test_reused_lease_id_gets_its_new_ttl(source, target, importer):
    grant(source, 7, ttl=100)
    with importer.following() as job:
        revoke(source, 7)
        grant(source, 7, ttl=600)
        source.put('a', lease=7)
        assert job.finish(signal.SIGTERM) == 0, job.err
    assert_same_data(source, target)
    assert target.call('lease/timetolive', {'ID': 7})['grantedTTL'] == '600'
    revoke(target, 7)
    grant(target, 7, ttl=100)
    assert 'would expire early' in importer.once(code=4).stderr


def test_keys_of_one_transaction_keep_their_order(source, target, importer):
    grant(source, 7)
    with importer.following() as job:
        source.call('kv/txn', {'success': [{'request_put': {'key': b64(key), 'lease': 7}} for key in ('e/b', 'e/a')]})
        wait('the keys', lambda: 'e/a' in target.kvs())
        assert job.finish(signal.SIGTERM) == 0, job.err
    assert_same_data(source, target)


def test_read_access_to_the_prefix_is_enough(source, target, importer):
    source.put('app/a')
    add_user(source, 'root')
    source.call('auth/user/add', credentials('reader'))
    source.call('auth/role/add', {'name': 'reader'})
    source.call('auth/user/grant', {'user': 'reader', 'role': 'reader'})
    source.call('auth/role/grant', {'name': 'reader', 'perm': permission('app')})
    source.call('auth/enable')
    importer.once('--allow-unprotected', '--prefix', 'app/', '--from-user', f'reader:{password("reader")}')
    assert list(target.kvs()) == ['app/a']


def test_refusal_if_only_the_source_has_authentication(source, target, importer):
    flags = ['--overwrite', '--from-user', f'root:{password("root")}']
    source.put('a')
    importer.once(*flags)
    enable_auth(source)
    error = importer.once('--overwrite', code=4).stderr
    assert f'the source ({importer.proxy.address}): user name is empty' in error and '--from-user' in error
    assert 'the source requires authentication' in importer.once(*flags, code=4).stderr
    assert json.loads(importer.once('--json', '--allow-unprotected', *flags).stdout)['unprotected']
    enable_auth(target)
    importer.once(user_flag('root'), *flags)
    error = importer.once(*flags, code=4).stderr
    assert 'user name is empty' in error and 'the source' not in error


def test_key_keeps_a_lease_that_expires_during_the_copy(source, target, importer):
    fill(source)
    create_lock_queue(source)
    with importer.stalled(5000) as job:
        revoke(source, 5)
        assert importer.resume(job) == 0 and job.logged('are not imported'), job.err
    assert target.kvs()['q/5']['lease'] == '5'


def test_revisions_never_decrease(source, target, importer):
    target.put('k/1', 'v' * 50)
    fill(source, 100)
    with importer.following('--overwrite') as job:
        last = max(source.put('busy', str(number)) for number in range(30))
        assert job.finish(signal.SIGTERM) == 0, job.err
    assert_same_data(source, target)
    assert min(int(kv['create_revision']) for kv in target.kvs().values()) > last
    assert 'compacted' in target.ctl('watch', 'busy', '--revision', last + 1, code=4).stderr


def test_history_is_kept_on_request(source, target, importer):
    revision = target.put('a', 'old')
    source.put('a', 'new')
    importer.once('--overwrite', '--keep-history')
    assert_same_data(source, target)
    assert target.ctl('get', 'a', '--revision', revision).stdout == 'old\n'


def test_keys_outside_the_prefix_keep_their_history(source, target, importer):
    source.put('app/a')
    for key in ('a', 'z'):
        revision = target.put(key, 'old')
        target.put(key, 'new')
        following = target.ctl(*importer.arguments, '--prefix', 'app/', '--overwrite', code=4)
        assert 'add --keep-history' in following.stderr
        assert 'outside --prefix' in importer.once('--prefix', 'app/', '--overwrite').stderr
        assert target.ctl('get', key, '--revision', revision).stdout == 'old\n'
        target.delete(key)
        assert_same_data(source, target)
    assert json.loads(importer.once('--json', '--prefix', 'app/', '--overwrite').stdout)['revision_advanced']


def test_import_does_not_finish_while_the_source_changes(source, target, importer):
    class Writer(Repeater):
        def step(self):
            source.put('busy')

    fill(source)
    with importer.following() as job, Writer(), Writer():
        job.process.terminate()
        assert job.finish() == 5 and job.logged('stop the clients that write there'), job.err
    importer.once()
    assert_same_data(source, target)


def test_import_notices_a_client_that_writes_rarely(source, importer):
    with importer.following() as job:
        source.put('rare')
        job.process.terminate()
        wait('the end of the comparison', lambda: job.logged('still writes'))
        source.put('rare')
        assert job.finish() == 5 and job.logged('stop the clients that write there'), job.err


def test_sighup_does_not_complete_the_import(source, target, importer):
    with importer.following(wrapper=['env', '--default-signal=HUP']) as job:  # the test itself may run under nohup
        assert job.finish(signal.SIGHUP) == 128 + signal.SIGHUP and PROGRESS_KEY in target.kvs(), job.err
    with importer.following(wrapper=['nohup']) as job:
        job.process.send_signal(signal.SIGHUP)
        for key in ('a', 'b'):
            source.put(key, 'later')
            wait('the change', lambda: source.kvs().keys() <= target.kvs().keys())
        assert job.finish(signal.SIGTERM) == 0, job.err
    assert_same_data(source, target)


def test_rejected_write_names_the_limit(source, importer):
    source.put('a', 'v' * (1536 * 1024 - 100))  # too large only together with the progress key
    assert 'request-bytes-max' in importer.once(code=4).stderr


def test_progress_of_release_0_2_is_not_trusted(source, target, importer):
    fill(source, 100)
    header = source.call('kv/range', {'key': b64('a')})['header']
    target.put(PROGRESS_KEY, json.dumps({'source': header['cluster_id'], 'prefix_base64': '', 'phase': 'follow',
                                         'revision': int(header['revision']), 'done': 0, 'step': 7}))
    importer.once()
    assert_same_data(source, target)


def test_operator_mistakes_lose_no_data(source, target, importer):
    source.put('a', 'original')
    importer.following().finish(signal.SIGKILL)
    target.put('a', 'switched too early')
    for _ in range(2):
        assert '--overwrite' in importer.once(code=4).stderr
    assert 'the same cluster' in target.ctl('import', '--once', '--overwrite', '--from', target.client, code=4).stderr
    assert target.ctl('get', '--all').stdout == 'a "switched too early"\n'
    importer.following('--overwrite').finish(signal.SIGKILL)
    source.wipe()
    source.restart().cluster.leader()
    assert 'restored or wiped' in importer.once('--overwrite', code=4).stderr
    assert target.ctl('get', 'a').stdout == 'original\n'


def test_file_import_compares_leases(target):
    grant(target, 7)
    target.put('a', 'v', 7)
    target.ctl('import', '-', stdin='{"key":"a","value":"v"}\n', code=3)
    target.ctl('import', '-', stdin='{"key":"b","value":"v","lease":"7","lease_ttl":700}\n', code=4)


def test_file_import_keeps_lock_order(source, target):
    create_lock_queue(source)
    lines = source.ctl('export').stdout
    for _ in range(2):
        target.ctl('import', '-', stdin=lines)
        assert_same_data(source, target)
    revoke(target, 5)
    target.ctl('import', '-', stdin=lines, code=3)
    target.ctl('import', '-', '--overwrite', stdin=lines)
    assert_same_data(source, target)


def test_file_import_detects_a_lost_lease(target):
    with subprocess.Popen(target.ctl_command('import', '-'), stdin=subprocess.PIPE, stderr=subprocess.PIPE,
                          bufsize=0) as process:
        assert process.stdin
        process.stdin.write(b'{"key":"a","value":"","lease":"7","lease_ttl":600}\n{"key":"b","value":""}\n')
        wait('the first key', lambda: 'a' in target.kvs())
        revoke(target, 7)
        error = process.communicate(timeout=60)[1]
    assert process.returncode == 5 and b'lease expired' in error
    for arguments in (['export'], ['get', '--all']):
        target.ctl(*arguments, wrapper=['sh', '-c', 'exec "$@" >/dev/full', 'sh'], code=6)
