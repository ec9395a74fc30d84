#include "sim/check/judge/lease_expiry.h"

#include <string>
#include <vector>

#include "sim/base/fail.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

// Returns the maximum error after `span` of a clock that keeps the drift bound.
Duration DriftMax(Duration span, std::int64_t drift_ppm) {
  return {(span.ns / kMillion + 1) * drift_ppm};
}

std::string MillisecondsText(Duration span) { return std::to_string(span.ns / kMillion) + " ms"; }

}  // namespace

std::optional<SimTime> LeaseExpiryChecker::WrittenAt(Index index, const CanonicalLog& log) const {
  const auto found = written_.find({index, log.TermAt(index)});
  return found == written_.end() ? std::nullopt : std::optional(found->second);
}

void LeaseExpiryChecker::Committed(const Reference& reference, const CanonicalLog& log,
                                   const ClockBounds& clocks) {
  const std::int64_t drift_ppm = clocks.drift_ppm();
  for (; checked_ < reference.expiries().size(); ++checked_) {
    const Reference::Expiry& expiry = reference.expiries()[checked_];
    const Duration ttl = expiry.lease.time_to_live;
    const std::optional<SimTime> renewed = WrittenAt(expiry.lease.entry, log);
    const std::optional<SimTime> expired = WrittenAt(expiry.by, log);
    if (!renewed.has_value() || !expired.has_value()) {
      continue;
    }
    const std::vector<Evidence> evidence = {
        when::Appended(NodeId(), expiry.by), when::Appended(NodeId(), expiry.lease.entry),
        when::Executed(expiry.by), when::Executed(expiry.lease.entry)};
    const Duration lived = *expired - *renewed;
    if (lived + DriftMax(lived, drift_ppm) < ttl) {
      throw Violation("lease-expiry",
                      LeaseName(expiry.id) + " expired " + MillisecondsText(lived) +
                          " after its grant or last renewal, but its TTL is " +
                          MillisecondsText(ttl),
                      evidence);
    }
  }
}

}  // namespace lockstep::sim
