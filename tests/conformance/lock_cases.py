"""The Lock and Election services."""

from errors import NO_LEASE
from notation import ALL, ANY, CLOSE, OK, SET, SILENCE, Case, Data, Error, Eventually, Step, at, formatted, kv, \
    rev, save, saved, table

LEASES: list[Step] = [('LeaseGrant', {'TTL': 60}, {'ID': save(name), 'TTL': 60})
                      for name in ('one', 'two', 'three')]

KEY_OF_ONE, KEY_OF_TWO, KEY_OF_THREE = (formatted(f'm/{{{name}:x}}') for name in ('one', 'two', 'three'))
LEADER_MISSING = Error('UNKNOWN', '"leader" field must be provided')
NOT_LEADER = Error('UNKNOWN', 'election: not leader')


def lock(name: str, suffix: str = '') -> tuple:
    return (f'Lock{suffix}', {'name': 'm', 'lease': saved(name)})


def leader(name: str, revision: int) -> Data:
    return {'name': 'm', 'key': formatted(f'm/{{{name}:x}}'), 'rev': rev(revision), 'lease': saved(name)}


def campaign(name: str, value: str, suffix: str = '') -> tuple:
    return (f'Campaign{suffix}', {'name': 'm', 'lease': saved(name), 'value': value})


def led_by(name: str, value: str, create: int, mod: int = 0, version: int = 1) -> Data:
    key_value = {**kv('', value, create, mod, version, lease=saved(name)), 'key': formatted(f'm/{{{name}:x}}')}
    return {'header': ANY, 'kv': key_value}


LOCKED: list[Step] = [*LEASES, (*lock('one'), {'header': at(1), 'key': KEY_OF_ONE})]
ELECTED: list[Step] = [*LEASES, (*campaign('one', 'A'), {'header': at(1), 'leader': leader('one', 1)})]

