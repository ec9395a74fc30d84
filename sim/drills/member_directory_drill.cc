// What etcd's operators do to member/ (server/node/datadir/member_directory.h): they delete it, replace it with a
// restore, and put it back, also while a start is unfinished. Each start must follow the table in that header, and no
// data that the node has had may be deleted. They also change, lose and move wal-dir (wal_directory.h): the log must
// follow it, and never go back.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/kv/machine.h"
#include "core/raft/message.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/sealed_text.h"
#include "sim/drills/drill_machine.h"
#include "sim/drills/drills.h"
#include "sim/drills/etcd_restore.h"
#include "storage/node_store.h"

namespace lockstep::sim {
namespace {

constexpr char kDataDir[] = "/data";
constexpr char kMember[] = "/data/member";
constexpr char kLink[] = "/data/member-link";
constexpr char kMembers[] = "/data/members";
constexpr char kOldRestore[] = "/old-restore";

// For DrillMachine::Interrupt().
constexpr std::uint64_t kRelinkSteps = 20;
constexpr std::uint64_t kMoveLogSteps = 30;
constexpr std::uint64_t kNewDataSteps = 85;
constexpr std::uint64_t kImportSteps = 100;

// One set of a node's files. Each start raises both the term in its log and the applied index in its state.
struct Dataset {
  storage::Identity identity;
  Incarnation incarnation;
  Term term;
  Index applied;

  friend bool operator==(const Dataset&, const Dataset&) = default;
};

Dataset DatasetOf(const storage::Identity& identity, Incarnation incarnation,
                  const StoredState& stored) {
  return {identity, incarnation, stored.log.hard_state.current_term,
          stored.image.summary.applied_index};
}

struct ExpectEmpty {};
// With which data the node is to start: none, a dataset by its number, or a restore's.
using Expected = std::variant<ExpectEmpty, std::size_t, EtcdRestore>;

class MemberDirectoryDrill {
 public:
  MemberDirectoryDrill(Random random, bool changes_wal_dir)
      : machine_(std::make_unique<Disk>(), random,
                 [this](const std::string& why) {
                   return Violation("member-directory",
                                    absl::StrCat(why, " (steps: ", story_, ")"));
                 }),
        random_(machine_.random()),
        files_(machine_.files()),
        changes_wal_dir_(changes_wal_dir) {
    flags_.data_dir = kDataDir;
    flags_.advertise_peer = flags_.listen_peer = server::Address{"m", 2380};
    flags_.advertise_client = flags_.listen_client = server::Address{"m", 2379};
    flags_.etcd.emplace();
    flags_.etcd->name = "m";
    flags_.etcd->initial_cluster = {{"m", *flags_.advertise_peer}};
  }

  void Run() {
    WriteRestore(kOldRestore);
    if (random_.Chance(1, 2)) {
      Tell("first start");
      Start(ExpectEmpty(), kNewDataSteps);
    } else {
      Tell("first start, on a restore");
      Start(WriteRestore(kMember), kImportSteps);
    }
    for (std::uint64_t moves = changes_wal_dir_ ? 1 + random_.Below(3) : 0; moves > 0; --moves) {
      ChangeWalDirectory();
    }
    bool goes_on = true;
    for (std::uint64_t changes = 1 + random_.Below(2); goes_on && changes > 0; --changes) {
      goes_on = ChangeMember();
    }
    if (goes_on) {
      TryUnusualState();
    }
    CheckNothingIsDeleted();
  }

 private:
  void Tell(const char* action) { absl::StrAppend(&story_, story_.empty() ? "" : "; ", action); }

  // ---- The operator

  static std::string Saved(std::size_t dataset) { return absl::StrCat("/member-of-", dataset); }

  void Move(const std::string& from, const std::string& to) {
    machine_.Check(server::MoveFile(files_, from, to));
  }
  void Remove(const std::string& path) { machine_.Check(server::RemoveAll(files_, path)); }

  EtcdRestore WriteRestore(const std::string& directory, bool etcd_has_run = false) {
    EtcdRestore restore{.cluster = random_.Next(), .hosts = {"m"}, .local = "m", .value = {}};
    restore.value = absl::StrCat(random_.Next());
    if (random_.Chance(1, 2)) {
      restore.hosts = {"z", "a", "m"};
    }
    for (const char* name : {"/snap", "/wal"}) {
      machine_.Check(server::MakeDirectories(files_, directory + name));
    }
    machine_.disk().Replace(absl::StrCat(directory, "/", EtcdRestore::kDatabase),
                            restore.Database());
    machine_.disk().Replace(absl::StrCat(directory, "/", EtcdRestore::kWal),
                            restore.Wal(etcd_has_run));
    return restore;
  }

