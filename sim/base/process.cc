#include "sim/base/process.h"

#include <algorithm>
#include <exception>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/strip.h"
#include "core/assert.h"
#include "sim/base/coroutine.h"
#include "sim/base/heap.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

struct ProcessKilled {};

}  // namespace

std::string WithIpAddress(const std::string& address) {
  return std::string(absl::StripPrefix(address, kHostNamePrefix));
}

struct Process::Fiber {
  Fiber(FiberId fiber_id, std::function<void()> function)
      : id(fiber_id), coroutine(std::move(function)) {}

  const FiberId id;
  Coroutine coroutine;
  std::uint64_t resumptions = 0;  // a wake-up that was scheduled before the last one is stale
  bool is_active = false;         // running, or has resumed the running task
  std::vector<FiberId> joiners;
};

class Process::FiberMonitor final : public net::Monitor {
 public:
  explicit FiberMonitor(Process& process) : process_(process) {}

  void Lock() override {
    while (is_locked_ && process_.alive()) {
      Enqueue(&contenders_);
      process_.Suspend(Instant::Never());  // destructors lock, too: this must not throw
    }
    is_locked_ = true;
  }

  void Unlock() override {
    is_locked_ = false;
    WakeAll(&contenders_);
  }

  bool Wait(Instant deadline) override {
    if (process_.Now() >= deadline && process_.alive()) {
      return false;
    }
    Unlock();
    const FiberId self = Enqueue(&waiters_);
    const bool is_alive = process_.Block(deadline);
    std::erase(waiters_, self);
    Lock();
    return is_alive && process_.Now() < deadline;
  }

  void NotifyAll() override { WakeAll(&waiters_); }

 private:
  FiberId Enqueue(std::vector<FiberId>* queue) const {
    return queue->emplace_back(process_.current_ == nullptr ? 0 : process_.current_->id);
  }

  void WakeAll(std::vector<FiberId>* queue) {
    for (const FiberId id : *queue) {
      process_.Wake(id);
    }
    queue->clear();
  }

  Process& process_;
  bool is_locked_ = false;
  std::vector<FiberId> contenders_;
  std::vector<FiberId> waiters_;
};

class Process::FiberTask final : public net::Task {
 public:
  FiberTask(Process& process, FiberId id) : process_(process), id_(id) {}
  ~FiberTask() override { process_.Join(id_); }
  FiberTask(const FiberTask&) = delete;
  FiberTask& operator=(const FiberTask&) = delete;

 private:
  Process& process_;
  const FiberId id_;
};

Process::Process(Scheduler& scheduler, const Clock* clock, const Random& random)
    : scheduler_(scheduler), clock_(clock), random_(random) {}

Instant Process::Now() {
  latest_ = std::max(
      latest_, clock_ == nullptr ? Instant{scheduler_.now().ns} : clock_->Read(scheduler_.now()));
  return latest_;
}

Duration Process::UnixTime() {
  return scheduler_.unix_time_at_start() + Duration{scheduler_.now().ns} + wall_clock_error;
}

std::unique_ptr<net::Monitor> Process::NewMonitor() {
  return std::make_unique<FiberMonitor>(*this);
}

std::unique_ptr<net::Task> Process::Spawn(const char*, std::function<void()> function) {
  const FiberId id = Add(std::move(function));
  Wake(id);
  return std::make_unique<FiberTask>(*this, id);
}

void Process::Start(std::function<void()> function) {
  const FiberId id = Add(std::move(function));
  Run([this, id] { Switch(id); });
}

void Process::Run(std::function<void()> function) {
  if (!alive()) {
    return;
  }
  if (pauses_ > 0 || !deferred_.empty()) {
    deferred_.push_back(std::move(function));
  } else {
    const HeapScope scope(heap);
    function();
  }
}

void Process::Post(Duration delay, std::function<void()> function) {
  const HeapScope unmeasured(nullptr);
  scheduler_.Call(scheduler_.now() + delay,
                  [this, alive = alive_, function = std::move(function)]() mutable {
                    if (*alive) {
                      Run(std::move(function));
                    }
                  });
}

