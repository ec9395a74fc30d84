// Diagnoses problems of a node or its cluster for operators: what is wrong, and what to do. The log, `lockstepctl
// status`, the health service and the metrics all use these results.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_DIAGNOSTICS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_DIAGNOSTICS_H_

#include <string>
#include <vector>

#include "core/replica.h"
#include "server/node/base/settings.h"
#include "server/node/runtime/peer_directory.h"

namespace lockstep::server {

// The event of a node that knows no leader.
inline constexpr char kNoMajority[] = "no-majority";
inline constexpr char kDiskStalledEvent[] = "disk-stalled";

struct Diagnostic {
  std::string event;  // the log event; empty if the replica logs the problem itself
  std::string text;
};

// Returns the node's current problems. `links` are its peer connections; `claim` describes another cluster that expects
// its member at this node's address, or is empty.
std::vector<Diagnostic> DiagnoseNode(const Settings& settings, const Status& status,
                                     const std::vector<PeerLinkStats>& links,
                                     const std::string& claim = "");

// Whether a node's data belongs to the same cluster as that of its configured peers.
enum class ClusterMatch : std::uint8_t {
  kSameCluster = 1,  // most peers match, or none is known to differ
  kUndetermined,     // the other peers have no data yet, or do not report their cluster
  kOtherCluster      // some peers have another cluster's data
};
ClusterMatch MatchCluster(const Settings& settings, const Status& status);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_DIAGNOSTICS_H_
