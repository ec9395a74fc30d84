// Counts what the requests in flight hold, and limits each client's part of it.
//
// A client has one lane for each class of requests. A lane gets at most a quarter of the pending requests, of the work,
// and of the memory for small responses. A response's size is unknown until its request is executed, so a request
// reserves what its lane's recent responses took. An idle lane may always start one small request while the ledger has
// memory: busy clients, and those that do not read their responses, cannot stop others.

#ifndef LOCKSTEP_CORE_ADMISSION_SHARES_H_
#define LOCKSTEP_CORE_ADMISSION_SHARES_H_

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/container/btree_map.h"
#include "core/admission/cost.h"
#include "core/admission/ledger.h"
#include "core/replica.h"

namespace lockstep {

class Shares {
 public:
  struct Lane {
    Lane(RequestClass lane_kind, std::uint64_t lane_client, std::uint64_t expected,
         const MemoryMeter* all)
        : kind(lane_kind), client(lane_client), expected_bytes(expected), responses(all) {}
    std::uint64_t used_bytes() const { return responses.charged_bytes() + reserved_bytes; }

    RequestClass kind;
    std::uint64_t client;
    std::uint64_t queued = 0;  // the caller counts its requests here, so that the lane stays
    std::uint64_t in_flight = 0;
    std::uint64_t work = 0;
    std::uint64_t reserved_bytes = 0;
    std::uint64_t expected_bytes;  // per response
    MemoryMeter responses;         // not yet read by the client
    bool was_used = false;         // since the last cleanup
  };

  // `ledger` must outlive this.
  Shares(const Capacity& capacity, MemoryLedger* ledger)
      : capacity_(capacity),
        ledger_(*ledger),
        responses_(&ledger->meter(MemoryAccount::kSmallResponses)) {}

  void SetCapacity(const Capacity& capacity) { capacity_ = capacity; }
  // Each member may fill an equal share of the leader's uncommitted bytes.
  void SetMembers(std::size_t members) { members_ = members; }

  // The lane is valid until RemoveIdleLanes(), and beyond that while it has requests.
  Lane& LaneOf(std::uint64_t client, RequestClass kind);
  // REQUIRES: the request is in flight.
  Lane& LaneOf(RequestId id) const { return *in_flight_.at(id).lane; }
  // Forgets the clients that have been idle for some seconds. Call it regularly.
  void RemoveIdleLanes(Instant now);

  // Returns what a request lacks in order to start.
  WaitReason WaitOf(const Lane& lane, const Cost& cost) const;
  // True if the requests in flight reach half of their limit. Then only idle lanes may start more.
  bool is_crowded() const { return 2 * in_flight_.size() >= capacity_.pending_requests_max; }

  void Start(RequestId id, Lane& lane, const Cost& cost);
  // The request waits for the memory of a large response, so it stops delaying other lanes. A write moves to a second
  // share of the log, which bounds the memory of such writes.
  void Suspend(RequestId id);
  // Whether a suspended write does not fit that share, and so still delays other writes.
  bool has_blocking_write() const { return !blocking_writes_.empty(); }
  // Ends the request, if it is in flight, and charges `bytes` of its response to its lane. Returns nullopt if the response
  // must be dropped: the reservations were far too small, and memory is exhausted.
  std::optional<MemoryHold> Finish(RequestId id, std::uint64_t bytes);

  // Shows the ports whether clients wait for the memory of unread responses.
  void UpdateContention();

 private:
  struct InFlight {
    Lane* lane = nullptr;
    std::uint64_t log_bytes = 0;
    std::uint64_t work = 0;
    std::uint64_t response_bytes = 0;
    bool is_suspended = false;  // its work and its response count only in its lane
    bool is_in_second_share = false;
  };

  std::uint64_t ResponseBytesOf(const Lane& lane, const Cost& cost) const;
  bool HasResponseMemory(const Lane& lane, std::uint64_t bytes) const;
  bool HasWorkCapacity(const Lane& lane, std::uint64_t work) const;
  // A share that is empty takes a command of any size.
  bool FitsLogShare(std::uint64_t used, std::uint64_t bytes) const;
  bool MoveToSecondShare(InFlight& write);
  // Each class has a share, so that small commands and large writes cannot starve each other.
  std::uint64_t& LogBytesOf(const Lane& lane) {
    return log_bytes_[static_cast<std::size_t>(lane.kind)];
  }
  // A quarter of the half for small responses.
  std::uint64_t lane_bytes_max() const { return capacity_.response_bytes_max / 8; }

  Capacity capacity_;
  const MemoryLedger& ledger_;
  MemoryMeter responses_;
  std::size_t members_ = 1;

  std::map<std::pair<std::uint64_t, RequestClass>, Lane> lanes_;
  Lane* last_lane_ = nullptr;  // saves a lookup
  Instant next_cleanup_;

  absl::btree_map<RequestId, InFlight> in_flight_;
  // Sums over in_flight_.
  std::array<std::uint64_t, kRequestClasses> log_bytes_ = {};
  std::uint64_t second_share_bytes_ = 0;
  std::uint64_t work_ = 0;
  std::uint64_t reserved_bytes_ = 0;
  std::set<RequestId> blocking_writes_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_SHARES_H_
