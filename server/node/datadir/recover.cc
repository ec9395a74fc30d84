#include "server/node/datadir/recover.h"

#include <iterator>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "server/node/base/settings.h"
#include "server/node/base/text.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/wal_directory.h"
#include "storage/node_store.h"
#include "storage/recovery.h"
#include "storage/sqlite/database_file.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

constexpr char kRecoveryStaging[] = "recovered.new";
constexpr char kCopyPrefix[] = "before-recovery-";
// The copy has this name until the marker is written. Without a marker, the next run removes it.
constexpr char kUnfinishedCopy[] = "before-recovery.new";
constexpr char kLostLabel[] = "lost";
constexpr char kUncertainLabel[] = "uncertain";
constexpr const char* kDatabases[] = {"log.db", "state.db"};
// These files describe the old cluster, and are of no use to the new one.
constexpr const char* kMetadataFiles[] = {
    kJoinRecordName, "members",       kBootstrapFileName, kBootstrapChecksumsName,
    kDivergedName,   kMemberLinkName, kMemberStampName};

// Treats a missing file as empty.
absl::StatusOr<std::string> ReadText(FileSystem& files, const fs::path& path) {
  return MayExist(files, path) ? ReadFile(files, path) : std::string();
}

// A recovery removes the file `members`, and the next start writes it again.
bool AwaitsFirstStart(FileSystem& files, const fs::path& directory) {
  return !NamesWithPrefix(files, directory, kCopyPrefix).empty() &&
         !MayExist(files, directory / kMemberFileName);
}

absl::Status CheckNotMovedAside(FileSystem& files, const fs::path& directory) {
  const std::vector<std::string> names = NamesWithPrefix(files, directory, kCorruptDirectoryPrefix);
  if (names.empty() || MayExist(files, directory / "log.db")) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      directory.string(), ": has no log.db, because a repair has moved corrupt files to ",
      absl::StrJoin(names, ", "), ". In the data directory, run 'mv ", names.back(),
      "/*.db* .', and then 'lockstepctl recover' with --salvage"));
}

// Until a repair has reached the entry that added the node's new ID, the files that it moved aside may hold more.
absl::Status CheckCaughtUp(FileSystem& files, const fs::path& directory, NodeId node,
                           const raft::Membership& members) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::optional<JoinRecord> record,
                            ReadJoinRecord(files, directory));
  if (node < members.next_id || !record || record->aside.empty() ||
      !MayExist(files, directory / record->aside / "log.db")) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      directory.string(), ": a repair has not finished, so the files that it moved to ",
      record->aside,
      " may hold more data. In the data directory, run 'mkdir partial && mv *.db* partial && mv ",
      record->aside, "/*.db* .', and then 'lockstepctl recover' with --salvage --node-id ",
      record->repairs.value, ". To recover the incomplete data instead, move ", record->aside,
      " out of the data directory"));
}

absl::StatusOr<storage::Identity> FindIdentity(FileSystem& files, const RecoverOptions& options) {
  LOCKSTEP_RETURN_IF_ERROR(CheckNotMovedAside(files, options.data_dir));
  if (options.node == NodeId() && AwaitsFirstStart(files, options.data_dir)) {
    return absl::FailedPreconditionError(absl::StrCat(
        options.data_dir.string(),
        ": already recovered, and not started since: start the node. To recover it again first, "
        "give --node-id, and the name of the last recovery as --cluster-name"));
  }
  absl::StatusOr<storage::Identity> identity =
      IdentityOfDirectory(files, options.data_dir, options.cluster_name, options.node);
  if (identity.ok() && identity->cluster == ClusterIdFromName(options.new_cluster_name)) {
    return absl::FailedPreconditionError(
        absl::StrCat(options.data_dir.string(), ": already belongs to the cluster '",
                     options.new_cluster_name, "': choose another --new-cluster-name"));
  }
  return identity;
}

