#include "sim/machine/sim_crypto.h"

#include <limits>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace lockstep::sim {

std::optional<server::JwtClaims> SimCrypto::ClaimsOf(const std::string& token) {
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

absl::StatusOr<std::string> SimCrypto::HashPassword(const std::string& password) {
  process_.Sleep(hash_time_);
  return absl::StrCat(RandomLetters(4), "$", password);
}

bool SimCrypto::PasswordMatches(const std::string& password, const std::string& hash) {
  process_.Sleep(hash_time_);
  return IsHashOf(hash, password);
}

std::string SimCrypto::RandomLetters(std::size_t count) {
  std::string letters;
  while (letters.size() < count) {
    letters += static_cast<char>('a' + process_.RandomNumber() % 26);
  }
  return letters;
}

absl::StatusOr<std::string> SimCrypto::SignJwt(const std::string& user, std::uint64_t revision) {
  return absl::StrCat("jwt.", user, ".", revision);
}

}  // namespace lockstep::sim
