#include "sim/oracles/lease_reads.h"

#include <string>

#include "sim/base/violation.h"

namespace lockstep::sim {

bool CheckLeaseRead(NodeId node, const AskedRead& asked, Revision revision,
                    const ClockBounds& clocks) {
  if (revision >= asked.committed) {
    return false;
  }
  if (clocks.LeasesHold()) {
    throw Violation(
        "leases are exclusive",
        "node " + std::to_string(node.value) + " served a read from its leader lease at revision " +
            std::to_string(revision.value) + ", but revision " +
            std::to_string(asked.committed.value) + " was committed before the request arrived",
        {{.kind = Evidence::Kind::kAnswered, .node = node}, RevisionEvidence(asked.committed)});
  }
  return true;
}

void CheckLeaseHeld(NodeId leader, Term term, Term later, const ClockBounds& clocks) {
  if (clocks.LeasesHold()) {
    throw Violation("leases are exclusive",
                    "node " + std::to_string(leader.value) +
                        " still holds the leader lease of term " + std::to_string(term.value) +
                        ", but another node was elected leader of term " +
                        std::to_string(later.value) + ": the lease should have expired first",
                    {{.kind = Evidence::Kind::kLed, .term = later},
                     {.kind = Evidence::Kind::kLed, .node = leader, .term = term},
                     {.kind = Evidence::Kind::kSent, .node = leader}});
  }
}

}  // namespace lockstep::sim
