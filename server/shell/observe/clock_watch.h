// Compares this member's wall clock with those of the others. Consensus does not need it, but JWTs and certificates do.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_CLOCK_WATCH_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_CLOCK_WATCH_H_

#include <atomic>
#include <optional>

#include "server/node/runtime/polling_task.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Has a task of its own, which sets HostHealth::clock_offset_ns, and logs `wrong-clock` for any member.
class ClockWatch {
 public:
  // `node` must outlive this.
  explicit ClockWatch(const ServiceContext* node);
  // Cancels the call in flight.
  ~ClockWatch() { is_stopping_ = true; }

  ClockWatch(const ClockWatch&) = delete;
  ClockWatch& operator=(const ClockWatch&) = delete;

  // Logs `clock-stepped`, and compares at once, if the wall clock was set since the last call. Does not block.
  void NoticeStep();

 private:
  // Returns the time of the next comparison.
  Instant Compare();
  // Returns how far the peer's clock is ahead at least, or behind at least if negative.
  std::optional<Duration> Measure(const PeerLinkStats& link) const;

  const ServiceContext& node_;
  std::optional<Duration>
      epoch_;  // the wall clock minus the monotonic one, at the last NoticeStep()
  std::atomic<bool> is_stopping_ = false;
  ChangeSignal steps_;
  PollingTask task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_CLOCK_WATCH_H_
