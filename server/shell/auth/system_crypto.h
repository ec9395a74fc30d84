// Implements password hashing and tokens with bcrypt from libxcrypt, OpenSSL's random numbers, and JWT.

#ifndef LOCKSTEP_SERVER_SHELL_AUTH_SYSTEM_CRYPTO_H_
#define LOCKSTEP_SERVER_SHELL_AUTH_SYSTEM_CRYPTO_H_

#include <memory>

#include "absl/status/statusor.h"
#include "server/node/base/auth_crypto.h"
#include "server/node/base/settings.h"

namespace lockstep::server {

// Reads the keys that auth-token names. InvalidArgument names the setting and the cause.
absl::StatusOr<std::unique_ptr<AuthCrypto>> LoadAuthCrypto(const Settings& settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_AUTH_SYSTEM_CRYPTO_H_
