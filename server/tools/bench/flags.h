// Declares flags and parses their values. Errors are InvalidArgument, and name the flag.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_FLAGS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_FLAGS_H_

#include <CLI/CLI.hpp>
#include <charconv>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/base/parsing.h"
#include "core/types.h"
#include "storage/status.h"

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

// Parses a list such as "1,100,10000".
template <class Number>
absl::StatusOr<std::vector<Number>> ParseNumbers(const std::string& flag, const std::string& text,
                                                 Number min, Number max) {
  std::vector<Number> numbers;
  for (const absl::string_view part : absl::StrSplit(text, ',')) {
    LOCKSTEP_ASSIGN_OR_RETURN(numbers.emplace_back(),
                              ParseNumber<Number>(flag, std::string(part), min, max));
  }
  return numbers;
}

inline absl::StatusOr<Duration> ParseTime(const std::string& flag, const std::string& text,
                                          Duration min) {
  const std::optional<Duration> time = ParseDuration(text, Seconds(1));
  if (!time || *time < min || *time > Seconds(86'400)) {
    return Invalid(absl::StrCat(flag, ": '", text, "' is not a duration such as 500ms or 10s"));
  }
  return *time;
}

// Parses a flag with two possible values.
inline absl::StatusOr<bool> ParseChoice(const char* flag, const std::string& text,
                                        const char* if_false, const char* if_true) {
  if (text != if_false && text != if_true) {
    return Invalid(absl::StrCat(flag, ": '", text, "' is neither ", if_false, " nor ", if_true));
  }
  return text == if_true;
}

// The help shows the initial `*value` as the default, unless it is empty.
inline CLI::Option* AddOption(CLI::App& app, const char* flag, const char* type, std::string* value,
                              const std::string& help) {
  return app.add_option(flag, *value, help)->type_name(type)->default_str(*value);
}

inline void AddOption(CLI::App& app, const char* flag, const char* type,
                      std::optional<std::string>* value, const std::string& help) {
  app.add_option(flag, *value, help)->type_name(type);
}

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_FLAGS_H_
