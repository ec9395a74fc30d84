// The implementation of Replica (core/replica.h), the deterministic core of a node: Raft and the key-value state.

#ifndef LOCKSTEP_CORE_REPLICA_IMPL_H_
#define LOCKSTEP_CORE_REPLICA_IMPL_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/admission/admission.h"
#include "core/admission/footprint.h"
#include "core/admission/ledger.h"
#include "core/admission/readiness.h"
#include "core/admission/user_limiter.h"
#include "core/admission/write_gate.h"
#include "core/kv/machine/machine.h"
#include "core/kv/machine/revision_skip.h"
#include "core/leases/lease_authority.h"
#include "core/raft/foreign_nodes.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "core/replica/administration.h"
#include "core/replica/applier.h"
#include "core/replica/apply_priority.h"
#include "core/replica/checkpoints.h"
#include "core/replica/commit_notice.h"
#include "core/replica/digest_exchange.h"
#include "core/replica/forwarding.h"
#include "core/replica/lag_tracker.h"
#include "core/replica/log_clock.h"
#include "core/replica/maintenance_schedule.h"
#include "core/replica/replay.h"
#include "core/replica/requests.h"
#include "core/replica/retention.h"
#include "core/replica/value_loads.h"
#include "core/replica/waiting_reads.h"
#include "core/replica/watches.h"

namespace lockstep {

// Routes each input to the components in core/replica/. The order is part of the behavior: the Raft node handles the
// input, committed entries are applied, reads are served, and then a checkpoint may begin.
class Replica::Impl {
 public:
  Impl(const ReplicaConfig& config, raft::Node node, kv::Machine machine, Replay replay,
       Random random, Duration unix_time)
      : config_(config),
        // A message is a value and its predecessor, both encoded.
        memory_(config.memory_bytes_max, 4 * config.limits.request_bytes_max),
        node_(std::move(node)),
        machine_(std::move(machine)),
        reserve_(config.disk_reserve_bytes, config.data_bytes_max, config.index_bytes_max),
        applier_(config.slice_units, config.load_bytes, &loads_, &counts_),
        maintenance_(config, random.Child(kScrubStream).Next(), node_.now()),
        leases_(config.bounds.renewal_window, random.Child(kLeaseStream).Next()),
        clock_(config.bounds.renewal_window),
        digests_(config.digest_interval),
        checkpoints_(config.raft.id, applied(), config.checkpoint_entries, config.checkpoint_bytes),
        retention_(config),
        forwarding_(random.Next()),
        commit_notice_(config.commit_notice_delay),
        watches_(config.watch_progress_interval, config.watch_limits,
                 {config.slice_units, config.load_bytes}, &loads_, &memory_),
        footprint_(config_, &memory_, node_, machine_, checkpoints_, watches_),
        users_(node_, machine_, watches_, retention_),
        gate_(config_, &node_, machine_, checkpoints_, footprint_, &users_,
              {.erase_history = [this] { EraseHistory(); },
               .report_shortage = [this] { ReportShortage(); }}),
        readiness_(node_, machine_, digests_, gate_),
        admission_(config_, &memory_, node_, machine_, readiness_, gate_, &users_, &requests_),
        reads_(config.read_bytes_max, config.read_and_index_bytes_max,
               {config.slice_units, config.load_bytes, config.large_read_bytes}, &admission_,
               &loads_, &leases_.table()),
        replay_(replay),
        skip_source_{.unix_time = unix_time, .random = random.Child(kSkipStream).Next()},
        started_(node_.now()) {
    ConfigureMachine();
    // No request or heartbeat waits during startup, so apply as many slices as possible.
    do {
      applier_.slice().Renew();
      ApplyCommitted();
    } while (CanApply());
    applier_.slice().Renew();
    replay_.Scan(node_.log(), applied());
  }

  void Advance(Instant now) {
    node_.Advance(now);
    AcknowledgeIfDue(now);
    requests_.Expire(now);
    TickIfDue(now);
    RequestMaintenanceIfDue();
    TransferIfCheckpointStalls();
    const bool was_applying = is_applying();
    ProcessAfterInput();
    if (was_applying) {
      TickIfDue(now);  // an entry that has waited may have made a tick due
    }
  }

