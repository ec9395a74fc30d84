#include "server/node/membership/start.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/random.h"
#include "core/replica.h"
#include "server/node/base/address.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/recover.h"
#include "server/node/datadir/restore.h"
#include "server/node/membership/bootstrap.h"
#include "server/node/membership/discovery.h"
#include "server/node/membership/force_new_cluster.h"
#include "server/node/membership/identity.h"
#include "server/node/membership/join.h"
#include "storage/node_store.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

// One start finds the corruption, one follows the repair, and each transient read error costs another. Intermittent
// corruption beyond that is left to an operator.
constexpr int kStartsMax = 4;

// Changes the node's ID to `id`, and keeps the addresses that were configured for its previous ID.
void AdoptNodeId(NodeId id, Settings* settings) {
  const Address peer = settings->advertised_peer_address();
  const Address client = settings->advertised_client_address();
  settings->listen_peer = settings->peer_address();
  settings->listen_client = settings->client_address();
  settings->advertise_peer = peer;
  settings->advertise_client = client;
  settings->members.erase(settings->node_id);
  settings->node_id = id;
  settings->expects_data = true;
}

// A node that was started with etcd's flags belongs to the cluster that its data directory names.
absl::Status LearnCluster(const Host& host, Settings* settings, EventLog* log) {
  if (!settings->etcd) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::optional<JoinRecord> record,
                            ReadJoinRecord(host.files, settings->data_dir));
  if (record) {
    settings->etcd->cluster = record->cluster;
  } else if (const std::optional<MemberFile> known =
                 ReadMemberFile(host.files, settings->data_dir, log)) {
    settings->etcd->cluster = known->cluster;
  }
  return absl::OkStatus();
}

// A restored member may be started without --initial-* flags. Its peer address is then the one in the member
// list, not their default.
void LearnPeerAddress(const Host& host, Settings* settings, EventLog* log) {
  const Address unset{"localhost", 2380};
  if (!settings->etcd || settings->advertise_peer != unset) {
    return;
  }
  const std::optional<MemberFile> known = ReadMemberFile(host.files, settings->data_dir, log);
  const raft::Member* const self = known ? known->membership.Find(known->node) : nullptr;
  if (self == nullptr) {
    return;
  }
  if (const absl::StatusOr<Address> listed = ParseAddress(self->peer_address); listed.ok()) {
    settings->advertise_peer = *listed;
    for (EtcdModeSettings::Peer& peer : settings->etcd->initial_cluster) {
      if (peer.address == unset) {
        peer.address = *listed;
      }
    }
  }
}

// Must run before a join or a bootstrap, which could create an empty node beside the intended data.
absl::Status PrepareDataDirectory(Launcher& launcher, const Settings& settings) {
  const Host host = launcher.host();
  EventLog* const log = &launcher.log();
  const std::filesystem::path directory = settings.data_dir;
  if (const absl::Status found = host.files.Stat(directory / ".").status();
      !found.ok() && !absl::IsNotFound(found)) {
    return absl::FailedPreconditionError(absl::StrCat("data-dir: ", found.message()));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_recovering,
                            Exists(host.files, directory / kRecoveryMarkerName));
  if (is_recovering) {
    if (!ForcesNewCluster(settings)) {
      return absl::FailedPreconditionError(absl::StrCat(
          settings.data_dir, ": 'lockstepctl recover' was interrupted: run it again to finish"));
    }
    LOCKSTEP_RETURN_IF_ERROR(ForceNewCluster(launcher, settings).status());
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckNotBesideData(host.files, directory));
  LOCKSTEP_RETURN_IF_ERROR(FollowMemberDirectory(host, settings, log));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_interrupted, IsRestoreInterrupted(host.files, directory));
  if (is_interrupted) {
    return absl::FailedPreconditionError(absl::StrCat(
        settings.data_dir,
        ": 'snapshot restore' was interrupted: run it again, or use an empty data-dir"));
  }
  return absl::OkStatus();
}

// Storage knows only the hashes of cluster names.
StartFailure WithNameHint(const Host& host, StartFailure failure, const Settings& settings,
                          EventLog* log) {
  if (failure.code != ExitCode::kDataFolder || settings.etcd) {
    return failure;
  }
  const std::optional<MemberFile> known = ReadMemberFile(host.files, settings.data_dir, log);
  if (known && known->cluster != settings.cluster_id()) {
    absl::StrAppend(
        &failure.text, "; cluster-name '", settings.cluster_name,
        "' is wrong for this data: after a restore or recovery, set it to the new name");
  }
  return failure;
}

