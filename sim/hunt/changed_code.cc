#include "sim/hunt/changed_code.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <stdexcept>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/strip.h"
#include "sim/hunt/git_diff.h"
#include "sim/hunt/line_table.h"

namespace lockstep::sim {
namespace {

// The statements and functions of a source file, recognized by indentation. Line tables do not have them.
class SourceOutline {
 public:
  explicit SourceOutline(const std::string& path) {
    std::ifstream file(path);
    for (std::string line; std::getline(file, line);) {
      line.erase(std::min(line.size(), line.find("//")));
      const std::string text(absl::StripAsciiWhitespace(line));
      const bool is_blank = text.empty() || text == "{" || text[0] == '#';
      lines_.push_back({text, is_blank ? std::string::npos : line.find(text)});
    }
  }

  std::size_t last() const { return lines_.size() - 1; }

  // False for a closing brace, whose code may run only during an exception.
  bool HasWords(std::size_t line) const {
    return line <= last() && std::ranges::any_of(lines_[line].text, absl::ascii_isalnum);
  }

  // Returns the first line of the outermost function or variable that contains `line`, or 0.
  std::size_t FunctionOf(std::size_t line) const {
    std::size_t function = 0;
    for (std::size_t indent = std::string::npos; line > 0 && indent > 0; --line) {
      if (lines_[line].indent < indent) {
        indent = lines_[line].indent;
        function = lines_[line].text.find_first_of("(=") == std::string::npos ? function : line;
      }
    }
    return function;
  }

  std::string NameOf(std::size_t function) const {
    const std::string& text = lines_[function].text;
    const std::string head(absl::StripAsciiWhitespace(text.substr(0, text.find_first_of("(="))));
    return head.substr(head.find_last_of(" *&") + 1);
  }

  // Returns the lines of the statement that contains `line`, and of its block.
  Hunk StatementOf(std::size_t line) const {
    std::size_t first = line;
    while (FunctionOf(line) != 0 && first > FunctionOf(line) && !EndsStatement(first - 1)) {
      --first;
    }
    std::size_t end = line + 1;
    while (FunctionOf(line) != 0 && end <= last() && lines_[end].indent > lines_[first].indent) {
      ++end;
    }
    return {.first = first, .count = end - first};
  }

 private:
  struct Line {
    std::string text;
    std::size_t indent = std::string::npos;  // npos if blank
  };

  bool EndsStatement(std::size_t line) const {
    const std::string text(absl::StripSuffix(lines_[line].text, ","));
    return lines_[line].indent == std::string::npos || text.empty() ||
           std::string_view(";{}:").find(text.back()) != std::string_view::npos;
  }

  std::vector<Line> lines_ = {{}};  // from 1
};

// Returns the lines with code that stand for a hunk (see ChangedCode::lines).
std::set<std::size_t> LinesOf(const Hunk& hunk, const SourceOutline& source,
                              const LineTable& table) {
  std::set<std::size_t> lines;
  const auto add_statement = [&](std::size_t line) {
    const Hunk statement = source.StatementOf(line);
    for (std::size_t each = statement.first; each < statement.first + statement.count; ++each) {
      if (table.contains(each)) {
        lines.insert(each);
      }
    }
  };
  for (std::size_t line = hunk.first; line < hunk.first + hunk.count && line <= source.last();
       ++line) {
    add_statement(line);
  }
  if (lines.empty()) {
    add_statement(source.FunctionOf(std::min(hunk.first, source.last())));
  }
  return lines;
}

}  // namespace

ChangedCode FindChangedCode(const std::string& commit) {
  const GitDiff diff = DiffSince(commit);
  std::map<std::string, LineTable> tables;
  for (const auto& [path, hunks] : diff.files) {
    tables[path] = {};
  }
  ReadLineTables(diff.root, &tables);

  ChangedCode code;
  for (auto& [path, table] : tables) {
    const std::string file = diff.root + "/" + path;
    if (!table.empty() && std::filesystem::last_write_time(file) >
                              std::filesystem::last_write_time("/proc/self/exe")) {
      throw std::runtime_error("--changed-since: " + path +
                               " is newer than this program; build it again");
    }
    const SourceOutline source(file);
    std::erase_if(table, [&](const auto& row) { return !source.HasWords(row.first); });
    std::set<std::size_t> numbers;
    for (const Hunk& hunk : diff.files.at(path)) {
      numbers.merge(LinesOf(hunk, source, table));
    }
    for (const std::size_t number : numbers) {
      code.lines.push_back({path, number, source.NameOf(source.FunctionOf(number)), table[number]});
    }
    if (numbers.empty()) {
      code.files_without_code.push_back(path);
    }
  }
  return code;
}

}  // namespace lockstep::sim
