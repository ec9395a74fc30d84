#include "sim/oracles/restarts.h"

#include <algorithm>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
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
                    absl::StrCat("node ", status.id.value, " ", what, " at index ", applied.value,
                                 ", but had applied index ", applied_.value, " before its restart"),
                    {{.kind = Evidence::Kind::kStarted, .node = status.id}});
  };
  if (std::any_of(effects.replies.begin(), effects.replies.end(), [](const Reply& reply) {
        return std::holds_alternative<ReadResult>(reply.result);
      })) {
    fail("served a read");
  }
  if (!effects.watch_answers.empty()) {
    fail("served a watch");
  }
  if (!status.is_replaying) {
    fail("reported its replay as complete");
  }
}

}  // namespace lockstep::sim
