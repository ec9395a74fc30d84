// Why a request has failed. The core, a forwarded reply and the services all carry this one enumeration, and
// net/error.cc derives each API's code and text from it.

#ifndef LOCKSTEP_CORE_REASON_H_
#define LOCKSTEP_CORE_REASON_H_

#include <cstdint>

namespace lockstep {

// Members exchange these numbers, so append to each group.
enum class Reason : std::uint8_t {
  // ---- The state has rejected the request, in a kv::CommandResult. That entry has had no effect, but another copy
  // of a command that was sent more than once may have had one.
  kUnknownSession = 1,     // expired, or never opened
  kAcknowledged,           // the client had said that it knows the reply to this sequence
  kTooManyUnacknowledged,  // the session holds as many replies as it may; worth trying later
  kTooManySessions,        // worth trying later
  kUndecodable,            // an entry that this version cannot read
  kReplyForgotten,         // another copy was executed, and its reply is kept no more
  kReplyTooLarge,          // its reply would have more than kReplyBytesMax
  kCompacted,              // a revision is asked for whose history is forgotten
  kFutureRevision,         // one that has not come yet
  kLeaseNotFound,
  kLeaseExists,
  kKeyNotFound,  // a put was to keep the value or the lease of a key that is not there
  kNoSpaceAlarm,
  kCorruptAlarm,
  // The sender is not who may do that.
  kNoCredentials,
  kInvalidToken,
  kOldAuthRevision,  // users or roles have changed since the JWT was issued
  kPermissionDenied,
  // Of the Auth service.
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
  kNotActive,  // the cluster is a standby, or is fenced
  // Of a StandbyCommand.
  kStandbyOutdated,  // it was prepared for another term, revision or state
  kStandbyMismatch,  // a change does not continue the history of its key; earlier revisions are applied
  // The request would exceed a limit of its user.
  kBytesLimit,
  kKeysLimit,
  kLeasesLimit,
  kWatchesLimit,

  // ---- A member has refused the request, in a Refusal. It is certainly not done.
  kNotLeader = 128,
  kNoLeader,
  kMemberUnavailable,  // for a reason that the text gives
  kStateUnconfirmed,   // this member's state may be incomplete
  kDiskStalled,        // this member cannot store entries, so it cannot catch up with its leader
  kDataInconsistent,   // the members' data differs, and no majority says which is right
  kDropped,            // a new leader has overwritten its entry
  kOverloaded,
  kQueueFull,  // or the deadline passed in the queue
  kInvalid,
  kRequestTooLarge,
  kTooManyOperations,
  kResponseTooLarge,
  kReadInterrupted,
  kNotReady,  // the cluster must do something else first
  kLearner,
  kNoSpace,   // it adds data, and the disk, the quota or the index is full
  kStopping,  // the member accepts no new requests
  // Limits of its user.
  kRateLimit,
  kHistoryLimit,

  // ---- Also in a Refusal, but the request may have taken effect.
  kTimedOut = 224,
  kStoppedInFlight,
  kResponseDropped,  // the write has succeeded, but there is no memory for its response
};

// Whether this member cannot serve the request, but another may.
constexpr bool IsForAnotherMember(Reason reason) {
  return reason >= Reason::kNotLeader && reason <= Reason::kDataInconsistent;
}

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REASON_H_
