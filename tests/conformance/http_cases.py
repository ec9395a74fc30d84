"""HTTP endpoints: health, version, metrics, and the JSON gateway."""

from typing import Any, Callable

from auth_cases import AUTH_CLEANUP, AUTH_ENABLED, USER
from cluster_cases import MEMBERS, DISARM, alarm_request
from matching import difference
from notation import ALL, ANY, OK, SET, Case, Data, Http, Matcher, State, at, base64_of, digits, like, \
    puts, rev, save, saved, table

HEADER: Data = {'cluster_id': SET, 'member_id': SET, 'raft_term': SET}
A: Data = {'key': base64_of('a'), 'create_revision': digits(rev(1)), 'mod_revision': digits(rev(1)),
           'version': '1', 'value': 'MQ=='}
TYPE = {'content-type': 'application/json'}
# Clients parse these versions as dot-separated numbers.
VERSIONS = {'etcdserver': like(r'\d+\.\d+\.\d+'), 'etcdcluster': like(r'\d+\.\d+\.0')}


def head(steps: int) -> Data:
    return {**HEADER, 'revision': digits(rev(steps))}


def json_like(pattern: str) -> Matcher:
    """Some builds of etcd write a space after each comma."""
    return like(pattern.replace(',"', ', ?"'))


# The expected increase of each counter in the case that counts puts and deletes.
COUNTERS = {
    'etcd_mvcc_put_total': 3,
    'etcd_mvcc_delete_total': 1,
    'grpc_server_handled_total{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",'
    'grpc_type="unary"}': 2,
}


def counters(expected: Callable[[str], Any]) -> Matcher:
    """Matches the body of /metrics if each of COUNTERS matches expected(name)."""
    def matches(found: str, state: State) -> bool:
        values = dict(line.rsplit(' ', 1) for line in found.splitlines() if line[0] != '#')
        return all(difference(expected(name), int(float(values.get(name, 0))), state) is None
                   for name in COUNTERS)
    return Matcher(f'counters {COUNTERS}', matches)


