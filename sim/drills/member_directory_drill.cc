// Tests what etcd's operators do to member/ (server/node/datadir/member_directory.h): they delete it, replace it with a
// restore, and put it or a copy back, even after an interrupted start. Each start must follow the table in that header,
// and must never delete data. They also change, lose and move wal-dir (wal_directory.h): the log must follow that
// setting, and never roll back. Other runs begin with the files of an earlier release, or use --force-new-cluster.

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
#include "core/kv/format/canonical_writer.h"
#include "core/kv/machine/machine.h"
#include "core/raft/message.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/etcd_files/checksums.h"
#include "server/node/etcd_files/records.h"
#include "sim/drills/bolt_files.h"
#include "sim/drills/drills.h"
#include "sim/drills/offline_drill.h"
#include "storage/file/little_endian.h"
#include "storage/node_store.h"

namespace lockstep::sim {
namespace {

constexpr char kDataDir[] = "/data";
constexpr char kMember[] = "/data/member";
constexpr char kInside[] = "/data/member/lockstep";
constexpr char kLink[] = "/data/member/lockstep/member-link";
constexpr char kOldLink[] = "/data/member-link";
constexpr char kOldJoinRecord[] = "/data/join";

// Arguments of OfflineDrill::Interrupt().
constexpr std::uint64_t kStopSteps = 8;
constexpr std::uint64_t kRelinkSteps = 28;
constexpr std::uint64_t kMoveFilesSteps = 60;
constexpr std::uint64_t kMoveLogSteps = 38;
constexpr std::uint64_t kNewDataSteps = 120;
constexpr std::uint64_t kImportSteps = 135;
constexpr std::uint64_t kForceSteps = 130;

// The format is described in server/node/etcd_files/restored_wal.h. Field numbers are those of etcd's messages.
class WalWriter {
 public:
  enum Type : std::uint8_t { kMetadata = 1, kEntry, kHardState, kSeed, kSnapshot };

  void Add(Type type, const std::string& data) {
    checksum_.Add(data);
    std::string record;
    kv::CanonicalWriter(&record).Number(1, type).Number(2, checksum_.value()).Bytes(3, data);
    const std::uint64_t padding = (8 - record.size() % 8) % 8;
    char header[8];
    storage::PutNumber<8>(record.size() | (padding == 0 ? 0 : (0x80 | padding) << 56), header);
    bytes_.append(header, sizeof header).append(record).append(padding, '\0');
  }

  void AddNumbers(Type type, std::uint64_t first, std::uint64_t second) {
    std::string data;
    kv::CanonicalWriter(&data).Number(1, first).Number(2, second);
    Add(type, data);
  }

  // Returns the file, padded as if preallocated.
  std::string Finish() const { return bytes_ + std::string(100, '\0'); }

 private:
  server::Crc32c checksum_;
  std::string bytes_;
};

// The member/ directory that `etcdutl snapshot restore` writes, as far as a node reads it.
struct EtcdRestore {
  static constexpr char kDatabase[] = "snap/db";
  static constexpr char kWal[] = "wal/0000000000000000-0000000000000000.wal";
  static constexpr char kKey[] = "snapshot";

  std::uint64_t cluster = 0;
  std::vector<std::string> hosts;  // member names, local one last; peer URLs are http://HOST:2380
  std::string value;               // value of kKey, the only key

  std::string Database() const {
    namespace records = server::etcd_files;
    const kv::KeyRowView row{.id = {{2}, 0},
                             .key = kKey,
                             .create_revision = {2},
                             .version = 1,
                             .lease = {},
                             .value = value};
    server::bolt::Buckets buckets;
    buckets[records::kKeyBucket][records::ToBytes({.revision = 2})] = records::ValueOf(row);
    buckets[records::kMetaBucket][records::kConsistentIndex] = records::BigEndian(hosts.size());
    return server::bolt::BytesOf(buckets);
  }

