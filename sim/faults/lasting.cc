#include "sim/faults/lasting.h"

#include <algorithm>
#include <bit>
#include <cstdint>

namespace lockstep::sim {

bool MayLast(FaultKind kind) {
  using enum FaultKind;
  return kind == kCrash || kind == kPause || kind == kIsolate || kind == kOneWay ||
         kind == kCutLink || kind == kDiskStall || kind == kSlowDisk;
}

void LastingFaults::Add(const Fault& fault, NodeId node, std::size_t node_count) {
  const auto fail = [this](NodeId id) {
    for (std::set<NodeId>* const nodes : {&unhealthy, &outside, &failed}) {
      nodes->insert(id);
    }
  };
  if (fault.kind == FaultKind::kSlowDisk) {
    slowest_disk = std::max(slowest_disk, Microseconds(fault.amount));
  } else if (fault.kind == FaultKind::kCutLink) {
    unhealthy.insert({node, NodeId{fault.peer}});
    outside.insert(node);
  } else if (fault.kind == FaultKind::kOneWay) {
    const bool is_smaller = 2 * static_cast<std::size_t>(std::popcount(fault.group)) < node_count;
    for (std::uint64_t id = 1; id <= node_count; ++id) {
      if (((fault.group >> (id - 1) & 1) != 0) == is_smaller) {
        fail({id});
      }
    }
  } else {
    fail(node);
  }
}

}  // namespace lockstep::sim
