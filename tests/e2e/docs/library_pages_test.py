#!/usr/bin/env python3
"""Runs the commands of docs/develop/tutorial.md outside the checkout, with the libraries as `meson install` installs them,
and then operates the ledger as docs/develop/library.md says.

usage: library_pages_test.py SOURCE_ROOT BUILD_ROOT
"""

import glob
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading

from installed import install, run, write
from nodes import Nodes, free_ports, run_tests

STEPS_MAX = 10


def read(*path):
    with open(os.path.join(*path), encoding='utf-8') as file:
        return file.read()


def shell(commands, folder, environment):
    """Returns the exit code and the output. Kills the nodes that a failed block has left."""
    with subprocess.Popen(['bash', '-e', '-c', commands], cwd=folder, env={**os.environ, **environment}, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          start_new_session=True) as process:
        try:
            output = process.communicate(timeout=600)[0]
        finally:
            try:
                os.killpg(process.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
    return process.returncode, output


def try_tutorial(page, project, pkg_config, programs):
    ports = dict(zip(('7101', '7102', '7103', '7201', '7202', '7203'), free_ports(6)))
    printed = ''
    for fails, commands in re.findall(r'^```sh( fails)?\n(.*?)^```$', page, re.DOTALL | re.MULTILINE):
        commands = re.sub(r'(?<=127\.0\.0\.1:)\d+', lambda port: str(ports[port[0]]), commands)
        code, output = shell(commands, project, {'PKG_CONFIG_PATH': pkg_config})
        assert code == (1 if fails else 0), f'{commands}exits with {code}: {output}'
        printed += output
        if 'ledger query' in commands:
            assert re.findall(r'^(ok|\d+)$', output, re.MULTILINE) == ['ok', 'ok', '30'], output
            shutil.copy(os.path.join(project, 'build', 'ledger'), os.path.join(programs, 'lockstepd'))
    assert '# breaks: each job has one result' in printed, printed


def try_artifacts(project):
    assert re.search(r'command "transfer .*\(entry \d+\)', read(glob.glob(f'{project}/ledger-hunt/01-*/output.txt')[0]))
    for hunt, name in (('hunt', 'worker 1.0'), ('ledger-hunt', 'ledger')):
        folder = glob.glob(os.path.join(project, hunt, '01-*'))[0]
        shrunk = read(folder, 'shrunk.txt')
        assert 1 <= len(re.findall('^(at|op) ', shrunk, re.MULTILINE)) <= STEPS_MAX, shrunk
        seed = re.findall(r'^origin seed=(\d+)', shrunk, re.MULTILINE)[0]
        for file in ('plan.txt', 'shrunk.txt', 'output.txt', 'repeat.txt', 'story.html', '../summary.txt',
                     '../summary.json'):
            text = read(folder, file)
            assert re.search(rf'seed\W+{seed}\b', text), file
            assert f'{name} on Lockstep ' in text and '-sim run --' in text, file


def try_subproject(page, root, folder):
    """Configures the examples, and compiles one of them and a sample of the libraries."""
    project = shutil.copytree(os.path.join(root, 'docs', 'examples'), os.path.join(folder, 'with-subproject'))
    os.mkdir(os.path.join(project, 'subprojects'))
    os.symlink(root, os.path.join(project, 'subprojects', 'lockstep'))  # in place of the download
    write(project, 'subprojects/lockstep.wrap', re.findall(r'^```ini\n(.*?)^```$', page, re.DOTALL | re.MULTILINE)[0])
    run(['meson', 'setup', '--wrap-mode=nodownload', '--force-fallback-for=lockstep', 'build'], project)
    run(['ninja', '-C', 'build', 'ledger.p/ledger_ledger.cc.o'], project)
    # A group of generated sources, and one of written ones.
    for library in ('net/libnet_proto.a.p/meson-generated_.._few_0', 'core/libcore.a.p/meson-generated_.._group_0'):
        run(['ninja', '-C', 'build', f'subprojects/lockstep/{library}.cc.o'], project)
    links = run(['ninja', '-C', 'build', '-t', 'commands', 'ledger', 'ledger-sim'], project)
    assert 'libsim_cli.a' in links and 'libnode_main.a' in links


class Ledgers(Nodes):
    """`programs` has the ledger under the name lockstepd."""

    def ask(self, verb, node, text):
        done = subprocess.run([os.path.join(self.programs, 'lockstepd'), verb, self.client[node], text],
                              capture_output=True, text=True, timeout=60, check=False)
        return (done.stdout + done.stderr).strip()


def try_kills_under_load(programs):
    with Ledgers(3, programs) as nodes:
        for node in (1, 2, 3):
            nodes.start(node, [1, 2, 3])
        outcomes: list[str] = []
        is_over = threading.Event()

        def deposit():
            while not is_over.is_set():
                outcomes.append(nodes.ask('apply', 1 + len(outcomes) % 3, 'deposit alice 1'))
        client = threading.Thread(target=deposit)
        client.start()
        try:
            for victims in ('leader', 'all', 'leader'):
                goal = outcomes.count('ok') + 10
                nodes.wait('ten more deposits', lambda: outcomes.count('ok') >= goal)
                killed = [nodes.leader()] if victims == 'leader' else [1, 2, 3]
                for node in killed:
                    nodes.stop(node, signal.SIGKILL)
                for node in killed:
                    nodes.start(node, [1, 2, 3])
        finally:
            is_over.set()
            client.join()
        unknown = sum(outcome.startswith('unknown') for outcome in outcomes)
        nodes.leader()
        for node in (1, 2, 3):
            assert 0 <= int(nodes.ask('query', node, 'total')) - outcomes.count('ok') <= unknown, outcomes


def try_other_programs(programs, server):
    """lockstepd and lockstepctl do no harm to the ledger's files, and its own program recovers them."""
    with Ledgers(1, programs) as nodes:
        nodes.start(1, [1])
        assert nodes.ask('apply', 1, 'deposit alice 7') == 'ok'
        assert nodes.get(1, 'lockstep/machine/ledger/alice') == '7'
        assert 'only its commands can change them' in nodes.ctl(1, 'delete', 'lockstep/machine/ledger/alice')['message']
        assert nodes.ask('query', 1, 'nonsense') == 'not done: the state machine rejected the request: unknown query'
        snapshot = os.path.join(nodes.folder, 'snapshot')
        assert nodes.ctl(1, 'snapshot', 'save', snapshot)['ok']
        assert nodes.ask('apply', 1, 'deposit alice 1') == 'ok'
        nodes.stop(1, signal.SIGKILL)

        nodes.start(1, [1], programs=server)
        assert nodes.running[1].wait(30) == 5
        nodes.running.pop(1)
        assert re.search('cannot-apply.*ledger', nodes.log(1)), nodes.log(1)

        data = os.path.join(nodes.folder, '1')
        recover = ['recover', '--data-dir', data, '--node-id', '1', '--new-cluster-name', 'new', '--peer-address',
                   nodes.peer[1], '--client-address', nodes.client[1], '--yes-lose-what-only-others-had']
        assert 'state machine "ledger"' in nodes.ctl(1, *recover)['message']
        run([os.path.join(programs, 'lockstepd'), *recover], nodes.folder)
        nodes.start(1, [1], timing=['--cluster-name', 'new', '--initial-cluster-state', 'existing'])
        assert nodes.ask('query', 1, 'total') == '8'
        nodes.stop(1)

        shutil.rmtree(data)
        run([os.path.join(server, 'lockstepctl'), 'snapshot', 'restore', snapshot, '--data-dir', data, '--node-id', '1',
             '--cluster-name', 'restored', '--peer', f'1={nodes.peer[1]},{nodes.client[1]}'], nodes.folder)
        restored = ['--cluster-name', 'restored', '--initial-cluster-state', 'existing']
        nodes.start(1, [1], programs=server, timing=restored)
        assert nodes.running.pop(1).wait(30) == 5
        assert 'the data is that of state machine' in nodes.log(1), nodes.log(1)
        nodes.start(1, [1], timing=restored)
        assert nodes.ask('query', 1, 'total') == '7'


def main():
    root, build = (os.path.abspath(argument) for argument in sys.argv[1:])
    page = read(root, 'docs', 'develop', 'tutorial.md')
    server = os.path.join(build, 'server')
    with tempfile.TemporaryDirectory() as folder:
        pkg_config = install(build, folder)[1]
        project = shutil.copytree(os.path.join(root, 'docs', 'examples'), os.path.join(folder, 'chaos'))
        programs = os.path.join(folder, 'programs')
        os.mkdir(programs)
        os.symlink(os.path.join(server, 'lockstepctl'), os.path.join(programs, 'lockstepctl'))
        return run_tests({'the tutorial': lambda: try_tutorial(page, project, pkg_config, programs),
                          'its artifacts': lambda: try_artifacts(project),
                          'as a subproject': lambda: try_subproject(page, root, folder),
                          'the ledger survives kill -9 under load': lambda: try_kills_under_load(programs),
                          'the ledger and the other programs': lambda: try_other_programs(programs, server)})


sys.exit(main())
