#!/usr/bin/env python3
"""Sends the same seeded random requests to etcd and to Lockstep, and compares responses and errors.

The requests are divided into rounds. Each round has new servers and the next seed, so `--seed S` with the seed that
a difference names repeats it in the first round. differential_rules.py lists what is not sent and which differences
are accepted, and differential_old_etcd.py does so for etcd before 3.6. The data directories are in TMPDIR. Prints TAP.
"""

import argparse
import contextlib
import os
import re
import sys
import tempfile
from typing import Iterator

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), 'e2e'))

from differential_calls import Target  # noqa: E402
from differential_compare import Round, Stats  # noqa: E402
from differential_rules import ACCEPTED, EVERY_VERSION, WITHHELD, Version, fails  # noqa: E402
from harness import ETCD_MODE, REAL_ETCD, ROOT, Cluster, run  # noqa: E402
from server_calls import Method, methods  # noqa: E402

ROUND_REQUESTS = 2000
PLANTED_REQUESTS = 300


def version_of(etcd: str) -> Version:
    text = run(etcd, '--version').stdout
    found = re.search(r'(\d+)\.(\d+)\.(\d+)', text)
    assert found, f'no version in: {text}'
    return tuple(map(int, found.groups()))


def dotted(version: Version) -> str:
    return '.'.join(map(str, version))


class Runner:
    def __init__(self, etcd: str, programs: str, known: dict[str, Method]) -> None:
        self.etcd, self.programs = etcd, programs
        self.version = version_of(etcd)
        self.methods = known

    @contextlib.contextmanager
    def server(self, mode: str, *flags: str) -> Iterator[Target]:
        with Cluster(self.programs, 1, mode, flags=['--bcrypt-cost=4', '--auth-token-ttl=3600']) as cluster:
            member = cluster[1]
            program, *arguments = member.command(*flags)
            member.spawn(self.etcd if mode == REAL_ETCD else program, *arguments)
            member.retry('kv/range', {'key': 'YQ=='})
            target = Target(member.client, self.methods)
            with target.server.channel:
                yield target
            if not member.is_running():
                comment(f'{mode} has exited:', *(line[:300] for line in member.log().splitlines()[-20:]))

    def run(self, seed: int, requests: int, *lockstep_flags: str) -> Stats:
        stats = Stats(self.methods)
        for number, done in enumerate(range(0, requests, ROUND_REQUESTS)):
            with self.server(REAL_ETCD) as etcd, self.server(ETCD_MODE, *lockstep_flags) as lockstep:
                Round(etcd, lockstep, self.version, seed + number, stats).run(min(ROUND_REQUESTS, requests - done))
        return stats


def comment(*lines: str) -> None:
    for line in lines:
        print(f'# {line}', flush=True)


def summarize(stats: Stats, version: Version) -> None:
    comment(f'etcd {dotted(version)}: {stats.sent.total()} requests, of which {stats.succeeded.total()} succeeded; '
            f'{len(stats.errors)} distinct errors; {stats.events} watch events')
    for title, rules in (('not sent', WITHHELD), ('accepted', ACCEPTED)):
        for rule in (each for each in rules if version < each.before):
            versions = '' if rule.before == EVERY_VERSION else f' (etcd before {dotted(rule.before)})'
            comment(f'{title} {stats.rules[rule]} times: {rule.name}{versions}: {rule.reason}')


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('bin', help='the directory of lockstepd')
    parser.add_argument('--etcd', help='the reference; by default the one in PATH')
    parser.add_argument('--requests', type=int, default=3000)
    parser.add_argument('--seed', type=int, default=1)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix='lockstep-test-') as directory:
        etcd = os.path.abspath(options.etcd) if options.etcd else 'etcd'
        runner = Runner(etcd, options.bin, methods(str(ROOT), directory))
        stats = runner.run(options.seed, options.requests)
        planted = runner.run(1, PLANTED_REQUESTS, '--max-txn-ops=2')
    summarize(stats, runner.version)
    # Maps each case to its failure messages.
    cases = {
        'Lockstep responds as etcd does': [line for each in stats.differences for line in each.lines()],
        'every method, field and enum value is generated': sorted(stats.coverage.missing),
        'every method succeeds at least once': sorted(set(stats.sent) - set(stats.succeeded)),
        'another --max-txn-ops is found': [] if any(
            fails(each.lockstep, 'too many operations') for each in planted.differences) else ['it was not found'],
    }
    print(f'1..{len(cases)}')
    for number, (name, failures) in enumerate(cases.items(), 1):
        print(f'{"not ok" if failures else "ok"} {number} - {name}')
        comment(*failures)
    return 1 if any(cases.values()) else 0


if __name__ == '__main__':
    sys.exit(main())
