"""Runs one scenario for scripts/lib/scenarios.sh, which provides the namespaces. Exits with 1 if a step fails.

usage: run_scenario.py SCENARIO PROGRAMS TOOLS GUEST DIRECTORY

A scenario is a generator that yields the name of each step before it runs it. The number of passed steps is written to
DIRECTORY/passed. All processes that a scenario starts exit with the PID namespace.
"""

import sys
import time
import traceback
from functools import partial
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path += [str(TESTS / name) for name in ('e2e', 'kubernetes', 'clients/kubernetes')]

import chart_checks  # noqa: E402
import fault_scenario  # noqa: E402
import memory_scenario  # noqa: E402
import page_scenario  # noqa: E402
import power_cut_scenario  # noqa: E402
from guest import Paths  # noqa: E402
from harness import run  # noqa: E402
from release import with_release  # noqa: E402

SCENARIOS = {
    'chart': chart_checks.steps,
    'memory': memory_scenario.steps,
    'ext4': partial(power_cut_scenario.steps, 'ext4'),
    'xfs': partial(power_cut_scenario.steps, 'xfs'),
    'page': partial(with_release, page_scenario.steps, 'default'),
    'faults': partial(with_release, fault_scenario.steps, 'faults'),
}


def main():
    name, paths = sys.argv[1], Paths(*map(Path, sys.argv[2:]))
    sys.stdout = open(sys.stdout.fileno(), 'w', buffering=1, encoding='utf-8', closefd=False)
    run('ip', 'link', 'set', 'lo', 'up')
    steps, passed = SCENARIOS[name](paths), 0  # type: ignore[operator]
    step = next(steps)
    while step:
        began = time.monotonic()
        try:
            following = next(steps, None)
        except Exception:
            print(f'not ok - {name}: {step}\n{traceback.format_exc()}')
            return 1
        print(f'ok - {name}: {step} ({time.monotonic() - began:.0f} s)')
        step, passed = following, passed + 1
        (paths.work / 'passed').write_text(f'{passed}\n')
    return 0


sys.exit(main())
