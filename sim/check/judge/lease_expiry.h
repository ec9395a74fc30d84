// Checks the expiry of client leases in true time. No lease expires before its TTL has passed since its grant or
// renewal, even across leader changes. The check needs all clocks to keep their drift bound. The log lacks most
// keep-alives, so sim/check/kv/leases.cc checks those, and lateness.

#ifndef LOCKSTEP_SIM_CHECK_JUDGE_LEASE_EXPIRY_H_
#define LOCKSTEP_SIM_CHECK_JUDGE_LEASE_EXPIRY_H_

#include <cstddef>
#include <map>
#include <optional>
#include <utility>

#include "core/raft/message.h"
#include "core/types.h"
#include "sim/base/sim_time.h"
#include "sim/check/model/canonical_log.h"
#include "sim/check/model/clock_bounds.h"
#include "sim/check/model/reference.h"

namespace lockstep::sim {

class LeaseExpiryChecker {
 public:
  // Records when the entry was first written, which is by the leader that created it.
  void Wrote(const raft::Entry& entry, SimTime now) {
    written_.try_emplace({entry.index, entry.term}, now);
  }

  // Whether a lease has expired since the last call of Committed() or Skip().
  bool HasNew(const Reference& reference) const { return checked_ < reference.expiries().size(); }
  // Checks the new expiries of `reference`, which has executed `log`. Throws Violation if one is too early.
  void Committed(const Reference& reference, const CanonicalLog& log, const ClockBounds& clocks);
  // Skips the new expiries without checking them.
  void Skip(const Reference& reference) { checked_ = reference.expiries().size(); }

  std::optional<SimTime> WrittenAt(Index index, const CanonicalLog& log) const;

 private:
  std::map<std::pair<Index, Term>, SimTime> written_;
  std::size_t checked_ = 0;  // a position in Reference::expiries()
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_JUDGE_LEASE_EXPIRY_H_
