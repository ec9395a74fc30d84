"""Reading ranges of keys."""

from typing import Any

from errors import FUTURE, KEY_MISSING, SORT_OPTION
from matching import difference
from notation import ALL, ANY, OK, Case, Data, Error, IfImplemented, State, WholeStream, at, kv, puts, rev, save, \
    saved, table

A, B, C, D = kv('a', '1', 1), kv('b', '2', 2), kv('c', '3', 3), kv('d', '4', 4)
FOUR = puts('a=1', 'b=2', 'c=3', 'd=4')

# Each sort target orders these four keys differently.
MIXED = puts('c=4', 'a=0', 'd=0', 'b=0', 'b=0', 'b=1', 'a=0', 'a=0', 'a=3', 'd=2')
MA, MB, MC, MD = kv('a', '3', 2, 9, 4), kv('b', '1', 4, 6, 3), kv('c', '4', 1), kv('d', '2', 3, 10, 2)

# Updates a, deletes b, deletes and recreates c, and creates d.
PAST = [*puts('a=1', 'b=1', 'c=1'),
        ('Put', {'key': 'a', 'value': '2'}, OK),
        ('DeleteRange', {'key': 'b'}, OK),
        ('DeleteRange', {'key': 'c'}, OK),
        *puts('c=2', 'd=1')]

FORTY = [kv(f'{i:02}', f'{i}', i) for i in range(1, 41)]


def found(*kvs: Data, count: int | None = None, **more: object) -> Data:
    return {'kvs': list(kvs), 'count': len(kvs) if count is None else count, **more}


def query(**options: object) -> Data:
    return {**ALL, **options}


def without_value(key_value: Data) -> Data:
    return {name: content for name, content in key_value.items() if name != 'value'}


def merged(expected: Data) -> WholeStream:
    """Expects chunks that merge into `expected`. Only the last chunk may have fields other than keys."""
    def check(messages: list[Any], state: State) -> str | None:
        chunks = [message.range_response for message in messages]
        early = next((chunk for chunk in chunks[:-1] if chunk.HasField('header') or chunk.count or chunk.more),
                     None)
        if early or not chunks:
            return f'a chunk before the last has fields other than keys: {early}'
        whole = type(chunks[0])()
        for chunk in chunks:
            whole.MergeFrom(chunk)
        return difference(expected, whole, state)
    return WholeStream(f'{expected}', check)


