"""The clients' history stays linearizable while members are killed and paused.

LOCKSTEP_FAILURE_ROUNDS sets the number of failures, and LOCKSTEP_HISTORY a file for the history.
"""

import time

from harness.membership import wait_all_converged
from harness.workload import Workload, env_int, print_durations

FAILURES = ['leader killed'] * 3 + ['follower killed', 'leader paused', 'all restarted']


def test_linearizable_while_members_are_killed_and_paused(new_cluster, build_dir):
    rounds = max(1, env_int('LOCKSTEP_FAILURE_ROUNDS', 12))
    # The limits are small, so that checkpoints and compactions happen between failures.
    cluster = new_cluster(3, flags=['--election-timeout-ms=1000', '--checkpoint-entries=500', '--entries-retained=100'])
    cluster.start().leader()
    workload = Workload(build_dir, cluster).start_mixed()
    outages: dict[str, list[float]] = {}
    for number in range(rounds):
        failure = FAILURES[number % len(FAILURES)]
        leader = cluster.leader()
        time.sleep(0.2 + 0.037 * (number % 7))
        assert cluster.running() == cluster.members
        victim = cluster.others(leader)[0] if failure == 'follower killed' else leader
        {'leader paused': victim.pause, 'all restarted': cluster.kill}.get(failure, victim.kill)()
        failed_at = time.monotonic()
        if failure == 'all restarted':
            cluster.start()
        outages.setdefault(failure, []).append(workload.wait_write(failed_at))
        if failure == 'leader paused':
            time.sleep(0.3)
            victim.resume()
        elif failure != 'all restarted':
            victim.start()
    time.sleep(0.5)
    workload.stop()
    wait_all_converged(cluster)
    for failure, seconds in outages.items():
        print_durations(f'{failure}, time to the next write', seconds)
    assert workload.assert_linearizable() > 20 * rounds, 'too little load to prove anything'
