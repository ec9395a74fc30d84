// Decides from the model's data whether a node may refuse something for lack of memory.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_MEMORY_NEED_H_
#define LOCKSTEP_SIM_CHECK_MODEL_MEMORY_NEED_H_

#include <cstdint>

#include "core/kv/types.h"
#include "core/request.h"
#include "sim/check/model/model_store.h"

namespace lockstep::sim {

// The memory that the manual allows for a key of this length with one version.
std::uint64_t KeyMemoryOf(std::uint64_t length);

// Whether the request returns, sorts or copies more than a node with `memory_bytes` guarantees to it. 0: no limit.
bool MayExceedMemory(const Request& request, const ModelStore& store, std::uint64_t memory_bytes);
// The same for the events of one revision.
bool MayExceedMemory(Revision revision, const ModelStore& store, std::uint64_t memory_bytes);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_MEMORY_NEED_H_
