// The base class of drills in which an operator runs commands on the disk of a stopped node, and checks which files its
// next start accepts.

#ifndef LOCKSTEP_SIM_DRILLS_OFFLINE_DRILL_H_
#define LOCKSTEP_SIM_DRILLS_OFFLINE_DRILL_H_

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
#include "server/node/base/event_log.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/node_files.h"
#include "sim/base/fail.h"
#include "sim/base/violation.h"
#include "sim/disk/disk.h"
#include "sim/drills/lone_machine.h"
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

class OfflineDrill {
 public:
  // The node gets a copy of the files of `original`. Its disk honors syncs, and has unlimited space.
  OfflineDrill(const Disk& original, Random random, DrillFailure failure);

  Disk& disk() { return machine().disk; }
  server::FileSystem& files() { return machine().files; }
  server::Host host() { return {.environment = lone_.environment(), .files = files()}; }
  Random& random() { return random_; }
  // Sets the wall clock of the operator's commands.
  void SetUnixTime(Duration time);
  // Sets it to a random time from 2020 to 2070. Returns the whole seconds since 2025, or nullopt if the product must not
  // believe that clock (docs/data-model.md). Moves no other random choice.
  std::optional<std::uint64_t> DrawUnixTime();

  // Returns an empty list if `directory` cannot be read.
  std::vector<std::string> NamesIn(const std::filesystem::path& directory);
  void FlipRandomBit(char& byte) { byte = static_cast<char>(byte ^ 1 << random_.Below(8)); }

  // Returns a copy of this machine, for checks that must not change the original.
  std::unique_ptr<OfflineDrill> Fork();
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
  std::optional<OpenedNode> Start(server::Settings settings);
  OpenedNode StartOrFail(const char* who, const server::Settings& settings);
  // Calls Start() with the first stat() failing, then the second, and so on, until a start reaches the databases or
  // meets no injected error. This tests that an I/O error cannot bypass a refusal.
  std::optional<OpenedNode> StartWithEachStatFailing(const server::Settings& settings);
  // These return why the last Start() failed, and whether it tried to open the databases.
  const std::string& refusal() const { return refusal_; }
  bool reached_databases() const { return reached_databases_; }

  // Loads all values into memory, so that a drill can read them. Does nothing for an empty node.
  void LoadValues(OpenedNode& node) const;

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
  Machine& machine() { return lone_.node().machine(); }
  void Disarm();
  void EndProcess();

  LoneMachine lone_;
  Random random_;
  const DrillFailure failure_;
  std::optional<std::uint64_t> errors_when_armed_;  // the disk's error count before an injection
  bool was_interrupted_ = false;
  std::string refusal_;
  bool reached_databases_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_OFFLINE_DRILL_H_
