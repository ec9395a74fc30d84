// A leader's compaction keeps what raft::Config promises to followers: entries for those that lag a
// little, more for those that are live, and all that follows a snapshot which is being sent.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class CompactionRule : public NodeListener {
 public:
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
                              progress->state() == raft::Progress::State::kSnapshot});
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
      Check(node);
    }
    has_room_ = told_of_room_;
  }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
      last_part_ = Part{snapshot->part.last_included.index, RaftOf(node).now()};
    }
  }

 private:
  struct Follower {
    NodeId id;
    Instant contact;
    Index match;
    bool gets_snapshot = false;
  };
  struct Part {
    Index snapshot;
    Instant sent;
  };

  void Check(const SimNode& node) const {
    const raft::Node& raft = RaftOf(node);
    const raft::Config& config = raft.config();
    const Index base = raft.log().base().index;
    const auto fail = [&](const std::string& why) {
      Break("who lags a little gets entries", node,
            absl::StrCat("compacted its log up to index ", base.value, ", but ", why));
    };
    const bool is_small = bytes_ <= config.snapshot_log_bytes_max;
    if (has_room_ && is_small && last_part_.has_value() && snapshot_ == last_part_->snapshot &&
        base > *snapshot_ && raft.now() < last_part_->sent + config.snapshot_kept) {
      fail(absl::StrCat("is still sending the snapshot at index ", snapshot_->value,
                        " and must keep the entries after it"));
    }
    const Index checkpoint = node.replica().GetStatus(Instant{}).checkpoint_index;
    if (base.value + config.entries_retained <= checkpoint.value) {
      return;
    }
    if (has_room_ && bytes_ <= config.entries_retained_bytes) {
      fail(absl::StrCat("must retain ", config.entries_retained,
                        " entries before its checkpoint at index ", checkpoint.value));
    }
    for (const Follower& follower : followers_) {
      const raft::Progress* progress = raft.progress(follower.id);
      if (is_small && progress != nullptr && !follower.gets_snapshot && follower.match >= base_ &&
          !raft.IsOutdated(follower.id) &&
          raft.now() < follower.contact + config.election_timeout &&
          progress->match_index() < base) {
        fail(absl::StrCat("live follower ", follower.id.value, " has entries only up to index ",
                          progress->match_index().value));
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

Rule MakeCompactionRule() { return std::make_unique<CompactionRule>(); }

}  // namespace lockstep::sim
