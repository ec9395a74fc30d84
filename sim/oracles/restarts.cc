#include "sim/oracles/restarts.h"

#include <algorithm>
#include <string>
#include <variant>

#include "core/kv/machine.h"
#include "core/replica.h"
#include "core/request.h"
#include "core/types.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void Restarts::Stepped(const Replica& replica, const Effects& effects) {
  const Index applied = replica.machine().applied_index();
  if (applied >= applied_) {
    applied_ = applied;
    return;
  }
  const Status status = replica.GetStatus(Instant{});
  const auto fail = [&](const std::string& what) {
    throw Violation("restarts never go back",
                    "node " + std::to_string(status.id.value) + " " + what + " at index " +
                        std::to_string(applied.value) + ", and had applied index " +
                        std::to_string(applied_.value),
                    {{.kind = Evidence::Kind::kStarted, .node = status.id}});
  };
  if (std::any_of(effects.replies.begin(), effects.replies.end(), [](const Reply& reply) {
        return std::holds_alternative<ReadResult>(reply.result);
      })) {
    fail("serves a read");
  }
  if (!effects.watch_answers.empty()) {
    fail("serves a watch");
  }
  if (!status.is_replaying) {
    fail("reports its replay as done");
  }
}

}  // namespace lockstep::sim
