#include "server/node/datadir/recover.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <iterator>
#include <memory>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/sealed_text.h"
#include "server/node/membership/join.h"
#include "server/shell/os/read_file.h"
#include "storage/database_file.h"
#include "storage/node_store.h"
#include "storage/recovery.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

constexpr char kNewFolder[] = "recovered.new";
constexpr char kCopyPrefix[] = "before-recovery-";
constexpr const char* kDatabases[] = {"log.db", "state.db"};
// Of the old cluster, and of no use to the new one.
constexpr const char* kNotes[] = {kJoinRecordName, "members", "forming", kDivergedName,
                                  kMemberLinkName};

absl::Status FolderError(const std::string& failure) {
  return failure.empty() ? absl::OkStatus() : absl::FailedPreconditionError(failure);
}

// A failure of the system's, with the path in it.
absl::Status SystemError(const fs::path& path, const char* doing) {
  const std::error_code error(errno, std::generic_category());
  return absl::InternalError(absl::StrCat(path.string(), ": ", doing, ": ", error.message()));
}

// Whoever runs this need not be who runs the node.
absl::Status MakeLike(const fs::path& model, const fs::path& path) {
  struct stat wanted = {};
  struct stat found = {};
  if (stat(model.c_str(), &wanted) != 0) {
    return SystemError(model, "looking for its owner");
  }
  if (stat(path.c_str(), &found) != 0) {
    return SystemError(path, "looking for its owner");
  }
  const bool same = wanted.st_uid == found.st_uid && wanted.st_gid == found.st_gid;
  if (!same && chown(path.c_str(), wanted.st_uid, wanted.st_gid) != 0) {
    return SystemError(path, absl::StrCat("giving it to user ", wanted.st_uid, ", whose ",
                                          model.string(), " is: run this as root or as that user")
                                 .c_str());
  }
  return chmod(path.c_str(), wanted.st_mode & 07777) == 0 ? absl::OkStatus()
                                                          : SystemError(path, "setting its mode");
}

// Empty only if there is no such file, or it is empty.
absl::StatusOr<std::string> ReadText(const fs::path& path) {
  return MayExist(path) ? ReadFile(path.string()) : std::string();
}

// A recovery removes the file `members`, and the next start writes it again.
bool AwaitsFirstStart(const fs::path& folder) {
  std::error_code error;
  for (fs::directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error)) {
    if (entry->path().filename().string().starts_with(kCopyPrefix)) {
      return !MayExist(folder / kMemberFileName);
    }
  }
  return false;
}

absl::StatusOr<storage::Identity> FindIdentity(const RecoverOptions& options) {
  if (options.node == NodeId() && AwaitsFirstStart(options.data_dir)) {
    return absl::FailedPreconditionError(absl::StrCat(
        options.data_dir.string(),
        ": already recovered, and not started since: start the node. To recover it again first, "
        "give --node-id, and the name of the last recovery as --cluster-name"));
  }
  absl::StatusOr<storage::Identity> identity =
      IdentityOfFolder(options.data_dir, options.cluster_name, options.node);
  if (identity.ok() && identity->cluster == ClusterIdFromName(options.new_cluster_name)) {
    return absl::FailedPreconditionError(
        absl::StrCat(options.data_dir.string(), ": of the cluster '", options.new_cluster_name,
                     "' already: the new one needs another name"));
  }
  return identity;
}

// REQUIRES: the databases are locked.
absl::Status CopyOld(const fs::path& folder, const fs::path& to) {
  LOCKSTEP_RETURN_IF_ERROR(FolderError(MakeFolder(to)));
  LOCKSTEP_RETURN_IF_ERROR(MakeLike(folder, to));
  std::vector<std::string> copied;
  for (const char* database : kDatabases) {
    LOCKSTEP_RETURN_IF_ERROR(
        storage::CopyDatabase((folder / database).string(), (to / database).string(), ""));
    copied.push_back(database);
    for (const char* suffix : storage::kCompanionSuffixes) {
      copied.push_back(absl::StrCat(database, suffix));
    }
  }
  for (const char* note : kNotes) {
    if (MayExist(folder / note)) {
      LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadText(folder / note));
      LOCKSTEP_RETURN_IF_ERROR(FolderError(ReplaceFile(to / note, text)));
      copied.push_back(note);
    }
  }
  for (const std::string& name : copied) {
    if (MayExist(to / name)) {
      LOCKSTEP_RETURN_IF_ERROR(MakeLike(folder / name, to / name));
    }
  }
  return absl::OkStatus();
}

