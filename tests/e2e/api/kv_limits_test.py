#!/usr/bin/env python3
"""Transactions, revisions and the quota at their limits, on a real node.

usage: kv_limits_test.py BIN

BIN holds lockstepd and lockstepctl. Speaks TAP.
"""

import contextlib
import functools
import http.client
import json
import os
import shutil
import signal
import sys
from collections.abc import Iterator
from typing import Any

from kv_calls import ALL_KEYS, ETCD, V1, Calls, put
from nodes import TIMING, Nodes, run_tests


@contextlib.contextmanager
def one_node(programs: str, *flags: str) -> Iterator[tuple[Nodes, Calls]]:
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1], timing=[*TIMING, *flags])
        yield nodes, Calls(nodes)


def a_large_revision_survives_a_crash_and_a_restore(programs: str) -> None:
    with one_node(programs, '--transaction-operations-max', '1000') as (nodes, call):
        assert 'too many operations' in call.error('Txn', success=[put(b'%d' % i) for i in range(1001)])
        call('LeaseGrant', ID=7, TTL=3600)
        for batch in range(66):
            full = call('Txn', success=[put(b'%d/%d' % (batch, i), lease=7) for i in range(1000)]).header.revision
        assert call('LeaseRevoke', ID=7).header.revision == full + 1
        assert call('Put', key=b'next').header.revision == full + 2

        def restart_and_check() -> None:
            nodes.start(1, [1])
            again = Calls(nodes)
            counts = [again('Range', **ALL_KEYS, count_only=True, revision=full + i).count for i in range(3)]
            assert counts == [66_000, 0, 1], counts
            assert [event.kv.key for event in again.watch(**ALL_KEYS, start_revision=full + 2).events] == [b'next']

        nodes.stop(1, signal.SIGKILL)
        restart_and_check()
        snapshot, directory = os.path.join(nodes.folder, 'snapshot'), os.path.join(nodes.folder, '1')
        assert nodes.ctl(1, 'snapshot', 'save', snapshot, timeout='120s')['ok']
        nodes.stop(1)
        shutil.rmtree(directory)
        restored = nodes.ctl(1, 'snapshot', 'restore', snapshot, '--data-dir', directory, '--node-id', '1',
                             '--peer', f'1={nodes.peer[1]},{nodes.client[1]}')
        assert restored['ok'], restored
        restart_and_check()


def nesting_is_served_or_refused_before_it_executes(programs: str) -> None:
    def by_grpc(depth: int) -> str:
        inner = request = ETCD.TxnRequest()
        for _ in range(depth):
            inner = inner.success.add().request_txn
        inner.success.add(**put(b'k'))
        try:
            call.raw('/etcdserverpb.KV/Txn', request.SerializeToString())
        except AssertionError as error:
            return str(error)
        return ''

    def by_json(depth: int) -> str:
        request: dict[str, Any] = {'success': [{'request_put': {'key': 'aw==', 'prev_kv': True}}]}
        for _ in range(depth):
            request = {'success': [{'request_txn': request}]}
        with contextlib.closing(http.client.HTTPConnection(nodes.client[1], timeout=60)) as connection:
            connection.request('POST', '/v3/kv/txn', json.dumps(request))
            return json.load(connection.getresponse()).get('error', '')

    with one_node(programs, '--transaction-operations-max', '1000') as (nodes, call):
        for send, limit in ((by_grpc, 128), (by_json, 30)):
            assert send(limit) == ''
            for depth in (limit + 1, limit + 50):
                assert f'nested more than {limit} deep' in (error := send(depth)), error
        assert call('Range', key=b'k').kvs[0].version == 2


def keys_of_the_greatest_length_can_be_paged(programs: str) -> None:
    with one_node(programs) as (_, call):
        for batch in range(3):
            call('Txn', success=[put(b'%04096d' % (100 * batch + i)) for i in range(100)])
        assert call('Range', key=b'%04096d\0' % 0, range_end=b'%04096d\0' % 2).count == 2
        assert call.error('HashKV') == ''
        assert 'key-bytes-max' in call.error('Put', key=b'k' * 4097)


def a_key_that_is_created_again_has_no_previous_value(programs: str) -> None:
    with one_node(programs) as (_, call):
        call('Put', key=b'k', value=b'old')
        revision = call('Txn', success=[{'request_delete_range': ALL_KEYS}, put(b'k')]).header.revision
        events = call.watch(key=b'k', start_revision=revision, prev_kv=True).events
        assert [event.HasField('prev_kv') for event in events] == [True, False], events


def a_watch_may_start_at_any_future_revision(programs: str) -> None:
    with one_node(programs) as (_, call):
        assert not call.watch(created=True, **ALL_KEYS, start_revision=2**63 - 1).canceled
        assert call.watch(created=True, **ALL_KEYS, start_revision=-1).canceled


def comparisons_alone_need_a_quorum(programs: str) -> None:
    with Nodes(2, programs) as nodes:
        for node in (1, 2):
            nodes.start(node, [1, 2])
        call = Calls(nodes)
        assert call('Txn', compare=[{'key': b'k'}]).succeeded
        nodes.stop(2, signal.SIGKILL)
        assert call('Txn', success=[{'request_range': {'key': b'k', 'serializable': True}}]).succeeded
        assert call.error('Txn', compare=[{'key': b'k'}]) != ''


def quota_releases(programs: str, value: bytes) -> None:
    with one_node(programs, '--data-bytes-max', str(1 << 20)) as (nodes, call):
        for batch in range(1000):
            error = call.error('Txn', success=[put(b'%d/%d/%d' % (i % 10, batch, i), value) for i in range(100)])
            if error:
                break
        assert 'database space exceeded' in error, error
        call('DeleteRange', key=b'0', range_end=b'3')
        nodes.wait('a put is accepted again', lambda: call.error('Put', key=b'k') == '')
        for _ in range(10):
            call('Put', key=b'k')


