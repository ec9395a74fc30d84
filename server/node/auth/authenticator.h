// Turns the metadata of a call into credentials, and renews the simple tokens that are in use.

#ifndef LOCKSTEP_SERVER_NODE_AUTH_AUTHENTICATOR_H_
#define LOCKSTEP_SERVER_NODE_AUTH_AUTHENTICATOR_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "core/kv/auth_types.h"
#include "core/types.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// A token is renewed when it is used after a quarter of auth-token-ttl. So it is issued for that much longer.
inline Duration TokenLifetime(const Settings& settings) {
  return settings.auth_token_ttl + settings.auth_token_ttl / 4;
}

// Thread-safe. Each gRPC server (client port, peer port) has its own.
class Authenticator {
 public:
  // `node` must outlive this.
  explicit Authenticator(const ServiceContext* node)
      : node_(*node), monitor_(node->environment->NewMonitor()) {}

  // Returns the call's credentials. A token takes precedence over a certificate.
  kv::Credentials Resolve(const rpc::CallMetadata& metadata);

 private:
  struct CachedToken {
    kv::Credentials credentials;
    Instant due;  // when a JWT expires, or a simple token needs renewal
  };

  // Returns nullopt if the token is invalid. May verify a signature.
  std::optional<CachedToken> Parse(const std::string& token, Instant now) const;
  // Returns the cached entry as it was, and postpones its renewal if that is due and `renews`. Without an entry, adds
  // `parsed` if it is set.
  std::optional<CachedToken> Use(const std::string& key, const std::optional<CachedToken>& parsed,
                                 Instant now, bool renews);

  const ServiceContext& node_;
  const std::unique_ptr<net::Monitor> monitor_;
  // Keyed by SHA-256, so that lookup timing reveals nothing about a token, and entries have a fixed size.
  std::map<std::string, CachedToken, std::less<>> tokens_ ABSL_GUARDED_BY(monitor_);
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_AUTH_AUTHENTICATOR_H_
