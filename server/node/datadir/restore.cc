#include "server/node/datadir/restore.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/strings/str_cat.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/tables.h"
#include "core/kv/machine/machine.h"
#include "core/kv/machine/recovered_state.h"
#include "core/kv/machine/revision_skip.h"
#include "core/request_limits.h"
#include "net/proto/etcd/kv.pb.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/recover.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/changes.h"
#include "server/node/etcd_files/checksums.h"
#include "server/node/etcd_files/records.h"
#include "storage/node_store.h"
#include "storage/recovery.h"
#include "storage/sqlite/database_file.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

// The files are built here. While this directory exists and log.db does not, the restore is unfinished.
constexpr char kRestoreStaging[] = "restored.new";
constexpr char kLog[] = "log.db";
constexpr char kState[] = "state.db";

constexpr Term kFirstTerm = {1};
constexpr std::uint64_t kVersionMax = (std::uint64_t{1} << 48) - 1;  // the in-memory limit

// The contents of an etcd database, except for its keys.
struct DatabaseInfo : etcd_files::Meta {
  Revision revision = {1};  // of the last change that is restored
  Revision last;            // of the file
  std::map<std::uint64_t, kv::GrantLease> leases;
  kv::AuthRows auth;
  // The missing leases of existing keys, by the row IDs of the keys.
  absl::btree_map<std::uint64_t, std::uint64_t> without_lease;
  std::uint64_t regranted_leases = 0;
};

class EtcdDatabase {
 public:
  EtcdDatabase(const bolt::Reader* reader, std::string name)
      : reader_(*reader), name_(std::move(name)) {}

  absl::StatusOr<DatabaseInfo> Scan() const {
    DatabaseInfo info;
    LOCKSTEP_ASSIGN_OR_RETURN(info.auth, etcd_files::ReadAuth(reader_, name_));
    kv::RevokeJwts(info.auth);
    LOCKSTEP_ASSIGN_OR_RETURN(static_cast<etcd_files::Meta&>(info),
                              etcd_files::ReadMeta(reader_, name_));
    LOCKSTEP_ASSIGN_OR_RETURN(info.leases, etcd_files::ReadLeases(reader_, name_));
    LOCKSTEP_RETURN_IF_ERROR(ScanKeys(&info));
    info.last = info.revision;
    return info;
  }

  // Ignores all changes after `revision` from now on.
  absl::Status RewindTo(Revision revision, DatabaseInfo* info) {
    const Revision oldest = std::max(info->compacted, Revision{1});
    if (revision < oldest || revision > info->last) {
      return absl::InvalidArgumentError(absl::StrCat(
          name_, ": revision ", revision.value, " is not in this snapshot, which has revisions ",
          oldest.value, " to ", info->last.value, "; use ",
          revision < oldest ? "an older" : "a newer", " snapshot"));
    }
    if (revision == info->last) {
      return absl::OkStatus();
    }
    last_ = revision;
    info->revision = revision;
    info->without_lease.clear();
    LOCKSTEP_RETURN_IF_ERROR(ScanKeys(info));
    for (const auto& [row, lease] : std::exchange(info->without_lease, {})) {
      info->regranted_leases +=
          info->leases.emplace(lease, kv::GrantLease{{lease}, kRegrantedLeaseTtl}).second ? 1 : 0;
    }
    return absl::OkStatus();
  }

  // Calls `visit` for each change in order, with `sub` adjusted so that its row ID is unique.
  template <class Visit>
  absl::Status WalkChanges(const Visit& visit) const {
    std::uint64_t last_row = 0;
    return etcd_files::WalkChanges(
        reader_, name_, [&](etcd_files::ChangeKey id, const mvccpb::KeyValue& key_value) {
          if (id.revision > last_.value) {
            return absl::OkStatus();
          }
          if (!key_value.key().empty()) {
            id.sub = std::max<std::uint64_t>(id.sub, kv::FirstFreeId({id.revision}, last_row).sub);
            if (id.sub > INT32_MAX ||
                id.revision + (id.sub >> kv::kRowSubBits) > kv::kRevisionMax) {
              return Corruption(absl::StrCat("revision ", id.revision, " has too many changes"));
            }
            last_row = kv::RowIdOf({{id.revision}, static_cast<std::uint32_t>(id.sub)});
          }
          return visit(id, key_value);
        });
  }

  absl::Status Corruption(std::string_view what) const {
    return etcd_files::Corruption(name_, what);
  }

