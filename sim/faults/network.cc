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

void Cut(Strike& strike, NodeId from, NodeId to) {
  if (from != to) {
    strike.at.network.Cut(from, to);
    strike.cuts.emplace_back(from, to);
  }
}

void MendCuts(Strike& strike) {
  for (const auto& [from, to] : strike.cuts) {
    strike.at.network.Mend(from, to);
  }
  strike.cuts.clear();
}

void CutLink(Strike& strike) {
  Cut(strike, strike.id, NodeId{strike.fault.peer});
  Cut(strike, NodeId{strike.fault.peer}, strike.id);
}

// Cuts the links from `group` to all other nodes, and the reverse links if `both_ways`. Returns the group's size.
std::size_t CutGroup(Strike& strike, std::uint64_t group, bool both_ways) {
  const Nodes& nodes = strike.at.nodes;
  const auto is_inside = [group](std::size_t index) { return (group >> index & 1) != 0; };
  std::size_t inside = 0;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    inside += is_inside(i) ? 1 : 0;
    for (std::size_t j = 0; j < nodes.size(); ++j) {
      if (is_inside(i) && !is_inside(j)) {
        Cut(strike, nodes[i]->id(), nodes[j]->id());
        if (both_ways) {
          Cut(strike, nodes[j]->id(), nodes[i]->id());
        }
      }
    }
  }
  return inside;
}

void NoteMinority(Strike& strike, std::size_t inside) {
  if (2 * inside != strike.at.nodes.size()) {
    strike.at.probes.Count(Probe::kMinorityCutOff);
  }
}

void Partition(Strike& strike) { NoteMinority(strike, CutGroup(strike, strike.fault.group, true)); }

void Isolate(Strike& strike) {
  const std::size_t inside = CutGroup(strike, std::uint64_t{1} << (strike.id.value - 1), true);
  if (strike.id == LeaderOf(strike.at.nodes)) {
    strike.at.probes.Count(Probe::kLeaderIsolated);
  } else {
    NoteMinority(strike, inside);
  }
}

// Toggles the link.
void Flap(Strike& strike) {
  if (strike.cuts.empty()) {
    CutLink(strike);
  } else {
    MendCuts(strike);
  }
  strike.TurnAfter(strike.Time());
}

// Calls `change`, Clog or Unclog, for all links of the node.
void ForLinksOf(Strike& strike, void (Network::*change)(NodeId, NodeId)) {
  for (const std::unique_ptr<SimNode>& other : strike.at.nodes) {
    if (other->id() != strike.id) {
      (strike.at.network.*change)(strike.id, other->id());
      (strike.at.network.*change)(other->id(), strike.id);
    }
  }
}

void CutNextSnapshot(Strike& strike) {
  strike.at.network.LoseNextSnapshot(strike.id, [&strike](NodeId to) {
    strike.nemesis.Begin({.at = strike.now(),
                          .kind = FaultKind::kCutLink,
                          .node = strike.id.value,
                          .peer = to.value,
                          .lasts = strike.fault.lasts});
  });
}

std::int64_t DrawLateness(Random& random, const Settings& settings) {
  const std::int64_t timeout = settings.election_timeout_us;
  return Pick(random, {timeout / 10, timeout / 2, 2 * timeout});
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
       .end = MendCuts},
      {.kind = FaultKind::kOneWay,
       .name = "one-way",
       .help = "What the group sends does not reach the other nodes.",
       .group = true,
       .lasts = true,
       .begin =
           [](Strike& strike) {
             CutGroup(strike, strike.fault.group, false);
             strike.at.probes.Count(Probe::kOneWayCut);
           },
       .end = MendCuts},
      {.kind = FaultKind::kCutLink,
       .name = "cut-link",
       .help = "The two nodes cannot reach each other.",
       .node = true,
       .peer = true,
       .lasts = true,
       .begin = CutLink,
       .end = MendCuts},
      {.kind = FaultKind::kIsolate,
       .name = "isolate",
       .help = "The node and all others cannot reach each other.",
       .node = true,
       .lasts = true,
       .begin = Isolate,
       .end = MendCuts},
      {.kind = FaultKind::kSlowLink,
       .name = "slow-link",
       .help = "Messages from the node to the peer take longer.",
       .node = true,
       .peer = true,
       .lasts = true,
       .amount = {"by_us", 1, kHour, DrawLateness},
       .begin =
           [](Strike& strike) {
             strike.at.network.SlowDown(strike.id, NodeId{strike.fault.peer}, strike.Time());
           },
       .end =
           [](Strike& strike) {
             strike.at.network.SlowDown(strike.id, NodeId{strike.fault.peer},
                                        Duration{} - strike.Time());
           }},
      {.kind = FaultKind::kLoss,
       .name = "loss",
       .help = "More messages are lost on all links.",
       .lasts = true,
       .amount = {"permille", 1, 1000,
                  [](Random& random, const Settings&) {
                    return Pick(random, {50, 200, 500, 900});
                  }},
       .begin = [](Strike& strike) { strike.at.network.AddLoss(strike.fault.amount); },
       .end = [](Strike& strike) { strike.at.network.AddLoss(-strike.fault.amount); }},
      {.kind = FaultKind::kDelay,
       .name = "delay",
       .help = "Every message takes longer.",
       .lasts = true,
       .amount = {"up_to_us", 1, kHour, DrawLateness},
       .begin = [](Strike& strike) { strike.at.network.AddDelay(strike.Time()); },
       .end = [](Strike& strike) { strike.at.network.AddDelay(Duration{} - strike.Time()); }},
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
           [](Strike& strike) {
             strike.at.probes.Count(Probe::kLinkFlapped);
             Flap(strike);
           },
       .turn = Flap,
       .end = MendCuts},
      {.kind = FaultKind::kClog,
       .name = "clog",
       .help = "Messages from and to the node are held until the fault ends.",
       .node = true,
       .lasts = true,
       .begin = [](Strike& strike) { ForLinksOf(strike, &Network::Clog); },
       .end = [](Strike& strike) { ForLinksOf(strike, &Network::Unclog); }},
      {.kind = FaultKind::kCutSnapshot,
       .name = "cut-snapshot",
       .help = "The next part of a snapshot that the node sends is lost, and that link is cut.",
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
       .amount = {"bytes_per_second", 1000, kMany,
                  [](Random& random, const Settings&) {
                    return Pick(random, {20'000, 200'000, 2'000'000});
                  }},
       .begin =
           [](Strike& strike) {
             strike.at.network.Narrow(strike.id, NodeId{strike.fault.peer}, strike.Count());
           },
       .end =
           [](Strike& strike) {
             strike.at.network.Widen(strike.id, NodeId{strike.fault.peer}, strike.Count());
           }},
  };
}

}  // namespace lockstep::sim
