#!/usr/bin/env python3
"""Linters for the files that were added since release 0.1. Older ones, also moved ones, keep the checks
that they were written under.

usage: .ci/new_files.py [BUILD_DIR]

clang-tidy (.clang-tidy) for C++, shellcheck, flake8, and mypy for Python. BUILD_DIR (default build)
says how each C++ file is compiled: it must have been built, with the tests. C++ files that have passed are
checked again only if an input has changed; delete ~/.cache/lockstep to check them anyway. The last line is
"N passed, N failed", counted in checks. Exit code: 0 if nothing failed.
"""

import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Callable

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(ROOT, 'scripts'))

from lib import allowed_skips  # noqa: E402

# Release 0.1. Its files are not linted.
BASE = '3650020'
# Release 0.3. Git recognizes a file that has changed much and then moved only from a commit in between.
LATER_RELEASE = 'ffd9221f'

FILES_IN_GROUP = 36
# Has an empty file for each unit in which clang-tidy found nothing, named after the hash of all its inputs.
PASSED_UNITS = Path(os.environ.get('XDG_CACHE_HOME') or Path.home() / '.cache', 'lockstep/clang-tidy')

LINE_LENGTH = '120'
HUGE_PAGES = 'glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864'  # faster, as in scripts/build


def run(command: list[str], directory: str = '.', **environment: str) -> tuple[bool, str]:
    done = subprocess.run(command, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          check=False, env={**os.environ, **environment})
    return done.returncode == 0, done.stdout


def changes(kind: str, *commits: str) -> list[str]:
    """The fields of `git diff --name-status`: for each change of this kind, its status and then its paths."""
    # -l0: detects renames among any number of files.
    return subprocess.check_output(['git', 'diff', '-l0', f'--diff-filter={kind}', '--find-renames', '--name-status',
                                    '-z', *commits], text=True).split('\0')


def added(*commits: str) -> set[str]:
    return set(changes('A', *commits)[1::2])


def added_files() -> list[str] | None:
    """The files that are not in BASE under any name; None if this clone does not have BASE."""
    if not run(['git', 'cat-file', '-e', BASE + '^{commit}'])[0]:
        return None
    added_by_then = added(BASE, LATER_RELEASE)
    moved = changes('R', LATER_RELEASE)
    moved_and_old = {new for old, new in zip(moved[1::3], moved[2::3]) if old not in added_by_then}
    return sorted(path for path in added(BASE) - moved_and_old if os.path.isfile(path))


def language(path: str) -> str:
    """'cc', 'h', 'py' or 'sh', by the name or else by the first line; '' for any other."""
    ending = os.path.splitext(path)[1][1:]
    if ending in ('cc', 'h', 'py'):
        return ending
    with open(path, 'rb') as file:
        first = file.readline(80)
    if ending in ('sh', 'bash') or re.match(rb'#!.*\b(ba)?sh\b', first):
        return 'sh'
    return 'py' if re.match(rb'#!.*\bpython', first) else ''


class Compilation:
    """How the files of a build directory are compiled."""

    def __init__(self, directory: str) -> None:
        self.directory = directory
        with open(os.path.join(directory, 'compile_commands.json'), encoding='utf-8') as file:
            entries = json.load(file)
        self.of_file = {path: entry for entry in entries for path in self.sources(entry)}

    def sources(self, entry: dict[str, str]) -> list[str]:
        """What is compiled: one file, or those of a group that the build has made."""
        path = os.path.join(entry['directory'], entry['file'])
        if re.search(r'-unity\d+\.cpp$', path):
            with open(path, encoding='utf-8') as file:
                return [os.path.relpath(each) for each in re.findall(r'#include ?<(.*)>', file.read())]
        return [os.path.relpath(path)]

    def target(self, path: str) -> str:
        return os.path.dirname(self.of_file[path]['output'])

    def options(self, path: str) -> list[str]:
        """What clang must know to understand the file."""
        words = shlex.split(self.of_file[path]['command'])
        kept = [word for word in words if re.match(r'-(I|D|std=|pthread$)', word)]
        return kept + [word for pair in zip(words, words[1:]) if pair[0] == '-isystem' for word in pair]


