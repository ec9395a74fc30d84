// Faults of the network between nodes: partitions of every shape, and links that are slow, narrow,
// lossy or clogged.

#include <cstddef>
#include <memory>

#include "sim/base/pick.h"
#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {
namespace {

void Cut(ActiveFault& active, NodeId from, NodeId to) {
  if (from != to) {
    active.targets.network.Cut(from, to);
    active.cuts.emplace_back(from, to);
  }
}

void RestoreLinks(ActiveFault& active) {
  for (const auto& [from, to] : active.cuts) {
    active.targets.network.Mend(from, to);
  }
  active.cuts.clear();
}

void CutLink(ActiveFault& active) {
  Cut(active, active.id, NodeId{active.fault.peer});
  Cut(active, NodeId{active.fault.peer}, active.id);
}

// Cuts the links from `group` to all other nodes, and the reverse links if `both_ways`. Returns the group's size.
std::size_t CutGroup(ActiveFault& active, std::uint64_t group, bool both_ways) {
  const Nodes& nodes = active.targets.nodes;
  const auto is_inside = [group](std::size_t index) { return (group >> index & 1) != 0; };
  std::size_t inside = 0;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    inside += is_inside(i) ? 1 : 0;
    for (std::size_t j = 0; j < nodes.size(); ++j) {
      if (is_inside(i) && !is_inside(j)) {
        Cut(active, nodes[i]->number(), nodes[j]->number());
        if (both_ways) {
          Cut(active, nodes[j]->number(), nodes[i]->number());
        }
      }
    }
  }
  return inside;
}

void NoteMinority(ActiveFault& active, std::size_t inside) {
  if (2 * inside != active.targets.nodes.size()) {
    active.targets.probes.Count(Probe::kMinorityCutOff);
  }
}

void Partition(ActiveFault& active) {
  NoteMinority(active, CutGroup(active, active.fault.group, true));
}

void Isolate(ActiveFault& active) {
  const std::size_t inside = CutGroup(active, std::uint64_t{1} << (active.id.value - 1), true);
  if (active.id == LeaderOf(active.targets.nodes)) {
    active.targets.probes.Count(Probe::kLeaderIsolated);
  } else {
    NoteMinority(active, inside);
  }
}

// Toggles the link.
void Flap(ActiveFault& active) {
  if (active.cuts.empty()) {
    CutLink(active);
  } else {
    RestoreLinks(active);
  }
  active.TickAfter(active.Time());
}

// Calls `change`, Clog or Unclog, for all links of the node.
void ForLinksOf(ActiveFault& active, void (Network::*change)(NodeId, NodeId)) {
  for (const std::unique_ptr<SimNode>& other : active.targets.nodes) {
    if (other->number() != active.id) {
      (active.targets.network.*change)(active.id, other->number());
      (active.targets.network.*change)(other->number(), active.id);
    }
  }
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
             CutGroup(active, active.fault.group, false);
             active.targets.probes.Count(Probe::kOneWayCut);
           },
       .end = RestoreLinks},
      {.kind = FaultKind::kCutLink,
       .name = "cut-link",
       .help = "The two nodes cannot reach each other.",
       .node = true,
       .peer = true,
       .lasts = true,
       .begin = CutLink,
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
       .begin =
           [](ActiveFault& active) {
             active.targets.network.SlowDown(active.id, NodeId{active.fault.peer}, active.Time());
           },
       .end =
           [](ActiveFault& active) {
             active.targets.network.SlowDown(active.id, NodeId{active.fault.peer},
                                             Duration{} - active.Time());
           }},
      {.kind = FaultKind::kLoss,
       .name = "loss",
       .help = "More messages are lost on all links.",
       .lasts = true,
       .amount = {"permille", 1, 1000, DrawOneOf<50, 200, 500, 900>},
       .begin = [](ActiveFault& active) { active.targets.network.AddLoss(active.fault.amount); },
       .end = [](ActiveFault& active) { active.targets.network.AddLoss(-active.fault.amount); }},
      {.kind = FaultKind::kDelay,
       .name = "delay",
       .help = "Every message takes longer.",
       .lasts = true,
       .amount = {"up_to_us", 1, kHour, DrawDelay},
       .begin = [](ActiveFault& active) { active.targets.network.AddDelay(active.Time()); },
       .end =
           [](ActiveFault& active) {
             active.targets.network.AddDelay(Duration{} - active.Time());
           }},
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
       .begin = [](ActiveFault& active) { ForLinksOf(active, &Network::Clog); },
       .end = [](ActiveFault& active) { ForLinksOf(active, &Network::Unclog); }},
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
       .begin =
           [](ActiveFault& active) {
             active.targets.network.Narrow(active.id, NodeId{active.fault.peer}, active.Count());
           },
       .end =
           [](ActiveFault& active) {
             active.targets.network.Widen(active.id, NodeId{active.fault.peer}, active.Count());
           }},
  };
}

}  // namespace lockstep::sim
