#include "sim/drills/offline_drill.h"

#include "core/kv/machine/machine.h"
#include "core/replica.h"
#include "server/node/base/exit_codes.h"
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

// The time before each command or start.
constexpr Duration kOperatorPause = Seconds(1);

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

Settings OfflineSettings(const Disk& original) {
  Settings settings = DeployedSettings(1, 1);
  settings.page_bytes = storage::kPageBytesDefault;
  settings.sector_bytes = static_cast<std::int64_t>(original.sector_bytes());
  return settings;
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

OfflineDrill::OfflineDrill(const Disk& original, Random random, DrillFailure failure)
    : lone_(OfflineSettings(original), random.Child(0)),
      random_(random.Child(1)),
      failure_(std::move(failure)) {
  disk().CopyFilesOf(original);
  disk().SetUser(original.user());
}

void OfflineDrill::SetUnixTime(Duration time) {
  Process& process = lone_.environment();
  process.wall_clock_error = process.wall_clock_error + (time - process.UnixTime());
}

std::optional<std::uint64_t> OfflineDrill::DrawUnixTime() {
  constexpr std::int64_t k2025 = 1'735'689'600;
  constexpr std::int64_t kDay = 24 * 3600;
  // No drill lasts half a day, so the clock stays on its side of both limits.
  const std::int64_t days = random_.Child(0).Between(-5 * 365, 45 * 365);
  const std::int64_t seconds = days * kDay + random_.Child(1).Between(0, kDay / 2);
  SetUnixTime(Seconds(k2025 + seconds));
  return days >= 0 && days < 40 * 365 ? std::optional(static_cast<std::uint64_t>(seconds))
                                      : std::nullopt;
}

std::vector<std::string> OfflineDrill::NamesIn(const std::filesystem::path& directory) {
  return files().ListDirectory(directory).value_or(std::vector<std::string>());
}

std::unique_ptr<OfflineDrill> OfflineDrill::Fork() {
  auto fork = std::make_unique<OfflineDrill>(disk(), Random(random_.Next()), failure_);
  fork->lone_.RunFor(lone_.environment().Now() - Instant());
  return fork;
}

void OfflineDrill::CutPower(CrashMode mode) {
  disk().Crash(random_, mode);
  disk().StartProcess();
}

void OfflineDrill::Interrupt(std::uint64_t steps) {
  constexpr Interruption kKinds[] = {
      Interruption::kPowerCut,     Interruption::kPowerCut,        Interruption::kKill,
      Interruption::kKill,         Interruption::kFailedStat,      Interruption::kFailedStat,
      Interruption::kFailedChange, Interruption::kFailedOperation, Interruption::kFullDisk};
  const Interruption how = kKinds[random_.Below(std::size(kKinds))];
  const std::uint64_t step = random_.Below(steps);
  const std::uint64_t nth = random_.Chance(1, 3) ? 1 : 1 + random_.Below(20);
  const bool evicts = random_.Chance(1, 2);
  errors_when_armed_ = disk().counters().injected_errors;
  if (step == 0) {
    InjectInterruption(disk(), how, nth, evicts);
    return;
  }
  disk().Observe([=, this, done = std::uint64_t{0}](const Operation& operation) mutable {
    if (kNameChanges.Contains(operation.kind) && ++done == step) {
      InjectInterruption(disk(), how, nth, evicts);
    }
  });
}

void OfflineDrill::Disarm() {
  const std::uint64_t errors = disk().counters().injected_errors;
  was_interrupted_ =
      errors_when_armed_.has_value() && (!disk().alive() || errors > *errors_when_armed_);
  errors_when_armed_.reset();
  disk().Observe(nullptr);
  disk().DisarmFaults();
}

void OfflineDrill::EndProcess() {
  // A power cut may follow a kill or an error.
  if (disk().crashed() || (was_interrupted_ && random_.Chance(1, 4))) {
    CutPower(random_.Chance(1, 3) ? CrashMode::kDropAll : CrashMode::kRandom);
  } else {
    disk().KillProcess();
    disk().StartProcess();
  }
}

absl::Status OfflineDrill::RunCommand(absl::FunctionRef<absl::Status()> command) {
  lone_.RunFor(kOperatorPause);
  absl::Status status = command();
  if (!disk().alive()) {
    status = absl::AbortedError("killed");
  }
  Disarm();
  EndProcess();
  return status;
}

bool OfflineDrill::RunUntilDone(const char* name, std::uint64_t steps,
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

absl::StatusOr<storage::NodeStore> OfflineDrill::OpenStore(const std::string& directory,
                                                           const storage::Identity& identity) {
  return storage::NodeStore::Open(directory, files().vfs(), identity, {}, storage::Expect::kFiles);
}

absl::StatusOr<storage::NodeFiles> OfflineDrill::LockFiles(const std::string& directory,
                                                           const storage::Identity& identity) {
  return storage::LockNodeFiles(directory, files().vfs(), identity);
}

std::variant<server::OpenedFiles, server::StartFailure> OfflineDrill::OpenFiles(
    const storage::Identity& identity) {
  server::Settings flags = FlagsOf("/", "", identity.node);
  flags.etcd.emplace().cluster = identity.cluster;
  NullLog log;
  return server::OpenNodeFiles(host(), flags, &log);
}

std::optional<OpenedNode> OfflineDrill::Start(server::Settings settings) {
  settings.repair = false;
  lone_.RunFor(kOperatorPause);
  {
    SimNode& node = lone_.node();
    StartProgress progress;
    node.Deploy(std::move(settings));
    if (disk().alive()) {  // or it was killed before its first step
      node.StartUntilOpen(&progress);
      if (!lone_.Run(Seconds(10), [&node] { return node.machine().is_exiting; })) {
        disk().KillProcess();  // it waits for other machines
      }
      node.EndProcess();
    }
    reached_databases_ = progress.reached_databases;
    Disarm();
    if (disk().alive() && progress.opened.has_value()) {
      return std::move(progress.opened);
    }
    refusal_ = node.stop_reason().empty() ? "it was killed" : node.stop_reason();
  }
  EndProcess();
  return std::nullopt;
}

OpenedNode OfflineDrill::StartOrFail(const char* who, const server::Settings& settings) {
  std::optional<OpenedNode> started = Start(settings);
  if (!started) {
    Fail(who, " should have started, but failed: ", refusal_);
  }
  return *std::move(started);
}

std::optional<OpenedNode> OfflineDrill::StartWithEachStatFailing(const server::Settings& settings) {
  for (std::uint64_t nth = 1;; ++nth) {
    errors_when_armed_ = disk().counters().injected_errors;
    InjectInterruption(disk(), Interruption::kFailedStat, nth, /*evicts=*/false);
    std::optional<OpenedNode> started = Start(settings);
    if (reached_databases_ || !was_interrupted_) {
      return started;
    }
  }
}

void OfflineDrill::LoadValues(OpenedNode& node) const {
  if (node.data() != nullptr) {
    Check(LoadAllValues(*node.data(), node.files.store.state()));
  }
}

void OfflineDrill::Check(const absl::Status& status) const {
  if (!status.ok()) {
    Fail("an operation failed without an injected fault: " + status.ToString());
  }
}

void OfflineDrill::CheckLease(const char* name, const kv::Machine& data,
                              kv::LeaseInfo expected) const {
  const Duration ttl = expected.time_to_live;
  expected.ends = {data.time().value + static_cast<std::uint64_t>(ttl.ns)};
  if (data.FindLease(expected.lease) != expected) {
    Fail(name, " ", expected.lease, " is missing or changed, but must keep its ",
         expected.keys.size(), " keys and get its full TTL of ", ttl.ns / 1'000'000, " ms");
  }
}

}  // namespace lockstep::sim
