#include "server/shell/rpc/encodings.h"

#include <zlib.h>

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace lockstep::server::rpc {
namespace {

constexpr Duration kTimeoutMax = Seconds(24 * 3600);

// Applies before escaping, which can triple the size.
constexpr std::size_t kTextMax = 2000;

constexpr std::size_t kInflateStep = 64 << 10;

std::optional<Duration> UnitOf(char letter) {
  switch (letter) {
    case 'H':
      return Seconds(3600);
    case 'M':
      return Seconds(60);
    case 'S':
      return Seconds(1);
    case 'm':
      return Milliseconds(1);
    case 'u':
      return Microseconds(1);
    case 'n':
      return Duration{1};
    default:
      return std::nullopt;
  }
}

bool ContinuesACharacter(char byte) { return (static_cast<unsigned char>(byte) & 0xc0) == 0x80; }

}  // namespace

std::optional<Duration> ParseTimeout(std::string_view text) {
  constexpr std::size_t kDigitsMax = 8;
  if (text.size() < 2 || text.size() > kDigitsMax + 1) {
    return std::nullopt;
  }
  const std::optional<Duration> unit = UnitOf(text.back());
  text.remove_suffix(1);
  std::int64_t number = 0;
  for (const char digit : text) {
    if (digit < '0' || digit > '9') {
      return std::nullopt;
    }
    number = number * 10 + (digit - '0');
  }
  if (!unit) {
    return std::nullopt;
  }
  return number > kTimeoutMax.ns / unit->ns ? kTimeoutMax : *unit * number;
}

std::string EscapeText(std::string_view text) {
  if (text.size() > kTextMax) {
    std::size_t end = kTextMax;
    while (end > 0 && ContinuesACharacter(text[end])) {
      --end;
    }
    text = text.substr(0, end);
  }
  std::string escaped;
  escaped.reserve(text.size());
  for (const char byte : text) {
    if (byte < ' ' || byte > '~' || byte == '%') {
      constexpr char kDigits[] = "0123456789ABCDEF";
      const auto value = static_cast<unsigned char>(byte);
      escaped += {'%', kDigits[value >> 4], kDigits[value & 15]};
    } else {
      escaped += byte;
    }
  }
  return escaped;
}

std::string EncodeBytes(std::string_view bytes) {
  std::string encoded = absl::Base64Escape({bytes.data(), bytes.size()});
  encoded.erase(std::find(encoded.begin(), encoded.end(), '='), encoded.end());
  return encoded;
}

absl::StatusOr<std::string> Decompress(std::string_view compressed, std::size_t max) {
  z_stream stream{};
  // Detects a gzip or zlib header. gRPC calls the zlib format "deflate".
  constexpr int kEitherHeader = MAX_WBITS + 32;
  if (inflateInit2(&stream, kEitherHeader) != Z_OK) {
    return absl::ResourceExhaustedError("no memory to decompress a message");
  }
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(compressed.data()));
  stream.avail_in = static_cast<uInt>(compressed.size());
  std::string message;
  int result = Z_OK;
  while (result == Z_OK && message.size() <= max) {
    const std::size_t had = message.size();
    message.resize(had + std::min(kInflateStep, max + 1 - had));
    stream.next_out = reinterpret_cast<Bytef*>(message.data() + had);
    stream.avail_out = static_cast<uInt>(message.size() - had);
    result = inflate(&stream, Z_NO_FLUSH);
    message.resize(message.size() - stream.avail_out);
  }
  inflateEnd(&stream);
  if (message.size() > max) {
    return absl::ResourceExhaustedError(
        absl::StrCat("Received message larger than max (more than ", max, " bytes)"));
  }
  if (result != Z_STREAM_END || stream.avail_in != 0) {
    return absl::InvalidArgumentError("the message cannot be decompressed");
  }
  return message;
}

}  // namespace lockstep::server::rpc
