// What Raft's servers keep and say to each other (Ongaro 2014, figure 3.1 and chapters 5, 6, 9),
// as plain data. Nothing here has behaviour; net/codec turns it into bytes and checks foreign ones.

#ifndef LOCKSTEP_CORE_RAFT_MESSAGE_H_
#define LOCKSTEP_CORE_RAFT_MESSAGE_H_

#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "core/bytes.h"
#include "core/raft/membership.h"
#include "core/reason.h"
#include "core/types.h"

namespace lockstep::raft {

// A place in the log together with the term of the entry there: two logs that agree on it agree
// on everything before it (Log Matching, §3.5). {0, 0} is the place before the first entry.
struct LogPosition {
  Index index;
  Term term;

  friend auto operator<=>(const LogPosition&, const LogPosition&) = default;
};

enum class EntryKind : std::uint8_t {
  kNoOp = 1,     // appended by a new leader, so that it may commit what earlier terms left (§6.4)
  kCommand = 2,  // a client's command, opaque to Raft
  kMembership = 3,  // EncodeMembership() of the configuration that holds from here on (§4.3)
};

struct Entry {
  Index index;
  Term term;
  ClusterTime time;  // stamped by the leader; never decreases along the log
  EntryKind kind = EntryKind::kNoOp;
  Bytes payload;  // empty for a no-op

  friend bool operator==(const Entry&, const Entry&) = default;
};

// What a server must remember besides its log (§3.3): without the vote it could vote twice.
struct HardState {
  Term current_term;
  NodeId voted_for;

  friend bool operator==(const HardState&, const HardState&) = default;
};

// Asks for a vote (§3.4), or, as a pre-vote, whether a vote would be given (§9.6). In a pre-vote
// Message::term is the term that the sender would campaign in.
struct RequestVote {
  bool pre_vote = false;
  LogPosition last_log;
  // The leader asked for this election (TimeoutNow), so that listening to it is no reason to
  // refuse. Never with pre_vote.
  bool transfer = false;

  friend bool operator==(const RequestVote&, const RequestVote&) = default;
};

// A granted pre-vote carries the term that was asked for; all other replies the responder's own.
struct RequestVoteReply {
  bool pre_vote = false;
  bool granted = false;

  friend bool operator==(const RequestVoteReply&, const RequestVoteReply&) = default;
};

// Replicates `entries`, which follow `previous` without a gap; without entries, a heartbeat (§3.5).
struct AppendEntries {
  LogPosition previous;
  std::vector<Entry> entries;
  Index leader_commit;
  // Counts the leader's rounds of heartbeats in its term; the reply returns it. A quorum of
  // replies to a round proves that the sender led when the round began (§6.4).
  std::uint64_t round = 0;
  // Of the entry at `previous`; 0 if that is not told. Logs that went apart may have had as many
  // elections each, but not at the same moments.
  ClusterTime previous_time = {};
  // The members' digests differ at this index, and none has a quorum. 0: the leader knows of none.
  Index disputed = {};

  friend bool operator==(const AppendEntries&, const AppendEntries&) = default;
};

// If it refuses a request of an earlier term, it says nothing of that: only how its sender is.
struct AppendEntriesReply {
  bool success = false;
  // On success: the last index that this message proved equal to the leader's log and that is
  // durable here. On failure: `previous.index` of the refused message.
  Index match;
  // On failure: the last position here that could agree with the leader's log, namely the last
  // entry at or before `match` whose term is not above the refused one (§3.5, conflict hints).
  LogPosition hint;
  std::uint64_t round = 0;
  // For so long, by its clock and counted from when it heard of `round`, the sender gives its vote
  // to nobody else, unless this leader asks for that with TimeoutNow. 0: it promises nothing.
  Duration promise;
  // The sender's disk has no room for more data.
  bool short_of_space = false;
  // Clients of the sender wait for the entries up to `match`: the leader is to tell it at once when it
  // commits any of them. Other followers learn that from the next append or heartbeat.
  bool awaits_commit = false;

  friend bool operator==(const AppendEntriesReply&, const AppendEntriesReply&) = default;
};

// A part of a snapshot (§5.1 and figure 5.3). Offsets rise along a snapshot, and mean something
// only to those who read and store it. The same state has the same ones on every node.
struct SnapshotPart {
  LogPosition last_included;  // by which snapshots are told apart
  std::uint64_t offset = 0;   // 0: it is the first
  std::uint64_t next = 0;     // the offset of the part after it; 0: it is the last
  Bytes data;

