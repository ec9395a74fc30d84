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
#include "core/request_limits.h"
#include "net/proto/etcd/kv.pb.h"
#include "net/proto/etcd/lease.pb.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/divergence.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/recover.h"
#include "server/node/etcd_files/auth_records.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/records.h"
#include "server/node/etcd_files/sha256.h"
#include "storage/node_store.h"
#include "storage/recovery.h"
#include "storage/sqlite/database_file.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;

// Where the files are made. As long as it is there and log.db is not, nothing else in the directory counts.
constexpr char kNewDirectory[] = "restored.new";
constexpr char kLog[] = "log.db";
constexpr char kState[] = "state.db";

constexpr Term kFirstTerm = {1};
constexpr std::uint64_t kVersionMax = (std::uint64_t{1} << 48) - 1;  // as the data in memory has it
constexpr std::int64_t kLeaseSecondsMax = 9'000'000'000;  // as etcd has it, and as nanoseconds fit

// What a file holds, but for its keys.
struct Survey {
  std::uint64_t index = 0;  // of the last entry that etcd had applied
  Revision revision = {1};  // of the last change that is restored
  Revision last;            // of the file
  Revision compacted;
  bool is_swept = true;             // what is older than that is gone
  bool has_large_revision = false;  // a row ID has a carry (core/kv/format/tables.h)
  std::map<std::uint64_t, Duration> leases;
  kv::AuthRows auth;
  // The missing leases of existing keys, by the row IDs of the keys.
  absl::btree_map<std::uint64_t, std::uint64_t> without_lease;
  std::uint64_t regranted_leases = 0;
};

class EtcdDatabase {
 public:
  EtcdDatabase(const bolt::Reader* reader, std::string name)
      : reader_(*reader), name_(std::move(name)) {}

  absl::StatusOr<Survey> Look() const {
    Survey survey;
    LOCKSTEP_ASSIGN_OR_RETURN(survey.auth, etcd_files::ReadAuth(reader_, name_));
    kv::RevokeJwts(survey.auth);
    LOCKSTEP_RETURN_IF_ERROR(LookAtMeta(&survey));
    LOCKSTEP_RETURN_IF_ERROR(reader_.Walk(etcd_files::kLeaseBucket, [&](std::string_view key,
                                                                        std::string_view value) {
      const std::optional<std::uint64_t> id = etcd_files::ReadBigEndian(key);
      leasepb::Lease lease;
      if (!id || *id == 0 || !lease.ParseFromArray(value.data(), static_cast<int>(value.size())) ||
          static_cast<std::uint64_t>(lease.id()) != *id) {
        return Damaged("a lease cannot be decoded");
      }
      survey.leases[*id] = Seconds(std::clamp<std::int64_t>(lease.ttl(), 1, kLeaseSecondsMax));
      return absl::OkStatus();
    }));
    LOCKSTEP_RETURN_IF_ERROR(LookAtKeys(&survey));
    survey.last = survey.revision;
    return survey;
  }

  // From now on, the file ends with `revision`.
  absl::Status RewindTo(Revision revision, Survey* survey) {
    const Revision oldest = std::max(survey->compacted, Revision{1});
    if (revision < oldest || revision > survey->last) {
      return absl::InvalidArgumentError(absl::StrCat(
          name_, ": revision ", revision.value, " is not in this snapshot, which has revisions ",
          oldest.value, " to ", survey->last.value, "; use ",
          revision < oldest ? "an older" : "a newer", " snapshot"));
    }
    if (revision == survey->last) {
      return absl::OkStatus();
    }
    last_ = revision;
    survey->revision = revision;
    survey->without_lease.clear();
    LOCKSTEP_RETURN_IF_ERROR(LookAtKeys(survey));
    for (const auto& [row, lease] : std::exchange(survey->without_lease, {})) {
      survey->regranted_leases += survey->leases.emplace(lease, kRegrantedLeaseTtl).second ? 1 : 0;
    }
    return absl::OkStatus();
  }