void Process::Resume() {
  if (--pauses_ > 0) {
    return;
  }
  scheduler_.Call(scheduler_.now(), [this, alive = alive_] {
    if (*alive) {
      for (std::function<void()>& function : std::exchange(deferred_, {})) {
        Run(std::move(function));
      }
    }
  });
}

void Process::ClockChanged() {
  for (const auto& [id, fiber] : fibers_) {
    Wake(id);
  }
}

void Process::Kill() {
  *alive_ = false;
  // Later tasks may use what is on the stacks of earlier ones.
  while (!fibers_.empty()) {
    Unwind(fibers_.rbegin()->first);
  }
  deferred_.clear();
}

Process::FiberId Process::Add(std::function<void()> function) {
  const FiberId id = ++last_fiber_;
  fibers_.emplace(id, std::make_shared<Fiber>(id, [function = std::move(function)] {
                    try {
                      function();
                    } catch (const ProcessKilled&) {
                      return;
                    }
                  }));
  return id;
}

void Process::Switch(FiberId id) {
  const std::shared_ptr<Fiber> fiber = fibers_.at(id);
  CORE_ASSERT(!fiber->is_active);
  Fiber* const previous = std::exchange(current_, fiber.get());
  const auto suspended = absl::MakeCleanup([&] {
    current_ = previous;
    fiber->is_active = false;
    if (fiber->coroutine.finished()) {
      fibers_.erase(id);
      for (const FiberId joiner : fiber->joiners) {
        Wake(joiner);
      }
    }
  });
  fiber->is_active = true;
  ++fiber->resumptions;
  fiber->coroutine.Resume();
}

bool Process::Suspend(Instant deadline) {
  if (!alive()) {
    return false;
  }
  if (current_ == nullptr) {
    throw Violation("bounded-work", "code outside a task waits for a lock, a condition or a task");
  }
  if (deadline != Instant::Never()) {
    WakeAt(*current_, clock_ == nullptr ? SimTime{deadline.ns}
                                        : clock_->WhenReads(deadline, scheduler_.now()));
  }
  // A task that is unwinding because of a violation cannot be suspended: the exception must reach its handler.
  if (std::uncaught_exceptions() > 0) {
    *alive_ = false;
    return false;
  }
  current_->coroutine.Yield();
  return alive();
}

bool Process::Block(Instant deadline) {
  if (Suspend(deadline)) {
    return true;
  }
  if (current_ != nullptr && std::uncaught_exceptions() == exceptions_at_kill_) {
    throw ProcessKilled();
  }
  // Advances the clock, so that loops that wait for a deadline terminate.
  constexpr Duration kYear = Seconds(std::int64_t{365} * 24 * 3600);
  latest_ = std::max(latest_, std::min(deadline, Instant{scheduler_.now().ns} + kYear));
  return false;
}

void Process::Wake(FiberId id) {
  if (const auto found = fibers_.find(id); found != fibers_.end()) {
    WakeAt(*found->second, scheduler_.now());
  }
}

void Process::WakeAt(const Fiber& fiber, SimTime time) {
  const HeapScope unmeasured(nullptr);
  if (time == SimTime::Never() || !alive()) {
    return;
  }
  Post(time - scheduler_.now(), [this, id = fiber.id, resumptions = fiber.resumptions] {
    if (const auto found = fibers_.find(id);
        found != fibers_.end() && found->second->resumptions == resumptions) {
      Switch(id);
    }
  });
}

void Process::Join(FiberId id) {
  while (fibers_.contains(id)) {
    if (!alive()) {
      Unwind(id);
      continue;
    }
    fibers_.at(id)->joiners.push_back(current_ == nullptr ? 0 : current_->id);
    Suspend(Instant::Never());
  }
}

void Process::Unwind(FiberId id) {
  if (fibers_.at(id)->coroutine.started()) {
    const int outer = std::exchange(exceptions_at_kill_, std::uncaught_exceptions());
    Switch(id);
    exceptions_at_kill_ = outer;
  } else {
    fibers_.erase(id);
  }
}

}  // namespace lockstep::sim
