#include "core/leases/lease_barriers.h"

#include <variant>

namespace lockstep {

void LeaseBarriers::Add(const kv::CommandView& command, Index index, const kv::Machine& machine) {
  if (const auto* const transact = std::get_if<kv::TransactView>(&command)) {
    // A keep-alive needs the permission for all keys of its lease. An earlier entry may enable authentication.
    if (machine.auth().is_enabled() || last_of_all_ != Index()) {
      AddPuts(transact->transaction, index);
    }
  } else if (const auto* const revoke = std::get_if<kv::RevokeLease>(&command)) {
    Add(revoke->lease, index);
  } else if (!std::holds_alternative<kv::GrantLease>(command) &&
             !std::holds_alternative<kv::Compact>(command) &&
             !std::holds_alternative<kv::OpenSession>(command) &&
             !std::holds_alternative<kv::CloseSession>(command) &&
             !std::holds_alternative<kv::RenewToken>(command)) {
    last_of_all_ = index;
  }
}

void LeaseBarriers::AddPuts(const kv::TransactionView& transaction, Index index) {
  for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (const kv::OperationView& operation : *branch) {
      if (operation.lease != LeaseId()) {
        Add(operation.lease, index);
      }
    }
  }
  for (const kv::TransactionView& nested : transaction.nested) {
    AddPuts(nested, index);
  }
}

void LeaseBarriers::Add(LeaseId lease, Index index) {
  if (std::exchange(last_of_lease_[lease], index) != index) {
    in_order_.emplace_back(index, lease);
  }
}

void LeaseBarriers::EraseUpTo(Index applied) {
  if (last_of_all_ <= applied) {
    last_of_all_ = {};
  }
  for (; !in_order_.empty() && in_order_.front().first <= applied; in_order_.pop_front()) {
    const auto& [index, lease] = in_order_.front();
    if (last_of_lease_.at(lease) == index) {
      last_of_lease_.erase(lease);
    }
  }
}

}  // namespace lockstep
