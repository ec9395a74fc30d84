#!/usr/bin/env python3
"""Disaster drill: three nodes under load are killed, and brought back by the commands of docs/backup.md.

usage: backup_drill_test.py BIN [TEST...]

BIN holds lockstepd and lockstepctl. Needs etcdctl. The commands run as written, except that paths lie below a
temporary directory, addresses are on loopback, and the test plays sudo and systemctl, with the package's unit and
configuration. Run as root, it starts the service as another user. Speaks TAP.
"""

import itertools
import json
import os
import re
import shutil
import sys
import threading
from pathlib import Path
from typing import Any

from nodes import TIMING, run_tests
from restore_hosts import ETCDUTL, Host, Unavailable, encode, on_machines, run

SOURCE = Path(__file__).resolve().parents[2]
NOBODY = 65534
AS_SERVICE: dict[str, Any] = {'user': NOBODY, 'group': NOBODY, 'extra_groups': []} if os.geteuid() == 0 else {}


class Site:
    """Machines on which the package is installed."""

    def __init__(self, *hosts: Host) -> None:
        self.hosts = list(hosts)
        self.directory = hosts[0].root.parent
        self.directory.chmod(0o755)
        # The service's user may have no access to the build directory.
        shutil.copy(hosts[0].programs / 'lockstepd', self.directory)
        (self.directory / 'lockstepctl').symlink_to(hosts[0].programs / 'lockstepctl')
        (self.directory / 'etcdutl').symlink_to(shutil.which(ETCDUTL) or ETCDUTL)
        self.peers = [f'{host.number}={host.peer},{host.client}' for host in hosts]
        for host in hosts:
            host.programs = self.directory
            host.data = host.root / 'var/lib/etcd/lockstep'
            for home in (host.root / 'var/lib/lockstep', host.data):
                home.mkdir(0o750, parents=True)
                if AS_SERVICE:
                    os.chown(home, NOBODY, NOBODY)
            config = self.localize(host, (SOURCE / 'server/packaging/node.toml').read_text())
            for key, value in (('node-id', host.number), ('peer', self.peers), ('listen-metrics', 'off')):
                config = re.sub(f'(?m)^{key} = .*', f'{key} = {json.dumps(value)}', config)
            (host.root / 'etc/lockstep').mkdir(parents=True)
            (host.root / 'etc/lockstep/node.toml').write_text(config)

    def localize(self, host: Host, text: str) -> str:
        def address(match: re.Match[str]) -> str:
            other = self.hosts[(int(match[1]) - 1) % len(self.hosts)]
            return other.client if match[2] == '7201' else other.peer
        return re.sub(r'10\.0\.0\.(\d):(\d+)', address, re.sub('/var/lib/|/etc/', rf'{host.root}\g<0>', text))

    def start(self, host: Host, service: str = 'lockstepd') -> None:
        if service == 'etcd':
            host.start(self.hosts, **AS_SERVICE)
            return
        unit = self.localize(host, (SOURCE / 'server/packaging/lockstepd.service').read_text())
        flags, = re.findall('(?m)^ExecStart=/usr/bin/lockstepd (.*)', unit)
        host.spawn(host.programs / 'lockstepd', *flags.split(), *TIMING, **AS_SERVICE)

    def follow(self, host: Host, heading: str) -> None:
        """Runs the commands of a section."""
        section = (SOURCE / 'docs/backup.md').read_text().split(f'\n## {heading}\n')[1].split('\n## ')[0]
        block, = re.findall('(?s)```sh\n(.*?)```', section)
        variables = {**os.environ, 'PATH': f'{self.directory}:{os.environ["PATH"]}', 'ID': str(host.number),
                     'NAME': host.name, 'PEER_URL': f'http://{host.peer}'}
        for line in self.localize(host, block).replace('\\\n', '').replace('sudo ', '').splitlines():
            if line.startswith('systemctl stop '):
                host.kill()
            elif line.startswith('systemctl start '):
                self.start(host, line.split()[-1])
            else:
                run('bash', '-euo', 'pipefail', '-c', line, cwd=self.directory, env=variables)


def crash_under_load(hosts: list[Host], survivor: Host) -> dict[str, str]:
    """Kills all members while clients write. Returns the writes that the survivor is known to have."""
    acknowledged: list[tuple[int, Host, str]] = []

    def write(host: Host) -> None:
        for number in itertools.count():
            key = f'{host.name}-{number}'
            try:
                header = host.call('kv/put', key=encode(key), value=encode(key))['header']
                acknowledged.append((int(header['revision']), host, key))
            except Unavailable:
                if host.has_exited():
                    return

    def confirmed() -> dict[str, str]:
        last = max((revision for revision, host, _ in acknowledged if host is survivor), default=0)
        return {key: key for revision, _, key in acknowledged if revision <= last}

    for host in hosts:
        host.has()
    writers = [threading.Thread(target=write, args=[host]) for host in hosts]
    for writer in writers:
        writer.start()
    survivor.wait('500 writes', lambda: len(confirmed()) >= 500)
    for host in hosts:
        host.kill()
    for writer in writers:
        writer.join()
    return confirmed()


