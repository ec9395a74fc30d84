// The transfer of snapshots, at both ends.

#include <algorithm>
#include <cstdint>
#include <set>
#include <variant>

#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

// A leader keeps its rate limit, lets its log grow by no more than the snapshot's size, and closes the view when it is
// no longer used.
class SnapshotSenderChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override {
    state_ = {};
    has_view_ = false;
  }
  void PartRead(const SimNode&, const PartWanted&) override { has_view_ = true; }
  void ViewClosed(const SimNode&) override { has_view_ = false; }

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
        Fail("snapshot-transfer", node, "read the next snapshot chunk ",
             (state_.paced_until - raft.now()).ns / 1000, " us earlier than its limit of ",
             config.snapshot_bytes_per_second, " bytes per second allows");
      }
      state_.wanted = raft.now();
    }
    if (raft.keeps_log_after().has_value() &&
        raft.now() > std::max(state_.wanted, state_.paced_until) + config.snapshot_kept) {
      Fail("snapshot-transfer", node, "keeps the snapshot view at index ",
           raft.keeps_log_after()->value, " open, but must close it ",
           config.snapshot_kept.ns / 1'000'000, " ms after its last use");
    }
    if (raft.log_bytes_max() > config.snapshot_log_bytes_max + state_.bytes) {
      Fail("resource-bounds", node, "allows its log ", raft.log_bytes_max(),
           " bytes, but the limit is ", config.snapshot_log_bytes_max, " plus the ", state_.bytes,
           " bytes of snapshot that it has sent");
    }
  }

  void Rested(const SimNode& node) override {
    if (has_view_ && !node.driver().reads_parts() && RaftOf(node).role() != Role::kLeader) {
      Fail<kAtWrite>("snapshot-transfer", node,
                     "keeps its snapshot view open, but is not the leader");
    }
  }

 private:
  struct State {
    Instant wanted;  // a chunk, last
    Instant paced_until;
    raft::LogPosition snapshot;
    std::set<std::uint64_t> offsets;  // of its chunks that were sent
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
  bool has_view_ = false;
};

// A follower accepts an intact snapshot, stores no chunk twice, and removes the chunks that it no longer needs.
class SnapshotReceiverChecker : public Checker {
 public:
  using Checker::Checker;

  void Loaded(const SimNode& node, const StoredState&) override {
    end_ = node.disk().may_have_lost_transactions() ? 0 : end_;
  }
  void DiskEmptied(const SimNode&) override { end_ = 0; }
  void StateNotStored(const SimNode&) override { end_ = 0; }
  void FilesLowered(const SimNode&) override { end_ = 0; }

  void StateStored(const SimNode& node, const StateWork& work,
                   const PartOutcome& outcome) override {
    const auto* const received = std::get_if<ReceivedPart>(&work.write);
    if (received == nullptr) {
      end_ = std::holds_alternative<ForgetParts>(work.write) ? 0 : end_;
      return;
    }
    const raft::SnapshotPart& part = received->part;
    if (part.last_included == snapshot_ && part.offset < end_) {
      Fail<kAtWrite>("snapshot-transfer", node, "stored the chunk at offset ", part.offset,
                     " of the snapshot at index ", snapshot_.index.value,
                     ", but already had that snapshot up to offset ", end_);
    }
    if (!outcome.rejected.empty() && !judge_.HasSeenAlteredData()) {
      Fail<kAtWrite>(
          "snapshot-transfer", node,
          "rejected a snapshot chunk, but no node's data was altered: ", outcome.rejected);
    }
    snapshot_ = part.last_included;
    end_ = outcome.rejected.empty() ? part.next : 0;
  }

  void Rested(const SimNode& node) override {
    if (end_ > 0 && node.driver().storing_state() == nullptr &&
        snapshot_.index <= RaftOf(node).commit_index()) {
      Fail<kAtWrite>("snapshot-transfer", node, "keeps chunks of the snapshot at index ",
                     snapshot_.index.value, ", but no longer needs them with commit index ",
                     RaftOf(node).commit_index().value);
    }
  }

 private:
  // The snapshot of which the disk has chunks, and where they end; 0: there are none, or it is not known.
  raft::LogPosition snapshot_;
  std::uint64_t end_ = 0;
};

}  // namespace

void Checkers::AddSnapshotCheckers() {
  AddToEach<SnapshotSenderChecker>();
  AddToEach<SnapshotReceiverChecker>();
}

}  // namespace lockstep::sim
