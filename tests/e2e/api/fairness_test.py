"""One connection's heavy writes delay other clients by a few of them at most, and the member says why they wait."""

from harness.rpc import TIMEOUT_S, Client, put_op

PREFIX = {'key': b'key/', 'range_end': b'key0'}
KEYS, HEAVY_WRITES = 2000, 100


def test_heavy_writes_of_one_connection_take_turns_with_other_clients(member):
    greedy = Client(member.start('--slow-request-ms=1'))
    modest = Client(member)
    for first in range(0, KEYS, 100):
        greedy('Txn', success=[put_op(b'key/%06d' % key) for key in range(first, first + 100)])
    lease = modest('LeaseGrant', TTL=600).ID
    before = modest('Put', key=b'modest').header.revision

    heavy = {'compare': 50 * [{**PREFIX, 'result': 'GREATER', 'version': 0}], 'success': [put_op(b'heavy')]}
    calls = [greedy.method('Txn').future(heavy, TIMEOUT_S) for _ in range(HEAVY_WRITES)]
    calls[0].result()
    assert next(modest.method('LeaseKeepAlive', kind='stream_stream')(iter([{'ID': lease}]), TIMEOUT_S)).TTL == 600
    # Revisions count the heavy writes that came first.
    assert modest('Put', key=b'modest').header.revision - before < HEAVY_WRITES
    assert all(call.result().succeeded for call in calls)

    assert member.metrics()['lockstep_request_wait_seconds_total{reason="work"}'] > 0
    member.wait('a slow request', lambda: any(each.get('waited_for') == 'work'
                                              for each in member.ctl_json('top')['slow_requests']))
