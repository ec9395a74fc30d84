"""What is served over HTTP: health, version, metrics, and the API as JSON."""

from typing import Any, Callable

from matching import difference
from auth_cases import CLEAN, ON, USER
from cluster_cases import MEMBERS, OFF, switch
from notation import ALL, ANY, DONE, SET, Case, Data, Http, Matcher, State, at, base64_of, digits, like, \
    puts, rev, save, saved, table

HEADER: Data = {'cluster_id': SET, 'member_id': SET, 'raft_term': SET}
A: Data = {'key': base64_of('a'), 'create_revision': digits(rev(1)), 'mod_revision': digits(rev(1)),
           'version': '1', 'value': 'MQ=='}
TYPE = {'content-type': 'application/json'}
# Clients split them at the dots and make numbers of them.
VERSIONS = {'etcdserver': like(r'\d+\.\d+\.\d+'), 'etcdcluster': like(r'\d+\.\d+\.0')}


def head(steps: int) -> Data:
    return {**HEADER, 'revision': digits(rev(steps))}


def json_like(pattern: str) -> Matcher:
    """Some builds of etcd write a blank after each comma."""
    return like(pattern.replace(',"', ', ?"'))


# By how much the steps of their case let them grow.
COUNTERS = {
    'etcd_mvcc_put_total': 3,
    'etcd_mvcc_delete_total': 1,
    'grpc_server_handled_total{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",'
    'grpc_type="unary"}': 2,
}


def counters(expected: Callable[[str], Any]) -> Matcher:
    """The text of all metrics, of which these have the expected values."""
    def holds(found: str, state: State) -> bool:
        values = dict(line.rsplit(' ', 1) for line in found.splitlines() if line[0] != '#')
        return all(difference(expected(name), int(float(values.get(name, 0))), state) is None
                   for name in COUNTERS)
    return Matcher(f'counters {COUNTERS}', holds)