  void Receive(const raft::Message& message, Instant now) {
    if (node_.Receive(message, now)) {
      leases_.Receive(message, node_);
    }
    digests_.RecordIfIdle(machine_, node_);  // a hash of the data, to compare with peers
    digests_.Receive(message, node_);
    forwarding_.HeardFrom(message.from);
    if (raft::IsOfThisCluster(message, node_)) {
      if (const auto* forward = std::get_if<raft::Forward>(&message.body)) {
        if (forwarding_.RecordIfNew(message.from, *forward, message.term)) {
          const Index last = node_.log().last_index();
          ProposeForwarded({message.from, *forward}, /*has_turn=*/false, now);
          if (node_.log().last_index() > last) {
            return;  // as in Start()
          }
        }
      } else if (const auto* reply = std::get_if<raft::ForwardReply>(&message.body)) {
        if (reply->lease.has_value()) {
          HandleLeaseReply(*reply);
        } else {
          forwarding_.HandleReply(*reply, node_, last_started_index(), requests_);
        }
      }
    }
    ProcessAfterInput();
  }

  void ConnectionRefused(NodeId peer, Instant now) {
    node_.ConnectionRefused(peer, now);
    if (config_.raft.fast_failover && node_.leader() == peer) {
      forwarding_.LeaderUnreachable(peer);
    }
    ProcessAfterInput();
  }

  void MessagesLost(NodeId peer, Instant now) {
    node_.MessagesLost(peer, now);
    forwarding_.MessagesLost(peer, node_, requests_);
    ProcessAfterInput();
  }

  void Watch(WatchStreamId stream, const WatchRequest& request, Instant now) {
    node_.TimeIs(now);  // only records the time; Advance() also fires Raft's timers
    if (MayStartWatches()) {
      watches_.Request(stream, request, machine_, now);
    } else {
      watches_.Hold(stream, request);
    }
  }

  void WatchTaken(WatchStreamId stream, std::uint64_t bytes, Instant now) {
    node_.TimeIs(now);
    watches_.Taken(stream, bytes);  // the client has received these bytes
    watches_.Proceed(machine_, now);
  }

  void EndWatch(WatchStreamId stream) { watches_.End(stream); }

  void SetListed(bool is_listed) { readiness_.SetListed(is_listed); }
  Admission& admission() { return admission_; }
  // These carry out what admission has decided.
  void Start(Request&& request, bool has_started, Instant now);
  void Refuse(RequestId id, Refusal refusal, Instant now);
  void ResumeForwarded(ForwardedCommand forwarded, Instant now);

  void Cancel(RequestId id, Instant now) {
    node_.TimeIs(now);
    requests_.Cancel(id);
    ProcessAfterInput();
  }

  // Whether requests may be waiting for something other than this node's own work.
  bool MayBeStuck() const {
    const bool is_load_stalled =
        applier_.is_loading() &&
        node_.now() >= applier_.last_slice() + config_.raft.election_timeout;
    const bool is_busy = (is_applying() && !is_load_stalled) || gate_.BlocksWrites();
    return !is_busy || node_.leader() == NodeId();
  }
  bool MayBeStuck(RequestId id) const { return !requests_.IsStartedRead(id) && MayBeStuck(); }
  void VisitPending(const std::function<void(RequestId, RequestPhase)>& visit) const;

  void Persisted(WriteId id, Instant now) {
    withheld_write_ = id;
    AcknowledgeIfDue(now);
    ProcessAfterInput();
  }
  // If disk space for the log is short, CheckpointCovers() retains fewer entries for lagging followers.
  void CheckpointStored(CheckpointId id, Instant now) {
    node_.TimeIs(now);
    if (!checkpoints_.Stored(id)) {
      return;
    }
    // The versions of keys up to this ID are in state.db now, so the cache may evict their values.
    machine_.cache().Stored(checkpoints_.stored_row());
    Emit(Event::Kind::kCheckpointStored, checkpoints_.stored());
    gate_.CheckpointStored();
    AcknowledgeIfDue(now);
    node_.Advance(now);
    node_.CheckpointCovers(checkpoints_.stored(), reserve_.log_is_short());
    ProcessAfterInput();
  }

