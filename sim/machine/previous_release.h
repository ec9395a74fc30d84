// Checks what a node is sent while it emulates the previous release.

#ifndef LOCKSTEP_SIM_MACHINE_PREVIOUS_RELEASE_H_
#define LOCKSTEP_SIM_MACHINE_PREVIOUS_RELEASE_H_

#include "core/raft/message.h"

namespace lockstep::sim {

// Throws Violation if `message` holds an entry or a snapshot of a version above raft::kOldestServedVersion.
void CheckPreviousReleaseReads(const raft::Message& message);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_PREVIOUS_RELEASE_H_
