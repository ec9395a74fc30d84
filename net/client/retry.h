// The client's retry policy: which requests may be sent again, and after which errors.

#ifndef LOCKSTEP_NET_CLIENT_RETRY_H_
#define LOCKSTEP_NET_CLIENT_RETRY_H_

#include <cstdint>

#include "net/error.h"

namespace lockstep::net {

// The effect of sending a request more than once.
enum class Idempotency : std::uint8_t {
  kReadOnly,       // a read: its outcome is never unknown
  kDeduplicated,   // a numbered write: the cluster executes it once, and repeats the response
  kIdempotent,     // a second execution changes nothing
  kNotIdempotent,  // must not be sent again once it may have been executed
};

enum class RetryAction : std::uint8_t {
  kFail,            // return the error
  kRetry,           // after a backoff, without changing the endpoint
  kRetryElsewhere,  // at the leader, if the error names it, or at another member
};

// `maybe_done` is true if this attempt or an earlier one may have been executed.
RetryAction ChooseRetryAction(Idempotency idempotency, const Error& error, bool maybe_done);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_RETRY_H_