// REQUIRES: the databases are locked.
absl::Status CopyOld(FileSystem& files, const fs::path& directory, const fs::path& to) {
  LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, to));
  LOCKSTEP_RETURN_IF_ERROR(CopyOwnerAndMode(files, directory, to));
  LOCKSTEP_ASSIGN_OR_RETURN(std::vector<std::string> copied, DatabaseFileNames(files, directory));
  LOCKSTEP_ASSIGN_OR_RETURN(std::vector<std::string> databases, ValueFileNames(files, directory));
  databases.insert(databases.begin(), std::begin(kDatabases), std::end(kDatabases));
  for (const std::string& database : databases) {
    LOCKSTEP_RETURN_IF_ERROR(storage::CopyDatabase((directory / database).string(),
                                                   (to / database).string(), files.vfs()));
  }
  for (const char* name : kMetadataFiles) {
    if (MayExist(files, directory / name)) {
      LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadText(files, directory / name));
      LOCKSTEP_RETURN_IF_ERROR(ReplaceFile(files, to / name, text));
      copied.push_back(name);
    }
  }
  for (const std::string& name : copied) {
    if (MayExist(files, to / name)) {
      LOCKSTEP_RETURN_IF_ERROR(CopyOwnerAndMode(files, directory / name, to / name));
    }
  }
  return absl::OkStatus();
}

raft::Member NewMember(const RecoverOptions& options, Incarnation incarnation) {
  return {.incarnation = incarnation,
          .peer_address = options.peer_address,
          .client_address = options.client_address};
}

// A node that has joined takes its ID from the join record, so the record must name the new cluster.
absl::Status MakeJoinRecord(FileSystem& files, const RecoverOptions& options, NodeId node,
                            Incarnation incarnation) {
  const fs::path old = options.data_dir / kJoinRecordName;
  if (!MayExist(files, old)) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadText(files, old));
  JoinRecord record = ParseJoinRecord(text).value_or(JoinRecord());
  record.cluster = ClusterIdFromName(options.new_cluster_name);
  record.incarnation = incarnation;
  record.node = node;
  record.files_made = true;
  const fs::path staging = options.data_dir / kRecoveryStaging / kJoinRecordName;
  LOCKSTEP_RETURN_IF_ERROR(ReplaceFile(files, staging, ToText(record)));
  return CopyOwnerAndMode(files, old, staging);
}

using Locks = std::vector<std::unique_ptr<storage::Connection>>;

absl::Status LockDatabases(FileSystem& files, const fs::path& directory, Locks* locks) {
  for (const char* database : kDatabases) {
    if (MayExist(files, directory / database)) {
      LOCKSTEP_ASSIGN_OR_RETURN(
          auto lock, storage::LockDatabase((directory / database).string(), files.vfs()));
      locks->push_back(std::move(lock));
    }
  }
  return absl::OkStatus();
}

// Returns a name in `directory` that no earlier copy has.
absl::StatusOr<fs::path> NameOfCopy(const Host& host, const fs::path& directory) {
  for (Duration time = host.environment.UnixTime();; time = time + Milliseconds(1)) {
    const fs::path copy = directory / absl::StrCat(kCopyPrefix, FormatTimestamp(time));
    LOCKSTEP_ASSIGN_OR_RETURN(const bool is_taken, Exists(host.files, copy));
    if (!is_taken) {
      return copy;
    }
  }
}

// Renames the copy to the name in the marker, unless an earlier run has done so.
absl::Status KeepCopy(FileSystem& files, const fs::path& directory, const fs::path& copy) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_unfinished, Exists(files, directory / kUnfinishedCopy));
  return is_unfinished ? MoveFile(files, directory / kUnfinishedCopy, directory / copy.filename())
                       : absl::OkStatus();
}

// Adds the new files' locks to `locks` before the files become visible. REQUIRES: the old files are locked.
absl::Status PutInPlace(FileSystem& files, const fs::path& directory, Locks* locks) {
  const fs::path staging = directory / kRecoveryStaging;
  LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, staging));
  LOCKSTEP_RETURN_IF_ERROR(LockDatabases(files, staging, locks));
  for (const char* database : kDatabases) {
    if (!MayExist(files, staging / database)) {
      continue;  // it has been put in place
    }
    for (const char* suffix : storage::kSqliteSuffixes) {
      LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, directory / absl::StrCat(database, suffix)));
    }
    for (const char* suffix : storage::kContentSuffixes) {
      LOCKSTEP_RETURN_IF_ERROR(
          MoveFiles(files, {absl::StrCat(database, suffix)}, staging, directory));
    }
    LOCKSTEP_RETURN_IF_ERROR(MoveFile(files, staging / database, directory / database));
  }
  LOCKSTEP_RETURN_IF_ERROR(MoveFiles(files, {kJoinRecordName}, staging, directory));
  for (const char* name : kMetadataFiles) {
    if (name != std::string_view(kJoinRecordName)) {
      LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, directory / name));
    }
  }
  // Remove the marker last, and durably.
  LOCKSTEP_RETURN_IF_ERROR(
      MoveFile(files, directory / kRecoveryMarkerName, staging / kRecoveryMarkerName));
  RemoveAll(files, staging)
      .IgnoreError();  // the recovery is complete; the next one removes leftovers
  return absl::OkStatus();
}

