// The model of users' limits of bytes, keys and leases, as docs/operate/tenants.md specifies them. It counts everything
// again for each question.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_MODEL_LIMITS_H_
#define LOCKSTEP_SIM_CHECK_MODEL_MODEL_LIMITS_H_

#include <cstdint>
#include <optional>
#include <string>

#include "core/kv/machine/machine.h"
#include "sim/check/model/model_auth.h"
#include "sim/check/model/model_store.h"

namespace lockstep::sim {

// Returns what the user has of these keys: their bytes for Limit::kBytes, and otherwise their number.
std::uint64_t ModelUseOf(kv::Limit limit, const std::string& user, const ModelAuth& auth,
                         const ModelStore::Keys& keys);

// Returns the limit that refuses the command, which the user may otherwise execute.
std::optional<Reason> LimitRefuses(const kv::Command& command, const std::string& user,
                                   const ModelAuth& auth, const ModelStore& store);

// Describes a count of the replica that differs from the model's, or from the replica's own versions. Returns "" if
// there is none.
std::string UsageDifference(const kv::Machine& machine, const ModelAuth& auth,
                            const ModelStore& store);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_MODEL_LIMITS_H_
