"""The fault kill-client."""

import sys

import pytest

import clock_programs

pytest_plugins = ['serve_fixtures']

PROGRAM = sys.executable, '-B', clock_programs.__file__
FAULT = '--fault', 'kill-client for=1 on=KV.Put key=starts'


@pytest.fixture(params=['real', 'virtual', 'exact'])
def clock(request):
    if request.param != 'real':
        request.getfixturevalue(f'{request.param}_clock')
    return '--clock', request.param


def test_command_starts_again(sim, clock, tmp_path):
    output = sim('serve', *clock, *FAULT, '--', *PROGRAM, 'count_starts', 'word').stdout
    assert output == f'start 2 word None {tmp_path.name}\n'


def test_descendant_starts_again_as_it_was_started(sim, clock):
    output = sim('serve', *clock, *FAULT, '--', *PROGRAM, 'parent_of_worker').stdout
    assert output == 'worker -9\nstart 2 a b kept inner\n'


def test_failure_of_a_restarted_descendant_fails_the_virtual_run(sim, virtual_clock):
    assert 'that kill-client had restarted exited with code 3' in sim(
        'serve', '--clock', 'virtual', *FAULT, '--', *PROGRAM, 'parent_of_worker', 'fail', code=3).stderr


def test_timeout_ends_a_command_that_stays_killed(sim):
    assert 'timed out' in sim('serve', '--timeout', '2s', '--fault', 'kill-client for=forever', '--',
                              *PROGRAM, 'count_starts', 'word', code=124).stderr


def test_hunt_generates_it(sim):
    output = sim('hunt', '--seeds', 1, '--faults', 'kill-client', '--outage-max', '100ms', '--probes', '--',
                 *PROGRAM, 'count_starts', 'word').stdout
    assert '1 passed' in output and 'kill-client' in output
    assert 'kill-client needs a command' in sim('serve', '--faults', 'kill-client', code=2).stderr
