// The flags that say what to measure, and how flags are read. Only files that declare some include
// this: CLI11's header takes seconds to compile.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_SERIES_FLAGS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_SERIES_FLAGS_H_

#include <CLI/CLI.hpp>
#include <charconv>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/types.h"
#include "server/tools/bench/series.h"

namespace lockstep::server::bench {

inline absl::Status Invalid(const std::string& text) { return absl::InvalidArgumentError(text); }

template <class Number>
absl::StatusOr<Number> ParseNumber(const std::string& flag, std::string_view text, Number low,
                                   Number high) {
  Number number{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size() || number < low || number > high) {
    return Invalid(absl::StrCat(flag, ": '", std::string(text), "' is not a whole number from ",
                                low, " to ", high));
  }
  return number;
}

// At least `min`, and at most a day.
absl::StatusOr<Duration> ParseTime(const std::string& flag, const std::string& text, Duration min);

// Reads the text of a flag into `*into`.
template <class T>
absl::Status Take(absl::StatusOr<T> parsed, T* into) {
  if (!parsed.ok()) {
    return parsed.status();
  }
  *into = *std::move(parsed);
  return absl::OkStatus();
}

// The unparsed flags that both subcommands share.
struct SeriesArguments {
  std::string operations = "put";
  std::string concurrency = "64";
  std::optional<std::string> connections;
  std::optional<std::string> range_keys;
  std::optional<std::string> watchers;
  std::optional<std::string> leases;
  std::string rate = "0";
  std::string keys = "100000";
  std::string key_size = "20";
  std::string value_size = "256";
  std::string values = "random";
  std::string compact_every = "0";
  std::string distribution = "uniform";
  std::string warmup = "1s";
  std::string duration = "4s";
  std::string seed = "1";
  std::string timeout = "10s";
  std::string max_age = "1s";
  bool sessions = false;
  std::set<std::string> given;  // of the flags whose default depends on --op
};

void AddSeriesFlags(CLI::App& app, SeriesArguments* arguments);
absl::StatusOr<Series> MakeSeries(const SeriesArguments& arguments);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_SERIES_FLAGS_H_
