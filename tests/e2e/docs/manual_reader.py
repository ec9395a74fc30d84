"""Runs the command blocks of task pages as written, and checks the output that the pages show.

manual_test.py starts this program in new namespaces, as: manual_reader.py PROGRAMS PAGE...
After each successful page it prints a line with the page and the locations of all blocks executed so far.
"""

import functools
import itertools
import json
import re
import sys
import time
from pathlib import Path
from typing import Callable

from harness import ETCDUTL, ROOT, run
from manual_fakes import SITE
from manual_machines import TIMEOUT_S, Machine, create_site
from manual_pages import ADDRESS, Block, Link, parse

# Each walkthrough starts on new machines, and each of its pages continues from the previous one.
WALKTHROUGHS = [
    ['getting-started.md'],
    ['three-machines.md', 'security.md', 'backup.md', 'monitoring.md', 'usage-and-load.md', 'troubleshooting.md',
     'upgrades.md', 'restore.md', 'undo.md', 'disaster-recovery.md', 'members.md'],
    ['migrate-from-etcd.md'],
    ['standby.md', 'replay.md'],
]
BUMP_SNAPSHOT = 'migrate-from-etcd.md#if-etcds-tool-cannot-bump-the-revision'
# These need etcd's unit, so they run only where migrate-from-etcd.md links to them.
LINKED_ONLY = ['restore.md#restore-with-etcds-tools', BUMP_SNAPSHOT, 'migrate-from-etcd.md#stop-etcd']
# These only summarize a page that has its own walkthrough.
SUMMARIES = ['migrate-from-etcd.md#switch-over-from-a-standby']
ETCD_PORT, LOCKSTEP_PORT = '10.0.0.1:2379', '10.0.0.1:7201'
# The sections that replace a cluster, with the endpoints of the old one and the new one.
REPLACEMENTS = {
    'restore.md#stop-the-old-cluster': (LOCKSTEP_PORT, None),
    'restore.md#restore-the-cluster': (None, LOCKSTEP_PORT),
    'disaster-recovery.md#recover-from-quorum-loss': (LOCKSTEP_PORT, LOCKSTEP_PORT),
    'disaster-recovery.md#recover-from-total-loss': (LOCKSTEP_PORT, LOCKSTEP_PORT),
    'migrate-from-etcd.md#import-from-a-running-etcd': (ETCD_PORT, LOCKSTEP_PORT),
    'migrate-from-etcd.md#restore-etcds-snapshot': (ETCD_PORT, LOCKSTEP_PORT),
    'migrate-from-etcd.md#replace-etcd-in-place': (ETCD_PORT, ETCD_PORT),
    'migrate-from-etcd.md#go-back-to-etcd': (ETCD_PORT, ETCD_PORT),
}
MEMBERS = ['10.0.0.1', '10.0.0.2', '10.0.0.3']
WORKSTATION = '10.0.0.100'
PAGES = {page: parse(page, (ROOT / 'docs/operate' / page).read_text()) for pages in WALKTHROUGHS for page in pages}


@functools.cache
def etcdutl_bumps() -> bool:
    return '--bump-revision' in run(ETCDUTL, 'snapshot', 'restore', '--help').stdout


class Watcher:
    """A client of a cluster that is replaced. It has seen writes that the new cluster may lack."""

    def __init__(self, machine: Machine, endpoint: str, stays_connected: bool) -> None:
        self.machine, self.endpoint, self.stays_connected = machine, endpoint, stays_connected
        self.seen = self.put(endpoint)
        if stays_connected:
            machine.run(f'''setsid etcdctl --endpoints {endpoint} watch watched --rev {self.seen} >watch.log 2>&1 &
                until grep -q PUT watch.log; do sleep 0.1; done''')

    def put(self, endpoint: str) -> int:
        if endpoint == LOCKSTEP_PORT:
            return json.loads(self.machine.run('lockstepctl --json --timeout 50s put watched v'))['revision']
        return json.loads(self.machine.run(f'until etcdctl --endpoints {endpoint} -w json put watched v 2>/dev/null; '
                                           'do sleep 0.2; done'))['header']['revision']

    def see_write(self) -> None:
        self.seen = self.put(self.endpoint)

    def expect_cancellation(self, endpoint: str) -> None:
        revision = self.put(endpoint)
        assert revision > self.seen, f'the new cluster is at revision {revision}, but a watcher has seen {self.seen}'
        _, printed = self.machine.try_run(
            'timeout 50 sh -c "until grep -q compacted watch.log; do sleep 0.1; done" || :; cat watch.log; rm watch.log'
            if self.stays_connected else f'lockstepctl --timeout 50s watch watched --revision {self.seen + 1}')
        assert 'compacted' in printed, f'the watch after revision {self.seen} was not canceled:\n{printed}'


