#!/usr/bin/env python3
"""Snapshots of a real node on a nearly full file system, beside deletes and puts.

Usage: small_disk_test.py DIRECTORY_OF_PROGRAMS [TEST...]
"""

import functools
import hashlib
import http.client
import json
import os
import random
import shlex
import shutil
import subprocess
import sys
import time
from base64 import b64decode
from pathlib import Path

from nodes import TIMING, Nodes, Skip, run_tests

MIB = 1 << 20
DISK_MIB = 96
KEYS = 28


class SmallNode:
    """The only member, with values of 1 MB on a file system of its own."""

    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        data = Path(nodes.folder, '1')
        data.mkdir()
        if subprocess.run(['unshare', '--mount', 'mount', '-t', 'tmpfs', 'none', data], capture_output=True,
                          check=False).returncode:
            raise Skip('cannot mount a file system')
        mount = f'mount -t tmpfs -o size={DISK_MIB}m none {shlex.quote(str(data))} && exec "$0" "$@"'
        command = ['unshare', '--mount', 'sh', '-c', mount, os.path.join(nodes.programs, 'lockstepd')]
        script = Path(nodes.folder, 'lockstepd')
        script.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n', encoding='utf-8')
        script.chmod(0o755)
        nodes.start(1, [1], nodes.folder, [*TIMING, '--disk-reserve-mib=8', '--checkpoint-bytes=1000000'])
        nodes.put('started', 'yes')
        self.data = Path(f'/proc/{nodes.running[1].pid}/root{data}')
        for number in range(KEYS):
            nodes.wait('a put', functools.partial(self.put, f'k{number:02}'))

    def put(self, key: str) -> bool:
        command = [os.path.join(self.nodes.programs, 'lockstepctl'), '--endpoints', self.nodes.client[1]]
        return subprocess.run([*command, 'put', key, '-'], input=random.Random(key).randbytes(1_000_000),
                              capture_output=True, check=False).returncode == 0

    def free_bytes(self) -> int:
        return shutil.disk_usage(self.data).free

    def leave_free(self, mib: int) -> None:
        self.nodes.wait('an empty write-ahead log', lambda: (self.data / 'state.db-wal').stat().st_size == 0)
        with open(self.data / 'ballast', 'wb') as ballast:
            os.posix_fallocate(ballast.fileno(), 0, self.free_bytes() - mib * MIB)

    def post(self, path: str, request: dict[str, object]) -> http.client.HTTPResponse:
        connection = http.client.HTTPConnection(self.nodes.client[1], timeout=60)
        connection.request('POST', f'/v3/{path}', json.dumps(request))
        return connection.getresponse()

    def check_alive(self) -> None:
        assert self.nodes.running[1].poll() is None, self.nodes.log(1)[-2000:]


def snapshot_needs_no_space(node: SmallNode) -> None:
    node.leave_free(2)
    file = os.path.join(node.nodes.folder, 'snapshot')
    saved = node.nodes.ctl(1, 'snapshot', 'save', file, timeout='60s')
    assert saved['ok'], saved
    status = node.nodes.ctl(1, 'snapshot', 'status', file)
    assert status['verified'] and status['bytes'] > KEYS * 1_000_000, status


def freeing_space_waits_for_a_snapshot(node: SmallNode) -> None:
    node.leave_free(6)
    with node.post('maintenance/snapshot', {}) as stream:
        lines = [stream.readline()]
        with node.post('kv/deleterange', {'key': 'azAw', 'range_end': 'azE0'}) as deleted:  # k00 to k13
            revision = json.load(deleted)['header']['revision']
        with node.post('kv/compaction', {'revision': revision, 'physical': True}) as compacted:
            # A node that is short of space also compacts by itself.
            assert compacted.status == 200 or b'has been compacted' in compacted.read()
        time.sleep(3)  # steps of maintenance, which must do nothing
        node.check_alive()
        assert node.free_bytes() > 4 * MIB
        lines += stream.readlines()
    *database, trailer = (b64decode(json.loads(line)['result']['blob']) for line in lines)
    assert hashlib.sha256(b''.join(database)).digest() == trailer
    node.nodes.wait('the space is returned', lambda: node.free_bytes() > 9 * MIB)


def snapshot_is_given_up_before_writes_fill_the_disk(node: SmallNode) -> None:
    node.leave_free(26)
    with node.post('maintenance/snapshot', {}) as stream:
        stream.readline()
        for number in range(10):
            node.nodes.wait('a put', functools.partial(node.put, f'more{number}'))
        last = stream.readlines()[-1]
    assert b'no space for a snapshot' in last, last[:200]
    node.nodes.put('after', 'yes')
    node.check_alive()


def main() -> int:
    tests = {test.__name__: test for test in (
        snapshot_needs_no_space, freeing_space_waits_for_a_snapshot, snapshot_is_given_up_before_writes_fill_the_disk)}

    def run(name: str) -> None:
        with Nodes(1, os.path.abspath(sys.argv[1])) as nodes:
            tests[name](SmallNode(nodes))
    return run_tests({name: functools.partial(run, name) for name in sys.argv[2:] or tests})


if __name__ == '__main__':
    sys.exit(main())
