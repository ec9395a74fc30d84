"""Finds the places where C++ source can be mutated, and rewrites it so that a switch selects one mutant at run time.

It relies on clang-format's layout: binary operators have spaces around them, and statements begin a line.
"""

import re
from dataclasses import dataclass

# Included by every rewritten file. LOCKSTEP_MUTANT selects a mutant. Without it, the file LOCKSTEP_INFECTED gets the
# numbers of the mutants that would have changed a value or skipped a statement.
SWITCH = r'''#pragma once
#include <cstdio>
#include <cstdlib>

namespace mutant {

inline int Selected() {
  const char* const number = std::getenv("LOCKSTEP_MUTANT");
  return number == nullptr ? 0 : std::atoi(number);
}
inline const int selected = Selected();
inline bool infected[100000];

[[gnu::noinline, gnu::cold]] inline void Record(int id) {
  infected[id] = true;
  if (const char* const path = std::getenv("LOCKSTEP_INFECTED")) {
    std::FILE* const file = std::fopen(path, "a");
    std::fprintf(file, "%d\n", id);
    std::fclose(file);
  }
}

template <class Value>
Value Choose(int id, Value original, Value mutated) {
  if (original != mutated && !infected[id]) {
    Record(id);
  }
  return id == selected ? mutated : original;
}

// `a < Boundary{id} < b` is `a < b`, or `a <= b`. It needs no knowledge of where the operands begin and end.
struct Boundary {
  int id;
};
template <class Left>
struct Operand {
  const Left& value;
  int id;
};
#define LOCKSTEP_BOUNDARY(original, mutated)                                                  \
  template <class Left>                                                                       \
  Operand<Left> operator original(const Left& left, Boundary boundary) {                      \
    return {left, boundary.id};                                                               \
  }                                                                                           \
  template <class Left, class Right>                                                          \
  bool operator original(const Operand<Left>& left, const Right& right) {                     \
    return Choose<bool>(left.id, left.value original right, left.value mutated right);        \
  }
LOCKSTEP_BOUNDARY(<, <=)
LOCKSTEP_BOUNDARY(<=, <)
LOCKSTEP_BOUNDARY(>, >=)
LOCKSTEP_BOUNDARY(>=, >)

}  // namespace mutant
'''

COMMENT_OR_TEXT = re.compile(
    r'//[^\n]*|/\*.*?\*/|R"(\w*)\(.*?\)\1"|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])+\'', re.DOTALL)
BOUNDARIES = {'<': '<=', '<=': '<', '>': '>=', '>=': '>'}
# A call, an assignment or an increment that begins a line after another statement.
STATEMENT = re.compile(r'(?<=[;{}])\s*\n +((?:\+\+|--)?[a-zA-Z_][\w:]*(?:(?:\.|->)\w+|\[[^\]\n]*\])*'
                       r'(?:\(| [-+|&]?= |;)[^;{}]*;?)(?<=;)')
NOT_DELETED = re.compile(r'(?:return|for|while|do|if|switch|break|continue|throw|LOCKSTEP_ASSIGN_OR_RETURN)\b')
# Their conditions only detect bugs, or are evaluated by the compiler.
IGNORED = re.compile(r'\b(?:CORE_ASSERT|static_assert)\(|^ *(?:inline |static )*constexpr [^;{]*;|^#.*', re.MULTILINE)


@dataclass(frozen=True)
class Site:
    """One mutant: `before` is inserted at `begin` and `after` at `end`. In `before`, ID stands for its number."""
    path: str
    line: int
    change: str  # a description
    begin: int
    end: int
    before: str
    after: str = ''


def closing(code: str, begin: int) -> int:
    """The position of the parenthesis that closes the one before `begin`."""
    depth = 1
    for position in range(begin, len(code)):
        depth += {'(': 1, ')': -1}.get(code[position], 0)
        if depth == 0:
            return position
    return len(code)


def blank(code: str, begin: int, end: int) -> str:
    return code[:begin] + re.sub(r'[^\n]', ' ', code[begin:end]) + code[end:]


def mutable_code(text: str) -> str:
    """Returns `text` with spaces in the place of comments, literals and assertions."""
    code = re.sub(r"(?<=[0-9a-fA-F])'(?=[0-9a-fA-F])", '0', text)
    code = COMMENT_OR_TEXT.sub(lambda match: re.sub(r'[^\n]', ' ', match.group()), code)
    for match in IGNORED.finditer(code):
        end = closing(code, match.end()) + 1 if match.group().endswith('(') else match.end()
        code = blank(code, match.start(), end)
    return code


def find_sites(path: str, text: str) -> list[Site]:
    code = mutable_code(text)
    sites: list[Site] = []

    def add(change: str, begin: int, end: int, before: str, after: str = '') -> None:
        sites.append(Site(path, text.count('\n', 0, begin) + 1, change, begin, end, before, after))

    for match in re.finditer(r'\bif \(', code):
        end = closing(code, match.end())
        begin = max(match.end(), code.rfind(';', match.end(), end) + 1)
        if not re.search(r' =\s|[{}]', code[begin:end]):  # a declaration is no expression
            for value in ('true', 'false'):
                add(f'condition is {value}', begin, end, '::mutant::Choose(ID, static_cast<bool>(', f'), {value})')
    for match in re.finditer(r'(?<=[\w)\]}]) (<=?|>=?)(?=\s)', code):
        operator = match.group(1)
        add(f'{operator} becomes {BOUNDARIES[operator]}', match.start(), match.start(),
            f' {operator} ::mutant::Boundary{{ID}}')
    for match in re.finditer(r' ([-+]) (1)\b(?!\.)', code):
        add(f'{match.group(1)} 1 is dropped', match.start(2), match.end(2), '::mutant::Choose(ID, ', ', 0)')
    for match in STATEMENT.finditer(code):
        if not NOT_DELETED.match(match.group(1)):
            add('statement is deleted', match.start(1), match.start(1), 'if (::mutant::Choose(ID, true, false)) ')
    return sites


def rewrite(text: str, mutants: dict[int, Site]) -> str:
    """Inserts all mutants of one file. Lines keep their numbers."""
    insertions: list[tuple[tuple[int, int, int, int], str]] = []
    for number, site in mutants.items():
        # If two sites begin or end at one position, the outer one opens first and closes last.
        insertions.append(((site.begin, 1, -site.end, number), site.before.replace('ID', str(number))))
        insertions.append(((site.end, 0, -site.begin, -number), site.after))
    for (position, *_), inserted in sorted(insertions, reverse=True):
        text = text[:position] + inserted + text[position:]
    return '#include "mutant_switch.h"\n#line 1\n' + text
