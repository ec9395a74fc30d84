// Raft consensus (Ongaro 2014: chapter 3, leadership transfer §3.10, membership chapter 4, pre-vote
// §9.6, leader stickiness §4.2.3, check-quorum §6.2, ReadIndex §6.4, snapshots chapter 5) as a pure
// state machine.
//
// A Node never sends, writes, sleeps, logs or reads a clock. Inputs enter through the functions
// below, each with the node's local time; everything it wants done leaves through TakeEffects().
// Equal seeds and equal inputs give equal effects. One thread owns a Node.

#ifndef LOCKSTEP_CORE_RAFT_NODE_H_
#define LOCKSTEP_CORE_RAFT_NODE_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/raft/cluster_version.h"
#include "core/raft/config.h"
#include "core/raft/effects.h"
#include "core/raft/event.h"
#include "core/raft/failure_detector.h"
#include "core/raft/foreign_nodes.h"
#include "core/raft/forwarded_reads.h"
#include "core/raft/log.h"
#include "core/raft/log_retention.h"
#include "core/raft/log_writer.h"
#include "core/raft/membership_change.h"
#include "core/raft/membership_history.h"
#include "core/raft/message.h"
#include "core/raft/progress.h"
#include "core/raft/reads.h"
#include "core/raft/role_state.h"
#include "core/raft/snapshot_receiver.h"
#include "core/raft/snapshot_sender.h"
#include "core/raft/spilled_log.h"
#include "core/raft/state_sink.h"
#include "core/raft/transfer_policy.h"
#include "core/random.h"
#include "core/sizes.h"
#include "core/types.h"

namespace lockstep::raft {

// State that the owner keeps for the node beside the log: what a snapshot or checkpoint holds.
struct AppliedState {
  LogPosition position;
  ClusterTime time;
  MembershipAt membership;  // in force at `position`
  // Beside it: the parts of a later snapshot that are durable here. Index 0: there are none.
  ReceivedParts received;
};

enum class ProposalRefusal : std::uint8_t {
  kNotLeader = 1,
  kTooMuchUncommitted,
  kTransferring,  // leadership is being handed over
};

class Node {
 public:
  // Resumes from what earlier writes made durable. `applied` is the state that the owner durably
  // holds: the log may lack any entry up to it. Nullopt, with `error`, if the two cannot be of
  // one node. `random` jitters election timeouts, and numbers what the node asks: it must differ
  // from start to start.
  // REQUIRES: Validate(config) is empty.
  static std::optional<Node> Start(const Config& config, DurableState durable, AppliedState applied,
                                   Random random, Instant now, std::string* error);

  // An earlier process of this node had applied the log up to `index`. REQUIRES: the log holds it.
  void RestoreCommitIndex(Index index) { CommitTo(index); }

  // Lets time pass. A `now` that is earlier than one before, here or in another call, does not turn
  // time back; but a clock that does so measures nothing, and what rests on that is given up.
  void Advance(Instant now);

  // The same without doing anything about it: whoever looks at the clock says what it shows, so
  // that none of its steps back goes unnoticed.
  void TimeIs(Instant now);

  // Handles one message. Stale, repeated and reordered ones are normal input, and so are those of
  // strangers. REQUIRES: what net/codec checks of a message's own parts holds. Returns whether it is
  // from a member, and was accepted as a message of the current term or a later one.
  bool Receive(const Message& message, Instant now);

  // The write with this id, and every one before it, survives a crash from now on.
  void Persisted(WriteId id, Instant now);

  // Messages to `peer` were dropped on this side, or the connection that carried them has ended:
  // what was under way is to be sent again. Need not be told of each; the rest is found by time. If
  // it is told again and again, nothing leaves more than once in a heartbeat interval for that.
  void MessagesLost(NodeId peer, Instant now);

  // A connection to `peer` was refused: probably no process runs there. It may be wrong or outdated.
  void ConnectionRefused(NodeId peer, Instant now);

