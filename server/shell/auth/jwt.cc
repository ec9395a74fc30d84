#include "server/shell/auth/jwt.h"

#include <openssl/bn.h>
#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/objects.h>
#include <openssl/rsa.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/assert.h"
#include "core/base/parsing.h"
#include "server/shell/os/read_file.h"
#include "server/shell/rpc/x509.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

using KeyFamily = SigningMethod::Family;
using DigestContext = std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)>;
using EcdsaSignature = std::unique_ptr<ECDSA_SIG, decltype(&ECDSA_SIG_free)>;

constexpr SigningMethod kSigningMethods[] = {
    {"HS256", KeyFamily::kHmac, "SHA256"},
    {"HS384", KeyFamily::kHmac, "SHA384"},
    {"HS512", KeyFamily::kHmac, "SHA512"},
    {"RS256", KeyFamily::kRsa, "SHA256"},
    {"RS384", KeyFamily::kRsa, "SHA384"},
    {"RS512", KeyFamily::kRsa, "SHA512"},
    {"PS256", KeyFamily::kRsaPss, "SHA256"},
    {"PS384", KeyFamily::kRsaPss, "SHA384"},
    {"PS512", KeyFamily::kRsaPss, "SHA512"},
    {"ES256", KeyFamily::kEcdsa, "SHA256", 256},
    {"ES384", KeyFamily::kEcdsa, "SHA384", 384},
    {"ES512", KeyFamily::kEcdsa, "SHA512", 521},
    {"EdDSA", KeyFamily::kEdDsa},
};

// As in etcd. RFC 7518 asks for 2,048.
constexpr int kRsaBitsMin = 1024;

std::string CurveOf(const SigningMethod& method) { return absl::StrCat("P-", method.curve_bits); }

bool IsOnCurve(const EVP_PKEY* key, const std::string& curve) {
  char name[64];
  return EVP_PKEY_get_group_name(key, name, sizeof name, nullptr) == 1 &&
         OBJ_sn2nid(name) == EC_curve_nist2nid(curve.c_str());
}

const unsigned char* BytesOf(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}
unsigned char* BufferOf(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }

// A token holds an ECDSA signature as two numbers of this length. OpenSSL uses DER.
int NumberBytes(const SigningMethod& method) { return (method.curve_bits + 7) / 8; }

std::string EcdsaFromDer(std::string_view der, int number_bytes) {
  const unsigned char* next = BytesOf(der);
  const EcdsaSignature parsed(d2i_ECDSA_SIG(nullptr, &next, static_cast<long>(der.size())),
                              &ECDSA_SIG_free);
  CORE_ASSERT(parsed != nullptr);
  std::string numbers(2 * static_cast<std::size_t>(number_bytes), '\0');
  BN_bn2binpad(ECDSA_SIG_get0_r(parsed.get()), BufferOf(numbers), number_bytes);
  BN_bn2binpad(ECDSA_SIG_get0_s(parsed.get()), BufferOf(numbers) + number_bytes, number_bytes);
  return numbers;
}

// Empty if `numbers` has another length.
std::string EcdsaToDer(std::string_view numbers, int number_bytes) {
  if (numbers.size() != 2 * static_cast<std::size_t>(number_bytes)) {
    return "";
  }
  const EcdsaSignature parsed(ECDSA_SIG_new(), &ECDSA_SIG_free);
  CORE_ASSERT(parsed != nullptr &&
              ECDSA_SIG_set0(parsed.get(), BN_bin2bn(BytesOf(numbers), number_bytes, nullptr),
                             BN_bin2bn(BytesOf(numbers) + number_bytes, number_bytes, nullptr)) ==
                  1);
  std::string der(static_cast<std::size_t>(i2d_ECDSA_SIG(parsed.get(), nullptr)), '\0');
  unsigned char* next = BufferOf(der);
  i2d_ECDSA_SIG(parsed.get(), &next);
  return der;
}

