// Translates the operations of the history into etcd's API, and their responses back.

#ifndef LOCKSTEP_SIM_WORKLOAD_ETCD_FORM_H_
#define LOCKSTEP_SIM_WORKLOAD_ETCD_FORM_H_

#include <optional>
#include <string>
#include <variant>

#include "core/kv/types.h"
#include "core/replica.h"
#include "sim/workload/actions.h"

namespace lockstep::sim {

// Returns a Range, Put or DeleteRange if that is enough, and otherwise a Txn. Returns nullopt for a consistency that
// etcd's API lacks. REQUIRES: `request` is of a row in keys.cc.
std::optional<StoreCall> ToEtcdCall(const std::variant<Read, kv::Transaction>& request);

kv::TransactionResult ResultOfEtcdCall(const StoreCall& call, const std::string& response);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_ETCD_FORM_H_