// Whether another member may have this node's data. Without a member file, the settings are trusted.
bool HasOtherVoters(const Settings& settings, const std::optional<MemberFile>& known) {
  if (known) {
    return std::any_of(
        known->membership.members.begin(), known->membership.members.end(),
        [&](const auto& each) { return each.first != settings.node_id && each.second.voter; });
  }
  return settings.joins() || settings.bootstrap_expect > 1 || settings.members.size() > 1 ||
         (settings.etcd &&
          (settings.etcd->initial_cluster.size() > 1 || !settings.etcd->srv_domain.empty()));
}

// Repeats all checks that a start performs on the files.
absl::Status VerifyFiles(const Host& host, const Settings& settings) {
  // If state.db exists, Reopen() creates no file, whatever else is missing.
  const bool has_state =
      MayExist(host.files, std::filesystem::path(settings.data_dir) / "state.db");
  absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Reopen(
      settings.data_dir, host.files.vfs(), {settings.cluster_id(), settings.node_id},
      has_state ? storage::Expect::kFilesOrNone : storage::Expect::kFiles, storage::Data::kMachine);
  if (absl::IsNotFound(store.status())) {
    return absl::OkStatus();  // the next start fills the files
  }
  if (!store.ok()) {
    return store.status();
  }
  std::string problem;
  const bool starts = Replica::Start(settings.replica(), store->TakeStored(), Random(1),
                                     host.environment.Now(), &problem)
                          .has_value();
  return starts ? absl::OkStatus() : absl::DataLossError(problem);
}

}  // namespace

std::variant<std::monostate, NodeId, StartFailure> StartMember(Launcher& launcher,
                                                               Settings* settings) {
  const Host host = launcher.host();
  EventLog* const log = &launcher.log();
  const Address configured = settings->advertised_peer_address();
  if (const absl::Status moved = FinishMoveIntoMember(host.files, settings->data_dir);
      !moved.ok()) {
    return DataFailure(moved);
  }
  settings->data_dir = NodeDirectoryOf(host.files, settings->data_dir).string();
  if (settings->bootstraps()) {
    SetAdvertised(host.files, NodeId(), settings, log);
  }
  if (const absl::Status prepared = PrepareDataDirectory(launcher, *settings); !prepared.ok()) {
    return DataFailure(prepared);
  }
  LearnPeerAddress(host, settings, log);
  absl::StatusOr<std::unique_ptr<BootstrapPorts>> forced = ForceNewCluster(launcher, *settings);
  if (!forced.ok()) {
    return DataFailure(absl::StrCat("--force-new-cluster: ", forced.status().message()));
  }
  if (const absl::Status learned = LearnCluster(host, settings, log); !learned.ok()) {
    return DataFailure(learned);
  }
  if (std::optional<StartFailure> refused = CheckNotCopy(launcher, *settings, configured)) {
    return *refused;
  }
  if (std::optional<StartFailure> failure = DiscoverInitialCluster(launcher, settings)) {
    return *failure;
  }
  if (std::optional<StartFailure> refused = CheckNoLostCluster(launcher, *settings)) {
    return *refused;
  }
  for (int starts = 1;; ++starts) {
    const absl::StatusOr<bool> record_decides =
        JoinRecordOverridesId(host.files, settings->data_dir);
    if (!record_decides.ok()) {
      return DataFailure(record_decides.status());
    }
    if (settings->joins() || settings->bootstraps() || settings->etcd || *record_decides) {
      const auto joined = Join(launcher, *settings);
      if (const auto* failure = std::get_if<StartFailure>(&joined)) {
        return WithNameHint(host, *failure, *settings, log);
      }
      if (std::holds_alternative<std::monostate>(joined)) {
        return std::monostate();
      }
      if (settings->bootstraps()) {
        SetAdvertised(host.files, std::get<NodeId>(joined), settings, log);
      }
      if (const absl::Status learned = LearnCluster(host, settings, log); !learned.ok()) {
        return DataFailure(learned);
      }
      AdoptNodeId(std::get<NodeId>(joined), settings);
      log->SetNode(settings->node_id);
    }
    if (settings->etcd && settings->etcd->uses_member_directory) {
      if (const absl::Status moved = MoveIntoMember(host.files, settings, log); !moved.ok()) {
        return DataFailure(moved);
      }
      if (const absl::Status recorded = RecordForcing(host.files, *settings); !recorded.ok()) {
        return DataFailure(recorded);
      }
    }
    forced->reset();  // the node binds these ports before it loads its data
    const std::optional<StartFailure> failure = launcher.StartNode(*settings);
    if (!failure) {
      return settings->node_id;
    }
    if (!failure->is_corrupt || !settings->repair || starts > kStartsMax) {
      return WithNameHint(host, *failure, *settings, log);
    }
    if (std::optional<StartFailure> refused = BeginRepair(host, *settings, failure->text, log)) {
      return *refused;
    }
  }
}

