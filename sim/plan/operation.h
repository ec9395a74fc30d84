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

// docs/simulator/plans.md describes each action. "Library" is the C++ client library. Seeds depend on the values:
// append new actions.
enum class ClientAction : std::uint8_t {
  kGet = 1,
  kPut,
  kDelete,
  kPutIfAbsent,
  kCompareAndSet,
  kTransaction,
  kTransfer,  // writes several keys if the first is unchanged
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
  kInspect,  // reads leases or sessions, or runs a read-only transaction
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
  kRevokeAny,  // a lease of any client
  kDeleteAny,  // a key of any workload
  kStalledClient,
  kIdleKeepAlive,
  kUsage,
  kLastingClient,
  kHeldLease,
  kResumeWatches,
  kAuthTenant,
};

// The other scripts assume that their cluster is the only one, or that it never refuses them for long.
constexpr bool SuitsSeveralClusters(ClientAction action) {
  using enum ClientAction;
  return action <= kManyPuts || action == kEtcdKv || action == kEtcdScan || action == kEtcdWatch ||
         action == kEtcdLease || action == kInspect || action == kLibraryWrite ||
         action == kLibraryPages || action == kRevokeAny || action == kDeleteAny;
}

// A busy client queues the operation.
struct PlannedOperation {
  SimTime at;
  std::uint64_t client = 0;  // from 0
  ClientAction action = ClientAction::kGet;
  std::vector<std::uint64_t> keys{};  // from 0
  // Used by kGet and kRange. `max_age` bounds the staleness of a bounded read.
  Consistency consistency = Consistency::kLinearizable;
  Duration max_age{};
  // Used by kApplication: the name of the action, and the seed of its random choices.
  std::string name{};
  std::uint64_t variant = 0;
  std::uint16_t cluster = 1;

  friend bool operator==(const PlannedOperation&, const PlannedOperation&) = default;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_OPERATION_H_
