// Checks that watches cost what changed in their ranges, and not their number times all changes.
//
// The allowance follows from the requests and the model alone. BoundedWorkChecker verifies the work that a node reports.

#include <algorithm>
#include <cstdint>
#include <map>
#include <span>
#include <utility>
#include <variant>
#include <vector>

#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

class WatchCostChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { state_ = {}; }

  void WatchArrives(const SimNode& node, WatchStreamId stream,
                    const WatchRequest& request) override {
    if (const auto* const create = std::get_if<CreateWatch>(&request)) {
      const Revision now = node.replica().machine().revision();
      state_.streams[stream].watches.push_back(
          {.keys = create->keys,
           .created = now,
           .allowed_up_to = create->start == Revision() ? now : create->start.Previous()});
      state_.allowed += kItemsPerWatch;
    }
  }

  void WatchStreamCloses(const SimNode& node, WatchStreamId stream) override {
    if (const auto closed = state_.streams.extract(stream); closed && IsChecked(node)) {
      AllowFor(closed.mapped(), node);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    if (!IsChecked(node)) {
      state_ = {};
      return;
    }
    // A compaction or a snapshot may discard work, which is then done again.
    const Revision compacted = node.replica().machine().store().history().compacted();
    const bool is_compacted = std::exchange(state_.compacted, compacted) != compacted;
    const std::uint64_t discards =
        (is_compacted ? 1U : 0U) +
        (HasEvent(effects, raft::Event::Kind::kSnapshotInstalled) ? 1U : 0U);
    if (discards > 0) {
      const Revision after = compacted == Revision() ? compacted : compacted.Previous();
      state_.allowed += discards * kItemsPerChange * ChangesAfter(after, node).size();
    }

    // A watch that has waited for its client or for memory searches again.
    if (!node.IsTouchedBy(Cause::kUnreadEvents, node.config().raft.election_timeout)) {
      state_.spent += effects.work.watched;
    }
    if (state_.spent <= state_.allowed) {
      return;
    }
    for (auto& [id, stream] : state_.streams) {
      AllowFor(stream, node);
    }
    state_.allowed += kItemsPerChange * ChangesAfter(state_.allowed_up_to, node).size();
    state_.allowed_up_to = node.replica().machine().revision();
    if (state_.spent > state_.allowed) {
      Fail("watch-cost", node, "has done ", state_.spent,
           " items of work for its watches by revision ", state_.allowed_up_to,
           ", but its history and the changes in their ranges justify only ", state_.allowed);
    }
  }

 private:
  // For all watches together.
  static constexpr std::uint64_t kItemsPerChange = 16;
  // For each watch.
  static constexpr std::uint64_t kItemsPerWatch = 16;
  static constexpr std::uint64_t kItemsPerChangeInRange = 10;
  static constexpr std::uint64_t kItemsPerSegment = 4;
  static constexpr std::uint64_t kItemsPerNewRevision = 4;  // it may arrive during each catch-up

  struct Watch {
    kv::KeyRange keys;
    Revision created;
    Revision allowed_up_to;
  };
  struct Stream {
    std::vector<Watch> watches;  // with those that were refused or canceled
  };

  bool IsChecked(const SimNode& node) const {
    return HasReference(node) && !judge_.HasSeenAlteredData() && !judge_.promises_are_void();
  }

  std::span<const ModelStore::Change> ChangesAfter(Revision after, const SimNode& node) const {
    return reference().store().ChangesBetween(after, node.replica().machine().revision());
  }

  // Adds the allowance of the stream's watches, up to the node's revision.
  void AllowFor(Stream& stream, const SimNode& node) {
    const std::uint64_t changes_per_segment =
        std::max<std::uint64_t>(node.config().segment_bytes / 256, 1);  // at least
    for (Watch& watch : stream.watches) {
      const std::span<const ModelStore::Change> changes = ChangesAfter(watch.allowed_up_to, node);
      if (changes.empty()) {
        continue;
      }
      state_.allowed += kItemsPerSegment * changes.size() / changes_per_segment;
      for (const ModelStore::Change& change : changes) {
        state_.allowed += ModelStore::IsIn(change.key, watch.keys) ? kItemsPerChangeInRange : 0;
        if (std::exchange(watch.allowed_up_to, change.id.revision) != change.id.revision &&
            change.id.revision > watch.created) {
          state_.allowed += kItemsPerNewRevision;
        }
      }
    }
  }

  struct State {
    std::map<WatchStreamId, Stream> streams;
    Revision compacted;
    Revision allowed_up_to;  // for the work that the watches share
    std::uint64_t allowed = 0;
    std::uint64_t spent = 0;
  };
  State state_;
};

}  // namespace

void Checkers::AddWatchCostCheckers() { AddToEach<WatchCostChecker>(); }

}  // namespace lockstep::sim
