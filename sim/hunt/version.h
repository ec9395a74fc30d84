// Identifies this build of the simulator. A seed reproduces a run only in the same version.

#ifndef LOCKSTEP_SIM_HUNT_VERSION_H_
#define LOCKSTEP_SIM_HUNT_VERSION_H_

namespace lockstep::sim {

// Returns a release number such as "0.3.0".
const char* LockstepRelease();
// Returns the output of `git describe`, or the release if the sources were not a Git checkout.
const char* LockstepCommit();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_VERSION_H_
