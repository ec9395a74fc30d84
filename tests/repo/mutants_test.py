#!/usr/bin/env python3
"""Checks the known bugs in tests/data/mutants: that each is well-formed and says what it is, and that their results and the
score in docs/results/strength.md agree. Whether they fit the code is a release check.

usage: mutants_test.py SOURCE_ROOT

Builds no mutant of the product: scripts/mutation-score does that. Speaks TAP.
"""

import importlib.machinery
import importlib.util
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import types
import unittest.mock

sys.dont_write_bytecode = True  # the source tree stays as it is
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'scripts'))

from lib.mutant_format import NAME, REQUIRED_REMARKS, SUFFIX, Mutant, MutantError  # noqa: E402
from lib.mutant_switch import HEADER, HEADER_NAME, combine, variant_of  # noqa: E402

# The rows of the catalogue that the README accounts for.
ROWS = '''
E01 E02 E04 E05 E07 E08 E10 E11 E13 E14 E16 E17 E19 E20 E22 E23 E25 E26 E28 E29 E31 E32 E34 E35 E37 E38
R01 R02 R04 R05 R07 R08 R10 R11 R13 R14 R16 R17 R19 R20 R22 R23 R25 R26 R28 R29 R31 R32 R34 R35 R37 R38
R40 R41 R43 R44 R46 R47
C01 C02 C04 C05 C07 C08 C10 C11 C13 C14 C16 C17 C19 C20
S01 S02 S04 S05 S07 S08 S10 S11 S13 S14 S16 S17 S19 S20 S22 S23
L01 L02 L04 L05 L07 L08 L10 L11 L13 L14 L16 L17 L19 L20
K01 K02 K04 K05 K07 K08 K10 K11 K13 K14 K16 K17 K19 K20 K22 K23 K25 K26
'''.split()
# The letters of rows that are in no catalogue.
OWN = 'ABDHMNOPQUVWX'


def name_offence(name):
    if not NAME.fullmatch(name):
        return f'is not named ROW-what-it-does{SUFFIX}'
    if name[:3] not in ROWS and name[0] not in OWN:
        return f'there is no row {name[:3]}'
    return ''


def form_offences(name, text):
    try:
        mutant = Mutant(name, text)
    except MutantError as error:
        return [str(error)]
    missing = [f'no remark "{field}"' for field in REQUIRED_REMARKS if field not in mutant.fields]
    if not missing and mutant.fields['Row'] != mutant.row:
        missing = ['is named after another row than it says']
    return missing


def readme_offences(readme, names):
    """Every row once, and every mutant once, in the row that it is named after."""
    lines = re.findall(r'^\| ([A-Z]\d\d) \| (.*) \|$', readme, re.MULTILINE)
    rows = [row for row, _ in lines]
    offences = [f'row {row} is missing' for row in ROWS if row not in rows]
    offences += [f'row {row} is there twice' for row in sorted(set(rows)) if rows.count(row) > 1]
    for row, text in lines:
        named = re.findall(r'`([A-Z]\d\d-[a-z0-9-]+)`', text)
        offences += [f'row {row} names {name}, which is not there' for name in named
                     if name not in names]
        offences += [f'row {row} does not name {name}' for name in names
                     if name.startswith(row) and name not in named]
        if not named and len(text.split()) < 5:
            offences.append(f'row {row} has neither a mutant nor a reason')
    offences += [f'{name} has no row' for name in names if name[:3] not in rows]
    return offences


def load_mutation_score(root: str) -> types.ModuleType:
    path = os.path.join(root, 'scripts', 'mutation-score')
    loader = importlib.machinery.SourceFileLoader('mutation_score', path)
    spec = importlib.util.spec_from_loader('mutation_score', loader)
    assert spec is not None
    module = importlib.util.module_from_spec(spec)
    loader.exec_module(module)
    return module


def strength_offences(text: str, names: list[str]) -> list[str]:
    """Mutants that the document names and that are not there."""
    rows = [name[:3] for name in names]
    return [f'names {name}, which is not there'
            for name in sorted(set(re.findall(r'\b[A-Z]\d\d(?:-[a-z0-9-]+)?\b', text)))
            if name not in names and name not in rows]


class Tap:
    def __init__(self):
        self.count = self.failed = 0

    def check(self, what, offences):
        self.count += 1
        self.failed += bool(offences)
        print(f'{"not ok" if offences else "ok"} {self.count} - {what}')
        for offence in offences:
            print(f'# {offence}')

    def finish(self):
        print(f'1..{self.count}')
        return 1 if self.failed else 0


def check_planted(tap):
    """This test finds what it looks for."""
    edit = '@@ a.cc F\n-a;\n+b;\n'
    tap.check('finds wrong names', [name for name in ('E01', 'E03-no-row', 'e01-small') if not name_offence(name)])
    tap.check('finds missing remarks', [] if len(form_offences('E01-x', '# Row: E01\n# Tier:\n' + edit)) ==
              len(REQUIRED_REMARKS) - 1 else ['not found'])
    tap.check('finds malformed edits', [
        text for text in ('', '@@ a.cc\n+b;\n', '@@ a.cc\n a;\n', edit + '-c;\n', '--- a/a.cc\n' + edit)
        if 'expected' not in form_offences('E01-x', text)[0]])
    tap.check('finds a mutant that is not there',
              [] if strength_offences('| E01, E99-nothing |', ['E01-x']) ==
              ['names E99-nothing, which is not there'] else ['not found'])
    tap.check('finds a row that nobody accounts for',
              [] if readme_offences('| E01 | why not, in five words |\n', []) else ['not found'])


