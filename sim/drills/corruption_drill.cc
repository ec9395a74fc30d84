// Corruption and operator mistakes, many of each, on a copy of a stopped node's disk. A start is refused
// and changes no database, or it finds the node's identity and data unchanged.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "core/stored_state.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/divergence.h"
#include "server/node/datadir/node_files.h"
#include "sim/base/violation.h"
#include "sim/disk/disk.h"
#include "sim/drills/drill_machine.h"
#include "sim/drills/drills.h"
#include "sim/machine/node_services.h"
#include "storage/node_store.h"

namespace lockstep::sim {
namespace {

constexpr int kRounds = 8;
// Without the write-ahead logs, whose ends may be lost unnoticed (docs/fault-model.md).
constexpr const char* kFiles[] = {"log.db", "state.db", "log.db-entries", "state.db-blocks"};

std::vector<std::string> ContentsOf(const Disk& disk) {
  std::vector<std::string> contents;
  for (const char* name : kFiles) {
    contents.push_back(disk.Exists(name) ? disk.Content(name) : "missing");
  }
  return contents;
}

class CorruptionDrill {
 public:
  CorruptionDrill(const SimNode& node, Random random)
      : node_(node),
        identity_{node.config().raft.cluster, node.id()},
        machine_(node.disk().Clone(), random,
                 [id = node.id()](const std::string& why) {
                   return Violation(
                       "corruption-detection",
                       absl::StrCat("on a copy of the files of node ", id.value, ", ", why),
                       {{.kind = Evidence::Kind::kStored, .node = id}});
                 }),
        random_(machine_.random()) {}

  bool Run() {
    // Closing the databases empties their write-ahead logs.
    if (!storage::NodeStore::Open("", machine_.files().vfs(), identity_, {},
                                  storage::Expect::kFiles)
             .ok()) {
      return false;
    }
    for (int round = 0; round < kRounds / 2; ++round) {
      StartWithWrongFlags();
    }
    StartAfterDivergence();
    if (absl::StatusOr<storage::NodeFiles> files = Lock(machine_);
        files.ok() && random_.Chance(1, 2)) {
      // For the first release it refuses most clusters.
      storage::LowerNodeFiles(*std::move(files),
                              random_.Chance(1, 2) ? storage::Release::k01 : storage::Release::k02)
          .IgnoreError();
    }
    if (absl::StatusOr<storage::NodeFiles> files = Lock(machine_); files.ok()) {
      stored_ = std::move(files->stored);
    } else {
      machine_.Fail("the intact files could not be opened: " + files.status().ToString());
    }
    for (int round = 0; round < kRounds; ++round) {
      OpenCorruptFiles();
      StartOnCorruptData();
    }
    return true;
  }

 private:
  absl::StatusOr<storage::NodeFiles> Lock(DrillMachine& machine) const {
    return storage::LockNodeFiles("", machine.files().vfs(), identity_);
  }

  // Most bytes are zeros that mean nothing, so this mostly picks another one.
  void FlipBit(std::string& bytes, std::size_t within) {
    std::size_t at = random_.Below(std::min(within, bytes.size()));
    for (int tries = random_.Chance(1, 4) ? 0 : 200; tries > 0 && bytes[at] == '\0'; --tries) {
      at = random_.Below(std::min(within, bytes.size()));
    }
    bytes[at] = static_cast<char>(bytes[at] ^ 1 << random_.Below(8));
  }

  // Returns what it has done.
  std::string Corrupt(Disk& disk) {
    const std::string name = kFiles[random_.Below(random_.Chance(2, 3) ? 2 : std::size(kFiles))];
    if (!disk.Exists(name) || disk.Content(name).empty()) {
      return "nothing";
    }
    std::string bytes = disk.Content(name);
    switch (random_.Below(8)) {
      case 0:
        static_cast<void>(disk.Delete(name));
        return "the deletion of " + name;
      case 1:
        disk.Replace(name, name == "log.db" ? disk.Content("state.db") : "");
        return "the replacement of " + name;
      case 2:
      case 3:
        FlipBit(bytes, 100);  // SQLite's header
        break;
      default:
        FlipBit(bytes, bytes.size());
    }
    disk.Replace(name, std::move(bytes));
    return "a bit flip in " + name;
  }

  void OpenCorruptFiles() {
    const std::unique_ptr<DrillMachine> fork = machine_.Fork();
    const std::string corruption = Corrupt(fork->disk());
    const std::vector<std::string> before = ContentsOf(fork->disk());
    absl::Status refusal;
    if (const absl::StatusOr<storage::NodeFiles> files = Lock(*fork); !files.ok()) {
      refusal = files.status();
    } else if (files->stored.log != stored_.log || files->stored.image != stored_.image) {
      machine_.Fail(absl::StrCat("the node loaded different data after ", corruption,
                                 ", but must report the corruption"));
    } else {
      return;
    }
    if (!absl::IsDataLoss(refusal) && !absl::IsFailedPrecondition(refusal)) {
      machine_.Fail(absl::StrCat(
          corruption,
          " must be reported as data loss or a failed precondition, but was reported as ",
          refusal.ToString()));
    }
    // SQLite creates a missing database when it opens it.
    const auto is_kept = [](const std::string& was, const std::string& is) {
      return was == is || (was == "missing" && is.empty());
    };
    if (!std::equal(before.begin(), before.end(), ContentsOf(fork->disk()).begin(), is_kept)) {
      machine_.Fail(absl::StrCat(
          "the node changed its files after ", corruption,
          ", but must leave them untouched when it refuses them: ", refusal.ToString()));
    }
  }

