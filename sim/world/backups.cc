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
#include "sim/world/cluster.h"

namespace lockstep::sim {
namespace {

constexpr int kBackupsRestoredMax = 2;  // per run: a restore costs as much as many starts

// "backups/lockstep-TIME-rREVISION-ORIGIN.snapshot"
struct BackupName {
  BackupName(const std::string& path, const Scheduler& scheduler) {
    const std::vector<std::string> fields = absl::StrSplit(path, '-');
    time = {(server::ParseTimestamp(fields.at(1)).value() - scheduler.unix_time_at_start()).ns};
    CORE_ASSERT(absl::SimpleAtoi(fields.at(2).substr(1), &revision.value));
  }

  SimTime time;
  Revision revision;
};

}  // namespace

void Backups::Poll(Cluster& cluster, ProcedureRunner& procedures) {
  const Duration interval = Microseconds(cluster.plan().settings.backup_interval_us);
  if (interval == Duration() || cluster.judge().promises_are_void()) {
    return;
  }
  const Revision revision = cluster.judge().reference().revision();
  if (committed_.empty() || committed_.rbegin()->second != revision) {
    committed_[cluster.now()] = revision;
  }
  for (const std::unique_ptr<SimNode>& node : cluster.nodes()) {
    if (node->has_process()) {
      Duration& lead = clock_leads_[node->number()];
      lead = std::max(lead, node->machine().process().wall_clock_error);
    }
  }
  if (cluster.now() < next_listing_) {
    return;
  }
  next_listing_ = cluster.now() + interval / 4;
  for (NodeId id{1}; id.value <= cluster.node_count(); id = id.Next()) {
    const SimNode& node = cluster.node(id);
    if (!node.running() || node.has_foreign_identity()) {
      continue;
    }
    for (const std::string& path : node.disk().List()) {
      if (path.ends_with(".snapshot") && seen_.emplace(id, path).second) {
        written_[node.id()] = cluster.now();
        cluster.probes().Count(Probe::kBackupWritten);
        Check(cluster, node, path, procedures);
      }
    }
  }
}

void Backups::Check(const Cluster& cluster, const SimNode& node, const std::string& path,
                    ProcedureRunner& procedures) {
  const BackupName name(path, node.machine().world.scheduler);
  const auto later = committed_.lower_bound(name.time - clock_leads_[node.number()]);
  if (later != committed_.begin() && name.revision < std::prev(later)->second &&
      !cluster.judge().HasSeenAlteredData()) {
    Fail<kAtWrite>("backup", node, "wrote ", path, ", but revision ", std::prev(later)->second,
                   " was committed before that time");
  }
  Random random = Random(cluster.plan().seed).Child(cluster.events());
  if (restores_ < kBackupsRestoredMax && random.Chance(1, 8) && !node.disk().may_have_forgotten()) {
    ++restores_;
    if (node.disk().MayBeCorrupt(path) &&
        RunCorruptRestoreDrill(node.disk().Content(path), random)) {
      return;
    }
    if (std::optional<Successor> restored = RunRestoreDrill(
            node.disk().Content(path), name.revision, cluster.plan(), cluster.judge(), random)) {
      procedures.StartSuccessor(*std::move(restored), 0);
    }
  }
}

bool Backups::AreCurrent(const Cluster& cluster, SimTime since) const {
  const Duration interval = Microseconds(cluster.plan().settings.backup_interval_us);
  if (interval == Duration() || cluster.plan().settings.node_tasks == 0 ||
      cluster.judge().promises_are_void() || cluster.judge().HasSeenAlteredData()) {
    return true;
  }
  for (const auto& [id, member] : cluster.judge().committed_membership().members) {
    const auto newest = written_.find(id);
    const SimNode* const node = FindNode(cluster.nodes(), id);
    if (node == nullptr || !node->running() || node->has_foreign_identity() ||
        (newest != written_.end() && newest->second > since + interval / 4)) {
      continue;
    }
    if (cluster.now() > since + interval * 3 + cluster.SettlingBound()) {
      Fail<kAtStart>("backup", *node,
                     "should write a backup in each interval, but has written none in three "
                     "intervals of a healthy cluster");
    }
    return false;
  }
  return true;
}

}  // namespace lockstep::sim
