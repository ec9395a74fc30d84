#include "sim/check/kv/lease_ends.h"

#include <algorithm>
#include <string>
#include <variant>

#include "core/kv/codec.h"
#include "sim/check/fail.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

constexpr std::int64_t kMillion = 1'000'000;

// Returns the maximum error after `span` of a clock that keeps the drift bound.
Duration Error(Duration span, std::int64_t drift_ppm) {
  return {(span.ns / kMillion + 1) * drift_ppm};
}

std::string Milliseconds(Duration span) { return std::to_string(span.ns / kMillion) + " ms"; }

}  // namespace

LeaseId LeaseOf(const Reference::Expiry& expiry, const Reference& reference,
                const CanonicalLog& log) {
  const Index index = expiry.lease.entry;
  if (const auto* granted = std::get_if<kv::LeaseGranted>(&*reference.ResultAt(index))) {
    return granted->lease;
  }
  kv::Credentials sender;
  return std::get<kv::RenewLease>(*kv::DecodeCommand(log.At(index).entry.payload.view(), &sender))
      .lease;
}

std::optional<SimTime> LeaseEnds::WrittenAt(Index index, const CanonicalLog& log) const {
  const auto found = written_.find({index, log.TermAt(index)});
  return found == written_.end() ? std::nullopt : std::optional(found->second);
}

Duration LeaseEnds::TimeLed(Index first, Index last, const CanonicalLog& log) const {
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

std::vector<Duration> LeaseEnds::Committed(const Reference& reference, const CanonicalLog& log,
                                           const ClockBounds& clocks) {
  std::vector<Duration> delays;
  const std::int64_t drift_ppm = clocks.drift_ppm();
  for (; looked_at_ < reference.expiries().size(); ++looked_at_) {
    const Reference::Expiry& expiry = reference.expiries()[looked_at_];
    const Duration promised = expiry.lease.time_to_live;
    const std::optional<SimTime> renewed = WrittenAt(expiry.lease.entry, log);
    const std::optional<SimTime> ended = WrittenAt(expiry.by, log);
    if (!renewed.has_value() || !ended.has_value()) {
      continue;
    }
    const std::vector<Evidence> evidence = {
        when::Appended(NodeId(), expiry.by), when::Appended(NodeId(), expiry.lease.entry),
        when::Executed(expiry.by), when::Executed(expiry.lease.entry)};
    const Duration lived = *ended - *renewed;
    if (lived + Error(lived, drift_ppm) < promised) {
      throw Violation("lease-expiry",
                      LeaseName(expiry.id) + " expired " + Milliseconds(lived) +
                          " after its grant or last renewal, but its TTL is " +
                          Milliseconds(promised),
                      evidence);
    }
    if (clocks.TimeGoesOn()) {
      delays.push_back(std::max(lived, promised) - promised);
    }
    // The lease has survived the previous entry.
    const Duration overdue = TimeLed(expiry.lease.entry, expiry.by.Previous(), log);
    if (clocks.TimeGoesOn() && overdue - Error(overdue, drift_ppm) > promised) {
      throw Violation("lease-expiry",
                      LeaseName(expiry.id) + " has a TTL of " + Milliseconds(promised) +
                          ", but outlived its grant or last renewal by " + Milliseconds(overdue) +
                          " in which there was a leader",
                      evidence);
    }
  }
  return delays;
}

}  // namespace lockstep::sim
