#include "server/node/datadir/member_directory.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "server/node/base/contact.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/member_link.h"
#include "server/node/datadir/restore.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/records.h"
#include "server/node/etcd_files/restored_wal.h"
#include "storage/sqlite/database_file.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;
using etcd_files::RestoredCluster;

// Relative to a data directory.
constexpr char kEtcdDatabasePath[] = "member/snap/db";

// ---- Import
//
// Imports the member/ directory that `etcdutl snapshot restore` has written. As in etcd, the members and the
// cluster ID come from that directory, not from the --initial-* flags.

// Returns the index of the last entry that etcd has applied to `database`.
absl::StatusOr<std::uint64_t> ReadConsistentIndex(FileSystem& files, const fs::path& database) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader, bolt::Reader::Open(files, database));
  std::uint64_t applied = 0;
  LOCKSTEP_RETURN_IF_ERROR(
      reader.Walk(etcd_files::kMetaBucket, [&](std::string_view key, std::string_view value) {
        if (key == etcd_files::kConsistentIndex) {
          applied = etcd_files::ReadBigEndian(value).value_or(0);
        }
        return absl::OkStatus();
      }));
  return applied;
}

fs::path WalDirectory(FileSystem& files, const Settings& settings) {
  const fs::path inside = fs::path(settings.data_dir) / kEtcdMemberDirectory / "wal";
  return settings.wal_dir.empty() || MayExist(files, inside) ? inside : fs::path(settings.wal_dir);
}

absl::StatusOr<std::string> PeerAddressOf(const RestoredCluster::Member& member,
                                          const Settings& settings) {
  if (member.peer_urls.empty() || member.name.empty() ||
      member.name.find_first_of("=,") != std::string::npos) {
    return absl::FailedPreconditionError(absl::StrCat("the restored member '", member.name,
                                                      "' must have a plain name and a peer URL"));
  }
  std::vector<Url> urls;
  for (const std::string& text : member.peer_urls) {
    LOCKSTEP_ASSIGN_OR_RETURN(urls.emplace_back(), ParseUrl(text));
  }
  const Url& url = ChoosePeerUrl(urls);
  if (url.is_encrypted && !member.is_local && !settings.peers_use_tls()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the restored peer URL ", url.ToString(), " needs TLS, but --listen-peer-urls is http"));
  }
  return url.address.ToString();
}

// Returns the options for importing member/, and changes nothing. Fails unless member/ is a complete restore: once etcd
// has run on it, its database may lack writes that are only in the WAL. REQUIRES: settings.etcd is set.
absl::StatusOr<RestoreOptions> PlanEtcdImport(FileSystem& files, const Settings& settings) {
  LOCKSTEP_ASSIGN_OR_RETURN(const RestoredCluster cluster,
                            etcd_files::ReadRestoredWal(files, WalDirectory(files, settings)));
  const fs::path database = fs::path(settings.data_dir) / kEtcdDatabasePath;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t applied, ReadConsistentIndex(files, database));
  // A restored database has applied one entry for each member.
  if (applied != cluster.members.size()) {
    return absl::FailedPreconditionError(
        absl::StrCat(database.string(), ": does not match the WAL of the restore"));
  }
  // Node IDs follow the order of the peer addresses, as in a new cluster.
  std::map<std::string, RestoredCluster::Member> by_address;
  for (const RestoredCluster::Member& member : cluster.members) {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::string address, PeerAddressOf(member, settings));
    if (!by_address.emplace(address, member).second) {
      return absl::FailedPreconditionError(absl::StrCat("two restored members are at ", address));
    }
  }
  RestoreOptions plan;
  plan.data_dir = settings.data_dir;
  plan.identity.cluster = {
      std::max<std::uint64_t>(cluster.id & INT64_MAX, 1)};  // ours have 63 bits
  plan.checks_hash = false;
  plan.caller_holds_lock = true;
  for (const auto& [address, member] : by_address) {
    const NodeId id = plan.members.next_id;
    plan.members.next_id = id.Next();
    plan.members.members[id] = {.voter = true,
                                .peer_address = address,
                                .client_address = ToText(Contact{.name = member.name, .urls = {}})};
    if (member.is_local) {
      plan.identity.node = id;
    }
  }
  return plan;
}

