#include <openssl/evp.h>
#include <openssl/pem.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "server/node/auth/simple_token.h"
#include "server/shell/auth/jwt.h"
#include "tests/fuzz/target.h"

namespace lockstep::fuzz {
namespace {

using server::JwtKeys;
using server::SigningMethod;

constexpr std::string_view kJwtSecret = "0123456789abcdef0123456789abcdef";

// Loads and frees `key`. Uses kJwtSecret if `key` is null.
std::unique_ptr<JwtKeys> LoadJwtKeys(const char* method, EVP_PKEY* key) {
  const int file = memfd_create("key", MFD_CLOEXEC);
  BIO* const out = BIO_new_fd(file, BIO_CLOSE);
  CORE_ASSERT(key == nullptr
                  ? BIO_write(out, kJwtSecret.data(), static_cast<int>(kJwtSecret.size())) > 0
                  : PEM_write_bio_PrivateKey(out, key, nullptr, nullptr, 0, nullptr, nullptr) == 1);
  auto keys = JwtKeys::Load(absl::StrCat("sign-method=", method, ",priv-key=/proc/self/fd/", file));
  BIO_free(out);
  EVP_PKEY_free(key);
  CORE_ASSERT(keys.ok());
  return *std::move(keys);
}

// Returns one verifier for each signature encoding. The first is HS256.
const std::vector<std::unique_ptr<JwtKeys>>& JwtVerifiers() {
  static const auto* const all = [] {
    auto* const keys = new std::vector<std::unique_ptr<JwtKeys>>();
    keys->push_back(LoadJwtKeys("HS256", nullptr));
    keys->push_back(LoadJwtKeys("ES256", EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256")));
    keys->push_back(
        LoadJwtKeys("PS256", EVP_PKEY_Q_keygen(nullptr, nullptr, "RSA", std::size_t{1024})));
    return keys;
  }();
  return *all;
}

// The first line of `bytes` becomes the header, and the rest the payload.
std::string SignWithSecret(std::string_view bytes) {
  static EVP_PKEY* const key = EVP_PKEY_new_raw_private_key(
      EVP_PKEY_HMAC, nullptr, reinterpret_cast<const unsigned char*>(kJwtSecret.data()),
      kJwtSecret.size());
  const std::size_t end = bytes.find('\n');
  const std::string content =
      absl::StrCat(absl::WebSafeBase64Escape(std::string(bytes.substr(0, end))), ".",
                   absl::WebSafeBase64Escape(std::string(bytes.substr(end + 1))));
  const std::optional<std::string> mac = SigningMethod::Find("HS256")->Sign(key, content);
  CORE_ASSERT(mac.has_value());
  return absl::StrCat(content, ".", absl::WebSafeBase64Escape(*mac));
}

void ReadToken(std::string_view bytes) {
  if (const std::optional<kv::Credentials> simple = server::ParseSimpleToken(bytes)) {
    CORE_ASSERT(simple->proof == kv::Credentials::Proof::kToken && simple->name.size() < 16);
  }
  for (const std::unique_ptr<JwtKeys>& keys : JwtVerifiers()) {
    const std::optional<JwtKeys::Claims> claims = keys->Verify(std::string(bytes));
    CORE_ASSERT(!claims ||
                (claims->user == "alice" && claims->revision == 7));  // as in the examples
  }
  // A fuzzer cannot guess a signature, so it is given one to reach the parser of header and claims.
  const JwtKeys& keys = *JwtVerifiers().front();
  if (const std::optional<JwtKeys::Claims> claims = keys.Verify(SignWithSecret(bytes))) {
    CORE_ASSERT(!claims->time_left || claims->time_left->ns >= 0);
  }
}

std::vector<std::string> TokenExamples() {
  const std::string valid =
      R"({"alg":"HS256","typ":"JWT","kid":"\u00e9"})"
      "\n"
      R"({"username":"alice","revision":7,"nbf":1.5,"exp":1e12,"aud":[{},null]})";
  CORE_ASSERT(JwtVerifiers().front()->Verify(SignWithSecret(valid)).has_value());
  std::vector<std::string> examples = {"abcdefghijklmnop.42", valid,
                                       R"({"alg":"HS256","zip":"DEF","crit":["b64"]})"};
  for (const std::unique_ptr<JwtKeys>& keys : JwtVerifiers()) {
    examples.push_back(keys->Sign("alice", 7).value());
    CORE_ASSERT(keys->Verify(examples.back()).has_value());
  }
  return examples;
}

}  // namespace

const Target kTokens{"tokens", ReadToken, TokenExamples};

}  // namespace lockstep::fuzz
