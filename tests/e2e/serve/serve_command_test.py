"""`lockstep-sim serve`: its flags, its ports, and the processes of its command."""

import re
import shlex
import signal
import sys
from pathlib import Path

import pytest

from harness import free_ports, rpc, wait

pytest_plugins = ['serve_fixtures']


def test_environment_and_standard_streams(sim):
    script = 'cat; echo $KEPT $ETCDCTL_ENDPOINTS $LOCKSTEP_ENDPOINTS $LOCKSTEP_SIM_URL "$0"; echo error >&2'
    result = sim('serve', '--', 'sh', '-c', script, '--seed', stdin='in ', env={'KEPT': 1, 'ETCDCTL_ENDPOINTS': 'old'})
    assert re.fullmatch(r'in 1 (A,A,A) \1 http://A --seed\n'.replace('A', r'127\.0\.0\.1:\d+'), result.stdout)
    assert result.stderr == 'error\n'


@pytest.mark.parametrize('arguments, code, message', [
    ('serve -- sh -c "exit 7"', 7, 'exited with code 7'),
    ('serve -- sh -c "ulimit -c 0; kill -SEGV $$"', 139, 'Segmentation fault'),
    ('serve -- ./absent', 127, 'cannot run ./absent'),
    ('serve -- /dev/null', 126, 'Permission denied'),
    ('serve --timeout 100ms -- sleep 100', 124, 'timed out after 0.1 s'),
    ('serve --timeout soon -- true', 2, '--timeout'),
    ('serve --timeout 1s --', 2, 'command'),
    ('serve --nodes 0 -- true', 2, '--nodes'),
    ('serve --port 65535 -- true', 2, '--port'),
    ('serve --faults none,crash -- true', 2, 'expected none, or some of lose-response'),
    ('serve --prefix /a -- true', 2, 'needs --seed or --faults'),
    ('serve --fault bogus -- true', 2, 'there is no fault "bogus"'),
    ('serve --fault "crash node=4 for=1" -- true', 2, 'there is no node 4'),
    ('serve --fault "disk-stall node=1 for=1" -- true', 2, 'not available with an external program'),
    ('serve --fault "lose-request on=write nth=0" -- true', 2, 'nth counts from 1'),
    ('serve --fault "lose-request on=lease prefix=a" -- true', 2, 'have no key'),
    ('serve --fault "lose-request on=KV.Get" -- true', 2, 'there is no method "KV.Get"'),
    ('serve --fault "lose-request after=bogus" -- true', 2, 'there is no fault "bogus"'),
    ('serve --nodes 2 --fault "new-member node=1 for=1" -- true', 2, 'at least three members'),
    ('serve --fault "pause-client for=1"', 2, 'needs a command'),
    ('serve --outage-max 1s -- true', 2, 'needs --seed or --faults'),
    ('serve --stand-in', 2, 'needs a command'),
    ('serve --stand-in --nodes 3 -- true', 2, 'excludes'),
    ('hunt --seeds 1 --jobs many', 2, 'expected auto or a number'),
    ('hunt --seeds 1 --junit absent/junit.xml', 2, 'cannot write absent/junit.xml'),
    ('serve --plan absent -- true', 2, 'absent'),
    ('serve --plan absent --seed 1 -- true', 2, 'excludes'),
    ('serve --record absent/plan -- touch started', 2, 'cannot write absent/plan'),
    ('hunt --seeds 1 --', 2, 'command'),
    ('hunt --seeds 1 --nodes 1', 2, 'needs a command'),
    ('hunt --seeds 1 --beyond -- true', 2, 'do not apply'),
    ('hunt --seeds 1 --dry-run --faults bogus -- true', 2, 'bogus'),
    ('heal', 2, 'except with --stand-in'),
    ('heal --url bogus', 2, '--url: expected'),
])
def test_failure(sim, tmp_path, arguments, code, message):
    assert message in sim(*shlex.split(arguments), code=code).stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize('arguments, lines, code, message', [
    ('serve --plan p -- true', 'program\nat 10 crash node=1 for=1', 0, 'fault: crash node=1'),
    ('serve --plan p -- true', '', 2, 'lacks the line "program"'),
    ('serve --plan p -- true', 'program\nset spares 1', 2, 'spares'),
    ('run --plan p', 'at 1 lose-request', 2, 'needs an external program'),
    ('run --plan p', 'program', 2, 'no recorded input'),
    ('run --plan p', 'program ports=1', 2, 'each node needs one port'),
    ('run --plan p', 'program\ninput 10 call call=1 node=9 connection=1 method=m', 2, 'no such node'),
    ('shrink --plan p', 'program\ninput 10 exit', 2, 'cannot be shrunk'),
])
def test_plan(sim, tmp_path, arguments, lines, code, message):
    (tmp_path / 'p').write_text(f'lockstep-plan 1\nseed 1\n{lines}\n')
    assert message in sim(*arguments.split(), code=code).stderr