// `init` is EVP_DigestSignInit_ex or EVP_DigestVerifyInit_ex. Null on failure.
DigestContext BeginDigest(const SigningMethod& method, EVP_PKEY* key,
                          decltype(&EVP_DigestSignInit_ex) init, int salt_length) {
  DigestContext context(EVP_MD_CTX_new(), &EVP_MD_CTX_free);
  EVP_PKEY_CTX* options = nullptr;
  if (context == nullptr ||
      init(context.get(), &options, method.digest, nullptr, nullptr, key, nullptr) != 1 ||
      (method.family == KeyFamily::kRsaPss &&
       (EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) <= 0 ||
        EVP_PKEY_CTX_set_rsa_pss_saltlen(options, salt_length) <= 0))) {
    context.reset();
  }
  return context;
}

using SharedKey = std::shared_ptr<EVP_PKEY>;

// Enough for a 16,384-bit key and any sensible user name.
constexpr std::size_t kTokenBytesMax = 16 << 10;

double UnixSeconds() {
  return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
}

absl::StatusOr<std::map<std::string, std::string>> ParseOptions(const std::string& text) {
  std::map<std::string, std::string> options;
  for (const absl::string_view option : absl::StrSplit(text, ',', absl::SkipEmpty())) {
    const std::vector<std::string> parts = absl::StrSplit(option, '=');
    const std::string& name = parts.front();
    if (name != "pub-key" && name != "priv-key" && name != "sign-method" && name != "ttl") {
      return absl::InvalidArgumentError(
          absl::StrCat("'", name, "' is not one of pub-key, priv-key, sign-method, ttl"));
    }
    if (parts.size() != 2 || !options.emplace(name, parts.back()).second) {
      return absl::InvalidArgumentError(
          absl::StrCat(name, " must be given once, as ", name, "=VALUE"));
    }
  }
  return options;
}

absl::StatusOr<SharedKey> ReadSecret(const std::string& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, ReadFile(path));
  if (bytes.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(path, ": the file is empty"));
  }
  return SharedKey(EVP_PKEY_new_raw_private_key(
                       EVP_PKEY_HMAC, nullptr, reinterpret_cast<const unsigned char*>(bytes.data()),
                       bytes.size()),
                   &EVP_PKEY_free);
}

absl::Status UnsuitableKey(const std::string& path, const SigningMethod& method) {
  std::string text = absl::StrCat(path, " is not a key for this sign-method");
  if (method.family == KeyFamily::kEcdsa) {
    absl::StrAppend(&text, ": use an EC key on the curve ", CurveOf(method));
  } else if (method.family == KeyFamily::kRsa || method.family == KeyFamily::kRsaPss) {
    absl::StrAppend(&text, ": use an RSA key of 2048 bits or more");
  }
  return absl::InvalidArgumentError(text);
}

// Null for an empty path.
absl::StatusOr<SharedKey> ReadKey(const std::string& path, const SigningMethod& method,
                                  absl::StatusOr<SharedKey> (*read)(const std::string&)) {
  if (path.empty()) {
    return SharedKey();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(SharedKey key, read(path));
  if (key == nullptr || !method.Accepts(key.get())) {
    return UnsuitableKey(path, method);
  }
  return key;
}

std::string EncodePart(const nlohmann::json& json) {
  return absl::WebSafeBase64Escape(
      json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
}

// Not an object if the part is malformed.
nlohmann::json DecodePart(absl::string_view part) {
  std::string text;
  return absl::WebSafeBase64Unescape(part, &text)
             ? nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false)
             : nlohmann::json();
}

// Compression and critical extensions are not supported. Keys that a header names are ignored.
bool IsSupportedHeader(nlohmann::json header, const SigningMethod& method) {
  return header.is_object() && header["alg"] == method.name && !header.contains("zip") &&
         !header.contains("crit");
}

// Returns nullopt unless the claims are valid now.
std::optional<JwtKeys::Claims> ClaimsOf(nlohmann::json json) {
  if (!json.is_object() || !json["username"].is_string() || !json["revision"].is_number()) {
    return std::nullopt;
  }
  constexpr double kRevisionMax = 1e18;
  JwtKeys::Claims claims{.user = json["username"].get<std::string>(),
                         .revision = static_cast<std::uint64_t>(
                             std::clamp(json["revision"].get<double>(), 0.0, kRevisionMax))};
  const double now = UnixSeconds();
  if (json.contains("nbf") && (!json["nbf"].is_number() || json["nbf"].get<double>() > now)) {
    return std::nullopt;
  }
  if (json.contains("exp")) {
    if (!json["exp"].is_number() || json["exp"].get<double>() <= now) {
      return std::nullopt;
    }
    constexpr double kSecondsMax = 1e9;
    claims.time_left = Duration{
        static_cast<std::int64_t>(std::min(json["exp"].get<double>() - now, kSecondsMax) * 1e9)};
  }
  return claims;
}

}  // namespace

