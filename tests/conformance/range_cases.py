"""Reading ranges of keys."""

from typing import Any

from matching import difference
from errors import FUTURE, KEY_MISSING, SORT_OPTION
from notation import ALL, ANY, DONE, Case, Data, Error, IfServed, State, Whole, at, kv, puts, rev, save, \
    saved, table

A, B, C, D = kv('a', '1', 1), kv('b', '2', 2), kv('c', '3', 3), kv('d', '4', 4)
FOUR = puts('a=1', 'b=2', 'c=3', 'd=4')

# Four keys that come in another order by each thing that they can be sorted by.
MIXED = puts('c=4', 'a=0', 'd=0', 'b=0', 'b=0', 'b=1', 'a=0', 'a=0', 'a=3', 'd=2')
MA, MB, MC, MD = kv('a', '3', 2, 9, 4), kv('b', '1', 4, 6, 3), kv('c', '4', 1), kv('d', '2', 3, 10, 2)

# One key of each kind of past: changed, deleted, deleted and made again, new.
PAST = [*puts('a=1', 'b=1', 'c=1'),
        ('Put', {'key': 'a', 'value': '2'}, DONE),
        ('DeleteRange', {'key': 'b'}, DONE),
        ('DeleteRange', {'key': 'c'}, DONE),
        *puts('c=2', 'd=1')]

FORTY = [kv(f'{i:02}', f'{i}', i) for i in range(1, 41)]


def found(*kvs: Data, count: int | None = None, **more: object) -> Data:
    return {'kvs': list(kvs), 'count': len(kvs) if count is None else count, **more}


def ask(**options: object) -> Data:
    return {**ALL, **options}


def without_value(key_value: Data) -> Data:
    return {name: content for name, content in key_value.items() if name != 'value'}


def merged(expected: Data) -> Whole:
    """A stream of parts, of which only the last one tells more than keys. Together they are this answer."""
    def judge(messages: list[Any], state: State) -> str | None:
        parts = [message.range_response for message in messages]
        early = next((part for part in parts[:-1] if part.HasField('header') or part.count or part.more),
                     None)
        if early or not parts:
            return f'a part that is not the last one tells more than keys: {early}'
        whole = type(parts[0])()
        for part in parts:
            whole.MergeFrom(part)
        return difference(expected, whole, state)
    return Whole(f'{expected}', judge)


