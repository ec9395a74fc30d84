#include "server/shell/auth/jwt.h"

#include <openssl/evp.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>
#include <nlohmann/json.hpp>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/base/parsing.h"
#include "server/shell/auth/signing_method.h"
#include "server/shell/os/read_file.h"
#include "server/shell/rpc/pem_files.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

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

absl::Status UnsuitableKey(const std::string& path) {
  return absl::InvalidArgumentError(absl::StrCat(path, " is not a key for this sign-method"));
}

// Null for an empty path.
absl::StatusOr<SharedKey> ReadKey(const std::string& path, const SigningMethod& method,
                                  absl::StatusOr<SharedKey> (*read)(const std::string&)) {
  if (path.empty()) {
    return SharedKey();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(SharedKey key, read(path));
  if (key == nullptr || !method.Accepts(key.get())) {
    return UnsuitableKey(path);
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
      return UnsuitableKey(options["priv-key"]);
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
