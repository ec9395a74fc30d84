// Checks membership changes and leadership transfers.

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

using raft::Member;
using raft::Membership;
using raft::MembershipChange;
using raft::Standing;

// Returns the member's standing after any joint configuration.
Standing StandingOf(const Member* member) {
  if (member != nullptr && member->voter) {
    return Standing::kVoter;
  }
  return member != nullptr && member->learner ? Standing::kLearner : Standing::kNone;
}

// Returns the final membership that `change` requests, or nullopt if the change is invalid.
std::optional<Membership> RequestedMembership(const Membership& from,
                                              const MembershipChange& change) {
  Membership to = from;
  std::set<NodeId> named;
  for (const auto& [id, standing] : change.standings) {
    if (to.Find(id) == nullptr || !named.insert(id).second) {
      return std::nullopt;
    }
    Member& member = to.members.at(id);
    member.voter = standing == Standing::kVoter;
    member.learner = standing == Standing::kLearner;
    member.promote = false;
    member.replaces = {};
  }
  if (!change.standings.empty() && to == from) {
    return std::nullopt;
  }
  std::erase_if(to.members,
                [](const auto& each) { return StandingOf(&each.second) == Standing::kNone; });
  for (const auto& [id, peer_address, client_address, priority, promote_replacing] :
       change.updates) {
    if (to.Find(id) == nullptr) {
      return std::nullopt;
    }
    Member& member = to.members.at(id);
    member.peer_address = peer_address.value_or(member.peer_address);
    member.client_address = client_address.value_or(member.client_address);
    member.priority = priority.value_or(member.priority);
    if (promote_replacing.has_value()) {
      if (*promote_replacing != NodeId() && to.Find(*promote_replacing) == nullptr) {
        return std::nullopt;
      }
      member.promote = true;
      member.replaces = *promote_replacing;
    }
  }
  if (change.add.has_value()) {
    const auto& [incarnation, peer_address, client_address, priority, promote, replaces,
                 keeps_standing, rules_known, origin] = *change.add;
    const Member* replaced = to.Find(replaces);
    const bool is_known = incarnation == Incarnation()
                              ? peer_address.empty()
                              : raft::FindIncarnation(to, incarnation) != NodeId();
    if (is_known || (replaces != NodeId() && replaced == nullptr) || rules_known < to.rules ||
        rules_known < raft::kOldestServedVersion ||
        (origin != Origin() && to.origin != Origin() && origin != to.origin)) {
      return std::nullopt;
    }
    Member member{.learner = true,
                  .promote = promote,
                  .replaces = replaces,
                  .priority = priority,
                  .incarnation = incarnation,
                  .peer_address = peer_address,
                  .client_address = client_address};
    if (keeps_standing && replaced != nullptr && replaced->learner && !replaced->promote) {
      to.members.erase(replaces);
      member.promote = false;
      member.replaces = {};
    }
    to.members.emplace(to.next_id, member);
    to.next_id = to.next_id.Next();
  }
  return to != from && raft::Validate(to).empty() ? std::optional(to) : std::nullopt;
}

// Whether `result` has the members of `requested`. Replacements are special (raft::ChangeStandings()): a member may be
// removed together with the learner that was to replace it, and a learner's replacement may be canceled.
bool HasRequestedMembers(const Membership& before, Membership requested, Membership result) {
  std::erase_if(result.members,
                [](const auto& each) { return StandingOf(&each.second) == Standing::kNone; });
  for (auto& [id, member] : result.members) {
    member.outgoing = false;
  }
  for (const auto& [id, member] : before.members) {
    if (member.replaces == NodeId()) {
      continue;
    }
    if (requested.Find(id) == nullptr && result.Find(member.replaces) == nullptr) {
      requested.members.erase(member.replaces);
    }
  }
  for (auto& [id, member] : requested.members) {
    if (member.replaces != NodeId() && requested.Find(member.replaces) == nullptr &&
        result.Find(id) != nullptr) {
      member.promote = result.Find(id)->promote;
      member.replaces = result.Find(id)->replaces;
    }
  }
  return requested == result;
}

// Whether a node that chose its predecessor by address has overlooked a later member there.
bool OverlooksMember(const Membership& before, const MembershipChange& change) {
  if (!change.add.has_value() || !change.add->keeps_standing) {
    return false;
  }
  return std::any_of(
      before.members.upper_bound(change.add->replaces), before.members.end(),
      [&](const auto& each) { return each.second.peer_address == change.add->peer_address; });
}

bool HasLiveQuorum(const raft::Node& leader, const Membership& membership) {
  std::size_t voters = 0;
  std::size_t live = 0;
  for (const auto& [id, member] : membership.members) {
    voters += member.voter ? 1 : 0;
    live += member.voter && IsLive(leader, id) ? 1 : 0;
  }
  return 2 * live > voters;
}

