// Computes the result of a read from the applied state.

#ifndef LOCKSTEP_CORE_REPLICA_READ_EXECUTION_H_
#define LOCKSTEP_CORE_REPLICA_READ_EXECUTION_H_

#include <optional>

#include "core/admission/user_limiter.h"
#include "core/kv/machine/machine.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/work.h"
#include "core/leases/renewal_table.h"
#include "core/request.h"

namespace lockstep {

// Fills `result`, or returns an error. It reserves all memory of the result in `work`, which may end the task instead.
// `lease_expiry` is the leader's for Read::lease. The arguments must outlive the task.
kv::Task<std::optional<Reason>> ExecuteRead(const Read& read, ClusterTime lease_expiry,
                                            const kv::Machine& machine,
                                            const RenewalTable& renewals, const UserLimiter& users,
                                            kv::Work& work, ReadResult* result);

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_READ_EXECUTION_H_
