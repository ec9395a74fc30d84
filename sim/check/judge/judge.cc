#include "sim/check/judge/judge.h"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "core/kv/command/command_view.h"
#include "core/kv/machine/machine.h"
#include "sim/base/fail.h"
#include "sim/check/model/majorities.h"

namespace lockstep::sim {
namespace {

bool IsAuthEnable(const raft::Entry& entry) {
  kv::CommandView command;
  if (entry.kind != raft::EntryKind::kCommand || !kv::ReadCommand(entry.payload.view(), command)) {
    return false;
  }
  const auto* const change = std::get_if<kv::AuthChange>(&command);
  return change != nullptr && change->action == kv::AuthChange::Action::kEnable;
}

}  // namespace

Judge::Judge(std::size_t nodes, ProbeCounts& probes)
    : nodes_(nodes), election_safety_(nodes), probes_(probes), clocks_(nodes) {
  for (const Node& node : nodes_) {
    durable_.push_back(&node.durable);
  }
}

void Judge::Begin(const raft::Membership& membership) {
  committed_membership_ = membership;
  NoteVoters(membership);
  for (const auto& [id, member] : membership.members) {
    At(id).membership = membership;
  }
}

void Judge::Started(NodeId id, const StoredState& stored, bool may_have_forgotten) {
  if (const kv::Summary& data = stored.image.summary;
      is_restored_ && canonical_.last_index() == Index()) {
    canonical_.BeginAfter({data.applied_index, data.applied_term});
    Begin(stored.image.membership.membership);
    exactly_once_.BeginWith(stored.image);
  }
  Node& node = At(id);
  if (is_restored_ && node.state.applied_index == Index()) {
    Believe(node, stored);
  } else if (may_have_forgotten) {
    promises_are_void_ = promises_are_void_ || !node.durable.DifferenceFrom(stored.log).empty() ||
                         stored.image.summary != node.state;
    Believe(node, stored);
  } else {
    CheckLogLoaded(id, stored.log);
    CheckStateLoaded(id, stored.image.summary);
  }
  election_safety_.HardStateDurable(id, node.durable.hard_state());
  canonical_.Covered(id, {node.state.applied_index, node.state.applied_term});
  if (!node.is_altered) {
    digests_.Applied(id, node.state);
  }
  node.started_with_auth_enable =
      node.started_with_auth_enable || std::ranges::any_of(stored.log.entries, IsAuthEnable);
  node.memory = node.durable;
  node.applied = node.state.applied_index;
  node.view.reset();
}

void Judge::Reverted(NodeId id, const StoredState& found) {
  At(id).reverted_in = std::max(At(id).reverted_in, At(id).durable.hard_state().current_term);
  Believe(At(id), found);
  // The copy has no trace of later entries, so the node cannot know that it had applied them.
  const Index last{found.log.base.index.value + found.log.entries.size()};
  At(id).highest_applied = std::min(At(id).highest_applied, last);
  election_safety_.Reverted(id, found.log.hard_state);
}

void Judge::MayHaveLostCheckpoints(NodeId id, const kv::Summary& found) {
  if (found.applied_index < At(id).state.applied_index) {
    At(id).state = found;
  }
}

void Judge::Believe(Node& node, const StoredState& stored) {
  node.storing_log.clear();
  node.storing_state.reset();
  node.durable = LogShadow(stored.log);
  node.state = stored.image.summary;
}

// A transaction that was in flight is stored entirely or not at all. Everything else is unchanged.
void Judge::CheckLogLoaded(NodeId id, const raft::DurableState& log) {
  Node& node = At(id);
  const std::string difference = node.durable.DifferenceFrom(log);
  if (!node.storing_log.empty()) {
    LogShadow stored = node.durable;
    for (const raft::Write& write : node.storing_log) {
      stored.Apply(write);
    }
    node.storing_log.clear();
    if (stored.DifferenceFrom(log).empty()) {
      node.durable = stored;
      probes_.Count(Probe::kUnacknowledgedWriteSurvived);
      return;
    }
    probes_.Count(Probe::kUnacknowledgedWriteLost);
  }
  if (!difference.empty()) {
    Fail("durability", {when::Started(id), when::Stored(id)}, id,
         "restarted with a log that differs from what it had synced: log.db has ", difference);
  }
}

void Judge::CheckStateLoaded(NodeId id, const kv::Summary& summary) {
  Node& node = At(id);
  if (node.storing_state.has_value() && summary == *node.storing_state) {
    node.state = summary;
  }
  node.storing_state.reset();
  if (summary != node.state) {
    Fail("durability", {when::Started(id), when::Stored(id)}, id, "loaded the state of index ",
         summary.applied_index, " (digest ", absl::Hex(summary.digest),
         ") from state.db, but had synced that of index ", node.state.applied_index, " (digest ",
         absl::Hex(node.state.digest), ")");
  }
}

void Judge::Configured(NodeId id, const raft::Node& raft) {
  Node& node = At(id);
  node.membership = raft.membership().membership;
  // A membership change preserves the leader's progress records of the remaining followers.
  for (const auto& [follower, match] : node.matches) {
    const raft::Progress* progress = raft.progress(follower);
    if (raft.current_term() == node.led && progress != nullptr && progress->match_index() < match) {
      Fail("follower-progress", {when::Led(id, node.led)}, id, "lowered the match index of node ",
           follower, " from ", match, " to ", progress->match_index(),
           " at a configuration change, but a match index must not decrease within term ",
           node.led);
    }
  }
}

bool Judge::Knows(NodeId id, NodeId other) const {
  const Node& node = At(id);
  if (node.membership.members.empty()) {
    return true;
  }
  for (const auto& [index, membership] : configurations_) {
    if (const raft::Member* member = membership.Find(other);
        member != nullptr && member->incarnation != Incarnation()) {
      return node.state.applied_index >= index ||
             node.durable.TermAt(index) == canonical_.TermAt(index);
    }
  }
  return false;
}

raft::MembershipAt Judge::StoredConfiguration(NodeId id) const {
  const Node& node = At(id);
  const Index checkpoint = std::max(node.state.applied_index, node.durable.base().index);
  for (Index index = node.durable.last_index(); index > checkpoint; index = index.Previous()) {
    const raft::Entry& entry = node.durable.At(index)->entry;
    if (entry.kind == raft::EntryKind::kMembership) {
      return {index, *raft::DecodeMembership(entry.payload.view())};
    }
  }
  const auto later =
      std::ranges::upper_bound(configurations_, checkpoint, {}, &raft::MembershipAt::index);
  return later == configurations_.begin() ? raft::MembershipAt() : *(later - 1);
}

bool Judge::HasSeenAlteredData() const {
  return std::ranges::any_of(nodes_, [](const Node& node) { return node.was_altered; });
}

bool Judge::AlteredDataMayCount() const {
  const auto was_altered = [this](NodeId id) { return At(id).was_altered; };
  return std::ranges::any_of(nodes_, [&](const Node& node) {
    return !node.membership.members.empty() && LacksMajority(node.membership, was_altered).empty();
  });
}

void Judge::Wrote(NodeId id, const raft::Write& write) {
  Node& node = At(id);
  node.memory.Apply(write);
  if (!write.entries.empty()) {
    log_matching_.Appended(id, node.memory, write.entries.front().index);
  }
  for (const raft::Entry& entry : write.entries) {
    lease_ends_.Wrote(entry, now_);
    if (entry.kind == raft::EntryKind::kMembership) {
      NoteVoters(*raft::DecodeMembership(entry.payload.view()));
    }
  }
}

void Judge::NoteVoters(const raft::Membership& membership) {
  while (nodes_.size() + 1 < membership.next_id.value) {
    durable_.push_back(&nodes_.emplace_back().durable);
    election_safety_.AddNode();
  }
  for (const auto& [id, member] : membership.members) {
    if (member.voter) {
      At(id).has_been_voter = true;
    }
  }
}

// Only the core knows which configurations may still apply. This weaker check holds for all of them.
void Judge::Campaigns(NodeId id) const {
  if (!At(id).has_been_voter) {
    Fail("campaigning", {when::Sent(id)}, id,
         "campaigned, but was never a voter in any configuration");
  }
}

void Judge::Stepped(NodeId id, const Replica& replica) {
  Node& node = At(id);
  node.highest_applied = std::max(node.highest_applied, replica.machine().applied_index());
  const raft::View view(replica.node());
  raft::CheckState(view);
  if (node.view.has_value()) {
    raft::CheckStep(*node.view, view);
  }
  CheckShadow(node, view);

  const bool led = node.view.has_value() && node.view->role == raft::Role::kLeader &&
                   node.view->current_term == view.current_term;
  if (view.role == raft::Role::kLeader && !led) {
    election_safety_.Elected(id, view.current_term, node.membership);
    CheckLeaderIsComplete(id, view.current_term, node.memory, canonical_);
  }
  // A starting node's commit index is its applied index, which Started() has checked.
  const Index commit_before = node.view.has_value() ? node.view->commit_index : node.applied;
  if (view.commit_index > commit_before) {
    // A leader steps down in the same step in which it commits its own removal.
    CheckCommit(node, view, commit_before, /*leads=*/led || view.role == raft::Role::kLeader);
  }
  CheckApplied(node, id, replica);
  node.view = view;
}

// A node's state in memory must match its writes, on which the other checks rely.
void Judge::CheckShadow(const Node& node, const raft::View& view) const {
  const raft::HardState hard_state{view.current_term, view.voted_for};
  if (node.memory.hard_state() != hard_state || node.memory.last() != view.last ||
      node.memory.base() != view.base) {
    Fail("durability", {when::Voted(view.id)}, view.id, "has term ", view.current_term, ", vote ",
         view.voted_for, " and log (", view.base.index, ", ", view.last.index, "] ending in term ",
         view.last.term, " in memory, but its writes give term ",
         node.memory.hard_state().current_term, ", vote ", node.memory.hard_state().voted_for,
         " and log (", node.memory.base().index, ", ", node.memory.last().index,
         "] ending in term ", node.memory.last().term);
  }
  const Index believed = view.durable_index;
  if (believed > node.durable.base().index && believed > node.state.applied_index &&
      node.durable.TermAt(believed) != node.memory.TermAt(believed)) {
    Fail("durability", {when::Appended(view.id, believed), when::Stored(view.id)}, view.id,
         "treats index ", believed, " as durable, but that entry is not on its disk");
  }
}

void Judge::CheckCommit(Node& node, const raft::View& view, Index before, bool leads) {
  const Index known = canonical_.last_index();
  canonical_.Committed(view.id, node.memory, before, view.commit_index);
  if (canonical_.last_index() == known) {
    return;
  }
  CheckCommitIsOnAQuorum(view.id, leads, view.current_term, known, canonical_, node.membership,
                         durable_);
  if (canonical_.TermAt(known.Next()) < view.current_term) {
    probes_.Count(Probe::kOlderTermEntryCommitted);
  }
  exactly_once_.Committed(canonical_, now_);
  if (lease_ends_.HasNew(reference())) {
    probes_.Count(Probe::kLeaseExpired);
  }
  if (clocks_.LeasesHold()) {
    lease_ends_.Committed(reference(), canonical_, clocks_);
  } else {
    lease_ends_.Skip(reference());
  }
  for (Index index = known.Next(); index <= canonical_.last_index(); index = index.Next()) {
    const raft::Entry& entry = node.memory.At(index)->entry;
    if (entry.kind == raft::EntryKind::kMembership) {
      committed_membership_ = *raft::DecodeMembership(entry.payload.view());
      configurations_.push_back({index, committed_membership_});
    }
  }
}

void Judge::CheckApplied(Node& node, NodeId id, const Replica& replica) {
  // In the middle of an entry, the keys correspond to no index.
  if (replica.machine().applied_index() == node.applied || replica.machine().is_applying()) {
    return;
  }
  const kv::Summary summary = replica.machine().summary();
  if (summary.applied_index < node.applied) {
    Fail("state-machine-safety",
         {when::Applied(id, node.applied), when::Applied(id, summary.applied_index)}, id,
         "has applied index ", summary.applied_index, ", but had already applied index ",
         node.applied);
  }
  canonical_.Covered(id, {summary.applied_index, summary.applied_term});
  if (!node.is_altered) {
    digests_.Applied(id, summary);
  }
  exactly_once_.Applied(id, node.applied, replica.machine());
  node.applied = summary.applied_index;
}

void Judge::Heard(NodeId id, NodeId from, const Replica& replica) {
  const raft::Node& raft = replica.node();
  const raft::Progress* progress = raft.progress(from);
  if (progress == nullptr) {
    return;  // does not lead
  }
  const Index match = progress->match_index();
  if (std::exchange(At(id).led, raft.current_term()) != raft.current_term()) {
    At(id).matches.clear();
  }
  At(id).matches[from] = match;
  const std::optional<Term> held = raft.log().TermAt(match);
  const Term term = held ? *held : canonical_.TermAt(match);  // compacted, so it was committed
  const Node& follower = At(from);
  follower.heard_rounds.CheckCounted(id, raft.current_term(), from, progress->acknowledged_round());
  if (raft.current_term() != follower.reverted_in) {
    CheckAcknowledged(id, raft.current_term(), from, {match, term}, follower.durable,
                      follower.state.applied_index);
  }
}

void Judge::Sent(const raft::Message& message) const {
  const Node& node = At(message.from);
  CheckDurableBeforeSend(message, node.durable, node.state.applied_index);
}

void Judge::StoringLog(NodeId id, std::span<const raft::Write> writes) {
  At(id).storing_log.assign(writes.begin(), writes.end());
}

void Judge::LogStored(NodeId id) {
  Node& node = At(id);
  for (const raft::Write& write : node.storing_log) {
    node.durable.Apply(write);
  }
  node.storing_log.clear();
  election_safety_.HardStateDurable(id, node.durable.hard_state());
  if (node.durable.base().index > node.state.applied_index) {
    Fail("durability", {when::Stored(id)}, id, "compacted its log up to index ",
         node.durable.base().index, ", but its checkpoint covers only index ",
         node.state.applied_index);
  }
}

void Judge::StoringState(NodeId id, const kv::Summary& summary) { At(id).storing_state = summary; }

void Judge::StateStored(NodeId id, bool was_accepted) {
  Node& node = At(id);
  node.state = was_accepted ? *node.storing_state : node.state;
  node.storing_state.reset();
}

}  // namespace lockstep::sim
