"""The requests of Kubernetes' API server, and the response fields that it relies on."""

from errors import COMPACTED
from notation import OK, PROGRESS, Case, Data, Step, at, created, delete_event, events, kv, put_event, \
    puts, rev, save, saved, table, watch

PODS: Data = {'key': 'pods/', 'range_end': 'pods0'}


def if_mod_revision(key: str, revision: int, operation: Data, otherwise: bool = True) -> Data:
    """Returns the API server's write txn: run `operation` if the object is unchanged, otherwise read the object."""
    compare = {'target': 'MOD', 'key': key, 'mod_revision': rev(revision) if revision else 0}
    failure = {'failure': [{'request_range': {'key': key}}]} if otherwise else {}
    return {'compare': [compare], 'success': [operation], **failure}


def put(key: str, value: str, **more: object) -> Data:
    return {'request_put': {'key': key, 'value': value, **more}}


def was_put(revision: int) -> Data:
    return {'header': at(revision), 'succeeded': True,
            'responses': [{'response_put': {'header': at(revision)}}]}


def was_read(revision: int, *kvs: Data) -> Data:
    found = {'kvs': list(kvs), 'count': len(kvs)} if kvs else {}
    return {'header': at(revision), 'responses': [{'response_range': {'header': at(revision), **found}}]}


def page(*names: str, count: int, header: int) -> Data:
    return {'header': at(header), 'kvs': [kv(f'pods/{name}', '1', 'abcde'.index(name) + 1) for name in names],
            'count': count, 'more': count > len(names)}


FIVE = puts(*(f'pods/{name}=1' for name in 'abcde'))
# Other clients write these between two pages of a list.
CONCURRENT_WRITES: list[Step] = [('DeleteRange', {'key': 'pods/d'}, OK), *puts('pods/c=2', 'pods/f=1')]

CASES = [
    *table('create', puts('pods/a=1'), [
        ('a new object', 'Txn', if_mod_revision('pods/b', 0, put('pods/b', '1'), False), was_put(2)),
        ('an existing object', 'Txn', if_mod_revision('pods/a', 0, put('pods/a', '2'), False),
         {'header': at(1)}),
        ('an object is deleted with its lease', [
            ('LeaseGrant', {'TTL': 60}, {'ID': save('lease'), 'TTL': 60}),
            ('Txn', if_mod_revision('event', 0, put('event', '1', lease=saved('lease')), False), was_put(2)),
            ('Watch', watch('event', prev_kv=True), created(2)),
            ('LeaseRevoke', {'ID': saved('lease')}, {'header': at(3)}),
            ('Watch', None, events(3, delete_event('event', 3,
                                                   prev=kv('event', '1', 2, lease=saved('lease')))))]),
    ]),
    *table('update', puts('pods/a=1', 'pods/b=1'), [
        ('an unchanged object', 'Txn', if_mod_revision('pods/a', 1, put('pods/a', '2')), was_put(3)),
        ('a conflict returns the current object', [
            *puts('pods/a=2'),
            ('Txn', if_mod_revision('pods/a', 1, put('pods/a', '3')),
             was_read(3, kv('pods/a', '2', 1, 3, 2)))]),
        ('a conflict with a deletion returns no object', [
            ('DeleteRange', {'key': 'pods/a'}, OK),
            ('Txn', if_mod_revision('pods/a', 1, put('pods/a', '3')), was_read(3))]),
    ]),
    *table('delete', puts('pods/a=1', 'pods/b=1'), [
        ('an unchanged object', 'Txn',
         if_mod_revision('pods/a', 1, {'request_delete_range': {'key': 'pods/a'}}),
         {'header': at(3), 'succeeded': True,
          'responses': [{'response_delete_range': {'header': at(3), 'deleted': 1}}]}),
        ('a conflict returns the current object', [
            *puts('pods/a=2'),
            ('Txn', if_mod_revision('pods/a', 1, {'request_delete_range': {'key': 'pods/a'}}),
             was_read(3, kv('pods/a', '2', 1, 3, 2)))]),
    ]),

    *table('list', [*FIVE, ('Range', {**PODS, 'limit': 2}, page('a', 'b', count=5, header=5)), *CONCURRENT_WRITES], [
        ('later pages use the revision of the first', [
            ('Range', {**PODS, 'key': 'pods/b\0', 'limit': 2, 'revision': rev(5)},
             page('c', 'd', count=3, header=8)),
            ('Range', {**PODS, 'key': 'pods/d\0', 'limit': 2, 'revision': rev(5)},
             page('e', count=1, header=8))]),
        ('a compaction between pages fails the next', [
            ('Compact', {'revision': rev(6)}, OK),
            ('Range', {**PODS, 'key': 'pods/b\0', 'limit': 2, 'revision': rev(5)}, COMPACTED)]),
        ('the number of objects', 'Range', {**PODS, 'count_only': True}, {'header': at(8), 'count': 5}),
    ]),
    Case('health: reads a missing key', [('Range', {'key': 'health'}, {'header': at(0)})]),

    Case('watch: continues from the revision of a list', [
        *puts('pods/a=1', 'pods/b=1'),
        ('Range', PODS, {'header': at(2), 'kvs': [kv('pods/a', '1', 1), kv('pods/b', '1', 2)], 'count': 2}),
        *puts('pods/a=2', 'services/a=1'),
        ('Watch', {'create_request': {**PODS, 'start_revision': rev(3), 'prev_kv': True,
                                      'progress_notify': True}},
         created(4), {'hasleader': 'true'}),
        ('Watch', None, events(4, put_event('pods/a', '2', 1, 3, 2, prev=kv('pods/a', '1', 1)))),
        ('DeleteRange', {'key': 'pods/b'}, OK),
        ('Watch', None, events(5, delete_event('pods/b', 5, prev=kv('pods/b', '1', 2)))),
    ]),
    Case('watch: progress covers writes to other keys, for consistent reads from the cache', [
        ('Watch', {'create_request': {**PODS, 'prev_kv': True, 'progress_notify': True}}, created(0)),
        *(step for i in range(1, 6) for step in (
            *puts(f'services/a={i}'),
            ('Watch', PROGRESS, {'header': at(i), 'watch_id': -1}))),
    ]),
    Case('watch: a compacted start revision cancels the watch', [
        *FIVE, ('Compact', {'revision': rev(4)}, OK),
        ('Watch', {'create_request': {**PODS, 'start_revision': rev(2)}}, [
            created(5), {'header': {'revision': 0}, 'canceled': True, 'compact_revision': rev(4)}]),
    ]),

    Case('compaction: one API server wins, and the others read its value', [
        *(('Txn', {'compare': [{'target': 'VERSION', 'key': 'compact_rev_key', 'version': version}],
                   'success': [put('compact_rev_key', value)],
                   'failure': [{'request_range': {'key': 'compact_rev_key'}}]}, response)
          for version, value, response in (
              (0, '10', was_put(1)),
              (0, '10', was_read(1, kv('compact_rev_key', '10', 1))),
              (1, '20', was_put(2)),
              (1, '20', was_read(2, kv('compact_rev_key', '20', 1, 2, 2))))),
        ('Compact', {'revision': rev(1)}, {'header': at(2)}),
        ('Compact', {'revision': rev(1)}, COMPACTED),
    ]),
]
