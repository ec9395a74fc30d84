"""Rolling upgrades and rollbacks under writes. scripts/try-upgrade passes the previous release as --old-programs."""

import contextlib
import re
import time

import pytest

from harness import Writer, run, wait
from harness.standby import follow


@pytest.fixture
def cluster(new_cluster, old_programs):
    """Three members that run the old release."""
    cluster = new_cluster(3).start(programs=old_programs)
    cluster.put('before', 'x')
    for member in cluster:
        member.wait_value('before', 'x')
    return cluster


@pytest.fixture
def old_version(old_programs):
    return run(old_programs / 'lockstepd', '--version').stdout


@contextlib.contextmanager
def verified_writes(cluster):
    """Writes during the block, and then asserts that every member has every acknowledged write."""
    with Writer(cluster) as writer:
        yield writer
    for member in cluster:
        writer.verify(member)
    print(f'{writer.acknowledged} writes; longest gap: {writer.longest_gap:.2f} s')


def switch_release(member, writer, roll_back_to=None):
    """Follows docs/operate/upgrades.md: stops the member, starts the other release, and waits until it catches up."""
    member.stop()
    if roll_back_to:
        member.ctl('downgrade', '--data-dir', member.data_dir)
    seen = writer.acknowledged
    wait(f'writes without {member}', lambda: writer.acknowledged > seen + 3)
    last = writer.acknowledged - 1
    member.start(programs=roll_back_to).wait_value(f'w-{last}', str(last))


def test_complete_upgrade_keeps_all_writes_and_refuses_a_rollback(cluster, old_programs, old_version):
    old_format = re.findall(r'state\.db (\d+)', old_version)[0]
    with verified_writes(cluster) as writer:
        for member in cluster:
            switch_release(member, writer)
            assert f'event=format-raised file=state.db from={old_format} to=10' in member.log()
        time.sleep(2)  # a log entry raises the cluster version
    member = cluster[1]
    member.stop()
    assert 'the cluster is at version 8' in member.ctl('downgrade', '--data-dir', member.data_dir, code=4).stderr
    member.run(programs=old_programs, code=3)
    assert not (member.data_dir / 'join').exists(), 'the old release took the files for corrupt'
    member.start().wait_value('w-0', '0')


def test_partial_upgrade_can_be_rolled_back(cluster, old_programs):
    with verified_writes(cluster) as writer:
        for member in cluster.members[:2]:
            switch_release(member, writer)
        # The old release must read the compressed entries and the value file of this one.
        large = 'x' * 100_000
        for number in range(12):
            cluster.put(f'large-{number}', large)
        for member in cluster.members[:2]:
            switch_release(member, writer, roll_back_to=old_programs)
    for member in cluster:
        member.wait_value('large-11', large)


def test_standby_fetches_the_limits_of_users_once_it_is_upgraded(new_cluster, old_programs):
    source = new_cluster().start().leader()
    source.ctl('user', 'add', 'app', '--no-password')
    source.ctl('user', 'set-limits', 'app', '--keys=1')
    standby = new_cluster().start(programs=old_programs).leader()
    follow(standby, source.client_url)
    standby.stop()
    standby.start()
    wait('the limit', lambda: standby.metrics().get('lockstep_user_limit{limit="keys",user="app"}') == 1)
