#include "net/error.h"

#include <algorithm>
#include <span>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "core/assert.h"
#include "core/kv/machine/sessions.h"
#include "net/reason.h"

namespace lockstep::net {
namespace {

struct ReasonRow {
  Reason reason;
  absl::StatusCode etcd_code;
  std::string_view etcd_text;            // if empty, the detail
  ErrorKind kind = ErrorKind::kInvalid;  // determines the native code (status.cc)
  ErrorCause cause = ErrorCause::kUnspecified;
  std::string_view native_text = {};  // if empty, the detail
};

// If rows have the same etcd text, a client assumes the first. So does DecodeReason() if they have the same kind.
std::span<const ReasonRow> ReasonTable() {
  using Cause = ErrorCause;
  using Code = absl::StatusCode;
  using Kind = ErrorKind;
  static constexpr ReasonRow kRows[] = {
      {Reason::kNotLeader, Code::kUnavailable, "leader changed", Kind::kNotLeader},
      {Reason::kNoLeader, Code::kUnavailable, "no leader", Kind::kNotLeader},
      {Reason::kMemberUnavailable, Code::kUnavailable, "", Kind::kNotLeader},
      {Reason::kStateUnconfirmed, Code::kUnavailable, "", Kind::kNotLeader},
      {Reason::kDiskStalled, Code::kUnavailable, "", Kind::kNotLeader},
      {Reason::kDataInconsistent, Code::kUnavailable, "", Kind::kNotLeader},
      {Reason::kDropped, Code::kUnavailable, "leader changed", Kind::kDropped},
      {Reason::kOverloaded, Code::kResourceExhausted, "too many requests", Kind::kOverloaded},
      {Reason::kQueueFull, Code::kResourceExhausted, "too many requests", Kind::kOverloaded,
       Cause::kUnspecified, "too many requests are queued (queued-requests-max)"},
      {Reason::kInvalid, Code::kInvalidArgument, ""},
      {Reason::kRequestTooLarge, Code::kInvalidArgument, "request is too large", Kind::kInvalid,
       Cause::kRequestTooLarge},
      {Reason::kTooManyOperations, Code::kInvalidArgument, "too many operations in txn request",
       Kind::kInvalid, Cause::kRequestTooLarge},
      {Reason::kResponseTooLarge, Code::kResourceExhausted, "the answer is too large",
       Kind::kInvalid, Cause::kResponseTooLarge},
      {Reason::kReadInterrupted, Code::kUnavailable,
       "a compaction interrupted this large read: repeat it", Kind::kOverloaded},
      {Reason::kNotReady, Code::kFailedPrecondition, "not capable", Kind::kNotReady},
      {Reason::kLearner, Code::kFailedPrecondition, "rpc not supported for learner",
       Kind::kNotReady},
      {Reason::kNoSpace, Code::kResourceExhausted, "mvcc: database space exceeded", Kind::kNoSpace},
      {Reason::kRateLimit, Code::kResourceExhausted, "user limit exceeded: requests-per-second",
       Kind::kOverloaded},
      {Reason::kHistoryLimit, Code::kResourceExhausted,
       "user limit exceeded: bytes of history: wait for a compaction", Kind::kNoSpace},
      {Reason::kTimedOut, Code::kUnavailable, "request timed out", Kind::kUnknown},
      {Reason::kStoppedInFlight, Code::kUnavailable, "server stopped", Kind::kUnknown,
       Cause::kUnspecified, "the node stopped before the outcome was known"},
      {Reason::kStopping, Code::kUnavailable, "server stopped", Kind::kShuttingDown,
       Cause::kUnspecified, "the node is stopping"},
      // etcd's clients repeat a write after most other codes.
      {Reason::kResponseDropped, Code::kDataLoss,
       "the request has succeeded, but its response was dropped: too many responses are unread",
       Kind::kUnknown, Cause::kUnspecified,
       "too many bytes of responses are in flight (answers-bytes-max)"},
      {Reason::kUndecodable, Code::kFailedPrecondition, "not capable", Kind::kUndecodable,
       Cause::kUnspecified, "this node's release cannot decode the command: upgrade it"},
      {Reason::kReplyTooLarge, Code::kResourceExhausted,
       "the answer is too large: ask for less (a transaction returns at most $BYTES bytes)",
       Kind::kInvalid, Cause::kResponseTooLarge,
       "the response would be too large: its keys and values are limited to $BYTES bytes"},
      {Reason::kCompacted, Code::kOutOfRange, "mvcc: required revision has been compacted",
       Kind::kInvalid, Cause::kCompacted, "the revision has been compacted"},
      {Reason::kFutureRevision, Code::kOutOfRange, "mvcc: required revision is a future revision",
       Kind::kInvalid, Cause::kFutureRevision, "the revision is a future revision"},
      {Reason::kLeaseNotFound, Code::kNotFound, "requested lease not found", Kind::kInvalid,
       Cause::kLeaseNotFound, "there is no such lease"},
      {Reason::kLeaseExists, Code::kFailedPrecondition, "lease already exists", Kind::kInvalid,
       Cause::kLeaseExists, "there is a lease with this id"},
      {Reason::kKeyNotFound, Code::kInvalidArgument, "key not found", Kind::kInvalid,
       Cause::kKeyNotFound, "there is no such key"},
      {Reason::kNoSpaceAlarm, Code::kResourceExhausted, "mvcc: database space exceeded",
       Kind::kNoSpace, Cause::kUnspecified,
       "a NOSPACE alarm is active: only deletes and reads are served"},
      {Reason::kCorruptAlarm, Code::kDataLoss, "corrupt cluster", Kind::kInvalid,
       Cause::kUnspecified, "a CORRUPT alarm is active: only reads are served"},
      {Reason::kNoCredentials, Code::kInvalidArgument, "user name is empty", Kind::kInvalid,
       Cause::kUnauthenticated,
       "user name is empty: authentication is enabled, and the request has no user"},
      {Reason::kInvalidToken, Code::kUnauthenticated, "invalid auth token", Kind::kNotReady,
       Cause::kUnauthenticated},
      {Reason::kOldAuthRevision, Code::kInvalidArgument, "revision of auth store is old",
       Kind::kNotReady, Cause::kUnauthenticated},
      {Reason::kPermissionDenied, Code::kPermissionDenied, "permission denied", Kind::kInvalid,
       Cause::kPermissionDenied},
      {Reason::kAuthNotEnabled, Code::kFailedPrecondition, "authentication is not enabled",
       Kind::kInvalid, Cause::kAuthNotEnabled},
      {Reason::kAuthFailed, Code::kInvalidArgument,
       "authentication failed, invalid user ID or password", Kind::kInvalid,
       Cause::kUnauthenticated},
      {Reason::kUserNameEmpty, Code::kInvalidArgument, "user name is empty"},
      {Reason::kUserExists, Code::kFailedPrecondition, "user name already exists"},
      {Reason::kUserNotFound, Code::kFailedPrecondition, "user name not found"},
      {Reason::kRoleNameEmpty, Code::kInvalidArgument, "role name is empty"},
      {Reason::kRoleExists, Code::kFailedPrecondition, "role name already exists"},
      {Reason::kRoleNotFound, Code::kFailedPrecondition, "role name not found"},
      {Reason::kRoleNotGranted, Code::kFailedPrecondition, "role is not granted to the user"},
      {Reason::kPermissionNotGranted, Code::kFailedPrecondition,
       "permission is not granted to the role"},
      {Reason::kRootUserMissing, Code::kFailedPrecondition, "root user does not exist"},
      {Reason::kRootRoleMissing, Code::kFailedPrecondition, "root user does not have root role"},
      {Reason::kInvalidAuthChange, Code::kInvalidArgument, "invalid auth management"},
      {Reason::kNotActive, Code::kUnavailable,
       "this cluster is a standby or is fenced: see 'lockstepctl standby status'", Kind::kNotReady,
       Cause::kNotActive},
      {Reason::kBytesLimit, Code::kResourceExhausted, "user limit exceeded: bytes", Kind::kNoSpace},
      {Reason::kKeysLimit, Code::kResourceExhausted, "user limit exceeded: keys", Kind::kNoSpace},
      {Reason::kLeasesLimit, Code::kResourceExhausted, "user limit exceeded: leases",
       Kind::kNoSpace},
      {Reason::kWatchesLimit, Code::kResourceExhausted, "user limit exceeded: watches",
       Kind::kNoSpace},
      // Only a member's own commands get these two.
      {Reason::kStandbyOutdated, Code::kInternal, "", Kind::kDropped, Cause::kUnspecified,
       "the leader or the standby's state has changed"},
      {Reason::kStandbyMismatch, Code::kInternal, "", Kind::kInvalid, Cause::kUnspecified,
       "a change does not continue the history of its key"},
      // etcd's API has no sessions.
      {Reason::kUnknownSession, Code::kInternal, "", Kind::kUnknownSession, Cause::kUnspecified,
       "the session has expired or was never opened"},
      {Reason::kAcknowledged, Code::kInternal, "", Kind::kAcknowledged, Cause::kUnspecified,
       "the client has already acknowledged the response to this sequence number"},
      {Reason::kReplyForgotten, Code::kInternal, "", Kind::kAcknowledged, Cause::kUnspecified,
       "the command was executed by an earlier attempt, and its response is no longer kept"},
      {Reason::kTooManyUnacknowledged, Code::kInternal, "", Kind::kTooManyUnacknowledged,
       Cause::kUnspecified, "the session has too many unacknowledged responses"},
      {Reason::kTooManySessions, Code::kInternal, "", Kind::kTooManySessions, Cause::kUnspecified,
       "too many sessions: the limit is $SESSIONS, and all are in use; see 'lockstepctl session "
       "list'"},
  };
  return kRows;
}

const ReasonRow& RowOf(Reason reason) {
  const std::span<const ReasonRow> rows = ReasonTable();
  const auto row = std::ranges::find(rows, reason, &ReasonRow::reason);
  CORE_ASSERT(row != rows.end());
  return *row;
}

// Returns a row's text with its limits filled in, or `detail` if the text is empty.
std::string ExpandText(std::string_view text, std::string_view detail) {
  return text.empty() ? std::string(detail)
                      : absl::StrReplaceAll(std::string(text),
                                            {{"$SESSIONS", absl::StrCat(kv::kSessionsMax)},
                                             {"$BYTES", absl::StrCat(kv::kReplyBytesMax)}});
}

}  // namespace

Error NativeError(Reason reason, std::string_view detail) {
  const ReasonRow& row = RowOf(reason);
  return {.kind = row.kind,
          .certain = row.kind != ErrorKind::kUnknown,
          .text = ExpandText(row.native_text, detail),
          .cause = row.cause};
}

absl::Status EtcdError(Reason reason, std::string_view detail) {
  const ReasonRow& row = RowOf(reason);
  std::string text = kEtcdErrorPrefix + ExpandText(row.etcd_text, detail);
  if (reason == Reason::kResponseTooLarge) {
    absl::StrAppend(&text, ": ask for less (", std::string(detail), ")");
  }
  return {row.etcd_code, text};
}

absl::Status EtcdError(const Refusal& refusal) {
  const bool has_no_leader = refusal.reason == Reason::kNotLeader && refusal.leader == NodeId();
  return EtcdError(has_no_leader ? Reason::kNoLeader : refusal.reason, refusal.text);
}

std::optional<Reason> DecodeReason(std::uint32_t reason, std::uint32_t kind) {
  std::optional<Reason> first_of_kind;
  for (const ReasonRow& row : ReasonTable()) {
    if (row.reason < Reason::kNotLeader || row.kind > ErrorKind::kNoSpace ||
        static_cast<std::uint32_t>(row.kind) != kind) {
      continue;
    }
    if (static_cast<std::uint32_t>(row.reason) == reason) {
      return row.reason;
    }
    first_of_kind = first_of_kind.value_or(row.reason);
  }
  return first_of_kind;
}

std::optional<Error> ParseEtcdError(std::string_view text) {
  // One of Lockstep's own texts must be matched too: "the answer is too large". Released servers send nothing else that
  // distinguishes it from other RESOURCE_EXHAUSTED errors, and RangePages() needs the cause to shrink its pages.
  for (const ReasonRow& row : ReasonTable()) {
    if (!row.etcd_text.empty() && text.starts_with(row.etcd_text)) {
      // "server stopped" has several reasons, so the text of one would mislead.
      return row.kind == ErrorKind::kUnknown ? UnknownError(text) : NativeError(row.reason, text);
    }
  }
  return std::nullopt;
}

Error FromRefusal(const Refusal& refusal, std::string_view leader_address) {
  Error error = NativeError(refusal.reason, refusal.text);
  if (error.kind == ErrorKind::kNotLeader) {
    error.leader = refusal.leader;
    error.leader_address = leader_address;
  }
  return error;
}

Error FromRejection(Reason error) { return NativeError(error, AuthErrorText(error)); }

std::string_view AuthErrorText(Reason error) {
  return error >= Reason::kNoSpaceAlarm ? RowOf(error).etcd_text : "";
}

Error InvalidError(std::string_view text, ErrorCause cause) {
  return {.kind = ErrorKind::kInvalid, .certain = true, .text = std::string(text), .cause = cause};
}

Error OverloadedError(std::string_view text) { return NativeError(Reason::kOverloaded, text); }
Error ShuttingDownError() { return NativeError(Reason::kStopping); }
Error UnknownError(std::string_view text) { return NativeError(Reason::kTimedOut, text); }

}  // namespace lockstep::net