  // Tells `visit` of each change, in their order, with a `sub` whose row ID is free.
  template <class Visit>
  absl::Status WalkChanges(const Visit& visit) const {
    mvccpb::KeyValue key_value;
    std::uint64_t last_row = 0;
    return reader_.Walk(etcd_files::kKeyBucket, [&](std::string_view key, std::string_view value) {
      std::optional<etcd_files::ChangeKey> id = etcd_files::ReadChangeKey(key);
      if (!id || !key_value.ParseFromArray(value.data(), static_cast<int>(value.size()))) {
        return Damaged("a key version cannot be decoded");
      }
      if (id->revision == 0 || id->revision > kv::kRevisionMax) {
        return Damaged(absl::StrCat("invalid revision ", id->revision));
      }
      if (id->revision > last_.value) {
        return absl::OkStatus();
      }
      if (!key_value.key().empty()) {
        id->sub = std::max<std::uint64_t>(id->sub, kv::FirstFreeId({id->revision}, last_row).sub);
        if (id->sub > INT32_MAX || id->revision + (id->sub >> kv::kRowSubBits) > kv::kRevisionMax) {
          return Damaged(absl::StrCat("revision ", id->revision, " has too many changes"));
        }
        last_row = kv::RowIdOf({{id->revision}, static_cast<std::uint32_t>(id->sub)});
      }
      return visit(*id, key_value);
    });
  }

  absl::Status Damaged(std::string_view what) const {
    return absl::DataLossError(absl::StrCat(name_, ": corrupt: ", std::string(what)));
  }

 private:
  absl::Status LookAtMeta(Survey* survey) const {
    std::uint64_t scheduled = 0;
    std::uint64_t finished = 0;
    LOCKSTEP_RETURN_IF_ERROR(
        reader_.Walk(etcd_files::kMetaBucket, [&](std::string_view key, std::string_view value) {
          const bool is_scheduled = key == etcd_files::kScheduledCompaction;
          if (is_scheduled || key == etcd_files::kFinishedCompaction) {
            const std::optional<etcd_files::ChangeKey> id = etcd_files::ReadChangeKey(value);
            if (!id || id->revision > kv::kRevisionMax) {
              return Damaged("the compacted revision cannot be decoded");
            }
            (is_scheduled ? scheduled : finished) = id->revision;
          } else if (key == etcd_files::kConsistentIndex) {
            const std::optional<std::uint64_t> index = etcd_files::ReadBigEndian(value);
            if (!index || *index > kv::kRowNumberMax / 2) {
              return Damaged("the consistent index cannot be decoded");
            }
            survey->index = *index;
          }
          return absl::OkStatus();
        }));
    survey->compacted = {std::max(scheduled, finished)};
    survey->is_swept = scheduled <= finished;
    return absl::OkStatus();
  }

  absl::Status LookAtKeys(Survey* survey) const {
    // Row IDs and leases, by key.
    absl::btree_map<std::string, std::pair<std::uint64_t, std::uint64_t>> lost;
    LOCKSTEP_RETURN_IF_ERROR(WalkChanges([&](const etcd_files::ChangeKey& id,
                                             const mvccpb::KeyValue& key_value) {
      survey->revision = std::max(survey->revision, Revision{id.revision});
      if (key_value.key().empty()) {
        return absl::OkStatus();
      }
      survey->has_large_revision |= id.sub > kv::kRowSubMax;
      if (!id.is_delete && (key_value.mod_revision() != static_cast<std::int64_t>(id.revision) ||
                            key_value.create_revision() <= 0 || key_value.version() <= 0 ||
                            static_cast<std::uint64_t>(key_value.version()) > kVersionMax)) {
        return Damaged(absl::StrCat("a change of revision ", id.revision, " is inconsistent"));
      }
      if (!lost.empty()) {
        lost.erase(key_value.key());
      }
      const auto lease = static_cast<std::uint64_t>(key_value.lease());
      if (!id.is_delete && lease != 0 && survey->leases.count(lease) == 0) {
        lost[key_value.key()] = {kv::RowIdOf({{id.revision}, static_cast<std::uint32_t>(id.sub)}),
                                 lease};
      }
      return absl::OkStatus();
    }));
    for (const auto& [key, row] : lost) {
      survey->without_lease.insert(row);
    }
    survey->revision = std::max(survey->revision, survey->compacted);
    return absl::OkStatus();
  }

