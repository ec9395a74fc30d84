"""Members that all run one command with --auto-join: lost, copied and restored volumes, and scaling up."""

import shutil

import pytest

EXIT_DATA_DIRECTORY, EXIT_REMOVED = 3, 7


def start(member, *flags, size=3, first=1):
    """Starts a member that discovers `size` members, beginning at the ID `first`. Does not wait."""
    discover = [f'--discover={member.cluster[first + n].peer}' for n in range(size)]
    return member.start(f'--bootstrap-expect={size}', '--auto-join=on', *discover, *flags, peers=[], wait=False)


def start_empty(members, *flags, **options):
    """Deletes the volumes of all these members, and then starts them."""
    for member in members:
        member.wipe()
    for member in members:
        start(member, *flags, **options)


def wait_settled(cluster):
    """Waits until exactly the running members are voters, and all have the data. Returns their node IDs."""
    ids = cluster.wait_voters()
    for member in ids:
        member.wait_value('a', 'kept')
    return list(ids.values())


def bootstrap(cluster, size=3):
    """Bootstraps with the first `size` members, writes a key, and then starts the other members."""
    start_empty(cluster.members[:size], size=size)
    cluster.put('a', 'kept')
    start_empty(cluster.members[size:], size=size)
    wait_settled(cluster)
    return cluster


@pytest.fixture
def cluster(new_cluster):
    return bootstrap(new_cluster(3))


def restore_alone(member):
    """Restores the member from its own snapshot, as a single-member cluster with the old name."""
    snapshot = member.save_snapshot()
    member.wipe()
    member.restore(snapshot, peers=[member])


def wait_yielded(member):
    """Waits until the member refuses writes because another cluster lists its address."""
    member.wait('the detection of the other cluster', lambda: member.status().get('other_cluster'))
    refusal = member.ctl_json('put', 'a', 'lost', timeout='1s')
    assert not refusal['ok'] and 'second cluster' in str(refusal)
    member.wait_log('belongs to another cluster that has a member')


def copy_volume(member, target):
    member.stop()
    shutil.copytree(member.data_dir, target)
    start(member)


def test_each_lost_volume_is_replaced(cluster):
    for number in (1, 1, 2, 3):
        start_empty([cluster[number]])
        ids = wait_settled(cluster)
    assert ids == [5, 6, 7]


def test_two_lost_volumes_bootstrap_no_second_cluster(cluster):
    _, *lost = cluster
    start_empty(lost)
    for member in lost:
        member.wait_log('event=join-waits')
    assert [member.log(all_starts=True).count('event=formed') for member in lost] == [1, 1]
    assert not cluster[2].ctl_json('put', 'b', 'c', timeout='1s')['ok']


def test_running_member_is_not_replaced(cluster):
    duplicate = start(cluster.add(), '--advertise-peer', cluster[2].peer)
    duplicate.wait_log('is not replaced')
    assert 'event=joined' not in duplicate.log()


def test_new_members_are_added(cluster):
    start_empty([cluster.add(), cluster.add()], size=5)
    assert sorted(wait_settled(cluster)) == [1, 2, 3, 4, 5]


def test_empty_members_join_a_restored_one(cluster):
    restore_alone(cluster[1])
    start_empty([cluster[3], cluster[2]])
    start(cluster[1])
    assert sorted(wait_settled(cluster)) == [1, 2, 3]


def test_member_restored_beside_a_running_cluster_does_not_serve(cluster):
    restore_alone(cluster[1])
    cluster.put('a', 'newer')
    wait_yielded(start(cluster[1]))
    assert cluster[2].get('a') == 'newer'


def test_first_member_rejoins_a_cluster_that_has_grown(new_cluster):
    cluster = bootstrap(new_cluster(3), size=1)
    for flags in ((), ('--join', cluster[2].peer)):
        start_empty([cluster[1]], *flags, size=1)
        wait_settled(cluster)
    assert cluster[1].log(all_starts=True).count('event=formed') == 1


def test_member_that_bootstrapped_alone_yields_to_the_earlier_cluster(new_cluster):
    cluster = bootstrap(new_cluster(3), size=1)
    first, *others = cluster.members
    for member in others:
        member.kill()
    start_empty([first], size=1)
    first.wait_value('a', None)
    for member in others:
        start(member, size=1)
    wait_yielded(first)
    start_empty([first], size=1)
    wait_settled(cluster)


def test_copied_volume_does_not_replace_its_member(cluster):
    original = cluster[2]
    _, copy, _ = (cluster.add() for _ in range(3))
    copy_volume(original, copy.data_dir)
    cluster.put('b', 'after the copy')
    before = wait_settled(cluster)
    assert start(copy, first=4).wait_exit(30) == EXIT_DATA_DIRECTORY and 'start once with --moved-from' in copy.log()
    moved = f'--moved-from={original.peer}'
    assert start(copy, moved, first=4).wait_exit(30) == EXIT_DATA_DIRECTORY and 'which runs' in copy.log()
    original.stop()
    assert start(copy, moved, first=4).wait_exit(30) == EXIT_DATA_DIRECTORY and 'which runs' in copy.log()
    # A corrupt copy is refused too, without any contact with the original.
    (copy.data_dir / 'diverged').write_text('corrupt data')
    start(copy, moved, '--advertise-peer', copy.peer, first=4).wait_log(f'is listed at {original.peer}')
    assert copy.get('a') is False
    copy.stop()
    start(original)
    assert wait_settled(cluster) == before


def test_volume_of_a_replaced_member_is_rebuilt(cluster):
    member, old_volume = cluster[2], cluster.directory / 'old'
    copy_volume(member, old_volume)
    start_empty([member])
    wait_settled(cluster)
    member.wipe()
    old_volume.rename(member.data_dir)
    assert start(member).wait_exit(30) == EXIT_REMOVED
    start(member)
    assert wait_settled(cluster)[1] == 5
    assert cluster[1].ctl_json('member', 'remove', '5', timeout='30s')['ok']
    assert member.wait_exit(30) == EXIT_REMOVED
    assert start(member).wait_exit(30) == EXIT_REMOVED, 'a member that an operator has removed must not rejoin'


def test_total_loss_with_backups_bootstraps_only_on_request(new_cluster):
    cluster = new_cluster(3)
    backups = cluster.directory / 'backups'
    cluster.flags += [f'--backup-dir={backups}', '--backup-interval-ms=1s']
    first = bootstrap(cluster)[1]
    first.wait('a backup', lambda: any(backups.glob('*.snapshot')))
    start_empty([first])
    wait_settled(cluster)
    start_empty(cluster)
    for member in cluster:
        member.wait_log('set allow-empty-cluster')
    assert not first.ctl_json('put', 'b', 'c', timeout='1s')['ok']
    for member in cluster:
        member.stop()
        start(member, '--allow-empty-cluster=on')
    first.wait_value('a', None)
