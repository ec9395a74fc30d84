// CRC-32C, the checksum of etcd's WAL and of `etcdutl snapshot status`.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_CRC32C_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_CRC32C_H_

#include <array>
#include <cstdint>
#include <string_view>

namespace lockstep::server {

class Crc32c {
 public:
  void Add(std::string_view bytes) {
    for (const char byte : bytes) {
      state_ = kTable[(state_ ^ static_cast<unsigned char>(byte)) & 0xff] ^ state_ >> 8;
    }
  }
  std::uint32_t value() const { return ~state_; }

 private:
  static constexpr std::array<std::uint32_t, 256> kTable = [] {
    constexpr std::uint32_t kPolynomial = 0x82f63b78;  // its bits reversed
    std::array<std::uint32_t, 256> table{};
    for (std::uint32_t byte = 0; byte < table.size(); ++byte) {
      std::uint32_t crc = byte;
      for (int bit = 0; bit < 8; ++bit) {
        crc = crc >> 1 ^ ((crc & 1) != 0 ? kPolynomial : 0);
      }
      table[byte] = crc;
    }
    return table;
  }();

  std::uint32_t state_ = ~std::uint32_t{0};
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_CRC32C_H_
