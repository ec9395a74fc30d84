#include "server/node/datadir/member_directory.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/restore.h"
#include "server/node/datadir/sealed_text.h"
#include "server/node/datadir/take_over.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/membership/join.h"
#include "server/shell/os/read_file.h"
#include "storage/database_file.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

constexpr char kPlaceholderFile[] = "snap/db/lockstep";
constexpr char kLinkHeader[] =
    "lockstep-member-link 1\n"
    "# The data lies beside member/, not in it. Back up with 'etcdctl snapshot save'.\n";
constexpr char kMovingLine[] = "moving\n";
constexpr char kOnOtherVolume[] =
    "it is, or its snap/ is, a symbolic link or a mount point, but Lockstep stores its data beside "
    "member/, not in it: make the volume the data directory itself";

absl::Status IoStatus(const std::string& failure) {
  return failure.empty() ? absl::OkStatus() : absl::InternalError(failure);
}

absl::Status PathError(const fs::path& path, const std::string& cause) {
  return absl::FailedPreconditionError(absl::StrCat(path.string(), ": ", cause));
}

// The content of the link, and of the placeholder's file.
struct MemberLink {
  std::uint64_t id = 0;
  bool moving = false;
};

absl::Status WriteLink(const fs::path& path, MemberLink link) {
  return IoStatus(ReplaceFile(
      path, Seal(absl::StrCat(kLinkHeader, "id ", link.id, "\n", link.moving ? kMovingLine : ""))));
}

// The ID is 0 if the file is missing or corrupt.
absl::StatusOr<MemberLink> ReadLink(const fs::path& path) {
  if (!MayExist(path)) {
    return MemberLink();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string text, ReadFile(path.string()));
  std::optional<std::string_view> body = Unseal(text);
  if (!body || !Take(&*body, kLinkHeader)) {
    return MemberLink();
  }
  return MemberLink{.id = TakeNumber(&*body, "id").value_or(0),
                    .moving = Take(&*body, kMovingLine)};
}

// What member/ holds. Empty directories count as nothing.
struct MemberContents {
  std::uint64_t placeholder = 0;  // its ID; 0: it is none
  bool has_etcd_files = false;
  fs::file_time_type modified = fs::file_time_type::min();  // of the newest of those
};

absl::StatusOr<MemberContents> InspectMember(const fs::path& member) {
  MemberContents contents;
  std::error_code error;
  // A dangling symbolic link is an error, not a deletion: its volume may not be mounted.
  if (fs::symlink_status(member, error).type() == fs::file_type::not_found) {
    return contents;
  }
  const fs::path own = member / kPlaceholderFile;
  LOCKSTEP_ASSIGN_OR_RETURN(const MemberLink placeholder, ReadLink(own));
  for (fs::recursive_directory_iterator file(member, error), end; !error && file != end;
       file.increment(error)) {
    // A crash in ReplaceFile() leaves the second name.
    const bool is_own =
        (placeholder.id != 0 && file->path() == own) || file->path() == own.string() + ".new";
    if (!is_own && !fs::is_directory(file->symlink_status(error))) {
      contents.has_etcd_files = true;
      contents.modified = std::max(contents.modified, file->last_write_time(error));
    }
    if (error) {
      break;
    }
  }
  if (error) {
    return PathError(member, error.message());
  }
  contents.placeholder = contents.has_etcd_files ? 0 : placeholder.id;
  return contents;
}

// log.db leaves first and returns last, so that no release starts on a part of them.
std::vector<std::string> NodeFileNames() {
  std::vector<std::string> names;
  for (const char* database : {"log.db", "state.db"}) {
    names.emplace_back(database);
    for (const char* suffix : storage::kCompanionSuffixes) {
      names.push_back(absl::StrCat(database, suffix));
    }
  }
  names.insert(names.end(), {kDivergedName, "forming", kMemberFileName, kJoinRecordName});
  return names;
}

absl::Status MoveFiles(const std::vector<std::string>& names, const fs::path& from,
                       const fs::path& to) {
  for (const std::string& name : names) {
    if (MayExist(from / name)) {
      LOCKSTEP_RETURN_IF_ERROR(IoStatus(MoveFile(from / name, to / name)));
    }
  }
  return absl::OkStatus();
}

// REQUIRES: the data directory is locked while this lives.
class MemberDirectory {
 public:
  MemberDirectory(const Settings& settings, EventLog* log)
      : settings_(settings),
        log_(*log),
        root_(settings.data_dir),
        member_(root_ / kEtcdMemberDirectory),
        link_(root_ / kMemberLinkName) {}

