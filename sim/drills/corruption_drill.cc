// Applies corruption and operator mistakes to copies of a stopped node's disk. Each start must either be refused
// without changing a database, or find the node's identity and data unchanged.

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
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "core/stored_state.h"
#include "server/node/base/settings.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/node_files.h"
#include "sim/disk/disk.h"
#include "sim/drills/drills.h"
#include "sim/drills/offline_drill.h"
#include "storage/node_store.h"

namespace lockstep::sim {
namespace {

constexpr int kCorruptionRounds = 8;
constexpr char kEntries[] = "log.db-entries";
constexpr std::size_t kCorruptedBlockBytes = 512;  // block size of kEntries
// Excludes the write-ahead logs, whose tails may be lost undetected (docs/fault-model.md).
constexpr const char* kFiles[] = {"log.db", "state.db", kEntries, "state.db-blocks"};

std::vector<std::string> ContentsOf(const Disk& disk) {
  std::vector<std::string> contents;
  for (const char* name : kFiles) {
    contents.push_back(disk.Exists(name) ? disk.Content(name) : "missing");
  }
  for (const std::string& name : ValueFilesIn(disk, "/")) {
    contents.push_back(disk.Content(name));
  }
  return contents;
}

class CorruptionDrill : public OfflineDrill {
 public:
  CorruptionDrill(const SimNode& node, Random random)
      : OfflineDrill(node.disk(), random,
                     FailureOf("corruption-detection", "on a copy of the files", node.id())),
        node_(node),
        identity_{node.config().raft.cluster, node.id()} {}

  bool Run() {
    OpenCorruptWal();
    if (!OpenStore("", identity_).ok()) {
      return false;
    }
    for (int round = 0; round < kCorruptionRounds / 2; ++round) {
      StartWithWrongFlags();
    }
    StartAfterDivergence();
    if (absl::StatusOr<storage::NodeFiles> files = LockFiles("", identity_);
        files.ok() && random().Chance(1, 2)) {
      // Most clusters have too high a version for it.
      storage::LowerNodeFiles(*std::move(files)).IgnoreError();
    }
    if (absl::StatusOr<storage::NodeFiles> files = LockFiles("", identity_); files.ok()) {
      stored_ = std::move(files->stored);
    } else {
      Fail("the intact files could not be opened: " + files.status().ToString());
    }
    for (int round = 0; round < kCorruptionRounds; ++round) {
      OpenCorruptFiles();
      StartOnCorruptData();
    }
    return true;
  }

 private:
  // Prefers nonzero bytes, because most zeros are unused space.
  void FlipBit(std::string& bytes, std::size_t within) {
    std::size_t at = random().Below(std::min(within, bytes.size()));
    for (int tries = random().Chance(1, 4) ? 0 : 200; tries > 0 && bytes[at] == '\0'; --tries) {
      at = random().Below(std::min(within, bytes.size()));
    }
    FlipRandomBit(bytes[at]);
  }

  // Leaves the rest of the log consistent, so this is the corruption that most resembles a torn write.
  std::string CorruptLogTail(Disk& disk) {
    std::string bytes = disk.Content(kEntries);
    const std::size_t size = bytes.size();
    const std::size_t blocks = (size - 1) / kCorruptedBlockBytes >> random().Below(8);
    const std::size_t kept =
        (1 + random().Below(std::max<std::size_t>(blocks, 1))) * kCorruptedBlockBytes;
    const std::uint64_t kind = random().Below(3);
    bytes.resize(kept);
    bytes.resize(kind == 0 ? kept : size, kind == 1 ? '\0' : 'x');
    disk.Replace(kEntries, std::move(bytes));
    constexpr const char* kKinds[] = {"truncation", "zeroing", "overwriting"};
    return std::string("the ") + kKinds[kind] + " of the log from byte " + std::to_string(kept);
  }

