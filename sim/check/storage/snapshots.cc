// Checks when a follower needs a snapshot, and both ends of its transfer.

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

bool HasLackedSpace(const SimNode* node) {
  return node != nullptr && node->IsTouchedBy(Cause::kNoSpace, node->now() - SimTime());
}

bool IsRejection(const raft::InstallSnapshotReply* reply) {
  return reply != nullptr && reply->offset == raft::InstallSnapshotReply::kRejected;
}

// A leader keeps its rate limit, lets its log grow by no more than the snapshot's size, and closes the view when it is
// no longer used.
class SnapshotSenderChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override {
    state_ = {};
    has_view_ = false;
  }
  void ChunkRead(const SimNode&, const PartWanted&) override { has_view_ = true; }
  void ViewClosed(const SimNode&) override { has_view_ = false; }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const auto* const reply = std::get_if<raft::InstallSnapshotReply>(&message.body);
    if (IsRejection(reply) && SenderProgress(node, message) != nullptr &&
        reply->last_included == state_.view.sent) {
      state_.view.receivers.erase(message.from);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    const raft::Config& config = raft.config();
    if (raft.role() != Role::kLeader) {
      state_ = {};
      return;
    }
    for (const raft::Message& message : effects.messages) {
      if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
        RecordChunk(raft, snapshot->part);
      }
    }
    for (const PartWanted& wanted : effects.parts_wanted) {
      if (wanted.view != state_.view.number) {
        state_.view = {.number = wanted.view};
      }
      state_.view.receivers.insert(wanted.peer);
    }
    if (state_.view.receivers.empty() && state_.view.number != 0 && raft.keeps_log_after()) {
      Fail("snapshot-transfer", node, "keeps the snapshot at index ", state_.view.sent.index,
           " open, but all its receivers have rejected it");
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
      Fail("snapshot-transfer", node, "keeps the snapshot view at index ", *raft.keeps_log_after(),
           " open, but must close it ", config.snapshot_kept.ns / 1'000'000,
           " ms after its last use");
    }
    const std::uint64_t growth = std::min(state_.bytes, config.snapshot_log_growth_max);
    if (raft.log_bytes_max() > config.snapshot_log_bytes_max + growth) {
      Fail("resource-bounds", node, "allows its log ", raft.log_bytes_max(),
           " bytes, but the limit is ", config.snapshot_log_bytes_max, " plus ", growth,
           " for the chunks of the snapshot that it has sent");
    }
  }

  void StepDone(const SimNode& node) override {
    if (has_view_ && !node.driver().reads_chunks() && RaftOf(node).role() != Role::kLeader) {
      Fail<kAtWrite>("snapshot-transfer", node,
                     "keeps its snapshot view open, but is not the leader");
    }
  }

 private:
  struct View {
    std::uint64_t number = 0;
    raft::LogPosition sent = {};
    std::set<NodeId> receivers = {};  // without those that have rejected it
  };
  struct State {
    View view;
    Instant wanted;  // the time of the last chunk read
    Instant paced_until;
    raft::LogPosition snapshot;
    std::set<std::uint64_t> offsets;  // the chunks of `snapshot` that were sent
    std::uint64_t bytes = 0;          // the size of those chunks
  };

  void RecordChunk(const raft::Node& raft, const raft::SnapshotPart& chunk) {
    const std::uint64_t transmission =
        chunk.data.size() * 1'000'000'000 / raft.config().snapshot_bytes_per_second;
    state_.paced_until = std::max(state_.paced_until, raft.now()) +
                         Duration{static_cast<std::int64_t>(transmission)};
    state_.view.sent = chunk.last_included;
    if (chunk.last_included != state_.snapshot) {
      state_.snapshot = chunk.last_included;
      state_.offsets.clear();
      state_.bytes = 0;
    }
    if (state_.offsets.insert(chunk.offset).second) {
      state_.bytes += chunk.data.size();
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
    // A start on a full disk discards the chunks, even if it fails afterwards.
    const bool may_have_discarded =
        HasLackedSpace(&node) && node.disk().counters().injected_errors > errors_;
    end_ = node.disk().may_have_lost_transactions() || may_have_discarded ? 0 : end_;
  }
  void DiskEmptied(const SimNode&) override { end_ = 0; }
  void StateNotStored(const SimNode&) override { end_ = 0; }
  void FilesDowngraded(const SimNode&) override { end_ = 0; }

  void StateStored(const SimNode& node, const StateWork& work,
                   const PartOutcome& outcome) override {
    const auto* const received = std::get_if<ReceivedPart>(&work.write);
    if (received == nullptr) {
      end_ = std::holds_alternative<DiscardParts>(work.write) ? 0 : end_;
      return;
    }
    const raft::SnapshotPart& chunk = received->part;
    if (chunk.last_included == snapshot_ && chunk.offset < end_) {
      Fail<kAtWrite>("snapshot-transfer", node, "stored the chunk at offset ", chunk.offset,
                     " of the snapshot at index ", snapshot_.index,
                     ", but already had that snapshot up to offset ", end_);
    }
    // Once a fault has limited the disk, the rest of that transfer may be rejected.
    lacks_space_ = node.disk().room() != Disk::kPlenty || (lacks_space_ && chunk.offset != 0);
    errors_ = node.disk().counters().injected_errors;
    if (!outcome.rejected.empty() && !lacks_space_ && !judge_.HasSeenAlteredData()) {
      Fail<kAtWrite>(
          "snapshot-transfer", node,
          "rejected a snapshot chunk, but no node's data was altered: ", outcome.rejected);
    }
    snapshot_ = chunk.last_included;
    end_ = outcome.rejected.empty() ? chunk.next : 0;
  }

  void StepDone(const SimNode& node) override {
    if (end_ > 0 && node.driver().storing_state() == nullptr &&
        snapshot_.index <= RaftOf(node).commit_index()) {
      Fail<kAtWrite>("snapshot-transfer", node, "keeps chunks of the snapshot at index ",
                     snapshot_.index, ", but no longer needs them with commit index ",
                     RaftOf(node).commit_index());
    }
  }

 private:
  // The snapshot of which the disk has chunks, and where they end; 0: there are none, or it is not known.
  raft::LogPosition snapshot_;
  std::uint64_t end_ = 0;
  std::uint64_t errors_ = 0;  // of the disk, at the last chunk
  bool lacks_space_ = false;
};

