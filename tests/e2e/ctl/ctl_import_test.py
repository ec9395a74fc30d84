#!/usr/bin/env python3
"""lockstepctl import from a real etcd: however it is interrupted, exit code 0 means equal data.

usage: ctl_import_test.py BIN [TEST...]

BIN holds lockstepd and lockstepctl; etcd must be in PATH. Speaks TAP.
"""

import functools
import json
import os
import random
import shutil
import signal
import subprocess
import sys

from ctl_support import Api, Cluster, Etcd, Proxy, Running, encoded
from nodes import Nodes, run_tests

MARK = 'lockstep/import'


class Migration:
    """An etcd behind a proxy, and an empty Lockstep node."""

    def __init__(self, nodes: Nodes, etcd: Etcd, proxy: Proxy, cluster: Cluster) -> None:
        self.nodes, self.etcd, self.proxy, self.cluster = nodes, etcd, proxy, cluster
        self.source, self.target = Api(etcd.address), Api(nodes.client[1])
        self.arguments = ['import', '--from', proxy.address]
        self.target.delete('ready')

    def fill(self, count: int = 600) -> None:
        """Creates keys in random order."""
        numbers = random.Random(1).sample(range(count), count)
        for first in range(0, count, 50):
            self.source.call('kv/txn', success=[{'request_put': {'key': encoded(f'k/{n}'), 'value': encoded('v' * 50)}}
                                                for n in numbers[first:first + 50]])

    def queue(self) -> None:
        """A lock whose order is not that of its keys. The holder has lease 5."""
        for lease in (5, 4, 6):
            self.source.call('lease/grant', ID=lease, TTL=600)
            self.source.put(f'q/{lease}', '', lease)

    def following(self, *flags: str) -> Running:
        running = self.cluster.begin(*self.arguments, *flags)
        self.nodes.wait('caught up', lambda: running.said('caught up') or running.process.poll() is not None)
        assert running.process.poll() is None, running.err
        return running

    def stalled(self, after_bytes: int) -> Running:
        """An import that has received this much from the source, or has exited."""
        self.proxy.stall_after(after_bytes)
        running = Running([word.replace('20s', '4s') for word in self.cluster.command(*self.arguments, '--once')])
        self.nodes.wait('the stall', lambda: self.proxy.stalled or running.process.poll() is not None)
        return running

    def finish(self, *flags: str) -> None:
        self.cluster.run(*self.arguments, '--once', *flags)
        self.assert_equal()

    def refused(self, *flags: str) -> str:
        return self.cluster.explained(*self.arguments, '--once', *flags, code=4)

    def assert_equal(self) -> None:
        theirs, ours = ({(key, one.get('value'), one.get('lease')) for key, one in side.keys().items()}
                        for side in (self.source, self.target))
        assert theirs and ours == theirs, (len(ours), len(theirs), list(ours ^ theirs)[:5])
        assert lock_order(self.target) == lock_order(self.source), lock_order(self.target)


def lock_order(side: Api) -> list[str]:
    leased = {key: int(one['create_revision']) for key, one in side.keys().items() if 'lease' in one}
    return sorted(leased, key=leased.__getitem__)


def interrupted_again_and_again(m: Migration) -> None:
    m.queue()
    m.fill()
    for how in (signal.SIGINT, signal.SIGKILL):
        interruptions = 0
        # Twice while listing, then ever later while copying and verifying.
        for after_bytes in (2000, 30_000, 2000, *range(65_000, 400_000, 15_000)):
            with m.stalled(after_bytes) as running:
                running.process.send_signal(how)
                m.proxy.stall_after(None)
                code = running.end()
            if code == 0:
                break
            assert code in (128 + signal.SIGINT, -signal.SIGKILL) and MARK in m.target.keys(), (code, running.err)
            interruptions += 1
        m.assert_equal()
        assert interruptions >= 4, interruptions
        m.cluster.run('delete', '--all')


