"""What a client observes of each fault. Faults last until `heal` or `advance`, so no test depends on real time."""

import json
import re

import grpc  # type: ignore[import]
import pytest

from harness import auth, b64, ok, run, wait
from harness.rpc import Client

pytest_plugins = ['serve_fixtures']

TIMED_OUT = 'etcdserver: request timed out'
KEY = {'key': b64('k')}


def leader_id(member):
    return member.call('maintenance/status').get('leader')


@pytest.mark.parametrize('fault, contents', [('lose-response', {'k': 'v'}), ('lose-request', {})])
def test_lost_message(serve, fault, contents):
    member = serve('--fault', fault)[1]
    assert Client(member, wait=False).error('Put', key=b'k', value=b'v') == TIMED_OUT
    assert member.contents() == contents


@pytest.mark.parametrize('trigger, index', [
    ('on=write', 1), ('on=write nth=3', 4), ('on=write nth=2 prefix=/a/', 4), (r'on=write prefix=/b\040', 3),
    ('on=read nth=2', 5), ('on=lease', 2), ('on=request nth=4', 3), ('on=request prefix=/c', None),
    ('on=KV.Txn', 5), ('on=Lease.LeaseGrant', 2), ('on=request key=/*/1 nth=3', 4), ('on=KV.Put key=/a', None),
    ('on=request after=crash', None)])
def test_trigger(serve, trigger, index):
    cluster = serve('--fault', f'lose-request {trigger}')
    client = Client(cluster[2], wait=False)
    errors = [client.error('Range', key=b'/a/1'), client.error('Put', key=b'/a/1'), client.error('LeaseGrant', TTL=60),
              client.error('Put', key=b'/b 1'), client.error('DeleteRange', key=b'/a/1'),
              client.error('Txn', success=[{'request_range': {'key': b'/a/1'}}])]
    assert errors == [TIMED_OUT if each == index else '' for each in range(6)]
    cluster.finish(code=int(index is None))


def test_fault_after_another_counts_from_there(serve):
    member = serve('--fault', 'lose-request key=b after=lose-response nth=2', '--fault', 'lose-response nth=3')[1]
    assert ['code' in member.try_put('b') for _ in range(6)] == [False, False, True, False, True, False]


def test_fault_of_the_called_member(serve):
    cluster = serve('--fault', 'crash node=called for=forever')
    cluster[2].send('kv/put', KEY)
    wait('the crash', lambda: [member.is_listening() for member in cluster] == [True, False, True])


@pytest.mark.parametrize('fault, contents', [('lose-response', {'k': ''}), ('lose-request', {})])
def test_lost_message_fails_when_the_fault_ends(serve, fault, contents):
    cluster = serve('--fault', f'{fault} for=forever')
    call = Client(cluster[1], wait=False).method('Put').future({'key': b'k'})
    cluster[1].wait_log('fault: ')
    cluster.control('advance', '5s')
    assert cluster[1].contents() == contents and not call.done()
    cluster.control('heal')
    assert call.exception().details() == TIMED_OUT


def test_generated_faults_repeat_and_obey_prefix(serve):
    def failures(seed):
        member = serve('--seed', seed, '--faults', 'lose-request', '--prefix', 'a')[1]
        return [(key, i) for i in range(40) for key in 'ab' if 'code' in member.try_put(key)]
    first = failures(1)
    assert first == failures(1) != failures(2) and {key for key, _ in first} == {'a'}


def test_delayed_request_arrives_after_its_client_has_left(serve):
    cluster = serve('--fault', 'delay-request for=forever')
    call = Client(cluster[1], wait=False).method('Put').future({'key': b'k', 'value': b'late'})
    cluster[1].wait_log('fault: delay-request')
    assert call.cancel()
    cluster[1].put('k', 'next')
    cluster[1].wait_value('k', 'next')
    cluster.control('heal')
    assert cluster[1].contents() == {'k': 'late'}


