#!/usr/bin/env python3
"""Runs the command blocks of the task pages as written, and checks the output that the pages show.

usage: manual_test.py BIN [PAGE...]

BIN holds lockstepd and lockstepctl. A PAGE selects the story that contains it. Needs root, for namespaces. Speaks TAP.
"""

import json
import re
import sys
import time
from functools import partial
from pathlib import Path
from typing import Callable

from manual_machines import SOURCE, Machine, isolate
from manual_pages import ADDRESS, Block, Link, parse
from manual_stand_ins import SITE
from nodes import Skip, run_tests
from restore_hosts import PATIENCE

# Each story begins on new machines, and each of its pages continues where the previous one has ended.
STORIES = [
    ['getting-started.md'],
    ['three-machines.md', 'security.md', 'backup.md', 'monitoring.md', 'troubleshooting.md', 'upgrades.md',
     'restore.md', 'disaster-recovery.md', 'members.md'],
    ['migrate-from-etcd.md'],
]
# These need etcd's unit, so they run only where migrate-from-etcd.md links to them.
LINKED_ONLY = ['restore.md#restore-with-etcds-tools']
MEMBERS = ['10.0.0.1', '10.0.0.2', '10.0.0.3']
WORKSTATION = '10.0.0.100'
PAGES = {page: parse(page, (SOURCE / 'docs/operate' / page).read_text()) for story in STORIES for page in story}


class Reader:
    """Follows the pages."""

    def __init__(self) -> None:
        self.machines: dict[str, Machine] = {}
        self.members = MEMBERS  # "each member", or "the new member"
        self.done: set[Block] = set()
        self.failed = False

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
            assert re.fullmatch(ADDRESS, address), f'{block.place}: which machine is "{address}"?'
            end = time.monotonic() + PATIENCE
            while True:
                status, printed = self.on(address).attempt(code, lambda text: 'Ctrl-C' in code and block.shows(text))
                if status == 0 and block.shows(printed):
                    break
                assert block.output and time.monotonic() < end, (
                    f'{block.place} on {address}, exit code {status}:\n{code}--- printed\n{printed}'
                    f'--- expected\n{block.output or ""}' + ''.join(each.logs() for each in self.machines.values()))
                time.sleep(0.2)
        self.done.add(block)

    def take(self, step: Block | Link, members: list[str]) -> None:
        if isinstance(step, Block):
            if not step.reason:
                self.execute(step, members)
            return
        linked = [each for each in PAGES[step.target.split('#')[0]] if each.section == step.target]
        assert linked, f'{step.section}: {step.target} has no commands'
        for each in linked:
            # A verification belongs to its own page's example.
            if isinstance(each, Link) or not each.output or each.section in LINKED_ONLY:
                self.take(each, step.members or members)

    def follow(self, page: str, is_first: bool) -> None:
        if is_first:
            self.destroy(*self.machines)
        assert is_first or not self.failed, 'the previous page has failed'
        self.failed, section = True, ''
        for step in PAGES[page]:
            if step.section != section:
                section, self.members = step.section, MEMBERS
                SITUATIONS.get(section, lambda _: None)(self)
            if section not in LINKED_ONLY:
                self.take(step, self.members)
        self.failed = False
        OUTCOMES.get(page, lambda _: None)(self)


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


def delete_key_long_ago(reader: Reader) -> None:
    revision = delete_key(reader)
    reader.on().run(f'lockstepctl snapshot save orders.snapshot; lockstepctl compact {revision}')


def lose_all(reader: Reader) -> None:
    """Only a scheduled backup remains."""
    reader.on().run('rm -r backups orders.snapshot')
    for step in PAGES['backup.md']:
        if step.section == 'backup.md#copy-backups-off-the-members':
            reader.take(step, MEMBERS)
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


# What has happened when the reader comes to a section.
SITUATIONS: dict[str, Callable[[Reader], object]] = {
    'restore.md#undo-an-accidental-delete': delete_key,
    'restore.md#if-the-history-is-compacted': delete_key_long_ago,
    'disaster-recovery.md#recover-from-quorum-loss': lambda reader: reader.destroy('10.0.0.2', '10.0.0.3'),
    'disaster-recovery.md#recover-from-total-loss': lose_all,
    'members.md#prepare-a-new-member': new_member,
    'members.md#add-a-member': new_member,
    'members.md#replace-a-member': lambda reader: reader.destroy('10.0.0.3'),
    'members.md#move-a-member': move_member,
    'migrate-from-etcd.md#import-from-a-running-etcd': start_etcd,
    'migrate-from-etcd.md#restore-etcds-snapshot': purge_lockstep,
}
# What a page promises without showing it.
OUTCOMES: dict[str, Callable[[Reader], object]] = {
    'getting-started.md': lambda reader: reader.on().run('test ! -e /var/backups/lockstep; ! id lockstep || exit 1'),
    'restore.md': lambda reader: reader.on('10.0.0.1').run(
        'test -z "$(sudo find /var/lib/lockstep/node ! -user lockstep -o -perm /007)"'),
    'members.md': backups_survive_a_purge,
    'migrate-from-etcd.md': lambda reader: reader.on().run(
        'curl -s http://10.0.0.1:2379/version | grep etcdserver | grep -v lockstep'),
}


def main() -> int:
    selected = sys.argv[2:]
    is_isolated, reader = isolate(Path(sys.argv[1]).resolve()), Reader()

    def every_block_has_run() -> None:
        steps = [step for page in PAGES.values() for step in page]
        missed = [step.place for step in steps if isinstance(step, Block) and not (step.reason or step in reader.done)]
        assert not missed, missed
        assert set(SITUATIONS) <= {step.section for step in steps}, 'a section of SITUATIONS is gone'

    def skip() -> None:
        raise Skip('needs root and namespaces')

    tests: dict[str, Callable[[], None]] = {
        page: partial(reader.follow, page, page == story[0])
        for story in STORIES if not selected or set(selected) & set(story) for page in story}
    if not selected:
        tests['every block has run'] = every_block_has_run
    return run_tests(tests if is_isolated else dict.fromkeys(tests, skip))


if __name__ == '__main__':
    sys.exit(main())
