#!/usr/bin/python3 -IS
"""Fakes of sudo, ssh, scp, apt, systemctl and journalctl for the machines of manual_machines.py.

Each does only what the manual needs, and fails on anything else. apt runs the package's own maintainer scripts.
systemctl honors a unit's command, environment, user, umask, Type=notify and read-only file system.
"""

import fcntl
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path
from typing import Callable

SITE = Path('/run/site')
USER, HOME = 1000, '/home/me'
PATH = 'PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
# The machines share /usr, so the packages go to /usr/local.
PROGRAMS = {'/usr/bin/lockstepd': '/usr/local/bin/lockstepd', '/usr/lib/lockstep/etcd': '/usr/local/lib/lockstep/etcd'}
UNITS = Path('/usr/local/lib/systemd/system')
SUDO = f'''#!/bin/sh
user=root
if [ "$1" = -u ]; then user=$2; shift 2; fi
exec setpriv --reuid=$user --regid=$user --clear-groups --inh-caps=-all env -i {PATH} "$@"
'''


def become(user: str | int) -> list[str]:
    return ['setpriv', f'--reuid={user}', f'--regid={user}', '--clear-groups']


def login(address: str, script: str) -> list[str]:
    return ['nsenter', '--mount', '--root', '--net', '--target', (SITE / address / 'pid').read_text(), *become(USER),
            '--inh-caps=+setuid,+setgid', '--ambient-caps=+setuid,+setgid',
            'env', '-i', '-C', HOME, PATH, f'HOME={HOME}', 'bash', '-c', script]


def shell(script: str) -> None:
    subprocess.run(['sh', '-ec', script], check=True)


def ssh(address: str, *command: str) -> None:
    os.execvp('sudo', ['sudo', *login(address, ' '.join(command))])


def scp(*paths: str) -> None:
    os.execvp('cp', ['cp', *(re.sub(r'^([\d.]+):', rf'{SITE}/\1{HOME}/', path) for path in paths)])


def apt(action: str, *packages: str) -> None:
    assert os.geteuid() == 0, 'needs root'
    for package in packages:
        assert '/' not in package or Path(package).exists(), package
        match action, Path(package).name.split('_')[0]:
            case 'install', 'lockstep-server':
                for link in PROGRAMS.values():
                    shell(f'mkdir -p {Path(link).parent}; ln -sf {SITE}/lockstepd {link}')
                shell(f'cd {SITE}/packaging; install -D -m 644 -t {UNITS} lockstepd.service; '
                      '[ -e /etc/lockstep/node.toml ] || install -D -m 644 -t /etc/lockstep node.toml; '
                      'sh postinst configure')
            case 'purge', 'lockstep-server':
                shell(f'cd {SITE}/packaging; sh prerm remove; rm /etc/lockstep/node.toml; sh postrm purge')
            case 'install', 'lockstep-tools':
                shell(f'ln -sf {SITE}/lockstepctl /usr/local/bin/')
            case 'install', 'etcd-server':
                shell('useradd --system --user-group etcd; install -d -o etcd -g etcd -m 700 /var/lib/etcd; '
                      f'install -D -m 644 -t {UNITS} /lib/systemd/system/etcd.service')
            case 'install', 'openssl' | 'etcd-client':
                pass  # scripts/setup has installed them
            case _:
                sys.exit(f'apt: cannot {action} {package}')


class Service:
    def __init__(self, name: str) -> None:
        self.name = name.removesuffix('.service')
        self.journal = Path(f'/var/log/{self.name}.journal')
        self.pid = self.journal.with_suffix('.pid')
        files = [UNITS / f'{self.name}.service', *Path(f'/etc/systemd/system/{self.name}.service.d').glob('*.conf')]
        self.unit = ''.join(file.read_text() for file in files).replace('%p', self.name)

    def setting(self, key: str) -> list[str]:
        return re.findall(f'(?m)^{key}=(.+)', self.unit)

    def is_running(self) -> bool:
        """The process inherits a lock on its journal."""
        with self.journal.open('a') as journal:
            try:
                fcntl.flock(journal, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return True
            return False

    def stop(self) -> None:
        if self.is_running():
            os.kill(int(self.pid.read_text()), signal.SIGTERM)
            with self.journal.open() as journal:
                fcntl.flock(journal, fcntl.LOCK_EX)

    def command(self) -> list[str]:
        user, = self.setting('User')
        variables = self.setting('Environment')
        for file in self.setting('EnvironmentFile'):
            variables += re.findall(r'(?m)^\w.*', Path(file.lstrip('-')).read_text())
        program, _, arguments = self.setting('ExecStart')[-1].partition(' ')
        setup = [f'umask {mask}' for mask in self.setting('UMask')]
        for name in self.setting('StateDirectory'):
            setup += [f'install -d -o {user} -g {user} -m {self.setting("StateDirectoryMode")[0]} /var/lib/{name}',
                      f'mount --bind /var/lib/{name} /var/lib/{name}']
        for path in ' '.join(self.setting('ReadWritePaths')).split():
            setup += [f'mount --bind {path.lstrip("-")} {path.lstrip("-")}' + ' || :' * path.startswith('-')]
        if self.setting('ProtectSystem') == ['strict']:
            setup += [f'mount -o remount,bind,ro {path}' for path in ('/etc', '/var', '/home')]
        start = ' '.join(['exec', *become(user), PROGRAMS.get(program, program), arguments])
        return ['env', '-C', '/', *variables, 'unshare', '--mount', 'sh', '-ec', '\n'.join([*setup, start])]

    def start(self, blocks: bool) -> None:
        if self.is_running():
            return
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify, self.journal.open('a') as journal:
            notify.bind(f'\0notify-{self.name}')
            notify.settimeout(0.05)
            fcntl.flock(journal, fcntl.LOCK_EX)
            process = subprocess.Popen(self.command(), stdin=subprocess.DEVNULL, stdout=journal, stderr=journal,
                                       env={**os.environ, 'NOTIFY_SOCKET': f'@notify-{self.name}'},
                                       start_new_session=True)
            self.pid.write_text(str(process.pid))
            while blocks:
                try:
                    blocks = b'READY=1' not in notify.recv(4096)
                except TimeoutError:
                    if process.poll() is not None:
                        sys.exit(f'{self.name} has exited with code {process.returncode}')


def systemctl(*words: str) -> None:
    assert os.geteuid() == 0, 'needs root'
    if words == ('daemon-reload',):
        return
    service = Service(words[-1])
    match ' '.join(words[:-1]):
        case 'start' | 'enable --now' | 'start --no-block' | 'enable --now --no-block':
            service.start(blocks='--no-block' not in words)
        case 'stop' | 'disable --now':
            service.stop()
        case 'restart' | 'try-restart' | 'restart --no-block':
            if words[0] == 'restart' or service.is_running():
                service.stop()
                service.start(blocks='--no-block' not in words)
        case _:
            sys.exit(f'systemctl: cannot {words}')


def journalctl(flag: str, unit: str, *_: str) -> None:
    """Prints the whole journal, ignoring any filter."""
    assert flag == '-u' and os.geteuid() == 0, 'needs a unit, and root'
    with Service(unit).journal.open() as journal:
        shutil.copyfileobj(journal, sys.stdout)


COMMANDS: dict[str, Callable[..., None]] = {
    'ssh': ssh, 'scp': scp, 'apt': apt, 'systemctl': systemctl, 'journalctl': journalctl}

if __name__ == '__main__':
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    COMMANDS[Path(sys.argv[0]).name](*sys.argv[1:])
