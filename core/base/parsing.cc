#include "core/base/parsing.h"

#include <utf8cpp/utf8.h>

#include <algorithm>
#include <cstddef>
#include <limits>
#include <string_view>

#include "absl/strings/str_cat.h"

namespace lockstep {
namespace {

constexpr std::uint64_t kInt64Max = std::numeric_limits<std::int64_t>::max();

bool IsDigit(char c) { return c >= '0' && c <= '9'; }

// An exact decimal number: whole + fraction / scale.
struct Decimal {
  std::uint64_t whole = 0;
  std::uint64_t fraction = 0;
  std::uint64_t scale = 1;

  // Multiplies by `unit`, rounding down. Returns nullopt above kInt64Max.
  std::optional<std::uint64_t> Times(std::uint64_t unit) const {
    // `fraction` is below 10^9, and no unit above 2^47.
    const std::uint64_t part = unit / scale * fraction + unit % scale * fraction / scale;
    if (unit != 0 && (whole > kInt64Max / unit || whole * unit > kInt64Max - part)) {
      return std::nullopt;
    }
    return whole * unit + part;
  }
};

// Consumes a number from the front of `text`.
std::optional<Decimal> ConsumeDecimal(std::string_view* text) {
  Decimal amount;
  std::size_t digits = 0;
  for (; digits < text->size() && IsDigit((*text)[digits]); ++digits) {
    const auto digit = static_cast<std::uint64_t>((*text)[digits] - '0');
    if (amount.whole > (kInt64Max - digit) / 10) {
      return std::nullopt;
    }
    amount.whole = amount.whole * 10 + digit;
  }
  if (digits == 0) {
    return std::nullopt;
  }
  text->remove_prefix(digits);
  if (text->empty() || text->front() != '.') {
    return amount;
  }
  text->remove_prefix(1);
  for (digits = 0; digits < text->size() && IsDigit((*text)[digits]); ++digits) {
    if (amount.scale < 1'000'000'000) {
      amount.scale *= 10;
      amount.fraction = amount.fraction * 10 + static_cast<std::uint64_t>((*text)[digits] - '0');
    }
  }
  if (digits == 0) {
    return std::nullopt;
  }
  text->remove_prefix(digits);
  return amount;
}

// Consumes `text` up to the next digit, and returns that prefix in lower case without spaces.
std::string ConsumeUnit(std::string_view* text) {
  const auto end = std::find_if(text->begin(), text->end(), [](char c) { return IsDigit(c); });
  std::string unit = LowerCase(text->substr(0, static_cast<std::size_t>(end - text->begin())));
  text->remove_prefix(unit.size());
  unit.erase(std::remove(unit.begin(), unit.end(), ' '), unit.end());
  return unit;
}

struct NamedUnit {
  const char* name;
  std::uint64_t size;
};

constexpr NamedUnit kTimeUnits[] = {{"ns", 1},
                                    {"us", 1'000},
                                    {"\xC2\xB5s", 1'000},  // the micro sign
                                    {"ms", 1'000'000},
                                    {"s", 1'000'000'000},
                                    {"m", 60'000'000'000},
                                    {"h", 3'600'000'000'000},
                                    {"d", 86'400'000'000'000}};
constexpr NamedUnit kSizeUnits[] = {{"b", 1},
                                    {"kb", 1'000},
                                    {"mb", 1'000'000},
                                    {"gb", 1'000'000'000},
                                    {"tb", 1'000'000'000'000},
                                    {"kib", std::uint64_t{1} << 10},
                                    {"mib", std::uint64_t{1} << 20},
                                    {"gib", std::uint64_t{1} << 30},
                                    {"tib", std::uint64_t{1} << 40}};

template <std::size_t kCount>
std::optional<std::uint64_t> FindUnit(const std::string& name, const NamedUnit (&units)[kCount]) {
  for (const NamedUnit& unit : units) {
    if (name == unit.name) {
      return unit.size;
    }
  }
  return std::nullopt;
}

}  // namespace

std::optional<Duration> ParseDuration(std::string_view text, Duration unit) {
  std::uint64_t sum = 0;
  bool first = true;
  do {
    const std::optional<Decimal> amount = ConsumeDecimal(&text);
    if (!amount) {
      return std::nullopt;
    }
    const std::string name = ConsumeUnit(&text);
    const bool is_bare_number = first && name.empty() && text.empty();
    const std::optional<std::uint64_t> size =
        is_bare_number ? static_cast<std::uint64_t>(unit.ns) : FindUnit(name, kTimeUnits);
    const std::optional<std::uint64_t> part = size ? amount->Times(*size) : std::nullopt;
    if (!part || *part > kInt64Max - sum) {
      return std::nullopt;
    }
    sum += *part;
    first = false;
  } while (!text.empty());
  return Duration{static_cast<std::int64_t>(sum)};
}

std::optional<std::uint64_t> ParseBytes(std::string_view text, std::uint64_t unit) {
  const std::optional<Decimal> amount = ConsumeDecimal(&text);
  if (!amount) {
    return std::nullopt;
  }
  const std::string name = ConsumeUnit(&text);
  const std::optional<std::uint64_t> size = name.empty() ? unit : FindUnit(name, kSizeUnits);
  return size && text.empty() ? amount->Times(*size) : std::nullopt;
}

std::optional<bool> ParseSwitch(std::string_view text) {
  const std::string word = LowerCase(text);
  if (word == "on" || word == "true" || word == "yes" || word == "1") {
    return true;
  }
  if (word == "off" || word == "false" || word == "no" || word == "0") {
    return false;
  }
  return std::nullopt;
}

std::string LowerCase(std::string_view text) {
  std::string lower(text);
  for (char& c : lower) {
    c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  }
  return lower;
}

absl::StatusOr<std::string> DecodeText(std::string_view bytes, const std::string& name,
                                       std::uint64_t first_line) {
  const std::string_view valid(bytes.begin(),
                               utf8::find_invalid(bytes.begin(), std::ranges::find(bytes, '\0')));
  if (valid.size() < bytes.size()) {
    const std::uint64_t line =
        first_line + static_cast<std::uint64_t>(std::ranges::count(valid, '\n'));
    return absl::InvalidArgumentError(
        absl::StrCat(name, ":", line, ": the text is not UTF-8: save it as UTF-8"));
  }
  return std::string(
      bytes.substr(utf8::starts_with_bom(bytes.begin(), bytes.end()) ? sizeof(utf8::bom) : 0));
}

std::size_t Utf8Length(std::string_view bytes) {
  for (std::size_t length = 1; length <= std::min<std::size_t>(bytes.size(), 4); ++length) {
    if (IsUtf8(bytes.substr(0, length))) {
      return length;
    }
  }
  return 0;
}

bool IsUtf8(std::string_view bytes) { return utf8::is_valid(bytes.begin(), bytes.end()); }

}  // namespace lockstep
