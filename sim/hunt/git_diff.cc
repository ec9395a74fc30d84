#include "sim/hunt/git_diff.h"

#include <cstdio>
#include <limits>
#include <stdexcept>

#include "absl/strings/str_split.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

constexpr char kSourcePatterns[] = " -- '*.[ch]' '*.cc' '*.hh' '*.[chi]pp' '*.[ch]xx' '*.inc'";

// Returns the lines that git prints. Its errors go to standard error.
std::vector<std::string> Git(const std::string& arguments, const std::string& error) {
  std::FILE* const pipe = popen(("git -c core.quotePath=false " + arguments).c_str(), "r");
  std::string output;
  for (int c = 0; pipe != nullptr && (c = std::getc(pipe)) != EOF;) {
    output += static_cast<char>(c);
  }
  if (pipe == nullptr || pclose(pipe) != 0) {
    throw std::runtime_error("--changed-since: " + error);
  }
  return absl::StrSplit(output, '\n', absl::SkipEmpty());
}

}  // namespace

GitDiff DiffSince(const std::string& commit) {
  GitDiff diff;
  diff.root = Git("rev-parse --show-toplevel", "git finds no working tree here").at(0);
  const std::string id =
      Git("rev-parse --quiet --verify --end-of-options " + ShellQuoted(commit + "^{commit}"),
          "this repository has no commit '" + commit + "'")
          .at(0);
  const std::string in_root = "-C " + ShellQuoted(diff.root);
  const std::string error = "git cannot compare the working tree with '" + commit + "'";
  // The options override the user's configuration. With the indicator, no added line looks like a header.
  const std::string command =
      " diff --no-ext-diff --no-textconv --no-color --no-prefix --find-renames --diff-filter=d "
      "--unified=0 --inter-hunk-context=0 --output-indicator-new='>' --ignore-blank-lines "
      "-I'^[[:blank:]]*//' --merge-base ";
  std::string path;
  for (const std::string& line : Git(in_root + command + id + kSourcePatterns, error)) {
    if (line.starts_with("+++ ")) {
      path = line.substr(4, line.find('\t') - 4);  // a tab follows a path with spaces
    } else if (Hunk hunk{.count = 1};
               std::sscanf(line.c_str(), "@@ -%*s +%zu,%zu", &hunk.first, &hunk.count) > 0) {
      diff.files[path].push_back(hunk);
    }
  }
  for (const std::string& untracked :
       Git(in_root + " ls-files --others --exclude-standard" + kSourcePatterns, error)) {
    diff.files[untracked] = {{.first = 1, .count = std::numeric_limits<int>::max()}};
  }
  return diff;
}

}  // namespace lockstep::sim
