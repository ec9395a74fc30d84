#!/usr/bin/env python3
"""What lockstep-sim says of where a run comes from, its reference page, and stopping for a debugger.

usage: artifacts_test.py SOURCE_ROOT LOCKSTEP_SIM
"""

import functools
import json
import os
import re
import signal
import subprocess
import sys
import tempfile

ROOT, SIM = sys.argv[1:3]
sys.path.insert(0, os.path.join(ROOT, 'tests', 'e2e'))

from nodes import run_tests  # noqa: E402


def sim(*arguments, code=0):
    done = subprocess.run([SIM, *arguments], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def events_of(plan):
    return [json.loads(line) for line in sim('run', '--plan', plan, '--trace-json', '-').splitlines()
            if line.startswith('{')]


def the_reference_page_is_current_and_has_every_setting(_):
    with open(os.path.join(ROOT, 'docs', 'simulator', 'plans.md'), encoding='utf-8') as file:
        page = file.read()
    assert page == sim('plan-format'), 'run: lockstep-sim plan-format > docs/simulator/plans.md'
    for name in re.findall(r'^set (\w+)', sim('run', '--seed', '1', '--show-plan'), re.MULTILINE):
        assert re.search(rf'\| `{name}` \| \d+ \| [^|]+ \| \w', page), name


def a_run_names_its_origin_its_version_and_a_command_that_repeats_it(plan):
    output = sim('run', '--plan', plan, '--html', plan + '.html')
    command = output.splitlines()[0]
    version = re.findall(r'^version +(Lockstep \d.*)$', output, re.MULTILINE)[0]
    assert 'origin      seed 17\n' in output, output
    again = subprocess.run(command, shell=True, capture_output=True, text=True, timeout=120, check=True).stdout
    assert re.findall('trace hash.*', again) == re.findall('trace hash.*', output)
    assert events_of(plan)[0]['text'] == f'the run begins; drawn from seed 17; {version}; to repeat: {command}'
    with open(plan + '.html', encoding='utf-8') as file:
        page = file.read()
    for text in ('"seed":"17"', json.dumps(version), json.dumps(command)):
        assert text in page, text


def a_run_stops_at_an_event_and_continues(plan):
    with subprocess.Popen([SIM, 'run', '--plan', plan, '--stop-at', '100'], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True) as process:
        try:
            assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1])
        finally:
            process.send_signal(signal.SIGCONT)
        output, notice = process.communicate(timeout=120)
    assert 'verdict     clean' in output, output
    assert re.match('stopped at event 100: .*' + re.escape(events_of(plan)[99]['text']), notice), notice
    assert f'gdb -p {process.pid}' in notice, notice


def an_event_that_never_comes_is_an_error(plan):
    output = sim('run', '--plan', plan, '--stop-at', '99999999', code=2)
    assert f'the last event of this run is {len(events_of(plan))}' in output, output


def a_run_says_whether_it_checked_liveness(plan):
    header = 'lockstep-plan 1\nseed 1\nset nodes 3\nset clients 1\nset fault_phase_us 1000000\n' + ''.join(
        f'clock node={node} offset=0.000000 drift_ppm=0\n' for node in (1, 2, 3))
    late_put = 'op 9.000000 client=0 put keys=0\n'
    crashes = [f'at 0.500000 crash node={node} for=forever\n' for node in (1, 2)]
    for lines, expected in (('', 'not checked: no operation is planned'),
                            (late_put, 'checked\n'),
                            (crashes[0] + late_put, 'checked beside lasting faults'),
                            (''.join(crashes) + late_put, 'checked without the lasting faults')):
        with open(plan + '.liveness', 'w', encoding='utf-8') as file:
            file.write(header + lines)
        assert f'liveness    {expected}' in sim('run', '--plan', plan + '.liveness'), lines


def a_malformed_count_is_named_briefly(_):
    output = sim('hunt', '--seeds', '1,000', code=2)
    assert "--seeds: expected a positive number, not '1,000'" in output, output


def main():
    with tempfile.TemporaryDirectory() as folder:
        plan = os.path.join(folder, "it's a.plan")
        with open(plan, 'w', encoding='utf-8') as file:
            file.write(re.findall(r'^```plan\n(.*?)^```', sim('plan-format'), re.DOTALL | re.MULTILINE)[0])
        tests = (the_reference_page_is_current_and_has_every_setting,
                 a_run_names_its_origin_its_version_and_a_command_that_repeats_it,
                 a_run_stops_at_an_event_and_continues, an_event_that_never_comes_is_an_error,
                 a_run_says_whether_it_checked_liveness, a_malformed_count_is_named_briefly)
        return run_tests({test.__name__.replace('_', ' '): functools.partial(test, plan) for test in tests})


sys.exit(main())
