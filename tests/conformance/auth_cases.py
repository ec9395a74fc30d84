"""Users, roles, and permissions. The store must have no user `root`."""

from typing import Any

from errors import AUTH_MANAGEMENT, BAD_TOKEN, DENIED, LOGIN_FAILED, PERMISSION_MISSING, ROLE_NAME_EMPTY, \
    USER_NAME_EMPTY, refused
from notation import ALL, ANY, OK, OTHERS, SET, Case, Data, Step, at, at_least, created, events, kv, \
    not_saved, put_event, puts, rev, save, saved, table, watch

USER, ROLE = 'conformance-user', 'conformance-role'


def login(name: str, password: str, keep: str) -> Step:
    return ('Authenticate', {'name': name, 'password': password}, {'header': ANY, 'token': save(keep)})


def allow(kind: str, key: Any, end: Any = None) -> Step:
    permission = {'permType': kind, 'key': key, **({'range_end': end} if end else {})}
    return ('RoleGrantPermission', {'name': ROLE, 'perm': permission}, OK)


AS_USER, AS_ROOT = {'token': saved('user')}, {'token': saved('root')}

AUTH_CLEANUP: list[Step] = [
    login('root', 'top', 'root'),
    ('AuthDisable', {}, OK, AS_ROOT),
    ('UserDelete', {'name': USER}, OK),
    ('UserDelete', {'name': 'root'}, OK),
    ('RoleDelete', {'role': ROLE}, OK),
    ('RoleDelete', {'role': 'root'}, OK),
]
NAMES: list[Step] = [
    ('UserAdd', {'name': USER, 'password': 'secret'}, {'header': at(0)}),
    ('RoleAdd', {'name': ROLE}, {'header': at(0)}),
]
ROOT: list[Step] = [
    ('UserAdd', {'name': 'root', 'password': 'top'}, OK),
    ('RoleAdd', {'name': 'root'}, OK),
    ('UserGrantRole', {'user': 'root', 'role': 'root'}, OK),
]
# The user may read [a, f), write [e, h), and read and write x.
AUTH_ENABLED: list[Step] = [
    *NAMES, *ROOT, *puts('a=1', 'e=1', 'g=1', 'x=1'),
    allow('READ', 'a', 'c'), allow('READ', 'c', 'f'), allow('WRITE', 'e', 'h'), allow('READWRITE', 'x'),
    ('UserGrantRole', {'user': USER, 'role': ROLE}, OK),
    ('AuthEnable', {}, {'header': at(4)}),
    login('root', 'top', 'root'), login(USER, 'secret', 'user'),
]
A, E = kv('a', '1', 1), kv('e', '1', 2)


def refused_watch(reason: str) -> Data:
    return {'header': ANY, 'watch_id': -1, 'created': True, 'canceled': True, 'cancel_reason': reason}


NO_WATCH = refused_watch('rpc error: code = PermissionDenied desc = etcdserver: permission denied')


def get(key: str) -> Data:
    return {'request_range': {'key': key}}


def put(key: str) -> Data:
    return {'request_put': {'key': key}}


