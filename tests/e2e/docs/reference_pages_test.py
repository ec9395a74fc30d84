#!/usr/bin/env python3
"""The generated pages of docs/reference/ match the built programs.

usage: reference_pages_test.py SOURCE_ROOT BUILD_DIRECTORY
"""

import difflib
import functools
import re
import sys
from pathlib import Path

from nodes import run_tests

ROOT, BUILD = map(Path, sys.argv[1:])
sys.path.insert(0, str(ROOT / 'scripts'))

import reference_pages  # noqa: E402


def is_current(page):
    written = (reference_pages.PAGES / page).read_text().splitlines()
    generated = reference_pages.generate(page, BUILD).splitlines()
    difference = '\n'.join(difflib.unified_diff(written, generated, page, 'generated', n=0, lineterm=''))
    assert not difference, f'stale: run scripts/reference_pages.py\n{difference}'


def every_flag_is_listed():
    """Without the generator's parser, which might drop a flag from both sides of the comparison."""
    daemon, ctl = BUILD / 'server/lockstepd', BUILD / 'server/lockstepctl'
    commands: list[tuple[str, list]] = [('lockstepd.md', [daemon]), ('lockstepd-etcd.md', [daemon, 'etcd'])]
    commands += [('lockstepctl.md', [ctl, *name.split()[1:]]) for name, _ in reference_pages.commands_of(ctl)]
    for page, command in commands:
        first_cells = re.findall(r'^\| (`.*?) \|', (reference_pages.PAGES / page).read_text(), re.M)
        listed = re.findall(r'--[\w-]+', ' '.join(first_cells))
        flags = re.findall(r'^  (?:-\w,)?(--[\w-]+)', reference_pages.help_text(*command), re.M)
        assert flags and set(flags) - set(listed) <= {'--help'}, (command, set(flags) - set(listed))


def the_unit_restarts_as_documented():
    unit = (ROOT / 'server/packaging/lockstepd.service').read_text()
    pointless = re.findall(r'^\| (\d+) \|.*\| no \|$', (reference_pages.PAGES / 'exit-codes.md').read_text(), re.M)
    assert f'\nRestartPreventExitStatus={" ".join(pointless)}\n' in unit, pointless
    # systemd ignores this key in [Service].
    assert '\nStartLimitIntervalSec=0\n' in unit.partition('\n[Service]\n')[0]


if __name__ == '__main__':
    tests = {f'{page} is current': functools.partial(is_current, page) for page in reference_pages.GENERATORS}
    sys.exit(run_tests({**tests, 'every flag is listed': every_flag_is_listed,
                        'the unit restarts as documented': the_unit_restarts_as_documented}))
