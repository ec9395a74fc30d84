// Numbers in the blocks of log.db and state.db: of so many bytes, the lowest first.

#ifndef LOCKSTEP_STORAGE_FILE_LITTLE_ENDIAN_H_
#define LOCKSTEP_STORAGE_FILE_LITTLE_ENDIAN_H_

#include <cstddef>
#include <cstdint>

namespace lockstep::storage {

// Returns where the number ends.
template <std::size_t kBytes>
char* PutNumber(std::uint64_t number, char* to) {
  for (std::size_t i = 0; i < kBytes; ++i) {
    to[i] = static_cast<char>(number >> (8 * i));
  }
  return to + kBytes;
}

// Moves `*from` behind the number.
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
