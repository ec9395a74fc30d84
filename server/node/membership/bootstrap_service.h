// The service through which bootstrapping machines read each other's views (identity and protocol state), and the codec
// of its messages (net/proto/forming.proto).

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_BOOTSTRAP_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_BOOTSTRAP_SERVICE_H_

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "net/proto/forming.pb.h"
#include "server/node/membership/bootstrap_protocol.h"
#include "server/node/rpc/call.h"

namespace lockstep::server {

void EncodeView(const BootstrapView& view, v1::LookResponse* response);
// Returns InvalidArgument if the response is malformed.
absl::StatusOr<BootstrapView> DecodeView(const v1::LookResponse& response);

// Called on the peer port's I/O thread with the caller's peer address, which may be empty. Must not block for long.
// After an error the caller tries again.
using GetBootstrapView = std::function<absl::StatusOr<BootstrapView>(const std::string& from)>;

void AddBootstrapService(GetBootstrapView get_view, rpc::Methods* methods);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_BOOTSTRAP_SERVICE_H_
