// One member of a cluster as a pure state machine: raft::Node and kv::Machine behind one door. Both
// drivers, the simulator's and the server's, hold exactly this class.
//
// A Replica never sends, writes, sleeps, logs or reads a clock. Inputs enter through the functions
// below, each with the node's local time; everything it wants done leaves through TakeEffects().
// Equal construction and equal inputs give equal effects. One thread owns a Replica.

#ifndef LOCKSTEP_CORE_REPLICA_H_
#define LOCKSTEP_CORE_REPLICA_H_

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/disk_space.h"
#include "core/kv/bounds.h"
#include "core/kv/operation_counts.h"
#include "core/kv/types.h"
#include "core/raft/config.h"
#include "core/raft/event.h"
#include "core/raft/membership_claims.h"
#include "core/raft/message.h"
#include "core/random.h"
#include "core/request.h"
#include "core/request_limits.h"
#include "core/sizes.h"
#include "core/stored_state.h"
#include "core/types.h"
#include "core/watch.h"

namespace lockstep {

struct StateMachineType;
class MemoryHold;
class MemoryLedger;

namespace kv {
class Machine;
}
namespace raft {
class Node;
}

struct ReplicaConfig {
  raft::Config raft;
  Limits limits;
  // A checkpoint is written once so much was applied since the last, whichever comes first, or
  // earlier on a disk that has little room.
  std::uint64_t checkpoint_entries = 25'000;
  std::uint64_t checkpoint_bytes = 8 << 20;
  // Replicas compare their digests at the indexes that are multiples of this
  // (core/replica/digest_watch.h), and when they are idle. The same on all nodes, or they compare at common multiples
  // only. Not 0.
  std::uint64_t digest_interval = 256;
  // History is compacted beyond this age or size; 0 means unlimited. The leader's values apply.
  Duration history_age = Seconds(24 * 3600);
  std::uint64_t history_bytes = 0;
  // Watches that ask for it are told after so long without a change how far the data has come.
  Duration watch_progress_interval = Seconds(600);
  // Commands that add data are refused once less room is left on the disk, or once the current
  // versions of keys take so many bytes; 0 sets no such bound (core/disk_space.h).
  std::uint64_t disk_reserve_bytes = 0;
  std::uint64_t data_bytes_max = 0;
  // They are also refused once the index reaches this size in memory. History is compacted first.
  std::uint64_t index_bytes_max = 0;
  // Size limit of the cache of stored values (core/kv/mvcc/value_cache.h).
  std::uint64_t cache_bytes = 64 << 20;
  // Transactions wait while more than this was applied since the checkpoint in flight began.
  std::uint64_t backlog_bytes_max = 64 << 20;
  // Size limit of the keys and values in the response to a read.
  std::uint64_t read_bytes_max = kv::kReplyBytesMax;
  // Memory budget of all large reads in flight (core/admission/reservations.h).
  std::uint64_t large_reads_bytes_max = 128 << 20;
  // How fast state.db is verified in the background. 0: never.
  std::uint64_t scrub_bytes_per_second = 1 << 20;
  // Minimum time between the beginnings of two passes over state.db.
  Duration scrub_interval = Seconds(24 * 3600);
  bool audits = false;  // fills Effects::audit

  // Thresholds that no operator sets. The simulator makes them tiny, so that short runs reach them.
  kv::Bounds bounds = {};  // the same on all members
  WatchLimits watch_limits = {};
  std::uint64_t large_read_bytes = 64 << 10;
  std::uint64_t load_bytes = 1 << 20;  // of one load, about
  // A step does about this much work of each kind: applying, short reads, long reads, live watches and watches that
  // are behind. A unit is a visit of one key (core/kv/mvcc/work.h). Not 0.
  std::uint64_t slice_units = 1024;
  Duration maintenance_interval = Seconds(1);  // between steps; 0: there are none
  std::uint64_t segment_bytes = kv::kSegmentBytes;
  // A leader that has been idle for so long after a commit tells its followers of it. Under load the next
  // append does that. 0: the next heartbeat does.
  Duration commit_notice_delay = Milliseconds(1);