  void DrawWalDirectory() {
    constexpr const char* kDirectories[] = {"", "/fast/a", "/fast/b"};
    flags_.wal_dir = kDirectories[random_.Below(std::size(kDirectories))];
    Tell(absl::StrCat("wal-dir '", flags_.wal_dir, "'").c_str());
  }

  std::string CopyWalDirectory() {
    std::string copy = absl::StrCat("/copy-", random_.Next());
    machine_.Check(server::MakeDirectories(files_, copy));
    for (const std::string& name :
         files_.ListDirectory(flags_.wal_dir).value_or(std::vector<std::string>())) {
      machine_.disk().Replace(absl::StrCat(copy, "/", name),
                              machine_.disk().Content(absl::StrCat(flags_.wal_dir, "/", name)));
    }
    return copy;
  }

  void ChangeWalDirectory() {
    if (!flags_.wal_dir.empty() && random_.Chance(1, 3)) {
      const std::string elsewhere = flags_.wal_dir + "-moved";
      const std::string outdated = CopyWalDirectory();
      Start(current_, kMoveLogSteps);
      Move(flags_.wal_dir, elsewhere);
      Tell("wal-dir lost");
      DrawWalDirectory();
      flags_.wal_dir = random_.Chance(1, 2) ? outdated : flags_.wal_dir;
      if (machine_.Start(flags_)) {
        machine_.Fail(absl::StrCat("the node started with wal-dir '", flags_.wal_dir,
                                   "', but must refuse to because its current log is in '",
                                   elsewhere, "'"));
      }
      Tell("wal-dir found elsewhere");
      flags_.wal_dir = elsewhere;
    } else {
      DrawWalDirectory();
      if (random_.Chance(1, 3)) {
        machine_.Interrupt(kMoveLogSteps);
        TryStart(current_);
        DrawWalDirectory();
      }
    }
    Start(current_, kMoveLogSteps);
  }

  // False if the node has refused to start, with a good reason.
  bool ChangeMember() {
    if (changes_wal_dir_ && random_.Chance(1, 4)) {
      DrawWalDirectory();
    }
    const std::size_t before = current_;
    Move(kMember, Saved(before));
    Expected expected;
    std::uint64_t steps = kNewDataSteps;
    if (datasets_.size() > 1 && random_.Chance(1, 2)) {
      Tell("put back");
      const std::size_t other =
          (before + 1 + random_.Below(datasets_.size() - 1)) % datasets_.size();
      Move(Saved(other), kMember);
      expected = other;
    } else if (random_.Chance(1, 2)) {
      Tell("deleted");
    } else {
      Tell("restored");
      expected = WriteRestore(kMember);
      steps = kImportSteps;
    }
    if (random_.Chance(2, 3)) {
      Start(expected, steps);
      return true;
    }
    machine_.Interrupt(steps);
    return TryStart(expected) || Undo(expected, before);
  }

  bool Undo(const Expected& unfinished, std::size_t before) {
    Tell("undone");
    if (const auto* other = std::get_if<std::size_t>(&unfinished)) {
      Move(kMember, Saved(*other));
    }
    Remove(kMember);
    Move(Saved(before), kMember);
    // Data without a link is never set aside.
    const Disk& disk = machine_.disk();
    const bool has_state = disk.Exists("/data/state.db") && !disk.Exists("/data/restored.new");
    if (!disk.Exists(kLink) && (disk.Exists("/data/log.db") || has_state)) {
      ExpectRefusal();
      return false;
    }
    Start(before, kNewDataSteps);
    return true;
  }

  void TryUnusualState() {
    Remove(kMember);
    switch (random_.Below(8)) {
      case 0:
        Tell("replaced by what etcd has run on");
        WriteRestore(kMember, /*etcd_has_run=*/true);
        break;
      case 1:
        Tell("replaced by half a restore");
        WriteRestore(kMember);
        Remove(absl::StrCat(kMember, random_.Chance(1, 2) ? "/wal" : "/snap"));
        break;
      case 2:
        Tell("restored on another volume");
        WriteRestore(kMember);
        machine_.disk().MakeMountPoint(absl::StrCat(kMember, random_.Chance(1, 2) ? "" : "/snap"));
        break;
      case 3:
        Tell("replaced by another node's");
        machine_.Check(server::MakeDirectories(files_, "/other"));
        machine_.Check(server::LinkMemberDirectory(machine_.host(), "/other"));
        Move("/other/member", kMember);
        break;
      case 4:
        Tell("deleted, and started without etcd's flags");
        flags_ = FlagsOf(kDataDir, "lockstep", datasets_[current_].identity.node);
        break;
      case 5:
        Tell("unlinked, with a newer restore");
        Remove(kLink);
        WriteRestore(kMember);
        break;
      case 6:
        Tell("unlinked, with an older restore");
        Remove(kLink);
        Move(kOldRestore, kMember);
        return Start(current_, kRelinkSteps);
      default:
        Tell("deleted under release 0.2");
        WriteMembersAsOlderRelease();
        return Start(current_, kRelinkSteps);
    }
    ExpectRefusal();
  }

