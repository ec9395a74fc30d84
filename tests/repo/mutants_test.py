"""Checks the known bugs in tests/data/mutants: that each is well-formed and says what it is, and that their results and
the score in docs/results/strength.md agree. Whether they fit the code is a release check.

Builds no mutant of the product: scripts/mutation-score does that.
"""

import importlib.machinery
import re
import sys
import types

import pytest

from harness import ROOT, run

sys.path.insert(0, str(ROOT / 'scripts'))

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
OWN = 'ABDFGHJMNOPQUVWXY'

DIRECTORY = ROOT / 'tests/data/mutants'
PATHS = {path.name.removesuffix(SUFFIX): path for path in sorted(DIRECTORY.iterdir()) if path.suffix != '.md'}
RESULTS = (DIRECTORY / 'results.md').read_text('utf-8')
STRENGTH = (ROOT / 'docs/results/strength.md').read_text('utf-8')
OUTDATED = 'outdated: run scripts/mutation-score --update-docs with a mutant'
EDIT = '@@ a.cc F\n-a;\n+b;\n'
SOURCE = 'constexpr int kStep = 1;\n\nint main() {\n  int sum = 10;\n  sum += kStep;\n  return sum;\n}\n'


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


@pytest.fixture(scope='module')
def score():
    module = types.ModuleType('mutation_score')
    module.__file__ = str(ROOT / 'scripts/mutation-score')
    importlib.machinery.SourceFileLoader(module.__name__, module.__file__).exec_module(module)
    return module


def strength_offences(text: str, names: list[str]) -> list[str]:
    """Mutants that the document names and that are not there."""
    rows = [name[:3] for name in names]
    return [f'names {name}, which is not there'
            for name in sorted(set(re.findall(r'\b[A-Z]\d\d(?:-[a-z0-9-]+)?\b', text)))
            if name not in names and name not in rows]


@pytest.mark.parametrize('name', PATHS)
def test_mutant_is_well_formed(name):
    assert not name_offence(name)
    assert not form_offences(name, PATHS[name].read_text('utf-8'))


def test_readme_accounts_for_every_row_and_mutant():
    assert not readme_offences((DIRECTORY / 'README.md').read_text('utf-8'), PATHS)


def test_pages_name_existing_mutants():
    assert not strength_offences(RESULTS + STRENGTH + (DIRECTORY / 'detection.md').read_text('utf-8'), list(PATHS))


def test_results_have_only_generated_lines(score):
    # A new mutant needs no row yet.
    assert set(RESULTS.splitlines()) <= set(score.results_page({}, RESULTS).splitlines()), OUTDATED


def test_mutant_without_a_result_counts_as_not_measured(score):
    for cells in score.table_rows(score.results_page({}, '')).values():
        assert cells[1] == score.NOT_KILLED + ': not measured'


def test_strength_page_has_the_score(score):
    assert score.with_score(STRENGTH, RESULTS) == STRENGTH, OUTDATED


def test_update_docs_changes_only_the_score(score):
    updated = score.with_score('a\n**0 killed of 9**\nb\n', '| E01-x | 1 | liveness |\n')
    assert updated == 'a\n**1 killed of 1 (100.0 %)**\nb\n'


def test_finds_wrong_names():
    assert all(map(name_offence, ('E01', 'E03-no-row', 'e01-small')))


def test_finds_missing_remarks():
    assert len(form_offences('E01-x', '# Row: E01\n# Tier:\n' + EDIT)) == len(REQUIRED_REMARKS) - 1


def test_finds_malformed_edits():
    for text in ('', '@@ a.cc\n+b;\n', '@@ a.cc\n a;\n', EDIT + '-c;\n', '--- a/a.cc\n' + EDIT):
        assert 'expected' in form_offences('E01-x', text)[0]


def test_finds_an_unknown_mutant():
    assert strength_offences('| E01, E99-nothing |', ['E01-x']) == ['names E99-nothing, which is not there']


def test_finds_a_missing_row():
    assert readme_offences('| E01 | why not, in five words |\n', [])


def variant(edit):
    return variant_of(Mutant('E01-x', '@@ a.cc' + edit), lambda _: SOURCE)


def test_changed_constant_needs_its_own_build():
    assert variant('\n-constexpr int kStep = 1;\n+constexpr int kStep = 2;\n') is None


