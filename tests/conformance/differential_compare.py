"""Sends the same steps to etcd and to Lockstep, and compares the outcomes."""

import collections
import dataclasses
import re
import time
from typing import Any

from google.protobuf import text_format  # type: ignore[import]

import differential_old_etcd  # noqa: F401 (adds its rules)
from differential_calls import Failure, Outcome, Target, WatchStream
from differential_requests import Coverage, Generator, State, Step
from differential_rules import ACCEPTED, EVERY_VERSION, WITHHELD, Rule, Version, fails
from server_calls import STREAM_TIMEOUT, Method

# etcd sends past events every 0.1 s.
REPLAY_SECONDS = 0.12
# Watches stay open for this number of steps, and see their events live.
WATCH_STEPS = 60
# Watches are finished before these methods. Compaction races with the replay of events, and Lockstep deliberately
# cancels a watch that has lost its permission, which etcd does not.
ENDS_WATCHES = {'Compact', 'AuthEnable', 'AuthDisable', 'UserDelete', 'UserChangePassword', 'UserRevokeRole',
                'RoleDelete', 'RoleGrantPermission', 'RoleRevokePermission'}
READS = {'Range', 'Watch', 'LeaseTimeToLive', 'LeaseLeases', 'LeaseKeepAlive', 'AuthStatus', 'UserGet', 'UserList',
         'RoleGet', 'RoleList'}


def abbreviate(run: re.Match[str]) -> str:
    return f'<{len(run[0]) // len(run[1])} x {run[1]}>'


def show(message: Any) -> str:
    if isinstance(message, Failure):
        return f'{message.code}: {message.text}'
    text: str = text_format.MessageToString(message, as_one_line=True)
    text = text.replace('cluster_id: 1 member_id: 1 ', '').replace(' raft_term: 1', '')
    return '{' + re.sub(r'(.{1,100}?)\1{19,}', abbreviate, text) + '}'


@dataclasses.dataclass
class Difference:
    seed: int
    number: int
    step: Step
    state: str
    etcd: Outcome
    lockstep: Outcome

    def lines(self) -> list[str]:
        lines = [f'seed {self.seed}, request {self.number}: {self.step.method} by {self.step.caller}', self.state,
                 *(f'  request:  {show(each)}' for each in self.step.requests)]
        same = next((n for n, (one, other) in enumerate(zip(self.etcd, self.lockstep)) if one != other),
                    min(len(self.etcd), len(self.lockstep)))
        if same:
            lines.append(f'  after {same} equal responses:')
        for name, outcome in (('etcd:    ', self.etcd), ('Lockstep:', self.lockstep)):
            lines += [f'  {name} {show(each)}' for each in outcome[same:same + 3]] or [f'  {name} nothing']
        return lines


class Stats:
    """Counters and differences, accumulated over all rounds."""

    def __init__(self, methods: dict[str, Method]) -> None:
        self.coverage = Coverage(methods)
        self.sent: collections.Counter[str] = collections.Counter()
        self.succeeded: collections.Counter[str] = collections.Counter()
        self.events = 0
        self.errors: set[Failure] = set()
        self.rules: collections.Counter[Rule] = collections.Counter()
        self.differences: list[Difference] = []


@dataclasses.dataclass
class OpenWatch:
    number: int
    step: Step
    streams: list[WatchStream]
    replayed_at: float


class Round:
    """A sequence of steps for two servers that start empty."""

    def __init__(self, etcd: Target, lockstep: Target, version: Version, seed: int, stats: Stats) -> None:
        self.targets = [etcd, lockstep]
        self.seed = seed
        self.stats = stats
        self.withheld = [each for each in WITHHELD if version < each.before]
        self.accepted = [each for each in ACCEPTED if version < each.before]
        self.state = State()
        self.watches: list[OpenWatch] = []
        self.diverged = False

    def run(self, count: int) -> None:
        """Ends early if the states of the servers may have diverged."""
        steps = filter(self.is_sent, Generator(self.targets[0].methods, self.seed, self.state).steps())
        for number, step in zip(range(1, count + 1), steps):
            while self.watches and (step.method in ENDS_WATCHES or number > self.watches[0].number + WATCH_STEPS):
                self.finish(self.watches.pop(0))
            self.send(number, step)
            if self.diverged:
                return
        while self.watches:
            self.finish(self.watches.pop(0))

    def is_sent(self, step: Step) -> bool:
        rule = next((each for each in self.withheld if each.function(step, self.state)), None)
        if rule is not None:
            self.stats.rules[rule] += 1
        # An old etcd lacks some fields and methods: for these it is enough that they are generated.
        if rule is None or rule.before != EVERY_VERSION:
            self.stats.coverage.record(step)
        return rule is None

    def send(self, number: int, step: Step) -> None:
        if step.method == 'Watch':
            streams = [WatchStream(target, step) for target in self.targets]
            self.watches.append(OpenWatch(number, step, streams, time.monotonic() + REPLAY_SECONDS))
            return
        etcd, lockstep = (target.send(step) for target in self.targets)
        if not self.check(number, step, etcd, lockstep):
            both_fail = fails(etcd) and fails(lockstep)
            is_lost = any(fails(each) and each[-1].code in ('UNAVAILABLE', 'DEADLINE_EXCEEDED')
                          for each in (etcd, lockstep))
            self.diverged = is_lost or not (both_fail or step.method in READS)
        if not fails(etcd):
            self.state.record(step, etcd[0])

    def finish(self, watch: OpenWatch) -> None:
        """No response marks the end of the events, so this waits until both servers have sent the same events."""
        time.sleep(max(0, watch.replayed_at - time.monotonic()))
        deadline = time.monotonic() + STREAM_TIMEOUT
        while time.monotonic() < deadline:
            # A progress request gets no response while a watcher is unsynced.
            for stream in watch.streams:
                stream.send('progress_request')
            time.sleep(0.005)
            if self.explain(watch.step, *(stream.outcome() for stream in watch.streams)) is not None:
                break
        for stream in watch.streams:
            stream.send('cancel_request', None)
        while (self.explain(watch.step, *(stream.outcome() for stream in watch.streams)) is None
               and time.monotonic() < deadline):
            time.sleep(0.005)
        self.check(watch.number, watch.step, *(stream.outcome() for stream in watch.streams))
        self.stats.events += sum(len(each.events) for responses in watch.streams[0].by_watcher.values()
                                 for each in responses)
        for stream in watch.streams:
            stream.stream.cancel()

    def explain(self, step: Step, etcd: Outcome, lockstep: Outcome) -> list[Rule] | None:
        """Returns the rules that account for all differences between the outcomes, or None if a difference remains."""
        used = []
        for rule in self.accepted:
            if etcd == lockstep:
                break
            rest = rule.function(step, self.state, etcd, lockstep)
            if rest is not None and rest != (etcd, lockstep):
                etcd, lockstep = rest
                used.append(rule)
        return used if etcd == lockstep else None

    def check(self, number: int, step: Step, etcd: Outcome, lockstep: Outcome) -> bool:
        self.stats.sent[step.method] += 1
        if fails(etcd):
            self.stats.errors.add(etcd[-1])
        else:
            self.stats.succeeded[step.method] += 1
        used = self.explain(step, etcd, lockstep)
        self.stats.rules.update(used or [])
        if used is None:
            state = (f'  revision {self.state.revision}, compacted {self.state.compacted}, '
                     f'auth enabled: {self.state.auth_enabled}, alarms: {sorted(self.state.alarms)}')
            self.stats.differences.append(Difference(self.seed, number, step, state, etcd, lockstep))
        return used is not None
