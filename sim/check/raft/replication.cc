// Checks a leader's progress records of its followers, and the messages that it sends them.

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>

#include "core/base/compression.h"
#include "core/kv/format/part.h"
#include "sim/check/checker.h"
#include "storage/snapshot/chunk_compression.h"

namespace lockstep::sim {
namespace {

// A leader counts each acknowledgement, sends only later entries, and notifies a follower that has lost acknowledged
// entries. A follower installs no snapshot whose last entry is in its log (§5.1).
class ReplicationChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { term_ = {}; }

  void MessageArrives(const SimNode& node, const raft::Message&) override {
    chunks_before_ = RaftOf(node).parts_storing();
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const raft::Node& raft = RaftOf(node);
    if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
      if (raft.parts_storing() > chunks_before_ && raft.log().Holds(snapshot->part.last_included)) {
        Fail("log-matching", node, "accepted a snapshot at index ",
             snapshot->part.last_included.index, " from node ", message.from,
             ", but its log already holds that entry");
      }
    } else if (const auto* response = std::get_if<raft::AppendEntriesReply>(&message.body)) {
      if (const raft::Progress* progress = SenderProgress(node, message)) {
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
                 term_.lost_entries == message.to) {
        term_.lost_entries.reset();
      }
    }
    if (term_.lost_entries.has_value()) {
      Fail("follower-progress", node, "learned that node ", *term_.lost_entries,
           " lost entries that it had acknowledged, but did not report that to it");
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
        Fail("follower-progress", node, "has next index ", progress->next_index(), " for node ", id,
             ", but it must be above match index ", progress->match_index(), " and at most ",
             raft.log().last_index().Next());
      }
    }
  }

 private:
  struct Match {
    Index index;
    std::uint64_t round = 0;  // the latest heartbeat round when `index` was set
  };
  struct TermState {
    Term term;
    std::uint64_t round = 0;
    std::map<NodeId, Match> matches = {};
    std::optional<NodeId> lost_entries = {};  // a follower that must be notified
  };

  void Check(const SimNode& node, NodeId from, const raft::AppendEntriesReply& response,
             const raft::Progress& progress) {
    if (!response.success) {
      const Match& match = term_.matches[from];
      if (match.index == progress.match_index() && response.match <= match.index &&
          response.round > match.round) {
        term_.lost_entries = from;
      }
    } else if (response.match <= RaftOf(node).log().last_index() &&
               progress.match_index() < response.match) {
      Fail("follower-progress", node, "kept match index ", progress.match_index(), " for node ",
           from, ", but that node acknowledged index ", response.match);
    }
  }

  std::size_t chunks_before_ = 0;
  TermState term_;
};

// A message of an earlier term changes nothing that a leader knows of its sender (§5.1).
class StaleTermChecker : public Checker {
 public:
  using Checker::Checker;

  void MessageArrives(const SimNode& node, const raft::Message& message) override {
    const raft::Progress* const progress =
        message.term < RaftOf(node).current_term() ? RaftOf(node).progress(message.from) : nullptr;
    before_ = progress != nullptr ? std::optional(*progress) : std::nullopt;
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const raft::Progress* const after =
        before_.has_value() ? RaftOf(node).progress(message.from) : nullptr;
    // Promises are discarded when the clock steps back.
    if (after != nullptr && (after->match_index() != before_->match_index() ||
                             after->acknowledged_round() != before_->acknowledged_round() ||
                             after->last_contact() != before_->last_contact() ||
                             after->promised_until() > before_->promised_until())) {
      Fail("follower-progress", node, "updated the progress of node ", message.from,
           " from a message of term ", message.term, ", but leads term ",
           RaftOf(node).current_term());
    }
  }

 private:
  std::optional<raft::Progress> before_;
};

// A node responds to the leader of an earlier term, which would otherwise never learn of the later one (§3.3). It may
// wait only until its own term and vote are durable.
class StaleLeaderChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { state_ = {}; }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const raft::Node& raft = RaftOf(node);
    if ((std::holds_alternative<raft::AppendEntries>(message.body) ||
         std::holds_alternative<raft::InstallSnapshot>(message.body)) &&
        message.term < raft.current_term() && MustAccept(node, message) &&
        message.origin == judge_.committed_membership().origin && state_.is_durable &&
        state_.written == raft::HardState{raft.current_term(), raft.voted_for()}) {
      state_.ignored.insert(message.from);
    }
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    for (const raft::Message& message : effects.messages) {
      state_.ignored.erase(message.to);
      // A slow checkpoint can delay the report within the replica.
      state_.is_durable |=
          state_.is_reported && std::holds_alternative<raft::AppendEntriesReply>(message.body);
    }
    if (!state_.ignored.empty()) {
      Fail("follower-progress", node, "is in term ", RaftOf(node).current_term(),
           ", but did not respond to node ", *state_.ignored.begin(),
           ", which leads an earlier one");
    }
    if (effects.write.has_value() && effects.write->hard_state.has_value()) {
      state_ = {.write = effects.write->id, .written = effects.write->hard_state};
    }
  }

  void LogReported(const SimNode&, WriteId last) override {
    state_.is_reported = last >= state_.write;
  }

 private:
  struct State {
    WriteId write;  // the last one with a term and a vote
    std::optional<raft::HardState> written;
    bool is_reported = false;
    bool is_durable = false;  // it was reported, and the node has responded to a leader since
    std::set<NodeId> ignored = {};
  };

  State state_;
};

// Whether the chunk would exceed the limit even without its last row. The margin allows for the overhead of rows.
bool IsOverLimit(const raft::SnapshotPart& chunk, std::uint64_t bytes_max) {
  const std::uint64_t allowed = 2 * bytes_max + 4096;
  if (chunk.data.size() <= allowed && !IsCompressed(chunk.data.view())) {
    return false;
  }
  std::string error;
  std::optional<kv::Image> image = storage::UnpackChunk(chunk, &error);
  if (!image.has_value() || image->rows.size() < 2) {
    return false;
  }
  image->rows.pop_back();
  return kv::EncodePart(*image, chunk.offset, true).data.size() > allowed;
}

class MessageSizeChecker : public Checker {
 public:
  using Checker::Checker;

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    const raft::Config& config = node.config().raft;
    if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body);
        snapshot != nullptr && IsOverLimit(snapshot->part, config.snapshot_part_bytes)) {
      Fail("message-size", node, "sent a snapshot chunk of ", snapshot->part.data.size(),
           " bytes, but the configured chunk size is ", config.snapshot_part_bytes, " bytes");
    }
    const auto* append = std::get_if<raft::AppendEntries>(&message.body);
    if (append == nullptr || append->entries.size() <= 1) {
      return;
    }
    std::uint64_t bytes = 0;
    for (const raft::Entry& entry : append->entries) {
      bytes += entry.payload.size();
    }
    if (append->entries.size() > config.append_entries_max || bytes > config.append_bytes_max) {
      Fail("message-size", node, "sent an append of ", append->entries.size(), " entries and ",
           bytes, " bytes, but the limits are ", config.append_entries_max, " entries and ",
           config.append_bytes_max, " bytes");
    }
  }
};

}  // namespace

void Checkers::AddReplicationCheckers() {
  AddToEach<ReplicationChecker>();
  AddToEach<StaleTermChecker>();
  AddToEach<StaleLeaderChecker>();
  AddToAll<MessageSizeChecker>();
}

}  // namespace lockstep::sim