@pytest.mark.parametrize('fault, events, compacted', [('break-watch', 2, 0), ('compact-watch', 0, 3)])
def test_broken_watch(serve, fault, events, compacted):
    cluster = serve('--fault', f'{fault} for=forever on=write')
    watch = Client(cluster[1], wait=False).method('Watch', kind='stream_stream')
    request = {'create_request': {'key': b'k', 'start_revision': 2}}
    stream = watch(iter([request]), timeout=60)
    assert next(stream).created
    cluster[1].put('k')
    with pytest.raises(grpc.RpcError, match='UNAVAILABLE'):
        next(stream)
    stream = watch(iter([request]), timeout=60)
    cluster[1].put('k')
    cluster.control('heal')
    response = next(each for each in stream if not each.created)
    assert (len(response.events), response.compact_revision) == (events, compacted)


def test_watch_breaks_after_its_creation(serve):
    cluster = serve('--fault', 'lose-response skip=1 on=watch')
    cluster[1].put('k')
    watch = Client(cluster[1], wait=False).method('Watch', kind='stream_stream')
    stream = watch(iter([{'create_request': {'key': b'k', 'start_revision': 2}}]), timeout=60)
    assert next(stream).created
    with pytest.raises(grpc.RpcError, match='UNAVAILABLE'):
        next(stream)


@pytest.mark.parametrize('skip, code', [(1, 0), (2, 1)])
def test_loss_after_more_responses_than_the_stream_has_is_unused(sim, skip, code):
    script = 'etcdctl put k v; timeout 2 etcdctl watch --rev 2 k; true'
    output = sim('serve', '--fault', f'lose-response skip={skip} on=watch', '--', 'sh', '-c', script, code=code).stderr
    assert ('no response after the skipped ones' in output) == bool(code)


def test_compaction_after_added_revisions_cancels_only_a_later_watch(serve):
    cluster = serve('--fault', 'compact for=0.01 revisions=2 on=watch nth=2')
    watch = Client(cluster[1], wait=False).method('Watch', kind='stream_stream')
    request = {'create_request': {'key': b'k', 'start_revision': 2}}
    earlier = watch(iter([request]), timeout=60)
    assert next(earlier).created
    assert next(each for each in watch(iter([request]), timeout=60) if not each.created).compact_revision == 3
    cluster[1].put('k')
    assert [event.kv.mod_revision for event in next(earlier).events] == [4]


def test_compact(serve):
    member = serve('--fault', 'compact for=0.01 on=read')[1]
    first, _ = member.put('k'), member.put('k')
    assert 'compacted' in member.try_call('kv/range', {**KEY, 'revision': first})['message']


def test_expire_lease_takes_that_of_the_oldest_key(serve):
    member = serve('--fault', 'expire-lease for=0.01 on=read')[1]
    for key, lease in ('old', 2), ('new', 1):
        member.put(key, lease=member.call('lease/grant', {'ID': lease, 'TTL': 600})['ID'])
    assert member.contents() == {'new': 'v'}


def test_lease_without_keep_alives_lives_for_its_ttl(serve):
    cluster = serve('--fault', 'withhold-keep-alives for=forever on=Lease.LeaseKeepAlive key=new')
    member = cluster[1]
    for key, lease in ('old', 1), ('new', 2):
        member.put(key, lease=member.call('lease/grant', {'ID': lease, 'TTL': 600})['ID'])
    renewal = member.send('lease/keepalive', {'ID': 2})
    member.wait_log('fault: ')
    cluster.control('advance', '400s')
    assert member.call('lease/keepalive', {'ID': 1})['result']['TTL'] == '600'
    later = member.send('lease/keepalive', {'ID': 2})
    assert list(member.contents()) == ['new', 'old']
    cluster.control('advance', '201s')
    assert list(member.contents()) == ['old']
    assert ['TTL' in json.load(each.getresponse())['result'] for each in (renewal, later)] == [False, False]


def test_revoke_lease_takes_that_of_the_request(serve):
    member = serve('--fault', 'revoke-lease on=Lease.LeaseKeepAlive')[1]
    for key, lease in ('old', 1), ('new', 2):
        member.put(key, lease=member.call('lease/grant', {'ID': lease, 'TTL': 600})['ID'])
    member.call('lease/keepalive', {'ID': 2})
    wait('the revocation', lambda: list(member.contents()) == ['old'])


