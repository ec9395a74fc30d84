"""`--stand-in`, for tests that start etcd themselves."""

import json
import os
import re
import subprocess

import pytest

from harness import free_ports, wait
from optional_tools import require

pytest_plugins = ['serve_fixtures']

# `start N` starts an etcd with the data directory dN on the port $PORTN, and `put N KEY` prints an error or a revision.
PRELUDE = '''url() { eval echo http://127.0.0.1:\\$PORT$1; }
start() {
  env -i "$TEST_ASSET_ETCD" --data-dir $DATA/d$1 --listen-client-urls $(url $1) --advertise-client-urls $(url $1) \\
    2>$DATA/log$1 &
  until curl -sf --noproxy '*' -o /dev/null $(url $1)/health; do kill -0 $! || exit 9; sleep 0.05; done
}
put() {
  curl -s --noproxy '*' -d "{\\"key\\":\\"$2\\"}" $(url $1)/v3/kv/put | grep -oE '"message":"[^"]*|"revision":"[0-9]+'
}
DATA=$(mktemp -d data.XXXXXX)
'''


@pytest.fixture
def suite(sim, tmp_path):
    require('curl')
    (tmp_path / 'tmp').mkdir()
    ports = free_ports(2)

    def call(flags, script, *more, code=0):
        result = sim(*flags.split(), '--stand-in', *more, '--', 'sh', '-c', PRELUDE + script, code=code, timeout=300,
                     env={'PORT1': ports[0], 'PORT2': ports[1], 'TMPDIR': tmp_path / 'tmp'})
        assert not list((tmp_path / 'tmp').iterdir())
        return result
    return call


def results(output):
    return re.findall(r'timed out|\d+', output)


def test_each_process_is_a_cluster_with_the_faults(suite):
    script = 'start 1; start 2; for n in 1 1 1 2 2; do put $n aw==; done; grep -q "ready to serve client" $DATA/log1'
    result = suite('serve', script, '--fault', 'lose-request nth=2')
    assert results(result.stdout) == ['2', 'timed out', '3', '2', 'timed out']


@pytest.mark.parametrize('signal', ['TERM', 'KILL'])
def test_data_lasts_as_long_as_its_directory(suite, signal):
    stop = f'kill -{signal} $!; wait'
    script = f'start 1; put 1 aw==; {stop}; start 1; put 1 aw==; {stop}; rm -r $DATA/d1; start 1; put 1 aw=='
    assert results(suite('serve', script).stdout) == ['2', '3', '2']


def test_restore_survives_a_restart(suite):
    script = '''start 1; for i in 1 2 3 4 5; do put 1 aw==; done; until put 1 aw== | grep revision; do :; done
        kill -9 $!; wait; start 1; put 1 aw=='''
    output = suite('serve', script, '--fault', 'restore-backup for=0 revisions=3 nth=5').stdout
    assert results(output) == ['2', '3', '4', '5', '3', '4']


def test_hunt_finds_shrinks_and_replays(suite, sim, tmp_path):
    script = 'start 1; start 2; put 1 YQ==; put 2 Yg== | grep revision'
    output = suite('hunt --seeds 2 --jobs 2 --faults lose-response --out found --json', script, code=1).stdout
    explanation = json.loads(output)['causes'][0]['explanation']
    assert "10 of 10 runs" in explanation and "--fault 'lose-response on=KV.Put key=b nth=1' --stand-in" in explanation
    replay = sim('run', '--plan', tmp_path / 'found/01-command/plan.txt', code=1).stdout
    assert 'fault: lose-response on=KV.Put key=b' in replay and 'cluster 2 of the 2' in replay


@pytest.mark.parametrize('script, code, message', [
    ('etcd --version >&2', 0, 'etcd Version: 3.'),
    ('etcd --bogus', 1, 'bogus'),
    ('etcd --listen-client-urls https://127.0.0.1:0 --advertise-client-urls https://127.0.0.1:1 --auto-tls', 1,
     'only http URLs'),
    ('etcd --initial-cluster default=http://localhost:2380,b=http://localhost:2381', 1, 'a cluster of one member'),
    ('mkdir -p d/member; etcd --data-dir d', 1, 'cannot load the data of etcd'),
    ('start 1; etcd --data-dir $DATA/d1 --listen-client-urls $(url 2) --advertise-client-urls $(url 2)', 1,
     'another process uses the data directory'),
    ('start 1; etcd --snapshot-count 5 --listen-client-urls $(url 1) --advertise-client-urls $(url 1)', 1,
     '"ignored":"--snapshot-count".*\n.*Address already in use'),
])
def test_flags(suite, script, code, message):
    assert re.search(message, suite('serve', script, code=code).stderr)


def test_kill_leaves_no_directory(simulator, tmp_path):
    with subprocess.Popen([simulator, 'serve', '--stand-in', '--', 'sh', '-c', 'sleep 600'],
                          env={**os.environ, 'TMPDIR': str(tmp_path)}) as process:
        wait('the directory', lambda: list(tmp_path.glob('*/*/etcd')))
        process.kill()
    wait('its removal', lambda: not list(tmp_path.iterdir()))


def test_hunt_needs_a_call(suite):
    assert 'must start the etcd in its PATH' in suite('hunt --seeds 1', 'true', code=2).stderr
