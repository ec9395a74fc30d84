// The model of the cluster over a whole run: what each node has in memory and on disk, and what is committed. It checks
// Raft's safety properties and the replicas' state as it is told of each step, and throws Violation or AssertionFailure.

#ifndef LOCKSTEP_SIM_CHECK_JUDGE_JUDGE_H_
#define LOCKSTEP_SIM_CHECK_JUDGE_JUDGE_H_

#include <algorithm>
#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "core/kv/types.h"
#include "core/raft/invariants.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/base/probes.h"
#include "sim/base/sim_time.h"
#include "sim/check/judge/exactly_once.h"
#include "sim/check/judge/lease_expiry.h"
#include "sim/check/judge/safety.h"
#include "sim/check/model/canonical_log.h"
#include "sim/check/model/clock_bounds.h"
#include "sim/check/model/log_shadow.h"

namespace lockstep::sim {

class Judge {
 public:
  Judge(std::size_t nodes, ProbeCounts& probes);

  // True time, whenever something follows for which it matters: commits.
  void Now(SimTime now) { now_ = now; }

  // ---- A node's life

  // `node` starts, and has read this from its files. If its disk may have forgotten what its syncs
  // had promised, anything that a node can hold is believed.
  void Started(NodeId node, const StoredState& stored, bool may_have_forgotten = false);
  // Its disk was reverted at a moment at which the cluster survives that: Started() expects `found`.
  void Reverted(NodeId node, const StoredState& found);
  // Corruption may have taken the last transactions of state.db: Started() accepts `found` if it is
  // an earlier state. The log gets no such allowance.
  void MayHaveLostCheckpoints(NodeId node, const kv::Summary& found);
  // Whether the data that `node` has in its memory, or has stored from there, was altered: it need
  // not be that of the others. To be told before Started().
  void Altered(NodeId node, bool altered) {
    At(node).is_altered = altered;
    At(node).was_altered = At(node).was_altered || altered;
  }
  // Whether some node ever had altered data; or so many that what they say of it may have counted
  // as what a quorum says.
  bool HasSeenAlteredData() const;
  bool AlteredDataMayCount() const;

  // Something has run under a member's ID without being that member.
  void SawAnother() { was_another_ = true; }
  // What its state.db durably holds.
  Index Checkpointed(NodeId node) const { return At(node).state.applied_index; }
  Index HighestApplied(NodeId node) const {
    return node == NodeId() ? Index() : At(node).highest_applied;
  }
  // Whether `node` has ever started with a log that has an AuthEnable entry, committed or not.
  bool StartedWithAuthEnable(NodeId node) const { return At(node).started_with_auth_enable; }
  // Whether somebody ever used the id of a node without being it.
  bool WasAnother() const { return was_another_; }
  // Whether what `node` durably holds tells it which files are those of `other`, a member; or it
  // takes part in nothing yet.
  bool Knows(NodeId node, NodeId other) const;

  // ---- One input, in this order; each part may be missing

  // The node has handed out a write to its log.
  void Wrote(NodeId node, const raft::Write& write);
  // The input is handled, and its effects are taken.
  void Stepped(NodeId node, const Replica& replica);
  // The node sends a message.
  void Sent(const raft::Message& message) const;
  // The node follows the leader of `term`, and has handled a message of this round.
  void HeardRound(NodeId node, Term term, std::uint64_t round) {
    At(node).heard_rounds.Heard(term, round);
  }
  // The node has handled what `from` had to say.
  void Heard(NodeId node, NodeId from, const Replica& replica);
  // The node asks for votes.
  void Campaigns(NodeId node) const;

  // Whether the disk of `node` holds this committed entry, or its effect.
  bool Holds(NodeId node, raft::LogPosition position) const {
    const raft::LogPosition last = At(node).durable.last();
    return (last.index >= position.index && last.term == position.term) ||
           Checkpointed(node) >= position.index;
  }

  // Whether it holds every entry that has been committed so far, or its effect.
  bool HoldsAllCommitted(NodeId node) const {
    const Index last = canonical_.last_index();
    return Checkpointed(node) >= last || At(node).durable.TermAt(last) == canonical_.TermAt(last);
  }

  // The bounds that all members apply.
  void SetBounds(const kv::Bounds& bounds) { exactly_once_.SetBounds(bounds); }
  // The state machine that all members run, or null.
  void Host(const StateMachineType* type) { exactly_once_.Host(type); }

