// The base class of drills that run offline commands on a private disk, and check which files a start accepts. It runs no
// replica: a drill passes its disk to a Deployment for that.

#ifndef LOCKSTEP_SIM_DRILLS_DRILL_MACHINE_H_
#define LOCKSTEP_SIM_DRILLS_DRILL_MACHINE_H_

#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/machine/machine.h"
#include "core/random.h"
#include "core/types.h"
#include "net/environment.h"
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/node_files.h"
#include "sim/base/fail.h"
#include "sim/base/violation.h"
#include "sim/disk/disk.h"
#include "sim/disk/file_system.h"
#include "sim/disk/vfs.h"
#include "sim/plan/plan.h"
#include "storage/node_store.h"

namespace lockstep::sim {

// Discards all events.
class NullLog final : public server::EventLog {
 public:
  void SetNode(NodeId) override {}
  void SetContext(Term, Role) override {}
  void Write(server::LogLevel, std::string_view, const std::vector<server::Field>&) override {}
  void WriteLimited(server::LogLevel, const std::string&, Duration, std::string_view,
                    std::vector<server::Field>) override {}
};

// The user that nodes run as. Commands may also run as root, which is FileOwner().
inline constexpr server::FileOwner kServiceUser{.user = 1000, .group = 1000};

// Returns the flags of node `id` in a cluster with a static member list.
server::Settings FlagsOf(const std::string& data_dir, const std::string& cluster_name, NodeId id);

// Returns the paths of the value files on `disk` that are directly in `directory` and not empty.
std::vector<std::string> ValueFilesIn(const Disk& disk, const std::filesystem::path& directory);

using DrillFailure = std::function<Violation(const std::string&)>;

// Returns a function that turns an error text into a Violation of `property`.
DrillFailure FailureOf(Property property);
// For a drill on a copy of the disk of `node`. The text begins with "`situation` of node N, ".
DrillFailure FailureOf(Property property, const char* situation, NodeId node);

class DrillMachine : private net::Environment {
 public:
  // A node that has opened its files.
  struct Started {
    server::Settings settings;  // includes the identity read from disk
    server::OpenedFiles files;

    kv::Machine* data() const { return files.stored.machine.get(); }  // null if empty
  };

  // Makes the disk honor syncs and gives it unlimited space. Machines that coexist need different names.
  DrillMachine(std::unique_ptr<Disk> disk, Random random, DrillFailure failure,
               std::string name = "drill");

  Disk& disk() { return *disk_; }
  server::FileSystem& files() { return files_; }
  server::Host host() { return {.environment = *this, .files = files_}; }
  Random& random() { return random_; }
  void SetUnixTime(Duration time) { seconds_ = time.ns / Seconds(1).ns; }

  // Returns an empty list if `directory` cannot be read.
  std::vector<std::string> NamesIn(const std::filesystem::path& directory);
  void FlipRandomBit(char& byte) { byte = static_cast<char>(byte ^ 1 << random_.Below(8)); }

  // Returns a copy of this machine, for checks that must not change the original.
  std::unique_ptr<DrillMachine> Fork();
  // REQUIRES: no file is open.
  void CutPower(CrashMode mode);

  // Injects a power cut, a kill, an I/O error or a full disk into the next RunCommand() or Start(), shortly after a
  // random one of its first `steps` directory operations. `steps` should exceed the number that it performs.
  void Interrupt(std::uint64_t steps);
  // Whether an injected fault hit the last RunCommand() or Start().
  bool was_interrupted() const { return was_interrupted_; }

  // Runs `command` as a separate process. Returns Aborted if the process was killed.
  absl::Status RunCommand(absl::FunctionRef<absl::Status()> command);
  // Retries a command that writes the files of the node with `flags`, and interrupts up to two attempts. Returns false
  // if an interrupted attempt completed the work, so that no attempt reported success.
  bool RunUntilDone(const char* name, std::uint64_t steps, const server::Settings& flags,
                    absl::FunctionRef<absl::Status()> command,
                    absl::FunctionRef<void()> after_interruption);

  // Closing the databases empties their write-ahead logs.
  absl::StatusOr<storage::NodeStore> OpenStore(const std::string& directory,
                                               const storage::Identity& identity);
  absl::StatusOr<storage::NodeFiles> LockFiles(const std::string& directory,
                                               const storage::Identity& identity);
  // Opens the node's files in the root directory, as the last step of a start does.
  std::variant<server::OpenedFiles, server::StartFailure> OpenFiles(
      const storage::Identity& identity);

  // Starts a node as lockstepd does, with repair disabled, until its files are open. Returns nullopt on failure.
  std::optional<Started> Start(server::Settings settings);
  Started StartOrFail(const char* who, const server::Settings& settings);
  // Calls Start() with the first stat() failing, then the second, and so on, until a start reaches the databases or
  // meets no injected error. This tests that an I/O error cannot bypass a refusal.
  std::optional<Started> StartWithEachStatFailing(const server::Settings& settings);
  // These return why the last Start() failed, and whether it tried to open the databases.
  const std::string& refusal() const { return refusal_; }
  bool reached_databases() const { return reached_databases_; }

  // Loads all values into memory, so that a drill can read them. Does nothing for an empty node.
  void LoadValues(Started& node) const;

  // Throws a violation whose text is the concatenation of `why`.
  template <class... Pieces>
  [[noreturn]] void Fail(const Pieces&... why) const {
    throw failure_(Sentence(why...));
  }
  // Throws Violation unless the argument is OK.
  void Check(const absl::Status& status) const;
  template <class T>
  T Check(absl::StatusOr<T> result) const {
    Check(result.status());
    return *std::move(result);
  }
  // Throws Violation unless the lease equals `expected` and has its full TTL remaining.
  void CheckLease(const char* name, const kv::Machine& data, kv::LeaseInfo expected) const;

 private:
  class Launcher;

  // Each reading of the clock takes a second. Nothing waits or runs concurrently.
  Instant Now() override { return {UnixTime().ns}; }
  Duration UnixTime() override { return Seconds(++seconds_); }
  std::uint64_t RandomNumber() override { return random_.Next(); }
  std::unique_ptr<net::Monitor> NewMonitor() override;
  std::unique_ptr<net::Task> Spawn(const char* name, std::function<void()> function) override;

  void Disarm();
  void EndProcess();

  const std::unique_ptr<Disk> disk_;
  Random random_;
  const DrillFailure failure_;
  Vfs vfs_;
  SimFileSystem files_;
  std::int64_t seconds_ = 0;
  std::optional<std::uint64_t> errors_when_armed_;  // the disk's error count before an injection
  bool was_interrupted_ = false;
  std::string refusal_;
  bool reached_databases_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_DRILL_MACHINE_H_
