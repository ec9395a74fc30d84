// Shows a machine's side of forming a cluster to the others, and reads theirs: the only place that
// knows net/proto/forming.proto. What comes from elsewhere is checked.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_FORMING_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_FORMING_SERVICE_H_

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "net/proto/forming.pb.h"
#include "server/node/membership/forming.h"
#include "server/node/rpc/call.h"

namespace lockstep::server {

void EncodeView(const FormingView& view, v1::LookResponse* response);
// InvalidArgument says what is wrong with it.
absl::StatusOr<FormingView> DecodeView(const v1::LookResponse& response);

// Shows a machine's side. Called by the port's thread with where the one that looks is reached (empty
// if it does not say); must not block for long.
using ShowForming = std::function<FormingView(const std::string& from)>;

// The Forming service's method.
void AddForming(ShowForming show, rpc::Methods* methods);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_FORMING_SERVICE_H_
