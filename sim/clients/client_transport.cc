#include "sim/clients/client_transport.h"

#include <string>
#include <type_traits>
#include <utility>

#include "sim/base/violation.h"

namespace lockstep::sim {

ClientTransport::ClientTransport(Scheduler& scheduler, Network& network, Judge& judge, Trace& trace,
                                 story::Teller& story,
                                 std::function<bool(NodeId, Request, Duration)> submit)
    : scheduler_(scheduler),
      network_(network),
      judge_(judge),
      trace_(trace),
      story_(story),
      submit_(std::move(submit)) {}

void ClientTransport::Send(const Sender& sender, NodeId target, const Body& body, Duration timeout,
                           bool forwards) {
  last_request_ = last_request_.Next();
  Request request{.id = last_request_, .deadline = {}, .body = {}, .forwards = forwards};
  Attempt attempt{.client = sender.client,
                  .task = sender.task,
                  .timeout = timeout,
                  .command = {},
                  .is_read = false};
  std::visit(
      [&](const auto& asked) {
        request.body = asked;
        if constexpr (std::is_same_v<std::decay_t<decltype(asked)>, Read>) {
          attempt.is_read = true;
        } else {
          attempt.command = asked;
        }
      },
      body);
  attempts_.emplace(request.id, std::move(attempt));

  story_.Requested(sender.client, target, request, sender.operation, sender.call);
  const std::optional<Duration> transit = network_.ClientTransit(sender.client);
  if (transit.has_value()) {
    const std::uint64_t slot = Hold({.id = last_request_,
                                     .request = std::move(request),
                                     .answer = {.from = target, .result = {}}});
    scheduler_.After(*transit, EventKind::kRequest, static_cast<std::uint16_t>(target.value), 0,
                     slot);
  } else {
    story_.RequestLost(sender.client, target, request.id, false);
  }
}

void ClientTransport::ArriveAtNode(const Event& event) {
  InTransit arrived = Release(event.payload);
  const NodeId node = arrived.answer.from;
  trace_.Add(arrived.id.value);
  const Attempt& attempt = attempts_.at(arrived.id);
  story_.Arrived(attempt.client, node, arrived.id);
  if (!submit_(node, std::move(arrived.request), attempt.timeout)) {
    // Nobody listens there: the connection is refused, and the request has certainly done nothing.
    Answer(node,
           Reply{.id = arrived.id,
                 .result = Refusal{
                     .kind = RefusalKind::kNotLeader, .leader = {}, .text = "connection refused"}});
  }
}

void ClientTransport::Answer(NodeId node, Reply reply) {
  const auto found = attempts_.find(reply.id);
  if (found == attempts_.end()) {
    throw Violation("each request is answered once",
                    "node " + std::to_string(node.value) + " has answered request " +
                        std::to_string(reply.id.value) + " again, or nobody sent it",
                    {{.kind = Evidence::Kind::kAnswered, .node = node}});
  }
  const Attempt attempt = std::move(found->second);
  attempts_.erase(found);
  story_.Answered(attempt.client, node, reply);
  const auto* read = std::get_if<ReadResult>(&reply.result);
  const auto* result = std::get_if<kv::CommandResult>(&reply.result);
  // What a read asks for may be gone: the judge has looked at that.
  const bool is_refused_read =
      attempt.is_read && result != nullptr && std::holds_alternative<kv::CommandError>(*result);
  if ((result != nullptr && attempt.is_read && !is_refused_read) ||
      (read != nullptr && !attempt.is_read)) {
    throw Violation("answers fit their requests",
                    attempt.is_read ? "a read was answered with a command's result"
                                    : "a command was answered with a read's result",
                    {{.kind = Evidence::Kind::kAnswered, .node = node}});
  }
  if (result != nullptr && !is_refused_read) {
    judge_.Answered(node, attempt.command, *result);
  }
  const bool linearizable =
      read == nullptr || read->path != ReadPath::kLease || judge_.clocks().LeasesHold();
  const std::optional<Duration> transit = network_.ClientTransit(attempt.client);
  if (transit.has_value()) {
    const std::uint64_t slot = Hold({.id = reply.id,
                                     .request = {},
                                     .answer = {.from = node,
                                                .task = attempt.task,
                                                .result = std::move(reply.result),
                                                .linearizable = linearizable}});
    scheduler_.After(*transit, EventKind::kReply, static_cast<std::uint16_t>(attempt.client), 0,
                     slot);
  } else {
    story_.RequestLost(attempt.client, node, reply.id, true);
  }
}

ClientTransport::Arrived ClientTransport::ArriveAtClient(const Event& event) {
  InTransit arrived = Release(event.payload);
  story_.Replied(event.target, arrived.answer.from, arrived.id);
  return std::move(arrived.answer);
}

std::uint64_t ClientTransport::Hold(InTransit in_transit) {
  if (free_slots_.empty()) {
    slots_.push_back(std::move(in_transit));
    return slots_.size() - 1;
  }
  const std::uint64_t slot = free_slots_.back();
  free_slots_.pop_back();
  slots_[slot] = std::move(in_transit);
  return slot;
}

ClientTransport::InTransit ClientTransport::Release(std::uint64_t slot) {
  free_slots_.push_back(slot);
  return std::move(slots_[slot]);
}

}  // namespace lockstep::sim