// A membership change does exactly what was requested. A leader refuses a change or a leadership transfer only for a
// reason that the model confirms.
class MemberChangeChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override {
    pending_.clear();
    transfers_ = false;
  }

  void Sends(const SimNode&, const raft::Message& message, std::uint64_t) override {
    if (const auto* append = std::get_if<raft::AppendEntries>(&message.body)) {
      round_ = append->round;
    }
  }

  void MessageDone(const SimNode& node, const raft::Message& message) override {
    const raft::Node& raft = RaftOf(node);
    const auto* const reply = std::get_if<raft::AppendEntriesReply>(&message.body);
    if (reply == nullptr || raft.membership().membership.IsVoter(message.from) || !reply->success ||
        reply->match != raft.log().last_index() || reply->match != raft.commit_index() ||
        transfers_ || node.driver().has_pending_effects() ||
        SenderProgress(node, message) == nullptr) {
      return;
    }
    if (Learner& learner = learners_[message.from]; reply->round > learner.round) {
      learner.round = round_;
      learner.caught_up.push_back(raft.now());
    }
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const raft::Node& raft = RaftOf(node);
    const auto* change = std::get_if<MembershipChange>(&request.body);
    if (change == nullptr && !std::holds_alternative<TransferLeadership>(request.body)) {
      return;
    }
    const bool is_alone =
        std::ranges::none_of(pending_, [](const auto& each) { return each.second.is_deferred; });
    pending_.insert_or_assign(
        request.id, Pending{.request = request,
                            .before = raft.membership(),
                            .is_checked = raft.role() == Role::kLeader && is_alone,
                            // The event of a transfer appears only with the effects.
                            .is_busy = transfers_ || node.driver().has_pending_effects()});
  }

  void RequestHandled(const SimNode& node, RequestId id) override {
    const auto found = pending_.find(id);
    if (found == pending_.end() || !found->second.is_checked) {
      return;
    }
    Pending& pending = found->second;
    if (const auto* change = std::get_if<MembershipChange>(&pending.request.body)) {
      EvaluateChange(node, *change, pending);
    } else {
      EvaluateTransfer(RaftOf(node), std::get<TransferLeadership>(pending.request.body).target,
                       pending);
    }
  }

  void EffectsTaken(const SimNode&, const Effects& effects) override {
    if (effects.membership.has_value() || HasEvent(effects, raft::Event::Kind::kBecameLeader)) {
      learners_.clear();
    }
    for (const raft::Event& event : effects.events) {
      if (event.kind == raft::Event::Kind::kTransferBegan ||
          event.kind == raft::Event::Kind::kTransferEnded) {
        transfers_ = event.kind == raft::Event::Kind::kTransferBegan;
      }
    }
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    if (const auto* changed = std::get_if<MembershipChanged>(&reply.result);
        changed != nullptr && changed->membership.membership.IsJoint()) {
      Fail<kAtResponse>("membership-change", node,
                        "reported a change as complete, but the configuration at index ",
                        changed->membership.index, " is still joint");
    }
    const auto found = pending_.extract(reply.id);
    if (!found.empty() && found.mapped().is_checked) {
      std::visit([&](const auto& result) { Check(node, found.mapped(), result); }, reply.result);
    }
  }

  void StepDone(const SimNode&) override {
    for (auto& [id, pending] : pending_) {
      // A request that is neither refused nor appended waits for a transfer, which may fail.
      pending.is_deferred = !pending.requested.has_value();
    }
  }

 private:
  struct Pending {
    Request request;
    raft::MembershipAt before;
    bool is_checked = false;  // false at a non-leader, which refusals.cc covers
    bool is_busy = false;     // a kNotReady refusal is justified
    bool is_invalid = false;
    bool is_deferred = false;
    std::optional<Membership> requested = {};  // if the leader has appended it
  };

  struct Learner {
    std::vector<Instant> caught_up;  // when it acknowledged the whole log, once for each round trip
    std::uint64_t round = 0;         // the leader's heartbeat round at the last of these
  };

  // Whether the learner had the whole log in four round trips of the last election timeout (§4.2.1).
  bool KeepsUp(const raft::Node& leader, NodeId id) {
    const std::vector<Instant>& times = learners_[id].caught_up;
    return times.size() >= 4 &&
           leader.now() < times[times.size() - 4] + leader.config().election_timeout;
  }

  void EvaluateChange(const SimNode& node, const MembershipChange& change, Pending& pending) {
    const raft::Node& raft = RaftOf(node);
    const Membership& before = pending.before.membership;
    const bool is_changing = before.IsJoint() || pending.before.index > raft.commit_index() ||
                             raft.log().TermAt(raft.commit_index()) != raft.current_term();
    const std::optional<Membership> requested = RequestedMembership(before, change);
    if (raft.membership().index == pending.before.index) {
      const bool promotes_early = std::ranges::any_of(change.standings, [&](const auto& each) {
        return each.standing == Standing::kVoter && !before.IsVoter(each.id) &&
               !KeepsUp(raft, each.id);
      });
      pending.is_invalid = !requested.has_value();
      pending.is_busy |=
          is_changing || raft.AwaitsVersion() || OverlooksMember(before, change) ||
          (requested.has_value() && (promotes_early || !HasLiveQuorum(raft, *requested)));
      return;
    }
    const Membership& result = raft.membership().membership;
    if (!requested.has_value() || !HasRequestedMembers(before, *requested, result)) {
      Fail("membership-change", node, "changed the configuration from (", ToText(before), ") to (",
           ToText(result), ") at index ", raft.membership().index, ", but ",
           requested.has_value()
               ? "the request was for a different one (" + ToText(*requested) + ")"
               : "the request is invalid");
    }
    if (is_changing || !HasLiveQuorum(raft, result)) {
      Fail("membership-change", node, "began a membership change at index ",
           raft.membership().index, ", but ",
           is_changing ? "the previous change or the first entry of its term is not committed yet"
                       : "no quorum of the new configuration (" + ToText(result) + ") is live");
    }
    if (OverlooksMember(before, change)) {
      Fail("membership-change", node, "added a member at ", change.add->peer_address, " at index ",
           raft.membership().index, ", but it does not replace the newest member at that address");
    }
    pending.requested = requested;
  }

  static void EvaluateTransfer(const raft::Node& raft, NodeId target, Pending& pending) {
    const auto& members = pending.before.membership.members;
    pending.is_invalid = target != NodeId() &&
                         StandingOf(pending.before.membership.Find(target)) != Standing::kVoter;
    pending.is_busy |= std::ranges::none_of(members, [&](const auto& each) {
      return each.second.voter && each.first != raft.config().id &&
             (target == NodeId() || each.first == target) && IsLive(raft, each.first);
    });
  }

  static void Check(const SimNode& node, const Pending& pending, const Refusal& refusal) {
    if (!pending.is_deferred && ((refusal.reason == Reason::kInvalid && !pending.is_invalid) ||
                                 (refusal.reason == Reason::kNotReady && !pending.is_busy))) {
      Fail("refusal-reason", node, "refused a membership change or leadership transfer with \"",
           refusal.text, "\", but ",
           refusal.reason == Reason::kInvalid ? "the request is valid for" : "nothing blocks it in",
           " the configuration (", ToText(pending.before.membership), ")");
    }
  }

  static void Check(const SimNode& node, const Pending& pending, const MembershipChanged& changed) {
    const auto& [result, added] = changed;
    const auto* change = std::get_if<MembershipChange>(&pending.request.body);
    const Incarnation incarnation =
        change != nullptr && change->add.has_value() ? change->add->incarnation : Incarnation();
    const Member* member = result.membership.Find(added);
    const bool is_added = incarnation == Incarnation()
                              ? added == NodeId()
                              : member != nullptr && member->incarnation == incarnation;
    // Without an entry of its own, a request repeats an addition or has waited for a transfer.
    const bool is_done =
        pending.requested.has_value()
            ? HasRequestedMembers(pending.before.membership, *pending.requested, result.membership)
            : incarnation != Incarnation() || pending.is_deferred;
    if (change == nullptr || !is_added || !is_done) {
      Fail("membership-change", node, "responded to request ", pending.request.id,
           " with the configuration (", ToText(result.membership),
           "), but that is not the requested change of (", ToText(pending.before.membership), ")");
    }
  }

  static void Check(const SimNode& node, const Pending& pending,
                    const LeadershipTransferred& transferred) {
    const auto& [target] = transferred;
    const auto* transfer = std::get_if<TransferLeadership>(&pending.request.body);
    const bool leads = RaftOf(node).role() == Role::kLeader;
    if (transfer == nullptr || (transfer->target != NodeId() && transfer->target != target) ||
        (leads && target != RaftOf(node).config().id)) {
      Fail("leadership-transfer", node, "reported a leadership transfer to node ", target, ", but ",
           transfer == nullptr || (transfer->target != NodeId() && transfer->target != target)
               ? "that transfer was not requested"
               : "is still the leader itself");
    }
  }

  // AuthChecker checks whether the denial is correct.
  static void Check(const SimNode& node, const Pending& pending, const kv::CommandResult& result) {
    if (!std::holds_alternative<Reason>(result) || pending.requested.has_value() ||
        pending.request.credentials == kv::Credentials::Member()) {
      Fail("response-format", node, "responded to membership or transfer request ",
           pending.request.id,
           " with a command result, but that is allowed only to deny a client "
           "permission before the change begins");
    }
  }

  template <class Result>
  static void Check(const SimNode& node, const Pending& pending, const Result&) {
    Fail("response-format", node, "responded to request ", pending.request.id,
         " with data, but it requested a membership change or a leadership transfer");
  }

  std::map<RequestId, Pending> pending_;
  bool transfers_ = false;
  std::uint64_t round_ = 0;
  std::map<NodeId, Learner> learners_;  // in this term and configuration
};

