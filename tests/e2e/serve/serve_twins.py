"""The simulator and etcd behind one interface, the clients that observe them, and the real events for etcd."""

import contextlib
import queue
import re
import select
import signal
import socket
import struct
import threading
import time

import grpc  # type: ignore[import]

from harness import REAL_ETCD, Background, Cluster, ServedCluster, SyscallFault, auth, b64, free_ports, http2, run, wait
from harness.rpc import Client

MARK = b'the-marked-value'  # the relay recognizes a request by this value
QUIET, PATIENT = 0.5, 60  # seconds to wait if no response is expected, and if one is
SILENT = 'silent'
GOAWAY = 7
LEASE = 7  # the ID of a scenario's lease


class Link(threading.Thread):
    """A connection through a Relay."""

    def __init__(self, relay, client, port):
        super().__init__(daemon=True)
        self.relay, self.client, self.port = relay, client, port
        self.head = b''  # between peers, these first bytes contain the addresses of both
        self.is_marked = self.is_reset = False

    def joins(self, member):
        return member.peer.encode() in self.head

    def run(self):
        with self.client, contextlib.suppress(OSError), socket.create_connection(('127.0.0.1', self.port)) as server:
            ends, poll = {end.fileno(): end for end in (self.client, server)}, select.poll()
            for end in ends.values():
                poll.register(end, select.POLLIN)
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                source = ends[poll.poll()[0][0]]
                data = source.recv(1 << 20)
                self.head, self.is_marked = self.head or data, self.is_marked or MARK in data
                with self.relay.changed:
                    self.relay.changed.wait_for(lambda: self.is_reset or not self.relay.holds(self))
                if self.is_reset or not data:
                    return
                (self.client if source is server else server).sendall(data)

    def reset(self):
        """Discards the held bytes, and sends a TCP reset."""
        with self.relay.changed, contextlib.suppress(OSError):
            self.is_reset = True
            self.relay.changed.notify_all()
            self.client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
            self.client.shutdown(socket.SHUT_RD)  # wakes the thread, and sends no FIN
        self.join()


class Relay:
    """A TCP proxy for several ports. A link carries nothing in either direction while holds(link) is true."""

    def __init__(self, cleanup):
        self.cleanup, self.changed = cleanup, threading.Condition()
        self.links: list[Link] = []
        self.hold(None)
        cleanup.callback(self.reset)

    def listen(self, port):
        """Returns the URL at which the server must listen instead of `port`."""
        listener, (target,) = self.cleanup.enter_context(socket.create_server(('127.0.0.1', port))), free_ports(1)

        def accept():
            with contextlib.suppress(OSError):
                while True:
                    link = Link(self, listener.accept()[0], target)
                    with self.changed:
                        link.start()
                        self.links.append(link)
        threading.Thread(target=accept, daemon=True).start()
        self.cleanup.callback(listener.shutdown, socket.SHUT_RDWR)
        return f'http://127.0.0.1:{target}'

    def hold(self, condition):
        with self.changed:
            self.holds = condition or (lambda link: False)
            self.changed.notify_all()

    def reset(self, condition=None):
        for link in list(filter(condition, self.links)):
            link.reset()


def etcdctl(member, *arguments):
    return run('etcdctl', f'--endpoints={member.client}', '--dial-timeout=60s', '--command-timeout=60s', *arguments)


def settled(member):
    """Waits until the member serves linearizable reads, and returns the header of one."""
    return member.retry('kv/range', {'key': b64('k')})['header']


class Etcd(Cluster):
    """etcd. The generator `case.event` begins the fault, yields, and ends the fault."""

    def __init__(self, programs, case):
        timeout = 100 if case.size == 1 else 500
        super().__init__(programs, case.size, REAL_ETCD, [
            f'--election-timeout={timeout}', '--heartbeat-interval=20', '--pre-vote=true', *case.flags])
        self.case, self.relay = case, Relay(self.cleanup)

    def launch(self):
        for member in self:
            flags = [f'--listen-{kind}-urls={self.relay.listen(getattr(member, f"{kind}_port"))}'
                     for kind in self.case.relayed]
            slow = self.case.slow_file and SyscallFault(member, 'fdatasync', 'delay_enter=1000000', self.case.slow_file)
            member.start(*flags, wait=False, wrapper=slow.wrapper if slow else ())
        for member in self:
            settled(member)
        if self.case.command:
            self.command = self.cleanup.enter_context(Background(
                'sh', '-c', self.case.command, cwd=self.directory, env={'ETCDCTL_ENDPOINTS': self.endpoints()}))

    def back_up(self):
        etcdctl(self[1], 'snapshot', 'save', self.directory / 'snapshot')

    def begin(self, member):
        self.steps = self.case.event(self, member)
        next(self.steps)

    def wait_triggered(self):
        wait('the marked write', lambda: any(link.is_marked for link in self.relay.links))

    def end(self):
        next(self.steps, None)

    def check_exit(self):
        pass


