// Runs the user's command below a supervisor process, which ends all of the command's descendants when the command
// exits, when asked to, and when this process dies.

#ifndef LOCKSTEP_SIM_SHELL_CHILD_H_
#define LOCKSTEP_SIM_SHELL_CHILD_H_

#include <sys/types.h>

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace lockstep::sim {

// Changes of the environment. A variable without a value is removed.
using Environment = std::map<std::string, std::optional<std::string>>;

class Child {
 public:
  struct Exit {
    int status = 0;            // as from waitpid()
    int exec_error = 0;        // the errno if the command could not be started
    int leftovers = 0;         // descendants that were still running
    bool was_stopped = false;  // Stop() came first
  };

  // Forks the supervisor. With `captures`, the command reads nothing, and writes to output(). Throws std::system_error.
  // REQUIRES: this process has one thread.
  Child(const std::vector<std::string>& command, const Environment& environment, bool captures);
  // Calls Stop(), and waits for the supervisor.
  ~Child();
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;

  void Start() const;
  // Sends SIGTERM, and SIGKILL two seconds later. Does not block.
  void Stop() const;
  // Returns nullopt until the command and all its descendants have ended. Does not block.
  std::optional<Exit> Poll();
  // The end of the standard output and error so far.
  const std::string& output() const { return output_; }

 private:
  pid_t supervisor_ = 0;
  int socket_ = -1;
  int output_pipe_ = -1;
  std::string output_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CHILD_H_
