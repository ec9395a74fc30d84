"""The pytest plugin, in a pytest of its own. tests/install/portable_test.py runs it from the packages."""

import os
import re
import shutil
import signal
import sys
import textwrap
from pathlib import Path

import pytest

from harness import ROOT, free_ports, run

sys.path.append(str(ROOT / 'tests/e2e/docs'))

from frameworks_page import assert_signal_leaves_no_process, repeat_line  # noqa: E402

pytest_plugins = ['serve_fixtures']

PYTEST = (sys.executable, '-m', 'pytest', '-p', 'pytest_lockstep', '--strict-markers', '-Werror', '-v')
PRELUDE = '''
import contextlib, http.client, json, os, time, unittest
import pytest
from pytest_lockstep import ControlError

def call(cluster, method, **request):
    connection = http.client.HTTPConnection(cluster.endpoints[0], timeout=60)
    connection.request('POST', f'/v3/{method}', json.dumps(request))
    response = json.load(connection.getresponse())
    connection.close()
    return response

def put(cluster, **request):
    return 'error' not in call(cluster, 'kv/put', key='YQ==', **request)

def exists(cluster):
    return 'kvs' in call(cluster, 'kv/range', key='YQ==')

def log(*words):
    with open('log.txt', 'a') as file:
        print(*words, file=file)
'''


@pytest.fixture
def options(build_dir, tmp_path):
    # A copy, so that no installed lockstep-sim is found relative to it.
    plugin = shutil.copytree(ROOT / 'sim/bindings/python', tmp_path / 'share/lockstep/python')
    return {'cwd': tmp_path, 'env': {'PYTHONPATH': plugin, 'PATH': f'{build_dir / "sim"}:{os.environ["PATH"]}',
                                     'PYTEST_DISABLE_PLUGIN_AUTOLOAD': 1, 'LOCKSTEP_SEEDS': '', 'LOCKSTEP_CLOCK': '',
                                     'LOCKSTEP_OUT': 'out', 'PYTHONDONTWRITEBYTECODE': ''}}


@pytest.fixture
def suite(options, tmp_path):
    """Runs pytest on the source, with further arguments and environment variables. Returns its output."""
    def run_suite(source, *arguments, code=0, **variables):
        (tmp_path / 'test_it.py').write_text(PRELUDE + textwrap.dedent(source))
        return run(*PYTEST, *arguments, code=code, cwd=tmp_path, env={**options['env'], **variables}).stdout
    return run_suite


def passed(output):
    return re.findall(r'::(\S+) PASSED', output)


def hunts(output):
    """The number and the list of seeds of each hunt that has passed. Needs -rP."""
    return [(int(count), seeds) for count, seeds in re.findall(r'(?m)^(\d+) seeds? \((\S+)\)', output)]


def logged(directory):
    return (directory / 'log.txt').read_text().splitlines()


def test_tests_of_a_class_share_a_generator_of_seeds(suite):
    assert hunts(suite('''
        @pytest.mark.lockstep(seeds=(seed for seed in [2]), kinds='none')
        class TestBoth(unittest.TestCase):
            @pytest.fixture(autouse=True)
            def connect(self, lockstep): self.cluster = lockstep
            def test_a(self): put(self.cluster)
            def test_b(self): put(self.cluster)
    ''', '-rP')) == [(1, '2'), (1, '2')]


def test_plugin_needs_no_stash_which_pytest_6_lacks(options):
    run(sys.executable, '-c', 'import pytest; del pytest.StashKey; import pytest_lockstep', **options)


def test_pages_of_other_origins_are_refused(suite):
    assert passed(suite('''
        def test_it(lockstep):
            for address, path in (lockstep.endpoints[0], '/v3/kv/put'), (lockstep._control, '/heal'):
                connection = http.client.HTTPConnection(address, timeout=60)
                connection.request('POST', path, '{"key": "YQ=="}', {'Origin': 'http://other.test'})
                assert connection.getresponse().status == 403
                connection.close()
            assert not exists(lockstep)
    '''))


def test_each_test_has_a_new_healthy_cluster(suite):
    assert len(passed(suite('''
        @pytest.mark.parametrize('again', range(2))
        def test(lockstep, again):
            assert len(lockstep.endpoints) == 3
            assert lockstep.urls == ['http://' + endpoint for endpoint in lockstep.endpoints]
            assert not exists(lockstep) and all(put(lockstep) for _ in range(50))
        '''))) == 2


def test_marker_sets_faults_and_nodes(suite):
    suite('''
        @pytest.mark.lockstep('lose-request on=write nth=2', 'lose-response on=write nth=4', nodes=5)
        def test(lockstep):
            assert len(lockstep.endpoints) == 5
            assert [put(lockstep) for _ in range(5)] == [True, False, True, False, True]
        ''')


