"""Measures how fast a restarted follower catches up. scripts/measure-catch-up runs this with more writes."""

import time

from harness.membership import wait_all_converged
from harness.workload import ResidentMemory, Workload, env_int


def test_restarted_follower_catches_up(new_cluster, build_dir):
    writes, value_bytes = env_int('LOCKSTEP_CATCH_UP_WRITES', 3000), env_int('LOCKSTEP_CATCH_UP_BYTES', 100)
    cluster = new_cluster(3, flags=[]).start()
    leader = cluster.leader()
    follower = cluster.others(leader)[0]
    client = Workload(build_dir, cluster)
    assert client.put('first', b'v' * value_bytes) == 'ok'
    follower.kill()
    start = time.monotonic()
    with ResidentMemory(leader) as memory:
        client.fill(writes, value_bytes)
    print(f'{writes} writes of {value_bytes} bytes without node {follower.id}: {time.monotonic() - start:.3f} s; '
          f'leader memory: {memory}')

    def seconds_until(condition):
        while not condition():
            assert follower.is_running() and time.monotonic() - start < 120
            time.sleep(0.005)  # wait() is too coarse for this measurement
        return time.monotonic() - start

    status = leader.status()
    start = time.monotonic()
    with ResidentMemory(leader) as memory:
        follower.start(wait=False)
        ready = seconds_until(lambda: 'is ready' in follower.log())
        caught_up = seconds_until(lambda: client.applied_index(follower) >= status['commit_index'])
    source = 'a snapshot' if 'snapshot-installed' in follower.log() else 'the log'
    print(f'restart: ready after {ready:.3f} s, caught up by {source} after {caught_up:.3f} s; leader memory: {memory}')
    assert cluster.leader().id == status['leader_id']
    wait_all_converged(cluster)
