// Each member gets on, whatever the load and whatever is wrong with the others: while it and its leader
// work and reach each other, it stores more of what is committed. A slow disk sets the pace.

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class MemberProgressRule : public NodeListener {
 public:
  explicit MemberProgressRule(const RuleContext& context) : context_(context) {}

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
      // Twice what the part takes: the node's clock may be slow.
      const std::uint64_t takes_us =
          2'000'000 * snapshot->part.data.size() / node.config().raft.snapshot_bytes_per_second;
      paced_until_ =
          std::max(paced_until_, node.now()) + Microseconds(static_cast<std::int64_t>(takes_us));
    }
  }

  void Rested(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    const Settings& settings = context_.settings;
    // Lateness and loss can last for any time.
    if (raft.role() != Role::kLeader || settings.loss_permille != 0 ||
        settings.tail_permille != 0 || settings.disk_stall_permille != 0 ||
        !context_.judge.clocks().TimeGoesOn() || context_.judge.WasAnother() ||
        context_.judge.HasSeenAlteredData() || context_.judge.promises_are_void()) {
      waits_.clear();
      return;
    }
    if (node.now() < next_look_) {
      return;
    }
    next_look_ = node.now() + raft.config().election_timeout / 2;
    for (const auto& member : context_.nodes) {
      if (const raft::Progress* progress = raft.progress(member->id())) {
        Look(node, *member, *progress);
      }
    }
  }

 private:
  // What stays the same while a member waits.
  struct Standstill {
    Term term;
    std::uint64_t faults = 0;  // of the two machines and their links
    Index match;
    Index snapshot;
    std::uint64_t received = 0;

    friend bool operator==(const Standstill&, const Standstill&) = default;
  };
  struct Wait {
    Standstill state;
    SimTime since;
    bool got_snapshot = false;
    Duration disks = {};  // their longest delay
  };

  void Look(const SimNode& leader, const SimNode& member, const raft::Progress& progress) {
    const raft::Node& raft = RaftOf(leader);
    const Network& network = context_.network;
    // Where no log is kept for a snapshot, each checkpoint replaces it, perhaps before its first part.
    const bool may_starve = progress.state() == raft::Progress::State::kSnapshot &&
                            raft.config().snapshot_log_bytes_max == 0;
    const bool can_get_on =
        !may_starve && leader.IsWellOrSlow() && member.IsWellOrSlow() &&
        !raft.IsOutdated(member.id()) && network.IsWhole(leader.id(), member.id()) &&
        network.IsWhole(member.id(), leader.id()) && !network.IsHeldUp(leader.id(), member.id()) &&
        !network.IsHeldUp(member.id(), leader.id());
    const Standstill state{
        raft.current_term(),
        leader.disturbances() + member.disturbances() + network.changes(leader.id(), member.id()) +
            network.changes(member.id(), leader.id()),
        progress.match_index(), progress.received().last_included.index, progress.received().next};
    Wait& wait = waits_[member.id()];
    if (!can_get_on || progress.match_index() >= raft.commit_index() || state != wait.state) {
      wait = {.state = state, .since = leader.now()};
    }
    wait.got_snapshot |= progress.state() == raft::Progress::State::kSnapshot;
    wait.disks = std::max(wait.disks, leader.disk_delay() + member.disk_delay());
    // A stall that has ended may still hold a write; a lost append or part is missed after four timeouts.
    const Settings& settings = context_.settings;
    const Duration patience =
        Microseconds(20 * settings.election_timeout_us +
                     (wait.got_snapshot ? 5 * settings.snapshot_timeout_us : 0)) +
        wait.disks * 10;
    if (leader.now() > std::max(wait.since, paced_until_) + patience) {
      Break(
          "each member gets on", leader,
          absl::StrCat("left node ", member.id().value, " at match index ",
                       progress.match_index().value, " for ",
                       (leader.now() - wait.since).ns / 1'000'000, " ms, but the commit index is ",
                       raft.commit_index().value, " and both nodes are healthy and connected"));
    }
  }

  const RuleContext context_;
  SimTime next_look_;
  SimTime paced_until_;  // snapshots are
  std::map<NodeId, Wait> waits_;
};

}  // namespace

Rule MakeMemberProgressRule(const RuleContext& context) {
  return std::make_unique<MemberProgressRule>(context);
}

}  // namespace lockstep::sim
