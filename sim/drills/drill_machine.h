// The machine on which an operator runs offline commands and starts a node: a private disk, no network, and no
// effect on the simulated cluster.

#ifndef LOCKSTEP_SIM_DRILLS_DRILL_MACHINE_H_
#define LOCKSTEP_SIM_DRILLS_DRILL_MACHINE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "core/random.h"
#include "core/types.h"
#include "net/environment.h"
#include "server/node/base/file_system.h"
#include "server/node/base/host.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/node_files.h"
#include "sim/base/violation.h"
#include "sim/disk/disk.h"
#include "sim/disk/file_system.h"
#include "sim/disk/vfs.h"
#include "sim/machine/lone_node.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Who runs nodes. Commands may also be run by root, which is FileOwner().
inline constexpr server::FileOwner kServiceUser{.user = 1000, .group = 1000};

// The flags of node `id` of a cluster whose members are given.
server::Settings FlagsOf(const std::string& data_dir, const std::string& cluster_name, NodeId id);

class DrillMachine final : private net::Environment {
 public:
  using Failure = std::function<Violation(const std::string&)>;

  // A node that has opened its files.
  struct Started {
    server::Settings settings;  // with the identity that it has found
    server::OpenedFiles files;
  };

  // The disk becomes honest and gets unlimited space. Machines that exist at the same time need different names.
  DrillMachine(std::unique_ptr<Disk> disk, Random random, Failure failure,
               std::string name = "drill");

  Disk& disk() { return *disk_; }
  server::FileSystem& files() { return files_; }
  server::Host host() { return {.environment = *this, .files = files_}; }
  Random& random() { return random_; }
  void SetUnixTime(Duration time) { seconds_ = time.ns / Seconds(1).ns; }

  // A copy, for a look that must leave no trace.
  std::unique_ptr<DrillMachine> Fork();
  // REQUIRES: no file is open.
  void CutPower(CrashMode mode);

  // Lets a power cut, a kill, an I/O error or a full disk strike the next Run() or Start(): shortly after one of its
  // first `steps` changes of names, drawn uniformly. `steps` should exceed the number that it makes.
  void Interrupt(std::uint64_t steps);
  // Whether the last Run() or Start() was struck.
  bool was_interrupted() const { return was_interrupted_; }

  // Runs a command as a process of its own. Aborted if the process was killed.
  absl::Status Run(absl::FunctionRef<absl::Status()> command);

  // Starts a node as lockstepd does, up to its open files. It does not repair itself.
  std::optional<Started> Start(server::Settings settings);
  // For a start that may have to be refused: tries it with the first stat() failing, then with the second, and so on,
  // until one reaches the databases or has no error.
  std::optional<Started> StartWithEachStatFailing(const server::Settings& settings);
  // Of the last Start(): why it failed, and whether it got as far as the databases.
  const std::string& refusal() const { return refusal_; }
  bool reached_databases() const { return reached_databases_; }

  // Runs the replica of a cluster's only voter. It compacts only on request.
  LoneNode Lead(Started node, const Settings& settings);

  [[noreturn]] void Fail(const std::string& why) const { throw failure_(why); }
  // For what must succeed.
  void Check(const absl::Status& status) const;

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
  const Failure failure_;
  Vfs vfs_;
  SimFileSystem files_;
  std::int64_t seconds_ = 0;
  std::optional<std::uint64_t> errors_when_armed_;
  bool was_interrupted_ = false;
  std::string refusal_;
  bool reached_databases_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_DRILL_MACHINE_H_
