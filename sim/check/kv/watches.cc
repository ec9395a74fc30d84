// Checks how a node serves watches.

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <variant>

#include "core/admission/budget.h"
#include "sim/check/checker.h"
#include "sim/check/kv/watch_responses.h"

namespace lockstep::sim {
namespace {

class WatchChecker : public Checker {
 public:
  using Checker::Checker;

  void Stops(const SimNode& node, bool) override {
    state_ = {};
    SetCause(unread_events_, node, false);
  }
  void WatchArrives(const SimNode&, WatchStreamId stream, const WatchRequest& request) override {
    state_.responses.Requested(stream, request);
  }
  void WatchTaken(const SimNode&, WatchStreamId stream, std::uint64_t bytes) override {
    if (const auto found = state_.unread.find(stream); found != state_.unread.end()) {
      found->second -= bytes;
    }
  }
  void WatchStreamCloses(const SimNode&, WatchStreamId stream) override {
    state_.responses.Closed(stream);
    state_.unread.erase(stream);
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const kv::History& history = node.replica().machine().store().history();
    RecordUnreadEvents(node, effects);
    const bool may_fall_behind =
        !std::exchange(state_.keeps_history, history.keeps_history()) ||
        node.IsTouchedBy(Cause::kUnreadEvents, node.config().raft.heartbeat_interval) ||
        HasEvent(effects, raft::Event::Kind::kSnapshotInstalled);
    if (HasReference(node) && reference().WasInactiveSince({})) {
      NoteModes(node.replica().machine().applied_index());
    }
    state_.applied = node.replica().machine().applied_index();
    for (const WatchResponse& response : effects.watch_answers) {
      const std::uint64_t unread = std::exchange(state_.unread[response.stream],
                                                 state_.unread[response.stream] + response.bytes);
      if (std::holds_alternative<WatchEvents>(response.said) &&
          unread >= node.config().watch_limits.unread_bytes_max) {
        Fail("resource-bounds", node, "sent events on stream ", response.stream,
             ", whose client has not read ", unread, " bytes");
      }
      if (may_fall_behind) {
        state_.responses.MayFallBehind();
      }
      if (IsChecked(node)) {
        state_.responses.Responded(node.id(), response, history.compacted(), reference().store(),
                                   node.config().memory_bytes_max);
      }
    }
    if (may_fall_behind) {
      state_.responses.MayFallBehind();
    }
  }

  void StepDone(const SimNode& node) override {
    if (constexpr Duration kWithin = Milliseconds(2500); node.now() < compacted_at_ + kWithin) {
      return;
    }
    if (!node.IsTouchedBy(Cause::kUnreadEvents, node.now() - compacted_at_) &&
        context_.causes.IsFaultFree(node.now() - compacted_at_, node.now()) && IsChecked(node)) {
      state_.responses.CheckResumable(node.id(), state_.compacted, reference().store());
      if (reference().ModeAt(state_.applied) == kv::ClusterMode::kFenced) {
        state_.responses.CheckFenceEndsWatches(node.id());
      }
    }
    state_.compacted = node.replica().machine().store().history().compacted();
    compacted_at_ = node.now();
  }

 private:
  // Covers the states from the last step up to the entry after `applied`, which may be partly applied.
  void NoteModes(Index applied) {
    bool was_fenced = false;
    bool has_replaced_history = false;
    for (Index index = std::min(state_.applied, applied);
         index <= std::min(applied.Next(), reference().last_index()); index = index.Next()) {
      const kv::ClusterMode mode = reference().ModeAt(index);
      const bool is_promotion =
          mode == kv::ClusterMode::kActive && index > Index() &&
          reference().ModeAt(index.Previous()) != mode &&
          reference().RevisionAt(index) != reference().RevisionAt(index.Previous());
      was_fenced = was_fenced || mode == kv::ClusterMode::kFenced;
      has_replaced_history =
          has_replaced_history || mode == kv::ClusterMode::kSeeding || is_promotion;
    }
    state_.responses.SetClusterState(was_fenced, has_replaced_history);
  }

  // Further events may wait once the unread ones take half of a stream's window, or of what all streams share.
  void RecordUnreadEvents(const SimNode& node, const Effects& effects) {
    std::uint64_t unread = 0;
    for (const auto& [stream, bytes] : state_.unread) {
      unread += bytes;
    }
    for (const WatchResponse& response : effects.watch_answers) {
      unread += response.bytes;
    }
    const WatchLimits& limits = node.config().watch_limits;
    const std::uint64_t guaranteed =
        Budget(node.config().memory_bytes_max).each_response_account / 2;
    SetCause(unread_events_, node,
             2 * unread >= std::min({limits.unread_bytes_max, limits.large_bytes_max, guaranteed}));
  }
  // A watch may see the key that alter-memory adds.
  bool IsChecked(const SimNode& node) const {
    return HasReference(node) && !judge_.HasSeenAlteredData();
  }

  struct State {
    WatchResponseChecker responses;
    std::map<WatchStreamId, std::uint64_t> unread;
    bool keeps_history = false;  // at the last step
    Index applied;               // likewise
    Revision compacted;          // as of compacted_at_
  };
  State state_;
  SimTime compacted_at_;
  LastingCause unread_events_{Cause::kUnreadEvents};
};

// A waiter for a lock or an election watches its predecessor's key from a revision at which that key still exists.
// Otherwise the deletion that it waits for has happened already.
class WaiterChecker : public Checker {
 public:
  using Checker::Checker;

  void WatchArrives(const SimNode& node, WatchStreamId, const WatchRequest& request) override {
    const auto* create = std::get_if<CreateWatch>(&request);
    // The names of all queues begin with "a-" (QueueName() in sim/workload).
    if (create == nullptr || !create->without_puts || !create->keys.end.empty() ||
        !create->keys.key.starts_with("a-") || !HasReference(node) || judge_.promises_are_void() ||
        judge_.HasSeenAlteredData()) {
      return;
    }
    const Revision before = create->start == Revision() ? node.replica().machine().revision()
                                                        : create->start.Previous();
    const ModelStore& store = reference().store();
    if (before <= store.revision() && !store.Find(create->keys.key, before).has_value()) {
      Fail("lock-progress", node, "waits for the deletion of ", create->keys.key,
           " after revision ", before, ", but that key does not exist at that revision");
    }
  }
};

// A call such as Lock or Observe is one request, so it holds one watch however long it lasts.
class WaiterWatchChecker : public Checker {
 public:
  using Checker::Checker;

  void Stops(const SimNode&, bool) override { watching_.clear(); }
  void WatchStreamCloses(const SimNode&, WatchStreamId stream) override { watching_.erase(stream); }

  void WatchArrives(const SimNode& node, WatchStreamId stream,
                    const WatchRequest& request) override {
    const auto* const create = std::get_if<CreateWatch>(&request);
    if (std::holds_alternative<CancelWatch>(request)) {
      watching_.erase(stream);
    } else if (create != nullptr && create->is_for_waiter && !watching_.insert(stream).second) {
      Fail("resource-bounds", node, "has a second watch for the waiting call of stream ", stream);
    }
  }

 private:
  std::set<WatchStreamId> watching_;
};

}  // namespace

void Checkers::AddWatchCheckers() {
  AddToEach<WaiterWatchChecker>();
  AddToEach<WatchChecker>();
  AddToAll<WaiterChecker>();
}

}  // namespace lockstep::sim
