"""Splits C++ source into tokens, statements, and named scopes (functions and classes). A heuristic, not a parser."""

import functools
import re
from dataclasses import dataclass

TOKEN = re.compile(
    r'''//[^\n]*|/\*.*?\*/|(^\#(?:\\\n|[^\n])*|R"(\w*)\(.*?\)\2"|"(?:\\.|[^"\\\n])*"|\d[\w'.]*|'(?:\\.|[^'\\\n])+'
    |\w+|::|->|&&|\|\||\+\+|--|[-+*/<>=!&|^%]=|\S)''', re.DOTALL | re.MULTILINE | re.VERBOSE)
# An identifier after one of these is not being declared.
NOT_TYPES = frozenset('case co_await co_return co_yield const constexpr delete do else explicit friend inline mutable '
                      'new return static throw virtual'.split())
KEYWORDS = NOT_TYPES | frozenset('auto bool break char class continue default double enum false for if int namespace '
                                 'nullptr private public struct switch template this true using void while'.split())

Words = tuple[str, ...]


def is_name(word: str) -> bool:
    return word.isidentifier() and word not in KEYWORDS


def shape(words: Words) -> Words:
    """The words without their identifiers: what a rename leaves unchanged."""
    return tuple('' if is_name(word) else word for word in words)


@dataclass(frozen=True)
class Scope:
    """The tokens [begin, end) of a function, a class or, if it has no name, the file."""
    name: str
    parameters: str
    begin: int
    end: int

    @property
    def signature(self) -> str:
        return self.name + self.parameters


class Outline:
    def __init__(self, text: str) -> None:
        self.text = text
        matches = [match for match in TOKEN.finditer(text) if match[1]]
        self.words: Words = tuple(match[1] for match in matches)
        self.spans = [match.span() for match in matches]
        self.whole = Scope('', '', 0, len(self.words))

    def statements(self, scope: Scope) -> list[tuple[int, Words]]:
        """Each statement, block header and closing brace, with the index of its first token."""
        found, begin = [], scope.begin
        for index in range(scope.begin, scope.end):
            if self.words[index][0] in ';{}#' or index + 1 == scope.end:
                found.append((begin, self.words[begin:index + 1]))
                begin = index + 1
        return found

    def declares(self, index: int) -> bool:
        """Whether a type precedes this identifier. Relies on clang-format: `T& a` declares, `b & a` does not."""
        before = self.words[index - 1] if index else ''
        if self.words[index + 1:index + 2] == ('::',):
            return False
        if before in ('&', '&&', '*', '>'):
            return not self.text[self.spans[index - 1][0] - 1].isspace() and \
                self.text[self.spans[index][0] - 1].isspace()
        return before.isidentifier() and before not in NOT_TYPES

    def identity(self, index: int) -> str:
        """The token, with a dot before it if it names a member of an object: `.term` is not the variable `term`."""
        return '.' * (index > 0 and self.words[index - 1] in ('.', '->')) + self.words[index]

    def declared(self, scope: Scope) -> set[str]:
        return {self.words[index] for index in range(scope.begin, scope.end) if self.declares(index)}

    def closing(self, index: int) -> int:
        """The index of the bracket that closes the one at `index`."""
        depth = 0
        for end in range(index, len(self.words)):
            depth += (self.words[end] in '({') - (self.words[end] in ')}')
            if depth == 0:
                return end
        return len(self.words) - 1

    @functools.cached_property
    def scopes(self) -> list[Scope]:
        """Outer scopes come before those inside them."""
        words, found = self.words, [self.whole]
        begin = index = 0
        while index < len(words):
            if words[index] == '(':
                index = self.closing(index)
            elif words[index] == '{':
                head = words[begin:index]
                if '(' in head:
                    end = self.closing(index)
                    if words[end + 1:end + 2] in ((',',), ('{',)):  # a member initializer
                        index = end + 1
                        continue
                    first = opening = begin + head.index('(')
                    while first - 3 >= begin and words[first - 2] == '::':
                        first -= 2
                    parameters = self.text[self.spans[opening][0]:self.spans[self.closing(opening)][1]]
                    found.append(Scope(''.join(words[first - 1:opening]),
                                       ' '.join(parameters.split()).replace('( ', '('), begin, end + 1))
                    index = end
                elif named := re.search(r'\b(?:class|struct) (\w+(?: :: \w+)*)[^>]*$', ' '.join(head)):
                    found.append(Scope(named[1].replace(' ', ''), '', begin, self.closing(index) + 1))
            if words[index][0] in ';{}#':
                begin = index + 1
            index += 1
        return found

    def lines(self, scope: Scope) -> range:
        """The scope's line numbers, from 0."""
        if not scope.name:
            return range(self.text.count('\n') + 1)
        return range(self.text.count('\n', 0, self.spans[scope.begin][0]),
                     self.text.count('\n', 0, self.spans[scope.end - 1][1]) + 1)

    def scope_of(self, begin: int, end: int) -> Scope:
        """The innermost scope that has the lines [begin, end), or the gap before line `begin` if they are equal."""
        first, last = (begin, end - 1) if begin < end else (begin - 1, begin)
        for scope in reversed(self.scopes):
            if first in (lines := self.lines(scope)) and last in lines:
                return scope
        return self.whole


@functools.lru_cache(maxsize=2048)
def outline(text: str) -> Outline:
    return Outline(text)