  // The user's (core/state_machine.h), or null. The same on all members; it must outlive the replica.
  const StateMachineType* state_machine = nullptr;

  // Reads that take more memory than this run one at a time. 0: no limit.
  std::uint64_t exclusive_read_bytes = 0;
  // Such a read is refused if it and the index together take more memory than this. 0: no limit.
  std::uint64_t read_and_index_bytes_max = 0;

  // Once in each interval, history is compacted to this number of revisions. 0: no limit.
  std::uint64_t history_revisions = 0;
  Duration history_revisions_interval = Seconds(60);

  // The memory of the whole node (core/admission/ledger.h). The limits above are caps within it. 0: no limit.
  std::uint64_t memory_bytes_max = 0;
};

// Responses of at least this size are slow to encode. Smaller ones should not wait for them.
inline constexpr std::uint64_t kLargeResponseBytes = 64 << 10;

// What the requests in flight at a member may hold together (core/admission/shares.h).
struct Capacity {
  std::uint64_t pending_requests_max = Limits().pending_requests_max;
  // The members share this. They should not exceed the leader's limit, or their commands wait there.
  std::uint64_t log_bytes_max = raft::Config().uncommitted_bytes_max;
  // Key and value bytes in responses that clients have not read. Half is for small ones; the other half is
  // ReplicaConfig::large_reads_bytes_max.
  std::uint64_t response_bytes_max = 256 << 20;
  // A request reserves its expected response, but at most this much.
  std::uint64_t large_response_bytes = kLargeResponseBytes;
  // Cost::work: that of 16,384 puts. Another client's request waits for this much, and one more command.
  std::uint64_t work_max = 64 << 10;
};

// A command that a follower has forwarded to its leader.
struct ForwardedCommand {
  NodeId from;
  raft::Forward forward;
};

// A request or a forwarded command that admission has decided on. A replica starts nothing else.
class Admitted {
 public:
  // Null for a forwarded command.
  const Request* request() const { return std::get_if<Request>(&what_); }
  // Whether it has started before, and then had to wait.
  bool has_started() const { return has_started_; }
  // What it last waited for.
  WaitReason waited_for() const { return waited_for_; }

 private:
  friend class Admission;
  friend class Replica;
  explicit Admitted(Request&& request) : what_(std::move(request)) {}
  explicit Admitted(ForwardedCommand&& forwarded) : what_(std::move(forwarded)) {}

