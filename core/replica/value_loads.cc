#include "core/replica/value_loads.h"

namespace lockstep {

ValueLoads::Work::~Work() {
  if (number_ != 0) {
    loads_.loading_.erase(number_);
  }
}

// Two loads are in flight at most, so that a large request delays no other for long.
void ValueLoads::Work::RequestValues() {
  if (is_loading()) {
    number_ = ++loads_.last_number_;
    loads_.loading_.emplace(number_, this);
    loads_.Request(*this);
    loads_.Request(*this);
  }
}

std::optional<RequestId> ValueLoads::Loaded(const ValuesLoaded& loaded) {
  loaded_values_ += loaded.values.size();
  const auto found = loading_.find(loaded.wanted.owner);
  if (found == loading_.end()) {
    return std::nullopt;
  }
  Work& work = *found->second;
  // During a snapshot installation, a missing value is requested again until the new data is applied here too.
  if (!work.Loaded(loaded.wanted.rows, loaded.values) && !is_installing_) {
    has_lost_value_ = true;
  } else if (work.is_loading()) {
    Request(work);
  } else {
    loading_.erase(std::exchange(work.number_, 0));
  }
  return work.read_ == RequestId() ? std::nullopt : std::optional(work.read_);
}

void ValueLoads::Request(Work& work) {
  if (std::vector<std::uint64_t> rows = work.TakeMissing(); !rows.empty()) {
    wanted_.push_back({work.number_, std::move(rows)});
  }
}

}  // namespace lockstep
