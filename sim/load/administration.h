// What an operator does in the saturated phase. Each function throws Violation if a call fails.

#ifndef LOCKSTEP_SIM_LOAD_ADMINISTRATION_H_
#define LOCKSTEP_SIM_LOAD_ADMINISTRATION_H_

#include <cstdint>

#include "core/types.h"
#include "sim/load/load_client.h"

namespace lockstep::sim {

void EnableAuthentication(LoadClient& client);
// Deletes the users and roles that interrupted visits have left.
void DeleteUsersOfVisits(LoadClient& client);
// Adds a learner that never starts, and tries each change before and after its removal. `number` determines its addresses.
void AddAndRemoveLearner(LoadClient& client, std::int64_t number);
// `client` must be connected to the leader.
void MoveLeaderTo(LoadClient& client, std::uint64_t target);  // by its ID in etcd's API

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_LOAD_ADMINISTRATION_H_
