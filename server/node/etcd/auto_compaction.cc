#include "server/node/etcd/auto_compaction.h"

#include <optional>

namespace lockstep::server::etcd {

AutoCompaction::AutoCompaction(const ServiceContext* node)
    : node_(*node),
      task_(*node->environment, "compaction", node->thresholds.compaction_interval,
            PeriodicTask::First::kAfterPause, [this] { MaybeCompact(); }) {}

void AutoCompaction::MaybeCompact() {
  const std::uint64_t revisions = node_.settings->history_revisions_max;
  const std::optional<Status> status = node_.dispatcher->GetStatusNow(Seconds(1));
  if (!status || status->role != Role::kLeader || status->summary.revision.value <= revisions) {
    return;
  }
  const Revision wanted{status->summary.revision.value - revisions};
  if (wanted > compacted_) {
    // If this compaction fails, the next one covers it.
    node_.dispatcher->Submit(kv::Compact{wanted}, kv::Credentials::Member(),
                             node_.Now() + node_.thresholds.compaction_interval,
                             [](const ReplyResult&, const ResponseBudget::Hold&) {});
    compacted_ = wanted;
  }
}

}  // namespace lockstep::server::etcd