raft::Member NewMember(const RecoverOptions& options, Incarnation incarnation) {
  return {.incarnation = incarnation,
          .peer_address = options.peer_address,
          .client_address = options.client_address};
}

// A node that had joined is started without a number: its record has it, and must be of the new
// cluster.
absl::Status MakeJoinRecord(const RecoverOptions& options, NodeId node, Incarnation incarnation) {
  const fs::path old = options.data_dir / kJoinRecordName;
  if (!MayExist(old)) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadText(old));
  JoinRecord record = ParseJoinRecord(text).value_or(JoinRecord());
  record.cluster = ClusterIdFromName(options.new_cluster_name);
  record.incarnation = incarnation;
  record.node = node;
  record.files_made = true;
  const fs::path fresh = options.data_dir / kNewFolder / kJoinRecordName;
  LOCKSTEP_RETURN_IF_ERROR(FolderError(ReplaceFile(fresh, ToText(record))));
  return MakeLike(old, fresh);
}

using Locks = std::vector<std::unique_ptr<storage::Connection>>;

absl::Status LockDatabases(const fs::path& folder, Locks* locks) {
  for (const char* database : kDatabases) {
    if (MayExist(folder / database)) {
      LOCKSTEP_ASSIGN_OR_RETURN(auto lock, storage::LockDatabase((folder / database).string(), ""));
      locks->push_back(std::move(lock));
    }
  }
  return absl::OkStatus();
}

// The new files are locked, by `locks`, before anybody can find them. REQUIRES: the old ones are.
absl::Status PutInPlace(const fs::path& folder, Locks* locks) {
  const fs::path fresh = folder / kNewFolder;
  LOCKSTEP_RETURN_IF_ERROR(FolderError(MakeFolder(fresh)));
  LOCKSTEP_RETURN_IF_ERROR(LockDatabases(fresh, locks));
  for (const char* database : kDatabases) {
    if (!MayExist(fresh / database)) {
      continue;  // it has been put in place
    }
    for (const char* suffix : storage::kSqliteSuffixes) {
      LOCKSTEP_RETURN_IF_ERROR(FolderError(RemoveAll(folder / absl::StrCat(database, suffix))));
    }
    for (const char* suffix : storage::kContentSuffixes) {
      const std::string name = absl::StrCat(database, suffix);
      if (MayExist(fresh / name)) {
        LOCKSTEP_RETURN_IF_ERROR(FolderError(MoveFile(fresh / name, folder / name)));
      }  // else there is none, or it is in place already
    }
    LOCKSTEP_RETURN_IF_ERROR(FolderError(MoveFile(fresh / database, folder / database)));
  }
  if (MayExist(fresh / kJoinRecordName)) {
    LOCKSTEP_RETURN_IF_ERROR(
        FolderError(MoveFile(fresh / kJoinRecordName, folder / kJoinRecordName)));
  }
  for (const char* note : kNotes) {
    if (note != std::string_view(kJoinRecordName)) {
      LOCKSTEP_RETURN_IF_ERROR(FolderError(RemoveAll(folder / note)));
    }
  }
  // Last, and durably: from now on nothing is left to be finished.
  LOCKSTEP_RETURN_IF_ERROR(FolderError(MoveFile(folder / kRecoveryName, fresh / kRecoveryName)));
  static_cast<void>(RemoveAll(fresh));  // the recovery is complete; the next one removes leftovers
  return absl::OkStatus();
}

absl::StatusOr<storage::NodeFiles> LockOld(const RecoverOptions& options,
                                           const storage::Identity& identity) {
  return storage::LockNodeFiles(options.data_dir.string(), "", identity);
}

void Tell(const RecoverOptions& options, const std::string& doing) {
  if (options.progress) {
    options.progress(doing);
  }
}

