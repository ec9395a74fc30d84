#include "sim/drills/drill_machine.h"

#include "core/kv/machine/machine.h"
#include "core/replica.h"
#include "server/node/base/exit_codes.h"
#include "server/node/membership/launcher.h"
#include "server/node/membership/start.h"
#include "sim/machine/node_services.h"
#include "storage/state/state_jobs.h"
#include "storage/state/value_file.h"

namespace lockstep::sim {
namespace {

enum class Interruption : std::uint8_t {
  kPowerCut,
  kKill,
  kFailedStat,
  kFailedChange,
  kFailedOperation,
  kFullDisk,
};

constexpr OperationKinds kNameChanges = {OperationKind::kCreate, OperationKind::kRename,
                                         OperationKind::kDelete, OperationKind::kSyncDirectory};

// Injects `how` at the n-th applicable disk operation from now.
void InjectInterruption(Disk& disk, Interruption how, std::uint64_t nth, bool evicts) {
  switch (how) {
    case Interruption::kPowerCut:
      return disk.CutPowerAt(nth);
    case Interruption::kKill:
      return disk.KillProcess();
    case Interruption::kFailedStat:
      return disk.Arm({.kinds = {OperationKind::kStat}, .nth = nth});
    case Interruption::kFailedChange:
      return disk.Arm({.kinds = OperationKinds::Changes(), .nth = nth, .evicts = evicts});
    case Interruption::kFailedOperation:
      return disk.Arm({.kinds = OperationKinds::All(), .nth = nth});
    case Interruption::kFullDisk:
      return disk.Arm({.kinds = OperationKinds::NeedSpace(),
                       .nth = nth,
                       .error = IoResult::kFull,
                       .for_ever = true});
  }
}

absl::Status LoadAllValues(const kv::Machine& machine, storage::StateStore& state) {
  const kv::History& history = machine.store().history();
  const auto restore = [&](const kv::Version& version) {
    const std::uint64_t row = version.row_id();
    absl::StatusOr<std::vector<Bytes>> values = state.LoadValues({&row, 1});
    if (values.ok() && !values->front().empty()) {
      machine.cache().Restore(version, std::move(values->front()));
      return absl::OkStatus();
    }
    return values.ok() ? storage::LostValueError() : values.status();
  };
  absl::Status status;
  for (const kv::Version* version = history.ChangeFrom({Revision{1}, 0});
       version != nullptr && status.ok(); version = kv::Versions::Next(version)) {
    status = version->has_value() ? absl::OkStatus() : restore(*version);
  }
  return status;
}

}  // namespace

server::Settings FlagsOf(const std::string& data_dir, const std::string& cluster_name, NodeId id) {
  server::Settings flags;
  flags.data_dir = data_dir;
  flags.cluster_name = cluster_name;
  flags.node_id = id;
  flags.members[id] = {.peer = {"drill", 2380}, .client = server::Address{"drill", 2379}};
  return flags;
}

std::vector<std::string> ValueFilesIn(const Disk& disk, const std::filesystem::path& directory) {
  std::vector<std::string> paths = disk.List();
  std::erase_if(paths, [&](const std::filesystem::path& path) {
    return path.parent_path() != directory.relative_path() ||
           !storage::ValueFileNumber(path.filename().native()) ||
           disk.Content(path.native()).empty();
  });
  return paths;
}

DrillFailure FailureOf(Property property) {
  return [property](const std::string& why) { return Violation(property, why); };
}

DrillFailure FailureOf(Property property, const char* situation, NodeId node) {
  return [=](const std::string& why) {
    return Violation(property, Sentence(situation, " of node ", node, ", ", why),
                     {when::Stored(node)});
  };
}

class DrillMachine::Launcher final : public server::Launcher {
 public:
  explicit Launcher(DrillMachine* machine) : machine_(*machine) {}

  server::Host host() override { return machine_.host(); }
  server::EventLog& log() override { return log_; }
  bool StopRequested() override { return false; }

