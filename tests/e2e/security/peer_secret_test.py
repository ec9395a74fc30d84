"""Members authenticate each other, and members that lack the secret get it."""

import threading

import grpc  # type: ignore[import]
import pytest

from harness import AUTHORITY, ETCD_MODE, TLS_TIMING, Writer, wait
from harness.auth import FAST_BCRYPT, INVALID_TOKEN, enable_auth, log_in, user_flag
from harness.rpc import MODULES, Client

CLUSTER, FORMING, PEER = (MODULES[name] for name in ('cluster', 'forming', 'peer'))
NO_PROOF = 'has not proved the peer secret'
DISABLE_AUTH = bytes.fromhex('0805' '4a020802' '7a020801')  # core/kv/command.proto, with a member's credentials


def stranger(member):
    """Connects to the peer port, with a client's certificate if the port has TLS."""
    files = [member.directory / name for name in ('ca.pem', 'alice.key', 'alice.pem')]
    credentials = grpc.ssl_channel_credentials(*(each.read_bytes() for each in files)) if files[1].exists() else None
    return Client(member, wait=False, addresses=[member.peer], credentials=credentials)


def secret_file(member):
    return member.data_dir / 'peer-secret'


def wait_secrets(cluster):
    """Waits until all running members have stored the same secrets, and returns them."""
    def common():
        texts = {secret_file(each).read_text() if secret_file(each).exists() else '' for each in cluster.running()}
        return len(texts) == 1 and texts.pop().split()
    return wait('equal secrets', common)


def protect(cluster):
    root = log_in(enable_auth(cluster.leader()), 'root')
    cluster.ctl_flags.append(user_flag('root'))
    for member in cluster.running():
        member.retry('kv/range', {'key': 'aw=='}, **root)
    return root


class Forger:
    """A stream on which a stranger sends commands in the name of another member."""

    def __init__(self, member, *headers):
        self.client = stranger(member)
        self.status = self.client('Status', CLUSTER)
        self.sender = next(each for each in self.status.members if each.node_id != self.status.node_id)
        self.may_send = threading.Event()
        member.cluster.cleanup.callback(self.may_send.set)
        introduction = f'{self.status.cluster_id} {self.sender.node_id} {self.sender.peer_address}'
        self.stream = self.client.method('Exchange', PEER, 'stream_stream')(
            self.batches(), timeout=60, metadata=[('lockstep-peer', introduction), *headers])
        self.stream.initial_metadata()

    def batches(self):
        self.may_send.wait()
        for term in range(1, 50):
            for _ in range(20):  # more than a member holds back for a handover
                yield {'messages': [PEER.PeerMessage(
                    cluster_id=self.status.cluster_id, to=self.status.node_id, term=term, origin=self.status.origin,
                    incarnation=self.sender.incarnation, forward={'number': term, 'command': DISABLE_AUTH},
                    **{'from': self.sender.node_id}).SerializeToString()]}

    def expect_refusal(self):
        self.may_send.set()
        assert self.stream.code() == grpc.StatusCode.UNAUTHENTICATED


@pytest.fixture
def cluster(new_cluster):
    return new_cluster(3).start(FAST_BCRYPT)


def test_stranger_cannot_pose_as_a_member(cluster):
    Forger(cluster.leader()).expect_refusal()
    protect(cluster)
    leader = cluster.leader()
    Forger(leader).expect_refusal()
    Forger(leader, ('lockstep-peer-proof', ',' + 'A' * 22)).expect_refusal()
    assert leader.call('auth/status')['enabled']
    leader.wait_log('without a proof of the peer secret')

    client = stranger(leader)
    status = client('Status', CLUSTER)
    assert {field.name for field, _ in status.ListFields()} == {
        'cluster_id', 'node_id', 'origin', 'incarnation', 'role', 'leader_id', 'own_peer_address', 'members'}
    assert not any(each.client_address for each in status.members)
    assert NO_PROOF in client.error('Members', CLUSTER) and NO_PROOF in client.error('JoinCluster', CLUSTER)

    secrets = wait_secrets(cluster)
    client('Ask', FORMING, cluster_id=status.cluster_id, node_id=cluster.others(leader)[0].id, nonce=b'n' * 43)
    assert 'has not asked' in client.error('Give', FORMING, nonce=b'n' * 43, secrets=b's' * 43)
    assert wait_secrets(cluster) == secrets and secret_file(leader).stat().st_mode & 0o777 == 0o600
    public = leader.save_snapshot().read_bytes() + ''.join(each.log() for each in cluster).encode()
    assert not any(secret.encode() in public for secret in secrets)


def test_joining_needs_the_secret_once_clients_need_credentials(cluster):
    early = cluster.add().start(f'--join={cluster.leader().peer}', peers=[])
    cluster.put('k', 'v')
    early.wait_value('k', 'v')
    protect(cluster)
    late = cluster.add().start(f'--join={early.peer}', peers=[], wait=False)
    late.wait_log(NO_PROOF)
    late.stop()
    (cluster.directory / 'short').write_text('secret\n')
    assert 'has no line of 32' in late.run(f'--join={early.peer}', '--peer-secret-file=short', '--check-config',
                                           peers=[], code=2).stderr
    late.start(f'--join={early.peer}', f'--peer-secret-file={secret_file(early)}', peers=[]).wait_value('k', 'v')


