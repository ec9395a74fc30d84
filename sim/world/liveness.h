// Liveness: once nothing fails any more, there is soon a leader, every waiting client is answered,
// and all nodes agree. A cluster may only fail to get there if too few of its nodes can work; the
// post-mortem tells that from a bug.

#ifndef LOCKSTEP_SIM_WORLD_LIVENESS_H_
#define LOCKSTEP_SIM_WORLD_LIVENESS_H_

#include <string>

#include "sim/base/sim_time.h"

namespace lockstep::sim {

class Cluster;

// Throws a Violation with the post-mortem if a healed world has had longer than its
// SettlingBound() since `since`, when the faults ended or the oldest waiting operation began, and
// could have come right.
void CheckLiveness(const Cluster& cluster, SimTime since);

// Whether the member list has the addresses of all running members. Throws Violation if the address keepers have had
// all their retries after `since`.
bool AddressesAreListed(const Cluster& cluster, SimTime since);

// What hinders each node and each client, and what is the matter with the cluster as a whole, in
// words.
std::string PostMortem(const Cluster& cluster);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_LIVENESS_H_