  std::variant<server::Transports, server::StartFailure> OpenTransports(
      const server::Settings& /*settings*/) override {
    return NoNetwork();
  }
  std::variant<std::unique_ptr<server::BootstrapPorts>, server::StartFailure> Listen(
      const server::Settings& /*settings*/, server::rpc::Methods /*peer_methods*/) override {
    return NoNetwork();
  }

  std::optional<server::StartFailure> StartNode(const server::Settings& settings) override {
    machine_.reached_databases_ = true;
    auto opened = server::OpenNodeFiles(host(), settings, &log_);
    if (const auto* failure = std::get_if<server::StartFailure>(&opened)) {
      return *failure;
    }
    started_.emplace(Started{settings, std::get<server::OpenedFiles>(std::move(opened))});
    return std::nullopt;
  }

  std::optional<Started> TakeStarted() { return std::move(started_); }

 private:
  static server::StartFailure NoNetwork() {
    return {server::ExitCode::kNotJoined, "it looks for other members"};
  }

  DrillMachine& machine_;
  NullLog log_;
  std::optional<Started> started_;
};

DrillMachine::DrillMachine(std::unique_ptr<Disk> disk, Random random, DrillFailure failure,
                           std::string name)
    : disk_(std::move(disk)),
      random_(random.Child(1)),
      failure_(std::move(failure)),
      vfs_(*disk_, std::move(name), random.Child(0)),
      files_(vfs_) {
  disk_->LieAboutSyncs(false);
  disk_->SetRoom(Disk::kPlenty);
}

std::vector<std::string> DrillMachine::NamesIn(const std::filesystem::path& directory) {
  return files_.ListDirectory(directory).value_or(std::vector<std::string>());
}

std::unique_ptr<DrillMachine> DrillMachine::Fork() {
  auto fork = std::make_unique<DrillMachine>(disk_->Clone(), Random(random_.Next()), failure_,
                                             vfs_.name() + "-fork");
  fork->seconds_ = seconds_;
  return fork;
}

void DrillMachine::CutPower(CrashMode mode) {
  disk_->Crash(random_, mode);
  disk_->StartProcess();
}

void DrillMachine::Interrupt(std::uint64_t steps) {
  constexpr Interruption kKinds[] = {
      Interruption::kPowerCut,     Interruption::kPowerCut,        Interruption::kKill,
      Interruption::kKill,         Interruption::kFailedStat,      Interruption::kFailedStat,
      Interruption::kFailedChange, Interruption::kFailedOperation, Interruption::kFullDisk};
  const Interruption how = kKinds[random_.Below(std::size(kKinds))];
  const std::uint64_t step = random_.Below(steps);
  const std::uint64_t nth = random_.Chance(1, 3) ? 1 : 1 + random_.Below(20);
  const bool evicts = random_.Chance(1, 2);
  errors_when_armed_ = disk_->counters().injected_errors;
  if (step == 0) {
    InjectInterruption(*disk_, how, nth, evicts);
    return;
  }
  disk_->Observe([=, this, done = std::uint64_t{0}](const Operation& operation) mutable {
    if (kNameChanges.Contains(operation.kind) && ++done == step) {
      InjectInterruption(*disk_, how, nth, evicts);
    }
  });
}

void DrillMachine::Disarm() {
  const std::uint64_t errors = disk_->counters().injected_errors;
  was_interrupted_ = !disk_->alive() || errors > errors_when_armed_.value_or(errors);
  errors_when_armed_.reset();
  disk_->Observe(nullptr);
  disk_->DisarmFaults();
}

void DrillMachine::EndProcess() {
  // A power cut may follow a kill or an error.
  if (disk_->crashed() || (was_interrupted_ && random_.Chance(1, 4))) {
    CutPower(random_.Chance(1, 3) ? CrashMode::kDropAll : CrashMode::kRandom);
  } else {
    disk_->KillProcess();
    disk_->StartProcess();
  }
}

absl::Status DrillMachine::RunCommand(absl::FunctionRef<absl::Status()> command) {
  absl::Status status = command();
  if (!disk_->alive()) {
    status = absl::AbortedError("killed");
  }
  Disarm();
  EndProcess();
  return status;
}

bool DrillMachine::RunUntilDone(const char* name, std::uint64_t steps,
                                const server::Settings& flags,
                                absl::FunctionRef<absl::Status()> command,
                                absl::FunctionRef<void()> after_interruption) {
  for (std::uint64_t interruptions = random_.Below(3);; --interruptions) {
    if (interruptions > 0) {
      Interrupt(steps);
    }
    const absl::Status status = RunCommand(command);
    if (status.ok()) {
      return true;
    }
    if (!was_interrupted_) {
      // An earlier attempt completed without reporting success. The start makes its work durable.
      if (!absl::IsFailedPrecondition(status) || !Start(flags)) {
        Fail(name, " failed without an interruption: ", status.ToString());
      }
      return false;
    }
    after_interruption();
  }
}

absl::StatusOr<storage::NodeStore> DrillMachine::OpenStore(const std::string& directory,
                                                           const storage::Identity& identity) {
  return storage::NodeStore::Open(directory, vfs_.name(), identity, {}, storage::Expect::kFiles);
}

absl::StatusOr<storage::NodeFiles> DrillMachine::LockFiles(const std::string& directory,
                                                           const storage::Identity& identity) {
  return storage::LockNodeFiles(directory, vfs_.name(), identity);
}

std::variant<server::OpenedFiles, server::StartFailure> DrillMachine::OpenFiles(
    const storage::Identity& identity) {
  server::Settings flags = FlagsOf("/", "", identity.node);
  flags.etcd.emplace().cluster = identity.cluster;
  NullLog log;
  return server::OpenNodeFiles(host(), flags, &log);
}

std::optional<DrillMachine::Started> DrillMachine::Start(server::Settings settings) {
  settings.repair = false;
  reached_databases_ = false;
  {
    Launcher launcher(this);
    const auto outcome = server::StartMember(launcher, &settings);
    Disarm();
    if (disk_->alive() && std::holds_alternative<NodeId>(outcome)) {
      return launcher.TakeStarted();
    }
    const auto* failure = std::get_if<server::StartFailure>(&outcome);
    refusal_ = failure != nullptr ? failure->text : "killed";
  }
  EndProcess();
  return std::nullopt;
}

DrillMachine::Started DrillMachine::StartOrFail(const char* who, const server::Settings& settings) {
  std::optional<Started> started = Start(settings);
  if (!started) {
    Fail(who, " should have started, but failed: ", refusal_);
  }
  return *std::move(started);
}

std::optional<DrillMachine::Started> DrillMachine::StartWithEachStatFailing(
    const server::Settings& settings) {
  for (std::uint64_t nth = 1;; ++nth) {
    errors_when_armed_ = disk_->counters().injected_errors;
    InjectInterruption(*disk_, Interruption::kFailedStat, nth, /*evicts=*/false);
    std::optional<Started> started = Start(settings);
    if (reached_databases_ || !was_interrupted_) {
      return started;
    }
  }
}

void DrillMachine::LoadValues(Started& node) const {
  if (node.data() != nullptr) {
    Check(LoadAllValues(*node.data(), node.files.store.state()));
  }
}

void DrillMachine::Check(const absl::Status& status) const {
  if (!status.ok()) {
    Fail("an operation failed without an injected fault: " + status.ToString());
  }
}

void DrillMachine::CheckLease(const char* name, const kv::Machine& data,
                              kv::LeaseInfo expected) const {
  const Duration ttl = expected.time_to_live;
  expected.ends = {data.time().value + static_cast<std::uint64_t>(ttl.ns)};
  if (data.FindLease(expected.lease) != expected) {
    Fail(name, " ", expected.lease, " is missing or changed, but must keep its ",
         expected.keys.size(), " keys and get its full TTL of ", ttl.ns / 1'000'000, " ms");
  }
}

std::unique_ptr<net::Monitor> DrillMachine::NewMonitor() {
  Fail("an offline command created a monitor, but must not wait");
}

std::unique_ptr<net::Task> DrillMachine::Spawn(const char* name,
                                               std::function<void()> /*function*/) {
  Fail("an offline command started the task ", name, ", but must not start any");
}

}  // namespace lockstep::sim
