// Errors of etcd's API. Clients match on the text, so both the texts and the codes are etcd's.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_ERRORS_H_
#define LOCKSTEP_SERVER_NODE_ETCD_ERRORS_H_

#include <optional>
#include <string_view>

#include "absl/status/status.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/dispatcher.h"

namespace lockstep::server::etcd {

// Returns an error whose message is "etcdserver: " followed by `text`.
absl::Status Error(absl::StatusCode code, std::string_view text);
absl::Status Invalid(std::string_view text);
absl::Status Compacted();
// `limit` says which limit the response exceeds.
absl::Status ResponseTooLarge(std::string_view limit);
absl::Status NoLeader();
absl::Status NoKey();
absl::Status TooManyRequests();
absl::Status ServerStopped();
absl::Status RequestTimedOut();
absl::Status NotLeader();

// Whether a status that came over the wire was made by Error(), and not by a transport.
bool IsServerError(const absl::Status& status);

rpc::Status ToStatus(const absl::Status& error);

absl::Status ErrorOf(kv::CommandError error);
// Returns the error in `reply`, or nullopt on success.
std::optional<absl::Status> ErrorOf(const ReplyResult& reply);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_ERRORS_H_
