#include "sim/check/api/errors.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "core/request.h"
#include "net/proto/kv.pb.h"

namespace lockstep::sim {
namespace {

using absl::StatusCode;
using Detail = v1::ErrorDetail;

struct ErrorRow {
  ApiError error;
  // In etcd's API. The text follows kServerPrefix unless it begins with '!'. A final '*' stands for any rest.
  StatusCode code;
  std::string_view text;
  // In lockstep.v1.
  Detail::Kind kind = Detail::INVALID;
  Detail::Cause cause = Detail::CAUSE_UNSPECIFIED;
};

constexpr std::string_view kServerPrefix = "etcdserver: ";

// clang-format off
constexpr ErrorRow kErrorRows[] = {
    {ApiError::kTimedOut, StatusCode::kUnavailable, "request timed out", Detail::UNKNOWN},
    {ApiError::kTimedOut, StatusCode::kUnavailable, "request timed out, possibly due to connection lost", Detail::UNKNOWN},
    {ApiError::kStopped, StatusCode::kUnavailable, "server stopped", Detail::SHUTTING_DOWN},
    {ApiError::kResponseDropped, StatusCode::kDataLoss, "the request has succeeded, but its response was dropped: too many responses are unread", Detail::UNKNOWN},
    {ApiError::kNoLeader, StatusCode::kUnavailable, "no leader", Detail::NOT_LEADER},
    {ApiError::kNoLeader, StatusCode::kUnavailable, "leader changed", Detail::DROPPED},
    {ApiError::kNoLeader, StatusCode::kUnavailable, "unhealthy cluster", Detail::NOT_LEADER},
    {ApiError::kStateUnconfirmed, StatusCode::kUnavailable, lockstep::kStateUnconfirmed, Detail::NOT_LEADER},
    {ApiError::kDiskStalled, StatusCode::kUnavailable, lockstep::kDiskStalled, Detail::NOT_LEADER},
    {ApiError::kTooManyRequests, StatusCode::kResourceExhausted, "too many requests", Detail::OVERLOADED},
    {ApiError::kTooManyRequests, StatusCode::kUnavailable, "too many requests: log in again", Detail::OVERLOADED},
    {ApiError::kNotCapable, StatusCode::kFailedPrecondition, "not capable", Detail::NOT_READY},
    {ApiError::kNotActive, StatusCode::kUnavailable, "this cluster is a standby or is fenced: see 'lockstepctl standby status'", Detail::NOT_READY, Detail::NOT_ACTIVE},
    {ApiError::kResponseTooLarge, StatusCode::kResourceExhausted, "the answer is too large: ask for less*", Detail::INVALID, Detail::RESPONSE_TOO_LARGE},
    {ApiError::kNoSpace, StatusCode::kResourceExhausted, "mvcc: database space exceeded", Detail::NO_SPACE},
    {ApiError::kNoSpace, StatusCode::kResourceExhausted, "no space to defragment*", Detail::NO_SPACE},
    {ApiError::kInvalid, StatusCode::kInvalidArgument, ""},
    {ApiError::kMalformed, StatusCode::kInternal, "!invalid request message for this method"},
    {ApiError::kMalformed, StatusCode::kInternal, "!not a HealthCheckRequest"},
    {ApiError::kMalformed, StatusCode::kInternal, "!expected exactly one request message"},
    {ApiError::kReadInterrupted, StatusCode::kUnavailable, "a compaction interrupted this large read: repeat it", Detail::OVERLOADED},
    {ApiError::kEmptyKey, StatusCode::kInvalidArgument, "key is not provided"},
    {ApiError::kKeyTooLong, StatusCode::kInvalidArgument, "the key has *"},
    {ApiError::kKeyTooLong, StatusCode::kInvalidArgument, "the range's end has *"},
    {ApiError::kInvalidSort, StatusCode::kInvalidArgument, "invalid sort option"},
    {ApiError::kSortedStream, StatusCode::kUnimplemented, "!RangeStream does not support custom sort orders"},
    {ApiError::kFilteredStream, StatusCode::kUnimplemented, "!RangeStream does not support revision filters"},
    {ApiError::kValueProvided, StatusCode::kInvalidArgument, "value is provided"},
    {ApiError::kLeaseProvided, StatusCode::kInvalidArgument, "lease is provided"},
    {ApiError::kTooManyOperations, StatusCode::kInvalidArgument, "too many operations in txn request", Detail::INVALID, Detail::REQUEST_TOO_LARGE},
    {ApiError::kDuplicateKey, StatusCode::kInvalidArgument, "duplicate key given in txn request"},
    {ApiError::kKeyNotFound, StatusCode::kInvalidArgument, "key not found", Detail::INVALID, Detail::KEY_NOT_FOUND},
    {ApiError::kCompacted, StatusCode::kOutOfRange, "mvcc: required revision has been compacted", Detail::INVALID, Detail::COMPACTED},
    {ApiError::kFutureRevision, StatusCode::kOutOfRange, "mvcc: required revision is a future revision", Detail::INVALID, Detail::FUTURE_REVISION},
    {ApiError::kLeaseNotFound, StatusCode::kNotFound, "requested lease not found", Detail::INVALID, Detail::LEASE_NOT_FOUND},
    {ApiError::kLeaseExists, StatusCode::kFailedPrecondition, "lease already exists", Detail::INVALID, Detail::LEASE_EXISTS},
    {ApiError::kLeaseTtlTooLarge, StatusCode::kOutOfRange, "too large lease TTL"},
    {ApiError::kUnknownSession, StatusCode::kFailedPrecondition, "", Detail::UNKNOWN_SESSION},
    {ApiError::kSessionExpired, StatusCode::kUnknown, "!mutex: session is expired"},
    {ApiError::kNotElected, StatusCode::kUnknown, "!election: not leader"},
    {ApiError::kNoElectionLeader, StatusCode::kUnknown, "!election: no leader"},
    {ApiError::kNoLeaderKey, StatusCode::kUnknown, "!\"leader\" field must be provided"},
    {ApiError::kCorruptAlarm, StatusCode::kDataLoss, "corrupt cluster"},
    {ApiError::kNoCredentials, StatusCode::kInvalidArgument, "user name is empty", Detail::INVALID, Detail::UNAUTHENTICATED},
    {ApiError::kInvalidToken, StatusCode::kUnauthenticated, "invalid auth token", Detail::NOT_READY, Detail::UNAUTHENTICATED},
    {ApiError::kOldAuthRevision, StatusCode::kInvalidArgument, "revision of auth store is old", Detail::NOT_READY, Detail::UNAUTHENTICATED},
    {ApiError::kPermissionDenied, StatusCode::kPermissionDenied, "permission denied", Detail::INVALID, Detail::PERMISSION_DENIED},
    {ApiError::kAuthNotEnabled, StatusCode::kFailedPrecondition, "authentication is not enabled"},
    {ApiError::kAuthFailed, StatusCode::kInvalidArgument, "authentication failed, invalid user ID or password"},
    {ApiError::kUserNameEmpty, StatusCode::kInvalidArgument, "user name is empty"},
    {ApiError::kUserExists, StatusCode::kFailedPrecondition, "user name already exists"},
    {ApiError::kUserNotFound, StatusCode::kFailedPrecondition, "user name not found"},
    {ApiError::kRoleNameEmpty, StatusCode::kInvalidArgument, "role name is empty"},
    {ApiError::kRoleExists, StatusCode::kFailedPrecondition, "role name already exists"},
    {ApiError::kRoleNotFound, StatusCode::kFailedPrecondition, "role name not found"},
    {ApiError::kRoleNotGranted, StatusCode::kFailedPrecondition, "role is not granted to the user"},
    {ApiError::kPermissionNotGranted, StatusCode::kFailedPrecondition, "permission is not granted to the role"},
    {ApiError::kRootUserMissing, StatusCode::kFailedPrecondition, "root user does not exist"},
    {ApiError::kRootRoleMissing, StatusCode::kFailedPrecondition, "root user does not have root role"},
    {ApiError::kInvalidAuthChange, StatusCode::kInvalidArgument, "invalid auth management"},
    {ApiError::kNoPermissionGiven, StatusCode::kInvalidArgument, "permission not given"},
    {ApiError::kNoPassword, StatusCode::kUnknown, "!auth: authentication failed, password was given for no password user"},
    {ApiError::kVersionFormat, StatusCode::kInvalidArgument, "wrong downgrade target version format"},
    {ApiError::kWrongVersion, StatusCode::kInvalidArgument, "invalid downgrade target version"},
    {ApiError::kNoDowngrade, StatusCode::kUnimplemented, "downgrade is not supported*"},
    {ApiError::kNotLeader, StatusCode::kFailedPrecondition, "not leader", Detail::NOT_LEADER},
    {ApiError::kBadTransferee, StatusCode::kFailedPrecondition, "bad leader transferee"},
    {ApiError::kMemberNotFound, StatusCode::kNotFound, "member not found"},
    {ApiError::kInvalidUrls, StatusCode::kInvalidArgument, "given member URLs are invalid"},
};
// clang-format on

bool HasEtcdText(const ErrorRow& row, std::string_view text) {
  std::string_view expected = row.text;
  if (expected.starts_with('!')) {
    return text == expected.substr(1);
  }
  if (!text.starts_with(kServerPrefix)) {
    return false;
  }
  text.remove_prefix(kServerPrefix.size());
  return expected.ends_with('*') ? text.starts_with(expected.substr(0, expected.size() - 1))
                                 : text == expected;
}

StatusCode NativeCodeOf(const ErrorRow& row) {
  if (IsDenial(row.error)) {
    return row.cause == Detail::UNAUTHENTICATED ? StatusCode::kUnauthenticated : row.code;
  }
  return row.kind == Detail::INVALID      ? StatusCode::kInvalidArgument
         : row.kind == Detail::UNKNOWN    ? StatusCode::kUnknown
         : row.kind == Detail::DROPPED    ? StatusCode::kAborted
         : row.kind == Detail::NOT_LEADER ? StatusCode::kUnavailable
         : row.kind == Detail::NOT_READY  ? StatusCode::kFailedPrecondition
         : row.kind == Detail::OVERLOADED ? StatusCode::kResourceExhausted
                                          : row.code;
}

bool IsNativeForm(const ErrorRow& row, const net::CallStatus& status, const Detail& detail) {
  const bool names_leader = detail.leader_id() != 0 || !detail.leader_address().empty();
  return detail.kind() == row.kind && detail.cause() == row.cause &&
         status.code == NativeCodeOf(row) && detail.certain() == (row.kind != Detail::UNKNOWN) &&
         !status.text.empty() && (!names_leader || row.kind == Detail::NOT_LEADER) &&
         (!IsDenial(row.error) || status.text.starts_with(row.text));
}

}  // namespace

std::vector<ApiError> ErrorsOf(const net::CallStatus& status, std::string_view method) {
  if (status.ok()) {
    return {ApiError::kNone};
  }
  Detail detail;
  const bool has_detail = !status.detail.empty() && detail.ParseFromString(status.detail);
  // The lock and election services report their errors with the code UNKNOWN.
  const bool lacks_code = method.starts_with("/v3") && status.code == StatusCode::kUnknown;
  std::vector<ApiError> errors;
  for (const ErrorRow& row : kErrorRows) {
    if (method.starts_with("/lockstep.")
            ? has_detail && IsNativeForm(row, status, detail)
            : (lacks_code || status.code == row.code) && HasEtcdText(row, status.text)) {
      errors.push_back(row.error);
    }
  }
  if (errors.empty()) {
    const bool is_broken =
        !has_detail && !status.text.starts_with(kServerPrefix) &&
        (status.code == StatusCode::kUnavailable || status.code == StatusCode::kCancelled);
    errors.push_back(is_broken || status.code == StatusCode::kDeadlineExceeded
                         ? ApiError::kTransport
                         : ApiError::kOther);
  }
  return errors;
}

ApiError ToApiError(std::optional<Reason> error) {
  constexpr int kOffset =
      static_cast<int>(ApiError::kCorruptAlarm) - static_cast<int>(Reason::kCorruptAlarm);
  static_assert(static_cast<int>(ApiError::kInvalidAuthChange) ==
                static_cast<int>(Reason::kInvalidAuthChange) + kOffset);
  return !error.has_value() ? ApiError::kNone
         : error == Reason::kNoSpaceAlarm
             ? ApiError::kNoSpace
             : static_cast<ApiError>(static_cast<int>(*error) + kOffset);
}

std::string CancelReasonOf(ApiError denial) {
  const char* const code = denial == ApiError::kPermissionDenied ? "PermissionDenied"
                           : denial == ApiError::kInvalidToken   ? "Unauthenticated"
                                                                 : "InvalidArgument";
  return denial == ApiError::kNone
             ? ""
             : absl::StrCat("rpc error: code = ", code, " desc = etcdserver: ", Describe(denial));
}

std::string Describe(ApiError error) {
  const ErrorRow* const row = std::ranges::find(kErrorRows, error, &ErrorRow::error);
  return row == std::end(kErrorRows) ? ""
         : row->text.empty()         ? Detail::Kind_Name(row->kind)
                             : std::string(row->text.substr(row->text.starts_with('!') ? 1 : 0));
}

}  // namespace lockstep::sim
