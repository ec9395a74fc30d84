// Faults of clients and of their connections to the nodes.

#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/workload/users.h"

namespace lockstep::sim {

std::vector<FaultRow> ClientFaults() {
  return {
      {.kind = FaultKind::kClientPause,
       .name = "client-pause",
       .help = "The client's process is paused.",
       .client = true,
       .lasts = true,
       .begin =
           [](ActiveFault& active) {
             active.targets.probes.Count(Probe::kClientPaused);
             active.targets.clients.Pause(active.fault.client);
             active.targets.users.Pause(active.fault.client);
           },
       .end =
           [](ActiveFault& active) {
             active.targets.clients.Resume(active.fault.client);
             active.targets.users.Resume(active.fault.client);
           }},
      {.kind = FaultKind::kClientCut,
       .name = "client-cut",
       .help = "The client and the nodes cannot reach each other.",
       .client = true,
       .lasts = true,
       .begin =
           [](ActiveFault& active) {
             active.targets.probes.Count(Probe::kClientCutOff);
             active.targets.network.CutClient(active.fault.client);
           },
       .end = [](ActiveFault& active) { active.targets.network.MendClient(active.fault.client); }},
      {.kind = FaultKind::kClientDuplicate,
       .name = "client-duplicate",
       .help =
           "The client sends each request to two nodes. Scripts and applications are not affected.",
       .client = true,
       .lasts = true,
       .begin =
           [](ActiveFault& active) { active.targets.clients.Duplicate(active.fault.client, true); },
       .end =
           [](ActiveFault& active) {
             active.targets.clients.Duplicate(active.fault.client, false);
           }},
      {.kind = FaultKind::kClientAbandon,
       .name = "client-abandon",
       .help = "The client gives up its operations in flight. Scripts and applications are not "
               "affected.",
       .client = true,
       .begin = [](ActiveFault& active) { active.targets.clients.Abandon(active.fault.client); }},
      {.kind = FaultKind::kClientRestart,
       .name = "client-restart",
       .help = "The client's process is killed, and a new one starts without its session.",
       .client = true,
       .begin =
           [](ActiveFault& active) {
             active.targets.probes.Count(Probe::kClientRestarted);
             active.targets.clients.Restart(active.fault.client);
             active.targets.users.Restart(active.fault.client);
           }},
  };
}

}  // namespace lockstep::sim
