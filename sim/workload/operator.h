// The simulated operator. It adds machines, removes, replaces, promotes and demotes members, and transfers leadership,
// concurrently with the workload. It also runs the cluster's name server.
//
// It sends one request at a time, but does not wait for machines that join or repair themselves. A task times out, unless
// it adds or moves a machine: that may already have taken effect.

#ifndef LOCKSTEP_SIM_WORKLOAD_OPERATOR_H_
#define LOCKSTEP_SIM_WORKLOAD_OPERATOR_H_

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/random.h"
#include "sim/base/process.h"
#include "sim/check/judge/judge.h"
#include "sim/machine/node.h"
#include "sim/machine/node_listener.h"
#include "sim/plan/plan.h"
#include "sim/workload/member_client.h"

namespace lockstep::sim {

class Operator final : public NodeListener {
 public:
  // REQUIRES: all referenced objects outlive this.
  Operator(const UserWorld& world, Causes& causes, const Random& random);
  ~Operator() override { Stop(); }
  Operator(const Operator&) = delete;
  Operator& operator=(const Operator&) = delete;

  // Queues a task. `node` is a machine's number, or 0. `group` has bit (number - 1) set for each of its machines.
  void Submit(FaultKind kind, NodeId node, std::uint64_t group);

  // Called when a node can never run under its ID again. With Settings::repair, the next spare machine replaces a
  // node that cannot repair itself. This continues after Heal().
  void GivenUp(const SimNode& node) override;

  void DiskEmptied(const SimNode& node) override;

  // Called when the faults end. Cancels all tasks except repairs and an addition or move in progress.
  void Heal();
  // Sets the priority of one member back to 0, unless a task is in progress. REQUIRES: Heal() was called.
  void ClearPriority();
  // Gives up all requests permanently.
  void Stop() { process_.Kill(); }
  // Whether no task is left, and no machine waits for a node ID.
  bool idle() const { return !is_busy_; }

 private:
  struct Task {
    FaultKind kind;
    NodeId node;         // a machine
    NodeId member = {};  // a node ID, in place of `node`
    std::uint64_t group = 0;
    bool is_essential = false;  // Heal() does not cancel the task
  };

  void Queue(const Task& task);
  void Wake();
  void Run();
  void Do(const Task& task);
  void Add(NodeId replaces);
  void AddByUrl(SimNode& machine);
  void Pause();
  void Assist(SimNode& machine);
  bool MayMove(const SimNode& machine) const;
  void Move(SimNode& machine);
  void ConfirmMove(SimNode& machine);
  void PublishAddress(const SimNode& machine);

  SimNode& node(NodeId number) const { return *nodes_[number.value - 1]; }
  bool has_spare() const { return next_spare_.value <= nodes_.size(); }
  bool IsMember(NodeId id) const { return judge_.committed_membership().Find(id) != nullptr; }
  // Returns the newest committed member at the machine's peer address, or 0.
  NodeId ListedAt(const SimNode& machine) const;
  // Returns the ID by which an operator knows the machine, or else one that no member has.
  NodeId IdOf(const SimNode& machine) const;
  bool CanFindCluster(const SimNode& machine) const;
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service);
  absl::StatusOr<std::vector<std::string>> LookUpAsEtcd(const std::string& service);

  const Settings& settings_;
  const Nodes& nodes_;
  const Judge& judge_;
  Random random_;
  Random dns_random_;
  const UserWorld& world_;
  Causes& causes_;
  Process process_;
  MemberClient client_;

  std::deque<Task> queue_;
  bool is_busy_ = false;
  bool is_essential_ = false;  // applies to the current task
  Instant deadline_;           // for the current request
  NodeId next_spare_;          // beyond the last machine if none is left
  bool healed_ = false;
  std::size_t aliases_ = 0;  // SRV responses that have given a name in place of an IP address
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_OPERATOR_H_