  std::string Wal(bool etcd_has_run) const {
    const std::uint64_t local_id = hosts.size();
    WalWriter wal;
    wal.Add(WalWriter::kSeed, "");
    wal.AddNumbers(WalWriter::kMetadata, local_id, cluster);
    wal.Add(WalWriter::kSnapshot, "");
    for (std::size_t i = 0; i < hosts.size(); ++i) {
      const std::string json = absl::StrCat(R"({"peerURLs":["http://)", hosts[i],
                                            R"(:2380"],"name":")", hosts[i], "\"}");
      std::string change;
      kv::CanonicalWriter(&change).Number(3, i + 1).Bytes(4, json);
      std::string entry;
      kv::CanonicalWriter(&entry).Number(1, 1).Number(2, 1).Number(3, i + 1).Bytes(4, change);
      wal.Add(WalWriter::kEntry, entry);
    }
    wal.AddNumbers(WalWriter::kHardState, 1, 0);
    wal.AddNumbers(WalWriter::kSnapshot, hosts.size(), 1);
    if (etcd_has_run) {
      wal.AddNumbers(WalWriter::kHardState, 2, local_id);
    }
    return wal.Finish();
  }
};

// One set of a node's files. Each start raises both the term in its log and the applied index in its state.
struct Dataset {
  storage::Identity identity;
  Incarnation incarnation;
  Term term;
  Index applied;

  std::string ToString() const {
    return absl::StrCat("incarnation ", incarnation.value, " at term ", term.value, " and index ",
                        applied.value);
  }
  friend bool operator==(const Dataset&, const Dataset&) = default;
};

Dataset DatasetOf(const storage::Identity& identity, Incarnation incarnation,
                  const StoredState& stored) {
  return {identity, incarnation, stored.log.hard_state.current_term,
          stored.image.summary.applied_index};
}

struct ExpectEmpty {};
// A new cluster of one, with the data of the last start. Its key has `value`.
struct ExpectRecovered {
  std::string value;
};
// The data that the node must start with: none, an index into datasets_, a restore or a recovery.
using Expected = std::variant<ExpectEmpty, std::size_t, EtcdRestore, ExpectRecovered>;

class MemberDirectoryDrill : public OfflineDrill {
 public:
  MemberDirectoryDrill(Random random, bool changes_wal_dir)
      : OfflineDrill(Disk(), random,
                     [this](const std::string& why) {
                       return Violation("member-directory",
                                        absl::StrCat(why, " (steps: ", step_log_, ")"));
                     }),
        changes_wal_dir_(changes_wal_dir) {
    flags_.data_dir = kDataDir;
    flags_.advertise_peer = flags_.listen_peer = server::Address{"m", 2380};
    flags_.advertise_client = flags_.listen_client = server::Address{"m", 2379};
    flags_.etcd.emplace().uses_member_directory = true;
    flags_.etcd->name = "m";
    flags_.etcd->initial_cluster = {{"m", *flags_.advertise_peer}};
  }

  void Run() {
    if (random().Chance(1, 2)) {
      NoteStep("first start");
      StartUntilDone(ExpectEmpty(), kNewDataSteps);
    } else {
      NoteStep("first start, on a restore");
      StartUntilDone(WriteRestore(kMember), kImportSteps);
    }
    for (std::uint64_t moves = changes_wal_dir_ ? 1 + random().Below(3) : 0; moves > 0; --moves) {
      ChangeWalDirectory();
    }
    bool is_running = true;
    for (std::uint64_t changes = 1 + random().Below(2); is_running && changes > 0; --changes) {
      is_running = ChangeMember();
    }
    if (is_running) {
      TryUnusualState();
    }
    CheckNothingIsDeleted();
  }

