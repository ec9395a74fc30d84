"""Members, status, alarms, hashes and snapshots."""

import hashlib
from typing import Any

from errors import COMPACTED, CORRUPT, FUTURE, MEMBER_URLS, NO_MEMBER, NO_SPACE, invalid, refused
from notation import ALL, OK, OTHERS, SET, Case, Data, Error, Including, State, Step, WholeStream, at, \
    at_least, kv, like, not_saved, puts, rev, save, saved, table

# Large, because some servers assign member IDs from 1.
UNKNOWN_ID = 987654321
NO_REVISION: Data = {'revision': 0}
MEMBER: Data = {'ID': save('member'), 'name': SET, 'peerURLs': save('peer_urls'), 'clientURLs': SET}
MEMBERS: Step = ('MemberList', {}, {'header': {**NO_REVISION, 'member_id': save('me')},
                                    'members': Including([MEMBER])})

# The fields of Status that every version returns.
STATUS: Data = {'header': at(0), 'version': like(r'\d+\.\d+\.\d+'), 'leader': SET, 'raftIndex': SET,
                'raftTerm': SET, 'raftAppliedIndex': SET, 'dbSize': SET, 'dbSizeInUse': SET}
STATUS_36: Data = {**STATUS, 'storageVersion': like(r'\d+\.\d+\.0'), 'dbSizeQuota': 2_147_483_648,
                   'downgradeInfo': {}}


def check_snapshot(messages: list[Any], _: State) -> str | None:
    """Checks a snapshot as etcd's tools do. Returns the problem, or None."""
    data = b''.join(message.blob for message in messages)
    if len(data) % 512 != 32 or hashlib.sha256(data[:-32]).digest() != data[-32:]:
        return f'the last 32 of {len(data)} bytes are not the SHA-256 of those before'
    if data[16:20] != bytes.fromhex('edda0ced'):
        return 'the file does not begin as a bbolt database'
    left = len(data) - 32
    for message in messages:
        left -= len(message.blob)
        if message.remaining_bytes != max(left, 0):
            return f'remaining_bytes is {message.remaining_bytes}, expected {left}'
    return None


def alarm_request(action: str, alarm: str, member_id: Any = saved('me')) -> Data:
    return {'action': action, 'memberID': member_id, 'alarm': alarm}


def put(key: str) -> Data:
    return {'request_put': {'key': key}}


DISARM: list[Step] = [('Alarm', alarm_request('DEACTIVATE', alarm), OK) for alarm in ('NOSPACE', 'CORRUPT')]


def alarm_on(alarm: str) -> list[Step]:
    on = {'header': at(1), 'alarms': [{'memberID': saved('me'), 'alarm': alarm}]}
    return [*puts('a=1'), MEMBERS, ('Alarm', alarm_request('ACTIVATE', alarm), on)]


