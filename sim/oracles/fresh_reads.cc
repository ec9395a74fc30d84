#include "sim/oracles/fresh_reads.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void CheckFresh(NodeId node, const AskedRead& asked, Revision revision) {
  if (revision < asked.committed) {
    throw Violation("reads are fresh",
                    absl::StrCat("node ", node.value, " served a read at revision ", revision.value,
                                 ", but revision ", asked.committed.value,
                                 " was committed before the node began the read"),
                    {{.kind = Evidence::Kind::kAnswered, .node = node}});
  }
}

void CheckNotCompacted(NodeId node, const AskedRead& asked, Revision revision) {
  const Revision wanted = asked.read.range.has_value() ? asked.read.range->revision : Revision();
  if (wanted != Revision() && wanted != revision && wanted < asked.compacted) {
    throw Violation("reads are fresh",
                    absl::StrCat("node ", node.value, " served a read of revision ", wanted.value,
                                 ", but the history was compacted at revision ",
                                 asked.compacted.value, " before the node began the read"),
                    {{.kind = Evidence::Kind::kAnswered, .node = node}});
  }
}

}  // namespace lockstep::sim
