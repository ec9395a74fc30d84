#include "server/node/rpc/wire.h"

namespace lockstep::server::rpc {

Prefix Prefix::Read(const std::array<char, kBytes>& bytes) {
  Prefix prefix{.compressed = bytes[0] != 0, .length = 0};
  for (std::size_t i = 1; i < kBytes; ++i) {
    prefix.length = prefix.length << 8 | static_cast<unsigned char>(bytes[i]);
  }
  return prefix;
}

void Prefix::Write(char* bytes) const {
  bytes[0] = compressed ? 1 : 0;
  for (std::size_t i = 1; i < kBytes; ++i) {
    bytes[i] = static_cast<char>(length >> 8 * (kBytes - 1 - i));
  }
}

void AppendMessage(const google::protobuf::MessageLite& message, std::string* bytes) {
  const std::size_t offset = bytes->size();
  const std::size_t size = message.ByteSizeLong();
  bytes->resize(offset + Prefix::kBytes + size);
  char* const begin = bytes->data() + offset;
  Prefix{.compressed = false, .length = static_cast<std::uint32_t>(size)}.Write(begin);
  message.SerializeWithCachedSizesToArray(reinterpret_cast<std::uint8_t*>(begin + Prefix::kBytes));
}

void AppendMessage(std::string_view message, std::string* bytes) {
  const std::size_t offset = bytes->size();
  bytes->resize(offset + Prefix::kBytes);
  Prefix{.compressed = false, .length = static_cast<std::uint32_t>(message.size())}.Write(
      bytes->data() + offset);
  bytes->append(message);
}

}  // namespace lockstep::server::rpc