  // A copy of member/ must be refused if the node has written since it was taken.
  void RunWithCopy() {
    NoteStep("first start");
    TryStart(ExpectEmpty());
    bool is_stopped = random().Chance(1, 2) && Stop();
    std::string copy = disk().Content(kLink);
    if (is_stopped) {
      NoteStep("current copy put back");
      PutCopyBack(copy, /*overwrites=*/false);
    }
    StartUntilDone(current_, kRelinkSteps);
    if (was_interrupted()) {
      TryStart(current_);  // a start that survives a disk error need not outdate copies
    }
    const bool is_live_copy = random().Chance(1, 2);
    if (is_live_copy) {
      NoteStep("copied while running");
      copy = link_before_write_;
    }
    is_stopped = random().Chance(1, 2) && Stop();
    NoteStep("outdated copy put back");
    // After a crash, overwriting member/ with a copy from that run changes nothing that a start could see.
    PutCopyBack(copy, (is_stopped || !is_live_copy) && random().Chance(1, 2));
    if (!is_stopped && random().Chance(1, 2)) {
      Stop();  // the node was still running
    }
    ExpectRefusal();
    NoteStep("the error's advice followed");
    Remove(refusal().substr(refusal().rfind(' ') + 1));
    StartUntilDone(current_, kRelinkSteps);
    CheckNothingIsDeleted();
  }

  // Earlier releases kept the files beside member/. From 0.3 on, they linked the two.
  void RunUpgrade() {
    DrawWalDirectory();
    NoteStep("first start");
    TryStart(ExpectEmpty());
    const std::size_t old = current_;
    Check(server::MoveOutOfMember(files(), kDataDir));
    const bool is_linked = random().Chance(2, 3);
    NoteStep(is_linked ? "files as of release 0.5" : "files as of release 0.2");
    if (is_linked) {
      const server::MemberLink link{.id = 1 + random().Below(1000)};
      Check(server::WriteLink(files(), kOldLink, link));
      Check(server::WriteLink(files(), std::filesystem::path(kMember) / server::kPlaceholderFile,
                              link));
    }
    Expected expected = old;
    if (const std::uint64_t change = random().Below(3); change != 0) {
      Move(kMember, Saved(old));
      NoteStep(change == 1 ? "deleted" : "restored");
      const Expected changed = change == 1 ? Expected() : WriteRestore(kMember);
      if (is_linked) {
        expected = changed;
      } else if (change == 2) {
        ExpectRefusal();
        NoteStep("the restore is older than the data");
        disk().Replace(kOldJoinRecord, disk().Content(kOldJoinRecord));
      }
    }
    StartUntilDone(expected, std::holds_alternative<std::size_t>(expected)
                                 ? kMoveFilesSteps
                                 : kMoveFilesSteps + kImportSteps);
    TryStart(current_);  // on a full disk, the files may have stayed
    if (current_ != old) {
      NoteStep("placeholder put back");
      Move(kMember, Saved(current_));
      Move(Saved(old), kMember);
      ExpectRefusal();
    }
    CheckNothingIsDeleted();
  }

  // --force-new-cluster must act if the member has peers, and the previous start did not have the flag.
  void RunForced() {
    DrawWalDirectory();
    NoteStep("first start, on a restore");
    const EtcdRestore restore = WriteRestore(kMember);
    TryStart(restore);
    for (int starts = 0; starts < 3; ++starts) {
      const bool forces = random().Chance(3, 4);
      const bool had_flag = std::exchange(flags_.etcd->forces_new_cluster, forces);
      NoteStep(forces ? "with --force-new-cluster" : "without the flag");
      adds_peer_ = random().Chance(2, 3);
      if (forces && !had_flag && has_peers_) {
        StartUntilDone(ExpectRecovered{restore.value}, kForceSteps);
      } else {
        StartWithReadErrors();
        StartUntilDone(current_, kRelinkSteps);
      }
    }
    StartWithFlippedReads();
    CheckNothingIsDeleted();
  }

 private:
  void NoteStep(const std::string& action) {
    absl::StrAppend(&step_log_, step_log_.empty() ? "" : "; ", action);
  }

  // ---- The operator

