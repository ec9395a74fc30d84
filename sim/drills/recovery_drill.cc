// Tests recovery from the permanent loss of a quorum (server/node/datadir/recover.h) on a copy of one node's disk. The
// command is interrupted and retried. The old files must survive, and the new cluster must hold the node's data and
// make progress. Clients of the old cluster may have seen more than this node has, so the new cluster must not reuse
// any revision or session ID that they know.

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/base/status_macros.h"
#include "core/kv/format/tables.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/recover.h"
#include "sim/check/model/revision_skip.h"
#include "sim/drills/drills.h"
#include "sim/drills/offline_drill.h"
#include "sim/trace/describe.h"
#include "storage/log/spill_store.h"
#include "storage/node_store.h"
#include "storage/recovery.h"

namespace lockstep::sim {
namespace {

constexpr char kDirectory[] = "/data";
constexpr char kNewCluster[] = "recovered";
constexpr std::uint64_t kRecoverySteps = 90;
constexpr std::uint32_t kFileMode = 0640;

class RecoveryDrill : public OfflineDrill {
 public:
  RecoveryDrill(const storage::Identity& identity, const Disk& disk, const Plan& plan,
                const Judge& judge, Random random)
      : OfflineDrill(disk, random,
                     FailureOf("recovery", "in a recovery from the files", identity.node)),
        identity_(identity),
        node_(identity.node),
        plan_(plan),
        judge_(judge),
        salvage_random_(random.Child(2)),
        flags_(FlagsOf(kDirectory, kNewCluster, node_)) {
    CutPower(CrashMode::kRandom);  // the files come from a failed machine
  }

  std::optional<Successor> Run() {
    if (judge_.reference().WasInactiveSince({})) {
      return std::nullopt;  // the recovered cluster would be a standby, or fenced
    }
    // A repair has begun to move the files aside.
    const auto has_new_files = [this] {
      const auto record = server::ReadJoinRecord(files(), "/").value_or(std::nullopt);
      return record && record->files_made;
    };
    if (server::JoinRecordOverridesId(files(), "/").value_or(false) && !has_new_files()) {
      return std::nullopt;
    }
    MoveDatabases();
    absl::StatusOr<storage::LastState> old = ReadOld();
    if (has_gap_ && disk().may_have_lost_transactions()) {
      if (!absl::IsDataLoss(old.status())) {
        Fail(
            "a gap between the checkpoint and the log must be reported as data loss, "
            "but the status was ",
            old.status().ToString());
      }
      return std::nullopt;
    }
    if (!old.ok()) {
      const std::string why = old.status().ToString();
      // The files do not exist yet, or an injected fault has corrupted them.
      if (absl::IsFailedPrecondition(old.status()) || disk().Explains(why) ||
          judge_.HasSeenAlteredData()) {
        return std::nullopt;
      }
      Fail("the files could not be read, but no disk fault explains it: " + why);
    }
    SetOldState(*std::move(old));
    WriteMetadataFiles();
    if (salvage_random_.Chance(1, 2)) {
      RunSalvageDrill(identity_, disk(), Options(), old_.image, salvage_random_);
    }
    clock_seconds_ = DrawUnixTime();
    RecoverUntilDone();
    CutPower(CrashMode::kDropAll);
    CheckDirectory();
    return CheckNewCluster(StartOrFail("the recovered node", flags_));
  }

 private:
  static std::string PathOf(const std::string& name) { return absl::StrCat(kDirectory, "/", name); }

  // Moves the databases into an empty directory.
  void MoveDatabases() {
    disk().SetUser(kServiceUser);
    Check(server::MakeDirectories(files(), kDirectory));
    for (const std::string& name : disk().List()) {
      if (name.starts_with("log.db") || name.starts_with("state.db")) {
        Check(server::MoveFile(files(), name, PathOf(name)));
        disk().SetAttributes(PathOf(name), kServiceUser, kFileMode);
      }
    }
  }

