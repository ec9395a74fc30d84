"""Each pattern of each hint, next to correct programs that differ from it by a step."""

import json
import re

import pytest

from harness import auth, b64, wait
from harness.rpc import Client, put_op

pytest_plugins = ['serve_fixtures']


class Program:
    """Each method is a step in the tables below. All but `grpc_put` use a new connection for each request."""

    def __init__(self, cluster):
        self.cluster, self.member = cluster, cluster[1]
        self.put, self.delete = self.member.try_put, self.member.delete
        self.client = Client(self.member, wait=False)
        self.streams = []
        self.lock_key = b64('lock')

    def inject(self, *words):
        self.cluster.inject(' '.join(words))

    def grpc_put(self, key, value):
        self.client.error('Put', key=key.encode(), value=value.encode())

    def abandon(self, key, value):
        """Closes the connection of a delayed put, as a client does at its timeout."""
        self.inject('delay-request for=forever')
        connection = self.member.send('kv/put', {'key': b64(key), 'value': b64(value)})
        wait('the fault', lambda: 'fault: delay-request' in self.member.log())
        connection.close()
        wait('the cancellation', lambda: re.search(r'"Canceled",grpc_method="Put"[^}]*} 1',
                                                   str(self.member.request('GET', '/metrics').body)))

    def heal(self):
        self.cluster.control('heal')

    def stale_read(self, key):
        self.inject('isolate node=1 for=forever')
        self.cluster.control('advance', '10s')
        self.cluster[2].put(key, 'new')
        self.member.call('kv/range', {'key': b64(key), 'serializable': True})

    def read(self, key, end=''):
        self.member.call('kv/range', {'key': b64(key), 'range_end': b64(end)})

    def swap(self, key, old, new):
        self.member.try_call('kv/txn', {'compare': [{'key': b64(key), 'target': 'VALUE', 'value': b64(old)}],
                                        'success': [put_op(b64(key), b64(new))]})

    def txn(self, branch, key, client=''):
        """A write that reads `key` in its `branch`: a path of s (success) and f (failure). Upper case is not taken."""
        def encode(text):
            return text.encode() if client else b64(text)
        operations = [{'request_range': {'key': encode(key)}}]
        for step in reversed(branch):
            succeeds = step in 'sF'
            txn = {'compare': [{'key': encode('absent'), 'target': 'VERSION', 'version': 0 if succeeds else 1}],
                   'success': [put_op(encode(f'other/{len(operations)}{step}'), encode(''))], 'failure': []}
            txn['success' if step in 'sS' else 'failure'] += operations
            operations = [{'request_txn': txn}]
        if client:
            self.client('Range', key=b'absent')  # a connection with one request is no client of its own
            self.client('Txn', **txn)
        else:
            self.member.call('kv/txn', txn)

    def watch(self, key, revision=0):
        request = {'create_request': {'key': b64(key), 'start_revision': revision}}
        self.streams.append(self.member.send('watch', request).getresponse())
        assert json.loads(self.streams[-1].readline())['result']['created']

    def lock(self, service=None):
        self.lease = self.member.call('lease/grant', {'TTL': 60})['ID']
        if service:
            response = self.member.call(service, {'name': b64('lock'), 'lease': self.lease})
            self.lock_key = response.get('leader', response)['key']
        else:
            self.member.call('kv/txn', {'compare': [{'key': self.lock_key, 'target': 'CREATE', 'create_revision': 0}],
                                        'success': [put_op(self.lock_key, '', lease=self.lease)]})

    def fenced(self, *keys):
        """Puts each KEY, and deletes each -KEY, if the lock is still held."""
        self.member.call('kv/txn', {
            'compare': [{'key': self.lock_key, 'target': 'LEASE', 'lease': self.lease}],
            'success': [{'request_delete_range': {'key': b64(key[1:])}} if key[0] == '-' else put_op(b64(key), '')
                        for key in keys]})

    def rival(self):
        """Another client acquires the lock."""
        lease = self.client('LeaseGrant', TTL=600).ID
        key = 'lock' if self.lock_key == b64('lock') else 'lock/1'
        self.client('Txn', compare=[{'key': key.encode(), 'target': 'CREATE', 'create_revision': 0}],
                    success=[put_op(key.encode(), b'', lease=lease)])

    def register(self, key):
        self.lease = self.member.call('lease/grant', {'TTL': 60})['ID']
        self.put_leased(key)

    def grant(self, lease):
        self.member.try_call('lease/grant', {'ID': lease, 'TTL': 60})

    def put_leased(self, key):
        self.member.try_call('kv/put', {'key': b64(key), 'lease': self.lease})

    def renew(self):
        self.member.call('lease/keepalive', {'ID': self.lease})

    def compact(self, revision):
        self.member.call('kv/compaction', {'revision': revision})

    def read_at(self, key, revision):
        self.member.try_call('kv/range', {'key': b64(key), 'revision': revision})

    def fail_to_watch(self, key):
        self.inject('lose-request on=watch')
        assert b'is closing' in self.member.send('watch', {'create_request': {'key': b64(key)}}).getresponse().read()

    def close_watch(self):
        self.streams.pop().close()
        wait('the cancellation', lambda: re.search(r'"Canceled",grpc_method="Watch"[^}]*} 1',
                                                   str(self.member.request('GET', '/metrics').body)))

    def await_cancel(self):
        assert json.loads(self.streams[-1].readline())['result']['canceled']

    def await_event(self):
        assert json.loads(self.streams[-1].readline())['result']['events']

    def lose_lock_response(self):
        self.lease = self.member.call('lease/grant', {'TTL': 60})['ID']
        self.inject('lose-response')
        self.try_lock()

    def try_lock(self, reads=''):
        self.member.try_call('kv/txn', {
            'compare': [{'key': self.lock_key, 'target': 'CREATE', 'create_revision': 0}],
            'success': [put_op(self.lock_key, '', lease=self.lease)],
            'failure': [{'request_range': {'key': self.lock_key}}] if reads else []})

    def fail_to_delete(self, key):
        self.inject('lose-request')
        self.member.try_call('kv/deleterange', {'key': b64(key)})

    def fail_to_renew(self):
        self.inject('lose-request on=lease')
        self.member.send('lease/keepalive', {'ID': self.lease}).getresponse().read()

    def enable_auth(self):
        auth.enable_auth(self.member)
        self.log_in()

    def log_in(self):
        self.root = auth.log_in(self.member, 'root')
        self.put_as_root()

    def put_as_root(self):
        self.member.try_put('k', **self.root)

    def watch_with_expired_token(self):
        self.inject('expire-token on=watch')
        response = self.member.send('watch', {'create_request': {'key': b64('k')}}, **self.root).getresponse()
        assert auth.INVALID_TOKEN.encode() in response.readline()

    def advance(self, time):
        self.cluster.control('advance', time)

    def revoke(self):
        self.member.call('lease/revoke', {'ID': self.lease})

    def expire(self):
        self.cluster.control('advance', '61s')


