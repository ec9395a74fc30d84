"""The generated pages of docs/reference/ match the built programs."""

import re
import sys

import pytest

from harness import ROOT

sys.path.append(str(ROOT / 'scripts'))
import reference_pages  # noqa: E402


@pytest.mark.parametrize('page', reference_pages.GENERATORS)
def test_page_is_current(page, build_dir):
    written = (reference_pages.PAGES / page).read_text()
    assert written == reference_pages.generate(page, build_dir), 'stale: run scripts/reference_pages.py'


def test_every_flag_is_listed(programs):
    """Avoids the generator's parser, which might drop a flag from both sides of the comparison."""
    daemon, ctl = programs / 'lockstepd', programs / 'lockstepctl'
    commands: list[tuple[str, list]] = [('lockstepd.md', [daemon]), ('lockstepd-etcd.md', [daemon, 'etcd'])]
    commands += [('lockstepctl.md', [ctl, *name.split()[1:]]) for name, _ in reference_pages.commands_of(ctl)]
    for page, command in commands:
        first_cells = re.findall(r'^\| (`.*?) \|', (reference_pages.PAGES / page).read_text(), re.M)
        listed = re.findall(r'--[\w-]+', ' '.join(first_cells))
        flags = re.findall(r'^  (?:-\w,)?(--[\w-]+)', reference_pages.help_text(*command), re.M)
        assert flags and set(flags) - set(listed) <= {'--help'}, (command, set(flags) - set(listed))


def test_systemd_unit_restarts_as_documented():
    unit = (ROOT / 'server/packaging/lockstepd.service').read_text()
    no_restart = re.findall(r'^\| (\d+) \|.*\| no \|$', (reference_pages.PAGES / 'exit-codes.md').read_text(), re.M)
    assert f'\nRestartPreventExitStatus={" ".join(no_restart)}\n' in unit
    # systemd ignores this key in [Service].
    assert '\nStartLimitIntervalSec=0\n' in unit.partition('\n[Service]\n')[0]
