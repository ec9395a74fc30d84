// The errors of both APIs, as clients see them. The table is independent of the product's.

#ifndef LOCKSTEP_SIM_CHECK_API_ERRORS_H_
#define LOCKSTEP_SIM_CHECK_API_ERRORS_H_

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "core/kv/types.h"
#include "net/transport.h"

namespace lockstep::sim {

enum class ApiError : std::uint8_t {
  kNone,
  // The outcome is unknown.
  kTransport,
  kTimedOut,
  kStopped,
  kResponseDropped,
  // The request had no effect, because of the cluster's condition or a limit.
  kNoLeader,
  kStateUnconfirmed,
  kDiskStalled,
  kTooManyRequests,
  kNotCapable,
  kNotActive,
  kResponseTooLarge,
  // The request had no effect, because of its content, its sender or the data.
  kNoSpace,
  kInvalid,  // any broken rule of lockstep.v1
  kMalformed,
  kReadInterrupted,
  kEmptyKey,
  kKeyTooLong,
  kInvalidSort,
  kSortedStream,
  kFilteredStream,
  kValueProvided,
  kLeaseProvided,
  kTooManyOperations,
  kDuplicateKey,
  kKeyNotFound,
  kCompacted,
  kFutureRevision,
  kLeaseNotFound,
  kLeaseExists,
  kLeaseTtlTooLarge,
  kUnknownSession,
  kSessionExpired,  // of a lock
  kNotElected,
  kNoElectionLeader,
  kNoLeaderKey,
  kCorruptAlarm,  // up to kInvalidAuthChange, in the order of Reason
  kNoCredentials,
  kInvalidToken,
  kOldAuthRevision,
  kPermissionDenied,
  kAuthNotEnabled,
  kAuthFailed,
  kUserNameEmpty,
  kUserExists,
  kUserNotFound,
  kRoleNameEmpty,
  kRoleExists,
  kRoleNotFound,
  kRoleNotGranted,
  kPermissionNotGranted,
  kRootUserMissing,
  kRootRoleMissing,
  kInvalidAuthChange,
  kNoPermissionGiven,
  kNoPassword,
  kVersionFormat,
  kWrongVersion,
  kNoDowngrade,
  kNotLeader,
  kBadTransferee,
  kMemberNotFound,
  kInvalidUrls,
  kOther,
};

// Returns the errors for which the method with this path ends with `status`, the most general first. There are
// several where the API does not distinguish them. A wrong code, text or detail gives kOther.
std::vector<ApiError> ErrorsOf(const net::CallStatus& status, std::string_view method);
// Returns the first of them. The default stands for etcd's services other than Lock and Election.
inline ApiError Classify(const net::CallStatus& status, std::string_view method = "") {
  return ErrorsOf(status, method).front();
}
// REQUIRES: `error` is one of ModelAuth.
ApiError ToApiError(std::optional<Reason> error);
// Returns the `cancel_reason` of a watch that is refused with this denial, or "" for kNone.
std::string CancelReasonOf(ApiError denial);
std::string Describe(ApiError error);

// Whether the error leaves no doubt about the request's outcome.
inline bool IsCertain(ApiError error) { return error >= ApiError::kNoLeader; }
// Whether the error is independent of the committed data.
inline bool IsUnavailable(ApiError error) {
  return error != ApiError::kNone && error < ApiError::kNoSpace;
}
// Whether the error rejects the caller's credentials or permissions.
inline bool IsDenial(ApiError error) {
  return error >= ApiError::kNoCredentials && error <= ApiError::kPermissionDenied;
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_API_ERRORS_H_
