// The signature algorithms of JSON Web Tokens (RFC 7518, section 3, and RFC 8037), on OpenSSL.

#ifndef LOCKSTEP_SERVER_SHELL_AUTH_SIGNING_METHOD_H_
#define LOCKSTEP_SERVER_SHELL_AUTH_SIGNING_METHOD_H_

#include <openssl/evp.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace lockstep::server {

// Thread-safe. Sign() and Verify() require a key that the method Accepts().
struct SigningMethod {
  enum class Family : std::uint8_t { kHmac, kRsa, kRsaPss, kEcdsa, kEdDsa };

  // Null for an unknown name.
  static const SigningMethod* Find(std::string_view name);

  // Whether the key has the type, and for ECDSA the size, that the method needs.
  bool Accepts(const EVP_PKEY* key) const;
  // Nullopt if the key cannot sign, for example because it is too short for the digest.
  std::optional<std::string> Sign(EVP_PKEY* key, std::string_view message) const;
  // Compares a MAC in constant time.
  bool Verify(EVP_PKEY* key, std::string_view message, std::string_view signature) const;

  const char* name;  // as in a token's "alg"
  Family family;
  const char* digest = nullptr;
  int curve_bits = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_AUTH_SIGNING_METHOD_H_