CASES = [
    *table('lock', LOCKED, [
        ('the key is attached to the lease', 'Range', ALL,
         {'kvs': [{**kv('', '', 1, lease=saved('one')), 'key': KEY_OF_ONE}], 'count': 1}),
        ('the holder acquires it again', *lock('one'), {'header': at(1), 'key': KEY_OF_ONE}),
        ('waiters acquire it in order of arrival', [
            (*lock('two', '#two'), SILENCE),
            (*lock('three', '#three'), SILENCE),
            ('Unlock', {'key': KEY_OF_ONE}, {'header': at(4)}),
            ('Lock#two', None, {'header': ANY, 'key': KEY_OF_TWO}),
            ('Lock#three', None, SILENCE),
            ('Unlock', {'key': KEY_OF_TWO}, {'header': at(5)}),
            ('Lock#three', None, {'header': ANY, 'key': KEY_OF_THREE})]),
        ('revoking the lease releases it', [
            (*lock('two', '#two'), SILENCE),
            ('LeaseRevoke', {'ID': saved('one')}, OK),
            ('Lock#two', None, {'header': ANY, 'key': KEY_OF_TWO})]),
        ('a waiter whose lease is revoked fails', [
            (*lock('two', '#two'), SILENCE),
            ('LeaseRevoke', {'ID': saved('two')}, OK),
            ('Unlock', {'key': KEY_OF_ONE}, OK),
            ('Lock#two', None, Error('UNKNOWN', 'mutex: session is expired'))]),
        ('a canceled waiter leaves the queue', [
            (*lock('two', '#two'), SILENCE),
            (*lock('three', '#three'), SILENCE),
            ('Lock#two', CLOSE, OK),
            ('Range', {**ALL, 'keys_only': True}, Eventually({'kvs': [ANY, ANY], 'count': 2})),
            ('Lock#three', None, SILENCE),
            ('Unlock', {'key': KEY_OF_ONE}, OK),
            ('Lock#three', None, {'header': ANY, 'key': KEY_OF_THREE})]),
        ('Unlock is idempotent', [
            ('Unlock', {'key': KEY_OF_ONE}, {'header': at(2)}),
            ('Unlock', {'key': KEY_OF_ONE}, {'header': at(2)})]),
        ('different names are independent', 'Lock', {'name': 'n', 'lease': saved('two')},
         {'header': at(2), 'key': formatted('n/{two:x}')}),
    ]),
    Case('lock: the default lease has a TTL of 60 s', [
        ('Lock', {'name': 'm'}, {'header': at(1), 'key': save('key')}),
        ('Range', {'key': saved('key')},
         {'kvs': [{**kv('', '', 1, lease=save('lease')), 'key': saved('key')}], 'count': 1}),
        ('LeaseTimeToLive', {'ID': saved('lease')}, {'ID': saved('lease'), 'TTL': SET, 'grantedTTL': 60}),
    ]),
    Case('lock: an unknown lease is refused', [
        ('Lock', {'name': 'm', 'lease': 1}, Error('UNKNOWN', NO_LEASE.text))]),

    *table('election', ELECTED, [
        ('Leader returns the key and value', 'Leader', {'name': 'm'}, led_by('one', 'A', 1)),
        ('another election has no leader', 'Leader', {'name': 'n'}, Error('UNKNOWN', 'election: no leader')),
        ('the leader changes its value', [
            ('Proclaim', {'leader': leader('one', 1), 'value': 'B'}, {'header': at(2)}),
            ('Leader', {'name': 'm'}, led_by('one', 'B', 1, 2, 2))]),
        ('candidates wait until the leader resigns', [
            (*campaign('two', 'C', '#two'), SILENCE),
            ('Leader', {'name': 'm'}, led_by('one', 'A', 1)),
            ('Resign', {'leader': leader('one', 1)}, {'header': at(3)}),
            ('Campaign#two', None, {'header': ANY, 'leader': leader('two', 2)}),
            ('Leader', {'name': 'm'}, led_by('two', 'C', 2))]),
        ('a canceled candidate is not elected', [
            (*campaign('two', 'C', '#two'), SILENCE),
            ('Campaign#two', CLOSE, OK),
            ('Range', {**ALL, 'keys_only': True}, Eventually({'kvs': [ANY], 'count': 1})),
            ('Resign', {'leader': leader('one', 1)}, OK),
            ('Leader', {'name': 'm'}, Error('UNKNOWN', 'election: no leader'))]),
        ('a former leader cannot proclaim, but may resign', [
            ('LeaseRevoke', {'ID': saved('one')}, OK),
            ('Proclaim', {'leader': leader('one', 1), 'value': 'B'}, NOT_LEADER),
            ('Resign', {'leader': leader('one', 1)}, {'header': at(2)})]),
        ('a new campaign invalidates the old leader key', [
            ('Resign', {'leader': leader('one', 1)}, OK),
            (*campaign('one', 'B'), {'header': at(3), 'leader': leader('one', 3)}),
            ('Proclaim', {'leader': leader('one', 1), 'value': 'C'}, NOT_LEADER),
            ('Resign', {'leader': leader('one', 1)}, {'header': at(3)}),
            ('Leader', {'name': 'm'}, led_by('one', 'B', 3))]),
        ('a repeated campaign updates the value', [
            (*campaign('one', 'B'), {'header': ANY, 'leader': leader('one', 1)}),
            ('Leader', {'name': 'm'}, led_by('one', 'B', 1, 2, 2))]),
        ('Proclaim needs a leader key', 'Proclaim', {'value': 'B'}, LEADER_MISSING),
        ('Resign needs a leader key', 'Resign', {}, LEADER_MISSING),
        ('Observe reports each leader and value', [
            ('Observe', {'name': 'm'}, led_by('one', 'A', 1)),
            ('Proclaim', {'leader': leader('one', 1), 'value': 'B'}, OK),
            ('Observe', None, led_by('one', 'B', 1, 2, 2)),
            (*campaign('two', 'C', '#two'), SILENCE),
            ('Resign', {'leader': leader('one', 1)}, OK),
            ('Observe', None, led_by('two', 'C', 3))]),
    ]),
    Case('election: Observe waits for the first leader', [
        *LEASES,
        ('Observe', {'name': 'm'}, SILENCE),
        (*campaign('one', 'A'), OK),
        ('Observe', None, led_by('one', 'A', 1)),
    ]),
]
