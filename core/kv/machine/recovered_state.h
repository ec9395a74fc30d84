// Builds the initial state of a recovered cluster from the data of the old one.

#ifndef LOCKSTEP_CORE_KV_MACHINE_RECOVERED_STATE_H_
#define LOCKSTEP_CORE_KV_MACHINE_RECOVERED_STATE_H_

#include "core/kv/auth/auth_rows.h"
#include "core/kv/rows.h"
#include "core/raft/membership.h"
#include "core/types.h"

namespace lockstep::kv {

struct RecoveryTarget {
  Index begins_at;              // the new applied index; above all of the old cluster
  Revision revision;            // the new revision; above all of the old cluster
  Revision certain;             // rows up to this revision keep their revisions
  raft::Membership membership;  // of the new cluster
};

// Invalidates all JWTs when restoring data that may be stale: raises the auth revision, and that of each password,
// above any that the cluster may have reached.
void RevokeJwts(AuthRows& auth);

// Returns `old` without its sessions, tokens and alarms, with all history compacted and each lease's TTL reset.
// Revisions after `target.certain` may have had other contents on other members, so they are shifted by as much as the
// store's revision. Rows up to `target.certain` that `old` omits (Machine::ToImage()) stay in the digest.
// REQUIRES: `old` is well-formed; target.revision >= old.summary.revision.
Image MakeRecoveredImage(const Image& old, RecoveryTarget target);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MACHINE_RECOVERED_STATE_H_
