"""Creates, refits and tries mutants in small git repositories."""

import contextlib
import io
import json
import os
import shutil
import sys

import pytest

from harness import ROOT, run

SCRIPTS = ROOT / 'scripts'
sys.path.insert(0, str(SCRIPTS))

from lib.mutant_format import Mutant, MutantError, directory_reader, load_all, path_of  # noqa: E402
from lib.mutant_refit import refit_all  # noqa: E402

HEADER = '''class Node {
  void Send(int to, Reply reply);
  void SendNow(int to, Reply reply);
  void Vote(int from);
  void Append(int from);
};
'''
VOTE = '''void Node::Vote(int from) {
  const bool granted = IsFree(from);
  if (granted) {
    Persist(from);
    Send(from, {.granted = granted});
  }
  if (IsLate(from)) {
    Count(from);
  }
}
'''
APPEND = '''void Node::Append(int from) {
  SendNow(from, {});
  Persist(from);
  Send(from, {.granted = granted});
}
'''
INCLUDE = '#include "node.h"\n'
SEND = '    Send(from, {.granted = granted});\n'
NAME = 'E01-early-vote'
REMARKS = '# Row: E01\n# Mutant: a vote is sent early\n# Breaks: safety\n# Tier: 1\n# Seen in: a test\n'
REPLACEMENT = f'@@ node.cc Node::Vote\n-{SEND}+    SendNow(from, {{.granted = granted}});\n'
INSERTION = '@@ node.cc Node::Vote\n     Persist(from);\n+    Forget(from);\n'


class Project:
    def __init__(self, root, edit):
        self.root, self.mutant = root, path_of(root, NAME)
        self.write('node.h', HEADER)
        self.write('node.cc', INCLUDE + VOTE + APPEND)
        self.write(self.mutant, REMARKS + edit)
        self.git('init', '-b', 'main')
        self.commit()

    def git(self, *arguments):
        return run('git', '-c', 'user.name=test', '-c', 'user.email=test@localhost', *arguments, cwd=self.root).stdout

    def commit(self):
        self.git('add', '-A')
        self.git('commit', '-m', 'change')

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text, 'utf-8')

    def read(self, path):
        return (self.root / path).read_text('utf-8')

    def replace(self, old, new, paths=('node.cc',)):
        for path in paths:
            assert old in self.read(path)
            self.write(path, self.read(path).replace(old, new))

    def refit(self, check=False):
        with contextlib.redirect_stdout(io.StringIO()) as output:
            return refit_all(str(self.root), load_all(str(self.root)), check), output.getvalue()

    def expect(self, edit):
        failed, output = self.refit()
        assert not failed, output
        assert self.read(self.mutant) == REMARKS + edit
        Mutant(NAME, REMARKS + edit).mutated(directory_reader(str(self.root)))

    def expect_listed(self, reason):
        before = self.read(self.mutant)
        failed, output = self.refit()
        assert failed == 1 and f'{NAME}: cannot refit' in output and reason in output
        assert self.read(self.mutant) == before

    def install_scripts(self):
        shutil.copytree(SCRIPTS, self.root / 'scripts')
        self.write('tests/data/mutants/README.md', f'| E01 | `{NAME}`: a vote is sent early |\n\nEnd.\n')
        self.write('tests/data/mutants/results.md', f'| {NAME} | 1 | safety | 1 | 0.1 |  | 1234567 |\n')
        self.write('docs/results/strength.md', '**1 killed of 1 (100.0 %)**\n')

    def script(self, name, *arguments, code=0):
        result = run(sys.executable, 'scripts/' + name, *arguments, cwd=self.root, code=code)
        return result.stdout + result.stderr


@pytest.fixture
def project(request, tmp_path, monkeypatch):
    """A repository with one mutant, whose edit is REPLACEMENT unless the case uses with_edit()."""
    for variable in [name for name in os.environ if name.startswith('GIT_')]:
        monkeypatch.delenv(variable)
    monkeypatch.setenv('GIT_CONFIG_GLOBAL', os.devnull)
    monkeypatch.setenv('GIT_CONFIG_NOSYSTEM', '1')
    return Project(tmp_path, getattr(request, 'param', REPLACEMENT))


def with_edit(edit):
    return pytest.mark.parametrize('project', [edit], ids=['edit'], indirect=True)


def test_changed_neighbors_need_no_edit(project):
    project.replace('    Persist(from);\n', '    Store(from, 1);\n    Log();\n')
    project.expect(REPLACEMENT)


