"""A standby takes over from the clients' cluster: the cases of docs/reference/client-switchover.md."""

import time

from harness import ETCD_MODE, Cluster, rpc, wait
from scene import LEASE_TTL, PATIENCE
from .common import case


def switch_over(scene):
    """Leaves the clients with a watch and a lease at the fenced cluster. The test itself then writes to the new one."""
    scene.start()
    standby = scene.cluster.cleanup.enter_context(Cluster(scene.cluster.programs, 3, ETCD_MODE, scene.cluster.flags))
    leader = standby.start().leader()
    leader.ctl('standby', 'follow', '--from', ','.join(member.client_url for member in scene.cluster))
    scene.watch().wait('created')
    scene.keep_alive()
    scene.write(3)
    scene.connect('watch').wait('event')
    leader.ctl('standby', 'switchover', f'--fence-timeout={PATIENCE}s')
    scene.leader, scene.admin = leader, rpc.Client(leader)
    scene.write(3)


def move(scene):
    for clients in scene.clients.values():
        for proxy in clients.proxies:
            proxy.port = scene.leader.client_port
        clients.disconnect()


def await_reconnection(clients):
    """A call may fail if its library has not yet noticed that the connection is closed."""
    def all_succeed():
        call = clients.send('list', 'unwatched')
        clients.wait_returned(call)
        return all(reports['done'] for reports in call)
    wait('new connections', all_succeed, PATIENCE, backoff=True)


@case('a switchover, and the client stays at the fenced cluster')
def stays(scene):
    switch_over(scene)
    scene.put()
    scene.connect('list').start('list', 'unwatched')
    time.sleep(LEASE_TTL + 5)


@case('a switchover, and a proxy moves the client after 25 s')
def moves(scene):
    switch_over(scene)
    requests = {'put': ('put', 'unwatched', 1), 'list': ('list', 'unwatched')}
    for kind, words in requests.items():
        scene.connect(kind).send(*words)  # the judged calls come from clients that were refused before
    time.sleep(LEASE_TTL / 3 + 5)  # a renewal is due
    move(scene)
    for kind, words in requests.items():
        await_reconnection(scene.clients[kind])
        scene.clients[kind].start(*words)
