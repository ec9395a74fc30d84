// Applies the rule of server/node/base/protection.h to the two directions of a link.
//
// Only a member's settings can waive it. A request could come from the very client that must not get the data.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_PROTECTION_CHECKS_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_PROTECTION_CHECKS_H_

#include "absl/status/status.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

// For `standby follow`: records in `link` what the source's ports require. FailedPrecondition names a member of this
// cluster that requires less. Authentication needs no check, since a standby has its source's users.
absl::Status CheckStandbyProtection(const Member& source, Link* link);

// Stores what the port of `source` requires, if that is more than is recorded. Updates `state`.
absl::Status RecordProtection(const Member& source, LocalState* state);

// FailedPrecondition if `etcd`, at the URLs of `link`, admits clients that this cluster refuses. Call it after each
// connection, before the first write, and then periodically. It makes a TLS handshake with each URL.
absl::Status CheckReplayProtection(const Member& etcd, const Link& link);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_PROTECTION_CHECKS_H_