def test_client_certificates_protect_the_peer_port_too(member):
    files = member.cluster.certificates
    files.make('ca', extensions=AUTHORITY)
    files.make('server', 'ca')
    member.start('--cert-file=server.pem', '--key-file=server.key', '--trusted-ca-file=ca.pem')
    member.wait_log('event=serving')
    client = stranger(member)
    assert NO_PROOF in client.error('JoinCluster', CLUSTER) and not client('Status', CLUSTER).version


def test_certificate_of_a_shared_ca_makes_no_member(new_cluster):
    cluster = new_cluster(2, flags=TLS_TIMING)
    cluster.certificates.make('ca', extensions=AUTHORITY)
    for name in ('node', 'alice'):
        cluster.certificates.make(name, 'ca')
    cluster.start(*(f'--{port}{flag}' for port in ('', 'peer-')
                    for flag in ('cert-file=node.pem', 'key-file=node.key', 'trusted-ca-file=ca.pem')))
    cluster[1].wait_log('event=serving')
    Forger(cluster[1]).expect_refusal()


def test_repair_and_a_lost_secret_need_no_operator(cluster):
    cluster.put('k', 'v')
    protect(cluster)
    secrets = wait_secrets(cluster)
    damaged, forgetful = cluster.others(cluster.leader())
    forgetful.stop()
    secret_file(forgetful).write_bytes(bytes(100))
    forgetful.start().wait_value('k', 'v')
    wait('the secrets', lambda: set(secrets) < set(wait_secrets(cluster)))
    damaged.stop()
    with (damaged.data_dir / 'state.db').open('r+b') as file:
        file.seek(100)  # after the header, which says whose file it is
        file.write(b'corrupt' * 500)
    damaged.start().wait_value('k', 'v')
    assert 'event=joined' in damaged.log()


def test_member_that_root_has_added_gets_the_secret(new_cluster):
    cluster = new_cluster(1, ETCD_MODE).start(FAST_BCRYPT)
    root = protect(cluster)
    cluster[1].put('k', **root)
    for added in (cluster.add() for _ in range(2)):  # the second request is forwarded to the leader
        cluster[added.id - 1].retry('cluster/member/add', {'peerURLs': [added.peer_url]}, **root)
        assert added.start('--initial-cluster-state=existing').contents(**root) == {'k': 'v'}
    Forger(cluster[3]).expect_refusal()


def test_restored_member_is_protected_while_it_waits_for_the_others(member, new_cluster):
    member.start().cluster.put('k', 'v')
    snapshot = member.save_snapshot()
    restored = new_cluster(3, flags=[*member.cluster.flags, '--cluster-name=restored'])
    for each in restored:
        each.restore(snapshot, '--cluster-name=restored')
    Forger(restored[1].start()).expect_refusal()
    for each in restored.start():
        each.wait_value('k', 'v')


@pytest.fixture
def old_cluster(new_cluster, old_programs):
    cluster = new_cluster(3).start(FAST_BCRYPT, programs=old_programs)
    cluster.put('k', 'v')
    return cluster


def test_upgrade_closes_the_peer_port_and_keeps_tokens(old_cluster):
    cluster, root = old_cluster, protect(old_cluster)
    with Writer(cluster) as writer:
        for member in cluster.members[:2]:
            member.stop()
            member.start(FAST_BCRYPT).wait_value('k', 'v')
        assert cluster[3].try_put('k', **log_in(cluster[1], 'root')).get('message') != INVALID_TOKEN
        assert 'peer-auth-missing' in cluster.ctl('doctor', code=None).stdout
        cluster[1].wait_log('event=peer-auth-missing')
        early = Forger(cluster[1])
        cluster[3].stop()
        cluster[3].start(FAST_BCRYPT).wait_value('k', 'v')
        wait('the upgrade', lambda: all(NO_PROOF in stranger(each).error('Members', CLUSTER) for each in cluster))
        early.expect_refusal()
    for member in cluster:
        writer.verify(member)
        member.put('k', **root)
    assert 'peer-auth-missing' not in cluster.ctl('doctor', code=None).stdout


def test_members_join_and_repair_under_a_leader_of_the_old_release(old_cluster):
    added = old_cluster.add().start(f'--join={old_cluster.leader().peer}', peers=[])
    added.wait_value('k', 'v')
    wait('the file', secret_file(added).exists)
    added.stop()
    state = added.data_dir / 'state.db'
    state.write_bytes(state.read_bytes()[:4096] + b'corrupt' * 10_000)  # a file without its header is not repaired
    added.restart().wait_value('k', 'v')


def test_new_cluster_may_have_members_of_the_old_release(new_cluster, old_programs):
    cluster = new_cluster(2)
    cluster[1].start(programs=old_programs, wait=False)
    cluster.start().put('k', 'v')
