// gRPC's encodings of HTTP/2 header values, and message decompression. All functions are pure.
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

// Parses "grpc-timeout": one to eight digits and a unit. Caps the result at a day. Returns nullopt if malformed.
std::optional<Duration> ParseTimeout(std::string_view text);

// Percent-encodes `text` for "grpc-message". Truncates a long text at a character boundary, because some clients reject
// trailers above 8 KiB.
std::string EscapeText(std::string_view text);

// Encodes the value of a "-bin" header: base64 without padding.
std::string EncodeBytes(std::string_view bytes);

// Inflates a gzip or deflate message, using memory for at most `max` bytes. Returns ResourceExhausted if the result is
// larger, and InvalidArgument if the input is corrupt.
absl::StatusOr<std::string> Decompress(std::string_view compressed, std::size_t max);

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_ENCODINGS_H_
