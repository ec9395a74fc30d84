#!/usr/bin/env python3
"""Maintains the known bugs in tests/data/mutants. Its README describes the format; scripts/mutation-score hunts them.

Exit codes: 0 done; 1 a mutant does not fit, or another error; 2 bad usage.
"""

import argparse
import difflib
import os
import pathlib
import re
import runpy
import sys

from lib.git_sources import Repository
from lib.mutant_format import (DIRECTORY, NAME, REQUIRED_REMARKS, Mutant, MutantError, changes_between,
                               directory_reader, load_all, path_of, remarks_of, text_of)
from lib.mutant_refit import refit_all

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))


def create(repository: Repository, source: str) -> Mutant:
    """Creates a mutant from a patch file, or from the uncommitted changes. An existing one keeps its remarks."""
    name = os.path.basename(source).removesuffix('.patch')
    if not NAME.fullmatch(name):
        raise MutantError(f'{name} is not a name like E01-vote-given-twice')
    if source.endswith('.patch'):
        patch = pathlib.Path(source).read_text('utf-8')
        old, new = repository.working_tree(), repository.working_tree(patch)
        remarks = remarks_of(patch)
        changed = repository.git('diff-tree', '-r', '--name-only', old.revision, new.revision).splitlines()
    else:
        old, new, remarks = repository.tree('HEAD'), repository.working_tree(), ''
        changed = old.differing(new)
    if not changed:
        raise MutantError('no source file is changed')
    if others := [path for path in changed if path not in old.blobs or path not in new.blobs]:
        raise MutantError(f'a mutant can only change existing .cc and .h files, not {others[0]}')
    path = path_of(ROOT, name)
    if not remarks and path.exists():
        remarks = remarks_of(path.read_text('utf-8'))
    remarks = remarks or f'# Row: {name[:3]}\n' + ''.join(f'# {field}:\n' for field in REQUIRED_REMARKS[1:])
    changes = [change for path in changed for change in changes_between(path, old.read(path), new.read(path))]
    return Mutant(name, text_of(remarks, changes, old.read))


def with_row(readme: str, mutant: Mutant) -> str:
    """The README with a new row after the last one of the same letter, if there is such a place."""
    rows = list(re.finditer(rf'^\| {mutant.row[0]}\d\d \|.*\n', readme, re.MULTILINE))
    if not rows or f'\n| {mutant.row} |' in readme or 'Mutant' not in mutant.fields:
        return readme
    cells = [mutant.row, f'`{mutant.name}`: {mutant.fields["Mutant"]}']
    if rows[-1][0].count(' | ') == 2:
        cells.append(mutant.fields.get('Kind', ''))
    return f'{readme[:rows[-1].end()]}| {" | ".join(cells)} |\n{readme[rows[-1].end():]}'


def add(sources: list[str]) -> int:
    readme, failed = pathlib.Path(ROOT, DIRECTORY, 'README.md'), 0
    with Repository(ROOT) as repository:
        for source in sources:
            try:
                mutant = create(repository, source)
            except (MutantError, OSError) as error:
                print(f'{source}: {error}', file=sys.stderr)
                failed += 1
                continue
            path_of(ROOT, mutant.name).write_text(mutant.text, 'utf-8')
            text = with_row(readme.read_text('utf-8'), mutant)
            readme.write_text(text, 'utf-8')
            missing = [f'the remark "{field}"' for field in REQUIRED_REMARKS if field not in mutant.fields]
            missing += [] if f'`{mutant.name}`' in text else [f'its row in {DIRECTORY}/README.md']
            print(f'{mutant.name}: written' + (f'; add {", ".join(missing)}' if missing else ''))
    if all(field in mutant.fields for mutant in load_all(ROOT) for field in REQUIRED_REMARKS):
        runpy.run_path(os.path.join(ROOT, 'scripts', 'mutation-score'))['update_docs']({})
    return failed


def print_patch(name: str) -> None:
    found = [mutant for mutant in load_all(ROOT) if name in (mutant.name, mutant.row)]
    if len(found) != 1:
        raise MutantError(f'{len(found)} mutants are called {name}')
    read = directory_reader(ROOT)
    for path, text in found[0].mutated(read).items():
        sys.stdout.writelines(difflib.unified_diff(read(path).splitlines(True), text.splitlines(True),
                                                   'a/' + path, 'b/' + path))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(dest='command', required=True)
    refit = commands.add_parser('refit', help='follow committed and uncommitted changes of the code; list the mutants '
                                              'that cannot be refitted with certainty')
    refit.add_argument('--check', action='store_true', help='change nothing; fail if a mutant is outdated')
    new = commands.add_parser('new', help='create or replace mutants')
    new.add_argument('sources', nargs='+', metavar='NAME|NAME.patch',
                     help='NAME: from the uncommitted C++ changes; NAME.patch: from that file and its remarks')
    commands.add_parser('diff', help='print a mutant as a patch, for git apply').add_argument('name', help='or row')
    options = parser.parse_args()
    if options.command == 'refit':
        return 1 if refit_all(ROOT, load_all(ROOT), options.check) else 0
    if options.command == 'new':
        return 1 if add(options.sources) else 0
    print_patch(options.name)
    return 0


if __name__ == '__main__':
    try:
        sys.exit(main())
    except MutantError as error:
        sys.exit(f'mutants.py: {error}')
