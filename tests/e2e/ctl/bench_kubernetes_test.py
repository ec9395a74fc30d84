#!/usr/bin/env python3
"""What the Kubernetes workload of lockstep-bench leaves in a real node.

usage: bench_kubernetes_test.py BIN

BIN holds lockstepd, lockstepctl and lockstep-bench. Speaks TAP.
"""

import json
import os
import subprocess
import sys
import zlib

from kv_calls import Calls
from nodes import Nodes, run_tests


def ratio(data):
    return len(data) / len(zlib.compress(data))


def it_updates_lists_watches_and_compacts(programs):
    with Nodes(1, programs) as nodes:
        nodes.start(1, [1])
        call = Calls(nodes)
        run = subprocess.run([os.path.join(programs, 'lockstep-bench'), 'run', '--api', 'etcd', '--endpoints',
                              nodes.client[1], '--op', 'kubernetes', '--fill', '--keys', '250', '--rate', '300',
                              '--compact-every', '2s', '--warmup', '0s', '--duration', '7s', '--timeout', '1m',
                              '--json'], capture_output=True, text=True, check=False, timeout=300)
        assert run.returncode == 0, run
        result = json.loads(run.stdout.splitlines()[-1])
        assert result['compactions'] >= 1 and result['events'] > result['operations'], result
        assert result['by_op']['list']['max_us'] > 0, result
        assert 'compacted' in call.error('Range', key=b'k', revision=2)

        pods = [each.value for each in call('Range', key=b'k', range_end=b'l').kvs]
        assert len(pods) == 250 and 4000 <= min(map(len, pods)) < 6000 and 18_000 < max(map(len, pods)) <= 20_000
        assert all(3.3 < ratio(pod) < 4.7 for pod in pods) and ratio(b''.join(pods)) < 4.7, ratio(b''.join(pods))
        assert {len(each.value) for each in call('Range', key=b'c', range_end=b'd').kvs} == {500}


if __name__ == '__main__':
    sys.exit(run_tests({'it updates, lists, watches and compacts':
                        lambda: it_updates_lists_watches_and_compacts(sys.argv[1])}))
