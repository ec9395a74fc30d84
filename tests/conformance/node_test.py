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

import run  # noqa: E402
from harness import Cluster, ServedCluster  # noqa: E402
from server_calls import Server  # noqa: E402


def run_simulated(programs: str, simulator: str) -> int:
    """Runs the cases that real nodes pass, except those of /metrics, which simulated members do not serve."""
    with ServedCluster(programs) as cluster:
        cluster.serve(Path(simulator).resolve(), '--faults', 'none')
        servers = [Server(member.client) for member in cluster]
        version = cluster[1].call('maintenance/status')['version']
        cases = run.all_cases()
        differences = run.read_differences(str(HERE / 'differences.txt'), cases)
        cases = {name: case for name, case in cases.items()
                 if name not in differences and not name.startswith('http: metrics:')
                 and not run.reason_to_skip(case, version, len(servers), spare_etcd=False)}
        code = run.run(servers, cases, {}, spare_etcd=False, directory=str(cluster.directory))
        cluster.finish()  # fails if an oracle has failed
        return code


def main() -> int:
    if len(sys.argv) > 2:
        return run_simulated(sys.argv[1], sys.argv[2])
    # The nodes keep the default election timeout, because the minimum TTL of a lease depends on it.
    with Cluster(sys.argv[1], 3, flags=[]) as cluster:
        cluster.start().put('ready', '')
        cluster.leader()
        return subprocess.call([sys.executable, HERE / 'run.py', '--endpoint', cluster.endpoints(),
                                '--differences', HERE / 'differences.txt'])


if __name__ == '__main__':
    sys.exit(main())
