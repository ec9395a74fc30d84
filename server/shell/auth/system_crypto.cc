#include "server/shell/auth/system_crypto.h"

#include <crypt.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "net/system_environment.h"
#include "server/shell/auth/jwt.h"

namespace lockstep::server {
namespace {

// bcrypt ignores further bytes.
constexpr std::size_t kPasswordBytesMax = 72;

template <std::size_t kCount>
std::array<unsigned char, kCount> RandomBytes() {
  std::array<unsigned char, kCount> bytes{};
  CORE_ASSERT(RAND_bytes(bytes.data(), kCount) == 1);
  return bytes;
}

// `setting` is a salt or a whole hash. Empty if it is neither.
std::string Crypt(const std::string& password, const char* setting) {
  const auto scratch = std::make_unique<crypt_data>();
  const char* const hash = crypt_rn(password.c_str(), setting, scratch.get(), sizeof(crypt_data));
  return hash == nullptr ? "" : hash;
}

class SystemCrypto final : public AuthCrypto {
 public:
  SystemCrypto(std::uint64_t cost, std::unique_ptr<JwtKeys> jwt)
      : cost_(cost), jwt_(std::move(jwt)) {}

  absl::StatusOr<std::string> HashPassword(const std::string& password) override {
    if (password.size() > kPasswordBytesMax) {
      return absl::UnknownError("bcrypt: password length exceeds 72 bytes");  // etcd's text
    }
    if (password.find('\0') != std::string::npos) {
      return absl::InvalidArgumentError("a password must not contain a zero byte");
    }
    const auto random = RandomBytes<16>();
    std::array<char, CRYPT_GENSALT_OUTPUT_SIZE> salt{};
    // Go writes this variant, and reads it in all releases.
    CORE_ASSERT(crypt_gensalt_rn("$2a$", cost_, reinterpret_cast<const char*>(random.data()),
                                 random.size(), salt.data(), salt.size()) != nullptr);
    return Crypt(password, salt.data());
  }

  bool PasswordMatches(const std::string& password, const std::string& hash) override {
    const std::string again = hash.starts_with("$2") && password.find('\0') == std::string::npos
                                  ? Crypt(password.substr(0, kPasswordBytesMax), hash.c_str())
                                  : "";
    if (again.empty()) {
      HashPassword("").IgnoreError();  // every failure takes the time of a hash
      return false;
    }
    return again.size() == hash.size() &&
           CRYPTO_memcmp(again.data(), hash.data(), hash.size()) == 0;
  }

  std::string RandomLetters(std::size_t count) override {
    constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    std::string letters;
    while (letters.size() < count) {
      for (const unsigned char byte : RandomBytes<32>()) {
        if (byte % 64U < kLetters.size() && letters.size() < count) {
          letters += kLetters[byte % 64U];
        }
      }
    }
    return letters;
  }

  bool uses_jwt() const override { return jwt_ != nullptr; }

  absl::StatusOr<std::string> SignJwt(const std::string& user, std::uint64_t revision) override {
    return jwt_->Sign(user, revision);
  }

  std::optional<JwtClaims> VerifyJwt(const std::string& token) override {
    std::optional<JwtKeys::Claims> claims = jwt_->Verify(token);
    if (!claims) {
      return std::nullopt;
    }
    return JwtClaims{
        std::move(claims->user), claims->revision,
        claims->time_left ? net::SystemEnvironment().Now() + *claims->time_left : Instant::Never()};
  }

 private:
  const std::uint64_t cost_;
  const std::unique_ptr<JwtKeys> jwt_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<AuthCrypto>> LoadAuthCrypto(const Settings& settings) {
  const std::string& option = settings.auth_token;
  const std::string kind = option.substr(0, option.find(','));
  if (kind == "simple") {
    return std::make_unique<SystemCrypto>(settings.bcrypt_cost, nullptr);
  }
  if (kind != "jwt") {
    return absl::InvalidArgumentError(
        absl::StrCat("auth-token: '", kind, "' is neither simple nor jwt"));
  }
  absl::StatusOr<std::unique_ptr<JwtKeys>> keys = JwtKeys::Load(option.substr(kind.size()));
  if (!keys.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("auth-token: ", keys.status().message()));
  }
  return std::make_unique<SystemCrypto>(settings.bcrypt_cost, *std::move(keys));
}

}  // namespace lockstep::server
