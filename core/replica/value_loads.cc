#include "core/replica/value_loads.h"

namespace lockstep {

kv::ValueSet& ValueLoads::Begin(Owner owner, const kv::Machine& machine, std::uint64_t bytes_max) {
  const auto found = sets_.find(owner);
  kv::ValueSet& set = found == sets_.end() ? attempt_ : found->second;
  set.Begin(&machine.cache(), bytes_max);
  return set;
}

void ValueLoads::Load(Owner owner) {
  const auto [found, is_new] = sets_.try_emplace(owner);
  kv::ValueSet& set = found->second;
  if (is_new) {
    std::swap(set, attempt_);
  }
  // During an installation it is asked for again, until the new data is applied here too.
  has_lost_value_ = has_lost_value_ || (set.has_lost_value() && !is_installing_);
  set.Hold();
  Request(owner, set);
  Request(owner, set);
}

bool ValueLoads::IsLoading(Owner owner) const {
  const auto found = sets_.find(owner);
  return found != sets_.end() && found->second.is_loading();
}

bool ValueLoads::Loaded(ValuesLoaded loaded) {
  loaded_values_ += loaded.values.size();
  const auto found = sets_.find(loaded.wanted.owner);
  if (found == sets_.end()) {
    return false;
  }
  kv::ValueSet& set = found->second;
  set.Loaded(loaded.wanted.rows, std::move(loaded.values));
  Request(found->first, set);
  return !set.is_loading();
}

void ValueLoads::Request(Owner owner, kv::ValueSet& set) {
  if (std::vector<std::uint64_t> rows = set.TakeMissing(batch_bytes_); !rows.empty()) {
    wanted_.push_back({owner, std::move(rows)});
  }
}

}  // namespace lockstep
