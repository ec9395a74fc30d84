// Signs and verifies JSON Web Tokens with etcd's claims.

#ifndef LOCKSTEP_SERVER_SHELL_AUTH_JWT_H_
#define LOCKSTEP_SERVER_SHELL_AUTH_JWT_H_

#include <openssl/evp.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "core/types.h"

namespace lockstep::server {

// A signature algorithm (RFC 7518, section 3, and RFC 8037), on OpenSSL.
// Thread-safe. Sign() and Verify() require a key that the method Accepts().
struct SigningMethod {
  enum class Family : std::uint8_t { kHmac, kRsa, kRsaPss, kEcdsa, kEdDsa };

  // Null for an unknown name.
  static const SigningMethod* Find(std::string_view name);

  // Whether the key has the type, and the size or curve, that the method needs.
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

// Thread-safe.
class JwtKeys {
 public:
  struct Claims {
    std::string user;
    std::uint64_t revision = 0;              // the auth revision
    std::optional<Duration> time_left = {};  // nullopt: it never expires
  };

  // `options` follow "jwt," in --auth-token: pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=5m.
  // InvalidArgument names the option or file and the cause.
  static absl::StatusOr<std::unique_ptr<JwtKeys>> Load(const std::string& options);

  // Fails without a private key.
  absl::StatusOr<std::string> Sign(const std::string& user, std::uint64_t revision) const;
  // Returns the claims if the token is signed by the configured method and key, and is valid now. Parses nothing before
  // the signature is verified.
  std::optional<Claims> Verify(const std::string& token) const;

 private:
  JwtKeys() = default;

  const SigningMethod* method_ = nullptr;
  Duration time_to_live_ = Seconds(300);
  std::shared_ptr<EVP_PKEY> signing_;  // null if tokens are only verified
  std::shared_ptr<EVP_PKEY> verifying_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_AUTH_JWT_H_
