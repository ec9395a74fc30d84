"""Follows mutants through the commits since they were written, and through uncommitted changes.

An edit stays in its function, which may move or be renamed. The code that it replaces must be the same tokens, apart
from renames, and must keep its order with every other statement of that function. Anything else raises Misfit.
"""

import bisect
import collections
import contextlib
import difflib
import functools
import hashlib
import pathlib
import re
from dataclasses import dataclass
from typing import Callable, Iterator

from .cpp_outline import Outline, Scope, Words, is_name, outline, shape
from .git_sources import Repository, Tree, vocabulary
from .mutant_format import DIRECTORY, SUFFIX, Change, Misfit, Mutant, MutantError, apply, path_of, text_of


class Reordered(Misfit):
    """The code is still there, but perhaps not at the same place."""


@dataclass(frozen=True)
class Region:
    """A scope of one version of a file."""
    path: str
    source: Outline
    scope: Scope

    @property
    def words(self) -> Words:
        return self.source.words[self.scope.begin:self.scope.end]

    @functools.cached_property
    def identities(self) -> set[str]:
        return set(map(self.source.identity, range(self.scope.begin, self.scope.end)))

    @functools.cached_property
    def declared(self) -> set[str]:
        return self.source.declared(self.scope)

    @property
    def statements(self) -> list[tuple[int, Words]]:
        return self.source.statements(self.scope)

    def __str__(self) -> str:
        return f'{self.path} {self.scope.name}'.rstrip()

    def find(self, search: Words) -> list[int]:
        return [index for index in range(self.scope.begin, self.scope.end - len(search) + 1)
                if self.source.words[index:index + len(search)] == search]


@dataclass(frozen=True)
class Substitution:
    """One identifier has replaced another in a statement that is otherwise the same."""
    old: str
    new: str
    is_declaration: bool
    identity: str


@functools.cache
def substitutions(old: Region, new: Region) -> list[Substitution]:
    before, after = old.statements, new.statements
    matcher = difflib.SequenceMatcher(None, [words for _, words in before], [words for _, words in after], False)
    found = []
    for tag, begin, end, first, last in matcher.get_opcodes():
        if tag != 'replace':
            continue
        removed, added = collections.defaultdict(list), collections.defaultdict(list)
        for index, words in before[begin:end]:
            removed[shape(words)].append((index, words))
        for _, words in after[first:last]:
            added[shape(words)].append(words)
        for key, statements in removed.items():
            if len(statements) == len(added[key]):
                found += [Substitution(was, now, old.source.declares(index), old.source.identity(index))
                          for (start, words), changed in zip(statements, added[key])
                          for index, (was, now) in enumerate(zip(words, changed), start) if was != now]
    return found


def whole_file(tree: Tree, path: str) -> Region:
    source = outline(tree.read(path))
    return Region(path, source, source.whole)


