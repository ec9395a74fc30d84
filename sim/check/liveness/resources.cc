// Checks the bounds on memory and work.

#include <algorithm>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>

#include "core/kv/codec.h"
#include "core/kv/command/payload.h"
#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/needed_values.h"
#include "core/kv/mvcc/versions.h"
#include "core/sizes.h"
#include "core/watch.h"
#include "sim/check/checker.h"
#include "sim/machine/node_services.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

void CheckBound(const SimNode& node, const char* what, std::uint64_t size, std::uint64_t max) {
  if (size > max) {
    Fail("resource-bounds", node, "has ", size, " ", what, ", but the limit is ", max);
  }
}

// Bounds the uncommitted commands of the leader's term. A single command may have any size.
void CheckUncommitted(const SimNode& node, const raft::Node& raft, std::uint64_t bytes_max) {
  std::uint64_t bytes = 0;
  std::uint64_t commands = 0;
  for (Index index = raft.commit_index().Next(); index <= raft.log().last_index();
       index = index.Next()) {
    const raft::Entry& entry = raft.log().At(index);
    if (entry.term == raft.current_term() && entry.kind == raft::EntryKind::kCommand) {
      bytes += entry.payload.size();
      ++commands;
    }
  }
  if (commands > 1) {
    CheckBound(node, "bytes of uncommitted commands", bytes, bytes_max);
  }
}

// The lowest match index of a leader's followers; the highest possible index if it has none.
Index LowestMatchIndex(const raft::Node& raft) {
  Index lowest{std::numeric_limits<std::uint64_t>::max()};
  if (raft.role() == Role::kLeader) {
    for (const auto& [id, member] : raft.membership().membership.members) {
      if (const raft::Progress* const progress = raft.progress(id)) {
        lowest = std::min(lowest, progress->match_index());
      }
    }
  }
  return lowest;
}

// Entries that the checkpoint covers are kept only for followers that lag or are receiving a snapshot. A leader removes
// them at its first timer after these have caught up. `match_at_timer` is LowestMatchIndex() when the timer expired, or
// nullopt after any other input.
void CheckCovered(const SimNode& node, Index checkpoint, std::optional<Index> match_at_timer) {
  const raft::Node& raft = RaftOf(node);
  const raft::Config& config = raft.config();
  Index base = raft.log().base().index;
  // The no-ops with which a log begins may stay: they show that its cluster is new.
  while (raft.log().base().index == Index() && base < checkpoint &&
         base < raft.log().last_index() &&
         raft.log().At(base.Next()).kind == raft::EntryKind::kNoOp) {
    base = base.Next();
  }
  const std::uint64_t covered = checkpoint > base ? checkpoint.value - base.value : 0;
  const bool has_view = raft.keeps_log_after() == raft.log().base().index;
  const bool may_keep_more = match_at_timer.has_value()
                                 ? *match_at_timer < (has_view ? checkpoint : base.Next())
                                 : has_view || raft.role() == Role::kLeader;
  if (covered <= config.entries_retained || !may_keep_more) {
    return CheckBound(node, "log entries that its checkpoint already covers", covered,
                      config.entries_retained);
  }
  std::uint64_t bytes = 0;
  for (Index index = base.Next(); index <= checkpoint; index = index.Next()) {
    bytes += raft.log().At(index).payload.size();
  }
  CheckBound(node, "bytes of log retained only for lagging followers", bytes, raft.log_bytes_max());
}

