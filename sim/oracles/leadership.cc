#include "sim/oracles/leadership.h"

#include <algorithm>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/raft/node.h"
#include "core/raft/progress.h"
#include "sim/base/violation.h"
#include "sim/machine/node.h"
#include "sim/oracles/majorities.h"

namespace lockstep::sim {
namespace {

std::string Name(NodeId node) { return "node " + std::to_string(node.value); }

[[noreturn]] void Fail(const char* property, const raft::Node& leader, const std::string& what) {
  throw Violation(
      property,
      absl::StrCat(Name(leader.config().id), ", the leader of term ", leader.current_term().value,
                   ", ", what),
      {{.kind = Evidence::Kind::kLed, .node = leader.config().id, .term = leader.current_term()}});
}

// By the promises that it has itself, counted without the core's own arithmetic.
void CheckLease(SimNode& node, SimTime now) {
  const raft::Node& raft = node.replica().node();
  const Instant local = node.clock().Read(now);
  if (!raft.config().lease_reads || raft.transfer_voids_lease() ||
      raft.log().TermAt(raft.commit_index()) != raft.current_term() || raft.LeaseEnd() > local) {
    return;
  }
  // All promises are void once its clock goes back. A leader that needs none has no lease then
  // either.
  bool is_promised = false;
  const auto has_promised = [&](NodeId id) {
    const raft::Progress* progress = raft.progress(id);
    const bool has = progress != nullptr && progress->promised_until() > local;
    is_promised |= has;
    return has || id == node.id();
  };
  if (LacksMajority(raft.membership().membership, has_promised).empty() && is_promised) {
    Fail("a majority's promises are a lease", raft,
         "holds no leader lease, but a majority of voters has granted one that has not expired");
  }
}

}  // namespace

void Leadership::Look(SimNode& node, const std::vector<std::unique_ptr<SimNode>>& nodes,
                      const ClockBounds& clocks, SimTime now) {
  const Replica& replica = node.replica();
  const raft::Node& raft = replica.node();
  Leader& leader = leaders_[node.id().value - 1];
  const Instant local = node.clock().Read(now);
  const bool is_behind = local < leader.shown;
  leader.shown = std::max(leader.shown, local);
  if (raft.role() != raft::Role::kLeader || node.paused()) {
    leader.leads = false;
    leader.session_times.Pass();
    return;
  }
  if (!leader.leads || leader.term != raft.current_term()) {
    leader.leads = true;
    leader.term = raft.current_term();
    leader.wronged.clear();
    leader.went_back = false;
  }
  leader.went_back |= is_behind;
  if (!clocks.LeasesHold()) {
    leader.session_times.Pass();
    return;
  }
  if (leader.went_back) {
    leader.session_times.Pass();  // it has measured too little, or too much
  } else {
    leader.session_times.Leads(replica, raft.config(), now);
  }
  CheckLease(node, now);
  for (const std::unique_ptr<SimNode>& other : nodes) {
    const raft::Progress* progress = raft.progress(other->id());
    const bool is_wronged = progress != nullptr && progress->short_of_space() && other->running() &&
                            !other->paused() && other->replica().node().leader() == node.id() &&
                            !other->replica().GetStatus(Instant{}).short_of_space;
    if (!is_wronged) {
      leader.wronged.erase(other->id());
      continue;
    }
    Leader::Wronged& wronged =
        leader.wronged.try_emplace(other->id(), Leader::Wronged{now, {}}).first->second;
    // What it said before may have come late.
    if (!wronged.long_ago && now > wronged.since + raft.config().election_timeout * 10) {
      wronged.long_ago = leader.shown;
    }
    if (wronged.long_ago && progress->last_contact() > *wronged.long_ago) {
      Fail("data is taken where there is space", raft,
           absl::StrCat("treats the disk of ", Name(other->id()),
                        " as full, but that node has had free space for ",
                        (now - wronged.since).ns / 1'000'000, " ms"));
    }
  }
}

void Leadership::CheckAnswer(NodeId node, const Reply& reply) {
  const auto* changed = std::get_if<MembershipChanged>(&reply.result);
  if (changed != nullptr && changed->membership.membership.IsJoint()) {
    throw Violation(
        "changes of members are over when they are said to be",
        absl::StrCat(Name(node),
                     " reported a membership change as complete, but the configuration at index ",
                     changed->membership.index.value, " is still joint"),
        {{.kind = Evidence::Kind::kAnswered, .node = node}});
  }
}

}  // namespace lockstep::sim