class Reader:
    """Executes the steps of the pages, and creates each machine at its first use."""

    def __init__(self) -> None:
        self.machines: dict[str, Machine] = {}
        self.members = MEMBERS  # "each member", or "the new member"
        self.executed: list[str] = []  # the locations of the blocks
        self.watcher: Watcher | None = None

    def on(self, address: str = WORKSTATION) -> Machine:
        if address not in self.machines:
            self.machines[address] = Machine(address)
        return self.machines[address]

    def destroy(self, *addresses: str) -> None:
        for address in addresses:
            self.machines.pop(address).destroy()

    def execute(self, block: Block, members: list[str]) -> None:
        where = re.match(r'# On (.*)', block.code)
        addresses = [where[1] if where else WORKSTATION]
        if addresses[0] in ('each member', 'the new member'):
            addresses = members
        code = block.code.replace(f'for ip in {" ".join(MEMBERS)};', f'for ip in {" ".join(members)};')
        code = code.replace('/usr/share/lockstep/', f'{SITE}/packaging/')  # the machines share /usr
        if 'etcdutl snapshot restore' in code and '--bump-revision' in code and not etcdutl_bumps():
            code = self.bump_snapshot(code)
        for address in addresses:
            assert re.fullmatch(ADDRESS, address), f'{block.location}: which machine is "{address}"?'
            deadline = time.monotonic() + TIMEOUT_S
            while True:
                status, printed = self.on(address).try_run(code, lambda text: 'Ctrl-C' in code and block.shows(text))
                if status == 0 and block.shows(printed):
                    break
                assert block.output and time.monotonic() < deadline, (
                    f'{block.location} on {address}, exit code {status}:\n{code}--- printed\n{printed}'
                    f'--- expected\n{block.output or ""}' + ''.join(each.logs() for each in self.machines.values()))
                time.sleep(0.2)
        self.executed.append(block.location)
        if self.watcher and re.match('etcdctl .* snapshot save', code):
            self.watcher.see_write()  # as when a lease expires

    def bump_snapshot(self, restore: str) -> str:
        """Follows the advice for old tools, and returns the commands `restore` without the flags that those lack."""
        (number, snapshot), = re.findall(r'(?s)\nn=(\d+).*snapshot restore (\S+)', restore)
        self.on().run(f'n={number} snapshot={snapshot}')
        self.run_step(Link('', BUMP_SNAPSHOT, []), MEMBERS)
        self.on().run(f'for ip in {" ".join(MEMBERS)}; do scp {snapshot} $ip:; done')
        return re.sub(r'.*--bump-revision.*--mark-compacted.*\n', '', restore)

    def run_step(self, step: Block | Link, members: list[str]) -> None:
        if isinstance(step, Block):
            if not step.skip_reason:
                self.execute(step, members)
            return
        linked = [each for each in PAGES[step.target.split('#')[0]] if each.section == step.target]
        assert linked, f'{step.section}: {step.target} has no commands'
        for each in linked:
            # A verification belongs to its own page's example.
            if isinstance(each, Link) or not each.output or each.section in LINKED_ONLY:
                self.run_step(each, step.members or members)

    def follow(self, page: str) -> None:
        for section, steps in itertools.groupby(PAGES[page], lambda step: step.section):
            if section in LINKED_ONLY + SUMMARIES:
                continue
            self.members = MEMBERS
            old, new = REPLACEMENTS.get(section, (None, None))
            if old == ETCD_PORT:
                start_etcd(self)
            if old:
                self.watcher = Watcher(self.on(), old, stays_connected=new == ETCD_PORT)
            PRECONDITIONS.get(section, lambda _: None)(self)
            for step in steps:
                self.run_step(step, self.members)
            if new:
                assert self.watcher
                self.watcher.expect_cancellation(new)
                self.watcher = None
        POSTCONDITIONS.get(page, lambda _: None)(self)


def new_member(reader: Reader) -> None:
    reader.members = ['10.0.0.4']


def move_member(reader: Reader) -> None:
    reader.on('10.0.0.1').run('sudo systemctl stop lockstepd')
    reader.machines['10.0.0.11'] = reader.machines.pop('10.0.0.1')
    reader.on('10.0.0.11').move('10.0.0.11')


def delete_key(reader: Reader) -> int:
    revision = json.loads(reader.on().run('lockstepctl --json delete --prefix orders/'))['revision']
    for address in (WORKSTATION, '10.0.0.1'):
        reader.on(address).run(f'DELETED={revision}')
    return revision


