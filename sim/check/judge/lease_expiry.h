// Checks the expiry of client leases in true time. No lease expires before its TTL has passed since its grant or
// renewal, even across leader changes. Each expires with the first entry that a leader appends after that, not counting
// the gap between one leader's last entry and the next leader's first. The checks need all clocks to keep their drift
// bound; the check for lateness also needs that no clock has stepped back. From cluster version 7 on, the log lacks most
// keep-alives, so sim/check/kv/leases.cc checks those, and lateness.

#ifndef LOCKSTEP_SIM_CHECK_JUDGE_LEASE_EXPIRY_H_
#define LOCKSTEP_SIM_CHECK_JUDGE_LEASE_EXPIRY_H_

#include <cstddef>
#include <map>
#include <optional>
#include <utility>
#include <vector>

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
  // Checks the new expiries of `reference`, which has executed `log`. Throws Violation if one is too early or too late.
  // Returns the delay of each past its TTL in true time, or nothing if a clock has stepped back.
  std::vector<Duration> Committed(const Reference& reference, const CanonicalLog& log,
                                  const ClockBounds& clocks);
  // Skips the new expiries without checking them.
  void Skip(const Reference& reference) { checked_ = reference.expiries().size(); }

  std::optional<SimTime> WrittenAt(Index index, const CanonicalLog& log) const;

 private:
  // The true time between two entries, without the gaps between terms.
  Duration TimeLed(Index first, Index last, const CanonicalLog& log) const;

  std::map<std::pair<Index, Term>, SimTime> written_;
  std::size_t checked_ = 0;  // a position in Reference::expiries()
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_JUDGE_LEASE_EXPIRY_H_