// A learner that is promoted has all that its leader had two election timeouts earlier, by the leader's clock.
class PromotionChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override {
    last_indexes_.clear();
    before_ = RaftOf(node).membership().membership;
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    const Instant long_ago = raft.now() + (Duration() - raft.config().election_timeout * 2);
    if (raft.role() != Role::kLeader) {
      last_indexes_.clear();
    } else if (last_indexes_.empty() || last_indexes_.back().second != raft.log().last_index()) {
      last_indexes_.emplace_back(raft.now(), raft.log().last_index());
    }
    while (last_indexes_.size() > 1 && last_indexes_[1].first <= long_ago) {
      last_indexes_.pop_front();
    }
    if (!effects.membership.has_value()) {
      return;
    }
    const raft::Membership before = std::exchange(before_, raft.membership().membership);
    for (const auto& [id, member] : before_.members) {
      if (!last_indexes_.empty() && last_indexes_.front().first <= long_ago && member.voter &&
          before.Find(id) != nullptr && before.Find(id)->learner && raft.progress(id) != nullptr &&
          raft.progress(id)->match_index() < last_indexes_.front().second) {
        Fail("membership-change", node, "promoted node ", id, " to voter at match index ",
             raft.progress(id)->match_index(), ", but its own log had reached index ",
             last_indexes_.front().second, " two election timeouts earlier");
      }
    }
  }

 private:
  std::deque<std::pair<Instant, Index>> last_indexes_;  // the leader's last index over time
  raft::Membership before_;
};

