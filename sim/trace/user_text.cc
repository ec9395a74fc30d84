#include "sim/trace/user_text.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"

namespace lockstep::sim {

std::string Printable(std::string_view text) {
  std::string line;
  for (const char c : text) {
    line += absl::ascii_iscntrl(static_cast<unsigned char>(c)) ? absl::CEscape(std::string(1, c))
                                                               : std::string(1, c);
  }
  return line;
}

std::string Quoted(std::string_view bytes) {
  constexpr std::size_t kBytesMax = 200;
  return absl::StrCat("\"", absl::CHexEscape(std::string(bytes.substr(0, kBytesMax))),
                      bytes.size() > kBytesMax ? "\"..." : "\"");
}

std::string ShellQuoted(std::string_view text) {
  const auto is_plain = [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
           std::string_view("_-+./:,@").find(c) != std::string_view::npos;
  };
  if (!text.empty() && std::all_of(text.begin(), text.end(), is_plain)) {
    return std::string(text);
  }
  return absl::StrCat("'", absl::StrReplaceAll(std::string(text), {{"'", "'\\''"}}), "'");
}

}  // namespace lockstep::sim
