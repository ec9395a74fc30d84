// Asks git which lines of C and C++ source files have changed.

#ifndef LOCKSTEP_SIM_HUNT_GIT_DIFF_H_
#define LOCKSTEP_SIM_HUNT_GIT_DIFF_H_

#include <cstddef>
#include <map>
#include <string>
#include <vector>

namespace lockstep::sim {

// Lines of the working tree, numbered from 1. If `count` is 0, lines were deleted after `first`.
struct Hunk {
  std::size_t first = 0;
  std::size_t count = 0;
};

struct GitDiff {
  std::string root;                                // of the working tree
  std::map<std::string, std::vector<Hunk>> files;  // by path from `root`
};

// Compares the current directory's working tree, including untracked files, with the merge base of `commit` and HEAD.
// Ignores changes of comments and of blank lines. Throws std::runtime_error if git fails.
GitDiff DiffSince(const std::string& commit);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_GIT_DIFF_H_
