"""Tests sim/bindings/go, installed as docs/develop/test-frameworks.md says, and runs that page's Go example.

usage: run_checks.py SIMULATOR_DIR NEW_DIR

Needs tests/e2e and tests/e2e/docs in PYTHONPATH. Prints TAP, for scripts/test-clients.
"""

import os
import re
import shutil
import sys
from pathlib import Path

from frameworks_page import assert_signal_leaves_no_process, example, repeat_line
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
    'ClockWithStart': ['use Run or RunSeeds'],
    'FailureWithoutFaults': ['even without faults', 'the condition is false'],
    'NestedSeeds': ['cannot be nested'],
    'UnusedFault': ['key=other', 'never began'],
    'UnexpectedExit': ['exit status 124', 'the command timed out'],
}


def checks(simulator_dir, work):
    """Yields the name of each check once it has passed."""
    module, program, log, out = work / 'module', work / 'binding.test', work / 'log.txt', work / 'out dir=1'
    env = {'PATH': f'{simulator_dir}:{os.environ["PATH"]}', 'PREFIX': work / 'prefix', 'LOCKSTEP_SEEDS': '',
           'LOCKSTEP_CLOCK': '', 'LOCKSTEP_OUT': out, 'LOG': log}
    shutil.copytree(ROOT / 'sim/bindings/go', work / 'prefix/share/lockstep/go')
    shutil.copytree(HERE, module / 'binding')
    for name in 'go.mod', 'go.sum':
        shutil.copy(HERE.parent / 'go' / name, module)
    source, (install, command), assert_output = example('Go', 'go')
    (module / 'counter_test.go').write_text(source)

    def shell(script, code=0):
        return run('bash', '-ec', script, code=code, cwd=module, env=env, timeout=600).stdout

    def test(name, *flags, code=0, **variables):
        return run(program, '-test.run', f'^Test{name}$', *flags, code=code, env={**env, **variables}).stdout

    def take_log():
        lines = log.read_text().splitlines()
        log.unlink()
        return lines

    shell(install)
    printed = shell(command, code=1)
    assert_output(printed)
    yield "the page's example fails as the page shows"
    assert '--- FAIL: TestEachPutCountsOnce/seeds' in run('sh', '-c', repeat_line(printed), code=1, cwd='/').stdout
    yield 'the printed line repeats the failure after go test has ended'
    shutil.rmtree(out)

    assert shell('"$(go env GOROOT)/bin/gofmt" -l .') == ''
    shell('go vet ./binding lockstep/locksteptest')
    yield 'gofmt and go vet'

    shell(f'go test -c -o ../{program.name} ./binding')
    for name in ('Healthy', 'Options', 'Advance', 'InjectAndHeal', 'Settle', 'SkipWithUnusedFault',
                 'OtherClustersStayHealthy'):
        assert test(name) == 'PASS\n'
        yield f'Test{name} passes'
    assert '--- SKIP: TestSkip/seeds' in test('Skip', '-test.v') and not list(out.iterdir())
    yield 'a child can skip its test, and only a failure leaves files'
    for name, texts in FAILURES.items():
        printed = test(name, code=2 if name == 'Panic' else 1)
        assert all(text in printed for text in texts), printed
        assert ('serve failed' in printed) == (name in ('UnusedFault', 'UnexpectedExit')), printed
        yield f'Test{name} fails, and says why'

    printed = test('Hunt', code=1)
    line, (report,) = repeat_line(printed), re.findall(r'report: (.*)', printed)
    assert 'FAIL: TestHunt/a_' in printed and 'FAIL: TestHunt/a ' not in printed, printed
    assert line.count('--fault ') == 1 and 'lose-response' in Path(report).read_text(), printed
    assert 'the condition is false' in run('sh', '-c', line, code=1).stdout
    yield 'a subtest with any name is hunted, shrunk and reported'

    test('Seeds', '-label', 'own', '-test.short', '-test.count', '1')
    assert take_log() == [f'own {nodes} {has_fault} true' for nodes in (1, 5) for has_fault in ('false', 'true')]
    yield "each hunt begins with a healthy run, and a child gets the test's flags"
    printed = test('SeedsWithoutFaults', '-test.v', LOCKSTEP_SEEDS='3-4,9')
    assert re.findall(r'(\d+) seeds? \((\S+)\)', printed) == [('3', '3-4,9')], printed
    for seeds in 'x', '5-3', '1,':
        assert f"expected seeds such as 7 or 1-20,42, not '{seeds}'" in test('Seeds', code=1, LOCKSTEP_SEEDS=seeds)
    yield 'LOCKSTEP_SEEDS replaces the seeds'
    assert "Lockstep's archive or wheel to PATH" in test('Healthy', code=1, PATH=work)
    yield 'a missing program is reported'
    for name in 'Wait', 'WaitInHunt':
        assert_signal_leaves_no_process(program, f'-test.run=^Test{name}$', started=log, env=env)
    yield 'SIGKILL leaves no process'
    assert 'the -timeout of go test is near' in test('WaitInHunt', '-test.timeout=4s', code=1)
    yield 'a hunt ends before the timeout of go test'

    def has_clock(clock):
        return run('lockstep-sim', 'serve', '--clock', clock, '--', 'true', code=None, env=env).returncode != 2

    if has_clock('virtual'):
        assert test('VirtualClock') == 'PASS\n'
        assert '--- SKIP' in test('SkipWithUnusedFault', '-test.v', LOCKSTEP_CLOCK='virtual')
        line = repeat_line(test('FailureInRun', code=1, LOCKSTEP_CLOCK='virtual'))
        assert '--clock virtual' in line and FAULT in run('sh', '-c', line, code=1).stderr
        yield 'the virtual clock'
    else:
        assert 'exit status 2' in test('VirtualClock', code=1)
        yield 'the virtual clock # SKIP'
    if has_clock('exact'):
        line = repeat_line(test('ExactClock', code=1))
        first, second = (run('sh', '-c', line, code=1).stdout for _ in range(2))
        assert 'the condition is false' in first and first == second, first + second
        yield 'the exact clock'
    else:
        assert 'exit status 2' in test('ExactClock', code=1)
        yield 'the exact clock # SKIP'


if __name__ == '__main__':
    for number, checked in enumerate(checks(sys.argv[1], Path(sys.argv[2])), 1):
        print(f'ok {number} - {checked}', flush=True)
    print(f'1..{number}')
