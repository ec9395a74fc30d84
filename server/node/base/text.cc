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

// Whether a UTF-8 character is a C0 or C1 control, or overrides the direction of the text after it.
bool IsControl(std::string_view c) {
  const auto last = static_cast<unsigned char>(c.back());
  return last < 0x20 || last == 0x7F || (c.starts_with("\xC2") && last < 0xA0) ||
         (c.starts_with("\xE2\x80") && last >= 0xAA && last <= 0xAE) ||
         (c.starts_with("\xE2\x81") && last >= 0xA6 && last <= 0xA9);
}

}  // namespace

std::string JsonString(std::string_view bytes) {
  return nlohmann::json(bytes).dump(-1, ' ', /*ensure_ascii=*/false,
                                    nlohmann::json::error_handler_t::replace);
}

std::string Quoted(std::string_view bytes) {
  std::string text;
  bool plain = !bytes.empty();
  while (!bytes.empty()) {
    std::size_t length = Utf8Length(bytes);
    if (const char* escape = ShortEscape(bytes.front()); escape != nullptr) {
      text += escape;
      plain = false;
    } else if (length == 0 || IsControl(bytes.substr(0, length))) {
      length = 1;  // continuation bytes are invalid alone, and are escaped in turn
      absl::StrAppend(&text, "\\x",
                      absl::Hex(static_cast<unsigned char>(bytes.front()), absl::kZeroPad2));
      plain = false;
    } else {
      plain = plain && bytes.front() != ' ' && bytes.front() != '=';
      text += bytes.substr(0, length);
    }
    bytes.remove_prefix(length);
  }
  return plain ? text : "\"" + text + "\"";
}

std::string LeaseDigits(std::int64_t lease) {
  return absl::StrCat(absl::Hex(static_cast<std::uint64_t>(lease), absl::kZeroPad16));
}

}  // namespace lockstep::server