  absl::Status Follow() {
    LOCKSTEP_ASSIGN_OR_RETURN(const MemberLink link, ReadValidLink());
    const bool has_unlinked_data = link.id == 0 && HasData();
    if (has_unlinked_data && !settings_.etcd) {
      return absl::OkStatus();
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const MemberContents contents, InspectMember(member_));
    // INVARIANT 4.
    if (settings_.etcd && IsOnOtherVolume()) {
      const bool keeps_data = has_unlinked_data || (link.id != 0 && IsUnchanged(link, contents));
      if (!keeps_data) {
        return Refuse(kOnOtherVolume);
      }
      log_.Write(LogLevel::kWarning, "member-directory-not-used",
                 {Field("reason", kOnOtherVolume)});
    }
    if (has_unlinked_data) {
      if (MayExist(AsideOf(contents.placeholder) / "log.db")) {
        return Refuse(absl::StrCat("it belongs to the data in ",
                                   AsideOf(contents.placeholder).string(),
                                   ", which can be used as a data-dir"));
      }
      return contents.has_etcd_files ? KeepUnlinkedData(contents) : absl::OkStatus();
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
    return contents.placeholder != 0 ? SwapBack(link, contents.placeholder) : SetAside(link);
  }

 private:
  fs::path AsideOf(std::uint64_t id) const { return root_ / absl::StrCat("replaced-", id); }

  static bool IsUnchanged(MemberLink link, const MemberContents& contents) {
    return !contents.has_etcd_files && contents.placeholder == link.id && !link.moving;
  }

  bool IsOnOtherVolume() const {
    return IsLinkOrMountPoint(member_) || IsLinkOrMountPoint(member_ / "snap");
  }

  // A node that is still waiting to join has promised nothing.
  bool HasData() const {
    const std::optional<JoinRecord> record = ReadJoinRecord(root_);
    return RecordDecides(root_) || (record && record->files_made) ||
           (!IsRestoreCutOff(root_) &&
            (MayExist(root_ / "log.db") || MayExist(root_ / "state.db")));
  }

  absl::Status Refuse(const std::string& cause) const {
    std::string text = cause;
    if (HasData()) {
      absl::StrAppend(&text, ". To continue with the data in ", root_.string(),
                      " instead, move member/ out of it",
                      MayExist(link_) ? absl::StrCat(" and delete ", link_.string()) : "");
    }
    return PathError(member_, text);
  }

  // Other errors do not count: corrupt files are a reason to restore.
  static absl::Status CheckNotRunning(const fs::path& data_dir) {
    const absl::Status lock = storage::LockDatabase((data_dir / "log.db").string(), "").status();
    return absl::IsUnavailable(lock) ? lock : absl::OkStatus();
  }

  // INVARIANT 2.
  absl::StatusOr<MemberLink> ReadValidLink() const {
    LOCKSTEP_ASSIGN_OR_RETURN(const MemberLink link, ReadLink(link_));
    if (link.id != 0) {
      LOCKSTEP_ASSIGN_OR_RETURN(const bool rolled_back, LastRanOlderRelease(root_));
      if (!rolled_back) {
        return link;
      }
    }
    LOCKSTEP_RETURN_IF_ERROR(IoStatus(RemoveAll(link_)));
    return MemberLink();
  }

  // Release 0.2 did not record what it imported, but it wrote `members` and `join` right afterwards. File times
  // only choose between keeping the data and refusing to start.
  absl::Status KeepUnlinkedData(const MemberContents& contents) {
    std::error_code error;
    const fs::file_time_type created = fs::last_write_time(
        root_ / (MayExist(root_ / kJoinRecordName) ? kJoinRecordName : kMemberFileName), error);
    if (error || contents.modified > created) {
      return Refuse(
          "it was written after this node's data was created, and either may be the newer one. To "
          "restore from it, move it into an empty data directory");
    }
    const absl::Status etcd = bolt::Reader::Open((root_ / kEtcdDatabasePath).string()).status();
    if (absl::IsUnavailable(etcd)) {
      return etcd;
    }
    LOCKSTEP_RETURN_IF_ERROR(CheckNotRunning(root_));
    return IsOnOtherVolume() ? absl::OkStatus() : RetireMember(/*is_imported=*/false);
  }

  absl::Status RetireMember(bool is_imported) {
    const fs::path stale = root_ / absl::StrCat("stale-member-", DrawIncarnation().value);
    std::error_code error;
    fs::rename(member_, stale, error);
    if (error) {
      return PathError(member_, error.message());
    }
    LOCKSTEP_RETURN_IF_ERROR(IoStatus(SyncFolder(root_)));
    if (is_imported) {
      return IoStatus(RemoveAll(stale));
    }
    log_.Write(LogLevel::kWarning, "member-directory-stale",
               {Field("reason", "member/ is older than this node's data, and is not used"),
                Field("moved_to", stale.string())});
    return absl::OkStatus();
  }

  absl::Status Import(MemberLink link) {
    const absl::StatusOr<RestoreOptions> plan = PlanTakeOver(settings_);
    if (!plan.ok()) {
      return Refuse(absl::StrCat("cannot be imported (", std::string(plan.status().message()),
                                 "). Replace all of it with the output of 'etcdutl snapshot "
                                 "restore', or create a new data "
                                 "directory with 'lockstepctl snapshot restore'"));
    }
    LOCKSTEP_RETURN_IF_ERROR(SetAside(link));
    LOCKSTEP_RETURN_IF_ERROR(IoStatus(RemoveAll(root_ / kJoinRecordName)));  // see HasData()
    LOCKSTEP_RETURN_IF_ERROR(TakeOver(*plan, &log_));
    return RetireMember(/*is_imported=*/true);
  }

  absl::Status SetAside(MemberLink link) {
    if (link.id == 0) {
      return absl::OkStatus();
    }
    const fs::path aside = AsideOf(link.id);
    LOCKSTEP_RETURN_IF_ERROR(CheckNotRunning(root_));
    // Only if older files were copied back into the data directory.
    if (!link.moving && MayExist(aside / "log.db")) {
      return PathError(aside, "holds other data of this node: move it elsewhere");
    }
    LOCKSTEP_RETURN_IF_ERROR(WriteLink(link_, {.id = link.id, .moving = true}));
    LOCKSTEP_RETURN_IF_ERROR(IoStatus(MakeFolder(aside)));
    LOCKSTEP_RETURN_IF_ERROR(MoveFiles(NodeFileNames(), root_, aside));
    LOCKSTEP_RETURN_IF_ERROR(DiscardUnfinishedRestore(root_));
    log_.Write(
        LogLevel::kWarning, "data-set-aside",
        {Field("reason", "member/ was deleted or replaced"), Field("moved_to", aside.string())});
    return IoStatus(RemoveAll(link_));
  }

  // The operator has undone a restore, by putting the previous member/ back.
  absl::Status SwapBack(MemberLink link, std::uint64_t id) {
    const fs::path aside = AsideOf(id);
    if (id != link.id && !MayExist(aside / kJoinRecordName)) {
      return Refuse(
          "it is a placeholder whose data is not in this directory: a copy of member/ alone is no "
          "backup. Restore a snapshot, or delete member/ to start empty");
    }
    LOCKSTEP_RETURN_IF_ERROR(CheckNotRunning(aside));
    LOCKSTEP_RETURN_IF_ERROR(SetAside(link));
    // The attempt that is being undone may have ended before it had data.
    LOCKSTEP_RETURN_IF_ERROR(IoStatus(RemoveAll(root_ / kJoinRecordName)));
    LOCKSTEP_RETURN_IF_ERROR(DiscardUnfinishedRestore(root_));
    LOCKSTEP_RETURN_IF_ERROR(WriteLink(link_, {.id = id, .moving = true}));
    std::vector<std::string> names = NodeFileNames();
    std::reverse(names.begin(), names.end());
    LOCKSTEP_RETURN_IF_ERROR(MoveFiles(names, aside, root_));
    std::error_code ignored;
    fs::remove(aside, ignored);  // stays if it holds anything else
    log_.Write(LogLevel::kWarning, "data-put-back", {Field("from", aside.string())});
    return WriteLink(link_, {.id = id});
  }

  const Settings& settings_;
  EventLog& log_;
  const fs::path root_;
  const fs::path member_;
  const fs::path link_;
};

constexpr char kNotLocked[] = "not accessible, or locked by another process";

}  // namespace