def test_seeds_run_a_hunt_that_begins_without_faults(suite, tmp_path):
    output = suite('''
        @pytest.fixture
        def failed_puts(lockstep):
            assert len(lockstep.endpoints) == 5
            return [number for number in range(20) if not put(lockstep)]

        @pytest.mark.lockstep(seeds=[1], kinds='lose-request', nodes=5, flags=['--prefix', 'a'])
        def test(failed_puts):
            log(len(failed_puts))
        ''')
    assert logged(tmp_path) == ['0', '1']
    assert 'fault' not in output, 'a test that passes is silent'
    assert not list((tmp_path / 'out').iterdir())


def test_failure_is_shrunk_and_prints_the_line_that_repeats_it(suite, tmp_path):
    output = suite('''
        @pytest.mark.parametrize('name', ['a', "a 'b'::[$c]/\\u00e9"])
        class TestIt:
            @pytest.mark.lockstep('lose-request on=read', seeds=[1, 2], kinds='lose-response', parallel=True)
            def test(self, lockstep, name):
                exists(lockstep)
                assert all([put(lockstep) for _ in range(5)]) or name == 'a', 'a put failed'
        ''', '-k', 'xe9', code=1)
    line = repeat_line(output)
    assert line.count('--fault ') == 1 and 'shrunk to 1 fault' in output and 'a put failed' in output
    assert '\nlockstep-sim: fault: lose-response on=KV.Put' in output
    report, = re.findall(r'(?m)^report: (.*)', output)
    assert Path(report).is_relative_to(tmp_path / 'out') and 'lose-response' in Path(report).read_text()
    shutil.rmtree(tmp_path / 'out')
    repeated = run('sh', '-c', line, code=1, cwd='/', env={'PYTEST_DISABLE_PLUGIN_AUTOLOAD': 1}).stdout
    assert 'a put failed' in repeated and re.search(r'(?m)^=* ?1 failed in', repeated)


def test_failure_without_shrinking_also_prints_its_line_and_ends_a_session_with_x(suite):
    output = suite('''
        @pytest.mark.lockstep(seeds=[1, 9], kinds='lose-response', flags=['--no-shrink'])
        def test(lockstep): assert put(lockstep)
        def test_next(): pass
        ''', '-x', code=1)
    assert "--fault 'lose-response" in repeat_line(output) and 'seed 1 failed' in output and not passed(output)


def test_child_gets_the_options_but_leaves_the_files_of_its_parent(suite, tmp_path):
    (tmp_path / 'conftest.py').write_text('def pytest_addoption(parser): parser.addoption("--mine")')
    (tmp_path / 'other.ini').write_text('[pytest]\npython_functions = check_*\naddopts = --junitxml=junit.xml')
    output = suite('''
        def check_before(tmp_path):
            (tmp_path / 'kept').touch()

        @pytest.mark.lockstep(seeds=[1], kinds='none')
        def check_hunted(lockstep, request, tmp_path):
            put(lockstep)
            log(request.config.option.mine)

        def check_after(tmp_path):
            assert list(tmp_path.parent.glob('*/kept')) and not os.path.exists('junit.xml')
            assert not os.path.exists('.pytest_cache/v/cache/nodeids')
        ''', 'test_it.py', '--mine', 'test_it.py', '-c', 'other.ini', '--basetemp=base', '--lf')
    assert len(passed(output)) == 3 and logged(tmp_path) == ['test_it.py'] * 2


def test_skips_and_expected_failures(suite, tmp_path):
    output = suite('''
        pytestmark = pytest.mark.lockstep(seeds=[1], kinds='lose-response', flags=['--no-shrink'])

        @pytest.mark.skip(reason='by marker')
        def test_marker(lockstep): log('ran')
        def test_skip(lockstep): pytest.skip('in the child')
        def test_xfail(lockstep): pytest.xfail('known')

        @pytest.mark.xfail(strict=True, reason='a fault finds it')
        def test_bug(lockstep): assert put(lockstep)
        ''', '-rsx')
    assert '2 skipped, 2 xfailed' in output and not (tmp_path / 'log.txt').exists()
    assert all(reason in output for reason in ('by marker', 'in the child', 'known', 'a fault finds it'))


def test_xfail_absorbs_no_error_of_the_simulator(suite):
    output = suite('''
        pytestmark = pytest.mark.xfail

        @pytest.mark.parametrize('_', [pytest.param(0, marks=marker) for marker in (
            pytest.mark.lockstep(clock='fast'), pytest.mark.lockstep(seeds=[1], kinds='flood'),
            pytest.mark.lockstep('flood'), pytest.mark.lockstep('lose-request'),
            pytest.mark.lockstep(kinds='crash'), pytest.mark.lockstep(seed=1))])
        def test(lockstep, _): pass

        @pytest.mark.lockstep('lose-request')
        def test_bug(lockstep): assert put(lockstep)
        ''', code=1)
    assert '2 failed, 1 xfailed, 1 xpassed, 4 errors' in output


