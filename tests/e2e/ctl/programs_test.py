"""lockstepd and lockstepctl as processes: exit codes, messages, signals, standard streams, and basic failover."""

import contextlib
import fcntl
import os
import signal
import socket
import subprocess
import sys
import time

import pytest

from harness import run
from harness.membership import wait_all_converged, wait_ready

USAGE = 2
BAD_DATA_DIR, PORT_IN_USE, FATAL, FORCED = 3, 4, 5, 6  # lockstepd
NOT_FOUND, CONDITION_FAILED, NOT_DONE, UNKNOWN, OUTPUT_FAILED = 1, 3, 4, 5, 6  # lockstepctl


def shell(suffix='', setup=':'):
    """Returns a wrapper that runs `setup`, then the command with the arguments and redirections in `suffix`."""
    return ['sh', '-c', f'{setup}; exec "$@" {suffix}', 'sh']


@contextlib.contextmanager
def within(seconds):
    start = time.monotonic()
    yield
    assert time.monotonic() - start < seconds


@pytest.fixture
def serving(member):
    """A running member with the key a=1."""
    member.start().ctl('put', 'a', '1')
    return member


@pytest.fixture
def cluster(new_cluster):
    return new_cluster(3).start()


# lockstepd.

def test_invalid_flags_print_one_line(member):
    lockstepd = member.program()
    for command in ([*lockstepd, '--nonsense'], lockstepd, member.command('--heartbeat-ms', 'x'),
                    [*member.command(), '--node-id', '2'], [*lockstepd, '--config', 'absent.toml']):
        result = run(*command, code=USAGE, cwd=member.directory)
        assert result.stderr.startswith('lockstepd: ') and result.stderr.count('\n') == 1 and result.stdout == ''
    assert not member.data_dir.exists()


def test_help_version_and_check_config_create_nothing(member):
    run(*member.program(), '--help')
    version = run(*member.program(), '--version').stdout
    assert version.startswith('lockstepd ') and 'log.db 4' in version
    member.run('--check-config')
    assert not member.data_dir.exists()


def test_invalid_data_directory_is_left_unchanged(member):
    member.data_dir.mkdir()
    (member.data_dir / 'log.db').write_text('x' * 10_000)
    (member.directory / 'file').write_text('a file')
    for path in member.data_dir, member.directory / 'file':
        error = member.run('--data-dir', path, code=BAD_DATA_DIR).stderr
        assert 'event=start-failed' in error and str(path) in error
    assert (member.data_dir / 'log.db').read_text() == 'x' * 10_000


def test_data_directory_of_another_node_is_refused(serving):
    assert serving.stop() == 0
    assert 'belongs to node 1 of cluster' in serving.run('--cluster-name=other', code=BAD_DATA_DIR).stderr
    other = serving.cluster.add()
    assert 'not to node 2' in other.run('--data-dir', serving.data_dir, peers=[other], code=BAD_DATA_DIR).stderr
    wait_ready(serving.restart())


def test_data_directory_or_port_in_use_is_refused(serving, new_cluster):
    other = new_cluster()[1]
    assert 'another process' in other.run('--data-dir', serving.data_dir, code=BAD_DATA_DIR).stderr
    error = serving.run('--data-dir', other.data_dir, code=PORT_IN_USE).stderr
    assert 'Address already in use; stop the process' in error
    assert not other.data_dir.exists() and serving.is_running()


def test_disk_failure_is_fatal(member):
    member.start(wrapper=shell(setup="trap '' XFSZ; ulimit -f 400"), wait=False)  # writes fail as on a full disk
    for _ in range(200):
        if member.is_running():
            member.ctl('--timeout=2s', 'put', 'key', '-', stdin=os.urandom(50_000), code=None)
    assert member.wait_exit() == FATAL and 'event=disk-failed' in member.log()


def test_second_signal_forces_the_exit(serving):
    serving.pause()  # both signals stay pending, so the second arrives during the shutdown
    serving.process.send_signal(signal.SIGINT)
    serving.process.send_signal(signal.SIGTERM)
    serving.resume()
    assert serving.wait_exit() == FORCED