CASES = [
    *table('key range', FOUR, [
        ('one key', 'Range', {'key': 'b'}, {'header': at(4), 'kvs': [B], 'count': 1}),
        ('a key that is missing', 'Range', {'key': 'bb'}, {'header': at(4)}),
        ('a prefix', 'Range', ALL, {'header': at(4), 'kvs': [A, B, C, D], 'count': 4}),
        ('range_end is exclusive', 'Range', {'key': 'b', 'range_end': 'd'}, found(B, C)),
        ('the ends of a range need not exist', 'Range', {'key': 'a0', 'range_end': 'cc'}, found(B, C)),
        ('an end before the key is an empty range', 'Range', {'key': 'c', 'range_end': 'a'},
         {'header': at(4)}),
        ('an end equal to the key is an empty range', 'Range', {'key': 'c', 'range_end': 'c'},
         {'header': at(4)}),
        ('no key', 'Range', {'key': b''}, KEY_MISSING),
        ('an end without a key', 'Range', {'key': b'', 'range_end': 'c'}, KEY_MISSING),
    ]),
    *table('key range', FOUR, [
        ('an end of one zero byte is open-ended', 'Range', {'key': 'b', 'range_end': b'\0'},
         found(B, C, D)),
        ('an end of two zero bytes is not special', 'Range', {'key': 'b', 'range_end': b'\0\0'}, {}),
        ('from one zero byte to one zero byte is the whole store',
         'Range', {'key': b'\0', 'range_end': b'\0', 'sort_order': 'DESCEND', 'limit': 2},
         {'kvs': [D, C], 'more': True, 'count': ANY}),
    ], last_keys=True),
    Case('key range: bytes compare as unsigned, and a prefix sorts first', [
        *puts('\xff=1', '\x80=2', '\x7f=3', 'a\0=4', 'a=5', '\xff\xff=6', '\0=7'),
        ('Range', query(keys_only=True), found(*(without_value(kv(key, '', revision)) for key, revision in (
            ('\0', 7), ('a', 5), ('a\0', 4), ('\x7f', 3), ('\x80', 2), ('\xff', 1), ('\xff\xff', 6))))),
        ('Range', {'key': '\x80', 'range_end': '\xff'}, found(kv('\x80', '2', 2))),
    ]),

    *table('sorted', MIXED, [
        ('by key, ascending', 'Range', query(sort_order='ASCEND', sort_target='KEY'), found(MA, MB, MC, MD)),
        ('by key, descending', 'Range', query(sort_order='DESCEND', sort_target='KEY'), found(MD, MC, MB, MA)),
        ('by version, ascending', 'Range', query(sort_order='ASCEND', sort_target='VERSION'), found(MC, MD, MB, MA)),
        ('by version, descending', 'Range', query(sort_order='DESCEND', sort_target='VERSION'),
         found(MA, MB, MD, MC)),
        ('by creation, ascending', 'Range', query(sort_order='ASCEND', sort_target='CREATE'), found(MC, MA, MD, MB)),
        ('by creation, descending', 'Range', query(sort_order='DESCEND', sort_target='CREATE'),
         found(MB, MD, MA, MC)),
        ('by last change, ascending', 'Range', query(sort_order='ASCEND', sort_target='MOD'), found(MC, MB, MA, MD)),
        ('by last change, descending', 'Range', query(sort_order='DESCEND', sort_target='MOD'),
         found(MD, MA, MB, MC)),
        ('by value, ascending', 'Range', query(sort_order='ASCEND', sort_target='VALUE'), found(MB, MD, MA, MC)),
        ('by value, descending', 'Range', query(sort_order='DESCEND', sort_target='VALUE'), found(MC, MA, MD, MB)),
        ('by value, with keys_only', 'Range',
         query(sort_order='ASCEND', sort_target='VALUE', keys_only=True),
         found(*map(without_value, (MB, MD, MA, MC)))),
        ('with a limit: the first by creation', 'Range', query(sort_order='ASCEND', sort_target='CREATE', limit=1),
         found(MC, count=4, more=True)),
        ('with a limit: the last two by key', 'Range', query(sort_order='DESCEND', limit=2),
         found(MD, MC, count=4, more=True)),
        ('a target without an order: ascending', 'Range', query(sort_target='CREATE'), found(MC, MA, MD, MB)),
        ('a target without an order: only limit + 1 keys are sorted', 'Range',
         query(sort_target='VALUE', limit=1), found(MB, count=4, more=True)),
        ('a target without an order: limit 2 selects from the first three keys', 'Range',
         query(sort_target='MOD', limit=2), found(MC, MB, count=4, more=True)),
        ('at an old revision', 'Range',
         query(sort_order='DESCEND', sort_target='CREATE', revision=rev(3)),
         found(kv('d', '0', 3), kv('a', '0', 2), kv('c', '4', 1))),
    ]),
    *table('sorted', FOUR, [
        ('an unknown order', 'Range', query(sort_order=3), SORT_OPTION),
        ('an unknown target', 'Range', query(sort_target=5), SORT_OPTION),
        ('an unknown target in a txn', 'Txn', {'success': [{'request_range': query(sort_target=5)}]},
         SORT_OPTION),
    ], since='3.6'),

    *table('limit', FOUR, [
        ('truncates the keys but not the count', 'Range', query(limit=3), found(A, B, C, count=4, more=True)),
        ('equal to the count truncates nothing', 'Range', query(limit=4), found(A, B, C, D)),
        ('negative means unlimited', 'Range', query(limit=-1), found(A, B, C, D)),
        ('the count is for the requested revision', 'Range', query(limit=1, revision=rev(3)),
         found(A, count=3, more=True)),
        ('the count starts at the requested key', 'Range', {**query(limit=1), 'key': 'b\0'},
         found(C, count=2, more=True)),
        ('applies after the revision filters', 'Range', query(limit=2, min_mod_revision=rev(2)),
         found(B, C, count=4, more=True)),
        ('more is false if the filtered keys fit', 'Range', query(limit=2, min_mod_revision=rev(3)),
         found(C, D, count=4)),
    ]),

    *table('revision filters', MIXED, [
        ('mod revision bounds are inclusive', 'Range',
         query(min_mod_revision=rev(6), max_mod_revision=rev(9)), found(MA, MB, count=4)),
        ('negative max_mod_revision', 'Range', query(max_mod_revision=-1), {'count': 4}),
        ('negative max_create_revision', 'Range', query(max_create_revision=-1), {'count': 4}),
        ('max_mod_revision', 'Range', query(max_mod_revision=rev(6)), found(MB, MC, count=4)),
        ('create revision bounds are inclusive', 'Range',
         query(min_create_revision=rev(2), max_create_revision=rev(3)), found(MA, MD, count=4)),
        ('min_create_revision', 'Range', query(min_create_revision=rev(4)), found(MB, count=4)),
        ('mod and create bounds combine', 'Range',
         query(max_create_revision=rev(2), min_mod_revision=rev(2)), found(MA, count=4)),
        ('do not affect the count', 'Range', query(min_mod_revision=rev(11)), {'count': 4}),
        ('apply before sorting and the limit', 'Range',
         query(max_mod_revision=rev(9), sort_order='DESCEND', sort_target='MOD', limit=1),
         found(MA, count=4, more=True)),
    ]),

    *table('only', MIXED, [
        ('keys', 'Range', query(keys_only=True), found(*map(without_value, (MA, MB, MC, MD)))),
        ('a count', 'Range', query(count_only=True), {'header': at(10), 'count': 4}),
        ('a count ignores the limit and the filters', 'Range',
         query(count_only=True, limit=1, min_mod_revision=rev(7), sort_order='DESCEND'), {'count': 4}),
        ('a count, of one key', 'Range', {'key': 'a', 'count_only': True}, {'count': 1}),
        ('a count, of an old revision', 'Range', query(count_only=True, revision=rev(2)),
         {'header': at(10), 'count': 2}),
    ]),

    *table('old revisions', PAST, [
        ('the header has the current revision', 'Range', {'key': 'a', 'revision': rev(1)},
         {'header': at(8), 'kvs': [kv('a', '1', 1)], 'count': 1}),
        ('a key before its creation', 'Range', {'key': 'd', 'revision': rev(7)}, {'header': at(8)}),
        ('a key at its deletion is gone', 'Range', {'key': 'b', 'revision': rev(5)}, {}),
        ('a key just before its deletion', 'Range', {'key': 'b', 'revision': rev(4)}, found(kv('b', '1', 2))),
        ('a recreated key restarts at version 1', 'Range', {'key': 'c'}, found(kv('c', '2', 7))),
        ('a range in the past', 'Range', query(revision=rev(5)), found(kv('a', '2', 1, 4, 2), kv('c', '1', 3))),
        ('the current revision, explicitly', 'Range', query(revision=rev(8)),
         found(kv('a', '2', 1, 4, 2), kv('c', '2', 7), kv('d', '1', 8))),
        ('negative means the current revision', 'Range', {'key': 'c', 'revision': -1}, found(kv('c', '2', 7))),
        ('the next revision is refused', 'Range', {'key': 'a', 'revision': rev(9)}, FUTURE),
        ('a count in the future', 'Range', query(revision=rev(1000), count_only=True), FUTURE),
        ('an empty range in the future', 'Range', {'key': 'c', 'range_end': 'a', 'revision': rev(9)}, FUTURE),
    ]),

    *table('serializable', FOUR, [
        ('sees the writes that this member acknowledged', 'Range', query(serializable=True, limit=2),
         found(A, B, count=4, more=True)),
        ('a future revision is refused', 'Range', query(serializable=True, revision=rev(5)), FUTURE),
    ]),

    *table('only', [
        ('LeaseGrant', {'TTL': 60}, {'ID': save('lease'), 'TTL': 60}),
        ('Put', {'key': 'a', 'value': '1', 'lease': saved('lease')}, OK)], [
        ('keys, with their leases', 'Range', {'key': 'a', 'keys_only': True},
         found(kv('a', '', 1, lease=saved('lease')))),
    ], before='3.7'),
    *table('only', [
        ('LeaseGrant', {'TTL': 60}, {'ID': save('lease'), 'TTL': 60}),
        ('Put', {'key': 'a', 'value': '1', 'lease': saved('lease')}, OK)], [
        ('keys, without their leases', 'Range', {'key': 'a', 'keys_only': True}, found(kv('a', '', 1))),
    ], since='3.7'),

    *table('RangeStream', puts(*(f'{i:02}={i}' for i in range(1, 41))), [
        (name, 'RangeStream', request, IfImplemented(response)) for name, request, response in (
            ('all keys', ALL, merged({'header': at(40), **found(*FORTY)})),
            ('a limit', query(limit=35), merged(found(*FORTY[:35], count=40, more=True))),
            ('a limit of all keys', query(limit=40), merged(found(*FORTY))),
            ('an old revision', query(revision=rev(30)), merged({'header': at(40), **found(*FORTY[:30])})),
            ('only keys', query(keys_only=True), merged(found(*map(without_value, FORTY)))),
            ('a count', query(count_only=True), merged({'header': at(40), 'count': 40})),
            ('no key at all', {'key': 'none'}, merged({'header': at(40)})),
            ('a future revision', query(revision=rev(41)), FUTURE),
            ('a sort target', query(sort_target='MOD', limit=5), merged(found(*FORTY[:5], count=40, more=True))),
            ('another order', query(sort_order='DESCEND'),
             Error('UNIMPLEMENTED', 'RangeStream does not support custom sort orders')),
            ('revision filters', query(min_mod_revision=1),
             Error('UNIMPLEMENTED', 'RangeStream does not support revision filters')),
        )]),

    Case('size: a response above 4 MiB is complete', [
        *(('Put', {'key': key, 'value': key * 1_200_000}, OK) for key in 'abcd'),
        ('Range', ALL, found(*(kv(key, key * 1_200_000, revision) for revision, key in enumerate('abcd', 1)))),
    ]),
]