class Step:
    """The difference between two trees."""

    def __init__(self, old: Tree, new: Tree) -> None:
        self.old, self.new, self.changed = old, new, old.differing(new)
        self.moved: dict[str, str] = {}
        if old.blobs.keys() - new.blobs.keys():
            self.moved = dict(re.findall(r'R\d+\0([^\0]+)\0([^\0]+)\0', old.repository.git(
                'diff-tree', '-r', '-z', '-M', '-l0', '--name-status', '--diff-filter=R', old.revision, new.revision)))

    def substitutions_of(self, name: str, paths: list[str]) -> list[Substitution]:
        return [each for path in paths if path in self.changed and name in vocabulary(self.old.read(path))
                for each in substitutions(whole_file(self.old, path), whole_file(self.new, self.moved.get(path, path)))
                if each.old == name]

    def rename(self, identity: str, old: Region, new: Region) -> str:
        """Returns the name in `new` of an identifier of `old`. Returns other tokens unchanged."""
        name = identity.removeprefix('.')
        if not is_name(name):
            return name or identity
        local = [each for each in substitutions(old, new) if each.identity == identity]
        if old.scope.name and identity in old.declared:
            targets = {each.new for each in local if each.is_declaration}
            if not targets and identity in new.identities:
                return name
            if len(targets) == 1 and identity not in new.identities and targets.isdisjoint(old.identities):
                return targets.pop()
            raise Misfit(f'cannot determine what became of `{name}`')
        if identity in new.identities and not local:
            return name
        visible = self.old.visible(old.path)
        is_gone = self.old.knows(old.path, name) and not self.new.knows(new.path, name)
        # A call of another function, or another enumerator, is not a rename.
        targets = {each.new for each in self.substitutions_of(name, visible)
                   if each.is_declaration or is_gone and not self.old.knows(old.path, each.new)}
        if is_gone and name.islower() and not any(name in whole_file(self.old, path).declared for path in visible):
            return name  # the standard library declares it
        if not targets and not is_gone:
            return name
        if not is_gone:  # several things had this name: only the nearest uses show which one is meant
            nearest = {each.new for each in local or self.substitutions_of(name, [old.path])
                       if each.identity == identity}
            remains = identity in (new if local else whole_file(self.new, new.path)).identities
            if remains and targets.isdisjoint(nearest):
                return name
            targets = set() if remains else targets & nearest
        # A declaration alone may have been deleted, and an unrelated one added in its place.
        if len(targets) == 1 and any(each.new in targets and not each.is_declaration
                                     for each in local + self.substitutions_of(name, self.changed)):
            return targets.pop()
        raise Misfit(f'cannot determine what became of `{name}`')

    def successor(self, old: Region) -> Region:
        """Returns the corresponding scope of the new tree, or raises Misfit."""
        file = whole_file(self.new, self.moved.get(old.path, old.path))
        if file.source.words == old.source.words:
            return Region(file.path, file.source, old.scope)
        for same in (lambda scope: scope.signature == old.scope.signature, lambda scope: scope.name == old.scope.name):
            found = list(filter(same, file.source.scopes))
            if len(found) == 1 == len(list(filter(same, old.source.scopes))):
                return Region(file.path, file.source, found[0])
        if any(scope.signature == old.scope.signature for scope in file.source.scopes):
            raise Misfit(f'{old.scope.signature} is defined several times')
        name = old.scope.name.split('::')[-1]
        names = {name} | {each.new for each in self.substitutions_of(name, self.old.visible(old.path))}
        statements = {words for _, words in old.statements if len(words) > 2}
        renamed = {each.new for each in self.substitutions_of(name, self.changed)}

        def is_same(new: Region) -> bool:
            own_name = new.scope.name.split('::')[-1]
            shared = statements & {words for _, words in new.statements}
            if own_name in names | renamed and shape(old.words) == shape(new.words):
                return True
            return 2 * len(shared) >= len(statements) and own_name in names

        candidates = [new for new in self.added_scopes if is_same(new)]
        if len(candidates) != 1:
            raise Misfit(f'{old.scope.name} has left {old.path}, and {len(candidates)} new definitions resemble it')
        return candidates[0]

    @functools.cached_property
    def added_scopes(self) -> list[Region]:
        origins = {new: old for old, new in self.moved.items()}
        found = []
        for path in self.changed:
            known = {scope.signature for scope in outline(self.old.read(origins.get(path, path))).scopes}
            source = outline(self.new.read(path))
            found += [Region(path, source, scope) for scope in source.scopes if scope.signature not in known]
        return found

    def follow(self, change: Change) -> Change:
        source = outline(self.old.read(change.path))
        old = Region(change.path, source, source.scope_of(change.begin, change.end))
        new = self.successor(old)
        rename = functools.cache(lambda name: self.rename(name, old, new))
        replacement = outline('\n'.join(change.added))
        own_names = replacement.declared(replacement.whole) - old.identities
        text = replacement.text
        for index, (begin, end) in reversed(list(enumerate(replacement.spans))):
            if replacement.identity(index) not in own_names:
                text = text[:begin] + rename(replacement.identity(index)) + text[end:]
        added = tuple(text.split('\n')) if change.added else ()
        if new.source.text == source.text:
            return Change(new.path, change.begin, change.end, added)

        offsets = [0] + [match.end() for match in re.finditer('\n|$(?!\n)', source.text)]
        first, last = (bisect.bisect_left(source.spans, (offsets[line], 0)) for line in (change.begin, change.end))
        if first < last:
            begin = follow_tokens(old, new, first, last, rename)
            return replace_tokens(new, begin, begin + last - first, added, indentation(source, first))
        return follow_insertion(old, new, first, added, rename)


