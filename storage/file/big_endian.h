// Decodes the numbers in SQLite's files.

#ifndef LOCKSTEP_STORAGE_FILE_BIG_ENDIAN_H_
#define LOCKSTEP_STORAGE_FILE_BIG_ENDIAN_H_

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace lockstep::storage {

// REQUIRES: offset <= bytes.size(). Reads fewer than `size` bytes at the end.
constexpr std::uint64_t BigEndianAt(std::string_view bytes, std::size_t offset, std::size_t size) {
  std::uint64_t number = 0;
  for (const char byte : bytes.substr(offset, size)) {
    number = number << 8 | static_cast<unsigned char>(byte);
  }
  return number;
}

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_FILE_BIG_ENDIAN_H_
