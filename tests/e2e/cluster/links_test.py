"""Connections over slow links and through proxies."""

import contextlib
import random
import select
import socket
import socketserver
import threading
import time

import pytest

from harness import ETCD_MODE, wait

VALUE = random.Random(1).randbytes(1_000_000)  # incompressible


class Proxy(socketserver.ThreadingTCPServer):
    daemon_threads = True
    target: int
    seconds: float


class Throttle(socketserver.BaseRequestHandler):
    """Forwards to the server's `target` port, so slowly that VALUE needs its `seconds` at least."""

    server: Proxy

    def handle(self):
        with contextlib.suppress(OSError), socket.create_connection(('127.0.0.1', self.server.target)) as target:
            while True:
                for end in select.select([self.request, target], [], [])[0]:
                    if not (data := end.recv(16384)):
                        return
                    time.sleep(self.server.seconds * len(data) / len(VALUE))
                    (self.request if end is target else target).sendall(data)


class Http1Only(socketserver.BaseRequestHandler):
    """Rejects the preface of HTTP/2."""

    def handle(self):
        with contextlib.suppress(OSError):
            self.request.recv(4096)
            self.request.sendall(b'HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n')


def serve(cluster, handler, target=None, seconds=0):
    server = cluster.cleanup.enter_context(Proxy(('127.0.0.1', 0), handler))
    server.target, server.seconds = target, seconds
    server.address = f'127.0.0.1:{server.server_address[1]}'
    threading.Thread(target=server.serve_forever, daemon=True).start()
    cluster.cleanup.callback(server.shutdown)
    return server


def test_follower_keeps_its_link_while_it_forwards_a_large_put(new_cluster):
    cluster = new_cluster(3, ETCD_MODE)
    proxies = {member: serve(cluster, Throttle, member.peer_port) for member in cluster}
    initial = ','.join(f'{member.name}=http://{proxy.address}' for member, proxy in proxies.items())
    for member, proxy in proxies.items():
        member.start(f'--initial-cluster={initial}', f'--initial-advertise-peer-urls=http://{proxy.address}')

    def put_without_loss():
        leader = cluster.leader()
        for member, proxy in proxies.items():
            proxy.seconds = 3 if member is leader else 0  # a ping times out after two seconds of silence
        follower = cluster.others(leader)[0]
        losses = follower.log().count('peer-lost')
        return 'code' not in follower.try_put('k', VALUE) and follower.log().count('peer-lost') == losses
    wait('a put without a lost connection', put_without_loss)  # an overloaded machine may lose one, too


def test_client_keeps_its_connection_during_a_slow_upload(member):
    member.start().put('k')
    proxy = serve(member.cluster, Throttle, member.client_port, seconds=12)  # lockstepctl's ping times out after ten
    member.ctl(f'--endpoints={proxy.address}', '--timeout=100s', 'put', 'k', '-', stdin=VALUE)


@pytest.mark.parametrize('start', ['list', 'bootstrap', 'join'])
def test_log_says_that_peers_need_http2(member, start):
    proxy = serve(member.cluster, Http1Only).address
    flags = {'list': ['--node-id=1', f'--peer=1={member.peer}', f'--peer=2={proxy}'],
             'bootstrap': ['--bootstrap-expect=2', f'--discover={member.peer}', f'--discover={proxy}'],
             'join': [f'--join={proxy}']}
    member.start(*flags[start], peers=[], wait=False).wait_log('need HTTP/2')
