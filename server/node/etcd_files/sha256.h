// Computes SHA-256 incrementally.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_SHA256_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_SHA256_H_

#include <openssl/evp.h>

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "core/assert.h"

namespace lockstep::server {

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
  // Returns the digest. No call may follow.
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

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_SHA256_H_
