"""Reads, writes and applies the files of tests/data/mutants. Its README describes the format."""

import difflib
import itertools
import pathlib
import re
from dataclasses import dataclass
from typing import Callable, Iterable

from .cpp_outline import outline

DIRECTORY = 'tests/data/mutants'
SUFFIX = '.mutant'
NAME = re.compile(r'[A-Z]\d\d(-[a-z0-9]+)+')
REQUIRED_REMARKS = ('Row', 'Mutant', 'Breaks', 'Tier', 'Seen in')
EDIT = re.compile(r'@@ (\S+)(?: (.+))?\n((?: .*\n|\n)*)((?:-.*\n)*)((?:\+.*\n)*)((?: .*\n|\n)*)')

# Returns a source file's text by its path; empty if there is no such file.
Reader = Callable[[str], str]


class MutantError(Exception):
    pass


class Misfit(MutantError):
    """The place of an edit is missing or ambiguous."""


@dataclass(frozen=True, order=True)
class Change:
    """Replaces the lines [begin, end) of one version of a file."""
    path: str
    begin: int
    end: int
    added: tuple[str, ...]


@dataclass(frozen=True)
class Edit:
    """A search and a replacement. `before` and `after` are searched for too, and stay."""
    path: str
    scope: str
    before: tuple[str, ...]
    removed: tuple[str, ...]
    added: tuple[str, ...]
    after: tuple[str, ...]

    def __str__(self) -> str:
        parts = zip(' -+ ', (self.before, self.removed, self.added, self.after))
        return f'@@ {self.path} {self.scope}'.rstrip() + '\n' + ''.join(
            (mark + line if line else mark.strip()) + '\n' for mark, lines in parts for line in lines)

    def matches(self, text: str) -> list[int]:
        """The first removed line of each match."""
        source, lines = outline(text), tuple(text.split('\n'))
        search = self.before + self.removed + self.after
        ranges = [source.lines(scope) for scope in source.scopes if self.scope in (scope.name, scope.signature)]
        return sorted({first + len(self.before) for within in ranges for first in within
                       if first + len(search) <= within.stop and lines[first:first + len(search)] == search})

    def locate(self, read: Reader) -> Change:
        found = self.matches(read(self.path))
        if len(found) != 1:
            raise Misfit(f'{len(found)} matches in {self.path} {self.scope}'.rstrip())
        return Change(self.path, found[0], found[0] + len(self.removed), self.added)


def edit_of(change: Change, text: str) -> Edit:
    """The edit with the fewest unchanged lines that matches only at this change."""
    source, lines = outline(text), tuple(text.split('\n'))
    for scope in (source.scope_of(change.begin, change.end), source.whole):
        within = source.lines(scope)
        overloaded = sum(other.name == scope.name for other in source.scopes) > 1
        for extra in range(len(within)):
            for above in range(extra, -1, -1):
                begin, end = change.begin - above, change.end + extra - above
                # A brace or a comment alone does not identify a place.
                if begin < within.start or end > within.stop or not any(
                        re.match(r'\W*\w', line.split('//')[0]) for line in lines[begin:end]):
                    continue
                edit = Edit(change.path, scope.signature if overloaded else scope.name, lines[begin:change.begin],
                            lines[change.begin:change.end], change.added, lines[change.end:end])
                if edit.matches(text) == [change.begin]:
                    return edit
    raise MutantError(f'{change.path} has no code to search for')


def changes_between(path: str, old: str, new: str) -> list[Change]:
    lines = new.split('\n')
    matcher = difflib.SequenceMatcher(None, old.split('\n'), lines, autojunk=False)
    return [Change(path, begin, end, tuple(lines[first:last]))
            for tag, begin, end, first, last in matcher.get_opcodes() if tag != 'equal']


def apply(changes: Iterable[Change], read: Reader) -> dict[str, str]:
    """Returns the new text of each changed file."""
    texts = {}
    for path, file_changes in itertools.groupby(sorted(changes, reverse=True), lambda change: change.path):
        lines = read(path).split('\n')
        limit = len(lines)
        for change in file_changes:
            if change.end > limit:
                raise Misfit(f'two edits overlap in {path}')
            lines[change.begin:change.end] = change.added
            limit = change.begin
        texts[path] = '\n'.join(lines)
    return texts


def remarks_of(text: str) -> str:
    return ''.join(itertools.takewhile(lambda line: line.startswith('#'), text.splitlines(keepends=True)))


def text_of(remarks: str, changes: Iterable[Change], read: Reader) -> str:
    return remarks + ''.join(str(edit_of(change, read(change.path))) for change in sorted(changes))


class Mutant:
    def __init__(self, name: str, text: str) -> None:
        self.name, self.text, self.remarks = name, text, remarks_of(text)
        joined = re.sub(r'\n#(?! [A-Z][a-z]+(?: in)?:) *', ' ', self.remarks)
        self.fields: dict[str, str] = dict(re.findall(r'^# ([A-Z][a-z]+(?: in)?): (\S.*)', joined, re.MULTILINE))
        self.edits: list[Edit] = []
        position = len(self.remarks)
        while position < len(text) or not self.edits:
            match = EDIT.match(text, position)
            if not match or not (match[4] or match[5]) or not (match[3] or match[4] or match[6]):
                line = text.count('\n', 0, position) + 1
                raise MutantError(f'{name}{SUFFIX}:{line}: expected "@@ FILE SCOPE", a search and a replacement')
            self.edits.append(Edit(match[1], match[2] or '', *(
                tuple(line[1:] for line in part.split('\n')[:-1]) for part in match.groups()[2:])))
            position = match.end()

    @property
    def row(self) -> str:
        return self.name[:3]

    @property
    def equivalent(self) -> str | None:
        return self.fields.get('Equivalent')

    def locate(self, read: Reader) -> list[Change]:
        return [edit.locate(read) for edit in self.edits]

    def mutated(self, read: Reader) -> dict[str, str]:
        return apply(self.locate(read), read)


def path_of(root: str, name: str) -> pathlib.Path:
    return pathlib.Path(root, DIRECTORY, name + SUFFIX)


def load_all(root: str) -> list[Mutant]:
    return [Mutant(path.stem, path.read_text('utf-8'))
            for path in sorted(pathlib.Path(root, DIRECTORY).glob('*' + SUFFIX))]


def directory_reader(root: str) -> Reader:
    def read(path: str) -> str:
        file = pathlib.Path(root, path)
        return file.read_text('utf-8') if file.is_file() else ''
    return read