  const bolt::Reader& reader_;
  const std::string name_;
  Revision last_ = {kv::kRevisionMax};
};

// Stores rows in their order, some at a time.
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
  if (options.bump_revision > 0 && !options.mark_compacted) {
    return absl::InvalidArgumentError(
        "--bump-revision requires --mark-compacted, or watchers would not notice the restore");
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

// Where the new cluster's log begins. Clients may live on that were of the cluster that the snapshot is of, or
// of others that were restored from it, and name sessions by the indexes that these gave: so it is far from
// all of them, and differs with the cluster's name.
Index BeginningOf(const Survey& survey, ClusterId cluster) {
  constexpr std::uint64_t kSpread = 255 * storage::kNumbersSkipped;
  return {survey.index + storage::kNumbersSkipped + cluster.value % kSpread};
}

absl::StatusOr<kv::Summary> SummaryOf(const Survey& survey, const RestoreOptions& options) {
  if (options.bump_revision > kv::kRevisionMax - survey.last.value) {
    return absl::InvalidArgumentError(absl::StrCat("cannot bump the revision by ",
                                                   options.bump_revision,
                                                   ": it would overflow from ", survey.last.value));
  }
  return kv::Summary{.applied_index = BeginningOf(survey, options.identity.cluster),
                     .applied_term = kFirstTerm,
                     .time = {},
                     .revision = options.bump_revision == 0
                                     ? survey.revision
                                     : Revision{survey.last.value + options.bump_revision},
                     .digest = 0};
}

kv::HistoryRow HistoryOf(const Survey& survey, const kv::Summary& summary, bool mark_compacted) {
  // A sweep begins with the first row that there can be.
  if (mark_compacted && summary.revision > Revision{1}) {
    return {.compacted = summary.revision, .sweep = 1};
  }
  return {.compacted = survey.compacted, .sweep = survey.is_swept ? 0U : 1U};
}

// Calls `visit` with each row of the restored state, in order.
template <class Visit>
absl::Status WalkRows(const EtcdDatabase& file, const Survey& survey, const kv::Summary& summary,
                      const RestoreOptions& options, const Visit& visit) {
  LOCKSTEP_RETURN_IF_ERROR(
      file.WalkChanges([&](const etcd_files::ChangeKey& id, const mvccpb::KeyValue& key_value) {
        if (key_value.key().empty()) {
          return absl::OkStatus();  // it only says how far revisions have come
        }
        kv::KeyRowView row{.id = {{id.revision}, static_cast<std::uint32_t>(id.sub)},
                           .key = key_value.key(),
                           .create_revision = {}};
        if (!id.is_delete) {
          row.create_revision = {static_cast<std::uint64_t>(key_value.create_revision())};
          row.version = static_cast<std::uint64_t>(key_value.version());
          row.value = key_value.value();
          row.lease = {survey.without_lease.contains(kv::RowIdOf(row.id))
                           ? 0
                           : static_cast<std::uint64_t>(key_value.lease())};
        }
        return visit(row);
      }));
  LOCKSTEP_RETURN_IF_ERROR(visit(HistoryOf(survey, summary, options.mark_compacted)));
  Index number;
  for (const auto& [lease, time_to_live] : survey.leases) {
    number = number.Next();
    LOCKSTEP_RETURN_IF_ERROR(visit(kv::LeaseRow{
        .number = number, .lease = {lease}, .time_to_live = time_to_live, .renewed = {}}));
  }
  for (const kv::Row& row : kv::ToRows(survey.auth)) {
    LOCKSTEP_RETURN_IF_ERROR(visit(row));
  }
  return absl::OkStatus();
}

// The new cluster's first membership. The origin is a hash of the state, not of the file: etcd's tools write
// different bytes for each member.
absl::StatusOr<raft::Membership> FirstMembership(const EtcdDatabase& file, const Survey& survey,
                                                 const kv::Summary& summary,
                                                 const RestoreOptions& options) {
  std::uint64_t digest = 0;
  LOCKSTEP_RETURN_IF_ERROR(WalkRows(file, survey, summary, options, [&digest](const auto& row) {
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
  // Positive as a signed number.
  membership.origin = {*etcd_files::ReadBigEndian(hash.Finish().substr(0, 8)) >> 1 | 1};
  // The first cluster version that knows all of these rows. A leader raises it.
  membership.rules =
      std::max(survey.has_large_revision ? raft::kRulesWithLargeRevisions : raft::kRulesWithHistory,
               survey.auth == kv::AuthRows() ? 0 : raft::kRulesWithAuth);
  return membership;
}

absl::Status WriteFiles(const Host& host, const EtcdDatabase& file, const Survey& survey,
                        const kv::Summary& summary, const RestoreOptions& options,
                        const fs::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      storage::NodeStore store,
      storage::NodeStore::Open(
          directory.string(), host.files.vfs(), options.identity,
          {.incarnation = DrawIncarnation(host.environment), .membership = {}}));
  LOCKSTEP_ASSIGN_OR_RETURN(const raft::Membership membership,
                            FirstMembership(file, survey, summary, options));
  RowWriter rows(&store.state(), summary, {{}, membership}, options.batch_bytes);
  LOCKSTEP_RETURN_IF_ERROR(
      WalkRows(file, survey, summary, options, [&rows](const auto& row) { return rows.Add(row); }));
  LOCKSTEP_RETURN_IF_ERROR(rows.Flush());
  LOCKSTEP_RETURN_IF_ERROR(store.state().EmptyWal());
  const MemberFile members{options.identity.cluster, options.identity.node, membership};
  LOCKSTEP_RETURN_IF_ERROR(ReplaceFile(host.files, directory / kMemberFileName, ToText(members)));
  const raft::Write write{.id = {1},
                          .hard_state = raft::HardState{kFirstTerm, {}},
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

// Reads the files as a node does that starts with them.
absl::StatusOr<Restored> Check(FileSystem& files, const fs::path& directory,
                               const storage::Identity& identity, const EtcdDatabase& file) {
  const absl::StatusOr<storage::NodeFiles> databases =
      storage::LockNodeFiles(directory.string(), files.vfs(), identity, storage::Expect::kFiles,
                             storage::kPageBytesDefault, storage::Data::kMachine);
  if (!databases.ok()) {
    return absl::IsDataLoss(databases.status())
               ? file.Damaged(std::string(databases.status().message()))
               : databases.status();
  }
  const kv::Machine* const machine = databases->stored.machine.get();
  return Restored{.revision = machine->revision(),
                  .compacted = machine->store().history().compacted(),
                  .keys = machine->key_count(),
                  .leases = machine->store().leases().size(),
                  .warning = WarningOfLongKeys(*machine)};
}

// In the order in which they are put in place. With log.db the directory becomes a node's.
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
      // It gets its name last: a later attempt leaves the owner of an existing directory alone.
      const fs::path unnamed = absl::StrCat(path.string(), ".", kNewDirectory);
      LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, unnamed));
      LOCKSTEP_RETURN_IF_ERROR(InheritOwner(files, unnamed, options));
      LOCKSTEP_RETURN_IF_ERROR(files.Rename(unnamed, path));
    }
    LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, path));  // syncs the name
  }
  return absl::OkStatus();
}