  static std::string Saved(std::size_t dataset) { return absl::StrCat("/member-of-", dataset); }

  void Move(const std::string& from, const std::string& to) {
    Check(server::MoveFile(files(), from, to));
  }
  void Remove(const std::string& path) { Check(server::RemoveAll(files(), path)); }

  // A start judges a copy by its link alone.
  void PutCopyBack(const std::string& link, bool overwrites) {
    if (!overwrites) {
      Remove(kLink);
    }
    disk().Replace(kLink, link);
  }

  EtcdRestore WriteRestore(const std::string& directory, bool etcd_has_run = false) {
    EtcdRestore restore{.cluster = random().Next(), .hosts = {"m"}, .value = {}};
    restore.value = absl::StrCat(random().Next());
    if (random().Chance(1, 2)) {
      restore.hosts = {"z", "a", "m"};
    }
    for (const char* name : {"/snap", "/wal"}) {
      Check(server::MakeDirectories(files(), directory + name));
    }
    disk().Replace(absl::StrCat(directory, "/", EtcdRestore::kDatabase), restore.Database());
    disk().Replace(absl::StrCat(directory, "/", EtcdRestore::kWal), restore.Wal(etcd_has_run));
    return restore;
  }

  void DrawWalDirectory() {
    constexpr const char* kDirectories[] = {"", "/fast/a", "/fast/b"};
    flags_.wal_dir = kDirectories[random().Below(std::size(kDirectories))];
    NoteStep("wal-dir '" + flags_.wal_dir + "'");
  }

  std::string CopyWalDirectory() {
    std::string copy = absl::StrCat("/copy-", random().Next());
    Check(server::MakeDirectories(files(), copy));
    for (const std::string& name : NamesIn(flags_.wal_dir)) {
      disk().Replace(absl::StrCat(copy, "/", name),
                     disk().Content(absl::StrCat(flags_.wal_dir, "/", name)));
    }
    return copy;
  }

  void ChangeWalDirectory() {
    if (!flags_.wal_dir.empty() && random().Chance(1, 3)) {
      const std::string elsewhere = flags_.wal_dir + "-moved";
      const std::string outdated = CopyWalDirectory();
      StartUntilDone(current_, kMoveLogSteps);
      Move(flags_.wal_dir, elsewhere);
      NoteStep("wal-dir lost");
      DrawWalDirectory();
      flags_.wal_dir = random().Chance(1, 2) ? outdated : flags_.wal_dir;
      if (Start(flags_)) {
        Fail("the node started with wal-dir '", flags_.wal_dir,
             "', but must refuse to because its current log is in '", elsewhere, "'");
      }
      NoteStep("wal-dir found elsewhere");
      flags_.wal_dir = elsewhere;
    } else {
      DrawWalDirectory();
      if (random().Chance(1, 3)) {
        Interrupt(kMoveLogSteps);
        TryStart(current_);
        DrawWalDirectory();
      }
    }
    StartUntilDone(current_, kMoveLogSteps);
  }

  // Returns false if the node correctly refused to start.
  bool ChangeMember() {
    if (changes_wal_dir_ && random().Chance(1, 4)) {
      DrawWalDirectory();
    }
    const std::size_t before = current_;
    Move(kMember, Saved(before));
    Expected expected;
    std::uint64_t steps = kNewDataSteps;
    if (datasets_.size() > 1 && random().Chance(1, 2)) {
      NoteStep("put back");
      const std::size_t other =
          (before + 1 + random().Below(datasets_.size() - 1)) % datasets_.size();
      Move(Saved(other), kMember);
      expected = other;
    } else if (random().Chance(1, 2)) {
      NoteStep("deleted");
    } else {
      NoteStep("restored");
      expected = WriteRestore(kMember);
      steps = kImportSteps;
    }
    if (random().Chance(2, 3)) {
      StartUntilDone(expected, steps);
      return true;
    }
    Interrupt(steps);
    return TryStart(expected) || Undo(expected, before);
  }

