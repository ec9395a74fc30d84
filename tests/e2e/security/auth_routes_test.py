"""Calls every RPC and HTTP route anonymously, as an ordinary user and as root. A route without an entry fails."""

import contextlib
import glob
import json
import re
import threading

import grpc  # type: ignore[import]
import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory  # type: ignore[import]

from harness import ETCD_MODE, ROOT as SOURCES, b64, run
from harness.auth import FAST_BCRYPT, enable_auth, new_token, with_token
from harness.rpc import ETCD, open_channel, put_op

# The callers that a route serves.
ANYONE = 'anyone'
NOBODY = 'only members'
USER = 'any user'
OWNER = 'a user with a permission for the key'
ROOT = 'root'
ABSENT = 'not on this port'
UNCHECKED = "Raft's messages, which tls_layouts_test.py and peer_secret_test.py check"

# Placeholders in requests: a key, and a lease to which it is attached.
KEY = '$key'
LEASE = '$lease'
LEASES = {'alice': 11, 'root': 12}
LEADER = {'name': KEY, 'key': KEY, 'rev': 1, 'lease': LEASE}
UNKNOWN_ID = 12345  # no member has this ID
INVALID_URLS = ['nonsense']

CLIENT_PORT = {
    'etcdserverpb.KV/Range': (OWNER, {'key': KEY}),
    'etcdserverpb.KV/RangeStream': (OWNER, {'key': KEY}),
    'etcdserverpb.KV/Put': (OWNER, {'key': KEY}),
    'etcdserverpb.KV/DeleteRange': (OWNER, {'key': KEY}),
    'etcdserverpb.KV/Txn': (OWNER, {'failure': [{'request_range': {'key': KEY}}]}),
    'etcdserverpb.KV/Compact': (ROOT, {'revision': 1}),
    'etcdserverpb.Watch/Watch': (OWNER, {'create_request': {'key': KEY}}),
    'etcdserverpb.Lease/LeaseGrant': (USER, {'TTL': 600}),
    'etcdserverpb.Lease/LeaseRevoke': (OWNER, {'ID': LEASE}),
    'etcdserverpb.Lease/LeaseKeepAlive': (OWNER, {'ID': LEASE}),
    'etcdserverpb.Lease/LeaseTimeToLive': (OWNER, {'ID': LEASE, 'keys': True}),
    'etcdserverpb.Lease/LeaseLeases': (ROOT, {}),  # since one lease has a key of root's
    'etcdserverpb.Cluster/MemberList': (USER, {}),
    'etcdserverpb.Cluster/MemberAdd': (ROOT, {'peerURLs': INVALID_URLS}),
    'etcdserverpb.Cluster/MemberRemove': (ROOT, {'ID': UNKNOWN_ID}),
    'etcdserverpb.Cluster/MemberUpdate': (ROOT, {'ID': UNKNOWN_ID, 'peerURLs': INVALID_URLS}),
    'etcdserverpb.Cluster/MemberPromote': (ROOT, {'ID': UNKNOWN_ID}),
    'etcdserverpb.Maintenance/Status': (USER, {}),
    'etcdserverpb.Maintenance/Alarm': (ROOT, {'action': 'DEACTIVATE', 'alarm': 'NOSPACE', 'memberID': UNKNOWN_ID}),
    'etcdserverpb.Maintenance/Defragment': (ROOT, {}),
    'etcdserverpb.Maintenance/Hash': (ROOT, {}),
    'etcdserverpb.Maintenance/HashKV': (ROOT, {}),
    'etcdserverpb.Maintenance/Snapshot': (ROOT, {}),
    'etcdserverpb.Maintenance/MoveLeader': (ROOT, {'targetID': UNKNOWN_ID}),
    'etcdserverpb.Maintenance/Downgrade': (ROOT, {}),
    'etcdserverpb.Auth/Authenticate': (ANYONE, {'name': 'alice', 'password': 'alice-secret'}),
    'etcdserverpb.Auth/AuthStatus': (ANYONE, {}),
    'etcdserverpb.Auth/AuthEnable': (ROOT, {}),
    'etcdserverpb.Auth/AuthDisable': (ROOT, {}),
    'etcdserverpb.Auth/UserAdd': (ROOT, {'name': 'bob', 'password': 'x'}),
    'etcdserverpb.Auth/UserGet': (ROOT, {'name': 'root'}),
    'etcdserverpb.Auth/UserList': (ROOT, {}),
    'etcdserverpb.Auth/UserDelete': (ROOT, {'name': 'bob'}),
    'etcdserverpb.Auth/UserChangePassword': (ROOT, {'name': 'bob', 'password': 'y'}),
    'etcdserverpb.Auth/UserGrantRole': (ROOT, {'user': 'bob', 'role': 'root'}),
    'etcdserverpb.Auth/UserRevokeRole': (ROOT, {'name': 'bob', 'role': 'root'}),
    'etcdserverpb.Auth/RoleAdd': (ROOT, {'name': 'other'}),
    'etcdserverpb.Auth/RoleGet': (ROOT, {'role': 'root'}),
    'etcdserverpb.Auth/RoleList': (ROOT, {}),
    'etcdserverpb.Auth/RoleDelete': (ROOT, {'role': 'other'}),
    'etcdserverpb.Auth/RoleGrantPermission': (ROOT, {'name': 'other', 'perm': {'key': KEY}}),
    'etcdserverpb.Auth/RoleRevokePermission': (ROOT, {'role': 'other', 'key': KEY}),
    'v3lockpb.Lock/Lock': (OWNER, {'name': KEY, 'lease': LEASE}),
    'v3lockpb.Lock/Unlock': (OWNER, {'key': KEY}),
    'v3electionpb.Election/Campaign': (OWNER, {'name': KEY, 'lease': LEASE}),
    'v3electionpb.Election/Proclaim': (OWNER, {'leader': LEADER}),
    'v3electionpb.Election/Leader': (OWNER, {'name': KEY}),
    'v3electionpb.Election/Observe': (OWNER, {'name': KEY}),
    'v3electionpb.Election/Resign': (OWNER, {'leader': LEADER}),
    'lockstep.v1.Kv/Put': (OWNER, {'key': KEY}),
    'lockstep.v1.Kv/Get': (OWNER, {'keys': [KEY]}),
    'lockstep.v1.Kv/Delete': (OWNER, {'key': KEY}),
    'lockstep.v1.Kv/PutIfAbsent': (OWNER, {'key': KEY}),
    'lockstep.v1.Kv/CompareAndSet': (OWNER, {'key': KEY}),
    'lockstep.v1.Kv/Txn': (OWNER, {'otherwise': [{'get': {'key': KEY}}]}),
    'lockstep.v1.Kv/Execute': (OWNER, {'session': {'id': 1, 'sequence': 1}, 'txn': '$txn'}),
    'lockstep.v1.Kv/OpenSession': (USER, {'time_to_live_ms': 10000}),
    'lockstep.v1.Kv/CloseSession': (USER, {'session_id': 1}),
    'lockstep.v1.Kv/Sessions': (ROOT, {}),
    'lockstep.v1.Kv/AdvanceRevision': (ROOT, {'revision': 1}),
    # Only root has a permission for the rows of this state machine.
    'lockstep.v1.Kv/Apply': (ROOT, {'machine': 'ledger'}),
    'lockstep.v1.Kv/Query': (ROOT, {'machine': 'ledger'}),
    'lockstep.v1.Cluster/Status': (USER, {}),
    'lockstep.v1.Cluster/Members': (USER, {}),
    'lockstep.v1.Cluster/JoinCluster': (ROOT, {}),
    'lockstep.v1.Cluster/LeaveCluster': (ROOT, {'node_id': UNKNOWN_ID}),
    'lockstep.v1.Cluster/Promote': (ROOT, {'node_id': UNKNOWN_ID}),
    'lockstep.v1.Cluster/Demote': (ROOT, {'node_id': UNKNOWN_ID}),
    'lockstep.v1.Cluster/Replace': (ROOT, {'node_id': UNKNOWN_ID, 'leaving_id': UNKNOWN_ID + 1}),
    'lockstep.v1.Cluster/UpdateMember': (ROOT, {'node_id': UNKNOWN_ID, 'priority': 1}),
    'lockstep.v1.Cluster/TransferLeadership': (ROOT, {'node_id': UNKNOWN_ID}),
    'lockstep.v1.Limits/SetLimits': (ROOT, {'user': b64('nobody'), 'limits': [{'name': 'keys'}]}),
    'lockstep.v1.Limits/GetLimits': (ROOT, {}),
    'lockstep.v1.Inspect/GetUsage': (ROOT, {}),
    'lockstep.v1.Inspect/GetActivity': (ROOT, {}),
    'lockstep.v1.Inspect/GetDiagnostics': (ROOT, {}),
    'lockstep.v1.Standby/Status': (USER, {}),
    **{f'lockstep.v1.Standby/{name}': (ROOT, {})
       for name in ('Follow', 'Replay', 'Promote', 'Compare', 'CheckClients', 'Switchover', 'UndoSwitchover',
                    'Retire', 'Describe')},
    'lockstep.v1.Standby/Fence': (ROOT, {'lift': True}),
    'lockstep.v1.Forming/Look': (ABSENT, {}),
    'lockstep.v1.Handover/Ask': (ABSENT, {}),
    'lockstep.v1.Handover/Give': (ABSENT, {}),
    'lockstep.v1.Peer/Exchange': (ABSENT, {}),
    'grpc.health.v1.Health/Check': (ANYONE, {}),
    'grpc.health.v1.Health/Watch': (ANYONE, {}),
    'grpc.reflection.v1.ServerReflection/ServerReflectionInfo': (ANYONE, {'list_services': ''}),
    'grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo': (ANYONE, {'list_services': ''}),
}