  void SnapshotPartStored(CheckpointId id, PartOutcome outcome, Instant now);

  // `view` identifies the read transaction on state.db from which the chunk came.
  void SnapshotPartRead(NodeId peer, std::uint64_t view, raft::SnapshotPart part, Instant now) {
    node_.PartRead(peer, view, std::move(part), now);
    ProcessAfterInput();
  }

  void SpillLoaded(raft::SpilledChunk chunk, Instant now) {
    node_.SpillLoaded(std::move(chunk), now);
    ProcessAfterInput();
  }

  void ValuesRead(const ValuesLoaded& loaded, Instant now) {
    node_.TimeIs(now);
    if (const std::optional<RequestId> read = loads_.Loaded(loaded)) {
      reads_.ValuesRead(*read, requests_);
    }
    ProcessAfterInput();
  }

  void Maintained(const MaintenanceResult& result, Instant now) {
    maintenance_.EndStep(result, now);
  }
  bool has_starved_watch() const { return watches_.has_starved_watch(); }
  // appliable_index() is the commit index, capped at the last entry that is durable in this node's log.
  bool is_applying() const { return applied() < node_.appliable_index(); }
  bool MayRequireAuth() const {
    return machine_.auth().is_enabled() || replay_.MayEnableAuth(machine_, node_.log());
  }

  // Handles a measurement of free disk space.
  void DiskHas(const DiskSpace& space, Instant now) {
    MeasureSpace(space, now);
    ProcessAfterInput();
  }

  void RequestCheckpoint(Instant now) {
    checkpoints_.Request();
    node_.Advance(now);
    ProcessAfterInput();
  }

  void EraseLog(Instant now) {
    node_.TimeIs(now);
    node_.EraseLog();
    ProcessAfterInput();
  }

  bool defers_checkpoint() const { return checkpoints_.is_requested() && machine_.is_applying(); }

  Effects TakeEffects();

  Status GetStatus(Instant now) const;

  Sizes GetSizes() const {
    Sizes sizes = node_.GetSizes();
    sizes.request_indexes = requests_.index_size();
    sizes.confirmed_reads = reads_.size();
    sizes.held_commands = admission_.put_back();
    sizes.proposed_commands = proposed_.size();
    sizes.forwarded_commands = forwarding_.size();
    sizes.forwards_seen = forwarding_.seen();
    sizes.held_forwards = admission_.forwarded();
    sizes.digests = digests_.size();
    sizes.retention_marks = retention_.size();  // revision samples for MVCC auto-compaction
    sizes.watch_streams = watches_.stream_count();
    sizes.value_sets = loads_.size();  // tasks that wait for values from disk
    sizes.large_reads = admission_.reservations().size();
    sizes.lease_calls = leases_.calls();
    sizes.lease_renewals = leases_.table().size();
    return sizes;
  }

  std::size_t pending_requests() const { return requests_.size(); }
  const kv::Machine& machine() const { return machine_; }
  MemoryLedger& memory() { return memory_; }
  const raft::Node& node() const { return node_; }

 private:
  static constexpr std::uint64_t kScrubStream = 1;  // of the replica's random numbers
  static constexpr std::uint64_t kLeaseStream = 2;
  static constexpr std::uint64_t kSkipStream = 3;

  // The values that are compared before and after an entry is applied.
  struct ApplyMarks {
    static ApplyMarks Of(const kv::Machine& machine) {
      const kv::History& history = machine.store().history();
      return {history.compacted(),
              history.is_sweeping(),
              history.erased_bytes(),
              machine.store().kept_value_bytes() + machine.hosted().saved_bytes(),
              machine.auth().state(),
              machine.standby().state().mode};
    }
    Revision compacted;
    bool is_sweeping = false;
    std::uint64_t erased_bytes = 0;
    std::uint64_t kept_value_bytes = 0;  // bytes written to the state that no log entry contains
    kv::AuthRow auth;
    kv::ClusterMode mode = kv::ClusterMode::kActive;
  };

