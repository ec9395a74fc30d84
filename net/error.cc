#include "net/error.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "core/kv/machine/sessions.h"

namespace lockstep::net {
namespace {

Error Certain(ErrorKind kind, std::string text) {
  return {.kind = kind, .certain = true, .text = std::move(text)};
}

}  // namespace

std::string_view Name(ErrorKind kind) {
  switch (kind) {
    case ErrorKind::kNotLeader:
      return "not-leader";
    case ErrorKind::kOverloaded:
      return "overloaded";
    case ErrorKind::kInvalid:
      return "invalid";
    case ErrorKind::kDropped:
      return "dropped";
    case ErrorKind::kUnknown:
      return "unknown";
    case ErrorKind::kNotReady:
      return "not-ready";
    case ErrorKind::kNoSpace:
      return "no-space";
    case ErrorKind::kUnknownSession:
      return "unknown-session";
    case ErrorKind::kAcknowledged:
      return "acknowledged";
    case ErrorKind::kTooManyUnacknowledged:
      return "too-many-unacknowledged";
    case ErrorKind::kTooManySessions:
      return "too-many-sessions";
    case ErrorKind::kUndecodable:
      return "undecodable";
    case ErrorKind::kShuttingDown:
      return "shutting-down";
    case ErrorKind::kUnreachable:
      return "unreachable";
    case ErrorKind::kDeadline:
      return "deadline";
    case ErrorKind::kClosed:
      return "closed";
  }
  CORE_ASSERT(false);
}

Error FromRefusal(const Refusal& refusal, std::string_view leader_address) {
  switch (refusal.kind) {
    case RefusalKind::kNotLeader: {
      Error error = Certain(ErrorKind::kNotLeader, refusal.text);
      error.leader = refusal.leader;
      error.leader_address = leader_address;
      return error;
    }
    case RefusalKind::kOverloaded:
      return Certain(ErrorKind::kOverloaded, refusal.text);
    case RefusalKind::kInvalid:
      return InvalidError(refusal.text, refusal.is_response_too_large
                                            ? ErrorCause::kResponseTooLarge
                                            : ErrorCause::kUnspecified);
    case RefusalKind::kDropped:
      return Certain(ErrorKind::kDropped, refusal.text);
    case RefusalKind::kUnknown:
      return UnknownError(refusal.text);
    case RefusalKind::kNotReady:
      return Certain(ErrorKind::kNotReady, refusal.text);
    case RefusalKind::kNoSpace:
      return Certain(ErrorKind::kNoSpace, refusal.text);
  }
  CORE_ASSERT(false);
}

Error FromCommandError(kv::CommandError error) {
  switch (error) {
    case kv::CommandError::kUnknownSession:
      return Certain(ErrorKind::kUnknownSession, "the session has expired or was never opened");
    case kv::CommandError::kAcknowledged:
      return Certain(ErrorKind::kAcknowledged,
                     "the client has already acknowledged the response to this sequence number");
    case kv::CommandError::kTooManyUnacknowledged:
      return Certain(ErrorKind::kTooManyUnacknowledged,
                     "the session has too many unacknowledged responses");
    case kv::CommandError::kTooManySessions:
      return Certain(ErrorKind::kTooManySessions,
                     absl::StrCat("too many sessions: the limit is ", kv::kSessionsMax,
                                  ", and all are in use; see 'lockstepctl session list'"));
    case kv::CommandError::kUndecodable:
      return Certain(ErrorKind::kUndecodable,
                     "this node's release cannot decode the command: upgrade it");
    case kv::CommandError::kReplyForgotten:
      // A client that hears this had sent the command before, and does not know what came of it.
      return Certain(
          ErrorKind::kAcknowledged,
          "the command was executed by an earlier attempt, and its response is no longer kept");
    case kv::CommandError::kReplyTooLarge:
      return InvalidError(
          absl::StrCat("the response would be too large: its keys and values are limited to ",
                       kv::kReplyBytesMax, " bytes"),
          ErrorCause::kResponseTooLarge);
    case kv::CommandError::kCompacted:
      return InvalidError("the revision has been compacted", ErrorCause::kCompacted);
    case kv::CommandError::kFutureRevision:
      return InvalidError("the revision is a future revision", ErrorCause::kFutureRevision);
    case kv::CommandError::kLeaseNotFound:
      return InvalidError("there is no such lease", ErrorCause::kLeaseNotFound);
    case kv::CommandError::kLeaseExists:
      return InvalidError("there is a lease with this id", ErrorCause::kLeaseExists);
    case kv::CommandError::kKeyNotFound:
      return InvalidError("there is no such key", ErrorCause::kKeyNotFound);
    case kv::CommandError::kNoSpaceAlarm:
      return Certain(ErrorKind::kNoSpace,
                     "a NOSPACE alarm is active: only deletes and reads are served");
    case kv::CommandError::kCorruptAlarm:
      return InvalidError("a CORRUPT alarm is active: only reads are served");
    case kv::CommandError::kNoCredentials:
      return InvalidError(
          "user name is empty: authentication is enabled, and the request has no user",
          ErrorCause::kUnauthenticated);
    case kv::CommandError::kInvalidToken:
    case kv::CommandError::kOldAuthRevision:
      return {.kind = ErrorKind::kNotReady,
              .certain = true,
              .text = std::string(AuthErrorText(error)),
              .cause = ErrorCause::kUnauthenticated};
    case kv::CommandError::kAuthFailed:
      return InvalidError(AuthErrorText(error), ErrorCause::kUnauthenticated);
    case kv::CommandError::kPermissionDenied:
      return InvalidError(AuthErrorText(error), ErrorCause::kPermissionDenied);
    case kv::CommandError::kAuthNotEnabled:
      return InvalidError(AuthErrorText(error), ErrorCause::kAuthNotEnabled);
    default:
      return InvalidError(AuthErrorText(error));
  }
}

std::string_view AuthErrorText(kv::CommandError error) {
  using enum kv::CommandError;
  static constexpr std::pair<kv::CommandError, std::string_view> kTexts[] = {
      {kNoSpaceAlarm, "mvcc: database space exceeded"},
      {kCorruptAlarm, "corrupt cluster"},
      {kNoCredentials, "user name is empty"},
      {kInvalidToken, "invalid auth token"},
      {kOldAuthRevision, "revision of auth store is old"},
      {kPermissionDenied, "permission denied"},
      {kAuthNotEnabled, "authentication is not enabled"},
      {kAuthFailed, "authentication failed, invalid user ID or password"},
      {kUserNameEmpty, "user name is empty"},
      {kUserExists, "user name already exists"},
      {kUserNotFound, "user name not found"},
      {kRoleNameEmpty, "role name is empty"},
      {kRoleExists, "role name already exists"},
      {kRoleNotFound, "role name not found"},
      {kRoleNotGranted, "role is not granted to the user"},
      {kPermissionNotGranted, "permission is not granted to the role"},
      {kRootUserMissing, "root user does not exist"},
      {kRootRoleMissing, "root user does not have root role"},
      {kInvalidAuthChange, "invalid auth management"},
  };
  for (const auto& [known, text] : kTexts) {
    if (known == error) {
      return text;
    }
  }
  return {};
}

Error InvalidError(std::string_view text, ErrorCause cause) {
  return {.kind = ErrorKind::kInvalid, .certain = true, .text = std::string(text), .cause = cause};
}

Error OverloadedError(std::string_view text) {
  return Certain(ErrorKind::kOverloaded, std::string(text));
}

Error ShuttingDownError() { return Certain(ErrorKind::kShuttingDown, "the node is stopping"); }

Error UnknownError(std::string_view text) {
  return {.kind = ErrorKind::kUnknown, .certain = false, .text = std::string(text)};
}

}  // namespace lockstep::net