CASES = [
    *table('health', [], [
        ('the server is well', 'GET /health', None, Http(200, '{"health":"true","reason":""}')),
        ('the same without asking the others', 'GET /health?serializable=true', None,
         Http(200, '{"health":"true","reason":""}')),
        ('only GET is served', 'POST /health', '', Http(405, ANY)),
        ('it lives', 'GET /livez', None, Http(200, 'ok\n')),
        ('it is ready', 'GET /readyz', None, Http(200, 'ok\n')),
        ('what it looks at to live', 'GET /livez?verbose', None, Http(200, '[+]serializable_read ok\nok\n')),
        ('one thing that it looks at', 'GET /readyz/linearizable_read', None, Http(200, 'ok\n')),
        ('a name that there is not is left out without a word', 'GET /readyz?exclude=none', None,
         Http(200, 'ok\n')),
    ]),
    *table('health with an alarm for space', [MEMBERS, ('Alarm', switch('ACTIVATE', 'NOSPACE'), DONE)], [
        ('the server is not well', 'GET /health', None,
         Http(503, '{"health":"false","reason":"ALARM NOSPACE"}\n')),
        ('unless that does not matter', 'GET /health?exclude=NOSPACE', None,
         Http(200, '{"health":"true","reason":""}')),
        ('it is ready', 'GET /readyz', None, Http(200, 'ok\n')),
    ], afterwards=OFF),
    *table('health with an alarm for corruption', [MEMBERS, ('Alarm', switch('ACTIVATE', 'CORRUPT'), DONE)], [
        ('the server is not well', 'GET /health', None,
         Http(503, '{"health":"false","reason":"ALARM CORRUPT"}\n')),
        ('it is not ready, and says why', 'GET /readyz', None,
         Http(503, like(r'.*\[-\]data_corruption failed: alarm activated: CORRUPT\n.*'))),
        ('it lives', 'GET /livez', None, Http(200, 'ok\n')),
    ], afterwards=OFF),

    Case('version: of the server and of the cluster', [
        ('GET /version', None, Http(200, VERSIONS, TYPE)),
    ], before='3.6'),
    Case('version: of the server, the cluster and the storage', [
        ('GET /version', None, Http(200, {**VERSIONS, 'storage': like(r'\d+\.\d+\.0')}, TYPE)),
    ], since='3.6'),
    *table('metrics', [], [
        (name, 'GET /metrics', None, Http(200, like(rf'.*\n# TYPE {name} {kind}\n{name}{value}.*')))
        for name, kind, value in (
            ('etcd_server_has_leader', 'gauge', ' 1\n'),
            ('etcd_server_version', 'gauge', r'{server_version="\d+\.\d+\.\d+"} 1\n'),
            ('etcd_cluster_version', 'gauge', r'{cluster_version="\d+\.\d+"} 1\n'),
            ('etcd_mvcc_db_total_size_in_bytes', 'gauge', r' [1-9]'),
            ('etcd_server_quota_backend_bytes', 'gauge', r' [1-9]'),
            ('etcd_debugging_mvcc_current_revision', 'gauge', r' [1-9]'),
            # Some libraries write sum and count before the buckets, and some after them.
            ('etcd_disk_wal_fsync_duration_seconds', 'histogram',
             r'(_(sum|count) \S+\n\w+?)*_bucket{le="0\.001"} \d'),
            ('etcd_disk_backend_commit_duration_seconds', 'histogram',
             r'(_(sum|count) \S+\n\w+?)*_bucket{le="0\.001"} \d'),
        )]),
    Case('metrics: puts, deletes and calls are counted', [
        ('Put', {'key': 'a'}, DONE), ('DeleteRange', {'key': 'a'}, DONE),  # a new server has counted nothing
        ('GET /metrics', None, Http(200, counters(lambda name: save(name)))),
        *puts('a=1', 'b=1'), ('Txn', {'success': [{'request_put': {'key': 'c'}}]}, DONE),
        ('DeleteRange', {'key': 'a'}, DONE),
        ('GET /metrics', None, Http(200, counters(lambda name: saved(name, COUNTERS[name])))),
    ]),

    *table('JSON', puts('a=1', 'b=2'), [
        ('a range', 'POST /v3/kv/range', {'key': base64_of('a')},
         Http(200, {'header': head(2), 'kvs': [A], 'count': '1'}, TYPE)),
        ('names with capitals, numbers as texts, enums by name', 'POST /v3/kv/range',
         {'key': base64_of('a'), 'rangeEnd': base64_of('c'), 'limit': '1', 'sortOrder': 'DESCEND',
          'keysOnly': True},
         Http(200, {'header': head(2), 'more': True, 'count': '2', 'kvs': [
             {'key': base64_of('b'), 'create_revision': digits(rev(2)), 'mod_revision': digits(rev(2)),
              'version': '1'}]})),
        ('names with underscores, numbers as numbers, enums by number', 'POST /v3/kv/range',
         {'key': base64_of('a'), 'range_end': base64_of('c'), 'limit': 1, 'sort_order': 2,
          'count_only': True},
         Http(200, {'header': head(2), 'count': '2'})),
        ('the fields come in the order of their numbers', 'POST /v3/kv/range', {'key': base64_of('a')},
         Http(200, json_like(
             r'{"header":{"cluster_id":"\d+","member_id":"\d+","revision":"\d+","raft_term":"\d+"},'
             r'"kvs":\[{"key":"[^"]+","create_revision":"\d+","mod_revision":"\d+","version":"1",'
             r'"value":"MQ=="}\],"count":"1"}'))),
        ('a put', 'POST /v3/kv/put', {'key': base64_of('a'), 'value': 'Mg==', 'prev_kv': True},
         Http(200, {'header': head(3), 'prev_kv': A})),
        ('a delete', 'POST /v3/kv/deleterange', {'key': base64_of('a')},
         Http(200, {'header': head(3), 'deleted': '1'})),
        ('a txn as Patroni sends it: no result, and a nested txn for failure', 'POST /v3/kv/txn', {
            'compare': [{'target': 'VERSION', 'version': '0', 'key': base64_of('a')}],
            'success': [{'request_put': {'key': base64_of('a'), 'value': 'Mg=='}}],
            'failure': [{'request_txn': {
                'compare': [{'target': 'VALUE', 'value': 'MQ==', 'key': base64_of('a')}],
                'success': [{'request_put': {'key': base64_of('a'), 'value': 'Mw=='}}]}}]},
         Http(200, {'header': head(3), 'responses': [{'response_txn': {
             'header': {}, 'succeeded': True,
             'responses': [{'response_put': {'header': {'revision': digits(rev(3))}}}]}}]})),
        ('a compaction', 'POST /v3/kv/compaction', {'revision': digits(rev(2))},
         Http(200, {'header': head(2)})),
        ('the state of the server', 'POST /v3/maintenance/status', {}, Http(200, {
            'header': head(2), 'version': like(r'\d+\.\d+\.\d+'), 'dbSize': SET, 'leader': SET, '*': ANY})),
        ('the members', 'POST /v3/cluster/member/list', {}, Http(200, json_like(
            r'{"header":{"cluster_id":"\d+","member_id":"\d+","raft_term":"\d+"},"members":\[{"ID":"\d+",'
            r'"name":"[^"]+","peerURLs":\["[^]]+\],"clientURLs":\["[^]]+\]}.*\]}'))),
        ('a field that there is not is passed over', 'POST /v3/kv/range', {'key': base64_of('a'), 'none': 1},
         Http(200, {'header': head(2), 'kvs': [A], 'count': '1'})),
        ('the older beginning of all paths', 'POST /v3beta/kv/range', {'key': base64_of('a')},
         Http(200, {'header': head(2), 'kvs': [A], 'count': '1'})),
    ]),
    *table('JSON errors', [], [
        ('a bad request', 'POST /v3/kv/range', {}, Http(400, like(
            r'{.*"code":3,.*"message":"etcdserver: key is not provided".*}'), TYPE)),
        ('something that there is not', 'POST /v3/lease/revoke', {'ID': '1'}, Http(404, like(
            r'{.*"code":5,.*"message":"etcdserver: requested lease not found".*}'))),
        ('the future', 'POST /v3/kv/range', {'key': 'YQ==', 'revision': digits(rev(9))}, Http(400, like(
            r'{.*"code":11,.*"message":"etcdserver: mvcc: required revision is a future revision".*}'))),
        ('no JSON', 'POST /v3/kv/range', '{', Http(400, like(r'{.*"code":3,.*"message":".*}'))),
        ('GET where POST is served', 'GET /v3/kv/range', None,
         Http(501, like(r'{.*"code":12,.*"message":".*}'))),
        ('a path that there is not', 'POST /v3/none', {}, Http(404, ANY)),
    ]),
    *table('JSON leases', [('POST /v3/lease/grant', {'TTL': '60'}, Http(200, {
        'header': head(0), 'ID': save('lease'), 'TTL': '60'}))], [
        ('kept alive: the answer ends', 'POST /v3/lease/keepalive', {'ID': saved('lease')},
         Http(200, {'result': {'header': head(0), 'ID': saved('lease'), 'TTL': '60'}})),
        ('one that there is not has no time', 'POST /v3/lease/keepalive', {'ID': '1'},
         Http(200, {'result': {'header': head(0), 'ID': '1'}})),
        ('with its keys', [
            ('POST /v3/kv/put', {'key': base64_of('a'), 'lease': saved('lease')},
             Http(200, {'header': head(1)})),
            ('POST /v3/lease/timetolive', {'ID': saved('lease'), 'keys': True}, Http(200, {
                'header': head(1), 'ID': saved('lease'), 'TTL': SET, 'grantedTTL': '60',
                'keys': [base64_of('a')]}))]),
        ('the older paths', [
            ('POST /v3/kv/lease/leases', {}, Http(200, {'header': head(0), 'leases': SET})),
            ('POST /v3/kv/lease/revoke', {'ID': saved('lease')}, Http(200, {'header': head(0)}))]),
    ]),
    *table('JSON, other services', [], [
        ('a lock', [
            ('POST /v3/lease/grant', {'TTL': 60},
             Http(200, {'header': head(0), 'ID': save('lease'), 'TTL': '60'})),
            ('POST /v3/lock/lock', {'name': base64_of('m'), 'lease': saved('lease')},
             Http(200, {'header': head(1), 'key': save('key')})),
            ('POST /v3/lock/unlock', {'key': saved('key')}, Http(200, {'header': head(2)})),
            ('Range', ALL, {'header': at(2)})]),
        ('an election', [
            ('POST /v3/lease/grant', {'TTL': 60},
             Http(200, {'header': head(0), 'ID': save('lease'), 'TTL': '60'})),
            ('POST /v3/election/campaign', {'name': base64_of('m'), 'lease': saved('lease'), 'value': 'QQ=='},
             Http(200, {'header': head(1), 'leader': save('leader')})),
            ('POST /v3/election/leader', {'name': base64_of('m')}, Http(200, {'header': head(1), 'kv': {
                **A, 'key': SET, 'value': 'QQ==', 'lease': saved('lease')}})),
            ('POST /v3/election/resign', {'leader': saved('leader')}, Http(200, {'header': head(2)}))]),
        ('an election without a leader', 'POST /v3/election/leader', {'name': base64_of('m')},
         Http(500, json_like(r'{.*"code":2,.*"message":"election: no leader".*}'))),
        ('whether there are users', 'POST /v3/auth/status', {},
         Http(200, {'header': head(0), 'authRevision': SET})),
        ('no alarm', 'POST /v3/maintenance/alarm', {}, Http(200, {'header': head(0)})),
        ('a snapshot comes in lines', 'POST /v3/maintenance/snapshot', {}, Http(200, [
            {'result': {'remaining_bytes': SET, 'blob': SET, '*': ANY}}])),
    ]),
    *table('JSON with users', ON, [
        ('a token is the header Authorization', [
            ('POST /v3/auth/authenticate', {'name': USER, 'password': 'secret'},
             Http(200, {'header': head(4), 'token': save('token')})),
            ('POST /v3/kv/range', {'key': base64_of('a')},
             Http(200, {'header': head(4), 'kvs': [A], 'count': '1'}),
             {'Authorization': saved('token')}),
            ('POST /v3/kv/range', {'key': base64_of('x0')}, Http(403, json_like(
                r'{.*"code":7,.*"message":"etcdserver: permission denied".*}')),
                {'Authorization': saved('token')}),
            ('POST /v3/kv/range', {'key': base64_of('a')}, Http(401, json_like(
                r'{.*"code":16,.*"message":"etcdserver: invalid auth token".*}')),
                {'Authorization': 'none.1'}),
            ('POST /v3/kv/range', {'key': base64_of('a')}, Http(400, json_like(
                r'{.*"code":3,.*"message":"etcdserver: user name is empty".*}')))]),
    ], afterwards=CLEAN),
    *table('JSON watch', puts('a=1', 'a=2'), [
        ('one that cannot be', 'POST /v3/watch',
         {'create_request': {'key': base64_of('b'), 'range_end': base64_of('a')}}, Http(200, [
             {'result': {'header': head(2), 'watch_id': '-1', 'created': True, 'canceled': True,
                         'cancel_reason': 'mvcc: watcher range is empty'}}])),
        ('events come a line each, while the answer goes on', 'POST /v3/watch',
         {'create_request': {'key': base64_of('a'), 'start_revision': digits(rev(1))}}, Http(200, [
             {'result': {'header': head(2), 'created': True}},
             {'result': {'header': head(2), 'events': [
                 {'kv': A},
                 {'kv': {**A, 'mod_revision': digits(rev(2)), 'version': '2', 'value': 'Mg=='}}]}}], TYPE)),
    ]),
]
