#include "core/admission/write_gate.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/kv/mvcc/needed_values.h"
#include "core/replica/requests.h"

namespace lockstep {
namespace {

// Cheap filters that return false for nearly all transactions.
bool MaySort(const kv::TransactionView& transaction) {
  return !transaction.nested.empty() ||
         std::ranges::any_of(transaction.ranges, [](const kv::Range& range) {
           return range.target == kv::SortTarget::kValue;
         });
}
bool MayKeepValues(const kv::TransactionView& transaction) {
  return !transaction.nested.empty() ||
         std::ranges::any_of(transaction.then, &kv::OperationView::keeps_value) ||
         std::ranges::any_of(transaction.otherwise, &kv::OperationView::keeps_value);
}

}  // namespace

WriteGate::WriteGate(const ReplicaConfig& config, raft::Node* node, const kv::Machine& machine,
                     const Checkpoints& checkpoints, const Footprint& footprint, UserLimiter* users,
                     Remedies remedies)
    : config_(config),
      node_(*node),
      machine_(machine),
      checkpoints_(checkpoints),
      footprint_(footprint),
      users_(*users),
      budget_(footprint.ledger().budget()),
      remedies_(std::move(remedies)),
      pacer_(config.backlog_bytes_max, config.raft.disk_stall_timeout) {}

WaitReason WriteGate::WaitOf(RequestClass kind, Instant now) const {
  if (kind == RequestClass::kWrite && HoldsWrites(now)) {
    return WaitReason::kCheckpoint;
  }
  const Index reached = closure_.reason == WaitReason::kCommit ? node_.commit_index() : applied();
  const bool is_closed =
      reached < closure_.until && Leads() && closure_.term == node_.current_term();
  const bool is_held = closure_.holds_all ? EntersLog(kind) : kind >= RequestClass::kGrant;
  return is_closed && is_held ? closure_.reason : WaitReason::kNone;
}

Instant WriteGate::PacedUntil(Instant now) const {
  const Instant until = pacer_.AdmitsAt(checkpoints_.backlog_bytes());
  return until > std::max(now, node_.now()) ? until : Instant::Never();
}

WaitReason WriteGate::Close(WaitReason reason, bool holds_all) {
  closure_ = {.reason = reason,
              .term = node_.current_term(),
              .until = reason == WaitReason::kCommit ? node_.commit_index().Next()
                                                     : node_.log().last_index(),
              .holds_all = holds_all};
  return reason;
}

WriteGate::Outcome WriteGate::Propose(const kv::CommandView& command, const Bytes& payload,
                                      const kv::Credentials& credentials, Instant now) {
  // This comes first, since a command that does not fit the index erases the history.
  if (std::optional<Refusal> refusal = users_.CheckWrite(command, credentials)) {
    return *std::move(refusal);
  }
  const auto* const transact = std::get_if<kv::TransactView>(&command);
  const std::uint64_t growth = footprint_.ledger().has_limit() ? IndexGrowth::Of(command) : 0;
  const std::optional<bool> fits =
      growth == 0 || node_.LacksSpace() ? true : FitsIndex(growth, transact != nullptr);
  if ((!fits.has_value() || (transact != nullptr && LogOutrunsApplying())) && Leads()) {
    return Close(WaitReason::kApplying, /*holds_all=*/ClassOf(command) < RequestClass::kGrant);
  }
  if (!fits.value_or(true) || (node_.LacksSpace() && kv::AddsData(command)) ||
      !FitsUsers(command)) {
    return Refusal{.reason = Reason::kNoSpace,
                   .text = "no space for more data: only deletes and reads are served"};
  }
  // The entry follows the log's latest configuration, which a restarted leader may not have applied
  // yet when a follower forwards a command.
  if (kv::VersionOf(command) > node_.membership().membership.rules) {
    return Refusal{.reason = Reason::kNotReady,
                   .text = "the cluster version is too low for this request: upgrade all members"};
  }
  if (std::optional<Outcome> outcome =
          transact != nullptr ? CheckValues(transact->transaction) : std::nullopt) {
    return *std::move(outcome);
  }
  const auto proposed = node_.Propose(payload, now);
  if (const auto* const position = std::get_if<raft::LogPosition>(&proposed)) {
    growth_.Proposed(position->index, growth);
    users_.Proposed(command, credentials, position->index);
    return *position;
  }
  switch (std::get<raft::ProposalRefusal>(proposed)) {
    case raft::ProposalRefusal::kTransferring:
      return Refusal{.reason = Reason::kOverloaded, .text = "a leadership transfer is in progress"};
    case raft::ProposalRefusal::kTooMuchUncommitted:
      return Close(WaitReason::kCommit, /*holds_all=*/true);
    case raft::ProposalRefusal::kNotLeader:
      break;
  }
  return NotLeaderRefusal(node_.leader());
}

std::optional<bool> WriteGate::FitsIndex(std::uint64_t bytes, bool is_transaction) {
  // More puts than this would delay reads for seconds.
  if (is_transaction && growth_.PendingOfOwnTerm(node_, applied()) > budget_.pending_growth) {
    return std::nullopt;
  }
  const std::uint64_t pending = growth_.Pending(node_, applied());
  const std::uint64_t used = footprint_.IndexBytes();
  const std::uint64_t max = config_.index_bytes_max;
  if (max == 0 || used + pending + bytes <= max) {
    return true;
  }
  if (pending != 0) {
    return std::nullopt;
  }
  if (footprint_.HasErasableHistory()) {
    remedies_.erase_history();
    if (applied() < node_.log().last_index()) {
      return std::nullopt;
    }
  }
  if (footprint_.LastingIndexBytes() >= max) {
    remedies_.report_shortage();
    return false;
  }
  // One command may cross the limit a little, or the index would never count as full.
  return std::min(used, max) + bytes <= max + budget_.index_overshoot;
}

// An operator must be able to log in, to change a password, to set limits and to add a few users, in order to free the index.
bool WriteGate::FitsUsers(const kv::CommandView& command) const {
  const auto* const change = std::get_if<kv::AuthChange>(&command);
  if (change == nullptr || change->action == kv::AuthChange::Action::kChangePassword ||
      config_.index_bytes_max == 0) {
    return true;
  }
  const std::uint64_t bytes = kv::Auth::GrowthOf(*change);
  return bytes == 0 || footprint_.IndexBytes() + bytes <= config_.index_bytes_max ||
         machine_.auth().bytes() + bytes <= budget_.index_overshoot;
}

std::optional<WriteGate::Outcome> WriteGate::CheckValues(const kv::TransactionView& transaction) {
  if (MaySort(transaction) &&
      kv::SortsTooManyValues(machine_.store(), transaction, kv::kReplyBytesMax)) {
    return Refusal{.reason = Reason::kResponseTooLarge,
                   .text = "a transaction that writes may sort at most " +
                           std::to_string(kv::kSortedKeysMax) + " keys and " +
                           std::to_string(kv::kReplyBytesMax) +
                           " bytes by value: use smaller ranges"};
  }
  if (!MayKeepValues(transaction)) {
    return std::nullopt;
  }
  // Every member must apply the entry, so its cost must be certain. Entries that are not applied may enlarge the values.
  const kv::TransactionCost cost = kv::CostOf(machine_.store(), transaction);
  const std::uint64_t bytes_max =
      std::max(cost.kept_bytes, cost.kept_values * config_.limits.request_bytes_max);
  if (bytes_max > CopiedBytesMax() && applied() < node_.log().last_index() && Leads()) {
    return Close(WaitReason::kApplying, /*holds_all=*/true);
  }
  if (cost.kept_values > 1 && cost.kept_bytes > CopiedBytesMax()) {
    return Refusal{.reason = Reason::kInvalid,
                   .text = "the puts with ignore_value would copy " +
                           std::to_string(cost.kept_bytes) +
                           " bytes, but memory-bytes-max allows " +
                           std::to_string(CopiedBytesMax()) + ": use several transactions"};
  }
  return std::nullopt;
}

std::uint64_t WriteGate::CopiedBytesMax() const {
  return std::max(budget_.copied_values, config_.limits.request_bytes_max);
}

bool WriteGate::HasBacklog() const {
  return checkpoints_.backlog_bytes() > config_.backlog_bytes_max ||
         (RowsExceed(budget_.rows_until_writes_wait) && checkpoints_.is_in_flight());
}

bool WriteGate::HoldsWrites(Instant now) const {
  return HasBacklog() || PacedUntil(now) != Instant::Never();
}

bool WriteGate::ApplyingAwaitsCheckpoint() const {
  // The log of a follower that is catching up may leave no room for more rows than make a checkpoint due.
  const bool has_many_rows =
      RowsExceed(footprint_.AreBuffersFull() ? budget_.rows_until_checkpoint
                                             : budget_.rows_until_applying_waits);
  return (checkpoints_.copied_bytes() > CopiedBytesMax() || has_many_rows) &&
         !machine_.is_applying() && machine_.CanBeStored();
}

void WriteGate::Update() {
  const bool has_backlog = HasBacklog();
  has_backlog_since_ = has_backlog ? std::min(has_backlog_since_, node_.now()) : Instant::Never();
  blocks_writes_since_ =
      has_backlog && Leads() ? std::min(blocks_writes_since_, node_.now()) : Instant::Never();
}

bool WriteGate::CheckpointStalls(Instant now) const {
  now = std::max(now, node_.now());  // the clock may have stepped back
  return now - std::min(now, has_backlog_since_) >= config_.raft.disk_stall_timeout;
}

Instant WriteGate::AcknowledgesAt() const {
  if (node_.role() == raft::Role::kLeader) {
    return {};
  }
  const std::uint64_t backlog = checkpoints_.backlog_bytes();
  const bool must_apply_first =
      LogOutrunsApplying() || (is_applying() && ApplyingAwaitsCheckpoint());
  if (backlog / 2 > config_.backlog_bytes_max || must_apply_first) {
    return Instant::Never();
  }
  // Only entries are paced, and not a vote.
  return node_.durable_index() == node_.log().last_index() ? Instant()
                                                           : pacer_.AcknowledgesAt(backlog);
}

}  // namespace lockstep
