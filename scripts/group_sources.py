#!/usr/bin/env python3
"""Writes C++ files that each include several source files, so that all of them are compiled sooner.

Most of a compiler's time goes into the headers that source files have in common; a group reads them
once. clang-tidy looks at new files in groups (.ci/new_files.py), and so does the build, unless it is
told not to (scripts/build --ungrouped).

No file of a group mentions a name that one before it has for itself (in a nameless namespace, or by
#define), and no file has a name for itself that one before it has made public. So nobody needs to
choose names that are unique in a whole room. A private name that can mean nothing else in its file is
no such conflict: where another file mentions it, a macro gives it a suffix.

usage: group_sources.py SOURCE_ROOT DEPFILE SOURCE... -- OUTPUT...

Which files share a group depends on their names' order and on such conflicts only, so that an edit
seldom moves a file. Outputs that are not needed are left empty; those that stay equal are not touched.
"""

import os
import re
import sys
from dataclasses import dataclass, field

FILES_IN_GROUP = 24  # needs up to two gigabytes of memory

COMMENT_OR_TEXT = re.compile(
    r'//[^\n]*|/\*.*?\*/|R"(\w*)\(.*?\)\1"|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])+\'', re.DOTALL)
OWN_INCLUDE = re.compile(r'^\s*#\s*include\s*"([^"]+)"', re.MULTILINE)
INCLUDE = re.compile(r'^#include .*\n', re.MULTILINE)
# These mean the same in every file.
FROM_STD = re.compile(r'\busing std::(?:\w+::)*(\w+);')
TEST_NAMES = re.compile(r'^[A-Z_]*TEST[A-Z_]*\(.*', re.MULTILINE)
MACRO = re.compile(r'^\s*#\s*define\s+(\w+)', re.MULTILINE)
DIRECTIVE = re.compile(r'^\s*#(?:\\\n|[^\n])*', re.MULTILINE)
NAMELESS = re.compile(r'\bnamespace\s*\{')
WORD = re.compile(r'[A-Za-z_]\w*')
# What is named after an object, a class or a namespace is looked up there alone.
MEMBER = re.compile(r'(?:\.|->|::)\s*[A-Za-z_]\w*')
METHOD = re.compile(r'::\w+\s*\(')
NAMESPACE = re.compile(r'^namespace\s+([\w:]+)\s*\{', re.MULTILINE)


def without_comments(text: str) -> str:
    # A digit separator (1'000) is no beginning of a character.
    return COMMENT_OR_TEXT.sub(' ', re.sub(r"(?<=[0-9a-fA-F])'(?=[0-9a-fA-F])", '', text))


def words_of(plain: str) -> set[str]:
    return set(WORD.findall(MEMBER.sub(' ', plain)))


def namespaces_of(plain: str) -> set[str]:
    return set(NAMESPACE.findall(plain)) or {''}


def block_end(text: str, begin: int) -> int:
    """Where the block ends whose brace was opened before `begin`."""
    depth = 1
    for position in range(begin, len(text)):
        depth += {'{': 1, '}': -1}.get(text[position], 0)
        if depth == 0:
            return position
    return len(text)


def declared_names(block: str) -> set[str]:
    """The names that a namespace's text declares: types, enumerators, functions and variables."""
    names: set[str] = set()
    position = 0
    statement = ''
    while position < len(block):
        char = block[position]
        if char == '{':
            end = block_end(block, position + 1)
            if re.search(r'\benum\b', statement):
                names |= set(WORD.findall(block[position + 1:end]))
            statement += '{'
            position = end
        elif char == ';':
            names |= names_of_statement(statement)
            statement = ''
        else:
            statement += char
        # A function's body ends its declaration without a semicolon.
        if char == '{' and re.search(r'\)[^=]*\{$', statement):
            names |= names_of_statement(statement)
            statement = ''
        position += 1
    return names | names_of_statement(statement)


TYPE = re.compile(r'\b(?:struct|class|union|enum(?:\s+(?:class|struct))?)\s+(\w+)\s*(?:final\s*)?(?::[^:]|\{|$)')
ALIAS = re.compile(r'\busing\s+(?:(\w+)\s*=|[\w:]*::(\w+)\s*$)')
# Or a variable with arguments; no macro, such as a test's.
FUNCTION = re.compile(r'^[^(=]*?\b(?!void\b|[A-Z_]+\b)(\w+)\s*\(')
VARIABLE = re.compile(r'^[^(]*?\b(\w+)\s*(?:\[[^\]]*\]\s*)*(?:=|\{|$)')


def names_of_statement(statement: str) -> set[str]:
    for pattern in (TYPE, ALIAS, FUNCTION, VARIABLE):
        if match := pattern.search(statement):
            return {name for name in match.groups() if name}
    return set()


def public_names(plain: str) -> set[str]:
    code = DIRECTIVE.sub('', plain)
    while match := NAMELESS.search(code):
        code = code[:match.start()] + code[block_end(code, match.end()) + 1:]
    return declared_names(NAMESPACE.sub(';', METHOD.sub('(', code)))


@dataclass
class Source:
    """What of a file matters to the others of its group."""
    path: str
    own: set[str] = field(default_factory=set)  # names that nobody else may mention
    namespaces: set[str] = field(default_factory=set)
    words: set[str] = field(default_factory=set)
    headers: set[str] = field(default_factory=set)  # of the project, also indirect ones
    public: set[str] = field(default_factory=set)  # names that it declares in named namespaces
    renamable: set[str] = field(default_factory=set)  # private names that a macro can change; not in `own`


