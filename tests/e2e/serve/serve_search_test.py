"""Which faults a hunt tries, how it runs them, and how it reports a suite's failures."""

import json
import os
import re
import signal
import subprocess
import sys
from xml.etree import ElementTree

import pytest

from harness import run, wait
from optional_tools import require

pytest_plugins = ['serve_fixtures']

# `call METHOD BODY` fails on an error. The keys are job/1, job/2 and config.
PRELUDE = '''call() { curl -sf -o /dev/null --noproxy '*' -d "$2" "${LOCKSTEP_ENDPOINTS%%,*}/v3/$1"; }
job() { call kv/put '{"key":"am9iLzE="}' && call kv/put '{"key":"am9iLzI="}'; }
config() { call kv/range '{"key":"Y29uZmln"}'; }
'''
HAS_NAMESPACES = subprocess.run('unshare -n true || unshare -Urn true', shell=True, capture_output=True).returncode == 0


@pytest.fixture
def hunt(sim):
    require('curl')

    def call(script, flags, code=0):
        return sim('hunt', *flags.split(), '--', 'sh', '-c', PRELUDE + script, code=code, timeout=300)
    return call


def test_each_kind_meets_each_call_before_random_seeds(hunt):
    flags = '--faults lose-request,lose-response,compact,break-watch --json --jobs 2 --seeds '
    summary = json.loads(hunt('config; job; true', flags + '5').stdout)
    assert {each['call']: sorted(each['tried']) for each in summary['calls']} == {
        'on=KV.Range key=config': ['compact', 'lose-request', 'lose-response'],
        'on=KV.Put key=job/*': ['lose-request', 'lose-response']}
    assert {kind: count for kind, count in summary['faults'].items() if count} == {
        'compact': 1, 'lose-request': 2, 'lose-response': 2}
    assert 'single faults: 2 of 5 tried, at 2 distinct calls' in hunt('config; job; true', flags + '2').stderr


def test_each_rank_of_a_lease_is_a_single_fault(hunt):
    """Three candidates queue, and the script fails only if the second one loses its lease."""
    script = r"""queue() { call kv/put "{\"key\":\"$(printf lock/$1 | base64)\",\"lease\":$1}"; }
        for id in 1 2 3; do call lease/grant "{\"ID\":$id,\"TTL\":60}" && queue $id; done
        call kv/range '{"key":"bG9jay8x"}' && call kv/deleterange '{"key":"eA=="}' && queue 2"""
    flags = '--faults revoke-lease --prefix x --seeds 4 --keep-going --no-shrink --jobs 2 --json'
    summary = json.loads(hunt(script, flags, code=1).stdout)
    assert [each['tried'] for each in summary['calls']] == [
        ['revoke-lease', 'revoke-lease rank=1', 'revoke-lease rank=2', 'revoke-lease rank=3']]
    assert summary['seed'] == 3


def test_call_that_is_not_repeated_is_reported(hunt):
    output = hunt('mkdir first && config; job; true', '--faults lose-request --seeds 2 --probes').stdout
    assert '1 not triggered\n  on=KV.Range key=config\n    not triggered: lose-request' in output


def test_second_fault_during_recovery_is_found_and_shrunk(hunt):
    """The script reads its configuration again after a reset, but gives up if that fails."""
    script = 'until config; do :; done; for i in 1 2 3; do job; case $? in 0|22) ;; *) config || exit 1;; esac; done'
    output = hunt(script, '--faults reset-connections,lose-request --seeds 200 --jobs 1', code=1).stdout
    assert re.search(r'shrunk to 2 faults, and failed in 10 of 10 runs:\n.*reset-connections on=KV.Put key=job/\*'
                     r'.* on=KV.Range key=config', output)


def test_each_step_of_a_recovery_is_a_single_fault(hunt):
    """After a compaction the script lists again, but only once."""
    script = r"""watch() { curl -sNm 1 --noproxy '*' -d '{"create_request":{"key":"eA==","start_revision":2}}' \
            "${LOCKSTEP_ENDPOINTS%%,*}/v3/watch"; }
        until config; do :; done; watch | grep -q created; call kv/put '{"key":"eA=="}'
        ! watch | grep -q compact_revision || config"""
    output = hunt(script, '--faults compact-watch,lose-request --seeds 3 --start-seed 3 --no-shrink --probes --jobs 1',
                  code=1).stdout
    assert 'seed 3 FAILED' in output and '0 passed, 1 failed' in output
    assert 'on=KV.Range key=config\n    tried: lose-request after=compact-watch' in output