// Corrupt values are dealt with later, so this is corruption of something else.
absl::Status Unsalvageable(const absl::Status& status) {
  return absl::IsDataLoss(status)
             ? absl::DataLossError(absl::StrCat(status.message(),
                                                "; --salvage cannot help with this: recover from "
                                                "another member, or restore a backup"))
             : status;
}

absl::StatusOr<storage::NodeFiles> LockOld(FileSystem& files, const RecoverOptions& options,
                                           const storage::Identity& identity) {
  absl::StatusOr<storage::NodeFiles> locked = storage::LockNodeFiles(
      options.data_dir.string(), files.vfs(), identity, storage::Expect::kFiles,
      storage::kPageBytesDefault, storage::Data::kIndex);
  LOCKSTEP_RETURN_IF_ERROR(Unsalvageable(locked.status()));
  return locked;
}

absl::StatusOr<storage::LastState> ReadOld(FileSystem& files, storage::NodeFiles* databases,
                                           NodeId node, const RecoverOptions& options) {
  absl::StatusOr<storage::LastState> old =
      storage::ReadLastState(databases, options.data_dir.string(), options.state_machine);
  LOCKSTEP_RETURN_IF_ERROR(Unsalvageable(old.status()));
  LOCKSTEP_RETURN_IF_ERROR(CheckCaughtUp(files, options.data_dir, node, old->members));
  old->skip = options.skip.value_or(kv::SkipSource());
  const storage::Losses& losses = old->losses;
  if (losses.empty() || options.salvage) {
    return old;
  }
  return absl::DataLossError(absl::StrCat(
      options.data_dir.string(), ": corrupt values in state.db or its value files affect ",
      losses.lost.size() + losses.uncertain.size(), " of its keys, such as ",
      Quoted(*(losses.lost.empty() ? losses.uncertain : losses.lost).begin()),
      ". Recover from another member, or run 'lockstepctl recover' with --salvage, which lists "
      "them and keeps all other keys"));
}

absl::Status WriteLosses(FileSystem& files, const fs::path& copy, const storage::Losses& losses) {
  if (losses.empty()) {
    return absl::OkStatus();
  }
  std::string text;
  for (const auto& [label, keys] :
       {std::pair(+kLostLabel, &losses.lost), std::pair(+kUncertainLabel, &losses.uncertain)}) {
    for (const std::string& key : *keys) {
      absl::StrAppend(&text, label, " ", absl::CEscape(key), "\n");
    }
  }
  LOCKSTEP_RETURN_IF_ERROR(ReplaceFile(files, copy / kLossesName, text));
  return CopyOwnerAndMode(files, copy / "state.db", copy / kLossesName);
}

void ReportProgress(const RecoverOptions& options, const std::string& step) {
  if (options.progress) {
    options.progress(step);
  }
}

}  // namespace

absl::StatusOr<RecoverPlan> PlanRecovery(FileSystem& files, const RecoverOptions& options) {
  RecoverPlan plan;
  LOCKSTEP_ASSIGN_OR_RETURN(plan.unfinished,
                            ReadText(files, options.data_dir / kRecoveryMarkerName));
  if (!plan.unfinished.empty()) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool is_unfinished,
                              Exists(files, options.data_dir / kUnfinishedCopy));
    const fs::path copy =
        is_unfinished ? options.data_dir / kUnfinishedCopy : fs::path(plan.unfinished);
    LOCKSTEP_ASSIGN_OR_RETURN(const std::string members, ReadText(files, copy / "members"));
    const std::optional<MemberFile> known = ParseMemberFile(members);
    plan.node = options.node == NodeId() && known ? known->node : options.node;
    plan.had_joined = MayExist(files, copy / kJoinRecordName);
    return plan;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const storage::Identity identity, FindIdentity(files, options));
  LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeFiles databases, LockOld(files, options, identity));
  LOCKSTEP_ASSIGN_OR_RETURN(const storage::LastState old,
                            ReadOld(files, &databases, identity.node, options));
  plan.node = identity.node;
  plan.had_joined = MayExist(files, options.data_dir / kJoinRecordName);
  plan.members = old.members;
  plan.last = old.last;
  plan.applied = old.applied;
  plan.held = old.image.summary;
  plan.summary = storage::BeginningOf(old, plan.node, NewMember(options, {1})).summary;
  plan.keys = old.keys;
  plan.losses = old.losses;
  return plan;
}