 private:
  absl::Status ScanKeys(DatabaseInfo* info) const {
    // Row IDs and leases, by key.
    absl::btree_map<std::string, std::pair<std::uint64_t, std::uint64_t>> lost;
    LOCKSTEP_RETURN_IF_ERROR(WalkChanges([&](const etcd_files::ChangeKey& id,
                                             const mvccpb::KeyValue& key_value) {
      info->revision = std::max(info->revision, Revision{id.revision});
      if (key_value.key().empty()) {
        return absl::OkStatus();
      }
      if (!id.is_delete && (key_value.mod_revision() != static_cast<std::int64_t>(id.revision) ||
                            key_value.create_revision() <= 0 || key_value.version() <= 0 ||
                            static_cast<std::uint64_t>(key_value.version()) > kVersionMax)) {
        return Corruption(absl::StrCat("a change of revision ", id.revision, " is inconsistent"));
      }
      if (!lost.empty()) {
        lost.erase(key_value.key());
      }
      const auto lease = static_cast<std::uint64_t>(key_value.lease());
      if (!id.is_delete && lease != 0 && info->leases.count(lease) == 0) {
        lost[key_value.key()] = {kv::RowIdOf({{id.revision}, static_cast<std::uint32_t>(id.sub)}),
                                 lease};
      }
      return absl::OkStatus();
    }));
    for (const auto& [key, row] : lost) {
      info->without_lease.insert(row);
    }
    info->revision = std::max(info->revision, info->compacted);
    return absl::OkStatus();
  }

  const bolt::Reader& reader_;
  const std::string name_;
  Revision last_ = {kv::kRevisionMax};
};

// Stores rows in order, in batches.
class RowWriter {
 public:
  // `state` must outlive this.
  RowWriter(storage::StateStore* state, kv::Summary summary, raft::MembershipAt membership,
            std::size_t batch_bytes)
      : state_(*state), batch_bytes_(batch_bytes) {
    delta_.summary = summary;
    delta_.membership = std::move(membership);
    delta_.summary.digest = kv::DigestOf(summary) + kv::DigestOf(delta_.membership);
  }

  template <class Row>
  absl::Status Add(const Row& row) {
    delta_.summary.digest += kv::DigestOf(row);
    if constexpr (std::is_same_v<Row, kv::Row>) {
      delta_.added.push_back(row);
    } else {
      delta_.added.push_back(kv::ToRow(row));
    }
    bytes_ += sizeof(kv::Row) + delta_.added.back().content.size();
    return bytes_ < batch_bytes_ ? absl::OkStatus() : Flush();
  }

  absl::Status Flush() {
    LOCKSTEP_RETURN_IF_ERROR(state_.Apply(delta_));
    delta_.added.clear();
    bytes_ = 0;
    return absl::OkStatus();
  }

 private:
  storage::StateStore& state_;
  const std::size_t batch_bytes_;
  kv::Delta delta_;
  std::size_t bytes_ = 0;
};

absl::Status CheckOptions(const RestoreOptions& options) {
  if (options.bump_revision > 0 && options.keeps_history) {
    return absl::InvalidArgumentError(
        "--bump-revision excludes --keep-history, or watchers would not notice the restore");
  }
  if (const std::string problem = raft::Validate(options.members); !problem.empty()) {
    return absl::InvalidArgumentError(absl::StrCat("invalid member list: ", problem));
  }
  if (options.members.Find(options.identity.node) == nullptr) {
    return absl::InvalidArgumentError(
        absl::StrCat("node ", options.identity.node.value, " is not in the member list"));
  }
  return absl::OkStatus();
}

// Returns the index at which the new log starts. Session IDs are log indexes, and clients of the original cluster or of
// other restores may still use theirs. So the index is far beyond the snapshot's, and depends on the cluster name.
Index InitialIndex(const DatabaseInfo& info, ClusterId cluster) {
  constexpr std::uint64_t kSpread = 255 * storage::kNumbersSkipped;
  return {info.index + storage::kNumbersSkipped + cluster.value % kSpread};
}

// The cluster ID may be the old cluster's, and clients such as Patroni avoid a member whose term is below one that they
// have seen. Members need not agree on this term.
Term InitialTerm(Duration unix_time) {
  return {kFirstTerm.value +
          static_cast<std::uint64_t>(kv::SkipClockAt(unix_time).value_or(Duration()).ns /
                                     Seconds(1).ns)};
}

