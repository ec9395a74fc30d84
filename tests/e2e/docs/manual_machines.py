"""Machines on one network, each with its own /etc, /var, /home, /tmp and /usr/local, made of namespaces.

The root of each is SITE/ADDRESS. Its user is unprivileged, except for the two capabilities that sudo needs.
"""

import os
import shutil
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import Callable

from harness import ETCDUTL, ROOT, run
from manual_fakes import COMMANDS, HOME, SITE, SUDO, USER, login

TIMEOUT_S = 60
# Runs a command as process 1 of new namespaces, so that none of its children outlives it.
ISOLATE = ['unshare', '--mount', '--net', '--pid', '--fork', '--kill-child', '--mount-proc']
FROM_ETC = ['adduser.conf', 'alternatives', 'deluser.conf', 'ld.so.cache', 'login.defs', 'ssl/openssl.cnf']
MOUNTS = ['etc', 'var', 'home', 'tmp', 'usr/local']
PASSWORDS = 'secret\n' * 4  # the input for password prompts


def create_site(programs: Path) -> None:
    """Creates the network and the files that all machines share."""
    assert os.getpid() == 1, 'this mounts over /run, so it must run under ISOLATE'
    os.umask(0o022)
    signal.signal(signal.SIGINT, signal.default_int_handler)  # children must not inherit that it is ignored
    run('sh', '-ec', 'mount -t tmpfs -o mode=755 none /run; ip link add switch type bridge; ip link set switch up')
    Path('/run/systemd/system').mkdir(parents=True)
    shutil.copytree(ROOT / 'server/packaging', SITE / 'packaging')
    for file in (programs / 'lockstepd', programs / 'lockstepctl', Path(__file__).with_name('manual_fakes.py')):
        run('install', file, SITE)
    (SITE / 'etcdutl').symlink_to(shutil.which(ETCDUTL) or ETCDUTL)


class Machine:
    def __init__(self, address: str) -> None:
        self.root = SITE / address
        for directory in (*MOUNTS, 'usr/local/bin', 'etc/ssl', 'etc/default', 'var/lib', 'var/log', HOME[1:]):
            (self.root / directory).mkdir(parents=True, exist_ok=True)
        run('cp', '-a', '--parents', *(f'/etc/{name}' for name in FROM_ETC if Path('/etc', name).exists()), self.root)
        (self.root / 'etc/passwd').write_text(f'root:x:0:0::/root:/bin/sh\nme:x:{USER}:{USER}::{HOME}:/bin/sh\n')
        (self.root / 'etc/group').write_text(f'root:x:0:\nme:x:{USER}:\n')
        (self.root / 'tmp').chmod(0o1777)
        os.chown(self.root / HOME[1:], USER, USER)
        for command in COMMANDS:
            (self.root / 'usr/local/bin' / command).symlink_to(SITE / 'manual_fakes.py')
        (self.root / 'usr/local/bin/sudo').write_text(SUDO)
        (self.root / 'usr/local/bin/sudo').chmod(0o755)
        (self.root / 'usr/local/bin/etcdutl').symlink_to(SITE / 'etcdutl')
        for package in ('server', 'tools'):
            (self.root / HOME[1:] / f'lockstep-{package}_0_all.deb').touch()
        mounts = ''.join(f'mount --bind {self.root}/{each} /{each}; ' for each in MOUNTS)
        self.holder = subprocess.Popen(['unshare', '--mount', '--net', 'sh', '-ec', mounts + 'echo; exec sleep 1d'],
                                       stdout=subprocess.PIPE)
        assert self.holder.stdout and self.holder.stdout.readline(), 'cannot mount its directories'
        pid = self.holder.pid
        (self.root / 'pid').write_text(str(pid))
        run('ip', 'link', 'add', f'to{pid}', 'master', 'switch', 'up', 'type', 'veth', 'peer', 'eth0', 'netns', pid)
        self.move(address)

    def move(self, address: str) -> None:
        """Sets the IP address. The MAC address is derived from it, so that no neighbor has a stale one."""
        self.root = self.root.rename(SITE / address)
        self.address, number = address, int(address.split('.')[-1])
        run('nsenter', '--net', '--target', self.holder.pid, 'sh', '-ec',
            f'ip address flush eth0; ip address add {address}/24 dev eth0; '
            f'ip link set eth0 address 02:00:00:00:00:{number:02x} up; ip link set lo up')
        self.run(f'ID={number} IP={address}')

    def destroy(self) -> None:
        """Kills the machine's processes, and makes its disk unreachable."""
        network = os.readlink(f'/proc/{self.holder.pid}/ns/net')
        run('ip', 'link', 'delete', f'to{self.holder.pid}')
        for link in Path('/proc').glob('[0-9]*/ns/net'):
            with suppress(OSError):
                if os.readlink(link) == network:
                    os.kill(int(link.parts[2]), signal.SIGKILL)
        self.holder.communicate()
        self.root.rename(SITE / f'destroyed-{self.holder.pid}')

    def try_run(self, code: str, interrupt_if: Callable[[str], bool] = lambda _: False) -> tuple[int, str]:
        """Runs shell commands, and returns the exit code and output. Variables and the working directory persist."""
        script = ('[ ! -e ~/.state ] || . ~/.state\nset -euo pipefail\ntrap : INT\n' + code +
                  '\n(exit $?); { declare -p | grep -E "^declare -[-x] " | grep -Ev " (BASH|_=|SHLVL)"; '
                  'echo "cd $PWD"; } >~/.state')
        with open(SITE / 'output', 'w') as output:
            process = subprocess.Popen(login(self.address, script), stdin=subprocess.PIPE, stdout=output,
                                       stderr=output, start_new_session=True, text=True)
        with suppress(BrokenPipeError):
            assert process.stdin
            process.stdin.write(PASSWORDS)
            process.stdin.close()
        deadline, interrupted = time.monotonic() + TIMEOUT_S, False
        while process.poll() is None and time.monotonic() < deadline:
            if not interrupted and interrupt_if((SITE / 'output').read_text()):
                os.killpg(process.pid, signal.SIGINT)
                interrupted = True
            time.sleep(0.01)
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        status = process.wait()
        return 0 if interrupted and status == 130 else status, (SITE / 'output').read_text(errors='replace')

    def run(self, code: str) -> str:
        status, output = self.try_run(code)
        assert status == 0, f'on {self.address}, exit code {status}:\n{code}\n{output}'
        return output

    def logs(self) -> str:
        return ''.join(f'--- {self.address}: {log.stem}\n' + ''.join(log.read_text().splitlines(True)[-8:])
                       for log in self.root.glob('var/log/*.journal'))
