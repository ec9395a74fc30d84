#include "sim/oracles/fresh_reads.h"

#include <string>

#include "sim/base/violation.h"

namespace lockstep::sim {

void CheckFresh(NodeId node, const AskedRead& asked, Revision revision) {
  if (revision < asked.committed) {
    throw Violation("reads are fresh",
                    "node " + std::to_string(node.value) + " has answered a read with revision " +
                        std::to_string(revision.value) + ", and revision " +
                        std::to_string(asked.committed.value) +
                        " was committed before it was asked",
                    {{.kind = Evidence::Kind::kAnswered, .node = node}});
  }
}

void CheckNotCompacted(NodeId node, const AskedRead& asked, Revision revision) {
  const Revision wanted = asked.read.range.has_value() ? asked.read.range->revision : Revision();
  if (wanted != Revision() && wanted != revision && wanted < asked.compacted) {
    throw Violation("reads are fresh",
                    "node " + std::to_string(node.value) + " has read revision " +
                        std::to_string(wanted.value) + ", and the history before revision " +
                        std::to_string(asked.compacted.value) +
                        " was compacted before it was asked",
                    {{.kind = Evidence::Kind::kAnswered, .node = node}});
  }
}

}  // namespace lockstep::sim
