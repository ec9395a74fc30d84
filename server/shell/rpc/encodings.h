// How gRPC writes times, texts and bytes in HTTP/2 headers, and compresses messages. Pure functions, for any thread.
//
// The protocol: https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md

#ifndef LOCKSTEP_SERVER_SHELL_RPC_ENCODINGS_H_
#define LOCKSTEP_SERVER_SHELL_RPC_ENCODINGS_H_

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "core/types.h"

namespace lockstep::server::rpc {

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

#endif  // LOCKSTEP_SERVER_SHELL_RPC_ENCODINGS_H_
