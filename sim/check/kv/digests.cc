// Replicas compare their digests, and report exactly the differences that exist.

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <variant>

#include "sim/check/checker.h"

namespace lockstep::sim {
namespace {

bool ReportsMismatch(const raft::Message& message) {
  const auto* append = std::get_if<raft::AppendEntries>(&message.body);
  return append != nullptr && append->disputed != Index();
}

// Whether the message reports a digest that differs from the leader's current one, and every majority needs both nodes.
bool RevealsMismatch(const Replica& replica, const ReplicaConfig& config,
                     const raft::Message& message) {
  const raft::Node& node = replica.node();
  const Index index = message.state.index;
  if (node.role() != raft::Role::kLeader || index != replica.machine().applied_index() ||
      index.value % config.digest_interval != 0 ||
      node.log().TermAt(index) != node.current_term() ||
      message.state.digest == replica.machine().summary().digest) {
    return false;
  }
  const auto is_needed = [&node](NodeId voter) {
    return !LacksMajority(node.membership().membership, [voter](NodeId id) {
              return id != voter;
            }).empty();
  };
  return is_needed(message.from) && is_needed(message.to);
}

class MismatchChecker : public Checker {
 public:
  using Checker::Checker;

  void MessageDone(const SimNode& node, const raft::Message& message) override {
    const Replica& replica = node.replica();
    if (judge_.HasSeenAlteredData() && !WasOvertaken(node, message) &&
        message.term == RaftOf(node).current_term() && IsAddressedTo(node, message) &&
        !IsForeign(node, message) && !node.driver().has_pending_effects() && !node.crash_is_due() &&
        ((ReportsMismatch(message) && RaftOf(node).leader() == message.from) ||
         RevealsMismatch(replica, node.config(), message)) &&
        replica.GetStatus({}).inconsistency.empty()) {
      Fail("replica-digest", node, "learned of a digest mismatch from node ", message.from,
           ", but its status reports no inconsistency");
    }
  }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (ReportsMismatch(message) && !judge_.HasSeenAlteredData() && !node.has_foreign_identity()) {
      Fail("replica-digest", node, "reported a digest mismatch, but no node's data was altered");
    }
    const auto* const append = std::get_if<raft::AppendEntries>(&message.body);
    if (append == nullptr || !judge_.HasSeenAlteredData()) {
      return;
    }
    Index& agreed = agreed_[{node.id(), message.term}];
    if (message.state.index < agreed) {
      Fail("replica-digest", node, "reported that a quorum agrees on index ", message.state.index,
           ", but had reported index ", agreed, ", which settles all earlier disputes");
    }
    agreed = message.state.index;
  }

  void Diverged(const SimNode& node, const std::string& why) override {
    if (!node.has_altered_data() && !node.has_foreign_identity() &&
        !node.disk().may_have_forgotten() && !judge_.AlteredDataMayCount()) {
      Fail<kAtStart>("replica-digest", node,
                     "stopped as diverged, but its data was neither altered nor lost: ", why);
    }
  }

 private:
  // Whether the network has delivered a later round of heartbeats before. Call it for each message.
  bool WasOvertaken(const SimNode& node, const raft::Message& message) {
    const auto* const append = std::get_if<raft::AppendEntries>(&message.body);
    if (append == nullptr) {
      return false;
    }
    std::uint64_t& latest = rounds_[{node.id(), message.term}];
    latest = std::max(latest, append->round);
    return append->round < latest;
  }

  std::map<std::pair<NodeId, Term>, std::uint64_t> rounds_;  // by receiver
  std::map<std::pair<NodeId, Term>, Index> agreed_;          // by leader
};

// A leader must keep at least this many of the latest digests.
constexpr std::size_t kDigestsKept = 6;

// A leader sends its followers the latest digest that a quorum has reported, and reports a mismatch if no digest has a
// quorum (core/replica/digest_watch.h). An idle follower reports its current digest.
class DigestChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override {
    state_ = {};
    idle_ = {};
  }

