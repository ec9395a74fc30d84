// Once faults have ended, the member list comes to say where each running member is reached.

#ifndef LOCKSTEP_SIM_WORLD_ADDRESSES_H_
#define LOCKSTEP_SIM_WORLD_ADDRESSES_H_

#include "sim/base/sim_time.h"

namespace lockstep::sim {

class World;

// Whether it does. Throws Violation if the address keepers have had all their retries after `since`.
bool AddressesAreListed(const World& world, SimTime since);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_ADDRESSES_H_
