// Flags and argument parsers that several lockstepctl commands share. Errors are InvalidArgument, and begin with
// `what` or `command`.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_FLAGS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_FLAGS_H_

#include <CLI/CLI.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "core/kv/types.h"
#include "core/types.h"

namespace lockstep::server::ctl {

absl::Status Invalid(const std::string& text);

// Returns `result`, with "WHAT: " in front of an error's message.
absl::Status Annotate(const std::string& what, const absl::Status& result);
template <class T>
absl::StatusOr<T> Annotate(const std::string& what, absl::StatusOr<T> result) {
  return result.ok() ? std::move(result) : Annotate(what, result.status());
}

// Parses a positive duration: "5s", "1m30s", or "5" for seconds.
absl::StatusOr<Duration> ParseTime(const std::string& what, const std::string& text);
// Parses a positive duration, and rounds it up to whole seconds.
absl::StatusOr<std::int64_t> ParseSeconds(const std::string& what, const std::string& text);
absl::StatusOr<std::uint64_t> ParseNumber(const std::string& what, const std::string& text,
                                          std::uint64_t low, std::uint64_t high);
absl::StatusOr<NodeId> ParseNodeId(const std::string& what, const std::string& text);
// Returns the index of `text` in `choices`, ignoring case.
absl::StatusOr<std::size_t> ParseChoice(const std::string& what, const std::string& text,
                                        const std::vector<std::string>& choices);
// Parses a revision or another positive number. Returns 0 if `text` is unset.
absl::StatusOr<std::int64_t> ParseRevision(const std::string& what,
                                           const std::optional<std::string>& text);
// Parses a hexadecimal lease ID. Returns 0 if `text` is unset.
absl::StatusOr<std::int64_t> ParseLease(const std::string& what,
                                        const std::optional<std::string>& text);

// Prompts on the terminal without echo, twice if `confirms`. Without a terminal, reads one line of standard input.
absl::StatusOr<std::string> ReadPassword(const std::string& prompt, bool confirms);

struct WordsAndProgram {
  std::vector<std::string> words;
  std::vector<std::string> program;
};
// Splits "WORD... -- PROGRAM ARGUMENT...". A "--" after fewer than `words_min` words only escapes words that begin
// with a dash, and the program follows the next one.
WordsAndProgram SplitProgram(std::vector<std::string> all, std::size_t words_min);

// The flags that extend a KEY argument to a range.
struct RangeFlags {
  bool prefix = false;
  bool from_key = false;
  bool all = false;
  std::optional<std::string> range_end;

  // Binds the flags to this object, which must outlive the parsing.
  void AddTo(CLI::App& app);

  bool given() const { return prefix || from_key || all || range_end; }

  // Returns one range for each of `keys`, or the range of --all.
  absl::StatusOr<std::vector<kv::KeyRange>> Resolve(const std::string& command,
                                                    const std::vector<std::string>& keys) const;
  // Works like Resolve(), but rejects more than one key.
  absl::StatusOr<kv::KeyRange> ResolveOne(const std::string& command,
                                          const std::vector<std::string>& keys) const;
};

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_FLAGS_H_
