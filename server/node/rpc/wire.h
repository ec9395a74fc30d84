// gRPC's message framing. All functions are thread-safe.
//
// The protocol: https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md

#ifndef LOCKSTEP_SERVER_NODE_RPC_WIRE_H_
#define LOCKSTEP_SERVER_NODE_RPC_WIRE_H_

#include <google/protobuf/message_lite.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace lockstep::server::rpc {

// The prefix of each message: a compression flag, and the length in bytes.
struct Prefix {
  static constexpr std::size_t kBytes = 5;

  bool compressed = false;
  std::uint32_t length = 0;

  static Prefix Read(const std::array<char, kBytes>& bytes);
  // Writes kBytes bytes.
  void Write(char* bytes) const;
};

// These append a prefix and the uncompressed `message` to `bytes`.
void AppendMessage(const google::protobuf::MessageLite& message, std::string* bytes);
void AppendMessage(std::string_view message, std::string* bytes);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_RPC_WIRE_H_
