"""Transactions, revisions and the quota at their limits, on a real node."""

from typing import Any

import grpc  # type: ignore[import]
import pytest

from harness import MIB, wait
from harness.rpc import ALL_KEYS, ETCD, TIMEOUT_S, V1, Client, put_op


@pytest.fixture
def call(member):
    return Client(member.start())


def test_large_revision_survives_a_crash_and_a_restore(member):
    call = Client(member.start('--transaction-operations-max', '1000'))
    assert 'too many operations' in call.error('Txn', success=[put_op(b'%d' % i) for i in range(1001)])
    call('LeaseGrant', ID=7, TTL=3600)
    for batch in range(66):
        full = call('Txn', success=[put_op(b'%d/%d' % (batch, i), lease=7) for i in range(1000)]).header.revision
    assert call('LeaseRevoke', ID=7).header.revision == full + 1
    assert call('Put', key=b'next').header.revision == full + 2

    def restart_and_check() -> None:
        again = Client(member.start())
        counts = [again('Range', **ALL_KEYS, count_only=True, revision=full + i).count for i in range(3)]
        assert counts == [66_000, 0, 1]
        assert [event.kv.key for event in again.watch(**ALL_KEYS, start_revision=full + 2).events] == [b'next']

    member.kill()
    restart_and_check()
    snapshot = member.save_snapshot()
    member.stop()
    member.wipe()
    member.restore(snapshot, '--keep-history')
    restart_and_check()


def test_nesting_is_served_or_refused_before_it_executes(member):
    call = Client(member.start('--transaction-operations-max', '1000'))

    def by_grpc(depth: int) -> str:
        inner = request = ETCD.TxnRequest()
        for _ in range(depth):
            inner = inner.success.add().request_txn
        inner.success.add(**put_op(b'k'))
        try:
            # The response is too deeply nested for Python to parse.
            call.channel.unary_unary('/etcdserverpb.KV/Txn')(request.SerializeToString(), TIMEOUT_S)
        except grpc.RpcError as error:
            return error.details()
        return ''

    def by_json(depth: int) -> str:
        request: dict[str, Any] = {'success': [{'request_put': {'key': 'aw==', 'prev_kv': True}}]}
        for _ in range(depth):
            request = {'success': [{'request_txn': request}]}
        return member.try_call('kv/txn', request).get('error', '')

    for send, limit in ((by_grpc, 128), (by_json, 30)):
        assert send(limit) == ''
        for depth in (limit + 1, limit + 50):
            assert f'nested more than {limit} deep' in send(depth)
    assert call('Range', key=b'k').kvs[0].version == 2


def test_keys_of_the_greatest_length_can_be_paged(call):
    for batch in range(3):
        call('Txn', success=[put_op(b'%04096d' % (100 * batch + i)) for i in range(100)])
    assert call('Range', key=b'%04096d\0' % 0, range_end=b'%04096d\0' % 2).count == 2
    assert call.error('HashKV') == ''
    assert 'key-bytes-max' in call.error('Put', key=b'k' * 4097)


def test_recreated_key_has_no_previous_value(call):
    call('Put', key=b'k', value=b'old')
    revision = call('Txn', success=[{'request_delete_range': ALL_KEYS}, put_op(b'k')]).header.revision
    events = call.watch(key=b'k', start_revision=revision, prev_kv=True).events
    assert [event.HasField('prev_kv') for event in events] == [True, False]


def test_watch_may_start_at_any_future_revision(call):
    assert not call.watch(created=True, **ALL_KEYS, start_revision=2**63 - 1).canceled
    assert call.watch(created=True, **ALL_KEYS, start_revision=-1).canceled


def test_comparisons_alone_need_a_quorum(new_cluster):
    cluster = new_cluster(2).start()
    call = Client(cluster[1])
    assert call('Txn', compare=[{'key': b'k'}]).succeeded
    cluster[2].kill()
    assert call('Txn', success=[{'request_range': {'key': b'k', 'serializable': True}}]).succeeded
    assert call.error('Txn', compare=[{'key': b'k'}]) != ''


