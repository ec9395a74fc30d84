"""Sends the same steps to etcd and to Lockstep, and compares the outcomes."""

import collections
import dataclasses
import re
import time
from typing import Any

from google.protobuf import text_format  # type: ignore[import]

import differential_old_etcd  # noqa: F401 (adds its rules)
from differential_calls import Failure, Outcome, Side, WatchStream
from differential_requests import Coverage, Generator, State, Step
from differential_rules import ACCEPTED, EVERY_VERSION, WITHHELD, Rule, Version, fails
from server_calls import STREAM_PATIENCE, Method

# etcd sends past events every 0.1 s.
REPLAY_SECONDS = 0.12
# Watches stay open for so many steps, and see their events live.
WATCH_STEPS = 60
# Watches are finished before these. Compaction races with the replay of events, and Lockstep deliberately cancels
# a watch that has lost its permission, which etcd does not.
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


class Tally:
    """What all rounds have seen."""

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

    def __init__(self, etcd: Side, lockstep: Side, version: Version, seed: int, tally: Tally) -> None:
        self.sides = [etcd, lockstep]
        self.seed = seed
        self.tally = tally
        self.withheld = [each for each in WITHHELD if version < each.before]
        self.accepted = [each for each in ACCEPTED if version < each.before]
        self.state = State()
        self.watches: list[OpenWatch] = []
        self.diverged = False

    def run(self, count: int) -> None:
        """Ends early if the states of the servers may have diverged."""
        steps = filter(self.is_sent, Generator(self.sides[0].methods, self.seed, self.state).steps())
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
            self.tally.rules[rule] += 1
        # An old etcd lacks some fields and methods: for these it is enough that they are generated.
        if rule is None or rule.before != EVERY_VERSION:
            self.tally.coverage.note(step)
        return rule is None

    def send(self, number: int, step: Step) -> None:
        if step.method == 'Watch':
            streams = [WatchStream(side, step) for side in self.sides]
            self.watches.append(OpenWatch(number, step, streams, time.monotonic() + REPLAY_SECONDS))
            return
        etcd, lockstep = (side.send(step) for side in self.sides)
        if not self.judge(number, step, etcd, lockstep):
            both_fail = fails(etcd) and fails(lockstep)
            is_lost = any(fails(each) and each[-1].code in ('UNAVAILABLE', 'DEADLINE_EXCEEDED')
                          for each in (etcd, lockstep))
            self.diverged = is_lost or not (both_fail or step.method in READS)
        if not fails(etcd):
            self.state.learn(step, etcd[0])

    def finish(self, watch: OpenWatch) -> None:
        """No response tells that all events have come, so this waits until both servers have sent the same."""
        time.sleep(max(0, watch.replayed_at - time.monotonic()))
        deadline = time.monotonic() + STREAM_PATIENCE
        while time.monotonic() < deadline:
            # A request for progress goes unanswered while a watcher is behind.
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
        self.judge(watch.number, watch.step, *(stream.outcome() for stream in watch.streams))
        self.tally.events += sum(len(each.events) for responses in watch.streams[0].by_watcher.values()
                                 for each in responses)
        for stream in watch.streams:
            stream.stream.cancel()

    def explain(self, step: Step, etcd: Outcome, lockstep: Outcome) -> list[Rule] | None:
        """The accepted differences between the outcomes, or None if there is another one."""
        used = []
        for rule in self.accepted:
            if etcd == lockstep:
                break
            rest = rule.function(step, self.state, etcd, lockstep)
            if rest is not None and rest != (etcd, lockstep):
                etcd, lockstep = rest
                used.append(rule)
        return used if etcd == lockstep else None

    def judge(self, number: int, step: Step, etcd: Outcome, lockstep: Outcome) -> bool:
        self.tally.sent[step.method] += 1
        if fails(etcd):
            self.tally.errors.add(etcd[-1])
        else:
            self.tally.succeeded[step.method] += 1
        used = self.explain(step, etcd, lockstep)
        self.tally.rules.update(used or [])
        if used is None:
            state = (f'  revision {self.state.revision}, compacted {self.state.compacted}, '
                     f'auth enabled: {self.state.auth_enabled}, alarms: {sorted(self.state.alarms)}')
            self.tally.differences.append(Difference(self.seed, number, step, state, etcd, lockstep))
        return used is not None
