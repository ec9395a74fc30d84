#include "sim/oracles/stalled_disk.h"

#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void StalledDisk::Started() {
  now_ = {};
  storing_.clear();
  met_stall_.clear();
}

void StalledDisk::Persisted(WriteId write) {
  while (!storing_.empty() && storing_.front().first <= write) {
    storing_.pop_front();
  }
}

void StalledDisk::RequestArrives(const raft::Node& node, const Request& request, Instant now) {
  if (node.role() != raft::Role::kLeader && IsStalled(node.config(), std::max(now_, now))) {
    const auto* const read = std::get_if<Read>(&request.body);
    met_stall_[request.id] = read != nullptr && read->consistency == Consistency::kLinearizable;
  }
}

void StalledDisk::Responds(NodeId node, const Reply& reply) {
  const auto* const refusal = std::get_if<Refusal>(&reply.result);
  if (met_stall_.erase(reply.id) == 0 && refusal != nullptr && refusal->is_disk_stalled) {
    throw Violation("refusals have true reasons",
                    absl::StrCat("node ", node.value, " refused request ", reply.id.value,
                                 " for a stalled disk, but its disk was not stalled"));
  }
}

void StalledDisk::Rested(NodeId node) const {
  for (const auto& [id, must_be_refused] : met_stall_) {
    if (must_be_refused) {
      throw Violation("a stalled member refuses reads",
                      absl::StrCat("node ", node.value, " accepted the linearizable read ",
                                   id.value, ", but its disk is stalled"));
    }
  }
}

void StalledDisk::Leads(const raft::Node& node) const {
  const raft::Config& config = node.config();
  if (!IsStalled(config, now_)) {
    return;
  }
  for (const auto& [id, member] : node.membership().membership.members) {
    const raft::Progress* progress = node.progress(id);
    if (progress == nullptr || !member.voter || !progress->ever_heard() ||
        now_ >= progress->last_contact() + config.election_timeout) {
      continue;
    }
    throw Violation(
        "leaders can store",
        absl::StrCat("node ", config.id.value, " still leads term ", node.current_term().value,
                     " after its disk stalled for ", (now_ - storing_.front().second).ns / 1000,
                     " us, but must step down after ", config.disk_stall_timeout.ns / 1000,
                     " us because voter ", id.value, " is reachable"),
        {{.kind = Evidence::Kind::kLed, .node = config.id, .term = node.current_term()}});
  }
}

}  // namespace lockstep::sim