  bool Undo(const Expected& unfinished, std::size_t before) {
    NoteStep("undone");
    if (const auto* other = std::get_if<std::size_t>(&unfinished)) {
      Move(kMember, Saved(*other));
    }
    Remove(kMember);
    Move(Saved(before), kMember);
    // The interrupted start may have left files beside member/.
    const bool has_files = std::ranges::any_of(NamesIn(kDataDir), [](const std::string& name) {
      return name.find(".db") != std::string::npos;
    });
    if (disk().Exists("/data/log.db") ||
        (has_files && !server::MayExist(files(), "/data/restored.new"))) {
      ExpectRefusal();
      return false;
    }
    StartUntilDone(before, kNewDataSteps);
    return true;
  }

  void TryUnusualState() {
    const std::uint64_t choice = random().Below(7);
    if (choice < 3) {
      Move(kMember, Saved(current_));
    }
    switch (choice) {
      case 0:
        NoteStep("replaced by what etcd has run on");
        WriteRestore(kMember, /*etcd_has_run=*/true);
        break;
      case 1:
        NoteStep("replaced by half a restore");
        WriteRestore(kMember);
        Remove(absl::StrCat(kMember, random().Chance(1, 2) ? "/wal" : "/snap"));
        break;
      case 2:
        NoteStep("restored on another volume");
        WriteRestore(kMember);
        disk().MakeMountPoint(absl::StrCat(kMember, random().Chance(1, 2) ? "" : "/snap"));
        break;
      case 3:
        NoteStep("a restore copied over it");
        Remove(absl::StrCat(kMember, "/snap"));
        WriteRestore(kMember);
        break;
      default:
        NoteStep("files moved out for a rollback");
        if (choice == 4) {
          Interrupt(kMoveFilesSteps);
        }
        RunCommand([this] { return server::MoveOutOfMember(files(), kDataDir); }).IgnoreError();
        return StartUntilDone(current_, kMoveFilesSteps);
    }
    ExpectRefusal();
  }

  // ---- The node

  void StartUntilDone(const Expected& expected, std::uint64_t steps) {
    for (std::uint64_t interruptions = random().Below(3); interruptions > 0; --interruptions) {
      Interrupt(steps);
      if (TryStart(expected)) {
        return;
      }
    }
    TryStart(expected);
  }

  // A fault of a stat() or a read may end a start, but must not change which data the node has.
  void StartWithFault(const DiskFault& fault) {
    disk().Arm(fault);
    if (const std::optional<OpenedNode> node = Start(flags_)) {
      CheckDataset(*node, current_);
      disk().KillProcess();
    }
    CutPower(CrashMode::kKeepAll);
  }

  void StartWithReadErrors() {
    constexpr std::uint64_t kEarlyReads = 60;
    for (int starts = 0; starts < 4; ++starts) {
      StartWithFault({.kinds = {OperationKind::kStat, OperationKind::kRead},
                      .nth = 1 + random().Below(kEarlyReads)});
    }
  }

  // Flips a bit in the first read of each file other than the databases.
  void StartWithFlippedReads() {
    for (const std::string& name : NamesIn(kInside)) {
      if (name.find(".db") == std::string::npos && !name.starts_with("before-recovery")) {
        StartWithFault(
            {.kinds = {OperationKind::kRead}, .wrong_bit = random().Next(), .file = name.c_str()});
      }
    }
  }

  // Ends the last run with a clean stop instead of a crash. Returns false if that fails.
  bool Stop() {
    if (random().Chance(1, 3)) {
      Interrupt(kStopSteps);
    }
    const bool is_done =
        RunCommand([this] { return server::StampMemberAtStop(files(), kInside); }).ok();
    NoteStep(is_done ? "stopped" : "failed to stop");
    return is_done;
  }