absl::StatusOr<fs::path> Recover(const Host& host, const RecoverOptions& options) {
  const fs::path& directory = options.data_dir;
  FileSystem& files = host.files;
  const std::unique_ptr<DirectoryLock> lock = files.TryLockDirectory(directory);
  if (lock == nullptr) {
    return absl::UnavailableError(absl::StrCat(directory.string(), ": in use by another process"));
  }
  // Closed last, because closing a connection to the old files may delete a write-ahead log by name.
  Locks locks;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string marker,
                            ReadText(files, directory / kRecoveryMarkerName));
  if (!marker.empty()) {
    Locks old;
    LOCKSTEP_RETURN_IF_ERROR(LockDatabases(files, directory, &old));
    LOCKSTEP_RETURN_IF_ERROR(KeepCopy(files, directory, marker));
    LOCKSTEP_RETURN_IF_ERROR(PutInPlace(files, directory, &locks));
    return fs::path(marker);
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const storage::Identity identity, FindIdentity(files, options));
  ReportProgress(options, "reading the old files");
  // The copy of the old files must not depend on a wal-dir.
  LOCKSTEP_ASSIGN_OR_RETURN(
      storage::NodeFiles databases,
      LockAndMoveLogBack(files, directory, {}, [&] { return LockOld(files, options, identity); }));
  LOCKSTEP_ASSIGN_OR_RETURN(storage::LastState old,
                            ReadOld(files, &databases, identity.node, options));
  if (!options.skip) {
    old.skip = SkipSourceOf(host.environment);
  }
  // Remove the leftovers of an interrupted run first: their space may be needed.
  const fs::path staging = directory / kRecoveryStaging;
  LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, staging));
  LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, directory / kUnfinishedCopy));
  LOCKSTEP_ASSIGN_OR_RETURN(const fs::path copy, NameOfCopy(host, directory));
  ReportProgress(options, absl::StrCat("copying them to ", copy.string()));
  LOCKSTEP_RETURN_IF_ERROR(CopyOld(files, directory, directory / kUnfinishedCopy));
  LOCKSTEP_RETURN_IF_ERROR(WriteLosses(files, directory / kUnfinishedCopy, old.losses));

  ReportProgress(options, "writing the new files");
  LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, staging));
  const Incarnation incarnation = GenerateIncarnation(host.environment);
  LOCKSTEP_RETURN_IF_ERROR(
      storage::MakeFilesOf(old, {ClusterIdFromName(options.new_cluster_name), identity.node},
                           NewMember(options, incarnation), staging.string(), files.vfs()));
  for (const char* database : kDatabases) {
    LOCKSTEP_RETURN_IF_ERROR(CopyOwnerAndMode(files, directory / database, staging / database));
    for (const char* suffix : storage::kContentSuffixes) {
      const std::string content = absl::StrCat(database, suffix);
      if (MayExist(files, staging / content)) {
        LOCKSTEP_RETURN_IF_ERROR(CopyOwnerAndMode(files, directory / database, staging / content));
      }
    }
  }
  LOCKSTEP_RETURN_IF_ERROR(MakeJoinRecord(files, options, identity.node, incarnation));

  ReportProgress(options, "moving them into place");
  LOCKSTEP_RETURN_IF_ERROR(ReplaceFile(files, directory / kRecoveryMarkerName, copy.string()));
  LOCKSTEP_RETURN_IF_ERROR(KeepCopy(files, directory, copy));
  LOCKSTEP_RETURN_IF_ERROR(PutInPlace(files, directory, &locks));
  ReportProgress(options, "done");
  return copy;
}

absl::StatusOr<storage::Losses> ReadLosses(FileSystem& files, const fs::path& copy) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadText(files, copy / kLossesName));
  const std::vector<std::string> lines = absl::StrSplit(text, '\n', absl::SkipEmpty());
  storage::Losses losses;
  for (const std::string& line : lines) {
    const std::pair<std::string, std::string> fields =
        absl::StrSplit(line, absl::MaxSplits(' ', 1));
    std::string key;
    if ((fields.first != kLostLabel && fields.first != kUncertainLabel) ||
        !absl::CUnescape(fields.second, &key)) {
      return absl::DataLossError(
          absl::StrCat((copy / kLossesName).string(), ": invalid line ", Quoted(line)));
    }
    (fields.first == kLostLabel ? losses.lost : losses.uncertain).insert(std::move(key));
  }
  return losses;
}

}  // namespace lockstep::server