def hints(cluster, steps, code=0, kind='hint'):
    program = Program(cluster)
    for name, *arguments in map(str.split, steps.split(';')):
        getattr(program, name)(*arguments)
    return '\n'.join(re.findall(f'{kind}: (.*)', cluster.finish(code)))


LOSE = 'inject lose-response'
GAP = 'watch k; inject break-watch for=0; put k'
DELIVERED = 'watch k; put k; await_event; inject break-watch for=0'


@pytest.mark.parametrize('steps, hint', [
    (f'put n 0; {LOSE}; swap n 0 5; swap n 5 10', 'repeated write: .*revision 3.*revision 4.*same amount'),
    (f'put n 0; {LOSE}; swap n 0 5; swap n 0 5', ''),
    (f'put n 0; {LOSE}; swap n 0 5; swap n 5 10; swap n 10 15', ''),
    (f'put n 0; {LOSE}; swap n 0 5; swap n 5 6', ''),
    ('put n 0; inject lose-request; swap n 0 5; swap n 0 5; swap n 5 10', ''),
    (f'{LOSE}; put q/1 job; put q/2 job', 'repeated write: .*same value as "q/2"'),
    (f'inject lose-request; put q/1 job; {LOSE}; put q/1 job; put q/2 job', 'repeated write: .*'),
    (f'{LOSE}; put q/1 job; put q/1 job', ''),
    (f'{LOSE}; put q/1 done; put q/2 done; put q/3 done', ''),
    (f'{LOSE}; grpc_put k a; put k b; grpc_put k a', 'repeated write: .*undid another write'),
    (f'{LOSE}; grpc_put k a; grpc_put k b; grpc_put k a', ''),
    (f'{LOSE}; put k a; put k b; swap k b a', ''),
    ('abandon k a; put k b; heal', 'late write: .*"k".*revision 3.*'),
    ('abandon k a; heal; put k b', ''),
    (f'{GAP}; watch k', 'watch gap: .*broken watch.*"k" at revision 2'),
    (f'{GAP}; watch k 2', ''),
    (f'{GAP}; read k; watch k 3', ''),
    (f'{GAP}; read a z; watch k 3', ''),
    (f'{GAP}2; watch k', ''),
    ('read k; put k; watch k 2', ''),
    (f'{GAP}; txn f k; watch k 3', ''),
    (f'{GAP}; txn sf k; watch k 3', ''),
    (f'{GAP}; txn F k; watch k 3', 'watch gap: .*broken watch.*'),
    (f'{GAP}; txn Sf k; watch k 3', 'watch gap: .*broken watch.*'),
    (f'{GAP}; swap k old new; watch k 3', ''),
    ('txn f k client; put k; watch k', ''),
    ('abandon q/1 job; put q/2 job; heal', 'repeated write: .*"q/1" took effect twice, at revisions 2 and 3, .*late.*'),
    (f'inject lose-request; put k a; put k b; {LOSE}; put k a', ''),
    ('lock; expire; rival; put k', 'unfenced write: .*"lock" expired at revision 3.*"k" at revision 5.*'),
    ('lock lock/lock; expire; rival; put k', 'unfenced write: .*'),
    ('lock election/campaign; rival; inject expire-lease for=0 on=write; put k', 'unfenced write: .*'),
    ('lock; fenced -job; expire; rival; put k', 'unfenced write: .*'),
    ('lock; expire; put k', ''),
    ('lock; expire; rival; fenced k', ''),
    ('lock; put k; expire; rival', ''),
    ('lock; expire; lock; put k; expire; rival', ''),
    ('lock; revoke; rival; put k', ''),
    ('lock; delete lock; expire; rival; put k', ''),
    ('lock; fenced result -lock; revoke; rival; put k', ''),
    ('lock; expire; rival; grpc_put k a; grpc_put k b', ''),
    ('register s/1; renew; expire' + '; renew; advance 1s' * 3, ''),
    (GAP, ''),
    (f'{GAP}; advance 20s; watch k', ''),
    (f'{DELIVERED}; watch k 2; await_event', ''),
    ('lock; expire; rival; renew', ''),
    ('lose_lock_response; renew; advance 2s', ''),
    ('enable_auth; inject expire-token; put_as_root', ''),
])
def test_hint(serve, steps, hint):
    assert re.fullmatch(hint, hints(serve('--fail-on-hints'), steps, code=1 if hint else 0))


