// The simulated operator. It adds machines, removes, replaces, promotes and demotes members, and transfers leadership,
// concurrently with the workload. It also runs the cluster's name server.
//
// Tasks run one at a time, so that spare machines get their IDs in order. A task times out, unless it adds or moves a
// machine: that may already have taken effect.

#ifndef LOCKSTEP_SIM_WORKLOAD_OPERATOR_H_
#define LOCKSTEP_SIM_WORKLOAD_OPERATOR_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/random.h"
#include "sim/base/process.h"
#include "sim/check/judge/judge.h"
#include "sim/check/membership/identities.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "sim/plan/plan.h"
#include "sim/workload/member_client.h"

namespace lockstep::sim {

using Nodes = std::vector<std::unique_ptr<SimNode>>;

class Operator final : public NodeListener {
 public:
  // REQUIRES: all referenced objects outlive this.
  Operator(const UserWorld& world, Identities& identities, FaultFreePeriod& fault_free,
           const Random& random);
  ~Operator() override { process_.Kill(); }
  Operator(const Operator&) = delete;
  Operator& operator=(const Operator&) = delete;

  // Queues a task. `node` is its target, or 0. `group` has bit (id - 1) set for each of its nodes.
  void Submit(FaultKind kind, NodeId node, std::uint64_t group);

  // Called when a node can never run under its ID again. With Settings::repair, a node that repairs itself gets the
  // next spare machine's ID, and one that cannot is replaced by that machine. This continues after Heal().
  void GivenUp(const SimNode& node) override;

  // Called when the faults end. Cancels all tasks except repairs and an addition or move in progress.
  void Heal();
  // Sets the priority of one member back to 0, unless a task is in progress. REQUIRES: Heal() was called.
  void ClearPriority();
  bool idle() const { return !is_busy_; }

 private:
  struct Task {
    FaultKind kind;
    NodeId node;
    std::uint64_t group = 0;
    bool is_essential = false;  // Heal() does not cancel the task
  };

  void Queue(const Task& task);
  void Run();
  void Do(const Task& task);
  void Add(NodeId replaces);
  void AddByUrl(SimNode& machine);
  void Rejoin(SimNode& machine);
  void Move(SimNode& machine);
  void PublishAddress(const SimNode& machine);

  SimNode& node(NodeId id) const { return *nodes_[id.value - 1]; }
  bool has_spare() const { return next_spare_.value <= nodes_.size(); }
  bool IsMember(NodeId id) const { return judge_.committed_membership().Find(id) != nullptr; }
  // Whether a delayed copy of the request that added `id` could add it again after its removal or move.
  bool MayBeAddedAgain(NodeId id) const;
  // Returns `id` if it is safe to remove, and otherwise an unused ID.
  NodeId Removable(NodeId id) const;
  bool HasOtherInitialMember(NodeId id) const;
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service);

  const Settings& settings_;
  const Nodes& nodes_;
  const Judge& judge_;
  Identities& identities_;
  Random random_;
  Random dns_random_;
  const UserWorld& world_;
  FaultFreePeriod& fault_free_;
  Process process_;
  MemberClient client_;

  std::deque<Task> queue_;
  bool is_busy_ = false;
  bool is_essential_ = false;  // applies to the current task
  Instant deadline_;           // for the current request
  NodeId next_spare_;          // beyond the last machine if none is left
  std::set<NodeId> added_in_doubt_;
  bool has_moved_ = false;
  bool healed_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_OPERATOR_H_
