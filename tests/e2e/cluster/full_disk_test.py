"""Clients fill small disks until writes are refused, and empty them again.

LOCKSTEP_DISK_MIB=1024 uses larger disks with the default settings, to show how much of the reserve is used.
"""

import contextlib
import random
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import MIB, can_mount, with_tmpfs
from harness.membership import wait_all_converged
from harness.process import Repeater
from harness.rpc import ALL_KEYS, Client
from harness.workload import Workload, env_int

LARGE_DISK_MIB = env_int('LOCKSTEP_DISK_MIB', 0)
INCOMPRESSIBLE = random.Random(1).randbytes(env_int('LOCKSTEP_VALUE_BYTES', 100_000))


class FreeSpace(Repeater):
    def __init__(self, cluster, interval=0.002):
        self.interval = interval
        self.disks = [f'/proc/{member.process.pid}/root{member.data_dir}' for member in cluster]
        self.minimum_mib = float('inf')

    def step(self):
        self.minimum_mib = min(self.minimum_mib, *(shutil.disk_usage(disk).free / MIB for disk in self.disks))


def value_of(key):
    return key.encode() + INCOMPRESSIBLE[len(key):]


def fill(client, prefix):
    """Returns the keys stored until puts were refused for a second, in which a full leader may step down."""
    keys: list[str] = []
    refusals = 0
    while refusals < 10:
        key = f'{prefix}.{len(keys)}'
        if (outcome := client.put(key, value_of(key))) == 'ok':
            keys.append(key)
            refusals = 0
        else:
            assert outcome == 'no-space'
            refusals += 1
            time.sleep(0.1)
    return keys


def read_and_delete(client, keys):
    for key in keys:
        assert client.get(key) == value_of(key)
        assert client.delete(key) == 'ok'


@pytest.mark.skipif(not can_mount(), reason='needs a mount namespace')
def test_full_cluster_is_read_emptied_and_refilled(new_cluster, build_dir):
    cluster = new_cluster(3, flags=[] if LARGE_DISK_MIB else ['--disk-reserve-mib=24', '--checkpoint-bytes=2000000'])
    for member in cluster:
        member.data_dir.mkdir()
        member.start(wrapper=with_tmpfs(member.data_dir, f'{LARGE_DISK_MIB or 64}m'))
    cluster.leader()
    writers = range(32 if LARGE_DISK_MIB else 4)

    def in_parallel(function, arguments):
        """Uses new clients, because opening a session must also work on a full disk."""
        def call(argument):
            with contextlib.closing(Workload(build_dir, cluster)) as client:
                return function(client, argument)
        with ThreadPoolExecutor(len(arguments)) as pool:
            return list(pool.map(call, arguments))

    with FreeSpace(cluster, 0.002 if LARGE_DISK_MIB else 0.1) as free:  # only printed
        for _ in range(3):
            keys = in_parallel(fill, writers)
            stored, when_full = sum(map(len, keys)), free.minimum_mib
            in_parallel(read_and_delete, keys)
            print(f'{stored} keys stored; least free space {when_full:.1f} MiB, {free.minimum_mib:.1f} after deletes')
            assert stored > 100, 'the deletes freed no space'
    wait_all_converged(cluster)
    assert not any('disk-failed' in member.log() for member in cluster)
    # Writes stop once no quorum has space, so the last member may never reach its reserve.
    assert sum('no-space' in member.log() for member in cluster) >= 2


@pytest.mark.skipif(not can_mount(), reason='needs a mount namespace')
def test_snapshot_stops_at_the_reserve_until_the_data_is_deleted(new_cluster):
    cluster = new_cluster(3, flags=['--disk-reserve-mib=8', '--checkpoint-bytes=2000000', '--entries-retained=1',
                                    '--snapshot-part-bytes=100000', '--snapshot-timeout-ms=500',
                                    '--snapshot-kept-ms=600000'])
    small = cluster[3]
    for member in cluster.others(small):
        member.start('--allow-empty-cluster=on')
    call = Client(cluster.leader())
    for number in range(30):
        call('Put', key=b'%d' % number, value=random.Random(number).randbytes(MIB))
    small.data_dir.mkdir()
    small.start(wrapper=with_tmpfs(small.data_dir, '24m'))
    with FreeSpace([small]) as free:
        small.wait_log('no space for the snapshot')
    assert free.minimum_mib >= 8

    call('Compact', revision=call('DeleteRange', **ALL_KEYS).header.revision)
    call('Defragment')  # ends only once the leader has dropped the rejected snapshot
    small.wait_log('snapshot-installed')
    cluster.wait_converged()
