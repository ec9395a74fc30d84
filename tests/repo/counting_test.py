#!/usr/bin/env python3
"""Plants skips, known failures and empty tests, and checks that none is counted as a pass. Speaks TAP."""

import functools
import os
import pathlib
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, os.path.join(ROOT, 'tests', 'e2e'))

from nodes import run_tests  # noqa: E402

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


def expect_counts(command, counts):
    run = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    last = run.stdout.splitlines()[-1].removeprefix('cases: ')
    assert last == '{} passed, {} failed, {} skipped'.format(*counts), run
    assert run.returncode == (1 if counts[1] else 0), run


def check_output(project, output, counts):
    (project / 'output').write_text(output)
    subprocess.run(['meson', 'test', '--no-rebuild'], cwd=project / 'build', capture_output=True, check=False)
    expect_counts([sys.executable, 'scripts/count_tests.py', project / 'build'], counts)


def check_stages(script, counts):
    expect_counts(['bash', '-c', f'. scripts/common.sh; . scripts/lib/stages.sh; {script}; report_stages'], counts)


def check_bare_assertion(project):
    script = project / 'bare.py'
    script.write_text('import nodes\ndef test():\n    assert 1 > 2\nnodes.run_tests({"a": test})\n')
    output = subprocess.check_output([sys.executable, script], text=True,
                                     env={**os.environ, 'PYTHONPATH': str(ROOT / 'tests' / 'e2e')})
    assert output == 'not ok 1 - a\n# bare.py:3: assert 1 > 2\n1..1\n', output


def main():
    with tempfile.TemporaryDirectory() as directory:
        project = pathlib.Path(directory)
        (project / 'meson.build').write_text(
            "project('lockstep')\ntest('clients', find_program('cat'), args : '../output', protocol : 'tap')\n")
        subprocess.run(['meson', 'setup', 'build'], cwd=project, capture_output=True, check=True)
        return run_tests({name: functools.partial(check_output, project, *case) for name, case in OUTPUTS.items()}
                         | {name: functools.partial(check_stages, *case) for name, case in STAGES.items()}
                         | {'an assertion without a message': functools.partial(check_bare_assertion, project)})


if __name__ == '__main__':
    sys.exit(main())