@pytest.mark.parametrize('fault', ['revoke-lease', 'withhold-keep-alives for=forever'])
@pytest.mark.parametrize('rank, left', [(1, 'bc'), (2, 'ac'), (3, 'ab'), (4, 'abc')])
def test_rank_takes_a_lease_by_the_age_of_its_key(serve, fault, rank, left):
    cluster = serve('--fault', f'{fault} rank={rank} on=KV.Put key=trigger')
    member = cluster[1]
    for key, lease in ('a', 7), ('b', 9), ('c', 8):
        member.put(key, lease=member.call('lease/grant', {'ID': lease, 'TTL': 600})['ID'])
    member.put('trigger')
    cluster.control('advance', '400s')
    renewals = {key: member.send('lease/keepalive', {'ID': lease}) for key, lease in zip('abc', (7, 9, 8))}
    assert all(json.load(renewals[key].getresponse())['result']['TTL'] == '600' for key in left)
    cluster.control('advance', '201s')
    assert list(member.contents()) == [*left, 'trigger']
    cluster.finish(code=int(rank == 4))


def test_restore_goes_back_and_replays(serve, tmp_path):
    cluster = serve('--record', tmp_path / 'plan')

    def restore(revisions):
        cluster.inject(f'restore-backup for=forever revisions={revisions}')
        assert not any(member.is_listening() for member in cluster)
        cluster.control('heal')
        cluster.control('advance', '5s')
        return ''.join(cluster[1].contents())
    assert [cluster[1].put(key) for key in 'abcde'] == [2, 3, 4, 5, 6]
    assert restore(2) == 'abc' and cluster[2].put('f') == 5
    assert restore(100) == 'abc'
    (trace_hash, replay), = re.findall(r'trace hash (\w+); to replay: (.*)', cluster.finish())
    assert f'trace hash  {trace_hash}' in run('sh', '-c', replay).stdout


@pytest.mark.parametrize('fault', [
    'restore-backup for=0.01 revisions=1', 'new-member node=called for=0.01', 'withhold-keep-alives for=0.01',
    'silence-connection for=0.01', 'cut-off for=0.01', 'half-open for=0.01', 'reset-connections', 'revoke-lease',
    'lose-response for=0.01', 'stop node=called for=0.01 timeout_ms=100'])
def test_fault_at_a_request_begins_once_and_replays(serve, tmp_path, fault):
    cluster = serve('--record', tmp_path / 'plan', '--fault', f'{fault} on=KV.Put key=k* nth=3')
    cluster[1].call('lease/grant', {'TTL': 600})
    for number in range(8):
        cluster[1].request('POST', '/v3/kv/put', json.dumps({'key': b64(f'k{number}')}))
        cluster.control('advance', '5s')
    (trace_hash, replay), = re.findall(r'trace hash (\w+); to replay: (.*)', cluster.finish())
    output = run('sh', '-c', f'{replay} --trace').stdout
    assert f'trace hash  {trace_hash}' in output and output.count(f'FAULT {fault.split()[0]}') == 1


def test_healed_fault_does_not_return_with_a_restore(serve):
    cluster = serve('--fault', 'lose-request nth=4')
    cluster[1].put('a'), cluster[1].put('b')
    cluster.control('heal')
    cluster.inject('restore-backup for=0 revisions=1')
    cluster.control('advance', '5s')
    assert [cluster[1].put('c') for _ in range(4)] == [3, 4, 5, 6]
    assert 'canceled' in cluster.finish(code=1)


def test_each_member_can_be_replaced(serve):
    cluster = serve()
    cluster[1].put('k')
    for number in 1, 2, 3:
        cluster.inject(f'new-member node={number} for=1')
        cluster.control('advance', '60s')
    assert sorted(int(each['ID']) & 0xff for each in cluster[1].call('cluster/member/list')['members']) == [4, 5, 6]
    assert [member.contents() for member in cluster] == [{'k': 'v'}] * 3


def test_program_cannot_add_a_member(serve):
    request = {'peerURLs': ['http://127.0.0.1:1'], 'isLearner': True}
    assert 'cannot add members' in serve()[1].try_call('cluster/member/add', request)['message']