@pytest.mark.parametrize('value', [b'v' * 1000, b''], ids=['large values', 'values as small as tombstones'])
def test_scattered_deletes_release_the_quota(member, value):
    call = Client(member.start('--data-bytes-max', MIB))
    for batch in range(1000):
        error = call.error('Txn', success=[put_op(b'%d/%d/%d' % (i % 10, batch, i), value) for i in range(100)])
        if error:
            break
    assert 'database space exceeded' in error
    call('DeleteRange', key=b'0', range_end=b'3')
    wait('a put is accepted again', lambda: call.error('Put', key=b'k') == '')
    for _ in range(10):
        call('Put', key=b'k')


def test_revision_advances(call):
    call('Put', key=b'k')
    assert call('AdvanceRevision', V1, revision=1000).header.revision == 1000
    assert call('Put', key=b'next').header.revision == 1001
    assert call('AdvanceRevision', V1, revision=1000).header.revision == 1001
    assert call.watch(key=b'k', start_revision=999).compact_revision == 1000
    assert call('Range', key=b'k', revision=1000).kvs[0].mod_revision == 2
    assert 'the maximum is' in call.error('AdvanceRevision', V1, revision=2**46 + 1)


def test_sequence_number_of_another_method_is_refused(call):
    session = {'id': call('OpenSession', V1, time_to_live_ms=600_000).session_id, 'sequence': 1}
    call('Put', V1, session=session, key=b'k', value=b'v')
    assert 'already used' in call.error('Delete', V1, session=session, key=b'k')
    assert call('Range', key=b'k').count == 1
    txn = ETCD.TxnRequest(success=[{'request_delete_range': ALL_KEYS}]).SerializeToString()
    second, third = ({**session, 'sequence': sequence} for sequence in (2, 3))
    call('Execute', V1, session=second, txn=txn)
    assert 'already used' in call.error('Txn', V1, session=second, then=[{'put': {'key': b'k'}}])
    call('Delete', V1, session=third, key=b'k')
    assert 'already used' in call.error('Execute', V1, session=third, txn=txn)


def test_execute_needs_a_session_and_runs_once(call):
    txn = ETCD.TxnRequest(success=[put_op(b'k')]).SerializeToString()
    assert 'session.id is 0' in call.error('Execute', V1, txn=txn)
    session = {'id': call('OpenSession', V1, time_to_live_ms=600_000).session_id, 'sequence': 1}
    assert 'is not an etcdserverpb.TxnRequest' in call.error('Execute', V1, session=session, txn=b'\xff')
    assert call('Execute', V1, session=session, txn=txn) == call('Execute', V1, session=session, txn=txn)
    assert call('Range', key=b'k').kvs[0].version == 1


def test_closing_sessions_for_memory_is_logged(member):
    call = Client(member.start(f'--memory-bytes-max={64 * MIB}'))
    for _ in range(8):
        session = {'id': call('OpenSession', V1, time_to_live_ms=600_000).session_id, 'sequence': 1}
        call('Put', V1, session=session, key=b'k', value=b'v' * 1_000_000)
    member.wait_log('event=sessions-evicted')


def test_both_apis_return_the_lease_of_a_key(call):
    call('LeaseGrant', ID=-7, TTL=600)
    call('Put', key=b'k', lease=-7)
    assert call('Get', V1, keys=[b'k']).results[0].found.lease == call('Range', key=b'k').kvs[0].lease == -7


def test_burst_of_renewals_waits(call):
    for lease in (1, 2):
        call('LeaseGrant', ID=lease, TTL=600 * lease)
    requests = ({'ID': 1 + i % 3} for i in range(30_000))
    responses = call.method('LeaseKeepAlive', kind='stream_stream')(requests, TIMEOUT_S)
    assert [response.TTL for response in responses] == [600, 1200, 0] * 10_000


def test_watch_request_has_the_limit_of_all_requests(call):
    assert call.watch(created=True, key=b'k' * 1_000_000).created
    with pytest.raises(grpc.RpcError, match='larger than max'):
        call.watch(created=True, key=b'k' * 2_500_000)


@pytest.mark.parametrize('flag, is_early', [('--history-bytes-max=100000', True), ('--history-age-ms=200', False)])
def test_early_compaction_is_logged(member, flag, is_early):
    call = Client(member.start(flag))
    first = call('Put', key=b'k').header.revision

    def is_compacted():
        call('Put', key=b'k', value=b'v' * 20_000)
        return 'compacted' in call.error('Range', key=b'k', revision=first)
    wait('compaction', is_compacted)
    member.stop()
    assert ('history-dropped' in member.log()) == is_early