  // Writes the files that a node may have beside its databases. Picks its flags and the user who runs the recovery.
  void WriteMetadataFiles() {
    const auto write = [this](const char* name, const std::string& text) {
      disk().Replace(PathOf(name), text);
      disk().SetAttributes(PathOf(name), kServiceUser, kFileMode);
    };
    write(server::kMemberFileName,
          server::ToText(server::MemberFile{identity_.cluster, node_, old_.members}));
    if (random().Chance(1, 2)) {
      server::JoinRecord record;
      record.cluster = identity_.cluster;
      record.incarnation = {1};
      record.node = node_;
      record.files_made = true;
      write(server::kJoinRecordName, server::ToText(record));
      const server::Member self = flags_.members.at(node_);
      flags_.join = {{"lost", 2380}};
      flags_.listen_peer = self.peer;
      flags_.listen_client = self.client;
      flags_.node_id = {};
      flags_.members.clear();
    }
    if (random().Chance(1, 4)) {
      write(server::kDivergedName, "diverged");
    }
    if (random().Chance(1, 4)) {
      Check(server::WriteLink(files(), PathOf(server::kMemberLinkName), {.id = 1}));
    }
    CutPower(CrashMode::kKeepAll);
    for (const std::string& name : NamesIn(kDirectory)) {
      // A power cut may leave a spill file, which no process reads again.
      if (!disk().Content(PathOf(name)).empty() && !name.ends_with(storage::kSpillSuffix)) {
        old_files_[name] = disk().Content(PathOf(name));
      }
    }
    disk().SetUser(random().Chance(1, 2) ? kServiceUser : server::FileOwner());
  }

  server::RecoverOptions Options() const {
    server::RecoverOptions options;
    options.state_machine = StateMachineOf(plan_.settings);
    options.data_dir = kDirectory;
    options.new_cluster_name = kNewCluster;
    options.peer_address = "drill:2380";
    options.client_address = "drill:2379";
    return options;
  }

  void RecoverUntilDone() {
    server::RecoverOptions options = Options();
    options.node = random().Chance(1, 2) ? node_ : NodeId();
    const auto command = [&]() -> absl::Status {
      LOCKSTEP_ASSIGN_OR_RETURN(const server::RecoverPlan plan,
                                server::PlanRecovery(files(), options));
      if (plan.node != node_ ||
          (plan.unfinished.empty() && (plan.last != old_.last || plan.keys != old_.keys))) {
        Fail("the recovery plan names node ", plan.node, " with last index ", plan.last.index,
             " and ", plan.keys, " keys, but the files have last index ", old_.last.index, " and ",
             old_.keys, " keys");
      }
      return server::Recover(host(), options).status();
    };
    RunUntilDone("the recovery", kRecoverySteps, flags_, command, [this] { CheckEarlyStart(); });
  }

  bool HoldsOldFiles(const std::string& directory) {
    return std::ranges::all_of(old_files_, [&](const auto& file) {
      const std::string path = absl::StrCat(directory, "/", file.first);
      return disk().Exists(path) && disk().Content(path) == file.second;
    });
  }

  bool HasCopyOfOldFiles() {
    const std::vector<std::string> names = NamesIn(kDirectory);
    return std::ranges::any_of(
        names, [this](const std::string& name) { return HoldsOldFiles(PathOf(name)); });
  }

  // A supervisor starts the node after an interrupted recovery.
  void CheckEarlyStart() {
    if (HoldsOldFiles(kDirectory)) {
      return;
    }
    if (!HasCopyOfOldFiles()) {
      Fail(
          "an interrupted recovery changed the old files, but had not made a complete copy of "
          "them");
    }
    const std::unique_ptr<OfflineDrill> fork = Fork();
    std::optional<OpenedNode> started = fork->StartWithEachStatFailing(flags_);
    if (started && started->data() != nullptr) {
      fork->disk().DisarmFaults();
      fork->LoadValues(*started);
      CheckKeys(*started->data());
    } else if (fork->reached_databases() && (started || !fork->was_interrupted())) {
      Fail("a start opened half-replaced files, but must be refused before it opens them: ",
           fork->refusal());
    }
  }

