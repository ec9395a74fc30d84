"""Transactions: comparisons, operations, nesting and validation."""

from typing import Any

from errors import COMPACTED, DUPLICATE_KEY, FUTURE, KEY_MISSING, KEY_NOT_FOUND, LEASE_PROVIDED, NO_LEASE, \
    TOO_MANY_OPERATIONS, VALUE_PROVIDED
from notation import ALL, ANY, OK, PREFIX_END, Case, Data, Error, Step, at, kv, puts, rev, save, saved, \
    table


def put(key: str, value: str = '', **more: Any) -> Data:
    return {'request_put': {'key': key, 'value': value, **more}}


def get(key: str, **more: Any) -> Data:
    return {'request_range': {'key': key, **more}}


def delete(key: str, end: Any = None, **more: Any) -> Data:
    return {'request_delete_range': {'key': key, **({} if end is None else {'range_end': end}), **more}}


def txn(*success: Data, **others: Any) -> Data:
    """Returns a nested txn operation."""
    return {'request_txn': {'success': list(success), **others}}


def compare(target: str, key: str, result: str, value: Any, **more: Any) -> Data:
    member = {'CREATE': 'create_revision', 'MOD': 'mod_revision'}.get(target, target.lower())
    return {'target': target, 'key': key, 'result': result, member: value, **more}


def was_put(revision: int, **more: Any) -> Data:
    return {'response_put': {'header': at(revision), **more}}


def was_read(revision: int, *kvs: Data, **more: Any) -> Data:
    count = {'kvs': list(kvs), 'count': len(kvs)} if kvs else {}
    return {'response_range': {'header': at(revision), **count, **more}}


def was_deleted(revision: int, deleted: int, **more: Any) -> Data:
    return {'response_delete_range': {'header': at(revision), **({'deleted': deleted} if deleted else {}),
                                      **more}}


def if_(*compares: Data) -> Data:
    return {'compare': list(compares)}


YES, NO = {'succeeded': True}, {'succeeded': False}

# a was written twice and has a lease, b is new, and there is no c.
KEYS: list[Step] = [
    ('LeaseGrant', {'TTL': 60}, {'ID': save('lease'), 'TTL': 60}),
    *puts('a=1'),
    ('Put', {'key': 'a', 'value': 'm', 'lease': saved('lease')}, OK),
    *puts('b=x'),
]

COMPACTED_AT_TWO: list[Step] = [*puts('a=1', 'b=1'), ('Compact', {'revision': rev(2)}, OK)]


def untouched(name: str, operation: Data, error: Error) -> tuple[str, list[Step]]:
    """Returns a row in which a txn with this operation fails, and applies none of its other operations."""
    return (name, [('Txn', {'success': [put('a', '2'), operation]}, error),
                   ('Range', {'key': 'a'}, {'header': at(2), 'kvs': [kv('a', '1', 1)], 'count': 1})])


def compares(*rows: tuple[str, str, str, str, Any, bool]) -> list[Any]:
    return [(name, 'Txn', if_(compare(target, key, result, value)), YES if matches else NO)
            for name, target, key, result, value, matches in rows]


