#!/usr/bin/env python3
"""Plants an offence for each linter of new_files.py, and sees each caught.

The last line is "N passed, N failed". Exit code: 0 if nothing failed.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile

from new_files import BASE, LATER_RELEASE, ROOT, added_files, skip

COPIED = ('.ci/new_files.py', '.clang-tidy', 'scripts/lib/__init__.py', 'scripts/lib/allowed_skips.py',
          'tests/allowed_skips.toml')

# File, what it holds, and what the linter must report.
PLANTED = (
    ('scripts/planted', '#!/bin/bash\ncd "$1"\nrm -f data\n', 'SC2164'),
    ('scripts/planted.py', 'import os\n', 'F401'),
    ('scripts/planted_types.py', 'def name() -> str:\n    return 1\n', '[return-value]'),
    ('scripts/planted_untyped.py', 'def name():\n    return 1\n', '[no-untyped-def]'),
    ('core/planted.h', '#include <string>\n#include <utility>\n'
     'inline auto Moved(std::string text) { std::string to = std::move(text); return to + text; }\n',
     "core/planted.h:3:85: error: 'text' used after it was moved"),
    ('core/planted.cc', '#include "core/planted.h"\nstruct Size { Size(int bytes); };\n',
     'google-explicit-constructor'),
    ('core/forgotten.cc', '', 'core/forgotten.cc: nothing in'),
)


def git(directory: str, *words: str) -> None:
    subprocess.run(['git', '-C', directory, '-c', 'advice.detachedHead=false', *words], check=True)


def check(clone: str, build: str) -> tuple[int, str]:
    done = subprocess.run([os.path.join(clone, '.ci/new_files.py'), build], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout


def copy_checks(clone: str) -> None:
    for path in COPIED:
        os.makedirs(os.path.dirname(os.path.join(clone, path)), exist_ok=True)
        shutil.copy(os.path.join(ROOT, path), os.path.join(clone, path))


def write(clone: str, path: str, text: str) -> None:
    with open(os.path.join(clone, path), 'w', encoding='utf-8') as file:
        file.write(text)


def compiled(clone: str, build: str, *paths: str) -> None:
    """Writes how `paths` are compiled, as Meson does."""
    write(build, 'compile_commands.json', json.dumps([
        {'directory': build, 'file': os.path.join(clone, path), 'output': 'core/libcore.a.p/planted.o',
         'command': f'ccache g++ -I{clone} -std=c++20 -fno-semantic-interposition -c {path}'}
        for path in paths]))


def try_all(directory: str) -> dict[str, bool]:
    """What was tried, and whether it is as it should be."""
    clone, build, shallow = (os.path.join(directory, name) for name in ('clone', 'build', 'shallow'))
    os.mkdir(build)
    git(ROOT, 'clone', '-q', '--shared', '--no-checkout', ROOT, clone)
    git(clone, 'checkout', '-q', BASE)
    copy_checks(clone)
    tried = {}

    # An old file with an offence, under a new name.
    with open(os.path.join(clone, 'scripts/count_tests.py'), encoding='utf-8') as file:
        old = file.read()
    write(clone, 'scripts/count_tests.py', old + 'import os\n')
    git(clone, 'mv', 'scripts/count_tests.py', 'scripts/count_cases.py')
    # An old file that had been mostly rewritten before it moved.
    git(clone, 'checkout', '-q', LATER_RELEASE, 'core/kv/store.cc')
    git(clone, 'mv', 'core/kv/store.cc', 'core/moved.cc')
    code, text = check(clone, build)
    tried['moved files are old'] = (code, text) == (0, '0 passed, 0 failed\n')

    write(clone, 'core/planted.cc', '#include "core/planted.h"\n')
    compiled(clone, build, 'core/planted.cc')
    codes = []
    for header in ('', 'struct Size { Size(int); };  // NOLINT\n', 'struct Size { Size(int); };\n'):
        write(clone, 'core/planted.h', header)
        git(clone, 'add', 'core/planted.cc', 'core/planted.h')
        codes += [check(clone, build)[0] for _ in range(2)]
    tried['a unit that has passed is checked again once a header changes'] = codes == [0, 0, 0, 0, 1, 1]

    for path, content, _ in PLANTED:
        write(clone, path, content)
        git(clone, 'add', path)
    compiled(clone, build, 'core/planted.cc', 'core/forgotten.cc')
    code, text = check(clone, build)
    tried['all linters fail'] = code == 1 and text.endswith('\n0 passed, 4 failed\n')
    compiled(clone, build, 'core/planted.cc')
    text += check(clone, build)[1]
    for path, _, words in PLANTED:
        tried[f'{path}: {words}'] = words in text
    if not all(tried.values()):
        print(text)

    git(ROOT, 'clone', '-q', '--depth', '1', 'file://' + ROOT, shallow)
    copy_checks(shallow)
    code, text = check(shallow, build)
    tried['a clone without the past says that it checks nothing'] = (
        code == 0 and 'nothing is checked' in text and text.endswith('\n0 passed, 0 failed, 4 skipped\n'))
    return tried


def main() -> int:
    os.chdir(ROOT)
    if added_files() is None:
        print(f'This clone lacks the commit {BASE}, which the test begins with.')
        return skip(1)
    with tempfile.TemporaryDirectory() as directory:
        tried = try_all(directory)
    for name, good in tried.items():
        print('ok    ' if good else 'FAILED', name)
    failed = list(tried.values()).count(False)
    print(f'{len(tried) - failed} passed, {failed} failed')
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())
