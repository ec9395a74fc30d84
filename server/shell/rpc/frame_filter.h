// Drops harmless protocol violations of clients, for which nghttp2 would close the connection as the standard requires.
//
// gRPC's C core (Python, Ruby, PHP, C++) sends RST_STREAM for a call that was cancelled before its HEADERS were sent.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_FRAME_FILTER_H_
#define LOCKSTEP_SERVER_SHELL_RPC_FRAME_FILTER_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "absl/functional/function_ref.h"

namespace lockstep::server::rpc {

// Filters the input of one connection, from its first byte.
class FrameFilter {
 public:
  // Passes `bytes` to `sink` in one or more pieces, omitting resets of unopened streams. Stops and returns false as
  // soon as `sink` returns false.
  bool Pass(std::string_view bytes, absl::FunctionRef<bool(std::string_view)> sink);

  // Returns the bytes left in the current frame's header or payload. Never 0.
  std::size_t bytes_to_boundary() const {
    return remaining_ > 0 ? remaining_ : kHeaderBytes - header_size_;
  }

 private:
  static constexpr std::size_t kHeaderBytes = 9;

  // Parses `header_`, and returns whether the frame passes.
  bool ParseHeader();

  std::size_t remaining_ = 24;  // bytes of the client preface, then of the current frame
  bool passes_ = true;          // whether the current frame passes
  std::array<unsigned char, kHeaderBytes> header_{};
  std::size_t header_size_ = 0;    // bytes received
  std::uint32_t last_opened_ = 0;  // a stream ID
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_FRAME_FILTER_H_
