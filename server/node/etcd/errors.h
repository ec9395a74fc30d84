// Errors of etcd's API. Clients match on the text, so both the texts and the codes are etcd's.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_ERRORS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_ERRORS_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "net/reason.h"
#include "server/node/runtime/unary_call.h"

namespace lockstep::server::etcd {

// These return an error from the table that etcd's API shares with lockstep.v1 (net/reason.h).
inline absl::Status Error(Reason reason, std::string_view detail = {}) {
  return net::EtcdError(reason, detail);
}
inline absl::Status Invalid(std::string_view text) { return Error(Reason::kInvalid, text); }

// Returns an error that only etcd's API has. Its message is "etcdserver: " followed by `text`.
inline absl::Status Error(absl::StatusCode code, std::string_view text) {
  return {code, net::kEtcdErrorPrefix + std::string(text)};
}
inline absl::Status NoKey() { return Error(Reason::kInvalid, "key is not provided"); }
inline absl::Status NotLeader() {
  return Error(absl::StatusCode::kFailedPrecondition, "not leader");
}
inline absl::Status MalformedRequest() {
  return absl::InternalError("invalid request message for this method");
}

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_ERRORS_H_