  // The configuration that the cluster begins with.
  void Begin(const raft::Membership& membership);
  // The cluster begins with restored or recovered files, which the first start of each member shows. The very first
  // start must load all rows, because reference() begins with them.
  void BeginRestored() { is_restored_ = true; }
  bool is_restored() const { return is_restored_; }
  // The configuration that is in force when all that anybody has committed is applied.
  const raft::Membership& committed_membership() const { return committed_membership_; }
  // Those that committed entries hold, in order.
  const std::vector<raft::MembershipAt>& configurations() const { return configurations_; }

  // The last configuration on the disk of `node`. It has index 0 and no members if no entry has set one.
  raft::MembershipAt StoredConfiguration(NodeId node) const;

  // The configuration that `node` goes by from now on: when it starts, and after the step in which
  // that changes.
  void Configured(NodeId node, const raft::Node& raft);

  ClockBounds& clocks() { return clocks_; }
  const ClockBounds& clocks() const { return clocks_; }

  // ---- Disks

  // These writes are being stored in one transaction; then: it has returned success.
  void StoringLog(NodeId node, std::span<const raft::Write> writes);
  void LogStored(NodeId node);
  // The state with this summary is being stored; then: that has returned success, or the state was
  // found wrong, and the old one is kept.
  void StoringState(NodeId node, const kv::Summary& summary);
  void StateStored(NodeId node, bool was_accepted = true);

  // Whether a node started on less than it had promised: nothing can be demanded from then on.
  bool promises_are_void() const { return promises_are_void_; }

  const CanonicalLog& canonical() const { return canonical_; }
  const ExactlyOnce& exactly_once() const { return exactly_once_; }
  const Reference& reference() const { return exactly_once_.reference(); }
  // When a leader appended this committed entry, if the run has seen that.
  std::optional<SimTime> WrittenAt(Index index) const {
    return lease_ends_.WrittenAt(index, canonical_);
  }
  // A member has confirmed a keep-alive that arrived at this time.
  void KeptAlive(LeaseId lease, SimTime arrived) {
    keep_alives_[lease] = std::max(keep_alives_[lease], arrived);
  }
  // The latest of those times; 0 if there is none.
  SimTime LastKeepAlive(LeaseId lease) const {
    const auto found = keep_alives_.find(lease);
    return found == keep_alives_.end() ? SimTime() : found->second;
  }
  std::size_t LeasesKeptAliveSince(SimTime time) const {
    return static_cast<std::size_t>(std::ranges::count_if(
        keep_alives_, [time](const auto& each) { return each.second >= time; }));
  }
  std::size_t terms_led() const { return election_safety_.terms_led(); }

 private:
  struct Node {
    LogShadow memory;                      // what the running node has
    LogShadow durable;                     // the log on its disk
    std::vector<raft::Write> storing_log;  // in the transaction under way
    kv::Summary state;                     // what its state.db has
    std::optional<kv::Summary> storing_state;
    Term reverted_in;             // its leader counts what it has forgotten
    bool has_been_voter = false;  // in a configuration that somebody has written
    bool is_altered = false;
    bool was_altered = false;
    bool started_with_auth_enable = false;
    std::optional<raft::View> view;  // after the last input; empty if there was none
    Index applied;
    Index highest_applied;            // of all its processes
    raft::Membership membership;      // that it goes by
    Term led;                         // when it last heard from a follower
    std::map<NodeId, Index> matches;  // of its followers in that term
    HeardRounds heard_rounds;
  };

  Node& At(NodeId node) { return nodes_.at(node.value - 1); }
  const Node& At(NodeId node) const { return nodes_.at(node.value - 1); }

  static void Believe(Node& node, const StoredState& stored);
  void CheckLogLoaded(NodeId id, const raft::DurableState& log);
  void CheckStateLoaded(NodeId id, const kv::Summary& summary);
  void NoteVoters(const raft::Membership& membership);
  void CheckShadow(const Node& node, const raft::View& view) const;
  void CheckCommit(Node& node, const raft::View& view, Index before, bool leads);
  void CheckApplied(Node& node, NodeId id, const Replica& replica);

  std::deque<Node> nodes_;                 // by ID - 1; grows with the configurations
  std::vector<const LogShadow*> durable_;  // of nodes_
  CanonicalLog canonical_;
  ElectionSafety election_safety_;
  LogMatching log_matching_;
  Digests digests_;
  ExactlyOnce exactly_once_;
  LeaseExpiryChecker lease_ends_;
  std::map<LeaseId, SimTime> keep_alives_;
  ProbeCounts& probes_;
  raft::Membership committed_membership_;
  std::vector<raft::MembershipAt> configurations_;
  SimTime now_;
  ClockBounds clocks_;
  bool promises_are_void_ = false;
  bool is_restored_ = false;
  bool was_another_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_JUDGE_JUDGE_H_
