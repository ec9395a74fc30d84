// Variable-length integers, in the encoding of Protocol Buffers.

#ifndef LOCKSTEP_CORE_BASE_VARINT_H_
#define LOCKSTEP_CORE_BASE_VARINT_H_

#include <cstdint>

namespace lockstep {

template <class Out>
void AppendVarint(std::uint64_t number, Out& out) {
  for (; number >= 0x80; number >>= 7) out.push_back(static_cast<char>(number | 0x80));
  out.push_back(static_cast<char>(number));
}

// Returns the number at `next`, and advances. It checks no bounds, so the bytes must never have left this process.
inline std::uint64_t ReadOwnVarint(const char*& next) {
  std::uint64_t number = 0;
  for (unsigned shift = 0;; shift += 7) {
    const std::uint64_t byte = static_cast<unsigned char>(*next++);
    number |= (byte & 0x7f) << shift;
    if (byte < 0x80) return number;
  }
}

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_BASE_VARINT_H_