// Writes the node's files, and leaves member/ as it is. REQUIRES: the caller holds the lock of the data directory.
absl::Status ImportFromEtcd(const Host& host, const RestoreOptions& plan, EventLog* log) {
  const fs::path database = plan.data_dir / kEtcdDatabasePath;
  LOCKSTEP_ASSIGN_OR_RETURN(const Restored restored, RestoreFromEtcd(host, database, plan));
  log->Write(LogLevel::kInfo, "taken-over",
             {Field("from", database.string()), Field("revision", restored.revision),
              Field("keys", restored.keys), Field("leases", restored.leases),
              Field("members", raft::ToText(plan.members))});
  if (!restored.warning.empty()) {
    log->Write(LogLevel::kWarning, "restored-key-too-long", {Field("reason", restored.warning)});
  }
  return absl::OkStatus();
}

// ---- The table

constexpr char kOnOtherVolume[] =
    "it is, or its snap/ is, a symbolic link or a mount point, but Lockstep creates its files "
    "beside "
    "member/, and cannot move them to another volume: make the volume the data directory itself";

absl::Status PathError(const fs::path& path, const std::string& cause) {
  return absl::FailedPreconditionError(absl::StrCat(path.string(), ": ", cause));
}

// Describes the contents of member/. Empty directories are ignored.
struct MemberContents {
  std::uint64_t placeholder = 0;  // the placeholder's ID; 0 if member/ is not a placeholder
  bool has_etcd_files = false;
  Duration modified;  // of the newest etcd file
};

// Adds the files below `directory` to `contents`, except those in `own`.
absl::Status FindEtcdFiles(FileSystem& files, const fs::path& directory,
                           const std::vector<fs::path>& own, MemberContents* contents) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.ListDirectory(directory));
  for (const std::string& name : names) {
    const fs::path path = directory / name;
    if (std::find(own.begin(), own.end(), path) != own.end()) {
      continue;
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const FileInfo entry, files.StatLink(path));
    if (entry.type == FileType::kDirectory) {
      LOCKSTEP_RETURN_IF_ERROR(FindEtcdFiles(files, path, own, contents));
      continue;
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const FileInfo target, files.Stat(path));
    contents->has_etcd_files = true;
    contents->modified = std::max(contents->modified, target.modified);
  }
  return absl::OkStatus();
}

absl::StatusOr<MemberContents> InspectMember(FileSystem& files, const fs::path& member) {
  MemberContents contents;
  // A dangling symbolic link is an error, not a deletion: its volume may not be mounted.
  if (absl::IsNotFound(files.StatLink(member).status())) {
    return contents;
  }
  const fs::path file = member / kPlaceholderFile;
  LOCKSTEP_ASSIGN_OR_RETURN(const MemberLink placeholder, ReadLink(files, file));
  std::vector<fs::path> own = {file.string() + ".new",  // left by a crash in ReplaceFile()
                               member.parent_path() / kInsideMember};
  if (placeholder.id != 0) {
    own.push_back(file);
  }
  LOCKSTEP_RETURN_IF_ERROR(FindEtcdFiles(files, member, own, &contents));
  contents.placeholder = contents.has_etcd_files ? 0 : placeholder.id;
  return contents;
}

// log.db is moved first, so that no release starts on an incomplete set of files.
absl::StatusOr<std::vector<std::string>> NodeFileNames(FileSystem& files,
                                                       const fs::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(std::vector<std::string> names, DatabaseFileNames(files, directory));
  names.insert(names.end(),
               {kDivergedName, kBootstrapFileName, kBootstrapChecksumsName, kMemberFileName,
                kJoinRecordName, kSuspectName, kCleanStopName, kPeerSecretName});
  // The join record may name a directory with the files from before a repair.
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> all, files.ListDirectory(directory));
  std::ranges::copy_if(all, std::back_inserter(names), [](const std::string& name) {
    return name.starts_with(kCorruptDirectoryPrefix);
  });
  return names;
}

