#include "server/shell/observe/clock_watch.h"

#include <algorithm>
#include <cstdlib>
#include <string>
#include <utility>
#include <vector>

#include "server/node/base/health_rules.h"
#include "server/node/rpc/invoke.h"

namespace lockstep::server {
namespace {

constexpr Duration kComparisonInterval = Seconds(30);
// Applies while a clock is wrong, so that the report ends soon after its correction.
constexpr Duration kComparisonPause = Seconds(2);

}  // namespace

ClockWatch::ClockWatch(const ServiceContext* node)
    : node_(*node),
      steps_(*node->environment),
      task_(*node->environment, "clocks", kComparisonPause, {&steps_, &node->directory->changes()},
            [this] { return Compare(); }) {}

void ClockWatch::NoticeStep() {
  const Instant before = node_.Now();
  const Duration epoch = node_.environment->UnixTime() - Duration{before.ns};
  if (node_.Now() - before > kWrongClock / 10) {
    return;  // the process was paused between the two clocks
  }
  const Duration step = epoch - epoch_.value_or(epoch);
  epoch_ = epoch;
  if (std::abs(step.ns) >= kWrongClock.ns) {
    node_.log->WriteLimited(LogLevel::kWarning, "clock-stepped", Seconds(1), "clock-stepped",
                            {Field("by_ms", step)});
    steps_.Notify();
  }
}

// The peer reads its clock at some moment of the call, so a slow call or member never looks like a wrong clock.
std::optional<Duration> ClockWatch::Measure(const PeerLinkStats& link) const {
  const Duration sent = node_.environment->UnixTime();
  const auto status = rpc::QueryStatus(
      *node_.peer_transport, link.address,
      {.deadline = node_.Now() + Seconds(2), .cancelled = [this] { return is_stopping_.load(); }});
  const Duration received = node_.environment->UnixTime();
  if (!status.ok() || status->node_id() != link.peer.value || status->unix_time_ns() <= 0 ||
      received < sent) {
    return std::nullopt;
  }
  const Duration time{status->unix_time_ns()};
  return time - std::clamp(time, sent, received);
}

Instant ClockWatch::Compare() {
  std::vector<std::pair<Duration, NodeId>> clocks = {{Duration(), node_.settings->node_id}};
  for (const PeerLinkStats& link : node_.links()) {
    if (const std::optional<Duration> ahead =
            link.connected && !is_stopping_ ? Measure(link) : std::nullopt) {
      clocks.emplace_back(*ahead, link.peer);
    }
  }
  // The median counts as right. Of two, the farther one does, so that both halves of a tie are reported.
  std::ranges::sort(clocks);
  const Duration low = clocks[(clocks.size() - 1) / 2].first;
  const Duration high = clocks[clocks.size() / 2].first;
  bool is_any_wrong = false;
  for (const auto& [time, member] : clocks) {
    const Duration offset = time - (time <= low ? high : low);
    if (member == node_.settings->node_id) {
      node_.dispatcher->host_health().clock_offset_ns = offset.ns;
    }
    if (std::abs(offset.ns) >= kWrongClock.ns) {
      is_any_wrong = true;
      node_.log->WriteLimited(LogLevel::kWarning, "wrong-clock " + std::to_string(member.value),
                              Seconds(60), "wrong-clock",
                              {Field("member", member), Field("offset_ms", offset)});
    }
  }
  return node_.Now() + (is_any_wrong ? kComparisonPause : kComparisonInterval);
}

}  // namespace lockstep::server