def test_first_failure_ends_the_other_runs(hunt):
    script = 'config || { touch waits; exec sleep 600; }; job || { until test -e waits; do sleep 0.1; done; false; }'
    assert '0 passed, 1 failed' in hunt(script, '--faults lose-request --seeds 2 --jobs 2 --no-shrink --timeout 500s',
                                        code=1).stdout


def test_interrupted_run_leaves_no_failure(simulator, tmp_path):
    require('curl')
    script = PRELUDE + 'config || { touch waits; exec sleep 600; }'
    with subprocess.Popen([simulator, *'hunt --seeds 1 --faults lose-request --out out -- sh -c'.split(), script],
                          cwd=tmp_path, start_new_session=True) as process:
        wait('the fault', (tmp_path / 'waits').exists)
        os.killpg(process.pid, signal.SIGINT)
    assert process.returncode == 130 and not list(tmp_path.glob('out/seed-*'))


def test_faults_without_effect_get_a_warning(hunt):
    assert 'no fault will be generated' in hunt('job', '--faults new-member --nodes 1 --seeds 1').stderr


def test_runs_with_the_same_port_are_parallel_where_namespaces_exist(hunt):
    """Each of the two seeds waits for the other. This machine's port is never bound."""
    if not HAS_NAMESPACES:
        pytest.skip('this system allows no network namespace')
    script = '''test "$LOCKSTEP_ENDPOINTS" = 127.0.0.1:2379 || exit 1
        config && job || { echo >> started; until test $(wc -l < started) = 2; do sleep 0.1; done; }'''
    assert '2 passed' in hunt(script, '--port 2379 --nodes 1 --faults lose-request --seeds 2 --jobs 2').stdout


def test_private_network_has_a_default_route_that_leads_nowhere(hunt):
    require('ip')
    if not HAS_NAMESPACES:
        pytest.skip('this system allows no network namespace')
    hunt('config && ip route | grep -q "^default dev lo" && ip route get 192.0.2.2 && ! ip route get 192.0.2.1',
         '--port 2379 --faults none --seeds 1')


def test_runs_with_the_same_port_take_turns_without_namespaces(simulator, tmp_path):
    require('curl', 'ip')
    if subprocess.run('unshare -Urn true', shell=True, capture_output=True).returncode != 0:
        pytest.skip('this system allows no network namespace')
    forbid = 'ip link set lo up && echo 0 > /proc/sys/user/max_net_namespaces && exec "$@"'
    result = run('unshare', '-Urn', 'sh', '-c', forbid, 'sh', simulator, 'hunt', '--port', 2379, '--seeds', 4,
                 '--faults', 'lose-request', '--', 'sh', '-c', PRELUDE + 'config; job; true', cwd=tmp_path)
    assert 'only one run at a time' in result.stderr and 'with 1 job\n' in result.stdout


@pytest.mark.parametrize('form, expected', [('urls', r'http://127\.0\.0\.1:\d+'), ('none', 'unset')])
def test_endpoints(sim, form, expected):
    result = sim('serve', '--nodes', 1, '--endpoints', form, '--', 'sh', '-c', 'printf %s ${ETCDCTL_ENDPOINTS-unset}',
                 env={'ETCDCTL_ENDPOINTS': 'old'})
    assert re.fullmatch(expected, result.stdout)


def test_transparent_faults_fail_no_unary_call(hunt):
    summary = json.loads(hunt('config && job && job', '--faults transparent --seeds 16 --jobs 4 --json').stdout)
    assert {kind for kind, count in summary['faults'].items() if count} == {
        'delay-request', 'silence-connection', 'slow-disk', 'transfer'}


def test_causes_and_junit_follow_the_failed_test(sim, tmp_path):
    require('curl')
    (tmp_path / 'test_suite.py').write_text(f'''import os
def test_config(): assert os.system({PRELUDE + "config"!r}) == 0, "<&\\x01>"
def test_job(): assert os.system({PRELUDE + "job"!r}) == 0
''')
    output = sim('hunt', *'--faults lose-request,lose-response --seeds 4 --keep-going --no-shrink'.split(), '--junit',
                 'junit.xml', '--', sys.executable, '-m', 'pytest', '-qp', 'no:cacheprovider', code=1,
                 timeout=300).stdout
    assert output.count('broken: command, 2 times') == 2
    suite = ElementTree.parse(tmp_path / 'junit.xml').getroot()
    cases = {case.attrib['name']: case.findtext('failure', '') for case in suite}
    assert sorted(cases) == ['test_suite.py::test_config', 'test_suite.py::test_job']
    assert '<&' in cases['test_suite.py::test_config'] and 'key=job/*' in cases['test_suite.py::test_job']