CASES = [
    *table('which keys', FOUR, [
        ('one key', 'Range', {'key': 'b'}, {'header': at(4), 'kvs': [B], 'count': 1}),
        ('a key that is missing', 'Range', {'key': 'bb'}, {'header': at(4)}),
        ('all with one beginning', 'Range', ALL, {'header': at(4), 'kvs': [A, B, C, D], 'count': 4}),
        ('the end of a range is not in it', 'Range', {'key': 'b', 'range_end': 'd'}, found(B, C)),
        ('the ends of a range need not exist', 'Range', {'key': 'a0', 'range_end': 'cc'}, found(B, C)),
        ('an end before the key is an empty range', 'Range', {'key': 'c', 'range_end': 'a'},
         {'header': at(4)}),
        ('an end that is the key is an empty range', 'Range', {'key': 'c', 'range_end': 'c'},
         {'header': at(4)}),
        ('no key', 'Range', {'key': b''}, KEY_MISSING),
        ('an end without a key', 'Range', {'key': b'', 'range_end': 'c'}, KEY_MISSING),
    ]),
    *table('which keys', FOUR, [
        ('an end of one zero byte is all keys from there on', 'Range', {'key': 'b', 'range_end': b'\0'},
         found(B, C, D)),
        ('an end of two zero bytes is an end like others', 'Range', {'key': 'b', 'range_end': b'\0\0'}, {}),
        ('from one zero byte to one zero byte is the whole store',
         'Range', {'key': b'\0', 'range_end': b'\0', 'sort_order': 'DESCEND', 'limit': 2},
         {'kvs': [D, C], 'more': True, 'count': ANY}),
    ], last_keys=True),
    Case('which keys: bytes are compared without a sign, and the shorter key comes first', [
        *puts('\xff=1', '\x80=2', '\x7f=3', 'a\0=4', 'a=5', '\xff\xff=6', '\0=7'),
        ('Range', ask(keys_only=True), found(*(without_value(kv(key, '', made)) for key, made in (
            ('\0', 7), ('a', 5), ('a\0', 4), ('\x7f', 3), ('\x80', 2), ('\xff', 1), ('\xff\xff', 6))))),
        ('Range', {'key': '\x80', 'range_end': '\xff'}, found(kv('\x80', '2', 2))),
    ]),

    *table('sorted', MIXED, [
        ('by key, up', 'Range', ask(sort_order='ASCEND', sort_target='KEY'), found(MA, MB, MC, MD)),
        ('by key, down', 'Range', ask(sort_order='DESCEND', sort_target='KEY'), found(MD, MC, MB, MA)),
        ('by version, up', 'Range', ask(sort_order='ASCEND', sort_target='VERSION'), found(MC, MD, MB, MA)),
        ('by version, down', 'Range', ask(sort_order='DESCEND', sort_target='VERSION'),
         found(MA, MB, MD, MC)),
        ('by creation, up', 'Range', ask(sort_order='ASCEND', sort_target='CREATE'), found(MC, MA, MD, MB)),
        ('by creation, down', 'Range', ask(sort_order='DESCEND', sort_target='CREATE'),
         found(MB, MD, MA, MC)),
        ('by last change, up', 'Range', ask(sort_order='ASCEND', sort_target='MOD'), found(MC, MB, MA, MD)),
        ('by last change, down', 'Range', ask(sort_order='DESCEND', sort_target='MOD'),
         found(MD, MA, MB, MC)),
        ('by value, up', 'Range', ask(sort_order='ASCEND', sort_target='VALUE'), found(MB, MD, MA, MC)),
        ('by value, down', 'Range', ask(sort_order='DESCEND', sort_target='VALUE'), found(MC, MA, MD, MB)),
        ('by value, though values are not wanted', 'Range',
         ask(sort_order='ASCEND', sort_target='VALUE', keys_only=True),
         found(*map(without_value, (MB, MD, MA, MC)))),
        ('then cut: the first by creation', 'Range', ask(sort_order='ASCEND', sort_target='CREATE', limit=1),
         found(MC, count=4, more=True)),
        ('then cut: the last two by key', 'Range', ask(sort_order='DESCEND', limit=2),
         found(MD, MC, count=4, more=True)),
        ('without an order, by a target: upwards', 'Range', ask(sort_target='CREATE'), found(MC, MA, MD, MB)),
        ('without an order, by a target: the limit cuts first, at one key more', 'Range',
         ask(sort_target='VALUE', limit=1), found(MB, count=4, more=True)),
        ('without an order, by a target: of three keys the two that changed first', 'Range',
         ask(sort_target='MOD', limit=2), found(MC, MB, count=4, more=True)),
        ('as the range was at an old revision', 'Range',
         ask(sort_order='DESCEND', sort_target='CREATE', revision=rev(3)),
         found(kv('d', '0', 3), kv('a', '0', 2), kv('c', '4', 1))),
    ]),
    *table('sorted', FOUR, [
        ('an order that there is not', 'Range', ask(sort_order=3), SORT_OPTION),
        ('a target that there is not', 'Range', ask(sort_target=5), SORT_OPTION),
        ('a target that there is not, in a txn', 'Txn', {'success': [{'request_range': ask(sort_target=5)}]},
         SORT_OPTION),
    ], since='3.6'),

    *table('limit', FOUR, [
        ('cuts, and the count stays', 'Range', ask(limit=3), found(A, B, C, count=4, more=True)),
        ('of as many keys as there are cuts nothing', 'Range', ask(limit=4), found(A, B, C, D)),
        ('below zero is none', 'Range', ask(limit=-1), found(A, B, C, D)),
        ('at an old revision: the count is that of then', 'Range', ask(limit=1, revision=rev(3)),
         found(A, count=3, more=True)),
        ('the count begins at the key that is given', 'Range', {**ask(limit=1), 'key': 'b\0'},
         found(C, count=2, more=True)),
        ('keys that the bounds leave out do not use it up', 'Range', ask(limit=2, min_mod_revision=rev(2)),
         found(B, C, count=4, more=True)),
        ('nothing is cut off when the bounds leave as many', 'Range', ask(limit=2, min_mod_revision=rev(3)),
         found(C, D, count=4)),
    ]),

    *table('bounds', MIXED, [
        ('the first and the last change that count', 'Range',
         ask(min_mod_revision=rev(6), max_mod_revision=rev(9)), found(MA, MB, count=4)),
        ('changes up to a negative revision', 'Range', ask(max_mod_revision=-1), {'count': 4}),
        ('creations up to a negative revision', 'Range', ask(max_create_revision=-1), {'count': 4}),
        ('changes up to', 'Range', ask(max_mod_revision=rev(6)), found(MB, MC, count=4)),
        ('the first and the last creation that count', 'Range',
         ask(min_create_revision=rev(2), max_create_revision=rev(3)), found(MA, MD, count=4)),
        ('creations from', 'Range', ask(min_create_revision=rev(4)), found(MB, count=4)),
        ('of changes and of creations must both hold', 'Range',
         ask(max_create_revision=rev(2), min_mod_revision=rev(2)), found(MA, count=4)),
        ('that nothing meets leave the count', 'Range', ask(min_mod_revision=rev(11)), {'count': 4}),
        ('before the sort and its cut', 'Range',
         ask(max_mod_revision=rev(9), sort_order='DESCEND', sort_target='MOD', limit=1),
         found(MA, count=4, more=True)),
    ]),

    *table('only', MIXED, [
        ('keys', 'Range', ask(keys_only=True), found(*map(without_value, (MA, MB, MC, MD)))),
        ('a count', 'Range', ask(count_only=True), {'header': at(10), 'count': 4}),
        ('a count: neither limit nor bounds matter', 'Range',
         ask(count_only=True, limit=1, min_mod_revision=rev(7), sort_order='DESCEND'), {'count': 4}),
        ('a count, of one key', 'Range', {'key': 'a', 'count_only': True}, {'count': 1}),
        ('a count, of an old revision', 'Range', ask(count_only=True, revision=rev(2)),
         {'header': at(10), 'count': 2}),
    ]),

    *table('old revisions', PAST, [
        ('the header tells the current one', 'Range', {'key': 'a', 'revision': rev(1)},
         {'header': at(8), 'kvs': [kv('a', '1', 1)], 'count': 1}),
        ('a key before it was made', 'Range', {'key': 'd', 'revision': rev(7)}, {'header': at(8)}),
        ('a key at its deletion is gone', 'Range', {'key': 'b', 'revision': rev(5)}, {}),
        ('a key just before its deletion', 'Range', {'key': 'b', 'revision': rev(4)}, found(kv('b', '1', 2))),
        ('a key that was made again begins anew', 'Range', {'key': 'c'}, found(kv('c', '2', 7))),
        ('a range in the past', 'Range', ask(revision=rev(5)), found(kv('a', '2', 1, 4, 2), kv('c', '1', 3))),
        ('the current one by its number', 'Range', ask(revision=rev(8)),
         found(kv('a', '2', 1, 4, 2), kv('c', '2', 7), kv('d', '1', 8))),
        ('below zero is the current one', 'Range', {'key': 'c', 'revision': -1}, found(kv('c', '2', 7))),
        ('the next one is in the future', 'Range', {'key': 'a', 'revision': rev(9)}, FUTURE),
        ('a count in the future', 'Range', ask(revision=rev(1000), count_only=True), FUTURE),
        ('an empty range in the future', 'Range', {'key': 'c', 'range_end': 'a', 'revision': rev(9)}, FUTURE),
    ]),

    *table('serializable', FOUR, [
        ('what this server has answered before is there', 'Range', ask(serializable=True, limit=2),
         found(A, B, count=4, more=True)),
        ('the future is none here either', 'Range', ask(serializable=True, revision=rev(5)), FUTURE),
    ]),

    *table('only', [
        ('LeaseGrant', {'TTL': 60}, {'ID': save('lease'), 'TTL': 60}),
        ('Put', {'key': 'a', 'value': '1', 'lease': saved('lease')}, DONE)], [
        ('keys, with their leases', 'Range', {'key': 'a', 'keys_only': True},
         found(kv('a', '', 1, lease=saved('lease')))),
    ], before='3.7'),
    *table('only', [
        ('LeaseGrant', {'TTL': 60}, {'ID': save('lease'), 'TTL': 60}),
        ('Put', {'key': 'a', 'value': '1', 'lease': saved('lease')}, DONE)], [
        ('keys, without their leases', 'Range', {'key': 'a', 'keys_only': True}, found(kv('a', '', 1))),
    ], since='3.7'),

    *table('in parts', puts(*(f'{i:02}={i}' for i in range(1, 41))), [
        (name, 'RangeStream', request, IfServed(answer)) for name, request, answer in (
            ('all keys', ALL, merged({'header': at(40), **found(*FORTY)})),
            ('a limit', ask(limit=35), merged(found(*FORTY[:35], count=40, more=True))),
            ('a limit of all keys', ask(limit=40), merged(found(*FORTY))),
            ('an old revision', ask(revision=rev(30)), merged({'header': at(40), **found(*FORTY[:30])})),
            ('only keys', ask(keys_only=True), merged(found(*map(without_value, FORTY)))),
            ('a count', ask(count_only=True), merged({'header': at(40), 'count': 40})),
            ('no key at all', {'key': 'none'}, merged({'header': at(40)})),
            ('the future', ask(revision=rev(41)), FUTURE),
            ('another order', ask(sort_order='DESCEND'),
             Error('UNIMPLEMENTED', 'RangeStream does not support custom sort orders')),
            ('bounds', ask(min_mod_revision=1),
             Error('UNIMPLEMENTED', 'RangeStream does not support revision filters')),
        )]),

    Case('size: an answer of more than four megabytes comes whole', [
        *(('Put', {'key': key, 'value': key * 1_200_000}, DONE) for key in 'abcd'),
        ('Range', ALL, found(*(kv(key, key * 1_200_000, made) for made, key in enumerate('abcd', 1)))),
    ]),
]
