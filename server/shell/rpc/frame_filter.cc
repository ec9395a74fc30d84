#include "server/shell/rpc/frame_filter.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>

namespace lockstep::server::rpc {

bool FrameFilter::ParseHeader() {
  remaining_ = std::size_t{header_[0]} << 16 | std::size_t{header_[1]} << 8 | header_[2];
  const std::uint32_t stream = (std::uint32_t{header_[5]} & 0x7f) << 24 |
                               std::uint32_t{header_[6]} << 16 | std::uint32_t{header_[7]} << 8 |
                               header_[8];
  const int type = header_[3];
  if (type == NGHTTP2_HEADERS) {
    last_opened_ = std::max(last_opened_, stream);
  }
  return type != NGHTTP2_RST_STREAM || stream <= last_opened_;
}

bool FrameFilter::Pass(std::string_view bytes, absl::FunctionRef<bool(std::string_view)> sink) {
  std::size_t passed = 0;  // bytes forwarded or dropped
  std::size_t at = 0;
  while (at < bytes.size()) {
    if (remaining_ > 0) {
      const std::size_t taken = std::min(remaining_, bytes.size() - at);
      remaining_ -= taken;
      at += taken;
      if (!passes_) {
        passed = at;
      }
      continue;
    }
    const std::size_t begins = at;
    const std::size_t had = header_size_;
    while (header_size_ < kHeaderBytes && at < bytes.size()) {
      header_[header_size_++] = static_cast<unsigned char>(bytes[at++]);
    }
    if (header_size_ == kHeaderBytes) {
      header_size_ = 0;
      passes_ = ParseHeader();
      if (passes_ && had == 0) {
        continue;  // forwarded together with the preceding bytes
      }
    }
    // Forward all bytes before this header now. The header follows once it is complete, if the frame passes.
    if (begins > passed && !sink(bytes.substr(passed, begins - passed))) {
      return false;
    }
    passed = at;
    if (header_size_ == 0 && passes_ &&
        !sink({reinterpret_cast<const char*>(header_.data()), kHeaderBytes})) {
      return false;
    }
  }
  return passed == bytes.size() || sink(bytes.substr(passed));
}

}  // namespace lockstep::server::rpc
