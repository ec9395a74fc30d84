"""History, watches and leases after `lockstepctl recover`, from every format in tests/data/formats."""

import pytest

from format_archives import ARCHIVES, assert_archived_keys, unpack
from harness.rpc import ALL_KEYS, Client
from harness.steps import recover_arguments


def start(member, cluster_name):
    return Client(member.start('--cluster-name', cluster_name, '--initial-cluster-state', 'existing'))


def recover(member, cluster_name):
    assert member.ctl_json(*recover_arguments(member, cluster_name))['ok']
    return start(member, cluster_name)


def check_history(client):
    client('LeaseGrant', ID=9, TTL=600)
    first = client('Put', key=b'leased', value=b'v', lease=9).header.revision
    client('LeaseRevoke', ID=9)
    assert client('Range', key=b'leased', revision=first).count == 1
    events = client.watch(**ALL_KEYS, start_revision=first).events
    assert [event.kv.mod_revision for event in events] == [first, first + 1]
    client('Compact', revision=first + 1)
    assert 'compacted' in client.error('Range', key=b'leased', revision=first)


@pytest.mark.parametrize('archive', ARCHIVES)
def test_recovery_from(archive, member):
    unpack(archive, member.cluster)
    client = recover(member, 'recovered')
    assert_archived_keys(member, with_revisions=False)
    # A client may have seen this revision at a lost member.
    assert 'compacted' in client.error('Range', **ALL_KEYS, revision=1_000_000)
    check_history(client)
    member.kill()
    check_history(start(member, 'recovered'))


@pytest.mark.parametrize('open_data, cluster_name', [(start, 'recovered'), (recover, 'again')])
def test_data_recovered_by_release_0_2(member, open_data, cluster_name):
    unpack('recovered-by-0.2.txz', member.cluster)
    client = open_data(member, cluster_name)
    assert member.get('after-recovery') == 'kept'
    check_history(client)


def test_leases_survive_and_watches_are_canceled(member):
    client = Client(member.start())
    client('LeaseGrant', ID=7, TTL=600)
    seen = client('Put', key=b'k', lease=7).header.revision
    member.kill()
    client = recover(member, 'recovered')
    assert client.watch(**ALL_KEYS, start_revision=seen + 1).compact_revision > seen
    assert client('LeaseTimeToLive', ID=7, keys=True).keys == [b'k']