def test_follows_an_untracked_moved_file_and_leaves_the_index(project):
    project.write('raft/votes.cc', project.read('node.cc'))
    (project.root / 'node.cc').unlink()
    project.expect(REPLACEMENT.replace('node.cc', 'raft/votes.cc'))
    assert project.git('diff', '--cached') == ''


def test_follows_a_function_that_is_moved_and_renamed(project):
    project.replace(VOTE, '')
    project.replace('Vote', 'HandleVote', ['node.h'])
    project.write('votes.cc', INCLUDE + VOTE.replace('Vote', 'HandleVote').replace('from', 'sender'))
    project.expect(REPLACEMENT.replace('node.cc Node::Vote', 'votes.cc Node::HandleVote').replace('from', 'sender'))


def test_renames_what_only_the_replacement_uses(project):
    project.replace('SendNow', 'SendUnsynced', ['node.h', 'node.cc'])
    project.commit()
    assert project.refit(check=True)[0] == 1 and project.git('status', '--porcelain') == ''
    project.expect(REPLACEMENT.replace('SendNow', 'SendUnsynced'))


def test_refits_again_before_anything_is_committed(project):
    edit = REPLACEMENT
    for old, new in (('from', 'peer'), ('SendNow', 'SendEarly'), ('peer', 'voter')):
        project.replace(old, new, ['node.h', 'node.cc'])
        edit = edit.replace(old, new)
        project.expect(edit)


def test_renames_a_variable_and_not_the_field_of_that_name(project):
    project.replace(VOTE, VOTE.replace('granted', 'is_free').replace('.is_free', '.granted'))
    project.expect(REPLACEMENT.replace('= granted', '= is_free'))


def test_follows_indentation_and_wrapping(project):
    project.replace(SEND, '    {\n      Send(from,\n           {.granted = granted});\n    }\n')
    project.expect('@@ node.cc Node::Vote\n-      Send(from,\n-           {.granted = granted});\n'
                   '+      SendNow(from, {.granted = granted});\n')


@with_edit('@@ node.cc Node::Vote\n-      IsFree(from);\n+      true;\n')
def test_keeps_code_that_wrapping_has_joined_to_the_line(project):
    project.replace('= IsFree', '=\n      IsFree')
    project.git('commit', '-a', '--amend', '-m', 'wrapped')
    project.replace('=\n      IsFree', '= IsFree')
    project.expect('@@ node.cc Node::Vote\n-  const bool granted = IsFree(from);\n+  const bool granted = true;\n')


def test_follows_several_commits_and_a_reverted_one(project):
    for old, new in (('Send(', 'Reply1('), ('Reply1(', 'Reply2(')):
        project.replace(old, new, ['node.h', 'node.cc'])
        project.commit()
    project.replace('granted});', 'granted}, 1);')
    project.commit()
    project.git('revert', '--no-edit', 'HEAD')
    project.git('mv', 'node.cc', 'raft.cc')
    project.expect(REPLACEMENT.replace('Send(', 'Reply2(').replace('node.cc', 'raft.cc'))


@with_edit(INSERTION)
def test_follows_a_mutant_that_was_merged_or_rebased_onto_a_rename(project):
    project.git('switch', '-c', 'side')
    project.write(project.mutant, REMARKS + REPLACEMENT)
    project.commit()
    project.git('switch', 'main')
    project.replace('from', 'peer')
    project.commit()
    for integrate in (['merge', '--no-edit'], ['cherry-pick']):
        project.git(*integrate, 'side')
        project.expect(REPLACEMENT.replace('from', 'peer'))
        project.git('reset', '--hard', 'HEAD^')


@with_edit(INSERTION)
def test_an_insertion_stays_before_its_other_neighbor(project):
    project.replace('    Persist(from);', '    Persist(from, true);')
    project.expect(INSERTION.replace('Persist(from)', 'Persist(from, true)'))


@with_edit(INSERTION)
def test_lists_an_insertion_without_its_neighbors(project):
    project.replace('    Persist(from);\n' + SEND, '    PersistAndSend(from);\n')
    project.expect_listed('has changed')


def test_lists_changed_code_that_another_function_still_has(project):
    project.replace(SEND, '    Send(from, {.granted = granted, .term = 1});\n')
    project.expect_listed('has changed')


def test_lists_a_deleted_function_whose_line_a_new_one_has(project):
    project.replace(VOTE, f'void Node::Probe(int from) {{\n  if (IsUp()) {{\n{SEND}  }}\n}}\n')
    project.expect_listed('0 new definitions')


