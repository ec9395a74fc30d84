// Encodes and decodes fixed-width little-endian integers.

#ifndef LOCKSTEP_STORAGE_FILE_LITTLE_ENDIAN_H_
#define LOCKSTEP_STORAGE_FILE_LITTLE_ENDIAN_H_

#include <cstddef>
#include <cstdint>

namespace lockstep::storage {

// Writes `number` at `to`, and returns the position after it.
template <std::size_t kBytes>
char* PutNumber(std::uint64_t number, char* to) {
  for (std::size_t i = 0; i < kBytes; ++i) {
    to[i] = static_cast<char>(number >> (8 * i));
  }
  return to + kBytes;
}

// Reads a number, and advances `*from` past it.
template <std::size_t kBytes>
std::uint64_t TakeNumber(const char** from) {
  std::uint64_t number = 0;
  for (std::size_t i = 0; i < kBytes; ++i) {
    number |= std::uint64_t{static_cast<unsigned char>((*from)[i])} << (8 * i);
  }
  *from += kBytes;
  return number;
}

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_FILE_LITTLE_ENDIAN_H_