  void CheckDirectory() {
    if (!HasCopyOfOldFiles()) {
      Fail("the recovery completed, but left no copy of the old files");
    }
    const std::vector<std::string> names = NamesIn(kDirectory);
    if (std::ranges::count_if(names, [](const std::string& name) {
          return name.starts_with("before-recovery");
        }) > 1) {
      Fail(
          "the data directory has several before-recovery copies, but a resumed recovery must "
          "leave only one");
    }
    for (const char* name : {"log.db", "log.db-entries", "state.db", server::kJoinRecordName}) {
      const absl::StatusOr<server::FileInfo> info = files().Stat(PathOf(name));
      if (info.ok() && (info->owner != kServiceUser || info->mode != kFileMode)) {
        Fail(PathOf(name), " has a different owner or mode after the recovery, but must keep both");
      }
    }
  }

  absl::StatusOr<storage::LastState> ReadOld() {
    LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeFiles files, LockFiles(kDirectory, identity_));
    const StoredState& stored = files.stored;
    has_gap_ = stored.log.base.index > stored.image.summary.applied_index;
    old_last_index_ = std::max(stored.image.summary.applied_index, stored.log.base.index);
    // A log that an installed snapshot has superseded does not count.
    const kv::Summary& data = stored.image.summary;
    const bool is_superseded =
        std::ranges::any_of(stored.log.entries, [&](const raft::Entry& entry) {
          return entry.index == data.applied_index && entry.term != data.applied_term;
        });
    if (!stored.log.entries.empty() && !is_superseded) {
      old_last_index_ = std::max(old_last_index_, stored.log.entries.back().index);
    }
    return storage::ReadLastState(&files, kDirectory, StateMachineOf(plan_.settings));
  }

  void SetOldState(storage::LastState old) {
    old_ = std::move(old);
    std::string error;
    std::optional<kv::Contents> contents = kv::ReadRows(old_.image.rows, &error);
    if (!contents.has_value()) {
      Fail("the rows of the old state should be readable, but are not: ", error);
    }
    old_contents_ = *std::move(contents);
    for (const kv::KeyRow& row : old_contents_.keys) {
      old_keys_.erase(row.key_value.key);
      if (row.key_value.version != 0) {  // not a delete
        old_keys_.emplace(row.key_value.key, row.key_value);
      }
    }
  }

  // The new single-node cluster must hold the old data.
  Successor CheckNewCluster(OpenedNode started) {
    if (started.data() == nullptr) {
      Fail("the recovered node started empty");
    }
    LoadValues(started);
    CheckData(*started.data());
    CheckRevision(started.data()->revision());
    CheckLeases(*started.data());
    const raft::Membership& members = started.data()->membership().membership;
    if (members.members.size() != 1 || members.Find(node_) == nullptr ||
        members.next_id < old_.members.next_id || members.next_id <= node_) {
      Fail("the new cluster has the configuration (", raft::ToText(members), ") and next node ID ",
           members.next_id, ", but must have only node ", node_, " and a next ID of at least ",
           std::max(old_.members.next_id, node_.Next()));
    }
    if (members.origin == Origin() || members.origin == old_.members.origin) {
      Fail("the new cluster has origin ", members.origin,
           ", but needs one that is neither 0 nor the old cluster's ", old_.members.origin);
    }
    return {.property = "recovery",
            .members = {{disk().Clone(), flags_}},
            .machines = random().Chance(1, 3) ? 3U : 1U,
            .last_copied = old_.revision,
            .revision = started.data()->revision()};
  }

