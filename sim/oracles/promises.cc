#include "sim/oracles/promises.h"

#include <algorithm>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

[[noreturn]] void Fail(const raft::Message& message, const std::string& what) {
  throw Violation("promises are durable", absl::StrCat("node ", message.from.value, " ", what),
                  {{.kind = Evidence::Kind::kSent, .node = message.from},
                   {.kind = Evidence::Kind::kStored, .node = message.from}});
}

void CheckAcknowledgement(const raft::Message& message, Index match, const LogShadow& durable,
                          Index checkpoint) {
  if (durable.hard_state().current_term < message.term) {
    Fail(message, absl::StrCat("acknowledged index ", match.value, " to node ", message.to.value,
                               " in term ", message.term.value, ", but its disk has only term ",
                               durable.hard_state().current_term.value));
  }
  const Index held = std::max(durable.last_index(), checkpoint);
  if (match > held) {
    Fail(message, absl::StrCat("acknowledged index ", match.value, " to node ", message.to.value,
                               " in term ", message.term.value,
                               ", but its disk has entries only up to index ", held.value));
  }
}

}  // namespace

void CheckPromise(const raft::Message& message, const LogShadow& durable, Index checkpoint) {
  if (const auto* vote = std::get_if<raft::RequestVoteReply>(&message.body)) {
    const raft::HardState promised{message.term, message.to};
    // A later term on disk keeps the promise too: no vote can be given in the earlier one.
    if (vote->granted && !vote->pre_vote && durable.hard_state() != promised &&
        durable.hard_state().current_term <= message.term) {
      Fail(message,
           absl::StrCat(
               "granted its vote to node ", message.to.value, " in term ", message.term.value,
               ", but its disk has term ", durable.hard_state().current_term.value, " and ",
               durable.hard_state().voted_for == NodeId()
                   ? "no vote"
                   : absl::StrCat("a vote for node ", durable.hard_state().voted_for.value)));
    }
  } else if (const auto* append = std::get_if<raft::AppendEntriesReply>(&message.body)) {
    if (append->success) {
      CheckAcknowledgement(message, append->match, durable, checkpoint);
    }
  } else if (const auto* snapshot = std::get_if<raft::InstallSnapshotReply>(&message.body)) {
    CheckAcknowledgement(message, snapshot->match, durable, checkpoint);
  }
}

}  // namespace lockstep::sim
