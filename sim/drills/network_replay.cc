#include "sim/drills/network_replay.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "sim/machine/link_faults.h"

namespace lockstep::sim {
namespace {

constexpr std::size_t kReplayedFaultsMax = 5;
constexpr std::int64_t kReplayedTimeoutsMax = 3;

// Converts a time of the plan to as many election timeouts of the drill, up to kReplayedTimeoutsMax.
std::int64_t InDrillTime(std::int64_t microseconds, const Plan& plan, const Settings& drill) {
  const std::int64_t timeout = plan.settings.election_timeout_us;
  return std::min(microseconds, kReplayedTimeoutsMax * timeout) * drill.election_timeout_us /
         timeout;
}

// Gives the plan's node N the Nth of `machines`. The shorter of the two lists repeats.
void MoveToMachines(const Plan& plan, const std::vector<NodeId>& machines, NodeId leader,
                    Fault& fault) {
  const auto machine_of = [&](std::uint64_t node) {
    return machines[(node - 1) % machines.size()].value;
  };
  fault.node = fault.node == kCurrentLeader ? leader.value : machine_of(fault.node);
  fault.peer = machine_of(fault.peer);
  std::uint64_t group = 0;
  for (std::size_t i = 0; i < machines.size(); ++i) {
    group |= (fault.group >> i % static_cast<std::size_t>(plan.settings.nodes) & 1)
             << (machines[i].value - 1);
  }
  fault.group = group;
}

}  // namespace

std::vector<Fault> DrawLinkFaults(const Plan& plan, const Settings& drill,
                                  std::vector<NodeId> machines, NodeId leader, Random& random) {
  std::vector<Fault> planned = plan.faults;
  std::erase_if(planned, [](const Fault& fault) { return !IsLinkFault(fault.kind); });
  if (planned.empty()) {
    return {};
  }
  planned.erase(planned.begin(), planned.begin() + random.Between(0, std::ssize(planned) - 1));
  planned.resize(std::min(planned.size(), kReplayedFaultsMax));
  std::rotate(machines.begin(), machines.begin() + random.Between(0, std::ssize(machines) - 1),
              machines.end());
  const auto scaled = [&](Duration time) {
    return Microseconds(InDrillTime(time.ns / 1000, plan, drill));
  };
  std::vector<Fault> faults;
  for (Fault fault : planned) {
    MoveToMachines(plan, machines, leader, fault);
    fault.at = SimTime() + scaled(fault.at - planned.front().at);
    fault.lasts = scaled(fault.lasts);
    if (fault.kind == FaultKind::kSlowLink || fault.kind == FaultKind::kDelay) {
      fault.amount = InDrillTime(fault.amount, plan, drill);
    }
    const SimTime end = fault.at + fault.lasts;
    if (fault.kind == FaultKind::kFlapLink) {
      fault.lasts = std::max(scaled(Microseconds(fault.amount)), Milliseconds(10));
    }
    for (; fault.at < end; fault.at = fault.at + fault.lasts * 2) {
      faults.push_back(fault);
    }
  }
  return faults;
}

NetworkSettings FaultyLinksOf(const Plan& plan, const Settings& drill) {
  Settings faulty = drill;
  for (const auto field : {&Settings::delay_spread_us, &Settings::delay_tail_us}) {
    faulty.*field = InDrillTime(plan.settings.*field, plan, drill);
  }
  for (const auto field :
       {&Settings::tail_permille, &Settings::loss_permille, &Settings::duplicate_permille,
        &Settings::codec_permille, &Settings::mangle_permille, &Settings::in_order,
        &Settings::cut_loses_in_flight}) {
    faulty.*field = plan.settings.*field;
  }
  return NetworkSettingsOf(faulty);
}

}  // namespace lockstep::sim
