"""An ordinary user installs and uses the archive and the wheel on minimal systems.

Only scripts/try-portable runs this file. It provides the directories ROOTS and PACKAGES, and new network, mount and PID
namespaces, with which the mounts and any remaining processes disappear.
"""

import contextlib
import os
import shutil
import signal
import tempfile
import time
from pathlib import Path

import pytest

from harness import Background, run, wait
from install_page import PROGRAMS, block

HOME = '/home/a user'
NODES = {number: f'node{number}.lockstep.test' for number in (1, 2, 3)}
ENDPOINTS = ','.join(f'{name}:721{number}' for number, name in NODES.items())
CLIENT = '--cert pki/clients/app.pem --key pki/clients/app.key'


class System:
    def __init__(self, root, prefix):
        self.root, self.home, self.prefix = root, root / HOME[1:], prefix

    def command(self, script):
        return ['chroot', '--userspec=1000:1000', self.root, 'env', '-i', '-C', HOME, f'HOME={HOME}',
                f'PATH={HOME}/{self.prefix}/bin:/usr/bin', 'bash', '-ec', script]

    def sh(self, script, code=0):
        return run(*self.command(script), code=code, timeout=600).stdout

    def imitate_rhel_9(self, glibc):
        """Gives the programs the old glibc and its loader, and moves the CAs to where Red Hat has them."""
        shutil.copytree(glibc, self.home / 'lockstep/libexec/lockstep', dirs_exist_ok=True)
        (self.home / 'lockstep/libexec/lockstep').chmod(0o755)
        for name in PROGRAMS:
            run('patchelf', '--set-interpreter', f'{HOME}/lockstep/libexec/lockstep/ld-linux-x86-64.so.2',
                self.home / 'lockstep/bin' / name)
            self.sh(f'LD_BIND_NOW=1 {name} --version')
        os.renames(self.root / 'etc/ssl/certs/ca-certificates.crt', self.root / 'etc/pki/tls/certs/ca-bundle.crt')
        shutil.rmtree(self.root / 'etc/ssl')
        shutil.rmtree(self.root / 'usr/lib/ssl')

    def trust(self, name):
        bundle, = self.root.glob('etc/**/certs/ca-*.crt')
        bundle.write_text(bundle.read_text() + (self.home / name).read_text())


@pytest.fixture(scope='module', params=['bookworm-archive', 'bookworm-wheel', 'trixie-archive', 'trixie-wheel',
                                        'bookworm-archive-glibc2.34'])
def system(request):
    release, kind, *old_glibc = request.param.split('-')
    roots, root = Path(os.environ['ROOTS']), Path(tempfile.mkdtemp())
    run('cp', '-aT', roots / (f'{release}-python' if kind == 'wheel' else release), root, timeout=600)
    run('mount', '-t', 'proc', 'proc', root / 'proc')
    (root / 'etc/resolv.conf').write_text('nameserver 127.0.0.1\n')
    system = System(root, 'venv' if kind == 'wheel' else 'lockstep')
    shutil.copytree(os.environ['PACKAGES'], system.home)
    run('chown', '-R', '1000:1000', system.home)

    start, check = time.monotonic(), block('check-the-installation')
    assert check.shows(system.sh('PATH=/usr/bin\n' + block(f'from-the-{kind}').code + check.code))
    print(f'\n{request.param}: {time.monotonic() - start:.1f} s to install, start, put, get and stop')
    if old_glibc:
        system.imitate_rhel_9(roots / 'glibc-2.34')
    system.sh('lockstepctl cert init; lockstepctl cert client app\n' +
              ''.join(f'lockstepctl cert member {name}\n' for name in NODES.values()))
    yield system
    run('umount', root / 'proc')
    shutil.rmtree(root)


@pytest.fixture(scope='module')
def name_server():
    records = [option for number, name in NODES.items() for option in (
        f'--host-record={name},127.0.0.1', f'--srv-host=_lockstep-client._tcp.lockstep.test,{name},721{number}')]
    with Background('dnsmasq', '--no-daemon', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--local=/#/',
                    '--listen-address=127.0.0.1', '--bind-interfaces', *records) as server:
        wait('the name server', lambda: server.logged('started'))
        yield


@contextlib.contextmanager
def tls_cluster(system, flags):
    """Three members that know each other by DNS names. They must exit cleanly on SIGTERM."""
    peers = ' '.join(f'--peer {number}={name}:711{number},{name}:721{number}' for number, name in NODES.items())
    with contextlib.ExitStack() as stack:
        members = [stack.enter_context(Background(*system.command(
            f'own=pki/members/{name}/node; exec lockstepd --node-id {number} --data-dir "$(mktemp -d)" {peers} {flags} '
            '--listen-metrics off --cert-file $own.pem --key-file $own.key --peer-cert-file $own.pem '
            '--peer-key-file $own.key --peer-trusted-ca-file pki/members.pem'))) for number, name in NODES.items()]
        wait('a leader', lambda: any(member.logged('became-leader') for member in members))
        yield
        assert [member.finish(signal.SIGTERM) for member in members] == [0, 0, 0]


@pytest.mark.parametrize('pattern', ['*.tar.gz', '*.whl'])
def test_size(pattern):
    package, = Path(os.environ['PACKAGES']).glob(pattern)
    print(f'\n{package.name}: {package.stat().st_size / 1e6:.1f} MB')
    assert package.stat().st_size <= 50e6


def test_cluster_with_dns_and_tls(system, name_server):
    ctl = f'lockstepctl {CLIENT} --timeout 60s'
    with tls_cluster(system, '--trusted-ca-file pki/clients.pem'):
        system.sh(f'{ctl} --cacert pki/members.pem --endpoints {ENDPOINTS} put color green')
        system.sh(f'lockstepctl {CLIENT} --timeout 2s --endpoints {ENDPOINTS} get color', code=4)
        system.trust('pki/members.pem')
        assert system.sh(f'{ctl} --discovery-srv lockstep.test get --raw color').strip() == 'green'
        system.sh(f'echo secret | {ctl} --endpoints {ENDPOINTS} user add alice')  # uses libcrypt


def test_server_trusts_the_systems_cas(system, name_server):
    put = f'lockstepctl {CLIENT} --cacert pki/members.pem --endpoints {ENDPOINTS} put color green'
    with tls_cluster(system, '--client-cert-auth on'):
        system.sh(f'{put} --timeout 2s', code=4)
    system.trust('pki/clients.pem')
    with tls_cluster(system, '--client-cert-auth on'):
        system.sh(f'{put} --timeout 30s')


def test_hunt(system):
    assert '3 passed, 0 failed' in system.sh('lockstep-sim hunt --seeds 3 -- lockstepctl put a b --timeout 60s')


def test_name_etcd(system):
    link = block('use-it-under-the-name-etcd')
    assert link.shows(system.sh(link.code))


def test_benchmark_finds_lockstepd(system):
    system.sh('lockstep-bench compare --against "$(command -v lockstepd)" --nodes 1 --rounds 1 --op put --keys 10 '
              '--concurrency 1 --warmup 10ms --duration 50ms')
