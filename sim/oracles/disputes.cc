#include "sim/oracles/disputes.h"

#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/machine.h"
#include "core/raft/event.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/base/violation.h"
#include "sim/oracles/majorities.h"

namespace lockstep::sim {
namespace {

[[noreturn]] void Fail(NodeId node, const std::string& what) {
  throw Violation("differing digests are reported",
                  "node " + std::to_string(node.value) + " " + what,
                  {{.kind = Evidence::Kind::kSent, .node = node}});
}

bool NamesDispute(const raft::Message& message) {
  const auto* append = std::get_if<raft::AppendEntries>(&message.body);
  return append != nullptr && append->disputed != Index();
}

// Whether a leader hears of another digest than its current one, and no majority does without either.
bool ShowsDispute(const Replica& replica, const ReplicaConfig& config,
                  const raft::Message& message) {
  const raft::Node& node = replica.node();
  const Index index = message.state.index;
  if (node.role() != raft::Role::kLeader || index != replica.machine().applied_index() ||
      index.value % config.digest_interval != 0 ||
      node.log().TermAt(index) != node.current_term() ||
      message.state.digest == replica.machine().summary().digest) {
    return false;
  }
  const auto is_needed = [&node](NodeId voter) {
    return !LacksMajority(node.membership().membership, [voter](NodeId id) {
              return id != voter;
            }).empty();
  };
  return is_needed(message.from) && is_needed(message.to);
}

}  // namespace

void CheckDisputeIsReported(const Replica& replica, const ReplicaConfig& config,
                            const raft::Message& message) {
  const bool is_told = NamesDispute(message) && replica.node().leader() == message.from;
  if ((is_told || ShowsDispute(replica, config, message)) &&
      replica.GetStatus(Instant{}).inconsistency.empty()) {
    Fail(message.to, absl::StrCat("learned of a digest mismatch from node ", message.from.value,
                                  ", but its status reports no inconsistency"));
  }
}

void CheckNoDispute(const raft::Message& message) {
  if (NamesDispute(message)) {
    Fail(message.from, absl::StrCat("reported a digest mismatch at index ",
                                    std::get<raft::AppendEntries>(message.body).disputed.value,
                                    ", but no node's data was altered"));
  }
}

}  // namespace lockstep::sim
