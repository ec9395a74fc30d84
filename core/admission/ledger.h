// Divides a node's memory among its uses. Each account has a guaranteed minimum, and may borrow what no other account
// uses or is guaranteed. Work that can wait asks Available() first, or waits in Reservations.

#ifndef LOCKSTEP_CORE_ADMISSION_LEDGER_H_
#define LOCKSTEP_CORE_ADMISSION_LEDGER_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

#include "core/admission/budget.h"
#include "core/admission/meter.h"

namespace lockstep {

enum class MemoryAccount : std::uint8_t {
  // The first two come first, because a follower must apply what is committed. Backpressure on writes bounds them.
  kData,  // the index, leases, sessions and watches
  kRaft,  // the log, the changes since the last checkpoint, and the cache
  kConnections,
  // These last only until a client has sent or read them.
  kRequests,        // until they are served
  kSmallResponses,  // below ReplicaConfig::large_read_bytes
  kLargeValues,     // larger responses that have only single keys
  kEvents,          // unread watch events
  kLargeResponses,  // lists, and events that kEvents has no memory for
};

// Thread-safe, but only one thread may call Claim().
class MemoryLedger {
 public:
  static constexpr std::size_t kAccounts = 8;

  // A ledger without a limit only counts.
  MemoryLedger() = default;
  // `bytes_max` includes the program itself; 0 means no limit. Each account may always hold `message_bytes`.
  MemoryLedger(std::uint64_t bytes_max, std::uint64_t message_bytes);

  const Budget& budget() const { return budget_; }
  std::uint64_t bytes_max() const { return bytes_max_; }
  bool has_limit() const { return bytes_max_ != 0; }
  MemoryMeter& meter(MemoryAccount account) { return meters_[static_cast<std::size_t>(account)]; }
  std::uint64_t used(MemoryAccount account) const {
    return meters_[static_cast<std::size_t>(account)].charged_bytes();
  }
  std::uint64_t Minimum(MemoryAccount account) const {
    return minimums_[static_cast<std::size_t>(account)];
  }
  bool IsBorrowing(MemoryAccount account) const {
    return has_limit() && used(account) > Minimum(account);
  }

  // Returns the bytes that the account may add now.
  std::uint64_t Available(MemoryAccount account) const;
  // Returns the bytes that it could have once all clients have read their responses. Waiting for more is futile.
  std::uint64_t Attainable(MemoryAccount account) const;

  // Lends nothing of `bytes` until the next call, so that small requests cannot starve a large one. 0 ends the claim.
  void Claim(std::uint64_t bytes) { claimed_ = bytes; }
  bool has_claim() const { return claimed_ != 0; }
  // Returns the bytes by which the accounts that cannot wait have grown into what was lent to others.
  std::uint64_t Excess() const;
  // Whether paused clients must give their memory back.
  bool is_short() const { return has_claim() || Excess() > 0; }
  // Whether the accounts hold more than the limit. Ports then end the calls of slow clients too, and the data waits.
  bool IsOverdrawn() const;
  // What all accounts hold.
  std::uint64_t Used() const;
  // Records how much more the real heap has than the accounts explain (shortfall.h). No account may borrow that, and
  // Attainable() omits the part that is `lasting`. Nobody calls this in the simulator.
  void SetShortfall(std::uint64_t bytes, std::uint64_t lasting) {
    shortfall_ = bytes;
    lasting_shortfall_ = lasting;
  }
  std::uint64_t shortfall() const { return shortfall_; }
  // Returns the bytes that responses and events hold beyond what they are guaranteed.
  std::uint64_t LentToResponses() const;

 private:
  // The program, the shortfall, and what each account uses or is guaranteed.
  std::uint64_t Committed() const;

  std::uint64_t bytes_max_ = 0;
  Budget budget_{0};
  std::uint64_t message_bytes_ = 0;
  std::array<std::uint64_t, kAccounts> minimums_ = {};
  std::array<MemoryMeter, kAccounts> meters_;
  std::atomic<std::uint64_t> claimed_ = 0;
  std::atomic<std::uint64_t> shortfall_ = 0;
  std::atomic<std::uint64_t> lasting_shortfall_ = 0;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_LEDGER_H_
