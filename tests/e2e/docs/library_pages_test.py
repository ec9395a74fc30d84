"""Follows docs/develop/tutorial.md with the installed libraries, then runs the ledger as library.md describes.

The later tests use the programs and artifacts that test_tutorial creates.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import pytest

from harness import ROOT, free_ports, run, wait
from harness.steps import Loop, recover_arguments
from installed import Installation, configure_with_subproject, output_of

PAGE = (ROOT / 'docs/develop/tutorial.md').read_text()
SHRUNK_STEPS_MAX = 10
# Shortens the tutorial's builds. With -O0, the examples' copies of templates would slow down the simulator.
BUILD_ENV = {'CXXFLAGS': '-O1 -g0', 'LDFLAGS': '-Wl,--strip-debug'}


@pytest.fixture(scope='module')
def directory():
    with tempfile.TemporaryDirectory() as path:  # pytest would keep the large files of tmp_path
        yield Path(path)


@pytest.fixture(scope='module')
def project(directory):
    return shutil.copytree(ROOT / 'docs/examples', directory / 'chaos')


@pytest.fixture(scope='module')
def ledger_programs(directory, programs):
    """A directory with lockstepctl, to which test_tutorial adds the ledger under the name lockstepd."""
    (directory / 'lockstepctl').symlink_to(programs / 'lockstepctl')
    return directory


def shell(commands, cwd, env):
    """Returns the exit code and the output. Kills the nodes that a failed block has left."""
    with subprocess.Popen(['bash', '-e', '-c', commands], cwd=cwd, env={**os.environ, **env}, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          start_new_session=True) as process:
        try:
            output = process.communicate(timeout=600)[0]
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
    return process.returncode, output


def test_tutorial(build_dir, directory, project, ledger_programs):
    installation = Installation(build_dir, directory / 'installed')
    ports = dict(zip(('7101', '7102', '7103', '7201', '7202', '7203'), free_ports(6)))
    path = {'PATH': f'{ledger_programs}:{os.environ["PATH"]}'}
    printed = ''
    for fails, commands in re.findall(r'^```sh( fails)?\n(.*?)^```$', PAGE, re.DOTALL | re.MULTILINE):
        commands = re.sub(r'(?<=127\.0\.0\.1:)\d+', lambda port: str(ports[port[0]]), commands)
        code, output = shell(commands, project, installation.env | BUILD_ENV | path)
        assert code == (1 if fails else 0), f'{commands}exits with {code}: {output}'
        printed += output
        if 'query ledger' in commands:
            assert re.findall(r'^(ok|\d+)$', output, re.MULTILINE) == ['ok', 'ok', '30'], output
            shutil.copy(project / 'build/ledger', ledger_programs / 'lockstepd')
    assert '# breaks: each job has one result' in printed


def test_hunt_artifacts(project):
    output = next(project.glob('ledger-hunt/01-*/output.txt')).read_text()
    assert re.search(r'command "transfer .*\(entry \d+\)', output)
    for hunt, name in (('hunt', 'worker 1.0'), ('ledger-hunt', 'ledger')):
        failure = next(project.glob(f'{hunt}/01-*'))
        shrunk = (failure / 'shrunk.txt').read_text()
        assert 1 <= len(re.findall('^(at|op) ', shrunk, re.MULTILINE)) <= SHRUNK_STEPS_MAX, shrunk
        seed = re.findall(r'^origin seed=(\d+)', shrunk, re.MULTILINE)[0]
        for file in ('plan.txt', 'shrunk.txt', 'output.txt', 'repeat.txt', 'story.html', '../summary.txt',
                     '../summary.json'):
            text = (failure / file).read_text()
            assert re.search(rf'seed\W+{seed}\b', text), file
            assert f'{name} on Lockstep ' in text and '-sim run --' in text, file


def test_printed_commands_keep_the_parameter(project):
    for command in next(project.glob('ledger-hunt/01-*/repeat.txt')).read_text().splitlines()[:2]:
        code, output = shell(command, project, {})
        assert code == 1 and '\nparameters  accounts=2\n' in output, output
        assert re.search(r'^actions .* 1 first-deposit.*\ncalls .*\nrevisions +\d+\nprobes ', output, re.MULTILINE)
    code, output = shell('build/ledger-sim run --seed 1 --parameter acounts=2', project, {})
    assert code == 2 and 'there is no parameter "acounts"' in output


def test_run_warns_if_nothing_changed(project):
    (project / 'empty.plan').write_text('lockstep-plan 1\napplication ledger\n')
    code, output = shell('build/ledger-sim run --plan empty.plan', project, {})
    assert code == 0 and 'warning     no planned action changed a key' in output


def test_examples_build_with_a_subproject(directory):
    """Compiles only one example and a sample of the libraries."""
    project = shutil.copytree(ROOT / 'docs/examples', directory / 'with-subproject')
    configure_with_subproject(project, PAGE)
    output_of('ninja', '-C', 'build', 'ledger.p/ledger_ledger.cc.o', cwd=project)
    # A generated source, and a unity group.
    for name in ('net/libnet_proto.a.p/meson-generated_.._proto_health.pb.cc',
                 'net/libnet_threads.a.p/meson-generated_net_threads-unity0.cpp'):
        output_of('ninja', '-C', 'build', f'subprojects/lockstep/{name}.o', cwd=project)
    links = output_of('ninja', '-C', 'build', '-t', 'commands', 'ledger', 'ledger-sim', cwd=project)
    assert 'libsim_cli.a' in links and 'libnode_main.a' in links


def ledger(member, verb, text):
    """Returns the ledger's response, or the outcome and the error."""
    result = member.ctl_json(verb, 'ledger', text, timeout='10s')
    return result['response'] if result['ok'] else f'{result["outcome"]}: {result["message"]}'