def test_xfail_absorbs_no_unused_fault_of_a_failing_test(suite):
    output = suite('''
        @pytest.mark.xfail
        @pytest.mark.lockstep('lose-request nth=99')
        def test(lockstep): assert not put(lockstep)
        ''', code=1)
    assert '1 error' in output and 'never began' in output


@pytest.mark.parametrize('body, message', [
    ('assert not put(lockstep)', 'even without faults'), ('pass', 'made no call'),
    ('put(lockstep); os._exit(0)', 'did not finish in the child')])
def test_hunt_needs_a_healthy_run(suite, body, message):
    marker = "@pytest.mark.lockstep(seeds=[1], kinds='none')"
    assert message in suite(f'{marker}\ndef test(lockstep): {body}', code=1)


@pytest.mark.parametrize('arguments, variable, expected', [
    ([], '', [(3, '0-1,7')]), ([], '3-4', [(2, '3-4')]), (['--lockstep-seeds=5'], '3-4', [(1, '5')])])
def test_override_replaces_only_declared_seeds(suite, arguments, variable, expected):
    output = suite('''
        @pytest.mark.lockstep(seeds=[7, 0, 1, 7], kinds='none')
        def test(lockstep): put(lockstep)
        def test_healthy(lockstep): pass
        ''', '-rP', *arguments, LOCKSTEP_SEEDS=variable)
    assert hunts(output) == expected and passed(output) == ['test', 'test_healthy']


@pytest.mark.parametrize('seeds', ['x', '5-3', '1,'])
def test_invalid_override_fails(suite, seeds):
    output = suite('@pytest.mark.lockstep(seeds=[1])\ndef test(lockstep): pass', code=1, LOCKSTEP_SEEDS=seeds)
    assert f'expected seeds such as 7 or 1-20,42, not {seeds!r}' in output


def test_control_ignores_proxies(suite):
    suite('''
        def test_advance(lockstep):
            assert put(lockstep, lease=call(lockstep, 'lease/grant', TTL=600)['ID'])
            lockstep.advance(300.5)
            assert exists(lockstep)
            lockstep.advance('6m')
            assert not exists(lockstep)

        def test_inject_and_heal(lockstep):
            lockstep.inject('lose-response')
            assert not put(lockstep) and exists(lockstep)
            lockstep.inject('no-space for=forever')
            lockstep.heal()
            assert put(lockstep)

        def test_error(lockstep):
            with pytest.raises(ControlError, match='inject: there is no fault "flood"'):
                lockstep.inject('flood')
        ''', http_proxy=f'http://127.0.0.1:{free_ports(1)[0]}', no_proxy='', NO_PROXY='')


def test_settle_waits_for_a_delayed_request(suite):
    suite('''
        @pytest.mark.lockstep('delay-request on=write nth=1 for=2')
        def test(lockstep):
            connection = http.client.HTTPConnection(lockstep.endpoints[0], timeout=0.5)
            connection.request('POST', '/v3/kv/put', '{"key": "YQ=="}')
            with contextlib.suppress(TimeoutError), contextlib.closing(connection):
                connection.getresponse()
            lockstep.settle()
            assert exists(lockstep)
        ''')


def test_pending_fault_is_a_warning_of_a_test_that_passes(suite):
    output = suite('''
        @pytest.mark.parametrize('_', [0, pytest.param(1, marks=pytest.mark.lockstep(seeds=[1], kinds='none'))])
        def test(lockstep, _):
            put(lockstep)
            lockstep.inject('crash node=1 for=60')
        ''')
    assert set(re.findall(r'::(\S+): lockstep-sim: warning: .*settle', output)) == {'test[0]', 'test[1]'}


def test_unused_fault_fails_a_test_unless_that_is_skipped(suite):
    output = suite('''
        pytestmark = pytest.mark.lockstep('lose-response key=other')
        def test(lockstep): put(lockstep)
        def test_skip(lockstep): pytest.skip()
        ''', code=1)
    assert re.search('lose-response .*key=other', output) and 'never began' in output and '1 skipped, 1 error' in output


@pytest.mark.parametrize('arguments, variable, clock', [
    ([], '', 'virtual'), ([], 'virtual', 'real'), (['--lockstep-clock=virtual'], 'real', 'real')])
def test_virtual_clock_is_shared_with_the_cluster(suite, virtual_clock, arguments, variable, clock):
    assert passed(suite(f'''
        @pytest.mark.lockstep(clock={clock!r})
        def test(lockstep):
            assert put(lockstep, lease=call(lockstep, 'lease/grant', TTL=150)['ID'])
            time.sleep(140)
            assert exists(lockstep)
            time.sleep(20)
            assert not exists(lockstep)
        ''', *arguments, LOCKSTEP_CLOCK=variable)) == ['test']