// A leader's compaction keeps entries_retained entries, those that a live follower lacks, and those after the snapshot
// that such a follower is receiving. Followers' progress is derived from messages, not from the leader's records.
class CompactionChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { before_ = {}; }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const auto* const append = std::get_if<raft::AppendEntriesReply>(&message.body);
    const auto* const chunk = std::get_if<raft::InstallSnapshotReply>(&message.body);
    if ((append == nullptr && chunk == nullptr) || message.term != before_.term ||
        !IsAddressedTo(node, message)) {
      return;
    }
    // The leader ignores the responses of a member that is outdated, or of a machine that has taken a member's ID.
    if (message.rules_known < RaftOf(node).membership().membership.rules ||
        HasForeignEnd(node, message)) {
      followers_[message.from].live_until = before_.followers[message.from].live_until = {};
      return;
    }
    Follower& follower = followers_[message.from];
    if (chunk != nullptr || append->success) {
      follower.match = std::max(follower.match, chunk != nullptr ? chunk->match : append->match);
    }
    if (IsRejection(chunk) &&
        (HasLackedSpace(FindNode(context_.nodes, message.from)) || judge_.HasSeenAlteredData())) {
      rejected_.insert(chunk->last_included.index);
    }
    if (MustAccept(node, message)) {
      follower.live_until = RaftOf(node).now() + node.config().raft.election_timeout;
    }
  }

  // The leader may compact early from a low measurement until it has handled a high one.
  void DiskSpaceArrives(const SimNode&, const DiskSpace& space) override {
    measured_plenty_ = space.free_bytes >= std::uint64_t{1} << 30;
    has_space_ &= measured_plenty_;
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    const Term term = raft.role() == Role::kLeader ? raft.current_term() : Term();
    if (term != before_.term) {
      followers_.clear();
    } else if (term != Term()) {
      if (raft.log().base().index > before_.base && !effects.write->erases_dropped) {
        CheckCompaction(node, *effects.write);
      }
      CheckViewIsNeeded(node, effects);
    }
    for (const raft::Message& message : effects.messages) {
      if (const auto* const snapshot = std::get_if<raft::InstallSnapshot>(&message.body);
          snapshot != nullptr && message.term == term) {
        followers_[message.to].snapshot = snapshot->part.last_included.index;
        followers_[message.to].sent = before_.now;
      }
    }
    before_.term = term;
    before_.now = raft.now();
    before_.base = raft.log().base().index;
    before_.bytes = raft.log().bytes();
    before_.view = raft.keeps_log_after();
    before_.followers = followers_;
    has_space_ = measured_plenty_;
  }

 private:
  // A follower's state in the leader's current term.
  struct Follower {
    Index match;
    Instant live_until;
    Index snapshot;  // the snapshot of the last chunk that was sent
    Instant sent;    // a lower bound for the time of that chunk
  };
  using Followers = std::map<NodeId, Follower>;

  // At a checkpoint that all followers have reached, a snapshot must not retain the log any longer.
  void CheckViewIsNeeded(const SimNode& node, const Effects& effects) const {
    const raft::Node& raft = RaftOf(node);
    if (!before_.view || raft.keeps_log_after() != before_.view) {
      return;
    }
    for (const raft::Event& event : effects.events) {
      const auto has_reached = [&](const auto& member) {
        const auto found = before_.followers.find(member.first);
        return member.first == node.id()
                   ? member.second.voter
                   : found != before_.followers.end() && found->second.match >= event.index;
      };
      if (event.kind == raft::Event::Kind::kCheckpointStored &&
          before_.view->value + node.config().raft.entries_retained < event.index.value &&
          raft.membership().index <= event.index &&
          std::ranges::all_of(raft.membership().membership.members, has_reached)) {
        Fail("resource-bounds", node, "retains its log for the snapshot at index ", *before_.view,
             ", but all followers have reached its checkpoint at index ", event.index);
      }
    }
  }

  void CheckCompaction(const SimNode& node, const raft::Write& write) const {
    const raft::Node& raft = RaftOf(node);
    const raft::Config& config = raft.config();
    const Index base = raft.log().base().index;
    const auto fail = [&](const auto&... words) {
      Fail("log-retention", node, "compacted its log up to index ", base, ", but ", words...);
    };
    std::uint64_t bytes = before_.bytes;
    for (const raft::Entry& entry : write.entries) {
      bytes += entry.payload.size();
    }
    const Index checkpoint = node.replica().GetStatus(Instant{}).checkpoint_index;
    const bool retains_fewer = base.value + config.entries_retained > checkpoint.value;
    if (retains_fewer && has_space_ && bytes <= config.entries_retained_bytes) {
      fail("must retain ", config.entries_retained, " entries before its checkpoint at index ",
           checkpoint);
    }
    constexpr std::uint64_t kEntryOverheadBytes = 128;
    bytes += kEntryOverheadBytes * (raft.log().last_index().value - before_.base.value);
    if (bytes > config.snapshot_log_bytes_max) {
      return;
    }
    for (const auto& [id, follower] : before_.followers) {
      const Index match = followers_.at(id).match;
      if (raft.now() >= follower.live_until || match >= base ||
          raft.membership().membership.Find(id) == nullptr) {
        continue;
      }
      if (follower.snapshot <= follower.match) {
        if (follower.match >= before_.base && (has_space_ || retains_fewer)) {
          fail("live follower ", id, " has entries only up to index ", match);
        }
      } else if (has_space_ && follower.snapshot >= before_.base && follower.snapshot < base &&
                 !rejected_.contains(follower.snapshot) &&
                 raft.now() < follower.sent + config.snapshot_kept) {
        fail("live follower ", id, " is receiving the snapshot at index ", follower.snapshot);
      }
    }
  }

  // The state before the step.
  struct {
    Term term;  // 0 unless the node was leader
    Instant now;
    Index base;
    std::uint64_t bytes = 0;
    std::optional<Index> view;
    Followers followers;
  } before_;
  Followers followers_;
  std::set<Index> rejected_;  // snapshots that a fault made a follower reject
  bool measured_plenty_ = true;
  bool has_space_ = true;  // all through the step
};

}  // namespace

void Checkers::AddSnapshotCheckers() {
  AddToEach<CompactionChecker>();
  AddToEach<SnapshotSenderChecker>();
  AddToEach<SnapshotReceiverChecker>();
}

}  // namespace lockstep::sim
