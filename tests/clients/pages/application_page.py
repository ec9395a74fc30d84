"""Runs docs/operate/kube-apiserver.md or docs/operate/patroni.md with the real programs, on the manual's machines.

usage: application_page.py BIN kube-apiserver.md KUBE_APISERVER KUBECTL
       application_page.py BIN patroni.md VENV POSTGRES_BIN

Needs root, and tests/e2e and tests/e2e/docs in PYTHONPATH. Prints TAP, with a step for each section that has commands.
"""

import dataclasses
import itertools
import json
import os
import sys
import time
from pathlib import Path
from typing import Callable

import manual_machines
import manual_reader
from harness import ROOT, run
from manual_fakes import HOME, SITE
from manual_machines import ISOLATE, PASSWORDS, Machine, create_site
from manual_pages import Block, parse
from manual_reader import MEMBERS, Reader

DATABASES = ['10.0.0.21', '10.0.0.22']
TOOLS = SITE / 'tools'
TIMEOUT_S = 240  # for one block: these programs start slowly on a busy machine


class Terminal(Machine):
    """A machine with the page's programs. As in a terminal, background jobs outlive the block that starts them."""

    def __init__(self, address: str) -> None:
        super().__init__(address)
        (self.root / 'etc/hosts').write_text('127.0.0.1 localhost\n')
        self.run(f'PATH=$PATH:{TOOLS} STORE_PASSWORD={PASSWORDS.split()[0]} SHOP_PASSWORD=another')

    def try_run(self, code: str, interrupt_if: Callable[[str], bool] = lambda _: False) -> tuple[int, str]:
        if code.startswith('kubectl get') or 'yml list' in code:
            time.sleep(1)  # these are repeated until a server is ready, and would take its processor
        return super().try_run(f'set -m\n{code}', interrupt_if)

    def logs(self) -> str:
        return super().logs() + ''.join(
            f'--- {self.address}: {log.name}\n' + ''.join(log.read_text(errors='replace').splitlines(True)[-20:])
            for log in (self.root / HOME[1:]).glob('*.log'))


class ApplicationReader(Reader):
    def on(self, address: str = manual_reader.WORKSTATION) -> Machine:
        if address not in self.machines:
            self.machines[address] = Terminal(address)
        return self.machines[address]

    def execute(self, block: Block, members: list[str]) -> None:
        code = block.code.replace('# On each database server', '# On each member')
        super().execute(dataclasses.replace(block, code=code), members if code == block.code else DATABASES)


def provide_kubernetes(_: Reader, *programs: str) -> None:
    """Mounts them, because the machines have their own /tmp and /usr/local."""
    for program in map(Path, programs):
        (TOOLS / program.name).touch()
        run('mount', '--bind', program, TOOLS / program.name)


def provide_patroni(reader: Reader, venv: str, postgres_bin: str) -> None:
    run('mount', '--mkdir', '--bind', venv, SITE / 'venv')
    run('mount', '-t', 'tmpfs', 'none', '/dev/shm')  # a killed PostgreSQL leaves files there
    for name in ('patroni', 'patronictl'):
        (TOOLS / name).write_text(f'#!/bin/sh\nexport PATH={postgres_bin}:$PATH PYTHONPYCACHEPREFIX=/dev/shm/python\n'
                                  f'exec {SITE}/venv/bin/python {SITE}/venv/bin/{name} "$@"\n')
        (TOOLS / name).chmod(0o755)
    for address in DATABASES:
        reader.on(address)


def old_versions_are_invalid(reader: Reader) -> None:
    version = reader.on().run('kubectl get namespace shop -o jsonpath={.metadata.resourceVersion}')
    _, printed = reader.on().try_run(
        f'kubectl get --raw "/api/v1/namespaces?watch=true&timeoutSeconds=60&resourceVersion={int(version) + 1000}"')
    assert '"code":410' in printed, printed


def primary_has_kept_running(reader: Reader) -> None:
    """It is older than the snapshot, and the switchover has been the only promotion."""
    primary = reader.on(DATABASES[1])
    assert json.loads(primary.run('curl -sf $IP:8008/primary'))['timeline'] == 2
    assert int(primary.run('sed -n 3p postgres/postmaster.pid')) < int(reader.on().run('stat -c %Y orders.snapshot'))


# For each page: what provides its programs, and what checks the results that it promises but does not show.
APPLICATIONS: dict[str, tuple[Callable[..., None], Callable[[Reader], None]]] = {
    'kube-apiserver.md': (provide_kubernetes, old_versions_are_invalid),
    'patroni.md': (provide_patroni, primary_has_kept_running),
}


def leave_init_behind() -> None:
    """Returns in a child, while process 1 reaps orphans: to a page that waits for an exit, a zombie still runs."""
    child = os.fork()
    while child:
        pid, status = os.wait()
        if pid == child:
            sys.exit(1 if status else 0)


def main(programs: str, page: str, *tools: str) -> None:
    create_site(Path(programs))
    leave_init_behind()
    manual_machines.TIMEOUT_S = manual_reader.TIMEOUT_S = TIMEOUT_S
    TOOLS.mkdir()
    for name in ('lockstepd', 'lockstepctl'):
        (TOOLS / name).symlink_to(SITE / name)
    reader = ApplicationReader()
    provide, check_restore = APPLICATIONS[page]
    provide(reader, *tools)
    steps = parse(page, (ROOT / 'docs/operate' / page).read_text())
    for number, (section, group) in enumerate(itertools.groupby(steps, lambda step: step.section), 1):
        if number == 2:  # the trial is over
            reader.follow('three-machines.md')
            reader.follow('security.md')
        for step in group:
            reader.run_step(step, MEMBERS)
        print(f'ok {number} - {section}', flush=True)
    check_restore(reader)
    print(f'ok {number + 1} - {check_restore.__name__.replace("_", " ")}\n1..{number + 1}')


if __name__ == '__main__':
    if os.getpid() != 1:
        os.execvp(ISOLATE[0], [*ISOLATE, '--ipc', sys.executable, *sys.argv])
    main(*sys.argv[1:])
