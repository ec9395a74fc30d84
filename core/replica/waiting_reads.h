// Serves reads. A read waits for its read index, then until that index is applied, then for memory and for its values.
//
// A read of keys sees the revision at which it starts, however long it takes, and entries are applied meanwhile. An
// entry that removes data that a read needs preempts the read: a compaction past its revision, or any entry if the data
// is not versioned. The read then restarts, and the next such entry waits for it. Reads of unversioned data restart one at a
// time, and the entries that have waited for one are applied before the next.

#ifndef LOCKSTEP_CORE_REPLICA_WAITING_READS_H_
#define LOCKSTEP_CORE_REPLICA_WAITING_READS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "core/admission/admission.h"
#include "core/kv/machine/machine.h"
#include "core/leases/renewal_table.h"
#include "core/raft/node.h"
#include "core/replica/requests.h"
#include "core/replica/value_loads.h"
#include "core/request.h"
#include "core/types.h"

namespace lockstep {

class WaitingReads {
 public:
  // A response has at most `response_bytes_max` of keys and values. `read_and_index_bytes_max` caps the memory of a
  // very large read plus that of the key index; 0 means unlimited. The pointees must outlive this.
  WaitingReads(std::uint64_t response_bytes_max, std::uint64_t read_and_index_bytes_max,
               const kv::Work::Limits& limits, Admission* admission, ValueLoads* loads,
               const RenewalTable* renewals);
  WaitingReads(const WaitingReads&) = delete;
  WaitingReads& operator=(const WaitingReads&) = delete;
  ~WaitingReads();

  // Accepts or refuses a read. If `applied` is nullopt, even a serializable read needs the leader's confirmation.
  // REQUIRES: the body of `request` is a Read.
  void Submit(Request request, raft::Node& node, std::optional<Index> applied, Instant now,
              Requests& requests, ClusterTime lease_expiry);

  // Serves the serializable reads that wait for the leader's confirmation at `applied` instead. That needs no leader,
  // and the leader's index may be a whole snapshot away.
  void ServeLocally(Index applied, Requests& requests);

  // Holds a request until a linearizable read could be served. TakeResumed() then returns it.
  void AwaitReadBarrier(Request request, raft::Node& node, Requests& requests);
  std::vector<Request> TakeResumed(Requests& requests);
  bool has_resumed() const { return !resumed_.empty(); }

  // Reserves memory for the response to a write, before it is proposed: applying cannot wait for clients. Returns false
  // if the write must wait. It then moves from `request`, and either refuses it or passes it to TakeResumed().
  bool ReserveResponse(Request& request, const kv::TransactionView& transaction,
                       const kv::Machine& machine, raft::Node& node, Requests& requests);
  // Passes those reservations on to the replies of their writes.
  void CountResponses(std::vector<Reply>& replies);
  // The memory of the writes that have no reply yet.
  std::uint64_t ReservedForWrites() const;

  // Handles the ReadIndex results in the node's effects.
  void HandleReadIndexes(const raft::NodeEffects& from_node, NodeId leader, Requests& requests);

  // Retries the reads that wait for a leader, if there is one now.
  void RetryLeaderless(raft::Node& node, const Requests& requests);
  bool MustRetryLeaderless(const raft::Node& node) const;

  // Serves the reads whose index is applied. `appliable` is the last entry that could be. `now` is the estimated
  // cluster time.
  void ServeReady(const kv::Machine& machine, Index appliable, ClusterTime now, Requests& requests);
  // Returns true if ServeReady() would make progress in the next slice.
  bool HasWork(const kv::Machine& machine) const;
  // Starts the next slices, and returns the work done in the last ones.
  kv::Effort RenewSlices();
  // Like RenewSlices(), but the next step gets only what is left of the last ones.
  kv::Effort CarrySlicesOver();

