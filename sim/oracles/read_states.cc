#include "sim/oracles/read_states.h"

#include <algorithm>
#include <cstddef>
#include <string>

#include "sim/base/violation.h"

namespace lockstep::sim {

void ReadStates::Answered(NodeId node, const AskedRead& asked, const ReadResult& result,
                          const Reference& reference) {
  const Read& read = asked.read;
  const std::string who = "node " + std::to_string(node.value) +
                          " has answered a read with revision " +
                          std::to_string(result.revision.value);
  const std::vector<Evidence> evidence = {{.kind = Evidence::Kind::kAnswered, .node = node}};
  if (result.revision > reference.revision()) {
    throw Violation(
        "reads show what is committed",
        who + ", and only revision " + std::to_string(reference.revision().value) + " is committed",
        evidence);
  }
  if (result.keys.size() != read.keys.size()) {
    throw Violation("answers fit their requests",
                    who + " and " + std::to_string(result.keys.size()) + " keys instead of " +
                        std::to_string(read.keys.size()),
                    evidence);
  }
  for (std::size_t i = 0; i < read.keys.size(); ++i) {
    if (result.keys[i] != reference.store().Find(read.keys[i], result.revision)) {
      throw Violation("reads show what is committed",
                      who + ", and " + read.keys[i] + " was not that way then", evidence);
    }
  }
  if (read.range.has_value() &&
      result.range != reference.store().Select(*read.range, result.revision)) {
    throw Violation("reads show what is committed",
                    who + ", and the range from " + read.range->keys.key + " was not that way then",
                    evidence);
  }
  if (result.revision < asked.shown) {
    throw Violation("reads of a node never go back",
                    who + ", asked after one with revision " + std::to_string(asked.shown.value),
                    evidence);
  }
  shown_ = std::max(shown_, result.revision);
}

}  // namespace lockstep::sim
