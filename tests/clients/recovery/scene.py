"""What one case works with: three members, a writer that records the events to expect, and the four clients."""

import contextlib
import time
from typing import Any

import grpc  # type: ignore[import]

from harness import ETCD_MODE, NATIVE, REAL_ETCD, Cluster, Proxy, rpc, wait
from rewriting import FrameFilter

# The limit for any wait, in seconds. It allows for a busy machine, and for the clients' backoff.
PATIENCE = 120
LEASE_TTL = 60
PREFIX = 'w/'
WATCHED = {'key': b'w/', 'range_end': b'w0'}
USER, PASSWORD = 'app', 'secret'


class Clients:
    """One client of each library, for one kind of call. Each reaches the member through a proxy of its own."""

    def __init__(self, scene, user):
        self.scene = scene
        cleanup = scene.cluster.cleanup
        self.proxies = [cleanup.enter_context(Proxy(scene.endpoint, scene.handshake_seconds))
                        for _ in scene.drivers]
        for proxy in self.proxies:
            proxy.make_filter = lambda: FrameFilter(lambda: scene.rule)
        self.calls: list[Any] = []  # the calls to judge; each has the reports of every library
        cleanup.callback(self.send, 'close')
        self.wait('done', [driver.send(proxy.address, 'connect', proxy.address, *([user, PASSWORD] if user else []))
                           for driver, proxy in zip(scene.drivers, self.proxies)])
        if user:
            self.wait_returned(self.send('list', 'nothing'))  # some libraries log in at their first call

    def send(self, *words):
        return [driver.send(proxy.address, *words) for driver, proxy in zip(self.scene.drivers, self.proxies)]

    def start(self, *words):
        self.calls.append(self.send(*words))
        return self

    def wait(self, kind, call=None):
        """Waits for a report of this kind from each library, for one call or for all. An error is a failure."""
        for reports in call or sum(self.calls, []):
            wait(f'the report "{kind}"', lambda: reports[kind] or reports['error'], PATIENCE)
            assert reports[kind], reports['error']
        return self

    def wait_returned(self, call=None):
        call = call or self.calls[-1]
        wait('the end of the calls', lambda: all(each['done'] or each['error'] for each in call), PATIENCE)

    def pause(self, in_request=False):
        """The clients stop reading and writing within their next large response, or request."""
        for proxy in self.proxies:
            proxy.stall_after(30_000, in_request)
        return self

    def wait_paused(self):
        wait('a large message', lambda: all(proxy.stalled for proxy in self.proxies), PATIENCE)

    def disconnect(self):
        for proxy in self.proxies:
            proxy.disconnect()

    def resume(self):
        for proxy in self.proxies:
            proxy.stall_after(None)