// `checkpoint` is the durable index of state.db. No checkpoint is due while the node `is_starting`.
void CheckLimits(const SimNode& node, Index checkpoint, bool is_starting) {
  const ReplicaConfig& config = node.config();
  const Replica& replica = node.replica();
  const raft::Node& raft = replica.node();
  CheckBound(node, "pending requests", replica.pending_requests(),
             config.limits.pending_requests_max);
  CheckBound(node, "snapshot chunks waiting to be stored", raft.parts_storing(), 4);
  if (raft.role() == Role::kLeader) {
    for (const auto& [member, standing] : raft.membership().membership.members) {
      if (const raft::Progress* progress = raft.progress(member); progress != nullptr) {
        CheckBound(node, "appends in flight to one follower", progress->in_flight(),
                   config.raft.appends_in_flight_max);
      }
    }
    CheckUncommitted(node, raft, config.raft.uncommitted_bytes_max);
  }
  if (node.driver().storing_state() != nullptr) {
    return;
  }
  CheckCovered(node, checkpoint, std::nullopt);
  if (is_starting || replica.machine().is_applying()) {
    return;  // BoundedWorkChecker checks that a checkpoint follows this entry
  }
  const Index applied = replica.machine().applied_index();
  CheckBound(node, "entries applied since its last checkpoint with no checkpoint in progress",
             applied > checkpoint ? applied.value - checkpoint.value : 0,
             config.checkpoint_entries);
}

