"""Boots the guest that build_root.sh has built, and runs commands in it."""

import json
import shutil
import socket
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

from harness import ROOT, run, wait

# The two ends of the guest's only link. The host's end is in the scenario's network namespace, which has no other.
HOST, GUEST = '10.1.0.1', '10.1.0.2'
AGENT_PORT = 7000
TIMEOUT = 600


class Paths(NamedTuple):
    programs: Path  # Lockstep's
    tools: Path  # Kubernetes'
    guest: Path  # written by build_root.sh
    work: Path


class Guest:
    """A running guest, whose disk is discarded afterwards. It sees the directory `shared` as /host."""

    def __init__(self, paths):
        self.paths, self.shared = paths, paths.work / 'shared'
        console = paths.work / 'console.log'
        shutil.copytree(Path(__file__).parent / 'inside', self.shared)
        (self.shared / 'run').write_text(
            'modprobe virtio_net\n'  # udev may not have loaded it yet
            f'ip address add {GUEST}/24 dev eth0 && ip link set eth0 up && ip route add default via {HOST} &&\n'
            f'exec python3 /host/agent.py {GUEST} {AGENT_PORT}\n')
        for command in ('tuntap add guest mode tap', f'address add {HOST}/24 dev guest', 'link set guest up'):
            run('ip', *command.split())
        self.process = subprocess.Popen(
            ['qemu-system-x86_64', '-accel', 'tcg', '-cpu', 'Westmere', '-smp', '2', '-m', '6G', '-nodefaults',
             '-display', 'none', '-no-reboot', '-serial', f'file:{console}',
             '-kernel', paths.guest / 'vmlinuz', '-initrd', paths.guest / 'initrd.img',
             '-append', 'root=/dev/vda rw console=ttyS0 quiet panic=-1 net.ifnames=0 mitigations=off tsc=reliable',
             '-drive', f'file={paths.guest}/root.img,format=raw,if=virtio,snapshot=on',
             '-virtfs', f'local,path={self.shared},mount_tag=host,security_model=none',
             '-nic', 'tap,ifname=guest,script=no,downscript=no,model=virtio-net-pci'],
            stdin=subprocess.DEVNULL, env={'PATH': '/usr/bin', 'TMPDIR': str(paths.work)})

        def has_booted():
            assert self.process.poll() is None, f'QEMU has exited: {console.exists() and console.read_text()[-2000:]}'
            return console.exists() and b'the agent listens' in console.read_bytes()
        wait('the guest boots', has_booted, TIMEOUT, backoff=True)
        self.sh(f'date --set @{time.time()}')

    def sh(self, script, timeout=TIMEOUT):
        """Runs a Bash script as root, and returns its standard output. The script must succeed."""
        with socket.create_connection((GUEST, AGENT_PORT), timeout) as connection:
            connection.sendall(json.dumps(script).encode() + b'\n')
            code, out, err = json.load(connection.makefile())
        assert code == 0, f'exit code {code} in the guest:\n{script}\n{out[-4000:]}{err[-4000:]}'
        return out

    def install_programs(self):
        """Installs lockstepd, and the libraries that the guest lacks."""
        run(ROOT / 'server/packaging/image_root.sh', self.paths.programs, self.shared / 'image')
        self.sh('cp /host/image/usr/bin/lockstepd /usr/bin && cp -rn /host/image/usr/lib/. /usr/lib && ldconfig')
