"""Checks the command line of a hunt that runs one plan with many run seeds."""

import json
import re
from pathlib import Path

import pytest

from harness import run

PLAN = 'lockstep-plan 1\nseed 1\nset nodes 3\nset fault_phase_us 1000000\nop 2 client=0 put keys=0\n'


@pytest.fixture
def plan(tmp_path: Path) -> Path:
    path = tmp_path / 'a.plan'
    path.write_text(PLAN)
    return path


def test_run_seed_replaces_the_seed_line(build_dir: Path, plan: Path) -> None:
    sim = build_dir / 'sim/lockstep-sim'
    original = run(sim, 'run', '--plan', plan).stdout
    replaced = run(sim, 'run', '--plan', plan, '--run-seed', '7').stdout
    assert replaced.splitlines()[0].endswith(' --run-seed 7')
    plan.write_text(PLAN.replace('seed 1', 'seed 7'))
    edited = run(sim, 'run', '--plan', plan).stdout
    hashes = [re.findall('trace hash.*', output) for output in (original, replaced, edited)]
    assert hashes[0] != hashes[1] == hashes[2]


def test_hunt_resumes_only_the_same_plan(build_dir: Path, plan: Path) -> None:
    hunt = [build_dir / 'sim/lockstep-sim', 'hunt', '--plan', plan, '--jobs', '1', '--json', '--resume',
            '--out', plan.parent / 'out']
    run(*hunt, '--seeds', '1')
    resumed = run(*hunt, '--seeds', '2')
    assert 'after 1 seed' in resumed.stderr and json.loads(resumed.stdout)['seeds'] == 2
    plan.write_text(PLAN.replace('nodes 3', 'nodes 1'))
    assert 'another --plan' in run(*hunt, '--seeds', '3', code=2).stderr


def test_invalid_arguments_are_rejected(build_dir: Path, plan: Path) -> None:
    sim = build_dir / 'sim/lockstep-sim'
    assert 'requires --plan' in run(sim, 'run', '--seed', '1', '--run-seed', '2', code=2).stderr
    hunt = [sim, 'hunt', '--seeds', '1', '--plan', plan]
    assert 'excludes' in run(*hunt, '--beyond', code=2).stderr
    assert 'excludes a command' in run(*hunt, '--', 'true', code=2).stderr
    plan.unlink()
    assert str(plan) in run(*hunt, code=2).stderr
