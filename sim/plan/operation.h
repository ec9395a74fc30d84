// A client operation in a plan: its time, client, action and keys.

#ifndef LOCKSTEP_SIM_PLAN_OPERATION_H_
#define LOCKSTEP_SIM_PLAN_OPERATION_H_

#include <cstdint>
#include <string>
#include <vector>

#include "core/replica.h"
#include "core/types.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

// Each action is described by its row in sim/workload. Seeds depend on the values: append new actions.
enum class ClientAction : std::uint8_t {
  kGet = 1,
  kPut,
  kDelete,
  kPutIfAbsent,
  kCompareAndSet,
  kTransaction,
  kTransfer,
  kRange,
  kDeleteRange,
  kPutOnLease,
  kMixedTransaction,
  kGrantLease,
  kRenewLease,
  kRevokeLease,
  kCompact,
  kWatch,
  kManyPuts,
  kAdvanceRevision,
  kLargeRevision,
  kEtcdKv,
  kEtcdScan,
  kEtcdWatch,
  kEtcdLease,
  kEtcdLock,
  kEtcdCampaign,
  kEtcdObserve,
  kEtcdInspect,
  kEtcdSnapshot,
  kInspect,
  kLibraryWrite,
  kLibraryPages,
  kLibraryWatch,
  kLibraryLock,
  kImport,
  kLibraryAdmin,
  kInvalidRequest,
  kAuthAdmin,
  kAuthUser,
  kAlarm,
  kApplication,
  kDoctor,
  kRevokeAny,
  kDeleteAny,
  kStalledClient,
  kIdleKeepAlive,
};

// A busy client queues the operation.
struct PlannedOperation {
  SimTime at;
  std::uint64_t client = 0;  // from 0
  ClientAction action = ClientAction::kGet;
  std::vector<std::uint64_t> keys{};  // from 0
  // Used by kGet and kRange, as in lockstep::Read.
  Consistency consistency = Consistency::kLinearizable;
  Duration max_age{};
  // Used by kApplication: the name of the action, and the seed of its random choices.
  std::string name{};
  std::uint64_t variant = 0;

  friend bool operator==(const PlannedOperation&, const PlannedOperation&) = default;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_OPERATION_H_