def test_other_signals_are_ignored(serving):
    """logrotate and a closing terminal send these."""
    for number in signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2:
        serving.process.send_signal(number)
    serving.ctl('put', 'a', '2')
    assert serving.stop() == 0 and 'event=signal-ignored signal=Hangup' in serving.log()


def test_systemd_is_notified(member):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as supervisor:
        supervisor.bind(str(member.directory / 'notify'))
        supervisor.settimeout(20)
        member.start(env={'NOTIFY_SOCKET': supervisor.getsockname()})
        assert supervisor.recv(100) == b'READY=1'
        assert member.stop() == 0
        assert supervisor.recv(100) == b'STOPPING=1'


# Runs a command beside a name server that never responds. The ioctl is `ip link set lo up`, which may not be installed.
WITH_SILENT_DNS = '''
import fcntl, socket, struct, subprocess, sys
dns = socket.socket(type=socket.SOCK_DGRAM)
fcntl.ioctl(dns, 0x8914, struct.pack('16sh22x', b'lo', 1))
dns.bind(('127.0.0.9', 53))
sys.exit(subprocess.call(sys.argv[1:]))
'''


@pytest.mark.skipif(run('unshare', '-mn', 'true', code=None).returncode != 0, reason='needs namespaces')
def test_hosts_file_needs_no_name_server(programs, tmp_path):
    (tmp_path / 'hosts').write_text('127.0.0.1 localhost\n127.0.0.11 node1\n')
    (tmp_path / 'resolv').write_text('nameserver 127.0.0.9\n')
    script = '''mount --bind hosts /etc/hosts; mount --bind resolv /etc/resolv.conf
        "$0/lockstepd" --node-id 1 --data-dir d --peer 1=node1:7101,node1:7201 --listen-metrics off &
        "$0/lockstepctl" --endpoints node1:7201 --timeout 20s put a b || { kill $!; exit 1; }
        kill $!; wait $!'''
    with within(25):
        result = run('unshare', '-mn', sys.executable, '-c', WITH_SILENT_DNS, 'bash', '-ec', script, programs,
                     cwd=tmp_path)
    assert 'revision 2' in result.stdout


@pytest.mark.skipif(run('unshare', '-n', 'true', code=None).returncode != 0, reason='needs namespaces')
def test_advice_if_nothing_listens_at_the_default_address(programs, tmp_path):
    script = '''PATH=$0:$PATH
        for command in 'put a b' 'get a' status doctor 'member list'; do
            ! lockstepctl --timeout 200ms $command 2>"default $command"
        done
        ! lockstepctl --timeout 200ms --endpoints 127.0.0.1:7201 get a 2>explicit
        trap 'kill $(jobs -p); wait' EXIT
        lockstepd etcd &
        lockstepctl --timeout 60s --endpoints 127.0.0.1:2379 put a b
        lockstepd --node-id 1 --data-dir d --peer 1=127.0.0.1:7101,127.0.0.1:7201 --listen-metrics off &
        lockstepctl --timeout 60s put a b
        ! lockstepctl put a b --lease 1 2>listening'''
    run('unshare', '-n', sys.executable, '-c', WITH_SILENT_DNS, 'bash', '-ec', script, programs, cwd=tmp_path)
    advice = 'add --endpoints 127.0.0.1:2379'
    assert [advice in path.read_text() for path in tmp_path.glob('default *')] == [True] * 5
    for name, error in ('explicit', 'no connection'), ('listening', 'lease'):
        text = (tmp_path / name).read_text()
        assert error in text and advice not in text


def test_lockstepd_without_arguments_says_how_to_start(programs):
    assert "'lockstepd etcd'" in run(programs / 'lockstepd', code=2).stderr


def test_blocked_log_does_not_block_the_member(member):
    """A hung log collector, a pager or Ctrl-S blocks the log."""
    os.mkfifo(member.directory / 'fifo')
    with open(member.directory / 'fifo', 'r+b', buffering=0) as pipe:
        size = fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, 4096)
        assert pipe.write(bytes(size)) == size
        member.start(wrapper=shell('2>fifo'))
        for priority in 1, 2, 3:
            member.ctl('member', 'update', '1', '--priority', priority)
        assert member.stop() == 0


