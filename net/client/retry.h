// What a client does with a request after an error: the one place that says which requests may be
// sent again, and after which errors that is of use.

#ifndef LOCKSTEP_NET_CLIENT_RETRY_H_
#define LOCKSTEP_NET_CLIENT_RETRY_H_

#include <cstdint>

#include "net/error.h"

namespace lockstep::net {

// What it does to the cluster if a request is executed more than once.
enum class Repeated : std::uint8_t {
  kHasNoEffect,     // a read: its outcome is never unknown
  kIsNoticed,       // a write in a session: the cluster executes it once, and repeats the answer
  kChangesNothing,  // the second time finds done what it asks for
  kActsAgain,       // it must not be sent again once it may have been executed
};

enum class Next : std::uint8_t {
  kEnd,        // the error is the outcome
  kAgain,      // after a pause, to whom it would go anyway
  kElsewhere,  // to the leader, if the error names it, or to another node
};

// `maybe_done`: this attempt or an earlier one may have been executed.
Next AfterError(Repeated repeated, const Error& error, bool maybe_done);

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_RETRY_H_