// Keeps kNewDirectory itself, so that no node starts without the data. REQUIRES: IsRestoreCutOff(directory).
absl::Status RemovePartialFiles(FileSystem& files, const fs::path& directory) {
  std::vector<std::string> names = RestoredFileNames();
  names.push_back(absl::StrCat(kState, storage::kBlocksSuffix));  // of release 0.2
  for (const char* suffix : storage::kSqliteSuffixes) {
    names.push_back(absl::StrCat(kState, suffix));
    names.push_back(absl::StrCat(kLog, suffix));
  }
  for (const std::string& name : names) {
    LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, directory / name));
    LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, directory / kNewDirectory / name));
  }
  return absl::OkStatus();
}

absl::Status CheckHasNoNode(FileSystem& files, const fs::path& directory) {
  std::vector<const char*> names = {kLog, kBootstrapFileName, kJoinRecordName, kRecoveryName,
                                    kDivergedName};
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_cut_off, IsRestoreCutOff(files, directory));
  if (!is_cut_off) {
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

absl::StatusOr<bool> IsRestoreCutOff(FileSystem& files, const fs::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_begun, Exists(files, directory / kNewDirectory));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_log, Exists(files, directory / kLog));
  if (!has_begun || has_log) {
    return false;
  }
  // A node that is repairing itself has no log.db either.
  LOCKSTEP_ASSIGN_OR_RETURN(const bool repairs, RecordDecides(files, directory));
  return !repairs;
}

