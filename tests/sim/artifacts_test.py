"""Checks lockstep-sim's reference page, how it reports the origin of a run, and stopping for a debugger."""

import json
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest

from harness import ROOT, run


@pytest.fixture
def sim(build_dir):
    """A function that runs lockstep-sim, and returns its stdout and stderr."""
    def run_sim(*arguments, code=0):
        result = run(build_dir / 'sim/lockstep-sim', *arguments, code=code)
        return result.stdout + result.stderr
    return run_sim


@pytest.fixture
def plan(sim, tmp_path):
    """The example plan of the reference page, at a path that needs quoting."""
    path = tmp_path / "it's a.plan"
    path.write_text(re.findall(r'^```plan\n(.*?)^```', sim('plan-format'), re.DOTALL | re.MULTILINE)[0], 'utf-8')
    return str(path)


def events_of(sim, plan):
    return [json.loads(line) for line in sim('run', '--plan', plan, '--trace-json', '-').splitlines()
            if line.startswith('{')]


def test_reference_page_is_current_and_has_every_setting(sim):
    page = (ROOT / 'docs/simulator/plans.md').read_text('utf-8')
    assert page == sim('plan-format'), 'run: lockstep-sim plan-format > docs/simulator/plans.md'
    for name in re.findall(r'^set (\w+)', sim('run', '--seed', '1', '--show-plan'), re.MULTILINE):
        assert re.search(rf'\| `{name}` \| \d+ \| [^|]+ \| \w', page), name


def test_run_reports_origin_version_and_command(sim, plan):
    output = sim('run', '--plan', plan, '--html', plan + '.html')
    command = output.splitlines()[0]
    version = re.findall(r'^version +(Lockstep \d.*)$', output, re.MULTILINE)[0]
    assert 'origin      seed 17\n' in output
    again = run('sh', '-c', command).stdout
    assert re.findall('trace hash.*', again) == re.findall('trace hash.*', output)
    assert events_of(sim, plan)[0]['text'] == f'the run begins; drawn from seed 17; {version}; to repeat: {command}'
    page = Path(plan + '.html').read_text('utf-8')
    for text in ('"seed":"17"', json.dumps(version), json.dumps(command)):
        assert text in page