class Simulated(ServedCluster):
    """The simulator. In `case.fault`, {} stands for the member that the scenario passes to begin()."""

    def __init__(self, programs, case, simulator):
        super().__init__(programs)
        self.case, self.simulator = case, simulator

    def launch(self):
        command = ['--', 'sh', '-c', f'env | grep ^LOCKSTEP_; {self.case.command}'] if self.case.command else []
        self.serve(self.simulator, '--nodes', self.case.size, *command)

    def back_up(self):
        pass

    def begin(self, member):
        self.inject(self.case.fault.format(member.id))

    def wait_triggered(self):
        self[1].wait_log('fault: ')

    def end(self):
        self.control('heal')

    def check_exit(self):
        if not self.case.command:
            self.finish()


def send(member, method, metadata=(), **request):
    """Starts a gRPC call on a new connection."""
    return Client(member, wait=False).method(method).future(request, metadata=metadata)


def describe(error):
    """Returns 'CODE: text'. For a lost connection the client library chooses the text, by what it was doing then."""
    # Known differences: `break-watch` and `stop` end a stream with a status, where etcd's ends with its connection.
    is_lost = re.search('Socket closed|Connection reset by peer|Broken pipe|transport is closing|node is shutting down',
                        error.details())
    return f'{error.code().name}: {"(connection lost)" if is_lost else error.details()}'


def outcome(future, summary=lambda response: 'ok', patience=PATIENT):
    """Returns the summary of a call's response, its error, or SILENT."""
    try:
        return summary(future.result(patience))
    except grpc.FutureTimeoutError:
        return SILENT
    except grpc.RpcError as error:
        return describe(error)


class Stream:
    """A gRPC stream on a new connection."""

    def __init__(self, member, method, request, metadata=()):
        self.results: queue.Queue = queue.Queue()
        call = Client(member, wait=False).method(method, kind='stream_stream')
        requests: queue.Queue = queue.Queue()
        requests.put(request)
        member.cluster.cleanup.callback(requests.put, None)
        responses = call(iter(requests.get, None), metadata=metadata)
        threading.Thread(target=self.read, args=(responses,), daemon=True).start()

    def read(self, responses):
        try:
            for response in responses:
                for summary in self.summaries(response):
                    self.results.put(summary)
        except grpc.RpcError as error:
            self.results.put(describe(error))

    @staticmethod
    def summaries(response):
        if hasattr(response, 'TTL'):
            return [f'TTL {response.TTL}']
        if response.canceled:
            return [f'canceled, compacted at {response.compact_revision}, reason {response.cancel_reason!r}']
        return ['created'] * response.created + [f'{("put", "delete")[event.type]} at {event.kv.mod_revision}'
                                                 for event in response.events]

    def next(self, patience=PATIENT):
        """Returns the summary of the next response or event, the error, or SILENT."""
        try:
            return self.results.get(timeout=patience)
        except queue.Empty:
            return SILENT


class Connection:
    """A raw HTTP/2 connection. A wait returns 'answered', SILENT, 'closed' or 'reset'."""

    def __init__(self, member):
        self.socket = member.cluster.cleanup.enter_context(member.socket())
        self.socket.sendall(http2.PREFACE)
        self.buffer = b''
        self.counts = {'ping': 0, 'response': 0}
        self.goaway = None  # its error code

    def ping(self, patience=PATIENT):
        self.socket.sendall(http2.frame(http2.PING, payload=bytes(8)))
        return self.wait('ping', patience)

    def put(self, patience=PATIENT):
        """Puts k=MARK. Only a successful call counts as answered."""
        self.socket.sendall(http2.call(1, '/etcdserverpb.KV/Put', http2.field(1, b'k') + http2.field(2, MARK)))
        return self.wait('response', patience)

    def wait(self, what='response', patience=PATIENT):
        self.socket.settimeout(patience)
        try:
            while not self.counts[what]:
                if not (data := self.socket.recv(1 << 16)):
                    return 'closed'
                self.buffer += data
                while len(self.buffer) >= (size := 9 + int.from_bytes(self.buffer[:3], 'big')):
                    self.handle(self.buffer[3], self.buffer[4], self.buffer[9:size])
                    self.buffer = self.buffer[size:]
        except TimeoutError:
            return SILENT
        except ConnectionError:
            return 'reset'
        self.counts[what] -= 1
        return 'answered'

    def handle(self, kind, flags, payload):
        if kind in (http2.SETTINGS, http2.PING) and not flags & http2.ACK:
            self.socket.sendall(http2.frame(kind, http2.ACK, payload=payload if kind == http2.PING else b''))
        elif kind in (http2.PING, http2.DATA):
            self.counts['ping' if kind == http2.PING else 'response'] += 1
        elif kind == GOAWAY:
            self.goaway = int.from_bytes(payload[4:8], 'big')