def delete_key_and_compact(reader: Reader) -> None:
    revision = delete_key(reader)
    reader.on().run(f'lockstepctl snapshot save orders.snapshot; lockstepctl compact {revision}')


def lose_all(reader: Reader) -> None:
    """Only a scheduled backup remains."""
    reader.on().run('rm -r backups orders.snapshot')
    for step in PAGES['backup.md']:
        if step.section == 'backup.md#copy-backups-off-the-members':
            reader.run_step(step, MEMBERS)
    reader.destroy(*MEMBERS)


def start_etcd(reader: Reader) -> None:
    """Starts etcd's unit unless it runs. One member has a data directory of its own."""
    cluster = ','.join(f'm{number}=http://{address}:2380' for number, address in enumerate(MEMBERS, 1))
    for address in MEMBERS:
        reader.on(address).run(f'''if [ ! -e /etc/default/etcd ]; then sudo apt install etcd-server
            printf 'ETCD_%s\\n' NAME=m$ID INITIAL_CLUSTER={cluster} {{LISTEN,ADVERTISE}}_CLIENT_URLS=http://$IP:2379 \\
              {{LISTEN,INITIAL_ADVERTISE}}_PEER_URLS=http://$IP:2380 | sudo tee /etc/default/etcd
            [ $ID != 1 ] || echo ETCD_DATA_DIR=/var/lib/etcd/custom | sudo tee -a /etc/default/etcd; fi
            sudo systemctl start --no-block etcd''')
    reader.on().run('until etcdctl --endpoints 10.0.0.1:2379 put greeting hello; do sleep 0.2; done')


def purge_lockstep(reader: Reader) -> None:
    for address in MEMBERS:
        reader.on(address).run('sudo apt purge lockstep-server')


def only_etcd_runs(reader: Reader) -> None:
    reader.on('10.0.0.1').run('grep -x ETCD_DATA_DIR=/var/lib/etcd/custom /etc/default/etcd')
    for address in MEMBERS:
        reader.on().run(f'''curl -s http://{address}:2379/version | grep etcdserver | grep -v lockstep
            ! curl -s http://{address}:7201/version || exit 1''')


def only_etcd_accepts_writes(reader: Reader) -> None:
    reader.on().run(f'''etcdctl --endpoints {ETCD_PORT} put greeting back
        lockstepctl standby status | grep fenced''')


def backups_survive_a_purge(reader: Reader) -> None:
    reader.on('10.0.0.2').run('''sudo systemctl stop lockstepd
        before=$(sudo ls -l /var/backups/lockstep | grep 'lockstep lockstep .*snapshot$')
        sudo apt purge lockstep-server
        test ! -e /var/lib/lockstep
        test "$(sudo ls -l /var/backups/lockstep | grep 'snapshot$')" = "$before"''')


# These functions create the situation that a section assumes.
PRECONDITIONS: dict[str, Callable[[Reader], object]] = {
    'undo.md#copy-the-keys-from-the-history': delete_key,
    'undo.md#if-the-history-is-compacted': delete_key_and_compact,
    'disaster-recovery.md#recover-from-quorum-loss': lambda reader: reader.destroy('10.0.0.2', '10.0.0.3'),
    'disaster-recovery.md#recover-from-total-loss': lose_all,
    'members.md#prepare-a-new-member': new_member,
    'members.md#add-a-member': new_member,
    'members.md#replace-a-member': lambda reader: reader.destroy('10.0.0.3'),
    'members.md#move-a-member': move_member,
    'migrate-from-etcd.md#restore-etcds-snapshot': purge_lockstep,
    'standby.md#follow': start_etcd,
}
# These functions check the results that a page promises but does not show.
POSTCONDITIONS: dict[str, Callable[[Reader], object]] = {
    'getting-started.md': lambda reader: reader.on().run('test ! -e /var/backups/lockstep; ! id lockstep || exit 1'),
    'restore.md': lambda reader: reader.on('10.0.0.1').run(
        'test -z "$(sudo find /var/lib/lockstep/node ! -user lockstep -o -perm /007)"'),
    'members.md': backups_survive_a_purge,
    'migrate-from-etcd.md': only_etcd_runs,
    'replay.md': only_etcd_accepts_writes,
}


def main(programs: str, *pages: str) -> None:
    create_site(Path(programs))
    reader = Reader()
    for page in pages:
        reader.follow(page)
        print(page, *reader.executed)


if __name__ == '__main__':
    main(*sys.argv[1:])
