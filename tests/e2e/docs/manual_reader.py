"""Runs the command blocks of task pages as written, and checks the output that the pages show.

manual_test.py starts this program in new namespaces, as: manual_reader.py PROGRAMS PAGE...
After each successful page it prints a line with the page and the locations of all blocks executed so far.
"""

import json
import re
import sys
import time
from pathlib import Path
from typing import Callable

from harness import ROOT
from manual_fakes import SITE
from manual_machines import TIMEOUT_S, Machine, create_site
from manual_pages import ADDRESS, Block, Link, parse

# Each walkthrough starts on new machines, and each of its pages continues from the previous one.
WALKTHROUGHS = [
    ['getting-started.md'],
    ['three-machines.md', 'security.md', 'backup.md', 'monitoring.md', 'usage-and-load.md', 'troubleshooting.md',
     'upgrades.md', 'restore.md', 'disaster-recovery.md', 'members.md'],
    ['migrate-from-etcd.md'],
]
# These need etcd's unit, so they run only where migrate-from-etcd.md links to them.
LINKED_ONLY = ['restore.md#restore-with-etcds-tools']
MEMBERS = ['10.0.0.1', '10.0.0.2', '10.0.0.3']
WORKSTATION = '10.0.0.100'
PAGES = {page: parse(page, (ROOT / 'docs/operate' / page).read_text()) for pages in WALKTHROUGHS for page in pages}


class Reader:
    """Executes the steps of the pages, and creates each machine at its first use."""

    def __init__(self) -> None:
        self.machines: dict[str, Machine] = {}
        self.members = MEMBERS  # "each member", or "the new member"
        self.executed: list[str] = []  # the locations of the blocks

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
        section = ''
        for step in PAGES[page]:
            if step.section != section:
                section, self.members = step.section, MEMBERS
                PRECONDITIONS.get(section, lambda _: None)(self)
            if section not in LINKED_ONLY:
                self.run_step(step, self.members)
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
    cluster = ','.join(f'm{number}=http://{address}:2380' for number, address in enumerate(MEMBERS, 1))
    for address in MEMBERS:
        reader.on(address).run(f'''sudo apt install etcd-server
            printf 'ETCD_%s\\n' NAME=m$ID INITIAL_CLUSTER={cluster} {{LISTEN,ADVERTISE}}_CLIENT_URLS=http://$IP:2379 \\
              {{LISTEN,INITIAL_ADVERTISE}}_PEER_URLS=http://$IP:2380 | sudo tee /etc/default/etcd
            sudo systemctl start --no-block etcd''')
    reader.on().run('until etcdctl --endpoints 10.0.0.1:2379 put greeting hello; do sleep 0.2; done')


def purge_lockstep(reader: Reader) -> None:
    for address in MEMBERS:
        reader.on(address).run('sudo apt purge lockstep-server')


def backups_survive_a_purge(reader: Reader) -> None:
    reader.on('10.0.0.2').run('''sudo systemctl stop lockstepd
        before=$(sudo ls -l /var/backups/lockstep | grep 'lockstep lockstep .*snapshot$')
        sudo apt purge lockstep-server
        test ! -e /var/lib/lockstep
        test "$(sudo ls -l /var/backups/lockstep | grep 'snapshot$')" = "$before"''')


# These functions create the situation that a section assumes.
PRECONDITIONS: dict[str, Callable[[Reader], object]] = {
    'restore.md#undo-an-accidental-delete': delete_key,
    'restore.md#if-the-history-is-compacted': delete_key_and_compact,
    'disaster-recovery.md#recover-from-quorum-loss': lambda reader: reader.destroy('10.0.0.2', '10.0.0.3'),
    'disaster-recovery.md#recover-from-total-loss': lose_all,
    'members.md#prepare-a-new-member': new_member,
    'members.md#add-a-member': new_member,
    'members.md#replace-a-member': lambda reader: reader.destroy('10.0.0.3'),
    'members.md#move-a-member': move_member,
    'migrate-from-etcd.md#import-from-a-running-etcd': start_etcd,
    'migrate-from-etcd.md#restore-etcds-snapshot': purge_lockstep,
}
# These functions check the results that a page promises but does not show.
POSTCONDITIONS: dict[str, Callable[[Reader], object]] = {
    'getting-started.md': lambda reader: reader.on().run('test ! -e /var/backups/lockstep; ! id lockstep || exit 1'),
    'restore.md': lambda reader: reader.on('10.0.0.1').run(
        'test -z "$(sudo find /var/lib/lockstep/node ! -user lockstep -o -perm /007)"'),
    'members.md': backups_survive_a_purge,
    'migrate-from-etcd.md': lambda reader: reader.on().run(
        'curl -s http://10.0.0.1:2379/version | grep etcdserver | grep -v lockstep'),
}


def main(programs: str, *pages: str) -> None:
    create_site(Path(programs))
    reader = Reader()
    for page in pages:
        reader.follow(page)
        print(page, *reader.executed)


if __name__ == '__main__':
    main(*sys.argv[1:])
