#include "core/replica/log_clock.h"

#include <algorithm>
#include <cstdint>
#include <optional>

#include "core/request_limits.h"

namespace lockstep {
namespace {

// The tick interval of an idle cluster while compacted history remains to be swept.
constexpr Duration kSweepPause = Milliseconds(20);
// The same while writes are refused until the sweep has freed space.
constexpr Duration kUrgentSweepPause = Milliseconds(1);

// The shortest interval of the ticks that record cluster time. Followers
// apply a tick up to a heartbeat later than the leader. With a whole second, a script that writes,
// sleeps for whole seconds and compares the members would always look at that moment.
constexpr Duration kTickInterval = Milliseconds(700);

}  // namespace

Instant LogClock::NextTick(const raft::Node& node, kv::Machine& machine) {
  if (written_ != node.log().last()) {
    written_ = node.log().last();
    written_at_ = known_at_ = node.now();
  }
  if (known_ != node.cluster_time()) {
    known_ = node.cluster_time();
    known_at_ = node.now();
  }
  // A tick that a transfer has delayed is due when that ends, so it precedes the next transfer.
  if (node.role() != raft::Role::kLeader || node.is_transferring()) {
    return Instant::Never();
  }
  const std::optional<ClusterTime> expiry = machine.NextExpiry();
  const bool can_expire = expiry || machine.store().leases().size() != 0;
  if (led_ != node.current_term() &&
      node.log().TermAt(machine.applied_index()) == node.current_term()) {
    led_ = node.current_term();
    led_since_ = node.now();
    has_inherited_ = can_expire;
  }
  if (machine.store().history().is_sweeping()) {
    if (node.LacksSpace() && machine.applied_index() == written_.index) {
      return std::max(written_at_ + kUrgentSweepPause, retry_at_);
    }
    return std::max(written_at_ + kSweepPause, retry_at_);
  }
  const ClusterTime written = node.log().last_time();
  if (!can_expire || (expiry && *expiry <= written)) {
    return Instant::Never();  // nothing expires, or the entry that does it is in the log
  }
  constexpr std::uint64_t kWaitNsMax = kSessionTimeToLiveMax.ns;
  const Duration left = {static_cast<std::int64_t>(
      expiry ? std::min(expiry->value - written.value, kWaitNsMax) : kWaitNsMax)};
  expiry_at_ = written_at_ + left;
  // Ticks do not pile up behind an entry that is slow to commit.
  const bool is_idle = node.commit_index() == written_.index;
  const Duration pause = is_idle ? std::min(left, Interval(node)) : left;
  return std::max({written_at_ + pause, next_expiry_tick_, retry_at_});
}

Duration LogClock::Interval(const raft::Node& node) const {
  if (led_ != node.current_term()) {
    return kTickInterval;
  }
  const Duration interval =
      has_inherited_ ? std::min(written_at_ - led_since_, interval_max_) : interval_max_;
  return std::max(interval, kTickInterval);
}

void LogClock::LeaderReports(ClusterTime time, const raft::Node& node) {
  if (node.role() != raft::Role::kLeader && time > node.cluster_time()) {
    reported_ = {node.current_term(), time};
    reported_at_ = node.now();
  }
}

ClusterTime LogClock::Now(const raft::Node& node) const {
  if (reported_.term == node.current_term() && reported_.time > node.cluster_time()) {
    return {reported_.time.value +
            static_cast<std::uint64_t>(std::max(node.now() - reported_at_, Duration()).ns)};
  }
  const bool is_new = known_ != node.cluster_time() || written_ != node.log().last();
  const Duration elapsed = is_new ? Duration() : std::max(node.now() - known_at_, Duration());
  return {node.cluster_time().value + static_cast<std::uint64_t>(elapsed.ns)};
}

}  // namespace lockstep
