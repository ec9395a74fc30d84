#include "server/node/auth/authenticator.h"

#include <optional>
#include <utility>

#include "server/node/auth/simple_token.h"
#include "server/node/etcd_files/checksums.h"

namespace lockstep::server {

kv::Credentials Authenticator::Resolve(const rpc::CallMetadata& metadata) {
  using Proof = kv::Credentials::Proof;
  if (metadata.token.empty()) {
    const bool has_name =
        metadata.common_name != nullptr && node_.settings->certificates_name_users();
    return has_name ? kv::Credentials{Proof::kCertificate, *metadata.common_name}
                    : kv::Credentials();
  }
  const Instant now = node_.Now();
  std::string key = Sha256::Of(metadata.token);
  auto found = tokens_.find(key);
  if (found == tokens_.end()) {
    CachedToken cached{.credentials = {}, .due = now};
    if (std::optional<kv::Credentials> simple = ParseSimpleToken(metadata.token)) {
      cached.credentials = *std::move(simple);
    } else if (const std::optional<JwtClaims> claims = node_.crypto->uses_jwt()
                                                           ? node_.crypto->VerifyJwt(metadata.token)
                                                           : std::nullopt) {
      cached = {{Proof::kJwt, claims->user, claims->revision}, claims->expires};
    } else {
      return {Proof::kInvalid};
    }
    if (tokens_.size() >= node_.thresholds.cached_tokens_max) {
      tokens_.clear();
    }
    found = tokens_.emplace(std::move(key), std::move(cached)).first;
  }
  CachedToken& cached = found->second;
  if (now < cached.due) {
    return cached.credentials;
  }
  if (cached.credentials.proof == Proof::kJwt) {
    return {Proof::kInvalid};
  }
  if (node_.dispatcher->auth_is_enabled()) {
    cached.due = now + node_.settings->auth_token_ttl / 4;
    // If the renewal fails, the token may expire early, and its client logs in again.
    node_.dispatcher->Submit({.body = kv::RenewToken{},
                              .deadline = now + node_.thresholds.request_timeout,
                              .done = [](const ReplyResult&, const MemoryHold&) {},
                              .forwards = true,
                              .waits_for_leader = true,
                              .credentials = cached.credentials,
                              .is_background = true});
  }
  return cached.credentials;
}

}  // namespace lockstep::server
