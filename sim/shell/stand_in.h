// A stand-in for the `etcd` program, for tests that start it themselves. Each process is a simulated cluster of one member
// with the faults of the run. It writes its inputs to a journal, from which the run's verdict is derived, and from which
// a later process with the same data directory continues.

#ifndef LOCKSTEP_SIM_SHELL_STAND_IN_H_
#define LOCKSTEP_SIM_SHELL_STAND_IN_H_

#include <sys/types.h>

#include <filesystem>
#include <string>
#include <vector>

#include "sim/shell/live_run.h"

namespace lockstep::sim {

inline constexpr char kJournalSuffix[] = ".journal";

// Owns a temporary directory. Both functions throw std::runtime_error, and require that this process has one thread.
class StandIn {
 public:
  explicit StandIn(const std::filesystem::path& parent = std::filesystem::temp_directory_path());
  ~StandIn();
  StandIn(const StandIn&) = delete;
  StandIn& operator=(const StandIn&) = delete;

  const std::filesystem::path& directory() const { return directory_; }
  // Like RunLive(), but the command finds `etcd` in its PATH. The result is that of the cluster which is most likely to
  // explain a failure. May be called in a forked process.
  LiveResult Run(const Plan& plan, LiveOptions options) const;

 private:
  const std::filesystem::path directory_;
  // This process removes the directory once `pipe_` is closed, which also happens at kill -9.
  pid_t cleaner_ = 0;
  int pipe_ = -1;
};

// The stand-in's process. `directory` is its run's, and `arguments` are etcd's. Returns an exit code.
int RunAsEtcd(const std::string& directory, const std::vector<std::string>& arguments);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_STAND_IN_H_
