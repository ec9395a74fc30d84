"""Checks that the mutants of scripts/generated-mutants compile, and have their effect only when selected."""

import os
import sys

import pytest

from harness import ROOT, run

sys.path.insert(0, str(ROOT / 'scripts'))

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
MUTANTS = dict(enumerate(find_sites('a.cc', PROGRAM), 1))


@pytest.fixture(scope='module')
def program(tmp_path_factory):
    directory = tmp_path_factory.mktemp('program')
    (directory / 'mutant_switch.h').write_text(SWITCH)
    (directory / 'a.cc').write_text(rewrite(PROGRAM, MUTANTS))
    run(*os.environ.get('CXX', 'c++').split(), '-std=c++20', '-w', 'a.cc', '-o', 'a', cwd=directory)
    return directory / 'a'


def test_each_mutant_has_its_effect(program):
    assert {(site.line, site.change): run(program, env={'LOCKSTEP_MUTANT': number}).stdout
            for number, site in MUTANTS.items()} == EXPECTED


def test_unselected_mutants_have_no_effect(program):
    assert run(program, env={'LOCKSTEP_INFECTED': os.devnull}).stdout == '2 < 13'


def test_infections_are_recorded_once(program, tmp_path):
    run(program, env={'LOCKSTEP_INFECTED': tmp_path / 'infected'})
    assert sorted(map(int, (tmp_path / 'infected').read_text().split())) == list(MUTANTS)