# The real events. Each begins before its `yield`, and ends after it.

def hold(condition, reset=False):
    """Holds the links for which condition(link, member) is true, and finally resets or releases them."""
    def event(etcd, member):
        etcd.relay.hold(lambda link: condition(link, member))
        yield
        if reset:
            etcd.relay.reset(etcd.relay.holds)
        etcd.relay.hold(None)
    return event


isolate = hold(lambda link, member: link.joins(member), reset=True)
hold_replication = hold(lambda link, member: link.is_marked and link.joins(member))
hold_all = hold(lambda *_: True)
hold_write = hold(lambda link, _: link.is_marked)


def isolate_at_proposal(is_delivered):
    def event(etcd, member):
        def holds(link):
            if link.is_marked:
                etcd.relay.hold(lambda link: link.joins(member))
            return link.is_marked and not is_delivered
        etcd.relay.hold(holds)
        yield
        etcd.relay.reset(etcd.relay.holds)
        etcd.relay.hold(None)
    return event


def break_watches(compacts=False):
    def event(etcd, member):
        etcd.relay.hold(lambda link: link.is_marked)
        yield etcd.relay.reset(etcd.relay.holds)
        if compacts:
            etcdctl(member, 'compact', 3)
        etcd.relay.hold(None)
    return event


def compact(_, member):
    yield etcdctl(member, 'compact', 3)


def revoke(_, member):
    yield etcdctl(member, 'lease', 'revoke', LEASE)


def nothing(*_):
    yield


def leave_token_unused(_, member):
    def newer_token_expires():
        options = auth.log_in(member, 'root')
        time.sleep(2.2)  # each use would extend the token
        return member.try_call('kv/range', {'key': b64('k')}, **options).get('message') == auth.INVALID_TOKEN
    yield wait('the expiry of a token', newer_token_expires)


def exceed_quota(_, member):
    yield outcome(send(member, 'Put', key=b'k', value=bytes(1100000)))
    etcdctl(member, 'alarm', 'disarm')


def kill(number=signal.SIGKILL, is_all=False):
    def event(etcd, member):
        members = list(etcd) if is_all else [member]
        for each in members:
            each.process.send_signal(number)
        yield [each.wait_exit() for each in members if number == signal.SIGKILL]
        for each in members:
            each.wait_exit()
            each.start(wait=False)
    return event


crash, crash_all, stop = kill(), kill(is_all=True), kill(signal.SIGTERM)


def pause(_, member):
    yield member.pause()
    member.resume()


def pause_command(etcd, _):
    yield etcd.command.process.send_signal(signal.SIGSTOP)
    etcd.command.process.send_signal(signal.SIGCONT)


def move_leader(etcd, member):
    yield etcdctl(etcd.leader(), 'move-leader', f'{int(settled(member)["member_id"]):x}')


def hold_new_connections(etcd, member):
    old = list(etcd.relay.links)
    return hold(lambda link, _: link not in old)(etcd, member)


def forget_connections(etcd, member):
    old = list(etcd.relay.links)
    return hold(lambda link, _: link in old, reset=True)(etcd, member)


def reset_connections(etcd, _):
    yield etcd.relay.reset()


def revoke_and_hold_write(etcd, member):
    next(revoke(etcd, member))
    return hold_write(etcd, member)


def restore(etcd, member):
    yield member.wipe()
    member.restore(etcd.directory / 'snapshot')
    member.start()


def replace(etcd, member):
    other, old_id = etcd.others(member)[0], int(settled(member)['member_id'])
    yield member.wipe()
    etcdctl(other, 'member', 'remove', f'{old_id:x}')
    etcdctl(other, 'member', 'add', member.name, f'--peer-urls={member.peer_url}')
    for each in etcd.others(member):  # the new member asks any of them for the membership
        settled(each)
    member.start('--initial-cluster-state=existing')