CASES = [
    *table('health', [], [
        ('healthy', 'GET /health', None, Http(200, '{"health":"true","reason":""}')),
        ('healthy with a serializable read', 'GET /health?serializable=true', None,
         Http(200, '{"health":"true","reason":""}')),
        ('only GET is served', 'POST /health', '', Http(405, ANY)),
        ('livez succeeds', 'GET /livez', None, Http(200, 'ok\n')),
        ('readyz succeeds', 'GET /readyz', None, Http(200, 'ok\n')),
        ('verbose livez lists its checks', 'GET /livez?verbose', None, Http(200, '[+]serializable_read ok\nok\n')),
        ('a single check', 'GET /readyz/linearizable_read', None, Http(200, 'ok\n')),
        ('excluding an unknown check has no effect', 'GET /readyz?exclude=none', None,
         Http(200, 'ok\n')),
    ]),
    *table('health with a NOSPACE alarm', [MEMBERS, ('Alarm', alarm_request('ACTIVATE', 'NOSPACE'), OK)], [
        ('unhealthy', 'GET /health', None,
         Http(503, '{"health":"false","reason":"ALARM NOSPACE"}\n')),
        ('healthy if the alarm is excluded', 'GET /health?exclude=NOSPACE', None,
         Http(200, '{"health":"true","reason":""}')),
        ('readyz succeeds', 'GET /readyz', None, Http(200, 'ok\n')),
    ], cleanup=DISARM),
    *table('health with a CORRUPT alarm', [MEMBERS, ('Alarm', alarm_request('ACTIVATE', 'CORRUPT'), OK)], [
        ('unhealthy', 'GET /health', None,
         Http(503, '{"health":"false","reason":"ALARM CORRUPT"}\n')),
        ('readyz fails with the reason', 'GET /readyz', None,
         Http(503, like(r'.*\[-\]data_corruption failed: alarm activated: CORRUPT\n.*'))),
        ('livez succeeds', 'GET /livez', None, Http(200, 'ok\n')),
    ], cleanup=DISARM),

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
        ('Put', {'key': 'a'}, OK), ('DeleteRange', {'key': 'a'}, OK),  # a new server has counted nothing
        ('GET /metrics', None, Http(200, counters(lambda name: save(name)))),
        *puts('a=1', 'b=1'), ('Txn', {'success': [{'request_put': {'key': 'c'}}]}, OK),
        ('DeleteRange', {'key': 'a'}, OK),
        ('GET /metrics', None, Http(200, counters(lambda name: saved(name, COUNTERS[name])))),
    ]),

    *table('JSON', puts('a=1', 'b=2'), [
        ('a range', 'POST /v3/kv/range', {'key': base64_of('a')},
         Http(200, {'header': head(2), 'kvs': [A], 'count': '1'}, TYPE)),
        ('camelCase names, numbers as strings, enums by name', 'POST /v3/kv/range',
         {'key': base64_of('a'), 'rangeEnd': base64_of('c'), 'limit': '1', 'sortOrder': 'DESCEND',
          'keysOnly': True},
         Http(200, {'header': head(2), 'more': True, 'count': '2', 'kvs': [
             {'key': base64_of('b'), 'create_revision': digits(rev(2)), 'mod_revision': digits(rev(2)),
              'version': '1'}]})),
        ('snake_case names, numbers as numbers, enums by number', 'POST /v3/kv/range',
         {'key': base64_of('a'), 'range_end': base64_of('c'), 'limit': 1, 'sort_order': 2,
          'count_only': True},
         Http(200, {'header': head(2), 'count': '2'})),
        ('fields are ordered by field number', 'POST /v3/kv/range', {'key': base64_of('a')},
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
        ('the status', 'POST /v3/maintenance/status', {}, Http(200, {
            'header': head(2), 'version': like(r'\d+\.\d+\.\d+'), 'dbSize': SET, 'leader': SET, '*': ANY})),
        ('the members', 'POST /v3/cluster/member/list', {}, Http(200, json_like(
            r'{"header":{"cluster_id":"\d+","member_id":"\d+","raft_term":"\d+"},"members":\[{"ID":"\d+",'
            r'"name":"[^"]+","peerURLs":\["[^]]+\],"clientURLs":\["[^]]+\]}.*\]}'))),
        ('an unknown field is ignored', 'POST /v3/kv/range', {'key': base64_of('a'), 'none': 1},
         Http(200, {'header': head(2), 'kvs': [A], 'count': '1'})),
        ('the prefix /v3beta', 'POST /v3beta/kv/range', {'key': base64_of('a')},
         Http(200, {'header': head(2), 'kvs': [A], 'count': '1'})),
    ]),
    *table('JSON errors', [], [
        ('a bad request', 'POST /v3/kv/range', {}, Http(400, like(
            r'{.*"code":3,.*"message":"etcdserver: key is not provided".*}'), TYPE)),
        ('an unknown lease', 'POST /v3/lease/revoke', {'ID': '1'}, Http(404, like(
            r'{.*"code":5,.*"message":"etcdserver: requested lease not found".*}'))),
        ('a future revision', 'POST /v3/kv/range', {'key': 'YQ==', 'revision': digits(rev(9))}, Http(400, like(
            r'{.*"code":11,.*"message":"etcdserver: mvcc: required revision is a future revision".*}'))),
        ('malformed JSON', 'POST /v3/kv/range', '{', Http(400, like(r'{.*"code":3,.*"message":".*}'))),
        ('GET where POST is served', 'GET /v3/kv/range', None,
         Http(501, like(r'{.*"code":12,.*"message":".*}'))),
        ('an unknown path', 'POST /v3/none', {}, Http(404, ANY)),
    ]),
    *table('JSON leases', [('POST /v3/lease/grant', {'TTL': '60'}, Http(200, {
        'header': head(0), 'ID': save('lease'), 'TTL': '60'}))], [
        ('the keep-alive response ends', 'POST /v3/lease/keepalive', {'ID': saved('lease')},
         Http(200, {'result': {'header': head(0), 'ID': saved('lease'), 'TTL': '60'}})),
        ('keep-alive of an unknown lease has no TTL', 'POST /v3/lease/keepalive', {'ID': '1'},
         Http(200, {'result': {'header': head(0), 'ID': '1'}})),
        ('with its keys', [
            ('POST /v3/kv/put', {'key': base64_of('a'), 'lease': saved('lease')},
             Http(200, {'header': head(1)})),
            ('POST /v3/lease/timetolive', {'ID': saved('lease'), 'keys': True}, Http(200, {
                'header': head(1), 'ID': saved('lease'), 'TTL': SET, 'grantedTTL': '60',
                'keys': [base64_of('a')]}))]),
        ('the legacy paths', [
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
        ('the auth status', 'POST /v3/auth/status', {},
         Http(200, {'header': head(0), 'authRevision': SET})),
        ('no alarm', 'POST /v3/maintenance/alarm', {}, Http(200, {'header': head(0)})),
        ('a snapshot is streamed as lines', 'POST /v3/maintenance/snapshot', {}, Http(200, [
            {'result': {'remaining_bytes': SET, 'blob': SET, '*': ANY}}])),
    ]),
    *table('JSON with users', AUTH_ENABLED, [
        ('the Authorization header carries the token', [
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
    ], cleanup=AUTH_CLEANUP),
    *table('JSON watch', puts('a=1', 'a=2'), [
        ('an empty range is refused', 'POST /v3/watch',
         {'create_request': {'key': base64_of('b'), 'range_end': base64_of('a')}}, Http(200, [
             {'result': {'header': head(2), 'watch_id': '-1', 'created': True, 'canceled': True,
                         'cancel_reason': 'mvcc: watcher range is empty'}}])),
        ('responses are streamed one per line', 'POST /v3/watch',
         {'create_request': {'key': base64_of('a'), 'start_revision': digits(rev(1))}}, Http(200, [
             {'result': {'header': head(2), 'created': True}},
             {'result': {'header': head(2), 'events': [
                 {'kv': A},
                 {'kv': {**A, 'mod_revision': digits(rev(2)), 'version': '2', 'value': 'Mg=='}}]}}], TYPE)),
    ]),
]
