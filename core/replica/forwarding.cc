#include "core/replica/forwarding.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <variant>

#include "core/kv/codec.h"

namespace lockstep {
namespace {

// This exceeds the number of commands whose duplicates can still be in flight.
constexpr std::size_t kSeenMax = 65'536;

bool IsLeaseCall(const raft::Forward& forward) {
  if (forward.query) {
    return true;
  }
  const std::optional<kv::Command> command = kv::DecodeCommand(forward.command.view());
  return command && std::holds_alternative<kv::RenewLease>(*command);
}

}  // namespace

void Forwarding::Enqueue(const Request& request, Bytes command, Requests& requests) {
  requests.Accept(request.id, request.deadline, AwaitsLeader{});
  unsent_.push_back({.request = request.id,
                     .deadline = request.deadline,
                     .command = std::move(command),
                     .waits_for_leader = request.waits_for_leader,
                     .is_idempotent = request.waits_for_leader &&
                                      (std::holds_alternative<kv::RenewLease>(request.body) ||
                                       std::holds_alternative<kv::LogIn>(request.body))});
}

void Forwarding::EnqueueLeaseCall(Request request, LeaseId lease, Requests& requests) {
  const bool is_query = std::holds_alternative<Read>(request.body);
  Enqueue(request,
          is_query ? Bytes() : Bytes(kv::EncodeCommand(kv::RenewLease{lease}, request.credentials)),
          requests);
  unsent_.back().query = is_query ? std::optional(lease) : std::nullopt;
  // A query is retried like any read, but unless it waits for a leader, only while there is one.
  unsent_.back().is_idempotent = unsent_.back().waits_for_leader =
      request.waits_for_leader || is_query;
  has_impatient_query_ = has_impatient_query_ || (is_query && !request.waits_for_leader);
  unsent_.back().lease_call = std::make_unique<Request>(std::move(request));
}

std::optional<Request> Forwarding::TakeLeaseCall(std::uint64_t number, Requests& requests) {
  auto found = (in_flight_.contains(number) ? in_flight_ : late_).extract(number);
  if (found.empty() || found.mapped().lease_call == nullptr ||
      !requests.Withdraw(found.mapped().request)) {
    return std::nullopt;
  }
  return std::move(*found.mapped().lease_call);
}

void Forwarding::SendAndExpire(const raft::Node& node, Requests& requests) {
  UpdateSeenTerm(node);
  if (size() == 0) {
    return;
  }
  const NodeId leader = node.leader();
  const bool has_changed = leader != sent_to_ || node.current_term() != sent_term_;
  if (has_changed && !in_flight_.empty()) {
    for (auto each = in_flight_.begin(); each != in_flight_.end();) {
      const auto next = std::next(each);
      if (each->second.waits_for_leader && !each->second.is_idempotent) {
        late_.insert(in_flight_.extract(each));
      }
      each = next;
    }
    late_until_ = node.now() + node.config().election_timeout / 2;
    RetryOrFail(std::exchange(in_flight_, {}), "the leader has changed", node, requests);
  }
  if (node.now() >= late_until_) {
    RetryOrFail(std::exchange(late_, {}), "the leader has changed", node, requests);
  }
  const Duration timeout = ResponseTimeout(node.config());
  CommandsByNumber timed_out;
  while (!in_flight_.empty() && node.now() >= in_flight_.begin()->second.sent + timeout) {
    timed_out.insert(in_flight_.extract(in_flight_.begin()));
  }
  RetryOrFail(std::move(timed_out), "the leader has not responded", node, requests);
  if (node.now() >= next_repeat_ && leader != unreachable_leader_) {
    RepeatLeaseCalls(node);
  }
  if (has_changed || node.now() >= deferred_until_) {
    unsent_.insert(unsent_.begin(), std::make_move_iterator(deferred_.begin()),
                   std::make_move_iterator(deferred_.end()));
    deferred_.clear();
  }
  if (leader == NodeId() && std::exchange(has_impatient_query_, false)) {
    RefuseImpatientQueries(requests);
  }
  // Frees expired commands once they are more than half of all: no leader may come for long.
  if (size() > 2 * requests.size()) {
    const auto has_expired = [&](const Command& each) { return !requests.IsPending(each.request); };
    std::erase_if(unsent_, has_expired);
    std::erase_if(deferred_, has_expired);
    for (CommandsByNumber* const commands : {&in_flight_, &late_}) {
      std::erase_if(*commands, [&](const auto& each) { return has_expired(each.second); });
    }
  }
  if (!unsent_.empty() && leader != NodeId() && leader != node.config().id &&
      leader != unreachable_leader_) {
    Send(std::exchange(unsent_, {}), node, requests);
  }
}

// They keep their numbers, so that a slow response still counts.
void Forwarding::RepeatLeaseCalls(const raft::Node& node) {
  const Duration timeout = node.config().retransmit_timeout;
  next_repeat_ = Instant::Never();
  for (const auto& [number, command] : in_flight_) {
    if (command.lease_call == nullptr) {
      continue;
    }
    next_repeat_ = node.now() + timeout;
    if (node.now() >= command.sent + timeout) {
      messages_.push_back(node.MakeMessage(sent_to_, sent_term_,
                                           raft::Forward{number, command.command, command.query}));
    }
  }
}

void Forwarding::RefuseImpatientQueries(Requests& requests) {
  for (std::deque<Command>* const queue : {&unsent_, &deferred_}) {
    for (const Command& each : *queue) {
      if (each.query && !each.lease_call->waits_for_leader && requests.IsPending(each.request)) {
        requests.Respond(each.request, NotLeaderRefusal(NodeId()));
      }
    }
  }
}

void Forwarding::UpdateSeenTerm(const raft::Node& node) {
  const bool leads = node.role() == raft::Role::kLeader;
  last_led_at_ = leads ? node.now() : last_led_at_;
  const Term term = leads ? node.current_term()
                    : node.now() < last_led_at_ + node.config().election_timeout ? seen_term_
                                                                                 : Term();
  if (std::exchange(seen_term_, term) != term) {
    seen_.clear();
  }
}

void Forwarding::Send(std::deque<Command> commands, const raft::Node& node,
                      const Requests& requests) {
  sent_to_ = node.leader();
  sent_term_ = node.current_term();
  for (Command& command : commands) {
    if (requests.IsPending(command.request)) {  // else its deadline has passed
      ++number_;
      messages_.push_back(node.MakeMessage(sent_to_, sent_term_,
                                           raft::Forward{number_, command.command, command.query}));
      command.sent = node.now();
      if (command.lease_call != nullptr) {
        next_repeat_ = std::min(next_repeat_, node.now() + node.config().retransmit_timeout);
      }
      in_flight_.emplace(number_, std::move(command));
    }
  }
}

void Forwarding::Defer(Command command, const raft::Node& node) {
  if (deferred_.empty()) {
    deferred_until_ = node.now() + node.config().heartbeat_interval;
  }
  deferred_.push_back(std::move(command));
}

void Forwarding::MessagesLost(NodeId peer, const raft::Node& node, Requests& requests) {
  if (peer == sent_to_) {
    RetryOrFail(std::exchange(in_flight_, {}), "the connection to the leader was lost", node,
                requests);
  }
}

void Forwarding::RetryOrFail(CommandsByNumber commands, const char* why, const raft::Node& node,
                             Requests& requests) {
  for (auto& [number, command] : commands) {
    if (command.is_idempotent) {
      Defer(std::move(command), node);
    } else if (requests.Withdraw(command.request)) {
      requests.Refuse(command.request, Reason::kTimedOut, why);
    }
  }
}

std::vector<Forwarding::Command> Forwarding::TakeQueuedIfLeader(const raft::Node& node,
                                                                Requests& requests) {
  std::vector<Command> own;
  if (unsent_.empty() || node.role() != raft::Role::kLeader || node.is_transferring()) {
    return own;
  }
  for (Command& command : std::exchange(unsent_, {})) {
    if (requests.Withdraw(command.request)) {
      own.push_back(std::move(command));
    }
  }
  return own;
}

void Forwarding::HandleReply(const raft::ForwardReply& reply, const raft::Node& node, Index applied,
                             Requests& requests) {
  auto found = (in_flight_.contains(reply.number) ? in_flight_ : late_).extract(reply.number);
  if (found.empty()) {
    return;
  }
  Command& command = found.mapped();
  const bool was_applied = !reply.refusal && reply.position.index <= applied;
  if ((command.waits_for_leader && reply.refusal == Reason::kNotLeader) ||
      (command.is_idempotent && was_applied)) {
    Defer(std::move(command), node);
    return;
  }
  if (!requests.Withdraw(command.request)) {
    return;  // its deadline has passed
  }
  if (reply.refusal) {
    requests.Respond(
        command.request,
        Refusal{.reason = *reply.refusal, .leader = node.leader(), .text = reply.text});
  } else if (was_applied) {
    requests.Refuse(command.request, Reason::kTimedOut,
                    "the command was applied, but its result did not reach this member");
  } else {
    requests.Accept(command.request, command.deadline, AwaitsEntry{reply.position});
  }
}

bool Forwarding::RecordIfNew(NodeId from, const raft::Forward& command, Term term) {
  if (seen_term_ != term) {
    return false;
  }
  std::pair key(from, command.number);
  if (const auto next = seen_.upper_bound(key); next != seen_.begin()) {
    const auto& [first, run] = *std::prev(next);
    if (first.first == from && command.number <= run.last) {
      return IsLeaseCall(command);  // its response may be lost
    }
    key = first.first == from && command.number == run.last + 1 ? first : key;
  }
  seen_[key] = {command.number, ++seen_count_};
  if (seen_.size() > kSeenMax) {
    std::erase_if(seen_, [this](const auto& each) {
      return each.second.updated + kSeenMax / 2 < seen_count_;
    });
  }
  return true;
}

void Forwarding::Respond(NodeId from, const raft::ForwardReply& reply, const raft::Node& node) {
  if (seen_term_ != Term()) {  // or else the sender has given up
    messages_.push_back(node.MakeMessage(from, seen_term_, reply));
  }
}

void Forwarding::PrependMessages(std::vector<raft::Message>& messages) {
  messages.insert(messages.begin(), std::make_move_iterator(messages_.begin()),
                  std::make_move_iterator(messages_.end()));
  messages_.clear();
}

}  // namespace lockstep