class Scene:
    """The clients use the follower `member`. The test itself writes through `leader`."""

    def __init__(self, programs, is_etcd, drivers):
        self.is_etcd, self.drivers = is_etcd, drivers
        self.cluster = Cluster(programs, 3, REAL_ETCD if is_etcd else ETCD_MODE,
                               ['--election-timeout=2000', '--heartbeat-interval=200', '--bcrypt-cost=4'])
        self.clients: dict[str, Clients] = {}  # by the kind of call
        self.events: list[str] = []  # what each watch must get
        self.start_revision = 0
        self.handshake_seconds = 0  # the delay of each connection
        self.rule = None  # alters the clients' frames (rewriting.py)
        self.user = None
        self.token = None

    def start(self, *flags, **settings):
        """`flags` are for both servers, and `settings` for Lockstep only."""
        if not self.is_etcd:
            pairs = {'disk_stall_timeout_ms': 60_000, **settings}.items()
            flags += ('--lockstep-settings=' + ','.join(f'{name.replace("_", "-")}={value}' for name, value in pairs),)
        self.launch(*flags)

    def start_native(self):
        """Starts Lockstep without etcd's flags. It then pings its clients far more often."""
        if not self.is_etcd:
            self.cluster.flags = ['--election-timeout-ms=2000', '--disk-stall-timeout-ms=60000']
            for member in self.cluster:
                member.mode = NATIVE
        self.launch()

    def launch(self, *flags):
        self.flags = flags
        self.leader = self.cluster.start(*flags).leader()
        self.member = self.cluster.others(self.leader)[0]
        self.endpoint = self.member.client
        self.admin = rpc.Client(self.leader)
        self.sync()

    # The test's own requests.

    def login(self, user):
        return [('token', self.admin('Authenticate', name=user, password=PASSWORD).token)]

    def call(self, method, /, **fields):
        def attempt():
            try:
                return self.admin.method(method)(fields, timeout=PATIENCE, metadata=self.token)
            except grpc.RpcError as error:
                if not any(text in error.details() for text in ('auth token', 'auth store', 'user name is empty')):
                    raise
                self.token = self.login('root')
        return wait(method, attempt, PATIENCE)

    def sync(self):
        """Waits until the member has applied all writes. The last revision has no event, as some clients repeat it."""
        revision = self.call('Put', key=b'unwatched').header.revision
        self.member.wait('the last write',
                         lambda: self.member.metrics()['etcd_debugging_mvcc_current_revision'] >= revision, PATIENCE)
        return revision

    def write(self, count=1, size=0):
        for _ in range(count):
            key = f'{PREFIX}small{len(self.events)}'
            self.events.append(f'{key}@{self.call("Put", key=key.encode(), value=b"v" * size).header.revision}')

    def fill(self, count=90, prefix=PREFIX):
        """Puts values of 100 kB. By default they exceed the buffers of a connection, and 8 MiB."""
        self.filled = [f'{prefix}{number:04}' for number in range(count)]
        for first in range(0, count, 10):
            self.call('Txn', success=[rpc.put_op(key.encode(), b'v' * 100_000) for key in self.filled[first:][:10]])
        self.sync()

    def delete(self):
        """Deletes the filled keys in one revision, at which later watches start. Five small revisions follow."""
        self.start_revision = self.call('DeleteRange', **WATCHED).header.revision
        self.events += [f'{key}@{self.start_revision}' for key in self.filled]
        self.write(5)
        self.sync()

    def enable_auth(self):
        for name in ('root', USER):
            self.call('UserAdd', name=name, password=PASSWORD)
            self.call('RoleAdd', name=name)
            self.call('UserGrantRole', user=name, role=name)
        self.call('RoleGrantPermission', name=USER, perm={'permType': 'READWRITE', **rpc.ALL_KEYS})
        self.call('AuthEnable')
        self.user = USER
        self.sync()

    def revoke_tokens(self):
        self.call('UserChangePassword', name=USER, password=PASSWORD)
        self.sync()

    def expire_tokens(self, ttl):
        """Waits until a token that is newer than those of the clients is refused. Polling would keep it valid."""
        token = dict(self.login(USER))['token']

        def is_refused():
            time.sleep(1.25 * ttl + 2)
            response = self.member.try_call('kv/range', {'key': 'AA=='}, headers={'Authorization': token})
            return 'invalid auth token' in response.get('message', '')
        wait('the expiry of a token', is_refused, PATIENCE)

    def restart(self):
        """Shuts the member down, and writes while it is away."""
        self.member.stop()
        self.write(2)
        self.member.restart()

    @contextlib.contextmanager
    def without_quorum(self):
        others = self.cluster.others(self.member)
        for each in others:
            each.pause()
        yield
        for each in others:
            each.resume()
        wait('a quorum', lambda: all(each.request('GET', '/readyz').status == 200 for each in self.cluster))

    # The calls of the clients.

    def connect(self, kind):
        if kind not in self.clients:
            self.clients[kind] = Clients(self, self.user)
        return self.clients[kind]

    def watch(self, *options, prefix=PREFIX):
        return self.connect('watch').start('watch', prefix, self.start_revision, *options)

    def watch_many(self, count):
        """jetcd, which opens a stream for each watch, gets `count` watches. The others share one, and get three."""
        for _ in range(3):
            clients = self.watch()
        go, _, node, python = clients.calls[0]
        for _ in range(count - 3):
            java = self.drivers[1].send(clients.proxies[1].address, 'watch', PREFIX, self.start_revision)
            clients.calls.append([go, java, node, python])
        return clients

    def watch_backlog(self):
        """Leaves each client paused between the response `created` and the first event."""
        self.connect('watch').pause()
        self.watch().wait('created').wait_paused()

    def keep_alive(self):
        self.connect('keep-alive').start('keep-alive', LEASE_TTL).wait('renewed')

    def put(self, size=1):
        return self.connect('put').start('put', 'unwatched', size)