  void ExpectRefusal() {
    CutPower(CrashMode::kKeepAll);  // so that no later power cut changes the list
    const std::vector<std::string> before = disk().List();
    StartWithEachStatFailing(flags_);
    if (reached_databases() || disk().List() != before) {
      Fail("the start ", reached_databases() ? "opened the databases" : "created or deleted files",
           ", but must be refused before it changes anything");
    }
  }

  // Returns false if the start was interrupted.
  bool TryStart(const Expected& expected) {
    {
      std::optional<OpenedNode> node = Start(flags_);
      if (!node && was_interrupted()) {
        NoteStep("interrupted");
        return false;
      }
      if (!node) {
        Fail("the node should have started, but failed: ", refusal());
      }
      LoadValues(*node);
      CheckDataset(*node, expected);
      CheckWalDirectory(*node);
      link_before_write_ = disk().Exists(kLink) ? disk().Content(kLink) : "";
      Write(*node);
      disk().KillProcess();  // leaves write-ahead logs behind
    }
    CutPower(CrashMode::kDropAll);
    return true;
  }

  // Checks that the node started with the expected data, and sets current_.
  void CheckDataset(const OpenedNode& node, const Expected& expected) {
    const StoredState& stored = node.files.stored;
    const Dataset found = DatasetOf({node.settings.cluster_id(), node.settings.node_id},
                                    node.files.store.incarnation(), stored);
    if (const auto* known = std::get_if<std::size_t>(&expected)) {
      if (found != datasets_[*known]) {
        Fail("the node started with ", found.ToString(), ", but member/ belongs to ",
             datasets_[*known].ToString());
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
        Fail("the node started with ", key ? "a different value of" : "no", " key ",
             std::string(EtcdRestore::kKey), ", but member/ holds a restore with the value ",
             restore->value);
      }
      if (found.identity.cluster.value != (restore->cluster & INT64_MAX) || self == nullptr ||
          self->peer_address != "m:2380" || members.members.size() != restore->hosts.size() ||
          found.identity.node.value != (restore->hosts.size() + 1) / 2) {
        Fail("the node started as node ", found.identity.node, " of ", members.members.size(),
             " at '", self == nullptr ? "" : self->peer_address, "' in cluster ",
             found.identity.cluster, ", but the restore makes it node ",
             (restore->hosts.size() + 1) / 2, " of ", restore->hosts.size(),
             " at 'm:2380' in cluster ", restore->cluster & INT64_MAX);
      }
    } else if (const auto* recovered = std::get_if<ExpectRecovered>(&expected)) {
      const Dataset& old = datasets_[current_];
      const std::optional<kv::KeyValue> key =
          stored.machine ? stored.machine->Find(EtcdRestore::kKey) : std::nullopt;
      const raft::Membership& members = stored.image.membership.membership;
      if (!key || key->value.view() != recovered->value || found.applied <= old.applied ||
          found.identity.cluster == old.identity.cluster || members.members.size() != 1 ||
          !members.IsVoter(old.identity.node)) {
        Fail("the node started with ", found.ToString(), " and the configuration (",
             raft::ToText(members),
             "), but must be the only member of a new cluster with the data of ", old.ToString());
      }
    } else if (found.term != Term() || found.applied != Index()) {
      Fail("the node started at term ", found.term, " and index ", found.applied,
           ", but must start empty");
    }
    current_ = datasets_.size();
    datasets_.push_back(found);
  }

  void CheckWalDirectory(OpenedNode& node) {
    const std::filesystem::path entries = node.files.store.log().link_target().value_or("");
    if (entries.parent_path() != flags_.wal_dir) {
      Fail("the log is in '", entries.parent_path().string(), "', but wal-dir is '", flags_.wal_dir,
           "'");
    }
    if (entries.empty()) {
      return;
    }
    const std::string incarnation = entries.stem().stem();
    for (const std::string& name : NamesIn(flags_.wal_dir)) {
      if (name.starts_with(incarnation) && name != entries.filename()) {
        Fail("wal-dir still holds the outdated log ", name, ", but must hold only ",
             entries.filename().string());
      }
    }
    if (files().TryLockDirectory(flags_.wal_dir) != nullptr) {
      Fail("wal-dir '", flags_.wal_dir, "' is not locked, but the running node must lock it");
    }
  }

