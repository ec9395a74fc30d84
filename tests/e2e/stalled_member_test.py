#!/usr/bin/env python3
"""A member whose disk stalls (injected by strace) harms only itself.

Usage: stalled_member_test.py DIRECTORY_OF_PROGRAMS
"""

import json
import os
import random
import signal
import sys
import urllib.request
from base64 import b64encode
from pathlib import Path

from disk_faults_test import failing
from nodes import Nodes, run_tests

MEMBERS = [1, 2, 3]
# Writes wait at 8 MiB behind a checkpoint.
FLAGS = ['--checkpoint-bytes', '1MiB', '--disk-stall-timeout-ms', '2000']
VALUE = b64encode(random.Random(1).randbytes(100_000)).decode()
PUTS = 200


def put(nodes, node, key):
    """Returns the revision. Fails if the put is refused or times out."""
    body = json.dumps({'key': b64encode(key.encode()).decode(), 'value': VALUE}).encode()
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(f'http://{nodes.client[node]}/v3/kv/put', body, timeout=60) as response:
        return int(json.load(response)['header']['revision'])


def writes_through_a_follower_survive_a_stalled_checkpoint(programs):
    with Nodes(3, programs) as nodes:
        for node in MEMBERS:
            nodes.start(node, MEMBERS, timing=FLAGS)
        nodes.put('k', 'v')
        nodes.stop(1)
        # strace counts for each thread; `when` is past the calls of the start.
        nodes.start(1, MEMBERS, failing(nodes, 'fdatasync', 'delay_exit=300000000:when=3+', '1/state.db-wal'), FLAGS)
        nodes.wait('node 1 leads', lambda: nodes.leader() == 1
                   or nodes.ctl(nodes.leader(), 'leader', 'transfer', '1')['ok'])
        strace = int(Path(f'/proc/{nodes.running[1].pid}/status').read_text().split('TracerPid:')[1].split()[0])
        try:
            revisions = [put(nodes, 2, f'k{number}') for number in range(PUTS)]
            assert revisions == list(range(revisions[0], revisions[0] + PUTS)), 'each put takes effect once'
            assert 'event=checkpoint-stalled' in nodes.log(1), nodes.log(1)
            assert nodes.leader() != 1
        finally:
            os.kill(strace, signal.SIGKILL)  # ends the delay
        assert put(nodes, 1, 'afterwards') == revisions[-1] + 1


def main():
    programs = os.path.abspath(sys.argv[1])
    return run_tests({test.__name__: lambda test=test: test(programs)
                      for test in (writes_through_a_follower_survive_a_stalled_checkpoint,)})


if __name__ == '__main__':
    sys.exit(main())
