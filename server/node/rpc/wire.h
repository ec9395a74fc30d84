// How gRPC writes what HTTP/2 has no place for: the borders of messages, and times, texts and bytes
// in headers. Pure functions, for any thread.
//
// The protocol: https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md

#ifndef LOCKSTEP_SERVER_NODE_RPC_WIRE_H_
#define LOCKSTEP_SERVER_NODE_RPC_WIRE_H_

#include <google/protobuf/message_lite.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "core/types.h"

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

// The time that a client gives a call, from "grpc-timeout": one to eight digits and a unit. At most
// a day, which a longer one stands for. Nullopt if `text` is none.
std::optional<Duration> ParseTimeout(std::string_view text);

// A status' text as the header "grpc-message" carries it. A long text is cut between two
// characters: some clients take no status whose headers have more than 8 KiB.
std::string EscapeText(std::string_view text);

// Bytes as headers carry them whose names end with "-bin".
std::string EncodeBytes(std::string_view bytes);

// A message that its sender has compressed with gzip or deflate. ResourceExhausted if it is larger
// than `max` bytes, InvalidArgument if it is broken. Takes memory for no more than `max` bytes.
absl::StatusOr<std::string> Decompress(std::string_view compressed, std::size_t max);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_RPC_WIRE_H_
