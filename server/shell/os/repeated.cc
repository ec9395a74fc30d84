#include "server/shell/os/repeated.h"

#include <chrono>
#include <utility>

namespace lockstep::server {

Repeated::Repeated(Duration pause, First first, std::function<void()> act)
    : pause_(pause), act_(std::move(act)), thread_([this, first] { Run(first); }) {}

Repeated::~Repeated() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    stop_ = true;
  }
  changed_.notify_one();
  thread_.join();
}

void Repeated::Run(First first) {
  const std::chrono::nanoseconds pause(pause_.ns);
  std::unique_lock<std::mutex> lock(mutex_);
  bool is_due = first == First::kAtOnce;
  while (!stop_) {
    if (std::exchange(is_due, true)) {
      lock.unlock();
      act_();
      lock.lock();
    }
    changed_.wait_for(lock, pause, [this] { return stop_; });
  }
}

}  // namespace lockstep::server