@pytest.mark.parametrize('steps, hint', [
    ('read k; put k; watch k', 'watch gap: .*the read before it.*'),
    ('put k; txn f k; delete k; watch k', 'watch gap: .*the read before it had reached only 2.* at revision 3'),
    (f'{GAP}; watch k; read k', ''),
    ('watch k; close_watch; put k; watch k', ''),
    (f'{GAP}; watch k; txn f k', ''),
])
def test_read_next_to_a_watch_without_fail_on_hints(serve, steps, hint):
    # The two must be close in real time, so a busy machine may need another attempt.
    wait(f'the hint {hint!r}', lambda: re.fullmatch(hint, hints(serve(), steps)), timeout=20)


COMPACTED = 'put k; put k; compact 3'


@pytest.mark.parametrize('steps, hint', [
    ('register s/1; expire' + '; renew; advance 1s' * 3, 'stuck client: .* Lease.LeaseKeepAlive .* 2 times.*\nlost .*'),
    ('register s/1; expire' + '; renew; advance 1s' * 2, 'lost registration: .*'),
    ('register s/1; expire' + '; put_leased s/1; advance 1s' * 3, 'stuck client: .* KV.Put with lease .*expired.*'),
    (COMPACTED + '; read_at k 2; advance 1s' * 3, 'stuck client: .* KV.Range with revision 2, which is compacted.*'),
    (COMPACTED + '; watch k 2; await_cancel; advance 1s' * 3, 'lost watch: .*\nstuck .*Watch with revision 2.*'),
    (f'{COMPACTED}; watch k 2; await_cancel', 'lost watch: .* canceled by a compaction.*"k" at revision 2'),
    (GAP, 'lost watch: .* failed with "transport is closing".*"k" at revision 2'),
    ('watch k; inject reset-connections; put k', 'lost watch: .* failed with "connection reset".*'),
    ('fail_to_watch k; put k', 'lost watch: .* failed with "transport is closing".*'),
    ('fail_to_watch k; fail_to_watch k; watch k; put k', ''),
    (f'watch k; {GAP}; watch k 2', 'lost watch: .*'),
    (f'{GAP}; watch k 2', ''),
    (f'{GAP}; delete k; read k', ''),
    (f'{GAP}; delete k', 'lost watch: .*'),
    (f'{GAP}; advance 20s; watch k', 'watch gap: .*broken watch.*"k" at revision 2'),
    ('watch k; close_watch; put k; watch k 2', ''),
    ('watch k; close_watch; put k; advance 2s; watch k', ''),
    (f'{DELIVERED}; watch k 2; await_event', 'repeated event: .*delivered revision 2, .* resumed at revision 2.*'),
    (f'{DELIVERED}; watch k 3; inject break-watch for=0; watch k 2; await_event', 'repeated event: .*'),
    (f'{DELIVERED}; put k; watch k 3; await_event', ''),
    ('put k; watch k 2; await_event; watch k 2; await_event', ''),
    ('put k; inject lose-response skip=1 on=watch; watch k 2; advance 1s; watch k 3', 'watch gap: .*at revision 2'),
    ('put k; inject lose-response skip=1 on=watch; watch k 2; advance 1s; watch k 2; await_event', ''),
    ('enable_auth; watch_with_expired_token', 'lost watch: .* refused with .*invalid auth token.*\nmissing login: .*'),
    ('enable_auth; inject expire-token; put_as_root', 'missing login: KV.Put of client 0 was refused .*'),
    ('enable_auth; inject expire-token; put_as_root; log_in', ''),
    ('register s/1; fail_to_renew; expire', 'lost registration: .*its last keep-alive ended with .*timed out.*'),
    ('register s/1; expire; renew', 'lost registration: .*its last keep-alive reported the expiry'),
    ('lock; expire; rival', 'lost lock: "lock" expired .* revision 3, .* did not try to acquire it again'),
    ('lock; expire; rival; renew', 'lost lock: .* went on renewing the expired lease'),
    ('lock lock/lock; rival; inject expire-lease for=0 on=read; read k; advance 1s; renew', 'lost lock: .*'),
    ('lock; expire; rival; delete lock', 'lost lock: .* released it only afterwards'),
    ('lock; expire; renew; rival; lock', ''),
    ('lock; delete lock; expire; rival', ''),
    ('lock; revoke; rival', ''),
    ('lose_lock_response; renew; advance 2s', 'leaked lock: KV.Txn .*created "lock" at revision 2.*1 more keep-alive'),
    ('lose_lock_response; try_lock; advance 2s', 'leaked lock: .*never released'),
    ('lose_lock_response; try_lock reads; renew; advance 2s', ''),
    ('lose_lock_response; revoke; advance 2s', ''),
    ('lock; fail_to_delete lock; renew; advance 2s', 'leaked lock: KV.DeleteRange .*"lock" was never released.*'),
    ('lock; fail_to_delete lock; delete lock; renew; advance 2s', ''),
    ('inject lose-request; register s/1; renew; advance 2s', 'leaked lease: KV.Put .* has no key; .*'),
    ('inject lose-request; register s/1; put_leased s/1; renew; advance 2s', ''),
    ('inject lose-request; register s/1; advance 2s', ''),
    (f'{LOSE}; register s/1; renew; advance 2s', ''),
    (f'watch k; {GAP}; watch k 2; close_watch; watch k 2', 'lost watch: .*'),
    ('register s/1; renew; expire', 'lost registration: "s/1" of client 0 expired .* revision 3.* put again'),
    ('register s/1; renew; expire; inject lose-request; register s/2', 'lost registration: .*KV.Put failed with .*'),
    ('register s/1; renew; expire; register s/2', ''),
    ('register s/1; renew; expire; register s/2; expire', 'lost registration: "s/2" .* got no keep-alive'),
    (LOSE + ' on=lease; grant 7' + '; grant 7; advance 1s' * 3, 'stuck client: .*LeaseGrant .*exists already.*'),
    ('register s/1; renew; revoke', ''),
    ('register s/1; renew; delete s/1; expire', ''),
    ('register s/1; expire', ''),
    ('lock; renew; expire', ''),
    ('lock lock/lock; renew; expire', ''),
    ('lock election/campaign; renew; expire', ''),
    ('lock; put_leased s/1; renew; expire', 'lost registration: "s/1" .*'),
    ('txn s k; put k; watch k', 'watch gap: .*the read before it.*'),
    ('txn fs k; put k; watch k', 'watch gap: .*the read before it.*'),
    ('txn f k client; put k; watch k', 'watch gap: .*the read before it.*'),
    ('txn F k; put k; watch k', ''),
    ('txn sS k; put k; watch k', ''),
    ('put k a; swap k b c; delete k; watch k', 'watch gap: .*the read before it.*'),
    ('put k a; read k; swap k a b; watch k', 'watch gap: .*the read before it.*'),
    ('put k a; read k; swap k a b; watch k 4', ''),
    ('read lock; put lock; delete lock; txn f lock; watch lock 4', ''),
    ('put lock; txn f lock; delete lock; lock; watch lock', ''),
    ('read k; put k; advance 2s; watch k', 'watch gap: .*the read before it.*'),
    ('lock; expire; put k', 'unfenced write: .*'),
    (f'put n 0; {LOSE}; swap n 0 5; swap n 5 10; swap n 10 15', 'repeated write: .*'),
])
def test_hint_after_a_failure(serve, steps, hint):
    cluster = serve('--', 'sh', '-c', 'env | grep ^LOCKSTEP_; exec sleep 600')
    assert re.fullmatch(hint, hints(cluster, steps, code=143))