absl::StatusOr<kv::Summary> SummaryOf(const DatabaseInfo& info, const RestoreOptions& options) {
  if (options.bump_revision > kv::kRevisionMax - info.last.value) {
    return absl::InvalidArgumentError(absl::StrCat("cannot bump the revision by ",
                                                   options.bump_revision,
                                                   ": it would overflow from ", info.last.value));
  }
  return kv::Summary{.applied_index = InitialIndex(info, options.identity.cluster),
                     .applied_term = kFirstTerm,
                     .time = {},
                     .revision = options.keeps_history
                                     ? info.revision
                                     : Revision{info.last.value + options.bump_revision},
                     .digest = 0};
}

kv::HistoryRow HistoryOf(const DatabaseInfo& info, const kv::Summary& summary,
                         const RestoreOptions& options) {
  // The compaction sweep starts at the lowest possible row ID.
  if (!options.keeps_history && summary.revision > Revision{1}) {
    return {.compacted = summary.revision, .sweep = 1, .awaits_skip = options.awaits_skip()};
  }
  return {.compacted = info.compacted,
          .sweep = info.is_swept ? 0U : 1U,
          .awaits_skip = options.awaits_skip()};
}

// Calls `visit` with each row of the restored state, in order.
template <class Visit>
absl::Status WalkRows(const EtcdDatabase& file, const DatabaseInfo& info,
                      const kv::Summary& summary, const RestoreOptions& options,
                      const Visit& visit) {
  LOCKSTEP_RETURN_IF_ERROR(
      file.WalkChanges([&](const etcd_files::ChangeKey& id, const mvccpb::KeyValue& key_value) {
        if (key_value.key().empty()) {
          return absl::OkStatus();  // a placeholder that only advances the revision
        }
        kv::KeyRowView row = etcd_files::RowOf(id, key_value);
        if (info.without_lease.contains(kv::RowIdOf(row.id))) {
          row.lease = {};
        }
        return visit(row);
      }));
  LOCKSTEP_RETURN_IF_ERROR(visit(HistoryOf(info, summary, options)));
  Index number;
  for (const auto& [id, terms] : info.leases) {
    number = number.Next();
    LOCKSTEP_RETURN_IF_ERROR(visit(kv::LeaseRow{.number = number,
                                                .lease = terms.lease,
                                                .time_to_live = terms.time_to_live,
                                                .renewed = {},
                                                .owner = terms.owner}));
  }
  for (const kv::Row& row : kv::ToRows(info.auth)) {
    LOCKSTEP_RETURN_IF_ERROR(visit(row));
  }
  return absl::OkStatus();
}

// Returns the new cluster's first membership. The origin is a hash of the state, not of the file, because etcd's tools
// write different bytes for each member.
absl::StatusOr<raft::Membership> FirstMembership(const EtcdDatabase& file, const DatabaseInfo& info,
                                                 const kv::Summary& summary,
                                                 const RestoreOptions& options) {
  std::uint64_t digest = 0;
  LOCKSTEP_RETURN_IF_ERROR(WalkRows(file, info, summary, options, [&digest](const auto& row) {
    digest += kv::DigestOf(row);
    return absl::OkStatus();
  }));
  Sha256 hash;
  for (const std::uint64_t number : {digest, summary.applied_index.value, summary.revision.value}) {
    hash.Add(etcd_files::BigEndian(number));
  }
  for (const auto& [id, member] : options.members.members) {
    hash.Add(etcd_files::BigEndian(id.value));
  }
  raft::Membership membership = options.members;
  membership.origin = {raft::ToIdBase(*etcd_files::ReadBigEndian(hash.Finish().substr(0, 8)))};
  membership.rules = raft::kRulesKnown;
  return membership;
}

absl::Status WriteFiles(const Host& host, const EtcdDatabase& file, const DatabaseInfo& info,
                        const kv::Summary& summary, const RestoreOptions& options,
                        const fs::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      storage::NodeStore store,
      storage::NodeStore::Open(
          directory.string(), host.files.vfs(), options.identity,
          {.incarnation = GenerateIncarnation(host.environment), .membership = {}}));
  LOCKSTEP_ASSIGN_OR_RETURN(const raft::Membership membership,
                            FirstMembership(file, info, summary, options));
  RowWriter rows(&store.state(), summary, {{}, membership}, options.batch_bytes);
  LOCKSTEP_RETURN_IF_ERROR(
      WalkRows(file, info, summary, options, [&rows](const auto& row) { return rows.Add(row); }));
  LOCKSTEP_RETURN_IF_ERROR(rows.Flush());
  LOCKSTEP_RETURN_IF_ERROR(store.state().EmptyWal());
  const MemberFile members{options.identity.cluster, options.identity.node, membership};
  LOCKSTEP_RETURN_IF_ERROR(ReplaceFile(host.files, directory / kMemberFileName, ToText(members)));
  const raft::Write write{
      .id = {1},
      .hard_state = raft::HardState{InitialTerm(host.environment.UnixTime()), {}},
      .reset_to = raft::LogPosition{summary.applied_index, kFirstTerm},
      .entries = {},
      .compact_to = std::nullopt};
  return store.log().Save({&write, 1});
}

