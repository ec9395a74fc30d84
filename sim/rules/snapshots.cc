// Snapshots go out no faster than raft::Config allows, let the log grow by no more than their size,
// and what they are read from is closed snapshot_kept after its last use. Few of their parts are in
// flight to a follower, and only one unless the follower has responded promptly.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

// Followers of releases 0.1 and 0.2 drop what goes beyond it.
constexpr std::size_t kPartsInFlightMax = 4;

class SnapshotRule : public NodeListener {
 public:
  void Started(const SimNode&) override { state_ = {}; }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    if (const auto* reply = std::get_if<raft::InstallSnapshotReply>(&message.body)) {
      Answered(RaftOf(node), message.from, *reply);
      if (node.driver().effects_wait()) {
        state_.batched.emplace_back(message.from, *reply);
      }
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    const raft::Config& config = raft.config();
    if (raft.role() != Role::kLeader) {
      state_ = {};
      return;
    }
    // After a timeout the window is empty, also if the transfer resumes at the next offset.
    for (const raft::Event& event : effects.events) {
      if (event.kind == raft::Event::Kind::kSnapshotResumed) {
        state_.transfers.erase(event.peer);
      }
    }
    for (const raft::Message& message : effects.messages) {
      if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
        Note(raft, snapshot->part);
        CheckInFlight(node, message.to, snapshot->part);
      }
    }
    // A late response may have met a part that an earlier input of the same step has sent again.
    for (const auto& [follower, reply] : std::exchange(state_.batched, {})) {
      Answered(raft, follower, reply);
    }
    if (!effects.parts_wanted.empty()) {
      if (raft.now() < state_.paced_until) {
        Break("snapshots keep their pace", node,
              absl::StrCat("read the next snapshot chunk ",
                           (state_.paced_until - raft.now()).ns / 1000,
                           " us earlier than its limit of ", config.snapshot_bytes_per_second,
                           " bytes per second allows"));
      }
      state_.wanted = raft.now();
    }
    if (raft.keeps_log_after().has_value() &&
        raft.now() > std::max(state_.wanted, state_.paced_until) + config.snapshot_kept) {
      Break("what nobody needs is removed", node,
            absl::StrCat("keeps the snapshot view at index ", raft.keeps_log_after()->value,
                         " open, but must close it ", config.snapshot_kept.ns / 1'000'000,
                         " ms after its last use"));
    }
    if (raft.log_bytes_max() > config.snapshot_log_bytes_max + state_.bytes) {
      Break("resource bounds", node,
            absl::StrCat("allows its log ", raft.log_bytes_max(), " bytes, but the limit is ",
                         config.snapshot_log_bytes_max, " plus the ", state_.bytes,
                         " bytes of snapshot that it has sent"));
    }
  }

 private:
  struct SentPart {
    std::uint64_t offset = 0;
    Instant sent;
  };
  // Parts to one follower, each of which has continued the one before.
  struct Transfer {
    raft::LogPosition snapshot;
    std::uint64_t next = 0;
    std::deque<SentPart> in_flight;
    bool was_prompt = false;  // a response
  };
  struct State {
    Instant wanted;  // a part, last
    Instant paced_until;
    raft::LogPosition snapshot;
    std::set<std::uint64_t> offsets;  // of its parts that were sent
    std::uint64_t bytes = 0;          // of these
    std::map<NodeId, Transfer> transfers;
    std::vector<std::pair<NodeId, raft::InstallSnapshotReply>> batched;
  };

  void Answered(const raft::Node& raft, NodeId follower, const raft::InstallSnapshotReply& reply) {
    const raft::Progress* progress = raft.progress(follower);
    if (progress == nullptr) {
      return;
    }
    Transfer& transfer = state_.transfers[follower];
    // A full window that takes longer shows a link that does not carry two parts in the time aimed at.
    const Duration prompt = progress->window().Aim(raft.config()) * (kPartsInFlightMax / 2);
    while (reply.last_included == transfer.snapshot && !transfer.in_flight.empty() &&
           transfer.in_flight.front().offset < reply.next) {
      transfer.was_prompt |= raft.now() - transfer.in_flight.front().sent <= prompt;
      transfer.in_flight.pop_front();
    }
  }

  void Note(const raft::Node& raft, const raft::SnapshotPart& part) {
    const std::uint64_t takes =
        part.data.size() * 1'000'000'000 / raft.config().snapshot_bytes_per_second;
    state_.paced_until =
        std::max(state_.paced_until, raft.now()) + Duration{static_cast<std::int64_t>(takes)};
    if (part.last_included != state_.snapshot) {
      state_.snapshot = part.last_included;
      state_.offsets.clear();
      state_.bytes = 0;
    }
    if (state_.offsets.insert(part.offset).second) {
      state_.bytes += part.data.size();
    }
  }

  void CheckInFlight(const SimNode& node, NodeId follower, const raft::SnapshotPart& part) {
    Transfer& transfer = state_.transfers[follower];
    if (part.offset == 0 || part.offset != transfer.next ||
        part.last_included != transfer.snapshot) {
      transfer = {.snapshot = part.last_included};
    }
    transfer.next = part.next;
    transfer.in_flight.push_back({part.offset, RaftOf(node).now()});
    if (transfer.in_flight.size() > (transfer.was_prompt ? kPartsInFlightMax : 1)) {
      Break("windows follow their links", node,
            absl::StrCat("has ", transfer.in_flight.size(), " snapshot chunks in flight to node ",
                         follower.value, ", but the limit is ",
                         transfer.was_prompt ? std::to_string(kPartsInFlightMax)
                                             : "1 until that node responds promptly"));
    }
  }

  State state_;
};

}  // namespace

Rule MakeSnapshotRule() { return std::make_unique<SnapshotRule>(); }

}  // namespace lockstep::sim
