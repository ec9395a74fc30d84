"""Waits for exactly the given members, and serves DNS records for discovery.

Cluster's own waits skip a member that has exited. These fail instead, so that a crash cannot go unnoticed.
"""

import socket
import time

from .ports import free_ports
from .process import Background, wait


def wait_ready(*members):
    for member in members:
        member.wait_log('event=ready')


def kill_on_event(member, *events):
    """Kills the member as soon as it logs one of the events. wait_log() would let it run on for too long."""
    deadline = time.monotonic() + 60
    while not any(f'event={event}' in member.log() for event in events):
        assert member.is_running() and time.monotonic() < deadline, f'{member} logged none of {events}'
        time.sleep(0.005)
    member.kill()


def wait_all_converged(cluster):
    cluster.wait_converged()
    assert cluster.running() == cluster.members


def member_list(member):
    """Returns the member's own view of the membership, ordered by node ID, or [] if it does not respond."""
    return member.ctl_json('member', 'list').get('members', [])


def in_joint_consensus(member):
    changes = member.log().split('event=membership-changed')[1:]
    return changes and ', leaving ' in changes[-1].partition('\n')[0]


def voter_ids(*voters):
    """Returns the node ID of each if all that are running list exactly these voters and addresses, or else {}."""
    expected = sorted((member.client, member.peer, 'voter') for member in voters)
    by_address = {member.client: member for member in voters}
    listed = []
    for member in (each for each in voters if each.is_running()):
        listed = member_list(member)
        if sorted((each['client_address'], each['peer_address'], each['standing']) for each in listed) != expected:
            return {}
        if in_joint_consensus(member):  # a quorum of the old voters is still needed
            return {}
    return {by_address[each['client_address']]: each['node_id'] for each in listed}


def wait_voters(*running, stopped=()):
    ids = wait(f'the voters {[*running, *stopped]}', lambda: voter_ids(*running, *stopped), backoff=True)
    assert all(member.is_running() for member in running)
    return ids


class NameServer:
    """A dnsmasq on loopback, initially stopped. `flags` make lockstepd and lockstepctl discover members through it.

    With `as_system`, it is instead the system's server for commands under `wrapper`, whose search domain is 'test'.
    """

    def __init__(self, cluster, as_system=False):
        self.host = '127.0.0.1'
        self.port, = free_ports(1)
        if as_system:  # resolv.conf cannot name a port, so the unique port selects an address
            self.host, self.port = f'127.53.{self.port >> 8}.{self.port & 255}', 53
            config = cluster.directory / 'resolv.conf'
            config.write_text(f'nameserver {self.host}\nsearch test\n')
            self.wrapper = ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" /etc/resolv.conf && exec "$@"', config]
        self.flags = ['--discovery-srv=example.test', f'--dns-server={self.host}:{self.port}']
        self._dnsmasq = None
        cluster.cleanup.callback(self.stop)

    def _is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex((self.host, self.port)) == 0

    def serve(self, service, *ports):
        """Restarts with one SRV record for each port. `service` is 'client' or 'peer'."""
        self.serve_records({f'_lockstep-{service}': ports})

    def serve_records(self, ports_by_service):
        self.stop()
        self._dnsmasq = Background(
            '/usr/sbin/dnsmasq', '--keep-in-foreground', f'--port={self.port}', f'--listen-address={self.host}',
            '--bind-interfaces', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--pid-file=', '--user=',
            '--log-facility=-', '--local=/test/example/',
            *(f'--srv-host={service}._tcp.example.test,localhost,{port}'
              for service, ports in ports_by_service.items() for port in ports))
        wait('dnsmasq', self._is_listening)

    def stop(self):
        if self._dnsmasq:
            self._dnsmasq.process.kill()
            self._dnsmasq.finish()
            # Its child for each TCP connection holds the sockets a little longer, and would swallow queries.
            wait('the exit of dnsmasq', lambda: not self._is_listening())
