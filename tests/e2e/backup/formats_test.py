"""A cluster starts on the files of every release that changed a format, and has the same data."""

import pytest

from format_archives import ARCHIVES, assert_archived_keys, unpack


@pytest.mark.parametrize('archive', ARCHIVES)
def test_cluster_starts_on(archive, new_cluster):
    cluster = new_cluster(3)
    unpack(archive, cluster)
    cluster.start().put('new', 'x')
    for member in cluster:
        member.wait_value('new', 'x')
        assert_archived_keys(member)
        assert member.status()['healthy']


@pytest.mark.parametrize('archive', ARCHIVES)
def test_a_quorum_serves_and_a_new_member_replays_the_old_log(archive, new_cluster):
    cluster = new_cluster(3)
    unpack(archive, cluster)
    first, second, _ = cluster
    for member in (first, second):
        member.start()
    cluster.put('new', 'x')
    joiner = cluster.add().start(f'--join={first.client}', peers=[])
    joiner.wait_value('new', 'x')
    assert_archived_keys(joiner)
