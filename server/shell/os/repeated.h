// Calls a function again and again, on a thread of its own.

#ifndef LOCKSTEP_SERVER_SHELL_OS_REPEATED_H_
#define LOCKSTEP_SERVER_SHELL_OS_REPEATED_H_

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

#include "core/types.h"

namespace lockstep::server {

class Repeated {
 public:
  enum class First { kAtOnce, kAfterPause };

  // Between the end of one call and the next there is `pause`.
  Repeated(Duration pause, First first, std::function<void()> act);
  // Waits for the call that is under way.
  ~Repeated();

  Repeated(const Repeated&) = delete;
  Repeated& operator=(const Repeated&) = delete;

 private:
  void Run(First first);

  const Duration pause_;
  const std::function<void()> act_;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool stop_ = false;  // guarded by mutex_
  std::thread thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_REPEATED_H_
