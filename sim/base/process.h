// A simulated process: the net::Environment of the code that runs in it. Its tasks are coroutines, which the scheduler
// resumes one at a time. Code outside a task, such as RPC handlers, must not block.

#ifndef LOCKSTEP_SIM_BASE_PROCESS_H_
#define LOCKSTEP_SIM_BASE_PROCESS_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/random.h"
#include "net/environment.h"
#include "sim/base/clock.h"
#include "sim/base/heap.h"
#include "sim/base/scheduler.h"

namespace lockstep::sim {

// In the simulated DNS, the name of each host is its IP address with this prefix.
inline constexpr char kHostNamePrefix[] = "host-";
// Replaces the name in HOST or HOST:PORT by its IP address.
std::string WithIpAddress(const std::string& address);

class Process final : public net::Environment {
 public:
  // `clock` is null for true time. `scheduler` and `clock` must outlive the process, and the process
  // its monitors and tasks.
  Process(Scheduler& scheduler, const Clock* clock, const Random& random);
  ~Process() override { Kill(); }
  Process(const Process&) = delete;
  Process& operator=(const Process&) = delete;

  Instant Now() override;
  Duration UnixTime() override;
  std::uint64_t RandomNumber() override { return random_.Next(); }
  std::unique_ptr<net::Monitor> NewMonitor() override;
  std::unique_ptr<net::Task> Spawn(const char* name, std::function<void()> function) override;
  absl::StatusOr<std::vector<std::string>> ResolveHost(const std::string& host, Instant) override {
    return std::vector{WithIpAddress(host)};
  }

  // Now() stands still at this reading after the clock has stepped back.
  Instant latest_reading() const { return latest_; }

  // The offset of UnixTime() from the true time.
  Duration wall_clock_error;
  // Gets the allocations of the code that the process runs. May be null.
  Heap* heap = nullptr;

  // Starts a detached task, and runs it until it first waits. Rethrows the task's exception.
  void Start(std::function<void()> function);
  // Tasks that have not returned.
  std::size_t task_count() const { return fibers_.size(); }

  // Calls `function` outside any task: now, or after `delay`. Never if the process is killed first, and
  // not while it is paused.
  void Run(std::function<void()> function);
  void Post(Duration delay, std::function<void()> function);

  // The process stands still while time passes. Pauses nest.
  void Pause() { ++pauses_; }
  void Resume();
  // To be called when `clock` has changed.
  void ClockChanged();

  // Unwinds all tasks: their waits throw. A destructor that waits, other than to join a task, must catch
  // that. Waits during the unwinding time out at once. REQUIRES: not called by a task of this process.
  void Kill();
  bool alive() const { return *alive_; }

 private:
  struct Fiber;
  class FiberMonitor;
  class FiberTask;
  using FiberId = std::uint64_t;

  FiberId Add(std::function<void()> function);
  void Switch(FiberId id);
  // Suspends the current task until Wake() or `deadline`. Returns false if the task was killed: it must not wait again.
  bool Suspend(Instant deadline);
  // As Suspend(), but unwinds a task that was killed.
  bool Block(Instant deadline);
  void Wake(FiberId id);
  void WakeAt(const Fiber& fiber, SimTime time);
  void Join(FiberId id);
  void Unwind(FiberId id);

  Scheduler& scheduler_;
  const Clock* const clock_;
  Random random_;
  Instant latest_;  // the highest result of Now(); the clock may step back
  // Shared with scheduled callbacks, which may outlive the process.
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);

  std::map<FiberId, std::shared_ptr<Fiber>> fibers_;
  FiberId last_fiber_ = 0;
  Fiber* current_ = nullptr;
  int exceptions_at_kill_ = 0;  // in flight outside the task that is being unwound

  int pauses_ = 0;
  std::vector<std::function<void()>> deferred_;  // while paused
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_PROCESS_H_