  // Appends `payload` if this node leads and has room, else changes nothing. The command takes
  // effect once the entry at the returned position is applied; it certainly does not if that index
  // is applied with another term; its fate is unknown if a snapshot passes the index first.
  [[nodiscard]] std::variant<LogPosition, ProposalRefusal> Propose(Bytes payload, Instant now);

  // Changes who belongs to the cluster, if this node leads and no other change is under way: the
  // position of the entry that does it, or that begins it. A joint configuration is left by itself
  // once it is committed (§4.3); the change is done when a configuration at or after the position
  // that is not joint is committed. Refuses what would leave no live quorum.
  [[nodiscard]] std::variant<LogPosition, MembershipRefusal> ChangeMembership(
      const MembershipChange& change, Instant now);

  // Hands leadership to `target`, or to the best voter for it if that is 0 (§3.10): proposals are
  // refused until it has ended, as NodeEffects::transfer_ended tells, at the latest after an
  // election timeout. Not empty: why it did not begin.
  [[nodiscard]] std::string TransferLeadership(NodeId target, Instant now);

  // ---- Reads (node_reads.cc): each asks from which index on the applied state may answer.

  // That shows everything that anybody had committed before `now`: by a round of heartbeats if this
  // node leads, else from the leader; it comes with ready_reads or refused_reads. False if no
  // leader is known: then nothing is changed. A follower refuses what the leader has not answered
  // within an election timeout.
  [[nodiscard]] bool Read(RequestId request, Instant now);

  // The same without asking anybody: nullopt unless this node leads and holds a lease. A lease is
  // safe as long as no clock drifts more than clock_drift_ppm allows.
  std::optional<Index> LeaseReadIndex(Instant now);
  // Whether it would answer that at `now`.
  bool HoldsLease(Instant now) const;

  // That shows everything that anybody had committed `max_age` before `now`, or later: nullopt if
  // this node cannot be sure of it without asking. It was sure of it when it last asked, or as a
  // leader when a quorum last answered. Safe as long as its own clock drifts no more than
  // clock_drift_ppm allows.
  std::optional<Index> FreshIndex(Duration max_age, Instant now);
  // The basis of FreshIndex(): at `since`, no entry after `index` was committed.
  struct Freshness {
    Instant since;
    Index index;
  };
  const std::optional<Freshness>& freshness() const { return freshness_; }

  // Whether this node leads and has asked another to take over: from then on it has no lease.
  bool transfer_voids_lease() const;

  // ---- Snapshots (node_snapshots.cc)

  // Answers parts_wanted. A part that nobody waits for is dropped.
  void PartRead(NodeId peer, std::uint64_t view, SnapshotPart part, Instant now);

  // The oldest of received_parts that was not reported, and is not the last of its snapshot, is
  // durable.
  void PartStored(Instant now);

  // The owner's durable state is now the received snapshot, up to `applied`.
  void SnapshotInstalled(AppliedState applied, Instant now);

  // The oldest of received_parts that was not reported is worth nothing, or the whole snapshot is
  // if it was the last part.
  void PartRejected(const std::string& why);

  // The owner's durable state covers `index`: compacts the log as LogRetention decides.
  // REQUIRES: index <= appliable_index().
  void CheckpointCovers(Index index, bool save_space = false);
  // Drops all entries that the last checkpoint covers, and has them erased from the log's file. A leader spills those
  // that a follower lacks. is_erasing_log() until that is durable.
  void EraseLog();
  bool is_erasing_log() const { return writer_.is_erasing(); }

  // Spilled entries may take `disk_bytes`. A snapshot would have about `data_bytes`.
  void SetSpillSpace(std::uint64_t disk_bytes, std::uint64_t data_bytes) {
    retention_.SetSpillSpace(disk_bytes, data_bytes);
  }
  // Delivers the result of a SpillRead.
  void SpillLoaded(SpilledChunk chunk, Instant now);

  // Reports whether this node can store more data. SpacePolicy decides what follows.
  void SetShortage(Shortage shortage, Instant now);

