#include "server/node/runtime/shutdown.h"

#include <variant>

#include "server/node/runtime/tasks.h"

namespace lockstep::server {

void TransferLeadershipBeforeStop(const ServiceContext& node, EventLog& log, Duration timeout) {
  // Not Execute(): a leader whose data has diverged never replies.
  const Instant deadline = node.Now() + timeout;
  const auto result = node.dispatcher->SubmitAsMember(TransferLeadership{}, deadline);
  const ReplyResult reply = result.Take(deadline).value_or(Refusal{Reason::kStoppedInFlight});
  if (const auto* moved = std::get_if<LeadershipTransferred>(&reply)) {
    log.Write(LogLevel::kInfo, "handed-over", {Field("leader", moved->target)});
  }
}

}  // namespace lockstep::server
