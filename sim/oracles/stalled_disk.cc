#include "sim/oracles/stalled_disk.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void StalledDisk::Started() {
  now_ = {};
  storing_.clear();
}

void StalledDisk::Persisted(WriteId write) {
  while (!storing_.empty() && storing_.front().first <= write) {
    storing_.pop_front();
  }
}

void StalledDisk::Leads(const raft::Node& node) const {
  const raft::Config& config = node.config();
  if (storing_.empty() || now_ < storing_.front().second + config.disk_stall_timeout) {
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
