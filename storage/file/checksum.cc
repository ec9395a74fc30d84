#include "storage/file/checksum.h"

#include <libdeflate.h>

#include <array>
#include <cstddef>

namespace lockstep::storage {
namespace {

// Of IEEE 802.3, the lowest bit first.
constexpr std::uint32_t kPolynomial = 0xedb88320;

constexpr std::size_t kWordBytes = 8;
using Table = std::array<std::array<std::uint32_t, 256>, kWordBytes>;

// Entry [n][b] is what a byte b, followed by n zeros, makes of a checksum of 0.
constexpr Table MakeTable() {
  Table table = {};
  for (std::uint32_t byte = 0; byte < 256; ++byte) {
    std::uint32_t crc = byte;
    for (int bit = 0; bit < 8; ++bit) {
      crc = (crc & 1U) != 0 ? crc >> 1 ^ kPolynomial : crc >> 1;
    }
    table[0][byte] = crc;
  }
  for (std::size_t zeros = 1; zeros < kWordBytes; ++zeros) {
    for (std::size_t byte = 0; byte < 256; ++byte) {
      const std::uint32_t before = table[zeros - 1][byte];
      table[zeros][byte] = before >> 8 ^ table[0][before & 0xffU];
    }
  }
  return table;
}

constexpr Table kTable = MakeTable();

}  // namespace

// CRCs are linear: the shares of the eight bytes are looked up beside each other.
Checksum& Checksum::Add(std::uint64_t number) {
  number ^= crc_;
  crc_ = 0;
  for (std::size_t byte = 0; byte < kWordBytes; ++byte) {
    crc_ ^= kTable[kWordBytes - 1 - byte][number >> (8 * byte) & 0xffU];
  }
  return *this;
}

Checksum& Checksum::Add(std::string_view bytes) {
  Add(static_cast<std::uint64_t>(bytes.size()));
  if (!bytes.empty()) {  // without bytes it begins anew
    crc_ = ~libdeflate_crc32(~crc_, bytes.data(), bytes.size());
  }
  return *this;
}

}  // namespace lockstep::storage