def tidy_group(paths: list[str], options: list[str], files: list[str], build: str) -> tuple[bool, str]:
    """Checks `paths` as one unit, and reports on `files`. A unit that has passed is not checked again."""
    source = ''.join(f'#include "{path}"\n' for path in paths).encode()
    options = ['-I' + ROOT, *options]
    # Keeps comments, which can suppress a finding.
    expanded = subprocess.run(['clang++', '-E', '-C', '-w', '-xc++', '-', *options], input=source, cwd=build,
                              capture_output=True, check=False)
    included = set(re.findall(rb'^# \d+ "(.*)"', expanded.stdout, re.MULTILINE))
    reported = sorted({os.path.relpath(os.path.join(build, os.fsdecode(name))) for name in included} & set(files))
    inputs = [run(['clang-tidy', '--version'])[1], Path(ROOT, '.clang-tidy').read_text('utf-8'), options, reported]
    digest = hashlib.sha256((json.dumps(inputs).encode() + expanded.stdout).replace(os.fsencode(ROOT), b''))
    mark = PASSED_UNITS / digest.hexdigest()
    if expanded.returncode == 0 and mark.exists():
        return True, ''
    names = json.dumps([{'name': '/' + path} for path in files])
    with tempfile.NamedTemporaryFile(suffix='.cc') as file:
        file.write(source)
        file.flush()
        good, text = run(['clang-tidy', '--quiet', f'--config-file={ROOT}/.clang-tidy', '--header-filter=.*',
                          f'--line-filter={names}', file.name, '--', *options], build, GLIBC_TUNABLES=HUGE_PAGES)
    if good:
        mark.parent.mkdir(parents=True, exist_ok=True)
        mark.touch()
    return good, text


def clang_tidy(files: list[str], build: str) -> tuple[bool, str]:
    """Files of one program or library are looked at in groups: most of the time goes into headers."""
    sources = [path for path in files if path.endswith('.cc')]
    compilation = Compilation(build)
    unknown = [path for path in sources if path not in compilation.of_file]
    if unknown:
        return False, '\n'.join(f'{path}: nothing in {build} is made of it' for path in unknown)
    of_target: dict[str, list[str]] = defaultdict(list)
    for path in sources:
        of_target[compilation.target(path)].append(path)

    groups = [paths[first:first + FILES_IN_GROUP] for paths in of_target.values()
              for first in range(0, len(paths), FILES_IN_GROUP)]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(lambda group: tidy_group(group, compilation.options(group[0]), files, build), groups))
    lines = [line.replace(ROOT + '/', '') for _, text in results for line in text.splitlines()
             if not re.match(r'\d+ warnings? (and \d+ errors? )?(generated|treated)|Suppressed \d+', line)]
    return all(good for good, _ in results), '\n'.join(lines)


def mypy(files: list[str], _: str) -> tuple[bool, str]:
    """Tests need no annotations; what they have must be right."""
    # Scripts import their neighbours.
    directories = ':'.join(sorted({os.path.dirname(path) or '.' for path in files} | {'scripts', 'tests/e2e'}))
    good, text = True, ''
    for strict in (True, False):
        chosen = [path for path in files if path.startswith('tests/') != strict]
        if chosen:
            # A script that imports the tests' harness does not make the harness subject to the strict options.
            options = ['--disallow-untyped-defs', '--warn-unreachable', '--follow-imports=silent'] if strict else []
            fine, output = run(['mypy', '--no-error-summary', '--check-untyped-defs', '--scripts-are-modules',
                                *options, *chosen], MYPYPATH=directories)
            good, text = good and fine, text + output
    return good, text


CHECKS: list[tuple[str, tuple[str, ...], Callable[[list[str], str], tuple[bool, str]]]] = [
    ('shellcheck', ('sh',), lambda files, _: run(['shellcheck', '--external-sources', '--severity=warning', *files])),
    ('flake8', ('py',), lambda files, _: run(['flake8', '--isolated', '--max-line-length', LINE_LENGTH, *files])),
    ('mypy', ('py',), mypy),
    ('clang-tidy', ('cc', 'h'), clang_tidy),
]


def skip(checks: int) -> int:
    """Reports checks that cannot run, and returns the exit code."""
    print(f'0 passed, 0 failed, {checks} skipped')
    return 0 if allowed_skips.is_allowed('linters: new files') else 1


def main() -> int:
    build = os.path.abspath(sys.argv[1] if len(sys.argv) > 1 else 'build')
    os.chdir(ROOT)
    files = added_files()
    if files is None:
        print(f'This clone lacks the commit {BASE}, so that new files cannot be identified: nothing is '
              'checked. A clone with its whole history can do it.')
        return skip(len(CHECKS))
    passed = failed = 0
    for name, languages, check in CHECKS:
        chosen = [path for path in files if language(path) in languages]
        if not chosen:
            continue
        good, text = check(chosen, build)
        print(f'{name}: {len(chosen)} files, {"no offence" if good else "offences:"}')
        if not good:
            print(text.rstrip())
        passed, failed = passed + good, failed + (not good)
    print(f'{passed} passed, {failed} failed')
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())