def test_run_stops_at_an_event_and_continues(build_dir, sim, plan):
    with subprocess.Popen([build_dir / 'sim/lockstep-sim', 'run', '--plan', plan, '--stop-at', '100'],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert os.WIFSTOPPED(os.waitpid(process.pid, os.WUNTRACED)[1])
        finally:
            process.send_signal(signal.SIGCONT)
        output, notice = process.communicate(timeout=120)
    assert 'verdict     clean' in output
    assert re.match('stopped at event 100: .*' + re.escape(events_of(sim, plan)[99]['text']), notice)
    assert f'gdb -p {process.pid}' in notice


def test_trace_of_one_request_omits_other_requests(sim, plan):
    Path(plan).write_text('lockstep-plan 1\nop 2 client=0 put keys=0\nop 3 client=1 put keys=1\n')
    request = next(event for event in events_of(sim, plan) if event['kind'] == 'request' and event['client'] == 1)
    lines = sim('run', '--plan', plan, '--trace-request', str(request['request'])).splitlines()
    trace = [line for line in lines if re.match(r'\d+\.\d{6}  ', line)]
    assert trace[0].endswith(request['text']) and trace[-1].split()[1] == 'c1'
    assert any(line.split()[1].startswith('n') for line in trace)
    assert not any(line.split()[1] == 'c0' for line in trace)
    assert '99999' in sim('run', '--plan', plan, '--trace-request', '99999', code=2)
    assert 'excludes' in sim('run', '--plan', plan, '--trace-request', '1', '--trace-json', '-', code=2)


def test_report_replaces_an_earlier_one_only_when_the_run_ends(sim, plan, build_dir, tmp_path):
    page = tmp_path / 'run.html'
    earlier = 'x' * 10_000_000
    page.write_text(earlier)
    with subprocess.Popen([build_dir / 'sim/lockstep-sim', 'run', '--plan', plan, '--html', page, '--stop-at', '100'],
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
        assert process.stderr and process.stderr.readline().startswith('stopped at event 100')
        process.kill()
    assert page.read_text() == earlier
    sim('run', '--plan', plan, '--html', page)
    assert page.read_text('utf-8').rstrip().endswith('</html>')


def test_stop_after_the_last_event_is_an_error(sim, plan):
    output = sim('run', '--plan', plan, '--stop-at', '99999999', code=2)
    assert f'the last event of this run is {len(events_of(sim, plan))}' in output


def test_run_reports_whether_it_checked_liveness(sim, plan):
    header = 'lockstep-plan 1\nseed 1\nset nodes 3\nset clients 1\nset fault_phase_us 1000000\n' + ''.join(
        f'clock node={node} offset=0.000000 drift_ppm=0\n' for node in (1, 2, 3))
    late_put = 'op 9.000000 client=0 put keys=0\n'
    crashes = [f'at 0.500000 crash node={node} for=forever\n' for node in (1, 2)]
    for lines, expected in (('', 'not checked: no operation is planned'),
                            (late_put, 'checked\n'),
                            (crashes[0] + late_put, 'checked beside lasting faults'),
                            (''.join(crashes) + late_put, 'checked without the lasting faults')):
        Path(plan).write_text(header + lines)
        assert f'liveness    {expected}' in sim('run', '--plan', plan)


def test_run_warns_of_steps_that_never_began(sim, plan):
    Path(plan).write_text('lockstep-plan 1\nset node_tasks 1\nat 1 standby-follow cluster=2 for=1\n')
    output = sim('run', '--plan', plan)
    assert 'no line creates cluster 2' in output and '1 of 1 standby-follow never began' in output


STANDBY = 'lockstep-plan 1\nset node_tasks 1\nat 0 start-cluster cluster=2\n'


def test_run_warns_if_no_standby_has_followed(sim, plan):
    for cluster, warns in ((1, True), (2, False)):
        Path(plan).write_text(f'{STANDBY}op 1 client=0 put keys=1\nat 3 standby-follow cluster={cluster} for=5\n')
        assert ('no standby-follow succeeded' in sim('run', '--plan', plan)) == warns


def test_run_names_the_mistake_in_a_plan_with_several_clusters(sim, plan):
    for text, cause in ((STANDBY + 'op 1 client=0 etcd-lock keys=0\n', 'not available in a plan with a standby'),
                        ('lockstep-plan 1\nat 0 deploy cluster=2\nop 4 client=0 alarm keys=0 cluster=2\n',
                         'that deploy'),
                        (STANDBY + 'at 1 replace-cluster to=2\n', 'from 3 on'),
                        (STANDBY + 'at 1 standby-follow cluster=2 for=5s\n', 'seconds without a unit')):
        Path(plan).write_text(text)
        assert cause in sim('run', '--plan', plan, code=2)


def test_malformed_count_gets_a_short_error(sim):
    output = sim('hunt', '--seeds', '1,000', code=2)
    assert "--seeds: expected a positive number, not '1,000'" in output


def test_run_accounts_for_all_operations_and_lists_probes_on_request(sim, plan):
    Path(plan).write_text('lockstep-plan 1\nset nodes 1\nset client_queue_max 1\nop 2 client=1 etcd-kv keys=0\n'
                          + 'op 2 client=0 put keys=0\n' * 5)
    output = sim('run', '--plan', plan)
    assert 'operations  2 ok' in output and 'scripts: 1; skipped by a busy client or unfinished: 3\n' in output
    assert ' 1 node, ' in output and ' 1 term with a leader' in output
    assert 'leader elected' not in output and '1  leader elected\n' in sim('run', '--plan', plan, '--probes')
