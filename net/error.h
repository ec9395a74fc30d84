// Why a request was not served, for both ends of a connection. What is certain is never left to the
// reader: `certain` says whether the request can have had an effect.

#ifndef LOCKSTEP_NET_ERROR_H_
#define LOCKSTEP_NET_ERROR_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "core/kv/types.h"
#include "core/request.h"
#include "core/types.h"

namespace lockstep::net {

enum class ErrorKind : std::uint8_t {
  // Refusals of a replica (core/request.h).
  kNotLeader = 1,
  kOverloaded,
  kInvalid,
  kDropped,
  kUnknown,
  kNotReady,
  kNoSpace,
  // Errors of an executed command (core/kv/types.h).
  kUnknownSession,
  kAcknowledged,
  kTooManyUnacknowledged,
  kTooManySessions,
  kUndecodable,
  // The node is about to stop and takes nothing new.
  kShuttingDown,
  // Only in a client, never on the wire.
  kUnreachable,  // no node could be reached, so nothing was sent
  kDeadline,     // the time was over
  kClosed,       // the client was closed
};

// In lower case with dashes, such as "not-leader"; stable, for people and for scripts.
std::string_view Name(ErrorKind kind);

// What exactly was wrong, where the kind does not say it. The numbers are those on the wire.
enum class ErrorCause : std::uint8_t {
  kUnspecified = 0,
  kCompacted = 1,
  kFutureRevision = 2,
  kLeaseNotFound = 3,
  kLeaseExists = 4,
  kKeyNotFound = 5,
  kRequestTooLarge = 6,  // in bytes or in operations
  kResponseTooLarge = 7,
  kPermissionDenied = 8,
  kUnauthenticated = 9,
  kUnimplemented = 10,   // the server does not have the method
  kAuthNotEnabled = 11,  // of a login; never on the wire
  kNotActive = 12,       // the cluster is a standby, or is fenced
};

struct Error {
  ErrorKind kind = ErrorKind::kUnknown;
  // This request certainly had, and will have, no effect. An earlier one with the same session and
  // sequence may have had.
  bool certain = false;
  NodeId leader = {};               // of kNotLeader, 0 if not known
  std::string leader_address = {};  // where clients reach it, empty if not known
  std::string text = {};            // for people
  ErrorCause cause = ErrorCause::kUnspecified;

  friend bool operator==(const Error&, const Error&) = default;
};

// `leader_address` is where clients reach refusal.leader, empty if not known.
Error FromRefusal(const Refusal& refusal, std::string_view leader_address);
Error FromRejection(Reason error);
// etcd's words for the errors of alarms, of permissions and of the Auth service. Empty for all others.
std::string_view AuthErrorText(Reason error);

// What is wrong with a request's form, found before it reached the replica.
Error InvalidError(std::string_view text, ErrorCause cause = ErrorCause::kUnspecified);
// The server's own queue is full.
Error OverloadedError(std::string_view text);
Error ShuttingDownError();
// An accepted request of a node that stopped before it knew what became of it.
Error UnknownError(std::string_view text);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_ERROR_H_
