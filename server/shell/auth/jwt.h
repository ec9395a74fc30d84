// Signs and verifies JSON Web Tokens with etcd's claims.

#ifndef LOCKSTEP_SERVER_SHELL_AUTH_JWT_H_
#define LOCKSTEP_SERVER_SHELL_AUTH_JWT_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "core/types.h"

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
  ~JwtKeys();
  JwtKeys(const JwtKeys&) = delete;
  JwtKeys& operator=(const JwtKeys&) = delete;

  // Fails without a private key.
  absl::StatusOr<std::string> Sign(const std::string& user, std::uint64_t revision) const;
  // Returns the claims if the token is signed by the configured method and key, and is valid now. Parses nothing before
  // the signature is verified.
  std::optional<Claims> Verify(const std::string& token) const;

 private:
  struct State;
  explicit JwtKeys(std::unique_ptr<State> state);

  const std::unique_ptr<State> state_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_AUTH_JWT_H_
