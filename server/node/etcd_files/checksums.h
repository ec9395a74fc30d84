// The checksums of etcd's files.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_CHECKSUMS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_CHECKSUMS_H_

#include <openssl/evp.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "core/assert.h"

namespace lockstep::server {

// CRC-32C, the checksum of etcd's WAL and of `etcdutl snapshot status`.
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

// Computes SHA-256 incrementally.
class Sha256 {
 public:
  static constexpr std::size_t kBytes = 32;

  Sha256() { CORE_ASSERT(EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1); }

  static std::string Of(std::string_view bytes) {
    Sha256 hash;
    hash.Add(bytes);
    return hash.Finish();
  }

  void Add(std::string_view bytes) {
    CORE_ASSERT(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1);
  }
  // Returns the hash. No call may follow.
  std::string Finish() {
    std::string hash(kBytes, '\0');
    CORE_ASSERT(EVP_DigestFinal_ex(context_.get(), reinterpret_cast<unsigned char*>(hash.data()),
                                   nullptr) == 1);
    return hash;
  }

 private:
  const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context_{EVP_MD_CTX_new(),
                                                                         &EVP_MD_CTX_free};
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_CHECKSUMS_H_
