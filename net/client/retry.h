// The client's retry policy: which requests may be sent again, and after which errors.

#ifndef LOCKSTEP_NET_CLIENT_RETRY_H_
#define LOCKSTEP_NET_CLIENT_RETRY_H_

#include <cstdint>

#include "net/error.h"

namespace lockstep::net {

// The effect of sending a request more than once.
enum class Repeated : std::uint8_t {
  kHasNoEffect,     // a read: its outcome is never unknown
  kIsNoticed,       // a write in a session: the cluster executes it once, and repeats the response
  kChangesNothing,  // a second execution changes nothing
  kActsAgain,       // must not be sent again once it may have been executed
};

enum class Next : std::uint8_t {
  kEnd,        // return the error
  kAgain,      // after a backoff, without changing the endpoint
  kElsewhere,  // at the leader, if the error names it, or at another member
};

// `maybe_done` is true if this attempt or an earlier one may have been executed.
Next AfterError(Repeated idempotency, const Error& error, bool maybe_done);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_RETRY_H_
