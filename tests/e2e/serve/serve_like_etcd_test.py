"""Each fault of `lockstep-sim serve` looks to a client like the real event in etcd.

A scenario runs once against each, and yields (name, observed, expected). CASES pairs the fault with the real event.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Callable, NamedTuple

import pytest

import serve_twins as real
from harness import auth, run, wait
from serve_twins import LEASE, MARK, QUIET, SILENT, Connection, Etcd, Simulated, Stream, outcome, send, settled

pytest_plugins = ['serve_fixtures']

ANSWERED = 'answered'
TIMED_OUT = 'UNAVAILABLE: etcdserver: request timed out'
DISCONNECTED = 'UNAVAILABLE: (connection lost)'
NO_LEADER = 'UNAVAILABLE: etcdserver: no leader'
NO_SPACE = 'RESOURCE_EXHAUSTED: etcdserver: mvcc: database space exceeded'
NO_LEASE = 'NOT_FOUND: etcdserver: requested lease not found'
COMPACTED = "canceled, compacted at 3, reason ''"
BAD_REVISION = 'OUT_OF_RANGE: etcdserver: mvcc: required revision '
REQUIRE_LEADER = [('hasleader', 'true')]
TTL = 3


def put(member, value=MARK, **fields):
    return send(member, 'Put', key=b'k', value=value, **fields)


def value_of(response):
    return response.kvs[0].value if response.kvs else None


def get(member, **fields):
    return outcome(send(member, 'Range', key=b'k', **fields), value_of)


def watch(member, metadata=(), **fields):
    stream = Stream(member, 'Watch', {'create_request': {'key': b'k', **fields}}, metadata)
    assert stream.next() == 'created'
    return stream


def connect(member):
    connection = Connection(member)
    # After the second ping the server has read everything, so its exit cannot cause a reset.
    assert connection.ping() == connection.ping() == ANSWERED
    return connection


def put_with_lease(member, ttl=600):
    member.put('k', 'old', member.call('lease/grant', {'ID': LEASE, 'TTL': ttl})['ID'])


def granted_ttl(member, lease=LEASE):
    return outcome(send(member, 'LeaseTimeToLive', ID=lease), lambda response: response.TTL > 0 and response.grantedTTL)


def leader_and_follower(cluster):
    leader = cluster.leader()
    return leader, cluster[leader.id % 3 + 1]


def member_ids(member):
    """Returns the client URLs of each member ID."""
    return {each['ID']: each.get('clientURLs') for each in member.retry('cluster/member/list')['members']}


# The scenarios. An empty store has revision 1.

def lost_message(value):
    def scenario(cluster):
        leader, follower = leader_and_follower(cluster)
        cluster.begin(follower)
        call = put(follower)
        yield 'put, at first', outcome(call, patience=QUIET), SILENT
        yield 'put', outcome(call), TIMED_OUT
        yield 'value at the leader', get(leader), value
        cluster.end()
        settled(follower)
        yield 'value afterwards', get(follower), value
    return scenario


def late_write(cluster):
    leader, follower = leader_and_follower(cluster)
    events = watch(leader)
    cluster.begin(follower)
    call = put(follower)
    cluster.wait_triggered()
    yield 'put', outcome(call, patience=QUIET), SILENT
    call.cancel()
    yield 'next put', (outcome(put(leader, b'next')), events.next(), get(leader)), ('ok', 'put at 2', b'next')
    cluster.end()
    yield 'late put', (events.next(), get(leader)), ('put at 3', MARK)


def broken_watch(*resumed):
    def scenario(cluster):
        member, request = cluster[1], {'key': b'k', 'range_end': MARK, 'start_revision': 2}
        events = watch(member, **request)
        cluster.begin(member)
        yield 'watch', events.next(), DISCONNECTED
        events = Stream(member, 'Watch', {'create_request': request})
        yield 'revisions', [member.put('k'), member.put('k')], [2, 3]
        yield 'resumed watch, at first', events.next(QUIET), SILENT
        cluster.end()
        yield 'resumed watch', [events.next() for _ in range(1 + len(resumed))], ['created', *resumed]
    return scenario


def compacted_history(cluster):
    member = cluster[1]
    member.put('k', 'old'), member.put('k', 'new')
    events = watch(member)
    cluster.begin(member)
    yield 'old revision', get(member, revision=2), BAD_REVISION + 'has been compacted'
    yield 'last revision', get(member, revision=3), b'new'
    yield 'old watch', watch(member, start_revision=2).next(), COMPACTED
    yield 'current watch', (member.put('k'), events.next()), (4, 'put at 4')


def stale_follower(cluster):
    leader, follower = leader_and_follower(cluster)
    leader.put('k', 'old'), settled(follower)
    events = watch(follower)
    cluster.begin(follower)
    yield 'put', outcome(put(leader)), 'ok'
    read = send(follower, 'Range', key=b'k')
    yield 'linearizable read', outcome(read, patience=QUIET), SILENT
    yield 'serializable read', get(follower, serializable=True), b'old'
    yield 'watch and ping', (events.next(0), Connection(follower).ping()), (SILENT, ANSWERED)
    cluster.end()
    yield 'afterwards', (outcome(read, value_of), events.next()), (MARK, 'put at 3')


def expired_token(cluster):
    member = auth.enable_auth(cluster[1])

    def log_in_and_put():
        token = [('token', auth.new_token(member, 'root'))]
        return outcome(put(member, metadata=token)) == 'ok' and token
    old = wait('a put', log_in_and_put)
    cluster.begin(member)
    invalid = f'UNAUTHENTICATED: {auth.INVALID_TOKEN}'
    yield 'old token', (outcome(put(member, metadata=old)), get(member, metadata=old)), (invalid, invalid)
    yield 'new token', wait('a put', log_in_and_put) != old, True


def full_database(cluster):
    member = cluster[1]
    member.put('k', 'old')
    cluster.begin(member)
    yield 'put and grant', (outcome(put(member)), outcome(send(member, 'LeaseGrant', TTL=60))), (NO_SPACE, NO_SPACE)
    yield 'read and delete', (get(member), outcome(send(member, 'DeleteRange', key=b'k'))), (b'old', 'ok')
    yield 'alarms', [each['alarm'] for each in member.call('maintenance/alarm')['alarms']], ['NOSPACE']
    yield 'health', member.request('GET', '/health').status, 503
    cluster.end()
    yield 'afterwards', (outcome(put(member)), member.request('GET', '/health').status), ('ok', 200)


def outage(listening, goaway=None):
    def scenario(cluster):
        leader, follower = leader_and_follower(cluster)
        put_with_lease(leader)
        ids, connection, events = member_ids(leader), connect(leader), watch(leader)
        cluster.begin(leader)
        yield 'connection and GOAWAY', (connection.wait(), connection.goaway), ('closed', goaway)
        yield 'watch', events.next(), DISCONNECTED
        wait('a closed port', lambda: not leader.is_listening())
        yield 'the follower listens', follower.is_listening(), listening
        if listening:
            yield 'revision at the follower', settled(follower)['revision'], '2'
        cluster.end()
        yield 'afterwards', (settled(leader)['revision'], get(leader), granted_ttl(leader)), ('2', b'old', 600)
        yield 'same member IDs', member_ids(leader) == ids, True
    return scenario


def isolated_leader(cluster):
    leader, follower = leader_and_follower(cluster)
    leader.put('k', 'old')
    events, strict_events = watch(leader), watch(leader, REQUIRE_LEADER)
    cluster.begin(leader)
    yield 'watch that requires a leader', strict_events.next(), NO_LEADER
    yield 'put that requires a leader', outcome(put(leader, metadata=REQUIRE_LEADER)), NO_LEADER
    settled(follower)
    yield 'put at the majority', follower.put('k', 'new'), 3
    yield 'linearizable read', outcome(send(leader, 'Range', key=b'k'), patience=QUIET), SILENT
    yield 'serializable read', get(leader, serializable=True), b'old'
    yield 'watch and ping', (events.next(0), Connection(leader).ping()), (SILENT, ANSWERED)
    yield 'health', leader.request('GET', '/health').status, 503
    cluster.end()
    yield 'watch afterwards', events.next(), 'put at 3'


def silent_member(cluster):
    member = cluster[1]
    old = connect(member)
    cluster.begin(member)
    new = Connection(member)
    yield 'open connection', (old.put(QUIET), old.ping(QUIET)), (SILENT, SILENT)
    yield 'new connection', new.ping(QUIET), SILENT
    yield 'HTTP', member.request('GET', '/version', timeout=QUIET).body, 'timed out'
    cluster.end()
    yield 'afterwards', (old.wait(), old.wait('ping'), new.wait('ping'), get(member)), (*[ANSWERED] * 3, MARK)


def slow_write(cluster):
    member = cluster[1]
    connection = connect(member)
    cluster.begin(member)
    start = time.monotonic()
    call = put(member)
    yield 'ping', connection.ping(), ANSWERED
    yield 'put, and whether it waits for the disk', (outcome(call), time.monotonic() - start > 1), ('ok', True)
    yield 'value', get(member), MARK


def new_leader(cluster):
    leader, follower = leader_and_follower(cluster)
    put_with_lease(leader)
    term, connection, events = int(settled(leader)['raft_term']), connect(leader), watch(leader, REQUIRE_LEADER)
    cluster.begin(follower)
    wait('the transfer', lambda: cluster.leader() is follower)
    yield 'put and watch', (leader.put('k', lease=LEASE), events.next()), (3, 'put at 3')
    yield 'higher term', int(settled(leader)['raft_term']) > term, True
    yield 'ping and GOAWAY', (connection.ping(), connection.goaway), (ANSWERED, None)
    yield 'lease', granted_ttl(leader), 600


def late_keep_alive(cluster):
    member = cluster[1]
    events, start = watch(member), time.monotonic()
    put_with_lease(member, TTL)
    cluster.begin(member)
    keep_alives = Stream(member, 'LeaseKeepAlive', {'ID': LEASE})
    yield 'watch', (events.next(), events.next()), ('put at 2', 'delete at 3')
    yield 'the lease lives for its TTL', time.monotonic() - start >= TTL, True
    cluster.end()
    yield 'afterwards', (keep_alives.next(), granted_ttl(member)), ('TTL 0', False)


def silent_connection(cluster):
    member = cluster[1]
    connection, other = connect(member), connect(member)
    cluster.begin(member)
    yield 'put', connection.put(QUIET), SILENT
    cluster.wait_triggered()
    yield 'ping', connection.ping(QUIET), SILENT
    yield 'other connections', (other.ping(), get(member)), (ANSWERED, None)
    cluster.end()
    yield 'afterwards', (connection.wait(), connection.wait('ping'), get(member)), (ANSWERED, ANSWERED, MARK)


def lost_connections(is_silent):
    def scenario(cluster):
        member = cluster[1]
        put_with_lease(member)
        connection, events = connect(member), watch(member)
        cluster.begin(member)
        if is_silent:
            yield 'put and ping', (connection.put(QUIET), connection.ping(QUIET)), (SILENT, SILENT)
        yield 'new connection', outcome(put(member, b'new', lease=LEASE)), 'ok'
        if is_silent:
            yield 'watch, at first', events.next(QUIET), SILENT
            cluster.end()
        yield 'connection and GOAWAY', (connection.wait(), connection.goaway), ('reset', None)
        yield 'watch', events.next(), DISCONNECTED
        yield 'afterwards', (get(member), granted_ttl(member)), (b'new', 600)
    return scenario


LOCK_HOLDER = f'echo $$ >pid; exec etcdctl --dial-timeout=60s lock --ttl={TTL} lock >output 2>&1'


def paused_lock_holder(cluster):
    member, output = cluster[1], cluster.directory / 'output'
    wait('the lock', lambda: output.exists() and 'lock/' in output.read_text())
    stat = Path('/proc', (cluster.directory / 'pid').read_text().strip(), 'stat')
    cluster.begin(member)
    wait('the expiry of the lock', lambda: not member.contents())
    yield 'process state', stat.read_text().rpartition(') ')[2][0], 'T'
    cluster.end()
    wait('an error', lambda: 'Error' in output.read_text())
    yield 'output', output.read_text().splitlines()[-1], 'Error: session expired'


def ended_lease(is_held):
    def scenario(cluster):
        member = cluster[1]
        put_with_lease(member)
        events = watch(member)
        cluster.begin(member)
        call = put(member, lease=LEASE)
        yield 'watch, before the TTL', events.next(), 'delete at 3'
        if is_held:
            yield 'put, at first', outcome(call, patience=QUIET), SILENT
            cluster.end()
        yield 'put', outcome(call), NO_LEASE
        yield 'keep-alive', Stream(member, 'LeaseKeepAlive', {'ID': LEASE}).next(), 'TTL 0'
        yield 'afterwards', (get(member), granted_ttl(member)), (None, False)
    return scenario


def restored_backup(cluster):
    member = cluster[1]
    member.put('k', 'first'), put_with_lease(member)
    cluster.back_up()
    member.put('k', 'lost'), member.put('k', 'lost', member.call('lease/grant', {'ID': LEASE + 1, 'TTL': 600})['ID'])
    before, connection = settled(member), connect(member)
    cluster.begin(member)
    yield 'outage', (connection.wait(), member.is_listening()), ('closed', False)
    cluster.end()
    after = settled(member)
    yield 'revisions', (before['revision'], after['revision']), ('5', '3')
    yield 'same IDs', [after[name] == before[name] for name in ('cluster_id', 'member_id')], [True, True]
    yield 'value and history', (get(member), get(member, revision=2)), (b'old', b'first')
    yield 'leases', (granted_ttl(member), granted_ttl(member, LEASE + 1)), (600, False)
    yield 'lost revision', get(member, revision=5), BAD_REVISION + 'is a future revision'
    events = watch(member, start_revision=6)
    yield 'resumed watch', ([member.put('k') for _ in range(3)], events.next()), ([4, 5, 6], 'put at 6')


def replaced_member(cluster):
    leader, follower = leader_and_follower(cluster)
    leader.put('k', 'old')
    before, ids, connection = settled(follower), member_ids(leader), connect(follower)
    cluster.begin(follower)
    yield 'outage', (connection.wait(), follower.is_listening()), ('closed', False)
    cluster.end()
    after = settled(follower)
    yield 'same IDs', [after[name] == before[name] for name in ('cluster_id', 'member_id')], [True, False]
    yield 'data', (after['revision'], get(follower)), ('2', b'old')
    ids[after['member_id']] = ids.pop(before['member_id'])
    wait('the new ID in place of the old one', lambda: member_ids(leader) == ids)
    yield 'learners', [each.get('isLearner') for each in leader.call('cluster/member/list')['members']], [None] * 3


class Case(NamedTuple):
    fault: str
    scenario: Callable
    event: Callable
    size: int = 1
    relayed: tuple = ()  # etcd's ports that are behind the relay
    flags: tuple = ()  # of etcd
    slow_file: str = ''  # each sync of this file of etcd is slow from the start
    command: str = ''  # a client that runs as a process


PEERS, CLIENTS = ('peer',), ('client',)
AT_KEEP_ALIVE = 'on=Lease.LeaseKeepAlive'
WAL = 'member/wal/0000000000000000-0000000000000000.wal'
CASES = [
    Case('lose-response for=6', lost_message(MARK), real.isolate_at_proposal(is_delivered=True), 3, PEERS),
    Case('lose-request for=6', lost_message(None), real.isolate_at_proposal(is_delivered=False), 3, PEERS),
    Case('delay-request for=forever', late_write, real.hold_write, 3, PEERS),
    Case('break-watch for=forever', broken_watch('put at 2', 'put at 3'), real.break_watches(), 1, CLIENTS),
    Case('compact-watch for=forever', broken_watch(COMPACTED), real.break_watches(compacts=True), 1, CLIENTS),
    Case('compact for=0.01 on=read', compacted_history, real.compact),
    Case('stale-read for=forever on=write', stale_follower, real.hold_replication, 3, PEERS),
    Case('expire-token', expired_token, real.leave_token_unused, flags=('--auth-token-ttl=1', auth.FAST_BCRYPT)),
    Case('no-space for=forever', full_database, real.exceed_quota, flags=('--quota-backend-bytes=1000000',)),
    Case('crash node={} for=forever', outage(listening=True), real.crash, 3),
    Case('crash-all for=100000', outage(listening=False), real.crash_all, 3),
    Case('stop node={} for=100000 timeout_ms=5000', outage(listening=True, goaway=0), real.stop, 3),
    Case('isolate node={} for=forever', isolated_leader, real.isolate, 3, PEERS),
    Case('pause node={} for=forever', silent_member, real.pause),
    Case('slow-disk node={} for=100000 by_us=1000000', slow_write, real.nothing, slow_file=WAL),
    Case('transfer node={}', new_leader, real.move_leader, 3),
    Case(f'withhold-keep-alives for=forever {AT_KEEP_ALIVE}', late_keep_alive, real.hold_new_connections, 1, CLIENTS),
    Case('silence-connection for=forever', silent_connection, real.hold_write, 1, CLIENTS),
    Case('cut-off for=forever', silent_member, real.hold_all, 1, CLIENTS),
    Case('half-open for=forever', lost_connections(is_silent=True), real.forget_connections, 1, CLIENTS),
    Case('reset-connections', lost_connections(is_silent=False), real.reset_connections, 1, CLIENTS),
    Case(f'pause-client for=forever {AT_KEEP_ALIVE}', paused_lock_holder, real.pause_command, command=LOCK_HOLDER),
    Case('revoke-lease', ended_lease(is_held=False), real.revoke),
    Case('expire-lease for=forever on=write', ended_lease(is_held=True), real.revoke_and_hold_write, 1, CLIENTS),
    Case('restore-backup for=forever revisions=2', restored_backup, real.restore),
    Case('new-member node={} for=forever', replaced_member, real.replace, 3, flags=('--strict-reconfig-check=false',)),
]


def observe(cluster):
    """Returns the observed and the expected values, by name."""
    with cluster:
        cluster.launch()
        rows = list(cluster.case.scenario(cluster))
        cluster.check_exit()
    return [{row[0]: row[column] for row in rows} for column in (1, 2)]


@pytest.mark.parametrize('case', CASES, ids=lambda case: case.fault.split()[0])
def test_fault_looks_like_the_real_event(programs, simulator, case):
    with ThreadPoolExecutor() as pool:
        results = pool.map(observe, [Etcd(programs, case), Simulated(programs, case, simulator)])
        (in_etcd, expected), (in_simulator, _) = results
    if case.event is real.stop and run('etcd', '--version').stdout.split()[2].startswith(('3.4.', '3.5.16')):
        # Debian's etcd 3.4 and 3.5.16 usually close a connection before they have sent GOAWAY. etcd 3.5.21 sends it.
        assert in_etcd['connection and GOAWAY'][0] in ('closed', 'reset')
        in_etcd['connection and GOAWAY'] = expected['connection and GOAWAY']
    assert in_etcd == expected
    assert in_simulator == in_etcd
