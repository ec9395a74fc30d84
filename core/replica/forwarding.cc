#include "core/replica/forwarding.h"

#include <iterator>
#include <string>
#include <utility>

namespace lockstep {
namespace {

// More than can be on their way twice.
constexpr std::size_t kSeenMax = 65'536;

}  // namespace

void Forwarding::Add(const Request& request, Bytes command, Requests& requests) {
  requests.Accept(request.id, request.deadline, AwaitsLeader{});
  unsent_.push_back({request.id, request.deadline, std::move(command)});
}

void Forwarding::Proceed(const raft::Node& node, Requests& requests) {
  if (!asked_.empty() && (node.leader() != asked_of_ || node.current_term() != asked_in_)) {
    GiveUp("the leader has changed", requests);
  }
  // Frees expired commands once they are more than half of all: no leader may come for long.
  if (size() > 2 * requests.size()) {
    std::erase_if(unsent_, [&](const Command& each) { return !requests.Holds(each.request); });
    std::erase_if(asked_, [&](const auto& each) { return !requests.Holds(each.second.request); });
  }
  if (!seen_.empty() && node.role() != raft::Role::kLeader) {
    seen_.clear();
    seen_in_order_.clear();
  }
  const NodeId leader = node.leader();
  if (unsent_.empty() || leader == NodeId() || leader == node.config().id) {
    return;
  }
  asked_of_ = leader;
  asked_in_ = node.current_term();
  for (Command& command : std::exchange(unsent_, {})) {
    if (!requests.Holds(command.request)) {
      continue;  // its deadline has passed
    }
    ++number_;
    asked_.emplace(number_, Asked{command.request, command.deadline});
    messages_.push_back(
        node.MakeMessage(leader, asked_in_, raft::Forward{number_, std::move(command.command)}));
  }
}

void Forwarding::MessagesLost(NodeId peer, Requests& requests) {
  if (peer == asked_of_) {
    GiveUp("the connection to the leader was lost", requests);
  }
}

void Forwarding::GiveUp(const char* why, Requests& requests) {
  for (const auto& [number, asked] : std::exchange(asked_, {})) {
    if (requests.Withdraw(asked.request)) {
      requests.Refuse(asked.request, RefusalKind::kUnknown, why);
    }
  }
}

std::vector<Forwarding::Command> Forwarding::TakeOwn(const raft::Node& node, Requests& requests) {
  std::vector<Command> own;
  if (unsent_.empty() || node.role() != raft::Role::kLeader) {
    return own;
  }
  for (Command& command : std::exchange(unsent_, {})) {
    if (requests.Withdraw(command.request)) {
      own.push_back(std::move(command));
    }
  }
  return own;
}

void Forwarding::Learned(const raft::ForwardReply& reply, NodeId leader, Index applied,
                         Requests& requests) {
  const auto found = asked_.find(reply.number);
  if (found == asked_.end()) {
    return;
  }
  const Asked asked = found->second;
  asked_.erase(found);
  if (!requests.Withdraw(asked.request)) {
    return;  // its deadline has passed
  }
  if (reply.refusal != 0) {
    requests.Answer(asked.request, Refusal{.kind = static_cast<RefusalKind>(reply.refusal),
                                           .leader = leader,
                                           .text = reply.text});
  } else if (reply.position.index <= applied) {
    requests.Refuse(asked.request, RefusalKind::kUnknown,
                    "the command was applied before word of it came");
  } else {
    requests.Accept(asked.request, asked.deadline, AwaitsEntry{reply.position});
  }
}

bool Forwarding::IsNew(NodeId from, const raft::Forward& command, Term term) {
  if (seen_in_ != term) {
    seen_in_ = term;
    seen_.clear();
    seen_in_order_.clear();
  }
  const std::pair key(from, command.number);
  if (!seen_.insert(key).second) {
    return false;
  }
  seen_in_order_.push_back(key);
  if (seen_in_order_.size() > kSeenMax) {
    seen_.erase(seen_in_order_.front());
    seen_in_order_.pop_front();
  }
  return true;
}

void Forwarding::Answer(NodeId from, const raft::ForwardReply& reply, const raft::Node& node) {
  messages_.push_back(node.MakeMessage(from, node.current_term(), reply));
}

void Forwarding::AddTo(std::vector<raft::Message>& messages) {
  if (messages_.empty()) {
    return;
  }
  std::vector<raft::Message> all = std::exchange(messages_, {});
  all.insert(all.end(), std::make_move_iterator(messages.begin()),
             std::make_move_iterator(messages.end()));
  messages = std::move(all);
}

}  // namespace lockstep
