// Reads that wait for their answer: first to learn from which index on the applied state may answer
// them, then until that index is applied, then for memory and for their values.

#ifndef LOCKSTEP_CORE_REPLICA_WAITING_READS_H_
#define LOCKSTEP_CORE_REPLICA_WAITING_READS_H_

#include <cstddef>
#include <map>
#include <optional>
#include <vector>

#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "core/replica/read_budget.h"
#include "core/replica/requests.h"
#include "core/replica/value_loads.h"
#include "core/request.h"
#include "core/types.h"

namespace lockstep {

class WaitingReads {
 public:
  // A response has at most `response_bytes_max` of keys and values. `loads` must outlive this.
  WaitingReads(std::uint64_t response_bytes_max, ReadBudget budget, ValueLoads* loads)
      : response_bytes_max_(response_bytes_max), budget_(std::move(budget)), loads_(*loads) {}

  // Begins the read that `request` asks for, and accepts or refuses the request.
  // Without `applied`, the local state may answer only once a leader has confirmed it.
  // REQUIRES: its body is a Read.
  void Submit(Request request, raft::Node& node, std::optional<Index> applied, Instant now,
              Requests& requests);

  // Holds a request of another kind until a linearizable read could be answered. TakeResumed() returns it then.
  void Confirm(Request request, raft::Node& node, Requests& requests);
  std::vector<Request> TakeResumed(Requests& requests);
  bool has_resumed() const { return !resumed_.empty(); }

  // Takes what the node has found out about the reads that asked it.
  void Learned(const raft::NodeEffects& from_node, NodeId leader, Requests& requests);

  // Begins anew the reads that wait for a leader, if there is one.
  void AskAgain(raft::Node& node, const Requests& requests);
  bool MustAskAgain(const raft::Node& node) const;

  // Answers the reads whose index is applied. `now` is about the cluster's time.
  void Answer(const kv::Machine& machine, ClusterTime now, Requests& requests);

  // To be followed by Answer().
  void ValuesRead(ValuesLoaded loaded, const Requests& requests);
  void ResponseTaken(RequestId id) { budget_.Release(id); }
  const ReadBudget& budget() const { return budget_; }

  std::size_t size() const { return confirmed_.size() + leaderless_.size() + resumed_.size(); }

 private:
  void LostLeader(RequestId id, NodeId leader, Requests& requests);
  // Answers the read, unless it must wait for memory or for values.
  void Serve(RequestId id, const kv::Machine& machine, ClusterTime now, Requests& requests);
  // Whether its values are in memory. If not, it waits or is refused.
  bool HasValues(RequestId id, const AwaitsRead& awaited, const kv::Machine& machine,
                 Requests& requests);
  void Finish(RequestId id, decltype(Reply::result) result, Requests& requests);

  std::uint64_t response_bytes_max_;
  ReadBudget budget_;
  ValueLoads& loads_;
  std::vector<RequestId> loaded_;
  std::vector<RequestId> leaderless_;
  std::vector<RequestId> resumed_;
  std::multimap<Index, RequestId> confirmed_;  // by the index that must be applied first
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_WAITING_READS_H_
