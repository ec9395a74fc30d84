"""What `serve` and a hunt say about pending and unused faults, a starved host, their own crash, and causes."""

import json
import os
import re
from pathlib import Path
from xml.etree import ElementTree

import pytest

from harness import free_ports, run
from optional_tools import require

pytest_plugins = ['serve_fixtures']

# `put` writes the key k, and `get` reads it. Both fail on an error. $SIMULATOR is the process that serves this run.
PRELUDE = '''post() { url=$1; shift; curl -sf -o /dev/null --noproxy '*' "$url" -d "$@"; }
call() { post "${LOCKSTEP_ENDPOINTS%%,*}/v3/$@"; }
control() { post "$LOCKSTEP_SIM_URL/$1" "$2"; }
put() { call kv/put '{"key":"aw=="}' "$@"; }
get() { call kv/range '{"key":"aw=="}'; }
SIMULATOR=$(cut -d' ' -f4 /proc/$PPID/stat)
stall() { for i in 1 2; do kill -STOP $SIMULATOR; sleep 0.6; kill -CONT $SIMULATOR; sleep 0.05; done; }
'''
START_ETCD = '''etcd --data-dir $(mktemp -d d.XXXXXX) --listen-client-urls $URL --advertise-client-urls $URL 2>log &
LOCKSTEP_ENDPOINTS=$URL
until curl -sf --noproxy '*' -o /dev/null $URL/health; do kill -0 $! || exit 9; sleep 0.05; done
'''
STARVED = 'the host starved this run'


@pytest.fixture
def script(sim):
    require('curl')

    def call(flags, text, *faults, code=0):
        given = [word for fault in faults for word in ('--fault', fault)]
        return sim(*flags.split(), *given, '--', 'sh', '-c', PRELUDE + text, code=code, timeout=300,
                   env={'URL': f'http://127.0.0.1:{free_ports(1)[0]}'} if '--stand-in' in flags else {})
    return call


# ---- Pending faults

@pytest.mark.parametrize('code', [0, 1])
@pytest.mark.parametrize('fault, text, reason', [
    ('delay-request for=600', 'put -m 1', 'its delayed request had not arrived'),
    ('crash node=3 for=600', 'true', 'it was still in effect'),
    ('withhold-keep-alives for=forever rank=1', '''call lease/grant '{"TTL":600}'; put''',
     'its lease had not expired')])
def test_pending_fault_is_named_also_in_a_replay(script, sim, fault, text, reason, code):
    warning = f"the fault '{fault}' was pending at the end: {reason}; call `lockstep-sim settle`"
    assert warning in script('serve --record plan', f'{text}; exit {code}', fault, code=code).stderr
    assert warning in sim('run', '--plan', 'plan', code=code).stdout


@pytest.mark.parametrize('fault, text', [
    ('lose-response', '! put'), ('delay-request for=0.05', 'put'), ('crash node=3 for=600', 'control heal'),
    ('crash node=3 for=60', 'control advance 61s'),
    ('withhold-keep-alives for=forever rank=1', '''call lease/grant '{"TTL":60}'; put; control advance 61s''')])
def test_fault_that_has_ended_is_not_pending(script, fault, text):
    assert 'warning' not in script('serve', text, fault).stderr


@pytest.mark.parametrize('text, advice', [
    ('! control settle 100ms', '`settle` did not succeed'),
    ('control heal; control settle; control inject "crash node=2 for=600"', 'call `lockstep-sim settle`')])
def test_advice_knows_whether_settle_has_failed(script, text, advice):
    error = script('serve', text, 'crash node=3 for=600').stderr
    assert re.findall('still in effect; ([^:,]*)', error) == [advice] and 'fault: crash node=3 for=600\n' in error


def test_stand_in_reports_the_pending_fault_of_any_cluster(script):
    error = script('serve --stand-in', f'{START_ETCD} put -m 1; kill $!; wait; {START_ETCD} get',
                   'delay-request for=600').stderr
    assert "'delay-request for=600' was pending" in error and 'never began' not in error


