"""Changes a cluster's membership and leader through etcd's API. Each case continues from the previous one."""

import time

import grpc  # type: ignore[import]
import pytest

from harness import ROOT, wait
from server_calls import Server, methods

THREE_VOTERS = {1: False, 2: False, 3: False}
BAD_TRANSFEREE = ('FAILED_PRECONDITION', 'etcdserver: bad leader transferee')
URL_EXISTS = ('FAILED_PRECONDITION', 'etcdserver: Peer URLs already exists')


class Api:
    """Calls the members 1 to 3. Its callers give and get node IDs, which it converts to member IDs and back."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.methods = methods(str(ROOT), str(cluster.directory))
        self.channels = {member.id: Server(member.client).channel for member in cluster}
        self.base = int(cluster[1].call('maintenance/status')['header']['member_id']) - 1

    def start(self, node, name, timeout, /, **request):
        method = self.methods[name]
        request |= {field: self.base + request[field] for field in ('ID', 'targetID') if request.get(field)}
        return method.call(self.channels[node]).future(method.request(**request), timeout=timeout)

    def call(self, node, name, /, **request):
        """Returns the response, or the code and message of the error."""
        try:
            response = self.start(node, name, 10, **request).result()
        except grpc.RpcError as error:
            return error.code().name, error.details()
        for member in [*getattr(response, 'members', []), *([response.member] if name == 'MemberAdd' else [])]:
            member.ID -= self.base
        if name == 'Status' and response.leader:
            response.leader -= self.base
        return response

    def succeeds(self, node, name, /, **request):
        return not isinstance(self.call(node, name, **request), tuple)

    def leader(self):
        def find():
            leaders = {getattr(self.call(node, 'Status'), 'leader', 0) for node in self.channels}
            return len(leaders) == 1 and leaders.pop()
        return wait('a leader', find)

    def follower(self):
        return self.leader() % 3 + 1

    def members(self):
        return learner_flags(self.call(self.follower(), 'MemberList', linearizable=True))


def learner_flags(response):
    assert hasattr(response, 'members')
    return {member.ID: member.isLearner for member in response.members}


@pytest.fixture(scope='module')
def api(new_module_cluster):
    cluster = new_module_cluster(3).start()
    cluster.put('ready')
    return Api(cluster)


def test_move_leader(api):
    leader, follower = api.leader(), api.follower()
    assert api.call(follower, 'MoveLeader', targetID=follower) == ('FAILED_PRECONDITION', 'etcdserver: not leader')
    assert api.call(leader, 'MoveLeader', targetID=0) == BAD_TRANSFEREE
    wait('the transfer', lambda: api.succeeds(leader, 'MoveLeader', targetID=follower) or api.leader() == follower)
    wait('the new leader', lambda: api.leader() == follower)


def test_lock_waiter_survives_failover(api):
    leader, follower = api.leader(), api.follower()
    first = api.call(follower, 'Lock', name=b'lock')
    assert hasattr(first, 'key')
    waiter = api.start(follower, 'Lock', 30, name=b'lock')
    wait("the waiter's key", lambda: api.call(follower, 'Range', key=b'lock/', range_end=b'lock0').count == 2)
    api.cluster[leader].kill()
    wait('the unlock', lambda: api.succeeds(follower, 'Unlock', key=first.key))
    assert waiter.result(timeout=30).key not in (b'', first.key)
    api.cluster[leader].start()
    api.leader()


def test_promote_learner(api):
    api.cluster.add().start('--join', api.cluster[1].client, '--join-as=learner', peers=[])
    wait('a learner', lambda: api.members() == THREE_VOTERS | {4: True})
    assert api.call(api.leader(), 'MoveLeader', targetID=4) == BAD_TRANSFEREE
    wait('the promotion', lambda: api.succeeds(api.follower(), 'MemberPromote', ID=4))
    assert api.members() == THREE_VOTERS | {4: False}


def test_update_peer_url(api):
    leader = api.leader()
    urls = {member.ID: member.peerURLs[0] for member in api.call(leader, 'MemberList').members}
    assert learner_flags(api.call(leader, 'MemberUpdate', ID=4, peerURLs=[urls[4]])) == THREE_VOTERS | {4: False}
    assert api.call(leader, 'MemberUpdate', ID=4, peerURLs=[urls[1]]) == URL_EXISTS
    for invalid in ([], ['127.0.0.1:1'], ['ftp://127.0.0.1:1'], ['http://127.0.0.1'], ['http://a/b:1']):
        assert api.call(leader, 'MemberUpdate', ID=4, peerURLs=invalid) == (
            'INVALID_ARGUMENT', 'etcdserver: given member URLs are invalid')
    url = f'http://localhost:{api.cluster[4].spare_port}'
    moved = api.call(leader, 'MemberUpdate', ID=4, peerURLs=[url])
    assert [member.peerURLs[0] for member in moved.members if member.ID == 4] == [url]


def test_remove_member(api):
    leader = api.leader()
    assert learner_flags(api.call(leader, 'MemberRemove', ID=4)) == THREE_VOTERS
    assert api.call(leader, 'MemberRemove', ID=4) == ('NOT_FOUND', 'etcdserver: member not found')
    assert api.members() == THREE_VOTERS


def test_add_member_that_never_starts(api):
    url = api.cluster.add().peer_url
    added = api.call(api.follower(), 'MemberAdd', peerURLs=[url]).member
    assert (added.ID, added.name, list(added.peerURLs), list(added.clientURLs)) == (5, '', [url], [])
    assert api.call(api.leader(), 'MemberAdd', peerURLs=[url]) == URL_EXISTS
    assert learner_flags(api.call(api.follower(), 'MemberRemove', ID=5)) == THREE_VOTERS


def test_refusal_arrives_before_the_deadline(api):
    leader, follower = api.leader(), api.follower()
    api.cluster[follower % 3 + 1].kill()
    time.sleep(3)  # until the leader no longer counts the member as active
    for node, seconds in ((leader, 5), (follower, 5), (leader, 0.048)):  # the last is shorter than a pause
        wait('the refusal', lambda: api.start(node, 'MemberRemove', seconds, ID=follower).exception().details()
             == 'etcdserver: unhealthy cluster', timeout=20)

    def is_refused_three_times():
        """Node.js's client makes three attempts within one deadline."""
        deadline = time.monotonic() + 4
        for _ in range(3):
            time.sleep(0.05)  # a slow network
            error = api.start(follower, 'MemberRemove', deadline - time.monotonic(), ID=follower).exception()
        return error.details() == 'etcdserver: unhealthy cluster'
    wait('the refusal of the last attempt', is_refused_three_times, timeout=20)
