"""Allocates TCP ports that parallel test processes do not share."""

import functools
import itertools
import socket

PORTS_IN_BLOCK = 500
# No test listens in this block: nodes that start on tests/data/formats dial the members' stored addresses.
ARCHIVED_PORTS = range(10000, 10500)


@functools.cache
def claimed_ports():
    """Cycles through a block of ports that no other test program uses, as ClaimPorts() of process.cc does."""
    with socket.socket(socket.AF_UNIX) as claim:
        for first in range(ARCHIVED_PORTS.stop, 32000, PORTS_IN_BLOCK):
            try:
                claim.bind(f'\0lockstep-test-ports-{first}')
            except OSError:
                continue
            claim.detach()  # the kernel releases the name when this process exits
            return itertools.cycle(range(first, first + PORTS_IN_BLOCK))
    raise AssertionError('too many test programs are running: all ports are claimed')


def is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(('127.0.0.1', port))
        except OSError:
            return False
        return True


def free_ports(count):
    """Returns free ports of 127.0.0.1, below the ephemeral range. Each call returns different ones."""
    candidates = itertools.islice(claimed_ports(), PORTS_IN_BLOCK)
    ports = list(itertools.islice(filter(is_free, candidates), count))
    assert len(ports) == count, 'no free ports'
    return ports