  // REQUIRES: the read has started.
  RequestPhase PhaseOf(RequestId id) const;
  bool has_running() const { return !running_.empty(); }
  // Returns true if the next entry must wait for a read. `compacts_to` is 0 unless the entry is a compaction.
  bool BlocksApply(Revision compacts_to, const Requests& requests) const;
  // Restarts the reads whose data is removed. Call it with 0 before each entry, with the compacted revision after each
  // compaction, and with the maximum revision before the machine is replaced.
  void Preempt(Revision compacted, Requests& requests);

  // Records that some of the read's values were loaded. ServeReady() must follow.
  void ValuesRead(RequestId id, const Requests& requests);

  std::size_t size() const {
    return confirmed_.size() + leaderless_.size() + resumed_.size() + running_.size() +
           ready_.size() + between_entries_.size() + restarts_.size() + writes_.size();
  }

 private:
  // Prefetches the keys of the next reads in confirmed_ into the CPU cache.
  static constexpr std::size_t kPrefetchedReads = 16;
  void PrefetchConfirmed(const kv::Machine& machine, Requests& requests) const;

  struct Running;

  // Whether a preempted read of unversioned data may restart.
  bool MayRestart(const kv::Machine& machine) const {
    return blocking_ == 0 && machine.applied_index() >= restart_after_ && !machine.is_applying() &&
           !machine.is_unloaded();
  }
  void LostLeader(RequestId id, NodeId leader, Requests& requests);
  // Starts or resumes the read, and responds unless it pauses.
  void Serve(RequestId id, const kv::Machine& machine, ClusterTime now, Requests& requests,
             Slice& slice);
  // Reserves the memory that a paused read needs. Returns false if the read was refused, or must restart once memory is
  // available.
  bool Admit(RequestId id, const AwaitsRead& awaited, Running& running, Requests& requests);
  bool Reserve(RequestId id, const AwaitsRead& awaited, const Running& running, Requests& requests);
  // The memory that a read takes until its client has the response.
  std::uint64_t MemoryOf(const Read& read, const kv::Work& work) const;
  // Responds if the read is complete, and otherwise queues it for its values or its next slice.
  void FinishOrQueue(RequestId id, const AwaitsRead& awaited, std::unique_ptr<Running> running,
                     Requests& requests);
  // Removes the read from running_. Returns null if it is not there.
  std::unique_ptr<Running> TakeRunning(RequestId id);
  void Finish(RequestId id, decltype(Reply::result) result, Requests& requests);

  std::uint64_t response_bytes_max_;
  std::uint64_t read_and_index_bytes_max_;
  kv::Work::Limits limits_;
  Admission& admission_;
  Reservations& budget_;
  ValueLoads* loads_;
  const RenewalTable* renewals_;
  // Long reads have a slice of their own, so that they do not delay short ones.
  Slice short_slice_;
  Slice long_slice_;
  std::map<RequestId, std::unique_ptr<Running>> running_;  // started, and paused
  std::size_t without_history_ = 0;                        // running reads that any entry preempts
  std::size_t blocking_ = 0;  // those of them that were preempted before, so that entries wait
  std::deque<RequestId> restarts_;  // wait for MayRestart()
  Index restart_after_;             // the last entry that has waited for such a read
  std::deque<RequestId> ready_;     // have their values, or must restart
  // Reads that have used up a slice, by client; none is empty. Clients take turns.
  std::map<std::uint64_t, std::deque<RequestId>> long_;
  std::uint64_t last_client_ = 0;
  std::vector<RequestId> between_entries_;  // reads that wait for the current entry to finish
  std::vector<RequestId> leaderless_;
  std::vector<RequestId> unconfirmed_;  // for ServeLocally(); some may have finished
  std::vector<RequestId> resumed_;
  std::set<RequestId> writes_;                 // that have a reservation, or have waited for one
  std::multimap<Index, RequestId> confirmed_;  // by the index that must be applied first
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_WAITING_READS_H_
