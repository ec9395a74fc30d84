// Tracks which leases a leader's unapplied commands can affect: by ending them, or by changing who may renew them. A
// keep-alive of any other lease need not wait for these commands, however long they take to apply.

#ifndef LOCKSTEP_CORE_LEASES_LEASE_BARRIERS_H_
#define LOCKSTEP_CORE_LEASES_LEASE_BARRIERS_H_

#include <deque>
#include <map>
#include <utility>

#include "core/kv/command/command_view.h"
#include "core/kv/machine/machine.h"
#include "core/types.h"

namespace lockstep {

class LeaseBarriers {
 public:
  // REQUIRES: `index` is higher than all before.
  void Add(const kv::CommandView& command, Index index, const kv::Machine& machine);
  void EraseUpTo(Index applied);
  // Whether a command that has not been erased can affect the lease.
  bool Affect(LeaseId lease) const {
    return last_of_all_ != Index() || last_of_lease_.contains(lease);
  }

 private:
  void Add(LeaseId lease, Index index);
  void AddPuts(const kv::TransactionView& transaction, Index index);

  Index last_of_all_;  // the last command that can affect any lease; 0 if there is none
  std::map<LeaseId, Index> last_of_lease_;
  std::deque<std::pair<Index, LeaseId>> in_order_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_LEASES_LEASE_BARRIERS_H_
