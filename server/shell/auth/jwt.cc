#include "server/shell/auth/jwt.h"

#include <rhonabwy.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <mutex>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/tools/spelling.h"
#include "server/shell/os/read_file.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

struct Free {
  void operator()(jwk_t* key) const { r_jwk_free(key); }
  void operator()(jwt_t* token) const { r_jwt_free(token); }
  void operator()(char* text) const { r_free(text); }
};
using Key = std::unique_ptr<jwk_t, Free>;
using Token = std::unique_ptr<jwt_t, Free>;
using Text = std::unique_ptr<char, Free>;

// A token's header must never make the library fetch or trust a key.
constexpr int kLocalOnly = R_FLAG_IGNORE_REMOTE;

Key NewKey() {
  jwk_t* key = nullptr;
  r_jwk_init(&key);
  return Key(key);
}

Token NewToken() {
  jwt_t* token = nullptr;
  r_jwt_init(&token);
  return Token(token);
}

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

// Null for an empty path. `types` are Rhonabwy's, and are tried in turn; none: the bytes are a secret.
absl::StatusOr<Key> ReadKey(const std::string& path, const std::vector<int>& types) {
  if (path.empty()) {
    return Key();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, ReadFile(path));
  const auto* const data = reinterpret_cast<const unsigned char*>(bytes.data());
  if (Key key = NewKey();
      types.empty() && r_jwk_import_from_symmetric_key(key.get(), data, bytes.size()) == RHN_OK) {
    return key;
  }
  for (const int type : types) {
    if (Key key = NewKey();
        r_jwk_import_from_pem_der(key.get(), type, R_FORMAT_PEM, data, bytes.size()) == RHN_OK) {
      return key;
    }
  }
  return absl::InvalidArgumentError(
      absl::StrCat(path, types.empty() ? ": the file is empty"
                                       : ": not an unencrypted PEM key of the required type"));
}

}  // namespace

struct JwtKeys::State {
  jwa_alg method = R_JWA_ALG_UNKNOWN;
  Duration time_to_live = Seconds(300);
  // The library counts references within a key without synchronization.
  std::mutex signing_mutex;
  Key signing;
  std::mutex verifying_mutex;
  Key verifying;
};

JwtKeys::JwtKeys(std::unique_ptr<State> state) : state_(std::move(state)) {}
JwtKeys::~JwtKeys() = default;

absl::StatusOr<std::unique_ptr<JwtKeys>> JwtKeys::Load(const std::string& text) {
  LOCKSTEP_ASSIGN_OR_RETURN(auto options, ParseOptions(text));
  auto state = std::make_unique<State>();
  state->method = r_str_to_jwa_alg(options["sign-method"].c_str());
  if (state->method < R_JWA_ALG_HS256 || state->method > R_JWA_ALG_PS512) {
    return absl::InvalidArgumentError(
        "sign-method must be EdDSA, or RS, PS, ES or HS followed by 256, 384 or 512");
  }
  if (!options["ttl"].empty()) {
    const std::optional<Duration> ttl = ParseDuration(options["ttl"], Seconds(1));
    if (!ttl || *ttl <= Duration()) {
      return absl::InvalidArgumentError("ttl is not a duration such as 10m");
    }
    state->time_to_live = *ttl;
  }
  const bool is_symmetric = state->method <= R_JWA_ALG_HS512;
  LOCKSTEP_ASSIGN_OR_RETURN(
      state->signing,
      ReadKey(options["priv-key"],
              is_symmetric ? std::vector<int>() : std::vector<int>{R_X509_TYPE_PRIVKEY}));
  if (!is_symmetric) {
    LOCKSTEP_ASSIGN_OR_RETURN(
        state->verifying,
        ReadKey(options["pub-key"], {R_X509_TYPE_PUBKEY, R_X509_TYPE_CERTIFICATE}));
  }
  if (state->verifying == nullptr && state->signing == nullptr) {
    return absl::InvalidArgumentError(is_symmetric ? "priv-key is required"
                                                   : "pub-key or priv-key is required");
  }
  if (is_symmetric) {
    state->verifying.reset(r_jwk_copy(state->signing.get()));
  } else if (state->verifying == nullptr) {
    state->verifying = NewKey();
    r_jwk_extract_pubkey(state->signing.get(), state->verifying.get(), kLocalOnly);
  }
  std::unique_ptr<JwtKeys> keys(new JwtKeys(std::move(state)));
  if (keys->state_->signing != nullptr) {
    const Duration ttl = std::exchange(keys->state_->time_to_live, Seconds(60));
    const absl::StatusOr<std::string> token = keys->Sign("trial", 1);
    keys->state_->time_to_live = ttl;
    if (!token.ok() || !keys->Verify(*token)) {
      return absl::InvalidArgumentError(
          token.ok() ? absl::StrCat(options["pub-key"], " does not match ", options["priv-key"])
                     : absl::StrCat(options["priv-key"], " is not a key for this sign-method"));
    }
  }
  return keys;
}

absl::StatusOr<std::string> JwtKeys::Sign(const std::string& user, std::uint64_t revision) const {
  if (state_->signing == nullptr) {
    return absl::UnknownError("auth: token signing attempted with verify-only key");
  }
  const auto expires =
      static_cast<std::int64_t>(UnixSeconds() + static_cast<double>(state_->time_to_live.ns) / 1e9);
  const nlohmann::json claims = {{"username", user}, {"revision", revision}, {"exp", expires}};
  const std::lock_guard lock(state_->signing_mutex);
  const Token token = NewToken();
  r_jwt_set_sign_alg(token.get(), state_->method);
  const bool has_claims =
      r_jwt_set_full_claims_json_str(
          token.get(),
          claims.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace).c_str()) == RHN_OK;
  const Text text(has_claims
                      ? r_jwt_serialize_signed(token.get(), state_->signing.get(), kLocalOnly)
                      : nullptr);
  if (text == nullptr) {
    return absl::InternalError("the token cannot be signed");
  }
  return std::string(text.get());
}

std::optional<JwtKeys::Claims> JwtKeys::Verify(const std::string& text) const {
  // An encrypted token has more parts.
  if (std::count(text.begin(), text.end(), '.') != 2) {
    return std::nullopt;
  }
  const std::lock_guard lock(state_->verifying_mutex);
  const Token token = NewToken();
  if (r_jwt_advanced_parse(token.get(), text.c_str(), R_PARSE_NONE, kLocalOnly) != RHN_OK ||
      r_jwt_get_sign_alg(token.get()) != state_->method ||
      r_jwt_verify_signature(token.get(), state_->verifying.get(), kLocalOnly) != RHN_OK) {
    return std::nullopt;
  }
  const Text payload(r_jwt_get_full_claims_str(token.get()));
  nlohmann::json json = nlohmann::json::parse(payload == nullptr ? "" : payload.get(), nullptr,
                                              /*allow_exceptions=*/false);
  if (!json.is_object() || !json["username"].is_string() || !json["revision"].is_number()) {
    return std::nullopt;
  }
  constexpr double kRevisionMax = 1e18;
  Claims claims{.user = json["username"].get<std::string>(),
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

}  // namespace lockstep::server
