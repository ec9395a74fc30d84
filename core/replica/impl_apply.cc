// After each input, a replica applies entries, serves watches and reads, and starts checkpoints.

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "core/base/buggify.h"
#include "core/kv/codec.h"
#include "core/kv/machine/hosted_machine.h"
#include "core/replica/impl.h"
#include "core/replica/session_eviction.h"

namespace lockstep {

void Replica::Impl::ProcessAfterInput() {
  if (MayInstall()) {
    Install();
  }
  administration_.ProposeOwnRemoval(node_.now(), node_, requests_);  // only if that was requested
  forwarding_.SendAndExpire(node_, requests_);
  ProposeQueued();
  ApplyCommitted();
  requests_.TermApplied(node_.log().TermAt(applied()).value_or(Term()));
  watches_.Proceed(machine_, node_.now());
  SkipRevisionsIfDue();
  CompactIfDue(node_.LacksSpace());  // before waiting commands fill the log again
  EvictSessionsIfDue();
  ProceedWithLeases();
  ReleaseHeld();
  RefuseQueuedForwards();
  gate_.Update();
  reads_.RetryLeaderless(node_, requests_);
  ServeReads();
  ResumeConfirmed();
  commit_notice_.SendIfDue(node_);
  if (std::optional<Checkpoint> checkpoint = checkpoints_.Begin(
          machine_, reserve_.disk_is_short() || gate_.NeedsCheckpoint() || MustUnload())) {
    gate_.CheckpointBegan();
    effects_.state_writes.emplace_back(*std::move(checkpoint));
  }
}

// An earlier leader's entry may still do it, until one of this term is applied.
void Replica::Impl::SkipRevisionsIfDue() {
  if (!readiness_.AwaitsSkip() || node_.role() != raft::Role::kLeader || LeadsWithStaleState() ||
      skip_proposed_in_ == node_.current_term()) {
    return;
  }
  kv::SkipSource source = skip_source_;
  source.unix_time = source.unix_time + (node_.now() - started_);
  const kv::Compact skip{kv::RevisionAfterSkip(machine_.revision(), source), /*advances=*/true};
  if (std::holds_alternative<raft::LogPosition>(
          node_.Propose(kv::EncodeCommand(skip, kv::Credentials::Member()), node_.now()))) {
    skip_proposed_in_ = node_.current_term();
  }
}

// reserve_.left() is the number of bytes by which the data may grow before it reaches the disk reserve or the quota.
void Replica::Impl::CompactIfDue(bool lacks_space) {
  const std::uint64_t free_bytes = lacks_space ? 0 : reserve_.left();
  const std::optional<Revision> compact_to =
      retention_.DueCompaction(machine_, free_bytes, node_.now(), footprint_.BytesBesideHistory());
  if (!compact_to || node_.role() != raft::Role::kLeader ||
      machine_.rules() < raft::kOldestServedVersion) {
    return;
  }
  const auto proposed = node_.Propose(
      kv::EncodeCommand(kv::Compact{*compact_to}, kv::Credentials::Member()), node_.now());
  const auto* const position = std::get_if<raft::LogPosition>(&proposed);
  if (position == nullptr) {
    retention_.Refused();
  } else if (retention_.IsEarly(*compact_to)) {
    Emit(Event::Kind::kHistoryDropped, position->index,
         "history before revision " + std::to_string(compact_to->value) +
             " is compacted early: it takes " +
             std::to_string(machine_.store().history().past_bytes()) +
             " bytes, more than history-bytes-max, memory-bytes-max, the quota or the disk "
             "allows");
  }
}

void Replica::Impl::EvictSessionsIfDue() {
  const std::uint64_t bytes_max = budget().saved_responses;
  if (machine_.session_reply_bytes() <= bytes_max || node_.role() != raft::Role::kLeader ||
      applied() < last_eviction_ || readiness_.AwaitsFirstLeader()) {
    return;
  }
  std::size_t closed = 0;
  for (const SessionId session : SessionsToEvict(machine_.ListSessions(), bytes_max)) {
    const auto proposed = node_.Propose(
        kv::EncodeCommand(kv::CloseSession{session}, kv::Credentials::Member()), node_.now());
    if (!std::holds_alternative<raft::LogPosition>(proposed)) {
      break;
    }
    proposed_.Close(session);
    ++closed;
  }
  last_eviction_ = node_.log().last_index();
  if (closed != 0) {
    Emit(Event::Kind::kSessionsEvicted, last_eviction_,
         "the responses that sessions have saved take " +
             std::to_string(machine_.session_reply_bytes()) +
             " bytes, more than 1/16 of memory-bytes-max; sessions to close: " +
             std::to_string(closed));
  }
}

void Replica::Impl::ResumeConfirmed() {
  if (reads_.has_resumed()) {
    for (Request& request : reads_.TakeResumed(requests_)) {
      RouteRequest(std::move(request), node_.now(), /*is_confirmed=*/true);
    }
    forwarding_.SendAndExpire(node_, requests_);
  }
}

void Replica::Impl::ReleaseHeld() {
  if (MayServeLocalState()) {
    reads_.ServeLocally(applied(), requests_);
  }
  if (MayStartWatches()) {
    watches_.Release(machine_, node_.now());
  }
}

// A transfer, unlike stepping down, keeps a leader for reads and leases if all members' disks are slow.
void Replica::Impl::TransferIfCheckpointStalls() {
  const Duration timeout = config_.raft.disk_stall_timeout;
  const Instant since = gate_.blocks_writes_since();
  // TransferLeadership() picks the target itself, and returns an error text, or "" if the transfer has begun.
  if (since != Instant::Never() && node_.now() >= since + timeout &&
      node_.TransferLeadership(NodeId(), node_.now()).empty()) {
    Emit(Event::Kind::kCheckpointStalled, checkpoints_.stored(),
         "a checkpoint has blocked writes for " +
             std::to_string((node_.now() - since).ns / 1'000'000) +
             " ms, so this node transfers leadership");
  }
}
// TakeKeyRows() collects changed key rows for the next checkpoint in batches, to avoid one long pause.
void Replica::Impl::ApplyCommitted() {
  Index expected = applied();
  const std::optional<Revision> awaited = is_applying() ? watches_.AwaitedRevision() : std::nullopt;
  // The data may have grown since a response was reserved. It is dropped only if there is no memory at all.
  const std::uint64_t result_bytes_max =
      !is_applying()
          ? 0
          : reads_.ReservedForWrites() + memory_.Available(MemoryAccount::kLargeResponses) +
                2 * config_.limits.request_bytes_max;
  while (applier_.slice().left() > 0 && MayApply(awaited) &&
         !Buggify(BuggifyPoint::kPauseApplying)) {
    const bool was_paused = machine_.is_applying();
    if (!was_paused) {
      const Index ahead = {applied().value + kv::Machine::kExpectedMax};
      while (expected < std::min(ahead, node_.appliable_index())) {
        expected = expected.Next();
        machine_.Expect(node_.log().At(expected));  // prefetches into the CPU cache
      }
      if (!MayStartEntry(node_.log().At(applied().Next()))) {
        break;
      }
      reads_.Preempt({}, requests_);  // {}: restarts only non-MVCC reads, such as lease lists
      before_entry_ = ApplyMarks::Of(machine_);
    }
    if (!applier_.Apply(node_, machine_, requests_, config_.audits ? &effects_.audit : nullptr,
                        result_bytes_max)) {
      break;
    }
    FinishEntry(node_.log().At(applied()), applier_.TakeResult());
    if (was_paused) {
      break;  // checkpoints and some reads need a moment between two entries
    }
  }
  machine_.ClearExpected();
  checkpoints_.TakeKeyRows(machine_, config_.slice_units, memory_.has_limit());
  proposed_.EraseUpTo(applied());
  replay_.Applied(machine_);  // has a restarted node regained the state that it served before?
}
// A lagging watch searches for versions_at_once units per response. Applying stays about that close, so that it catches up.
bool Replica::Impl::MayApply(std::optional<Revision> awaited) const {
  const bool outruns_watch =
      awaited && !machine_.is_applying() &&
      machine_.revision().value > awaited->value + config_.watch_limits.versions_at_once / 4;
  return is_applying() && !applier_.is_loading() && !watches_.is_fanning_out() && !outruns_watch &&
         !gate_.ApplyingAwaitsCheckpoint() && !footprint_.AwaitsLentMemory() &&
         !machine_.is_unloaded();
}

bool Replica::Impl::MayStartEntry(const raft::Entry& entry) {
  // Skipping the entry would make this member diverge.
  if (!cannot_apply_) {
    cannot_apply_ = machine_.WhyNotAppliable(entry);
  }
  if (cannot_apply_) {
    return false;
  }
  if (watches_.size() == 0 && !reads_.has_running()) {
    return true;
  }
  const kv::CommandView* const command = machine_.CommandOf(entry);
  const auto* compact = command == nullptr ? nullptr : std::get_if<kv::Compact>(command);
  // Compaction waits for watches even while all values are in memory, since some may be evicted between two slices.
  if (compact != nullptr && watches_.size() > 0) {
    watches_.Proceed(machine_, node_.now());
    if (watches_.is_fanning_out() || watches_.AwaitedRevision().has_value()) {
      return false;
    }
  }
  return !reads_.BlocksApply(compact == nullptr ? Revision() : compact->revision, requests_);
}

bool Replica::Impl::CanApply() {
  if (!is_applying() || !MayApply(watches_.AwaitedRevision())) {
    return false;
  }
  const bool may_start = machine_.is_applying() || MayStartEntry(node_.log().At(applied().Next()));
  machine_.ClearExpected();
  return may_start;
}
// kept_value_bytes counts checkpoint data that is in no entry: values that puts reuse, and a user state machine's rows.
void Replica::Impl::FinishEntry(const raft::Entry& entry, std::optional<kv::CommandResult> result) {
  const ApplyMarks after = ApplyMarks::Of(machine_);
  if (after.compacted != before_entry_.compacted) {
    reads_.Preempt(after.compacted, requests_);
  }
  if (after.mode != before_entry_.mode && after.mode == kv::ClusterMode::kSeeding) {
    reads_.Preempt(machine_.revision().Next(), requests_);
  }
  // The next entries erase compacted versions, or change keys that a watch may no longer read.
  if (after.compacted != before_entry_.compacted || after.auth != before_entry_.auth ||
      after.mode != before_entry_.mode) {
    watches_.Proceed(machine_, node_.now());
  }
  checkpoints_.EntryApplied(
      entry.payload.size() + after.kept_value_bytes - before_entry_.kept_value_bytes,
      after.erased_bytes - before_entry_.erased_bytes);
  if (before_entry_.is_sweeping && !after.is_sweeping) {
    checkpoints_.SweepEnded();
  }
  checkpoints_.AddCopied(after.kept_value_bytes - before_entry_.kept_value_bytes);
  digests_.EntryApplied(entry, machine_);  // may record a hash of the data, to compare with peers
  requests_.EntryApplied(entry, std::move(result));
  if (entry.kind == raft::EntryKind::kMembership && !machine_.membership().membership.IsJoint()) {
    requests_.MembershipApplied(machine_.membership());
  }
}

void Replica::Impl::RequestMaintenanceIfDue() {
  const bool is_catching_up =
      node_.spilled().is_being_read() || node_.leader_commit() > node_.log().last_index();
  if (const std::optional<Maintenance> step = maintenance_.BeginStep(node_.now(), is_catching_up)) {
    effects_.maintenance = step;
  }
}

void Replica::Impl::TickIfDue(Instant now) {
  if (now >= clock_.NextTick(node_, machine_)) {
    Tick(now);
  }
}

void Replica::Impl::Tick(Instant now) {
  // An empty transaction is a no-op.
  const auto proposed = node_.Propose(kv::EncodeCommand(kv::Transact()), now);
  if (std::holds_alternative<raft::LogPosition>(proposed)) {
    clock_.Ticked(now);
  } else {
    clock_.Refused(now, node_.config().heartbeat_interval);
  }
}

void Replica::Impl::ConfigureMachine() {
  machine_.Configure(config_.bounds, config_.segment_bytes);
  machine_.Host(config_.state_machine);
  const kv::KeyRange markers{std::string(kv::kMarkerPrefix), std::string(kv::kMarkersEnd)};
  machine_.store().history().Walk(markers, Revision(), [this](const kv::Version& marker) {
    const std::string name(marker.key->key().substr(kv::kMarkerPrefix.size()));
    // A key with a value is a client's, from before the prefix was reserved.
    if (marker.value_size() == 0 && !machine_.hosted().Is(name)) {
      cannot_apply_ =
          "the data is that of state machine \"" + absl::CEscape(name) +
          "\", which this program does not have: use the program that was built with it";
    }
    return true;
  });
}

}  // namespace lockstep
