#!/usr/bin/env python3
"""Patroni keeps PostgreSQL primary while the leader, which has its watch, hangs.

usage: patroni_session.py PATRONI POSTGRES_BIN ADDRESSES

Run by run_session.py. PostgreSQL refuses to run as root, so root runs Patroni as the user nobody.
"""

import http.client
import json
import os
import pwd
import re
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any

from harness import b64, free_ports, wait
from session import control, expect, step

TTL = 20  # the minimum that Patroni accepts
SETTINGS = {'ttl': TTL, 'loop_wait': 2, 'retry_timeout': 8}


def request(address: str, path: str, body: Any = None) -> str:
    """The response's body, or an empty string if the connection fails."""
    connection = http.client.HTTPConnection(address, timeout=10)
    try:
        connection.request('GET' if body is None else 'POST', path, None if body is None else json.dumps(body))
        return connection.getresponse().read().decode()
    except OSError:
        return ''
    finally:
        connection.close()


def call(address: str, path: str, body: Any) -> Any:
    return json.loads(request(address, f'/v3/{path}', body) or '{}')


def watched(members: list[str]) -> list[str]:
    """The members that have a watch."""
    return [member for member in members
            if re.search(r'^etcd_debugging_mvcc_watcher_total [1-9]', request(member, '/metrics'), re.MULTILINE)]


def leader_has_the_watch(members: list[str]) -> bool:
    """Whether the leader serves the watch. If not, transfers leadership to the member that does."""
    statuses = {member: call(member, 'maintenance/status', {}) for member in members}
    ids = {member: status['header']['member_id'] for member, status in statuses.items()}
    leaders = [member for member, status in statuses.items() if status.get('leader') == ids[member]]
    holders = watched(members)
    if len(leaders) == len(holders) == 1 and leaders != holders:
        call(leaders[0], 'maintenance/transfer-leadership', {'targetID': ids[holders[0]]})
    return len(leaders) == 1 and leaders == holders


class Patroni:
    """One instance, with its PostgreSQL."""

    def __init__(self, program: str, postgres_bin: str, members: list[str], directory: str, name: str = 'first',
                 use_proxies: bool = False) -> None:
        self.directory = directory
        self.address, postgres = (f'127.0.0.1:{port}' for port in free_ports(2))
        configuration = {
            'scope': 'orders', 'name': name, 'etcd3': {'hosts': members, 'use_proxies': use_proxies},
            'restapi': {'listen': self.address, 'connect_address': self.address},
            'bootstrap': {'dcs': SETTINGS, 'initdb': ['no-sync', {'auth': 'trust'}]},
            'postgresql': {
                'listen': postgres, 'connect_address': postgres, 'bin_dir': postgres_bin,
                'data_dir': f'{directory}/data', 'pgpass': f'{directory}/pgpass',
                'authentication': {'superuser': {'username': 'postgres'}, 'replication': {'username': 'replica'}},
                'parameters': {'unix_socket_directories': directory, 'fsync': 'off', 'shared_buffers': '4MB'}}}
        with open(f'{directory}/patroni.yml', 'w', encoding='utf-8') as file:
            json.dump(configuration, file)
        user: dict[str, Any] = {}
        if os.geteuid() == 0:
            nobody = pwd.getpwnam('nobody')
            for path in (directory, file.name):
                os.chown(path, nobody.pw_uid, nobody.pw_gid)
            user = {'user': nobody.pw_uid, 'group': nobody.pw_gid, 'extra_groups': []}
        with open(f'{directory}/log', 'wb') as log:
            self.process = subprocess.Popen([program, 'patroni.yml'], cwd=directory, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, env={'PATH': '/usr/bin:/bin'}, **user)

    def log(self) -> str:
        with open(f'{self.directory}/log', encoding='utf-8', errors='replace') as log:
            return log.read()

    def get(self, path: str) -> Any:
        assert self.process.poll() is None, 'Patroni has exited'
        return json.loads(request(self.address, path) or '{}')

    def is_primary(self) -> bool:
        status = self.get('/patroni')
        return (status.get('state'), status.get('role')) == ('running', 'primary')

    def stop(self) -> None:
        """Also stops PostgreSQL, which has its own process session and would outlive this program."""
        self.process.kill()
        self.process.wait()
        pid_file = f'{self.directory}/data/postmaster.pid'
        if os.path.exists(pid_file):
            with open(pid_file, encoding='utf-8') as file:
                os.kill(int(file.readline()), signal.SIGQUIT)
            wait('PostgreSQL stops', lambda: not os.path.exists(pid_file))


def change_settings(patroni: Patroni, member: str, mark: int) -> None:
    """Patroni learns of a change only through its watch."""
    put = {'key': b64('/service/orders/config'), 'value': b64(json.dumps({**SETTINGS, 'mark': mark}))}
    wait('a put of the settings', lambda: 'header' in call(member, 'kv/put', put))
    wait('Patroni has the new settings', lambda: patroni.get('/config').get('mark') == mark)


def run(patroni: Patroni, members: list[str]) -> None:
    step('Patroni bootstraps a primary, and watches its keys')
    wait('a primary', patroni.is_primary)
    wait('Patroni holds the leader key', lambda: 'the leader with the lock' in patroni.log())
    started = patroni.get('/patroni')['postmaster_start_time']
    wait('the leader has the watch', lambda: leader_has_the_watch(members))
    change_settings(patroni, members[0], 1)

    step('the leader hangs for longer than the TTL: the watch moves, and the primary stays')
    wait('the leader has the watch', lambda: leader_has_the_watch(members))
    hanging = control('pause')
    others = [member for member in members if member != hanging]
    end = time.monotonic() + TTL + 4
    while time.monotonic() < end:
        assert 'demot' not in patroni.log().lower(), 'Patroni has demoted its primary'
        time.sleep(0.5)
    assert watched(others), 'Patroni has no watch at another member'
    change_settings(patroni, others[0], 2)

    step('the member resumes: PostgreSQL has run as primary throughout')
    control('resume')
    change_settings(patroni, hanging, 3)
    expect(call(hanging, 'kv/range', {'key': b64('/service/orders/leader')})['kvs'][0]['value'], b64('first'))
    wait('a primary', patroni.is_primary)
    expect(patroni.get('/patroni')['postmaster_start_time'], started)


def main() -> None:
    program, postgres_bin, addresses = sys.argv[1:]
    members = addresses.split(',')
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory(prefix='lockstep-patroni-') as directory:
        patroni = Patroni(program, postgres_bin, members, directory)
        try:
            run(patroni, members)
        finally:
            print(*patroni.log().splitlines()[-20:], sep='\n', flush=True)
            patroni.stop()


if __name__ == '__main__':
    main()
