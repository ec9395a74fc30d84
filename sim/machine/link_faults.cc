#include "sim/machine/link_faults.h"

#include <algorithm>
#include <cstdint>

#include "core/assert.h"

namespace lockstep::sim {
namespace {

constexpr std::uint64_t kAllMachines = ~std::uint64_t{0};

std::uint64_t GroupWith(NodeId machine) { return std::uint64_t{1} << (machine.value - 1); }

}  // namespace

bool IsLinkFault(FaultKind kind) {
  using enum FaultKind;
  constexpr FaultKind kKinds[] = {kPartition, kOneWay,   kCutLink,    kFlapLink, kIsolate,
                                  kClog,      kSlowLink, kNarrowLink, kLoss,     kDelay};
  return std::ranges::count(kKinds, kind) != 0;
}

void SetLinkFault(Network& network, const Fault& fault, NodeId node, bool begins) {
  CORE_ASSERT(IsLinkFault(fault.kind));
  const auto cut = begins ? &Network::Cut : &Network::Mend;
  const auto clog = begins ? &Network::Clog : &Network::Unclog;
  const auto separate = [&](auto change, std::uint64_t group, std::uint64_t others) {
    const NodeId last{network.machines().size()};
    for (NodeId from{1}; from <= last; from = from.Next()) {
      for (NodeId to{1}; to <= last; to = to.Next()) {
        if ((group & GroupWith(from)) == 0 || (others & ~group & GroupWith(to)) == 0) {
          continue;
        }
        (network.*change)(from, to);
        if (fault.kind != FaultKind::kOneWay) {
          (network.*change)(to, from);
        }
      }
    }
  };
  const NodeId peer{fault.peer};
  const std::int64_t added = begins ? fault.amount : -fault.amount;
  switch (fault.kind) {
    case FaultKind::kCutLink:
    case FaultKind::kFlapLink:
      return separate(cut, GroupWith(node), GroupWith(peer));
    case FaultKind::kIsolate:
      return separate(cut, GroupWith(node), kAllMachines);
    case FaultKind::kClog:
      return separate(clog, GroupWith(node), kAllMachines);
    case FaultKind::kSlowLink:
      return network.SlowDown(node, peer, Microseconds(added));
    case FaultKind::kNarrowLink:
      return (network.*(begins ? &Network::Narrow : &Network::Widen))(
          node, peer, static_cast<std::uint64_t>(fault.amount));
    case FaultKind::kLoss:
      return network.AddLoss(added);
    case FaultKind::kDelay:
      return network.AddDelay(Microseconds(added));
    default:
      return separate(cut, fault.group, kAllMachines);
  }
}

}  // namespace lockstep::sim
