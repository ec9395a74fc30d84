// Faults of the network between nodes: partitions of every shape, and links that are slow, narrow,
// lossy or clogged.

#include <bit>
#include <utility>

#include "sim/base/pick.h"
#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/machine/link_faults.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {
namespace {

void SetLinks(ActiveFault& active, bool are_faulty) {
  if (std::exchange(active.affects_links, are_faulty) != are_faulty) {
    SetLinkFault(active.targets.network, active.fault, active.id, are_faulty);
  }
}

void BreakLinks(ActiveFault& active) { SetLinks(active, true); }
void RestoreLinks(ActiveFault& active) { SetLinks(active, false); }

void NoteMinority(ActiveFault& active, int inside) {
  if (2 * inside != std::ssize(active.targets.nodes)) {
    active.targets.probes.Count(Probe::kMinorityCutOff);
  }
}

void Partition(ActiveFault& active) {
  BreakLinks(active);
  NoteMinority(active, std::popcount(active.fault.group));
}

void Isolate(ActiveFault& active) {
  BreakLinks(active);
  if (active.id == LeaderOf(active.targets.nodes)) {
    active.targets.probes.Count(Probe::kLeaderIsolated);
  } else {
    NoteMinority(active, 1);
  }
}

// Toggles the link.
void Flap(ActiveFault& active) {
  SetLinks(active, !active.affects_links);
  active.TickAfter(active.Time());
}

void CutNextSnapshot(ActiveFault& active) {
  active.targets.network.LoseNextSnapshot(active.id, [&active](NodeId to) {
    active.nemesis.Begin({.at = active.now(),
                          .kind = FaultKind::kCutLink,
                          .node = active.id.value,
                          .peer = to.value,
                          .lasts = active.fault.lasts});
  });
}

}  // namespace

std::vector<FaultRow> NetworkFaults() {
  return {
      {.kind = FaultKind::kPartition,
       .name = "partition",
       .help = "The group and the other nodes cannot reach each other.",
       .group = true,
       .lasts = true,
       .begin = Partition,
       .end = RestoreLinks},
      {.kind = FaultKind::kOneWay,
       .name = "one-way",
       .help = "Messages from the group do not reach the other nodes.",
       .group = true,
       .lasts = true,
       .begin =
           [](ActiveFault& active) {
             BreakLinks(active);
             active.targets.probes.Count(Probe::kOneWayCut);
           },
       .end = RestoreLinks},
      {.kind = FaultKind::kCutLink,
       .name = "cut-link",
       .help = "The two nodes cannot reach each other.",
       .node = true,
       .peer = true,
       .lasts = true,
       .begin = BreakLinks,
       .end = RestoreLinks},
      {.kind = FaultKind::kIsolate,
       .name = "isolate",
       .help = "The node and all others cannot reach each other.",
       .node = true,
       .lasts = true,
       .begin = Isolate,
       .end = RestoreLinks},
      {.kind = FaultKind::kSlowLink,
       .name = "slow-link",
       .help = "Messages from the node to the peer take longer.",
       .node = true,
       .peer = true,
       .lasts = true,
       .amount = {"by_us", 1, kHour, DrawDelay},
       .begin = BreakLinks,
       .end = RestoreLinks},
      {.kind = FaultKind::kLoss,
       .name = "loss",
       .help = "More messages are lost on all links.",
       .lasts = true,
       .amount = {"permille", 1, 1000, DrawOneOf<50, 200, 500, 900>},
       .begin = BreakLinks,
       .end = RestoreLinks},
      {.kind = FaultKind::kDelay,
       .name = "delay",
       .help = "Every message takes longer.",
       .lasts = true,
       .amount = {"up_to_us", 1, kHour, DrawDelay},
       .begin = BreakLinks,
       .end = RestoreLinks},
      {.kind = FaultKind::kFlapLink,
       .name = "flap-link",
       .help = "The link between the two nodes goes down and up repeatedly.",
       .node = true,
       .peer = true,
       .lasts = true,
       .amount = {"every_us", 1'000, kHour,
                  [](Random& random, const Settings& settings) {
                    const std::int64_t timeout = settings.election_timeout_us;
                    return Pick(random, {timeout / 10, timeout / 3, timeout});
                  }},
       .begin =
           [](ActiveFault& active) {
             active.targets.probes.Count(Probe::kLinkFlapped);
             Flap(active);
           },
       .tick = Flap,
       .end = RestoreLinks},
      {.kind = FaultKind::kClog,
       .name = "clog",
       .help = "Messages from and to the node are held until the fault ends.",
       .node = true,
       .lasts = true,
       .begin = BreakLinks,
       .end = RestoreLinks},
      {.kind = FaultKind::kCutSnapshot,
       .name = "cut-snapshot",
       .help = "The next snapshot chunk that the node sends is lost, and that link is cut.",
       .node = true,
       .lasts = true,
       .harms_node = true,
       .begin = CutNextSnapshot},
      {.kind = FaultKind::kNarrowLink,
       .name = "narrow-link",
       .help = "The link from the node to the peer has a low bandwidth.",
       .node = true,
       .peer = true,
       .lasts = true,
       .amount = {"bytes_per_second", 1000, kMany, DrawOneOf<20'000, 200'000, 2'000'000>},
       .begin = BreakLinks,
       .end = RestoreLinks},
  };
}

}  // namespace lockstep::sim
