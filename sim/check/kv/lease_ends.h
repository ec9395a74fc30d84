// Leases of clients end when they should, in true time: none before its time to live has passed since
// it was granted or renewed, also if leaders have changed; and each with the first entry that a leader
// adds once that has passed, not counting the time from one leader's last entry to the next leader's
// first. That leaders add an entry every second is for sessions.cc to check. Judged as long as all clocks
// keep the bound, and what is late only as long as none was set back.

#ifndef LOCKSTEP_SIM_CHECK_KV_LEASE_ENDS_H_
#define LOCKSTEP_SIM_CHECK_KV_LEASE_ENDS_H_

#include <cstddef>
#include <cstdint>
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

// Which lease has expired. REQUIRES: `reference` has executed `log`.
LeaseId LeaseOf(const Reference::Expiry& expiry, const Reference& reference,
                const CanonicalLog& log);

class LeaseEnds {
 public:
  // A node has written this entry. The first to do so is the leader that has made it.
  void Wrote(const raft::Entry& entry, SimTime now) {
    written_.try_emplace({entry.index, entry.term}, now);
  }

  // Whether a lease has ended since the last call of one of the others.
  bool HasNew(const Reference& reference) const { return looked_at_ < reference.expiries().size(); }
  // `reference` has executed more of `log`. Throws Violation if a lease has ended too early or too late
  // for clocks that keep their bound. Returns how long after its time each has ended, in true time,
  // unless a clock was set back.
  std::vector<Duration> Committed(const Reference& reference, const CanonicalLog& log,
                                  const ClockBounds& clocks);
  // The same, without a judgement.
  void Pass(const Reference& reference) { looked_at_ = reference.expiries().size(); }

 private:
  std::optional<SimTime> WrittenAt(Index index, const CanonicalLog& log) const;
  // The true time between two entries, without the gaps between terms.
  Duration TimeLed(Index first, Index last, const CanonicalLog& log) const;

  std::map<std::pair<Index, Term>, SimTime> written_;
  std::size_t looked_at_ = 0;  // of the reference's expiries
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_KV_LEASE_ENDS_H_
