"""Steps that the tests of the standby share, for both kinds of source."""

import json
import threading

from harness import REAL_ETCD, Proxy, b64, wait

REFUSAL = 'this cluster is a standby or is fenced'
EVERY_KEY = {'key': b64('\0'), 'range_end': b64('\0')}
PATIENT = '--fence-timeout=100s'  # a loaded machine must not undo a switchover


def urls(cluster):
    return ','.join(member.client_url for member in cluster)


def follow(standby, source_urls, *flags, **options):
    return standby.ctl('standby', 'follow', '--from', source_urls, *flags, **options)


def switch_over(target, *flags, **options):
    return target.ctl('standby', 'switchover', PATIENT, *flags, **options)


def change_port(etcd_member):
    """Restarts it on its spare port, or on the first one again. It keeps its other flags, and what it advertises."""
    before = f'--listen-client-urls={etcd_member.client_url}'
    etcd_member.kill()
    etcd_member.client_port, etcd_member.spare_port = etcd_member.spare_port, etcd_member.client_port
    after = f'--listen-client-urls={etcd_member.client_url}'
    return etcd_member.spawn(*(after if word == before else word for word in etcd_member.process.args))


def change_ports(etcd):
    for member in [change_port(each) for each in etcd]:
        member.wait_listening()
    etcd.leader()


def standby_status(target, *flags):
    return target.ctl_json(*flags, 'standby', 'status', timeout='20s')


def wait_status(target, *flags, **expected):
    wait(f'the status {expected}', lambda: expected.items() <= standby_status(target, *flags).items(), backoff=True)


def read_all(member, revision=0):
    """Returns the current revision, and all KeyValue messages at `revision`. A standby serves this too."""
    response = member.retry('kv/range', {**EVERY_KEY, 'revision': revision, 'serializable': True})
    return int(response['header']['revision']), response.get('kvs', [])


def wait_identical(source, copy):
    wait('identical keys and revisions', lambda: read_all(copy) == read_all(source))


def assert_same_history(source, copy):
    last = int(source.retry('maintenance/status')['header']['revision'])
    assert last > 1
    for revision in range(1, last + 1):
        assert read_all(copy, revision) == read_all(source, revision)


def grant(member, lease, ttl=600):
    member.call('lease/grant', {'ID': lease, 'TTL': ttl})


def leases(member):
    """Returns the granted TTL of each lease."""
    ids = [int(lease['ID']) for lease in member.call('lease/leases').get('leases', [])]
    return {lease: int(member.call('lease/timetolive', {'ID': lease})['grantedTTL']) for lease in ids}


def put_many(member, keys, value='v'):
    """Puts 125 keys in each transaction, which etcd accepts by default."""
    puts = [{'request_put': {'key': b64(key), 'value': b64(value)}} for key in keys]
    for first in range(0, len(puts), 125):
        member.call('kv/txn', {'success': puts[first:first + 125]})


def write_history(member, prefix='', lease=7):
    """Makes each kind of revision. The lease stays with a key, and the next one without keys."""
    for number in range(3):
        grant(member, lease + number, 600 + number)
        member.put(f'{prefix}a', str(number))
    member.put(f'{prefix}lock', lease=lease)
    member.put(f'{prefix}revoked', lease=lease + 2)
    put_many(member, [f'{prefix}t/2', f'{prefix}t/1', f'{prefix}t/3'])
    member.call('kv/deleterange', {'key': b64(f'{prefix}t/1'), 'range_end': b64(f'{prefix}t/3')})
    member.call('lease/revoke', {'ID': lease + 2})
    member.put(f'{prefix}t/1', 'again')


def is_fenced(member):
    """Whether the member refuses writes because of a fence, or as a standby. Changes nothing."""
    if member.mode == REAL_ETCD:
        return bool(member.call('maintenance/alarm').get('alarms'))
    return REFUSAL in member.request('POST', '/v3/kv/range', json.dumps({'key': b64('a')})).body


def assert_only_writer(active, other):
    active.retry('kv/put', {'key': b64('probe')})
    refusal = 'corrupt cluster' if other.mode == REAL_ETCD else REFUSAL
    wait('the refusal', lambda: is_fenced(other))  # a member that has just started reports other errors
    assert refusal in other.try_put('probe').get('message', 'accepted')


def watch_from(member, key, revision):
    """Yields the responses of a watch, after the one for its creation."""
    request = {'create_request': {'key': b64(key), 'start_revision': revision}}
    connection = member.send('watch', request)
    member.cluster.cleanup.callback(connection.close)
    results = (json.loads(line)['result'] for line in connection.getresponse())
    return (result for result in results if not result.get('created') or result.get('canceled'))


def next_revisions(watch, count):
    """Reads at least `count` events, and returns their revisions."""
    revisions: list[int] = []
    while len(revisions) < count:
        revisions += [int(event['kv']['mod_revision']) for event in next(watch)['events']]
    return revisions


class Link:
    """A proxy to a one-member source. After hold_at_fence(), it stalls all requests once the source is fenced."""

    def __init__(self, source):
        self.source = source
        self.proxy = source.cluster.cleanup.enter_context(Proxy(source.client))
        self.proxy.make_filter = lambda: self.hold
        self.url = f'http://{self.proxy.address}'
        self.is_holding, self.is_open = threading.Event(), threading.Event()
        self.release()
        source.cluster.cleanup.callback(self.release)

    def hold(self, data):
        if not self.is_open.is_set() and (self.is_holding.is_set() or is_fenced(self.source)):
            self.is_holding.set()
            self.is_open.wait()
            raise ConnectionAbortedError
        return data

    def hold_at_fence(self):
        self.is_open.clear()

    def wait_holding(self):
        wait('a request behind the fence', self.is_holding.is_set)

    def release(self):
        """Closes the stalled connections, and forwards all later requests."""
        self.is_open.set()
