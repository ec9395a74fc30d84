#include "sim/oracles/bootstrap.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "core/raft/event.h"
#include "core/raft/log.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/types.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void Bootstrap::Stepped(const raft::Node& node) {
  if (node.role() != raft::Role::kLeader ||
      node.membership().membership.rules == raft::kRulesKnown) {
    return;
  }
  if (led_ != node.current_term()) {
    led_ = node.current_term();
    since_ = node.now();
  }
  const auto fail = [&](const std::string& what) {
    const NodeId id = node.config().id;
    throw Violation(
        "new clusters are fully capable",
        absl::StrCat("node ", id.value, " ", what, " at cluster version ",
                     node.membership().membership.rules,
                     ", but a new cluster must first be raised to version ", raft::kRulesKnown),
        {{.kind = Evidence::Kind::kLed, .node = id, .term = led_}});
  };
  const raft::Log& log = node.log();
  if (node.commit_index() < log.last_index()) {
    if (log.At(log.last_index()).kind == raft::EntryKind::kCommand) {
      fail(absl::StrCat("appended a command at index ", log.last_index().value));
    }
  } else if (node.now() > since_ + node.config().election_timeout) {
    fail(absl::StrCat("led term ", led_.value, " for more than an election timeout"));
  }
}

}  // namespace lockstep::sim