def source_and_target_fail(m: Migration) -> None:
    m.fill()
    with m.stalled(35_000) as running:
        m.etcd.stop()
        m.proxy.stall_after(None)
        assert running.end() == 5, running.err
    m.etcd.start()
    with m.stalled(5000) as running:
        m.nodes.stop(1, signal.SIGKILL)
        m.proxy.stall_after(None)
        assert running.end() in (4, 5), running.err
    m.cluster.heal()
    m.finish()


def the_source_is_compacted_during_the_copy(m: Migration) -> None:
    m.queue()
    m.fill()
    with m.stalled(30_000) as running:
        m.source.delete('q/5')
        m.source.delete('q/6')
        m.source.call('kv/compaction', revision=m.source.put('q/5', '', 5))
        m.proxy.stall_after(None)
        assert running.end() == 0 and running.said('compacted'), running.err
    m.assert_equal()


def lock_order_survives_a_lost_lease(m: Migration) -> None:
    m.queue()
    m.following().end(signal.SIGKILL)
    m.target.call('lease/revoke', ID=5)
    with m.following() as running:
        assert lock_order(m.target) == ['q/5', 'q/4', 'q/6'], lock_order(m.target)
        m.target.call('lease/revoke', ID=4)
        assert running.end(signal.SIGINT) == 0, running.err
    m.assert_equal()


def leases_without_keys_survive(m: Migration) -> None:
    for lease in (1, 2):
        m.source.call('lease/grant', ID=lease, TTL=600)
    with m.following() as running:
        m.source.call('lease/revoke', ID=2)
        m.source.call('lease/grant', ID=3, TTL=700)
        assert running.end(signal.SIGTERM) == 0, running.err
    ttls = [m.target.call('lease/timetolive', ID=lease).get('grantedTTL') for lease in (1, 2, 3)]
    assert ttls == ['600', None, '700'], ttls


def a_reused_lease_id_gets_its_new_ttl(m: Migration) -> None:
    m.source.call('lease/grant', ID=7, TTL=100)
    with m.following() as running:
        m.source.call('lease/revoke', ID=7)
        m.source.call('lease/grant', ID=7, TTL=600)
        m.source.put('a', 'v', 7)
        assert running.end(signal.SIGTERM) == 0, running.err
    m.assert_equal()
    assert m.target.call('lease/timetolive', ID=7)['grantedTTL'] == '600'
    m.target.call('lease/revoke', ID=7)
    m.target.call('lease/grant', ID=7, TTL=100)
    assert 'would expire early' in m.refused()


def keys_of_one_transaction_keep_their_order(m: Migration) -> None:
    m.source.call('lease/grant', ID=7, TTL=600)
    with m.following() as running:
        m.source.call('kv/txn', success=[{'request_put': {'key': encoded(key), 'lease': 7}} for key in ('e/b', 'e/a')])
        m.nodes.wait('the keys', lambda: 'e/a' in m.target.keys())
        assert running.end(signal.SIGTERM) == 0, running.err
    m.assert_equal()


def a_user_may_have_access_to_the_prefix_only(m: Migration) -> None:
    m.source.put('app/a', 'v')
    for user in ('root', 'reader'):
        m.source.call('auth/user/add', name=user, password='secret')
        m.source.call('auth/role/add', name=user)
        m.source.call('auth/user/grant', user=user, role=user)
    m.source.call('auth/role/grant', name='reader', perm={'key': encoded('app/'), 'range_end': encoded('app0')})
    m.source.call('auth/enable')
    m.cluster.run(*m.arguments, '--once', '--prefix', 'app/', '--from-user', 'reader:secret')
    assert list(m.target.keys()) == ['app/a']


