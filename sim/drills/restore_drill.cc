// Backup and restore (server/node/datadir/restore.h), on a machine of their own while the cluster goes on.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <span>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/kv/machine.h"
#include "core/kv/requests.h"
#include "core/kv/tables.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/restore.h"
#include "server/node/etcd_files/export.h"
#include "server/node/etcd_files/records.h"
#include "server/node/etcd_files/sha256.h"
#include "sim/base/pick.h"
#include "sim/drills/bolt_files.h"
#include "sim/drills/drill_machine.h"
#include "sim/drills/drills.h"
#include "storage/node_store.h"
#include "storage/state_reader.h"
#include "storage/status.h"

namespace lockstep::sim {
namespace {

namespace etcd_files = server::etcd_files;

constexpr char kSnapshotFile[] = "/snapshot.db";
constexpr char kRestoredCluster[] = "restored";
constexpr std::uint64_t kRestoreSteps = 58;

Violation RestoreFailure(const std::string& why) { return {"backup", why}; }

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

class RestoreDrill {
 public:
  RestoreDrill(const std::string& snapshot, const Settings& settings, const Judge& judge,
               Random random)
      : snapshot_(snapshot),
        settings_(settings),
        judge_(judge),
        machine_(std::make_unique<Disk>(), random, RestoreFailure),
        random_(machine_.random()) {}

  void Run(Revision at_least) {
    absl::StatusOr<server::bolt::Buckets> buckets = server::bolt::Read(snapshot_);
    machine_.Check(buckets.status());
    BuildModel((*buckets)[etcd_files::kMetaBucket][etcd_files::kConsistentIndex]);
    if (model_.revision() < at_least) {
      machine_.Fail(absl::StrCat("the snapshot is at revision ", model_.revision().value,
                                 ", but its member had applied revision ", at_least.value,
                                 " before the request"));
    }
    DrawOptions();
    OfferCorruptFile();
    OfferUncheckedFile();
    OfferWrongOptions();
    const bool has_hash = options_.checks_hash || random_.Chance(1, 2);
    machine_.disk().Replace(
        kSnapshotFile,
        snapshot_.substr(0, snapshot_.size() - (has_hash ? 0 : server::Sha256::kBytes)));
    RestoreUntilDone();
    machine_.CutPower(CrashMode::kDropAll);
    CheckDirectory();
    std::optional<DrillMachine::Started> node = machine_.Start(flags_);
    if (!node) {
      machine_.Fail(
          absl::StrCat("the restored node should have started, but failed: ", machine_.refusal()));
    }
    CheckData(*node);
    if (random_.Chance(1, 3)) {
      CompareOrigins(*std::move(buckets), node->files.stored.image.membership.membership.origin);
    } else if (options_.members.members.size() == 1) {
      Serve(*std::move(node));
    }
  }

 private:
  void BuildModel(const std::string& consistent_index) {
    const Index index{etcd_files::ReadBigEndian(consistent_index).value_or(~std::uint64_t{0})};
    if (index > judge_.canonical().last_index()) {
      machine_.Fail(absl::StrCat("the snapshot is at index ", index.value,
                                 ", but the highest committed index is ",
                                 judge_.canonical().last_index().value));
    }
    model_.SetBounds(ReplicaConfigOf(settings_, NodeId{1}).bounds);
    model_.Host(StateMachineOf(settings_));
    while (model_.last_index() < index) {
      model_.Apply(judge_.canonical().At(model_.last_index().Next()).entry);
    }
  }

