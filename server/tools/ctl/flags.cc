#include "server/tools/ctl/flags.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/base/parsing.h"
#include "server/shell/config/rows.h"
#include "server/tools/ctl/import/requests.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

// Reads a line of standard input, without its line ending. Returns nullopt at the end of the input.
std::optional<std::string> ReadLine() {
  std::string line;
  char byte = 0;
  // Byte by byte: the rest of the input belongs to the command.
  while (read(STDIN_FILENO, &byte, 1) == 1 && byte != '\n') {
    line += byte;
  }
  if (line.ends_with('\r')) {
    line.pop_back();
  }
  return line.empty() && byte != '\n' ? std::nullopt : std::optional(line);
}

}  // namespace

absl::Status Invalid(const std::string& text) { return absl::InvalidArgumentError(text); }

absl::Status Annotate(const std::string& what, const absl::Status& result) {
  return result.ok() ? result : Invalid(absl::StrCat(what, ": ", result.message()));
}

absl::StatusOr<Duration> ParseTime(const std::string& what, const std::string& text) {
  const std::optional<Duration> time = ParseDuration(text, Seconds(1));
  if (!time || *time < Milliseconds(1) || *time > Seconds(86'400'000)) {
    return Invalid(
        absl::StrCat(what, ": '", text, "' is not a positive duration such as 500ms or 10s"));
  }
  return *time;
}

absl::StatusOr<std::int64_t> ParseSeconds(const std::string& what, const std::string& text) {
  LOCKSTEP_ASSIGN_OR_RETURN(const Duration time, ParseTime(what, text));
  return (time.ns + Seconds(1).ns - 1) / Seconds(1).ns;
}

absl::StatusOr<std::uint64_t> ParseNumber(const std::string& what, const std::string& text,
                                          std::uint64_t low, std::uint64_t high) {
  return Annotate(what, server::ParseNumber(text, low, high));
}

absl::StatusOr<NodeId> ParseNodeId(const std::string& what, const std::string& text) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t id, ParseNumber(what, text, 1, INT64_MAX));
  return NodeId{id};
}

absl::StatusOr<std::size_t> ParseChoice(const std::string& what, const std::string& text,
                                        const std::vector<std::string>& choices) {
  const auto found = std::find(choices.begin(), choices.end(), LowerCase(text));
  if (found == choices.end()) {
    return Invalid(
        absl::StrCat(what, ": '", text, "' is not one of ", absl::StrJoin(choices, ", ")));
  }
  return static_cast<std::size_t>(found - choices.begin());
}

absl::StatusOr<std::int64_t> ParseRevision(const std::string& what,
                                           const std::optional<std::string>& text) {
  if (!text) {
    return 0;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t number, ParseNumber(what, *text, 1, INT64_MAX));
  return static_cast<std::int64_t>(number);
}

absl::StatusOr<std::int64_t> ParseLease(const std::string& what,
                                        const std::optional<std::string>& text) {
  return text ? Annotate(what, ReadLease(*text)) : 0;
}

absl::StatusOr<std::string> ReadPassword(const std::string& prompt, bool confirms) {
  if (isatty(STDIN_FILENO) == 0) {
    const std::optional<std::string> line = ReadLine();
    if (!line) {
      return absl::InvalidArgumentError("no password on standard input: give it as the first line");
    }
    return DecodeText(*line, "standard input");
  }
  const auto read_hidden = [](const std::string& text) {
    const char* const typed =
        getpass(text.c_str());  // NOLINT(concurrency-mt-unsafe): no thread runs yet
    return std::string(typed == nullptr ? "" : typed);
  };
  std::string password = read_hidden(prompt + ": ");
  if (confirms && read_hidden("Repeat the password: ") != password) {
    return absl::InvalidArgumentError("the passwords differ");
  }
  return DecodeText(password, "the terminal");
}

WordsAndProgram SplitProgram(std::vector<std::string> all, std::size_t words_min) {
  const std::string kSeparator = "--";
  auto separator = std::find(all.begin(), all.end(), kSeparator);
  if (separator != all.end() && static_cast<std::size_t>(separator - all.begin()) < words_min) {
    separator = std::find(all.erase(separator), all.end(), kSeparator);
  }
  WordsAndProgram split{.words = {all.begin(), separator}, .program = {}};
  if (separator != all.end()) {
    split.program.assign(separator + 1, all.end());
  }
  return split;
}

void RangeFlags::AddTo(CLI::App& app) {
  app.add_flag("--prefix", prefix, "Select all keys that begin with KEY.");
  app.add_flag("--from-key", from_key, "Select all keys greater than or equal to KEY.");
  app.add_option("--range-end", range_end, "Exclusive end of the range that starts at KEY.")
      ->type_name("KEY");
  app.add_flag("--all", all, "Select all keys; takes no KEY.");
}

absl::StatusOr<std::vector<kv::KeyRange>> RangeFlags::Resolve(
    const std::string& command, const std::vector<std::string>& keys) const {
  if (prefix + from_key + all + range_end.has_value() > 1) {
    return Invalid(command +
                   ": --prefix, --from-key, --range-end and --all are mutually exclusive");
  }
  if (all != keys.empty()) {
    return Invalid(command + (all ? ": --all takes no KEY" : ": expected a KEY"));
  }
  std::vector<kv::KeyRange> ranges;
  if (all) {
    ranges.push_back(KeysFrom(""));
  }
  for (const std::string& key : keys) {
    ranges.push_back(prefix      ? KeysWithPrefix(key)
                     : from_key  ? KeysFrom(key)
                     : range_end ? kv::KeyRange{key, *range_end}
                                 : kv::KeyRange{key, ""});
  }
  if (range_end && *range_end <= keys.front()) {
    return Invalid(command + ": --range-end must be greater than KEY");
  }
  return ranges;
}

absl::StatusOr<kv::KeyRange> RangeFlags::ResolveOne(const std::string& command,
                                                    const std::vector<std::string>& keys) const {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<kv::KeyRange> ranges, Resolve(command, keys));
  if (ranges.size() > 1) {
    return Invalid(command + ": expected one KEY with these flags");
  }
  return ranges.front();
}

}  // namespace lockstep::server::ctl
