// Reserves memory in the ledger for responses, from when their values are loaded until they are delivered. A response
// that does not fit waits, and clients take turns by bytes.
//
// There is also a cap, of which no client gets more than half. Slow clients can exhaust that, so each other client
// may have one moderate response up to twice the cap, and one get up to three times.

#ifndef LOCKSTEP_CORE_ADMISSION_RESERVATIONS_H_
#define LOCKSTEP_CORE_ADMISSION_RESERVATIONS_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "core/admission/fair_queue.h"
#include "core/admission/ledger.h"
#include "core/types.h"

namespace lockstep {

class Reservations {
 public:
  // Reads of one lane are admitted in order.
  struct Lane {
    std::uint64_t client = 0;
    bool is_get = false;    // reads a single key
    bool is_write = false;  // so that a write does not wait for all reads of its client

    auto operator<=>(const Lane&) const = default;
  };

  // Responses of fewer than `large_bytes` never wait, and only one list at a time exceeds `exclusive_bytes`. A response
  // of any size may start while anything is left of the cap `bytes_max`. `ledger` must outlive this.
  Reservations(MemoryLedger* ledger, std::uint64_t bytes_max, std::uint64_t large_bytes,
               std::uint64_t exclusive_bytes = 0)
      : ledger_(ledger),
        bytes_max_(bytes_max),
        large_bytes_(large_bytes),
        exclusive_bytes_(exclusive_bytes) {}

  // A larger response must be refused.
  std::uint64_t Attainable(const Lane& lane) const { return ledger_->Attainable(AccountOf(lane)); }
  // Whether Admit() would return true for a new response.
  bool WouldAdmit(const Lane& lane, std::uint64_t bytes) const {
    return bytes < large_bytes_ ||
           (Fits(lane, bytes) && HasMemory(lane, bytes) && !waiting_.Contains(lane));
  }
  // Reserves without any check. REQUIRES: !Holds(id).
  void Reserve(RequestId id, const Lane& lane, std::uint64_t bytes);
  // Whether the read may continue with this many bytes. If not, it holds nothing, and is queued for Next().
  // A read that has more than doubled since its admission needs a new one.
  bool Admit(RequestId id, const Lane& lane, std::uint64_t bytes);
  // The read is complete, and has `bytes`.
  void Resize(RequestId id, std::uint64_t bytes);
  // Admits the next queued read that fits, if any. Drops reads that are no longer pending. One that is no longer
  // attainable is returned without memory.
  std::optional<RequestId> Next(const std::function<bool(RequestId)>& is_pending);
  void Release(RequestId id);

  bool IsExclusive(const Lane& lane, std::uint64_t bytes) const {
    return exclusive_bytes_ != 0 && bytes > exclusive_bytes_ && !lane.is_get;
  }
  bool Holds(RequestId id) const { return admitted_.contains(id); }
  std::uint64_t HeldBytes(RequestId id) const {
    return Holds(id) ? admitted_.at(id).hold.bytes() : 0;
  }
  std::uint64_t BytesOf(const Lane& lane) const;
  void VisitWaiting(const std::function<void(RequestId)>& visit) const;
  bool has_waiting() const { return !waiting_.empty(); }
  // Whether a read waits only because of other lanes.
  bool has_starved_lane() const;
  std::size_t size() const { return admitted_.size() + waiting_.lanes(); }

 private:
  struct Share {
    Lane lane;
    std::uint64_t admitted_bytes = 0;
    MemoryHold hold;
  };
  struct Waiting {
    RequestId id;
    std::uint64_t bytes = 0;
  };

  static MemoryAccount AccountOf(const Lane& lane) {
    return lane.is_get ? MemoryAccount::kLargeValues : MemoryAccount::kLargeResponses;
  }
  bool HasMemory(const Lane& lane, std::uint64_t bytes) const {
    return bytes <= ledger_->Available(AccountOf(lane));
  }
  // Bytes beyond a client's share do not count, so that they do not block other clients.
  std::uint64_t CountedBytesOf(std::uint64_t client) const;
  bool Fits(const Lane& lane, std::uint64_t bytes) const;
  std::uint64_t half() const { return (bytes_max_ + 1) / 2; }

  MemoryLedger* ledger_;
  bool has_claim_ = false;  // the ledger's claim is that of a response in waiting_
  std::uint64_t bytes_max_;
  std::uint64_t large_bytes_;
  std::uint64_t exclusive_bytes_;  // 0: no read is exclusive
  bool has_exclusive_ = false;
  std::uint64_t bytes_ = 0;  // sum of CountedBytesOf()
  std::map<RequestId, Share> admitted_;
  std::map<Lane, std::uint64_t> bytes_of_;
  FairQueue<Lane, Waiting> waiting_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_RESERVATIONS_H_
