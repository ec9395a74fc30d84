// A checker listens to nodes, and throws Violation when one breaks a property (sim/base/property.h). The Judge sees
// each step before the checkers do.

#ifndef LOCKSTEP_SIM_CHECK_CHECKER_H_
#define LOCKSTEP_SIM_CHECK_CHECKER_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "sim/base/causes.h"
#include "sim/base/fail.h"
#include "sim/base/phases.h"
#include "sim/check/judge/judge.h"
#include "sim/check/model/majorities.h"
#include "sim/machine/node.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

struct CheckContext {
  const Settings& settings;
  const Plan& plan;
  const std::uint64_t& program_inputs;  // of an external program, so far
  const Judge& judge;
  Causes& causes;
  const LivenessPhase& liveness;
  ProbeCounts& probes;
  const std::vector<std::unique_ptr<SimNode>>& nodes;
};

class Checker : public NodeListener {
 public:
  explicit Checker(const CheckContext& context) : context_(context), judge_(context.judge) {}

 protected:
  const Reference& reference() const { return judge_.reference(); }
  // Whether reference() models the node's data.
  static bool HasReference(const SimNode& node) { return !node.has_foreign_identity(); }
  // Whether a slow checkpoint may have stalled the node's log or its writes, now or a moment ago.
  bool HasHadBacklog(const SimNode& node) const;
  void SetCause(LastingCause& cause, const SimNode& node, bool holds) const {
    cause.Set(holds, context_.causes, node.number(), node.now());
  }
  // Whether either end of the message is not the member whose ID it uses.
  bool HasForeignEnd(const SimNode& node, const raft::Message& message) const;
  // Whether only its term could allow the node to ignore the message. This and all below require node.running().
  bool MustAccept(const SimNode& node, const raft::Message& message) const;
  // Returns the sender's progress if the node leads the message's term and must accept the message; else null.
  const raft::Progress* SenderProgress(const SimNode& node, const raft::Message& message) const;

  const CheckContext& context_;
  const Judge& judge_;
};

// All checkers of a run.
class Checkers {
 public:
  // REQUIRES: the nodes have not started; all that `context` refers to outlives this.
  Checkers(const CheckContext& context, Judge& judge);

  // Gives each node a checker of its own.
  template <class Kind>
  void AddToEach() {
    for (const std::unique_ptr<SimNode>& node : context_.nodes) {
      node->AddListener(all_.emplace_back(std::make_unique<Kind>(context_)).get());
    }
  }
  // Lets one checker listen to all nodes.
  template <class Kind, class... More>
  void AddToAll(More&... more) {
    all_.push_back(std::make_unique<Kind>(context_, more...));
    for (const std::unique_ptr<SimNode>& node : context_.nodes) {
      node->AddListener(all_.back().get());
    }
  }

 private:
  // Each is defined in the file of its subject.
  void AddElectionCheckers();
  void AddLeadershipCheckers();
  void AddReplicationCheckers();
  void AddReadCheckers();
  void AddCommandCheckers();
  void AddRefusalCheckers();
  void AddClusterModeCheckers();
  void AddRetentionCheckers();
  void AddRevisionSkipCheckers();
  void AddWatchCheckers();
  void AddWatchCostCheckers();
  void AddSessionCheckers();
  void AddLeaseCheckers(Judge& judge);
  void AddDigestCheckers();
  void AddDiskCheckers();
  void AddMaintenanceCheckers();
  void AddSnapshotCheckers();
  void AddConfigurationCheckers();
  void AddMemberChangeCheckers();
  void AddStallCheckers();
  void AddWriteCheckers();
  void AddWaitCheckers();
  void AddOutageCheckers();
  void AddHealthCheckers();
  void AddResourceCheckers();
  void AddUsageCheckers();
  void AddLoadMeters();
  void AddProbes();

  const CheckContext context_;
  std::vector<std::unique_ptr<NodeListener>> all_;
};

// Throws Violation with the text "node N " and `words`. The evidence is the node's last event of kind `kEvidence`.
template <Evidence::Kind kEvidence = Evidence::Kind::kSent, class... Words>
[[noreturn]] void Fail(Property property, const SimNode& node, const Words&... words) {
  Fail(property, {{.kind = kEvidence, .node = node.id()}}, node.id(), words...);
}
inline constexpr Evidence::Kind kAtResponse = Evidence::Kind::kResponded;
inline constexpr Evidence::Kind kAtStart = Evidence::Kind::kStarted;
inline constexpr Evidence::Kind kAtWrite = Evidence::Kind::kStored;

inline const raft::Node& RaftOf(const SimNode& node) { return node.replica().node(); }
bool HasEvent(const Effects& effects, raft::Event::Kind kind);
// Whether the leader has heard from the member within an election timeout.
bool IsLive(const raft::Node& leader, NodeId member);
// Whether the message is for this node of this cluster.
bool IsAddressedTo(const SimNode& node, const raft::Message& message);
// Whether the sender was removed, or has a different incarnation than the member.
bool IsRemovedOrReplaced(const SimNode& node, const raft::Message& message);
// Whether IsRemovedOrReplaced(), or either end belongs to another cluster, or the node is waiting to bootstrap.
bool IsForeign(const SimNode& node, const raft::Message& message);
// Whether the sender lacks the cluster's origin, which is committed here. Such a candidate cannot win.
bool LacksOrigin(const SimNode& node, const raft::Message& message);
std::optional<kv::Command> CommandOf(const Request& request);
// Whether the request is malformed, or exceeds one of the limits.
bool IsInvalid(const Request& request, const Limits& limits);

// After this time without a response to a forwarded write, a member must report its outcome as unknown.
inline Duration ForwardingTimeout(const raft::Config& config) {
  return config.disk_stall_timeout + config.election_timeout * 2;
}

// After this time without a request or a fault, a node's containers must be back at their idle sizes.
inline Duration RestTime(const Settings& settings) {
  return Microseconds(3 * settings.election_timeout_us);
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_CHECKER_H_