def drill(a: Host, b: Host, c: Host) -> None:
    site = Site(a, b, c)
    for host in site.hosts:
        site.start(host)
    written = crash_under_load(site.hosts, b)
    data = b.root / 'var/lib/lockstep/node'
    run('cp', '-a', data, b.root / 'copy')

    # The survivor does not know what is committed. It must not hand out its last checkpoint.
    site.start(b)
    b.wait('its start', lambda: 'is ready' in b.log())
    for tool in ([f'{b.programs}/lockstepctl', '--timeout', '4s'], ['etcdctl', '--dial-timeout', '20s']):
        saved = run(*tool, '--endpoints', b.client, 'snapshot', 'save', b.root / 'lone', code=None)
        assert saved.returncode != 0 and 'lockstepctl recover' in saved.stderr, saved
        assert not (b.root / 'lone').exists()

    site.follow(b, 'Recover from one member')
    keys = b.keys()
    assert written.items() <= keys.items(), written.keys() - keys.keys()
    b.kill()
    shutil.rmtree(data)
    (b.root / 'copy').rename(data)
    site.follow(b, 'Recover from one member')
    b.has(**keys)
    site.follow(b, 'Save a snapshot')

    def restore_all(heading: str) -> None:
        for host in site.hosts:
            site.follow(host, heading)
        for host in site.hosts:
            host.has(**keys)
        a.put('after', 'it')
        c.has(**keys, after='it')
        for host in site.hosts:
            host.kill()

    restore_all('Restore a snapshot')
    for path in (data, *data.iterdir()):
        assert path.stat().st_uid == data.parent.stat().st_uid and path.stat().st_mode & 0o007 == 0, path
    for host in site.hosts:
        site.start(host, 'etcd')
    for host in site.hosts:
        host.put('spoiled', 'data')
    restore_all("Restore with etcd's tools")


def no_empty_cluster_beside_restored_data(a: Host) -> None:
    site = Site(a)
    site.start(a)
    a.put('k', 'v')
    snapshot = a.save()
    a.kill()
    home = a.root / 'var/lib/lockstep'
    restore = ['snapshot', 'restore', str(snapshot), '--cluster-name', 'new', '--node-id', '1', '--peer', *site.peers]
    for command in (restore, ['downgrade']):
        assert f'{home}/node does' in a.ctl(*command, '--data-dir', home, code=4).stderr
    shutil.rmtree(home / 'node')
    assert '--initial-cluster-state existing' in a.ctl(*restore, '--data-dir', home).stdout
    site.start(a)
    a.refuses(f'{home} does')
    for file in home.iterdir():
        file.unlink()
    a.ctl(*restore, '--data-dir', home / 'node')
    site.start(a)
    a.refuses("cluster-name 'lockstep' is wrong")
    # Lockstep's restore under etcd's flags: complete, then interrupted.
    a.data = home / 'node'
    site.start(a, 'etcd')
    a.has(k='v')
    a.kill()
    shutil.rmtree(a.data)
    (a.data / 'restored.new').mkdir(parents=True)
    a.start([a])
    a.refuses('cut off')
    # etcd's restore under Lockstep's flags.
    shutil.rmtree(a.data)
    a.restore(snapshot, [a])
    run('chown', '-R', '--reference', home, a.data)
    site.start(a)
    a.refuses("only 'lockstepd etcd'")


def partitioned_member_is_not_saved_silently(a: Host, b: Host, c: Host, elsewhere: Host) -> None:
    for host in (a, b, c):
        host.start([a, b, c])
    a.put('k', 'old')
    # Stopped in order, it knows what it had applied. It returns where its peers do not reach it.
    assert a.process
    a.process.terminate()
    a.process.wait()
    revision = int(b.put('k', 'new')['revision'])
    a.start([a, b, c], '--listen-peer-urls', f'http://{elsewhere.peer}')
    a.retry('kv/range', key=encode('k'), serializable=True)
    file = a.root / 'snapshot'
    save = ['--json', 'snapshot', 'save', file, '--endpoints']
    assert not a.ctl(*save, f'{a.client},{b.client},{c.client}').stderr
    assert json.loads(a.ctl('--json', 'snapshot', 'status', file).stdout)['revision'] == revision
    complete = file.read_bytes()
    assert 'no quorum' in a.ctl(*save, a.client, '--timeout=1s', '--require-quorum', code=4).stdout
    assert file.read_bytes() == complete
    stale = a.ctl(*save, a.client, '--timeout=4s')
    assert json.loads(stale.stdout)['may_be_stale'] and 'may lack acknowledged writes' in stale.stderr, stale


if __name__ == '__main__':
    os.umask(0o022)
    sys.exit(run_tests(on_machines(
        [drill, no_empty_cluster_beside_restored_data, partitioned_member_is_not_saved_silently],
        Path(sys.argv[1]).resolve(), sys.argv[2:])))