# The peer port, for a caller without the peer secret. No user's token replaces that.
PEER_PORT: dict[str, tuple] = {
    **{name: (ABSENT, {}) for name in CLIENT_PORT},
    **{name: (NOBODY, {}) for name in CLIENT_PORT if name.startswith('lockstep.v1.Cluster/')},
    **{f'etcdserverpb.Cluster/Member{name}': (NOBODY, {}) for name in ('Add', 'Remove', 'Update', 'Promote')},
    'lockstep.v1.Cluster/Status': (ANYONE, {}),
    'lockstep.v1.Forming/Look': (ANYONE, {}),
    'lockstep.v1.Handover/Ask': (ANYONE, {}),
    'lockstep.v1.Handover/Give': (NOBODY, {}),
    'lockstep.v1.Peer/Exchange': (UNCHECKED, {}),
}

HTTP_ENDPOINTS = ('/metrics', '/health', '/version', '/livez', '/readyz')
DENIAL = re.compile('user name is empty|permission denied|^PERMISSION_DENIED|^UNAUTHENTICATED')


class Api:
    """All methods of the .proto files, by SERVICE/METHOD."""

    def __init__(self, directory):
        run('protoc', '--include_imports', f'--descriptor_set_out={directory}/descriptors',
            *glob.glob('net/proto/**/*.proto', root_dir=SOURCES, recursive=True), cwd=SOURCES)
        files = descriptor_pb2.FileDescriptorSet.FromString((directory / 'descriptors').read_bytes()).file
        self.pool = descriptor_pool.DescriptorPool()
        self.factory = message_factory.MessageFactory(self.pool)
        for file in files:
            self.pool.Add(file)
        self.methods = {f'{file.package}.{service.name}/{method.name}': method
                        for file in files for service in file.service for method in service.method}

    def message(self, name):
        return self.factory.GetPrototype(self.pool.FindMessageTypeByName(name.lstrip('.')))

    def call(self, channel, name, request, token):
        """Returns the first response or the error, as text."""
        method = self.methods[name]
        has_ended = threading.Event()

        def requests():
            yield json_format.ParseDict(request, self.message(method.input_type)()).SerializeToString()
            if method.client_streaming:
                has_ended.wait()
        call = channel.stream_stream(f'/{name}')(requests(), timeout=20, metadata=[('token', token)] if token else [])
        try:
            return str(self.message(method.output_type).FromString(next(call, b'')))
        except grpc.RpcError as error:
            return f'{error.code().name}: {error.details()}'
        finally:
            has_ended.set()
            call.cancel()


