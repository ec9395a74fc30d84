#include "core/base/parsing.h"

#include <algorithm>
#include <cstddef>
#include <limits>
#include <string_view>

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

void AppendUtf8(char32_t c, std::string* text) {
  const auto tail = [&](int shift) {
    text->push_back(static_cast<char>(0x80 | (c >> shift & 0x3F)));
  };
  if (c < 0x80) {
    text->push_back(static_cast<char>(c));
  } else if (c < 0x800) {
    text->push_back(static_cast<char>(0xC0 | c >> 6));
    tail(0);
  } else if (c < 0x10000) {
    text->push_back(static_cast<char>(0xE0 | c >> 12));
    tail(6);
    tail(0);
  } else {
    text->push_back(static_cast<char>(0xF0 | c >> 18));
    tail(12);
    tail(6);
    tail(0);
  }
}

std::string FromUtf16(std::string_view bytes, bool big_endian) {
  std::string text;
  const auto unit_at = [&](std::size_t i) -> char32_t {
    const auto first = static_cast<unsigned char>(bytes[i]);
    const auto second = static_cast<unsigned char>(bytes[i + 1]);
    return big_endian ? static_cast<char32_t>(first << 8 | second)
                      : static_cast<char32_t>(second << 8 | first);
  };
  for (std::size_t i = 0; i + 1 < bytes.size(); i += 2) {
    char32_t c = unit_at(i);
    if (c >= 0xD800 && c < 0xE000) {
      const char32_t low = c < 0xDC00 && i + 3 < bytes.size() ? unit_at(i + 2) : 0;
      const bool pair = low >= 0xDC00 && low < 0xE000;
      c = pair ? 0x10000 + ((c - 0xD800) << 10) + (low - 0xDC00) : 0xFFFD;
      i += pair ? 2 : 0;
    }
    AppendUtf8(c, &text);
  }
  if (bytes.size() % 2 != 0) {
    AppendUtf8(0xFFFD, &text);
  }
  return text;
}

std::string ToUtf8WithoutBom(std::string_view bytes) {
  constexpr std::string_view kUtf8Mark = "\xEF\xBB\xBF";
  if (bytes.substr(0, 3) == kUtf8Mark) {
    return std::string(bytes.substr(3));
  }
  const std::string_view mark = bytes.substr(0, 2);
  if (mark == "\xFF\xFE" || mark == "\xFE\xFF") {
    return FromUtf16(bytes.substr(2), mark == "\xFE\xFF");
  }
  return std::string(bytes);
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

std::string DecodeText(std::string_view bytes) {
  std::string text = ToUtf8WithoutBom(bytes);
  if (text.find('\n') == std::string::npos) {
    std::replace(text.begin(), text.end(), '\r', '\n');
  }
  return text;
}

std::size_t Utf8Length(std::string_view bytes) {
  const auto at = [bytes](std::size_t i) -> unsigned {
    return i < bytes.size() ? static_cast<unsigned char>(bytes[i]) : 0;
  };
  const auto tail = [&at](std::size_t i) { return at(i) >= 0x80 && at(i) <= 0xBF; };
  const unsigned first = at(0);
  if (bytes.empty()) {
    return 0;
  }
  if (first < 0x80) {
    return 1;
  }
  if (first >= 0xC2 && first <= 0xDF) {
    return tail(1) ? 2 : 0;
  }
  if (first >= 0xE0 && first <= 0xEF) {
    const unsigned low = first == 0xE0 ? 0xA0 : 0x80;
    const unsigned high = first == 0xED ? 0x9F : 0xBF;
    return at(1) >= low && at(1) <= high && tail(2) ? 3 : 0;
  }
  if (first >= 0xF0 && first <= 0xF4) {
    const unsigned low = first == 0xF0 ? 0x90 : 0x80;
    const unsigned high = first == 0xF4 ? 0x8F : 0xBF;
    return at(1) >= low && at(1) <= high && tail(2) && tail(3) ? 4 : 0;
  }
  return 0;
}

bool IsUtf8(std::string_view bytes) {
  while (!bytes.empty()) {
    const std::size_t length = Utf8Length(bytes);
    if (length == 0) {
      return false;
    }
    bytes.remove_prefix(length);
  }
  return true;
}

}  // namespace lockstep