def test_gap_after_a_closed_watch(serve):
    def attempt():  # the two watches must be close in real time
        cluster = serve('--', 'sh', '-c', 'env | grep ^LOCKSTEP_; exec sleep 600')
        return re.fullmatch('watch gap: .*closed watch.*', hints(cluster, 'watch k; close_watch; put k; watch k', 143))
    wait('the hint', attempt, timeout=20)


@pytest.mark.parametrize('steps, note', [
    (f'{LOSE}; put k a', 'a write of "k" failed .* took effect at revision 2\nKV.Put .* not sent again'),
    ('inject lose-request; put k a', 'KV.Put of "k" failed with "etcdserver: request timed out", .* not sent again'),
    ('inject lose-request; put k a; put k a', ''),
    (f'{GAP}; delete k; put k; read k; watch k 5', 'the watch of .* after the deletion of "k" at revision 3, .*'),
    (f'{GAP}; read k; watch k 3', 'the watch of .* after the put of "k" at revision 2, .*'),
    (f'{GAP}; watch k 2', ''),
    ('lock; expire', '"lock" expired with its lease at revision 3'),
    ('lock; delete lock; expire', ''),
    ('watch k 9', 'a watch of .* asked for revision 9 while the cluster was at revision 1.*'),
    ('stale_read k', 'a serializable read .* was stale: .* at revision 2'),
])
def test_note_after_a_failure(serve, steps, note):
    cluster = serve('--', 'sh', '-c', 'env | grep ^LOCKSTEP_; exec sleep 600')
    assert re.fullmatch(note, hints(cluster, steps, code=143, kind='note'))