// Every container of a replica is bounded, and returns to its idle size at rest, in every role. Data that is applied
// but not checkpointed is bounded too, and counts against the free disk space.
class SizeChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    state_ = {.started = node.now(),
              .busy = node.now(),
              .checkpoint = node.replica().GetStatus(Instant{}).checkpoint_index};
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (const std::optional<kv::Command> command = CommandOf(request)) {
      NoteCommand(node, *command, kv::EncodeCommand(*command, request.credentials).size());
    }
  }

  void MessageArrives(const SimNode& node, const raft::Message& message) override {
    if (const auto* const forward = std::get_if<raft::Forward>(&message.body)) {
      state_.forwarded = node.now();
      kv::Credentials credentials;
      if (const auto command = kv::DecodeCommand(forward->command.view(), &credentials)) {
        NoteCommand(node, *command, forward->command.size());
      }
    }
  }

  void RequestHandled(const SimNode& node, RequestId) override {
    state_.requests_max = std::max(state_.requests_max, node.replica().pending_requests());
    state_.busy = node.now();
  }

  void WatchArrives(const SimNode&, WatchStreamId stream, const WatchRequest&) override {
    state_.watch_streams.insert(stream);
  }

  void WatchStreamCloses(const SimNode&, WatchStreamId stream) override {
    state_.watch_streams.erase(stream);
  }

  void DiskSpaceHandled(const SimNode& node, const DiskSpace& space) override {
    const std::uint64_t reserve = node.config().disk_reserve_bytes;
    if (reserve == 0 || space.free_bytes == Disk::kPlenty || node.driver().has_pending_effects() ||
        !IsInCluster(node)) {
      return;
    }
    const std::uint64_t free_bytes = space.free_bytes + space.state_free_bytes;
    CheckBound(node, "bytes left for data", node.replica().GetStatus(Instant{}).room_left,
               free_bytes - std::min(free_bytes, reserve + Backlog(node)));
  }

  void EffectsTaken(const SimNode&, const Effects& effects) override {
    for (const raft::Event& event : effects.events) {
      if (event.kind == raft::Event::Kind::kCheckpointStored ||
          event.kind == raft::Event::Kind::kSnapshotInstalled) {
        state_.checkpoint = event.index;
      }
    }
  }

  void BeforeInput(const SimNode& node, Instant) override {
    state_.match_before_input = LowestMatchIndex(RaftOf(node));
  }

  void TimerHandled(const SimNode& node) override {
    if (IsInCluster(node) && !node.crash_is_due() && node.driver().storing_state() == nullptr) {
      // The same step may have added or removed a follower.
      CheckCovered(node, judge_.Checkpointed(node.id()),
                   std::min(state_.match_before_input, LowestMatchIndex(RaftOf(node))));
    }
  }

  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    const Index applied = node.replica().machine().applied_index();
    state_.highest = std::max(state_.highest, raft.log().last_index());
    state_.led = raft.role() == Role::kLeader ? raft.now() : state_.led;
    if (node.replica().pending_requests() > 0) {
      state_.busy = node.now();
    }
    if (!IsInCluster(node)) {
      return;
    }
    const Duration rest = RestTime(context_.settings);
    const bool is_idle = node.now() >= state_.busy + rest &&
                         context_.causes.IsFaultFree(rest, node.now()) &&
                         raft.leader() != NodeId() &&
                         applied >= std::max(state_.highest, judge_.canonical().last_index());
    // A start after a clean stop applies entries, and leaves their checkpoint to the first message or timer.
    const bool is_starting = node.now() <= state_.started + raft.config().election_timeout * 3;
    CheckLimits(node, judge_.Checkpointed(node.id()), is_starting);
    // Expired requests are dropped once they are half of all.
    const std::uint64_t requests = is_idle ? 0 : 2 * state_.requests_max + 1;
    const std::uint64_t uncommitted = raft.log().last_index().value - raft.commit_index().value;

    // A new field of Sizes must get a bound here.
    const auto [held_messages, round_times, configurations, uncommitted_entries, unconfirmed_reads,
                request_indexes, confirmed_reads, held_commands, proposed_commands,
                forwarded_commands, forwards_seen, digests, retention_marks, watch_streams,
                value_sets, large_reads, held_forwards, lease_calls, lease_renewals] =
        node.replica().GetSizes();
    CheckBound(node, "held messages", held_messages,
               is_idle && !node.driver().stores_log() ? 0 : raft.config().held_messages_max);
    CheckBound(node, "heartbeat round timestamps", round_times, 66);
    CheckBound(node, "configurations", configurations, 1 + uncommitted);
    CheckBound(node, "timestamps of uncommitted entries", uncommitted_entries, uncommitted);
    CheckBound(node, "deadlines and waiters", request_indexes,
               2 * node.replica().pending_requests());
    CheckBound(node, "held commands", held_commands, 2 * state_.requests_max + 1);
    CheckBound(node, "forwarded commands", forwarded_commands, requests);
    CheckBound(
        node, "IDs of forwarded commands", forwards_seen,
        is_idle && raft.now() > state_.led + raft.config().election_timeout * 2 ? 0 : 65'536);
    const bool may_fill_log =
        held_forwards > 0 && ((uncommitted > 0 && IsLogFull(raft)) || MayFillIndex(node));
    // Once the reason is gone, each starts in a step of its own.
    if (held_forwards == 0 || node.driver().storing_state() != nullptr || may_fill_log) {
      state_.forwards_explained = node.now();
    }
    const bool may_hold_forwards =
        raft.role() == Role::kLeader &&
        (node.now() <= state_.forwards_explained + raft.config().election_timeout ||
         !context_.causes.IsFaultFree(node.now() - state_.forwards_explained, node.now()));
    CheckBound(node, "held forwarded commands", held_forwards,
               may_hold_forwards
                   ? std::max<std::uint64_t>(
                         static_cast<std::uint64_t>(context_.settings.nodes) - 1,
                         1 + raft.config().uncommitted_bytes_max / sizeof(raft::Forward))
                   : 0);
    if (is_idle && node.now() > state_.forwarded + rest) {
      CheckBound(node, "waiting keep-alives", lease_calls, 0);
    }
    CheckBound(node, "renewals in memory", lease_renewals, reference().lease_history().size());
    CheckRenewalsAreTrimmed(node, lease_renewals);
    CheckBound(node, "digests", digests, 3 * 16);
    CheckBound(node, "history retention marks", retention_marks, 102);
    CheckBound(node, "watch streams", watch_streams, state_.watch_streams.size());
    CheckBound(node, "sets of loaded values", value_sets,
               2 + node.driver().loads_in_flight() + node.replica().pending_requests());
    CheckBound(node, "large reads", large_reads,
               node.driver().unread_large_reads() + node.driver().loads_in_flight() + requests);
    CheckBound(node, "bytes of cached values", node.replica().machine().cache().bytes(),
               node.config().cache_bytes);
    CheckHistory(node);
    CheckCompactionIsTimely(node);
    if (is_idle) {
      CheckBound(node, "pending reads and proposals while idle",
                 unconfirmed_reads + confirmed_reads + proposed_commands, 0);
    }
    if (node.driver().storing_state() == nullptr && !node.replica().machine().is_applying() &&
        !is_starting) {
      CheckBound(node, "bytes applied since its last checkpoint with no checkpoint in progress",
                 Backlog(node), node.config().checkpoint_bytes);
    }
  }

 private:
  bool IsInCluster(const SimNode& node) const {
    return !node.has_foreign_identity() && !judge_.promises_are_void();
  }

  // A command may enter the log uncompressed. One that copies values counts with the most that it could copy.
  void NoteCommand(const SimNode& node, const kv::Command& command, std::uint64_t bytes) {
    if (const auto* const transact = std::get_if<kv::Transact>(&command)) {
      const std::uint64_t copies =
          kv::CostOf(node.replica().machine().store(), transact->transaction).kept_values;
      bytes += kv::PayloadOf(transact->transaction) +
               (copies > 1 ? copies * node.config().limits.request_bytes_max : 0);
    }
    state_.command_bytes_max = std::max(state_.command_bytes_max, bytes);
  }

  // Whether the uncommitted entries leave no space for the largest command that has arrived.
  bool IsLogFull(const raft::Node& raft) const {
    std::uint64_t bytes = state_.command_bytes_max;
    for (Index index = raft.commit_index().Next(); index <= raft.log().last_index();
         index = index.Next()) {
      bytes += raft.log().At(index).payload.size();
    }
    return bytes > raft.config().uncommitted_bytes_max;
  }

  // Whether entries are left to apply, and a log of this size could have enough keys to fill the index.
  static bool MayFillIndex(const SimNode& node) {
    const raft::Log& log = RaftOf(node).log();
    const kv::Machine& machine = node.replica().machine();
    const std::uint64_t max = node.config().index_bytes_max;
    return max != 0 && machine.applied_index() < log.last_index() &&
           machine.store().history().reserved_bytes() + 40 * log.bytes() > max;
  }

  // Below the compaction revision, a finished compaction keeps only the versions that were current at that revision.
  void CheckHistory(const SimNode& node) {
    const kv::History& history = node.replica().machine().store().history();
    const Revision compacted = history.compacted();
    if (history.is_sweeping() || std::exchange(state_.compacted, compacted) == compacted ||
        node.has_altered_data()) {
      return;
    }
    std::uint64_t unneeded = 0;
    for (const kv::Version* version = history.ChangeFrom({Revision{1}, 0});
         version != nullptr && version->revision() < compacted;
         version = kv::Versions::Next(version)) {
      const bool is_replaced = version->newer != nullptr && version->newer->revision() <= compacted;
      unneeded += version->is_delete() || is_replaced ? 1U : 0U;
    }
    CheckBound(node, "key versions that compaction should have removed", unneeded, 0);
  }

  // A leader proposes a due compaction within a second. Only a few smaller commands may overtake it in a full log.
  void CheckCompactionIsTimely(const SimNode& node) {
    const raft::Node& raft = RaftOf(node);
    const kv::Machine& machine = node.replica().machine();
    const kv::History& history = machine.store().history();
    const std::uint64_t limit = node.config().history_bytes;
    DueCompaction& due = state_.compaction;
    if (limit == 0 || history.past_bytes() <= limit || history.is_sweeping() ||
        history.compacted() >= machine.revision() || raft.role() != Role::kLeader ||
        due.term != raft.current_term() || due.after != history.compacted() ||
        reference().auth().HasCorruptAlarm() || reference().mode() == kv::ClusterMode::kFenced) {
      due = {raft.current_term(), history.compacted()};
    } else if (due.checked < due.deadline) {
      due.checked = raft.now();
      due.deadline = std::min(due.deadline, raft.now() + Seconds(1));
      due.last_index = raft.log().last_index();
    } else if (machine.applied_index() > due.last_index) {
      CheckBound(node, "entries that overtook a compaction",
                 machine.applied_index().value - due.last_index.value, 8);
    }
  }

  // A renewal is in the log after a window, and then leaves the memory. Two samples skip those that are in flight.
  void CheckRenewalsAreTrimmed(const SimNode& node, std::uint64_t renewals) {
    const Duration rest = RestTime(context_.settings);
    if (node.now() < state_.renewals_checked + rest) {
      return;
    }
    state_.renewals_checked = node.now();
    const Duration span = node.config().bounds.renewal_window * 2 + rest;
    const std::uint64_t recent =
        context_.causes.IsFaultFree(span, node.now()) && RaftOf(node).leader() != NodeId()
            ? judge_.LeasesKeptAliveSince(node.now() + (Duration() - span))
            : renewals;
    if (std::exchange(state_.has_old_renewals, renewals > recent)) {
      CheckBound(node, "renewals in memory", renewals, recent);
    }
  }

  std::uint64_t Backlog(const SimNode& node) const {
    return judge_.canonical().BytesBetween(state_.checkpoint,
                                           node.replica().machine().applied_index());
  }

  struct DueCompaction {
    Term term = {};
    Revision after = {};
    Instant deadline = Instant::Never();
    Instant checked = {};
    Index last_index = {};  // when `checked`
  };
  struct State {
    SimTime started;
    SimTime busy;  // the last time that a request was pending
    Index checkpoint;
    SimTime forwarded = {};           // the last time that a follower forwarded a request
    Instant led = {};                 // the last time as leader
    SimTime forwards_explained = {};  // when forwarded commands last had a reason to wait
    Index highest = {};               // the highest index that the log has had
    std::size_t requests_max = 0;     // the peak of pending requests
    std::set<WatchStreamId> watch_streams = {};
    Revision compacted = {};  // the last compaction that was checked
    Index match_before_input = {};
    DueCompaction compaction = {};
    SimTime renewals_checked = {};
    bool has_old_renewals = false;
    std::uint64_t command_bytes_max = 64;  // at first, for the leader's own commands
  };

  State state_;
};