  // Lets the only voter of a cluster campaign with the next Advance(): nobody else can lead.
  void CampaignIfAlone();
  // With Config::early_election, lets a voter that has just restarted ask for pre-votes soon.
  void CampaignEarly() { CampaignBy(detector_.Restarted(*this, random_)); }

  // Lets a leader tell its commit index to each follower that it has not told yet.
  void SendCommitIndex();

  // Whether this leader is handing leadership over, and so takes no proposal.
  bool is_transferring() const;

  // Whether this leader must refuse what adds data: its own disk has no room for more, or so many
  // voters' have none that the others are no quorum. Not said while leadership is handed over.
  bool LacksSpace() const;

  // Does what the inputs since the last call have made possible (it sends entries, asks for reads
  // and parts of snapshots, goes on with changes of members and of the leader), and moves out all
  // that the owner is to do.
  [[nodiscard]] NodeEffects TakeEffects();

  // Entries up to this one are committed and durable here: safe to apply, in order.
  Index appliable_index() const;

  const Config& config() const { return config_; }
  // The latest time that it was told.
  Instant now() const { return now_; }
  const Log& log() const { return log_; }
  Role role() const;
  Term current_term() const { return hard_state_.current_term; }
  NodeId voted_for() const { return hard_state_.voted_for; }
  Index commit_index() const { return commit_index_; }
  Index durable_index() const { return writer_.durability().index(); }
  // Of the current term; 0 if not known.
  NodeId leader() const;
  // On a follower: its leader's commit index, if it has received one. The log may end before it.
  std::optional<Index> leader_commit() const;
  bool installing() const { return receiver_.installing(); }
  // Whether a write of the log has been in flight for Config::disk_stall_timeout.
  bool DiskStalls() const { return now_ >= DiskStallsAt(); }
  // Whether DiskStalls(), and another member could do better: the others may have committed entries that this node has
  // not stored, or a follower needs entries that this leader has only on disk. That is not so if all disks pause.
  bool DiskHoldsBack() const;
  bool HardStateIsDurable() const { return writer_.HardStateIsDurable(); }
  // On a leader, the time with which it would stamp an entry now. On others, the latest that they know of the term of
  // their last entry, from which they would continue as leaders. A later term's clock may be ahead of that entry's.
  ClusterTime cluster_time() const;
  // What of a snapshot is here or on its way to the disk. Index 0: nothing.
  const ReceivedParts& received() const { return receiver_.received(); }
  // Parts that were handed out to be stored.
  std::size_t parts_storing() const { return receiver_.storing(); }
  const SpilledLog& spilled() const { return spilled_; }
  // A follower that has the entries up to this one needs no snapshot.
  Index sendable_after() const { return (spilled_.empty() ? log_.base() : spilled_.base()).index; }
  // What counts against Config::uncommitted_bytes_max. REQUIRES: this node leads.
  std::uint64_t uncommitted_bytes() const { return std::get<Leader>(role_).uncommitted_bytes; }
  // How many bytes the log may hold while it is kept for a follower that is sent a snapshot.
  std::uint64_t log_bytes_max() const {
    return config_.snapshot_log_bytes_max +
           std::min(sender_.bytes_sent(), config_.snapshot_log_growth_max);
  }
  // The entries after this one stay in the log for followers that are sent a snapshot.
  std::optional<Index> keeps_log_after() const {
    return sender_.is_open() ? std::optional(sender_.keeps_log_after()) : std::nullopt;
  }
  // The configuration that counts now, committed or not.
  const MembershipAt& membership() const { return history_.latest(); }
  // The one that is in force when everything committed is applied.
  const MembershipAt& committed_membership() const { return history_.At(commit_index_); }
  bool expelled() const { return expelled_; }
  // What others have said of the clusters that they belong to.
  const MembershipClaims& claims() const { return history_.claims(); }
  // Why this node, which belongs to no cluster, founds none. Empty if it may, or belongs to one.
  std::string WhyItWaits() const;
  // Whether a leader has yet to write the version of a new cluster, or to raise that of old data.
  bool AwaitsVersion() const { return AwaitsClusterVersion(*this); }
  // Whether the only leader that this node hears has a log of another history.
  bool ConflictsWithLeader() const { return foreign_nodes_.ConflictsWithLeader(leader()); }
  // When the lease of this node ends, by its clock; long ago if it has none, Never() if it is the
  // only voter.
  Instant LeaseEnd() const;
  // Null unless this node leads and `peer` is another member.
  const Progress* progress(NodeId peer) const;
  // REQUIRES: this node leads.
  const std::map<NodeId, Progress>& peers() const { return std::get<Leader>(role_).peers; }
  // Whether `member` is this node, or has responded to this leader within an election timeout.
  bool IsLive(NodeId member) const;
  bool HasQuorum(const std::set<NodeId>& granted) const;
  // Whether `peer` has told this node, as leader of this term, that it cannot read what the cluster
  // writes: it gets nothing until it is upgraded. One that was away when the cluster was founded,
  // or one that is older than the previous release.
  bool IsOutdated(NodeId peer) const { return SupportsClusterVersion(*this, peer) == false; }
  // Of the entry committed last while leading, from append to commit.
  std::optional<Duration> commit_time() const { return commit_time_; }
  // What this node says to another member, in an envelope of its own.
  Message MakeMessage(NodeId to, Term term, Body body) const;
  // All that decides the node's future (core/raft/state_sink.h). REQUIRES: the effects are taken.
  void TellState(StateSink& sink) const;

