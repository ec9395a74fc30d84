// Bounds the memory of large reads, from when their values are loaded until their responses are delivered. A read that
// does not fit waits. Clients are served round-robin, and none holds more than half of the budget. Slow clients can
// exhaust it, so there are two reserves of the same size: one for a moderate read of each other client, and one for a
// get of each client, so that gets do not wait behind range reads. A range read above `exclusive_bytes` also waits
// until no other such read is in flight.

#ifndef LOCKSTEP_CORE_REPLICA_READ_BUDGET_H_
#define LOCKSTEP_CORE_REPLICA_READ_BUDGET_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>

#include "core/replica/requests.h"
#include "core/types.h"

namespace lockstep {

class ReadBudget {
 public:
  // Reads of one lane are admitted in order.
  struct Lane {
    std::uint64_t client = 0;
    bool is_get = false;  // reads a single key

    auto operator<=>(const Lane&) const = default;
  };

  // Reads of fewer than `large_bytes` never wait. A read starts while anything is left of the budget, whatever its
  // size, so that no size starves.
  ReadBudget(std::uint64_t bytes_max, std::uint64_t large_bytes, std::uint64_t exclusive_bytes = 0)
      : bytes_max_(bytes_max), large_bytes_(large_bytes), exclusive_bytes_(exclusive_bytes) {}

  // Whether the read may continue with this many bytes. If not, it holds nothing, and is queued for Next().
  // A read that has more than doubled since its admission needs a new one.
  bool Admit(RequestId id, const Lane& lane, std::uint64_t bytes);
  // The read is complete, and keeps only `bytes`.
  void Shrink(RequestId id, std::uint64_t bytes);
  // Admits the next queued read that fits, if any. Drops reads that are no longer pending.
  std::optional<RequestId> Next(const Requests& requests);
  void Release(RequestId id);

  bool IsExclusive(const Lane& lane, std::uint64_t bytes) const {
    return exclusive_bytes_ != 0 && bytes > exclusive_bytes_ && !lane.is_get;
  }
  bool Holds(RequestId id) const { return admitted_.contains(id); }
  bool has_waiting() const { return !waiting_.empty(); }
  // Whether a read waits only because of other lanes.
  bool has_starved_lane() const;
  std::size_t size() const { return admitted_.size() + waiting_.size(); }

 private:
  struct Share {
    Lane lane;
    std::uint64_t admitted_bytes = 0;
    std::uint64_t bytes = 0;
  };
  struct Waiting {
    RequestId id;
    std::uint64_t bytes = 0;
  };

  std::uint64_t BytesOf(const Lane& lane) const;
  // Bytes beyond a client's share do not count, so that they do not block other clients.
  std::uint64_t CountedBytesOf(std::uint64_t client) const;
  bool Fits(const Lane& lane, std::uint64_t bytes) const;
  void Reserve(RequestId id, const Lane& lane, std::uint64_t bytes);
  std::uint64_t half() const { return (bytes_max_ + 1) / 2; }

  std::uint64_t bytes_max_;
  std::uint64_t large_bytes_;
  std::uint64_t exclusive_bytes_;  // 0: no read is exclusive
  bool has_exclusive_ = false;
  std::uint64_t bytes_ = 0;  // sum of CountedBytesOf()
  std::map<RequestId, Share> admitted_;
  std::map<Lane, std::uint64_t> bytes_of_;
  std::map<Lane, std::deque<Waiting>> waiting_;  // none is empty
  Lane last_lane_;                               // the lane served last
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_READ_BUDGET_H_
