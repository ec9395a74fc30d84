// What keeps a node from its work, or its cluster, in words for who runs it: what is the matter,
// and what to do. Logs, `lockstepctl status`, the health service and the metrics all go by this.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_DIAGNOSTICS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_DIAGNOSTICS_H_

#include <string>
#include <vector>

#include "core/replica.h"
#include "server/node/base/settings.h"
#include "server/node/runtime/peer_links.h"

namespace lockstep::server {

// The event of a node that knows no leader.
inline constexpr char kNoMajority[] = "no-majority";
inline constexpr char kDiskStalledEvent[] = "disk-stalled";

struct Diagnostic {
  std::string event;  // its name in the log; empty: an event of the replica's tells it there
  std::string text;
};

// `links` are those to the other members. `claim` is PeerDirectory::claim().
std::vector<Diagnostic> DiagnoseNode(const Settings& settings, const Status& status,
                                     const std::vector<PeerLinkStats>& links,
                                     const std::string& claim = "");

// Where the data of a node belongs, as far as the nodes that it was started with go.
enum class ClusterMatch : std::uint8_t {
  kSameCluster = 1,  // to most of them, or nobody says otherwise
  kUndetermined,     // the others have none yet, or do not say of which cluster theirs is
  kOtherCluster      // some of the others have data of another cluster
};
ClusterMatch MatchCluster(const Settings& settings, const Status& status);

// "node 2 at 10.0.0.2:7101 (Connection refused)", for a peer that is not connected.
std::string DescribeMissing(const PeerLinkStats& link);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_DIAGNOSTICS_H_