// Other errors do not count: corrupt files are a reason to restore.
absl::Status CheckNotRunning(FileSystem& files, const fs::path& directory) {
  if (!MayExist(files, directory / "log.db")) {
    return absl::OkStatus();
  }
  const absl::Status lock =
      storage::LockDatabase((directory / "log.db").string(), files.vfs()).status();
  return absl::IsUnavailable(lock) ? lock : absl::OkStatus();
}

// After a power cut, a file may have both names, and a rename then does nothing.
absl::Status MoveNodeFiles(FileSystem& files, const std::vector<std::string>& names,
                           const fs::path& from, const fs::path& to) {
  for (const std::string& name : names) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool exists, Exists(files, from / name));
    if (exists) {
      LOCKSTEP_RETURN_IF_ERROR(MoveFile(files, from / name, to / name));
      LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, from / name));
    }
  }
  return absl::OkStatus();
}

// Installers check for wal/ to learn whether a member has data.
absl::Status MakeEtcdDirectories(FileSystem& files, const fs::path& root) {
  LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, root / kEtcdDatabasePath));
  return MakeDirectories(files, root / kEtcdMemberDirectory / "wal");
}

// REQUIRES: `root` is locked, and has kMovingInsideMember.
absl::Status MoveRestIntoMember(FileSystem& files, const fs::path& root) {
  const fs::path placeholder = root / kEtcdMemberDirectory / kPlaceholderFile;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names, NodeFileNames(files, root));
  LOCKSTEP_RETURN_IF_ERROR(MoveNodeFiles(files, names, root, root / kMovingInsideMember));
  for (const fs::path& path :
       {root / kMemberLinkName, root / kMemberStampName, placeholder,
        fs::path(placeholder.string() + ".new"), root / kMovingInsideMember / kMemberLinkName}) {
    LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, path));
  }
  return MoveFile(files, root / kMovingInsideMember, root / kInsideMember);
}

absl::StatusOr<bool> IsMemberOnOtherVolume(FileSystem& files, const fs::path& member) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_member, IsLinkOrMountPoint(files, member));
  return is_member ? true : IsLinkOrMountPoint(files, member / "snap");
}

// The rows of the table for files inside member/. REQUIRES: `root` is locked.
absl::Status CheckInsideMember(FileSystem& files, const fs::path& root) {
  const fs::path member = root / kEtcdMemberDirectory;
  LOCKSTEP_ASSIGN_OR_RETURN(const MemberContents contents, InspectMember(files, member));
  if (contents.has_etcd_files) {
    return PathError(
        member,
        "it has files of etcd beside Lockstep's. To restore, replace all of it with "
        "the output of 'etcdutl snapshot restore'. Otherwise move snap/ and wal/ out of it");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_interrupted, IsRestoreInterrupted(files, root));
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names, DatabaseFileNames(files, root));
  for (const std::string& name : names) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool exists, Exists(files, root / name));
    if (exists && !is_interrupted) {
      return PathError(root, absl::StrCat("holds a node's files, such as ", name,
                                          ", and so does member/: move one of the two sets away"));
    }
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckStamp(files, root / kInsideMember));
  // An earlier member/ was put back, after a start without it that had no data yet.
  LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, root / kJoinRecordName));
  LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, root / kMemberFileName));
  return DiscardUnfinishedRestore(files, root);
}

// The other rows. REQUIRES: the data directory is locked while this lives.
class MemberDirectory {
 public:
  MemberDirectory(const Host& host, const Settings& settings, EventLog* log)
      : host_(host),
        files_(host.files),
        settings_(settings),
        log_(*log),
        root_(settings.data_dir),
        member_(root_ / kEtcdMemberDirectory),
        link_(root_ / kMemberLinkName) {}

