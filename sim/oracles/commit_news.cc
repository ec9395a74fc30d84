#include "sim/oracles/commit_news.h"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

Violation CommitUntold(NodeId node, const std::string& what) {
  return Violation("who waits hears of commits", "node " + std::to_string(node.value) + " " + what,
                   {{.kind = Evidence::Kind::kSent, .node = node}});
}

}  // namespace

CommitNews::Follower& CommitNews::FollowerIn(Term term, NodeId id) {
  if (term != term_) {
    term_ = term;
    followers_.clear();
  }
  return followers_[id];
}

void CommitNews::Heard(const raft::Node& node, const raft::Message& message) {
  const auto* reply = std::get_if<raft::AppendEntriesReply>(&message.body);
  if (reply == nullptr || !reply->awaits_commit) {
    return;
  }
  // A leader owes nothing for an acknowledgement that it has not counted.
  const raft::Progress* const progress = node.progress(message.from);
  if (progress != nullptr && progress->match_index() >= reply->match) {
    Index& awaited = FollowerIn(message.term, message.from).awaited;
    awaited = std::max(awaited, reply->match);
  }
}

void CommitNews::Sends(const Replica& replica, const raft::Message& message) {
  if (const auto* append = std::get_if<raft::AppendEntries>(&message.body)) {
    FollowerIn(message.term, message.to).told = append->leader_commit;
  }
  const auto* reply = std::get_if<raft::AppendEntriesReply>(&message.body);
  if (reply != nullptr && reply->success && !reply->awaits_commit &&
      reply->match > replica.node().commit_index() && replica.pending_requests() > 0) {
    throw CommitUntold(
        message.from,
        absl::StrCat("acknowledged index ", reply->match.value,
                     " without requesting a commit notification, but needs one for its ",
                     replica.pending_requests(), " pending requests"));
  }
}

void CommitNews::Rested(const raft::Node& node, Duration notice_delay) {
  if (std::exchange(committed_, node.commit_index()) != node.commit_index()) {
    committed_at_ = node.now();
  }
  if (node.current_term() != term_) {
    return;
  }
  const bool is_idle = notice_delay != Duration() && committed_ == node.log().last_index() &&
                       node.now() >= committed_at_ + notice_delay * 2;
  for (const auto& [id, follower] : followers_) {
    const Index owed = is_idle ? committed_ : std::min(follower.awaited, committed_);
    if (follower.told < owed && node.progress(id) != nullptr) {
      throw CommitUntold(
          node.config().id,
          absl::StrCat("committed index ", owed.value, " and must notify node ", id.value,
                       ", but the last commit index that it sent to that node is ",
                       follower.told.value));
    }
  }
}

}  // namespace lockstep::sim
