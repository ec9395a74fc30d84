// The data that a new cluster begins with which goes on where another has ended.

#ifndef LOCKSTEP_CORE_KV_MACHINE_RECOVERED_STATE_H_
#define LOCKSTEP_CORE_KV_MACHINE_RECOVERED_STATE_H_

#include "core/kv/auth/auth_rows.h"
#include "core/kv/rows.h"
#include "core/raft/membership.h"
#include "core/types.h"

namespace lockstep::kv {

struct Succession {
  Index begins_at;    // of the new cluster's data; above all indexes that the old one gave
  Revision revision;  // the same of revisions
  Revision certain;   // rows of the old data up to this revision keep theirs
  raft::Membership membership;  // of the new cluster
};

// For data that is older than its cluster's last state: raises the auth revision, and that of each password, above
// any that the cluster may have reached, so that none of its JWTs is valid.
void RevokeJwts(AuthRows& auth);

// `old` without its sessions, tokens and alarms, and with rows after `certain` moved up as far as the revision of the
// whole: what was not certain may have come out differently elsewhere. All history is compacted,
// and each lease has its full TTL. Rows up to `certain` that `old` leaves out (Machine::ToImage()) stay in the digest.
// REQUIRES: `old` can be read, and next.revision is not below its own.
Image SuccessorOf(const Image& old, Succession next);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MACHINE_RECOVERED_STATE_H_
