#include "sim/clients/recovery_drill.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/codec.h"
#include "core/kv/machine.h"
#include "core/kv/requests.h"
#include "core/kv/tables.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "sim/base/violation.h"
#include "sim/disk/vfs.h"
#include "sim/machine/lone_node.h"
#include "storage/node_store.h"
#include "storage/recovery.h"

namespace lockstep::sim {
namespace {

constexpr ClusterId kNewCluster{kCluster.value + 1};
constexpr char kNewFolder[] = "new";

class Drill {
 public:
  Drill(NodeId node, const Disk& disk, const Settings& settings, const Judge& judge, Random random)
      : node_(node),
        settings_(settings),
        judge_(judge),
        random_(random),
        disk_(disk.Clone()),
        vfs_(*disk_, "recovery", random.Child(0)) {
    disk_->LieAboutSyncs(false);
    disk_->SetRoom(Disk::kPlenty);
    PullThePlug();  // the files are those of a machine that is gone
  }

  bool Run(std::uint64_t cut_at) {
    const absl::StatusOr<storage::LastState> old = ReadOld();
    if (has_gap_ && disk_->may_have_lost_transactions()) {
      if (!absl::IsDataLoss(old.status())) {
        Fail("a gap between the state and the log is not reported as corruption");
      }
      return false;
    }
    if (!old.ok()) {
      const std::string why = old.status().ToString();
      // There are none yet; or they are damaged, and that has a cause.
      if (absl::IsFailedPrecondition(old.status()) || disk_->Explains(why) ||
          judge_.HasSeenAlteredData()) {
        return false;
      }
      Fail(why);
    }
    disk_->CutPowerAt(cut_at);
    if (const absl::Status status = MakeNew(*old); !disk_->crashed() && !status.ok()) {
      Fail(status.ToString());
    }
    if (disk_->crashed()) {
      PullThePlug();
      BeginAgain(*old);
    }
    disk_->DisarmFaults();
    // What is said to be done is durable.
    disk_->Crash(random_, CrashMode::kDropAll);
    disk_->StartProcess();
    Lead(*old);
    return true;
  }

 private:
  Violation Failure(const std::string& why) const {
    return {"one node's files make a cluster",
            "recovering from those of node " + std::to_string(node_.value) + ": " + why,
            {{.kind = Evidence::Kind::kStored, .node = node_}}};
  }
  [[noreturn]] void Fail(const std::string& why) const { throw Failure(why); }

  void PullThePlug() {
    disk_->Crash(random_, CrashMode::kRandom);
    disk_->StartProcess();
  }

  absl::StatusOr<storage::LastState> ReadOld() {
    absl::StatusOr<storage::NodeFiles> files = storage::LockNodeFiles(
        "", vfs_.name(), {kCluster, node_}, storage::Expect::kFiles, PageBytes());
    if (!files.ok()) {
      return files.status();
    }
    const StoredState& stored = files->stored;
    has_gap_ = stored.log.base.index > stored.image.summary.applied_index;
    ends_at_ = std::max(stored.image.summary.applied_index, stored.log.base.index);
    // A log that an installed snapshot has superseded does not count.
    const kv::Summary& data = stored.image.summary;
    const bool is_superseded = std::any_of(
        stored.log.entries.begin(), stored.log.entries.end(), [&](const raft::Entry& entry) {
          return entry.index == data.applied_index && entry.term != data.applied_term;
        });
    if (!stored.log.entries.empty() && !is_superseded) {
      ends_at_ = std::max(ends_at_, stored.log.entries.back().index);
    }
    return storage::ReadLastState(&*files, "");
  }

  absl::Status MakeNew(const storage::LastState& old) {
    disk_->MakeDirectory(kNewFolder);
    disk_->SyncDirectory();
    return storage::MakeFilesOf(old, {kNewCluster, node_},
                                {.incarnation = {1}, .peer_address = "new", .client_address = {}},
                                kNewFolder, vfs_.name(), PageBytes());
  }

  // What a recovery that was cut off has made is thrown away, and it has changed nothing else.
  void BeginAgain(const storage::LastState& old) {
    for (const std::string& name : disk_->List()) {
      if (name.starts_with(kNewFolder)) {
        disk_->Delete(name);
      }
    }
    const absl::StatusOr<storage::LastState> again = ReadOld();
    if (!again.ok() || again->last != old.last || again->image != old.image) {
      Fail("after a power cut the old files are not what they were: " + again.status().ToString());
    }
    if (const absl::Status status = MakeNew(old); !status.ok()) {
      Fail(status.ToString());
    }
  }