def test_lists_a_function_that_was_copied_twice(project):
    project.replace(VOTE, '')
    project.write('a.cc', INCLUDE + VOTE.replace('Node', 'Voter'))
    project.write('b.cc', INCLUDE + VOTE.replace('Node', 'Learner'))
    project.expect_listed('2 new definitions')


def test_lists_a_line_that_is_repeated(project):
    project.replace(SEND, SEND * 2)
    project.expect_listed('repeated')


def test_lists_a_line_in_another_branch_until_it_is_checked(project):
    project.replace(SEND, '')
    project.replace('    Count(from);\n', '    Count(from);\n' + SEND)
    project.expect_listed('Its text still matches')
    project.write(project.mutant, REMARKS + '# Checked: 1234567\n' + REPLACEMENT)
    project.commit()
    assert project.refit(check=True)[0] == 0


def test_a_call_of_another_function_is_no_rename(project):
    project.replace(SEND, SEND.replace('Send', 'SendNow'))
    project.expect_listed('has changed')


def test_lists_a_replacement_whose_function_was_deleted(project):
    project.replace('  SendNow(from, {});\n', '')
    project.replace('SendNow', 'Unrelated', ['node.h'])
    project.expect_listed('`SendNow`')


def test_a_shallow_clone_is_an_error(project):
    project.replace('from', 'peer')
    project.commit()
    project.git('clone', '--depth', '1', project.root.as_uri(), 'clone')
    with pytest.raises(MutantError, match='git fetch --unshallow'):
        refit_all(str(project.root / 'clone'), load_all(str(project.root / 'clone')))


def test_creates_mutants_from_a_patch_and_from_uncommitted_changes(project):
    project.install_scripts()
    patch = project.script('mutants.py', 'diff', 'E01')
    project.write('E02-copy.patch', REMARKS.replace('E01', 'E02') + patch)
    project.write('E04-stale.patch', REMARKS + patch.replace('Persist', 'Other'))
    assert 'E04-stale.patch: git apply failed' in project.script(
        'mutants.py', 'new', 'E04-stale.patch', 'E02-copy.patch', code=1)
    assert project.read('tests/data/mutants/E02-copy.mutant') == REMARKS.replace('E01', 'E02') + REPLACEMENT
    assert '| E02 | `E02-copy`: a vote is sent early |\n\nEnd.' in project.read('tests/data/mutants/README.md')
    assert project.read('docs/results/strength.md') == '**1 killed of 2 (50.0 %)**\n'
    assert 'no source file is changed' in project.script('mutants.py', 'new', NAME, code=1)
    project.replace('    Persist(from);\n', '    Persist(from);\n    Forget(from);\n')
    project.script('mutants.py', 'new', NAME)
    assert project.read(project.mutant) == REMARKS + INSERTION


def test_refresh_refits(project):
    project.install_scripts()
    project.replace('from', 'peer')
    project.script('mutation-score', '--refresh')
    assert project.read(project.mutant) == REMARKS + REPLACEMENT.replace('from', 'peer')


def test_tries_a_mutant_in_an_existing_build_and_restores_it(project):
    project.install_scripts()
    # Seed 2 fails with the mutant, and seed 3 always.
    project.write('simulator', '#!/bin/sh\n[ "$3" != 3 ] && ! { [ "$3" = 2 ] && grep -q "Now.*granted" "$0.cc"; }\n')
    project.write('build/build.ninja', 'rule copy\n  command = install ../simulator $out && cp $in $out.cc\n'
                  'build sim/lockstep-sim: copy ../node.cc | always\nbuild always: phony\n')
    assert 'not a build directory' in project.script('mutation-score', '--build', 'build', 'E01', code=2)
    project.write('build/meson-info/meson-info.json', json.dumps({'directories': {'source': str(project.root)}}))
    for seed, code, text in (('1', 1, 'NOT KILLED'), ('2', 0, 'killed by lockstep-sim run --seed 2'),
                             ('3', 4, 'without the mutant too')):
        assert text in project.script('mutation-score', '--build', 'build', '--seed', '1', '--seed', seed, 'E01',
                                      code=code)
        assert project.read('node.cc') == project.read('build/sim/lockstep-sim.cc') == INCLUDE + VOTE + APPEND


def test_ambiguous_function_in_an_unchanged_file_needs_no_edit(project):
    project.write('node.cc', INCLUDE + VOTE + '#if 0\n' + VOTE.split('{')[0] + '{}\n#endif\n')
    edit = REPLACEMENT.replace(' Node::Vote', '')
    project.write(project.mutant, REMARKS + edit)
    project.commit()
    project.write('node.h', HEADER + 'void Added();\n')
    project.expect(edit)
