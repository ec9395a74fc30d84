// What members of earlier releases say and can read, so that clusters of two releases can be tried
// with nodes that all run this one.

#ifndef LOCKSTEP_SIM_MACHINE_FIRST_RELEASE_H_
#define LOCKSTEP_SIM_MACHINE_FIRST_RELEASE_H_

#include "core/raft/message.h"

namespace lockstep::sim {

// Takes out of `message` what such a member neither says nor hears: what came later is not there.
void AsFirstRelease(raft::Message* message);

// Throws Violation if `message`, to such a member, holds an entry, a state or a refusal that it
// cannot read: it would stop, and at every later start again.
void CheckFirstReleaseReads(const raft::Message& message);

// The same for a member of release 0.2, whose messages differ only in the cluster version they know.
void CheckRelease02Reads(const raft::Message& message);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_FIRST_RELEASE_H_