std::string WarningOfLongKeys(const kv::Machine& machine) {
  std::size_t longest = 0;
  machine.store().history().Walk({"", std::string(kv::kNoEnd)}, {},
                                 [&](const kv::Version& version) {
                                   longest = std::max(longest, version.key->key().size());
                                   return true;
                                 });
  const std::uint64_t limit = Limits().key_bytes_max;
  return longest <= limit
             ? ""
             : absl::StrCat("the longest key has ", longest,
                            " bytes. A key longer than key-bytes-max (default ", limit,
                            ") cannot be written, and can be read or deleted only within a range");
}

// Verifies the new files by reading them as a starting node does.
absl::StatusOr<Restored> VerifyRestoredFiles(FileSystem& files, const fs::path& directory,
                                             const storage::Identity& identity,
                                             const EtcdDatabase& file) {
  const absl::StatusOr<storage::NodeFiles> databases =
      storage::LockNodeFiles(directory.string(), files.vfs(), identity, storage::Expect::kFiles,
                             storage::kPageBytesDefault, storage::Data::kMachine);
  if (!databases.ok()) {
    return absl::IsDataLoss(databases.status())
               ? file.Corruption(std::string(databases.status().message()))
               : databases.status();
  }
  const kv::Machine* const machine = databases->stored.machine.get();
  return Restored{.revision = machine->revision(),
                  .compacted = machine->store().history().compacted(),
                  .keys = machine->key_count(),
                  .leases = machine->store().leases().size(),
                  .warning = WarningOfLongKeys(*machine)};
}

// Lists the files in the order in which they are moved into place. Moving log.db completes the restore.
std::vector<std::string> RestoredFileNames() {
  return {kState, absl::StrCat(kLog, storage::kEntriesSuffix), kMemberFileName, kLog};
}

absl::Status InheritOwner(FileSystem& files, const fs::path& path, const RestoreOptions& options) {
  if (!options.inherits_owner) {
    return absl::OkStatus();
  }
  const fs::path parent = path.has_parent_path() ? path.parent_path() : ".";
  LOCKSTEP_ASSIGN_OR_RETURN(const FileInfo above, files.Stat(parent));
  if (above.owner.user == files.user()) {
    return absl::OkStatus();
  }
  if (const absl::Status given = files.SetOwner(path, above.owner); !given.ok()) {
    return {given.code(), absl::StrCat(given.message(), ": cannot change its owner to that of ",
                                       parent.string(), "; run the restore as that user")};
  }
  return absl::OkStatus();
}

absl::Status MakeOwnedDirectory(FileSystem& files, const fs::path& directory,
                                const RestoreOptions& options) {
  if (!options.inherits_owner) {
    return MakeDirectories(files, directory);
  }
  fs::path path;
  for (const fs::path& name : directory) {
    path /= name;
    LOCKSTEP_ASSIGN_OR_RETURN(const bool exists, Exists(files, path));
    if (!exists) {
      // Rename the directory last, because a retry does not change the owner of an existing directory.
      const fs::path unnamed = absl::StrCat(path.string(), ".", kRestoreStaging);
      LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, unnamed));
      LOCKSTEP_RETURN_IF_ERROR(InheritOwner(files, unnamed, options));
      LOCKSTEP_RETURN_IF_ERROR(files.Rename(unnamed, path));
    }
    LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, path));  // syncs the name
  }
  return absl::OkStatus();
}

