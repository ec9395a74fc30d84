#include <algorithm>
#include <array>
#include <optional>
#include <string>

#include "core/assert.h"
#include "server/node/rpc/call.h"
#include "server/shell/rpc/encodings.h"
#include "tests/fuzz/target.h"

namespace lockstep::fuzz {
namespace {

using server::rpc::Prefix;

void ReadGrpcWire(std::string_view bytes) {
  if (const std::optional<Duration> timeout = server::rpc::ParseTimeout(bytes)) {
    CORE_ASSERT(timeout->ns >= 0 && *timeout <= Seconds(24 * 3600));
  }
  const std::string text = server::rpc::EscapeText(bytes);
  CORE_ASSERT(text.size() < 8000);
  const auto is_allowed = [](char byte) { return byte >= ' ' && byte <= '~'; };
  CORE_ASSERT(std::all_of(text.begin(), text.end(), is_allowed));
  const std::string encoded = server::rpc::EncodeBytes(bytes);
  CORE_ASSERT(std::all_of(encoded.begin(), encoded.end(), is_allowed));
  constexpr std::size_t kMax = 100'000;
  const absl::StatusOr<std::string> message = server::rpc::Decompress(bytes, kMax);
  CORE_ASSERT(!message.ok() || message->size() <= kMax);
  if (bytes.size() >= Prefix::kBytes) {
    std::array<char, Prefix::kBytes> prefix{};
    std::copy_n(bytes.begin(), prefix.size(), prefix.begin());
    std::array<char, Prefix::kBytes> written{};
    Prefix::Read(prefix).Write(written.data());
    CORE_ASSERT(std::equal(prefix.begin() + 1, prefix.end(), written.begin() + 1));
  }
}

std::vector<std::string> GrpcWireExamples() {
  return {"3S", "99999999H", "1n", "no such key: 100 %\n\xc3\xa9",
          // "hello" with gzip.
          std::string("\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\xcb\x48\xcd\xc9\xc9\x07\x00"
                      "\x86\xa6\x10\x36\x05\x00\x00\x00",
                      25)};
}

}  // namespace

const Target kGrpcWire{"grpc-wire", ReadGrpcWire, GrpcWireExamples};

}  // namespace lockstep::fuzz
