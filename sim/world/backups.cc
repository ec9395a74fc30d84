#include "sim/world/backups.h"

#include <algorithm>
#include <iterator>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "server/node/datadir/directory.h"
#include "sim/base/process.h"
#include "sim/check/checker.h"
#include "sim/drills/drills.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

constexpr int kBackupsRestoredMax = 2;  // per run: a restore costs as much as many starts

// "backups/lockstep-TIME-rREVISION-ORIGIN.snapshot"
struct BackupName {
  explicit BackupName(const std::string& path) {
    const std::vector<std::string> fields = absl::StrSplit(path, '-');
    time = {(server::ParseTimestamp(fields.at(1)).value() - Process::kUnixTimeAtStart).ns};
    CORE_ASSERT(absl::SimpleAtoi(fields.at(2).substr(1), &revision.value));
  }

  SimTime time;
  Revision revision;
};

}  // namespace

void Backups::Poll(const World& world, ProbeCounts& probes) {
  const Duration interval = Microseconds(world.plan().settings.backup_interval_us);
  if (interval == Duration() || world.judge().promises_are_void()) {
    return;
  }
  const Revision revision = world.judge().reference().revision();
  if (committed_.empty() || committed_.rbegin()->second != revision) {
    committed_[world.now()] = revision;
  }
  for (const std::unique_ptr<SimNode>& node : world.nodes()) {
    if (node->has_process()) {
      Duration& lead = clock_leads_[node->number()];
      lead = std::max(lead, node->machine().process().wall_clock_error);
    }
  }
  if (world.now() < next_listing_) {
    return;
  }
  next_listing_ = world.now() + interval / 4;
  for (NodeId id{1}; id.value <= world.node_count(); id = id.Next()) {
    const SimNode& node = world.node(id);
    if (!node.running() || node.has_foreign_identity()) {
      continue;
    }
    for (const std::string& path : node.disk().List()) {
      if (path.ends_with(".snapshot") && seen_.emplace(id, path).second) {
        written_[node.id()] = world.now();
        probes.Count(Probe::kBackupWritten);
        Check(world, node, path);
      }
    }
  }
}

void Backups::Check(const World& world, const SimNode& node, const std::string& path) {
  const BackupName name(path);
  const auto later = committed_.lower_bound(name.time - clock_leads_[node.number()]);
  if (later != committed_.begin() && name.revision < std::prev(later)->second &&
      !world.judge().HasSeenAlteredData()) {
    Fail<kAtWrite>("backup", node, "wrote ", path, ", but revision ", std::prev(later)->second,
                   " was committed before that time");
  }
  Random random = Random(world.plan().seed).Child(world.events());
  if (restores_ < kBackupsRestoredMax && random.Chance(1, 8) && !node.disk().may_have_forgotten()) {
    ++restores_;
    if (node.disk().MayBeCorrupt(path) &&
        RunCorruptRestoreDrill(node.disk().Content(path), random)) {
      return;
    }
    RunRestoreDrill(node.disk().Content(path), name.revision, world.plan(), world.judge(), random);
  }
}

bool Backups::AreCurrent(const World& world, SimTime since) const {
  const Duration interval = Microseconds(world.plan().settings.backup_interval_us);
  if (interval == Duration() || world.plan().settings.node_tasks == 0 ||
      world.judge().promises_are_void() || world.judge().HasSeenAlteredData()) {
    return true;
  }
  for (const auto& [id, member] : world.judge().committed_membership().members) {
    const auto newest = written_.find(id);
    const SimNode* const node = FindNode(world.nodes(), id);
    if (node == nullptr || !node->running() || node->has_foreign_identity() ||
        (newest != written_.end() && newest->second > since + interval / 4)) {
      continue;
    }
    if (world.now() > since + interval * 3 + world.SettlingBound()) {
      Fail<kAtStart>("backup", *node,
                     "should write a backup in each interval, but has written none in three "
                     "intervals of a healthy cluster");
    }
    return false;
  }
  return true;
}

}  // namespace lockstep::sim
