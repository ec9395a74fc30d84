"""Runs scenarios for scripts/try-kubernetes, which provides the namespaces.

usage: run_scenarios.py PROGRAMS TOOLS DIRECTORY SCENARIO...
"""

import sys
import time
import traceback
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path += [str(TESTS / name) for name in ('e2e', 'clients/kubernetes')]

import chart_checks  # noqa: E402
import fault_scenario  # noqa: E402
import page_scenario  # noqa: E402
from kubelet import errors  # noqa: E402
from release import UNINSTALL, Cluster, Release  # noqa: E402

SCENARIOS = {'chart': (chart_checks, 'chart'), 'page': (page_scenario, 'default'), 'faults': (fault_scenario, 'faults')}


def run_scenario(cluster, name):
    """Returns the numbers of passed and failed steps. The first failure ends the scenario."""
    module, namespace = SCENARIOS[name]
    release = Release(cluster, namespace)
    steps, passed = module.steps(release), 0
    step = next(steps)
    while step:
        began, writes = time.monotonic(), len(release.load.times)
        try:
            following = next(steps, None)
            assert not errors, errors.pop()
        except Exception:
            print(f'not ok - {name}: {step}\n{traceback.format_exc()}{release.logs()}', flush=True)
            break
        times = sorted(release.load.times[writes:])
        pause = max((later - earlier for earlier, later in zip(times, times[1:])), default=0)
        print(f'ok - {name}: {step} ({time.monotonic() - began:.0f} s'
              + (f'; {len(times)} acknowledged writes, longest pause {pause:.1f} s)' if times else ')'), flush=True)
        step, passed = following, passed + 1
    release.load.stop()
    release.attempt(UNINSTALL)
    return passed, 1 if step else 0


def main():
    cluster = Cluster(*map(Path, sys.argv[1:4]))
    passed, failed = map(sum, zip(*[run_scenario(cluster, name) for name in sys.argv[4:]]))
    print(f'{passed} passed, {failed} failed', flush=True)
    return 1 if failed else 0


sys.exit(main())
