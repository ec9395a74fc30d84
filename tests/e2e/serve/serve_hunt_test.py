"""Recordings of `lockstep-sim serve`, and hunts with a command."""

import json
import re
import signal
import subprocess

import pytest

from harness import run
from harness.rpc import ALL_KEYS, Client
from optional_tools import require

pytest_plugins = ['serve_fixtures']

# Makes 40 writes. PUTS succeeds in any case, and FRAGILE only if they all do.
PUTS = '''curl -s --noproxy '*' -d '{"key":"aw=="}' "${ETCDCTL_ENDPOINTS%%,*}/v3/kv/put?[1-40]"'''
FRAGILE = f'! {PUTS} | grep -o "request timed out"'


@pytest.fixture
def hunt(sim):
    require('curl')

    def call(script, *flags, seeds=3, code=1):
        return sim('hunt', '--seeds', seeds, '--jobs', 1, '--faults', 'lose-response,expire-token', *flags,
                   '--', 'sh', '-c', script, code=code)
    return call


def test_recording_replays_to_the_same_trace_hash(serve, tmp_path):
    cluster = serve('--record', tmp_path / 'a plan', '--html', tmp_path / 'html', '--fault', 'lose-response')
    client = Client(cluster[1], wait=False)
    stream = client.method('Watch', kind='stream_stream')(iter([{'create_request': ALL_KEYS}]))
    assert next(stream).created
    key = bytes(range(256)) + b' #\\1'
    assert client.error('Put', key=key, value=key, lease=client('LeaseGrant', TTL=60).ID)
    for call in [client.method('Put').future({'key': b'concurrent'}, timeout=60) for _ in range(20)]:
        call.result()
    assert next(stream).events[0].kv.key == key
    stream.cancel()
    with cluster[2].watch('k'):
        cluster.inject('crash node=2 for=forever')
    cluster.control('advance', '70s')
    cluster.control('heal')
    assert list(cluster[3].contents()) == ['concurrent']
    (trace_hash, replay), = re.findall(r'trace hash (\w+); to replay: (.*)', cluster.finish())
    assert f'trace hash  {trace_hash}' in run('sh', '-c', replay).stdout
    kinds = re.findall(r'^input \S+ (\w+)', (tmp_path / 'a plan').read_text(), re.MULTILINE)
    assert set(kinds) == {'call', 'open', 'send', 'close', 'cancel', 'inject', 'heal', 'exit'}
    html = (tmp_path / 'html').read_text()
    for text in r'begins KV.Put { key: \"concurrent', 'begins Watch.Watch', 'lose-response', 'crash node=':
        assert text in html


def test_hunt_finds_shrinks_and_saves(hunt, sim, tmp_path):
    output = hunt(FRAGILE, '--out', 'found', '--nodes', 1, '--prefix', 'k', '--fault', 'lose-response nth=30').stdout
    assert 'shrunk to 1 fault,' in output and '| request timed out' in output
    for pattern, is_shrunk in (r'to repeat: (.*)', False), (r'shrunk to .*\n(.*)', True):
        command = re.findall(pattern, output)[0]
        faults = run('sh', '-c', command, code=1).stderr.count('fault: lose-response')
        assert '--nodes 1' in command and (faults == 1 if is_shrunk else faults > 1)
    for directory in tmp_path / 'found/seed-1', tmp_path / 'found/01-command':
        assert 'request timed out' in (directory / 'output.txt').read_text()
        assert 'lose-response' in (directory / 'story.html').read_text()
        assert 'exited with code 1' in sim('run', '--plan', directory / 'plan.txt', code=1).stdout