const SigningMethod* SigningMethod::Find(std::string_view name) {
  for (const SigningMethod& method : kSigningMethods) {
    if (name == method.name) {
      return &method;
    }
  }
  return nullptr;
}

bool SigningMethod::Accepts(const EVP_PKEY* key) const {
  const auto is = [key](const char* type) { return EVP_PKEY_is_a(key, type) == 1; };
  switch (family) {
    case KeyFamily::kHmac:
      return is("HMAC");
    case KeyFamily::kRsa:
      return is("RSA") && EVP_PKEY_get_bits(key) >= kRsaBitsMin;
    case KeyFamily::kRsaPss:
      return (is("RSA") || is("RSA-PSS")) && EVP_PKEY_get_bits(key) >= kRsaBitsMin;
    case KeyFamily::kEcdsa:
      return is("EC") && IsOnCurve(key, CurveOf(*this));
    case KeyFamily::kEdDsa:
      return is("ED25519") || is("ED448");
  }
  return false;
}

std::optional<std::string> SigningMethod::Sign(EVP_PKEY* key, std::string_view message) const {
  const DigestContext context =
      BeginDigest(*this, key, &EVP_DigestSignInit_ex, RSA_PSS_SALTLEN_DIGEST);
  std::size_t size = EVP_MAX_MD_SIZE + static_cast<std::size_t>(EVP_PKEY_get_size(key));
  std::string signature(size, '\0');
  if (context == nullptr || EVP_DigestSign(context.get(), BufferOf(signature), &size,
                                           BytesOf(message), message.size()) != 1) {
    ERR_clear_error();
    return std::nullopt;
  }
  signature.resize(size);
  return family == KeyFamily::kEcdsa ? EcdsaFromDer(signature, NumberBytes(*this)) : signature;
}

bool SigningMethod::Verify(EVP_PKEY* key, std::string_view message,
                           std::string_view signature) const {
  if (family == KeyFamily::kHmac) {
    const std::optional<std::string> mac = Sign(key, message);
    return mac && mac->size() == signature.size() &&
           CRYPTO_memcmp(mac->data(), signature.data(), signature.size()) == 0;
  }
  const std::string encoded = family == KeyFamily::kEcdsa
                                  ? EcdsaToDer(signature, NumberBytes(*this))
                                  : std::string(signature);
  // Older releases of etcd use the longest salt that fits. A key of the type RSA-PSS may forbid detection.
  const DigestContext context =
      BeginDigest(*this, key, &EVP_DigestVerifyInit_ex,
                  EVP_PKEY_is_a(key, "RSA") == 1 ? RSA_PSS_SALTLEN_AUTO : RSA_PSS_SALTLEN_DIGEST);
  const bool is_valid =
      context != nullptr && EVP_DigestVerify(context.get(), BytesOf(encoded), encoded.size(),
                                             BytesOf(message), message.size()) == 1;
  ERR_clear_error();
  return is_valid;
}

