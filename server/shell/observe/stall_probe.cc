#include "server/shell/observe/stall_probe.h"

#include <algorithm>

#include "server/node/base/health_rules.h"

namespace lockstep::server {

StallProbe::StallProbe(const ServiceContext* node)
    : node_(*node),
      stop_(*node->environment),
      task_(node->environment->Spawn("stall-probe", [this] { Run(); })) {}

// An idle member must rarely wake, so the probe runs densely only after a stall.
void StallProbe::Run() {
  // It is no multiple of 100 ms, the period of a CPU limit, so the probes fall into all of its phases.
  constexpr Duration kPeriod = Milliseconds(1037);
  constexpr Duration kDenseInterval = Milliseconds(10);
  constexpr Duration kDenseFor = Seconds(2);
  // A busy machine causes shorter delays.
  constexpr Duration kStallMin = Milliseconds(40);
  Instant period_began = node_.Now();
  Instant dense_until;
  Duration stalled;
  while (true) {
    const Instant slept = node_.Now();
    const Duration pause = slept < dense_until ? kDenseInterval : kPeriod;
    if (!stop_.Sleep(pause)) {
      return;
    }
    const Instant now = node_.Now();
    if (const Duration late = now - (slept + pause); late >= kStallMin) {
      stalled = stalled + late;
      dense_until = now + kDenseFor;
    }
    if (now >= period_began + kPeriod) {
      AddPeriod(stalled, now - period_began);
      period_began = now;
      stalled = {};
    }
  }
}

void StallProbe::AddPeriod(Duration stalled, Duration length) {
  percents_.at(periods_++ % percents_.size()) =
      static_cast<std::uint32_t>(100 * stalled.ns / length.ns);
  auto sorted = percents_;
  std::ranges::sort(sorted);
  const std::uint32_t percent = sorted.at(sorted.size() / 2);
  node_.dispatcher->host_health().stalled_percent = percent;
  if (percent >= kStarvedPercent) {
    node_.log->WriteLimited(LogLevel::kWarning, "starved", Seconds(60), "starved",
                            {Field("stalled_percent", percent)});
  }
}

}  // namespace lockstep::server
