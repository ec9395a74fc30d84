#!/usr/bin/env python3
"""Runs all cases of run.py against a cluster of three nodes, and allows the differences in differences.txt.

usage: node_test.py BIN

BIN is the directory of lockstepd and lockstepctl. Prints TAP.
"""

import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'e2e'))

from harness import Cluster  # noqa: E402


def main() -> int:
    # The nodes keep the default election timeout, because the minimum TTL of a lease depends on it.
    with Cluster(sys.argv[1], 3, flags=[]) as cluster:
        cluster.start().put('ready', '')
        cluster.leader()
        return subprocess.call([sys.executable, HERE / 'run.py', '--endpoint', cluster.endpoints(),
                                '--differences', HERE / 'differences.txt'])


if __name__ == '__main__':
    sys.exit(main())
