#include "server/node/base/text.h"

#include <cstddef>

#include "absl/strings/str_cat.h"
#include "core/utf8.h"

namespace lockstep::server {
namespace {

// The escape of a character that both notations write alike; null if there is none.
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

void AppendHex(char c, std::string* text) {
  absl::StrAppend(text, absl::Hex(static_cast<unsigned char>(c), absl::kZeroPad2));
}

}  // namespace

std::string JsonString(std::string_view bytes) {
  std::string text = "\"";
  while (!bytes.empty()) {
    const std::size_t length = Utf8Length(bytes);
    if (length == 0) {
      text += "\xEF\xBF\xBD";
    } else if (const char* escape = ShortEscape(bytes.front()); escape != nullptr) {
      text += escape;
    } else if (IsControl(bytes.front())) {
      text += "\\u00";
      AppendHex(bytes.front(), &text);
    } else {
      text += bytes.substr(0, length);
    }
    bytes.remove_prefix(length == 0 ? 1 : length);
  }
  return text + "\"";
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
      text += "\\x";
      AppendHex(bytes.front(), &text);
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