def can_see(text: Source, one: Source) -> bool:
    """Whether names of `one`'s namespaces are looked up in `text`: it is in one of them, or further in."""
    return any(not outer or inner == outer or inner.startswith(outer + '::')
               for outer in one.namespaces for inner in text.namespaces)


class Reader:
    """Reads source files and the project's headers, each once."""

    def __init__(self, root: str) -> None:
        self.root = root
        self.headers: dict[str, Source] = {}  # their own includes alone are in `headers`

    def read(self, path: str) -> str:
        in_source = os.path.join(self.root, path)
        with open(in_source if os.path.isfile(in_source) else path, encoding='utf-8') as file:
            return file.read()

    def own_includes(self, text: str) -> list[str]:
        # Generated headers declare nothing in our namespaces that a file could have for itself.
        return [path for path in OWN_INCLUDE.findall(text)
                if os.path.isfile(os.path.join(self.root, path))]

    def headers_of(self, text: str) -> set[str]:
        found: set[str] = set()
        waiting = self.own_includes(text)
        while waiting:
            path = waiting.pop()
            if path in found:
                continue
            found.add(path)
            if path not in self.headers:
                header = self.read(path)
                plain = without_comments(header)
                self.headers[path] = Source(path, set(), namespaces_of(plain), words_of(plain),
                                            set(self.own_includes(header)), public_names(plain))
            waiting += self.headers[path].headers
        return found

    def source(self, path: str) -> Source:
        text = self.read(path)
        plain = without_comments(text)
        own: set[str] = set()
        code = DIRECTIVE.sub('', plain)
        for match in NAMELESS.finditer(code):
            own |= declared_names(code[match.end():block_end(code, match.end())])
        own -= set(FROM_STD.findall(plain))
        headers, public = self.headers_of(text), public_names(plain)
        # Names in lower case may overload a function of the C library.
        renamable = {name for name in own if not name.islower()}.difference(
            public, WORD.findall(' '.join(MEMBER.findall(plain) + TEST_NAMES.findall(plain))),
            *(self.headers[header].words for header in headers))
        return Source(path, own - renamable | set(MACRO.findall(plain)), namespaces_of(plain), words_of(plain),
                      headers, public, renamable)

    def text_of(self, group: list[Source]) -> str:
        """The C++ file that compiles a group."""
        text = ''
        for number, source in enumerate(group):
            renamed = sorted({name for other in group if other is not source for each in self.brought(other, source)
                              for name in source.renamable & each.words})
            if renamed:  # its headers must not see the macros
                text += ''.join(INCLUDE.findall(self.read(source.path)))
            text += ''.join(f'#define {name} {name}_{number}\n' for name in renamed)
            text += f'#include "{source.path}"\n'
            text += ''.join(f'#undef {name}\n' for name in renamed)
        return text

    def brought(self, one: Source, other: Source) -> list[Source]:
        """`one`, and those of its headers that `other` lacks."""
        return [one, *(self.headers[header] for header in one.headers - other.headers)]

    def hurts(self, first: Source, later: Source) -> bool:
        """Whether a name could mean something else in `later`, or in its headers, because `first` came before."""
        return (any(first.own & text.words and can_see(text, first) for text in self.brought(later, first))
                or any(later.own & text.public and can_see(text, later) for text in self.brought(first, later)))

    def joined(self, group: list[Source], source: Source) -> list[Source] | None:
        """The group with `source`, in an order in which no file hurts a later one; None if there is none."""
        before: list[Source] = []
        after = [source]
        for other in group:
            (after if any(self.hurts(other, each) for each in after) else before).append(other)
        return None if any(self.hurts(source, other) for other in after[1:]) else before + after


def grouped(reader: Reader, sources: list[Source], groups_max: int) -> list[list[Source]]:
    groups: list[list[Source]] = [[] for _ in range(groups_max)]
    wanted = min(groups_max, -(-len(sources) // FILES_IN_GROUP))
    for number, source in enumerate(sources):
        # Neighbours share most headers. Where there is a conflict, the smallest group takes the file,
        # and where no group can take it, an extra one, which grows.
        first = number * wanted // len(sources)
        others = sorted(range(wanted), key=lambda i: len(groups[i]))
        extra = sorted(range(wanted, groups_max), key=lambda i: -len(groups[i]))
        for i in [first, *others, *extra]:
            if len(groups[i]) < FILES_IN_GROUP and (joined := reader.joined(groups[i], source)):
                groups[i] = joined
                break
        else:
            sys.exit(f'{source.path} shares names with files in all {groups_max} groups: give its own '
                     'ones names that say more, or the room more groups (meson.build)')
    return groups


def write_if_changed(path: str, text: str) -> None:
    if os.path.isfile(path):
        with open(path, encoding='utf-8') as file:
            if file.read() == text:
                return
    with open(path, 'w', encoding='utf-8') as file:
        file.write(text)


def main() -> None:
    root, depfile, *rest = sys.argv[1:]
    split = rest.index('--')
    inputs, outputs = rest[:split], rest[split + 1:]
    reader = Reader(root)
    # Ninja names what it has generated from the build folder, where the compiler finds it too.
    sources = [reader.source(os.path.relpath(path, root) if path.startswith(('..', '/')) else path)
               for path in inputs]
    for output, group in zip(outputs, grouped(reader, sources, len(outputs))):
        write_if_changed(output, reader.text_of(group))
    with open(depfile, 'w', encoding='utf-8') as file:
        headers = sorted(set().union(*(source.headers for source in sources)))
        file.write(f'{outputs[0]}: ' + ' '.join(os.path.join(root, path) for path in headers) + '\n')


if __name__ == '__main__':
    main()
