// Decides on the leader whether a lease lives. It confirms keep-alives with a quorum in
// memory, writes them to the log in rare batches, and proposes the expiries. docs/internals/leases.md has the argument.

#ifndef LOCKSTEP_CORE_LEASES_LEASE_AUTHORITY_H_
#define LOCKSTEP_CORE_LEASES_LEASE_AUTHORITY_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "core/kv/machine/machine.h"
#include "core/leases/expiry_queue.h"
#include "core/leases/lease_barriers.h"
#include "core/leases/renewal_exchange.h"
#include "core/raft/node.h"
#include "core/request.h"
#include "core/types.h"

namespace lockstep {

// A keep-alive, or a query for a lease's expiry.
struct LeaseCall {
  LeaseId lease;
  bool is_query = false;
  kv::Credentials credentials = {};
  Instant deadline = {};  // afterwards, the caller has timed out
  // Either a request of this node's client, or a follower and its number for the call.
  std::unique_ptr<Request> request = nullptr;
  NodeId follower = {};
  std::uint64_t number = 0;
  bool is_logged = false;  // a kv::RenewLease was proposed for it
  std::optional<raft::LeaseReply> reply = {};
};

class LeaseAuthority {
 public:
  // `process` must differ each time the node starts.
  LeaseAuthority(Duration window, std::uint64_t process) : exchange_(window, process) {}

  // REQUIRES: `node` has accepted the message.
  void Receive(const raft::Message& message, const raft::Node& node) {
    NoteRole(node);
    exchange_.Receive(message, node);
  }
  // REQUIRES: `node` leads.
  void Submit(LeaseCall call, const raft::Node& node);
  // Records which keep-alives must wait for a client's command. REQUIRES: `node` leads, and has appended it at `index`.
  void Proposed(const kv::CommandView& command, Index index, const raft::Node& node,
                const kv::Machine& machine);
  // Call it after each input, once committed entries are applied.
  void Proceed(raft::Node& node, const kv::Machine& machine);
  // Returns the calls that have a reply, and those that have none because this node has stepped down.
  std::vector<LeaseCall> TakeFinished() { return std::exchange(finished_, {}); }
  // Returns the messages that are due. Call it before the node's effects are taken, in which a leader may step down.
  std::vector<raft::Message> TakeMessages(const raft::Node& node) {
    return exchange_.TakeMessages(node);
  }
  // When Proceed() or TakeMessages() next has work without another input.
  Instant NextDeadline(const raft::Node& node, const kv::Machine& machine) const;

  const RenewalTable& table() const { return exchange_.table(); }
  std::size_t calls() const {
    return leading_ ? leading_->fresh.size() + leading_->arrived.size() +
                          leading_->deferred.size() + leading_->decided.size()
                    : 0;
  }

 private:
  struct WaitingCall {
    LeaseCall call;
    Index index = {};       // that must be applied first
    ClusterTime time = {};  // that must be confirmed first
  };
  // A pass that writes the table to the log.
  struct Logging {
    ClusterTime until;   // the end of the table when the pass began
    LeaseId after = {};  // the last lease that was proposed
    bool is_proposed = false;
    Index last = {};  // the last entry so far
  };
  // A kv::ExpireLeases that is not applied yet.
  struct Expiring {
    Index index;
    std::vector<LeaseId> leases;  // sorted
  };
  struct Leading {
    Term term;
    std::optional<ClusterTime> unknown_until = {};  // once the voters' tables are collected
    bool is_serving = false;                        // and those are in the log
    LeaseBarriers barriers = {};
    Index checked_at = {};                  // the applied index at the last DecideUnaffected()
    std::deque<WaitingCall> fresh = {};     // since the last Proceed()
    std::deque<WaitingCall> arrived = {};   // wait for all entries that were committed before them
    std::deque<WaitingCall> deferred = {};  // for an entry about their lease
    std::deque<WaitingCall> decided = {};
    std::optional<Logging> logging = {};
    Instant next_logging = Instant::Never();  // when a renewed lease has used half of its window
    Instant earliest_logging = {};
    ExpiryQueue expiries = {};
    ClusterTime expires_until = {};
    std::deque<Expiring> expiring = {};
    Instant last_expiry_check = {};
    bool has_more_expiries = false;
    Instant retry_at = {};  // after a refused proposal
  };

  void NoteRole(const raft::Node& node);
  bool MayDecide(const raft::Node& node, const kv::Machine& machine) const;
  void TakeOver(raft::Node& node, const kv::Machine& machine);
  // Decides the keep-alives that will succeed whatever the entries that are not applied do.
  void DecideUnaffected(raft::Node& node, const kv::Machine& machine);
  void DecideCalls(raft::Node& node, const kv::Machine& machine);
  void Decide(LeaseCall call, raft::Node& node, const kv::Machine& machine);
  void FinishConfirmed(const raft::Node& node);
  // Takes the next step of the pass. Returns true once all of it is applied.
  bool ContinueLogging(raft::Node& node, const kv::Machine& machine);
  void LogIfDue(raft::Node& node, const kv::Machine& machine);
  void ExpireLeases(raft::Node& node, const kv::Machine& machine);
  Instant NextProposal(const raft::Node& node, const kv::Machine& machine) const;
  // Returns false if the log has no capacity, or leadership is being transferred.
  bool Propose(const kv::Command& command, raft::Node& node);

  RenewalExchange exchange_;
  std::optional<Leading> leading_;
  std::vector<LeaseCall> finished_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_LEASES_LEASE_AUTHORITY_H_