CASES = [
    *table('off', NAMES, [
        ('status', 'AuthStatus', {}, {'header': at(0), 'authRevision': SET}),
        ('each change increments the auth revision', [
            ('AuthStatus', {}, {'authRevision': save('was')}),
            ('UserGrantRole', {'user': USER, 'role': ROLE}, {'header': at(0)}),
            ('AuthStatus', {}, {'authRevision': saved('was', 1)})]),
        ('Authenticate fails', 'Authenticate', {'name': USER, 'password': 'secret'},
         refused('authentication is not enabled')),
        ('AuthEnable needs the root user', 'AuthEnable', {}, refused('root user does not exist')),
        ('AuthEnable needs the root role', [
            ('UserAdd', {'name': 'root', 'password': 'top'}, OK),
            ('AuthEnable', {}, refused('root user does not have root role'))]),
        ('AuthDisable is idempotent', 'AuthDisable', {}, {'header': at(0)}),
    ], cleanup=AUTH_CLEANUP),

    *table('users', NAMES, [
        ('duplicate name', 'UserAdd', {'name': USER, 'password': 'x'},
         refused('user name already exists')),
        ('empty name', 'UserAdd', {'password': 'x'}, USER_NAME_EMPTY),
        ('unknown name', [
            ('UserGet', {'name': 'nobody'}, refused('user name not found')),
            ('UserDelete', {'name': 'nobody'}, refused('user name not found')),
            ('UserChangePassword', {'name': 'nobody', 'password': 'x'}, refused('user name not found')),
            ('UserGrantRole', {'user': 'nobody', 'role': ROLE}, refused('user name not found')),
            ('UserRevokeRole', {'name': 'nobody', 'role': ROLE}, refused('user name not found'))]),
        ('granting and revoking a role twice', [
            ('UserGrantRole', {'user': USER, 'role': ROLE}, {'header': at(0)}),
            ('UserGrantRole', {'user': USER, 'role': ROLE}, {'header': at(0)}),
            ('UserGet', {'name': USER}, {'header': at(0), 'roles': [ROLE]}),
            ('UserRevokeRole', {'name': USER, 'role': ROLE}, {'header': at(0)}),
            ('UserGet', {'name': USER}, {'header': at(0)}),
            ('UserRevokeRole', {'name': USER, 'role': ROLE}, refused('role is not granted to the user'))]),
        ('unknown role', 'UserGrantRole', {'user': USER, 'role': 'none'},
         refused('role name not found')),
        ('deleting a role revokes it from its users', [
            ('UserGrantRole', {'user': USER, 'role': ROLE}, OK),
            ('RoleDelete', {'role': ROLE}, {'header': at(0)}),
            ('UserGet', {'name': USER}, {'header': at(0)})]),
    ], cleanup=AUTH_CLEANUP),
    *table('roles', NAMES, [
        ('duplicate name', 'RoleAdd', {'name': ROLE}, refused('role name already exists')),
        ('empty name', 'RoleAdd', {}, ROLE_NAME_EMPTY),
        ('unknown name', [
            ('RoleGet', {'role': 'none'}, refused('role name not found')),
            ('RoleDelete', {'role': 'none'}, refused('role name not found')),
            ('RoleGrantPermission', {'name': 'none', 'perm': {'key': 'a'}}, refused('role name not found')),
            ('RoleRevokePermission', {'role': 'none', 'key': 'a'}, refused('role name not found'))]),
        ('permissions are sorted by key, one per range', [
            allow('READ', 'c'), allow('READ', 'a', 'b'), allow('READWRITE', 'c'),
            ('RoleGet', {'role': ROLE}, {'header': at(0), 'perm': [
                {'key': 'a', 'range_end': 'b'}, {'permType': 'READWRITE', 'key': 'c'}]})]),
        ('revoking a permission needs its exact range', [
            allow('READ', 'a', 'c'),
            ('RoleRevokePermission', {'role': ROLE, 'key': 'a'},
             refused('permission is not granted to the role')),
            ('RoleRevokePermission', {'role': ROLE, 'key': 'a', 'range_end': 'c'}, {'header': at(0)}),
            ('RoleGet', {'role': ROLE}, {'header': at(0)})]),
        ('no permission', 'RoleGrantPermission', {'name': ROLE}, PERMISSION_MISSING),
        ('a permission for an empty range', 'RoleGrantPermission',
         {'name': ROLE, 'perm': {'key': 'b', 'range_end': 'a'}}, AUTH_MANAGEMENT),
    ], cleanup=AUTH_CLEANUP),

    *table('on', AUTH_ENABLED, [
        ('names and passwords', [
            ('Authenticate', {'name': USER, 'password': 'wrong'}, LOGIN_FAILED),
            ('Authenticate', {'name': 'nobody', 'password': 'secret'}, LOGIN_FAILED),
            ('Range', {'key': 'a'}, USER_NAME_EMPTY),
            ('Range', {'key': 'a'}, BAD_TOKEN, {'token': 'abcdefghijklmnop.1'}),
            ('Range', {'key': 'a'}, {'kvs': [A], 'count': 1}, {'authorization': saved('user')})]),
        ('ranges that two permissions cover', [
            ('Range', {'key': 'a', 'range_end': 'f'}, {'kvs': [A, E], 'count': 2}, AS_USER),
            ('Range', {'key': 'a', 'range_end': 'f\0'}, DENIED, AS_USER),
            ('Range', {'key': 'a', 'range_end': b'\0'}, DENIED, AS_USER),
            ('Range', ALL, DENIED, AS_USER),
            ('Range', {**ALL, 'count_only': True}, {'header': at(4), 'count': 4}, AS_ROOT)]),
        ('writes need write permission, and prev_kv read permission', [
            ('Put', {'key': 'a'}, DENIED, AS_USER),
            ('Put', {'key': 'g', 'value': '2'}, {'header': at(5)}, AS_USER),
            ('Put', {'key': 'g', 'prev_kv': True}, DENIED, AS_USER),
            ('Put', {'key': 'e', 'prev_kv': True}, {'header': at(6), 'prev_kv': E}, AS_USER),
            ('DeleteRange', {'key': 'g', 'prev_kv': True}, DENIED, AS_USER),
            ('DeleteRange', {'key': 'e', 'range_end': 'h'}, {'header': at(7), 'deleted': 2}, AS_USER)]),
        ('a txn needs permissions for both branches and its comparisons', [
            ('Txn', {'compare': [{'key': 'a'}], 'success': [put('g')], 'failure': [get('e')]},
             {'header': at(4), **OTHERS}, AS_USER),
            ('Txn', {'compare': [{'key': 'g'}]}, DENIED, AS_USER),
            ('Txn', {'success': [get('a')], 'failure': [put('a')]}, DENIED, AS_USER)]),
        ('a watch needs read permission for its range', [
            ('Watch', watch('a', range_end='f'), created(4), AS_USER),
            ('Watch', watch('g'), NO_WATCH),
            ('Watch', watch('a', range_end='g'), NO_WATCH),
            ('Put', {'key': 'e', 'value': '2'}, OK, AS_USER),
            ('Watch', None, events(5, put_event('e', '2', 2, 5, 2)))]),
        ('a watch with a missing or invalid token', [
            ('Watch#none', watch('a'),
             refused_watch('rpc error: code = InvalidArgument desc = etcdserver: user name is empty')),
            ('Watch#wrong', watch('a'),
             refused_watch('rpc error: code = Unauthenticated desc = etcdserver: invalid auth token'),
             {'token': 'abcdefghijklmnop.1'})]),
        ('a watch goes on when the right is taken away', [
            ('Watch', watch('x'), created(4), AS_USER),
            ('RoleRevokePermission', {'role': ROLE, 'key': 'x'}, OK, AS_ROOT),
            ('Range', {'key': 'x'}, DENIED, AS_USER),
            ('Put', {'key': 'x', 'value': '2'}, OK, AS_ROOT),
            ('Watch', None, events(5, put_event('x', '2', 4, 5, 2)))]),
        ('a lease and its keys', [
            ('LeaseGrant', {'TTL': 60}, {'ID': save('lease'), 'TTL': 60}, AS_USER),
            ('Put', {'key': 'x', 'lease': saved('lease')}, {'header': at(5)}, AS_USER),
            ('LeaseTimeToLive', {'ID': saved('lease'), 'keys': True},
             {'ID': saved('lease'), 'TTL': SET, 'grantedTTL': 60, 'keys': ['x']}, AS_USER),
            ('Put', {'key': 'a', 'lease': saved('lease')}, OK, AS_ROOT),
            ('LeaseTimeToLive', {'ID': saved('lease')}, {'ID': saved('lease'), 'TTL': SET, 'grantedTTL': 60},
             AS_USER),
            ('Put', {'key': 'x', 'lease': saved('lease')}, DENIED, AS_USER),
            ('LeaseRevoke', {'ID': saved('lease')}, DENIED, AS_USER),
            ('LeaseRevoke', {'ID': saved('lease')}, {'header': at(7)}, AS_ROOT)]),
        ('only root manages users and roles', [
            *((call, request, DENIED, AS_USER) for call, request in (
                ('AuthDisable', {}), ('UserAdd', {'name': 'other', 'password': 'x'}), ('UserList', {}),
                ('UserGet', {'name': 'root'}), ('RoleAdd', {'name': 'other'}), ('RoleList', {}),
                ('RoleGet', {'role': 'root'}), ('UserGrantRole', {'user': USER, 'role': 'root'}))),
            ('UserGet', {'name': USER}, {'header': ANY, 'roles': [ROLE]}, AS_USER),
            ('RoleGet', {'role': ROLE}, {'header': ANY, 'perm': ANY}, AS_USER)]),
        ('root cannot be deleted or lose its role', [
            ('UserDelete', {'name': 'root'}, AUTH_MANAGEMENT, AS_ROOT),
            ('RoleDelete', {'role': 'root'}, AUTH_MANAGEMENT, AS_ROOT),
            ('UserRevokeRole', {'name': 'root', 'role': 'root'}, AUTH_MANAGEMENT, AS_ROOT)]),
        ('a token survives a role change but not a password change', [
            allow('READ', 'z')[:3] + (AS_ROOT,),
            ('Range', {'key': 'z'}, {'header': at(4)}, AS_USER),
            ('UserChangePassword', {'name': USER, 'password': 'new'}, OK, AS_ROOT),
            ('Range', {'key': 'a'}, BAD_TOKEN, AS_USER),
            login(USER, 'new', 'user'),
            ('Range', {'key': 'a'}, {'kvs': [A], 'count': 1}, AS_USER)]),
        ('AuthDisable invalidates all tokens and permits all requests', [
            ('AuthStatus', {}, {'enabled': True, 'authRevision': save('was')}, AS_ROOT),
            ('AuthDisable', {}, OK, AS_ROOT),
            ('AuthStatus', {}, {'authRevision': at_least(saved('was'))}),
            ('Range', {'key': 'g'}, {'kvs': [kv('g', '1', 3)], 'count': 1}),
            ('AuthEnable', {}, OK),
            ('Range', {'key': 'a'}, BAD_TOKEN, AS_USER),
            login('root', 'top', 'root')]),
    ], cleanup=AUTH_CLEANUP),
    Case('on: permissions apply to nested txns', [
        *AUTH_ENABLED,
        ('Txn', {'success': [get('a'), {'request_txn': {'failure': [get('g')]}}]}, DENIED, AS_USER),
        ('Txn', {'success': [{'request_txn': {'compare': [{'key': 'g'}]}}]}, DENIED, AS_USER),
        ('Txn', {'success': [{'request_txn': {'success': [{'request_txn': {'success': [put('a')]}}]}}]},
         DENIED,
         AS_USER),
        ('Txn', {'success': [{'request_txn': {'success': [get('a')]}}]}, {'header': at(4), **OTHERS},
         AS_USER),
    ], since='3.4.42 3.5.28 3.6.9', cleanup=AUTH_CLEANUP),
    Case('on: an open-ended watch needs read permission for its whole range', [
        *AUTH_ENABLED,
        ('Watch', watch('a', range_end=b'\0'), NO_WATCH, AS_USER),
        ('Watch', watch(b'', range_end=b'\0'), NO_WATCH),
        ('RoleGrantPermission', {'name': ROLE, 'perm': {'key': 'a', 'range_end': b'\0'}}, OK, AS_ROOT),
        ('Watch', watch('a', range_end=b'\0'), created(4)),
        ('Watch', watch(b'', range_end=b'\0'), NO_WATCH),
        ('Range', {'key': 'g'}, {'header': at(4), **OTHERS}, AS_USER),
    ], since='3.4.45 3.5.33 3.6.14', cleanup=AUTH_CLEANUP),
    Case('on: methods for any user and methods for root only', [
        *AUTH_ENABLED,
        *(step for call in ('Status', 'MemberList', 'Alarm', 'LeaseLeases') for step in (
            (call, {}, USER_NAME_EMPTY), (call, {}, OK, AS_USER))),
        *((call, request, DENIED, AS_USER) for call, request in (
            ('Compact', {'revision': rev(1)}), ('HashKV', {}), ('Hash', {}), ('Defragment', {}),
            ('Alarm', {'action': 'ACTIVATE', 'alarm': 'NOSPACE'}), ('MoveLeader', {'targetID': 1}),
            ('MemberRemove', {'ID': 1}), ('Downgrade', {'action': 'CANCEL'}))),
        ('Snapshot', {}, DENIED, AS_USER),
        ('Compact', {'revision': rev(1)}, {'header': at(4)}, AS_ROOT),
    ], since='3.4.43 3.5.32 3.6.12', cleanup=AUTH_CLEANUP),
    Case('on: anybody may ask whether it is', [
        *AUTH_ENABLED, ('AuthStatus', {}, {'header': at(4), 'enabled': True, 'authRevision': SET}),
    ], since='3.7', cleanup=AUTH_CLEANUP),
    Case('on: tokens and permission changes apply on all members', [
        *AUTH_ENABLED,
        ('Range@2', {'key': 'a'}, {'kvs': [A], 'count': 1}, AS_USER),
        ('Authenticate@2', {'name': USER, 'password': 'secret'}, {'header': ANY, 'token': not_saved('user')}),
        ('RoleRevokePermission', {'role': ROLE, 'key': 'a', 'range_end': 'c'}, OK, AS_ROOT),
        ('Range@2', {'key': 'a'}, DENIED, AS_USER),
        ('Range', {'key': 'a'}, DENIED, AS_USER),
    ], members=2, cleanup=AUTH_CLEANUP),
]