  // Writes to the files as a running node would.
  void Write(OpenedNode& node) {
    Dataset& dataset = datasets_[current_];
    dataset.term = dataset.term.Next();
    dataset.applied = dataset.applied.Next();
    raft::Write write;
    write.id = {1};
    write.hard_state = raft::HardState{dataset.term, {}};
    Check(node.files.store.log().Save({&write, 1}));
    kv::Machine& data = *node.data();
    raft::Entry entry{dataset.applied, dataset.term, data.time(), raft::EntryKind::kNoOp, {}};
    if (raft::Membership grown = data.membership().membership;
        adds_peer_ && grown.members.size() == 1) {
      grown.members[grown.next_id] = {
          .voter = true, .peer_address = "z:2380", .client_address = {}};
      grown.next_id = grown.next_id.Next();
      entry.kind = raft::EntryKind::kMembership;
      entry.payload = Bytes(raft::EncodeMembership(grown));
    }
    data.Apply(entry);
    has_peers_ = data.membership().membership.members.size() > 1;
    Check(node.files.store.state().Apply(data.TakeDelta()));
    const server::MemberFile members{dataset.identity.cluster, dataset.identity.node,
                                     data.membership().membership};
    Check(server::ReplaceFile(
        files(), std::filesystem::path(node.settings.data_dir) / server::kMemberFileName,
        server::ToText(members)));
  }

  // ---- INVARIANT 1

  void CheckNothingIsDeleted() {
    CutPower(CrashMode::kRandom);
    std::vector<std::string> directories = {kInside};
    for (std::size_t i = 0; i < datasets_.size(); ++i) {
      directories.push_back(Saved(i) + "/lockstep");
    }
    for (const auto& [parent, prefix] :
         {std::pair(+kDataDir, "replaced-"), std::pair(+kInside, "before-recovery-")}) {
      for (const std::string& name : server::NamesWithPrefix(files(), parent, prefix)) {
        directories.push_back(absl::StrCat(parent, "/", name));
      }
    }
    std::vector<Dataset> missing = datasets_;
    for (const std::string& directory : directories) {
      const absl::StatusOr<storage::Identity> identity =
          server::IdentityOfDirectory(files(), directory, "", NodeId());
      if (!identity.ok()) {
        continue;
      }
      const absl::StatusOr<storage::NodeFiles> found = LockFiles(directory, *identity);
      if (found.ok()) {
        std::erase(missing, DatasetOf(*identity, found->log.incarnation(), found->stored));
      }
    }
    if (!missing.empty()) {
      Fail("the data of incarnation ", missing.front().incarnation, " at index ",
           missing.front().applied,
           " is gone, but must be in use, set aside or in a saved member/");
    }
  }

  std::string step_log_;
  const bool changes_wal_dir_;
  server::Settings flags_;
  std::vector<Dataset> datasets_;
  std::size_t current_ = 0;
  std::string link_before_write_;
  bool adds_peer_ = false;  // whether the cluster grows while a lone member runs
  bool has_peers_ = false;
};

}  // namespace

void RunMemberDirectoryDrill(Random random) {
  MemberDirectoryDrill(random, /*changes_wal_dir=*/false).Run();
  MemberDirectoryDrill(random.Child(2), /*changes_wal_dir=*/true).Run();
  MemberDirectoryDrill(random.Child(3), /*changes_wal_dir=*/false).RunWithCopy();
  MemberDirectoryDrill(random.Child(4), /*changes_wal_dir=*/false).RunUpgrade();
  MemberDirectoryDrill(random.Child(5), /*changes_wal_dir=*/false).RunForced();
}

}  // namespace lockstep::sim