def check_switch(tap):
    source = 'constexpr int kStep = 1;\n\nint main() {\n  int sum = 10;\n  sum += kStep;\n  return sum;\n}\n'
    variants = [variant_of(Mutant('E01-x', '@@ a.cc' + edit), lambda _: source) for edit in (
        ' main\n-  sum += kStep;\n',
        ' main\n-  int sum = 10;\n+  int sum = start;\n@@ a.cc\n constexpr int kStep = 1;\n+int start = 20;\n',
        '\n-constexpr int kStep = 1;\n+constexpr int kStep = 2;\n')]
    tap.check('a changed constant needs a build of its own', [] if variants[2] is None else ['it has a variant'])
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, HEADER_NAME).write_text(HEADER, 'utf-8')
        combined = combine(dict(enumerate(variants[:2], 1)), lambda _: source)
        pathlib.Path(directory, 'a.cc').write_text(combined['a.cc'], 'utf-8')
        subprocess.run(['c++', 'a.cc', '-o', 'a'], cwd=directory, check=True)
        codes = [subprocess.run([os.path.join(directory, 'a')], env={'LOCKSTEP_MUTANT': number}, check=False).returncode
                 for number in '012']
    tap.check('the switch selects one mutant of a function, or none', [] if codes == [11, 10, 21] else [str(codes)])


def check_resume(tap, score):
    mutant = score.load_mutants(['E01'])[0]
    options = {'tests': False, 'start_seed': 1, 'stall': 60, 'shrink_seconds': 2}
    with tempfile.TemporaryDirectory() as directory, unittest.mock.patch.object(score, 'ROOT', directory):
        def commit(name):
            path = pathlib.Path(directory, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch()
            for command in (['init'], ['add', name], ['commit', '--no-gpg-sign', '-m', name]):
                subprocess.run(['git', '-c', 'user.name=test', '-c', 'user.email=test@localhost', *command],
                               cwd=directory, check=True, capture_output=True)

        def check(what, reused, killed=True, budget=60, **changed):
            score.remember(directory, {**stored, 'killed': killed})
            current = score.conditions(types.SimpleNamespace(**options | changed))
            result = score.recall(directory, mutant, current, budget)
            tap.check(f'--resume {"reuses" if reused else "discards"} {what}',
                      [] if (result is not None) == reused else [f'returned {result}'])

        commit('core/a.cc')
        commit('tests/a.cc')
        stored = {'name': mutant.name, 'patch': score.fingerprint(mutant), 'budget': 60, 'seconds': 30,
                  'conditions': score.conditions(types.SimpleNamespace(**options))}
        check('a kill within the budget', True, budget=900)
        check('a kill beyond the budget', False, budget=10)
        check('a survivor of the same budget', True, killed=False)
        check('a survivor of a smaller budget', False, killed=False, budget=900)
        check('a survivor that no test has run on', False, killed=False, tests=True)
        check('a hunt of other seeds', False, start_seed=2)
        commit('docs/results/strength.md')
        check('a result after a change to the docs', True)
        commit('sim/a.cc')
        check('a result after a change to the simulator', False)


def main():
    root = sys.argv[1]
    folder = os.path.join(root, 'tests', 'data', 'mutants')
    paths = sorted(path for path in pathlib.Path(folder).iterdir() if path.suffix != '.md')
    names = [path.name.removesuffix(SUFFIX) for path in paths]
    tap = Tap()
    for name, path in zip(names, paths):
        problems = [name_offence(name)] + form_offences(name, path.read_text('utf-8'))
        tap.check(name, [problem for problem in problems if problem])
    with open(os.path.join(folder, 'README.md'), encoding='utf-8') as file:
        tap.check('the README accounts for every row and mutant',
                  readme_offences(file.read(), names))
    score = load_mutation_score(root)
    results, strength, detection = (pathlib.Path(root, path).read_text('utf-8') for path in (
        score.RESULTS, score.DOCUMENT, 'tests/data/mutants/detection.md'))
    tap.check('the pages name mutants that are there', strength_offences(results + strength + detection, names))
    outdated = ['outdated: run scripts/mutation-score --update-docs with a mutant']
    # A new mutant needs no row yet.
    tap.check('results.md has only generated lines',
              [] if set(results.splitlines()) <= set(score.results_page({}, results).splitlines()) else outdated)
    unmeasured = score.table_rows(score.results_page({}, ''))
    tap.check('a mutant without a result counts as not measured',
              [name for name, cells in unmeasured.items() if cells[1] != score.NOT_KILLED + ': not measured'])
    tap.check('docs/results/strength.md has their score', [] if score.with_score(strength, results) == strength else outdated)
    tap.check('--update-docs changes only the score',
              [] if score.with_score('a\n**0 killed of 9**\nb\n', '| E01-x | 1 | liveness |\n') ==
              'a\n**1 killed of 1 (100.0 %)**\nb\n' else ['differs'])
    check_planted(tap)
    check_switch(tap)
    check_resume(tap, score)
    return tap.finish()


if __name__ == '__main__':
    sys.exit(main())
