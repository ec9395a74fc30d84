"""Writing and deleting keys."""

from errors import KEY_MISSING, KEY_NOT_FOUND, LEASE_PROVIDED, NO_LEASE, TOO_LARGE, VALUE_PROVIDED
from notation import ALL, ANY, OK, PREFIX_END, Case, Data, Error, Step, at, kv, like, puts, save, saved, \
    table

LEASE: list[Step] = [('LeaseGrant', {'TTL': 60}, {'ID': save('lease'), 'TTL': 60})]
LEASED = [*LEASE, ('Put', {'key': 'a', 'value': '1', 'lease': saved('lease')}, OK)]

TWO = puts('a=1', 'b=2')
FOUR = puts('a=1', 'b=2', 'c=3', 'd=4')


def expect_kvs(*kvs: Data) -> Step:
    """Returns a step that expects exactly these keys."""
    return ('Range', ALL, {'kvs': list(kvs), 'count': len(kvs)} if kvs else {})


CASES = [
    *table('put', TWO, [
        ('creates a key and a revision', [
            ('Put', {'key': 'c', 'value': '3'}, {'header': at(3)}),
            expect_kvs(kv('a', '1', 1), kv('b', '2', 2), kv('c', '3', 3))]),
        ('replaces a value', [
            ('Put', {'key': 'a', 'value': '3'}, {'header': at(3)}),
            expect_kvs(kv('a', '3', 1, 3, 2), kv('b', '2', 2))]),
        ('the same value creates a revision', [
            ('Put', {'key': 'a', 'value': '1'}, {'header': at(3)}),
            expect_kvs(kv('a', '1', 1, 3, 2), kv('b', '2', 2))]),
        ('a missing value is stored as empty', [
            ('Put', {'key': 'a'}, {'header': at(3)}),
            expect_kvs(kv('a', '', 1, 3, 2), kv('b', '2', 2))]),
        ('returns prev_kv', [
            ('Put', {'key': 'b', 'value': '3', 'prev_kv': True},
             {'header': at(3), 'prev_kv': kv('b', '2', 2)}),
            ('Put', {'key': 'b', 'value': '4', 'prev_kv': True}, {'prev_kv': kv('b', '3', 2, 3, 2)})]),
        ('a new key has no prev_kv', 'Put', {'key': 'c', 'prev_kv': True}, {'header': at(3)}),
        ('a deleted key restarts at version 1', [
            ('DeleteRange', {'key': 'a'}, OK),
            ('Put', {'key': 'a', 'value': '5', 'prev_kv': True}, {'header': at(4)}),
            expect_kvs(kv('a', '5', 4), kv('b', '2', 2))]),
        ('an empty key is refused, and creates no revision', [
            ('Put', {'value': '1'}, KEY_MISSING),
            ('Range', {'key': 'a', 'count_only': True}, {'header': at(2), 'count': 1})]),
        ('arbitrary bytes', [
            ('Put', {'key': '\0\xff\n', 'value': bytes(range(256))}, {'header': at(3)}),
            ('Range', {'key': '\0\xff\n'}, {'kvs': [kv('\0\xff\n', bytes(range(256)), 3)], 'count': 1})]),
        ('a large value', [
            ('Put', {'key': 'a', 'value': 'x' * 1_500_000}, {'header': at(3)}),
            ('Range', {'key': 'a'}, {'kvs': [kv('a', 'x' * 1_500_000, 1, 3, 2)], 'count': 1})]),
        ('a value above the request limit', [
            ('Put', {'key': 'a', 'value': 'x' * 1_600_000}, TOO_LARGE),
            expect_kvs(kv('a', '1', 1), kv('b', '2', 2))]),
        ('a value above the gRPC message limit', 'Put', {'key': 'a', 'value': 'x' * 2_100_000}, Error(
            'RESOURCE_EXHAUSTED', like(r'grpc: received message larger than max \(\d+ vs. 2097152\)'))),
    ]),
    *table('put with ignore_value', [*LEASE, *TWO], [
        ('keeps the value and sets the lease', [
            ('Put', {'key': 'a', 'ignore_value': True, 'lease': saved('lease')}, {'header': at(3)}),
            expect_kvs(kv('a', '1', 1, 3, 2, lease=saved('lease')), kv('b', '2', 2))]),
        ('refuses a value', 'Put', {'key': 'a', 'ignore_value': True, 'value': 'x'}, VALUE_PROVIDED),
        ('refuses a missing key', [
            ('Put', {'key': 'c', 'ignore_value': True}, KEY_NOT_FOUND),
            ('Range', {'key': 'c'}, {'header': at(2)})]),
        ('a value is reported before a missing key', 'Put',
         {'key': 'c', 'ignore_value': True, 'value': 'x'}, VALUE_PROVIDED),
        ('an empty key is reported before a value', 'Put',
         {'ignore_value': True, 'value': 'x'}, KEY_MISSING),
    ]),
    *table('put with ignore_lease', LEASED, [
        ('keeps the lease and sets the value', [
            ('Put', {'key': 'a', 'ignore_lease': True, 'value': '2'}, {'header': at(2)}),
            expect_kvs(kv('a', '2', 1, 2, 2, lease=saved('lease')))]),
        ('refuses a lease', 'Put', {'key': 'a', 'ignore_lease': True, 'lease': saved('lease')}, LEASE_PROVIDED),
        ('refuses a missing key', 'Put', {'key': 'c', 'ignore_lease': True, 'value': '1'}, KEY_NOT_FOUND),
        ('with ignore_value changes only the version', [
            ('Put', {'key': 'a', 'ignore_lease': True, 'ignore_value': True}, {'header': at(2)}),
            expect_kvs(kv('a', '1', 1, 2, 2, lease=saved('lease')))]),
    ]),
    *table('put with a lease', LEASED, [
        ('a later put without a lease detaches the key', [
            ('Put', {'key': 'a', 'value': '2'}, {'header': at(2)}),
            expect_kvs(kv('a', '2', 1, 2, 2)),
            ('LeaseTimeToLive', {'ID': saved('lease'), 'keys': True},
             {'ID': saved('lease'), 'TTL': ANY, 'grantedTTL': 60})]),
        ('an unknown lease writes nothing', [
            ('Put', {'key': 'a', 'value': '2', 'lease': saved('lease', 1)}, NO_LEASE),
            ('Range', {'key': 'a'}, {'header': at(1), 'kvs': [kv('a', '1', 1, lease=saved('lease'))],
                                     'count': 1})]),
        ('with ignore_value, an unknown lease is reported before a missing key', 'Put',
         {'key': 'c', 'ignore_value': True, 'lease': saved('lease', 1)}, NO_LEASE),
    ]),

    *table('delete', FOUR, [
        ('one key', [
            ('DeleteRange', {'key': 'b'}, {'header': at(5), 'deleted': 1}),
            expect_kvs(kv('a', '1', 1), kv('c', '3', 3), kv('d', '4', 4))]),
        ('a range is one revision', [
            ('DeleteRange', {'key': 'b', 'range_end': 'd'}, {'header': at(5), 'deleted': 2}),
            expect_kvs(kv('a', '1', 1), kv('d', '4', 4))]),
        ('returns prev_kvs in key order', 'DeleteRange', {**ALL, 'prev_kv': True}, {
            'header': at(5), 'deleted': 4,
            'prev_kvs': [kv('a', '1', 1), kv('b', '2', 2), kv('c', '3', 3), kv('d', '4', 4)]}),
        ('creates no revision if no key matches', [
            ('DeleteRange', {'key': 'x', 'prev_kv': True}, {'header': at(4)}),
            ('DeleteRange', {'key': 'x', 'range_end': PREFIX_END}, {'header': at(4)}),
            ('DeleteRange', {'key': 'c', 'range_end': 'a'}, {'header': at(4)}),
            ('Put', {'key': 'x'}, {'header': at(5)})]),
        ('twice finds nothing the second time', [
            ('DeleteRange', {'key': 'a'}, {'header': at(5), 'deleted': 1}),
            ('DeleteRange', {'key': 'a'}, {'header': at(5)})]),
        ('without a key', [
            ('DeleteRange', {'range_end': 'z'}, KEY_MISSING),
            ('Range', {**ALL, 'count_only': True}, {'header': at(4), 'count': 4})]),
    ]),
    Case('delete: an open-ended range', [
        *FOUR,
        ('DeleteRange', {'key': 'c', 'range_end': b'\0'}, {'header': at(5), 'deleted': 2}),
        expect_kvs(kv('a', '1', 1), kv('b', '2', 2)),
    ], last_keys=True),
    Case('delete: detaches the key from its lease', [
        *LEASED,
        ('DeleteRange', {'key': 'a'}, {'header': at(2), 'deleted': 1}),
        ('Put', {'key': 'a', 'value': '2'}, {'header': at(3)}),
        ('LeaseRevoke', {'ID': saved('lease')}, {'header': at(3)}),
        expect_kvs(kv('a', '2', 3)),
    ]),
]
