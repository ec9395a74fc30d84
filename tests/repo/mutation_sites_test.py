#!/usr/bin/env python3
"""The mutants of scripts/generated-mutants compile, change nothing unless selected, and do what they say.

usage: mutation_sites_test.py COMPILER...

Speaks TAP.
"""

import os
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), '..', '..', 'scripts'))

from lib.mutation_sites import SWITCH, find_sites, rewrite  # noqa: E402

PROGRAM = '''#include <cstdio>
#define CORE_ASSERT(holds)
constexpr int kLimit = 1'000 + 1;

int Count(int limit) {
  int count = 0;
  CORE_ASSERT(limit > 0);
  // if (a < b) in a comment
  if (limit + 1 > 3) {
    count += 10;
  }
  for (int i = 0; i < limit; ++i) {
    ++count;
  }
  return count;
}

int main() { std::printf("%d < %d", Count(2), Count(3)); }
'''

EXPECTED = {
    (9, 'condition is true'): '12 < 13',
    (9, 'condition is false'): '2 < 3',
    (9, '> becomes >='): '12 < 13',
    (9, '+ 1 is dropped'): '2 < 3',
    (10, 'statement is deleted'): '2 < 3',
    (12, '< becomes <='): '3 < 14',
    (13, 'statement is deleted'): '0 < 10',
}


def main():
    mutants = dict(enumerate(find_sites('a.cc', PROGRAM), 1))
    with tempfile.TemporaryDirectory() as directory:
        for name, text in (('mutant_switch.h', SWITCH), ('a.cc', rewrite(PROGRAM, mutants)), ('infected', '')):
            with open(os.path.join(directory, name), 'w', encoding='utf-8') as file:
                file.write(text)
        subprocess.run([*sys.argv[1:], '-std=c++20', '-w', 'a.cc', '-o', 'a'], cwd=directory, check=True)

        def output(**variables):
            return subprocess.check_output(['./a'], cwd=directory, env=variables, text=True)

        found = {(site.line, site.change): output(LOCKSTEP_MUTANT=str(number)) for number, site in mutants.items()}
        unmutated = output(LOCKSTEP_INFECTED='infected')
        with open(os.path.join(directory, 'infected'), encoding='utf-8') as file:
            infected = sorted(map(int, file.read().split()))
    checks = [('each mutant has its effect', found, EXPECTED), ('no mutant, no effect', unmutated, '2 < 13'),
              ('infections are recorded once', infected, list(mutants))]
    for number, (name, actual, expected) in enumerate(checks, 1):
        print(f'ok {number} - {name}' if actual == expected else f'not ok {number} - {name}\n# {actual}')
    print(f'1..{len(checks)}')


if __name__ == '__main__':
    main()