def test_junit_of_a_command_that_fails_without_faults(sim, tmp_path):
    (tmp_path / 'junit.xml').write_text('of an earlier hunt')
    error = sim('hunt', '--seeds', 1, '--junit', 'junit.xml', '--', 'false', code=2).stderr
    suite = ElementTree.parse(tmp_path / 'junit.xml').getroot()
    assert (suite.get('tests'), suite.get('errors')) == ('1', '1') and suite[0][0].attrib['message'] in error


def test_junit_of_a_clean_hunt(hunt, tmp_path):
    hunt('job; true', '--faults lose-request --seeds 1 --junit junit.xml')
    suite = ElementTree.parse(tmp_path / 'junit.xml').getroot()
    assert (suite.get('tests'), suite.get('failures')) == ('1', '0')
    assert '1 passed' in suite[0].findtext('system-out', '')


@pytest.mark.parametrize('line', ['  [FAILED] Unexpected error:', 'E   assert 1 == 2'])
def test_message_before_the_summary_is_shown(sim, line):
    script = 'printf "%s\n" "$0" detail; seq 50; echo "FAILED a.py::b"; false'
    assert f'| {line}\n| detail' in sim('hunt', '--seeds', 1, '--', 'sh', '-c', script, line, code=2).stderr


def test_unreliable_fault_is_moved_to_a_later_request(hunt):
    """A fault at the first request fails only the first run that meets it."""
    script = 'config || ! mkdir failed || exit 1; config'
    output = hunt(script, '--faults lose-request --seeds 1 --jobs 1', code=1).stdout
    assert re.search(r"failed in 10 of 10 runs:\n.* --fault 'lose-request on=KV.Range key=config nth=2'", output)


@pytest.mark.parametrize('kinds, shrunk', [
    ('revoke-lease', 'revoke-lease'), ('lose-request,withhold-keep-alives', 'withhold-keep-alives for=forever')])
def test_unreliable_loss_of_a_lease_gets_a_rank(hunt, kinds, shrunk):
    """Two clients queue for a lock, and the waiter must keep its lease. It renews first only in the first two runs."""
    script = r"""queue() { call kv/put "{\"key\":\"$(printf lock/$1 | base64)\",\"lease\":$1}"; }
        renew() { curl -sm 1 --noproxy '*' -d "{\"ID\":$1}" "${LOCKSTEP_ENDPOINTS%%,*}/v3/lease/keepalive"; }
        advance() { curl -s --noproxy '*' -d $1 $LOCKSTEP_SIM_URL/advance; }
        for id in 1 2; do call lease/grant "{\"ID\":$id,\"TTL\":60}" && queue $id; done
        advance 40s
        if mkdir healthy || mkdir failing; then renew 2; renew 1; else renew 1; renew 2; fi
        advance 30s; queue 2"""
    output = hunt(script, f'--faults {kinds} --seeds 1 --jobs 1', code=1).stdout
    assert re.search(rf"failed in 10 of 10 runs:\n.* --fault '{shrunk} rank=2 on=", output)


@pytest.mark.parametrize('line, test', [
    ('--- FAIL: TestLock2 (0.31s)', 'TestLock2'),
    ('\x1b[31mFAILED\x1b[0m t.py::A::b[1] - boom', 't.py::A::b[1]'),
    ('ERROR: test_a (m.A.test_a)', 'test_a'),
    ('not ok 3 - elects a leader', 'elects a leader'),
    ('test lock::waits ... FAILED', 'lock::waits'),
    ('LockTest > waits() FAILED', 'LockTest > waits()'),
    ('[  FAILED  ] Lock.Waits (3 ms)', 'Lock.Waits'),
    ('  [FAIL] Lock [It] waits ', 'Lock [It] waits'),
    ('[ERROR] a.LockTest.waits -- Time elapsed: 1 s <<< FAILURE!', 'a.LockTest.waits'),
    ('  ● Lock › waits', 'Lock › waits'),
    ('ERROR: the connection is lost', None),
    ('not ok 3 - later # TODO', None),
])
def test_failed_test_is_named(sim, line, test):
    script = 'printf "%s\n" "$0" message; seq 50; false'
    error = sim('hunt', '--seeds', 1, '--', 'sh', '-c', script, line, code=2).stderr
    assert re.findall('the first failed test is (.*)', error) == ([test] if test else [])
    assert ('| message' in error) == bool(test) and '| 50' in error