  // Fills in the fields for this node's containers.
  Sizes GetSizes() const;

 private:
  using Follower = FollowerState;
  using PreCandidate = PreCandidateState;
  using Candidate = CandidateState;
  using Leader = LeaderState;
  using Transfer = LeaderState::Transfer;

  Node(const Config& config, const DurableState& durable, AppliedState applied, Random random,
       Instant now);

  // Receive() after the comparison of terms.
  void Handle(NodeId from, const RequestVote& request, Term term);
  void Handle(NodeId from, const RequestVoteReply& reply, Term term);
  void Handle(NodeId from, const AppendEntries& request, Term term);
  void Handle(NodeId from, const AppendEntriesReply& reply, Term term);
  void Handle(NodeId from, const InstallSnapshot& request, Term term);
  void Handle(NodeId from, const InstallSnapshotReply& reply, Term term);
  void Handle(NodeId from, const ReadIndex& request, Term term);
  void Handle(NodeId from, const ReadIndexReply& reply, Term term);
  // These are the owner's.
  void Handle(NodeId, const Forward&, Term) {}
  void Handle(NodeId, const ForwardReply&, Term) {}
  void Handle(NodeId, const RenewalsRequest&, Term) {}
  void Handle(NodeId, const Renewals&, Term) {}

  void RejectStale(const Message& message);
  // Whether it has heard from a leader other than `candidate`, of whatever term, within the minimum
  // election timeout.
  bool ListensToLeader(NodeId candidate) const;
  bool IsUpToDate(LogPosition last_log) const;
  bool IsVoter() const { return membership().membership.IsVoter(config_.id); }
  bool MayCampaign() const;
  bool RefuseSender(const Message& message);
  void Expel(const std::string& why);

  void SetHardState(HardState state);
  void BecomeFollower(Term term, NodeId leader, const std::string& why,
                      Event::Reason reason = Event::Reason::kOther);
  Follower& FollowLeader(NodeId leader);
  void BecomePreCandidate();
  void BecomeCandidate(bool transfer);
  void BecomeLeader();
  void CountVotes();
  void RestartElectionTimer();
  void CampaignBy(Instant latest) { election_deadline_ = std::min(election_deadline_, latest); }
  void AllowForSlowVotes(Duration own_sync);
  void StepDownUnlessQuorumHeard();

