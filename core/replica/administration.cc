#include "core/replica/administration.h"

#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace lockstep {
namespace {

// Whether `change` removes `node` and does nothing else.
bool OnlyRemoves(const raft::MembershipChange& change, NodeId node) {
  const std::vector<raft::StandingChange> removal = {{node, raft::Standing::kNone}};
  return !change.add && change.updates.empty() && change.standings == removal;
}

// A node that retries its join after a lost response gets the same response. Returns true if it has responded.
bool RespondIfAdded(RequestId id, Incarnation incarnation, const raft::Node& node,
                    Requests& requests) {
  const raft::MembershipAt& committed = node.committed_membership();
  const NodeId added = raft::FindIncarnation(committed.membership, incarnation);
  if (added == NodeId() || incarnation == Incarnation() || committed.membership.IsJoint()) {
    return false;  // not added, or another change must finish first
  }
  requests.Respond(id, MembershipChanged{.membership = committed, .added = added});
  return true;
}

}  // namespace

void Administration::Change(const Request& request, Instant now, raft::Node& node,
                            Requests& requests) {
  const auto& change = std::get<raft::MembershipChange>(request.body);
  const bool leads = node.role() == raft::Role::kLeader;
  if (leads && change.add && RespondIfAdded(request.id, change.add->incarnation, node, requests)) {
    return;
  }
  if (leads && OnlyRemoves(change, node.config().id) &&
      node.TransferLeadership(NodeId(), now).empty()) {
    transfer_ = PendingTransfer{request.id, request};
    requests.Accept(request.id, request.deadline, AwaitsTransfer{});
    return;
  }
  Propose(request, now, node, requests);
}

void Administration::Propose(const Request& request, Instant now, raft::Node& node,
                             Requests& requests) {
  const auto& change = std::get<raft::MembershipChange>(request.body);
  auto proposed = node.ChangeMembership(change, now);
  if (auto* refusal = std::get_if<raft::MembershipRefusal>(&proposed)) {
    switch (refusal->kind) {
      case raft::MembershipRefusal::Kind::kNotLeader:
        requests.Respond(request.id, NotLeaderRefusal(node.leader()));
        return;
      case raft::MembershipRefusal::Kind::kNotNow:
        requests.Refuse(request.id, Reason::kNotReady, std::move(refusal->text));
        return;
      case raft::MembershipRefusal::Kind::kInvalid:
        requests.Refuse(request.id, Reason::kInvalid, std::move(refusal->text));
        return;
    }
  }
  requests.Accept(request.id, request.deadline,
                  AwaitsMembership{.position = std::get<raft::LogPosition>(proposed),
                                   .added = change.add ? change.add->incarnation : Incarnation()});
}

void Administration::Transfer(const Request& request, Instant now, raft::Node& node,
                              Requests& requests) {
  const NodeId target = std::get<TransferLeadership>(request.body).target;
  if (node.role() != raft::Role::kLeader) {
    requests.Respond(request.id, NotLeaderRefusal(node.leader()));
    return;
  }
  if (target == node.config().id) {
    requests.Respond(request.id, LeadershipTransferred{target});  // a retry succeeds
    return;
  }
  const raft::Member* const member = node.membership().membership.Find(target);
  if (target != NodeId() && (member == nullptr || !member->voter)) {
    requests.Refuse(request.id, Reason::kInvalid,
                    "node " + std::to_string(target.value) + " is not a voter");
    return;
  }
  std::string problem = node.TransferLeadership(target, now);
  if (!problem.empty()) {
    requests.Refuse(request.id, Reason::kNotReady, std::move(problem));
    return;
  }
  transfer_ = PendingTransfer{request.id, std::nullopt};
  requests.Accept(request.id, request.deadline, AwaitsTransfer{});
}

void Administration::TransferEnded(const raft::TransferEnded& ended, Requests& requests) {
  if (!transfer_) {
    return;  // no request started this transfer
  }
  PendingTransfer transfer = *std::exchange(transfer_, std::nullopt);
  if (!requests.IsPending(transfer.request)) {
    return;  // its deadline has passed
  }
  if (!transfer.removal) {
    if (ended.moved) {
      requests.Respond(transfer.request, LeadershipTransferred{ended.target});
    } else {
      requests.Refuse(transfer.request, ended.asked ? Reason::kTimedOut : Reason::kNotReady,
                      ended.why);
    }
  } else if (ended.moved) {
    requests.Respond(
        transfer.request,
        Refusal{.reason = Reason::kNotLeader,
                .leader = ended.target,
                .text = "this node has transferred leadership in order to leave the cluster"});
  } else {
    removal_ = std::move(transfer.removal);
  }
}

void Administration::ProposeOwnRemoval(Instant now, raft::Node& node, Requests& requests) {
  if (!removal_) {
    return;
  }
  const Request request = *std::exchange(removal_, std::nullopt);
  if (requests.Withdraw(request.id)) {
    Propose(request, now, node, requests);
  }
}

}  // namespace lockstep
