#include "server/node/base/text.h"

#include <cstddef>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"

namespace lockstep::server {
namespace {

// Returns null if the character has no short escape sequence.
const char* ShortEscape(char c) {
  switch (c) {
    case '"':
      return "\\\"";
    case '\\':
      return "\\\\";
    case '\n':
      return "\\n";
    case '\r':
      return "\\r";
    case '\t':
      return "\\t";
    default:
      return nullptr;
  }
}

bool IsControl(char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7F; }

}  // namespace

std::string JsonString(std::string_view bytes) {
  return nlohmann::json(bytes).dump(-1, ' ', /*ensure_ascii=*/false,
                                    nlohmann::json::error_handler_t::replace);
}

std::string Quoted(std::string_view bytes) {
  std::string text;
  bool plain = !bytes.empty();
  while (!bytes.empty()) {
    const std::size_t length = Utf8Length(bytes);
    if (const char* escape = ShortEscape(bytes.front()); escape != nullptr) {
      text += escape;
      plain = false;
    } else if (length == 0 || IsControl(bytes.front())) {
      absl::StrAppend(&text, "\\x",
                      absl::Hex(static_cast<unsigned char>(bytes.front()), absl::kZeroPad2));
      plain = false;
    } else {
      plain = plain && bytes.front() != ' ' && bytes.front() != '=';
      text += bytes.substr(0, length);
    }
    bytes.remove_prefix(length == 0 ? 1 : length);
  }
  return plain ? text : "\"" + text + "\"";
}

std::string LeaseDigits(std::int64_t lease) {
  return absl::StrCat(absl::Hex(static_cast<std::uint64_t>(lease), absl::kZeroPad16));
}

}  // namespace lockstep::server