class RouteChecker:
    def __init__(self, member):
        self.member = enable_auth(member.start(FAST_BCRYPT))
        self.tokens = {}

    def reset(self, owner):
        """Undoes the last request. Returns the values of the placeholders, for a key that belongs to `owner`."""
        member = self.member
        if not self.tokens or not member.call('auth/status').get('enabled'):
            member.try_call('auth/enable')
            self.tokens = {user: new_token(member, user) for user in LEASES}
        root = with_token(self.tokens['root'])
        for user, lease in LEASES.items():
            member.try_call('lease/grant', {'ID': lease, 'TTL': 600}, **root)
            for key in (f'{user}/k', f'{user}/k/{lease:x}'):  # the second key holds a lock and leads an election
                member.put(key, '', lease, **root)
        txn = ETCD.TxnRequest(success=[put_op(f'{owner}/k'.encode())]).SerializeToString()
        return {KEY: b64(f'{owner}/k'), LEASE: LEASES[owner], '$txn': b64(txn)}

    def check(self, routes, send):
        wrong = []
        for name, (served, request) in routes.items():
            if served == UNCHECKED:
                continue
            for user, owner, allowed in (('', 'alice', [ANYONE]), ('alice', 'root', [ANYONE, USER]),
                                         ('alice', 'alice', [ANYONE, USER, OWNER]),
                                         ('root', 'alice', [ANYONE, USER, OWNER, ROOT])):
                values = self.reset(owner)
                filled = re.sub(r'\$\w+', lambda found: str(values[found[0]]), json.dumps(request))
                response = send(name, json.loads(filled), self.tokens.get(user))
                got = ('denied' if DENIAL.search(response) else
                       'absent' if re.search('^UNIMPLEMENTED: (unknown|$)|Not Found', response) else
                       'stuck' if re.search('^DEADLINE_EXCEEDED|invalid auth token', response) else 'served')
                if got != ('absent' if served == ABSENT else 'served' if served in allowed else 'denied'):
                    wrong.append(f'{name} as {user or "nobody"}, with a key of {owner}: {got}: {response[:200]!r}')
        assert not wrong, '\n'.join(wrong)


