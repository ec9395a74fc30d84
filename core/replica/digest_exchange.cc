#include "core/replica/digest_exchange.h"

#include <variant>

#include "core/raft/foreign_nodes.h"

namespace lockstep {

void DigestExchange::EntryApplied(const raft::Entry& entry, const kv::Machine& machine) {
  // A no-op marks an election, so members that start with different data are compared immediately.
  if (entry.index.value % interval_ == 0 || entry.kind == raft::EntryKind::kNoOp) {
    checker_.Note({machine.applied_index(), machine.summary().digest});
  }
}

void DigestExchange::RecordIfIdle(const kv::Machine& machine, const raft::Node& node) {
  if (idle_at_ != machine.applied_index()) {
    idle_at_ = machine.applied_index();
    idle_since_ = node.now();
  } else if (checker_.latest().index < idle_at_ && !machine.is_applying() &&
             node.now() >= idle_since_ + node.config().heartbeat_interval) {
    checker_.NoteIdle({idle_at_, machine.summary().digest});
  }
}

void DigestExchange::Receive(const raft::Message& message, const raft::Node& node) {
  if (message.term != node.current_term() || !raft::IsOfThisCluster(message, node)) {
    return;
  }
  const auto* append = std::get_if<raft::AppendEntries>(&message.body);
  // A delayed message must neither revive a dispute nor end one.
  if (append != nullptr && message.from == node.leader() &&
      std::pair(message.term, append->round) >= heard_) {
    heard_ = {message.term, append->round};
    disputed_ = append->disputed;
  }
  if (message.state.index == Index()) {
    return;
  }
  if (append != nullptr) {
    if (message.from == node.leader()) {
      checker_.Learned(message.state);
    }
  } else if (node.role() == raft::Role::kLeader &&
             std::holds_alternative<raft::AppendEntriesReply>(message.body)) {
    const raft::Membership& membership = node.membership().membership;
    const raft::Member* const member = membership.Find(message.from);
    if (member != nullptr &&
        (member->incarnation == Incarnation() || member->incarnation == message.incarnation)) {
      checker_.Reported(message.from, message.state);
      // The digest of an idle moment is soon forgotten, but the disputes that it has settled must stay settled.
      if (const raft::StateDigest agreed = checker_.Agree(node.config().id, membership);
          agreed.index >= agreed_.index) {
        agreed_ = agreed;
      }
    }
  }
}

void DigestExchange::AttachDigests(std::vector<raft::Message>& messages, const raft::Node& node) {
  if (reports_term_ != node.current_term()) {
    reports_term_ = node.current_term();
    checker_.ForgetReports();
    agreed_ = {};
  }
  if (node.role() == raft::Role::kLeader) {
    // A new leader has no reports yet, so an earlier dispute lasts until a quorum has agreed.
    const Index found = checker_.Disputed(agreed_.index, node.membership().membership);
    if (found != Index() || disputed_ <= agreed_.index || node.peers().empty()) {
      disputed_ = found;
    }
  }
  for (raft::Message& message : messages) {
    if (auto* append = std::get_if<raft::AppendEntries>(&message.body)) {
      append->disputed = disputed_;
      message.state = agreed_;
    } else if (std::holds_alternative<raft::AppendEntriesReply>(message.body)) {
      message.state = checker_.latest();
    }
  }
}

}  // namespace lockstep
