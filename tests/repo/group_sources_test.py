#!/usr/bin/env python3
"""Checks which files scripts/group_sources.py compiles together, and in which order. Prints TAP."""

import os
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), '..', '..', 'scripts'))

import group_sources  # noqa: E402

# What is tried; for the files a, b and c the name that each has for itself and one that it mentions; the groups.
CASES = [
    ('strangers keep their order', ['one x', 'two x', 'three x'], ['abc']),
    ('who mentions a name comes before its owner', ['one x', 'two one', 'three x'], ['bac']),
    ('who had to follow the owner still does', ['one two', 'two x', 'three one'], ['cab']),
    ('two owners of one name are kept apart', ['one x', 'one x', 'three x'], ['ac', 'b']),
    ('a public name is kept from who has it for itself', ['one x', 'two x', 'Use x'], ['ab', 'c']),
    ('a name that can get a suffix keeps nobody apart', ['One x', 'One x', 'three One'], ['abc']),
    ('a circle is cut', ['one two', 'two three', 'three one'], ['ab', 'c']),
]


def groups_of(files):
    with tempfile.TemporaryDirectory() as root:
        for path, names in zip('abc', files):
            with open(os.path.join(root, path), 'w', encoding='utf-8') as file:
                file.write('namespace { int %s; }\nvoid Use(int %s);\n' % tuple(names.split()))
        reader = group_sources.Reader(root)
        groups = group_sources.grouped(reader, [reader.source(path) for path in 'abc'], 3)
        for group in groups:
            if any(source.renamable for source in group):
                subprocess.run(['g++', '-fsyntax-only', '-x', 'c++', '-'], input=reader.text_of(group), text=True,
                               cwd=root, check=True)
    return [''.join(source.path for source in group) for group in groups if group]


print(f'1..{len(CASES)}')
for number, (what, files, wanted) in enumerate(CASES, 1):
    found = groups_of(files)
    print(f'ok {number} - {what}' if found == wanted else f'not ok {number} - {what}: {found}')
