"""scripts/coverage --untaken lists one-sided conditions, and code that was never executed."""

import runpy
import sys

from harness import ROOT

sys.path.insert(0, str(ROOT / 'scripts'))
untaken = runpy.run_path(str(ROOT / 'scripts/coverage'))['untaken']

PROGRAM = '''int Unused(int n) {
  return n > 0 ? 1 : 2;
}
template <class T> int Sign(T n) {
  if (n < 0) return -1;
  return 1;
}
int main(int count, char**) {
  if (count > 5) {
    count = count > 6 ? 1 : 2;
  }
  return count == 1 ? Sign(1) + Sign(-1L) : 3;
}
'''

# From `llvm-cov export` of LLVM 14, after a run without arguments.
SEGMENTS = [
    [1, 19, 0, 1, 1, 0], [2, 10, 0, 1, 1, 0], [2, 15, 0, 1, 0, 0], [2, 18, 0, 1, 1, 0], [2, 19, 0, 1, 0, 0],
    [2, 22, 0, 1, 1, 0], [2, 23, 0, 1, 0, 0], [3, 2, 0, 0, 0, 0], [4, 34, 2, 1, 1, 0], [5, 7, 2, 1, 1, 0],
    [5, 12, 2, 1, 0, 0], [5, 13, 1, 1, 0, 1], [5, 14, 1, 1, 1, 0], [5, 23, 2, 1, 0, 0], [5, 24, 1, 1, 0, 1],
    [6, 3, 1, 1, 1, 0], [6, 11, 2, 1, 0, 0], [7, 2, 0, 0, 0, 0], [8, 29, 1, 1, 1, 0], [9, 7, 1, 1, 1, 0],
    [9, 16, 1, 1, 0, 0], [9, 17, 0, 1, 0, 1], [9, 18, 0, 1, 1, 0], [10, 13, 0, 1, 1, 0], [10, 22, 0, 1, 0, 0],
    [10, 25, 0, 1, 1, 0], [10, 26, 0, 1, 0, 0], [10, 29, 0, 1, 1, 0], [10, 30, 0, 1, 0, 0], [11, 4, 1, 1, 0, 0],
    [12, 10, 1, 1, 1, 0], [12, 20, 1, 1, 0, 0], [12, 23, 1, 1, 1, 0], [12, 42, 1, 1, 0, 0], [12, 45, 0, 1, 1, 0],
    [12, 46, 1, 1, 0, 0], [13, 2, 0, 0, 0, 0]]
BRANCHES = [
    [2, 10, 2, 15, 0, 0, 0, 0, 4], [9, 7, 9, 16, 0, 1, 0, 0, 4], [10, 13, 10, 22, 0, 0, 0, 0, 4],
    [12, 10, 12, 20, 1, 0, 0, 0, 4], [5, 7, 5, 12, 0, 1, 0, 0, 4], [5, 7, 5, 12, 1, 0, 0, 0, 4]]


def listed(root, path):
    (root / path).parent.mkdir(parents=True)
    (root / path).write_text(PROGRAM)
    return list(untaken([{'filename': str(root / path), 'segments': SEGMENTS, 'branches': BRANCHES}], str(root)))


def test_lists_each_gap_once_and_adds_up_instantiations(tmp_path):
    assert listed(tmp_path, 'core/a.cc') == [
        'core/a.cc:1: never executed until line 3: int Unused(int n) {',
        'core/a.cc:9: never true: count > 5',
        'core/a.cc:9: never executed until line 11: if (count > 5) {',
        'core/a.cc:12: never false: count == 1',
        'core/a.cc:12: never executed: return count == 1 ? Sign(1) + Sign(-1L) : 3;',
    ]


def test_omits_code_that_is_not_simulated(tmp_path):
    assert listed(tmp_path, 'server/shell/a.cc') == []
