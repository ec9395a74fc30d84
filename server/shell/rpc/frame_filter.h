// Keeps from nghttp2 what clients send that are well but not exact, and for which it would end
// their connection, as the standard says.
//
// gRPC's C library, and so Python, Ruby, PHP and C++, sends RST_STREAM for calls that were cancelled
// before it had sent anything else of them.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_FRAME_FILTER_H_
#define LOCKSTEP_SERVER_SHELL_RPC_FRAME_FILTER_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "absl/functional/function_ref.h"

namespace lockstep::server::rpc {

// For what one client sends, from the first byte on.
class FrameFilter {
 public:
  // Calls `take` with the bytes, in one or more pieces, but not with resets of streams that the
  // client has not opened. Ends early, and returns false, once `take` does.
  bool Pass(std::string_view bytes, absl::FunctionRef<bool(std::string_view)> take);

  // Until the end of the current frame's header or payload. Never 0.
  std::size_t bytes_to_boundary() const { return rest_ > 0 ? rest_ : kHeaderBytes - header_size_; }

 private:
  static constexpr std::size_t kHeaderBytes = 9;

  // Whether the frame that `header_` begins is to be passed on.
  bool Judge();

  std::size_t rest_ = 24;  // of the client's preface, and then of the frame that is being received
  bool passes_ = true;     // that frame
  std::array<unsigned char, kHeaderBytes> header_{};
  std::size_t header_size_ = 0;    // so much of it is there
  std::uint32_t last_opened_ = 0;  // stream
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_FRAME_FILTER_H_