  std::variant<Request, ForwardedCommand> what_;
  std::optional<Refusal> refusal_;
  bool has_started_ = false;
  WaitReason waited_for_ = WaitReason::kNone;
};

using raft::Event;
using raft::PartWanted;
using raft::Role;

// What a step has done: all inputs since the effects were last taken.
struct StepWork {
  // Entries, reads, keys and events.
  std::uint64_t applied = 0;
  std::uint64_t read = 0;
  std::uint64_t watched = 0;
  std::uint64_t units = 0;  // of all, by their cost
};

// What the driver must do. The fields may be carried out in any order and in parallel, except that
// writes are carried out in their order, and so are state_writes and the reading of parts. A
// message that promises something durable is not here before it is.
struct Effects {
  // To append to log.db-entries in one atomic batch (several may share one), then to be reported with Persisted().
  std::optional<raft::Write> write;
  std::vector<StateWrite> state_writes;
  // What snapshots were read from is needed no more; then parts of state.db that followers need,
  // each to be answered with SnapshotPartRead().
  bool view_unused = false;
  std::vector<PartWanted> parts_wanted;
  std::optional<Maintenance> maintenance;
  std::vector<ValuesWanted> values_wanted;
  // state.db lacks a value that it must have. The node is to stop, as after an error of its disk.
  bool has_lost_value = false;
  // To send. The network may lose, delay, duplicate or reorder them.
  std::vector<raft::Message> messages;
  // Whom to talk to from now on, if that has changed.
  std::optional<raft::MembershipAt> membership;
  // This node is no member any more, and says why: it is to stop, and not to start again with these
  // files.
  std::optional<std::string> expelled;
  // The data here is not what a majority has, or the log has lost what this node had promised to
  // keep, as this says after "the node has": it is to stop, and not to start again with these
  // files. It serves nothing and sends nothing from now on.
  std::optional<std::string> diverged;
  std::vector<Reply> replies;                // each accepted request gets exactly one
  std::vector<WatchResponse> watch_answers;  // to be told to clients in this order
  std::vector<Event> events;
  // What the applied entries have changed. After a restart, those since the checkpoint come again.
  std::vector<kv::AuditRecord> audit;
  // Call Advance() no later than this local time, even if nothing else happens.
  Instant deadline = Instant::Never();
  StepWork work;
  // Why this program cannot apply the next entry. The node is to stop; its files are intact.
  std::optional<std::string> cannot_apply;
  // Only with raft::Config::spills_log. Each SpillRead needs a SpillLoaded().
  std::vector<raft::SpillJob> spill_jobs = {};
};

struct PeerStatus {
  NodeId id;
  Index match_index;
  Index next_index;
  std::string state;  // "probe", "replicate" or "snapshot"
  std::uint64_t in_flight = 0;
  std::optional<Duration> since_contact;     // empty before the first reply in this term
  std::optional<Duration> replication_time;  // of the last answered append
  Duration silence = {};     // since the last reply, or since this leader began to replicate to it
  bool is_outdated = false;  // its release cannot read what the cluster writes: it gets nothing
  bool is_lagging = false;   // it is late in storing entries
};

// Divides Status::index_bytes. The boundary between keys and history is an estimate.
struct IndexParts {
  std::uint64_t keys = 0;
  std::uint64_t history = 0;
  std::uint64_t leases = 0;
  std::uint64_t watches = 0;
  std::uint64_t other =
      0;  // users and roles, the responses that sessions have saved, a standby's staged changes, and fragmentation
};

// How long entries took from their first slice to their last. One that never paused counts as 0.
struct ApplyTimes {
  static constexpr Duration kFirstBound = Microseconds(100);
  std::array<std::uint64_t, 21> buckets = {};  // the bounds double, and the last bucket has none
  Duration sum = {};
};

// A request that takes this long counts as slow in etcd's metrics.
inline constexpr Duration kSlowApply = Milliseconds(100);

// Totals since the start, for metrics.
struct ReplicaCounts {
  kv::OperationCounts operations = {};
  std::uint64_t leases_expired_as_leader = 0;
  ApplyTimes succeeded_entries = {};
  ApplyTimes failed_entries = {};  // their result was an error
  std::uint64_t slow_entries = 0;
  std::uint64_t late_heartbeats = 0;      // by more than their interval; each follower counts
  std::uint64_t failed_read_indexes = 0;  // batches of reads that lost their leader
};

struct Status {
  ClusterId cluster;
  NodeId id;
  Role role = Role::kFollower;
  Term term;
  NodeId leader;      // 0 if not known
  Index first_index;  // of the log; greater than last_index when it holds no entry
  Index last_index;
  Index durable_index;
  Index commit_index;
  Index checkpoint_index;  // what state.db durably holds
  kv::Summary summary;     // applied index, revision, digest
  std::uint64_t keys = 0;
  std::uint64_t sessions = 0;
  std::uint64_t pending_requests = 0;
  std::uint64_t pending_reads = 0;  // of them
  std::uint64_t log_bytes = 0;      // of the entries held in memory
  bool short_of_space = false;      // this node's disk has no room for more data
  std::optional<DiskSpace> disk;    // as it was last told
  std::optional<Duration>
      commit_time;                // append to commit, of the entry committed last here as leader
  std::vector<PeerStatus> peers;  // of a leader
  raft::MembershipAt membership;  // that counts now, committed or not
  // Who has used a member's number within the last minute, and belongs to another cluster.
  std::map<NodeId, raft::MembershipClaims::Stranger> strangers;
  // Why this node, which belongs to no cluster, founds none. Empty if it may, or belongs to one.
  std::string waits;
  // `summary` may be older than what this member had applied before its start (core/replica/replay.h).
  bool is_replaying = false;
  // It has acknowledged no entry for disk_stall_timeout, because of its log or of its checkpoint.
  bool is_disk_stalled = false;
  // Writes through it have waited for a checkpoint for that long.
  bool is_checkpoint_stalled = false;
  // How the members' data is known to differ. Empty if it is not.
  std::string inconsistency;
  // is_disk_stalled, and the other members may have committed entries that this one lacks.
  bool is_held_back_by_disk = false;
  // What data may still take before this node is short of space (DiskReserve::left()).
  std::uint64_t room_left = 0;
  std::vector<kv::Alarm> alarms;  // that operators have raised
  std::uint64_t data_bytes = 0;   // that count towards ReplicaConfig::data_bytes_max
  std::uint64_t index_bytes = 0;
  std::uint64_t cache_bytes = 0;
  std::uint64_t loaded_values = 0;  // since the start
  // It has a leader, and is late in applying entries (core/replica/lag_tracker.h).
  bool is_lagging = false;
  std::uint64_t spilled_bytes = 0;  // of the entries on disk that only followers need
  kv::StandbyState standby = {};
  IndexParts index_parts = {};
  std::uint64_t leases = 0;
  std::uint64_t unsynced_watches = 0;
  Revision compacted = {};
  bool is_installing_snapshot = false;
  ReplicaCounts counts = {};
  bool has_limited_users = false;
};

class Replica {
 public:
  // Resumes from what the node's files held. Nullopt, with `error` saying why, if they cannot be
  // those of one node: the files must then not be used.
  // `random` jitters election timeouts and numbers what the node asks: nodes must differ in it, and
  // so must the starts of one node.
  // REQUIRES: raft::Validate(config.raft) is empty.
  static std::optional<Replica> Start(const ReplicaConfig& config, StoredState stored,
                                      Random random, Instant now, std::string* error);

