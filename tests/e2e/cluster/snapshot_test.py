"""A snapshot transfer under load resumes after a broken connection, and after a crash of the follower.

scripts/measure-snapshot runs this with a gigabyte.
"""

import time

from harness import MIB
from harness.membership import wait_ready
from harness.workload import ResidentMemory, Workload, env_int

KEYS = env_int('LOCKSTEP_SNAPSHOT_KEYS', 2000)
VALUE_BYTES = env_int('LOCKSTEP_SNAPSHOT_BYTES', 4000)
BYTES_PER_SECOND = env_int('LOCKSTEP_SNAPSHOT_RATE', 2_000_000)
BASELINE_SECONDS = env_int('LOCKSTEP_SNAPSHOT_SECONDS', 2)
DATA_BYTES = KEYS * VALUE_BYTES
HISTORY_BYTES_PER_PUT = 140  # approximately


def print_write_rate(phase, workload, since):
    puts = workload.write_stats(since)
    rate = puts.done / (time.monotonic() - since)
    print(f'{phase}: {rate:.0f} writes per second, the slowest took {puts.slowest * 1000:.0f} ms')
    return rate


def test_interrupted_snapshot_resumes_under_load(new_cluster, build_dir):
    cluster = new_cluster(3, flags=['--entries-retained=100', '--checkpoint-entries=500',
                                    f'--snapshot-part-bytes={min(DATA_BYTES // 100, MIB)}',
                                    f'--snapshot-bytes-per-second={BYTES_PER_SECOND}']).start()
    follower = cluster.others(cluster.leader())[0]
    follower.kill()
    workload = Workload(build_dir, cluster)
    start = time.monotonic()
    workload.fill_random(KEYS, VALUE_BYTES)
    print(f'{KEYS} keys of {VALUE_BYTES} bytes written in {time.monotonic() - start:.2f} s')
    workload.start_puts(16)
    time.sleep(1 + BASELINE_SECONDS)
    baseline = print_write_rate('before', workload, time.monotonic() - BASELINE_SECONDS)
    leader = cluster.leader()
    leader.wait('a compacted log', lambda: leader.status().get('first_index', 0) > 100)

    def bytes_read():
        return leader.metrics().get('lockstep_snapshot_read_bytes_total', 0)

    start = time.monotonic()
    with ResidentMemory(leader) as leader_memory:
        follower.start()
        follower.wait('30 % of the snapshot', lambda: bytes_read() >= 0.3 * DATA_BYTES, 300)
        follower.pause()
        time.sleep(3)  # its connections time out
        follower.resume()
        follower.wait('60 % of the snapshot', lambda: bytes_read() >= 0.6 * DATA_BYTES, 300)
        snapshot_bytes_max = DATA_BYTES + workload.write_stats().done * HISTORY_BYTES_PER_PUT
        follower.kill()
        restart = time.monotonic()
        wait_ready(follower.start())
        ready = time.monotonic() - restart
        with ResidentMemory(follower) as follower_memory:
            follower.wait_log('snapshot-installed', 300)
    rate = print_write_rate('during the transfer', workload, start)
    print(f'that is {rate / max(baseline, 1):.0%} of the rate before\n'
          f'installed after {restart - start:.2f} s, a kill -9, and {time.monotonic() - restart:.2f} s, of which the '
          f'restart took {ready:.2f} s; {bytes_read() / DATA_BYTES:.2f} times the data was read\n'
          f'leader memory: {leader_memory}\nfollower memory: {follower_memory}')
    if cluster.leader() is leader:  # a loaded machine may cause an election
        assert bytes_read() < 1.2 * snapshot_bytes_max, 'the transfer started over'
        assert leader.metrics()['lockstep_snapshots_resumed_total'] >= 1
    assert cluster.running() == cluster.members