  Index Append(const std::vector<Entry>& entries, LogPosition previous);
  void AppendOwn(EntryKind kind, Bytes payload);
  void TruncateFrom(Index index);
  void Match(Follower& follower, Index matched, Index leader_commit);
  void Acknowledge(Follower& follower, Index durable);
  void CommitTo(Index index);
  void AdvanceLeaderCommit();

  // ---- node_membership.cc
  void MembershipChanged();
  void TrackMembers();
  void AppendMembership(const Membership& membership);
  void ProceedWithMembership();
  void ExpelIfRemoved();

  // ---- node_transfer.cc
  void Handle(NodeId from, const TimeoutNow& request, Term term);
  void Handle(NodeId from, const Refused& refused);
  void Handle(NodeId, const Knock&, Term) {}
  void KnockAtMembers();
  void ProceedWithTransfer();
  void EndTransfer(bool moved, const std::string& why);
  void TransferByPolicy();
  void ProbeForPriorityTransfer();
  void AbandonPriorityTransfer();
  // Gives up leadership, and asks the best voter to take it.
  void Abdicate(const std::string& why, Event::Reason reason);

  void Proceed();
  void HeartbeatAll();
  void Heartbeat(NodeId peer, const Progress& progress);

  // ---- node_reads.cc
  void ConfirmReads();
  void CountPromise(Progress& progress, const AppendEntriesReply& reply);
  Duration Promise() const { return config_.lease_reads ? config_.election_timeout : Duration(); }
  void AskLeaderForReads();
  Instant ForwardedDeadline() const;  // when AskLeaderForReads() has more to do
  void SendReadIndex(std::uint64_t number);
  void RefuseForwardedReads();
  void KnowFresh(Instant since, Index index);
  void ForgetMeasuredTimes();

  // ---- node_snapshots.cc
  void ReadSnapshots();
  void CloseView();
  void CompactLog(bool retains = true);
  void ReadSpilled();
  void AnswerPart(LogPosition last_included, std::uint64_t offset, std::uint64_t next);
  void ForgetReceived();

  void Replicate(NodeId peer, Progress& progress);
  void HandleLostMessages();

  Instant QuorumContact() const;
  void SendNow(NodeId to, Term term, Body body);
  void SendWhenDurable(NodeId to, Body body);
  void Emit(Event::Kind kind, NodeId peer, Index index, std::string text = {},
            Event::Reason reason = Event::Reason::kOther) {
    effects_.events.push_back({.kind = kind,
                               .term = current_term(),
                               .peer = peer,
                               .index = index,
                               .text = std::move(text),
                               .reason = reason});
  }
  Instant NextDeadline() const;
  // When the oldest write under way will have taken too long; Never() if none is under way.
  Instant DiskStallsAt() const { return writer_.OverdueAt(config_.disk_stall_timeout); }

  Config config_;
  Random random_;
  Instant now_;

  HardState hard_state_;
  Log log_;
  MembershipHistory history_;  // what is committed, and all since
  ForeignNodeDetector foreign_nodes_;
  bool expelled_ = false;
  // This learner has refused a candidate whose log promotes it in an entry that a later leader has replaced. The
  // candidate may need its vote, so the learner campaigns itself, and steps down after its first commit.
  bool blocks_election_ = false;
  FailureDetector detector_;
  ForwardedReads forwarded_;
  std::optional<Freshness> freshness_;
  bool clock_is_behind_ = false;  // shows less than it did before
  Instant went_back_{-1};         // what it had shown when it last went back
  LogWriter writer_;
  Index commit_index_;
  Index announced_commit_;  // the highest from any leader; the log may end before it
  ClockReading clock_;      // from the leader's heartbeats; lost in a restart
  RoleState role_;
  Instant election_deadline_ = Instant::Never();
  SpacePolicy space_;
  PriorityPolicy priorities_;

  SnapshotReceiver receiver_;
  LogRetention retention_;
  SpilledLog spilled_;  // ends at the base of log_
  SnapshotSender sender_;

  std::optional<Duration> commit_time_;
  NodeEffects effects_;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_NODE_H_