absl::StatusOr<std::unique_ptr<JwtKeys>> JwtKeys::Load(const std::string& text) {
  LOCKSTEP_ASSIGN_OR_RETURN(auto options, ParseOptions(text));
  std::unique_ptr<JwtKeys> keys(new JwtKeys());
  keys->method_ = SigningMethod::Find(options["sign-method"]);
  if (keys->method_ == nullptr) {
    return absl::InvalidArgumentError(
        "sign-method must be EdDSA, or RS, PS, ES or HS followed by 256, 384 or 512");
  }
  if (!options["ttl"].empty()) {
    const std::optional<Duration> ttl = ParseDuration(options["ttl"], Seconds(1));
    if (!ttl || *ttl <= Duration()) {
      return absl::InvalidArgumentError("ttl is not a duration such as 10m");
    }
    keys->time_to_live_ = *ttl;
  }
  const SigningMethod& method = *keys->method_;
  const bool is_symmetric = method.family == SigningMethod::Family::kHmac;
  LOCKSTEP_ASSIGN_OR_RETURN(
      keys->signing_,
      ReadKey(options["priv-key"], method, is_symmetric ? &ReadSecret : &rpc::ReadPrivateKey));
  if (!is_symmetric) {
    LOCKSTEP_ASSIGN_OR_RETURN(keys->verifying_,
                              ReadKey(options["pub-key"], method, &rpc::ReadPublicKey));
  }
  if (keys->verifying_ == nullptr) {
    keys->verifying_ = keys->signing_;
  }
  if (keys->verifying_ == nullptr) {
    return absl::InvalidArgumentError(is_symmetric ? "priv-key is required"
                                                   : "pub-key or priv-key is required");
  }
  if (keys->signing_ != nullptr) {
    const std::optional<std::string> signature = method.Sign(keys->signing_.get(), "trial");
    if (!signature) {
      return UnsuitableKey(options["priv-key"], method);
    }
    if (!method.Verify(keys->verifying_.get(), "trial", *signature)) {
      return absl::InvalidArgumentError(
          absl::StrCat(options["pub-key"], " does not match ", options["priv-key"]));
    }
  }
  return keys;
}

absl::StatusOr<std::string> JwtKeys::Sign(const std::string& user, std::uint64_t revision) const {
  if (signing_ == nullptr) {
    return absl::UnknownError("auth: token signing attempted with verify-only key");
  }
  const auto expires =
      static_cast<std::int64_t>(UnixSeconds() + static_cast<double>(time_to_live_.ns) / 1e9);
  const std::string content =
      absl::StrCat(EncodePart({{"alg", method_->name}, {"typ", "JWT"}}), ".",
                   EncodePart({{"username", user}, {"revision", revision}, {"exp", expires}}));
  const std::optional<std::string> signature = method_->Sign(signing_.get(), content);
  if (!signature) {
    return absl::InternalError("the token cannot be signed");
  }
  return absl::StrCat(content, ".", absl::WebSafeBase64Escape(*signature));
}

std::optional<JwtKeys::Claims> JwtKeys::Verify(const std::string& token) const {
  if (token.size() > kTokenBytesMax || std::count(token.begin(), token.end(), '.') != 2) {
    return std::nullopt;
  }
  const std::vector<absl::string_view> parts = absl::StrSplit(token, '.');
  // The method is the configured one, so not even the header is decoded before the signature is verified.
  std::string signature;
  if (!absl::WebSafeBase64Unescape(parts[2], &signature) ||
      !method_->Verify(verifying_.get(), std::string_view(token).substr(0, token.rfind('.')),
                       signature) ||
      !IsSupportedHeader(DecodePart(parts[0]), *method_)) {
    return std::nullopt;
  }
  return ClaimsOf(DecodePart(parts[1]));
}

}  // namespace lockstep::server
