// No container of a replica grows without a bound, and at rest all are back at their base, in every
// role. What is applied and not stored is bounded too, and counts against the room on the disk.

#include "core/sizes.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/history.h"
#include "core/kv/machine.h"
#include "core/kv/versions.h"
#include "core/watch.h"
#include "sim/machine/node_services.h"
#include "sim/rules/rule.h"
#include "sim/rules/rules.h"

namespace lockstep::sim {
namespace {

void Bound(const SimNode& node, const char* what, std::uint64_t size, std::uint64_t max) {
  if (size > max) {
    Break("resource bounds", node,
          absl::StrCat("has ", size, " ", what, ", but the limit is ", max));
  }
}

class SizeRule : public NodeListener {
 public:
  explicit SizeRule(const RuleContext& context) : context_(context) {}

  void Started(const SimNode& node) override {
    state_ = {.started = node.now(),
              .busy = node.now(),
              .checkpoint = node.replica().GetStatus(Instant{}).checkpoint_index};
  }

  void RequestHandled(const SimNode& node, RequestId) override {
    state_.requests_max = std::max(state_.requests_max, node.replica().pending_requests());
    state_.busy = node.now();
  }

  void WatchArrives(const SimNode&, WatchStreamId stream, const WatchRequest&) override {
    state_.watch_streams.insert(stream);
  }

  void WatchEnds(const SimNode&, WatchStreamId stream) override {
    state_.watch_streams.erase(stream);
  }

  void MeasuredSpace(const SimNode& node, const DiskSpace& space) override {
    const std::uint64_t reserve = node.config().disk_reserve_bytes;
    if (reserve == 0 || space.free_bytes == Disk::kPlenty || node.driver().effects_wait() ||
        !IsInCluster(node)) {
      return;
    }
    const std::uint64_t room = space.free_bytes + space.state_free_bytes;
    Bound(node, "bytes left for data", node.replica().GetStatus(Instant{}).room_left,
          room - std::min(room, reserve + Backlog(node)));
  }

  void EffectsTaken(const SimNode&, const Effects& effects) override {
    for (const raft::Event& event : effects.events) {
      if (event.kind == raft::Event::Kind::kCheckpointStored ||
          event.kind == raft::Event::Kind::kSnapshotInstalled) {
        state_.checkpoint = event.index;
      }
    }
  }

  void Rested(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    const Index applied = node.replica().machine().applied_index();
    state_.highest = std::max(state_.highest, raft.log().last_index());
    state_.led = raft.role() == Role::kLeader ? raft.now() : state_.led;
    if (node.replica().pending_requests() > 0) {
      state_.busy = node.now();
    }
    if (!IsInCluster(node)) {
      return;
    }
    const Duration rest = RestTime(context_.settings);
    const bool rests = node.now() >= state_.busy + rest &&
                       context_.quiet.HasLasted(rest, node.now()) && raft.leader() != NodeId() &&
                       applied >= std::max(state_.highest, context_.judge.canonical().last_index());
    // Expired requests are dropped once they are half of all.
    const std::uint64_t requests = rests ? 0 : 2 * state_.requests_max + 1;
    const std::uint64_t uncommitted = raft.log().last_index().value - raft.commit_index().value;

    // A new field of Sizes must get a bound here.
    const auto [held_messages, round_times, configurations, uncommitted_entries, unconfirmed_reads,
                request_indexes, confirmed_reads, held_commands, proposed_commands,
                forwarded_commands, forwards_seen, digests, retention_marks, watch_streams,
                value_sets, large_reads, held_forwards] = node.replica().GetSizes();
    Bound(node, "held messages", held_messages,
          rests && !node.driver().stores_log() ? 0 : raft.config().held_messages_max);
    Bound(node, "heartbeat round timestamps", round_times, 66);
    Bound(node, "configurations", configurations, 1 + uncommitted);
    Bound(node, "timestamps of uncommitted entries", uncommitted_entries, uncommitted);
    Bound(node, "deadlines and waiters", request_indexes, 2 * node.replica().pending_requests());
    Bound(node, "held commands", held_commands, 2 * state_.requests_max + 1);
    Bound(node, "forwarded commands", forwarded_commands, requests);
    Bound(node, "IDs of forwarded commands", forwards_seen,
          rests && raft.now() > state_.led + raft.config().election_timeout * 2 ? 0 : 65'536);
    Bound(node, "held forwarded commands", held_forwards,
          raft.role() != Role::kLeader || node.driver().storing_state() == nullptr
              ? 0
              : 1 + raft.config().uncommitted_bytes_max / sizeof(raft::Forward));
    Bound(node, "digests", digests, 3 * 16);
    Bound(node, "history retention marks", retention_marks, 102);
    Bound(node, "watch streams", watch_streams, state_.watch_streams.size());
    Bound(node, "sets of loaded values", value_sets,
          2 + node.driver().loads_in_flight() + node.replica().pending_requests());
    Bound(node, "large reads", large_reads,
          node.driver().counted_responses() + node.driver().loads_in_flight() + requests);
    Bound(node, "bytes of cached values", node.replica().machine().cache().bytes(),
          node.config().cache_bytes);
    CheckHistory(node);
    if (rests) {
      Bound(node, "pending reads and proposals while idle",
            unconfirmed_reads + confirmed_reads + proposed_commands, 0);
    }
    // A start after a clean stop applies entries, and leaves their checkpoint to the first message or timer.
    if (node.driver().storing_state() == nullptr && !node.replica().machine().is_applying() &&
        node.now() > state_.started + raft.config().election_timeout * 3) {
      Bound(node, "bytes applied since its last checkpoint with no checkpoint in progress",
            Backlog(node), node.config().checkpoint_bytes);
    }
  }

 private:
  bool IsInCluster(const SimNode& node) const {
    return !node.is_another() && !context_.judge.promises_are_void();
  }

  // A finished compaction leaves, of earlier revisions, only values that were current at its own.
  void CheckHistory(const SimNode& node) {
    const kv::History& history = node.replica().machine().store().history();
    const Revision compacted = history.compacted();
    if (history.is_sweeping() || std::exchange(state_.compacted, compacted) == compacted ||
        node.has_altered_data()) {
      return;
    }
    std::uint64_t unneeded = 0;
    for (const kv::Version* version = history.ChangeFrom({Revision{1}, 0});
         version != nullptr && version->revision() < compacted;
         version = kv::Versions::Next(version)) {
      const bool is_replaced = version->newer != nullptr && version->newer->revision() <= compacted;
      unneeded += version->is_delete() || is_replaced ? 1U : 0U;
    }
    Bound(node, "key versions that compaction should have removed", unneeded, 0);
  }

  std::uint64_t Backlog(const SimNode& node) const {
    return context_.judge.canonical().BytesBetween(state_.checkpoint,
                                                   node.replica().machine().applied_index());
  }

  struct State {
    SimTime started;
    SimTime busy;  // with a request, last
    Index checkpoint;
    Instant led = {};              // last
    Index highest = {};            // in its log
    std::size_t requests_max = 0;  // that waited at a time
    std::set<WatchStreamId> watch_streams = {};
    Revision compacted = {};  // that was checked last
  };

  const RuleContext context_;
  State state_;
};

}  // namespace

Rule MakeSizeRule(const RuleContext& context) { return std::make_unique<SizeRule>(context); }

}  // namespace lockstep::sim
