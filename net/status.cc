#include "net/status.h"

#include <optional>
#include <string>

#include "core/assert.h"
#include "net/proto/kv.pb.h"

namespace lockstep::net {
namespace {

v1::ErrorDetail::Kind Encode(ErrorKind kind) {
  switch (kind) {
    case ErrorKind::kNotLeader:
      return v1::ErrorDetail::NOT_LEADER;
    case ErrorKind::kOverloaded:
      return v1::ErrorDetail::OVERLOADED;
    case ErrorKind::kInvalid:
      return v1::ErrorDetail::INVALID;
    case ErrorKind::kDropped:
      return v1::ErrorDetail::DROPPED;
    case ErrorKind::kUnknown:
      return v1::ErrorDetail::UNKNOWN;
    case ErrorKind::kNotReady:
      return v1::ErrorDetail::NOT_READY;
    case ErrorKind::kNoSpace:
      return v1::ErrorDetail::NO_SPACE;
    case ErrorKind::kUnknownSession:
      return v1::ErrorDetail::UNKNOWN_SESSION;
    case ErrorKind::kAcknowledged:
      return v1::ErrorDetail::ACKNOWLEDGED;
    case ErrorKind::kTooManyUnacknowledged:
      return v1::ErrorDetail::TOO_MANY_UNACKNOWLEDGED;
    case ErrorKind::kTooManySessions:
      return v1::ErrorDetail::TOO_MANY_SESSIONS;
    case ErrorKind::kUndecodable:
      return v1::ErrorDetail::UNDECODABLE;
    case ErrorKind::kShuttingDown:
      return v1::ErrorDetail::SHUTTING_DOWN;
    case ErrorKind::kUnreachable:
    case ErrorKind::kDeadline:
    case ErrorKind::kClosed:
      break;
  }
  CORE_ASSERT(false);  // client-only
}

// Nullopt for a kind that a later version has added.
std::optional<ErrorKind> Decode(v1::ErrorDetail::Kind kind) {
  switch (kind) {
    case v1::ErrorDetail::NOT_LEADER:
      return ErrorKind::kNotLeader;
    case v1::ErrorDetail::OVERLOADED:
      return ErrorKind::kOverloaded;
    case v1::ErrorDetail::INVALID:
      return ErrorKind::kInvalid;
    case v1::ErrorDetail::DROPPED:
      return ErrorKind::kDropped;
    case v1::ErrorDetail::UNKNOWN:
      return ErrorKind::kUnknown;
    case v1::ErrorDetail::NOT_READY:
      return ErrorKind::kNotReady;
    case v1::ErrorDetail::NO_SPACE:
      return ErrorKind::kNoSpace;
    case v1::ErrorDetail::UNKNOWN_SESSION:
      return ErrorKind::kUnknownSession;
    case v1::ErrorDetail::ACKNOWLEDGED:
      return ErrorKind::kAcknowledged;
    case v1::ErrorDetail::TOO_MANY_UNACKNOWLEDGED:
      return ErrorKind::kTooManyUnacknowledged;
    case v1::ErrorDetail::TOO_MANY_SESSIONS:
      return ErrorKind::kTooManySessions;
    case v1::ErrorDetail::UNDECODABLE:
      return ErrorKind::kUndecodable;
    case v1::ErrorDetail::SHUTTING_DOWN:
      return ErrorKind::kShuttingDown;
    default:
      return std::nullopt;
  }
}

}  // namespace

absl::StatusCode CodeOf(ErrorKind kind) {
  switch (kind) {
    case ErrorKind::kNotLeader:
    case ErrorKind::kShuttingDown:
    case ErrorKind::kUnreachable:
      return absl::StatusCode::kUnavailable;
    case ErrorKind::kOverloaded:
    case ErrorKind::kNoSpace:
    case ErrorKind::kTooManyUnacknowledged:
    case ErrorKind::kTooManySessions:
      return absl::StatusCode::kResourceExhausted;
    case ErrorKind::kInvalid:
      return absl::StatusCode::kInvalidArgument;
    case ErrorKind::kDropped:
      return absl::StatusCode::kAborted;
    case ErrorKind::kUnknown:
      return absl::StatusCode::kUnknown;
    case ErrorKind::kNotReady:
    case ErrorKind::kUnknownSession:
    case ErrorKind::kAcknowledged:
      return absl::StatusCode::kFailedPrecondition;
    case ErrorKind::kUndecodable:
      return absl::StatusCode::kUnimplemented;
    case ErrorKind::kDeadline:
      return absl::StatusCode::kDeadlineExceeded;
    case ErrorKind::kClosed:
      return absl::StatusCode::kCancelled;
  }
  CORE_ASSERT(false);
}

std::string EncodeDetail(const Error& error) {
  v1::ErrorDetail detail;
  detail.set_kind(Encode(error.kind));
  detail.set_certain(error.certain);
  detail.set_leader_id(error.leader.value);
  detail.set_leader_address(error.leader_address);
  return detail.SerializeAsString();
}

Error ErrorOf(const CallStatus& status) {
  if (!status.was_sent) {
    return {.kind = ErrorKind::kUnreachable, .certain = true, .text = status.text};
  }
  Error error{.kind = status.code == absl::StatusCode::kDeadlineExceeded ? ErrorKind::kDeadline
                                                                         : ErrorKind::kUnknown,
              .certain = false,
              .text = status.text};
  // What gRPC says for a node that takes no messages of this size, before it reads one.
  if (status.code == absl::StatusCode::kResourceExhausted &&
      error.text.find("message larger than max") != std::string::npos) {
    return {.kind = ErrorKind::kInvalid,
            .certain = true,
            .text = "the request is larger than the node takes: " + error.text};
  }
  v1::ErrorDetail detail;
  if (status.detail.empty() || !detail.ParseFromString(status.detail)) {
    if (status.code == absl::StatusCode::kUnimplemented) {
      return {.kind = ErrorKind::kUnreachable,
              .certain = true,
              .text =
                  "nobody serves this request there: it is not the port for clients, or the node "
                  "runs an earlier release"};
    }
    return error;
  }
  const std::optional<ErrorKind> kind = Decode(detail.kind());
  if (!kind) {
    // What a later version means by it is not known, but what it says of certainty holds.
    error.certain = detail.certain();
    return error;
  }
  error.kind = *kind;
  error.certain = detail.certain();
  error.leader = {detail.leader_id()};
  error.leader_address = detail.leader_address();
  return error;
}

}  // namespace lockstep::net