  // Entries that the same step applies after the message do not count for it.
  void MessageArrives(const SimNode& node, const raft::Message&) override {
    applied_before_ = node.replica().machine().applied_index();
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    if (applied_before_ != idle_.at || node.replica().machine().is_applying()) {
      idle_ = {.at = applied_before_, .since = RaftOf(node).now()};
    }
    idle_.has_lasted = RaftOf(node).now() >= idle_.since + RaftOf(node).config().election_timeout;
    if (!std::holds_alternative<raft::AppendEntriesReply>(message.body) ||
        message.state.index == Index()) {
      return;
    }
    state_.agreed = {};
    if (SenderProgress(node, message) == nullptr) {
      return;
    }
    state_.reports[message.state.index][message.from] = message.state.digest;
    if (state_.reports.size() > kDigestsKept) {
      state_.reports.erase(state_.reports.begin());
    }
    for (auto at = state_.reports.rbegin(); at != state_.reports.rend() && state_.agreed == Index();
         ++at) {
      const auto has_reported = [&](NodeId id) {
        return id == message.to ? HasOwnDigest(node, at->first) && at->first <= applied_before_
                                : at->second.contains(id);
      };
      if (LacksMajority(RaftOf(node).membership().membership, has_reported).empty()) {
        state_.agreed = at->first;
      }
    }
  }

  void EffectsTaken(const SimNode& node, const Effects&) override {
    const kv::Machine& machine = node.replica().machine();
    if (RaftOf(node).role() != Role::kLeader) {
      state_ = {};
    } else if (HasOwnDigest(node, machine.applied_index()) &&
               !state_.own.contains(machine.applied_index())) {
      state_.own[machine.applied_index()] = machine.summary().digest;
      if (state_.own.size() > kDigestsKept) {
        state_.own.erase(state_.own.begin());
      }
    }
  }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    if (std::holds_alternative<raft::AppendEntriesReply>(message.body) && idle_.has_lasted &&
        idle_.at == node.replica().machine().applied_index() && message.state.index < idle_.at) {
      Fail("replica-digest", node, "reported the digest of index ", message.state.index,
           ", but has been idle at index ", idle_.at, " for an election timeout");
    }
    const auto* append = std::get_if<raft::AppendEntries>(&message.body);
    if (append == nullptr || node.has_foreign_identity()) {
      return;
    }
    if (!judge_.HasSeenAlteredData() && !judge_.promises_are_void()) {
      if (message.state.index < state_.agreed) {
        Fail("replica-digest", node, "sent node ", message.to, " the agreed digest of index ",
             message.state.index, ", but a quorum has already reported that of index ",
             state_.agreed);
      }
      return;
    }
    for (const auto& [index, reports] : state_.reports) {
      const auto own = state_.own.find(index);
      if (append->disputed != Index() || index <= message.state.index || own == state_.own.end() ||
          !HasOwnDigest(node, index)) {
        continue;
      }
      for (const auto& [id, digest] : reports) {
        if (digest != own->second && RaftOf(node).progress(id) != nullptr) {
          Fail("replica-digest", node, "sent node ", message.to,
               " an append that reports no digest mismatch, but node ", id, " applied index ",
               index, " with digest ", absl::Hex(digest), " and the leader with digest ",
               absl::Hex(own->second));
        }
      }
    }
  }

 private:
  // Whether the leader must still have its own digest for `index`.
  bool HasOwnDigest(const SimNode& node, Index index) const {
    const std::uint64_t interval = node.config().digest_interval;
    const Index applied = node.replica().machine().applied_index();
    return index.value % interval == 0 && index <= applied &&
           applied.value - index.value < kDigestsKept * interval &&
           index <= judge_.canonical().last_index() &&
           judge_.canonical().TermAt(index) == RaftOf(node).current_term();
  }

  struct State {
    std::map<Index, std::map<NodeId, std::uint64_t>> reports;
    std::map<Index, std::uint64_t> own;
    Index agreed;  // valid if all digests are equal
  };

  // The applied index as of the last message, and how long it has been unchanged.
  struct Idle {
    Index at;
    Instant since;
    bool has_lasted = false;
  };

  Idle idle_;
  State state_;
  Index applied_before_;
};

}  // namespace

void Checkers::AddDigestCheckers() {
  AddToEach<DigestChecker>();
  AddToAll<MismatchChecker>();
}

}  // namespace lockstep::sim
