// Signs and verifies JSON Web Tokens with etcd's claims.

#ifndef LOCKSTEP_SERVER_SHELL_AUTH_JWT_H_
#define LOCKSTEP_SERVER_SHELL_AUTH_JWT_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/shell/auth/signing_method.h"

namespace lockstep::server {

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