  // It leaves out the first comment.
  void WriteMembersAsOlderRelease() {
    std::string body(server::Unseal(machine_.disk().Content(kMembers)).value_or(""));
    const std::size_t comment = body.find('#');
    body.erase(comment, body.find('\n', comment) + 1 - comment);
    machine_.disk().Replace(kMembers, server::Seal(body));
  }

  // ---- The node

  void Start(const Expected& expected, std::uint64_t steps) {
    for (std::uint64_t interruptions = random_.Below(3); interruptions > 0; --interruptions) {
      machine_.Interrupt(steps);
      if (TryStart(expected)) {
        return;
      }
    }
    TryStart(expected);
  }

  void ExpectRefusal() {
    machine_.CutPower(CrashMode::kKeepAll);  // so that no later one changes the list
    const std::vector<std::string> before = machine_.disk().List();
    machine_.StartWithEachStatFailing(flags_);
    if (machine_.reached_databases() || machine_.disk().List() != before) {
      machine_.Fail(absl::StrCat(
          "the start ",
          machine_.reached_databases() ? "opened the databases" : "created or deleted files",
          ", but must be refused before it changes anything"));
    }
  }

  // False if it was interrupted.
  bool TryStart(const Expected& expected) {
    {
      std::optional<DrillMachine::Started> node = machine_.Start(flags_);
      if (!node && machine_.was_interrupted()) {
        Tell("interrupted");
        return false;
      }
      if (!node) {
        machine_.Fail(
            absl::StrCat("the node should have started, but failed: ", machine_.refusal()));
      }
      if (node->files.stored.machine != nullptr) {
        machine_.Check(LoadAllValues(*node->files.stored.machine, node->files.store.state()));
      }
      Recognize(*node, expected);
      CheckWalDirectory(*node);
      Write(*node);
      machine_.disk().KillProcess();  // leaves write-ahead logs behind
    }
    machine_.CutPower(CrashMode::kDropAll);
    LeaveNotes();
    return true;
  }

  // Sets current_.
  void Recognize(const DrillMachine::Started& node, const Expected& expected) {
    const StoredState& stored = node.files.stored;
    const Dataset found = DatasetOf({node.settings.cluster_id(), node.settings.node_id},
                                    node.files.store.incarnation(), stored);
    if (const auto* known = std::get_if<std::size_t>(&expected)) {
      if (found != datasets_[*known]) {
        machine_.Fail(absl::StrCat("the node started with incarnation ", found.incarnation.value,
                                   " at term ", found.term.value, " and index ",
                                   found.applied.value, ", but member/ belongs to incarnation ",
                                   datasets_[*known].incarnation.value, " at term ",
                                   datasets_[*known].term.value, " and index ",
                                   datasets_[*known].applied.value));
      }
      current_ = *known;
      return;
    }
    if (const auto* restore = std::get_if<EtcdRestore>(&expected)) {
      const std::optional<kv::KeyValue> key =
          stored.machine ? stored.machine->Find(EtcdRestore::kKey) : std::nullopt;
      const raft::Membership& members = stored.image.membership.membership;
      const raft::Member* const self = members.Find(found.identity.node);
      if (!key || key->value.view() != restore->value) {
        machine_.Fail(absl::StrCat("the node started with ", key ? "a different value of" : "no",
                                   " key ", std::string(EtcdRestore::kKey),
                                   ", but member/ holds a restore with the value ",
                                   restore->value));
      }
      if (found.identity.cluster.value != (restore->cluster & INT64_MAX) || self == nullptr ||
          self->peer_address != "m:2380" || members.members.size() != restore->hosts.size() ||
          found.identity.node.value != (restore->hosts.size() + 1) / 2) {
        machine_.Fail(absl::StrCat("the node started as node ", found.identity.node.value, " of ",
                                   members.members.size(), " at '",
                                   self == nullptr ? "" : self->peer_address, "' in cluster ",
                                   found.identity.cluster.value, ", but the restore makes it node ",
                                   (restore->hosts.size() + 1) / 2, " of ", restore->hosts.size(),
                                   " at 'm:2380' in cluster ", restore->cluster & INT64_MAX));
      }
    } else if (found.term != Term() || found.applied != Index()) {
      machine_.Fail(absl::StrCat("the node started at term ", found.term.value, " and index ",
                                 found.applied.value, ", but must start empty"));
    }
    current_ = datasets_.size();
    datasets_.push_back(found);
  }

