// A member names the reason for each request that waits for admission. This compares the reason with what the simulator
// sees, and bounds the wait. It knows nothing of the limits and shares by which the member decides.

#include <algorithm>
#include <array>
#include <cstddef>
#include <map>
#include <set>

#include "sim/check/checker.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

class WaitChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override {
    state_ = {};
    state_.committed_at_start = judge_.canonical().last_index();
  }

  void RequestArrives(const SimNode&, const Request& request) override {
    state_.in_flight.insert(request.id);
    state_.has_served = true;
  }
  void Responds(const SimNode&, const Reply& reply) override {
    state_.in_flight.erase(reply.id);
    state_.has_served = true;
  }

  void StepDone(const SimNode& node) override {
    NoteConditions(node);
    if (node.now() >= state_.next_sample && !node.has_foreign_identity() &&
        !judge_.promises_are_void()) {
      state_.next_sample = node.now() + node.config().raft.election_timeout / 4;
      Sample(node);
      state_.has_held = {};
      state_.has_served = false;
    }
  }

 private:
  // Samples are at least a quarter of an election timeout apart. A pause of the process counts as one.
  static constexpr int kUnexplainedSamplesMax = 8;
  static constexpr int kElectionTimeoutsMax = 10;

  struct Wait {
    SimTime since;
    int unexplained = 0;  // samples in a row
  };

  void Note(WaitReason reason, bool holds) {
    state_.has_held[static_cast<std::size_t>(reason)] |= holds;
  }

  // These may hold only for a step at a time.
  void NoteConditions(const SimNode& node) {
    const raft::Node& raft = RaftOf(node);
    const Index last = raft.log().last_index();
    const Index applied = node.replica().machine().applied_index();
    const bool leads = raft.role() == Role::kLeader;
    // Requests that wait for what the member has missed while it was down keep their shares from others.
    if (raft.leader() == NodeId() || applied < state_.committed_at_start) {
      state_.unable = node.now();
    }
    const bool is_behind = raft.leader() == NodeId() || applied < last ||
                           applied < judge_.canonical().last_index() ||
                           raft.log().last().term != raft.current_term();
    Note(WaitReason::kCommit, leads && raft.commit_index() < last);
    Note(WaitReason::kApplying, leads && applied < last);
    Note(WaitReason::kCheckpoint, node.driver().storing_state() != nullptr);
    Note(WaitReason::kTransfer, raft.is_transferring());
    Note(WaitReason::kFirstLeader, is_behind);
    Note(WaitReason::kMemberList, is_behind);
  }

  void Sample(const SimNode& node) {
    std::map<RequestId, WaitReason> waiting;
    node.replica().VisitWaiting([&](RequestId id, WaitReason reason) { waiting[id] = reason; });
    std::erase_if(state_.waits, [&](const auto& each) { return !waiting.contains(each.first); });
    if (waiting.empty()) {
      return;
    }
    const Duration timeout = node.config().raft.election_timeout;
    const bool has_served =
        state_.has_served ||
        std::ranges::any_of(state_.in_flight, [&](RequestId id) { return !waiting.contains(id); });
    // A response takes memory until its client has read it.
    const RpcPort* const port =
        node.machine().world.calls.PortAt(node.addresses().client.ToString());
    Note(WaitReason::kResponseMemory, has_served ||
                                          node.IsTouchedBy(Cause::kUnreadResponse, timeout) ||
                                          (port != nullptr && port->open_calls() > waiting.size()));
    // A request that has started keeps its share while it waits for that memory, or for the member to be ready.
    bool is_share_taken = has_served || std::ranges::any_of(state_.in_flight, [&](RequestId id) {
                            return waiting.at(id) == WaitReason::kResponseMemory;
                          });
    node.replica().VisitPending(
        [&](RequestId id, RequestPhase) { is_share_taken |= state_.in_flight.contains(id); });
    for (const WaitReason share : {WaitReason::kNone, WaitReason::kPendingRequests,
                                   WaitReason::kWork, WaitReason::kLogShare}) {
      Note(share, is_share_taken);
    }
    // These wait for responses of other members, which leave no mark in the log.
    for (const WaitReason reason : {WaitReason::kFirstLeader, WaitReason::kMemberList}) {
      Note(reason, node.IsTouchedBy(Cause::kFault, timeout));
    }

    for (const auto& [id, reason] : waiting) {
      Wait& wait = state_.waits.try_emplace(id, Wait{node.now()}).first->second;
      wait.unexplained =
          state_.has_held[static_cast<std::size_t>(reason)] ? 0 : wait.unexplained + 1;
      if (wait.unexplained > kUnexplainedSamplesMax) {
        Fail("progress", node, "holds request ", id, " for the reason \"", Name(reason),
             "\", but that has not held for two election timeouts");
      }
      const Duration bound = timeout * kElectionTimeoutsMax;
      // A lost write keeps its share of the log until it times out.
      const bool is_behind_lost_write =
          reason == WaitReason::kLogShare &&
          node.IsTouchedBy(Cause::kLostWrite, ForwardingTimeout(node.config().raft) + timeout);
      if (node.now() > std::max(wait.since, state_.unable) + bound && !is_behind_lost_write &&
          !node.IsTouchedBy(Cause::kFault, bound) &&
          !node.IsTouchedBy(Cause::kUnreadResponse, bound)) {
        Fail("progress", node, "has held request ", id, " for ", kElectionTimeoutsMax,
             " election timeouts without a fault, for the reason \"", Name(reason), "\"");
      }
    }
  }

  struct State {
    std::set<RequestId> in_flight;
    std::map<RequestId, Wait> waits;
    SimTime next_sample;
    Index committed_at_start;
    SimTime unable;  // the last time without a leader, or before committed_at_start was applied
    // Since the last sample.
    std::array<bool, kWaitReasonNames.size()> has_held = {};
    bool has_served = false;  // a request has started or ended
  };

  State state_;
};

}  // namespace

void Checkers::AddWaitCheckers() { AddToEach<WaitChecker>(); }

}  // namespace lockstep::sim
