#include "net/client/retry.h"

namespace lockstep::net {
namespace {

RetryAction RetryActionForWrite(const Error& error, bool maybe_done) {
  switch (error.kind) {
    case ErrorKind::kAcknowledged:
      return RetryAction::kFail;
    case ErrorKind::kUnknownSession:
      // Without the session, the cluster no longer knows whether an earlier attempt was executed.
      return maybe_done ? RetryAction::kFail : RetryAction::kRetry;
    default:
      return RetryAction::kRetryElsewhere;
  }
}

}  // namespace

RetryAction ChooseRetryAction(Idempotency idempotency, const Error& error, bool maybe_done) {
  if (error.kind == ErrorKind::kInvalid || error.kind == ErrorKind::kNoSpace) {
    return RetryAction::kFail;
  }
  if (idempotency == Idempotency::kDeduplicated) {
    return RetryActionForWrite(error, maybe_done);
  }
  return idempotency == Idempotency::kNotIdempotent && maybe_done ? RetryAction::kFail
                                                                  : RetryAction::kRetryElsewhere;
}

}  // namespace lockstep::net
