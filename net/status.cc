#include "net/status.h"

#include <optional>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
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

constexpr absl::string_view kEtcdPrefix = "etcdserver: ";

struct WireText {
  absl::string_view text;  // a prefix of what follows "etcdserver: "
  ErrorKind kind;
  ErrorCause cause = ErrorCause::kUnspecified;
  // If the native API has the error too, so that both read alike.
  std::optional<kv::CommandError> native = std::nullopt;
};

// etcd gives one code to many errors, so only the texts tell them apart. All but kUnknown are certain.
constexpr WireText kEtcdTexts[] = {
    {"no leader", ErrorKind::kNotLeader},
    {"leader changed", ErrorKind::kNotLeader},
    {"not capable", ErrorKind::kNotReady},
    {"a compaction interrupted this large read", ErrorKind::kOverloaded},
    {"rpc not supported for learner", ErrorKind::kNotReady},
    {"invalid auth token", {}, {}, kv::CommandError::kInvalidToken},
    {"revision of auth store is old", {}, {}, kv::CommandError::kOldAuthRevision},
    {"authentication failed", {}, {}, kv::CommandError::kAuthFailed},
    {"authentication is not enabled", {}, {}, kv::CommandError::kAuthNotEnabled},
    {"user name is empty", {}, {}, kv::CommandError::kNoCredentials},
    {"permission denied", {}, {}, kv::CommandError::kPermissionDenied},
    {"corrupt cluster", {}, {}, kv::CommandError::kCorruptAlarm},
    {"request is too large", ErrorKind::kInvalid, ErrorCause::kRequestTooLarge},
    {"too many operations in txn request", ErrorKind::kInvalid, ErrorCause::kRequestTooLarge},
    {"the answer is too large", ErrorKind::kInvalid, ErrorCause::kResponseTooLarge},
    {"the answer would have", ErrorKind::kInvalid, ErrorCause::kResponseTooLarge},  // release 0.2
    {"mvcc: database space exceeded", ErrorKind::kNoSpace},
    {"too many requests", ErrorKind::kOverloaded},
    {"server stopped", ErrorKind::kUnknown},
    {"request timed out", ErrorKind::kUnknown},
    {"mvcc: required revision has been compacted", {}, {}, kv::CommandError::kCompacted},
    {"mvcc: required revision is a future revision", {}, {}, kv::CommandError::kFutureRevision},
    {"requested lease not found", {}, {}, kv::CommandError::kLeaseNotFound},
    {"lease already exists", {}, {}, kv::CommandError::kLeaseExists},
    {"key not found", {}, {}, kv::CommandError::kKeyNotFound},
};

// gRPC's own error for a message that the server does not read.
bool IsMessageTooLarge(const CallStatus& status) {
  return status.code == absl::StatusCode::kResourceExhausted &&
         absl::StrContains(status.text, "message larger than max");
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
  static_assert(static_cast<int>(ErrorCause::kUnauthenticated) == v1::ErrorDetail::Cause_MAX);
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
  if (absl::StartsWith(text, kEtcdPrefix)) {
    text.erase(0, kEtcdPrefix.size());
    for (const WireText& known : kEtcdTexts) {
      if (!absl::StartsWith(text, known.text)) {
        continue;
      }
      if (known.native) {
        return FromCommandError(*known.native);
      }
      return {.kind = known.kind,
              .certain = known.kind != ErrorKind::kUnknown,
              .text = text,
              .cause = known.cause};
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
  const std::size_t start = absl::string_view(reason).find(kEtcdPrefix);
  if (start == absl::string_view::npos) {
    return InvalidError(reason.empty() ? "the member rejected the watch" : reason);
  }
  return ErrorOfEtcd({.code = absl::StatusCode::kInvalidArgument, .text = reason.substr(start)});
}

}  // namespace lockstep::net