  friend bool operator==(const SnapshotPart&, const SnapshotPart&) = default;
};

struct InstallSnapshot {
  SnapshotPart part;
  std::uint64_t round = 0;

  friend bool operator==(const InstallSnapshot&, const InstallSnapshot&) = default;
};

// Either: the receiver's durable state covers `match`, by this snapshot or without it. Or, if that
// is 0: it got the part at `offset` of this snapshot, and durably has what comes before `next`.
struct InstallSnapshotReply {
  // This `offset` reports that the receiver has rejected the snapshot. No chunk has it.
  static constexpr std::uint64_t kRejected = (std::uint64_t{1} << 63) - 1;

  Index match;
  LogPosition last_included;
  std::uint64_t offset = 0;
  std::uint64_t next = 0;

  friend bool operator==(const InstallSnapshotReply&, const InstallSnapshotReply&) = default;
};

// Leadership is handed over: the receiver, whose log is the leader's, is to campaign at once
// (§3.10).
struct TimeoutNow {
  friend bool operator==(const TimeoutNow&, const TimeoutNow&) = default;
};

// The answer to any request of a node that certainly is no member, or none with the files that it
// has: it may stop.
struct Refused {
  enum class Reason : std::uint8_t {
    kRemoved = 1,       // the committed configuration is one that it was removed from
    kOtherIncarnation,  // its files are not those that the member of this id has promised with
    kForgotten,         // its log lacks what it had acknowledged
    // It belongs to a cluster that was founded apart from the sender's. No reason to stop.
    kOtherCluster,
  };
  Reason reason = Reason::kRemoved;
  Incarnation incarnation;  // the refused one

  friend bool operator==(const Refused&, const Refused&) = default;
};

// A member without a vote hears from no leader: whoever knows that it was removed says so. Needs no
// other answer.
struct Knock {
  friend bool operator==(const Knock&, const Knock&) = default;
};

// Asks the leader of the term for an index that holds all that was committed before it got this, by
// whomever (§6.4): for a batch of a follower's reads.
struct ReadIndex {
  std::uint64_t number = 0;  // no other batch of the sender has it, also of its earlier lives

  friend bool operator==(const ReadIndex&, const ReadIndex&) = default;
};

struct ReadIndexReply {
  std::uint64_t number = 0;
  Index read_index;

  friend bool operator==(const ReadIndexReply&, const ReadIndexReply&) = default;
};

// A command of a client of the sender's, for the leader of the term to propose
// (core/replica/forwarding.h).
struct Forward {
  std::uint64_t number = 0;  // no other command of the sender has it, also of its earlier lives
  Bytes command;
  // Instead of a command, the sender asks when this lease expires.
  std::optional<LeaseId> query = {};

  friend bool operator==(const Forward&, const Forward&) = default;
};

// The result of a keep-alive that a quorum has confirmed in memory, or of a query.
struct LeaseReply {
  std::uint8_t error = 0;      // a Reason; 0: none
  Duration time_to_live = {};  // for a query, what remains of it by the leader's clock
  Revision revision = {};
  ClusterTime expiry = {};

  friend bool operator==(const LeaseReply&, const LeaseReply&) = default;
};

// Where the command is in the log, or why it certainly is not there.
struct ForwardReply {
  std::uint64_t number = 0;
  LogPosition position;
  std::optional<Reason> refusal = {};
  std::string text = {};                 // of the refusal, for people
  std::optional<LeaseReply> lease = {};  // instead of a position

  friend bool operator==(const ForwardReply&, const ForwardReply&) = default;
};

// The next two copy a table of lease renewals (core/leases/renewal_exchange.h): from the leader to a follower, or after
// an election to the leader.

// The sender has the table of `term` up to `after`. A follower thereby acknowledges Renewals.
struct RenewalsRequest {
  std::uint64_t number = 0;  // the leader's, for this exchange; 0 if a follower asks unprompted
  Term term = {};
  ClusterTime after = {};
  // Only from a follower:
  ClusterTime current_at = {};  // RenewalTable::current_at()
  std::uint64_t process = 0;    // differs each time the follower starts

