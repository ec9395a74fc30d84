// Snapshots go out no faster than raft::Config allows, let the log grow by no more than their size,
// and what they are read from is closed snapshot_kept after its last use.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <variant>

#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class SnapshotRule : public NodeListener {
 public:
  void Started(const SimNode&) override { state_ = {}; }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    const raft::Config& config = raft.config();
    if (raft.role() != Role::kLeader) {
      state_ = {};
      return;
    }
    for (const raft::Message& message : effects.messages) {
      if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
        Note(raft, snapshot->part);
      }
    }
    if (!effects.parts_wanted.empty()) {
      if (raft.now() < state_.paced_until) {
        Break("snapshots keep their pace", node,
              "reads another part " + std::to_string((state_.paced_until - raft.now()).ns / 1000) +
                  " us early");
      }
      state_.wanted = raft.now();
    }
    if (raft.keeps_log_after().has_value() &&
        raft.now() > std::max(state_.wanted, state_.paced_until) + config.snapshot_kept) {
      Break("what nobody needs is removed", node,
            "keeps what a snapshot was read from, and nobody has used it for long");
    }
    if (raft.log_bytes_max() > config.snapshot_log_bytes_max + state_.bytes) {
      Break("resource bounds", node,
            "lets its log grow by more than the " + std::to_string(state_.bytes) +
                " bytes that it has sent of a snapshot");
    }
  }

 private:
  struct State {
    Instant wanted;  // a part, last
    Instant paced_until;
    raft::LogPosition snapshot;
    std::set<std::uint64_t> offsets;  // of its parts that were sent
    std::uint64_t bytes = 0;          // of these
  };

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

  State state_;
};

}  // namespace

Rule MakeSnapshotRule() { return std::make_unique<SnapshotRule>(); }

}  // namespace lockstep::sim