  void DrawOptions() {
    constexpr const char* kDirectories[] = {"data", "/data/", "/var/lib/node"};
    const std::string directory = kDirectories[random_.Below(std::size(kDirectories))];
    const auto members = static_cast<std::uint64_t>(Pick(random_, {1, 1, 3}));
    flags_ = FlagsOf(directory, kRestoredCluster, NodeId{1 + random_.Below(members)});
    for (NodeId id{1}; id.value <= members; id = id.Next()) {
      const std::string host = absl::StrCat("restored-", id.value);
      flags_.members[id] = {.peer = {host, 2380}, .client = server::Address{host, 2379}};
    }
    options_.data_dir = directory;
    options_.identity = {flags_.cluster_id(), flags_.node_id};
    options_.members = flags_.beginning();
    options_.checks_hash = random_.Chance(2, 3);
    options_.mark_compacted = random_.Chance(1, 3);
    if (options_.mark_compacted) {
      options_.bump_revision = static_cast<std::uint64_t>(Pick(random_, {0, 1, 1'000'000'000}));
    }
    if (random_.Chance(1, 3)) {
      options_.revision = {OldestRevision().value +
                           random_.Below(model_.revision().value - OldestRevision().value + 1)};
    }
    options_.inherits_owner = random_.Chance(1, 2);
    options_.batch_bytes =
        1 + snapshot_.size() / static_cast<std::size_t>(Pick(random_, {1, 4, 16}));

    Disk& disk = machine_.disk();
    machine_.Check(machine_.files().SetOwner("/", kServiceUser));
    disk.SetUser(kServiceUser);
    if (random_.Chance(1, 3)) {
      machine_.Check(server::MakeDirectories(machine_.files(), directory));
      has_other_file_ = true;
      disk.Replace(directory + "/notes", "the operator's");
      options_.caller_holds_lock = random_.Chance(1, 2);
    }
    disk.SetUser(options_.inherits_owner ? server::FileOwner() : kServiceUser);
  }

  absl::Status Restore(DrillMachine& machine, const server::RestoreOptions& options) {
    return machine.Run([&] {
      const std::unique_ptr<server::DirectoryLock> lock =
          options.caller_holds_lock ? machine.files().TryLockDirectory(options.data_dir) : nullptr;
      const absl::StatusOr<server::Restored> restored =
          server::RestoreFromEtcd(machine.host(), kSnapshotFile, options);
      reported_ = restored.ok() ? std::optional(*restored) : std::nullopt;
      return restored.status();
    });
  }

  void OfferCorruptFile() {
    std::string file = snapshot_;
    if (options_.checks_hash && random_.Chance(1, 2)) {
      char& byte = file[random_.Below(file.size())];
      byte = static_cast<char>(byte ^ 1 << random_.Below(8));
    } else if (options_.checks_hash && random_.Chance(1, 2)) {
      file.resize(file.size() - server::Sha256::kBytes);
    } else {
      file.resize(random_.Below(file.size() - server::Sha256::kBytes));
    }
    Disk& disk = machine_.disk();
    disk.Replace(kSnapshotFile, std::move(file));
    const std::vector<std::string> before = disk.List();
    const absl::Status status = Restore(machine_, options_);
    if ((!absl::IsDataLoss(status) && !absl::IsFailedPrecondition(status)) ||
        disk.List() != before) {
      machine_.Fail(absl::StrCat(
          "a corrupt or truncated snapshot must be refused before anything is written, but the "
          "restore ",
          disk.List() != before ? "wrote files and " : "", "returned ", status.ToString()));
    }
  }

  // Without the hash, not all corruption can be found. What is restored must start.
  void OfferUncheckedFile() {
    constexpr std::size_t kPageBytes = server::bolt::Writer::kPageBytes;
    std::string file = snapshot_.substr(0, snapshot_.size() - server::Sha256::kBytes);
    for (std::int64_t flips = Pick(random_, {1, 1, 4}); flips > 0; --flips) {
      // The structure of a page is at its beginning.
      const std::size_t page = random_.Below(file.size() / kPageBytes);
      char& byte = file[page * kPageBytes +
                        random_.Below(static_cast<std::uint64_t>(Pick(random_, {16, 48, 400})))];
      byte = static_cast<char>(byte ^ 1 << random_.Below(8));
    }
    const std::unique_ptr<DrillMachine> fork = machine_.Fork();
    fork->disk().Replace(kSnapshotFile, std::move(file));
    server::RestoreOptions options = options_;
    options.checks_hash = false;
    const absl::Status status = Restore(*fork, options);
    if (status.ok() != server::MayExist(fork->files(), options.data_dir / "log.db") ||
        (status.ok() && !fork->Start(flags_))) {
      machine_.Fail(
          absl::StrCat("the restore of a corrupt snapshot returned ", status.ToString(), ", but ",
                       status.ok() ? "left a data directory that does not start: " + fork->refusal()
                                   : "left a log.db behind"));
    }
  }

  void OfferWrongOptions() {
    server::RestoreOptions options = options_;
    if (const std::uint64_t kind = random_.Below(4); kind == 0) {
      options.identity.node = NodeId{9};
    } else if (kind == 3) {
      const bool is_compacted = OldestRevision() > Revision{1} && random_.Chance(1, 2);
      options.revision = {is_compacted ? OldestRevision().value - 1 : model_.revision().value + 1};
    } else {
      options.bump_revision = kind == 1 ? 1 : kv::kRevisionMax;
      options.mark_compacted = kind != 1;
    }
    Disk& disk = machine_.disk();
    disk.Replace(kSnapshotFile, snapshot_);
    const std::vector<std::string> before = disk.List();
    if (const absl::Status status = Restore(machine_, options);
        !absl::IsInvalidArgument(status) || disk.List() != before) {
      machine_.Fail(absl::StrCat(
          "invalid options must be refused as such before anything is written, but the restore ",
          disk.List() != before ? "wrote files and " : "", "returned ", status.ToString()));
    }
  }

  void RestoreUntilDone() {
    for (std::uint64_t interruptions = random_.Below(3);; --interruptions) {
      if (interruptions > 0) {
        machine_.Interrupt(kRestoreSteps);
      }
      const absl::Status status = Restore(machine_, options_);
      if (status.ok()) {
        CheckReport();
        return;
      }
      if (machine_.was_interrupted()) {
        CheckEarlyStart();
        continue;
      }
      // An earlier attempt was complete but for its report. The start makes it durable.
      if (!absl::IsFailedPrecondition(status) || !machine_.Start(flags_)) {
        machine_.Fail(
            absl::StrCat("the restore failed without an interruption: ", status.ToString()));
      }
      return;
    }
  }

  // A supervisor starts the node after an interrupted restore.
  void CheckEarlyStart() {
    const std::unique_ptr<DrillMachine> fork = machine_.Fork();
    const std::vector<std::string> entries =
        fork->files().ListDirectory(options_.data_dir).value_or(std::vector<std::string>());
    if (entries.size() == (has_other_file_ ? 1 : 0)) {
      return;  // the restore has left no trace: this would be an ordinary first start
    }
    const std::filesystem::path marker = options_.data_dir / "restored.new";
    const absl::StatusOr<std::vector<std::string>> written = fork->files().ListDirectory(marker);
    std::optional<DrillMachine::Started> node = fork->StartWithEachStatFailing(flags_);
    // A power cut between two starts may take a marker that was not synced yet, and so the only trace.
    const bool has_lost_trace = entries.size() == (has_other_file_ ? 2 : 1) && written.ok() &&
                                written->empty() && !server::MayExist(fork->files(), marker);
    if (!node || (has_lost_trace && node->files.stored.machine == nullptr)) {
      return;
    }
    if (node->files.stored.machine == nullptr) {
      machine_.Fail(absl::StrCat("a node started empty beside ", absl::StrJoin(entries, ", "),
                                 ", but must refuse to start on an unfinished restore"));
    }
    CheckData(*node);
  }

  Revision OldestRevision() const {
    return model_.store().keeps_history() ? std::max(model_.store().compacted(), Revision{1})
                                          : model_.revision();
  }
  // Of the data that is restored.
  Revision DataRevision() const {
    return options_.revision == Revision() ? model_.revision() : options_.revision;
  }
  Revision ExpectedRevision() const {
    return options_.bump_revision == 0 ? DataRevision()
                                       : Revision{model_.revision().value + options_.bump_revision};
  }

  // Each has its keys, and its whole TTL, which etcd's format rounds up to seconds.
  std::map<LeaseId, kv::LeaseInfo> ExpectedLeases() const {
    std::map<LeaseId, kv::LeaseInfo> leases;
    for (const auto& [id, lease] : model_.store().leases()) {
      leases[id] = {.lease = id,
                    .time_to_live = Seconds((lease.time_to_live.ns - 1) / Seconds(1).ns + 1)};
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
    const bool has_only_present = options_.mark_compacted || !model_.store().keeps_history();
    return has_only_present && ExpectedRevision() > Revision{1} ? ExpectedRevision()
                                                                : model_.store().compacted();
  }

  void CheckReport() const {
    const std::size_t keys = model_.store().At(DataRevision()).size();
    const std::size_t leases = ExpectedLeases().size();
    if (reported_->revision != ExpectedRevision() || reported_->compacted != ExpectedCompaction() ||
        reported_->keys != keys || reported_->leases != leases) {
      machine_.Fail(absl::StrCat(
          "the restore reported revisions ", reported_->compacted.value, " to ",
          reported_->revision.value, " with ", reported_->keys, " keys and ", reported_->leases,
          " leases, but the snapshot gives revisions ", ExpectedCompaction().value, " to ",
          ExpectedRevision().value, " with ", keys, " keys and ", leases, " leases"));
    }
  }

  void CheckDirectory() {
    server::FileSystem& files = machine_.files();
    if (has_other_file_ && !server::MayExist(files, options_.data_dir / "notes")) {
      machine_.Fail(absl::StrCat("the restore deleted ", (options_.data_dir / "notes").string(),
                                 ", but must keep the operator's files"));
    }
    if (!server::MayExist(files, options_.data_dir / "log.db")) {
      machine_.Fail("the restore completed, but its log.db is missing after a power cut");
    }
    const absl::StatusOr<storage::Identity> identity =
        server::IdentityOfDirectory(files, options_.data_dir, "", NodeId());
    if (identity.value_or(storage::Identity()) != options_.identity) {
      machine_.Fail(absl::StrCat("the file 'members' must name node ", options_.identity.node.value,
                                 " of cluster ", options_.identity.cluster.value, ", but ",
                                 identity.ok()
                                     ? absl::StrCat("names node ", identity->node.value,
                                                    " of cluster ", identity->cluster.value)
                                     : "cannot be read: " + identity.status().ToString()));
    }
    for (const char* name : {".", "log.db", "log.db-entries", "state.db", "members"}) {
      if (files.Stat(options_.data_dir / name).value_or(server::FileInfo()).owner != kServiceUser) {
        machine_.Fail(absl::StrCat((options_.data_dir / name).string(),
                                   " is missing or has another owner after the restore, but must "
                                   "belong to the node's user"));
      }
    }
  }

  void CheckData(DrillMachine::Started& node) {
    const kv::Machine* const data = node.files.stored.machine.get();
    if (data == nullptr || data->applied_index() <= judge_.canonical().last_index()) {
      machine_.Fail(absl::StrCat(
          "the restored node started ",
          data == nullptr ? "empty" : absl::StrCat("at index ", data->applied_index().value),
          ", but must start above the old cluster's last index ",
          judge_.canonical().last_index().value));
    }
    machine_.Check(LoadAllValues(*data, node.files.store.state()));
    const raft::Membership& members = data->membership().membership;
    if (members.members != options_.members.members || members.origin == Origin()) {
      machine_.Fail(absl::StrCat("the restored cluster has the configuration (",
                                 raft::ToText(members), ") and origin ", members.origin.value,
                                 ", but must have exactly the requested members (",
                                 raft::ToText(options_.members), ") and an origin other than 0"));
    }
    if (data->revision() != ExpectedRevision() ||
        data->store().history().compacted() != ExpectedCompaction()) {
      machine_.Fail(absl::StrCat("the restored node has revisions ",
                                 data->store().history().compacted().value, " to ",
                                 data->revision().value, ", but the snapshot and the options give ",
                                 ExpectedCompaction().value, " to ", ExpectedRevision().value));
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
    PlainAuth expected = model_.auth();
    if (expected.revision > PlainAuth().revision) {
      expected.revision = auth.state().revision;
    }
    if (const std::string held = expected.DifferenceFrom(auth, false); !held.empty()) {
      machine_.Fail(absl::StrCat("the restored node has ", held,
                                 ", but must have the auth state that was committed at index ",
                                 model_.last_index().value));
    }
    // The old cluster went on after the snapshot, and may have changed users since this drill began.
    constexpr std::uint64_t kLaterChanges = 1000;
    const std::uint64_t issued = judge_.exactly_once().reference().auth().revision + kLaterChanges;
    for (const auto& [name, user] : expected.users) {
      if (expected.is_enabled && auth.Resolve({kv::Credentials::Proof::kJwt, name, issued}).error !=
                                     kv::CommandError::kOldAuthRevision) {
        machine_.Fail(absl::StrCat("the restored node accepts a JWT of auth revision ", issued,
                                   ", but must refuse every JWT of the old cluster"));
      }
    }
  }

  void CheckKeysAt(Revision revision, const kv::Machine& data) const {
    kv::Range all{.keys = {std::string(kv::kNoEnd), std::string(kv::kNoEnd)}, .revision = revision};
    const auto read = data.Read(all);
    all.revision = std::min(revision, DataRevision());
    const auto* result = std::get_if<kv::RangeResult>(&read);
    if (result == nullptr || *result != model_.store().Select(all, all.revision)) {
      machine_.Fail(absl::StrCat(
          "a read of all restored keys at revision ", revision.value, " ",
          result == nullptr ? "failed" : absl::StrCat("returned ", result->found.size(), " keys"),
          ", but must return exactly the ", model_.store().Select(all, all.revision).found.size(),
          " keys committed at revision ", all.revision.value));
    }
  }

  // Each change that can be watched, in order.
  void CheckHistory(const kv::Machine& data) const {
    const Revision compacted = std::min(ExpectedCompaction(), DataRevision());
    std::string error;
    std::vector<kv::KeyRow> rows =
        kv::ReadRows(data.ToImage().rows, &error).value_or(kv::Contents()).keys;
    std::erase_if(rows,
                  [compacted](const kv::KeyRow& row) { return row.id.revision <= compacted; });
    const std::span<const PlainStore::Change> changes =
        model_.store().ChangesBetween(compacted, DataRevision());
    const auto is_same = [](const kv::KeyRow& row, const PlainStore::Change& change) {
      return row.id.revision == change.id.revision && row.key_value.key == change.key &&
             (change.made ? row.key_value == *change.made : row.key_value.version == 0);
    };
    if (!std::equal(rows.begin(), rows.end(), changes.begin(), changes.end(), is_same)) {
      machine_.Fail(absl::StrCat("the restored history has ", rows.size(),
                                 " changes after revision ", compacted.value,
                                 ", but they differ from the ", changes.size(), " committed ones"));
    }
  }

  void CheckLeases(const kv::Machine& data) const {
    std::map<LeaseId, kv::LeaseInfo> leases = ExpectedLeases();
    if (data.store().leases().size() != leases.size()) {
      machine_.Fail(absl::StrCat("the restored node has ", data.store().leases().size(),
                                 " leases, but the snapshot and the options give ", leases.size()));
    }
    for (auto& [id, expected] : leases) {
      const Duration ttl = expected.time_to_live;
      expected.ends = {data.time().value + static_cast<std::uint64_t>(ttl.ns)};
      if (data.FindLease(id) != expected) {
        machine_.Fail(absl::StrCat(
            "restored lease ", id.value, " is missing or changed, but must keep its ",
            expected.keys.size(), " keys and get its full TTL of ", ttl.ns / 1'000'000, " ms"));
      }
    }
  }

  // Members refuse each other unless their origins are equal. That must depend on the data, and not on the member
  // or on the file's other bytes.
  void CompareOrigins(server::bolt::Buckets buckets, Origin origin) {
    const bool differs = random_.Chance(1, 2);
    buckets[etcd_files::kMembersBucket]["a member"] = "of the old cluster";
    if (differs) {
      const LeaseId lease{random_.Next() >> 1 | 1};
      buckets[etcd_files::kLeaseBucket][etcd_files::BigEndian(lease.value)] =
          etcd_files::LeaseRecord(lease, Seconds(5));
    }
    DrillMachine other(std::make_unique<Disk>(), Random(random_.Next()), RestoreFailure,
                       "drill-other");
    other.disk().Replace(kSnapshotFile, WithHash(server::bolt::BytesOf(buckets)));
    server::RestoreOptions options = options_;
    options.identity.node = options.members.members.rbegin()->first;
    options.caller_holds_lock = false;
    other.Check(Restore(other, options));
    const std::optional<server::MemberFile> known = server::ParseMemberFile(
        other.disk().Content((options.data_dir / server::kMemberFileName).string()));
    if (!known || (known->membership.origin != origin) != differs) {
      machine_.Fail(!known ? "the restore of a second member must write the file 'members', but "
                             "left no valid one"
                    : differs
                        ? absl::StrCat("two members restored from different data both have origin ",
                                       origin.value, ", but must have different ones")
                        : absl::StrCat("two members restored from the same data have origins ",
                                       origin.value, " and ", known->membership.origin.value,
                                       ", but must have the same one"));
    }
  }

  void Serve(DrillMachine::Started started) {
    LoneNode node = machine_.Lead(std::move(started), settings_);
    const Index begin = node.replica().machine().applied_index();
    node.GoOn([&] { return node.replica().machine().applied_index() > begin; });
    const kv::CommandResult done =
        node.Ask(kv::Transact{.transaction = kv::PutTransaction("k", "v")});
    const auto* result = std::get_if<kv::TransactionResult>(&done);
    if (result == nullptr || result->revision != ExpectedRevision().Next()) {
      machine_.Fail(absl::StrCat(
          "the first write after the restore ",
          result == nullptr ? "failed" : absl::StrCat("got revision ", result->revision.value),
          ", but must get revision ", ExpectedRevision().Next().value));
    }
  }

  const std::string& snapshot_;
  const Settings& settings_;
  const Judge& judge_;
  DrillMachine machine_;
  Random& random_;
  Reference model_;  // at the snapshot's index
  server::Settings flags_;
  server::RestoreOptions options_;
  bool has_other_file_ = false;
  std::optional<server::Restored> reported_;
};

}  // namespace

std::optional<std::string> RehearseBackup(const storage::Identity& identity, const Disk& disk,
                                          const Judge& judge, Random random) {
  DrillMachine machine(disk.Clone(), random, RestoreFailure);
  const absl::StatusOr<storage::NodeStore> store =
      storage::NodeStore::Open("", machine.files().vfs(), identity, {}, storage::Expect::kFiles);
  if (!store.ok() || disk.may_have_forgotten()) {
    return std::nullopt;  // the node's own starts are judged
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
  machine.Check(database.status());
  return WithHash(*std::move(database));
}

bool RehearseRestore(const std::string& snapshot, Revision at_least, const Settings& settings,
                     const Judge& judge, Random random) {
  if (judge.HasSeenAlteredData() || judge.promises_are_void()) {
    return false;
  }
  RestoreDrill(snapshot, settings, judge, random).Run(at_least);
  return true;
}

}  // namespace lockstep::sim