  void CheckRevision(Revision revision) const {
    const Duration began =
        clock_seconds_ ? kUnixTimeOf2025 + Seconds(static_cast<std::int64_t>(*clock_seconds_))
                       : Duration();
    if (const std::string why =
            WhySkipIsWrong(old_.image.summary.revision, revision, began, began + Seconds(3600));
        !why.empty()) {
      Fail("the new cluster ", why);
    }
  }

  // Each lease keeps its keys. Its holder may have renewed it at members that are lost.
  void CheckLeases(const kv::Machine& machine) const {
    for (const kv::LeaseRow& row : old_contents_.leases) {
      kv::LeaseInfo expected{
          .lease = row.lease, .time_to_live = row.time_to_live, .owner = row.owner};
      for (const auto& [key, key_value] : old_keys_) {
        if (key_value.lease == row.lease) {
          expected.keys.push_back(key);
        }
      }
      CheckLease("lease", machine, expected);
    }
  }

  void CheckKeys(const kv::Machine& machine) const {
    for (const auto& [key, key_value] : old_keys_) {
      const std::optional<kv::KeyValue> found = machine.Find(key);
      if (!found.has_value() || found->value != key_value.value ||
          found->version != key_value.version) {
        Fail("the new cluster has ", KeyValueText(key, found), ", but the old files have ",
             KeyValueText(key, key_value));
      }
    }
    if (machine.key_count() != old_keys_.size()) {
      Fail("the new cluster has ", machine.key_count(), " keys, but the old files have ",
           old_keys_.size());
    }
  }

  void CheckData(const kv::Machine& machine) {
    if (old_.image.summary.applied_index != old_last_index_) {
      Fail("the recovered data is that of index ", old_.image.summary.applied_index,
           ", but the old files end at index ", old_last_index_);
    }
    CheckKeys(machine);
    const CanonicalLog& committed = judge_.canonical();
    if (old_.last.index <= committed.last_index() &&
        old_.last.term == committed.TermAt(old_.last.index)) {
      const std::optional<kv::Machine> before = kv::Machine::FromImage(old_.image);
      judge_.exactly_once().Applied(node_, Index(), *before);
    }
    // A revision that clients have seen must keep its meaning.
    const Reference& reference = judge_.reference();
    for (const auto& [key, key_value] : old_keys_) {
      const kv::KeyValue found = *machine.Find(key);
      if (found.mod_revision > reference.revision() &&
          found.mod_revision <= old_.image.summary.revision && !MayHaveDiverged()) {
        Fail("key ", key, " kept mod revision ", found.mod_revision,
             ", but the old cluster committed only up to revision ", reference.revision());
      }
      if (found.mod_revision <= reference.revision() && !MayHaveDiverged() &&
          reference.store().Find(found.key, found.mod_revision) != found) {
        Fail("the new cluster has ", KeyValueText(key, found),
             ", but at that revision the old cluster had ",
             KeyValueText(key, reference.store().Find(found.key, found.mod_revision)));
      }
    }
  }

  // Whether the run's faults allow the node's data to differ from the committed data.
  bool MayHaveDiverged() {
    return judge_.HasSeenAlteredData() || judge_.promises_are_void() || disk().may_have_forgotten();
  }

  const storage::Identity identity_;
  const NodeId node_;
  const Plan& plan_;
  const Judge& judge_;
  Random salvage_random_;
  server::Settings flags_;                        // for the recovered node
  std::map<std::string, std::string> old_files_;  // contents by file name
  storage::LastState old_;
  kv::Contents old_contents_;
  std::map<std::string, kv::KeyValue> old_keys_;  // excludes deleted keys
  std::optional<std::uint64_t> clock_seconds_;    // of DrawUnixTime()
  Index old_last_index_;                          // last index in the old files
  bool has_gap_ = false;                          // the old log begins after the old state ends
};

}  // namespace

std::optional<Successor> RunRecoveryDrill(const storage::Identity& identity, const Disk& disk,
                                          const Plan& plan, const Judge& judge, Random random) {
  return RecoveryDrill(identity, disk, plan, judge, random).Run();
}

}  // namespace lockstep::sim
