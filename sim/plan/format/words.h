// Parses the words of a plan's lines. All functions throw BadLine for invalid text.

#ifndef LOCKSTEP_SIM_PLAN_FORMAT_WORDS_H_
#define LOCKSTEP_SIM_PLAN_FORMAT_WORDS_H_

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "core/types.h"

namespace lockstep::sim {

using LineWords = std::vector<std::string>;

// A parse error, caught by ReadPlan().
struct BadLine {
  std::string why;
};

template <class Number = std::uint64_t>
Number ReadNumber(const std::string& text) {
  Number number = 0;
  const char* end = text.data() + text.size();
  const std::from_chars_result result = std::from_chars(text.data(), end, number);
  if (result.ec != std::errc() || result.ptr != end) {
    throw BadLine{"\"" + text + "\" is not a number in range"};
  }
  return number;
}

// Parses seconds with up to six decimals.
inline Duration ReadDuration(const std::string& text) {
  if (text.find_first_not_of("0123456789.") != std::string::npos) {
    throw BadLine{"\"" + text + "\" is not a time: write seconds without a unit, such as 1.5"};
  }
  const std::size_t point = std::min(text.find('.'), text.size());
  const std::string decimals = text.substr(std::min(point + 1, text.size()));
  if (decimals.size() > 6) {
    throw BadLine{"\"" + text + "\" has more than six decimals"};
  }
  const std::string micros = decimals + std::string(6 - decimals.size(), '0');
  const auto seconds = ReadNumber<std::uint32_t>(text.substr(0, point));
  return Seconds(seconds) + Microseconds(ReadNumber<std::uint32_t>(micros));
}

inline std::vector<std::uint64_t> ReadNumbers(const std::string& text) {
  std::vector<std::uint64_t> numbers;
  for (const absl::string_view part : absl::StrSplit(text, ',', absl::SkipEmpty())) {
    numbers.push_back(ReadNumber(std::string(part)));
  }
  return numbers;
}

// Parses bytes that are escaped as in C.
inline std::string ReadBytes(const std::string& text) {
  std::string bytes;
  if (std::string error; !absl::CUnescape(text, &bytes, &error)) {
    throw BadLine{error};
  }
  return bytes;
}

// `names` are in the order of the enumerators, from 0.
template <class Enum, class Names>
Enum ReadEnum(const Names& names, const std::string& text) {
  const auto found = std::find(names.begin(), names.end(), text);
  if (found == names.end()) {
    throw BadLine{absl::StrCat("\"", text, "\" is not one of ", absl::StrJoin(names, ", "))};
  }
  return static_cast<Enum>(found - names.begin());
}

// The `name=value` words of a line. ExpectNoMore() rejects any that were not consumed.
class Arguments {
 public:
  explicit Arguments(const LineWords& words, std::size_t from) {
    for (std::size_t i = from; i < words.size(); ++i) {
      const std::size_t equals = words[i].find('=');
      if (equals == std::string::npos) {
        throw BadLine{"\"" + words[i] + "\" is not of the form name=value"};
      }
      const std::string name = words[i].substr(0, equals);
      if (!values_.emplace(name, words[i].substr(equals + 1)).second) {
        throw BadLine{"\"" + name + "\" is given twice"};
      }
    }
  }

  bool Has(const std::string& name) const { return values_.count(name) != 0; }

  std::string Take(const std::string& name) {
    if (!Has(name)) {
      throw BadLine{"\"" + name + "=\" is missing"};
    }
    return values_.extract(name).mapped();
  }

  std::string TakeOr(const std::string& name, const char* otherwise) {
    return Has(name) ? Take(name) : otherwise;
  }

  void ExpectNoMore() const {
    if (!values_.empty()) {
      throw BadLine{"\"" + values_.begin()->first + "=\" means nothing here"};
    }
  }

 private:
  std::map<std::string, std::string> values_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_FORMAT_WORDS_H_
