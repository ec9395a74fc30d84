"""Puts many mutants of tests/data/mutants into one copy of the sources, behind a switch, so that one build serves all.

A function that mutants change gets one copy of its body for each. The environment variable LOCKSTEP_MUTANT
chooses among them by number. Includes and declarations that a mutant adds are always there. A mutant that changes
anything else, such as a constant, needs a build of its own.
"""

from collections import defaultdict
from dataclasses import dataclass

from .cpp_outline import Scope, outline
from .mutant_format import Change, Mutant, Reader, apply

HEADER_NAME = 'mutant_switch.h'
HEADER = '''#pragma once
#include <cstdlib>
inline int LockstepMutant() {
  static const int number = std::getenv("LOCKSTEP_MUTANT") ? std::atoi(std::getenv("LOCKSTEP_MUTANT")) : 0;
  return number;
}
'''


@dataclass(frozen=True, order=True)
class Body:
    """The characters [begin, end) of a file: a function's body with its braces."""
    path: str
    begin: int
    end: int


@dataclass(frozen=True)
class Variant:
    """One mutant's function bodies, and the lines that it adds outside of functions."""
    bodies: dict[Body, str]
    insertions: dict[Body, str]  # each at an empty range


def body_of(path: str, text: str, scope: Scope) -> Body | None:
    """Returns None unless the scope is a function that is only ever evaluated at run time."""
    source = outline(text)
    if not scope.parameters:
        return None
    opening = next(index for index in range(scope.begin, scope.end)
                   if source.words[index] == '{' and source.closing(index) == scope.end - 1)
    if {'constexpr', 'consteval'} & set(source.words[scope.begin:opening]):
        return None
    return Body(path, source.spans[opening][0], source.spans[scope.end - 1][1])


def variant_of(mutant: Mutant, read: Reader) -> Variant | None:
    """Returns None if the mutant needs a build of its own."""
    changes: dict[Body, list[Change]] = defaultdict(list)
    insertions: dict[Body, str] = {}
    for change in mutant.locate(read):
        text = read(change.path)
        scope = outline(text).scope_of(change.begin, change.end)
        if body := body_of(change.path, text, scope):
            changes[body].append(change)
        elif change.begin == change.end and not scope.parameters and not change.added[-1].endswith(','):
            offset = sum(len(line) + 1 for line in text.split('\n')[:change.begin])
            insertions[Body(change.path, offset, offset)] = '\n'.join(change.added) + '\n'
        else:
            return None
    bodies = {}
    for body, body_changes in changes.items():
        text, mutated = read(body.path), apply(body_changes, read)[body.path]
        if not mutated.startswith(text[:body.begin + 1]) or not mutated.endswith(text[body.end - 1:]):
            return None  # it changes the signature or a member initializer
        bodies[body] = mutated[body.begin:len(mutated) - (len(text) - body.end)]
    return Variant(bodies, insertions)


def combine(variants: dict[int, Variant], read: Reader) -> dict[str, str]:
    """The text of each changed file. The compiler reports an error in a variant as one in the file mutant-NUMBER."""
    choices: dict[Body, list[str]] = defaultdict(list)
    for number, variant in variants.items():
        for body, text in variant.bodies.items():
            choices[body].append(f'if (LockstepMutant() == {number})\n#line 1 "mutant-{number}"\n{text} else ')
        for gap, text in variant.insertions.items():
            choices[gap].append(f'#line 1 "mutant-{number}"\n{text}')
    texts: dict[str, str] = {}
    for body in sorted(choices, reverse=True):
        text = texts.get(body.path, read(body.path))
        line = text.count('\n', 0, body.begin) + 1
        switch = f'{"".join(choices[body])}\n#line {line} "{body.path}"\n{text[body.begin:body.end]}'
        replacement = f'{{ {switch} }}' if body.begin < body.end else switch
        texts[body.path] = text[:body.begin] + replacement + text[body.end:]
    return {path: f'#include "{HEADER_NAME}"\n#line 1 "{path}"\n{text}' for path, text in texts.items()}
