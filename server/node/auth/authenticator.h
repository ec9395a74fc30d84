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

// Belongs to the thread of one port.
class Authenticator {
 public:
  // `node` must outlive this.
  explicit Authenticator(const ServiceContext* node) : node_(*node) {}

  // A token counts before a certificate.
  kv::Credentials Resolve(const rpc::CallMetadata& metadata);

 private:
  struct Known {
    kv::Credentials credentials;
    Instant due;  // a JWT expires, a simple token is to be renewed
  };

  const ServiceContext& node_;
  // By their SHA-256, so that the time of a lookup reveals nothing of a token, and an entry has a fixed size.
  std::map<std::string, Known, std::less<>> tokens_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_AUTH_AUTHENTICATOR_H_
