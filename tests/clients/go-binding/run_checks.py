"""Tests sim/bindings/go, installed as docs/develop/test-frameworks.md says, and runs that page's Go example.

usage: run_checks.py SIMULATOR_DIR NEW_DIR

Needs tests/e2e and tests/e2e/docs in PYTHONPATH. Prints TAP, for scripts/test-clients.
"""

import os
import re
import shutil
import sys
from pathlib import Path

from frameworks_page import assert_kill_leaves_no_process, example
from harness import ROOT, run

HERE = Path(__file__).resolve().parent
FAULT = 'lockstep-sim: fault: lose-response on=write nth=1'
# What each test that must fail prints. The simulator prints notes only if it learns of the failure.
FAILURES = {
    'Failure': [FAULT, 'lockstep-sim: note:'],
    'Panic': [FAULT],
    'InvalidInject': ['inject: there is no fault "flood"'],
    'InvalidFault': ['did not start', 'there is no fault "flood"'],
    'KindsWithoutSeeds': ['needs seeds'],
    'UnexpectedExit': ['exit status 124', 'the command timed out'],
}


def checks(simulator_dir, work):
    """Yields the name of each check once it has passed."""
    env = {'PATH': f'{simulator_dir}:{os.environ["PATH"]}', 'PREFIX': work / 'prefix', 'LOCKSTEP_SEEDS': ''}
    module, program = work / 'module', work / 'binding.test'
    shutil.copytree(ROOT / 'sim/bindings/go', work / 'prefix/share/lockstep/go')
    shutil.copytree(HERE, module / 'binding')
    for name in 'go.mod', 'go.sum':
        shutil.copy(HERE.parent / 'go' / name, module)
    source, (install, command), assert_output = example('Go', 'go')
    (module / 'counter_test.go').write_text(source)

    def shell(script, code=0):
        return run('bash', '-ec', script, code=code, cwd=module, env=env, timeout=600).stdout

    def test(name, code=0, **variables):
        return run(program, f'-test.run=^Test{name}$', code=code, env={**env, **variables}).stdout

    def failed_puts(**variables):
        return dict(re.findall(r'TestSeeds/(\w+) failed puts: \[(.+)\]', test('Seeds', **variables)))

    shell(install)
    assert_output(shell(command, code=1))
    yield "the page's example fails as the page shows"

    assert shell('"$(go env GOROOT)/bin/gofmt" -l .') == ''
    shell('go vet ./binding lockstep/locksteptest')
    yield 'gofmt and go vet'

    shell(f'go test -c -o ../{program.name} ./binding')
    for name in 'Healthy', 'Options', 'Advance', 'InjectAndHeal':
        assert test(name) == 'PASS\n'
        yield f'Test{name} passes'
    for name, texts in FAILURES.items():
        printed = test(name, code=2 if name == 'Panic' else 1)
        assert all(text in printed for text in texts), printed
        assert ('ended unexpectedly' in printed) == (name == 'UnexpectedExit'), printed
        yield f'Test{name} fails, and says why'

    declared = failed_puts()
    assert sorted(declared) == ['seed1', 'seed2', 'seed3', 'seed7'] and len(set(declared.values())) > 1, declared
    yield 'seeds inject their own faults'
    assert failed_puts(LOCKSTEP_SEEDS='7') == {'seed7': declared['seed7']}
    for seeds in 'x', '5-3', '1,':
        assert 'LOCKSTEP_SEEDS: expected seeds' in test('Seeds', code=1, LOCKSTEP_SEEDS=seeds)
    yield 'LOCKSTEP_SEEDS repeats a seed'
    assert "Lockstep's archive or wheel to PATH" in test('Healthy', code=1, PATH=work)
    yield 'a missing program is reported'
    assert_kill_leaves_no_process(program, '-test.run=^TestWait$', env=env)
    yield 'SIGKILL leaves no process'


if __name__ == '__main__':
    for number, checked in enumerate(checks(sys.argv[1], Path(sys.argv[2])), 1):
        print(f'ok {number} - {checked}', flush=True)
    print(f'1..{number}')
