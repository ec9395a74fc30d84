// How gRPC marks the borders of messages. Pure functions, for any thread.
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

// What stands before each message: whether it is compressed, and its length in bytes.
struct Prefix {
  static constexpr std::size_t kBytes = 5;

  bool compressed = false;
  std::uint32_t length = 0;

  static Prefix Read(const std::array<char, kBytes>& bytes);
  // `bytes` has room for kBytes.
  void Write(char* bytes) const;
};

// Adds `message` to `bytes` as calls carry it: its prefix, then itself, not compressed.
void AppendMessage(const google::protobuf::MessageLite& message, std::string* bytes);
// The same for the bytes of one.
void AppendMessage(std::string_view message, std::string* bytes);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_RPC_WIRE_H_