CASES = [
    Case('an empty txn succeeds, and creates no revision', [('Txn', {}, {'header': at(0), 'succeeded': True})]),
    *table('compare', KEYS, compares(
        ('a value, equal', 'VALUE', 'a', 'EQUAL', 'm', True),
        ('a value, not equal', 'VALUE', 'a', 'EQUAL', 'M', False),
        ('a value is greater', 'VALUE', 'a', 'GREATER', 'lzzz', True),
        ('a value is not greater than itself', 'VALUE', 'a', 'GREATER', 'm', False),
        ('a value is less', 'VALUE', 'a', 'LESS', 'm\0', True),
        ('value bytes compare as unsigned', 'VALUE', 'a', 'LESS', b'\xff', True),
        ('a value differs', 'VALUE', 'a', 'NOT_EQUAL', '', True),
        ('a version', 'VERSION', 'a', 'EQUAL', 2, True),
        ('a version is not less than itself', 'VERSION', 'a', 'LESS', 2, False),
        ('a create revision', 'CREATE', 'a', 'EQUAL', rev(1), True),
        ('a create revision differs from the mod revision', 'CREATE', 'a', 'NOT_EQUAL', rev(2), True),
        ('a mod revision', 'MOD', 'a', 'EQUAL', rev(2), True),
        ('a mod revision is greater', 'MOD', 'a', 'GREATER', rev(1), True),
        ('a lease', 'LEASE', 'a', 'EQUAL', saved('lease'), True),
        ('no lease', 'LEASE', 'b', 'EQUAL', 0, True),
        ('a missing key has no value, not even an empty one', 'VALUE', 'c', 'EQUAL', '', False),
        ('a missing key fails NOT_EQUAL on its value', 'VALUE', 'c', 'NOT_EQUAL', 'x', False),
        ('a missing key fails LESS on its value', 'VALUE', 'c', 'LESS', 'x', False),
        ('a missing key has version 0', 'VERSION', 'c', 'EQUAL', 0, True),
        ('a missing key has create revision 0', 'CREATE', 'c', 'LESS', 1, True),
        ('a missing key has mod revision 0', 'MOD', 'c', 'GREATER', 0, False),
        ('a missing key has lease 0', 'LEASE', 'c', 'NOT_EQUAL', 0, False),
        *((f'{target} of {key} {result} {number}', target, key, result, number, result in ('GREATER', 'NOT_EQUAL'))
          for target in ('VERSION', 'CREATE', 'MOD', 'LEASE') for key, number in (('a', -1), ('c', -2**63))
          for result in ('EQUAL', 'NOT_EQUAL', 'LESS', 'GREATER')),
    )),
    *table('compare', KEYS, [
        ('all must hold', 'Txn', if_(compare('VERSION', 'a', 'EQUAL', 2),
                                     compare('VERSION', 'b', 'EQUAL', 2)), NO),
        ('the default result is EQUAL', 'Txn', if_({'target': 'VALUE', 'key': 'b', 'value': 'x'}), YES),
        ('the default comparison is version 0', 'Txn', if_({'key': 'c'}), YES),
        ('an operand for another target counts as 0', 'Txn',
         if_({'target': 'VERSION', 'key': 'a', 'mod_revision': 2}), NO),
        ('a range: all keys match', 'Txn',
         if_(compare('CREATE', 'a', 'GREATER', rev(0), range_end='c')), YES),
        ('a range: one key differs', 'Txn', if_(compare('VERSION', 'a', 'EQUAL', 2, range_end='c')), NO),
        ('an empty range is like a missing key', 'Txn',
         if_(compare('VERSION', 'c', 'EQUAL', 0, range_end='d')), YES),
        ('an empty range has no value', 'Txn', if_(compare('VALUE', 'c', 'NOT_EQUAL', 'x', range_end='d')),
         NO),
        ('without a key', 'Txn', if_({'target': 'VERSION', 'version': 0}), KEY_MISSING),
    ]),
    *table('compare', KEYS, [
        ('an open-ended range: all keys match', 'Txn',
         if_(compare('VERSION', 'a', 'GREATER', 0, range_end=b'\0')), YES),
        ('an open-ended range: the last key differs', 'Txn',
         if_(compare('VALUE', 'a', 'LESS', 'x', range_end=b'\0')), NO),
    ], last_keys=True),

    *table('operations', KEYS, [
        ('see earlier operations, and share one revision', 'Txn', {'success': [
            get('c'), put('c', '1'), get('c'), delete('a', 'c'), get('', range_end=PREFIX_END), put('d', '1'),
            get('d')]},
         {'header': at(4), 'succeeded': True, 'responses': [
             was_read(3), was_put(4), was_read(4, kv('c', '1', 4)), was_deleted(4, 2),
             was_read(4, kv('c', '1', 4)), was_put(4), was_read(4, kv('d', '1', 4))]}),
        ('a failed comparison selects the failure branch', [
            ('Txn', {'compare': [compare('VERSION', 'b', 'EQUAL', 2)], 'success': [put('b', 'yes')],
                     'failure': [put('b', 'no', prev_kv=True)]},
             {'header': at(4), 'responses': [was_put(4, prev_kv=kv('b', 'x', 3))]}),
            ('Range', {'key': 'b'}, {'kvs': [kv('b', 'no', 3, 4, 2)], 'count': 1})]),
        ('no change creates no revision', 'Txn', {'success': [delete('c'), get('b')]},
         {'header': at(3), 'succeeded': True,
          'responses': [was_deleted(3, 0), was_read(3, kv('b', 'x', 3))]}),
        ('the untaken branch creates no revision', [
            ('Txn', {'compare': [compare('VERSION', 'b', 'EQUAL', 2)], 'success': [put('b', 'yes')]},
             {'header': at(3)}),
            ('Put', {'key': 'b'}, {'header': at(4)})]),
        ('put with a lease', [
            ('Txn', {'success': [put('c', '1', lease=saved('lease')), put('b', 'y', ignore_lease=True)]},
             OK),
            ('LeaseRevoke', {'ID': saved('lease')}, {'header': at(5)}),
            ('Range', ALL, {'kvs': [kv('b', 'y', 3, 4, 2)], 'count': 1})]),
        ('prev_kvs includes a put of the same txn', 'Txn',
         {'success': [txn(put('c', '1')), txn(delete('c', prev_kv=True))]},
         {'header': at(4), 'succeeded': True, 'responses': [
             {'response_txn': {'header': ANY, 'succeeded': True, 'responses': [was_put(4)]}},
             {'response_txn': {'header': ANY, 'succeeded': True,
                               'responses': [was_deleted(4, 1, prev_kvs=[kv('c', '1', 4)])]}}]}),
        ('read at an old revision, after a write', 'Txn',
         {'success': [put('b', 'z'), get('b', revision=rev(3))]},
         {'header': at(4), 'succeeded': True, 'responses': [was_put(4), was_read(4, kv('b', 'x', 3))]}),
        ('read with range options', 'Txn',
         {'success': [get('', range_end=PREFIX_END, limit=1, sort_order='DESCEND', keys_only=True)]},
         {'header': at(3), 'succeeded': True, 'responses': [
             was_read(3, kv('b', '', 3), count=2, more=True)]}),
    ]),

    *table('nested', KEYS, [
        ('the header is empty', 'Txn', {'success': [txn(put('c', '1'))]},
         {'header': at(4), 'succeeded': True, 'responses': [{'response_txn': {
             'header': {'revision': 0, 'cluster_id': 0, 'member_id': 0, 'raft_term': 0}, 'succeeded': True,
             'responses': [was_put(4)]}}]}),
        ('comparisons see the state before the outer txn', [
            ('Txn', {'success': [put('c', '1'), txn(put('d', 'yes'), failure=[put('d', 'no')],
                                                    compare=[compare('VERSION', 'c', 'GREATER', 0)])]}, OK),
            ('Range', {'key': 'd'}, {'kvs': [kv('d', 'no', 4)], 'count': 1})]),
        ('operations see earlier writes', 'Txn', {'success': [put('c', '1'), txn(get('c'))]},
         {'header': at(4), 'succeeded': True, 'responses': [was_put(4), {'response_txn': {
             'header': ANY, 'succeeded': True, 'responses': [was_read(4, kv('c', '1', 4))]}}]}),
        ('the inner txn fails while the outer succeeds', 'Txn',
         {'success': [txn(put('a'), compare=[compare('VERSION', 'a', 'EQUAL', 9)], failure=[get('b')])]},
         {'header': at(3), 'succeeded': True, 'responses': [{'response_txn': {
             'header': ANY, 'responses': [was_read(3, kv('b', 'x', 3))]}}]}),
        ('two levels deep in the failure branch', 'Txn',
         {'compare': [compare('VERSION', 'a', 'EQUAL', 9)], 'failure': [txn(txn(delete('a')))]},
         {'header': at(4), 'responses': [{'response_txn': {'header': ANY, 'succeeded': True, 'responses': [
             {'response_txn': {'header': ANY, 'succeeded': True, 'responses': [was_deleted(4, 1)]}}]}}]}),
    ]),

    *table('refused', [], [
        ('two puts of a key', 'Txn', {'success': [put('a'), put('a')]}, DUPLICATE_KEY),
        ('two puts of a key in the untaken branch', 'Txn', {'failure': [put('a'), put('a')]}, DUPLICATE_KEY),
        ('a put, then a delete of the key', 'Txn', {'success': [put('a'), delete('a')]}, DUPLICATE_KEY),
        ('a delete, then a put of the key', 'Txn', {'success': [delete('a'), put('a')]}, DUPLICATE_KEY),
        ('a put and a delete of a range with the key', 'Txn', {'success': [put('b'), delete('a', 'c')]},
         DUPLICATE_KEY),
        ('nested: a delete, then a put', 'Txn', {'success': [txn(delete('a')), txn(put('a'))]},
         DUPLICATE_KEY),
        ('nested: two puts', 'Txn', {'success': [txn(put('a')), txn(put('a'))]}, DUPLICATE_KEY),
        ('nested: an inner and an outer put', 'Txn', {'success': [put('a'), txn(put('a'))]}, DUPLICATE_KEY),
        ('nested: a put in the inner failure branch, and an outer put', 'Txn',
         {'success': [txn(failure=[put('a')]), put('a')]}, DUPLICATE_KEY),
        ('nested: an inner delete and an outer put', 'Txn', {'success': [put('b'), txn(delete('a', 'c'))]},
         DUPLICATE_KEY),
        ('an empty operation', 'Txn', {'success': [{}]}, KEY_NOT_FOUND),
        ('a put without a key', 'Txn', {'success': [{'request_put': {'value': '1'}}]}, KEY_MISSING),
        ('a range without a key', 'Txn', {'success': [{'request_range': {}}]}, KEY_MISSING),
        ('a delete without a key in the untaken branch', 'Txn', {'failure': [{'request_delete_range': {}}]},
         KEY_MISSING),
        ('a nested operation without a key', 'Txn', {'success': [txn({'request_put': {}})]}, KEY_MISSING),
        ('a put with ignore_value and a value', 'Txn', {'success': [put('a', '1', ignore_value=True)]},
         VALUE_PROVIDED),
        ('a put with ignore_lease and a lease', 'Txn', {'success': [put('a', ignore_lease=True, lease=1)]},
         LEASE_PROVIDED),
        ('129 operations', 'Txn', {'success': [put(f'{i}') for i in range(129)]}, TOO_MANY_OPERATIONS),
        ('129 operations in the untaken branch', 'Txn', {'failure': [get(f'{i}') for i in range(129)]},
         TOO_MANY_OPERATIONS),
        ('129 comparisons', 'Txn', if_(*(compare('VERSION', f'{i}', 'EQUAL', 0) for i in range(129))),
         TOO_MANY_OPERATIONS),
        ('127 operations and a nested txn with two', 'Txn',
         {'success': [*(get(f'{i}') for i in range(127)), txn(get('a'), get('a'))]}, TOO_MANY_OPERATIONS),
        ('too many operations are reported before an empty key', 'Txn',
         {'success': [{'request_put': {}}] * 129}, TOO_MANY_OPERATIONS),
        ('an empty key is reported before duplicate keys', 'Txn',
         {'success': [put('a'), put('a'), {'request_range': {}}]}, KEY_MISSING),
        ('an invalid comparison is reported before an invalid operation', 'Txn',
         {**if_({}), 'success': [put('a', '1', ignore_value=True)]}, KEY_MISSING),
    ]),

    *table('accepted', puts('a=0', 'b=0'), [
        ('two deletes that overlap', 'Txn', {'success': [delete('a', 'c'), delete('b', 'd')]},
         {'header': at(3), 'succeeded': True, 'responses': [was_deleted(3, 2), was_deleted(3, 0)]}),
        ('a put of a key in either branch', 'Txn', {'success': [put('a')], 'failure': [put('a')]}, {
            'header': at(3), 'succeeded': True, 'responses': [was_put(3)]}),
        ('nested: a put of a key in either branch', 'Txn', {'success': [txn(put('a'), failure=[put('a')])]},
         OK),
        ('nested: a put, then a delete', [
            ('Txn', {'success': [txn(put('a', '1')), txn(delete('a'))]}, OK),
            ('Range', {'key': 'a'}, {'header': at(3)})]),
        ('a put beside a range that is deleted', 'Txn', {'success': [delete('a', 'b'), put('b', '1')]}, {
            'header': at(3), 'succeeded': True, 'responses': [was_deleted(3, 1), was_put(3)]}),
        ('128 operations', [
            ('Txn', {'success': [put(f'{i}') for i in range(128)]}, OK),
            ('Range', {'key': '', 'range_end': 'a', 'count_only': True}, {'header': at(3), 'count': 128})]),
        ('127 operations and an empty nested txn', [
            ('Txn', {'success': [*(put(f'{i}') for i in range(127)), txn()]}, OK),
            ('Range', {'key': '', 'range_end': 'a', 'count_only': True}, {'header': at(3), 'count': 127})]),
    ]),
    Case('accepted: an open-ended delete, then a put in its range', [
        *puts('a=0', 'b=0'),
        ('Watch', {'create_request': {'key': 'b'}}, OK),
        ('Txn', {'success': [delete('a', b'\0'), put('b', '1')]},
         {'header': at(3), 'succeeded': True, 'responses': [was_deleted(3, 2), was_put(3)]}),
        ('Range', ALL, {'kvs': [kv('b', '1', 3)], 'count': 1}),
        ('Watch', None, {'header': at(3), 'events': [
            {'type': 'DELETE', 'kv': {'key': 'b', 'mod_revision': rev(3)}}, {'kv': kv('b', '1', 3)}]}),
    ], last_keys=True),

    # Up to etcd 3.6, only the member that receives these txns refuses them. The others skip the range and apply the
    # rest.
    *table('fails as a whole', COMPACTED_AT_TWO, [
        untouched('a range of a compacted revision', get('b', revision=rev(1)), COMPACTED),
        untouched('a range of a revision below zero, once something is compacted', get('b', revision=-1),
                  COMPACTED),
        untouched('a range of a future revision', get('b', revision=rev(4)), FUTURE),
        untouched('a range of the revision that the txn creates', get('b', revision=rev(3)), FUTURE),
        untouched('a nested range of a compacted revision', txn(get('b', revision=rev(1))), COMPACTED),
    ], breaks_etcd=True),
    Case('fails as a whole: on every server', [
        *COMPACTED_AT_TWO,
        *((f'Txn@{server}', {'success': [put('a', '2'), get('b', revision=rev(1))]}, COMPACTED)
          for server in (1, 2)),
        *((f'Range@{server}', {'key': 'a'}, {'header': at(2), 'kvs': [kv('a', '1', 1)], 'count': 1})
          for server in (1, 2)),
    ], members=2, breaks_etcd=True),
    *table('fails as a whole', COMPACTED_AT_TWO, [
        untouched('a put with an unknown lease', put('b', lease=1), NO_LEASE),
        untouched('a put with ignore_value of a missing key', put('c', ignore_value=True), KEY_NOT_FOUND),
        untouched('a put with ignore_lease of a missing key', put('c', ignore_lease=True), KEY_NOT_FOUND),
        untouched('a put with ignore_value of a missing key, nested two levels deep',
                  txn(put('c'), txn(put('d', ignore_value=True))), KEY_NOT_FOUND),
    ]),
    *table('errors in the untaken branch are ignored', COMPACTED_AT_TWO, [
        ('a compacted revision', 'Txn', {'success': [put('a', '2')], 'failure': [get('b', revision=rev(1))]},
         {'header': at(3), 'succeeded': True, 'responses': [was_put(3)]}),
        ('an unknown lease', 'Txn', {'success': [put('a', '2')], 'failure': [put('b', lease=1)]},
         {'header': at(3), 'succeeded': True, 'responses': [was_put(3)]}),
    ]),
]
