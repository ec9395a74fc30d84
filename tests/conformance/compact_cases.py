"""Compaction of the MVCC history."""

from errors import COMPACTED, FUTURE
from notation import ALL, OK, Case, at, kv, puts, rev, table

# Updates a, deletes b at the fifth revision, and creates c.
HISTORY = [*puts('a=1', 'b=1', 'a=2', 'a=3'),
           ('DeleteRange', {'key': 'b'}, OK),
           *puts('c=1', 'a=4')]

CASES = [
    *table('at a revision', [*HISTORY, ('Compact', {'revision': rev(4)}, {'header': at(7)})], [
        ('that revision stays readable', 'Range', {**ALL, 'revision': rev(4)},
         {'header': at(7), 'kvs': [kv('a', '3', 1, 4, 3), kv('b', '1', 2)], 'count': 2}),
        ('reading an earlier revision fails', 'Range', {**ALL, 'revision': rev(3)}, COMPACTED),
        ('counting at an earlier revision fails', 'Range',
         {'key': 'a', 'count_only': True, 'revision': rev(1)}, COMPACTED),
        ('an earlier revision fails for any key', 'Range', {'key': 'none', 'revision': rev(3)}, COMPACTED),
        ('later revisions are unchanged', 'Range', {**ALL, 'revision': rev(6)},
         {'header': at(7), 'kvs': [kv('a', '3', 1, 4, 3), kv('c', '1', 6)], 'count': 2}),
        ('repeating the compaction fails', 'Compact', {'revision': rev(4)}, COMPACTED),
        ('compacting an earlier revision fails', 'Compact', {'revision': rev(3)}, COMPACTED),
        ('compacting revision 0 fails', 'Compact', {}, COMPACTED),
        ('compacting a future revision fails', 'Compact', {'revision': rev(8)}, FUTURE),
        ('compacting the next revision', [
            ('Compact', {'revision': rev(5)}, {'header': at(7)}),
            ('Range', {**ALL, 'revision': rev(4)}, COMPACTED),
            ('Range', {**ALL, 'revision': rev(5)}, {'kvs': [kv('a', '3', 1, 4, 3)], 'count': 1})]),
        ('compacting the current revision', [
            ('Compact', {'revision': rev(7), 'physical': True}, {'header': at(7)}),
            ('Range', {**ALL, 'revision': rev(6)}, COMPACTED),
            ('Range', ALL, {'kvs': [kv('a', '4', 1, 7, 4), kv('c', '1', 6)], 'count': 2})]),
    ]),
    Case('physical: responds after the history is removed', [
        *HISTORY,
        ('Compact', {'revision': rev(6), 'physical': True}, {'header': at(7)}),
        ('Range', {**ALL, 'revision': rev(5)}, COMPACTED),
        ('Range', {**ALL, 'revision': rev(6)},
         {'header': at(7), 'kvs': [kv('a', '3', 1, 4, 3), kv('c', '1', 6)], 'count': 2}),
    ]),
    Case('creates no revision', [
        *puts('a=1'),
        ('Compact', {'revision': rev(1)}, {'header': at(1)}),
        ('Put', {'key': 'a'}, {'header': at(2)}),
    ]),
]