  // The new cluster of one holds what `old` amounts to, elects its only voter, and commits. Clients
  // of the old one go on with it.
  void Lead(const storage::LastState& old) {
    absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open(
        kNewFolder, vfs_.name(), {kNewCluster, node_}, {}, storage::Expect::kFiles, PageBytes());
    if (!store.ok()) {
      Fail(store.status().ToString());
    }
    ReplicaConfig config = ReplicaConfigOf(settings_, node_);
    config.raft.cluster = kNewCluster;
    config.history_age = {};  // only the drill compacts
    config.history_bytes = 0;
    LoneNode node(config, *std::move(store), random_,
                  [this](const std::string& why) { return Failure(why); });
    const Replica& replica = node.replica();
    CheckData(old, replica.machine());
    CheckLeases(old, replica.machine());
    const raft::Membership& members = replica.machine().membership().membership;
    if (members.members.size() != 1 || members.Find(node_) == nullptr ||
        members.next_id < old.members.next_id || members.next_id <= node_) {
      Fail("its members are not that node alone, or a number would be given twice");
    }
    if (members.origin == Origin() || members.origin == old.members.origin) {
      Fail("it cannot be told from the old cluster");
    }
    const Index begin = replica.machine().applied_index();
    node.GoOn([&] { return replica.node().commit_index() > begin; });
    LiveOn(old, &node);
    CheckOldHistory(old, &node);
    CheckNewHistory(&node);
  }

  // Each lease keeps its keys. Its holder may have renewed it at members that are lost.
  void CheckLeases(const storage::LastState& old, const kv::Machine& machine) const {
    const std::map<std::string, kv::KeyValue> keys = KeysOf(old);
    for (const kv::LeaseRow& row : ContentsOf(old).leases) {
      kv::LeaseInfo expected{
          .lease = row.lease,
          .time_to_live = row.time_to_live,
          .ends = {machine.time().value + static_cast<std::uint64_t>(row.time_to_live.ns)}};
      for (const auto& [key, key_value] : keys) {
        if (key_value.lease == row.lease) {
          expected.keys.push_back(key);
        }
      }
      if (machine.FindLease(row.lease) != expected) {
        Fail("lease " + std::to_string(row.lease.value) + " lacks keys or its full TTL");
      }
    }
  }

  // Nobody reads or resumes a watch at a revision that the old cluster may have used differently.
  void CheckOldHistory(const storage::LastState& old, LoneNode* node) const {
    const Revision newest = std::max(old.revision, judge_.exactly_once().reference().revision());
    for (const Revision lost : {old.revision.Next(), newest.Next()}) {
      const auto read = node->replica().machine().Read(kv::Range{.keys = {"k"}, .revision = lost});
      const std::vector<WatchAnswer> answers = node->Watch({.keys = {"k"}, .start = lost});
      if (!std::holds_alternative<kv::CommandError>(read) ||
          !std::holds_alternative<WatchCanceled>(answers.back().said)) {
        Fail("revision " + std::to_string(lost.value) + " of the old cluster is not compacted");
      }
    }
  }

  // New writes can be watched, read at their revisions, and compacted.
  void CheckNewHistory(LoneNode* node) const {
    const kv::Machine& machine = node->replica().machine();
    const auto put = [&](const char* value) {
      node->Ask(kv::Transact{.transaction = kv::PutTransaction("k", value)});
      return machine.revision();
    };
    const Revision first = put("first");
    const Revision second = put("second");
    const auto read_first = [&]() -> std::string {
      const auto read = machine.Read(kv::Range{.keys = {"k"}, .revision = first});
      const auto* result = std::get_if<kv::RangeResult>(&read);
      return result == nullptr || result->found.empty()
                 ? ""
                 : std::string(result->found.front().value.view());
    };
    const std::vector<WatchAnswer> answers = node->Watch({.keys = {"k"}, .start = first});
    const auto* events = std::get_if<WatchEvents>(&answers.back().said);
    if (events == nullptr || events->events.size() != 2 || read_first() != "first") {
      Fail("it keeps no history of new writes");
    }
    if (!std::holds_alternative<kv::Compacted>(node->Ask(kv::Compact{second})) ||
        !read_first().empty()) {
      Fail("its history cannot be compacted");
    }
  }

  kv::Contents ContentsOf(const storage::LastState& old) const {
    std::string error;
    std::optional<kv::Contents> contents = kv::ReadRows(old.image.rows, &error);
    if (!contents.has_value()) {
      Fail("what it began with cannot be read: " + error);
    }
    return *std::move(contents);
  }

  // The keys that are there, as they are.
  std::map<std::string, kv::KeyValue> KeysOf(const storage::LastState& old) const {
    std::map<std::string, kv::KeyValue> keys;
    for (kv::KeyRow& row : ContentsOf(old).keys) {
      const bool is_delete = row.key_value.version == 0;
      const std::string key = row.key_value.key;
      keys.erase(key);
      if (!is_delete) {
        keys.emplace(key, std::move(row.key_value));
      }
    }
    return keys;
  }

  void CheckKeys(const storage::LastState& old, const kv::Machine& machine) const {
    const std::map<std::string, kv::KeyValue> keys = KeysOf(old);
    for (const auto& [key, key_value] : keys) {
      const std::optional<kv::KeyValue> found = machine.Find(key);
      if (!found.has_value() || found->value != key_value.value ||
          found->version != key_value.version) {
        Fail("key \"" + key + "\" is not what it was");
      }
    }
    if (machine.key_count() != keys.size()) {
      Fail("there are keys that were not there");
    }
  }

