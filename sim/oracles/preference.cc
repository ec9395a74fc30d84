#include "sim/oracles/preference.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"
#include "sim/oracles/majorities.h"

namespace lockstep::sim {
namespace {

// In election timeouts, and half of what the core promises: how long a leader waits until it gives
// way once more, and until somebody is preferred again who could not lead.
constexpr int kPause = 5;
constexpr int kLongPause = 30;

std::uint32_t PriorityOf(NodeId node, const raft::Membership& membership) {
  const raft::Member* member = membership.Find(node);
  return member == nullptr ? 0 : member->priority;
}

std::string NodeText(NodeId node) { return "node " + std::to_string(node.value); }

}  // namespace

bool Prefers(const raft::Membership& membership, NodeId node, NodeId other) {
  return PriorityOf(node, membership) > PriorityOf(other, membership);
}

void Preference::Now(Instant now) { latest_ = std::max(latest_, now); }

void Preference::Follows(NodeId leader, const raft::MembershipAt& membership) {
  if (membership.index != membership_) {
    membership_ = membership.index;
    lost_.clear();  // priorities may be others
  }
  if (leader == NodeId() || leader == leader_) {
    return;
  }
  if (Prefers(membership.membership, leader_, leader)) {
    lost_[leader_] = latest_;
  }
  leader_ = leader;
}

void Preference::Began(Term term, const Successor& successor) {
  if (std::exchange(is_asked_, false)) {
    return;
  }
  const auto fail = [&](const std::string& why) {
    throw Violation("leaders give way to who can lead",
                    absl::StrCat(NodeText(node_), " began an automatic leadership transfer to ",
                                 NodeText(successor.node), " in term ", term.value, ", but ", why),
                    {{.kind = Evidence::Kind::kLed, .node = node_, .term = term}});
  };
  if (!successor.has_all) {
    fail("that node lacks committed entries");
  }
  if (successor.is_short) {
    fail("that node has reported low disk space");
  }
  if (!successor.is_preferred && had_plenty_) {
    fail("that node has no higher priority and the leader's own disk has space");
  }
  if (term == term_ && latest_ < gave_way_ + election_timeout_ * kPause) {
    fail(absl::StrCat("must wait ", kPause, " election timeouts after its previous attempt ",
                      (latest_ - gave_way_).ns / 1'000'000, " ms ago"));
  }
  const auto lost = lost_.find(successor.node);
  if (!said_short_ && lost != lost_.end() &&
      latest_ < lost->second + election_timeout_ * kLongPause) {
    fail(absl::StrCat("must wait ", kLongPause,
                      " election timeouts after that node lost leadership ",
                      (latest_ - lost->second).ns / 1'000'000, " ms ago"));
  }
  term_ = term;
  gave_way_ = latest_;
}

void Preference::Sends(const raft::RequestVote& request, const raft::Membership& membership) {
  if (!request.pre_vote) {
    return;
  }
  if (request.last_log == raft::LogPosition()) {
    asked_at_ = latest_;  // for a sign of life
    return;
  }
  // A node that was paused asks, hears answers to an earlier question, and sends it all at one moment.
  const std::string lacks = LacksMajority(membership, [this](NodeId voter) {
    const auto answer = answered_.find(voter);
    return voter == node_ || (answer != answered_.end() && answer->second >= asked_at_);
  });
  if (!lacks.empty()) {
    throw Violation("leaders give way to who can lead",
                    absl::StrCat(NodeText(node_),
                                 " requested leadership for its priority, but had heard from only ",
                                 lacks, ", which is no majority"),
                    {{.kind = Evidence::Kind::kSent, .node = node_}});
  }
}

}  // namespace lockstep::sim
