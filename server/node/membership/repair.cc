#include "server/node/membership/repair.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <iterator>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "core/random.h"
#include "core/replica.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/divergence.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/member_file.h"
#include "storage/node_store.h"

namespace lockstep::server {
namespace {

// Whether another member may have this node's data. Without a member file, the settings are trusted.
bool HasOtherVoters(const Settings& settings, const std::optional<MemberFile>& known) {
  if (known) {
    return std::any_of(
        known->membership.members.begin(), known->membership.members.end(),
        [&](const auto& each) { return each.first != settings.node_id && each.second.voter; });
  }
  return settings.joins() || settings.bootstrap_expect > 1 || settings.members.size() > 1 ||
         (settings.etcd && settings.etcd->initial_cluster.size() > 1);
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
  const std::uint64_t needed = DatabaseBytes(host.files, directory / "log.db") +
                               DatabaseBytes(host.files, directory / "state.db");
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
