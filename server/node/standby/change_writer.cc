#include "server/node/standby/change_writer.h"

#include <utility>
#include <vector>

#include "core/kv/standby/codec.h"

namespace lockstep::server::standby {
namespace {

constexpr std::size_t kEntriesInFlight = 4;

}  // namespace

absl::Status ChangeWriter::Add(const kv::KeyRowView& change) {
  if (change.id.revision != last_) {
    CompleteRevision();
    last_ = change.id.revision;
  }
  // An entry ends before the change that would overfill it, so even the largest value fits into one.
  const std::size_t entry_bytes = local_.node().thresholds.standby_entry_bytes;
  const std::size_t bytes = change.key.size() + change.value.size();
  if (whole_.size() + open_.size() + bytes > entry_bytes) {
    LOCKSTEP_RETURN_IF_ERROR(Flush());
  }
  if (!open_.empty() && open_.size() + bytes > entry_bytes) {
    LOCKSTEP_RETURN_IF_ERROR(Propose(kv::StandbyCommand::Action::kStage, std::exchange(open_, {})));
    ++staged_;
  }
  kv::AppendChange(change, &open_);
  if (gate_ != nullptr && change.lease != LeaseId()) {
    open_leases_.insert(change.lease);
  }
  return absl::OkStatus();
}

void ChangeWriter::CompleteRevision() {
  whole_ += open_;
  open_.clear();
  whole_leases_.merge(open_leases_);
  open_leases_.clear();
  complete_ = last_;
}

absl::Status ChangeWriter::Flush() {
  if (whole_.empty()) {
    return absl::OkStatus();
  }
  if (gate_ != nullptr) {
    LOCKSTEP_RETURN_IF_ERROR(gate_->AwaitUsers(complete_));
    LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<kv::GrantLease> grants,
                              gate_->LearnLeases(std::exchange(whole_leases_, {})));
    if (!grants.empty()) {
      in_flight_.push_back(local_.Submit(
          {.action = kv::StandbyCommand::Action::kSetLeases, .data = kv::EncodeLeases(grants)}));
    }
  }
  LOCKSTEP_RETURN_IF_ERROR(Propose(kv::StandbyCommand::Action::kApply, std::exchange(whole_, {})));
  proposed_ = complete_;
  staged_ = 0;
  return absl::OkStatus();
}

absl::Status ChangeWriter::Finish() {
  LOCKSTEP_RETURN_IF_ERROR(Flush());
  return AwaitAtMost(0);
}

absl::Status ChangeWriter::Propose(kv::StandbyCommand::Action action, std::string data) {
  in_flight_.push_back(local_.Submit(
      {.action = action, .revision = proposed_, .number = staged_, .data = std::move(data)}));
  return AwaitAtMost(kEntriesInFlight - 1);
}

absl::Status ChangeWriter::AwaitAtMost(std::size_t in_flight) {
  for (; in_flight_.size() > in_flight; in_flight_.pop_front()) {
    LOCKSTEP_RETURN_IF_ERROR(local_.Await(in_flight_.front()));
  }
  return absl::OkStatus();
}

}  // namespace lockstep::server::standby
