"""`--clock exact` repeats a run, and a hunt with it searches schedules."""

import os
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import clock_programs
from harness import run

pytest_plugins = ['serve_fixtures']
pytestmark = pytest.mark.usefixtures('exact_clock')

PROGRAM = sys.executable, '-B', clock_programs.__file__


def test_schedule_decides_the_output_and_the_recording(simulator, tmp_path):
    def serve(number, schedule):
        cores = ['taskset', '-c', min(os.sched_getaffinity(0))] if number % 2 else []
        result = run(*cores, simulator, 'serve', '--clock', 'exact', '--schedule', schedule, '--record', number,
                     '--fault', 'crash node=called for=2 nth=2', '--', *PROGRAM, 'noise', cwd=tmp_path)
        return result.stdout, (tmp_path / str(number)).read_text()
    with ThreadPoolExecutor(6) as pool:  # the runs are each other's load
        *same, other = pool.map(serve, range(6), [7] * 5 + [8])
    for result in same:
        assert result[0] == same[0][0] and result[1] == same[0][1]
    assert other[0].splitlines()[-1] != same[0][0].splitlines()[-1] and other[1] != same[0][1]
    assert 'verdict     clean' in run(simulator, 'run', '--plan', tmp_path / '0').stdout


def test_large_transfers_repeat(sim):
    assert len({sim('serve', '--clock', 'exact', '--', *PROGRAM, 'bulk').stdout for _ in range(4)}) == 1


def test_preempted_wait_for_a_child_is_no_sleep(sim):
    with ThreadPoolExecutor(4) as pool:
        results = pool.map(lambda _: sim('serve', '--clock', 'exact', '--', *PROGRAM, 'reap'), range(4))
    assert len({result.stdout for result in results}) == 1


def test_hunt_finds_a_race_and_its_line_repeats_it(sim, tmp_path):
    output = sim('hunt', '--clock', 'exact', '--faults', 'none', '--seeds', 200, '--out', 'found', '--',
                 *PROGRAM, 'race', code=1, timeout=300).stdout
    command, = re.findall(r'shrunk to 0 faults, and failed in 10 of 10 runs:\n(.*)', output)
    assert re.search(r'serve --clock exact --schedule \d+ -- ', command)
    saved = (tmp_path / 'found/01-command/output.txt').read_text()
    assert 'lost an update at' in saved and saved in run('sh', '-c', command, code=1, cwd=tmp_path).stderr


@pytest.mark.parametrize('verb', [['serve'], ['hunt', '--seeds', 1]])
def test_double_check_names_the_escape(sim, tmp_path, verb):
    (tmp_path / 'state').write_text('y\n')
    result = sim(*verb, '--clock', 'exact', '--double-check', '--', 'sh', '-c', 'echo $(cat state); echo x >state',
                 code=1 if verb == ['serve'] else 2)
    assert 'the command differs between two runs with one schedule' in result.stderr
    assert re.search(r'called write\(descriptor 1\) with different data', result.stderr)
    assert re.search(f'different results: .*read\\({tmp_path}/state', result.stderr) and '| y\n| x' in result.stderr


def test_double_check_changes_nothing(sim):
    flags = 'serve', '--clock', 'exact', '--seed', 3
    assert sim(*flags, '--double-check', '--', *PROGRAM, 'noise').stdout == sim(*flags, '--', *PROGRAM, 'noise').stdout


def test_tmp_has_only_what_the_command_names(simulator):
    with tempfile.TemporaryDirectory(dir='/tmp') as named, tempfile.TemporaryDirectory(dir='/tmp') as other:
        script = f'touch {named}/kept; cd /tmp; touch {Path(other).name}; ls'
        listed = run(simulator, 'serve', '--clock', 'exact', '--', 'sh', '-c', script).stdout.split()
        assert {Path(named).name, Path(other).name} <= set(listed) and os.listdir(named) == ['kept']
        os.rmdir(other)
        run(simulator, 'serve', '--clock', 'exact', '--', 'mkdir', '-p', f'{other}/report')
        assert os.listdir(other) == ['report']
        assert 'No such file' in run(simulator, 'serve', '--clock', 'exact', '--', 'sh', '-c',
                                     f'cd /tmp; ls {Path(other).name}', code=2).stderr


def test_output_in_tmp_is_kept_beside_a_pipe(simulator):
    with tempfile.TemporaryDirectory(dir='/tmp') as name:
        os.rmdir(name)
        script = f'mkdir {name}; cd {name}; echo a >a; mkfifo m; ln -s a link; echo z >z'
        run(simulator, 'serve', '--clock', 'exact', '--', 'sh', '-c', script)
        assert {path.name: path.read_text() for path in Path(name).iterdir()} == {'a': 'a\n', 'link': 'a\n', 'z': 'z\n'}


def test_output_that_cannot_be_kept_is_an_error(simulator, tmp_path):
    with tempfile.TemporaryDirectory(dir='/tmp') as name:
        os.rmdir(name)
        script = f'echo report | tee {name}; until test -e blocked; do sleep 0.01; done'
        with subprocess.Popen([simulator, 'serve', '--clock', 'exact', '--', 'sh', '-c', script], cwd=tmp_path,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as served:
            assert served.stdout and served.stdout.readline() == 'report\n'
            os.mkdir(name)
            (tmp_path / 'blocked').touch()
            assert f'private /tmp to {name} (Is a directory)' in served.communicate()[1] and served.returncode == 2


@pytest.mark.parametrize('program', ['close_many exit', 'close_many exec', 'close_many term', 'close_many kill',
                                     'close_listener'])
def test_closing_many_descriptors_is_one_step(sim, program):
    sim('serve', '--clock', 'exact', '--schedule', 0, '--', *PROGRAM, *program.split())


@pytest.mark.parametrize('name', ['SIGKILL', 'SIGTERM'])
@pytest.mark.parametrize('schedule', [0, 1])
def test_deaths_of_children_repeat(sim, name, schedule):
    sim('serve', '--clock', 'exact', '--schedule', schedule, '--double-check', '--', *PROGRAM, 'kill_children', name)
