#include "core/raft/learner_tracker.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/raft/node.h"

namespace lockstep::raft {
namespace {

// A learner is ready after this number of consecutive rounds, each shorter than an election timeout.
constexpr std::uint64_t kFastRounds = 3;

std::string ListNodes(const std::vector<NodeId>& nodes) {
  std::string text = nodes.size() == 1 ? "node" : "nodes";
  for (const NodeId node : nodes) {
    text += " " + std::to_string(node.value);
  }
  return text;
}

}  // namespace

void LearnerTracker::Update(const Node& node, std::uint64_t round) {
  const auto& members = node.membership().membership.members;
  std::erase_if(learners_, [&](const auto& each) {
    const auto found = members.find(each.first);
    return found == members.end() || found->second.voter;
  });
  for (const auto& [id, member] : members) {
    if (member.learner && !member.outgoing) {
      learners_.try_emplace(id, CatchUp{.target = node.log().last_index(),
                                        .heartbeat_round = round + 1,
                                        .since = node.now()});
    }
  }
}

bool LearnerTracker::IsReady(const Node& node, NodeId learner) const {
  const auto found = learners_.find(learner);
  if (found == learners_.end()) {
    return false;
  }
  const CatchUp& rounds = found->second;
  return rounds.fast_rounds >= kFastRounds &&
         node.now() <= rounds.since + node.config().election_timeout && node.IsLive(learner);
}

std::optional<Membership> LearnerTracker::NextPromotion(const Node& node, std::uint64_t round) {
  if (node.is_transferring()) {
    return std::nullopt;
  }
  std::optional<Membership> promoted;
  const Membership& current = node.membership().membership;
  for (auto& [id, rounds] : learners_) {
    const Progress& progress = node.peers().at(id);
    if (progress.match_index() >= rounds.target &&
        progress.acknowledged_round() >= rounds.heartbeat_round) {
      const bool fast = node.now() <= rounds.since + node.config().election_timeout;
      rounds = {.target = node.log().last_index(),
                .heartbeat_round = round + 1,
                .since = node.now(),
                .fast_rounds = fast ? rounds.fast_rounds + 1 : 0};
    }
    const Member& member = current.members.at(id);
    if (promoted || !IsReady(node, id) || !member.promote) {
      continue;
    }
    std::vector<StandingChange> changes = {{id, Standing::kVoter}};
    if (member.replaces != NodeId()) {
      changes.push_back({member.replaces, Standing::kNone});
    }
    auto changed = ChangeStandings(current, changes);
    if (auto* next = std::get_if<Membership>(&changed);
        next != nullptr && LacksLiveQuorum(node, *next).empty()) {
      promoted = std::move(*next);
    }
  }
  return promoted;
}

std::string LearnerTracker::CheckPromotions(const Node& node,
                                            const MembershipChange& change) const {
  for (const auto& [id, standing] : change.standings) {
    if (standing == Standing::kVoter && !node.membership().membership.IsVoter(id) &&
        !IsReady(node, id)) {
      return absl::StrCat("node ", id.value, " has not caught up: its log is at index ",
                          node.peers().at(id).match_index().value, " of ",
                          node.log().last_index().value,
                          node.IsLive(id) ? "" : ", and it has not responded recently");
    }
  }
  return {};
}

void LearnerTracker::Serialize(StateSink& sink) const {
  for (const auto& [id, rounds] : learners_) {
    sink.Section(id);
    sink.Number(rounds.target.value);
    sink.Number(rounds.heartbeat_round);
    sink.Number(rounds.fast_rounds);
  }
  sink.Section(NodeId());
}

std::string LacksLiveQuorum(const Node& node, const Membership& membership) {
  std::vector<NodeId> voters;
  std::vector<NodeId> silent;
  for (const auto& [id, member] : membership.members) {
    if (member.voter) {
      voters.push_back(id);
      if (!node.IsLive(id)) {
        silent.push_back(id);
      }
    }
  }
  const std::size_t needed = Majority(voters.size());
  const std::size_t live = voters.size() - silent.size();
  if (live >= needed) {
    return {};
  }
  return "the cluster would have " + std::to_string(voters.size()) +
         (voters.size() == 1 ? " voter and need " : " voters and need ") + std::to_string(needed) +
         " of them, but only " + std::to_string(live) + " of " + ListNodes(voters) +
         " can be reached; not responding: " + ListNodes(silent);
}

}  // namespace lockstep::raft