  absl::Status Follow() {
    LOCKSTEP_ASSIGN_OR_RETURN(const MemberLink link, ReadValidLink());
    LOCKSTEP_ASSIGN_OR_RETURN(const bool has_unlinked_data, link.id == 0 ? HasData() : false);
    if (has_unlinked_data && !settings_.etcd) {
      return absl::OkStatus();
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const MemberContents contents, InspectMember(files_, member_));
    if (contents.placeholder != 0 && MayExist(files_, AsideOf(contents.placeholder) / "log.db") &&
        contents.placeholder != link.id) {
      return Refuse(absl::StrCat("it belongs to the data in ",
                                 AsideOf(contents.placeholder).string(),
                                 ", which can be used as a data-dir"));
    }
    // INVARIANT 4.
    LOCKSTEP_ASSIGN_OR_RETURN(const bool is_on_other_volume,
                              IsMemberOnOtherVolume(files_, member_));
    if (settings_.etcd && is_on_other_volume) {
      const bool keeps_data = has_unlinked_data || (link.id != 0 && IsUnchanged(link, contents));
      if (!keeps_data) {
        return Refuse(kOnOtherVolume);
      }
      log_.Write(LogLevel::kWarning, "member-directory-not-used",
                 {Field("reason", kOnOtherVolume)});
    }
    if (has_unlinked_data) {
      return contents.has_etcd_files ? KeepUnlinkedData(contents, is_on_other_volume)
                                     : absl::OkStatus();
    }
    if (IsUnchanged(link, contents)) {
      return absl::OkStatus();
    }
    if (!settings_.etcd) {
      return Refuse("it was restored, replaced or deleted, which only 'lockstepd etcd' acts on");
    }
    if (contents.has_etcd_files) {
      return Import(link);
    }
    if (contents.placeholder != 0) {
      return Refuse(
          "it is a placeholder of release 0.5 or earlier, which holds no data and is no backup. "
          "Restore a snapshot, or delete member/ to start empty");
    }
    return SetAside(link);
  }

 private:
  fs::path AsideOf(std::uint64_t id) const { return root_ / absl::StrCat("replaced-", id); }

  static bool IsUnchanged(MemberLink link, const MemberContents& contents) {
    return !contents.has_etcd_files && contents.placeholder == link.id && !link.moving;
  }