  // What no checksum on the disk shows: it was wrong when it was written.
  void StartOnCorruptData() {
    StoredState stored = stored_;
    std::vector<kv::Row>& rows = stored.image.rows;
    std::vector<raft::Entry>& entries = stored.log.entries;
    const std::uint64_t kind = random_.Below(8);
    if (kind < 6 && !rows.empty()) {
      // The last rows are those of leases, sessions and the history's bounds.
      const std::size_t back =
          random_.Below(random_.Chance(1, 2) ? std::min<std::size_t>(rows.size(), 4) : rows.size());
      const auto row = rows.end() - 1 - static_cast<std::ptrdiff_t>(back);
      if (kind == 0 || row->content.empty()) {
        rows.erase(row);
      } else {
        FlipBit(row->content, 24);
      }
    } else if (kind == 6 && entries.size() > 1) {
      entries.erase(entries.begin());
    } else if (kind == 7 && !entries.empty()) {
      stored.log.hard_state.current_term = entries.back().term.Previous();
    } else {
      return;
    }
    std::string error;
    const std::optional<Replica> replica =
        Replica::Start(node_.config(), std::move(stored), Random(1), Instant(), &error);
    if (replica.has_value() ? replica->machine().ToImage() != stored_.image || kind >= 6
                            : error.empty()) {
      machine_.Fail(absl::StrCat(
          "the replica ", replica.has_value() ? "started" : "failed without an error message",
          " on a corrupt ", kind < 6 ? "row" : "log", ", but must refuse it and name the cause"));
    }
  }

  // An operator starts another node's configuration on this directory.
  server::Settings WrongFlags() {
    server::Settings flags = node_.flags();
    const server::Address peer{"other", 2380};
    switch (random_.Below(5)) {
      case 0:
        flags.cluster_name = "other";
        break;
      case 1:
        flags = FlagsOf("/", flags.cluster_name, node_.id().Next());
        break;
      default:
        flags = {};
        flags.data_dir = "/";
        flags.listen_peer = flags.advertise_peer = peer;
        flags.listen_client = flags.advertise_client = server::Address{"other", 2379};
        if (random_.Chance(1, 3)) {
          flags.join = {peer};
        } else if (random_.Chance(1, 2)) {
          flags.bootstrap_expect = 3;
          flags.discover = {peer};
        } else {
          flags.etcd.emplace().name = "other";
          flags.etcd->initial_cluster = {{random_.Chance(1, 2) ? "other" : "third", peer}};
        }
    }
    return flags;
  }

  void StartWithWrongFlags() {
    const std::unique_ptr<DrillMachine> fork = machine_.Fork();
    const std::vector<std::string> before = ContentsOf(fork->disk());
    const std::optional<DrillMachine::Started> started = fork->Start(WrongFlags());
    if (started.has_value()
            ? started->files.store.incarnation() != node_.config().raft.incarnation ||
                  storage::Identity{started->settings.cluster_id(), started->settings.node_id} !=
                      identity_
            : ContentsOf(fork->disk()) != before) {
      machine_.Fail(started.has_value()
                        ? absl::StrCat("a start with the wrong flags ran as node ",
                                       started->settings.node_id.value, " of cluster ",
                                       started->settings.cluster_id().value,
                                       ", but must keep the identity and incarnation of its files")
                        : "a start with the wrong flags changed the databases, but must leave them "
                          "untouched when it is refused: " +
                              fork->refusal());
    }
  }

  // Its files are intact, so only a marker keeps it from starting.
  void StartAfterDivergence() {
    const std::unique_ptr<DrillMachine> fork = machine_.Fork();
    fork->Check(server::MarkDiverged(fork->files(), "/", "other data"));
    server::Settings flags = FlagsOf("/", "", identity_.node);
    flags.etcd.emplace().cluster = identity_.cluster;
    fork->disk().Arm(
        {.kinds = {OperationKind::kStat, OperationKind::kRead}, .nth = 1 + random_.Below(4)});
    NullLog log;
    if (std::holds_alternative<server::OpenedFiles>(
            server::OpenNodeFiles(fork->host(), flags, &log))) {
      machine_.Fail(
          "the node started, but must refuse to because its files are marked as diverged");
    }
  }

  const SimNode& node_;
  const storage::Identity identity_;
  DrillMachine machine_;
  Random& random_;
  StoredState stored_;  // of the intact files
};

}  // namespace

bool RehearseCorruption(const SimNode& node, const Judge& judge, Random random) {
  const Disk& disk = node.disk();
  if (judge.HasSeenAlteredData() || disk.forgot_by_lying() || disk.may_have_lost_transactions() ||
      disk.MayBeCorrupt("log.db") || disk.MayBeCorrupt("state.db") || disk.has_failed()) {
    return false;
  }
  return CorruptionDrill(node, random).Run();
}

}  // namespace lockstep::sim