  Replica(Replica&&) noexcept;
  Replica& operator=(Replica&&) noexcept;
  ~Replica();

  // Lets time pass. See raft::Node::Advance() about a `now` that is earlier than before.
  void Advance(Instant now);

  // Handles one message. Stale, repeated, reordered and ill-formed messages are normal input.
  void Receive(const raft::Message& message, Instant now);

  // ---- A client's request is admitted, then starts with Submit(), and its reply comes with some later effects. Only Submit() has
  // effects, and it must be the next input after the function that has returned its argument.

  void SetCapacity(const Capacity& capacity);
  // While the member list may not describe this member, requests that need a leader wait.
  void SetListed(bool is_listed);
  // Returns the request if it can start now, or must be refused. Otherwise it waits for TakeAdmitted().
  // REQUIRES: request.id was not used before.
  [[nodiscard]] std::optional<Admitted> Admit(Request&& request, Instant now);
  // Returns the next waiting request that can start, or whose deadline has passed. Call it after each Admit() or input
  // until it returns nullopt; also by admission_deadline(), and regularly while awaits_taken_responses().
  [[nodiscard]] std::optional<Admitted> TakeAdmitted(Instant now);
  Instant admission_deadline() const;
  void Submit(Admitted&& admitted, Instant now);
  // Ends a request's share of the capacity; call it for each reply. The `bytes` of its response count against its
  // client until the hold is destroyed. Nullopt: there is no memory for them, and the response must be dropped.
  std::optional<MemoryHold> Deliver(const Reply& reply, std::uint64_t bytes);
  // Asks about each request that has not started, and treats those for which `gives_up` is true as expired. Call it
  // regularly. `may_be_stuck` is as MayBeStuck() for a request that has started.
  void GiveUpWaiting(const std::function<bool(RequestId, bool may_be_stuck)>& gives_up,
                     Instant now);
  // Calls `visit` with each request that waits for admission or for memory, whether it has started or not.
  void VisitWaiting(const std::function<void(RequestId, WaitReason)>& visit) const;

