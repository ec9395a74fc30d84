"""Plants skips, known failures and empty tests, and checks that none is counted as a pass."""

import re
import shutil
import sys

import pytest

import optional_tools
from harness import ROOT, run

# The output of a test called "clients", and how many cases pass, fail and are skipped.
OUTPUTS = {
    'a pass and a failure': ('ok 1 - a\nnot ok 2 - b\n1..2\n', (1, 1, 0)),
    'a known difference': ('ok 1 - a\nnot ok 2 - b # TODO differs\n1..2\n', (1, 0, 1)),
    'a listed skip': ('ok 1 - go # SKIP no Go\n1..1\n', (0, 0, 1)),
    'an unlisted skip': ('ok 1 - curl # SKIP no curl\n1..1\n', (0, 1, 0)),
    'a test that skips everything': ('1..0 # SKIP no module\n', (0, 1, 0)),
    'a test without cases': ('1..0\n', (0, 1, 0)),
    'a test that stops halfway': ('1..2\nok 1 - a\n', (1, 1, 0)),
}

STAGES = {
    'stages add up': ('stage a true; stage b echo "2 passed, 0 failed, 3 skipped"', (3, 0, 3)),
    'a stage that counts nothing': ('stage a echo "0 passed, 0 failed"', (0, 1, 0)),
    'a stage that exits with an error': ('stage a sh -c "echo 1 passed, 0 failed; exit 3"', (1, 1, 0)),
    'a failure in the background': ('f() { stage a false; }; in_background f; await_background', (0, 1, 0)),
    'killed background stages': ('f() { kill -9 $BASHPID; }; in_background f; await_background', (0, 1, 0)),
}


@pytest.fixture(scope='module')
def project(tmp_path_factory):
    """A Meson project whose only test prints the file `output`."""
    directory = tmp_path_factory.mktemp('project')
    (directory / 'meson.build').write_text(
        "project('lockstep')\ntest('clients', find_program('cat'), args : '../output', protocol : 'tap')\n")
    run('meson', 'setup', 'build', cwd=directory)
    return directory


def expect_counts(command, counts):
    last = run(*command, cwd=ROOT, code=1 if counts[1] else 0).stdout.splitlines()[-1]
    assert last.removeprefix('cases: ') == '{} passed, {} failed, {} skipped'.format(*counts)


@pytest.mark.parametrize('output, counts', OUTPUTS.values(), ids=list(OUTPUTS))
def test_tap_output(project, output, counts):
    (project / 'output').write_text(output)
    run('meson', 'test', '--no-rebuild', cwd=project / 'build', code=None)
    expect_counts([sys.executable, 'scripts/count_tests.py', project / 'build'], counts)


def copy_scripts(directory, fakes):
    """Copies the scripts, and writes each of `fakes` (path: commands) as a shell script."""
    shutil.copytree(f'{ROOT}/scripts', directory / 'scripts')
    (directory / 'tests').symlink_to(f'{ROOT}/tests')
    for name, body in {'scripts/setup': '', **fakes}.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f'#!/bin/sh\n{body}\n')
        path.chmod(0o755)


def test_release_check_counts_both_hunts(tmp_path):
    simulator = 'case $* in *--beyond*) echo 2 passed, 0 failed ;; *) echo 5 passed, 0 failed ;; esac'
    copy_scripts(tmp_path, {'scripts/build': '', 'build/sim/lockstep-sim': simulator})
    expect_counts([tmp_path / 'scripts/check-release', 'hunt'], (7, 0, 0))


def test_valgrind_reports_skips(project, tmp_path):
    copy_scripts(tmp_path, {'scripts/build': f'echo "{project}/build"',
                            'bin/valgrind': 'echo "ok 1 - go # SKIP no Go"; echo 1..1'})
    expect_counts(['sh', '-c', 'PATH="$0/bin:$PATH" "$0/scripts/valgrind" clients', tmp_path], (0, 0, 1))


@pytest.mark.parametrize('script, counts', STAGES.values(), ids=list(STAGES))
def test_stages(script, counts):
    expect_counts(['bash', '-c', f'. scripts/common.sh; . scripts/lib/stages.sh; {script}; report_stages'], counts)


def test_assertion_without_a_message_is_reported(tmp_path):
    script = tmp_path / 'bare_test.py'
    script.write_text('def test_a():\n    assert 1 > 2\n')
    output = run(sys.executable, '-m', 'pytest', '-p', 'conftest', '--tap', script, code=1, cwd=tmp_path,
                 env={'PYTHONPATH': f'{ROOT}/tests:{ROOT}/tests/e2e'}).stdout
    assert output == f'1..1\nnot ok 1 - test_a\n# {script}:2: assert 1 > 2\n'


@pytest.mark.parametrize('source, missing', [
    ("def test_a(): subprocess.run('promtool')", 'program promtool'),
    ("def test_a(): subprocess.run('lockstepd')", None),
    ("sys.modules['grpc'] = None; import grpc", 'Python module grpc'),
    ('import misspelled', None),
], ids=['tool', 'other program', 'module', 'other module'])
@pytest.mark.parametrize('runner', ['-m pytest -p conftest --tap', ''], ids=['pytest', 'script'])
def test_only_a_missing_tool_is_a_skip(tmp_path, runner, source, missing):
    (tmp_path / 'a_test.py').write_text(f"import subprocess, sys\n{source}\nif __name__ == '__main__': test_a()\n")
    result = run(sys.executable, optional_tools.__file__, *runner.split(), 'a_test.py', code=None, cwd=tmp_path,
                 env={'PYTHONPATH': ROOT / 'tests', 'PATH': tmp_path})
    assert re.findall('# SKIP needs the (.*):', result.stdout) == ([missing] if missing else [])
    assert (result.returncode == 0) == bool(missing)


def test_missing_pytest_is_a_skip():
    output = run(sys.executable, '-ES', optional_tools.__file__, '-m', 'pytest').stdout  # without site-packages
    assert output.startswith('1..0 # SKIP needs the Python module pytest')


@pytest.mark.parametrize('strace, counts', [('exit 0', (0, 1, 0)), ('exit 1', (0, 0, 1))])
def test_skip_for_forbidden_tracing_needs_that(project, tmp_path, monkeypatch, strace, counts):
    (tmp_path / 'strace').write_text(f'#!/bin/sh\n{strace}\n')
    (tmp_path / 'strace').chmod(0o755)
    monkeypatch.setenv('PATH', str(tmp_path), prepend=':')
    test_tap_output(project, 'ok 1 - curl # SKIP this system forbids ptrace\n1..1\n', counts)