@pytest.mark.parametrize('script, flags, code, message', [
    (f'{FRAGILE} || rmdir failed || ! mkdir failed', [], 1, 'shrunk to 1 fault,'),
    (f'{FRAGILE} || ! mkdir failed', [], 1, 'not shrunk: when repeated, it failed in 0 of 10 runs'),
    (FRAGILE, ['--keep-going', '--no-shrink', '--fault', 'lose-request'], 1, '0 passed, 3 failed'),
    (FRAGILE, ['--prefix', 'other'], 0, 'no fault will be generated'),
    (f'! mkdir once || {PUTS}', [], 0, 'no request triggered one'),
    ('echo cause; exit 3', [], 2, 'even without faults, the command exited with code 3\n| cause'),
    ('true', [], 2, 'made no call'),
], ids=['fails every second time', 'fails once', 'keep going', 'no fault', 'not triggered', 'fails without faults',
        'no call'])
def test_verdict(hunt, script, flags, code, message):
    result = hunt(script, *flags, code=code)
    assert message in result.stdout + result.stderr


def test_json(hunt):
    summary = json.loads(hunt(FRAGILE, '--json').stdout)
    assert (summary['verdict'], summary['property'], summary['seed']) == ('failed', 'command', 1)
    assert summary['faults']['lose-response'] == 1 and 'shrunk to 1 fault,' in summary['causes'][0]['explanation']


def test_resume(hunt, tmp_path):
    script, flags = f'printf x >> runs; {PUTS}', ['--out', 'found', '--resume']
    for seeds, runs in (2, 3), (3, 5):  # each hunt begins with a run without faults
        assert f'{seeds} passed' in hunt(script, *flags, seeds=seeds, code=0).stdout
        assert (tmp_path / 'runs').read_text() == 'x' * runs
    assert 'another command line' in hunt(PUTS, *flags, code=2).stderr


def test_no_request_is_blamed_without_faults(sim):
    assert 'faults injected: none\n' in sim('hunt', '--seeds', 1, '--faults', 'none', '--', 'sh', '-c', PUTS).stdout


def test_seed_list(sim):
    def hunt_seeds(seeds, code):
        return sim('hunt', '--seed-list', seeds, '--faults', 'lose-response,lose-request', '--keep-going', '--json',
                   '--no-shrink', '--out', 'found', '--resume', '--', 'sh', '-c', FRAGILE, code=code)
    result = hunt_seeds('9, 0-1,1', code=1)
    summary = json.loads(result.stdout)
    assert '3 seeds (0-1,9) in' in result.stderr
    assert {seed for cause in summary['causes'] for seed in cause['seeds']} <= {0, 1, 9}
    assert [(len(call['tried']), len(call['untried'])) for call in summary['calls']] == [(1, 1)]
    assert 'another --plan, --seed-list' in hunt_seeds('0-2', code=2).stderr


@pytest.mark.parametrize('arguments, message', [
    *((['hunt', '--seed-list', seeds], 'expected seeds') for seeds in ('', '-1', '1-2-3', '2-1', str(2**63))),
    (['hunt', '--seed-list', '1', '--seeds', '1'], 'excludes'),
    (['serve', '--clock', 'exact', '--schedule', '-1'], 'from 0 to'), (['serve', '--seed', str(2**64)], 'from 0 to'),
    (['hunt', '--seeds', '1', '--start-seed', '-1'], 'from 0 to')])
def test_invalid_seeds(sim, arguments, message):
    assert message in sim(*arguments, '--', 'true', code=2).stderr


def test_stop_with_stdin(sim, simulator):
    command = 'serve', '--stop-with-stdin', '--', 'sh', '-c', 'cat; echo started; sleep 600'
    with subprocess.Popen([simulator, *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin and process.stdout and process.stdout.readline() == b'started\n'
        process.stdin.close()
        assert process.wait(60) == 128 + signal.SIGTERM
    assert sim(*command, code=None).returncode in (-signal.SIGTERM, 128 + signal.SIGTERM), 'closed from the start'
    assert 'needs a pipe' in run('sh', '-c', '"$@" </dev/null', 'sh', simulator, *command, code=2).stderr
