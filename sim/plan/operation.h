// An operation of a plan: which client asks for what, when, and about which keys.

#ifndef LOCKSTEP_SIM_PLAN_OPERATION_H_
#define LOCKSTEP_SIM_PLAN_OPERATION_H_

#include <cstdint>
#include <string>
#include <vector>

#include "core/replica.h"
#include "core/types.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

// What each does is said in sim/workload, where it has its row. The numbers are part of what a
// seed means: new actions come last.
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

// A client that is busy starts it when it is free.
struct PlannedOperation {
  SimTime at;
  std::uint64_t client = 0;  // from 0
  ClientAction action = ClientAction::kGet;
  std::vector<std::uint64_t> keys{};  // from 0
  // Of kGet and kRange, as in lockstep::Read.
  Consistency consistency = Consistency::kLinearizable;
  Duration max_age{};
  // Of kApplication: its action, and the seed of what that draws.
  std::string name{};
  std::uint64_t variant = 0;

  friend bool operator==(const PlannedOperation&, const PlannedOperation&) = default;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_OPERATION_H_