@pytest.fixture(scope='module')
def checker(new_module_cluster):
    return RouteChecker(new_module_cluster(1, ETCD_MODE)[1])


@pytest.mark.parametrize('port, routes', [('client', CLIENT_PORT), ('peer', PEER_PORT)], ids=['client', 'peer'])
def test_grpc_methods_check_permissions(checker, port, routes):
    api = Api(checker.member.directory)
    assert set(routes) == set(api.methods)
    with open_channel(getattr(checker.member, port)) as channel:
        checker.check(routes, lambda *arguments: api.call(channel, *arguments))


def test_gateway_routes_check_permissions(checker):
    def send(path, request, token):
        with contextlib.closing(checker.member.send(path, request, token and {'Authorization': token})) as connection:
            return connection.getresponse().readline().decode()

    source = (SOURCES / 'server/node/rpc/method_table.h').read_text()
    routes = {route: method for method, paths in re.findall(r'Row \w+\(\s*"/([^"]+)"[^;{]*\{([^}]*)\}', source)
              for route in re.findall(r'"/([^"]+)"', paths)}
    assert 'kv/range' in routes, 'the table of routes has moved'
    checker.check({path: CLIENT_PORT[method] for path, method in routes.items()}, send)


def test_http_endpoints_are_public_and_reveal_no_user_or_key(checker):
    paths = ('server/shell/observe/health_pages.cc', 'server/shell/daemon/node.cc')
    sources = ''.join((SOURCES / path).read_text() for path in paths)
    assert set(re.findall(r'"(/[a-z/]+)"', sources)) == set(HTTP_ENDPOINTS)
    checker.reset('root')
    for path in HTTP_ENDPOINTS:
        status, body, _ = checker.member.request('GET', path)
        assert status == 200 and 'alice' not in body and 'root/k' not in body, path
