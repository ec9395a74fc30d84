#!/usr/bin/env python3
"""Finds source files that use a private function or variable of another file, because a unity build has joined them.

usage: .ci/unity_references.py BUILD_DIRECTORY

The compiler rejects a second definition, but silently prefers another file's overload if that fits better. The program
then differs from the one that its files describe. Checks the product, not the tests, and takes minutes.
"""

import glob
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from new_files import Compilation

QUERY = ('match declRefExpr(isExpansionInFileMatching("[.]cc$"), to(namedDecl(isExpansionInFileMatching("[.]cc$"), '
         'hasDeclContext(namespaceDecl()), unless(hasExternalFormalLinkage())).bind("private")))')


def foreign_references(unit: str, options: list[str], directory: str) -> set[str]:
    program = max(glob.glob('/usr/bin/clang-query*'))  # clang-tidy's package brings it, under a versioned name
    result = subprocess.run([program, '-c', QUERY, unit, '--', '-w', *options], cwd=directory, capture_output=True,
                            text=True, check=False)
    if result.returncode != 0 or ' error: ' in result.stderr:
        return {f'{unit}: {result.stderr}{result.stdout[:500]}'}
    places = re.findall(r'(?m)^(.*):(\d+):\d+: note: "(?:private|root)" binds here', result.stdout)
    return {f'{os.path.relpath(user)}:{line}: uses {os.path.relpath(owner)}:{definition}'
            for (owner, definition), (user, line) in zip(places[::2], places[1::2]) if owner != user}


def main(build: str) -> int:
    compilation = Compilation(build)
    units = {entry['file']: compilation.options(path) for path, entry in compilation.of_file.items()
             if len(compilation.sources(entry)) > 1 and not entry['output'].startswith('tests/')
             and not path.endswith('.pb.cc')}
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(lambda unit: foreign_references(unit, units[unit], build), units))
    for reference in sorted(line for result in results for line in result):
        print(reference)
    failed = sum(map(bool, results))
    print(f'{len(results) - failed} passed, {failed} failed')
    return 1 if failed or not results else 0


if __name__ == '__main__':
    sys.exit(main(sys.argv[1]))
