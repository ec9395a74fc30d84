// When a follower needs a snapshot, and its transfer at both ends.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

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
      Fail("snapshot-transfer", node, "keeps the snapshot view at index ", *raft.keeps_log_after(),
           " open, but must close it ", config.snapshot_kept.ns / 1'000'000,
           " ms after its last use");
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
                     " of the snapshot at index ", snapshot_.index,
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
                     snapshot_.index, ", but no longer needs them with commit index ",
                     RaftOf(node).commit_index());
    }
  }

 private:
  // The snapshot of which the disk has chunks, and where they end; 0: there are none, or it is not known.
  raft::LogPosition snapshot_;
  std::uint64_t end_ = 0;
};

// A leader's compaction keeps what raft::Config promises to followers: entries for those that lag a
// little, more for those that are live, and all that follows a snapshot which is being sent.
class CompactionChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { last_part_.reset(); }

  void BeforeInput(const SimNode& node, Instant) override {
    const raft::Node& raft = RaftOf(node);
    if (node.driver().effects_wait()) {
      return;
    }
    term_ = raft.role() == Role::kLeader ? raft.current_term() : Term();
    base_ = raft.log().base().index;
    bytes_ = raft.log().bytes();
    snapshot_ = raft.keeps_log_after();
    if (!snapshot_.has_value()) {
      last_part_
          .reset();  // the next view may be opened at the same index, and turn out to be later
    }
    followers_.clear();
    if (raft.role() != Role::kLeader) {
      return;
    }
    for (const auto& [id, member] : raft.membership().membership.members) {
      if (const raft::Progress* progress = raft.progress(id);
          progress != nullptr && progress->ever_heard()) {
        followers_.push_back({id, progress->last_contact(), progress->match_index(),
                              progress->state(), progress->received().last_included.index});
      }
    }
  }

  // It may save space from now on, until it is told of plenty.
  void SawSpace(const SimNode&, const DiskSpace& space) override {
    told_of_room_ = space.free_bytes >= std::uint64_t{1} << 30;
    has_room_ &= told_of_room_;
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    if (raft.role() == Role::kLeader && raft.current_term() == term_ &&
        raft.log().base().index > base_) {
      for (const raft::Entry& entry : effects.write->entries) {
        bytes_ += entry.payload.size();
      }
      Check(node, effects);
    }
    if (raft.role() == Role::kLeader && raft.current_term() == term_ && snapshot_.has_value() &&
        raft.keeps_log_after() == snapshot_) {
      CheckViewIsNeeded(node, effects);
    }
    has_room_ = told_of_room_;
  }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
      last_part_ = Part{snapshot->part.last_included.index, RaftOf(node).now(), message.to};
    }
  }

 private:
  using State = raft::Progress::State;
  struct Follower {
    NodeId id;
    Instant contact;
    Index match;
    State state;
    Index received;  // the snapshot of which it has chunks
  };
  struct Part {
    Index snapshot;
    Instant sent;
    NodeId to;
  };

  // At a checkpoint that all followers have reached, a snapshot must not retain the log any longer.
  void CheckViewIsNeeded(const SimNode& node, const Effects& effects) const {
    for (const raft::Event& event : effects.events) {
      if (event.kind == raft::Event::Kind::kCheckpointStored &&
          snapshot_->value + node.config().raft.entries_retained < event.index.value &&
          RaftOf(node).membership().index <= event.index &&
          RaftOf(node).membership().membership.IsVoter(node.id()) &&
          followers_.size() + 1 == RaftOf(node).membership().membership.members.size() &&
          std::ranges::all_of(followers_,
                              [&](const Follower& each) { return each.match >= event.index; })) {
        Fail("resource-bounds", node, "retains its log for the snapshot at index ", *snapshot_,
             ", but all followers have reached its checkpoint at index ", event.index);
      }
    }
  }

  // Whether the chunk's receiver lacks compacted entries, and was live or has a transfer to resume.
  bool StillNeedsLog(const raft::Node& raft, const Effects& effects, const Part& part) const {
    // A step may compact twice. Only the first that passes the snapshot closes its view.
    const auto closing = std::ranges::find_if(effects.events, [&](const raft::Event& event) {
      return event.kind == raft::Event::Kind::kCompactedLog && event.index > part.snapshot;
    });
    const raft::Progress* const progress = raft.progress(part.to);
    return progress != nullptr && closing != effects.events.end() &&
           progress->match_index() < closing->index &&
           std::ranges::any_of(followers_, [&](const Follower& each) {
             return each.id == part.to &&
                    (each.received == part.snapshot ||
                     raft.now() < each.contact + raft.config().election_timeout);
           });
  }

  void Check(const SimNode& node, const Effects& effects) const {
    const raft::Node& raft = RaftOf(node);
    const raft::Config& config = raft.config();
    const Index base = raft.log().base().index;
    const auto fail = [&](const auto&... words) {
      Fail("log-retention", node, "compacted its log up to index ", base, ", but ", words...);
    };
    const bool is_small = bytes_ <= config.snapshot_log_bytes_max;
    if (has_room_ && is_small && last_part_.has_value() && snapshot_ == last_part_->snapshot &&
        base > *snapshot_ && raft.now() < last_part_->sent + config.snapshot_kept &&
        StillNeedsLog(raft, effects, *last_part_)) {
      fail("is still sending the snapshot at index ", *snapshot_,
           " and must keep the entries after it");
    }
    const Index checkpoint = node.replica().GetStatus(Instant{}).checkpoint_index;
    const bool retains_fewer = base.value + config.entries_retained > checkpoint.value;
    if (retains_fewer && has_room_ && bytes_ <= config.entries_retained_bytes) {
      fail("must retain ", config.entries_retained, " entries before its checkpoint at index ",
           checkpoint);
    }
    // Beyond entries_retained, only a follower that is receiving entries is spared a snapshot.
    const bool may_retain_more =
        has_room_ && config.snapshot_log_bytes_max >= raft::Config().snapshot_log_bytes_max;
    for (const Follower& follower : followers_) {
      const raft::Progress* progress = raft.progress(follower.id);
      if (progress == nullptr || follower.state == State::kSnapshot) {
        continue;
      }
      const bool replicates =
          follower.state == State::kReplicate && progress->state() == State::kReplicate;
      if (is_small && (retains_fewer || (may_retain_more && replicates)) &&
          follower.match >= base_ && !raft.IsOutdated(follower.id) &&
          raft.now() < follower.contact + config.election_timeout &&
          progress->match_index() < base) {
        fail("live follower ", follower.id, " has entries only up to index ",
             progress->match_index());
      }
    }
  }

  // Before the step.
  Term term_;  // that it led; 0 if none
  Index base_;
  std::uint64_t bytes_ = 0;
  std::optional<Index> snapshot_;
  std::vector<Follower> followers_;

  std::optional<Part> last_part_;
  bool told_of_room_ = true;
  bool has_room_ = true;  // all through the step
};

}  // namespace

void Checkers::AddSnapshotCheckers() {
  AddToEach<CompactionChecker>();
  AddToEach<SnapshotSenderChecker>();
  AddToEach<SnapshotReceiverChecker>();
}

}  // namespace lockstep::sim