def test_switch_selects_one_mutant_or_none(tmp_path):
    variants = map(variant, (
        ' main\n-  sum += kStep;\n',
        ' main\n-  int sum = 10;\n+  int sum = start;\n@@ a.cc\n constexpr int kStep = 1;\n+int start = 20;\n'))
    (tmp_path / HEADER_NAME).write_text(HEADER)
    (tmp_path / 'a.cc').write_text(combine(dict(enumerate(variants, 1)), lambda _: SOURCE)['a.cc'])
    run('c++', 'a.cc', '-o', 'a', cwd=tmp_path)
    for number, code in enumerate((11, 10, 21)):
        run(tmp_path / 'a', env={'LOCKSTEP_MUTANT': number}, code=code)


@pytest.mark.parametrize('reused, killed, budget, changed_options, changed_file', [
    pytest.param(True, True, 900, {}, None, id='reuses a kill within the budget'),
    pytest.param(False, True, 10, {}, None, id='discards a kill beyond the budget'),
    pytest.param(True, False, 60, {}, None, id='reuses a survivor of the same budget'),
    pytest.param(False, False, 900, {}, None, id='discards a survivor of a smaller budget'),
    pytest.param(False, False, 60, {'tests': True}, None, id='discards a survivor that no test has run on'),
    pytest.param(False, True, 60, {'start_seed': 2}, None, id='discards a hunt of other seeds'),
    pytest.param(True, True, 60, {}, 'docs/README.md', id='reuses a result after a change to the docs'),
    pytest.param(False, True, 60, {}, 'sim/a.cc', id='discards a result after a change to the simulator'),
])
def test_resume(score, tmp_path, monkeypatch, reused, killed, budget, changed_options, changed_file):
    def commit(name):
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).touch()
        for command in (['init'], ['add', name], ['commit', '--no-gpg-sign', '-m', name]):
            run('git', '-c', 'user.name=test', '-c', 'user.email=test@localhost', *command, cwd=tmp_path)

    mutant = score.load_mutants(['E01'])[0]
    options = {'tests': False, 'start_seed': 1, 'stall': 60, 'shrink_seconds': 2}
    monkeypatch.setattr(score, 'ROOT', str(tmp_path))
    commit('core/a.cc')
    commit('tests/a.cc')
    score.remember(tmp_path, {'name': mutant.name, 'patch': score.fingerprint(mutant), 'budget': 60, 'seconds': 30,
                              'killed': killed, 'conditions': score.conditions(types.SimpleNamespace(**options))})
    if changed_file:
        commit(changed_file)
    current = score.conditions(types.SimpleNamespace(**options | changed_options))
    assert (score.recall(tmp_path, mutant, current, budget) is not None) == reused


def test_a_seed_that_fails_without_the_mutant_is_no_kill(score, tmp_path):
    simulator = tmp_path / 'lockstep-sim'
    simulator.write_text('#!/bin/sh\necho "seed 3 FAILED: progress"; echo "  stalled"; [ "$LOCKSTEP_MUTANT" = 0 ]\n')
    simulator.chmod(0o755)
    options = types.SimpleNamespace(start_seed=1, budget=30, stall=30, shrink_seconds=0, tests=False, replay=False)
    arguments = (tmp_path, 1, score.load_mutants(['E02'])[0], options, tmp_path, tmp_path)
    assert score.measure(*arguments)['seed'] == 3
    simulator.write_text(simulator.read_text() + 'exit 1\n')
    with pytest.raises(score.Error, match='without any patch, at seed 3'):
        score.measure(*arguments)


@pytest.mark.parametrize('recorded, update_docs, seed', [(7, False, 7), (7, True, 7), (5, False, None), (5, True, 7)])
def test_replay_hunts_only_to_record_a_new_seed(score, tmp_path, monkeypatch, recorded, update_docs, seed):
    simulator = tmp_path / 'lockstep-sim'
    simulator.write_text('#!/bin/sh\ncase "$*" in *"--start-seed 7 "* | *--time*)\n'
                         'echo "seed 7 FAILED: progress"; echo "  stalled"; exit 1 ;; esac\n')
    simulator.chmod(0o755)
    mutant = score.load_mutants(['E02'])[0]
    (tmp_path / 'results.md').write_text(f'| {mutant.name} | 1 | progress | {recorded} |\n'
                                         f'| E01-x | 1 | {score.NOT_KILLED} | 9 |\n')
    monkeypatch.setattr(score, 'RESULTS', tmp_path / 'results.md')
    assert score.recorded_kills() == {mutant.name: recorded}
    options = types.SimpleNamespace(start_seed=1, budget=30, stall=30, shrink_seconds=0, tests=False, replay=True,
                                    update_docs=update_docs)
    result = score.measure(tmp_path, 1, mutant, options, tmp_path, tmp_path)
    assert (result['seed'], result['replayed']) == (seed, recorded == 7)
