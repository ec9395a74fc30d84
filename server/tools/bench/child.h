// Programs that run for this one, and the folder that they write to: neither outlives it.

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

// A new folder, removed with all that is in it.
class OwnFolder {
 public:
  static absl::StatusOr<std::unique_ptr<OwnFolder>> Make(const std::string& parent);
  ~OwnFolder();
  OwnFolder(const OwnFolder&) = delete;
  OwnFolder& operator=(const OwnFolder&) = delete;

  const std::filesystem::path& path() const { return path_; }
  // Whether it lies in memory, so that no write to it waits for a disk.
  bool in_memory() const;

 private:
  explicit OwnFolder(std::filesystem::path path) : path_(std::move(path)) {}

  const std::filesystem::path path_;
};

// A process. The system kills it if this one is killed, and Ctrl-C does not reach it.
class Child {
 public:
  // What it writes is appended to the file `log`.
  static absl::StatusOr<std::unique_ptr<Child>> Start(std::vector<std::string> command,
                                                      const std::filesystem::path& log);
  ~Child() { Kill(); }
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;

  pid_t pid() const { return pid_; }
  bool running();
  // SIGKILL. All of these wait for its end.
  void Kill();
  // SIGTERM, and SIGKILL after `limit`.
  void Terminate(Duration limit);

 private:
  explicit Child(pid_t pid) : pid_(pid) {}

  const pid_t pid_;
  bool ended_ = false;
};

// `name` if it is a path, else where the environment's PATH has it. NotFound: it is nowhere.
absl::StatusOr<std::string> FindProgram(const std::string& name);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_CHILD_H_