def test_stand_in_reports_the_pending_faults_of_all_clusters(script):
    error = script('serve --stand-in', f'{START_ETCD} put; kill $!; wait; {START_ETCD} put',
                   'slow-disk node=1 for=600 by_us=1').stderr
    assert error.count('was pending') == 2


def test_stand_in_knows_the_time_after_its_last_request(script):
    text = f'{START_ETCD} put; sleep 0.5'
    assert 'warning' not in script('serve --stand-in', text, 'break-watch for=0.3 on=write').stderr


@pytest.mark.parametrize('ending, pending', [('', 1), ('; control heal', 0)])
def test_seed_with_a_pending_fault_is_not_tried(script, ending, pending):
    result = script('hunt --faults no-space --seeds 1 --json', 'put || true' + ending)
    summary = json.loads(result.stdout)
    call, = summary['calls']
    assert (len(summary['pending_seeds']), len(call['pending']), len(call['tried'])) == (pending, pending, 1 - pending)
    assert bool(re.search(r'0 of 1 tried.*\nwarning: 1 seed passed while .* settle', result.stderr)) == bool(pending)


def test_default_timeout_lets_settle_outlast_the_longest_lease(script, virtual_clock):
    text = '''call lease/grant '{"ID":7,"TTL":200}'; call lease/revoke '{"ID":7}'; put || sleep 250; control settle'''
    script('hunt --clock virtual --faults none --seeds 1 --no-shrink', text, 'lose-request on=KV.Put')


# ---- Unused faults

@pytest.mark.parametrize('text, fault, reason', [
    ('put', 'lose-response on=KV.Txn key=nothing nth=1', 'no request matched'),
    ('put; put', 'lose-request on=write nth=3', 'only 2 requests matched'),
    ('put', 'revoke-lease on=write nth=1', 'there was no such lease'),
    ('control heal; put', 'lose-request', 'no request matched before heal or settle canceled it'),
    ('control settle; put', 'lose-request', 'no request matched before heal or settle canceled it')])
def test_unused_fault_fails_serve(script, text, fault, reason):
    assert f"error: the fault '{fault}' never began: {reason}" in script('serve', text, fault, code=1).stderr


def test_unused_fault_of_a_plan_or_injection_fails_serve(script, tmp_path):
    (tmp_path / 'plan').write_text('lockstep-plan 1\nseed 1\nprogram\nat 999 crash node=1 for=1\n')
    error = script('serve --plan plan', 'control inject lose-request', code=1).stderr
    assert "for=1' never began: the run ended before" in error and "'lose-request' never began" in error


def test_unused_fault_also_fails_the_replay(script, sim):
    error = script('serve --record plan --html story.html', 'get', 'lose-request', code=1).stderr
    replay = sim('run', '--plan', 'plan', code=1).stdout
    assert "FAILED      command: the command passed, but the fault 'lose-request' never began" in replay
    assert re.findall(r'trace hash +(\w+)', error) == re.findall(r'trace hash +(\w+)', replay)


def test_fault_that_was_used_once_does_not_excuse_its_second_injection(script):
    error = script('serve', 'control inject lose-request; ! put; control inject lose-request', code=1).stderr
    assert error.count("'lose-request' never began") == 1


def test_unused_fault_keeps_the_exit_code_of_a_failed_command(script):
    assert 'never began' in script('serve', 'exit 7', 'lose-request', code=7).stderr


def test_unused_generated_fault_is_only_named(script, sim):
    error = script('serve --faults lose-request --record plan', 'true').stderr
    assert 'never began' in sim('run', '--plan', 'plan').stdout
    assert re.search("warning: the fault 'lose-request .* never began", error)


@pytest.mark.parametrize('text, reason', [('true', 'the command started no etcd'), (START_ETCD + 'get', 'no request')],
                         ids=['no etcd', 'no request'])
