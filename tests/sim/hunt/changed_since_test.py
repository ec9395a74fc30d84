"""Checks `hunt --changed-since`, in an application and in lockstep-sim.

Each test has a repository of its own, whose working tree is the unchanged source tree and whose commit differs from it.
"""

import json
import os
import re
import shlex
import shutil
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

import pytest

from harness import ROOT, run

SOURCE = 'tests/sim/hunt/changed_application.cc'
LINES = (ROOT / SOURCE).read_text().splitlines(keepends=True)


def number_of(comment: str) -> int:
    return next(number for number, line in enumerate(LINES, 1) if line.endswith(f'// {comment}\n'))


def with_line(comment: str, replacement: str = 'old();\n') -> str:
    """The application's source with other text in place of a line, which `{}` stands for."""
    index = number_of(comment) - 1
    return ''.join([*LINES[:index], replacement.replace('{}', LINES[index]), *LINES[index + 1:]])


class Repository:
    def __init__(self, directory: Path, program: Path) -> None:
        self.program = program
        self.exclude = directory / 'git/info/exclude'
        self.environment = {'GIT_DIR': directory / 'git', 'GIT_WORK_TREE': ROOT, 'GIT_CONFIG_GLOBAL': os.devnull}
        run('git', 'init', '--bare', directory / 'git')
        self.exclude.write_text('*\n')

    def git(self, *arguments: str, stdin: str = '') -> str:
        return run('git', '-c', 'user.name=Test', '-c', 'user.email=test@example.org', *arguments, stdin=stdin,
                   env=self.environment, cwd=ROOT).stdout.strip()

    def commit(self, text: str, path: str = SOURCE) -> None:
        blob = self.git('hash-object', '-w', '--stdin', stdin=text)
        self.git('update-index', '--add', '--cacheinfo', f'100644,{blob},{path}')
        self.git('update-ref', 'HEAD', self.git('commit-tree', '-m', 'old', self.git('write-tree')))

    def hunt(self, *arguments: str | Path, since: str = 'HEAD', seeds: int = 2, code: int = 0) -> CompletedProcess[str]:
        return run(self.program, 'hunt', '--changed-since', since, '--seeds', seeds, '--jobs', 1, '--no-shrink',
                   *arguments, code=code, env=self.environment, cwd=ROOT / 'docs')

    def change(self) -> dict[str, Any]:
        return json.loads(self.hunt('--json').stdout)['change']


@pytest.fixture
def repository(tmp_path: Path, build_dir: Path) -> Repository:
    return Repository(tmp_path, build_dir / 'tests/sim/changed_application')


def test_inlined_line_is_reached_by_each_seed(repository: Repository) -> None:
    repository.commit(with_line('inlined'))
    assert repository.change() == {'lines': 1, 'reached_lines': 1, 'reaching_seeds': 2, 'not_reached': [],
                                   'files_without_code': []}


def test_unreached_line_is_named(repository: Repository) -> None:
    repository.commit(with_line('unreached'))
    assert (f'changed lines reached: 0 of 1, by 0 seeds\n  not reached: {SOURCE}:{number_of("unreached")} in '
            'Unreached\n') in repository.hunt().stdout


def test_changed_condition_includes_its_block(repository: Repository) -> None:
    repository.commit(with_line('condition'))
    change = repository.change()
    assert change['reaching_seeds'] == 2
    assert change['not_reached'] == [f'{SOURCE}:{number_of("block")} in Perform']


def test_function_stands_for_a_deleted_line(repository: Repository) -> None:
    repository.commit(with_line('block', '{}deleted();\n'))
    change = repository.change()
    assert change['reaching_seeds'] == 2 and f'{SOURCE}:{number_of("block")} in Perform' in change['not_reached']


def test_untracked_file_is_changed_as_a_whole(repository: Repository) -> None:
    repository.commit('', 'deleted.cc')
    repository.exclude.write_text(f'*\n!/tests/\n!/tests/sim/\n!/tests/sim/hunt/\n!/{SOURCE}\n')
    change = repository.change()
    assert change['reaching_seeds'] == 2 and any(place.endswith(' in Unreached') for place in change['not_reached'])


def test_without_a_changed_function_seeds_run_in_order(repository: Repository) -> None:
    repository.commit(with_line('inlined', '{}  // a comment\n'))
    repository.commit('old\n', 'tests/main.cc')
    output = repository.hunt().stdout
    assert 'no function of this program has changed' in output and output.endswith('2 passed, 0 failed\n')
    assert re.findall('no code or debug information for the change: (.*)', output) == ['tests/main.cc']


@pytest.mark.parametrize('bug, broken', [('violation', 'planted'), ('trap', 'crash')])
def test_printed_command_repeats_a_failure(repository: Repository, bug: str, broken: str) -> None:
    repository.commit(with_line(bug))
    cause, = json.loads(repository.hunt('--json', '--parameter', f'bug={bug}', code=1).stdout)['causes']
    assert cause['property'] == broken
    repeated = run(*shlex.split(cause['to_repeat']), code=None)
    assert repeated.returncode != 0 if bug == 'trap' else cause['text'].splitlines()[0] in repeated.stdout


def test_breakpoints_do_not_change_a_run(repository: Repository, build_dir: Path) -> None:
    """The first of the two runs meets the breakpoints, and removes them."""
    repository.program = build_dir / 'sim/lockstep-sim'
    for path in 'core/raft/node.cc', 'core/types.h':
        repository.commit('', path)
    summary = json.loads(repository.hunt('--json', '--double-check', seeds=1).stdout)
    assert 100 < summary['change']['reached_lines'] < summary['change']['lines']
    plain = json.loads(run(repository.program, 'hunt', '--seeds', 1, '--json', '--double-check').stdout)
    assert all(summary[field] == plain[field] for field in ('events', 'messages', 'probes'))


def test_hunt_cannot_be_resumed(repository: Repository, tmp_path: Path) -> None:
    repository.commit(with_line('inlined'))
    repository.hunt('--out', tmp_path / 'out')
    assert 'excludes' in repository.hunt('--out', tmp_path / 'out', '--resume', code=2).stderr
    assert '--changed-since' in run(repository.program, 'hunt', '--seeds', 3, '--out', tmp_path / 'out', '--resume',
                                    code=2).stderr


def test_invalid_arguments_are_rejected(repository: Repository, build_dir: Path, tmp_path: Path) -> None:
    repository.commit(with_line('inlined'))
    for commit in 'unknown', '', "it's; true", 'HEAD^{tree}':
        assert f"has no commit '{commit}'" in repository.hunt(since=commit, code=2).stderr
    repository.environment['GIT_DIR'] = tmp_path
    assert 'no working tree' in repository.hunt(code=2).stderr
    repository.program = build_dir / 'sim/lockstep-sim'
    assert 'excludes a command' in repository.hunt('--', 'true', code=2).stderr


def test_outdated_or_stripped_program_is_rejected(repository: Repository, tmp_path: Path) -> None:
    repository.commit(with_line('inlined'))
    repository.program = Path(shutil.copy(repository.program, tmp_path))
    os.utime(repository.program, (0, (ROOT / SOURCE).stat().st_mtime - 2))
    assert f'{SOURCE} is newer than this program' in repository.hunt(code=2).stderr
    run('strip', repository.program)
    assert 'no debug information' in repository.hunt(code=2).stderr