  void CheckWalDirectory(DrillMachine::Started& node) {
    const std::filesystem::path entries = node.files.store.log().link_target().value_or("");
    if (entries.parent_path() != flags_.wal_dir) {
      machine_.Fail(absl::StrCat("the log is in '", entries.parent_path().string(),
                                 "', but wal-dir is '", flags_.wal_dir, "'"));
    }
    if (entries.empty()) {
      return;
    }
    const std::string incarnation = entries.stem().stem();
    for (const std::string& name :
         files_.ListDirectory(flags_.wal_dir).value_or(std::vector<std::string>())) {
      if (name.starts_with(incarnation) && name != entries.filename()) {
        machine_.Fail(absl::StrCat("wal-dir still holds the outdated log ", name,
                                   ", but must hold only ", entries.filename().string()));
      }
    }
    if (files_.TryLockDirectory(flags_.wal_dir) != nullptr) {
      machine_.Fail(absl::StrCat("wal-dir '", flags_.wal_dir,
                                 "' is not locked, but the running node must lock it"));
    }
  }

  // What a running node does to its files.
  void Write(DrillMachine::Started& node) {
    Dataset& dataset = datasets_[current_];
    dataset.term = dataset.term.Next();
    dataset.applied = dataset.applied.Next();
    raft::Write write;
    write.id = {1};
    write.hard_state = raft::HardState{dataset.term, {}};
    machine_.Check(node.files.store.log().Save({&write, 1}));
    kv::Machine& data = *node.files.stored.machine;
    data.Apply({dataset.applied, dataset.term, data.time(), raft::EntryKind::kNoOp, {}});
    machine_.Check(node.files.store.state().Apply(data.TakeDelta()));
    const server::MemberFile members{dataset.identity.cluster, dataset.identity.node,
                                     data.membership().membership};
    machine_.Check(server::ReplaceFile(files_, kMembers, server::ToText(members)));
  }

  // ---- INVARIANT 1

  std::vector<std::string> SetAsideDirectories() {
    std::vector<std::string> directories;
    for (const std::string& name :
         files_.ListDirectory(kDataDir).value_or(std::vector<std::string>())) {
      if (name.starts_with("replaced-")) {
        directories.push_back(absl::StrCat(kDataDir, "/", name));
      }
    }
    return directories;
  }

  void LeaveNotes() {
    for (const std::string& directory : SetAsideDirectories()) {
      if (random_.Chance(1, 2)) {
        notes_.push_back(directory + "/notes");
        machine_.disk().Replace(notes_.back(), "the operator's");
      }
    }
  }

  void CheckNothingIsDeleted() {
    machine_.CutPower(CrashMode::kRandom);
    for (const std::string& path : notes_) {
      if (!machine_.disk().Exists(path)) {
        machine_.Fail(
            absl::StrCat("the node deleted ", path, ", but must keep the operator's files"));
      }
    }
    std::vector<std::string> directories = SetAsideDirectories();
    directories.emplace_back(kDataDir);
    std::vector<Dataset> missing = datasets_;
    for (const std::string& directory : directories) {
      const absl::StatusOr<storage::Identity> identity =
          server::IdentityOfDirectory(files_, directory, "", NodeId());
      if (!identity.ok()) {
        continue;
      }
      const absl::StatusOr<storage::NodeFiles> found =
          storage::LockNodeFiles(directory, files_.vfs(), *identity);
      if (found.ok()) {
        std::erase(missing, DatasetOf(*identity, found->log.incarnation(), found->stored));
      }
    }
    if (!missing.empty()) {
      machine_.Fail(absl::StrCat("the data of incarnation ", missing.front().incarnation.value,
                                 " at index ", missing.front().applied.value,
                                 " is gone, but must be in use or in a replaced-* directory"));
    }
  }

  std::string story_;
  DrillMachine machine_;
  Random& random_;
  server::FileSystem& files_;
  const bool changes_wal_dir_;
  server::Settings flags_;
  std::vector<Dataset> datasets_;
  std::size_t current_ = 0;
  std::vector<std::string> notes_;  // files of the operator's beside data that is set aside
};

}  // namespace

void RehearseMemberDirectory(Random random) {
  MemberDirectoryDrill(random, /*changes_wal_dir=*/false).Run();
  MemberDirectoryDrill(random.Child(2), /*changes_wal_dir=*/true).Run();
}

}  // namespace lockstep::sim
