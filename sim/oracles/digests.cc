#include "sim/oracles/digests.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

namespace {

// What distinguishes `summary` from another one of the same index.
std::string Distinction(const kv::Summary& summary, const kv::Summary& other) {
  if (summary.digest != other.digest) {
    return absl::StrCat("digest ", absl::Hex(summary.digest));
  }
  return absl::StrCat("term ", summary.applied_term.value, ", revision ", summary.revision.value,
                      " and cluster time ", summary.time.value, " ns");
}

}  // namespace

void Digests::Applied(NodeId node, const kv::Summary& summary) {
  const std::uint64_t index = summary.applied_index.value;
  if (seen_.size() <= index) {
    seen_.resize(index + 1);
  }
  std::optional<Seen>& seen = seen_[index];
  if (!seen.has_value()) {
    seen = Seen{node, summary};
  } else if (seen->summary != summary) {
    throw Violation(
        "replicas agree",
        absl::StrCat("node ", node.value, " applied index ", index, " with ",
                     Distinction(summary, seen->summary), ", but node ", seen->node.value,
                     " applied it with ", Distinction(seen->summary, summary)),
        {{.kind = Evidence::Kind::kApplied, .node = node, .index = summary.applied_index},
         {.kind = Evidence::Kind::kApplied, .node = seen->node, .index = summary.applied_index}});
  }
}

}  // namespace lockstep::sim