// A client's unread large lists stay within its share, except for one of any size. A read may double after its
// admission. Across all clients, at most one list exceeds exclusive_read_bytes.
class UnreadListChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { lists_.clear(); }

  void RequestArrives(const SimNode&, const Request& request) override {
    const auto* const read = std::get_if<Read>(&request.body);
    if (read != nullptr && read->range && !read->range->keys.end.empty() && request.client != 0) {
      lists_[request.id].client = request.client;
    }
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto found = lists_.find(reply.id);
    const auto* const result = std::get_if<ReadResult>(&reply.result);
    if (found == lists_.end() || result == nullptr ||
        PayloadOf(*result) < node.config().large_read_bytes) {
      lists_.erase(reply.id);
      return;
    }
    found->second.bytes = PayloadOf(*result);
    std::uint64_t bytes = 0;
    std::uint64_t largest = 0;
    std::uint64_t exclusive = 0;
    const std::uint64_t exclusive_bytes = node.config().exclusive_read_bytes;
    for (const auto& [id, list] : lists_) {
      exclusive += exclusive_bytes != 0 && list.bytes > exclusive_bytes ? 1U : 0U;
      if (list.client == found->second.client) {
        bytes += list.bytes;
        largest = std::max(largest, list.bytes);
      }
    }
    CheckBound(node, "bytes of lists that one client has not read, beside the largest",
               bytes - largest, node.config().large_reads_bytes_max + 1);
    CheckBound(node, "unread lists beyond exclusive_read_bytes", exclusive, 1);
  }

  void ResponseTaken(const SimNode&, RequestId id) override { lists_.erase(id); }

 private:
  struct List {
    std::uint64_t client = 0;
    std::uint64_t bytes = 0;  // 0 until the response
  };
  std::map<RequestId, List> lists_;
};