  const Budget& budget() const { return memory_.budget(); }
  Index applied() const { return machine_.applied_index(); }
  // The last entry that has started to apply. No request can begin to wait for it or an earlier entry, because results
  // are built only if a request was waiting at the start.
  Index last_started_index() const { return machine_.is_applying() ? applied().Next() : applied(); }

  // ---- Disk space and the index's limit (impl_space.cc)

  // Decides whether data may be added.
  void MeasureSpace(DiskSpace space, Instant now);
  void ReportShortage();
  // Makes the next entries compact and erase the history.
  void EraseHistory();

  void AcknowledgeIfDue(Instant now) {
    node_.TimeIs(now);
    if (withheld_write_ && node_.now() >= gate_.AcknowledgesAt()) {
      node_.Persisted(*std::exchange(withheld_write_, std::nullopt), now);
    }
  }

  // A conflict means that the leader's log has another history, which Raft rules out unless members have lost data.
  bool MayServeLocalState() const { return replay_.is_done() && !node_.ConflictsWithLeader(); }
  bool MayStartWatches() const {
    return MayServeLocalState() && !readiness_.IsDisputed() && !machine_.is_unloaded() &&
           !readiness_.AwaitsFirstLeader();
  }

  // Whether this node leads, and committed entries may be missing from its applied state.
  bool LeadsWithStaleState() const {
    return node_.role() == raft::Role::kLeader &&
           (applied() < node_.commit_index() ||
            node_.log().TermAt(applied()) != node_.current_term());
  }

  void Emit(Event::Kind kind, Index index, std::string text = {}) {
    effects_.events.push_back({.kind = kind,
                               .term = node_.current_term(),
                               .peer = {},
                               .index = index,
                               .text = std::move(text)});
  }

  // ---- Requests (impl_requests.cc)

  // `is_confirmed` means that the applied state was current at some moment since the request arrived.
  void RouteRequest(Request&& request, Instant now, bool is_confirmed = false);
  // `lease_expiry` is the leader's for Read::lease.
  void SubmitRead(Request&& request, Instant now, ClusterTime lease_expiry = {});
  // Authorizes and starts a membership change or leadership transfer. Neither is authorized when an entry is applied.
  void Administer(Request request, Instant now, bool is_confirmed);
  // A command is authorized when its entry is applied. This also checks it beforehand, so that unauthorized clients
  // cannot fill the log.
  void StartCommand(Request&& request, Instant now, bool is_confirmed);
  // In these two, `command` is a view of `payload`.
  void ProposeOrForward(Request&& request, const kv::CommandView& command, const Bytes& payload,
                        Instant now);
  WriteGate::Outcome Propose(const kv::CommandView& command, const Bytes& payload,
                             const kv::Credentials& credentials, Instant now);
  // Returns why the request conflicts with this node's user-defined state machine, or with its absence; otherwise "".
  std::string ConflictWithMachine(std::string_view invoked) const;
  std::string ConflictWithMachine(const kv::TransactView& command) const;
  // Proposes a command that a follower has forwarded, and responds to the follower. Unless it has its turn, it may have
  // to wait for one.
  void ProposeForwarded(ForwardedCommand forwarded, bool has_turn, Instant now);
  // Refuses the forwarded commands that wait, unless this node leads.
  void RefuseQueuedForwards();
  // Proposes the commands that were queued for forwarding when this node became the leader.
  void ProposeQueued();

  // ---- Keep-alives and reads of a lease (impl_leases.cc)

  // Passes a keep-alive or a read of a lease to the leader's LeaseAuthority.
  void CallLeaseAuthority(Request request);
  void CallForFollower(const ForwardedCommand& received, LeaseId lease,
                       kv::Credentials credentials);
  void HandleLeaseReply(const raft::ForwardReply& reply);
  void FinishLeaseCall(Request request, const raft::LeaseReply& reply);
  void ProceedWithLeases();

  // ---- Processing after each input (impl_apply.cc)

