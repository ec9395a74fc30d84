#include "sim/check/judge/lease_expiry.h"

#include <algorithm>
#include <string>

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

Duration LeaseExpiryChecker::TimeLed(Index first, Index last, const CanonicalLog& log) const {
  Duration led;
  for (Index index = first; index < last; index = index.Next()) {
    const std::optional<SimTime> from = WrittenAt(index, log);
    const std::optional<SimTime> to = WrittenAt(index.Next(), log);
    if (from.has_value() && to.has_value() && log.TermAt(index) == log.TermAt(index.Next())) {
      led = led + (*to - *from);
    }
  }
  return led;
}

std::vector<Duration> LeaseExpiryChecker::Committed(const Reference& reference,
                                                    const CanonicalLog& log,
                                                    const ClockBounds& clocks) {
  std::vector<Duration> delays;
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
    if (reference.ScalarsAt(expiry.by.Previous()).cluster_version >=
        raft::kRulesWithRenewalsInMemory) {
      continue;
    }
    if (clocks.TimeGoesOn()) {
      delays.push_back(std::max(lived, ttl) - ttl);
    }
    // The lease has survived the previous entry.
    const Duration overdue = TimeLed(expiry.lease.entry, expiry.by.Previous(), log);
    if (clocks.TimeGoesOn() && overdue - DriftMax(overdue, drift_ppm) > ttl) {
      throw Violation("lease-expiry",
                      LeaseName(expiry.id) + " has a TTL of " + MillisecondsText(ttl) +
                          ", but outlived its grant or last renewal by " +
                          MillisecondsText(overdue) + " in which there was a leader",
                      evidence);
    }
  }
  return delays;
}

}  // namespace lockstep::sim
