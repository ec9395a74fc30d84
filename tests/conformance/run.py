#!/usr/bin/env python3
"""Checks that servers respond to clients as etcd does."""

import argparse
import fnmatch
import importlib
import os
import re
import sys
import tempfile
import time
from typing import Any

import grpc  # type: ignore[import]

from case_runner import CaseRunner
from notation import Case
from server_calls import Method, Server, methods

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))

# Tables of cases, in the order in which they are run.
AREAS = ('range', 'put', 'txn', 'compact', 'watch', 'lease', 'kubernetes', 'cluster', 'lock',
         'auth', 'http')

USAGE = """The expected responses are those of a real etcd. Each case uses its own keys, so existing keys are kept.
However, the cases compact the store, and no other client may write to it during the run. The store must
have no users, because the cases create and delete users.

Output: TAP. Exit code: 0 all is as expected; 1 something differs; 2 bad usage, or no server responds."""


def all_cases() -> dict[str, Case]:
    found = {}
    for area in AREAS:
        for case in importlib.import_module(area + '_cases').CASES:
            name = f'{area}: {case.name}'
            assert name not in found, f'two cases are called {name!r}'
            found[name] = case
    return found


def read_differences(path: str, known: dict[str, Case]) -> dict[str, str]:
    """Returns the reason for each known difference, by case name."""
    reasons: dict[str, str] = {}
    name = ''
    with open(path, encoding='utf-8') as file:
        for number, line in enumerate(file, 1):
            if line.startswith('#') or not line.strip():
                continue
            if line[0].isspace():
                if not name:
                    raise ValueError(f'{path}:{number}: this reason belongs to no case')
                reasons[name] = f'{reasons[name]} {line.strip()}'.strip()
                continue
            name = line.strip()
            if name not in known:
                raise ValueError(f'{path}:{number}: there is no case {name!r}')
            reasons[name] = ''
    for name, reason in reasons.items():
        if not reason:
            raise ValueError(f'{path}: {name!r} has no reason')
    return reasons


def parse_version(version: str) -> tuple[int, ...]:
    if not re.fullmatch(r'\d+(\.\d+)+', version):
        raise ValueError(f'Invalid etcd version: {version!r}')
    return tuple(int(part) for part in version.split('.'))


def reached(version: str, firsts: str) -> bool:
    """Whether `version` is at least its series' entry: '3.5.25 3.6.6' includes 3.5.26 and 3.7.0, but not 3.6.5."""
    own = parse_version(version)
    series = [parse_version(first) for first in firsts.split()]
    same = [first for first in series if first[:2] == own[:2]]
    return own >= (same[0] if same else series[-1])


def reason_to_skip(case: Case, version: str, servers: int, spare_etcd: bool) -> str:
    if case.breaks_etcd and spare_etcd and not reached(version, '3.7'):
        return 'makes the members of an etcd cluster diverge'
    if case.members > servers:
        return f'needs {case.members} servers'
    if case.since and not reached(version, case.since):
        return f'applies to etcd since {case.since.replace(" ", ", ")}'
    if case.before and reached(version, case.before):
        return f'applies to etcd before {case.before.replace(" ", ", ")}'
    return ''


def parse() -> tuple[argparse.Namespace, dict[str, Case], dict[str, str]]:
    parser = argparse.ArgumentParser(description=__doc__, epilog=USAGE, allow_abbrev=False,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--endpoint', metavar='HOST:PORT,...',
                        help='Client addresses of one server, or of several members to use in rotation.')
    parser.add_argument('--only', metavar='PATTERN', default='',
                        help='Run the cases whose names contain PATTERN. * matches any text.')
    parser.add_argument('--list', action='store_true', help='Print the names of the cases, and run none.')
    parser.add_argument('--spare-etcd', action='store_true',
                        help='Skip the cases that make the members of a real etcd cluster diverge, because of a bug '
                             'in etcd up to 3.6. A single member is not affected.')
    parser.add_argument('--differences', metavar='FILE',
                        help='Cases in which the server may differ. A line has the name of a case, and the '
                             'indented lines after it the reason. A listed case that passes is an error.')
    options = parser.parse_args()
    cases = all_cases()
    try:
        reasons = read_differences(options.differences, cases) if options.differences else {}
    except (OSError, ValueError) as error:
        parser.error(str(error))
    chosen = {name: case for name, case in cases.items() if fnmatch.fnmatchcase(name, f'*{options.only}*')}
    if not chosen:
        parser.error(f'no case has {options.only!r} in its name')
    if not options.list and not options.endpoint:
        parser.error('--endpoint is missing')
    for address in options.endpoint.split(',') if options.endpoint else ():
        if not re.fullmatch(r'.+:\d{1,5}', address):
            parser.error(f'--endpoint: {address!r} is not HOST:PORT')
    return options, chosen, reasons


def preflight(servers: list[Server], known: dict[str, Method]) -> tuple[str, int]:
    """Returns the version and the leader's index. Raises ValueError if the cases cannot run on these servers."""
    def call(server: Server, name: str) -> Any:
        return known[name].call(server.channel)(known[name].request(), timeout=10)

    try:
        statuses = [call(server, 'Status') for server in servers]
        leaders = [i for i, status in enumerate(statuses) if status.leader == status.header.member_id]
    except grpc.RpcError as error:
        raise ValueError(f'Status failed: {error.details()}') from error
    parse_version(statuses[0].version)
    if not leaders:
        raise ValueError('None of the servers is the leader.')
    try:
        users = call(servers[0], 'UserList').users
    except grpc.RpcError as error:
        if error.code() != grpc.StatusCode.UNIMPLEMENTED:
            raise ValueError(f'UserList failed: {error.details()}') from error
        users = []
    if users:
        raise ValueError(f'The store has users, and the cases would delete them: {", ".join(users)}')
    return statuses[0].version, leaders[0]


def run(servers: list[Server], cases: dict[str, Case], reasons: dict[str, str], spare_etcd: bool,
        directory: str) -> int:
    known = methods(ROOT, directory)
    try:
        version, leader = preflight(servers, known)
    except ValueError as error:
        print(f'Bail out! {error}')
        return 2
    print(f'1..{len(cases)}\n# etcd {version}', flush=True)
    failed = 0
    run_prefix = f'conformance/{time.time_ns():x}/'
    for number, (name, case) in enumerate(cases.items(), 1):
        skip = reason_to_skip(case, version, len(servers), spare_etcd)
        if skip:
            print(f'ok {number} - {name} # SKIP {skip}', flush=True)
            continue
        first = leader if case.leader else number % len(servers)
        prefix = (b'\xff' * 16 if case.last_keys else b'') + f'{run_prefix}{number}/'.encode()
        failure = CaseRunner(known, servers[first:] + servers[:first], prefix).run(case)
        known_to_differ = f' # TODO {reasons[name]}' if failure and name in reasons else ''
        if not failure and name in reasons:
            failure = 'The case passes: remove it from the list of differences.'
        failed += bool(failure and not known_to_differ)
        print(f'{"not ok" if failure else "ok"} {number} - {name}{known_to_differ}')
        print(''.join(f'#   {line[:3000]}\n' for line in (failure or '').splitlines()), end='', flush=True)
    return 1 if failed else 0


def main() -> int:
    options, cases, reasons = parse()
    if options.list:
        print('\n'.join(cases))
        return 0
    with tempfile.TemporaryDirectory() as directory:
        servers = [Server(address) for address in options.endpoint.split(',')]
        return run(servers, cases, reasons, options.spare_etcd, directory)


if __name__ == '__main__':
    sys.exit(main())