// No step does more than a slice of work of each kind, however many keys a request has. So no request can delay
// heartbeats for longer than that.
class BoundedWorkChecker : public Checker {
 public:
  using Checker::Checker;

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const std::uint64_t slice = node.config().slice_units;
    // A new kind of work must get a bound here.
    const auto [applied, read, watched, units] = effects.work;
    CheckWork(node, "applied entries and keys", applied, slice);
    // A read may start a full slice while any budget is left for its class, short reads or long reads.
    CheckWork(node, "reads and keys", read, 4 * slice - 2);
    CheckWork(node, "watch events", watched, 2 * slice);
    if (node.replica().machine().store().history().untaken_rows() >= slice) {
      Fail("bounded-work", node, "left ", node.replica().machine().store().history().untaken_rows(),
           " rows to the next checkpoint, but must leave fewer than one slice of ", slice);
    }
    CheckScans(node, units, applied + read + 2);  // a resumed entry or read may count no item
    CheckLeaderTimer(node, effects);
  }

  void Started(const SimNode&) override {
    overdue_at_.reset();
    scanned_before_.reset();
  }

  // No other node runs between the inputs of a step and its effects.
  void BeforeInput(const SimNode&, Instant) override {
    scanned_before_ = scanned_before_.value_or(kv::Versions::scanned());
  }

  // A checkpoint cannot begin in the middle of an entry, but must after it.
  void StepDone(const SimNode& node) override {
    const kv::Machine& machine = node.replica().machine();
    if (!machine.is_applying() || node.driver().storing_state() != nullptr ||
        !machine.CanBeStored()) {
      overdue_at_.reset();
      return;
    }
    const Index applied = machine.applied_index();
    const Index stored = node.replica().GetStatus(Instant{}).checkpoint_index;
    if (applied.value - stored.value > node.config().checkpoint_entries &&
        std::exchange(overdue_at_, applied).value_or(applied) != applied) {
      Fail("resource-bounds", node, "began another entry after index ", applied,
           " with its last checkpoint at index ", stored, ", but must start a checkpoint every ",
           node.config().checkpoint_entries, " entries");
    }
  }

  void TimerHandled(const SimNode& node) override {
    if (node.driver().replica_deadline() <= node.LocalTime() && !node.crash_is_due()) {
      Fail("bounded-work", node, "handled its timers, but its next deadline is not in the future");
    }
  }

 private:
  static void CheckWork(const SimNode& node, const char* what, std::uint64_t done,
                        std::uint64_t max) {
    if (done > max) {
      Fail("bounded-work", node, "processed ", done, " ", what, " in one step, but the limit is ",
           max);
    }
  }

  // A scan that a node does not count would escape all bounds on work. `commands` is the items of entries and reads.
  void CheckScans(const SimNode& node, std::uint64_t units, std::uint64_t commands) {
    constexpr std::uint64_t kScansPerCommand = 256;  // searches in kv::CountChanges
    const std::uint64_t now = kv::Versions::scanned();
    const std::uint64_t scanned = now - std::exchange(scanned_before_, {}).value_or(now);
    // A checkpoint takes up to a slice of rows. The revision after one with a carry is found by a short scan.
    if (scanned > 2 * units + node.config().slice_units + kScansPerCommand * commands &&
        reference().store().changes().size() <= kv::kRowSubMax) {
      Fail("bounded-work", node, "scanned ", scanned, " versions in one step, but counted only ",
           units, " units of work");
    }
  }

  // A leader notices stalls and a lost quorum at its timer, so inputs must not postpone that.
  void CheckLeaderTimer(const SimNode& node, const Effects& effects) {
    const raft::Node& raft = RaftOf(node);
    if (raft.role() != Role::kLeader || raft.now() >= deadline_ ||
        HasEvent(effects, raft::Event::Kind::kBecameLeader)) {
      timer_fired_ = raft.now();
    } else if (effects.deadline > timer_fired_ + raft.config().heartbeat_interval * 2 &&
               !effects.diverged) {
      Fail("bounded-work", node, "leads, and has postponed its timer by a heartbeat interval");
    }
    deadline_ = effects.deadline;
  }

  std::optional<Index> overdue_at_;
  std::optional<std::uint64_t> scanned_before_;  // at the step's first input
  Instant deadline_;
  Instant timer_fired_;
};

