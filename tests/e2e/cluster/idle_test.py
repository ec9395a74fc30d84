"""An idle member wakes only for heartbeats and a few slow timers, and does not read its disk."""

import collections
import contextlib
import time
from pathlib import Path

import pytest

from harness import AUTHORITY, ETCD_MODE, NATIVE, wait
from harness.member import Member

SECONDS = 10
# Rare heartbeats and pings, so that any other timer stands out.
SLOW_TIMING = {NATIVE: ['--heartbeat-ms=1000', '--election-timeout-ms=3000'],
               ETCD_MODE: ['--heartbeat-interval=1000', '--election-timeout=5000']}
PEER_TLS = ['--peer-cert-file=node.pem', '--peer-key-file=node.key', '--peer-trusted-ca-file=ca.pem']
# A leader needs about 10. Any timer of 100 ms would exceed this.
WAKE_UPS_PER_SECOND_MAX = 17


def wake_ups(member: Member) -> collections.Counter[str]:
    """Counts how often the threads of each name have gone to sleep. A busy machine does not add to that."""
    counts: collections.Counter[str] = collections.Counter()
    for task in Path(f'/proc/{member.process.pid}/task').iterdir():
        with contextlib.suppress(OSError):  # the thread has exited
            status = dict(line.split(':\t', 1) for line in (task / 'status').read_text().splitlines() if ':\t' in line)
            counts[status['Name']] += int(status['voluntary_ctxt_switches'])
    return counts


@pytest.mark.parametrize('mode, scheme', [(NATIVE, 'http'), (ETCD_MODE, 'https')])
def test_idle_members_rarely_wake(new_cluster, mode: str, scheme: str) -> None:
    # With little memory, its use is measured most often.
    ceiling = '--memory-bytes-max=256MiB' if mode == NATIVE else '--lockstep-settings=memory-bytes-max=256MiB'
    cluster = new_cluster(3, mode, flags=[*SLOW_TIMING[mode], ceiling], peer_scheme=scheme)
    if scheme == 'https':
        cluster.certificates.make('ca', extensions=AUTHORITY)
        cluster.certificates.make('node', 'ca')
        cluster.flags += PEER_TLS
    cluster.start().leader().put('k')

    def is_idle() -> bool:
        began = time.monotonic()
        before = [wake_ups(member) for member in cluster]
        time.sleep(SECONDS)
        counts = [wake_ups(member) - earlier for member, earlier in zip(cluster, before)]
        print(counts)
        allowed = WAKE_UPS_PER_SECOND_MAX * (time.monotonic() - began)
        return all(sum(each.values()) <= allowed and each['state'] == 0 for each in counts)
    wait('members that rarely wake, and leave state.db alone', is_idle, timeout=6 * SECONDS)
