// Copies a source's revisions to its standby.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_REPLICATOR_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_REPLICATOR_H_

#include <cstdint>

#include "absl/status/status.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

enum class ReplicationStage : std::uint8_t { kConnecting, kSeeding, kStreaming };

// Runs until an error, which it returns. The caller then calls it again, unless that is Diverged().
// `stage` shows how far it has come.
//
// It first watches the source from its present revision, into a spool. Only then does it fetch what the standby lacks up
// to there, from the history or from a snapshot. So a compaction cannot overtake it meanwhile. And it catches up at any
// write rate, although etcd serves a watch that is behind with at most 10,000 revisions a second.
absl::Status Replicate(const Member& source, ReplicationStage* stage);

// Whether the standby is merely to start a new watch, so that the error need not be reported.
inline bool NeedsNewWatch(const absl::Status& status) { return IsCompacted(status); }

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_REPLICATOR_H_
