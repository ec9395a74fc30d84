#include "sim/oracles/reign.h"

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void Reign::SteppedDown(const std::string& why, bool quiet, SimTime now) const {
  if (quiet && !hands_over_ && now > since_ + election_timeout_ * 3) {
    throw Violation(
        "leaders stay",
        absl::StrCat("node ", node_.value, " stepped down after ", (now - since_).ns / 1'000'000,
                     " ms as leader, but there was no fault or leadership transfer: ", why),
        {{.kind = Evidence::Kind::kSent, .node = node_}});
  }
}

}  // namespace lockstep::sim
