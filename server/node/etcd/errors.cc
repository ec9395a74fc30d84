#include "server/node/etcd/errors.h"

#include <string>
#include <variant>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "core/kv/types.h"
#include "core/request.h"
#include "net/error.h"

namespace lockstep::server::etcd {
namespace {

using absl::StatusCode;

constexpr char kErrorPrefix[] = "etcdserver: ";

StatusCode CodeOfAuthError(kv::CommandError error) {
  using enum kv::CommandError;
  switch (error) {
    case kNoSpaceAlarm:
      return StatusCode::kResourceExhausted;
    case kCorruptAlarm:
      return StatusCode::kDataLoss;
    case kInvalidToken:
      return StatusCode::kUnauthenticated;
    case kPermissionDenied:
      return StatusCode::kPermissionDenied;
    case kNoCredentials:
    case kOldAuthRevision:
    case kAuthFailed:
    case kUserNameEmpty:
    case kRoleNameEmpty:
    case kInvalidAuthChange:
      return StatusCode::kInvalidArgument;
    default:
      return StatusCode::kFailedPrecondition;
  }
}

absl::Status ErrorOfRefusal(const Refusal& refusal) {
  switch (refusal.kind) {
    case RefusalKind::kNotLeader:
      if (refusal.is_state_unconfirmed || refusal.is_disk_stalled) {
        return Error(StatusCode::kUnavailable, refusal.text);
      }
      return refusal.leader == NodeId() ? NoLeader()
                                        : Error(StatusCode::kUnavailable, "leader changed");
    case RefusalKind::kDropped:
      return Error(StatusCode::kUnavailable, "leader changed");
    case RefusalKind::kOverloaded:
      return TooManyRequests();
    case RefusalKind::kInvalid:
      return refusal.is_response_too_large ? ResponseTooLarge(refusal.text) : Invalid(refusal.text);
    case RefusalKind::kUnknown:
      return RequestTimedOut();
    case RefusalKind::kNotReady:
      return Error(StatusCode::kFailedPrecondition, "not capable");
    case RefusalKind::kNoSpace:
      return Error(StatusCode::kResourceExhausted, "mvcc: database space exceeded");
  }
  CORE_ASSERT(false);
}

}  // namespace

absl::Status Error(StatusCode code, std::string_view text) {
  return {code, absl::StrCat(kErrorPrefix, std::string(text))};
}

absl::Status Invalid(std::string_view text) { return Error(StatusCode::kInvalidArgument, text); }

absl::Status Compacted() {
  return Error(StatusCode::kOutOfRange, "mvcc: required revision has been compacted");
}

// Clients match on the beginning of this text.
absl::Status ResponseTooLarge(std::string_view limit) {
  return Error(StatusCode::kResourceExhausted,
               absl::StrCat("the answer is too large: ask for less (", std::string(limit), ")"));
}

absl::Status NoLeader() { return Error(StatusCode::kUnavailable, "no leader"); }
absl::Status NoKey() { return Invalid("key is not provided"); }
absl::Status TooManyRequests() {
  return Error(StatusCode::kResourceExhausted, "too many requests");
}
absl::Status ServerStopped() { return Error(StatusCode::kUnavailable, "server stopped"); }
absl::Status RequestTimedOut() { return Error(StatusCode::kUnavailable, "request timed out"); }
absl::Status NotLeader() { return Error(StatusCode::kFailedPrecondition, "not leader"); }

bool IsServerError(const absl::Status& status) {
  return absl::StartsWith(status.message(), kErrorPrefix);
}

rpc::Status ToStatus(const absl::Status& error) {
  return {.code = error.code(), .text = std::string(error.message())};
}

absl::Status ErrorOf(kv::CommandError error) {
  switch (error) {
    case kv::CommandError::kCompacted:
      return Compacted();
    case kv::CommandError::kFutureRevision:
      return Error(StatusCode::kOutOfRange, "mvcc: required revision is a future revision");
    case kv::CommandError::kLeaseNotFound:
      return Error(StatusCode::kNotFound, "requested lease not found");
    case kv::CommandError::kLeaseExists:
      return Error(StatusCode::kFailedPrecondition, "lease already exists");
    case kv::CommandError::kKeyNotFound:
      return Invalid("key not found");
    case kv::CommandError::kReplyTooLarge:
      return ResponseTooLarge(
          absl::StrCat("a transaction returns at most ", kv::kReplyBytesMax, " bytes"));
    case kv::CommandError::kUndecodable:
      return Error(StatusCode::kFailedPrecondition, "not capable");
    case kv::CommandError::kUnknownSession:
    case kv::CommandError::kAcknowledged:
    case kv::CommandError::kTooManyUnacknowledged:
    case kv::CommandError::kTooManySessions:
    case kv::CommandError::kReplyForgotten:
      break;  // this API has no sessions
    default:
      return Error(CodeOfAuthError(error), net::AuthErrorText(error));
  }
  CORE_ASSERT(false);
}

std::optional<absl::Status> ErrorOf(const ReplyResult& reply) {
  if (const auto* unserved = std::get_if<Unserved>(&reply)) {
    return *unserved == Unserved::kQueueFull ? TooManyRequests() : ServerStopped();
  }
  if (const auto* refusal = std::get_if<Refusal>(&reply)) {
    return ErrorOfRefusal(*refusal);
  }
  const auto* command = std::get_if<kv::CommandResult>(&reply);
  const auto* error = command == nullptr ? nullptr : std::get_if<kv::CommandError>(command);
  return error == nullptr ? std::nullopt : std::optional(ErrorOf(*error));
}

}  // namespace lockstep::server::etcd
