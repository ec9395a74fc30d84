#include "core/replica/entry_values.h"

#include <algorithm>
#include <limits>

#include "core/kv/codec.h"
#include "core/kv/needed_values.h"

namespace lockstep {
namespace {

constexpr std::uint64_t kPrefetchedEntries = 256;
constexpr std::uint64_t kPrefetchedBytes = 8 << 20;

}  // namespace

bool EntryValues::AreReady(const raft::Node& node, kv::Machine& machine, const Requests& requests,
                           ValueLoads& loads) {
  if (loads.IsLoading(ValueLoads::kEntries)) {
    return false;
  }
  const raft::Entry& next = node.log().At(machine.applied_index().Next());
  const kv::CommandView* const command =
      machine.cache().has_all() ? nullptr : machine.CommandOf(next);
  if (command == nullptr) {
    return true;
  }
  kv::ValueSet& values =
      loads.Begin(ValueLoads::kEntries, machine, std::numeric_limits<std::uint64_t>::max());
  machine.RequireValues(*command, next.time, requests.Await(next.index), values);
  if (values.is_complete()) {
    return true;
  }
  values.SetBytesMax(values.bytes() + kPrefetchedBytes);
  const Index last =
      std::min(node.log().last_index(), Index{next.index.value + kPrefetchedEntries});
  for (prefetched_ = next.index; prefetched_ < last && !values.is_too_large();) {
    prefetched_ = prefetched_.Next();
    const raft::Entry& entry = node.log().At(prefetched_);
    if (kv::CommandView later;
        entry.kind == raft::EntryKind::kCommand && kv::ReadCommand(entry.payload.view(), later)) {
      machine.RequireValues(later, next.time, requests.Await(entry.index), values);
    }
  }
  loads.Load(ValueLoads::kEntries);
  return false;
}

void EntryValues::Applied(Index applied, ValueLoads& loads) const {
  if (applied >= prefetched_ && !loads.IsLoading(ValueLoads::kEntries)) {
    loads.Release(ValueLoads::kEntries);
  }
}

bool NeedsTooManyValues(const kv::Transact& command, const kv::Machine& machine,
                        std::uint64_t bytes_max) {
  const kv::History& history = machine.store().history();
  if (history.live_bytes() + history.past_bytes() <= bytes_max) {
    return false;
  }
  const kv::TransactionView view(command.transaction);
  kv::ValueSet values;
  values.Begin(&machine.cache(), bytes_max);
  kv::RequireValues(machine.store(), view, {.is_uncertain = true}, values);
  return values.is_too_large();
}

}  // namespace lockstep