  // Returns a description of the corruption.
  std::string Corrupt(Disk& disk) {
    if (disk.Exists(kEntries) && disk.Content(kEntries).size() > kCorruptedBlockBytes &&
        random().Chance(1, 3)) {
      return CorruptLogTail(disk);
    }
    const std::vector<std::string> values = ValueFilesIn(disk, "/");
    const bool hits_values = !values.empty() && random().Chance(1, 2);
    const std::string name =
        hits_values ? values[random().Below(values.size())]
                    : kFiles[random().Below(random().Chance(2, 3) ? 2 : std::size(kFiles))];
    if (!disk.Exists(name) || disk.Content(name).empty()) {
      return "nothing";
    }
    std::string bytes = disk.Content(name);
    if (hits_values && random().Chance(1, 8)) {
      disk.Replace(name, bytes.substr(0, random().Below(bytes.size())));
      return "the truncation of " + name;
    }
    switch (random().Below(8)) {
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

  // SQLite takes a corrupt frame for the end of its write-ahead log, even if later transactions follow.
  void OpenCorruptWal() {
    constexpr char kWal[] = "state.db-wal";
    constexpr std::size_t kHeader = 32;  // see https://www.sqlite.org/fileformat2.html#walformat
    constexpr std::size_t kFrameHeader = 24;
    std::string wal = disk().Exists(kWal) ? disk().Content(kWal) : "";
    if (wal.size() <= kHeader) {
      return;
    }
    const std::size_t frame = kFrameHeader + 256U * static_cast<unsigned char>(wal[10]);
    int commits = 0;
    for (std::size_t at = kHeader;
         at + frame <= wal.size() && wal.substr(at + 8, 8) == wal.substr(16, 8); at += frame) {
      commits += wal.substr(at + 4, 4) == std::string(4, '\0') ? 0 : 1;
    }
    if (commits < 4) {
      return;  // the last ones may be torn
    }
    const std::unique_ptr<OfflineDrill> fork = Fork();
    FlipRandomBit(wal[kHeader + frame - 1]);
    fork->disk().Replace(kWal, std::move(wal));
    if (fork->LockFiles("", identity_).ok()) {
      Fail("the node opened a write-ahead log in which the first of ", commits,
           " transactions is corrupt");
    }
  }

  void OpenCorruptFiles() {
    const std::unique_ptr<OfflineDrill> fork = Fork();
    const std::string corruption = Corrupt(fork->disk());
    const std::vector<std::string> before = ContentsOf(fork->disk());
    absl::Status refusal;
    if (const absl::StatusOr<storage::NodeFiles> files = fork->LockFiles("", identity_);
        !files.ok()) {
      refusal = files.status();
    } else if (files->stored.log != stored_.log || files->stored.image != stored_.image) {
      Fail("the node loaded different data after ", corruption, ", but must report the corruption");
    } else {
      return;
    }
    if (!absl::IsDataLoss(refusal) && !absl::IsFailedPrecondition(refusal)) {
      Fail(corruption,
           " must be reported as data loss or a failed precondition, but was reported as ",
           refusal.ToString());
    }
    // SQLite creates a missing database when it opens it.
    const auto is_kept = [](const std::string& was, const std::string& is) {
      return was == is || (was == "missing" && is.empty());
    };
    if (!std::ranges::equal(before, ContentsOf(fork->disk()), is_kept)) {
      Fail("the node changed its files after ", corruption,
           ", but must leave them untouched when it refuses them: ", refusal.ToString());
    }
  }

  // Simulates data that was already wrong when it was written, which disk checksums cannot detect.
  void StartOnCorruptData() {
    StoredState stored = stored_;
    std::vector<kv::Row>& rows = stored.image.rows;
    std::vector<raft::Entry>& entries = stored.log.entries;
    const std::uint64_t kind = random().Below(8);
    if (kind < 6 && !rows.empty()) {
      // The last rows are those of leases, sessions and the history's bounds.
      const std::size_t back = random().Below(
          random().Chance(1, 2) ? std::min<std::size_t>(rows.size(), 4) : rows.size());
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
      Fail("the replica ", replica.has_value() ? "started" : "failed without an error message",
           " on a corrupt ", kind < 6 ? "row" : "log", ", but must refuse it and name the cause");
    }
  }

  // An operator starts another node's configuration on this directory.
  server::Settings WrongFlags() {
    server::Settings flags = node_.flags();
    const server::Address peer{"other", 2380};
    switch (random().Below(5)) {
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
        if (random().Chance(1, 3)) {
          flags.join = {peer};
        } else if (random().Chance(1, 2)) {
          flags.bootstrap_expect = 3;
          flags.discover = {peer};
        } else {
          flags.etcd.emplace().name = "other";
          flags.etcd->initial_cluster = {{random().Chance(1, 2) ? "other" : "third", peer}};
        }
    }
    return flags;
  }

  void StartWithWrongFlags() {
    const std::unique_ptr<OfflineDrill> fork = Fork();
    const std::vector<std::string> before = ContentsOf(fork->disk());
    const std::optional<OpenedNode> started = fork->Start(WrongFlags());
    if (!started.has_value()) {
      if (ContentsOf(fork->disk()) != before) {
        Fail(
            "a start with the wrong flags changed the databases, but must leave them untouched "
            "when it is refused: ",
            fork->refusal());
      }
    } else if (const storage::Identity found{started->settings.cluster_id(),
                                             started->settings.node_id};
               found != identity_ ||
               started->files.store.incarnation() != node_.config().raft.incarnation) {
      Fail("a start with the wrong flags ran as node ", found.node, " of cluster ", found.cluster,
           ", but must keep the identity and incarnation of its files");
    }
  }

  // A diverged node's files are intact, so only a marker keeps it from starting.
  void StartAfterDivergence() {
    const std::unique_ptr<OfflineDrill> fork = Fork();
    fork->Check(server::MarkDiverged(fork->files(), "/", "other data"));
    fork->disk().Arm(
        {.kinds = {OperationKind::kStat, OperationKind::kRead}, .nth = 1 + random().Below(4)});
    if (std::holds_alternative<server::OpenedFiles>(fork->OpenFiles(identity_))) {
      Fail("the node started, but must refuse to because its files are marked as diverged");
    }
  }

  const SimNode& node_;
  const storage::Identity identity_;
  StoredState stored_;  // loaded from the intact files
};

}  // namespace

bool RunCorruptionDrill(const SimNode& node, const Judge& judge, Random random) {
  const Disk& disk = node.disk();
  if (judge.HasSeenAlteredData() || disk.forgot_by_lying() || disk.may_have_lost_transactions() ||
      disk.MayBeCorrupt("log.db") || disk.MayBeCorrupt("state.db") || disk.has_failed()) {
    return false;
  }
  return CorruptionDrill(node, random).Run();
}

}  // namespace lockstep::sim
