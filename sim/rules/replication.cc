// A leader believes each acknowledgement, sends only what follows it, and tells a follower that has
// lost what it acknowledged. A follower installs no snapshot of what its log holds (§5.1).

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/rules/rule.h"

namespace lockstep::sim {
namespace {

class ReplicationRule : public NodeListener {
 public:
  explicit ReplicationRule(const RuleContext& context) : context_(context) {}

  void Started(const SimNode&) override { term_ = {}; }

  void MessageArrives(const SimNode& node, const raft::Message&) override {
    parts_before_ = RaftOf(node).parts_storing();
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const raft::Node& raft = RaftOf(node);
    if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
      if (raft.parts_storing() > parts_before_ && raft.log().Holds(snapshot->part.last_included)) {
        Break("logs are kept", node,
              absl::StrCat("accepted a snapshot at index ",
                           snapshot->part.last_included.index.value, " from node ",
                           message.from.value, ", but its log already holds that entry"));
      }
    } else if (const auto* response = std::get_if<raft::AppendEntriesReply>(&message.body)) {
      if (const raft::Progress* progress = SenderOf(context_, node, message)) {
        Check(node, message.from, *response, *progress);
      }
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const raft::Node& raft = RaftOf(node);
    if (std::exchange(term_.term, raft.current_term()) != raft.current_term()) {
      term_ = {.term = raft.current_term()};
    }
    for (const raft::Message& message : effects.messages) {
      if (const auto* append = std::get_if<raft::AppendEntries>(&message.body);
          append != nullptr && message.term == term_.term) {
        term_.round = std::max(term_.round, append->round);
      } else if (std::holds_alternative<raft::Refused>(message.body) &&
                 term_.forgetful == message.to) {
        term_.forgetful.reset();
      }
    }
    if (term_.forgetful.has_value()) {
      Break("lost entries are reported", node,
            absl::StrCat("learned that node ", term_.forgetful->value,
                         " lost entries that it had acknowledged, but did not report that to it"));
    }
    for (const auto& [id, member] : raft.membership().membership.members) {
      const raft::Progress* progress = raft.progress(id);
      if (progress == nullptr) {
        continue;
      }
      if (Match& match = term_.matches[id]; match.index != progress->match_index()) {
        match = {progress->match_index(), term_.round};
      }
      if (progress->state() != raft::Progress::State::kSnapshot &&
          (progress->next_index() <= progress->match_index() ||
           progress->next_index() > raft.log().last_index().Next())) {
        Break("the next index follows the match index", node,
              absl::StrCat("has next index ", progress->next_index().value, " for node ", id.value,
                           ", but it must be above match index ", progress->match_index().value,
                           " and at most ", raft.log().last_index().Next().value));
      }
    }
  }

 private:
  struct Match {
    Index index;
    std::uint64_t round = 0;  // the last that had begun when it was known
  };
  struct OfTerm {
    Term term;
    std::uint64_t round = 0;
    std::map<NodeId, Match> matches = {};
    std::optional<NodeId> forgetful = {};  // and not told yet
  };

  void Check(const SimNode& node, NodeId from, const raft::AppendEntriesReply& response,
             const raft::Progress& progress) {
    if (!response.success) {
      const Match& match = term_.matches[from];
      if (match.index == progress.match_index() && response.match <= match.index &&
          response.round > match.round) {
        term_.forgetful = from;
      }
    } else if (response.match <= RaftOf(node).log().last_index() &&
               progress.match_index() < response.match) {
      Break("acknowledgements count", node,
            absl::StrCat("kept match index ", progress.match_index().value, " for node ",
                         from.value, ", but that node acknowledged index ", response.match.value));
    }
  }

  const RuleContext context_;
  std::size_t parts_before_ = 0;
  OfTerm term_;
};

}  // namespace

Rule MakeReplicationRule(const RuleContext& context) {
  return std::make_unique<ReplicationRule>(context);
}

}  // namespace lockstep::sim
