// What a member can know about how far its disk trails the cluster. It follows the member's writes, the disk's reports
// and the messages that arrive, so a wrong index in the product cannot excuse the product.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_DISK_LAG_H_
#define LOCKSTEP_SIM_CHECK_MODEL_DISK_LAG_H_

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <variant>

#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/types.h"
#include "sim/check/model/majorities.h"

namespace lockstep::sim {

class DiskLag {
 public:
  explicit DiskLag(Index last_stored = {}) : last_written_(last_stored) {}

  void Wrote(const raft::Write& write, Instant now) {
    Index first = last_written_.Next();
    if (write.reset_to) {
      first = last_written_ = write.reset_to->index;
    }
    if (!write.entries.empty()) {
      first = std::min(first, write.entries.front().index);
      last_written_ = write.entries.back().index;
    }
    for (const raft::Entry& entry : write.entries) {
      first_of_term_.try_emplace(entry.term, entry.index);
    }
    storing_.push_back({write.id, now, first});
  }
  void Reported(WriteId last) {
    while (!storing_.empty() && storing_.front().id <= last) {
      storing_.pop_front();
    }
  }
  // REQUIRES: the member accepts the message, which is of its term.
  void Received(const raft::Message& message) {
    EnterTerm(message.term);
    if (const auto* const append = std::get_if<raft::AppendEntries>(&message.body)) {
      announced_ = std::max(announced_, append->leader_commit);
    } else if (const auto* const reply = std::get_if<raft::AppendEntriesReply>(&message.body)) {
      Index& acknowledged = acknowledged_[message.from];
      acknowledged = reply->success ? std::max(acknowledged, reply->match) : Index();
    }
  }
  void EnterTerm(Term term) {
    if (std::exchange(term_, term) != term) {
      announced_ = {};
      acknowledged_.clear();
    }
  }

  // Returns when the oldest unreported write began.
  std::optional<Instant> storing_since() const {
    return storing_.empty() ? std::nullopt : std::optional(storing_.front().began);
  }
  // Returns the lowest index that the disk has not reported as stored.
  Index first_unstored() const {
    Index first = last_written_.Next();
    for (const Storing& write : storing_) {
      first = std::min(first, write.first);
    }
    return first;
  }
  Index AcknowledgedBy(NodeId follower) const {
    const auto found = acknowledged_.find(follower);
    return found == acknowledged_.end() ? Index() : found->second;
  }
  // Whether the leader, or a majority of this leader's followers, has shown that such an entry is committed.
  bool KnowsOfUnstoredCommit(const raft::Membership& membership) const {
    const auto own = first_of_term_.find(term_);
    return announced_ >= first_unstored() ||
           (own != first_of_term_.end() && LacksMajority(membership, [&](NodeId id) {
                                             return AcknowledgedBy(id) >=
                                                    std::max(first_unstored(), own->second);
                                           }).empty());
  }

 private:
  struct Storing {
    WriteId id;
    Instant began;
    Index first;  // the lowest index that the write changes
  };

  std::deque<Storing> storing_;
  Index last_written_;
  std::map<Term, Index> first_of_term_;
  Term term_;
  Index announced_;                       // the highest commit index from the term's leader
  std::map<NodeId, Index> acknowledged_;  // by followers, in the term
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_DISK_LAG_H_
