#include "sim/oracles/reign.h"

#include "sim/base/violation.h"

namespace lockstep::sim {

void Reign::SteppedDown(const std::string& why, bool quiet, SimTime now) const {
  if (quiet && !hands_over_ && now > since_ + election_timeout_ * 3) {
    throw Violation("leaders stay",
                    "node " + std::to_string(node_.value) +
                        " led, nothing was wrong anywhere, and it stepped down: " + why,
                    {{.kind = Evidence::Kind::kSent, .node = node_}});
  }
}

}  // namespace lockstep::sim
