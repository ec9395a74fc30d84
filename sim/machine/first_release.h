// Emulates the messages of releases 0.1 and 0.2, so that nodes of this release can test a mixed cluster.

#ifndef LOCKSTEP_SIM_MACHINE_FIRST_RELEASE_H_
#define LOCKSTEP_SIM_MACHINE_FIRST_RELEASE_H_

#include "core/raft/message.h"

namespace lockstep::sim {

// Clears the fields of `message` that release 0.1 does not know.
void AsFirstRelease(raft::Message* message);

// Throws Violation if `message` holds an entry, a snapshot or a refusal that release 0.1 cannot read. Such a member
// would exit, and again at every later start.
void CheckFirstReleaseReads(const raft::Message& message);

// Throws Violation if `message` holds data of a cluster version above `version`, that of release 0.2 or 0.3.
void CheckOlderVersionReads(const raft::Message& message, std::uint32_t version);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_FIRST_RELEASE_H_