def test_stale_read(serve):
    cluster = serve('--fault', 'stale-read for=forever on=write')
    cluster[1].put('k')
    for verb, argument, fresh in ('advance', '1s', 2), ('heal', '', 3):
        cluster.control(verb, argument)
        assert sum('kvs' in each.call('kv/range', {**KEY, 'serializable': True}) for each in cluster) == fresh


def test_expire_token(serve):
    member = auth.enable_auth(serve('--fault', 'expire-token on=write nth=2')[1])
    root = auth.log_in(member, 'root')
    assert [member.try_put('k', **root).get('message') for _ in range(3)] == [None, *[auth.INVALID_TOKEN] * 2]
    ok(member.try_put('k', **auth.log_in(member, 'root')))


@pytest.mark.parametrize('was_used', [True, False])
def test_token_expires_at_the_first_request_of_a_stream(serve, was_used):
    member = auth.enable_auth(serve('--fault', 'expire-token on=watch')[1])
    root = auth.log_in(member, 'root')
    if was_used:
        member.put('k', **root)
    response = member.send('watch', {'create_request': KEY}, **root).getresponse()
    assert (auth.INVALID_TOKEN.encode() in response.readline()) == was_used


def test_no_space(serve):
    cluster = serve('--fault', 'no-space for=forever on=write')
    assert 'database space exceeded' in cluster[1].try_put('k')['message']
    assert 'NOSPACE' in cluster[1].request('GET', '/health').body
    cluster.control('heal')
    ok(cluster[1].try_put('k'))


@pytest.mark.parametrize('fault, listening, end', [
    ('crash node=1 for=100', [False, True, True], ('advance', '101s')),
    ('crash-all for=100000', [False] * 3, ('heal',))])
def test_crash_closes_the_port_until_the_restart(serve, fault, listening, end):
    cluster = serve()
    cluster[1].put('k')
    with cluster[1].watch('k') as stream:
        cluster.inject(fault)
        assert b'result' not in stream.fp.read()  # returns once the connection is closed
    assert [member.is_listening() for member in cluster] == listening
    cluster.control(*end)
    assert [member.contents() for member in cluster] == [{'k': 'v'}] * 3


@pytest.mark.parametrize('fault', ['isolate', 'pause', 'slow-disk by_us=100000000'])
def test_impaired_leader_is_replaced_and_heals(serve, fault):
    cluster = serve()
    old = cluster.leader()
    follower, old_id = cluster.others(old)[0], leader_id(old)
    cluster.inject(f'{fault} node=leader for=forever on=write')
    connection = old.send('kv/put', KEY)
    cluster[1].wait_log('fault: ')
    cluster.control('advance', '30s')
    assert old.is_listening() and leader_id(follower) not in (None, old_id)
    cluster.control('heal')
    cluster.control('advance', '101s')
    assert json.load(connection.getresponse()) and ok(old.try_put('k'))


@pytest.mark.parametrize('by_command', [False, True])
def test_control(serve, sim, by_command):
    cluster = serve('--fault', 'lose-request on=write nth=3')

    def control(verb, argument='', fails=False):
        if by_command:
            return sim(verb, *argument.split(), env={'LOCKSTEP_SIM_URL': cluster.url}, code=2 if fails else 0).stderr
        return cluster.control(verb, argument, 400 if fails else 200).get('error')
    cluster[1].put('k', lease=cluster[1].call('lease/grant', {'TTL': 60})['ID'])
    for duration, contents in ('20s', {'k': 'v'}), ('41s', {}):
        control('advance', duration)
        assert cluster[1].contents() == contents
    control('inject', 'lose-request on=write')
    assert cluster[1].try_put('k')['message'] == TIMED_OUT
    control('heal')
    ok(cluster[1].try_put('k'))
    assert 'at most 24h' in control('advance', '25h', fails=True)
    assert 'there is no fault' in control('inject', 'bogus', fails=True)
    control('inject', 'crash-all for=100000')
    assert 'leader' in control('inject', 'crash node=leader for=1', fails=True)
    assert "nth=3' never began" in cluster.finish(code=1)