CASES = [
    *table('members', [MEMBERS], [
        ('linearizable list', 'MemberList', {'linearizable': True},
         {'header': NO_REVISION, 'members': Including([{**MEMBER, 'ID': saved('member')}])}),
        ('adding without a URL fails', 'MemberAdd', {}, MEMBER_URLS),
        ('adding with an invalid URL fails', 'MemberAdd', {'peerURLs': ['://']}, MEMBER_URLS),
        ('adding with a duplicate URL fails', 'MemberAdd', {'peerURLs': saved('peer_urls')},
         refused('Peer URLs already exists')),
        ('promoting a voter fails', 'MemberPromote', {'ID': saved('member')},
         refused('can only promote a learner member')),
        ('promoting an unknown ID fails', 'MemberPromote', {'ID': UNKNOWN_ID}, NO_MEMBER),
        ('updating an unknown ID fails', 'MemberUpdate', {'ID': UNKNOWN_ID, 'peerURLs': saved('peer_urls')},
         NO_MEMBER),
        ('removing an unknown ID fails', 'MemberRemove', {'ID': UNKNOWN_ID}, NO_MEMBER),
    ]),

    Case('status: what a server says of itself', [('Status', {}, STATUS)], before='3.6'),
    Case('status: what a server says of itself, with its quota', [('Status', {}, STATUS_36)], since='3.6'),
    Case('status: the index grows with each write', [
        ('Status', {}, {'raftAppliedIndex': save('index'), **OTHERS}),
        *puts('a=1', 'a=2'),
        ('Status', {}, {'header': at(2), 'raftAppliedIndex': at_least(saved('index', 2)), **OTHERS}),
    ]),

    Case('alarms: there are none', [('Alarm', {}, {'header': at(0)})]),
    *table('NOSPACE alarm', alarm_on('NOSPACE'), [
        ('is in the list', [
            ('Alarm', {}, {'header': at(1), 'alarms': [{'memberID': saved('me'), 'alarm': 'NOSPACE'}]}),
            ('Alarm', alarm_request('GET', 'NOSPACE', 0),
             {'header': at(1), 'alarms': [{'memberID': saved('me'), 'alarm': 'NOSPACE'}]}),
            ('Alarm', alarm_request('GET', 'CORRUPT', 0), {'header': at(1)})]),
        ('refuses a put', 'Put', {'key': 'a'}, NO_SPACE),
        ('refuses a lease', 'LeaseGrant', {'TTL': 60}, NO_SPACE),
        ('refuses a txn that would put', 'Txn', {'success': [put('a')]}, NO_SPACE),
        ('refuses a txn that would put in the other branch', 'Txn', {'failure': [put('a')]}, NO_SPACE),
        ('allows reads, deletes and compaction', [
            ('Range', ALL, {'kvs': [kv('a', '1', 1)], 'count': 1}),
            ('Txn', {'success': [{'request_delete_range': {'key': 'a'}}]}, OK),
            ('Compact', {'revision': rev(2)}, {'header': at(2)})]),
        ('appears in the errors of Status', 'Status', {}, {
            'header': at(1), 'errors': [like(r'memberID:\d+ alarm:NOSPACE ?')], **OTHERS}),
        ('is deactivated only once', [
            ('Alarm', alarm_request('DEACTIVATE', 'NOSPACE'),
             {'header': at(1), 'alarms': [{'memberID': saved('me'), 'alarm': 'NOSPACE'}]}),
            ('Alarm', alarm_request('DEACTIVATE', 'NOSPACE'), {'header': at(1)}),
            ('Put', {'key': 'a'}, {'header': at(2)})]),
    ], cleanup=DISARM),
    *table('CORRUPT alarm', alarm_on('CORRUPT'), [
        ('refuses writes and allows reads', [
            ('Put', {'key': 'a'}, CORRUPT),
            ('DeleteRange', {'key': 'a'}, CORRUPT),
            ('Txn', {'success': [put('a')]}, CORRUPT),
            ('LeaseGrant', {'TTL': 60}, CORRUPT),
            ('Compact', {'revision': rev(1)}, CORRUPT),
            ('Range', ALL, {'kvs': [kv('a', '1', 1)], 'count': 1})]),
    ], cleanup=DISARM),

    *table('HashKV', [*puts('a=1', 'a=2'),
                      ('HashKV', {}, {'header': at(2), 'hash': save('hash'), **OTHERS})], [
        ('changes with the keys', [
            *puts('a=3'),
            ('HashKV', {}, {'header': at(3), 'hash': not_saved('hash'), **OTHERS})]),
        ('is stable for an old revision', [
            *puts('a=3'),
            ('HashKV', {'revision': rev(2)}, {'header': at(3), 'hash': saved('hash'), **OTHERS})]),
        ('reports the compacted revision', [
            ('Compact', {'revision': rev(1)}, OK),
            ('HashKV', {}, {'hash': SET, 'compact_revision': rev(1), **OTHERS})]),
        ('fails for a compacted revision', [
            ('Compact', {'revision': rev(2)}, OK),
            ('HashKV', {'revision': rev(1)}, COMPACTED)]),
        ('fails for a future revision', 'HashKV', {'revision': rev(3)}, FUTURE),
    ]),
    Case('HashKV: reports its revision', [
        *puts('a=1', 'a=2'),
        ('HashKV', {'revision': rev(1)}, {'hash': SET, **OTHERS, 'hash_revision': rev(1)}),
        ('HashKV', {}, {'hash': SET, **OTHERS, 'hash_revision': rev(2)}),
    ], since='3.6'),
    Case('HashKV: members agree', [
        *puts('a=1', 'a=2', 'b=1'), ('DeleteRange', {'key': 'b'}, OK), *puts('a=3', 'a=4'),
        ('Compact', {'revision': rev(4)}, OK),
        ('Range@2', ALL, OK),
        # For the compacted revision itself, etcd may return the hash from before or after the compaction.
        *((f'HashKV{mark}', {'revision': rev(i)}, {'hash': value, 'compact_revision': rev(4), **OTHERS})
          for i in (5, 6) for mark, value in (('', save('hash')), ('@2', saved('hash')))),
    ], members=2),
    Case('hash of the database', [('Hash', {}, {'header': at(0), 'hash': SET})]),
    Case('defragmentation: returns no header and keeps all data', [
        *puts('a=1'),
        ('Defragment', {}, {'header': None}),
        ('Range', ALL, {'header': at(1), 'kvs': [kv('a', '1', 1)], 'count': 1}),
    ]),
    Case('snapshot: a whole database and its SHA-256', [
        *puts('a=1'), ('Snapshot', {}, WholeStream('a database and its SHA-256', check_snapshot))]),

    *table('leader', [('Status', {}, {'leader': save('leader'), **OTHERS})], [
        ('transfer to itself succeeds', 'MoveLeader', {'targetID': saved('leader')}, {'header': None}),
        ('transfer to an unknown member fails', 'MoveLeader', {'targetID': UNKNOWN_ID},
         refused('bad leader transferee')),
    ], leader=True),

    *table('downgrade', [], [
        ('without a version', 'Downgrade', {}, invalid('wrong downgrade target version format')),
        ('to a version that is too old', 'Downgrade', {'version': '3.0.0'},
         invalid('invalid downgrade target version')),
    ]),
    Case('downgrade: there is none to cancel, which is an error', [
        ('Downgrade', {'action': 'CANCEL'}, refused('no inflight downgrade job')),
    ], before='3.6'),
    Case('downgrade: canceling without a downgrade returns the version', [
        ('Downgrade', {'action': 'CANCEL'}, {'header': at(0), 'version': like(r'\d+\.\d+')}),
    ], since='3.6'),
    Case('downgrade: the previous minor version is a valid target', [
        ('Downgrade', {'version': '3.5.0'}, {'header': at(0), 'version': '3.6'}),
        ('Downgrade', {'version': '3.5'}, {'header': at(0), 'version': '3.6'}),
        ('Downgrade', {'version': '3.4.0'}, invalid('invalid downgrade target version')),
    ], since='3.6', before='3.7'),

    *table('health', [], [
        ('Check reports SERVING', 'HealthCheck', {}, {'status': 'SERVING'}),
        ('Watch reports SERVING', 'HealthWatch', {}, {'status': 'SERVING'}),
        ('unknown service', 'HealthCheck', {'service': 'none'},
         Error('NOT_FOUND', 'unknown service')),
    ]),
]
