#!/usr/bin/env python3
"""Replaces the programs of a running cluster, node by node, while a client writes; and goes back.

usage: upgrade_test.py BIN OLD_BIN

BIN and OLD_BIN hold lockstepd and lockstepctl, those in OLD_BIN of release 0.1 or 0.2. Every write that
was acknowledged must be there in the end. `scripts/try-upgrade` builds OLD_BIN. Speaks TAP.
"""

import os
import subprocess
import sys
import threading
import time

from nodes import Nodes, run_tests

MEMBERS = [1, 2, 3]


class Writer:
    """Puts one key after the other, each until somebody acknowledges it, on a thread of its own."""

    def __init__(self, nodes: Nodes) -> None:
        self.acknowledged = 0
        self.longest_s = 0.0  # without an acknowledged write
        self._nodes = nodes
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._write)

    def __enter__(self) -> 'Writer':
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ends.set()
        self._thread.join()

    def _write(self) -> None:
        last = time.monotonic()
        command = [os.path.join(self._nodes.programs, 'lockstepctl'), '--timeout', '5s', '--endpoints',
                   ','.join(self._nodes.client.values()), 'put']
        while not self._ends.is_set():
            number = str(self.acknowledged)
            run = subprocess.run([*command, f'w-{number}', number], stdin=subprocess.DEVNULL,
                                 stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=False)
            if run.returncode == 0:
                self.acknowledged += 1
                self.longest_s = max(self.longest_s, time.monotonic() - last)
                last = time.monotonic()


def start_all(nodes: Nodes, programs: str) -> None:
    for node in MEMBERS:
        nodes.start(node, MEMBERS, programs)
    nodes.put('before', 'x')
    for node in MEMBERS:
        nodes.wait(f'node {node} serves', lambda node=node: nodes.get(node, 'before') == 'x')


def replace(nodes: Nodes, node: int, writer: Writer, programs: str | None = None) -> None:
    """The routine of docs/operate/upgrades.md: stop, start with the other programs, wait until it follows."""
    nodes.stop(node)
    if programs is not None:
        run = downgrade(nodes, node)
        assert run.returncode == 0, run.stderr
    seen = writer.acknowledged
    nodes.wait('writes go on without the node', lambda: writer.acknowledged > seen + 3)
    last = writer.acknowledged - 1
    nodes.start(node, MEMBERS, programs)
    nodes.wait(f'node {node} follows', lambda: nodes.get(node, f'w-{last}') == str(last))


def downgrade(nodes: Nodes, node: int) -> subprocess.CompletedProcess:
    return subprocess.run([os.path.join(nodes.programs, 'lockstepctl'), 'downgrade', '--data-dir',
                           os.path.join(nodes.folder, str(node))],
                          stdin=subprocess.DEVNULL, capture_output=True, check=False, text=True)


def expect_all(nodes: Nodes, writer: Writer) -> None:
    assert writer.acknowledged > 0
    for node in nodes.running:
        for first in range(0, writer.acknowledged, 100):
            keys = [f'w-{number}' for number in range(first, min(first + 100, writer.acknowledged))]
            found = nodes.ctl(node, 'get', *keys)['keys']
            lost = [key for key, value in zip(keys, found, strict=True) if value is None]
            assert not lost, f'node {node} lacks {lost}'
    print(f'# {writer.acknowledged} writes; longest without one: {writer.longest_s:.2f} s')


def upgrades(programs: str, old: str) -> None:
    """Three nodes become nodes of BIN. After that there is no way back, and they say so."""
    formats = subprocess.check_output([os.path.join(old, 'lockstepd'), '--version'], text=True)
    with Nodes(3, programs) as nodes:
        start_all(nodes, old)
        with Writer(nodes) as writer:
            for node in MEMBERS:
                replace(nodes, node, writer)
                found = 3 if 'state.db 3' in formats else 6
                assert f'event=format-raised file=state.db from={found} to=7' in nodes.log(node), nodes.log(node)
            time.sleep(2)  # an entry raises the cluster's rules
        expect_all(nodes, writer)
        nodes.stop(1)
        refused = downgrade(nodes, 1)
        assert refused.returncode == 4 and 'the cluster is at version 5' in refused.stderr, refused
        nodes.start(1, MEMBERS)
        nodes.wait('node 1 goes on as it is', lambda: nodes.get(1, 'w-0') == '0')


def goes_back(programs: str, old: str) -> None:
    """Two of three nodes are upgraded, and are to be what they were."""
    with Nodes(3, programs) as nodes:
        start_all(nodes, old)
        with Writer(nodes) as writer:
            for node in (1, 2):
                replace(nodes, node, writer)
            for node in (1, 2):
                replace(nodes, node, writer, old)
        expect_all(nodes, writer)


def roles_wait_for_the_upgrade(programs: str, old: str) -> None:
    """Under a leader of either release, the error names the next step."""
    version = subprocess.check_output([os.path.join(old, 'lockstepd'), '--version'], text=True)
    # A leader of 0.1 takes no forwarded request, so the cause is unknown until doctor compares the versions.
    under_old = 'lockstepctl doctor' if version.startswith('lockstepd 0.1.') else 'finish the upgrade'
    with Nodes(3, programs) as nodes:
        start_all(nodes, old)
        nodes.stop(1)
        nodes.start(1, MEMBERS)
        for leader, advice in ((1, 'finish the upgrade'), (2, under_old)):
            nodes.wait(f'node {leader} leads', lambda leader=leader: nodes.ctl(
                nodes.leader(), 'leader', 'transfer', str(leader))['ok'])
            nodes.wait('the advice', lambda advice=advice: advice in str(nodes.ctl(1, 'role', 'add', 'reader')))
        nodes.wait('the advice from an old member', lambda: 'finish the upgrade' in str(nodes.ctl(2, 'role', 'list')))


def main() -> int:
    if len(sys.argv) != 3:
        print(__doc__, file=sys.stderr)
        return 2
    return run_tests({test.__name__: lambda test=test: test(*sys.argv[1:])
                      for test in (upgrades, goes_back, roles_wait_for_the_upgrade)})


if __name__ == '__main__':
    sys.exit(main())
