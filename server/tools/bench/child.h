// Child processes and a temporary directory for their files. Destructors clean up both.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_CHILD_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_CHILD_H_

#include <sys/types.h>

#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"

namespace lockstep::server::bench {

// A new directory. The destructor removes it with its contents.
class TempDirectory {
 public:
  static absl::StatusOr<std::unique_ptr<TempDirectory>> Make(const std::string& parent);
  ~TempDirectory();
  TempDirectory(const TempDirectory&) = delete;
  TempDirectory& operator=(const TempDirectory&) = delete;

  const std::filesystem::path& path() const { return path_; }
  // Whether the directory is on tmpfs, where no write waits for a disk.
  bool in_memory() const;

 private:
  explicit TempDirectory(std::filesystem::path path) : path_(std::move(path)) {}

  const std::filesystem::path path_;
};

// A child process. The kernel kills it if its parent dies, and Ctrl-C does not reach it.
class Child {
 public:
  // The child's standard output and error are appended to the file `log`.
  static absl::StatusOr<std::unique_ptr<Child>> Start(std::vector<std::string> command,
                                                      const std::filesystem::path& log);
  ~Child() { Kill(); }
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;

  pid_t pid() const { return pid_; }
  bool running();
  // Sends SIGKILL, and waits for the exit.
  void Kill();
  // Sends SIGTERM, then SIGKILL after `limit`, and waits for the exit.
  void Terminate(Duration limit);

 private:
  explicit Child(pid_t pid) : pid_(pid) {}

  const pid_t pid_;
  bool exited_ = false;
};

// Returns the path of an executable, or InvalidArgument. Searches PATH unless `name` has a slash.
absl::StatusOr<std::string> FindProgram(const std::string& name);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_CHILD_H_
