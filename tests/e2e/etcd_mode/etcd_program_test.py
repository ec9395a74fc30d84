#!/usr/bin/env python3
"""lockstepd in the place of etcd: started, added to, looked at and stopped as etcd is.

usage: etcd_program_test.py SOURCE_ROOT BIN

SOURCE_ROOT has etcd's API as .proto files, BIN holds lockstepd. Speaks TAP.
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from typing import Any, Callable

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), 'conformance'))

from nodes import free_ports, run_tests  # noqa: E402

try:
    import grpc  # type: ignore[import]
except ImportError:
    print('1..0 # SKIP there is no python3-grpcio')
    sys.exit(0)

from server_calls import Method, Server, methods  # noqa: E402

PATIENCE = 40
MACHINES = 10


class Machine:
    """Where a member lives: its folder, ports, and log."""

    def __init__(self, name: str, folder: str, ports: list[int]) -> None:
        self.name = name
        self.folder = os.path.join(folder, name)
        os.mkdir(self.folder)
        self.data = os.path.join(self.folder, 'data')
        self.client, self.peer, self.metrics = ports
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def peer_url(self) -> str:
        return f'http://127.0.0.1:{self.peer}'

    @property
    def client_url(self) -> str:
        return f'http://127.0.0.1:{self.client}'

    def log(self) -> list[dict[str, Any]]:
        """All lines. Each is an object."""
        with open(os.path.join(self.folder, 'log'), encoding='utf-8') as log:
            return [json.loads(line) for line in log if line.endswith('\n')]

    def says(self, text: str) -> bool:
        return any(text in line['msg'] for line in self.log())


class Cluster:
    def __init__(self, known: dict[str, Method], programs: str, folder: str) -> None:
        self.known = known
        self.program = os.path.join(folder, 'etcd')
        os.symlink(os.path.join(os.path.abspath(programs), 'lockstepd'), self.program)
        self.folder = folder
        self.ports = free_ports(3 * MACHINES)
        self.machines: dict[str, Machine] = {}
        self.servers: dict[str, Server] = {}

    def machine(self, name: str) -> Machine:
        self.machines[name] = Machine(name, self.folder, [self.ports.pop() for _ in range(3)])
        self.servers[name] = Server(f'127.0.0.1:{self.machines[name].client}')
        return self.machines[name]

    def start(self, name: str, flags: list[str], variables: dict[str, str] | None = None) -> None:
        machine = self.machines[name]
        with open(os.path.join(machine.folder, 'log'), 'ab') as log:
            machine.process = subprocess.Popen(
                [self.program, *flags], stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=machine.folder,
                env={'PATH': os.environ['PATH'], **(variables or {})})

    def stop(self, name: str, how: int = signal.SIGTERM) -> int:
        process = self.machines[name].process
        assert process is not None
        process.send_signal(how)
        self.machines[name].process = None
        return process.wait(PATIENCE)

    def end(self) -> None:
        for name, machine in self.machines.items():
            if machine.process is not None:
                self.stop(name, signal.SIGKILL)

    def call(self, name: str, method: str, /, **request: Any) -> Any:
        """The answer, or code and text of the error."""
        known = self.known[method]
        try:
            return known.call(self.servers[name].channel)(known.request(**request), timeout=10, wait_for_ready=True)
        except grpc.RpcError as error:
            return error.code().name, error.details()

    def wait(self, what: str, holds: Callable[[], Any]) -> None:
        end = time.monotonic() + PATIENCE
        while not holds():
            if time.monotonic() > end:
                logs = []
                for name, machine in self.machines.items():
                    path = os.path.join(machine.folder, 'log')
                    if os.path.exists(path):
                        with open(path, encoding='utf-8', errors='replace') as log:
                            logs.append(f'--- {name}\n{log.read()[-4000:]}')
                raise AssertionError(f'not in {PATIENCE} s: {what}\n' + '\n'.join(logs))
            time.sleep(0.1)

    def await_ready(self, name: str) -> None:
        self.wait(f'{name} is ready', lambda: self.machines[name].says('ready to serve client requests'))

    def members(self, name: str) -> dict[str, Any]:
        """By their peer URLs."""
        answer = self.call(name, 'MemberList', linearizable=True)
        assert hasattr(answer, 'members'), answer
        return {member.peerURLs[0]: member for member in answer.members}


def expect(found: Any, expected: Any) -> None:
    assert found == expected, f'found {found!r}, and not {expected!r}'


def page(port: int, path: str) -> tuple[int, str]:
    try:
        with urllib.request.urlopen(f'http://127.0.0.1:{port}{path}', timeout=10) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def tests(cluster: Cluster) -> dict[str, Callable[[], None]]:
    one, two, three = (cluster.machine(name) for name in ('one', 'two', 'three'))
    initial = ','.join(f'{machine.name}={machine.peer_url}' for machine in (one, two, three))

    def test_forming() -> None:
        # As Debian's unit: variables alone, and a word to the supervisor.
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as supervisor:
            path = os.path.join(one.folder, 'notify')
            supervisor.bind(path)
            supervisor.settimeout(PATIENCE)
            cluster.start('one', [], {
                'NOTIFY_SOCKET': path, 'ETCD_NAME': 'one', 'ETCD_DATA_DIR': one.data,
                'ETCD_LISTEN_PEER_URLS': one.peer_url, 'ETCD_LISTEN_CLIENT_URLS': one.client_url,
                'ETCD_INITIAL_ADVERTISE_PEER_URLS': one.peer_url, 'ETCD_ADVERTISE_CLIENT_URLS': one.client_url,
                'ETCD_INITIAL_CLUSTER': initial})
            # As kubeadm: all in flags, and a port for probes.
            cluster.start('two', [
                f'--advertise-client-urls={two.client_url}', f'--data-dir={two.data}',
                '--experimental-initial-corrupt-check=true', '--experimental-watch-progress-notify-interval=5s',
                f'--initial-advertise-peer-urls={two.peer_url}', f'--initial-cluster={initial}',
                f'--listen-client-urls=http://127.0.0.2:{two.client},{two.client_url}',
                f'--listen-metrics-urls=http://127.0.0.1:{two.metrics}', f'--listen-peer-urls={two.peer_url}',
                '--name=two', '--snapshot-count=10000'])
            # As bitnami's chart: several URLs, a token that is the default one, and a switch that is off.
            cluster.start('three', [], {
                'ETCD_NAME': 'three', 'ETCD_DATA_DIR': three.data, 'ETCD_LOG_LEVEL': 'info',
                'ETCD_ADVERTISE_CLIENT_URLS': f'{three.client_url},http://localhost:{three.client}',
                'ETCD_LISTEN_CLIENT_URLS': f'http://0.0.0.0:{three.client}',
                'ETCD_INITIAL_ADVERTISE_PEER_URLS': three.peer_url,
                'ETCD_LISTEN_PEER_URLS': f'http://0.0.0.0:{three.peer}', 'ETCD_INITIAL_CLUSTER': initial,
                'ETCD_INITIAL_CLUSTER_TOKEN': 'etcd-cluster', 'ETCD_INITIAL_CLUSTER_STATE': 'new',
                'ETCD_CLIENT_CERT_AUTH': 'false', 'ETCD_SERVICE_PORT': '2379'})
            expect(supervisor.recv(100), b'READY=1')
        for name in ('one', 'two', 'three'):
            cluster.await_ready(name)
        members = cluster.members('one')
        expect({url: (member.name, list(member.clientURLs), member.isLearner) for url, member in members.items()},
               {one.peer_url: ('one', [one.client_url], False), two.peer_url: ('two', [two.client_url], False),
                three.peer_url: ('three', [three.client_url, f'http://localhost:{three.client}'], False)})
        assert hasattr(cluster.call('two', 'Put', key=b'greeting', value=b'hello'), 'header')
        expect(cluster.call('three', 'Range', key=b'greeting').kvs[0].value, b'hello')

    def test_log() -> None:
        for machine in (one, two, three):
            lines = machine.log()
            for line in lines:
                assert all(name in line for name in ('level', 'ts', 'caller', 'msg')), line
                assert line['level'] != 'error', line
            assert any(line.get('snapshot-count') == 10000 for line in lines), 'the settings are in the log'
            assert machine.says('serving client traffic'), lines
        assert any('ETCD_SERVICE_PORT' in line.get('note', '') for line in three.log())

    def test_pages() -> None:
        for port in (two.metrics, two.client):
            expect(page(port, '/health'), (200, '{"health":"true","reason":""}'))
            expect(page(port, '/readyz')[0], 200)
            assert '# TYPE' in page(port, '/metrics')[1]
        with socket.create_connection(('127.0.0.2', two.client), timeout=5):
            pass  # the first of its two URLs

    def add(name: str, is_learner: bool) -> tuple[Machine, int]:
        """A member that nobody has started."""
        machine = cluster.machine(name)
        follower = next(each for each in ('one', 'two')
                        if cluster.call(each, 'Status').leader != cluster.call(each, 'Status').header.member_id)
        added = cluster.call(follower, 'MemberAdd', peerURLs=[machine.peer_url], isLearner=is_learner)
        assert hasattr(added, 'member'), added
        expect((added.member.name, list(added.member.peerURLs), list(added.member.clientURLs), added.member.isLearner),
               ('', [machine.peer_url], [], is_learner))
        expect(cluster.members('three')[machine.peer_url], added.member)
        return machine, added.member.ID

    def start_added(machine: Machine) -> None:
        """As `etcdctl member add` says it."""
        names = {url: member.name for url, member in cluster.members('one').items()}
        names[machine.peer_url] = machine.name
        cluster.start(machine.name, [
            '--name', machine.name, '--data-dir', machine.data, '--initial-cluster-state', 'existing',
            '--initial-cluster', ','.join(f'{name}={url}' for url, name in names.items()),
            '--initial-advertise-peer-urls', machine.peer_url, '--listen-peer-urls', machine.peer_url,
            '--listen-client-urls', machine.client_url, '--advertise-client-urls', machine.client_url])

    def test_adding() -> None:
        four, number = add('four', is_learner=False)
        expect(cluster.call('one', 'MemberAdd', peerURLs=[four.peer_url]),
               ('FAILED_PRECONDITION', 'etcdserver: Peer URLs already exists'))
        # It takes no majority away: two of the three that run are enough.
        cluster.stop('three')
        assert hasattr(cluster.call('one', 'Put', key=b'greeting', value=b'still here'), 'header')
        start_added(four)
        cluster.await_ready('four')
        added = cluster.members('four')[four.peer_url]
        expect((added.ID, added.name, list(added.clientURLs), added.isLearner),
               (number, 'four', [four.client_url], False))
        expect(cluster.call('four', 'Range', key=b'greeting').kvs[0].value, b'still here')
        expect(cluster.call('four', 'Status').header.member_id, number)
        # It has become a voter by itself: without it, two of four are no majority.
        cluster.wait('four has a vote', lambda: any('voters 1 2 3 4' in str(line.get('members')) for line in one.log()))

    def test_restart() -> None:
        # What the flags say of the beginning means nothing any more.
        cluster.start('three', [], {
            'ETCD_NAME': 'three', 'ETCD_DATA_DIR': three.data, 'ETCD_INITIAL_CLUSTER': 'x=http://x:1',
            'ETCD_ADVERTISE_CLIENT_URLS': three.client_url, 'ETCD_LISTEN_CLIENT_URLS': three.client_url,
            'ETCD_INITIAL_ADVERTISE_PEER_URLS': three.peer_url, 'ETCD_LISTEN_PEER_URLS': three.peer_url,
            'ETCD_INITIAL_CLUSTER_STATE': 'existing'})
        cluster.wait('three is back, with what it says now', lambda: list(
            cluster.members('one')[three.peer_url].clientURLs) == [three.client_url])
        cluster.wait('three has everything', lambda: cluster.call(
            'three', 'Range', key=b'greeting', serializable=True).kvs[0].value == b'still here')

    def test_learner() -> None:
        five, number = add('five', is_learner=True)
        expect(cluster.call('one', 'MemberAdd', peerURLs=['http://127.0.0.1:1'], isLearner=True),
               ('FAILED_PRECONDITION', 'etcdserver: too many learner members in cluster'))
        expect(cluster.call('one', 'MemberPromote', ID=number),
               ('FAILED_PRECONDITION', 'etcdserver: can only promote a learner member which is in sync with leader'))
        start_added(five)
        cluster.await_ready('five')
        assert cluster.members('one')[five.peer_url].isLearner
        for name in ('one', 'two'):  # one of them does not lead
            cluster.wait('five is promoted', lambda: not cluster.members('one')[five.peer_url].isLearner or hasattr(
                cluster.call(name, 'MemberPromote', ID=number), 'members'))

    def test_lost_data() -> None:
        five = cluster.machines['five']
        cluster.stop('five', signal.SIGKILL)
        shutil.rmtree(five.data)
        start_added(five)
        assert five.process is not None
        expect(five.process.wait(PATIENCE), 8)
        five.process = None
        number = cluster.members('one')[five.peer_url].ID
        assert any('has already been started' in line.get('error', '') for line in five.log()), five.log()
        for name in ('one', 'two'):
            cluster.call(name, 'MemberRemove', ID=number)
        assert five.peer_url not in cluster.members('two')
        _, unstarted = add('six', is_learner=False)
        assert hasattr(cluster.call('two', 'MemberRemove', ID=unstarted), 'header')
        expect(len(cluster.members('two')), 4)

    def test_stranger() -> None:
        seven = cluster.machine('seven')
        start_added(seven)
        assert seven.process is not None
        expect(seven.process.wait(PATIENCE), 8)
        seven.process = None
        assert any('member add' in line.get('error', '') for line in seven.log()), seven.log()

    def save(path: str) -> None:
        known = cluster.known['Snapshot']
        with open(path, 'wb') as file:
            for part in known.call(cluster.servers['one'].channel)(known.request(), timeout=PATIENCE):
                file.write(part.blob)

    def test_restored() -> None:
        snapshot = os.path.join(cluster.folder, 'snapshot')
        save(snapshot)
        pair = [cluster.machine(name) for name in ('eight', 'nine')]
        names = ','.join(f'{machine.name}={machine.peer_url}' for machine in pair)
        for machine in pair:
            common = ['--name', machine.name, '--data-dir', machine.data, '--initial-cluster', names,
                      '--initial-advertise-peer-urls', machine.peer_url]
            subprocess.run(['etcdctl', 'snapshot', 'restore', snapshot, *common], check=True, capture_output=True,
                           env={**os.environ, 'ETCDCTL_API': '3'})
            cluster.start(machine.name, [
                *common, '--listen-peer-urls', machine.peer_url, '--listen-client-urls', machine.client_url,
                '--advertise-client-urls', machine.client_url])
        for machine in pair:
            cluster.await_ready(machine.name)
        expect(cluster.call('nine', 'Range', key=b'greeting').kvs, cluster.call('one', 'Range', key=b'greeting').kvs)
        expect(cluster.stop('eight'), -signal.SIGTERM)
        start_added(pair[0])  # what the flags say of the beginning means nothing any more
        cluster.wait('eight is back', lambda: hasattr(cluster.call('eight', 'Put', key=b'a', value=b'b'), 'header'))

    def test_of_etcd() -> None:
        # What a member of etcd's has run with lacks what is in its log.
        ten = cluster.machine('ten')
        os.makedirs(os.path.join(ten.data, 'member', 'snap'))
        save(os.path.join(ten.data, 'member', 'snap', 'db'))
        cluster.start('ten', ['--name', 'ten', '--data-dir', ten.data, '--initial-cluster', f'ten={ten.peer_url}',
                              '--initial-advertise-peer-urls', ten.peer_url, '--listen-peer-urls', ten.peer_url,
                              '--listen-client-urls', ten.client_url, '--advertise-client-urls', ten.client_url])
        assert ten.process is not None
        expect(ten.process.wait(PATIENCE), 3)
        ten.process = None
        assert any('snapshot restore' in line.get('error', '') for line in ten.log()), ten.log()

    def test_end() -> None:
        expect(cluster.stop('one'), -signal.SIGTERM)
        expect(cluster.stop('two', signal.SIGINT), -signal.SIGINT)
        assert one.says('closed etcd server')
        run = subprocess.run([cluster.program, '--proxy=on'], capture_output=True, check=False, text=True)
        expect((run.returncode, run.stderr.count('\n')), (2, 1))
        version = subprocess.run([cluster.program, '--version'], capture_output=True, check=True, text=True).stdout
        expect(version.splitlines()[0], 'etcd Version: 3.6.14')

    return {'three form a cluster, started in three ways': test_forming, 'the log is one for tools': test_log,
            'pages for probes': test_pages, 'a member is added, started, and votes': test_adding,
            'a member comes back': test_restart, 'a learner is promoted': test_learner,
            'a member that lost its data is refused, and removed': test_lost_data,
            'who was not added is refused': test_stranger,
            **({'what etcdctl has restored is taken over': test_restored} if shutil.which('etcdctl') else {}),
            'what etcd has run with is left alone': test_of_etcd, 'signals end it as they end etcd': test_end}


def main() -> int:
    with tempfile.TemporaryDirectory(prefix='lockstep-test-') as folder:
        modules = os.path.join(folder, 'modules')
        os.mkdir(modules)
        cluster = Cluster(methods(sys.argv[1], modules), sys.argv[2], folder)
        try:
            return run_tests(tests(cluster))
        finally:
            cluster.end()


if __name__ == '__main__':
    sys.exit(main())