absl::Status FollowMemberDirectory(const Settings& settings, EventLog* log) {
  const fs::path root = settings.data_dir;
  if (!MayExist(root / kEtcdMemberDirectory) && !MayExist(root / kMemberLinkName)) {
    return absl::OkStatus();
  }
  const FolderLock lock(root);
  if (!lock.held()) {
    return PathError(root, kNotLocked);
  }
  // Neither the operator nor a killed process has synced what is decided on here.
  LOCKSTEP_RETURN_IF_ERROR(IoStatus(SyncFolder(root)));
  return MemberDirectory(settings, log).Follow();
}

absl::Status LinkMemberDirectory(const fs::path& data_dir) {
  const FolderLock lock(data_dir);
  if (!lock.held()) {
    return PathError(data_dir, kNotLocked);
  }
  if (MayExist(data_dir / kMemberLinkName)) {
    return absl::OkStatus();
  }
  const fs::path member = data_dir / kEtcdMemberDirectory;
  LOCKSTEP_ASSIGN_OR_RETURN(const MemberContents contents, InspectMember(member));
  if (contents.has_etcd_files) {
    return absl::OkStatus();  // on another volume, where it is left alone
  }
  const MemberLink link{.id = DrawIncarnation().value};
  const fs::path file = member / kPlaceholderFile;
  LOCKSTEP_RETURN_IF_ERROR(IoStatus(MakeFolder(file.parent_path())));
  // Installers look for it to learn whether a member has data.
  LOCKSTEP_RETURN_IF_ERROR(IoStatus(MakeFolder(member / "wal")));
  LOCKSTEP_RETURN_IF_ERROR(WriteLink(file, link));
  return WriteLink(data_dir / kMemberLinkName, link);
}

}  // namespace lockstep::server
