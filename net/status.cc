#include "net/status.h"

#include <algorithm>
#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "core/assert.h"
#include "net/proto/kv.pb.h"
#include "net/reason.h"

namespace lockstep::net {
namespace {

using Code = absl::StatusCode;
using Wire = v1::ErrorDetail;

constexpr struct KindRow {
  ErrorKind kind;
  std::string_view name;
  Code code;
  std::optional<Wire::Kind> wire = std::nullopt;  // absent for a kind that only clients produce
} kKindRows[] = {
    {ErrorKind::kNotLeader, "not-leader", Code::kUnavailable, Wire::NOT_LEADER},
    {ErrorKind::kOverloaded, "overloaded", Code::kResourceExhausted, Wire::OVERLOADED},
    {ErrorKind::kInvalid, "invalid", Code::kInvalidArgument, Wire::INVALID},
    {ErrorKind::kDropped, "dropped", Code::kAborted, Wire::DROPPED},
    {ErrorKind::kUnknown, "unknown", Code::kUnknown, Wire::UNKNOWN},
    {ErrorKind::kNotReady, "not-ready", Code::kFailedPrecondition, Wire::NOT_READY},
    {ErrorKind::kNoSpace, "no-space", Code::kResourceExhausted, Wire::NO_SPACE},
    {ErrorKind::kUnknownSession, "unknown-session", Code::kFailedPrecondition,
     Wire::UNKNOWN_SESSION},
    {ErrorKind::kAcknowledged, "acknowledged", Code::kFailedPrecondition, Wire::ACKNOWLEDGED},
    {ErrorKind::kTooManyUnacknowledged, "too-many-unacknowledged", Code::kResourceExhausted,
     Wire::TOO_MANY_UNACKNOWLEDGED},
    {ErrorKind::kTooManySessions, "too-many-sessions", Code::kResourceExhausted,
     Wire::TOO_MANY_SESSIONS},
    {ErrorKind::kUndecodable, "undecodable", Code::kUnimplemented, Wire::UNDECODABLE},
    {ErrorKind::kShuttingDown, "shutting-down", Code::kUnavailable, Wire::SHUTTING_DOWN},
    {ErrorKind::kUnreachable, "unreachable", Code::kUnavailable},
    {ErrorKind::kDeadline, "deadline", Code::kDeadlineExceeded},
    {ErrorKind::kClosed, "closed", Code::kCancelled},
};

const KindRow& RowOf(ErrorKind kind) {
  const KindRow* const row = std::ranges::find(kKindRows, kind, &KindRow::kind);
  CORE_ASSERT(row != std::end(kKindRows));
  return *row;
}

// gRPC's own error for a message that the server does not read.
bool IsMessageTooLarge(const CallStatus& status) {
  return status.code == absl::StatusCode::kResourceExhausted &&
         absl::StrContains(status.text, "message larger than max");
}

}  // namespace

std::string_view Name(ErrorKind kind) { return RowOf(kind).name; }

absl::StatusCode CodeOf(ErrorKind kind) { return RowOf(kind).code; }

std::string EncodeDetail(const Error& error) {
  const std::optional<Wire::Kind> kind = RowOf(error.kind).wire;
  CORE_ASSERT(kind.has_value());
  v1::ErrorDetail detail;
  detail.set_kind(*kind);
  detail.set_certain(error.certain);
  detail.set_leader_id(error.leader.value);
  detail.set_leader_address(error.leader_address);
  static_assert(static_cast<int>(ErrorCause::kNotActive) == v1::ErrorDetail::Cause_MAX);
  detail.set_cause(static_cast<v1::ErrorDetail::Cause>(error.cause));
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
  if (IsMessageTooLarge(status)) {
    return InvalidError("the request exceeds the node's size limit: " + error.text,
                        ErrorCause::kRequestTooLarge);
  }
  v1::ErrorDetail detail;
  if (status.detail.empty() || !detail.ParseFromString(status.detail)) {
    if (status.code == absl::StatusCode::kUnimplemented) {
      return {.kind = ErrorKind::kUnreachable,
              .certain = true,
              .text =
                  "the endpoint does not serve this request: it is not a client port, or the node "
                  "is still bootstrapping, runs an earlier release, or is an etcd member",
              .cause = ErrorCause::kUnimplemented};
    }
    return error;
  }
  const KindRow* const row =
      std::ranges::find(kKindRows, std::optional(detail.kind()), &KindRow::wire);
  if (row == std::end(kKindRows)) {
    // What a later version means by it is not known, but what it says of certainty holds.
    error.certain = detail.certain();
    return error;
  }
  error.kind = row->kind;
  error.certain = detail.certain();
  error.leader = {detail.leader_id()};
  error.leader_address = detail.leader_address();
  if (v1::ErrorDetail::Cause_IsValid(detail.cause())) {
    error.cause = static_cast<ErrorCause>(detail.cause());
  }
  return error;
}

Error ErrorOfEtcd(const CallStatus& status) {
  if (!status.was_sent) {
    return ErrorOf(status);
  }
  std::string text = status.text;
  if (absl::StartsWith(text, kEtcdErrorPrefix)) {
    text.erase(0, std::string_view(kEtcdErrorPrefix).size());
    if (const std::optional<Error> known = ParseEtcdError(text)) {
      return *known;
    }
  }
  if (absl::StartsWith(text, "auth: authentication failed")) {  // of a user without a password
    return InvalidError(text, ErrorCause::kUnauthenticated);
  }
  switch (status.code) {
    case absl::StatusCode::kUnimplemented:
      return {.kind = ErrorKind::kUnreachable,
              .certain = true,
              .text =
                  "the endpoint does not serve etcd's API: it is not a client port, or the node is "
                  "still bootstrapping or runs an earlier release",
              .cause = ErrorCause::kUnimplemented};
    case absl::StatusCode::kPermissionDenied:
      return InvalidError(text, ErrorCause::kPermissionDenied);
    case absl::StatusCode::kUnauthenticated:
      return InvalidError(text, ErrorCause::kUnauthenticated);
    case absl::StatusCode::kResourceExhausted:
      return InvalidError(text, IsMessageTooLarge(status) ? ErrorCause::kRequestTooLarge
                                                          : ErrorCause::kUnspecified);
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kNotFound:
    case absl::StatusCode::kAlreadyExists:
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kOutOfRange:
      return InvalidError(text);
    case absl::StatusCode::kDeadlineExceeded:
      return {.kind = ErrorKind::kDeadline, .certain = false, .text = text};
    default:
      return UnknownError(text);
  }
}

Error ErrorOfCancelReason(const std::string& reason) {
  // etcd may put "rpc error: code = ... desc = " before its text.
  const std::size_t start = absl::string_view(reason).find(kEtcdErrorPrefix);
  if (start == absl::string_view::npos) {
    return InvalidError(reason.empty() ? "the member rejected the watch" : reason);
  }
  return ErrorOfEtcd({.code = absl::StatusCode::kInvalidArgument, .text = reason.substr(start)});
}

}  // namespace lockstep::net
