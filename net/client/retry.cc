#include "net/client/retry.h"

namespace lockstep::net {
namespace {

Next RetryActionForWrite(const Error& error, bool maybe_done) {
  switch (error.kind) {
    case ErrorKind::kAcknowledged:
      return Next::kEnd;
    case ErrorKind::kUnknownSession:
      // Without the session, the cluster no longer knows whether an earlier attempt was executed.
      return maybe_done ? Next::kEnd : Next::kAgain;
    default:
      return Next::kElsewhere;
  }
}

}  // namespace

Next AfterError(Repeated idempotency, const Error& error, bool maybe_done) {
  if (error.kind == ErrorKind::kInvalid || error.kind == ErrorKind::kNoSpace) {
    return Next::kEnd;
  }
  if (idempotency == Repeated::kIsNoticed) {
    return RetryActionForWrite(error, maybe_done);
  }
  return idempotency == Repeated::kActsAgain && maybe_done ? Next::kEnd : Next::kElsewhere;
}

}  // namespace lockstep::net
