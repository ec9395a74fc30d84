// Bounds the memory of large reads, from when their values are loaded until their clients have the responses.
// A read that does not fit waits. Clients take turns, and none holds more than half of the budget.
// Clients that do not take their responses can use all of it, so as much again is kept for one modest read of each
// other client.

#ifndef LOCKSTEP_CORE_REPLICA_READ_BUDGET_H_
#define LOCKSTEP_CORE_REPLICA_READ_BUDGET_H_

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
  // Reads of fewer than `large_bytes` never wait. A read starts while anything is left of the budget, whatever its
  // size, so that no size starves.
  ReadBudget(std::uint64_t bytes_max, std::uint64_t large_bytes)
      : bytes_max_(bytes_max), large_bytes_(large_bytes) {}

  // Whether the read may go on with so many bytes. If not, it is queued for Next().
  bool Admit(RequestId id, std::uint64_t client, std::uint64_t bytes);
  // Admits the queued read whose turn it is, if there is room. Drops those that were answered meanwhile.
  std::optional<RequestId> Next(const Requests& requests);
  void Release(RequestId id);

  bool Holds(RequestId id) const { return admitted_.contains(id); }
  bool has_waiting() const { return !waiting_.empty(); }
  std::size_t size() const { return admitted_.size() + waiting_.size(); }

 private:
  struct Share {
    std::uint64_t client = 0;
    std::uint64_t bytes = 0;
  };
  struct Waiting {
    RequestId id;
    std::uint64_t bytes = 0;
  };

  bool HasRoomFor(std::uint64_t client, std::uint64_t bytes) const;
  void Reserve(RequestId id, std::uint64_t client, std::uint64_t bytes);
  std::uint64_t half() const { return bytes_max_ / 2 + 1; }

  std::uint64_t bytes_max_;
  std::uint64_t large_bytes_;
  std::uint64_t bytes_ = 0;
  std::map<RequestId, Share> admitted_;
  std::map<std::uint64_t, std::uint64_t> bytes_of_;       // by client
  std::map<std::uint64_t, std::deque<Waiting>> waiting_;  // by client; none is empty
  std::uint64_t last_client_ = 0;                         // whose turn it was
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_READ_BUDGET_H_
