#include "sim/program/key_pattern.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/ascii.h"
#include "core/base/parsing.h"

namespace lockstep::sim {
namespace {

constexpr std::size_t kPatternBytesMax = 100;
constexpr std::size_t kHexLettersMin = 4;  // a group of a UUID may have no digit

bool IsSeparator(unsigned char byte) { return absl::ascii_ispunct(byte) || byte == ' '; }

bool IsVariable(std::string_view word) {
  const auto is_letter = [](unsigned char byte) {
    return absl::ascii_isalpha(byte) || byte >= 0x80;
  };
  return !std::ranges::all_of(word, is_letter) || !IsUtf8(word) ||
         (word.size() >= kHexLettersMin && std::ranges::all_of(word, absl::ascii_isxdigit));
}

}  // namespace

std::string PatternOfKey(std::string_view key) {
  std::string pattern;
  while (!key.empty() && pattern.size() < kPatternBytesMax) {
    const auto length =
        static_cast<std::size_t>(std::ranges::find_if(key, IsSeparator) - key.begin());
    const std::string_view word = key.substr(0, std::max<std::size_t>(length, 1));
    key.remove_prefix(word.size());
    if (length == 0 || (length < kPatternBytesMax && !IsVariable(word))) {
      pattern += word;
    } else if (pattern.size() >= 2 && pattern[pattern.size() - 2] == '*' &&
               !pattern.ends_with('/')) {
      pattern.pop_back();  // an address or a UUID is one ID
    } else {
      pattern += '*';
    }
  }
  return key.empty() ? pattern : pattern + '*';
}

bool MatchesPattern(std::string_view key, std::string_view pattern) {
  std::size_t star = pattern.find('*');
  if (star == std::string_view::npos || !key.starts_with(pattern.substr(0, star))) {
    return key == pattern;
  }
  for (std::size_t matched = star; matched != std::string_view::npos;) {
    key.remove_prefix(matched);
    pattern.remove_prefix(star + 1);
    star = pattern.find('*');
    if (star == std::string_view::npos) {
      return key.ends_with(pattern);
    }
    const std::size_t at = key.find(pattern.substr(0, star));
    matched = at == std::string_view::npos ? at : at + star;
  }
  return false;
}

}  // namespace lockstep::sim