def test_requests_to_the_ledger_are_bytes(new_cluster, ledger_programs):
    member, = new_cluster(programs=ledger_programs).start()
    (member.directory / 'command').write_bytes(b'deposit a\0\xff 5')
    assert member.ctl('apply', 'ledger', '--file=command').stdout == 'ok\n'
    assert member.ctl('query', 'ledger', '-', '--raw', stdin=b'balance a\0\xff').stdout == '5'
    assert member.ctl('query', 'ledger', '-', stdin=b'balance a\0\xfe').stdout == '0\n'
    assert ledger(member, 'apply', '') == 'invalid'
    member.ctl('apply', 'other', 'deposit a 1', code=4)
    for words in ('', 'a --file=command', '--file=absent', 'a --raw --json'):
        member.ctl('apply', 'ledger', *words.split(), code=2)


def test_ledger_survives_kills_under_load(new_cluster, ledger_programs):
    cluster = new_cluster(3, programs=ledger_programs).start()
    outcomes: list[str] = []
    with Loop(lambda number: outcomes.append(ledger(cluster[number % 3 + 1], 'apply', 'deposit alice 1'))):
        for kills_all in (False, True, False):
            goal = outcomes.count('ok') + 10
            wait('ten more deposits', lambda: outcomes.count('ok') >= goal)
            (cluster if kills_all else cluster.leader()).kill()
            cluster.start()
    unknown = sum(outcome.startswith('unknown') for outcome in outcomes)
    cluster.leader()
    for member in cluster:
        assert 0 <= int(ledger(member, 'query', 'total')) - outcomes.count('ok') <= unknown


def test_lockstepd_and_lockstepctl_do_not_harm_the_ledger(new_cluster, programs, ledger_programs):
    member, = new_cluster(programs=ledger_programs).start()
    assert ledger(member, 'apply', 'deposit alice 7') == 'ok'
    assert member.get('lockstep/machine/ledger/alice') == '7'
    assert 'only its commands can change them' in member.ctl_json('delete', 'lockstep/machine/ledger/alice')['message']
    assert ledger(member, 'query', 'nonsense') == 'not-done: the state machine rejected the request: unknown query'
    snapshot = member.save_snapshot()
    assert ledger(member, 'apply', 'deposit alice 1') == 'ok'
    member.kill()
    assert member.start(programs=programs, wait=False).wait_exit() == 5
    assert re.search('cannot-apply.*ledger', member.log())

    # Only the ledger's own program can recover its data.
    recover = [*recover_arguments(member, 'new'), '--node-id', member.id]
    assert 'state machine "ledger"' in member.ctl_json(*recover)['message']
    run(*member.program(), *recover)
    assert ledger(member.start('--cluster-name=new', '--initial-cluster-state=existing'), 'query', 'total') == '8'
    member.stop()

    member.wipe()
    member.restore(snapshot, '--cluster-name=restored')
    flags = ['--cluster-name=restored', '--initial-cluster-state=existing']
    assert member.start(*flags, programs=programs, wait=False).wait_exit() == 5
    assert 'the data is that of state machine' in member.log(all_starts=True)
    assert ledger(member.start(*flags), 'query', 'total') == '7'