absl::Status DiscardUnfinishedRestore(FileSystem& files, const fs::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_cut_off, IsRestoreCutOff(files, directory));
  if (is_cut_off) {
    LOCKSTEP_RETURN_IF_ERROR(RemovePartialFiles(files, directory));
  }
  return RemoveAll(files, directory / kNewDirectory);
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
  LOCKSTEP_ASSIGN_OR_RETURN(Survey survey, file.Look());
  if (options.revision != Revision()) {
    LOCKSTEP_RETURN_IF_ERROR(file.RewindTo(options.revision, &survey));
  }

  LOCKSTEP_ASSIGN_OR_RETURN(const kv::Summary summary, SummaryOf(survey, options));

  const fs::path& directory = options.data_dir;
  LOCKSTEP_RETURN_IF_ERROR(CheckNotBesideData(files, directory));
  LOCKSTEP_RETURN_IF_ERROR(MakeOwnedDirectory(files, directory, options));
  const std::unique_ptr<DirectoryLock> lock =
      options.caller_holds_lock ? nullptr : files.TryLockDirectory(directory);
  if (!options.caller_holds_lock && lock == nullptr) {
    return absl::UnavailableError(absl::StrCat(directory.string(), ": in use by another process"));
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckHasNoNode(files, directory));
  const fs::path fresh = directory / kNewDirectory;
  LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files, fresh));
  LOCKSTEP_RETURN_IF_ERROR(InheritOwner(files, fresh, options));
  LOCKSTEP_RETURN_IF_ERROR(RemovePartialFiles(files, directory));
  LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, directory / kMemberLinkName));
  const auto make = [&]() -> absl::StatusOr<Restored> {
    LOCKSTEP_RETURN_IF_ERROR(WriteFiles(host, file, survey, summary, options, fresh));
    return Check(files, fresh, options.identity, file);
  };
  absl::StatusOr<Restored> restored = make();
  if (!restored.ok()) {
    RemovePartialFiles(files, directory)
        .IgnoreError();  // frees space; the first error is the one to report
    return restored;
  }
  for (const std::string& name : RestoredFileNames()) {
    LOCKSTEP_RETURN_IF_ERROR(InheritOwner(files, fresh / name, options));
    LOCKSTEP_RETURN_IF_ERROR(MoveFile(files, fresh / name, directory / name));
  }
  LOCKSTEP_RETURN_IF_ERROR(RemoveAll(files, fresh));
  restored->regranted_leases = survey.regranted_leases;
  return restored;
}

}  // namespace lockstep::server
