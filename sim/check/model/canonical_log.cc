#include "sim/check/model/canonical_log.h"

#include <algorithm>

#include "sim/base/fail.h"

namespace lockstep::sim {
namespace {

constexpr Property kStateMachineSafety = "state-machine-safety";

}  // namespace

Term CanonicalLog::TermAt(Index index) const {
  return index > base_.index ? At(index).entry.term : index == base_.index ? base_.term : Term{};
}

NodeId CanonicalLog::FirstToCommit(Index index) const {
  return index <= base_.index ? NodeId{} : committed_by_[CountUpTo(index) - 1];
}

Index CanonicalLog::LastCommittedIn(Term term) const {
  const auto later = std::upper_bound(committed_in_.begin(), committed_in_.end(), term);
  return {base_.index.value + static_cast<std::uint64_t>(later - committed_in_.begin())};
}

void CanonicalLog::Committed(NodeId node, const LogShadow& log, Index before, Index commit) {
  Index index = std::max(before, log.base().index);
  if (index > before) {
    Covered(node, log.base());
  }
  while (index < commit) {
    index = index.Next();
    const ShadowEntry* found = log.At(index);
    if (found == nullptr) {
      Fail(kStateMachineSafety, {when::Committed(node, index)}, node, "committed index ", index,
           ", but its log ends at index ", log.last_index());
    }
    if (index > last_index()) {
      entries_.push_back(*found);
      bytes_.push_back(bytes_.back() + entries_.back().entry.payload.size());
      committed_in_.push_back(log.TermAt(commit).value_or(found->entry.term));
      committed_by_.push_back(node);
      continue;
    }
    const ShadowEntry& known = At(index);
    if (known.entry.term != found->entry.term || known.hash != found->hash) {
      Fail(kStateMachineSafety,
           {when::Committed(node, index), when::Committed(FirstToCommit(index), index),
            when::Appended(node, index, found->entry.term)},
           node, "committed index ", index, " of term ", found->entry.term, ", but node ",
           FirstToCommit(index), " had committed index ", index, " of term ", known.entry.term,
           known.entry.term == found->entry.term ? " with different contents" : "");
    }
  }
}

void CanonicalLog::Covered(NodeId node, raft::LogPosition position) const {
  if (position.index > last_index()) {
    Fail(kStateMachineSafety, {when::Applied(node, position.index)}, node, "applied index ",
         position.index, ", but the highest committed index is ", last_index());
  }
  if (position.term != TermAt(position.index)) {
    Fail(kStateMachineSafety,
         {when::Applied(node, position.index),
          when::Committed(FirstToCommit(position.index), position.index)},
         node, "applied index ", position.index, " of term ", position.term,
         ", but the entry committed at that index is of term ", TermAt(position.index));
  }
}

}  // namespace lockstep::sim
