#!/usr/bin/env python3
"""Calls every RPC and HTTP route as nobody, as an ordinary user and as root. A route without an entry fails.

usage: auth_routes_test.py SOURCE_ROOT BIN

BIN holds lockstepd. Speaks TAP.
"""

import glob
import json
import os
import re
import subprocess
import sys
import threading

import grpc  # type: ignore[import]
from auth_support import FAST, done, enable, log_in
from etcd_members import Members, b64
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory  # type: ignore[import]
from nodes import free_ports, run_tests

# Who is served.
ANYONE = 'anyone'
USER = 'any user'
OWNER = 'a user with a permission for the key'
ROOT = 'root'
NOBODY = 'not on this port'
UNCHECKED = "Raft's messages, which only peer certificates protect (tls_layouts_test.py)"

# In requests: a key, and a lease to which it is attached.
KEY = '$key'
LEASE = '$lease'
LEASES = {'alice': 11, 'root': 12}
LEADER = {'name': KEY, 'key': KEY, 'rev': 1, 'lease': LEASE}
STRANGER = 12345  # no member has this ID
NO_URL = ['nonsense']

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
    'etcdserverpb.Cluster/MemberAdd': (ROOT, {'peerURLs': NO_URL}),
    'etcdserverpb.Cluster/MemberRemove': (ROOT, {'ID': STRANGER}),
    'etcdserverpb.Cluster/MemberUpdate': (ROOT, {'ID': STRANGER, 'peerURLs': NO_URL}),
    'etcdserverpb.Cluster/MemberPromote': (ROOT, {'ID': STRANGER}),
    'etcdserverpb.Maintenance/Status': (USER, {}),
    'etcdserverpb.Maintenance/Alarm': (ROOT, {'action': 'DEACTIVATE', 'alarm': 'NOSPACE', 'memberID': STRANGER}),
    'etcdserverpb.Maintenance/Defragment': (ROOT, {}),
    'etcdserverpb.Maintenance/Hash': (ROOT, {}),
    'etcdserverpb.Maintenance/HashKV': (ROOT, {}),
    'etcdserverpb.Maintenance/Snapshot': (ROOT, {}),
    'etcdserverpb.Maintenance/MoveLeader': (ROOT, {'targetID': STRANGER}),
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
    'lockstep.v1.Cluster/LeaveCluster': (ROOT, {'node_id': STRANGER}),
    'lockstep.v1.Cluster/Promote': (ROOT, {'node_id': STRANGER}),
    'lockstep.v1.Cluster/Demote': (ROOT, {'node_id': STRANGER}),
    'lockstep.v1.Cluster/Replace': (ROOT, {'node_id': STRANGER, 'leaving_id': STRANGER + 1}),
    'lockstep.v1.Cluster/UpdateMember': (ROOT, {'node_id': STRANGER, 'priority': 1}),
    'lockstep.v1.Cluster/TransferLeadership': (ROOT, {'node_id': STRANGER}),
    'lockstep.v1.Forming/Look': (NOBODY, {}),
    'lockstep.v1.Peer/Exchange': (NOBODY, {}),
    'grpc.health.v1.Health/Check': (ANYONE, {}),
    'grpc.health.v1.Health/Watch': (ANYONE, {}),
    'grpc.reflection.v1.ServerReflection/ServerReflectionInfo': (ANYONE, {'list_services': ''}),
    'grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo': (ANYONE, {'list_services': ''}),
}

# Without certificates. What is not listed is not served there. These requests are validated first.
LEARNER = '$learner'
PEER_PORT = {
    **{name: entry for name, entry in CLIENT_PORT.items() if name.startswith('lockstep.v1.Cluster/')},
    'lockstep.v1.Cluster/Status': (ANYONE, {}),
    'lockstep.v1.Cluster/Members': (ANYONE, {}),
    'lockstep.v1.Cluster/JoinCluster': (ROOT, {
        'cluster_id': '$cluster', 'incarnation': 7, 'rules_known': 99, 'stay_learner': True,
        'peer_address': '127.0.0.1:$port1', 'client_address': '127.0.0.1:$port2'}),
    'etcdserverpb.Cluster/MemberAdd': (ROOT, {'peerURLs': ['http://127.0.0.1:$port1'], 'isLearner': True}),
    'etcdserverpb.Cluster/MemberRemove': (ROOT, {'ID': LEARNER}),
    'etcdserverpb.Cluster/MemberUpdate': (ROOT, {'ID': LEARNER, 'peerURLs': ['http://127.0.0.1:$port1']}),
    'etcdserverpb.Cluster/MemberPromote': (ROOT, {'ID': LEARNER}),
    'lockstep.v1.Forming/Look': (ANYONE, {}),
    'lockstep.v1.Peer/Exchange': (UNCHECKED, {}),
}

PAGES = ('/metrics', '/health', '/version', '/livez', '/readyz')
DENIAL = re.compile('user name is empty|permission denied|PERMISSION_DENIED|UNAUTHENTICATED')


def read(*path):
    with open(os.path.join(*path), encoding='utf-8') as file:
        return file.read()