def follow_tokens(old: Region, new: Region, begin: int, end: int, rename: Callable[[str], str]) -> int:
    """Returns the index at which the tokens [begin, end) of `old` begin in `new`."""
    def renamed(first: int, last: int) -> Words:
        return tuple(rename(old.source.identity(index)) for index in range(first, last))

    def landmark(first: int, words: Words) -> tuple[int, Words]:
        with contextlib.suppress(Misfit):
            words = renamed(first, first + len(words))
        return first, words

    def unique(statements: list[tuple[int, Words]]) -> dict[Words, int]:
        counts = collections.Counter(words for _, words in statements)
        return {words: index for index, words in statements if counts[words] == 1 and any(map(is_name, words))}

    landmarks = unique([landmark(*statement) for statement in old.statements]), unique(new.statements)
    shared = [(index, landmarks[1][words]) for words, index in landmarks[0].items() if words in landmarks[1]]
    search = old.source.words[begin:end]
    matches = new.find(renamed(begin, end))
    if not matches:
        raise Misfit(f'its code in {new} has changed')
    # Equal code may occur several times between the same two landmarks. Their number must not change.
    order = [was < begin for was, _ in shared]
    before = [index for index in old.find(search) if [was < index for was, _ in shared] == order]
    after = [index for index in matches if [now < index for _, now in shared] == order]
    if len(before) != len(after) or begin not in before:
        raise Reordered(f'statements around its code in {new} were reordered or repeated')
    return after[before.index(begin)]


def line_of(source: Outline, offset: int) -> int:
    return source.text.count('\n', 0, offset)


def indentation(source: Outline, token: int) -> int:
    line = source.text.split('\n')[line_of(source, source.spans[token][0])]
    return len(line) - len(line.lstrip())


def shifted(lines: tuple[str, ...], columns: int) -> tuple[str, ...]:
    return tuple(line and ' ' * max(0, len(line) - len(line.lstrip()) + columns) + line.lstrip() for line in lines)


def replace_tokens(new: Region, begin: int, end: int, added: tuple[str, ...], old_indentation: int) -> Change:
    """Replaces whole lines, and keeps what a new line wrapping has joined to the tokens."""
    source = new.source
    start, stop = source.spans[begin][0], source.spans[end - 1][1]
    prefix, suffix = source.text[:start].rpartition('\n')[2], source.text[stop:].partition('\n')[0]
    added = shifted(added, indentation(source, begin) - old_indentation)
    if outline(prefix).words or outline(suffix).words:
        code = outline('\n'.join(added))
        middle = code.text[code.spans[0][0]:code.spans[-1][1]] if code.words else ''
        added = tuple((prefix + middle + suffix).split('\n'))
    return Change(new.path, line_of(source, start), line_of(source, stop) + 1, added)


def follow_insertion(old: Region, new: Region, gap: int, added: tuple[str, ...],
                     rename: Callable[[str], str]) -> Change:
    """Inserts after the same statement as before. If that has changed, before the same statement."""
    starts = [index for index, words in old.statements if any(word.isidentifier() or word[0] == '#' for word in words)]
    ends = [index + len(words) for index, words in old.statements if index in starts]
    places, problem = [], Misfit('it has no neighboring statement')
    for begin, end in [(index, gap) for index in starts if index < gap][-1:] + \
            [(gap, index) for index in ends if index > gap][:1]:
        try:
            found = follow_tokens(old, new, begin, end, rename)
            places.append((found + gap - begin, indentation(new.source, found) - indentation(old.source, begin)))
        except Reordered:
            raise
        except Misfit as error:
            problem = error
    if not places:
        raise problem
    place, columns = places[0]
    between = new.source.words[place:places[-1][0]]
    if between.count('{') != between.count('}'):
        raise Misfit(f'its two neighbors in {new} are in different blocks now')
    line = line_of(new.source, new.source.spans[place - 1][1]) + 1 if place else 0
    if place < len(new.source.spans) and line > line_of(new.source, new.source.spans[place][0]):
        raise Misfit(f'its place in {new} is inside a line now')
    return Change(new.path, line, line, shifted(added, columns))


