"""Copied directories, empty members and --force-new-cluster neither displace nor double a live cluster."""

import shutil
import signal
import time

import pytest

from harness import ETCD_MODE, NATIVE, ok, wait
from harness.ports import free_ports

EXIT_DATA_DIRECTORY = 3
ETCD_TIMING = ['--heartbeat-interval=50', '--election-timeout=500']


def new(new_cluster, mode, size=3):
    return new_cluster(size, mode, flags=ETCD_TIMING if mode == ETCD_MODE else None)


def running(new_cluster, mode, size=3):
    cluster = new(new_cluster, mode, size).start()
    cluster[1].retry('kv/put', {'key': 'aw==', 'value': 'dg=='})
    for member in cluster:
        assert member.contents() == {'k': 'v'}
    return cluster


def peer_urls(member):
    members = member.retry('cluster/member/list', {'linearizable': True})['members']
    return sorted(each['peerURLs'][0] for each in members)


def stop_and_move(member, copies):
    """Gives the member new ports, and perhaps a copy of its directory. Returns its old peer address."""
    member.stop()
    if copies:
        member.data_dir = shutil.copytree(member.data_dir, member.directory / f'copy-{member.peer_port}')
    old = member.peer
    member.client_port, member.peer_port = free_ports(2)
    return old


def refusal(member, *flags, **options):
    return member.run(*flags, code=EXIT_DATA_DIRECTORY, **options).stderr.splitlines()[-1]


@pytest.mark.parametrize('mode', [NATIVE, ETCD_MODE])
def test_copy_moves_only_after_an_explicit_step(new_cluster, mode):
    first, _, member = cluster = running(new_cluster, mode)
    listed = peer_urls(first)
    member_id = member.call('maintenance/status')['header']['member_id']
    stop_and_move(member, copies=True)
    for peers in ([member], cluster):
        error = refusal(member, peers=peers)
        assert 'is a copy' in error and 'moved-from' in error and 'member update' in error
    assert peer_urls(first) == listed

    first.retry('cluster/member/update', {'ID': member_id, 'peerURLs': [member.peer_url]})
    assert member.start().contents() == {'k': 'v'}

    def moved_from(address):
        return f'--moved-from={address}' if mode == NATIVE else f'--lockstep-settings=moved-from={address}'
    old = stop_and_move(member, copies=True)
    assert f'moved-from{" " if mode == NATIVE else "="}{old}' in refusal(member, moved_from(first.peer))
    assert member.start(moved_from(old)).contents() == {'k': 'v'}
    member.stop()
    assert member.start().contents() == {'k': 'v'}


def test_own_directory_moves_unless_its_settings_name_only_itself(new_cluster):
    first, _, member = cluster = running(new_cluster, NATIVE)
    stop_and_move(member, copies=False)
    member.data_dir = member.data_dir.rename(member.directory / 'mounted-elsewhere')
    assert 'cluster of one' in refusal(member, peers=[member])
    member.start().put('after')
    assert peer_urls(first) == sorted(each.peer_url for each in cluster)


def test_no_step_displaces_a_member_that_answers(new_cluster):
    member = running(new_cluster, NATIVE)[3]
    member.stop()
    copy = shutil.copytree(member.data_dir, member.directory / 'copy')
    member.start()
    peer, client = (f'127.0.0.1:{port}' for port in free_ports(2))
    for address in (member.peer, '0.0.0.0:1'):
        error = refusal(member, f'--data-dir={copy}', f'--peer=3={peer},{client}', f'--moved-from={address}')
        assert 'which runs' in error


@pytest.mark.parametrize('mode', [NATIVE, ETCD_MODE])
def test_empty_majority_waits_for_the_member_with_data(new_cluster, mode):
    *lost, survivor = cluster = running(new_cluster, mode)
    cluster.kill()
    for member in lost:
        member.wipe()
        member.start()
    lost[0].wait_log('a first start needs all listed members')
    assert not any('leader' in member.call('maintenance/status') for member in lost)
    survivor.start()
    assert [member.wait_exit() for member in lost] == [7, 7]


def test_majority_bootstraps_if_that_is_allowed(new_cluster):
    cluster = new(new_cluster, NATIVE)
    for member in cluster.members[:2]:
        member.start('--allow-empty-cluster=on')
    cluster.put('k')
    cluster[3].start().wait_value('k', 'v')


def test_new_cluster_is_forced_only_without_a_leader_and_only_once(new_cluster):
    first, second, third = cluster = running(new_cluster, ETCD_MODE)
    first.stop()
    assert 'two clusters would accept writes' in refusal(first, '--force-new-cluster')
    cluster.kill()
    first.start('--force-new-cluster').put('forced')
    assert 'has a leader' in refusal(second, '--force-new-cluster')

    third.wipe()
    first.call('cluster/member/add', {'peerURLs': [third.peer_url]})
    third.start('--initial-cluster-state=existing', peers=[first, third]).put('added')
    cluster.kill()
    first.start('--force-new-cluster').wait_log('acts only once')
    third.start()
    assert peer_urls(first) == sorted([first.peer_url, third.peer_url])

    first.stop()
    first.start().put('without the flag')
    cluster.kill()
    assert peer_urls(first.start('--force-new-cluster')) == [first.peer_url]


@pytest.mark.parametrize('stagger', [0, 0.5, 1.1])
def test_flag_on_all_members_forces_at_most_one_cluster(new_cluster, stagger):
    cluster = running(new_cluster, ETCD_MODE)
    cluster.kill()
    for member in cluster:
        member.start('--force-new-cluster', wait=False)
        time.sleep(stagger)
    wait('two refusals', lambda: sum(member.process.poll() == EXIT_DATA_DIRECTORY for member in cluster) >= 2)


def test_new_cluster_is_not_forced_beside_a_paused_member(new_cluster):
    first, second = running(new_cluster, ETCD_MODE, 2)
    first.kill()
    second.process.send_signal(signal.SIGSTOP)
    assert 'reports no status' in refusal(first, '--force-new-cluster')
    second.kill()
    assert first.start('--force-new-cluster').contents() == {'k': 'v'}


@pytest.mark.parametrize('mode', [NATIVE, ETCD_MODE])
def test_member_ids_of_another_cluster_are_not_found(new_cluster, mode):
    ours, theirs = running(new_cluster, mode, 2)[1], running(new_cluster, mode, 1)[1]
    ids = [each['ID'] for each in ours.call('cluster/member/list')['members']]
    assert all(len(f'{int(each):x}') == 16 for each in ids)
    status = ours.call('maintenance/status')
    assert status['header']['member_id'] in ids and status['leader'] in ids
    for wrong in (theirs.call('maintenance/status')['header']['member_id'], 1):
        wait('a response', lambda: 'not found' in ours.try_call('cluster/member/remove', {'ID': wrong})['message'], 10)
    ours.restart().put('k')
    assert [each['ID'] for each in ok(ours.try_call('cluster/member/list'))['members']] == ids