def an_import_warns_if_it_leaves_protected_keys_open(m: Migration) -> None:
    def enable_authentication(side: Api) -> None:
        side.call('auth/user/add', name='root', password='secret')
        side.call('auth/role/add', name='root')
        side.call('auth/user/grant', user='root', role='root')
        side.call('auth/enable')

    warning = 'warning: authentication is enabled in the source but not in this cluster'
    arguments = [*m.arguments, '--once', '--overwrite', '--from-user', 'root:secret']
    m.source.put('a', 'v')
    assert warning not in m.cluster.explained(*arguments, code=0)
    enable_authentication(m.source)
    error = m.refused('--overwrite')
    assert f'the source ({m.proxy.address}): user name is empty' in error and '--from-user' in error, error
    assert warning in m.cluster.explained(*arguments, code=0)
    assert json.loads(m.cluster.run('--json', *arguments))['unprotected']
    enable_authentication(m.target)
    assert warning not in m.cluster.explained('--user', 'root:secret', *arguments, code=0)
    error = m.cluster.explained(*arguments, code=4)
    assert 'user name is empty' in error and 'the source' not in error, error


def a_file_import_compares_leases(m: Migration) -> None:
    m.target.call('lease/grant', ID=7, TTL=600)
    m.target.put('a', 'v', 7)
    m.cluster.run('import', '-', given=b'{"key":"a","value":"v"}\n', code=3)
    m.cluster.run('import', '-', given=b'{"key":"b","value":"v","lease":"7","lease_ttl":700}\n', code=4)


def a_key_keeps_a_lease_that_expires_during_the_copy(m: Migration) -> None:
    m.fill()
    m.queue()
    with m.stalled(5000) as running:
        m.source.call('lease/revoke', ID=5)
        m.proxy.stall_after(None)
        assert running.end() == 0 and running.said('are not imported'), running.err
    assert m.target.keys()['q/5']['lease'] == '5'


def revisions_never_go_backwards(m: Migration) -> None:
    m.target.put('k/1', 'v' * 50)
    m.fill(100)
    with m.following('--overwrite') as running:
        last = max(m.source.put('busy', str(number)) for number in range(30))
        assert running.end(signal.SIGTERM) == 0, running.err
    m.assert_equal()
    assert min(int(one['create_revision']) for one in m.target.keys().values()) > last
    with m.cluster.begin('watch', 'busy', '--revision', str(last + 1)) as watch:
        assert watch.end() == 4 and watch.said('compacted'), watch.err


def history_is_kept_on_request(m: Migration) -> None:
    revision = m.target.put('a', 'old')
    m.source.put('a', 'new')
    m.finish('--overwrite', '--keep-history')
    assert m.cluster.run('get', 'a', '--revision', str(revision)) == 'old\n'


def other_keys_keep_their_history(m: Migration) -> None:
    m.source.put('app/a', 'theirs')
    arguments = [*m.arguments, '--once', '--prefix', 'app/', '--overwrite']
    for key in ('a', 'z'):
        revision = m.target.put(key, 'old')
        m.target.put(key, 'new')
        warning = m.cluster.explained(*arguments, code=0)
        assert m.cluster.run('get', key, '--revision', str(revision)) == 'old\n'
        assert 'outside --prefix' in warning, warning
        m.target.delete(key)
        m.assert_equal()
    assert json.loads(m.cluster.run('--json', *arguments))['revision_advanced']


def a_hangup_does_not_finish_the_import(m: Migration) -> None:
    with m.following() as running:
        assert running.end(signal.SIGHUP) == 128 + signal.SIGHUP and MARK in m.target.keys(), running.err
    with Running(['nohup', *m.cluster.command(*m.arguments)]) as running:
        m.nodes.wait('caught up', lambda: running.said('caught up'))
        running.process.send_signal(signal.SIGHUP)
        for key in ('a', 'b'):
            m.source.put(key, 'later')
            m.nodes.wait('the change', lambda: set(m.source.keys()) <= set(m.target.keys()))
        assert running.end(signal.SIGTERM) == 0, running.err
    m.assert_equal()


def a_refused_write_names_the_limits(m: Migration) -> None:
    m.source.put('a', 'v' * (1536 * 1024 - 100))  # too large only together with the mark
    error = m.refused()
    assert 'request-bytes-max' in error, error


