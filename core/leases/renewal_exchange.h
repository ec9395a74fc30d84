// Copies the RenewalTable between members. A new leader first *collects* the tables of the voters. Then it *replicates*
// its own, and a renewal is confirmed once a quorum has it.
//
// The leader has one exchange in flight with each member, so renewals that arrive meanwhile share the next.

#ifndef LOCKSTEP_CORE_LEASES_RENEWAL_EXCHANGE_H_
#define LOCKSTEP_CORE_LEASES_RENEWAL_EXCHANGE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "core/leases/renewal_table.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/types.h"

namespace lockstep {

class RenewalExchange {
 public:
  // `process` must differ each time the node starts.
  RenewalExchange(Duration window, std::uint64_t process) : table_(window), process_(process | 1) {}

  RenewalTable& table() { return table_; }
  const RenewalTable& table() const { return table_; }

  // REQUIRES: `node` has accepted the message.
  void Receive(const raft::Message& message, const raft::Node& node);
  std::vector<raft::Message> TakeMessages(const raft::Node& node);
  // As of the last TakeMessages().
  Instant next_retry() const { return next_retry_; }

  // ---- On the leader

  // REQUIRES: `node` has just been elected, and has appended no configuration since.
  void BeginCollecting(const raft::Node& node);
  // Returns RenewalTable::unknown_until() for this term, once waiting for more tables is pointless.
  std::optional<ClusterTime> Collected(const raft::Node& node) const;
  // Ends all exchanges, so that the table no longer changes.
  void Stop();
  // Begins the table of this term. REQUIRES: the collected renewals are committed.
  void BeginReplicating(const raft::Node& node, ClusterTime unknown_until);
  // A quorum has the renewals up to this time, and has acknowledged them in this term.
  ClusterTime ConfirmedUntil(const raft::Node& node) const;

 private:
  enum class Phase : std::uint8_t { kStopped, kCollecting, kReplicating };

  struct Peer {
    std::uint64_t awaited = 0;  // the number of the exchange in flight; 0 if there is none
    Instant retry_at;
    // Where the next chunk begins.
    Term term;
    ClusterTime after;
    // While collecting, once the last chunk has arrived:
    bool has_reported = false;
    std::optional<ClusterTime> unknown_until;
    Index configuration;
    // While replicating:
    std::uint64_t process = 0;  // 0 until the peer has responded
    ClusterTime current_at;
    bool wants_chunk = false;
    Instant rests_until;  // its last acknowledgement came after a quorum's
  };

  void Follow(const raft::Message& message, const raft::Node& node);
  void Collect(Peer& peer, const raft::Renewals& chunk);
  void Acknowledged(Peer& peer, const raft::RenewalsRequest& request) const;
  bool NeedsExchange(const Peer& peer) const;
  raft::Body NextMessage(const Peer& peer, bool is_retry) const;

  RenewalTable table_;
  std::uint64_t process_;
  Phase phase_ = Phase::kStopped;
  std::vector<raft::Message> responses_;
  Instant next_request_;              // of a follower whose table is not complete
  std::uint64_t last_requested_ = 0;  // the number of the leader's last request

  std::map<NodeId, Peer> peers_;
  Instant next_retry_ = Instant::Never();
  std::uint64_t last_number_ = 0;
  raft::MembershipAt elected_in_;
  ClusterTime elected_at_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_LEASES_RENEWAL_EXCHANGE_H_
