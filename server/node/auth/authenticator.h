// Turns the metadata of a call into credentials, and renews the simple tokens that are in use.

#ifndef LOCKSTEP_SERVER_NODE_AUTH_AUTHENTICATOR_H_
#define LOCKSTEP_SERVER_NODE_AUTH_AUTHENTICATOR_H_

#include <functional>
#include <map>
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

// Not thread-safe: each gRPC server (client port, peer port) has its own.
class Authenticator {
 public:
  // `node` must outlive this.
  explicit Authenticator(const ServiceContext* node) : node_(*node) {}

  // Returns the call's credentials. A token takes precedence over a certificate.
  kv::Credentials Resolve(const rpc::CallMetadata& metadata);

 private:
  struct CachedToken {
    kv::Credentials credentials;
    Instant due;  // when a JWT expires, or a simple token needs renewal
  };

  const ServiceContext& node_;
  // Keyed by SHA-256, so that lookup timing reveals nothing about a token, and entries have a fixed size.
  std::map<std::string, CachedToken, std::less<>> tokens_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_AUTH_AUTHENTICATOR_H_
