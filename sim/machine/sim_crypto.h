// AuthCrypto without cryptography: hashes and JWTs are readable, and cost only simulated time.

#ifndef LOCKSTEP_SIM_MACHINE_SIM_CRYPTO_H_
#define LOCKSTEP_SIM_MACHINE_SIM_CRYPTO_H_

#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/types.h"
#include "server/node/base/auth_crypto.h"
#include "sim/base/process.h"

namespace lockstep::sim {

class SimCrypto final : public server::AuthCrypto {
 public:
  // `process` must outlive this.
  SimCrypto(Process& process, Duration hash_time, bool uses_jwt)
      : process_(process), hash_time_(hash_time), uses_jwt_(uses_jwt) {}

  static bool IsHashOf(const std::string& hash, const std::string& password) {
    return hash.ends_with("$" + password);
  }
  // A JWT that has expired, and that is valid otherwise.
  static std::string Expired(const std::string& jwt) { return "expired" + jwt; }
  static std::optional<server::JwtClaims> ClaimsOf(const std::string& token) {
    const std::vector<std::string> parts = absl::StrSplit(token, '.');
    server::JwtClaims claims;
    if (parts.size() != 3 || !parts[0].ends_with("jwt") ||
        !absl::SimpleAtoi(parts[2], &claims.revision)) {
      return std::nullopt;
    }
    claims.user = parts[1];
    claims.expires =
        parts[0] == "jwt" ? Instant::Never() : Instant{std::numeric_limits<std::int64_t>::min()};
    return claims;
  }

  absl::StatusOr<std::string> HashPassword(const std::string& password) override {
    process_.Sleep(hash_time_);
    return absl::StrCat(RandomLetters(4), "$", password);
  }
  bool PasswordMatches(const std::string& password, const std::string& hash) override {
    process_.Sleep(hash_time_);
    return IsHashOf(hash, password);
  }
  std::string RandomLetters(std::size_t count) override {
    std::string letters;
    while (letters.size() < count) {
      letters += static_cast<char>('a' + process_.RandomNumber() % 26);
    }
    return letters;
  }
  bool uses_jwt() const override { return uses_jwt_; }
  absl::StatusOr<std::string> SignJwt(const std::string& user, std::uint64_t revision) override {
    return absl::StrCat("jwt.", user, ".", revision);
  }
  std::optional<server::JwtClaims> VerifyJwt(const std::string& token) override {
    return ClaimsOf(token);
  }

 private:
  Process& process_;
  const Duration hash_time_;
  const bool uses_jwt_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_SIM_CRYPTO_H_
