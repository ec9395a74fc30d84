"""The pytest plugin, in a pytest of its own. tests/install/portable_test.py runs it from the packages."""

import os
import re
import shutil
import sys
import textwrap

import pytest

from harness import ROOT, free_ports, run

sys.path.append(str(ROOT / 'tests/e2e/docs'))

from frameworks_page import assert_kill_leaves_no_process  # noqa: E402

PYTEST = (sys.executable, '-m', 'pytest', '-p', 'pytest_lockstep', '--strict-markers', '-Werror', '-v')
PRELUDE = '''
import http.client, json, time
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
'''


@pytest.fixture
def options(build_dir, tmp_path):
    # A copy, so that no installed lockstep-sim is found relative to it.
    plugin = shutil.copytree(ROOT / 'sim/bindings/python', tmp_path / 'share/lockstep/python')
    return {'cwd': tmp_path, 'env': {'PYTHONPATH': plugin, 'PATH': f'{build_dir / "sim"}:{os.environ["PATH"]}',
                                     'PYTEST_DISABLE_PLUGIN_AUTOLOAD': 1, 'LOCKSTEP_SEEDS': ''}}


@pytest.fixture
def suite(options, tmp_path):
    """Runs pytest on the source, with further arguments and environment variables. Returns its output."""
    def run_suite(source, *arguments, code=0, **variables):
        (tmp_path / 'test_it.py').write_text(PRELUDE + textwrap.dedent(source))
        return run(*PYTEST, *arguments, code=code, cwd=tmp_path, env={**options['env'], **variables}).stdout
    return run_suite


def passed(output):
    return re.findall(r'::(\S+) PASSED', output)


def test_tests_of_a_class_share_a_generator_of_seeds(suite):
    output = suite('''
        @pytest.mark.lockstep(seeds=(seed for seed in (1, 2)))
        class TestBoth:
            def test_a(self, lockstep): pass
            def test_b(self, lockstep): pass
    ''', '--collect-only')
    assert len(re.findall(r'test_[ab]\[seed[12]\]', output)) == 4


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
            assert lockstep.seed is None and len(lockstep.endpoints) == 3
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


def test_seeds_inject_their_own_faults(suite):
    output = suite('''
        @pytest.mark.lockstep(seeds=[1, 2, 3, 4, 1], kinds='lose-response')
        def test(lockstep):
            print('\\nfailed puts:', [number for number in range(50) if not put(lockstep)])
        ''', '-s')
    failures = re.findall(r'^failed puts: \[(.+)\]', output, re.MULTILINE)
    assert len(failures) == 5 and failures[0] == failures[4] and len(set(failures)) > 1
    assert 'fault:' not in output, 'a test that passes is silent'


@pytest.mark.parametrize('arguments, variable, seeds', [
    ([], '', [0, 7]), ([], '3-4,9', [3, 4, 9]), (['--lockstep-seeds=5'], '3-4', [5])])
def test_override_replaces_only_declared_seeds(suite, arguments, variable, seeds):
    output = suite('''
        @pytest.mark.lockstep(seeds=[0, 7])
        def test(lockstep, request):
            assert request.node.name == f'test[seed{lockstep.seed}]'

        def test_healthy(lockstep):
            assert lockstep.seed is None
        ''', *arguments, LOCKSTEP_SEEDS=variable)
    assert passed(output) == [*(f'test[seed{seed}]' for seed in seeds), 'test_healthy']


@pytest.mark.parametrize('seeds', ['x', '5-3', '1,'])
def test_invalid_override_fails(suite, seeds):
    output = suite('@pytest.mark.lockstep(seeds=[1])\ndef test(lockstep): pass', code=2, LOCKSTEP_SEEDS=seeds)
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
            lockstep.inject('lose-request')
            lockstep.heal()
            assert put(lockstep)

        def test_error(lockstep):
            with pytest.raises(ControlError, match='inject: there is no fault "flood"'):
                lockstep.inject('flood')
        ''', http_proxy=f'http://127.0.0.1:{free_ports(1)[0]}', no_proxy='', NO_PROXY='')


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
    ("'flood'", 'there is no fault "flood"'), ("kinds='crash'", 'needs seeds'), ('seed=1', "argument 'seed'")])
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


def test_only_its_users_need_the_program(suite, tmp_path):
    # An interpreter in a directory that has no lockstep-sim.
    output = suite(f'''
        import sys
        sys.executable = {str(tmp_path / 'python')!r}

        def test_other(): pass
        def test_cluster(lockstep): pass
        ''', code=1, PATH=tmp_path, LOCKSTEP_SEEDS='invalid')
    assert passed(output) == ['test_other'] and 'lockstep-sim is neither beside' in output


def test_kill_leaves_no_process(options, tmp_path):
    (tmp_path / 'test_it.py').write_text(PRELUDE + 'def test(lockstep): print("serving", flush=True); time.sleep(600)')
    assert_kill_leaves_no_process(*PYTEST, '-s', **options)
