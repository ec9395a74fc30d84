"""A cluster under load grows from one member to five, replaces each, and shrinks to one, while members are killed.

LOCKSTEP_HISTORY sets a file for the history.
"""

import random
import time

from harness import wait
from harness.membership import voter_ids, wait_voters
from harness.workload import KeyWriter, Workload, env_int, print_durations

ROUNDS = env_int('LOCKSTEP_CHURN_ROUNDS', 1)
KILLS_MAX = env_int('LOCKSTEP_CHURN_KILLS', 2)  # per change; 0 shows what the changes alone cost
SEED = env_int('LOCKSTEP_CHURN_SEED', 1)
REMOVED = 7


class Churn:
    def __init__(self, cluster, build_dir):
        self.cluster = cluster
        self.random = random.Random(SEED)
        self.voters = wait_voters(cluster[1].start(peers=[cluster[1]]))  # the node ID of each
        self.workload = Workload(build_dir, cluster).start_mixed()
        self.gaps: dict[str, list[float]] = {'grow': [], 'replace': [], 'shrink': []}
        self.kills = 0

    def run_round(self):
        while len(self.voters) < 5:
            self.change('grow')
        for member in list(self.voters):
            self.change('replace', leaving=member)
        while len(self.voters) > 1:
            self.change('shrink', leaving=self.random.choice(list(self.voters)))

    def join(self, replaced):
        member = next(each for each in self.cluster if each not in self.voters)
        member.wipe()
        flags = [f'--join-replaces={self.voters[replaced]}'] if replaced else []
        return member.start(*(f'--join={each.client}' for each in self.voters), *flags, peers=[], wait=False)

    def change(self, kind, leaving=None):
        """Requests a membership change, kills members while it is in progress, and waits for its completion."""
        start = time.monotonic()
        involved = list(self.voters) if kind == 'shrink' else [*self.voters, self.join(leaving)]
        remaining = [member for member in involved if member is not leaving]

        def request():
            if kind == 'shrink':  # a joining member retries on its own
                endpoints = ','.join(member.client for member in involved)
                self.cluster.ctl_json('--endpoints', endpoints, 'member', 'remove', self.voters[leaving],
                                      timeout='500ms')

        request()
        killed = self.kill_some(involved, start)
        self.voters = wait(f'the voters {remaining}', lambda: voter_ids(*remaining) or request())
        if leaving:
            assert leaving.wait_exit() == REMOVED
        self.workload.wait_write(time.monotonic(), 20)
        assert all(member.is_running() for member in remaining)
        self.gaps[kind].append(self.workload.write_stats(start).longest_gap)
        print(f'{kind:7} ({len(remaining)} voters) took {time.monotonic() - start:.3f} s, '
              f'longest gap between writes {self.gaps[kind][-1]:.3f} s, killed {killed}')

    def kill_some(self, members, start):
        killed = []
        due = start + self.random.uniform(0, 0.3)
        for _ in range(KILLS_MAX and self.random.randint(1, KILLS_MAX)):
            time.sleep(max(0, due - time.monotonic()))
            victim = self.random.choice(members)
            if victim.is_running():  # else it has been removed
                victim.kill()
                killed.append(victim)
                time.sleep(self.random.uniform(0, 0.4))
                victim.spawn(*victim.process.args)
            due = time.monotonic() + self.random.uniform(0.1, 1)
        self.kills += len(killed)
        return killed


def test_linearizable_while_members_are_replaced_and_killed(new_cluster, build_dir):
    # The log is short, so that new members receive a snapshot.
    cluster = new_cluster(10, flags=['--election-timeout-ms=500', '--heartbeat-ms=50', '--checkpoint-entries=50',
                                     '--entries-retained=10'])
    churn = Churn(cluster, build_dir)
    with KeyWriter(build_dir, cluster) as writer:
        writer.wait_writes(10)
        for _ in range(ROUNDS):
            churn.run_round()
    churn.workload.stop()
    writer.verify()
    print(f'{churn.kills} members killed')
    for kind, gaps in churn.gaps.items():
        print_durations(f'{kind}, longest gap between writes', gaps)
    assert churn.workload.assert_linearizable() > 1000, 'too little load to prove anything'
    churn.workload.assert_stale_read_is_detected()
