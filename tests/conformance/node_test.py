#!/usr/bin/env python3
"""Compares a cluster of three nodes with etcd: all cases of run.py, but for the differences that are known.

usage: node_test.py BIN

BIN holds lockstepd and lockstepctl. Needs python3-grpcio, and is skipped without it. Speaks TAP.
"""

import importlib.util
import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), 'e2e'))

from nodes import Nodes  # noqa: E402


def main() -> int:
    if importlib.util.find_spec('grpc') is None:
        print('1..0 # SKIP there is no python3-grpcio')
        return 0
    with Nodes(3, sys.argv[1]) as nodes:
        # The shortest leases depend on the time of an election.
        for node in nodes.client:
            nodes.start(node, list(nodes.client), timing=[])
        nodes.put('ready', '')
        nodes.leader()
        endpoints = ','.join(nodes.client.values())
        return subprocess.run([sys.executable, os.path.join(HERE, 'run.py'), '--endpoint', endpoints,
                               '--differences', os.path.join(HERE, 'differences.txt')], check=False).returncode


if __name__ == '__main__':
    sys.exit(main())