def test_exit_ends_forked_and_detached_processes(sim):
    result = sim('serve', '--', 'sh', '-c', 'sleep 200 & echo $!; trap "" TERM; setsid sleep 200 & echo $!')
    assert [Path('/proc', pid).exists() for pid in result.stdout.split()] == [False, False]
    assert 'ended 2 processes' in result.stderr


def test_every_descendant_can_handle_sigterm(serve):
    """A shell runs its trap only after its foreground command has exited. --timeout stops a command in the same way."""
    test = ('import os, signal; signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM]); '
            'os.system("env | grep ^LOCKSTEP_"); signal.sigtimedwait([signal.SIGTERM], 200); print("handler ran")')
    cluster = serve('--', 'bash', '-c', 'trap "echo trap ran" TERM; "$0" -Sc "$1"', sys.executable, test)
    cluster[1].stop()
    assert 'handler ran\ntrap ran\n' in cluster[1].log()


@pytest.mark.parametrize('number, code', [(signal.SIGKILL, -9), (signal.SIGTERM, 143)])
def test_signal_leaves_no_process_or_port(serve, number, code):
    cluster = serve('--', 'sh', '-c', 'setsid sleep 200 & echo $PPID $$ $!; env | grep ^LOCKSTEP_; wait')
    cluster[1].process.send_signal(number)
    assert cluster[1].wait_exit() == code
    for pid in cluster[1].log().split()[:3]:
        wait(f'the exit of {pid}', lambda: not Path(f'/proc/{int(pid)}/cwd').exists())  # a zombie has none
    assert not any(member.is_listening() for member in cluster)


def test_lockstepctl_works_and_no_file_is_written(sim, programs, tmp_path):
    result = sim('serve', '--', 'sh', '-ec', '"$0" put k stored; "$0" status; "$0" get k', programs / 'lockstepctl',
                 env={'TMPDIR': tmp_path, 'HOME': tmp_path})
    assert 'leader' in result.stdout and 'stored' in result.stdout
    assert not list(tmp_path.iterdir())


def test_port(serve, sim):
    ports = wait('consecutive ports', lambda: (found := free_ports(4))[3] == found[0] + 3 and found)
    cluster = serve('--port', ports[0])
    assert [member.client_port for member in cluster] == ports[:3] and cluster.url.endswith(f':{ports[3]}')
    assert 'Address already in use' in sim('serve', '--port', ports[0], '--', 'true', code=2).stderr
    assert 'not the control port' in sim('heal', '--url', cluster[1].client_url, code=2).stderr
    cluster.finish()
    assert 'Connection refused' in sim('heal', '--url', cluster.url, code=2).stderr


@pytest.mark.parametrize('nodes', [1, 2, 9])
def test_members_advertise_their_ports_and_are_healthy(serve, nodes):
    cluster = serve('--nodes', nodes)
    urls = [url for each in cluster[nodes].call('cluster/member/list')['members'] for url in each['clientURLs']]
    assert len(urls) == nodes and set(urls) == {member.client_url for member in cluster}
    for path, status in {'/health': 200, '/livez': 200, '/readyz': 200, '/version': 200, '/metrics': 200}.items():
        assert {member.request('GET', path).status for member in cluster} == {status}, path


@pytest.mark.parametrize('is_simulated', [False, True])
def test_created_revision_depends_on_how_the_library_resumes(serve, new_cluster, is_simulated):
    member = (serve('--nodes', 1) if is_simulated else new_cluster(1).start())[1]
    writer = rpc.Client(member)
    _, start, current = (writer('Put', key=b'k', value=bytes(size)).header.revision for size in (1, 100_000, 1))
    for agent, is_earlier in {'grpc-go/1.0': False, 'app grpc-java-netty/1.0': True, 'grpc-node-js/1.0': True}.items():
        client = rpc.Client(member, options={'grpc.primary_user_agent': agent})
        revisions = [client.watch(created=True, key=b'k', start_revision=each).header.revision
                     for each in (1, start, current, 0, current + 5)]
        assert revisions == ([1, start - 1, current - 1, current, current] if is_earlier else [current] * 5), agent