def a_mark_of_release_0_2_is_not_trusted(m: Migration) -> None:
    m.fill(100)
    header = m.source.call('kv/range', key=encoded('a'))['header']
    m.target.put(MARK, json.dumps({'source': header['cluster_id'], 'prefix_base64': '', 'phase': 'follow',
                                   'revision': int(header['revision']), 'done': 0, 'step': 7}))
    m.finish()


def mistakes_lose_nothing(m: Migration) -> None:
    m.source.put('a', 'theirs')
    m.following().end(signal.SIGKILL)
    m.target.put('a', 'switched too early')
    for _ in range(2):
        assert '--overwrite' in m.refused()
    error = m.cluster.explained('import', '--once', '--overwrite', '--from', m.nodes.client[1], code=4)
    assert 'the same cluster' in error, error
    assert m.cluster.run('get', '--all') == 'a "switched too early"\n'
    m.following('--overwrite').end(signal.SIGKILL)
    m.etcd.stop()
    shutil.rmtree(m.etcd.directory)
    m.etcd.start()
    assert 'restored or wiped' in m.refused('--overwrite')
    assert m.cluster.run('get', 'a') == 'theirs\n'


def a_file_keeps_lock_order(m: Migration) -> None:
    m.queue()
    lines = subprocess.check_output([m.cluster.command()[0], '--endpoints', m.etcd.address, 'export'],
                                    stderr=subprocess.DEVNULL)
    for _ in range(2):
        m.cluster.run('import', '-', given=lines)
        m.assert_equal()
    m.target.call('lease/revoke', ID=5)
    m.cluster.run('import', '-', given=lines, code=3)
    m.cluster.run('import', '-', '--overwrite', given=lines)
    m.assert_equal()


def a_file_import_notices_a_lost_lease(m: Migration) -> None:
    with subprocess.Popen(m.cluster.command('import', '-'), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
                          stderr=subprocess.PIPE, bufsize=0) as process:
        assert process.stdin
        process.stdin.write(b'{"key":"a","value":"","lease":"7","lease_ttl":600}\n{"key":"b","value":""}\n')
        m.nodes.wait('the first key', lambda: 'a' in m.target.keys())
        m.target.call('lease/revoke', ID=7)
        error = process.communicate(timeout=60)[1]
    assert process.returncode == 5 and b'lease expired' in error, (process.returncode, error)
    with open('/dev/full', 'wb') as full:
        for arguments in (['export'], ['get', '--all']):
            assert subprocess.call(m.cluster.command(*arguments), stdout=full, stderr=subprocess.DEVNULL) == 6


TESTS = [interrupted_again_and_again, source_and_target_fail, the_source_is_compacted_during_the_copy,
         lock_order_survives_a_lost_lease, leases_without_keys_survive,
         a_key_keeps_a_lease_that_expires_during_the_copy, revisions_never_go_backwards, history_is_kept_on_request,
         a_mark_of_release_0_2_is_not_trusted, mistakes_lose_nothing, a_file_keeps_lock_order,
         a_file_import_notices_a_lost_lease, other_keys_keep_their_history, a_hangup_does_not_finish_the_import,
         a_refused_write_names_the_limits, a_reused_lease_id_gets_its_new_ttl, keys_of_one_transaction_keep_their_order,
         a_user_may_have_access_to_the_prefix_only, a_file_import_compares_leases,
         an_import_warns_if_it_leaves_protected_keys_open]


def main() -> int:
    signal.signal(signal.SIGHUP, signal.SIG_DFL)  # children would inherit nohup

    def run(test) -> None:
        with Nodes(1, os.path.abspath(sys.argv[1])) as nodes:
            cluster = Cluster(nodes)
            with Etcd(nodes) as etcd, Proxy(etcd.address) as proxy:
                test(Migration(nodes, etcd, proxy, cluster))
    known = {test.__name__: functools.partial(run, test) for test in TESTS}
    return run_tests({name: known[name] for name in sys.argv[2:] or known})


if __name__ == '__main__':
    sys.exit(main())
