// net::Error <-> the status of a gRPC call. Codes are for tools that know gRPC only; our own client reads the
// detail, a v1::ErrorDetail in the binary trailing metadata kErrorMetadataKey.
//
//   kind                     code                 certain  what to do
//   kNotLeader               UNAVAILABLE          yes      ask leader_address, or another node
//   kOverloaded              RESOURCE_EXHAUSTED   yes      try later
//   kInvalid                 INVALID_ARGUMENT     yes      never repeat; the text names the limit
//   kDropped                 ABORTED              yes      repeat if still wanted
//   kUnknown                 UNKNOWN              no       repeat within the session, or find out
//   kNotReady                FAILED_PRECONDITION  yes      repeat once what the text names is done
//   kNoSpace                 RESOURCE_EXHAUSTED   yes      delete something, or make room
//   kUnknownSession          FAILED_PRECONDITION  yes      open another session
//   kAcknowledged            FAILED_PRECONDITION  yes      a client's bug, or a late duplicate; or
//                                                          a repeated command, whose reply is
//                                                          forgotten
//   kTooManyUnacknowledged   RESOURCE_EXHAUSTED   yes      acknowledge replies, then repeat
//   kTooManySessions         RESOURCE_EXHAUSTED   yes      try later
//   kUndecodable             UNIMPLEMENTED        yes      a node is older than the leader
//   kShuttingDown            UNAVAILABLE          yes      ask another node
//   (none: gRPC's own)       any                  no       as kUnknown; after the client's deadline
//                                                          the code is DEADLINE_EXCEEDED. Certain
//                                                          are only UNIMPLEMENTED, and a message
//                                                          that is larger than the node takes
//
// The last row is why the detail exists: gRPC's own UNAVAILABLE (a broken connection) leaves open
// what happened, ours does not.

#ifndef LOCKSTEP_NET_STATUS_H_
#define LOCKSTEP_NET_STATUS_H_

#include <string>

#include "absl/status/status.h"
#include "net/error.h"
#include "net/transport.h"

namespace lockstep::net {

inline constexpr char kErrorMetadataKey[] = "lockstep-error-bin";

absl::StatusCode CodeOf(ErrorKind kind);

// The detail, as kErrorMetadataKey carries it. REQUIRES: `error.kind` is one that travels (not
// client-only).
std::string EncodeDetail(const Error& error);

// Of a call that ended with a status that is not OK. Without a detail that this version can read,
// the error is of kind kUnknown (kDeadline for DEADLINE_EXCEEDED) and not certain, but for the two
// that are named above: kUnreachable and kInvalid. A call that was not sent is kUnreachable too.
Error ErrorOf(const CallStatus& status);
// The same for a method of etcd's API.
Error ErrorOfEtcd(const CallStatus& status);
// Why a server has cancelled a watch.
Error ErrorOfCancelReason(const std::string& reason);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_STATUS_H_
