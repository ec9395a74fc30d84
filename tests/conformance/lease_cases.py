"""Leases: grant, revoke, keep-alive and expiry."""

from typing import Any

from errors import LEASE_EXISTS, LEASE_TOO_LONG, NO_LEASE
from notation import ALL, ANY, CLOSE, OK, END, AnyOrder, Case, Data, Eventually, Including, Step, at, \
    between, created, delete_event, events, kv, not_saved, puts, save, saved, table, watch


def grant(seconds: int = 60, name: str = 'lease', lease_id: Any = 0) -> Step:
    return ('LeaseGrant', {'TTL': seconds, 'ID': lease_id}, {'header': at(0), 'ID': save(name), 'TTL': seconds})


def put(key: str, name: str = 'lease', **more: Any) -> Step:
    return ('Put', {'key': key, 'value': '1', 'lease': saved(name), **more}, OK)


def time_to_live(least: int, granted: int, **more: Any) -> Data:
    """Returns the expected LeaseTimeToLive response soon after a grant or renewal."""
    return {'ID': saved('lease'), 'TTL': between(least, granted), 'grantedTTL': granted, **more}


CASES = [
    *table('grant', [], [
        ('the server assigns a positive ID', 'LeaseGrant', {'TTL': 60},
         {'header': at(0), 'ID': between(1, 2**63 - 1), 'TTL': 60}),
        ('assigned IDs differ', [
            grant(), ('LeaseGrant', {'TTL': 60}, {'ID': not_saved('lease'), 'TTL': 60})]),
        ('an ID chosen by the client cannot be granted twice', [
            grant(), ('LeaseRevoke', {'ID': saved('lease')}, OK),
            ('LeaseGrant', {'TTL': 61, 'ID': saved('lease', 1)}, {'ID': saved('lease', 1), 'TTL': 61}),
            ('LeaseGrant', {'TTL': 60, 'ID': saved('lease', 1)}, LEASE_EXISTS)]),
        ('a negative ID', [
            ('LeaseGrant', {'TTL': 60, 'ID': -77_000_001}, {'ID': -77_000_001, 'TTL': 60}),
            ('Put', {'key': 'a', 'lease': -77_000_001}, OK),
            ('LeaseKeepAlive', {'ID': -77_000_001}, {'ID': -77_000_001, 'TTL': 60}),
            ('LeaseRevoke', {'ID': -77_000_001}, {'header': at(2)})]),
        ('a short TTL is raised', 'LeaseGrant', {'TTL': 1}, {'ID': ANY, 'TTL': 2}),
        ('a TTL of 0 is raised', 'LeaseGrant', {}, {'ID': ANY, 'TTL': 2}),
        ('a negative TTL is raised', 'LeaseGrant', {'TTL': -5}, {'ID': ANY, 'TTL': 2}),
        ('the maximum TTL', 'LeaseGrant', {'TTL': 9_000_000_000}, {'ID': ANY, 'TTL': 9_000_000_000}),
        ('a larger TTL is refused', 'LeaseGrant', {'TTL': 9_000_000_001}, LEASE_TOO_LONG),
    ]),

    *table('revoke', [grant()], [
        ('deletes all keys in one revision, in key order', [
            *(put(key) for key in ('c', 'a', 'b')), *puts('d=1'),
            ('Watch', watch(), created(4)),
            ('LeaseRevoke', {'ID': saved('lease')}, {'header': at(5)}),
            ('Watch', None, events(5, *(delete_event(key, 5) for key in 'abc'))),
            ('Range', ALL, {'kvs': [kv('d', '1', 4)], 'count': 1})]),
        ('creates no revision without keys', [
            ('LeaseRevoke', {'ID': saved('lease')}, {'header': at(0)}),
            ('Put', {'key': 'a'}, {'header': at(1)})]),
        ('an unknown lease', 'LeaseRevoke', {'ID': saved('lease', 1)}, NO_LEASE),
        ('ID 0', 'LeaseRevoke', {}, NO_LEASE),
        ('twice', [
            ('LeaseRevoke', {'ID': saved('lease')}, OK),
            ('LeaseRevoke', {'ID': saved('lease')}, NO_LEASE),
            ('Put', {'key': 'a', 'lease': saved('lease')}, NO_LEASE)]),
        ('deletes a thousand keys in one revision', [
            *(('Txn', {'success': [{'request_put': {'key': f'{i:04}', 'lease': saved('lease')}}
                                   for i in range(first, first + 125)]}, OK)
              for first in range(0, 1000, 125)),
            ('Watch', watch(), created(8)),
            ('LeaseRevoke', {'ID': saved('lease')}, {'header': at(9)}),
            ('Watch', None, events(9, *(delete_event(f'{i:04}', 9) for i in range(1000))))]),
    ]),

    *table('keep alive', [grant()], [
        ('returns the granted TTL', 'LeaseKeepAlive', {'ID': saved('lease')},
         {'header': at(0), 'ID': saved('lease'), 'TTL': 60}),
        ('returns TTL 0 for an unknown lease', 'LeaseKeepAlive', {'ID': saved('lease', 1)},
         {'header': at(0), 'ID': saved('lease', 1)}),
        ('returns TTL 0 for ID 0', 'LeaseKeepAlive', {}, {'header': at(0)}),
        ('responses keep the order of the requests', [
            *(('LeaseKeepAlive', {'ID': saved('lease', plus)}, []) for plus in (0, 1, 0, 2)),
            ('LeaseKeepAlive', None, [
                {'ID': saved('lease'), 'TTL': 60}, {'ID': saved('lease', 1)},
                {'ID': saved('lease'), 'TTL': 60},
                {'ID': saved('lease', 2)}])]),
        ('the stream ends when the client half-closes it', [
            ('LeaseKeepAlive', {'ID': saved('lease')}, {'ID': saved('lease'), 'TTL': 60}),
            ('LeaseKeepAlive', CLOSE, END)]),
        ('returns TTL 0 for a revoked lease, and keeps the stream open', [
            ('LeaseKeepAlive', {'ID': saved('lease')}, {'ID': saved('lease'), 'TTL': 60}),
            ('LeaseRevoke', {'ID': saved('lease')}, OK),
            ('LeaseKeepAlive', {'ID': saved('lease')}, {'ID': saved('lease')}),
            ('LeaseKeepAlive', {'ID': saved('lease')}, {'ID': saved('lease')})]),
    ]),

    *table('time to live', [grant()], [
        ('returns the remaining and granted TTL', 'LeaseTimeToLive', {'ID': saved('lease')},
         {'header': at(0), **time_to_live(58, 60)}),
        ('returns the keys on request', [
            *(put(key) for key in ('b', 'a')),
            ('LeaseTimeToLive', {'ID': saved('lease')}, time_to_live(58, 60)),
            ('LeaseTimeToLive', {'ID': saved('lease'), 'keys': True},
             time_to_live(58, 60, keys=AnyOrder(['a', 'b'])))]),
        ('an unknown lease', 'LeaseTimeToLive', {'ID': saved('lease', 1), 'keys': True},
         {'header': at(0), 'ID': saved('lease', 1), 'TTL': -1}),
        ('ID 0', 'LeaseTimeToLive', {}, {'header': at(0), 'TTL': -1}),
    ]),

    Case('list: sorted by expiry', [
        grant(300, 'late'), grant(100, 'soon'), grant(200, 'between'),
        ('LeaseLeases', {}, {'header': at(0), 'leases': Including(
            [{'ID': saved(name)} for name in ('soon', 'between', 'late')])}),
    ], leader=True),

    *table('a key', [grant(60, 'one'), grant(60, 'two')], [
        ('moves to another lease', [
            put('a', 'one'), put('a', 'two'),
            ('LeaseRevoke', {'ID': saved('one')}, {'header': at(2)}),
            ('Range', {'key': 'a'}, {'kvs': [kv('a', '1', 1, 2, 2, lease=saved('two'))], 'count': 1}),
            ('LeaseRevoke', {'ID': saved('two')}, {'header': at(3)}),
            ('Range', {'key': 'a'}, {'header': at(3)})]),
        ('outlives a lease from which it was detached', [
            put('a', 'one'), *puts('a=2'),
            ('LeaseRevoke', {'ID': saved('one')}, {'header': at(2)}),
            ('Range', {'key': 'a'}, {'kvs': [kv('a', '2', 1, 2, 2)], 'count': 1})]),
    ]),

    Case('expiry: deletes the keys in one revision, and spares a renewed lease', [
        grant(2, 'kept'), grant(2, 'left'), put('kept', 'kept'),
        *(put(key, 'left') for key in ('y', 'x')),
        ('Watch', watch(), created(3)),
        ('wait', 1.2, OK),
        ('LeaseKeepAlive', {'ID': saved('kept')}, {'ID': saved('kept'), 'TTL': 2}),
        ('Watch', None, events(4, delete_event('x', 4), delete_event('y', 4))),
        ('Range', ALL, {'header': at(4), 'kvs': [kv('kept', '1', 1, lease=saved('kept'))], 'count': 1}),
        ('LeaseKeepAlive', {'ID': saved('left')}, {'ID': saved('left')}),
        ('LeaseTimeToLive', {'ID': saved('left')}, {'ID': saved('left'), 'TTL': -1}),
        ('Range', ALL, Eventually({'header': at(5)}, 5)),
    ]),

    Case('another server: a lease can be used there as soon as it is granted', [
        grant(),
        ('LeaseKeepAlive@2', {'ID': saved('lease')}, {'ID': saved('lease'), 'TTL': 60}),
        ('Put@2', {'key': 'a', 'lease': saved('lease')}, {'header': at(1)}),
        ('LeaseTimeToLive@2', {'ID': saved('lease'), 'keys': True}, time_to_live(58, 60, keys=['a'])),
        ('LeaseRevoke@2', {'ID': saved('lease')}, {'header': at(2)}),
        ('LeaseTimeToLive', {'ID': saved('lease')}, {'ID': saved('lease'), 'TTL': -1}),
    ], members=2),
]