bool HadJoined(const fs::path& folder) { return MayExist(folder / kJoinRecordName); }

}  // namespace

absl::StatusOr<RecoverPlan> PlanRecovery(const RecoverOptions& options) {
  RecoverPlan plan;
  LOCKSTEP_ASSIGN_OR_RETURN(plan.unfinished, ReadText(options.data_dir / kRecoveryName));
  if (!plan.unfinished.empty()) {
    const fs::path copy = plan.unfinished;
    LOCKSTEP_ASSIGN_OR_RETURN(const std::string members, ReadText(copy / "members"));
    const std::optional<MemberFile> known = ParseMemberFile(members);
    plan.node = options.node == NodeId() && known ? known->node : options.node;
    plan.had_joined = HadJoined(copy);
    return plan;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const storage::Identity identity, FindIdentity(options));
  LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeFiles files, LockOld(options, identity));
  LOCKSTEP_ASSIGN_OR_RETURN(const storage::LastState old,
                            storage::ReadLastState(&files, options.data_dir.string()));
  plan.node = identity.node;
  plan.had_joined = HadJoined(options.data_dir);
  plan.members = old.members;
  plan.last = old.last;
  plan.applied = old.applied;
  plan.held = old.image.summary;
  plan.summary = storage::BeginningOf(old, plan.node, NewMember(options, {1})).summary;
  plan.keys = old.keys;
  return plan;
}

absl::StatusOr<fs::path> Recover(const RecoverOptions& options) {
  const fs::path& folder = options.data_dir;
  const FolderLock lock(folder);
  if (!lock.held()) {
    return absl::UnavailableError(absl::StrCat(folder.string(), ": another process changes it"));
  }
  // Closed last: a connection to the old files may take away a write-ahead log by its name.
  Locks locks;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string note, ReadText(folder / kRecoveryName));
  if (!note.empty()) {
    Locks old;
    LOCKSTEP_RETURN_IF_ERROR(LockDatabases(folder, &old));
    LOCKSTEP_RETURN_IF_ERROR(PutInPlace(folder, &locks));
    return fs::path(note);
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const storage::Identity identity, FindIdentity(options));
  Tell(options, "reading the old files");
  LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeFiles files, LockOld(options, identity));
  LOCKSTEP_ASSIGN_OR_RETURN(const storage::LastState old,
                            storage::ReadLastState(&files, folder.string()));
  const fs::path copy =
      folder / absl::StrCat(kCopyPrefix,
                            absl::FormatTime("%Y%m%dT%H%M%E3SZ", absl::Now(), absl::UTCTimeZone()));
  Tell(options, absl::StrCat("copying them to ", copy.string()));
  LOCKSTEP_RETURN_IF_ERROR(CopyOld(folder, copy));

  Tell(options, "making the new files");
  const fs::path fresh = folder / kNewFolder;
  LOCKSTEP_RETURN_IF_ERROR(FolderError(RemoveAll(fresh)));
  LOCKSTEP_RETURN_IF_ERROR(FolderError(MakeFolder(fresh)));
  const Incarnation incarnation = DrawIncarnation();
  LOCKSTEP_RETURN_IF_ERROR(
      storage::MakeFilesOf(old, {ClusterIdFromName(options.new_cluster_name), identity.node},
                           NewMember(options, incarnation), fresh.string(), ""));
  for (const char* database : kDatabases) {
    LOCKSTEP_RETURN_IF_ERROR(MakeLike(folder / database, fresh / database));
    for (const char* suffix : storage::kContentSuffixes) {
      const std::string content = absl::StrCat(database, suffix);
      if (MayExist(fresh / content)) {
        LOCKSTEP_RETURN_IF_ERROR(MakeLike(folder / database, fresh / content));
      }
    }
  }
  LOCKSTEP_RETURN_IF_ERROR(MakeJoinRecord(options, identity.node, incarnation));

  Tell(options, "putting them in place");
  LOCKSTEP_RETURN_IF_ERROR(FolderError(ReplaceFile(folder / kRecoveryName, copy.string())));
  LOCKSTEP_RETURN_IF_ERROR(PutInPlace(folder, &locks));
  Tell(options, "done");
  return copy;
}

}  // namespace lockstep::server
