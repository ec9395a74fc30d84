#include "server/node/port/connection_timeouts.h"

#include <algorithm>
#include <utility>

#include "server/node/port/connection_policy.h"

namespace lockstep::server::rpc {
namespace {

// For a client that does not read.
constexpr Duration kWriteStallTimeout = Seconds(60);
// The time that an HTTP/1.1 client has to close after its last response.
constexpr Duration kHttp1CloseTimeout = Seconds(10);
// The time that a client has to close after the port has half-closed.
constexpr Duration kLingerTimeout = Seconds(2);

ConnectionTimer::Verdict CloseAfter(Instant deadline, Instant now) {
  return {.closes = now > deadline, .next_check = deadline};
}

// A longer keepalive interval also extends the time for which a client may not read.
Duration StallTimeout(const PortLimits& limits) {
  return std::max(kWriteStallTimeout, limits.keepalive_interval == Duration()
                                          ? limits.pause_timeout
                                          : limits.keepalive_interval);
}

}  // namespace

ConnectionTimer::Verdict ConnectionTimer::Check(const PortLimits& limits,
                                                const ConnectionFacts& facts,
                                                absl::FunctionRef<std::size_t()> queued_bytes,
                                                Instant now) {
  switch (facts.phase) {
    case ConnectionFacts::Phase::kUnidentified:
      return CloseAfter(opened_ + limits.preface_timeout, now);
    case ConnectionFacts::Phase::kHttp2:
      return CheckHttp2(limits, facts, queued_bytes, now);
    case ConnectionFacts::Phase::kHttp1:  // its server has timeouts of its own
      return facts.is_socket_full ? CloseAfter(last_received_ + StallTimeout(limits), now)
                                  : Verdict();
    case ConnectionFacts::Phase::kHttp1Ended:
      return CloseAfter(last_received_ + kHttp1CloseTimeout, now);
    case ConnectionFacts::Phase::kLingering:
      break;
  }
  return CloseAfter(lingering_since_ + kLingerTimeout, now);
}

ConnectionTimer::Verdict ConnectionTimer::CheckHttp2(const PortLimits& limits,
                                                     const ConnectionFacts& facts,
                                                     absl::FunctionRef<std::size_t()> queued_bytes,
                                                     Instant now) {
  const Duration pause = facts.is_established ? limits.pause_timeout : Duration();
  const Duration timeout =
      std::max(limits.keepalive_timeout, limits.allows_pauses ? pause : Duration());
  // A paused client has as long as it would have to respond to a ping.
  if (facts.is_socket_full &&
      now - last_sent_ > std::max(StallTimeout(limits), limits.keepalive_interval + timeout)) {
    return {.closes = true};  // even if it still sends requests
  }
  if (facts.is_paused) {
    last_received_ = now;  // the response to a ping would not be read
  }
  Verdict verdict;
  if (ping_sent_ > last_received_) {
    // On a slow link the ping waits behind responses. Its time starts once the send queue no longer shrinks.
    const std::size_t queued = queued_bytes();
    if (queued < std::exchange(queued_bytes_, queued)) {
      ping_sent_ = now;
    }
    // Synchronous clients of gRPC's C core, such as Python's, rarely read between calls.
    verdict = CloseAfter(ping_sent_ + std::max(timeout, facts.has_calls ? Duration() : pause), now);
    verdict.next_check = queued > 0 ? now : verdict.next_check;
  } else if (limits.keepalive_interval != Duration()) {
    verdict.next_check = last_received_ + limits.keepalive_interval;
    verdict.pings = now > verdict.next_check;
    if (verdict.pings) {
      ping_sent_ = now;
      queued_bytes_ = queued_bytes();
    }
  }
  if (facts.is_socket_full || facts.is_paused) {
    verdict.next_check = now;
  }
  return verdict;
}

CheckSchedule::CheckSchedule(const PortLimits& limits, const MemoryLedger* memory)
    : memory_(*memory),
      interval_(limits.keepalive_interval == Duration()
                    ? Seconds(1)
                    : std::clamp(limits.keepalive_interval / 4, Milliseconds(50), Seconds(1))) {}

void CheckSchedule::OnInput(Instant now) { next_ = std::min(next_, now + interval_); }

void CheckSchedule::OnChecked(Instant now, Instant next) {
  last_ = now;
  next_ = std::max(MayHaveToShed(memory_) ? now : next, now + interval_);
}

// A slightly early check saves a wake-up. While the ledger is overdrawn, the replica waits for the checks.
bool CheckSchedule::IsDue(const PortLimits& limits, Instant now) const {
  return now + interval_ / 4 >= next_ ||
         (limits.is_memory_overdrawn && now >= last_ + interval_ / 10);
}

Instant CheckSchedule::WakeTime(bool has_paused_connections, Instant now) const {
  // The data may need the memory of a list. A connection with unread responses has a check pending.
  const bool polls = has_paused_connections || (next_ <= now + interval_ && memory_.has_limit() &&
                                                memory_.LentToResponses() > 0);
  return polls ? std::min(next_, now + kPollInterval) : next_;
}

}  // namespace lockstep::server::rpc