  void ProcessAfterInput();
  void SkipRevisionsIfDue();
  void CompactIfDue(bool lacks_space);
  void EvictSessionsIfDue();
  // Routes again the requests that waited for the applied state to be confirmed as current.
  void ResumeConfirmed();
  // Releases the reads and watches that waited for the replay or for the first leader.
  void ReleaseHeld();
  void ServeReads() {
    reads_.ServeReady(machine_, node_.appliable_index(), clock_.Now(node_), requests_);
  }
  void ApplyCommitted();
  // `awaited` is the lowest revision for which a watch is loading values.
  bool MayApply(std::optional<Revision> awaited) const;
  // Returns true if this program can apply the entry, and no watch or read needs data that the entry would remove.
  bool MayStartEntry(const raft::Entry& entry);
  // Whether applying would go on in the next slice without another input.
  bool CanApply();
  void FinishEntry(const raft::Entry& entry, std::optional<kv::CommandResult> result);
  // Requests a step of scrubbing state.db and freeing its space, if one is due.
  void RequestMaintenanceIfDue();
  void TransferIfCheckpointStalls();
  void TickIfDue(Instant now);
  void Tick(Instant now);
  // Must be called after machine_ is loaded or replaced.
  void ConfigureMachine();

  // ---- Received snapshots (impl_snapshots.cc)

  void ReceiveChunk(raft::SnapshotPart chunk);
  void StoreChunk(raft::SnapshotPart chunk);
  // The memory of the index, and of the one that will replace it.
  std::uint64_t BytesOfBothIndexes() const;
  bool MustUnload() const;
  // Whether the last chunk has arrived, and there is memory for its index.
  bool MayInstall() const;
  void Install();
  // Ends or restarts all work that refers to the data.
  void ReleaseMachine();
  void ReplaceMachine(kv::Machine machine);
  void SnapshotInstalled(Instant now);

  // A follower serves requests and watches from its applied state. While it has any, it requests the commit index
  // without waiting for the next heartbeat.
  void RequestCommitNotices(std::vector<raft::Message>& messages) const {
    if (requests_.size() == 0 && watches_.size() == 0) {
      return;
    }
    for (raft::Message& message : messages) {
      if (auto* reply = std::get_if<raft::AppendEntriesReply>(&message.body)) {
        reply->awaits_commit = reply->success && reply->match > node_.commit_index();
      }
    }
  }

  ReplicaConfig config_;
  MemoryLedger memory_;
  raft::Node node_;
  kv::Machine machine_;
  DiskReserve reserve_;
  std::optional<DiskSpace> disk_;

  ReplicaCounts counts_;
  Instant heartbeat_due_ = Instant::Never();  // while this node leads
  ValueLoads loads_;
  Applier applier_;
  ApplyMarks before_entry_;
  MaintenanceSchedule maintenance_;
  Requests requests_;
  LeaseAuthority leases_;
  ProposedCommands proposed_;
  Administration administration_;
  LogClock clock_;
  DigestExchange digests_;  // compares hashes of the data with peers, to detect divergence
  Checkpoints checkpoints_;
  // The snapshot that is being received.
  struct Incoming {
    std::uint64_t index_bytes = 0;                 // PartOutcome::index_bytes
    std::optional<raft::SnapshotPart> last_chunk;  // until MayInstall()
    bool prefers_unloading = false;
    bool is_discarded = false;  // results for its chunks may still arrive
  };
  Incoming incoming_;
  Retention retention_;
  Index last_eviction_;  // no more sessions are evicted until this entry is applied
  Forwarding forwarding_;
  CommitNotice commit_notice_;
  Watches watches_;
  Footprint footprint_;
  UserLimiter users_;
  WriteGate gate_;
  Readiness readiness_;
  Admission admission_;
  WaitingReads reads_;
  Replay replay_;  // after a restart, tracks catching up with the state that was served before
  kv::SkipSource skip_source_;  // as of started_
  Instant started_;
  Term skip_proposed_in_;
  LagTracker lag_;
  ApplyPriority apply_priority_{config_.slice_units};
  // Durable, but reported to node_ only at WriteGate::AcknowledgesAt().
  std::optional<WriteId> withheld_write_;

  std::optional<std::string> cannot_apply_;  // why this program cannot apply the log or the data
  std::optional<std::string> diverged_;      // the reason, once this replica has diverged
  bool reported_divergence_ = false;

  Effects effects_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_IMPL_H_
