// Faults of clients, and of the way between them and the nodes.

#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/users/users.h"

namespace lockstep::sim {

std::vector<FaultRow> ClientFaults() {
  return {
      // `client` stands still.
      {.kind = FaultKind::kClientPause,
       .name = "client-pause",
       .client = true,
       .lasts = true,
       .begin =
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kClientPaused);
             strike.at.clients.Pause(strike.fault.client);
             strike.at.users.Pause(strike.fault.client);
           },
       .end =
           [](Strike& strike) {
             strike.at.clients.Resume(strike.fault.client);
             strike.at.users.Resume(strike.fault.client);
           }},
      // `client` reaches no node, and no answer reaches it.
      {.kind = FaultKind::kClientCut,
       .name = "client-cut",
       .client = true,
       .lasts = true,
       .begin =
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kClientCutOff);
             strike.at.network.CutClient(strike.fault.client);
           },
       .end = [](Strike& strike) { strike.at.network.MendClient(strike.fault.client); }},
      // `client` sends each request twice, to two nodes.
      {.kind = FaultKind::kClientDuplicate,
       .name = "client-duplicate",
       .client = true,
       .lasts = true,
       .begin = [](Strike& strike) { strike.at.clients.Duplicate(strike.fault.client, true); },
       .end = [](Strike& strike) { strike.at.clients.Duplicate(strike.fault.client, false); }},
      // `client` gives up what it waits for and goes on.
      {.kind = FaultKind::kClientAbandon,
       .name = "client-abandon",
       .client = true,
       .begin = [](Strike& strike) { strike.at.clients.Abandon(strike.fault.client); }},
      // The same, and it forgets its session and what it has read.
      {.kind = FaultKind::kClientRestart,
       .name = "client-restart",
       .client = true,
       .begin =
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kClientRestarted);
             strike.at.clients.Restart(strike.fault.client);
             strike.at.users.Restart(strike.fault.client);
           }},
  };
}

}  // namespace lockstep::sim
