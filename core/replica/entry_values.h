// The values that committed entries need. Applying pauses until they are in memory; Raft goes on meanwhile.

#ifndef LOCKSTEP_CORE_REPLICA_ENTRY_VALUES_H_
#define LOCKSTEP_CORE_REPLICA_ENTRY_VALUES_H_

#include <cstdint>

#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "core/replica/requests.h"
#include "core/replica/value_loads.h"

namespace lockstep {

class EntryValues {
 public:
  // Whether the next entry can be applied now. If not, its values are being loaded, and with them those that the
  // entries after it are likely to need. REQUIRES: that entry is appliable.
  bool AreReady(const raft::Node& node, kv::Machine& machine, const Requests& requests,
                ValueLoads& loads);

  // To be called when applying stops: drops the values once their entries are applied.
  void Applied(Index applied, ValueLoads& loads) const;

 private:
  Index prefetched_;  // the last entry whose values were requested
};

// Whether a command may need more than `bytes_max` of values at once, whichever branches it takes. Every member
// would have to hold them in memory, so a leader refuses it.
bool NeedsTooManyValues(const kv::Transact& command, const kv::Machine& machine,
                        std::uint64_t bytes_max);

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_ENTRY_VALUES_H_
