"""scripts/build estimates the time left, and passes on Ninja's diagnostics and result."""

import importlib.util
import json
from pathlib import Path

import pytest

SPEC = importlib.util.spec_from_file_location('progress', Path(__file__).parents[2] / 'scripts/lib/build_progress.py')
assert SPEC and SPEC.loader
progress = importlib.util.module_from_spec(SPEC)
SPEC.loader.exec_module(progress)


def write_build(directory, command):
    """One unity group with 1 MiB of source, which `command` compiles."""
    (directory / 'a.cc').write_text(' ' * 2**20)
    (directory / 'a-unity0.cpp').write_text(f'#include<{directory}/a.cc>\n')
    (directory / 'compile_commands.json').write_text(json.dumps([{'file': 'a-unity0.cpp', 'output': 'a.o'}]))
    (directory / 'build.ninja').write_text(
        f'rule cc\n command = {command}\n description = Compiling C++ object $out\nbuild a.o: cc a-unity0.cpp\n')


def test_estimates_before_any_step_has_finished(tmp_path, monkeypatch, capsys):
    write_build(tmp_path, 'touch $out; sleep 1')
    monkeypatch.setattr(progress, 'FIRST_REPORT_SECONDS', 0)
    monkeypatch.setattr(progress, 'SECONDS_PER_KIB', 3600 / 1024)
    assert progress.main(tmp_path, 2, []) == 0
    output = capsys.readouterr()
    assert 'compiled 0 of 1 units' in output.out and 'time left: about 60 minutes' in output.out
    assert output.err == ''
    assert progress.durations(progress.logged_steps(tmp_path))['a.o'] >= 1
    assert progress.pending_compilations(tmp_path, []) == {}


@pytest.mark.parametrize('seconds', [500, 1000, 3000])
def test_estimate_follows_the_speed_of_the_machine(seconds):
    left = progress.seconds_left(dict.fromkeys('abcdef', 1000), dict.fromkeys('ab', seconds), seconds, jobs=2)
    assert left == pytest.approx(2 * seconds, rel=0.05)


def test_failed_build(tmp_path, capsys):
    write_build(tmp_path, 'echo a.cc:1: error; false')
    assert progress.main(tmp_path, 2, []) != 0
    assert '\na.cc:1: error\n' in capsys.readouterr().err
