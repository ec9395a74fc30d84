#include "net/client/retry.h"

namespace lockstep::net {

RetryAction ChooseRetryAction(Idempotency idempotency, const Error& error, bool maybe_done) {
  if (error.kind == ErrorKind::kInvalid || error.kind == ErrorKind::kNoSpace) {
    return RetryAction::kFail;
  }
  if (idempotency == Idempotency::kDeduplicated && error.kind == ErrorKind::kAcknowledged) {
    return RetryAction::kFail;
  }
  if (idempotency == Idempotency::kDeduplicated && error.kind == ErrorKind::kUnknownSession) {
    // Without the session, the cluster no longer knows whether an earlier attempt was executed.
    return maybe_done ? RetryAction::kFail : RetryAction::kRetry;
  }
  return idempotency == Idempotency::kNotIdempotent && maybe_done ? RetryAction::kFail
                                                                  : RetryAction::kRetryElsewhere;
}

}  // namespace lockstep::net