def test_virtual_clock_without_seeds_reports_a_failure_and_a_skip(suite, virtual_clock):
    output = suite('''
        pytestmark = pytest.mark.lockstep('lose-response on=write nth=1', clock='virtual')
        def test(lockstep): assert put(lockstep), 'a put failed'
        def test_skip(lockstep): pytest.skip()
        ''', code=1)
    assert 'lockstep-sim: fault: lose-response' in output and '1 failed, 1 skipped' in output
    line = repeat_line(output)
    assert 'lose-response' in Path(re.findall(r'--html (\S+)', line)[0]).read_text()
    assert 'a put failed' in run('sh', '-c', line, code=1, env={'PYTEST_DISABLE_PLUGIN_AUTOLOAD': 1}).stdout


def test_exact_clock_repeats_a_failure_with_the_same_output(suite, exact_clock):
    line = repeat_line(suite('''
        @pytest.mark.lockstep(seeds=[1], kinds='lose-response', clock='exact', flags=['--no-shrink'])
        def test(lockstep):
            assert put(lockstep), (os.urandom(4), time.time())
        ''', code=1))
    first, second = (run('sh', '-c', line, code=1, env={'PYTEST_DISABLE_PLUGIN_AUTOLOAD': 1}) for _ in range(2))
    assert '1 failed' in first.stdout and (first.stdout, first.stderr) == (second.stdout, second.stderr)


@pytest.mark.parametrize('phase', ['setup', 'call', 'teardown'])
def test_failure_shows_the_fault(suite, phase):
    output = suite(f'''
        @pytest.fixture
        def client(lockstep):
            assert {phase != 'setup'} or put(lockstep)
            yield
            assert {phase != 'teardown'} or put(lockstep)

        @pytest.mark.lockstep('lose-response on=write nth=1')
        def test(lockstep, client):
            assert {phase != 'call'} or put(lockstep)
        ''', code=1)
    assert output.count('lockstep-sim: fault: lose-response on=write nth=1') == 1
    assert 'lockstep-sim exited' not in output
    if phase == 'call':
        assert 'lockstep-sim: note:' in output, 'the simulator prints notes only if it learns of the failure'


@pytest.mark.parametrize('marker, message', [
    ("'flood'", 'there is no fault "flood"'), ("kinds='crash'", 'needs seeds'), ('seed=1', "argument 'seed'"),
    ("clock='fast'", 'exited with code 2:\n--clock')])
def test_invalid_marker_fails(suite, marker, message):
    assert message in suite(f'@pytest.mark.lockstep({marker})\ndef test(lockstep): pass', code=1)


def test_seeds_are_not_silently_dropped(suite):
    assert 'as an argument' in suite('''
        @pytest.mark.lockstep(seeds=[1])
        def test(request):
            request.getfixturevalue('lockstep')
        ''', code=1)


def test_unexpected_exit_fails_the_test(suite):
    output = suite('''
        @pytest.mark.lockstep(flags=['--timeout', '1s'])
        def test(lockstep):
            with pytest.raises((OSError, http.client.HTTPException)):
                while True:
                    lockstep.heal()
                    time.sleep(0.1)
        ''', code=1)
    assert 'lockstep-sim exited with code 124' in output and 'the command timed out' in output


def test_long_range_of_seeds_fits_the_command_line(suite):
    assert 'seed 1 failed' in suite('''
        @pytest.mark.lockstep(seeds=range(1, 10**9), kinds='lose-response', flags=['--no-shrink'])
        def test(lockstep): assert put(lockstep)
        ''', code=1)


def test_only_its_users_need_the_program(suite, tmp_path):
    # An interpreter in a directory that has no lockstep-sim.
    output = suite(f'''
        import sys
        sys.executable = {str(tmp_path / 'python')!r}

        def test_other(): pass
        def test_cluster(lockstep): pass
        ''', code=1, PATH=tmp_path, LOCKSTEP_SEEDS='invalid')
    assert passed(output) == ['test_other'] and 'lockstep-sim is neither beside' in output


@pytest.mark.parametrize('seeds, sent', [([], signal.SIGKILL), ([1], signal.SIGKILL), ([1], signal.SIGINT)])
def test_signal_leaves_no_process(options, tmp_path, seeds, sent):
    (tmp_path / 'test_it.py').write_text(
        f'{PRELUDE}@pytest.mark.lockstep(seeds={seeds})\ndef test(lockstep): log(); time.sleep(600)')
    assert_signal_leaves_no_process(*PYTEST, started=tmp_path / 'log.txt', sent=sent, **options)
