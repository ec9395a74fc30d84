// Passwords and signed tokens. lockstepd uses bcrypt and JWT; the simulator only models their delay.

#ifndef LOCKSTEP_SERVER_NODE_BASE_AUTH_CRYPTO_H_
#define LOCKSTEP_SERVER_NODE_BASE_AUTH_CRYPTO_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "core/types.h"

namespace lockstep::server {

struct JwtClaims {
  std::string user;
  std::uint64_t revision = 0;  // the auth revision
  Instant expires = Instant::Never();
};

// Thread-safe.
class AuthCrypto {
 public:
  virtual ~AuthCrypto() = default;

  // These two are slow by design. HashPassword() returns InvalidArgument if it cannot hash the whole password.
  virtual absl::StatusOr<std::string> HashPassword(const std::string& password) = 0;
  virtual bool PasswordMatches(const std::string& password, const std::string& hash) = 0;

  // Returns `count` letters from a cryptographically secure generator.
  virtual std::string RandomLetters(std::size_t count) = 0;

  // Whether logins get a JWT instead of a simple token.
  virtual bool uses_jwt() const = 0;
  // REQUIRES: uses_jwt().
  virtual absl::StatusOr<std::string> SignJwt(const std::string& user, std::uint64_t revision) = 0;
  // Returns nullopt unless the token is well-formed and has this cluster's signature. REQUIRES: uses_jwt().
  virtual std::optional<JwtClaims> VerifyJwt(const std::string& token) = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_AUTH_CRYPTO_H_