def test_unused_fault_fails_the_stand_in(script, text, reason):
    assert f'never began: {reason}' in script('serve --stand-in', text, 'lose-request', code=1).stderr


def test_fault_that_a_restore_has_dropped_was_used(script):
    text = 'put; ! get; put; put; put; control inject "restore-backup for=0 revisions=100"; control settle'
    assert 'never began' not in script('serve', text, 'lose-request on=read').stderr


def test_failure_is_repeated_with_the_fault_that_a_restore_has_dropped(script):
    text = 'put; get && exit; put; put; put; control inject "restore-backup for=0 revisions=100"; control settle; false'
    output = script('hunt --faults none --seeds 1 --no-shrink', text, 'lose-request on=read', code=1).stdout
    assert 'never began' not in output and "serve --fault 'lose-request on=read" in output


def test_fault_that_settle_has_canceled_does_not_return_with_a_restore(script):
    text = '''put; put; put; control settle; control inject "restore-backup for=0 revisions=100"
        until get; do sleep 0.1; done'''
    assert 'heal or settle canceled it' in script('serve', text, 'lose-request on=read', code=1).stderr


def test_faults_may_begin_in_different_clusters_of_the_stand_in(script):
    text = f'{START_ETCD} ! get; kill $!; wait; {START_ETCD} ! put'
    assert 'never began' not in script('serve --stand-in', text, 'lose-request on=read', 'lose-request on=write').stderr


@pytest.mark.parametrize('text, faults', [('get', ['lose-request']), ('get; control inject lose-request', [])])
def test_hunt_refuses_a_fault_that_is_unused_alone(script, text, faults):
    error = script('hunt --seeds 1', text, *faults, code=2).stderr
    assert "even without generated faults, the fault 'lose-request' never began" in error


@pytest.mark.parametrize('code', [0, 1])
def test_generated_fault_may_divert_the_program_from_a_given_one(script, code):
    result = script('hunt --faults lose-request --seeds 2 --jobs 1 --no-shrink', f'get || exit {code}; put; true',
                    'lose-response', code=code)
    assert "'lose-response'" in result.stdout + result.stderr
    if code:
        command = re.findall(r'to repeat: (.*?)\nLockstep', result.stdout, re.DOTALL)[0]
        error = run('sh', '-c', command, code=1).stderr
        assert 'exited with code 1' in error and 'never began' not in error
    else:
        assert 'single faults: 2 of 2 tried' in result.stdout


# ---- A starved host

@pytest.mark.parametrize('text, code, is_starved', [
    ('put; stall; true', 0, False), ('put; stall; false', 1, True), ('stall; false', 1, True),
    ('stall; put; false', 1, False)])
def test_stall_is_reported_with_a_failure_unless_it_precedes_the_first_call(script, text, code, is_starved):
    assert (STARVED in script('serve', text, code=code).stderr) == is_starved


def test_stall_is_reported_with_the_stand_in(script):
    assert STARVED in script('serve --stand-in', f'{START_ETCD} put; stall; false', code=1).stderr


def test_waiting_for_a_processor_is_reported(script):
    """The loops share one processor, and leave the simulator alone."""
    require('taskset')
    if not all(Path(f'/proc/thread-self/{name}').exists() for name in ('schedstat', 'children')):
        pytest.skip('this kernel does not report waits for a processor')
    loop = f'taskset -c {min(os.sched_getaffinity(0))} timeout 2.5 sh -c "while :; do :; done"'
    error = script('serve', f'for i in 1 2 3 4 5; do {loop} & done; wait; false', code=1).stderr
    assert float(re.findall(r'threads waited (\S+) s', error)[0]) >= 1