class Api:
    """All methods of the .proto files, by SERVICE/METHOD."""

    def __init__(self, root, directory):
        path = os.path.join(directory, 'descriptors')
        subprocess.run(['protoc', '--include_imports', f'--descriptor_set_out={path}',
                        *glob.glob('net/proto/**/*.proto', root_dir=root, recursive=True)], cwd=root, check=True)
        with open(path, 'rb') as file:
            files = descriptor_pb2.FileDescriptorSet.FromString(file.read()).file
        self.pool = descriptor_pool.DescriptorPool()
        self.factory = message_factory.MessageFactory(self.pool)
        for file in files:
            self.pool.Add(file)
        self.methods = {f'{file.package}.{service.name}/{method.name}': method
                        for file in files for service in file.service for method in service.method}

    def message(self, name):
        return self.factory.GetPrototype(self.pool.FindMessageTypeByName(name.lstrip('.')))

    def serialize(self, name, fields):
        return json_format.ParseDict(fields, self.message(name)()).SerializeToString()

    def call(self, channel, name, request, token):
        """The first response or the error, as text."""
        method = self.methods[name]
        has_ended = threading.Event()

        def requests():
            yield self.serialize(method.input_type, request)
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


class Walk:
    def __init__(self, member, api):
        self.member = member
        self.api = api
        enable(member)
        self.logins = {}
        self.ports = free_ports(3)

    def token(self, user):
        return self.logins[user]['headers']['Authorization'] if user else ''

    def reset(self, owner):
        """Undoes the last request, and returns what stands for what in the next one."""
        if not self.logins or not self.member.call('auth/status').get('enabled'):
            self.member.call('auth/enable')
            self.logins = {user: log_in(self.member, user) for user in LEASES}

        def call(path, request=None):
            return self.member.call(path, request, **self.logins['root'])
        for user, lease in LEASES.items():
            call('lease/grant', {'ID': lease, 'TTL': 600})
            for key in (f'{user}/k', f'{user}/k/{lease:x}'):  # the second one holds a lock and leads an election
                done(call('kv/put', {'key': b64(key), 'lease': lease}))
        url = f'http://127.0.0.1:{self.ports[0]}'
        members = call('cluster/member/list')
        learners = {each['peerURLs'][0]: each for each in members['members'] if each.get('isLearner')}
        learner = learners.pop(url, None)
        for other in learners.values():
            done(call('cluster/member/remove', {'ID': other['ID']}))
        learner = learner or done(call('cluster/member/add', {'peerURLs': [url], 'isLearner': True}))['member']
        key = b64(f'{owner}/k')
        txn = self.api.serialize('etcdserverpb.TxnRequest', {'success': [{'request_put': {'key': key}}]})
        return {KEY: key, LEASE: LEASES[owner], LEARNER: learner['ID'], '$txn': b64(txn), '$port1': self.ports[1],
                '$port2': self.ports[2], '$cluster': members['header']['cluster_id']}

    def fill(self, request, owner):
        values = self.reset(owner)
        return json.loads(re.sub(r'\$\w+', lambda found: str(values[found[0]]), json.dumps(request)))

    def check(self, routes, send):
        wrong = []
        for name, (served, request) in routes.items():
            if served == UNCHECKED:
                continue
            for user, owner, lets_in in (('', 'alice', [ANYONE]), ('alice', 'root', [ANYONE, USER]),
                                         ('alice', 'alice', [ANYONE, USER, OWNER]),
                                         ('root', 'alice', [ANYONE, USER, OWNER, ROOT])):
                response = send(name, self.fill(request, owner), self.token(user))
                got = ('denied' if DENIAL.search(response) else
                       'absent' if re.search('^UNIMPLEMENTED: (unknown|$)|Not Found', response) else
                       'stuck' if re.search('DEADLINE_EXCEEDED|invalid auth token', response) else 'served')
                if got != ('absent' if served == NOBODY else 'served' if served in lets_in else 'denied'):
                    wrong.append(f'{name} as {user or "nobody"}, with a key of {owner}: {got}: {response[:200]!r}')
        assert not wrong, '\n'.join(wrong)

    def grpc_port(self, port, routes):
        assert set(routes) == set(self.api.methods), f'without an entry, or gone: {set(routes) ^ set(self.api.methods)}'
        with grpc.insecure_channel(f'127.0.0.1:{port}', [('grpc.enable_http_proxy', 0)]) as channel:
            self.check(routes, lambda *arguments: self.api.call(channel, *arguments))

    def gateway(self, root):
        routes = dict(re.findall(r'\{"(/[^"]+)", "/([^"]+/[^"]+)"\}', read(root, 'server/shell/http/gateway.cc')))
        assert '/kv/range' in routes, 'the table of routes has moved'

        def send(path, request, token):
            connection = self.member.connect()
            try:
                connection.request('POST', f'/v3{path}', json.dumps(request), {'Authorization': token} if token else {})
                return connection.getresponse().readline().decode()
            finally:
                connection.close()
        self.check({path: CLIENT_PORT[method] for path, method in routes.items()}, send)

    def pages(self, root):
        sources = read(root, 'server/shell/observe/health_pages.cc') + read(root, 'server/shell/daemon/node.cc')
        assert set(re.findall(r'"(/[a-z/]+)"', sources)) == set(PAGES)
        self.reset('root')
        for page in PAGES:
            status, body, _ = self.member.request('GET', page)
            assert status == 200 and 'alice' not in body and 'root/k' not in body, (page, status, body)


def main():
    root = sys.argv[1]
    with Members([os.path.abspath(os.path.join(sys.argv[2], 'lockstepd')), 'etcd']) as members:
        member = members.start(FAST, '--max-learners=2')
        api = Api(root, members.directory)
        walk = Walk(member, api)
        return run_tests({
            'the client port': lambda: walk.grpc_port(member.client, CLIENT_PORT),
            'the gateway': lambda: walk.gateway(root),
            'the pages, which are open and name no user or key': lambda: walk.pages(root),
            'the peer port': lambda: walk.grpc_port(member.peer, {
                **{name: (NOBODY, {}) for name in CLIENT_PORT}, **PEER_PORT}),
        })


if __name__ == '__main__':
    sys.exit(main())
