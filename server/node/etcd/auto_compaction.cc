#include "server/node/etcd/auto_compaction.h"

#include <optional>

namespace lockstep::server::etcd {

AutoCompaction::AutoCompaction(Driver* driver, std::uint64_t revisions, Duration interval)
    : driver_(*driver),
      revisions_(revisions),
      interval_(interval),
      thread_(interval, Repeated::First::kAfterPause, [this] { Look(); }) {}

void AutoCompaction::Look() {
  const std::optional<Status> status = driver_.GetStatusNow(Seconds(1));
  if (!status || status->role != Role::kLeader || status->summary.revision.value <= revisions_) {
    return;
  }
  const Revision wanted{status->summary.revision.value - revisions_};
  if (wanted > compacted_) {
    // What is not done now is part of what is asked for the next time.
    driver_.Submit(kv::Compact{wanted}, Driver::Now() + interval_,
                   [](const ReplyResult&, const AnswerBytes::Hold&) {});
    compacted_ = wanted;
  }
}

}  // namespace lockstep::server::etcd
