#include "sim/shell/test_output.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <iterator>
#include <regex>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "sim/program/program.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

constexpr std::size_t kLineBytesMax = 300;
constexpr std::ptrdiff_t kLastLinesShown = 12;
constexpr std::ptrdiff_t kTestLinesShown = 6;

using Lines = std::vector<std::string>;

// Removes the colors that some runners print even into a pipe.
std::string PlainLine(const std::string& line) {
  static const std::regex color("\x1b\\[[0-9;]*m");
  const std::string start = line.substr(0, 2 * kLineBytesMax);
  const std::string plain =
      start.find('\x1b') == std::string::npos ? start : std::regex_replace(start, color, "");
  return absl::StrReplaceAll(plain.substr(0, kLineBytesMax), {{"\t", "    "}, {"\r", ""}});
}

// Returns the name of the test if a common runner reports a failure with this line, or else "".
std::string FailedTestIn(const std::string& line) {
  static const std::array<std::pair<const char*, std::regex>, 8> runners = {{
      {"FAIL: ", std::regex(R"(^ *--- FAIL: (\S+))")},                        // go test
      {"::", std::regex(R"(^(?:FAILED|ERROR) (\S+::\S+))")},                  // pytest
      {": ", std::regex(R"(^(?:FAIL|ERROR): (\w+) \([\w.]+\))")},             // unittest
      {"not ok ", std::regex(R"(^ *not ok \d+ (?:- )?([^#]*[^# ])$)")},       // TAP, node --test
      {"FAILED", std::regex(R"(^(?:test (\S+) \.\.\.|(\S+ > .+)) FAILED)")},  // cargo, Gradle
      {"FAIL",
       std::regex(R"(^(?:\[  FAILED  \] (\S+\.\S+)| *\[FAIL\] (.*\S)))")},  // GoogleTest, Ginkgo
      {"<<< ", std::regex(R"(^\[ERROR\] (\S+) +(?:-- )?Time elapsed.*<<< )")},  // Maven
      {"● ", std::regex("^ *● (?!Console)(.+)")},                               // Jest
  }};
  for (const auto& [mark, pattern] : runners) {
    if (std::smatch match;
        line.find(mark) != std::string::npos && std::regex_search(line, match, pattern)) {
      return match[1].matched ? match[1] : match[2];
    }
  }
  return "";
}

// Ginkgo and pytest print the message long before they name the test.
bool IsMarkedMessage(const std::string& line) {
  return line.starts_with("  [FAILED] ") || line.starts_with("E   ");
}

// A Go test logs and fails in the same format, so this takes its last entry that has a text. The entries follow the
// line `test`, or with -v precede it.
std::string GoMessageAt(const Lines& lines, Lines::const_iterator test) {
  static const std::regex entry(R"(^ +(?:\w+_test\.go:\d+:|Error:) +(\S.*))");
  const auto is_indented = [](const std::string& line) { return line.starts_with(' '); };
  const auto first = std::find_if_not(std::make_reverse_iterator(test), lines.rend(), is_indented);
  const auto last = std::find_if_not(test + 1, lines.end(), is_indented);
  for (auto line = std::make_reverse_iterator(last); line != first; ++line) {
    if (std::smatch match; std::regex_search(*line, match, entry)) {
      return match[1];
    }
  }
  return last != lines.end() && last->starts_with("panic: ") ? *last : "";
}

// `test` is the line that names the first failed test, or the end.
std::string MessageIn(const Lines& lines, Lines::const_iterator test) {
  // Those of pytest, Ginkgo, TAP and Go's panics, and the exceptions of Python, Java and Node.js.
  static const std::regex error(
      R"(^(?:E   |  \[FAILED\] | +error: (?![|>])|(?=panic: )| *(?=[\w.$]*(?:Error|Exception)(?: \[\w+\])?: ))(.+))");
  const auto message_at = [&lines](Lines::const_iterator line) -> std::string {
    if (std::smatch match; std::regex_search(*line, match, error)) {
      return match[1];
    }
    const bool precedes_message =
        absl::StrContains(*line, " panicked at ") || line->ends_with("error: |-");
    return precedes_message && line + 1 != lines.end() ? line[1] : "";
  };
  if (test != lines.end() && absl::StrContains(*test, "--- FAIL: ")) {
    return GoMessageAt(lines, test);
  }
  // Before that, the program may have logged errors that it has survived.
  const auto from =
      test == lines.end() ? test - std::min(std::ssize(lines), kLastLinesShown) : test;
  const auto marked = std::find_if(lines.begin(), from, IsMarkedMessage);
  for (auto line = marked; line != lines.end(); ++line) {
    if (std::string message = message_at(line); !message.empty()) {
      return message;
    }
  }
  const auto last = std::find_if(lines.rbegin(), lines.rend(), [](const std::string& line) {
    return !line.starts_with("exit status ") && !line.starts_with("make: ");
  });
  return test == lines.end() && last != lines.rend() ? *last : "";
}

void AppendLines(Lines::const_iterator first, Lines::const_iterator end, std::string* text) {
  for (; first != end; ++first) {
    absl::StrAppend(text, "\n| ", Printable(*first));
  }
}

}  // namespace

std::string WithOutput(std::string verdict, const std::string& output, bool has_exited) {
  if (verdict.empty()) {
    return verdict;
  }
  Lines lines = absl::StrSplit(output, '\n', absl::SkipWhitespace());
  std::ranges::transform(lines, lines.begin(), PlainLine);
  const auto last_lines = lines.end() - std::min(std::ssize(lines), kLastLinesShown);
  const auto test = std::ranges::find_if(
      lines, [](const std::string& line) { return !FailedTestIn(line).empty(); });
  if (test != lines.end()) {
    absl::StrAppend(&verdict, kFirstFailedTest, Printable(FailedTestIn(*test)));
  }
  const auto message = std::find_if(lines.begin(), test, IsMarkedMessage);
  if (message < last_lines) {
    AppendLines(message, message + std::min(kTestLinesShown, last_lines - message), &verdict);
    verdict += last_lines - message > kTestLinesShown ? "\n| ..." : "";
  }
  AppendLines(last_lines, lines.end(), &verdict);
  if (const std::string text = has_exited ? MessageIn(lines, test) : ""; !text.empty()) {
    absl::StrAppend(&verdict, kMessageLine, absl::StripAsciiWhitespace(Printable(text)));
  }
  return verdict;
}

}  // namespace lockstep::sim