def test_closed_standard_streams_are_reopened(member):
    """Otherwise a data file would get their descriptor, and receive the log."""
    member.start(wrapper=shell('<&- >&- 2>&-')).ctl('put', 'a', '1')
    assert [os.readlink(f'/proc/{member.process.pid}/fd/{fd}') for fd in range(3)] == ['/dev/null'] * 3
    assert 'standard input: Bad file descriptor' in member.ctl(wrapper=shell('put a - <&-'), code=USAGE).stderr


def test_connections_beyond_the_file_limit_are_refused(member):
    member.start(f'--listen-metrics=127.0.0.1:{member.spare_port}', wrapper=shell(setup='ulimit -n 256'))
    member.ctl('put', 'a', '1')
    with contextlib.ExitStack() as stack:
        for _ in range(300):
            connection = stack.enter_context(socket.socket())
            connection.bind(('127.0.0.2', 0))
            connection.connect_ex(('127.0.0.1', member.client_port))
        member.wait_log('event=connections-refused')
        assert member.ctl('--timeout=3s', 'get', 'a').stdout == '1\n', 'other hosts are still served'
        for _ in range(5):
            stack.enter_context(member.socket(member.spare_port))
        assert 'lockstep_term' in member.metrics(port=member.spare_port)
    member.ctl('put', 'a', '2')


# lockstepctl.

def test_output_failure_has_its_own_exit_code(serving):
    full = shell('>/dev/full')
    for command in 'get --raw a', 'get a', '--json status', 'put a 2', '--help', '--version':
        result = serving.ctl(*command.split(), wrapper=full, code=OUTPUT_FAILED)
        assert 'cannot write to standard output' in result.stderr
    assert serving.ctl('get', 'a').stdout == '2\n'
    serving.ctl('--json', 'get', wrapper=full, code=USAGE)
    run(*full, *serving.program(), '--help', code=1)


def test_unreadable_input_is_not_stored(serving):
    for command in ('put a - </', 'put a - <&-', 'cas a 1 - </', 'cas a - 2 </', 'put-if-absent b - </', 'txn - </',
                    'txn --file /', 'txn --file /nonexistent'):
        assert serving.ctl(wrapper=shell(command), code=USAGE).stderr.count('\n') == 1
    assert serving.ctl('get', 'a').stdout == '1\n'


def test_proxy_variables_are_ignored(serving):
    for variable in 'http_proxy', 'https_proxy', 'grpc_proxy':
        serving.ctl('put', 'a', '1', env={variable: f'http://127.0.0.1:{serving.spare_port}'})


def test_key_value_commands(cluster):
    cluster.ctl('get', 'a', code=NOT_FOUND)
    cluster.ctl('put', 'a', '1')
    assert cluster.ctl('get', 'a').stdout == '1\n'
    cluster.ctl('put-if-absent', 'a', '2', code=CONDITION_FAILED)
    cluster.ctl('put-if-absent', 'b', '2')
    cluster.ctl('cas', 'a', '9', '3', code=CONDITION_FAILED)
    cluster.ctl('cas', 'a', '1', '3')
    cluster.ctl('cas', '--absent', 'c', '4')
    assert cluster.ctl('get', 'a', 'b', 'c').stdout == 'a 3\nb 2\nc 4\n'
    cluster.ctl('txn', '-', stdin='if value a = 3\nthen put a 5\nelse get b\n')
    cluster.ctl('txn', 'if value a = 3; then put a 6; else get b', code=CONDITION_FAILED)
    assert cluster.ctl('get', 'a').stdout == '5\n'
    cluster.ctl('delete', 'a')
    cluster.ctl('delete', 'a', code=NOT_FOUND)


def test_binary_value_round_trips(cluster):
    value = b'\x00\xff\n\x01 binary'
    cluster.ctl('put', 'a', '-', stdin=value)
    assert subprocess.check_output(cluster.ctl_command('get', '--raw', 'a')) == value
    assert cluster.ctl('get', 'a').stdout == '"\\x00\\xff\\n\\x01 binary"\n'
    assert '"value_base64":"AP8KASBiaW5hcnk="' in cluster.ctl('get', '--json', 'a').stdout


def test_status_shows_unreachable_members(cluster):
    leader = cluster.leader()
    assert cluster.ctl('status').stdout.count('\n') == 4
    cluster.others(leader)[0].kill()
    assert 'unreachable' in cluster.ctl('status', code=NOT_DONE).stdout
    assert '"reachable":false' in cluster.ctl('--json', 'status', code=NOT_DONE).stdout


