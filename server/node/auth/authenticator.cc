#include "server/node/auth/authenticator.h"

#include <optional>
#include <utility>

#include "server/node/auth/simple_token.h"
#include "server/node/etcd_files/checksums.h"

namespace lockstep::server {

std::optional<Authenticator::CachedToken> Authenticator::Parse(const std::string& token,
                                                               Instant now) const {
  if (std::optional<kv::Credentials> simple = ParseSimpleToken(token)) {
    return CachedToken{*std::move(simple), now};
  }
  if (const std::optional<JwtClaims> claims =
          node_.crypto->uses_jwt() ? node_.crypto->VerifyJwt(token) : std::nullopt) {
    return CachedToken{{kv::Credentials::Proof::kJwt, claims->user, claims->revision},
                       claims->expires};
  }
  return std::nullopt;
}

std::optional<Authenticator::CachedToken> Authenticator::Use(
    const std::string& key, const std::optional<CachedToken>& parsed, Instant now, bool renews) {
  const net::MonitorLock lock(*monitor_);
  auto found = tokens_.find(key);
  if (found == tokens_.end()) {
    if (!parsed) {
      return std::nullopt;
    }
    if (tokens_.size() >= node_.thresholds.cached_tokens_max) {
      tokens_.clear();
    }
    found = tokens_.emplace(key, *parsed).first;
  }
  CachedToken before = found->second;
  if (renews && now >= before.due && before.credentials.proof != kv::Credentials::Proof::kJwt) {
    found->second.due = now + node_.settings->auth_token_ttl / 4;
  }
  return before;
}

kv::Credentials Authenticator::Resolve(const rpc::CallMetadata& metadata) {
  using Proof = kv::Credentials::Proof;
  if (metadata.token.empty()) {
    const bool has_name =
        metadata.common_name != nullptr && node_.settings->certificates_name_users();
    return has_name ? kv::Credentials{Proof::kCertificate, *metadata.common_name}
                    : kv::Credentials();
  }
  const Instant now = node_.Now();
  const std::string key = Sha256::Of(metadata.token);
  const bool renews = node_.dispatcher->auth_is_enabled();
  std::optional<CachedToken> cached = Use(key, std::nullopt, now, renews);
  if (!cached) {
    cached = Use(key, Parse(metadata.token, now), now, renews);
  }
  if (!cached || (now >= cached->due && cached->credentials.proof == Proof::kJwt)) {
    return {Proof::kInvalid};
  }
  if (renews && now >= cached->due) {
    // If the renewal fails, the token may expire early, and its client logs in again.
    node_.dispatcher->Submit({.body = kv::RenewToken{},
                              .deadline = now + node_.thresholds.request_timeout,
                              .done = [](const ReplyResult&, const MemoryHold&) {},
                              .forwards = true,
                              .waits_for_leader = true,
                              .credentials = cached->credentials,
                              .is_background = true});
  }
  return std::move(cached->credentials);
}

}  // namespace lockstep::server