// Returns the members that `id` is to replace: its predecessor, that one's predecessor, and so on.
std::vector<NodeId> PredecessorsOf(const Membership& membership, NodeId id) {
  std::vector<NodeId> chain;
  while (membership.Find(id = membership.members.at(id).replaces) != nullptr) {
    chain.push_back(id);
  }
  return chain;
}

// No change makes a replacement forget a predecessor, which would then stay as a failed member for ever. Only an
// operator who sets a member's standing cancels what that member was to replace.
class ReplacementChecker : public Checker {
 public:
  using Checker::Checker;

  void RequestArrives(const SimNode&, const Request& request) override {
    if (const auto* change = std::get_if<MembershipChange>(&request.body)) {
      for (const auto& [id, standing] : change->standings) {
        if (standing != Standing::kNone) {
          canceled_.insert(id);
        }
      }
    }
  }

  void StepDone(const SimNode&) override {
    for (const auto& all = judge_.configurations(); checked_ < all.size(); ++checked_) {
      for (const auto& [id, member] : all[checked_].membership.members) {
        if ((member.voter || member.promote) && all[checked_ - 1].membership.Find(id) != nullptr) {
          Check(id, all[checked_ - 1].membership, all[checked_]);
        }
      }
    }
  }

 private:
  void Check(NodeId id, const Membership& before, const raft::MembershipAt& after) const {
    const std::vector<NodeId> remembered = PredecessorsOf(after.membership, id);
    NodeId successor = id;
    for (const NodeId each : PredecessorsOf(before, id)) {
      if (canceled_.contains(std::exchange(successor, each))) {
        return;
      }
      if (StandingOf(after.membership.Find(each)) != Standing::kNone &&
          std::ranges::count(remembered, each) == 0) {
        Fail("membership-change", {when::Executed(after.index)}, id, "was to replace node ", each,
             ", but the configuration at index ", after.index, " (", ToText(after.membership),
             ") neither removes that node nor keeps it to be replaced");
      }
    }
  }

  std::set<NodeId> canceled_;
  std::size_t checked_ = 1;  // the number of committed configurations
};

}  // namespace

void Checkers::AddMemberChangeCheckers() {
  AddToEach<MemberChangeChecker>();
  AddToEach<PromotionChecker>();
  AddToAll<ReplacementChecker>();
}

}  // namespace lockstep::sim