  // Refuses a pending request now, as its deadline would. A read stops its work; a command may still take effect.
  // Ignores a request that is not pending.
  void Cancel(RequestId id, Instant now);
  // Whether a pending request may be waiting for other members or for a disk. False while it waits for its turn at a
  // member that makes progress.
  bool MayBeStuck(RequestId id) const;
  // Calls `visit` with each pending request and its current phase.
  void VisitPending(const std::function<void(RequestId, RequestPhase)>& visit) const;

  // A client's request on a stream of watches, which begins with the first (core/watch.h). Whoever has a
  // member watch is told what that member has applied.
  void Watch(WatchStreamId stream, const WatchRequest& request, Instant now);
  // The client has answers with so many bytes (WatchResponse::bytes).
  void WatchTaken(WatchStreamId stream, std::uint64_t bytes, Instant now);
  void EndWatch(WatchStreamId stream);

  // Messages to `peer` were dropped on this side, or the connection that carried them has ended.
  void MessagesLost(NodeId peer, Instant now);
  // A connection to `peer` was refused. It is only a hint: see raft::Config::fast_failover.
  void ConnectionRefused(NodeId peer, Instant now);

  // The write with this id, and every one before it, survives a crash from now on.
  void Persisted(WriteId id, Instant now);

  // The checkpoint with this id survives a crash from now on.
  void CheckpointStored(CheckpointId id, Instant now);

  // What the outcome says survives a crash from now on.
  void SnapshotPartStored(CheckpointId id, PartOutcome outcome, Instant now);

  // Answers Effects::parts_wanted. `part` was read of the view with the number that was asked for.
  void SnapshotPartRead(NodeId peer, std::uint64_t view, raft::SnapshotPart part, Instant now);

  // Delivers the result of a raft::SpillRead.
  void SpillLoaded(raft::SpilledChunk chunk, Instant now);

  // Answers Effects::values_wanted.
  void ValuesRead(const ValuesLoaded& loaded, Instant now);

  // Answers Effects::maintenance.
  void Maintained(const MaintenanceResult& result, Instant now);

  // The client has a response with Reply::is_counted, or has left. To be told soon while
  // awaits_taken_responses(), and otherwise before the next large read.
  void ResponseTaken(RequestId id);
  bool awaits_taken_responses() const;
  // Whether a request waits for the memory of other clients' large responses, and delays others or holds none.
  bool has_starved_read() const;
  // Whether a watch waits for the memory of other streams' large responses (WatchResponse::is_large).
  bool has_starved_watch() const;

  // What room there is on the node's disk. To be told at least a few times a second, and with each
  // Persisted().
  void DiskHas(const DiskSpace& space, Instant now);

  // Asks for a checkpoint of all that is applied, as a clean shutdown does before it stops.
  void RequestCheckpoint(Instant now);
  // Whether that checkpoint waits for the end of an entry.
  bool defers_checkpoint() const;

  // Erases the entries that the last checkpoint covers from the log's file. See raft::Node::EraseLog().
  void EraseLog(Instant now);

  // Moves out all work produced since the last call.
  [[nodiscard]] Effects TakeEffects();

  Status GetStatus(Instant now) const;

  // Accepted and not answered yet.
  std::size_t pending_requests() const;

  Sizes GetSizes() const;

  // Whether committed entries wait: for their next slice, for values, for a read or for a watch.
  bool is_applying() const;

  // False only if authentication is disabled in the newest state that this member has ever applied. During the replay
  // after a start, that is not the current one.
  bool may_require_auth() const;

  // The applied state; see kv::Machine::is_applying(). Valid until the next input.
  const kv::Machine& machine() const;
  // The driver accounts for its own memory here too. Valid as long as the replica, even if that moves.
  MemoryLedger& memory() const;
  // The consensus state, for invariants and oracles. Valid until the next input.
  const raft::Node& node() const;

 private:
  class Impl;
  explicit Replica(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_H_