// Between two inputs from a client or from the log, the services repeat no request often. A scan submits many
// requests, but each is for other keys.
class SpinChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { calls_matched_ = 0; }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const std::pair causes(node.machine().world.calls.frames(),
                           node.replica().machine().applied_index());
    if (causes.first != causes_.first) {
      new_frames_ = causes.first - causes_.first;  // a paused node handles them all at once
    }
    if (std::exchange(causes_, causes) != causes || node.now() > since_ + Window(node)) {
      since_ = node.now();
      repeats_.clear();
    }
    const auto* const read = std::get_if<Read>(&request.body);
    const bool is_range = read != nullptr && read->range.has_value();
    // Requests other than ranges count as equal. One that a call has queued is no repetition.
    if (MatchCall(node) && !is_range) {
      return;
    }
    // Clients that leave together give up all their waiting requests at once.
    if (node.driver().has_request_waited() && request.deadline <= node.LocalTime()) {
      return;
    }
    const std::uint64_t repeats =
        ++repeats_[is_range ? std::pair(read->range->keys.key, read->range->limit) : Range()];
    // Without any frame, a test submits the requests itself.
    // An external program may have any number of equal requests queued, up to all that it has sent.
    const std::uint64_t queued_max = context_.settings.serves_program ? context_.program_inputs : 0;
    if (causes.first > 0 && repeats > kRepeatsMax + queued_max + new_frames_) {
      Fail<kAtResponse>("idleness", node, "submitted the same request ", repeats,
                        " times while no client sent anything and no entry was applied");
    }
  }

 private:
  using Range = std::pair<std::string, std::uint64_t>;  // its first key and its limit

  // A stalled client has up to 24 equal lists in flight, and each may read its keys three times.
  static constexpr std::uint64_t kRepeatsMax = 150;

  // Attributes a request to a call that the node's client port has received. Returns false if each call has one.
  bool MatchCall(const SimNode& node) {
    const RpcPort* const port =
        node.machine().world.calls.PortAt(node.addresses().client.ToString());
    if (port == nullptr || calls_matched_ >= port->calls_begun()) {
      return false;
    }
    ++calls_matched_;
    return true;
  }

  // Timers repeat some requests: a backup that is due looks for a quorum eight times in each interval.
  Duration Window(const SimNode& node) const {
    const Duration timeout = node.config().raft.election_timeout;
    const Duration backups = Microseconds(context_.settings.backup_interval_us);
    return (backups == Duration() ? timeout : std::min(timeout, backups)) * 10;
  }

  std::uint64_t calls_matched_ = 0;
  std::pair<std::uint64_t, Index> causes_;
  std::uint64_t new_frames_ = 0;
  SimTime since_;
  std::map<Range, std::uint64_t> repeats_;
};

}  // namespace

void Checkers::AddResourceCheckers() {
  AddToEach<SizeChecker>();
  AddToEach<UnreadListChecker>();
  AddToEach<BoundedWorkChecker>();
  AddToEach<SpinChecker>();
}

}  // namespace lockstep::sim
