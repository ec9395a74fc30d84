// Faults of clients and of their connections to the nodes.

#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/workload/users.h"

namespace lockstep::sim {

std::vector<FaultRow> ClientFaults() {
  return {
      {.kind = FaultKind::kClientPause,
       .name = "client-pause",
       .help = "The client's process stops.",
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
      {.kind = FaultKind::kClientCut,
       .name = "client-cut",
       .help = "The client and the nodes cannot reach each other.",
       .client = true,
       .lasts = true,
       .begin =
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kClientCutOff);
             strike.at.network.CutClient(strike.fault.client);
           },
       .end = [](Strike& strike) { strike.at.network.MendClient(strike.fault.client); }},
      {.kind = FaultKind::kClientDuplicate,
       .name = "client-duplicate",
       .help =
           "The client sends each request to two nodes. Scripts and applications are not affected.",
       .client = true,
       .lasts = true,
       .begin = [](Strike& strike) { strike.at.clients.Duplicate(strike.fault.client, true); },
       .end = [](Strike& strike) { strike.at.clients.Duplicate(strike.fault.client, false); }},
      {.kind = FaultKind::kClientAbandon,
       .name = "client-abandon",
       .help = "The client gives up its operations in flight. Scripts and applications are not "
               "affected.",
       .client = true,
       .begin = [](Strike& strike) { strike.at.clients.Abandon(strike.fault.client); }},
      {.kind = FaultKind::kClientRestart,
       .name = "client-restart",
       .help = "The client's process is killed, and a new one starts without its session.",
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