@pytest.mark.parametrize('text, message', [
    ('put || ! mkdir once || { stall; false; }', 'the host was starved; when repeated, 1 passed and 0 failed'),
    ('put; ! mkdir once || { stall; false; }', 'warning: the run without faults will be repeated, but may be flaky')],
    ids=['seed', 'healthy run'])
def test_hunt_repeats_a_starved_failure(script, tmp_path, text, message):
    result = script('hunt --faults lose-request --seeds 1 --out out', text)
    output = result.stdout + result.stderr
    assert STARVED in output and message in output and '1 passed, 0 failed' in output
    assert not list(tmp_path.glob('out/seed-*'))


def test_starved_seed_that_then_passes_is_named_also_after_resuming(script):
    text = 'put || ! mkdir once 2>/dev/null || { stall; echo two leaders; false; }'
    for seeds in 1, 2:
        result = script(f'hunt --faults lose-request --seeds {seeds} --jobs 1 --json --out out --resume', text)
        assert re.search('warning: starved seed 1 passed when repeated, but may be flaky: .*two leaders\n'
                         "  to repeat: .* serve --fault 'lose-request", result.stderr)
        summary = json.loads(result.stdout)
        cause, = summary['starved_causes']
        assert summary['starved_seeds'] == cause['seeds'] == [1] and 'two leaders' in cause['text']


def test_failure_on_a_host_that_stays_busy_is_reported(script, tmp_path):
    text = 'put || { echo >> runs; stall; false; }'
    output = script('hunt --faults lose-request --seeds 1 --no-shrink', text, code=1).stdout
    assert f'warning: {STARVED}' in output.partition('broken: ')[2] and (tmp_path / 'runs').read_text() == '\n' * 3
    assert '0 passed and 1 failed' in output and 'may be flaky' not in output


def test_last_repeat_of_a_starved_seed_runs_alone(script, tmp_path):
    """Each seed loses another put, and only the first one fails. The others would outlast its three runs."""
    text = '''fail() { echo begin >> log; stall; echo end >> log; exit 1; }
        for key in a b c d e f g h i j k; do
            call kv/put "{\\"key\\":\\"$(printf $key | base64)\\"}" ||
                { ln -s $key first 2>/dev/null; test $(readlink first) != $key || fail; }
        done
        sleep 0.5; echo other >> log'''
    script('hunt --faults lose-request --seeds 11 --jobs 2 --no-shrink', text, code=1)
    assert (tmp_path / 'log').read_text().rpartition('begin\n')[2].startswith('end')


def test_shrinking_repeats_a_starved_failure(script):
    text = 'put || { echo >> runs; test $(wc -l < runs) = 5 && stall; exit 1; }'
    assert 'failed in 10 of 10 runs:' in script('hunt --faults lose-request --seeds 1 --jobs 1', text, code=1).stdout


def test_shrinking_ignores_starved_failures(script):
    """After the seed has failed, the next three runs without its fault fail too, but are starved."""
    text = '''put || { touch failed; exit 1; }
        if test -e failed && (mkdir 1 || mkdir 2 || mkdir 3) 2>/dev/null; then stall; exit 1; fi'''
    assert 'shrunk to 1 fault,' in script('hunt --faults lose-request --seeds 1 --jobs 1', text, code=1).stdout


# ---- A crash of the simulator

def test_crash_leaves_a_stack_and_the_recording(script, sim, tmp_path):
    text = 'put || { prlimit --core=0 --pid $SIMULATOR; kill -ABRT $SIMULATOR; sleep 60; }'
    require('prlimit')
    output = script('hunt --faults lose-request --seeds 1 --out out', text, code=1).stdout
    assert 'the process of lockstep-sim crashed (signal: Aborted), not that of the command' in output
    directory = tmp_path / re.findall('artifacts: (.*)', output)[0]
    assert 'lockstep::' in (directory / 'stack.txt').read_text()
    assert '1 recorded call' in sim('run', '--plan', directory / 'plan.txt').stdout


# ---- Causes

