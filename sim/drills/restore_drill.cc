// Tests backup and restore (server/node/datadir/restore.h).

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <utility>
#include <variant>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/base/buggify.h"
#include "core/kv/format/tables.h"
#include "core/kv/machine/machine.h"
#include "core/kv/machine/revision_skip.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/restore.h"
#include "server/node/etcd_files/checksums.h"
#include "server/node/etcd_files/export.h"
#include "server/node/etcd_files/records.h"
#include "sim/base/pick.h"
#include "sim/drills/bolt_files.h"
#include "sim/drills/drills.h"
#include "sim/drills/offline_drill.h"
#include "storage/node_store.h"
#include "storage/snapshot/state_reader.h"
#include "storage/status.h"

namespace lockstep::sim {
namespace {

namespace etcd_files = server::etcd_files;

constexpr char kSnapshotFile[] = "/snapshot.db";
constexpr char kRestoredCluster[] = "restored";
constexpr std::uint64_t kRestoreSteps = 58;

std::string WithHash(std::string database) {
  server::Sha256 hash;
  hash.Add(database);
  return database.append(hash.Finish());
}

absl::StatusOr<std::string> Export(server::FileSystem& files, std::size_t step_bytes) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<storage::StateReader> state,
                            storage::StateReader::Open("/state.db", files.vfs()));
  std::string database;
  const auto append = [&database](std::string_view bytes, std::uint64_t /*remaining*/) {
    database.append(bytes);
    return absl::OkStatus();
  };
  LOCKSTEP_RETURN_IF_ERROR(
      server::WriteEtcdDatabase(state.get(), append, absl::OkStatus, step_bytes).status());
  return database;
}

class RestoreDrill : public OfflineDrill {
 public:
  RestoreDrill(const std::string& snapshot, const Plan& plan, const Judge& judge, Random random)
      : OfflineDrill(Disk(), random, FailureOf("backup")),
        snapshot_(snapshot),
        plan_(plan),
        judge_(judge) {}

  std::optional<Successor> Run(Revision at_least) {
    server::bolt::Buckets buckets = Check(server::bolt::Read(snapshot_));
    BuildModel(buckets[etcd_files::kMetaBucket][etcd_files::kConsistentIndex]);
    if (model_.WasInactiveSince(model_.last_index())) {
      return std::nullopt;  // the model does not know what a snapshot of a standby has
    }
    if (model_.revision() < at_least) {
      Fail("the snapshot is at revision ", model_.revision(),
           ", but its member had applied revision ", at_least, " before the request");
    }
    DrawOptions();
    const std::optional<std::uint64_t> clock_seconds = DrawUnixTime();
    TryCorruptFile();
    TryUncheckedFile();
    TryInvalidOptions();
    const bool has_hash = options_.checks_hash || random().Chance(1, 2);
    disk().Replace(kSnapshotFile,
                   snapshot_.substr(0, snapshot_.size() - (has_hash ? 0 : server::Sha256::kBytes)));
    if (RunUntilDone(
            "the restore", kRestoreSteps, flags_, [this] { return Restore(*this, options_); },
            [this] { CheckEarlyStart(); })) {
      CheckReport();
    }
    CutPower(CrashMode::kDropAll);
    CheckDirectory();
    OpenedNode node = StartOrFail("the restored node", flags_);
    CheckData(node);
    // Clients such as Patroni avoid a member whose term is below one that they have seen.
    if (const Term term = node.files.stored.log.hard_state.current_term;
        term.value < clock_seconds.value_or(0)) {
      Fail("the restored node has term ", term, ", but must have one for each second since 2025");
    }
    if (random().Chance(1, 3)) {
      CompareOrigins(std::move(buckets), node.files.stored.image.membership.membership.origin);
    }
    return RestoreOtherMembers();
  }

 private:
  void BuildModel(const std::string& consistent_index) {
    const Index index{etcd_files::ReadBigEndian(consistent_index).value_or(~std::uint64_t{0})};
    if (index > judge_.canonical().last_index()) {
      Fail("the snapshot is at index ", index, ", but the highest committed index is ",
           judge_.canonical().last_index());
    }
    model_.SetBounds(ReplicaConfigOf(plan_.settings, NodeId{1}).bounds);
    model_.Host(StateMachineOf(plan_.settings));
    while (model_.last_index() < index) {
      model_.Apply(judge_.canonical().At(model_.last_index().Next()).entry);
    }
  }

