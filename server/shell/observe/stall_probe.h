// Measures how much of the time this process is kept from running: by a CPU limit, an overloaded or swapping machine,
// or a signal. The member's own latencies do not show that, since a request's clock starts only once it is read.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_STALL_PROBE_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_STALL_PROBE_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "server/node/runtime/service_context.h"
#include "server/node/runtime/tasks.h"

namespace lockstep::server {

// A task that only sleeps, and notes how late it wakes. It sets HostHealth::stalled_percent, and logs `starved`.
class StallProbe {
 public:
  // `node` must outlive this.
  explicit StallProbe(const ServiceContext* node);
  ~StallProbe() { stop_.Set(); }

  StallProbe(const StallProbe&) = delete;
  StallProbe& operator=(const StallProbe&) = delete;

 private:
  void Run();
  void AddPeriod(Duration stalled, Duration length);

  const ServiceContext& node_;
  // Of the last periods. Their median ignores a single pause, however long it is.
  std::array<std::uint32_t, 5> percents_ = {};
  std::size_t periods_ = 0;
  StopSignal stop_;
  std::unique_ptr<net::Task> task_;  // declared last, because it uses the other members
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_STALL_PROBE_H_