  // A node that is still waiting to join has promised nothing.
  absl::StatusOr<bool> HasData() const {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool has_record, Exists(files_, root_ / kJoinRecordName));
    if (has_record) {
      LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadFile(files_, root_ / kJoinRecordName));
      const std::optional<JoinRecord> record = ParseJoinRecord(text);
      if (!record || record->repairs != NodeId() || record->files_made) {
        return true;
      }
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const bool is_interrupted, IsRestoreInterrupted(files_, root_));
    LOCKSTEP_ASSIGN_OR_RETURN(const bool has_log, Exists(files_, root_ / "log.db"));
    LOCKSTEP_ASSIGN_OR_RETURN(const bool has_state, Exists(files_, root_ / "state.db"));
    return !is_interrupted && (has_log || has_state);
  }

  absl::Status Refuse(const std::string& cause) const {
    std::string text = cause;
    if (HasData().value_or(false)) {
      absl::StrAppend(&text, ". To continue with the data in ", root_.string(),
                      " instead, move member/ out of it",
                      MayExist(files_, link_) ? absl::StrCat(" and delete ", link_.string()) : "");
    }
    return PathError(member_, text);
  }

  // INVARIANT 2.
  absl::StatusOr<MemberLink> ReadValidLink() const {
    LOCKSTEP_ASSIGN_OR_RETURN(const MemberLink link, ReadLink(files_, link_));
    if (link.id != 0) {
      LOCKSTEP_ASSIGN_OR_RETURN(const bool rolled_back, LastRanOlderRelease(files_, root_));
      if (!rolled_back) {
        return link;
      }
    }
    LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files_, link_));
    return MemberLink();
  }

  // Release 0.2 did not record what it imported, but it wrote `members` and `join` right afterwards. File times
  // only choose between keeping the data and refusing to start.
  absl::Status KeepUnlinkedData(const MemberContents& contents, bool is_on_other_volume) {
    const absl::StatusOr<FileInfo> record = files_.Stat(
        root_ / (MayExist(files_, root_ / kJoinRecordName) ? kJoinRecordName : kMemberFileName));
    if (!record.ok() || contents.modified > record->modified) {
      return Refuse(
          "it was written after this node's data was created, and either may be the newer one. To "
          "restore from it, move it into an empty data directory");
    }
    const absl::Status etcd = bolt::Reader::Open(files_, root_ / kEtcdDatabasePath).status();
    if (absl::IsUnavailable(etcd)) {
      return etcd;
    }
    LOCKSTEP_RETURN_IF_ERROR(CheckNotRunning(files_, root_));
    return is_on_other_volume ? absl::OkStatus() : RetireMember(/*is_imported=*/false);
  }

  absl::Status RetireMember(bool is_imported) {
    const fs::path stale =
        root_ / absl::StrCat("stale-member-", GenerateIncarnation(host_.environment).value);
    LOCKSTEP_RETURN_IF_ERROR(files_.Rename(member_, stale));
    LOCKSTEP_RETURN_IF_ERROR(files_.SyncDirectory(root_));
    if (is_imported) {
      return RemoveAll(files_, stale);
    }
    log_.Write(LogLevel::kWarning, "member-directory-stale",
               {Field("reason", "member/ is older than this node's data, and is not used"),
                Field("moved_to", stale.string())});
    return absl::OkStatus();
  }

  absl::Status Import(MemberLink link) {
    const absl::StatusOr<RestoreOptions> plan = PlanEtcdImport(files_, settings_);
    if (!plan.ok()) {
      return Refuse(absl::StrCat("cannot be imported (", std::string(plan.status().message()),
                                 "). Give the restore's --wal-dir if it had one, or replace all of "
                                 "it with the output of 'etcdutl snapshot "
                                 "restore', or create a new data "
                                 "directory with 'lockstepctl snapshot restore'"));
    }
    LOCKSTEP_RETURN_IF_ERROR(SetAside(link));
    LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files_, root_ / kJoinRecordName));  // see HasData()
    LOCKSTEP_RETURN_IF_ERROR(ImportFromEtcd(host_, *plan, &log_));
    return RetireMember(/*is_imported=*/true);
  }

  absl::Status SetAside(MemberLink link) {
    if (link.id == 0) {
      return absl::OkStatus();
    }
    const fs::path aside = AsideOf(link.id);
    LOCKSTEP_RETURN_IF_ERROR(CheckNotRunning(files_, root_));
    // Only if older files were copied back into the data directory.
    if (!link.moving && MayExist(files_, aside / "log.db")) {
      return PathError(aside, "holds other data of this node: move it elsewhere");
    }
    LOCKSTEP_RETURN_IF_ERROR(WriteLink(files_, link_, {.id = link.id, .moving = true}));
    LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files_, aside));
    LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names, NodeFileNames(files_, root_));
    LOCKSTEP_RETURN_IF_ERROR(MoveNodeFiles(files_, names, root_, aside));
    LOCKSTEP_RETURN_IF_ERROR(DiscardUnfinishedRestore(files_, root_));
    log_.Write(
        LogLevel::kWarning, "data-set-aside",
        {Field("reason", "member/ was deleted or replaced"), Field("moved_to", aside.string())});
    return RemoveAll(files_, link_);
  }

  const Host host_;
  FileSystem& files_;
  const Settings& settings_;
  EventLog& log_;
  const fs::path root_;
  const fs::path member_;
  const fs::path link_;
};

// The decisions rest on directory entries that the operator or a killed process may not have synced.
absl::StatusOr<std::unique_ptr<DirectoryLock>> LockDataDirectory(FileSystem& files,
                                                                 const fs::path& root) {
  std::unique_ptr<DirectoryLock> lock = files.TryLockDirectory(root);
  if (lock == nullptr) {
    return PathError(root, "not accessible, or locked by another process");
  }
  LOCKSTEP_RETURN_IF_ERROR(files.SyncDirectory(root));
  if (IsDirectory(files, root / kEtcdMemberDirectory)) {
    LOCKSTEP_RETURN_IF_ERROR(files.SyncDirectory(root / kEtcdMemberDirectory));
  }
  return lock;
}

}  // namespace

