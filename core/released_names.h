// The names that types had in earlier releases, as aliases for programs that use the installed headers.

#ifndef LOCKSTEP_CORE_RELEASED_NAMES_H_
#define LOCKSTEP_CORE_RELEASED_NAMES_H_

namespace lockstep {

using AskWatchProgress = struct RequestWatchProgress;
using ForgetParts = struct DiscardParts;
using WatchAnswer = struct WatchResponse;

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_RELEASED_NAMES_H_