def test_invalid_arguments_print_one_line(cluster):
    for command in ('', 'frob', 'put a', 'put a b c', 'get', 'get --raw a b', 'get --raw --json a', 'cas a b',
                    'cas --absent a b c', 'cas a - -', 'txn nonsense', 'txn', '--timeout soon get a',
                    '--timeout 0 get a', '--endpoints nowhere status'):
        result = cluster.ctl(*command.split(), code=USAGE)
        assert result.stderr.count('\n') == 1
        assert result.stdout.startswith('{"ok":false') == ('--json' in command)


def test_invalid_request_is_certainly_not_done(cluster):
    assert 'certainly not done' in cluster.ctl('put', '', 'v', code=NOT_DONE).stderr
    output = cluster.ctl('--json', 'put', 'k', '-', stdin='v' * (1572864 + 1), code=NOT_DONE).stdout
    assert '"outcome":"not-done","error":"invalid"' in output and '1572864' in output


def test_write_without_a_quorum_times_out(cluster):
    for follower in cluster.others(cluster.leader()):
        follower.kill()
    with within(5):
        assert cluster.ctl('--timeout=1s', 'put', 'a', '1', code=None).returncode in (NOT_DONE, UNKNOWN)


def test_impossible_transfer_is_refused_immediately(cluster):
    cluster.ctl('leader', 'transfer', cluster.leader().id)
    with within(30):
        assert 'node 99 is not a voter' in cluster.ctl('--timeout=60s', 'leader', 'transfer', 99, code=NOT_DONE).stderr


# Failover.

def test_stopping_leader_transfers_leadership(new_cluster):
    cluster = new_cluster(3, flags=[]).start()  # a short election timeout could add a term
    cluster.ctl('put', 'a', '1')
    leader = cluster.leader()
    term = leader.status()['term']
    assert leader.stop() == 0 and 'event=handed-over' in leader.log()
    status = cluster.others(leader)[0].status()
    assert status['term'] == term + 1 and status['leader_id'] not in (0, leader.id)


def test_killed_leader_loses_no_acknowledged_write(cluster):
    for number in range(20):
        cluster.ctl('put', f'key{number}', number)
    leader = cluster.leader()
    leader.kill()
    assert cluster.leader() is not leader
    for number in range(20):
        assert cluster.ctl('get', f'key{number}').stdout == f'{number}\n'
    cluster.ctl('put', 'after', 'the failover')
    leader.start()
    wait_all_converged(cluster)


def test_paused_leader_is_replaced_and_catches_up(cluster):
    leader = cluster.leader()
    leader.pause()
    assert cluster.leader() is not leader
    cluster.ctl('put', 'a', 'during the pause')
    leader.resume()
    wait_all_converged(cluster)
    assert cluster.ctl('get', 'a').stdout == '"during the pause"\n'


def test_data_survives_killing_all_members(cluster):
    cluster.ctl('put', 'a', '1')
    cluster.kill()
    assert cluster.start().ctl('get', 'a').stdout == '1\n'
    wait_all_converged(cluster)


def test_sigterm_shuts_down_cleanly(cluster):
    cluster.ctl('put', 'a', '1')
    leader = cluster.leader()
    assert leader.stop() == 0
    for event in 'shutting-down', 'checkpoint-stored', 'stopped clean=yes':
        assert f'event={event}' in leader.log()


def test_log_records_a_failover(new_cluster):
    cluster = new_cluster(3).start(wrapper=shell('>>stdout'))
    old_leader = cluster.leader()
    # A follower hears from the leader before its own connection to it is up, and cannot lose it until then.
    for follower in cluster.others(old_leader):
        follower.wait_log(f'event=peer-connected peer={old_leader.id}')
    old_leader.kill()
    leader = cluster.leader()
    for event in 'starting', 'recovered', 'ready', 'peer-connected', 'became-leader', 'peer-lost':
        leader.wait_log(f'event={event}')
    for line in leader.log().splitlines():
        assert f' node={leader.id} term=' in line and ' role=' in line
    assert (cluster.directory / 'stdout').read_text().count('is ready') == 3
