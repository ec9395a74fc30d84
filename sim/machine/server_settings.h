// The settings that lockstepd would get from its flags on each simulated machine.

#ifndef LOCKSTEP_SIM_MACHINE_SERVER_SETTINGS_H_
#define LOCKSTEP_SIM_MACHINE_SERVER_SETTINGS_H_

#include <vector>

#include "core/random.h"
#include "core/types.h"
#include "server/node/base/address.h"
#include "server/node/base/settings.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

struct MachineAddresses {
  server::Address peer;
  server::Address client;
};

// Returns the initial addresses of machine `id`.
MachineAddresses AddressesOf(NodeId id);

// Returns the settings of an initial member, which bootstraps as Settings::bootstrap specifies.
server::Settings InitialMemberSettings(const Settings& settings, NodeId id);

// Returns the settings of a spare machine with --join or --discovery-srv. `replaces` is 0 or a member.
server::Settings JoinSettings(const Settings& settings, NodeId id, NodeId replaces, Random& random);
// Returns the settings of the machine at `own`, with auto-join and the addresses of all machines.
server::Settings AutoJoinSettings(const Settings& settings, NodeId id, const MachineAddresses& own);

// Returns the settings of a spare machine that MemberAdd has added to the members at `peers`.
server::Settings AddedMemberSettings(const Settings& settings, NodeId id,
                                     const std::vector<server::Address>& peers);

// Updates `server` as an operator would when the peer port moves to `peer`.
void SetPeerAddress(const server::Address& peer, server::Settings* server);

// The ID of the simulated cluster.
ClusterId ClusterOf(const Settings& settings);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_SERVER_SETTINGS_H_
