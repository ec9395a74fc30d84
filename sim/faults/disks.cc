// Disk faults and corruption. A node whose disk fails stops, and is restarted after Fault::lasts.

#include <algorithm>
#include <array>
#include <cstddef>
#include <iterator>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/raft/node.h"
#include "core/types.h"
#include "sim/base/pick.h"
#include "sim/disk/disk.h"
#include "sim/disk/vfs.h"
#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/machine/node.h"
#include "sim/plan/plan.h"
#include "storage/log/spill_store.h"
#include "storage/node_store.h"
#include "storage/state/value_file.h"

namespace lockstep::sim {
namespace {

void Arm(ActiveFault& active, const DiskFault& disk_fault) {
  if (active.node().has_process()) {
    active.SetDowntime(active.fault.lasts);
    active.node().disk().Arm(disk_fault);
  }
}

void FailInStart(ActiveFault& active, const DiskFault& disk_fault) {
  active.node().FailInStart(disk_fault);
  active.Crash();
}

void FlipBitInPageRead(ActiveFault& active) {
  const auto page_bytes = static_cast<std::uint64_t>(active.targets.plan.settings.page_bytes);
  FailInStart(active, {.kinds = {OperationKind::kRead},
                       .nth = 1 + active.Count() / (8 * page_bytes),
                       .wrong_bit = active.Count() % (8 * page_bytes),
                       .bytes = page_bytes});
}

// Most of a write-ahead log is outdated, so corruption at a random offset rarely reaches a reader. The layout is that
// of https://www.sqlite.org/fileformat2.html#walformat.
void CorruptPage(ActiveFault& active) {
  constexpr std::size_t kWalHeaderBytes = 32;
  constexpr std::size_t kFrameHeaderBytes = 24;
  Disk& disk = active.node().disk();
  if (!active.node().running() || !disk.Exists("state.db-wal")) {
    return;
  }
  const auto page_bytes = static_cast<std::size_t>(active.targets.plan.settings.page_bytes);
  std::vector<std::string> values = disk.List();
  std::erase_if(values, [&disk](const std::string& name) {
    return !storage::ValueFileNumber(name) || disk.Content(name).empty();
  });
  if (!values.empty() && active.Count() % 2 == 1) {
    const std::uint64_t nth = active.Count() / 2;
    const std::string& file = values[nth % values.size()];
    disk.Corrupt(file, nth / values.size() * page_bytes % disk.Content(file).size(),
                 Corruption::kGarbage);
    active.targets.probes.Count(Probe::kBitRotted);
    return;
  }
  std::map<std::size_t, std::pair<const char*, std::size_t>> pages;  // by number: file and offset
  for (std::size_t page = disk.Content("state.db").size() / page_bytes; page > 0; --page) {
    pages[page] = {"state.db", (page - 1) * page_bytes};
  }
  const std::string wal = disk.Content("state.db-wal");
  // A current frame has the salts of the header.
  for (std::size_t frame = kWalHeaderBytes; frame + kFrameHeaderBytes + page_bytes <= wal.size() &&
                                            wal.compare(frame + 8, 8, wal, 16, 8) == 0;
       frame += kFrameHeaderBytes + page_bytes) {
    std::size_t page = 0;
    for (const char byte : wal.substr(frame, 4)) {
      page = page << 8 | static_cast<unsigned char>(byte);
    }
    pages[page] = {"state.db-wal", frame + kFrameHeaderBytes};
  }
  if (!pages.empty()) {
    const auto place = static_cast<std::ptrdiff_t>(active.Count() % pages.size());
    const auto [file, offset] = std::next(pages.begin(), place)->second;
    disk.Corrupt(file, offset, Corruption::kGarbage);
    active.targets.probes.Count(Probe::kBitRotted);
  }
}

void LimitSpace(ActiveFault& active, std::uint64_t bytes) {
  active.SetDowntime(active.fault.lasts / 4);
  active.node().disk().SetRoom(bytes);
  active.node().machine().world.causes.Begin(Cause::kNoSpace, active.node().number());
}

void RestoreSpace(ActiveFault& active) {
  active.node().disk().SetRoom(Disk::kPlenty);
  active.node().machine().world.causes.End(Cause::kNoSpace, active.now(), active.node().number());
  active.node().PollDiskSpace();
}

// Whether node `id` may restart empty under its old ID. All other nodes must know its incarnation, so that they reject
// it. Such nodes must also stay a minority of the initial members, or they would form a separate cluster.
bool MayRestartEmpty(const Targets& targets, NodeId id) {
  const Nodes& nodes = targets.nodes;
  const auto others =
      std::ranges::count_if(nodes, [](const auto& each) { return each->has_foreign_identity(); });
  return 2 * (others + 1) < targets.plan.settings.nodes - targets.plan.settings.spares &&
         std::ranges::all_of(nodes, [&](const auto& each) {
           return each->id() == id || each->id() == NodeId() || each->given_up() ||
                  targets.judge.Knows(each->id(), id);
         });
}

// Whether the bootstrap is committed, and the cluster lists the node at its current address.
bool MayAutoJoin(const Targets& targets, const SimNode& node) {
  const Settings& settings = targets.plan.settings;
  return settings.repair != 0 && settings.nodes > 1 && settings.upgrade == 0 &&
         settings.bootstrap != kBootstrapAsEtcd && node.running() && !node.has_foreign_identity() &&
         !node.has_moved() && targets.judge.canonical().last_index() > Index();
}

void PutForeignLog(ActiveFault& active) {
  SimNode& node = active.node();
  if (!node.running()) {
    return;
  }
  const raft::Config config = node.config().raft;
  const raft::Membership members = node.replica().node().membership().membership;
  active.Crash();
  Disk other;
  const Vfs vfs(other, "foreign", Random(active.number));
  const bool is_made =
      storage::NodeStore::Open("", vfs.name(), {config.cluster, config.id},
                               {.incarnation = config.incarnation.Next(), .membership = members},
                               storage::Expect::kFilesOrNone,
                               static_cast<std::uint64_t>(active.targets.plan.settings.page_bytes))
          .ok();
  CORE_ASSERT(is_made);
  node.disk().ReplaceDatabase("log.db", other);
}

// `node` crashes, and the sector in which its `amount`-th most recent write ended is corrupted.
template <Corruption how>
FaultRow CorruptionRow(FaultKind kind, const char* name, const char* help) {
  return {.kind = kind,
          .name = name,
          .help = help,
          .lasts = true,
          .amount = {"write", 1, Disk::kRecentWrites,
                     [](Random& random, const Settings&) {
                       return random.Between(1, Pick(random, {1, 4, 16, Disk::kRecentWrites}));
                     }},
          .corrupts_files = true,
          .begin = [](ActiveFault& active) {
            if (active.node().running()) {
              active.Crash();
              active.node().disk().CorruptRecentWrite(active.Count(), how);
            }
          }};
}

raft::HardState HardStateOf(const raft::Node& raft) {
  return {raft.current_term(), raft.voted_for()};
}

bool IsIdleFollower(const SimNode& node) {
  return node.running() && !node.paused() && !node.has_foreign_identity() &&
         !node.has_altered_data() && !node.driver().stores_log() &&
         !node.driver().has_pending_effects() && node.replica().node().role() == Role::kFollower;
}

// Whether reverting now loses no vote, and no entry that another member could lack.
bool IsSafeToRevert(const ActiveFault& active) {
  const raft::Node& raft = active.node().replica().node();
  const Index last = raft.log().last_index();
  const auto& members = raft.membership().membership.members;
  return HardStateOf(raft) == active.copy.hard_state && raft.commit_index() == last &&
         last > active.copy.last_index && raft.membership().index <= active.copy.last_index &&
         std::ranges::all_of(members, [&](const auto& member) {
           return active.targets.judge.Holds(member.first, raft.log().last());
         });
}

// A follower's disk is replaced by an earlier copy, as when a virtual machine is restored from its
// snapshot. Raft survives that only at some moments; the fault waits for one.
void RevertWhenHarmless(ActiveFault& active) {
  SimNode& node = active.node();
  if (IsIdleFollower(node)) {
    const raft::Node& raft = node.replica().node();
    if (active.copy.disk == nullptr && raft.commit_index() == raft.log().last_index()) {
      active.copy = {node.disk().Clone(), node.restart_count(), HardStateOf(raft),
                     raft.log().last_index()};
    } else if (active.copy.disk != nullptr && node.restart_count() == active.copy.restart_count &&
               IsSafeToRevert(active)) {
      active.Crash();
      node.disk().RevertTo(*active.copy.disk);
      active.targets.probes.Count(Probe::kDiskReverted);
      return;
    }
  }
  active.TickAfter(Microseconds(active.targets.plan.settings.heartbeat_interval_us));
}

DiskFault NextReadOfFile(const ActiveFault& active) {
  constexpr std::array kFiles = {"state.db", "state.db-wal", "-values_", storage::kSpillSuffix};
  return {.kinds = {OperationKind::kRead}, .file = kFiles.at(active.Count())};
}

}  // namespace

std::vector<FaultRow> DiskFaults() {
  std::vector<FaultRow> rows = {
      {.kind = FaultKind::kSlowDisk,
       .name = "slow-disk",
       .help = "Every write of the node takes longer.",
       .lasts = true,
       .amount = {"by_us", 1, kHour, DrawDelay},
       .begin =
           [](ActiveFault& active) { active.node().machine().latency.SlowDown(active.Time()); },
       .end =
           [](ActiveFault& active) {
             active.node().machine().latency.SlowDown(Duration{} - active.Time());
           }},
      {.kind = FaultKind::kDiskError,
       .name = "disk-error",
       .help = "The n-th disk operation from now fails, and the node stops.",
       .lasts = true,
       .amount = {"operation", 1, kMany, DrawBetween<1, 300>},
       .begin =
           [](ActiveFault& active) {
             Arm(active, {.kinds = OperationKinds::All(), .nth = active.Count()});
           }},
      {.kind = FaultKind::kReadError,
       .name = "read-error",
       .help = "A crash; the n-th read of the next start fails.",
       .lasts = true,
       .amount = {"read", 1, kMany, DrawBetween<1, 50>},
       .begin =
           [](ActiveFault& active) {
             FailInStart(active, {.kinds = {OperationKind::kRead}, .nth = active.Count()});
           }},
      {.kind = FaultKind::kFailRead,
       .name = "fail-read",
       .help = "The next read of a `file` fails. 0: `state.db` or a file beside it; 1: its "
               "write-ahead log; 2: a value file; 3: the spilled log.",
       .lasts = true,
       .amount = {"file", 0, 3, DrawBetween<0, 3>},
       .begin = [](ActiveFault& active) { Arm(active, NextReadOfFile(active)); }},
      {.kind = FaultKind::kFlipRead,
       .name = "flip-read",
       .help = "Likewise, but the read has a flipped bit.",
       .lasts = true,
       .amount = {"file", 0, 3, DrawBetween<0, 3>},
       .corrupts_files = true,
       .begin =
           [](ActiveFault& active) {
             DiskFault fault = NextReadOfFile(active);
             fault.wrong_bit = Random(static_cast<std::uint64_t>(active.now().ns)).Next();
             Arm(active, fault);
           }},
      {.kind = FaultKind::kSyncError,
       .name = "sync-error",
       .help = "The n-th sync from now fails, and the node stops.",
       .lasts = true,
       .amount = {"sync", 1, kMany, DrawOneOf<1, 1, 2, 3, 5, 8, 20>},
       .begin =
           [](ActiveFault& active) {
             Arm(active, {.kinds = {OperationKind::kSync}, .nth = active.Count()});
           }},
      {.kind = FaultKind::kWriteBackError,
       .name = "write-back-error",
       .help = "The n-th write or sync fails once, and the file's unsynced data is lost. Later "
               "syncs succeed.",
       .lasts = true,
       .amount = {"operation", 1, kMany, DrawBetween<1, 50>},
       .begin =
           [](ActiveFault& active) {
             Arm(active, {.kinds = {OperationKind::kWrite, OperationKind::kSync},
                          .nth = active.Count(),
                          .evicts = true});
           }},
      {.kind = FaultKind::kDiskFull,
       .name = "disk-full",
       .help = "No file can be created or grow.",
       .lasts = true,
       .begin = [](ActiveFault& active) { LimitSpace(active, 0); },
       .end = RestoreSpace},
      {.kind = FaultKind::kDiskShort,
       .name = "disk-short",
       .help = "The disk has only `kib` KiB free, and reports that to the node.",
       .lasts = true,
       .amount = {"kib", 0, kMany,
                  [](Random& random, const Settings& settings) {
                    // Write-ahead logs grow to several MiB. Some of these sizes exhaust the reserve, others barely
                    // touch it.
                    return settings.disk_reserve_bytes / 1024 * Pick(random, {1, 3, 4, 5}) / 4;
                  }},
       .begin =
           [](ActiveFault& active) {
             LimitSpace(active, active.Count() << 10);
             active.node().PollDiskSpace();
           },
       .end = RestoreSpace},
      {.kind = FaultKind::kDiskStall,
       .name = "disk-stall",
       .help = "No write of the node completes until the fault ends.",
       .lasts = true,
       .begin =
           [](ActiveFault& active) {
             active.targets.probes.Count(Probe::kDiskStalled);
             active.node().machine().latency.StallDisk(active.now() + active.fault.lasts);
           }},
      {.kind = FaultKind::kStateStall,
       .name = "state-stall",
       .help = "No write to `state.db` completes until the fault ends. The log still works.",
       .lasts = true,
       .begin =
           [](ActiveFault& active) {
             active.node().machine().latency.StallState(active.now() + active.fault.lasts);
           }},
      {.kind = FaultKind::kReadRot,
       .name = "read-rot",
       .help = "A crash; the n-th read of the next start has a flipped bit.",
       .lasts = true,
       .amount = {"read", 1, kMany, DrawBetween<1, 50>},
       .corrupts_files = true,
       .begin =
           [](ActiveFault& active) {
             FailInStart(active, {.kinds = {OperationKind::kRead},
                                  .nth = active.Count(),
                                  .wrong_bit = Random(active.Count()).Next()});
           }},
      {.kind = FaultKind::kPageRot,
       .name = "page-rot",
       .help = "A crash; the n-th bit of the pages that SQLite reads in the next start is flipped.",
       .lasts = true,
       .amount = {"bit", 0, kMany,
                  [](Random& random, const Settings&) {
                    return random.Between(0, 20 * 8 * 4096 - 1);  // 20 to 160 pages
                  }},
       .corrupts_files = true,
       .begin = FlipBitInPageRead},
      {.kind = FaultKind::kBitRot,
       .name = "bit-rot",
       .help = "One bit of the node's files flips, at this fraction of their length.",
       .amount = {"millionth", 0, 999'999, DrawBetween<0, 999'999>},
       .corrupts_files = true,
       .begin =
           [](ActiveFault& active) {
             if (active.node().disk().FlipBitAt(active.Count())) {
               active.targets.probes.Count(Probe::kBitRotted);
             }
           }},
      {.kind = FaultKind::kGarbagePage,
       .name = "garbage-page",
       .help = "While the node runs, the first sector of the n-th page of `state.db` gets random "
               "bytes. An odd n hits a value file, if there is one.",
       .amount = {"page", 0, kMany, DrawBetween<0, 999>},
       .corrupts_files = true,
       .begin = CorruptPage},
      CorruptionRow<Corruption::kGarbage>(
          FaultKind::kGarbageSector, "garbage-sector",
          "A crash; the sector of the n-th most recent write gets random bytes."),
      CorruptionRow<Corruption::kZeros>(
          FaultKind::kZeroedSector, "zeroed-sector",
          "A crash; the sector of the n-th most recent write gets zeros."),
      CorruptionRow<Corruption::kTruncation>(
          FaultKind::kTruncatedFile, "truncated-file",
          "A crash; the file of the n-th most recent write is truncated there."),
      {.kind = FaultKind::kForeignLog,
       .name = "foreign-log",
       .help = "A crash; `log.db` is replaced by that of another installation of the same member.",
       .lasts = true,
       .corrupts_files = true,
       .begin = PutForeignLog},
      {.kind = FaultKind::kRevertDisk,
       .name = "revert-disk",
       .help = "A follower crashes, and its disk is replaced by an earlier copy. It waits "
               "until that loses no vote, and no entry that another member lacks.",
       .lasts = true,
       .corrupts_files = true,
       .begin = RevertWhenHarmless,
       .tick = RevertWhenHarmless,
       .end = [](ActiveFault& active) { active.copy = {}; }},
      {.kind = FaultKind::kLyingDisk,
       .name = "lying-disk",
       .help = "The disk acknowledges syncs without performing them.",
       .lasts = true,
       .is_beyond_model = true,
       .begin = [](ActiveFault& active) { active.node().disk().LieAboutSyncs(true); },
       .end = [](ActiveFault& active) { active.node().disk().LieAboutSyncs(false); }},
      {.kind = FaultKind::kWipe,
       .name = "wipe",
       .help = "The disk is replaced by an empty one.",
       .lasts = true,
       .corrupts_files = true,
       .begin = [](ActiveFault& active) { active.Crash(&SimNode::Wipe); }},
      {.kind = FaultKind::kWipeAndStartFresh,
       .name = "start-anew",
       .help = "A wipe, after which the node is started as a new one under its old ID. It waits "
               "until all others know the member's files.",
       .lasts = true,
       .corrupts_files = true,
       .begin =
           [](ActiveFault& active) {
             if (MayRestartEmpty(active.targets, active.node().id())) {
               active.Crash(&SimNode::WipeAndStartFresh);
             }
           }},
      {.kind = FaultKind::kLoseVolume,
       .name = "lose-volume",
       .help = "A wipe, after which the node starts with `auto-join` and replaces itself under a "
               "new ID. Needs `repair`.",
       .lasts = true,
       .corrupts_files = true,
       .only_in_scenarios = true,
       .begin =
           [](ActiveFault& active) {
             if (MayAutoJoin(active.targets, active.node())) {
               active.Crash(&SimNode::LoseVolume);
             }
           }},
      {.kind = FaultKind::kAlterMemory,
       .name = "alter-memory",
       .help = "A crash; in the next start the node's memory gets a key that nobody wrote. The "
               "checksums of its files are right.",
       .lasts = true,
       .corrupts_files = true,
       .begin =
           [](ActiveFault& active) {
             active.node().AlterMemoryInStart();
             active.Crash();
           }},
  };
  // Every disk fault targets one node, and harms its machine.
  for (FaultRow& row : rows) {
    row.node = row.harms_node = true;
  }
  return rows;
}

}  // namespace lockstep::sim