  friend bool operator==(const RenewalsRequest&, const RenewalsRequest&) = default;
};

// The renewals in the sender's table whose times are in (after, until].
struct Renewals {
  std::uint64_t number = 0;
  Term term = {};
  ClusterTime after = {};
  ClusterTime until = {};
  std::vector<LeaseRenewal> renewals = {};
  bool is_last = false;  // the table has no later ones
  // As in RenewalTable.
  std::optional<ClusterTime> unknown_until = {};
  ClusterTime logged_until = {};
  Index configuration = {};
  std::uint64_t process = 0;  // only from the leader: that of the request which this answers

  friend bool operator==(const Renewals&, const Renewals&) = default;
};

using Body =
    std::variant<RequestVote, RequestVoteReply, AppendEntries, AppendEntriesReply, InstallSnapshot,
                 InstallSnapshotReply, TimeoutNow, Refused, Knock, ReadIndex, ReadIndexReply,
                 Forward, ForwardReply, RenewalsRequest, Renewals>;

// What a replica's state amounted to once it had applied an entry (core/replica/digest_watch.h).
struct StateDigest {
  Index index;  // 0: none
  std::uint64_t digest = 0;

  friend bool operator==(const StateDigest&, const StateDigest&) = default;
};

// A reading of cluster time by the leader of `term`.
struct ClockReading {
  Term term;
  ClusterTime time;

  friend bool operator==(const ClockReading&, const ClockReading&) = default;
};

struct Message {
  ClusterId cluster;  // a node that was given another cluster's address must not be listened to
  NodeId from;
  NodeId to;
  Incarnation incarnation;  // of the sender
  Term term;
  Body body;
  // With an AppendEntriesReply the sender's own; with an AppendEntries what a quorum agrees on.
  StateDigest state;
  // Of the sender's latest configuration, committed or not, and the latest rules that it could
  // apply commands by.
  Origin origin;
  std::uint32_t rules_known = kRulesKnown;
  // The latest that the sender knows (Node::cluster_time()); none below kOldestServedVersion.
  ClockReading clock = {};

  friend bool operator==(const Message&, const Message&) = default;
};

// To store in log.db-entries, all of it or nothing. Applied in the order of its fields.
struct Write {
  WriteId id;  // consecutive
  std::optional<HardState> hard_state;
  // Set: forget the whole log; the next entry is the one after this position.
  std::optional<LogPosition> reset_to;
  // Replace every stored entry with an index >= entries.front().index. Contiguous.
  std::vector<Entry> entries;
  // Set: entries up to and including this one are no longer needed. Its term is kept.
  std::optional<LogPosition> compact_to;
  // Afterwards, no entry that the log has dropped remains in the file.
  bool erases_dropped = false;

  friend bool operator==(const Write&, const Write&) = default;
};

// The first parts of a snapshot, up to where the one at `next` begins.
struct ReceivedParts {
  LogPosition last_included;
  std::uint64_t next = 0;

  friend bool operator==(const ReceivedParts&, const ReceivedParts&) = default;
};

// A part of a snapshot to be read for a follower from a view of the owner's durable state: what it
// held when the first part was read of the view with this number. A view that is read of takes the
// place of the one before.
struct PartWanted {
  NodeId peer;
  std::uint64_t view = 0;
  std::uint64_t offset = 0;     // of the part
  std::uint64_t bytes_max = 0;  // about; at least one row
};

// A leader spills entries to disk when they leave its log while a follower still needs them. They are stored in chunks
// with consecutive numbers, and need not survive the process. The jobs must be carried out in order.
struct SpillWrite {
  std::uint64_t chunk = 0;
  LogPosition base;  // the position before the entries
  std::vector<Entry> entries;
};
struct SpillRead {
  std::uint64_t chunk = 0;
};
struct SpillDrop {
  std::uint64_t before = 0;  // the first chunk that stays
};
using SpillJob = std::variant<SpillWrite, SpillRead, SpillDrop>;

// The result of a SpillRead. It has no entries if the chunk is lost.
struct SpilledChunk {
  std::uint64_t chunk = 0;
  std::vector<Entry> entries;
};

// What log.db-entries holds.
struct DurableState {
  HardState hard_state;
  LogPosition base;            // the position before the first entry
  std::vector<Entry> entries;  // contiguous from base.index + 1

  friend bool operator==(const DurableState&, const DurableState&) = default;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_MESSAGE_H_