def test_causes_differ_by_message(script, tmp_path):
    text = '''fail() { echo "--- FAIL: TestLock (0.1s)"; echo "    lock_test.go:9: $1"; exit 1; }
        get || fail "no leader after $$ ms"; put || fail "two leaders: [a$$ b]"'''
    flags = 'hunt --faults lose-request,lose-response --seeds 4 --keep-going --no-shrink --json --junit junit.xml'
    causes = {each['cause']: len(each['seeds']) for each in json.loads(script(flags, text, code=1).stdout)['causes']}
    assert causes == {'command: TestLock; no leader after N ms': 2, 'command: TestLock; two leaders: *': 2}
    assert {case.attrib['name'] for case in ElementTree.parse(tmp_path / 'junit.xml').getroot()} == set(causes)


def test_causes_differ_by_hint(script):
    text = '''add() { call kv/put "{\\"key\\":\\"$(printf q/$1 | base64)\\",\\"value\\":\\"am9iLTEyMzQ1Njc4\\"}"; }
        add 1 || { add 2; false; }'''
    flags = 'hunt --faults lose-request,lose-response --seeds 2 --keep-going --no-shrink --json'
    causes = sorted(each['cause'] for each in json.loads(script(flags, text, code=1).stdout)['causes'])
    assert causes == ['command: the command exited with code N' + hint for hint in ('', '; hint: repeated write')]


@pytest.mark.parametrize('output, message', [
    ('E   assert 1 == 2\nE    + where\nFAILED a.py::b - assert', 'assert 1 == 2'),
    ('=== RUN   TestA\n    a_test.go:1: log\n    a_test.go:2: bad\n--- FAIL: TestA (1s)\nFAIL', 'bad'),
    ('--- FAIL: TestA (1s)\n    a_test.go:2: \n        \tError:      \tNot equal\n        \tTest: TestA', 'Not equal'),
    ('--- FAIL: TestA (1s)\npanic: boom\ngoroutine 1', 'panic: boom'),
    ('OSError: retried\nFAIL: test_a (m.A.test_a)\nTraceback\nAssertionError: bad\nRan 1 test', 'AssertionError: bad'),
    ("not ok 1 - a\n  error: 'bad'\n# fail 1", "'bad'"),
    ("test a ... FAILED\nthread 'a' panicked at a.rs:1:2:\nbad\nnote: backtrace", 'bad'),
    ('[ERROR] a.B.c -- Time elapsed: 1 s <<< FAILURE!\njava.lang.AssertionError: bad', 'java.lang.AssertionError: bad'),
    ('started\ntwo leaders\nexit status 1', 'two leaders')])
def test_message_is_found(sim, output, message):
    error = sim('hunt', '--seeds', 1, '--', 'sh', '-c', 'printf "%s\n" "$0"; false', output, code=2).stderr
    assert re.findall('^message: (.*)', error, re.MULTILINE) == [message]


def test_failure_whose_message_always_differs_is_shrunk(script):
    text = 'put || { echo $$ | tr 0-9 g-p; false; }'
    assert 'failed in 10 of 10' in script('hunt --faults lose-request --seeds 1', text, code=1).stdout


def test_hunt_continues_after_a_failure_that_does_not_repeat(script, tmp_path):
    text = '''get || { echo two leaders; exit 1; }; put || ! mkdir once 2>/dev/null || { echo a race; exit 1; }'''
    result = script('hunt --faults lose-request --seeds 9 --jobs 1 --json --out out', text, code=1)
    causes = {each['seed']: each for each in json.loads(result.stdout)['causes']}
    assert 'seed 1 does not repeat, so the hunt continues' in result.stderr and '0 passed, 2 failed' in result.stderr
    assert 'failed in 0 of 10' in causes[1]['explanation'] and 'failed in 10 of 10' in causes[2]['explanation']
    assert 'a race' in (tmp_path / causes[1]['artifacts'] / 'output.txt').read_text()