// Keeps kRestoreStaging itself, so that no node starts without the data. REQUIRES: IsRestoreInterrupted(directory).
absl::Status RemovePartialFiles(FileSystem& files, const fs::path& directory) {
  std::vector<std::string> names = RestoredFileNames();
  names.push_back(absl::StrCat(kState, storage::kBlocksSuffix));  // of an old format
  for (const char* suffix : storage::kSqliteSuffixes) {
    names.push_back(absl::StrCat(kState, suffix));
    names.push_back(absl::StrCat(kLog, suffix));
  }
  for (const std::string& name : names) {
    LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, directory / name));
    LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, directory / kRestoreStaging / name));
  }
  return absl::OkStatus();
}

absl::Status CheckHasNoNode(FileSystem& files, const fs::path& directory) {
  std::vector<const char*> names = {
      kLog,          kBootstrapFileName, kJoinRecordName,    kRecoveryMarkerName,
      kDivergedName, kInsideMember,      kMovingInsideMember};
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_interrupted, IsRestoreInterrupted(files, directory));
  if (!is_interrupted) {
    names.insert(names.end(), {kState, kMemberFileName});
  }
  for (const char* name : names) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool exists, Exists(files, directory / name));
    if (exists) {
      return absl::FailedPreconditionError(
          absl::StrCat(directory.string(), ": already holds a node's files, such as ", name,
                       ": stop the node and move the directory away first"));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<bool> IsRestoreInterrupted(FileSystem& files, const fs::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_begun, Exists(files, directory / kRestoreStaging));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_log, Exists(files, directory / kLog));
  if (!has_begun || has_log) {
    return false;
  }
  // A node that is repairing itself has no log.db either.
  LOCKSTEP_ASSIGN_OR_RETURN(const bool repairs, JoinRecordOverridesId(files, directory));
  return !repairs;
}

absl::Status DiscardUnfinishedRestore(FileSystem& files, const fs::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_interrupted, IsRestoreInterrupted(files, directory));
  if (is_interrupted) {
    LOCKSTEP_RETURN_IF_ERROR(RemovePartialFiles(files, directory));
  }
  return RemoveAll(files, directory / kRestoreStaging);
}

absl::StatusOr<Restored> RestoreFromEtcd(const Host& host, const fs::path& path,
                                         const RestoreOptions& options) {
  FileSystem& files = host.files;
  LOCKSTEP_RETURN_IF_ERROR(CheckOptions(options));
  LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader, bolt::Reader::Open(files, path));
  if (options.checks_hash) {
    LOCKSTEP_RETURN_IF_ERROR(reader.CheckHash());
  }
  EtcdDatabase file(&reader, path.string());
  LOCKSTEP_ASSIGN_OR_RETURN(DatabaseInfo info, file.Scan());
  if (options.revision != Revision()) {
    LOCKSTEP_RETURN_IF_ERROR(file.RewindTo(options.revision, &info));
  }

  LOCKSTEP_ASSIGN_OR_RETURN(const kv::Summary summary, SummaryOf(info, options));

  const fs::path& directory = options.data_dir;
  LOCKSTEP_RETURN_IF_ERROR(CheckNotBesideData(files, directory));
  LOCKSTEP_RETURN_IF_ERROR(MakeOwnedDirectory(files, directory, options));
  const std::unique_ptr<DirectoryLock> lock =
      options.caller_holds_lock ? nullptr : files.TryLockDirectory(directory);
  if (!options.caller_holds_lock && lock == nullptr) {
    return absl::UnavailableError(absl::StrCat(directory.string(), ": in use by another process"));
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckHasNoNode(files, directory));
  const fs::path staging = directory / kRestoreStaging;
  LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, staging));
  LOCKSTEP_RETURN_IF_ERROR(InheritOwner(files, staging, options));
  LOCKSTEP_RETURN_IF_ERROR(RemovePartialFiles(files, directory));
  LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, directory / kMemberLinkName));
  const auto make = [&]() -> absl::StatusOr<Restored> {
    LOCKSTEP_RETURN_IF_ERROR(WriteFiles(host, file, info, summary, options, staging));
    return VerifyRestoredFiles(files, staging, options.identity, file);
  };
  absl::StatusOr<Restored> restored = make();
  if (!restored.ok()) {
    RemovePartialFiles(files, directory)
        .IgnoreError();  // frees space; the first error is the one to report
    return restored;
  }
  for (const std::string& name : RestoredFileNames()) {
    LOCKSTEP_RETURN_IF_ERROR(InheritOwner(files, staging / name, options));
    LOCKSTEP_RETURN_IF_ERROR(MoveFile(files, staging / name, directory / name));
  }
  LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, staging));
  restored->regranted_leases = info.regranted_leases;
  return restored;
}

}  // namespace lockstep::server
