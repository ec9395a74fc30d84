// The stored list of clusters that have had this one's data, and must not accept writes.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_PREDECESSORS_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_PREDECESSORS_H_

#include <cstdint>
#include <vector>

#include "server/node/standby/link.h"

namespace lockstep::server::standby {

using Predecessor = v1::Predecessor;

// Describes the other cluster of `link`.
Predecessor PredecessorOf(const Link& link, std::uint64_t fence);
bool AreSameCluster(const Predecessor& a, const Predecessor& b);
// Whether a replay that has not diverged writes to it.
bool IsReplayTarget(const Predecessor& predecessor, kv::ClusterMode mode, const Link& link);
// Whether this cluster or an earlier one of its lineage has raised `fence`.
bool IsOfLineage(const Predecessor& predecessor, std::uint64_t fence);
// Returns the last of its revisions that this cluster has, or 0 if that is not known.
Revision CopiedRevision(const Predecessor& predecessor);

// Makes `fence` the one that is raised from now on.
void AddFence(std::uint64_t fence, Predecessor* predecessor);
// Adds it to the list. It replaces the entry of the same cluster, and keeps that entry's fences.
void Remember(Predecessor predecessor, Link* link);
void Forget(const Predecessor& predecessor, Link* link);

// Returns the URLs, and then those that its members advertise and that its clients use.
Urls AllUrlsOf(const Predecessor& predecessor);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_PREDECESSORS_H_