class Refitter:
    def __init__(self, repository: Repository, target: Tree, head: str = 'HEAD') -> None:
        self.repository, self.target, self.head = repository, target, head
        self.step = functools.cache(Step)
        self.commits = functools.cache(lambda *arguments: repository.git('rev-list', *arguments).split())
        self.notes = pathlib.Path(repository.root, repository.git('rev-parse', '--git-path', 'mutant-refits').strip())

    def note(self, text: str) -> pathlib.Path:
        """Returns the file that records the tree for which a refit wrote this text. That tree may be uncommitted."""
        return self.notes / hashlib.sha256(text.encode()).hexdigest()

    def base(self, mutant: Mutant, written: str | None) -> tuple[Tree, list[Change], list[str]]:
        """The tree for which the mutant was written, or else the last that it fits; and the commits since then."""
        def candidates() -> Iterator[tuple[str, bool]]:
            if written:
                yield written, True
            if self.note(mutant.text).exists():
                yield self.note(mutant.text).read_text('utf-8'), False
            if not written:
                yield self.target.revision, False
            for start in (written or self.head, self.head):
                for commit in self.commits(start, '--', *sorted({edit.path for edit in mutant.edits})):
                    yield commit, True

        for revision, is_commit in candidates():
            with contextlib.suppress(MutantError):  # also a noted tree that git has pruned
                tree = self.repository.tree(revision)
                return tree, mutant.locate(tree.read), self.commits(
                    '--reverse', '--first-parent', '--ancestry-path', f'{revision}..{self.head}') if is_commit else []
        raise Misfit('it fits no commit')

    def refit(self, mutant: Mutant, written: str | None) -> str:
        """The mutant's text for the target; unchanged if that is still right. `written` is its commit, if any."""
        tree, changes, later = self.base(mutant, written)
        for following in [*map(self.repository.tree, later), self.target]:
            step = self.step(tree, following)
            try:
                changes = [step.follow(change) if set(step.changed) & set(tree.visible(change.path)) else change
                           for change in changes]
                tree = following
            except Misfit as error:  # a later commit may restore the code
                if following is self.target:
                    raise Misfit(f'{error} (since {tree.revision[:8]})') from None
        mutated = apply(changes, tree.read)
        with contextlib.suppress(Misfit):
            if {path: outline(text).words for path, text in mutant.mutated(tree.read).items()} == \
                    {path: outline(text).words for path, text in mutated.items()}:
                return mutant.text
        return text_of(mutant.remarks, changes, tree.read)


def fits(mutant: Mutant, tree: Tree) -> bool:
    try:
        return bool(mutant.mutated(tree.read))
    except Misfit:
        return False


def refit_all(root: str, mutants: list[Mutant], check: bool = False) -> int:
    """Prints what it changes and what it cannot refit. Returns the number of mutants that do not fit afterwards."""
    with Repository(root) as repository:
        if repository.git('rev-parse', '--is-shallow-repository').strip() == 'true':
            raise MutantError('refitting needs the whole history, and this clone is shallow: git fetch --unshallow')
        head = repository.git('rev-parse', 'HEAD').strip()
        refitter = Refitter(repository, repository.working_tree(), head)
        last_commit: dict[str, str] = {}
        for entry in repository.git('log', '--format=%x00%H', '-c', '--name-only', '--', DIRECTORY).split('\0')[1:]:
            commit, *paths = entry.split()
            last_commit = dict.fromkeys(paths, commit) | last_commit
        uncommitted = repository.git('diff', '--name-only', 'HEAD', '--', DIRECTORY).split()
        failed = 0
        for mutant in mutants:
            path = f'{DIRECTORY}/{mutant.name}{SUFFIX}'
            try:
                text = refitter.refit(mutant, None if path in uncommitted else last_commit.get(path))
            except Misfit as error:
                failed += 1
                print(f'{mutant.name}: cannot refit: {error}')
                if fits(mutant, refitter.target):
                    print(f'  Its text still matches. If it is the same bug, add the remark "# Checked: {head[:8]}"')
                continue
            if text != mutant.text and check:
                failed += 1
                print(f'{mutant.name}: outdated: run scripts/mutants.py refit')
            elif text != mutant.text:
                path_of(root, mutant.name).write_text(text, 'utf-8')
                refitter.notes.mkdir(exist_ok=True)
                refitter.note(text).write_text(refitter.target.revision, 'utf-8')
                print(f'{mutant.name}: refitted')
    print(f'{len(mutants) - failed} passed, {failed} failed')
    return failed