  void CheckData(const storage::LastState& old, const kv::Machine& machine) const {
    if (old.image.summary.applied_index != ends_at_) {
      Fail("the data is that of index " + std::to_string(old.image.summary.applied_index.value) +
           ", and the old files end with " + std::to_string(ends_at_.value));
    }
    CheckKeys(old, machine);
    const CanonicalLog& committed = judge_.canonical();
    if (old.last.index <= committed.last_index() &&
        old.last.term == committed.TermAt(old.last.index)) {
      const std::optional<kv::Machine> before = kv::Machine::FromImage(old.image);
      judge_.exactly_once().Applied(node_, Index(), *before);
    }
    // A revision that clients were told of stands for what they saw at it.
    const Reference& reference = judge_.exactly_once().reference();
    for (const auto& [key, key_value] : KeysOf(old)) {
      const kv::KeyValue found = *machine.Find(key);
      if (found.mod_revision <= reference.revision() && !IsBeyondBelief() &&
          reference.store().Find(found.key, found.mod_revision) != found) {
        Fail("revision " + std::to_string(found.mod_revision.value) + " of key \"" + found.key +
             "\" is given for something else than before");
      }
    }
  }

  // What the node holds need not be what was committed.
  bool IsBeyondBelief() const {
    return judge_.HasSeenAlteredData() || judge_.promises_are_void() || disk_->may_have_forgotten();
  }

  // Clients that were told of all that the old cluster has ever committed, whichever node had it.
  void LiveOn(const storage::LastState& old, LoneNode* node) {
    const kv::CommandResult opened = node->Ask(kv::OpenSession{Seconds(60)});
    const auto* session = std::get_if<kv::SessionOpened>(&opened);
    if (session == nullptr || session->session.value <= judge_.canonical().last_index().value) {
      Fail("a new session has a number that the old cluster has given, or there is none");
    }
    const std::vector<kv::Command> under_way = UnderWay(old);
    const std::vector<kv::CommandResult> answers = node->Ask(under_way);
    for (std::size_t i = 0; i < answers.size(); ++i) {
      if (answers[i] != kv::CommandResult(kv::CommandError::kUnknownSession)) {
        Fail("session " + std::to_string(std::get<kv::Transact>(under_way[i]).session.value) +
             " of the old cluster is known");
      }
    }
    CheckKeys(old, node->replica().machine());

    const kv::CommandResult done = node->Ask(kv::Transact{
        .session = session->session, .sequence = 1, .transaction = kv::PutTransaction("k", "v")});
    const auto* result = std::get_if<kv::TransactionResult>(&done);
    if (result == nullptr || result->revision <= judge_.exactly_once().reference().revision()) {
      Fail("a write was not done, or at a revision that the old cluster has given");
    }
  }

  // What clients may still be trying to get done in sessions of the old cluster: what it has done
  // lately, which this node need not know of, and in each session a command that it never got.
  std::vector<kv::Command> UnderWay(const storage::LastState& old) const {
    std::vector<kv::Command> commands;
    std::set<SessionId> sessions;
    for (const kv::SessionRow& session : ContentsOf(old).sessions) {
      sessions.insert(session.id);
    }
    constexpr std::uint64_t kLookedAt = 200;
    const Index last = judge_.canonical().last_index();
    for (Index index = last; index.value + kLookedAt > last.value && index != Index();
         index = index.Previous()) {
      const std::optional<kv::CommandResult>& result =
          judge_.exactly_once().reference().ResultAt(index);
      if (!result.has_value()) {
        continue;
      }
      if (const auto* opened = std::get_if<kv::SessionOpened>(&*result)) {
        sessions.insert(opened->session);
      }
      const std::optional<kv::Command> command =
          kv::DecodeCommand(judge_.canonical().At(index).entry.payload.view());
      const auto* transact = command.has_value() ? std::get_if<kv::Transact>(&*command) : nullptr;
      if (transact != nullptr && transact->session != SessionId()) {
        commands.push_back(*transact);
      }
    }
    for (const SessionId session : sessions) {
      commands.emplace_back(kv::Transact{.session = session,
                                         .sequence = 1'000'000,
                                         .transaction = kv::PutTransaction("k", "late")});
    }
    return commands;
  }

  std::uint64_t PageBytes() const { return static_cast<std::uint64_t>(settings_.page_bytes); }

  const NodeId node_;
  const Settings& settings_;
  const Judge& judge_;
  Random random_;
  std::unique_ptr<Disk> disk_;
  Index ends_at_;         // what the old files hold
  bool has_gap_ = false;  // their log begins after their state ends
  Vfs vfs_;
};

}  // namespace

bool RehearseRecovery(NodeId node, const Disk& disk, const Settings& settings, std::uint64_t cut_at,
                      const Judge& judge, Random random) {
  return Drill(node, disk, settings, judge, random).Run(cut_at);
}

}  // namespace lockstep::sim
