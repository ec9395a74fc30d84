// What a leader records in the configuration automatically: the cluster version (`rules`), the cluster's UUID
// (`origin`), and each member's incarnation.
//
// A leader proposes an origin in one configuration and adopts it in the next, once the first is committed. Every later
// leader then has the proposal, so the logs of one cluster never hold two origins, committed or not.

#ifndef LOCKSTEP_CORE_RAFT_CLUSTER_VERSION_H_
#define LOCKSTEP_CORE_RAFT_CLUSTER_VERSION_H_

#include <cstdint>
#include <map>
#include <optional>

#include "core/raft/log.h"
#include "core/raft/membership.h"
#include "core/raft/membership_claims.h"
#include "core/raft/message.h"
#include "core/types.h"

namespace lockstep::raft {

class Node;

// Returns `committed` with the version `rules` and the next step toward an origin; nullopt if that changes nothing.
// `incarnation` is the leader's.
std::optional<Membership> WithOriginAndVersion(const Membership& committed, Incarnation incarnation,
                                               std::uint32_t rules);

// Whether `log` is complete from index 1 and holds no client command.
bool HoldsNoCommand(const Log& log);

// Whether a leader has yet to record the version of a new cluster, or to raise that of old data.
bool AwaitsClusterVersion(const Node& node);

// Whether `peer` supports the cluster version. Nullopt if it has not reported its version to the leader `node`.
std::optional<bool> SupportsClusterVersion(const Node& node, NodeId peer);

// Returns the configuration that the leader `node` should append, or nullopt if there is nothing to record.
// `first_heard` has the incarnation in each member's first message since `elected`.
std::optional<Membership> RecordVersionAndIncarnations(
    const Node& node, Instant elected, const std::map<NodeId, Incarnation>& first_heard);

// On a leader, records the highest version that the sender supports, as long as a decision may depend on it. On any
// node, records whether the sender is older than the previous release, and returns true if that is news.
bool RecordPeerVersion(const Node& node, const Message& message, MembershipClaims& claims);

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_CLUSTER_VERSION_H_
