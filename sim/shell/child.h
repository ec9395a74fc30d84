// Runs the user's command below a supervisor (supervisor.h), and collects its output.

#ifndef LOCKSTEP_SIM_SHELL_CHILD_H_
#define LOCKSTEP_SIM_SHELL_CHILD_H_

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "net/shell/mutex.h"
#include "sim/shell/os/descriptor.h"
#include "sim/shell/supervisor.h"

namespace lockstep::sim {

// What becomes of the command's standard output and error. Unless it inherits them, it reads nothing.
enum class CommandOutput : std::uint8_t {
  kInherited,
  kCaptured,
  kCopied,  // captured, and passed on
};

class Child {
 public:
  // Forks the supervisor. Throws std::system_error.
  // REQUIRES: this process has one thread.
  Child(const std::vector<std::string>& command, const Environment& environment,
        CommandOutput output);
  // Calls Stop(), and waits for the supervisor.
  ~Child();
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;

  // Another thread calls `on_exit` once the command and all its descendants have ended.
  void Start(std::function<void(CommandExit)> on_exit);
  // Sends SIGTERM, and SIGKILL two seconds later. None of these three blocks.
  void Stop() const;
  // Sends SIGKILL to a process of the command, and later starts it again as it was started.
  void Kill(const server::ProcessEntry& process) const;
  void Restart(const server::ProcessEntry& process) const;
  // The end of the captured output so far.
  std::string output() const;

 private:
  void Send(const SupervisorOrder& order) const;
  CommandExit AwaitExit();
  void CopyOutput(std::size_t pipe);

  const bool passes_output_on_;
  pid_t supervisor_ = 0;
  Descriptor socket_;
  std::array<Descriptor, 2> pipes_;
  mutable net::Mutex mutex_;
  std::string output_ ABSL_GUARDED_BY(mutex_);
  std::thread thread_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CHILD_H_