def the_quota_releases_after_scattered_deletes(programs: str) -> None:
    quota_releases(programs, b'v' * 1000)


def the_quota_releases_though_tombstones_are_as_large_as_the_values(programs: str) -> None:
    quota_releases(programs, b'')


def the_revision_advances(programs: str) -> None:
    with one_node(programs) as (_, call):
        call('Put', key=b'k')
        assert call('AdvanceRevision', V1, revision=1000).header.revision == 1000
        assert call('Put', key=b'next').header.revision == 1001
        assert call('AdvanceRevision', V1, revision=1000).header.revision == 1001
        assert call.watch(key=b'k', start_revision=999).compact_revision == 1000
        assert call('Range', key=b'k', revision=1000).kvs[0].mod_revision == 2
        assert 'the maximum is' in call.error('AdvanceRevision', V1, revision=2**46 + 1)


def a_sequence_number_of_another_method_is_refused(programs: str) -> None:
    with one_node(programs) as (_, call):
        session = {'id': call('OpenSession', V1, time_to_live_ms=600_000).session_id, 'sequence': 1}
        call('Put', V1, session=session, key=b'k', value=b'v')
        assert 'already used' in (error := call.error('Delete', V1, session=session, key=b'k')), error
        assert call('Range', key=b'k').count == 1
        txn = ETCD.TxnRequest(success=[{'request_delete_range': ALL_KEYS}]).SerializeToString()
        second, third = ({**session, 'sequence': sequence} for sequence in (2, 3))
        call('Execute', V1, session=second, txn=txn)
        assert 'already used' in (error := call.error('Txn', V1, session=second, then=[{'put': {'key': b'k'}}])), error
        call('Delete', V1, session=third, key=b'k')
        assert 'already used' in (error := call.error('Execute', V1, session=third, txn=txn)), error


def execute_needs_a_session_and_runs_once(programs: str) -> None:
    with one_node(programs) as (_, call):
        txn = ETCD.TxnRequest(success=[put(b'k')]).SerializeToString()
        assert 'session.id is 0' in call.error('Execute', V1, txn=txn)
        session = {'id': call('OpenSession', V1, time_to_live_ms=600_000).session_id, 'sequence': 1}
        assert 'is not an etcdserverpb.TxnRequest' in call.error('Execute', V1, session=session, txn=b'\xff')
        assert call('Execute', V1, session=session, txn=txn) == call('Execute', V1, session=session, txn=txn)
        assert call('Range', key=b'k').kvs[0].version == 1


def both_apis_return_the_lease_of_a_key(programs: str) -> None:
    with one_node(programs) as (_, call):
        call('LeaseGrant', ID=-7, TTL=600)
        call('Put', key=b'k', lease=-7)
        assert call('Get', V1, keys=[b'k']).results[0].found.lease == call('Range', key=b'k').kvs[0].lease == -7


def a_burst_of_renewals_waits(programs: str) -> None:
    with one_node(programs) as (_, call):
        for lease in (1, 2):
            call('LeaseGrant', ID=lease, TTL=600 * lease)
        stream = call.channel.stream_stream('/etcdserverpb.Lease/LeaseKeepAlive')
        requests = [ETCD.LeaseKeepAliveRequest(ID=1 + i % 3).SerializeToString() for i in range(30_000)]
        ttls = [ETCD.LeaseKeepAliveResponse.FromString(each).TTL for each in stream(iter(requests), timeout=120)]
        assert ttls == [600, 1200, 0] * 10_000


def a_watch_request_has_the_limit_of_all_requests(programs: str) -> None:
    with one_node(programs) as (_, call):
        assert call.watch(created=True, key=b'k' * 1_000_000).created
        try:
            call.watch(created=True, key=b'k' * 2_500_000)
        except AssertionError as error:
            assert 'larger than max' in str(error)[-100:]
        else:
            raise AssertionError('it was created')


def history_that_is_dropped_early_is_reported(programs: str) -> None:
    for flag, is_early in (('--history-bytes-max=100000', True), ('--history-age-ms=200', False)):
        with one_node(programs, flag) as (nodes, call):
            first = call('Put', key=b'k').header.revision

            def is_compacted(call: Calls = call, first: int = first) -> bool:
                call('Put', key=b'k', value=b'v' * 20_000)
                return 'compacted' in call.error('Range', key=b'k', revision=first)
            nodes.wait('it is compacted', is_compacted)
            nodes.stop(1)
            assert ('history-dropped' in nodes.log(1)) == is_early, nodes.log(1)


TESTS = (a_burst_of_renewals_waits, a_watch_request_has_the_limit_of_all_requests,
         history_that_is_dropped_early_is_reported,
         a_large_revision_survives_a_crash_and_a_restore, nesting_is_served_or_refused_before_it_executes,
         keys_of_the_greatest_length_can_be_paged, a_key_that_is_created_again_has_no_previous_value,
         comparisons_alone_need_a_quorum, the_quota_releases_after_scattered_deletes,
         the_quota_releases_though_tombstones_are_as_large_as_the_values, the_revision_advances,
         a_sequence_number_of_another_method_is_refused, both_apis_return_the_lease_of_a_key,
         execute_needs_a_session_and_runs_once, a_watch_may_start_at_any_future_revision)

if __name__ == '__main__':
    sys.exit(run_tests({test.__name__: functools.partial(test, sys.argv[1]) for test in TESTS}))
