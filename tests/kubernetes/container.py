"""Runs a pod's container from the image's root file system, in namespaces of its own."""

import json
import os
import re
import shlex
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path

from harness import run

BRIDGE = '10.244.0.1'


def create_network():
    for command in ('link set lo up', 'link add pods type bridge', f'address add {BRIDGE}/16 dev pods',
                    'link set pods address 02:00:00:00:00:01 up'):
        run('ip', *command.split())


def expand(text, environment):
    """Kubernetes' expansion of $(NAME), in which $$ stands for $."""
    return re.sub(r'\$\$|\$\((\w+)\)', lambda found: environment.get(found[1], found[0]) if found[1] else '$', text)


class Image:
    """A root file system, and what the last stage of the Containerfile declares."""

    def __init__(self, containerfile, root):
        self.root = root
        stage = containerfile.read_text().rpartition('\nFROM scratch\n')[2]
        declared = dict(line.split(' ', 1) for line in stage.splitlines())
        assert list(declared) == ['COPY', 'USER', 'ENV', 'EXPOSE', 'ENTRYPOINT'], declared
        self.user, self.group = map(int, declared['USER'].split(':'))
        self.environment = dict(pair.split('=', 1) for pair in declared['ENV'].split())
        self.entrypoint = json.loads(declared['ENTRYPOINT'])


class Container:
    """The only container of a pod. `number` selects its address; `volumes` maps names to directories."""

    def __init__(self, image, pod, number, directory, volumes):
        [spec] = pod['spec']['containers']
        self.ip = f'10.244.{1 + number // 250}.{1 + number % 250}'
        self.link = f'pod{number}'
        self.log = directory / 'log'
        self.process: subprocess.Popen[bytes] | None = None
        root = directory / 'root'

        environment = dict(image.environment)
        for variable in spec.get('env', []):
            if 'value' in variable:
                environment[variable['name']] = expand(variable['value'], environment)
            else:
                section, field = variable['valueFrom']['fieldRef']['fieldPath'].split('.')
                environment[variable['name']] = pod[section][field]
        self.command = [expand(word, environment)
                        for word in spec.get('command', image.entrypoint) + spec.get('args', [])]
        security = pod['spec']['securityContext']
        user = f'{security.get("runAsUser", image.user)}:{security.get("runAsGroup", image.group)}'
        self.enter = ['setpriv', '--no-new-privs', 'env', '-i', *map('='.join, environment.items()),
                      str(shutil.which('chroot')), f'--userspec={user}', f'--groups={security.get("fsGroup", "")}',
                      str(root)]

        run('cp', '-al', image.root, root)
        (root / 'etc/hosts').write_text(f'127.0.0.1 localhost\n{self.ip} {pod["metadata"]["name"]}\n')
        (root / 'etc/resolv.conf').write_text(
            f'search {pod["metadata"]["namespace"]}.svc.cluster.local svc.cluster.local cluster.local\n'
            f'nameserver {BRIDGE}\noptions ndots:5\n')
        binds = [(volumes[mount['name']], root / mount['mountPath'][1:], mount.get('readOnly'))
                 for mount in spec['volumeMounts']]
        for target in (root / 'proc', root / 'dev', *(bind[1] for bind in binds)):
            target.mkdir(parents=True, exist_ok=True)
        for device in ('null', 'random', 'urandom'):
            (root / 'dev' / device).touch()
            binds.append((Path('/dev', device), root / 'dev' / device, False))
        binds.insert(0, (root, root, spec['securityContext'].get('readOnlyRootFilesystem')))
        self.mounts = [['mount', '-o', 'bind,ro' if read_only else 'bind', str(source), str(target)]
                       for source, target, read_only in binds] + [['mount', '-t', 'proc', 'proc', f'{root}/proc']]

        for command in (f'netns add {self.link}', f'link add {self.link} type veth peer name eth0 netns {self.link}',
                        f'link set {self.link} master pods up', f'-n {self.link} address add {self.ip}/16 dev eth0',
                        f'-n {self.link} link set lo up', f'-n {self.link} link set eth0 up'):
            run('ip', *command.split())

    def start(self, exec_script):
        """Starts the container, and writes a script that runs its arguments in it."""
        script = ' && '.join(map(shlex.join, [*self.mounts, ['exec', *self.enter, *self.command]]))
        with open(self.log, 'ab') as log:
            self.process = subprocess.Popen(
                ['nsenter', f'--net=/run/netns/{self.link}', 'unshare', '--mount', '--pid', '--fork', 'sh', '-c',
                 script], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        exec_script.write_text(f'exec nsenter --net --mount --pid --target="$(pgrep --parent {self.process.pid})" '
                               f'{shlex.join(self.enter)} "$@"\n')

    def exit_code(self):
        assert self.process
        return self.process.poll()

    def signal(self, number):
        """Sends the signal to the container's process 1, if it is running."""
        if self.process and self.exit_code() is None:
            found = run('pgrep', '--parent', self.process.pid, code=None)
            with suppress(ProcessLookupError):
                if found.stdout:
                    os.kill(int(found.stdout), number)

    def disconnect(self):
        """Removes the network. Nothing responds at the address afterwards, not even with a reset."""
        run('ip', 'link', 'delete', self.link)
        run('ip', 'netns', 'delete', self.link)