std::optional<StartFailure> BeginRepair(const Host& host, const Settings& settings,
                                        const std::string& corruption, EventLog* log) {
  const std::filesystem::path directory = settings.data_dir;
  const std::unique_ptr<DirectoryLock> lock = host.files.TryLockDirectory(directory);
  if (lock == nullptr) {
    return DataFailure(
        absl::StrCat(directory.string(), ": another process is repairing this data directory"));
  }
  const absl::StatusOr<std::optional<std::string>> divergence =
      ReadDivergence(host.files, directory);
  if (!divergence.ok()) {
    return DataFailure(
        absl::StrCat(corruption, "; and ", std::string(divergence.status().message())));
  }
  const bool diverged = divergence->has_value();
  // The read error may have been transient, or another process may have repaired the directory meanwhile.
  const absl::Status again = VerifyFiles(host, settings);
  if (again.ok() && !diverged) {
    log->Write(LogLevel::kWarning, "damage-not-found-again", {Field("damage", corruption)});
    return std::nullopt;
  }
  if (!absl::IsDataLoss(again) && !diverged) {
    return DataFailure(
        absl::StrCat(corruption, "; on a second read: ", std::string(again.message())));
  }
  std::optional<MemberFile> known = ReadMemberFile(host.files, directory, log);
  if (known && (known->cluster != settings.cluster_id() || known->node != settings.node_id)) {
    known.reset();
  }
  if (!HasOtherVoters(settings, known)) {
    return DataFailure(absl::StrCat(
        corruption,
        "; no other member has this data: restore a snapshot with 'lockstepctl snapshot restore', "
        "or run 'lockstepctl recover' on a copy of the data directory"));
  }
  if (NamesWithPrefix(host.files, directory, kCorruptDirectoryPrefix).size() >=
      kCorruptDirectoriesMax) {
    return DataFailure(absl::StrCat(
        corruption, "; ", kCorruptDirectoriesMax, " directories ", kCorruptDirectoryPrefix,
        "... with corrupt files already exist: check the disk, and remove those you "
        "do not need, so that the node can repair itself again"));
  }
  const absl::StatusOr<std::vector<std::string>> names = DatabaseFileNames(host.files, directory);
  if (!names.ok()) {
    return DataFailure(absl::StrCat(corruption, "; ", names.status().message()));
  }
  std::uint64_t needed = 0;
  for (const std::string& name : *names) {
    needed += host.files.Stat(directory / name).value_or(FileInfo()).size;
  }
  const absl::StatusOr<std::uint64_t> available = host.files.FreeBytes(directory);
  if (available.ok() && *available < needed) {
    return DataFailure(absl::StrCat(corruption, "; a repair needs ", needed,
                                    " bytes of free space, but only ", *available,
                                    " are available"));
  }
  JoinRecord record;
  record.cluster = settings.cluster_id();
  record.incarnation = GenerateIncarnation(host.environment);
  record.repairs = settings.node_id;
  record.aside =
      absl::StrCat(kCorruptDirectoryPrefix, FormatTimestamp(host.environment.UnixTime()));
  record.corruption = corruption;
  std::ranges::replace(record.corruption, '\n', ' ');
  log->Write(LogLevel::kError, "data-damaged",
             {Field("damage", corruption), Field("moved_to", (directory / record.aside).string()),
              Field("repair",
                    "once a leader accepts it under a new ID, this node moves the files aside and "
                    "is rebuilt from its peers")});
  const absl::Status stored = ReplaceFile(host.files, directory / kJoinRecordName, ToText(record));
  return stored.ok() ? std::nullopt : std::optional(DataFailure(stored));
}

}  // namespace lockstep::server