  void DrawOptions() {
    constexpr const char* kDirectories[] = {"data", "/data/", "/var/lib/node"};
    const std::string directory = kDirectories[random().Below(std::size(kDirectories))];
    const auto members = static_cast<std::uint64_t>(Pick(random(), {1, 1, 3}));
    flags_ = FlagsOf(directory, kRestoredCluster, NodeId{1 + random().Below(members)});
    for (NodeId id{1}; id.value <= members; id = id.Next()) {
      const std::string host = absl::StrCat("restored-", id.value);
      flags_.members[id] = {.peer = {host, 2380}, .client = server::Address{host, 2379}};
    }
    options_.data_dir = directory;
    options_.identity = {flags_.cluster_id(), flags_.node_id};
    options_.members = flags_.initial_membership();
    options_.checks_hash = random().Chance(2, 3);
    options_.keeps_history = random().Chance(1, 2);
    if (!options_.keeps_history) {
      options_.bump_revision = static_cast<std::uint64_t>(Pick(random(), {0, 0, 1, 1'000'000'000}));
    }
    if (random().Chance(1, 3)) {
      options_.revision = {OldestRevision().value +
                           random().Below(model_.revision().value - OldestRevision().value + 1)};
    }
    options_.inherits_owner = random().Chance(1, 2);
    options_.batch_bytes =
        1 + snapshot_.size() / static_cast<std::size_t>(Pick(random(), {1, 4, 16}));

    Check(files().SetOwner("/", kServiceUser));
    disk().SetUser(kServiceUser);
    if (random().Chance(1, 3)) {
      Check(server::MakeDirectories(files(), directory));
      has_other_file_ = true;
      disk().Replace(directory + "/notes", "the operator's");
      options_.caller_holds_lock = random().Chance(1, 2);
    }
    disk().SetUser(options_.inherits_owner ? server::FileOwner() : kServiceUser);
  }

  absl::Status Restore(OfflineDrill& machine, const server::RestoreOptions& options) {
    const std::unique_ptr<server::DirectoryLock> lock =
        options.caller_holds_lock ? machine.files().TryLockDirectory(options.data_dir) : nullptr;
    LOCKSTEP_ASSIGN_OR_RETURN(reported_,
                              server::RestoreFromEtcd(machine.host(), kSnapshotFile, options));
    return absl::OkStatus();
  }

  absl::Status RunRestore(OfflineDrill& machine, std::string file,
                          const server::RestoreOptions& options) {
    machine.disk().Replace(kSnapshotFile, std::move(file));
    return machine.RunCommand([&] { return Restore(machine, options); });
  }

  void ExpectRefusal(const char* rule, std::string file, const server::RestoreOptions& options,
                     const std::set<absl::StatusCode>& codes) {
    disk().Replace(kSnapshotFile, std::move(file));
    const std::vector<std::string> before = disk().List();
    const absl::Status status = RunCommand([&] { return Restore(*this, options); });
    if (!codes.contains(status.code()) || disk().List() != before) {
      Fail(rule, " before anything is written, but the restore ",
           disk().List() != before ? "wrote files and " : "", "returned ", status.ToString());
    }
  }

  void TryCorruptFile() {
    std::string file = snapshot_;
    if (options_.checks_hash && random().Chance(1, 2)) {
      FlipRandomBit(file[random().Below(file.size())]);
    } else if (options_.checks_hash && random().Chance(1, 2)) {
      file.resize(file.size() - server::Sha256::kBytes);
    } else {
      file.resize(random().Below(file.size() - server::Sha256::kBytes));
    }
    ExpectRefusal("a corrupt or truncated snapshot must be refused", std::move(file), options_,
                  {absl::StatusCode::kDataLoss, absl::StatusCode::kFailedPrecondition});
  }

  // Without the hash, some corruption is undetectable. If the restore succeeds, the node must start.
  void TryUncheckedFile() {
    constexpr std::size_t kPageBytes = server::bolt::Writer::kPageBytes;
    std::string file = snapshot_.substr(0, snapshot_.size() - server::Sha256::kBytes);
    for (std::int64_t flips = Pick(random(), {1, 1, 4}); flips > 0; --flips) {
      // The structure of a page is at its beginning.
      const std::size_t page = random().Below(file.size() / kPageBytes);
      const auto within = static_cast<std::uint64_t>(Pick(random(), {16, 48, 400}));
      FlipRandomBit(file[page * kPageBytes + random().Below(within)]);
    }
    const std::unique_ptr<OfflineDrill> fork = Fork();
    server::RestoreOptions options = options_;
    options.checks_hash = false;
    const absl::Status status = RunRestore(*fork, std::move(file), options);
    if (status.ok() != server::MayExist(fork->files(), options.data_dir / "log.db") ||
        (status.ok() && !fork->Start(flags_))) {
      Fail("the restore of a corrupt snapshot returned ", status.ToString(), ", but ",
           status.ok() ? "left a data directory that does not start: " + fork->refusal()
                       : "left a log.db behind");
    }
  }

  void TryInvalidOptions() {
    server::RestoreOptions options = options_;
    if (const std::uint64_t kind = random().Below(4); kind == 0) {
      options.identity.node = NodeId{9};
    } else if (kind == 3) {
      const bool is_compacted = OldestRevision() > Revision{1} && random().Chance(1, 2);
      options.revision = {is_compacted ? OldestRevision().value - 1 : model_.revision().value + 1};
    } else {
      options.bump_revision = kind == 1 ? 1 : kv::kRevisionMax;
      options.keeps_history = kind == 1;
    }
    ExpectRefusal("invalid options must be refused as such", snapshot_, options,
                  {absl::StatusCode::kInvalidArgument});
  }

  // A supervisor starts the node after an interrupted restore.
  void CheckEarlyStart() {
    const std::unique_ptr<OfflineDrill> fork = Fork();
    const std::vector<std::string> entries = fork->NamesIn(options_.data_dir);
    if (entries.size() == (has_other_file_ ? 1 : 0)) {
      return;  // the restore has left no trace: this would be an ordinary first start
    }
    const std::filesystem::path marker = options_.data_dir / "restored.new";
    const absl::StatusOr<std::vector<std::string>> written = fork->files().ListDirectory(marker);
    std::optional<OpenedNode> node = fork->StartWithEachStatFailing(flags_);
    // A power cut between two starts may lose an unsynced marker, the only sign of the restore.
    const bool has_lost_trace = entries.size() == (has_other_file_ ? 2 : 1) && written.ok() &&
                                written->empty() && !server::MayExist(fork->files(), marker);
    if (!node || (has_lost_trace && node->data() == nullptr)) {
      return;
    }
    if (node->data() == nullptr) {
      Fail("a node started empty beside ", absl::StrJoin(entries, ", "),
           ", but must refuse to start on an unfinished restore");
    }
    CheckData(*node);
  }

  Revision OldestRevision() const {
    return model_.store().keeps_history() ? std::max(model_.store().compacted(), Revision{1})
                                          : model_.revision();
  }
  // Returns the revision of the restored data, before any bump.
  Revision DataRevision() const {
    return options_.revision == Revision() ? model_.revision() : options_.revision;
  }
  Revision ExpectedRevision() const {
    return options_.keeps_history ? DataRevision()
                                  : Revision{model_.revision().value + options_.bump_revision};
  }

  // Each lease keeps its keys and gets its full TTL, which etcd's format rounds up to seconds.
  std::map<LeaseId, kv::LeaseInfo> ExpectedLeases() const {
    std::map<LeaseId, kv::LeaseInfo> leases;
    for (const auto& [id, lease] : model_.store().leases()) {
      leases[id] = {.lease = id,
                    .time_to_live = Seconds((lease.time_to_live.ns - 1) / Seconds(1).ns + 1),
                    .owner = lease.owner};
    }
    for (const auto& [key, value] : model_.store().At(DataRevision())) {
      if (value.lease != LeaseId()) {
        const kv::LeaseInfo ended{.lease = value.lease, .time_to_live = Seconds(60)};
        leases.try_emplace(value.lease, ended).first->second.keys.push_back(key);
      }
    }
    return leases;
  }

  Revision ExpectedCompaction() const {
    const bool has_only_present = !options_.keeps_history || !model_.store().keeps_history();
    return has_only_present && ExpectedRevision() > Revision{1} ? ExpectedRevision()
                                                                : model_.store().compacted();
  }

  void CheckReport() const {
    const std::size_t keys = model_.store().At(DataRevision()).size();
    const std::size_t leases = ExpectedLeases().size();
    if (reported_->revision != ExpectedRevision() || reported_->compacted != ExpectedCompaction() ||
        reported_->keys != keys || reported_->leases != leases) {
      Fail("the restore reported revisions ", reported_->compacted, " to ", reported_->revision,
           " with ", reported_->keys, " keys and ", reported_->leases,
           " leases, but the snapshot gives revisions ", ExpectedCompaction(), " to ",
           ExpectedRevision(), " with ", keys, " keys and ", leases, " leases");
    }
  }

  void CheckDirectory() {
    if (has_other_file_ && !server::MayExist(files(), options_.data_dir / "notes")) {
      Fail("the restore deleted ", (options_.data_dir / "notes").string(),
           ", but must keep the operator's files");
    }
    if (!server::MayExist(files(), options_.data_dir / "log.db")) {
      Fail("the restore completed, but its log.db is missing after a power cut");
    }
    const absl::StatusOr<storage::Identity> identity =
        server::IdentityOfDirectory(files(), options_.data_dir, "", NodeId());
    if (identity.value_or(storage::Identity()) != options_.identity) {
      Fail("the file 'members' must name node ", options_.identity.node, " of cluster ",
           options_.identity.cluster, ", but ",
           identity.ok() ? absl::StrCat("names node ", identity->node.value, " of cluster ",
                                        identity->cluster.value)
                         : "cannot be read: " + identity.status().ToString());
    }
    for (const char* name : {".", "log.db", "log.db-entries", "state.db", "members"}) {
      if (files().Stat(options_.data_dir / name).value_or(server::FileInfo()).owner !=
          kServiceUser) {
        Fail((options_.data_dir / name).string(),
             " is missing or has another owner after the restore, but must "
             "belong to the node's user");
      }
    }
  }

  void CheckData(OpenedNode& node) {
    const kv::Machine* const data = node.data();
    if (data == nullptr || data->applied_index() <= judge_.canonical().last_index()) {
      Fail("the restored node started ",
           data == nullptr ? "empty" : absl::StrCat("at index ", data->applied_index().value),
           ", but must start above the old cluster's last index ", judge_.canonical().last_index());
    }
    LoadValues(node);
    const raft::Membership& members = data->membership().membership;
    if (members.members != options_.members.members || members.origin == Origin()) {
      Fail("the restored cluster has the configuration (", raft::ToText(members), ") and origin ",
           members.origin, ", but must have exactly the requested members (",
           raft::ToText(options_.members), ") and an origin other than 0");
    }
    if (data->revision() != ExpectedRevision() ||
        data->store().history().compacted() != ExpectedCompaction()) {
      Fail("the restored node has revisions ", data->store().history().compacted(), " to ",
           data->revision(), ", but the snapshot and the options give ", ExpectedCompaction(),
           " to ", ExpectedRevision());
    }
    const Revision oldest = std::max(ExpectedCompaction(), Revision{1});
    for (const Revision revision : {oldest, ExpectedRevision()}) {
      CheckKeysAt(revision, *data);
    }
    CheckHistory(*data);
    CheckLeases(*data);
    CheckAuth(data->auth());
  }

  void CheckAuth(const kv::Auth& auth) const {
    ModelAuth expected = model_.auth();
    if (expected.revision > ModelAuth().revision) {
      expected.revision = auth.state().revision;
    }
    if (const std::string held = expected.DifferenceFrom(auth, false); !held.empty()) {
      Fail("the restored node has ", held,
           ", but must have the auth state that was committed at index ", model_.last_index());
    }
    // The old cluster kept running after the snapshot, and may have changed users since this drill began.
    constexpr std::uint64_t kLaterChanges = 1000;
    const std::uint64_t issued = judge_.reference().auth().revision + kLaterChanges;
    for (const auto& [name, user] : expected.users) {
      if (expected.is_enabled && auth.Resolve({kv::Credentials::Proof::kJwt, name, issued}).error !=
                                     Reason::kOldAuthRevision) {
        Fail("the restored node accepts a JWT of auth revision ", issued,
             ", but must refuse every JWT of the old cluster");
      }
    }
  }

  void CheckKeysAt(Revision revision, const kv::Machine& data) const {
    kv::Range all{.keys = {std::string(kv::kNoEnd), std::string(kv::kNoEnd)}, .revision = revision};
    const auto read = data.Read(all);
    all.revision = std::min(revision, DataRevision());
    const auto* result = std::get_if<kv::RangeResult>(&read);
    if (result == nullptr || *result != model_.store().Select(all, all.revision)) {
      Fail("a read of all restored keys at revision ", revision, " ",
           result == nullptr ? "failed" : absl::StrCat("returned ", result->found.size(), " keys"),
           ", but must return exactly the ", model_.store().Select(all, all.revision).found.size(),
           " keys committed at revision ", all.revision);
    }
  }

  // Compares every change after the compaction revision with the model, in order.
  void CheckHistory(const kv::Machine& data) const {
    const Revision compacted = std::min(ExpectedCompaction(), DataRevision());
    std::string error;
    std::vector<kv::KeyRow> rows =
        kv::ReadRows(data.ToImage().rows, &error).value_or(kv::Contents()).keys;
    std::erase_if(rows,
                  [compacted](const kv::KeyRow& row) { return row.id.revision <= compacted; });
    const std::span<const ModelStore::Change> changes =
        model_.store().ChangesBetween(compacted, DataRevision());
    const auto is_same = [](const kv::KeyRow& row, const ModelStore::Change& change) {
      return row.id.revision == change.id.revision && row.key_value.key == change.key &&
             (change.key_value ? row.key_value == *change.key_value : row.key_value.version == 0);
    };
    if (!std::ranges::equal(rows, changes, is_same)) {
      Fail("the restored history has ", rows.size(), " changes after revision ", compacted,
           ", but they differ from the ", changes.size(), " committed ones");
    }
  }

  void CheckLeases(const kv::Machine& data) const {
    const std::map<LeaseId, kv::LeaseInfo> leases = ExpectedLeases();
    if (data.store().leases().size() != leases.size()) {
      Fail("the restored node has ", data.store().leases().size(),
           " leases, but the snapshot and the options give ", leases.size());
    }
    for (const auto& [id, expected] : leases) {
      CheckLease("restored lease", data, expected);
    }
  }

  // Members reject each other unless their origins are equal. The origin must depend only on the data, not on the
  // member or on the file's other bytes.
  void CompareOrigins(server::bolt::Buckets buckets, Origin origin) {
    const bool differs = random().Chance(1, 2);
    buckets[etcd_files::kMembersBucket]["a member"] = "of the old cluster";
    if (differs) {
      const LeaseId lease{random().Next() >> 1 | 1};
      buckets[etcd_files::kLeaseBucket][etcd_files::BigEndian(lease.value)] =
          etcd_files::LeaseRecord({lease, Seconds(5)});
    }
    const std::unique_ptr<OfflineDrill> other = RestoreOtherMember(
        options_.members.members.rbegin()->first, WithHash(server::bolt::BytesOf(buckets)));
    const std::optional<server::MemberFile> known = server::ParseMemberFile(
        other->disk().Content((options_.data_dir / server::kMemberFileName).string()));
    if (!known) {
      Fail("the restore of a second member must write the file 'members', but left no valid one");
    } else if (differs && known->membership.origin == origin) {
      Fail("two members restored from different data both have origin ", origin,
           ", but must have different ones");
    } else if (!differs && known->membership.origin != origin) {
      Fail("two members restored from the same data have origins ", origin, " and ",
           known->membership.origin, ", but must have the same one");
    }
  }

  Successor RestoreOtherMembers() {
    Successor restored{.property = "backup",
                       .members = {{disk().Clone(), flags_, flags_.node_id.value - 1}},
                       .machines = flags_.members.size() > 1 || random().Chance(1, 4) ? 3U : 1U,
                       .last_copied = DataRevision(),
                       .revision = ExpectedRevision(),
                       .skips_revisions = options_.awaits_skip()};
    for (const auto& [id, member] : flags_.members) {
      if (id != flags_.node_id) {
        restored.members.push_back(
            {RestoreOtherMember(id, snapshot_)->disk().Clone(), flags_, id.value - 1});
        restored.members.back().flags.node_id = id;
      }
    }
    return restored;
  }

  std::unique_ptr<OfflineDrill> RestoreOtherMember(NodeId id, std::string file) {
    auto other =
        std::make_unique<OfflineDrill>(Disk(), Random(random().Next()), FailureOf("backup"));
    server::RestoreOptions options = options_;
    options.identity.node = id;
    options.caller_holds_lock = false;
    other->DrawUnixTime();  // the members begin in different terms
    other->Check(RunRestore(*other, std::move(file), options));
    return other;
  }

  const std::string& snapshot_;
  const Plan& plan_;
  const Judge& judge_;
  Reference model_;  // at the snapshot's index
  server::Settings flags_;
  server::RestoreOptions options_;
  bool has_other_file_ = false;
  std::optional<server::Restored> reported_;
};

}  // namespace

std::optional<std::string> RunBackupDrill(const storage::Identity& identity, const Disk& disk,
                                          const Judge& judge, Random random) {
  OfflineDrill machine(disk, random, FailureOf("backup"));
  const absl::StatusOr<storage::NodeStore> store = machine.OpenStore("", identity);
  if (!store.ok() || disk.may_have_forgotten()) {
    return std::nullopt;  // the node's own starts check this case
  }
  const auto step_bytes = static_cast<std::size_t>(Pick(machine.random(), {1, 10'000, 1 << 20}));
  if (machine.random().Chance(1, 2)) {
    machine.disk().Arm({.kinds = {OperationKind::kRead}, .nth = 1 + machine.random().Below(20)});
  }
  absl::StatusOr<std::string> database = Export(machine.files(), step_bytes);
  machine.disk().DisarmFaults();
  if (!database.ok() && machine.disk().has_failed()) {
    database = Export(machine.files(), step_bytes);
  }
  if (!database.ok() &&
      (disk.Explains(database.status().ToString()) || judge.HasSeenAlteredData())) {
    return std::nullopt;
  }
  return WithHash(machine.Check(std::move(database)));
}

bool RunCorruptRestoreDrill(const std::string& snapshot, Random random) {
  if (WithHash(snapshot.substr(0, snapshot.size() - server::Sha256::kBytes)) == snapshot) {
    return false;
  }
  OfflineDrill machine(Disk(), random, FailureOf("backup"));
  machine.disk().Replace(kSnapshotFile, snapshot);
  const server::Settings flags = FlagsOf("/data", kRestoredCluster, NodeId{1});
  const server::RestoreOptions options{.data_dir = flags.data_dir,
                                       .identity = {flags.cluster_id(), flags.node_id},
                                       .members = flags.initial_membership()};
  if (server::RestoreFromEtcd(machine.host(), kSnapshotFile, options).ok()) {
    machine.Fail("a backup that does not match its hash was restored, but must be refused");
  }
  return true;
}

std::optional<Successor> RunRestoreDrill(const std::string& snapshot, Revision at_least,
                                         const Plan& plan, const Judge& judge, Random random) {
  if (judge.HasSeenAlteredData() || judge.promises_are_void()) {
    return std::nullopt;
  }
  // Scripts call this within a cluster event, whose buggify points would make the restored node step down.
  const absl::Cleanup resume = [outer = std::exchange(current_buggifier, nullptr)] {
    current_buggifier = outer;
  };
  return RestoreDrill(snapshot, plan, judge, random).Run(at_least);
}

}  // namespace lockstep::sim
