"""Members whose data directory contradicts their list of peers.

A read of an acknowledged write must return the value or fail. It must never report that the key does not exist.
"""

import re
import time

import pytest

from harness import TIMING, wait

EXIT_REMOVED = 7


@pytest.fixture
def cluster(new_cluster):
    return new_cluster(3)


@pytest.fixture
def standalone(cluster, pytestconfig):
    """Member 1, stopped after a write in a single-member cluster. That cluster ran --old-programs, if given."""
    member = cluster[1].start(peers=[cluster[1]], programs=pytestconfig.option.old_programs)
    cluster.put('old', 'x')
    member.stop()
    return member


def is_serving(member):
    """Returns the health service's latest status for the store, according to the log."""
    log = member.log()
    return log.rfind('event=serving') > log.rfind('event=not-serving')


def diagnostics(member, text):
    return [each for each in member.status().get('troubles', []) if text in each]


def expect_separate_cluster(member):
    """Asserts that the member keeps serving its data, and reports that its peers are another cluster."""
    member.wait_log('event=other-cluster')
    member.wait_value('old', 'x')
    time.sleep(2)
    assert member.get('old') == 'x'
    status = member.status()
    assert status['other_cluster'] and not status['healthy']
    assert diagnostics(member, 'lockstepd --join')
    assert 'event=data-of-other-cluster' in member.log()


def bootstrap(cluster):
    """Starts the cluster. The identities of the data directories are committed one at a time, between the writes."""
    cluster.start()
    for value in 'abcd':
        cluster.put('k', value)
        for member in cluster:
            member.wait_value('k', value)
    return cluster


def test_empty_members_do_not_bootstrap_beside_a_standalone_member(cluster, standalone):
    _, *empty = (member.start(wait=False) for member in cluster)
    wait('the detection of the other cluster', lambda: any('event=other-cluster' in each.log() for each in empty))
    expect_separate_cluster(standalone)
    wait('the only member with data to serve', lambda: is_serving(standalone))
    for member in empty:
        assert member.get('old') in ('x', False)
        assert any(f'--join {standalone.client}' in each for each in diagnostics(member, 'is not a member'))
    assert cluster.running() == cluster.members


def test_standalone_member_stays_out_of_a_cluster_that_bootstrapped_without_it(cluster, standalone):
    others = [member.start('--allow-empty-cluster=on', wait=False) for member in cluster.others(standalone)]
    cluster.put('new', 'y')
    expect_separate_cluster(standalone.start())
    for member in others:
        assert member.get('new') == 'y' and member.is_running() and member.status()['healthy']
    # Their leader hears from member 1, but their follower may not.
    assert any(diagnostics(member, 'node 1 belongs to another') for member in others)
    assert not is_serving(standalone), 'a load balancer would mix two clusters'


def test_advice_repairs_a_member_with_the_directory_of_another_cluster(cluster, new_cluster):
    member = bootstrap(cluster)[3]
    member.stop()
    foreign = bootstrap(new_cluster(3))
    for number in (3, 1, 2):
        foreign[number].stop()
    cluster.put('k', 'ours')
    member.wipe()
    foreign[3].data_dir.rename(member.data_dir)
    advice = member.start().wait('the advice', lambda: diagnostics(member, "this node's data belongs"))[0]
    command = re.findall(r'lockstepd (--join.*?)(?:\. |$)', advice)[0]
    member.stop()
    for placeholder, value in (('HOST:PORT', member.peer), ('HOST:PORT', member.client), ('EMPTY_DIRECTORY', 'new')):
        command = command.replace(placeholder, value, 1)
    member.spawn(*member.program(), *command.split(), '--listen-metrics=off', *TIMING).wait_value('k', 'ours')
    wait('the replacement of member 3',
         lambda: [each['node_id'] for each in cluster[1].ctl_json('member', 'list').get('members', [])] == [1, 2, 4])


@pytest.fixture
def survivor(cluster):
    """Member 3, still running after the other two have lost their volumes."""
    for member in bootstrap(cluster).members[:2]:
        member.stop()
        member.wipe()
    return cluster[3]


def test_empty_majority_finds_the_survivor_before_creating_a_log(cluster, survivor):
    for member in [each.start(wait=False) for each in cluster.others(survivor)]:
        assert member.wait_exit(30) == EXIT_REMOVED
        assert 'event=expelled' in member.log()
        assert not (member.data_dir / 'log.db').exists()


def test_member_rejected_during_bootstrap_stays_down(cluster, survivor):
    survivor.stop()
    empty = cluster[1].start(wait=False)
    empty.wait('the first files', (empty.data_dir / 'members').exists)
    survivor.start()
    assert empty.wait_exit(30) == EXIT_REMOVED
    survivor.stop()
    assert empty.start(wait=False).wait_exit(30) == EXIT_REMOVED
    assert 'rejected this node at an earlier start' in empty.log()
