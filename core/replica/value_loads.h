// Loads the values that reads, log entries and watches need from state.db (core/kv/value_set.h).

#ifndef LOCKSTEP_CORE_REPLICA_VALUE_LOADS_H_
#define LOCKSTEP_CORE_REPLICA_VALUE_LOADS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "core/kv/machine.h"
#include "core/kv/value_set.h"
#include "core/stored_state.h"

namespace lockstep {

class ValueLoads {
 public:
  // Whose values they are: the ID of a read, or one of these.
  using Owner = std::uint64_t;
  static constexpr Owner kEntries = ~Owner{0};
  static constexpr Owner kWatches = kEntries - 1;

  // An owner has at most two loads of about `batch_bytes` in flight, so that a large one delays no other for long.
  explicit ValueLoads(std::uint64_t batch_bytes) : batch_bytes_(batch_bytes) {}

  // Begins an attempt, to be ended by Load() or Release(). REQUIRES: !IsLoading(owner).
  kv::ValueSet& Begin(Owner owner, const kv::Machine& machine, std::uint64_t bytes_max);
  // Requests what the attempt lacks.
  void Load(Owner owner);
  // Drops the owner's values, and ignores its loads in flight. REQUIRES: it never begins again if there are any.
  void Release(Owner owner) { sets_.erase(owner); }
  bool IsLoading(Owner owner) const;

  // Returns whether the owner has all that it asked for.
  bool Loaded(ValuesLoaded loaded);
  std::vector<ValuesWanted> TakeWanted() { return std::exchange(wanted_, {}); }

  // While a snapshot replaces the data in state.db, loads may miss rows of the previous data.
  void SetInstalling(bool is_installing) { is_installing_ = is_installing; }
  // Whether state.db lacks a value that it must have.
  bool has_lost_value() const { return has_lost_value_; }

  std::size_t size() const { return sets_.size(); }
  std::uint64_t loaded_values() const { return loaded_values_; }

 private:
  void Request(Owner owner, kv::ValueSet& set);

  std::uint64_t batch_bytes_;
  kv::ValueSet attempt_;  // of an owner that holds nothing yet: most never do
  std::map<Owner, kv::ValueSet> sets_;
  std::vector<ValuesWanted> wanted_;
  bool is_installing_ = false;
  bool has_lost_value_ = false;
  std::uint64_t loaded_values_ = 0;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_VALUE_LOADS_H_
