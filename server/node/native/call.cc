#include "server/node/native/call.h"

#include <variant>

#include "absl/strings/str_cat.h"
#include "net/status.h"

namespace lockstep::server {
namespace {

net::Error ErrorOfUnserved(Unserved why) {
  switch (why) {
    case Unserved::kQueueFull:
      return net::OverloadedError("too many requests are queued (queued-requests-max)");
    case Unserved::kStopping:
      return net::ShuttingDownError();
    case Unserved::kOutcomeUnknown:
      return net::UnknownError("the node stopped before the outcome was known");
  }
  return net::UnknownError("the node gave no reason");
}

}  // namespace

Instant DeadlineOf(const rpc::Call& call) {
  return call.deadline == Instant::Never() ? call.began + kDefaultTimeout : call.deadline;
}

std::optional<net::Error> ErrorOf(const ServiceContext& node, const ReplyResult& reply) {
  if (const auto* unserved = std::get_if<Unserved>(&reply)) {
    return ErrorOfUnserved(*unserved);
  }
  if (const auto* refusal = std::get_if<Refusal>(&reply)) {
    net::Error error = net::FromRefusal(*refusal, node.directory->ClientAddressOf(refusal->leader));
    if (error.kind == net::ErrorKind::kNotLeader && !error.leader_address.empty()) {
      // Some clients see only the text.
      absl::StrAppend(&error.text, ": node ", error.leader.value, " is the leader, at ",
                      error.leader_address);
    }
    return error;
  }
  const auto* command = std::get_if<kv::CommandResult>(&reply);
  const auto* error = command == nullptr ? nullptr : std::get_if<kv::CommandError>(command);
  return error == nullptr ? std::nullopt : std::optional(net::FromCommandError(*error));
}

rpc::Status StatusOf(const net::Error& error) {
  return {.code = error.cause == net::ErrorCause::kPermissionDenied
                      ? absl::StatusCode::kPermissionDenied
                  : error.cause == net::ErrorCause::kUnauthenticated
                      ? absl::StatusCode::kUnauthenticated
                      : net::CodeOf(error.kind),
          .text = error.text,
          .detail_name = net::kErrorMetadataKey,
          .detail = net::EncodeDetail(error),
          .is_redirect = error.kind == net::ErrorKind::kNotLeader && error.leader != NodeId()};
}

net::Error SequenceReusedError() {
  return net::InvalidError(
      "session.sequence was already used for another request; use the next one");
}

void NodeCall::Succeed(const google::protobuf::MessageLite& response) {
  SetMessage(response);
  Count();
}

void NodeCall::Fail(const net::Error& error) {
  status = StatusOf(error);
  // The client and the node time out at the same moment. The code must not depend on which is first.
  if (node->Now() >= deadline) {
    status.code = absl::StatusCode::kDeadlineExceeded;
  }
  Count();
}

void NodeCall::Count() { node->metrics->CountRequest(method, status.code, node->Now() - began); }

}  // namespace lockstep::server
