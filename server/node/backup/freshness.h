// Decides whether a member's data is fit for a backup: whether it has every write that clients were told is done.

#ifndef LOCKSTEP_SERVER_NODE_BACKUP_FRESHNESS_H_
#define LOCKSTEP_SERVER_NODE_BACKUP_FRESHNESS_H_

#include <functional>

#include "absl/status/status.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Fails with FailedPrecondition if another cluster may have acknowledged writes that this member lacks: at a fenced
// cluster, and at a standby that does not reach the present revision of an active source within a few seconds.
// `is_canceled` must be thread-safe. REQUIRES: a linearizable read has just succeeded at this member.
absl::Status CheckNoNewerCluster(const ServiceContext& node, std::function<bool()> is_canceled);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BACKUP_FRESHNESS_H_
