// Which build of the simulator this is. A seed means nothing without it.

#ifndef LOCKSTEP_SIM_HUNT_VERSION_H_
#define LOCKSTEP_SIM_HUNT_VERSION_H_

namespace lockstep::sim {

// "0.3.0"
const char* LockstepRelease();
// As `git describe` names it; the release if the sources were no Git checkout.
const char* LockstepCommit();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_VERSION_H_
