// Reads, log entries and watches run as tasks (core/kv/mvcc/work.h). A task pauses at the end of its slice, and while
// its values are loaded from state.db.

#ifndef LOCKSTEP_CORE_REPLICA_VALUE_LOADS_H_
#define LOCKSTEP_CORE_REPLICA_VALUE_LOADS_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "core/kv/mvcc/work.h"
#include "core/stored_state.h"
#include "core/types.h"

namespace lockstep {

// A slice is the budget for one kind of work between two calls of Replica::TakeEffects(). It bounds the delay of
// heartbeats. A unit is about the time to visit one key.
class Slice {
 public:
  explicit Slice(std::uint64_t units) : units_(units) {}

  std::uint64_t units() const { return units_; }
  std::uint64_t left() const { return units_ - std::min(units_, earlier_units_ + used_.units); }
  void Use(const kv::Effort& effort) { used_ += effort; }
  // These end a step, and return the work done in it. The next step gets a new slice, or the rest of this one.
  kv::Effort Renew() {
    earlier_units_ = 0;
    return std::exchange(used_, {});
  }
  kv::Effort CarryOver() {
    earlier_units_ += used_.units;
    return std::exchange(used_, {});
  }

 private:
  std::uint64_t units_;
  std::uint64_t earlier_units_ = 0;  // that earlier steps have used of this slice
  kv::Effort used_;
};

class ValueLoads {
 public:
  // The context of a task that may pause for values. Its loads in flight are ignored once it is destroyed.
  class Work : public kv::Work {
   public:
    // `loads` must outlive this. `read` is the request that it serves, if any.
    Work(ValueLoads* loads, const kv::History& history, Revision revision, const Limits& limits,
         RequestId read = {})
        : kv::Work(history, revision, limits), loads_(*loads), read_(read) {}
    Work(const Work&) = delete;
    Work& operator=(const Work&) = delete;
    ~Work();

    // Requests the values that the task waits for, if any. Call it after each pause.
    void RequestValues();

   private:
    friend class ValueLoads;
    ValueLoads& loads_;
    RequestId read_;
    std::uint64_t number_ = 0;  // nonzero while values are loading
  };

  // Delivers the values to their task. Returns the ID of the read that they are for, if any.
  std::optional<RequestId> Loaded(const ValuesLoaded& loaded);
  // Returns the new loads, for storage to perform.
  std::vector<ValuesWanted> TakeWanted() { return std::exchange(wanted_, {}); }

  // While a snapshot replaces the data in state.db, loads may miss rows of the previous data.
  void SetInstalling(bool is_installing) { is_installing_ = is_installing; }
  // Whether state.db lacks a value that it must have.
  bool has_lost_value() const { return has_lost_value_; }

  std::size_t size() const { return loading_.size(); }
  std::uint64_t loaded_values() const { return loaded_values_; }

 private:
  void Request(Work& work);

  std::map<std::uint64_t, Work*> loading_;  // by number
  std::uint64_t last_number_ = 0;
  std::vector<ValuesWanted> wanted_;
  bool is_installing_ = false;
  bool has_lost_value_ = false;
  std::uint64_t loaded_values_ = 0;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_VALUE_LOADS_H_
