#include "core/replica/applier.h"

#include <algorithm>
#include <variant>

#include "core/kv/command/command_view.h"

namespace lockstep {
namespace {

constexpr std::uint64_t kPrefetchedEntries = 256;
// Limits the total size of the prefetched values and of the entries that are decoded to find them.
constexpr std::uint64_t kPrefetchedBytes = 8 << 20;

void AddApplyTime(Duration took, ApplyTimes& times) {
  std::size_t bucket = 0;
  for (Duration bound = ApplyTimes::kFirstBound; took > bound && bucket + 1 < times.buckets.size();
       bound = bound * 2) {
    ++bucket;
  }
  ++times.buckets[bucket];
  times.sum = times.sum + took;
}

}  // namespace

bool Applier::Apply(const raft::Node& node, kv::Machine& machine, const Requests& requests,
                    std::vector<kv::AuditRecord>* audit, std::uint64_t result_bytes_max) {
  last_slice_ = node.now();
  if (work_.has_value()) {
    work_->Resume(slice_.left());
  } else {
    began_ = node.now();
    expired_leases_ = machine.store().counts().expired_leases;
    const raft::Entry& entry = node.log().At(machine.applied_index().Next());
    work_.emplace(loads_, machine.store().history(), Revision(),
                  kv::Work::Limits{.slice = slice_.left(), .load_bytes = load_bytes_});
    task_ =
        machine.Apply(entry, requests.HasWaiterUpTo(entry.index), audit, *work_, result_bytes_max);
  }
  if (work_->is_loading()) {
    Prefetch(node.log(), machine, requests);
    work_->RequestValues();
  }
  slice_.Use(work_->TakeEffort());
  if (task_.is_done() && node.role() == raft::Role::kLeader) {
    counts_->leases_expired_as_leader += machine.store().counts().expired_leases - expired_leases_;
  }
  return task_.is_done();
}

std::optional<kv::CommandResult> Applier::TakeResult() {
  std::optional<kv::CommandResult> result = task_.Take();
  const Duration took = last_slice_ - began_;
  const bool has_failed = result && std::holds_alternative<Reason>(*result);
  AddApplyTime(took, has_failed ? counts_->failed_entries : counts_->succeeded_entries);
  counts_->slow_entries += took >= kSlowApply ? 1 : 0;
  Abandon();
  return result;
}

void Applier::Abandon() {
  task_ = {};
  work_.reset();
}

void Applier::Prefetch(const raft::Log& log, const kv::Machine& machine, const Requests& requests) {
  const Index current = machine.applied_index().Next();
  const Index last = std::min(log.last_index(), Index{current.value + kPrefetchedEntries});
  const std::uint64_t needed = work_->missing_bytes();
  std::uint64_t entry_bytes = 0;
  prefetched_ = std::max(prefetched_, current);
  while (prefetched_ < last && work_->missing_bytes() - needed + entry_bytes < kPrefetchedBytes) {
    prefetched_ = prefetched_.Next();
    const raft::Entry& entry = log.At(prefetched_);
    entry_bytes += entry.payload.size();
    if (kv::CommandView later;
        entry.kind == raft::EntryKind::kCommand && kv::ReadCommand(entry.payload.view(), later)) {
      machine.PrefetchValues(later, requests.HasWaiterUpTo(entry.index), *work_);
    }
  }
}

}  // namespace lockstep