fs::path NodeDirectoryOf(FileSystem& files, const fs::path& data_dir) {
  return IsDirectory(files, data_dir / kInsideMember) ? data_dir / kInsideMember : data_dir;
}

absl::Status FinishMoveIntoMember(FileSystem& files, const fs::path& data_dir) {
  if (!IsDirectory(files, data_dir / kMovingInsideMember)) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const auto lock, LockDataDirectory(files, data_dir));
  LOCKSTEP_RETURN_IF_ERROR(CheckNotRunning(files, data_dir));
  return MoveRestIntoMember(files, data_dir);
}

absl::Status FollowMemberDirectory(const Host& host, const Settings& settings, EventLog* log) {
  FileSystem& files = host.files;
  const std::optional<fs::path> around = DataDirectoryAround(settings.data_dir);
  const fs::path root = around.value_or(settings.data_dir);
  if (!MayExist(files, root / kEtcdMemberDirectory) && !MayExist(files, root / kMemberLinkName)) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const auto lock, LockDataDirectory(files, root));
  if (around) {
    return CheckInsideMember(files, root);
  }
  // An I/O error may have hidden them from the earlier steps.
  for (const char* inside : {kInsideMember, kMovingInsideMember}) {
    if (MayExist(files, root / inside)) {
      return PathError(root / inside, "cannot be read as a directory");
    }
  }
  return MemberDirectory(host, settings, log).Follow();
}

absl::Status MoveIntoMember(FileSystem& files, Settings* settings, EventLog* log) {
  const fs::path root = settings->data_dir;
  if (DataDirectoryAround(root)) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const auto lock, LockDataDirectory(files, root));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_on_other_volume,
                            IsMemberOnOtherVolume(files, root / kEtcdMemberDirectory));
  if (is_on_other_volume) {
    return absl::OkStatus();  // INVARIANT 4
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckNotRunning(files, root));
  // Without log.db beside it, what an import has left would look like an interrupted restore.
  LOCKSTEP_RETURN_IF_ERROR(DiscardUnfinishedRestore(files, root));
  absl::Status made = MakeEtcdDirectories(files, root);
  if (made.ok()) {
    made = MakeDirectories(files, root / kMovingInsideMember);
  }
  if (absl::IsResourceExhausted(made) && !MayExist(files, root / kMovingInsideMember)) {
    log->Write(LogLevel::kWarning, "member-directory-not-used",
               {Field("reason", std::string(made.message()))});
    return absl::OkStatus();
  }
  LOCKSTEP_RETURN_IF_ERROR(made);
  LOCKSTEP_RETURN_IF_ERROR(MoveRestIntoMember(files, root));
  settings->data_dir = (root / kInsideMember).string();
  return absl::OkStatus();
}

absl::Status MoveOutOfMember(FileSystem& files, const fs::path& data_dir) {
  const fs::path inside = data_dir / kInsideMember;
  const fs::path moving = data_dir / kMovingInsideMember;
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_inside, Exists(files, inside));
  if (!is_inside) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const auto lock, LockDataDirectory(files, data_dir));
  LOCKSTEP_RETURN_IF_ERROR(CheckNotRunning(files, inside));
  LOCKSTEP_RETURN_IF_ERROR(CheckInsideMember(files, data_dir));
  LOCKSTEP_RETURN_IF_ERROR(MoveFile(files, inside, moving));
  LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, moving / kMemberLinkName));
  LOCKSTEP_ASSIGN_OR_RETURN(std::vector<std::string> names, files.ListDirectory(moving));
  std::stable_partition(names.begin(), names.end(),
                        [](const std::string& name) { return name != "log.db"; });
  LOCKSTEP_RETURN_IF_ERROR(MoveNodeFiles(files, names, moving, data_dir));
  return RemoveAll(files, moving);
}

}  // namespace lockstep::server
