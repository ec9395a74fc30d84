#!/usr/bin/env python3
"""Prints the names of the selected tests of a build directory, or the Ninja targets that they need."""

import argparse
import json
import os
from typing import Any


def introspect(build: str, what: str) -> list[dict[str, Any]]:
    with open(os.path.join(build, 'meson-info', f'intro-{what}.json'), encoding='utf-8') as file:
        return list(json.load(file))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('output', choices=('names', 'targets'))
    parser.add_argument('build', help='the build directory')
    parser.add_argument('names', nargs='*', help='default: all tests')
    parser.add_argument('--suite', help='only tests of this suite')
    parser.add_argument('--gtest', action='store_true', help='only GoogleTest programs')
    options = parser.parse_args()

    tests = introspect(options.build, 'tests')
    for name in sorted(set(options.names) - {test['name'] for test in tests}):
        parser.exit(1, f"no test is called '{name}'; see meson test -C {options.build} --no-rebuild --list\n")
    tests = [test for test in tests
             if (not options.names or test['name'] in options.names)
             and (not options.suite or f'lockstep:{options.suite}' in test['suite'])
             and (not options.gtest or test['protocol'] == 'gtest')]
    if not tests:
        parser.exit(1, 'no test matches the selection\n')
    if options.output == 'names':
        print('\n'.join(test['name'] for test in tests))
        return
    needed = {target for test in tests for target in test['depends']}
    for target in introspect(options.build, 'targets'):
        if target['id'] in needed:
            print(os.path.relpath(os.path.realpath(target['filename'][0]), os.path.realpath(options.build)))


if __name__ == '__main__':
    main()
