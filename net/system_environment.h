// The operating system's clocks, randomness and threads.

#ifndef LOCKSTEP_NET_SYSTEM_ENVIRONMENT_H_
#define LOCKSTEP_NET_SYSTEM_ENVIRONMENT_H_

#include "net/environment.h"

namespace lockstep::net {

// Returns a singleton that is never destroyed. Its monotonic clock is std::chrono::steady_clock.
Environment& SystemEnvironment();

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_SYSTEM_ENVIRONMENT_H_
