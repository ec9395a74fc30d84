#!/usr/bin/env python3
"""Runs all cases of run.py against a cluster of three nodes, and allows the differences in differences.txt.

usage: node_test.py BIN [SIMULATOR]

BIN is the directory of lockstepd and lockstepctl. With SIMULATOR, the path of lockstep-sim, the cluster is a
simulated one. Prints TAP.
"""

import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'e2e'))

import optional_tools  # noqa: E402
from harness import Cluster, ServedCluster  # noqa: E402


def run_cases(cluster: Cluster) -> int:
    return subprocess.call([sys.executable, optional_tools.__file__, HERE / 'run.py', '--endpoint', cluster.endpoints(),
                            '--differences', HERE / 'differences.txt'])


def main() -> int:
    if len(sys.argv) > 2:
        with ServedCluster(sys.argv[1]) as served:
            served.serve(Path(sys.argv[2]).resolve(), '--faults', 'none')
            code = run_cases(served)
            served.finish()  # fails if an oracle has failed
            return code
    # The nodes keep the default election timeout, because the minimum TTL of a lease depends on it.
    with Cluster(sys.argv[1], 3, flags=[]) as cluster:
        cluster.start().put('ready', '')
        cluster.leader()
        return run_cases(cluster)


if __name__ == '__main__':
    sys.exit(main())
