// A write waits while it can still succeed, and no longer.

#include <algorithm>
#include <map>
#include <optional>
#include <string_view>
#include <utility>
#include <variant>

#include "core/kv/codec.h"
#include "sim/check/checker.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

// A write does not time out at a member that is applying committed entries, however long it has waited for its turn.
// Nor does it give up its share of the log as soon as its client leaves.
class WriteTimeoutChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { state_ = {}; }
  void ClockChanged(const SimNode&) override { state_.has_changed_clock = true; }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (!std::holds_alternative<Read>(request.body)) {
      state_.writes[request.id] = node.LocalTime();
    }
  }
  void Responds(const SimNode&, const Reply& reply) override { state_.writes.erase(reply.id); }

  void EffectsTaken(const SimNode& node, const Effects&) override {
    const Index applied = node.replica().machine().applied_index();
    if (std::exchange(state_.applied, applied) != applied) {
      state_.applied_at = state_.last_step;
    }
    state_.last_step = RaftOf(node).now();
    state_.is_progressing =
        RaftOf(node).leader() != NodeId() && node.replica().is_applying() &&
        state_.last_step < state_.applied_at + node.config().raft.election_timeout;
  }

  void RequestCanceled(const SimNode& node, RequestId id) override {
    const auto write = state_.writes.find(id);
    if (write == state_.writes.end()) {
      return;
    }
    if (state_.is_progressing) {
      Fail("progress", node, "timed out write ", id, ", but is applying committed entries");
    }
    // Otherwise clients that leave could fill the leader's log, and others would be refused.
    if (RaftOf(node).leader() != NodeId() && !state_.has_changed_clock &&
        node.LocalTime() < write->second + node.config().raft.election_timeout) {
      Fail("resource-bounds", node, "released write ", id, ", which may be on its way to the log");
    }
  }

 private:
  struct State {
    std::map<RequestId, Instant> writes;  // arrival times
    Index applied;
    Instant applied_at;  // a lower bound
    Instant last_step;
    bool is_progressing = false;
    bool has_changed_clock = false;
  };

  State state_;
};

// A follower that has applied its leader's whole log holds no write for longer than the timeout of forwarding, whatever
// the write's deadline: either the write or its response was lost.
class LostWriteChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { writes_.clear(); }

  void RequestArrives(const SimNode& node, const Request& request) override {
    if (request.forwards && std::holds_alternative<kv::Transact>(request.body)) {
      writes_[request.id] = {std::max(RaftOf(node).now(), node.LocalTime()),
                             {},
                             kv::EncodeCommand(CommandOf(request).value(), request.credentials)};
    }
  }
  void Responds(const SimNode&, const Reply& reply) override { writes_.erase(reply.id); }

  // A write may be forwarded again after a refusal, or only now if the network has not delivered a leader's messages.
  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    const auto* const reply = std::get_if<raft::ForwardReply>(&message.body);
    if (reply != nullptr && reply->refusal.has_value()) {
      since_ = RaftOf(node).now();
    }
    if (IsAddressedTo(node, message) &&
        (std::holds_alternative<raft::AppendEntries>(message.body) ||
         std::holds_alternative<raft::InstallSnapshot>(message.body))) {
      const Instant now = RaftOf(node).now();
      if (message.term != heard_in_ || now >= heard_at_ + node.config().raft.election_timeout) {
        since_ = now;
      }
      heard_in_ = message.term;
      heard_at_ = now;
    }
  }
  // A write may first wait for the log to be applied: after a start, or for the memory of its response.
  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    const auto* const forward = std::get_if<raft::Forward>(&message.body);
    if (forward == nullptr) {
      return;
    }
    const auto sent = std::ranges::find_if(writes_, [forward](const auto& each) {
      return each.second.unsent.view() == forward->command.view();
    });
    if (sent != writes_.end()) {
      sent->second = {sent->second.arrived, RaftOf(node).now(), {}};
    }
  }
  void ConnectionRefused(const SimNode& node, NodeId) override { since_ = RaftOf(node).now(); }
  // After a jump in time, a write that was not sent yet has had no chance to time out.
  void ClockChanged(const SimNode&) override { has_jumped_ = true; }
  void Resumed(const SimNode&) override { has_jumped_ = true; }

  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    if (std::exchange(has_jumped_, false) || (!writes_.empty() && HasHadBacklog(node))) {
      since_ = std::max(raft.now(), node.LocalTime());
    }
    if (writes_.empty() || raft.leader() == NodeId() || raft.role() == Role::kLeader) {
      return;
    }
    const Duration limit = ForwardingTimeout(raft.config()) + raft.config().election_timeout;
    for (const auto& [id, write] : writes_) {
      if (raft.now() - write.arrived <= limit) {
        return;  // later writes arrived later
      }
      if (write.unsent.view().find(kKeyOfUnreadWrites) != std::string_view::npos) {
        continue;  // it may wait for the memory of responses that its own client never reads
      }
      const Duration waited = raft.now() - std::max({write.arrived, write.first_sent, since_});
      // Before it forwards a write, it may confirm the permission with the leader.
      const bool may_await_leader = write.unsent.size() > 0 && reference().auth().is_enabled &&
                                    node.IsTouchedBy(Cause::kFault, limit);
      if (waited > limit && !may_await_leader && HasAppliedLogOfLeader(node)) {
        Fail("progress", node, "has held write ", id, " for ", waited.ns / 1'000'000,
             " ms, although it has applied all entries of its leader");
      }
    }
  }

 private:
  bool HasAppliedLogOfLeader(const SimNode& node) const {
    const SimNode* const leader = FindNode(context_.nodes, RaftOf(node).leader());
    return leader != nullptr && leader->running() &&
           RaftOf(*leader).current_term() == RaftOf(node).current_term() &&
           RaftOf(*leader).log().last_index() == node.replica().machine().applied_index();
  }

  struct Write {
    Instant arrived;
    Instant first_sent;
    Bytes unsent;  // its command, until it is sent
  };

  std::map<RequestId, Write> writes_;
  // The last message of a leader that the network has delivered.
  Term heard_in_;
  Instant heard_at_;
  bool has_jumped_ = false;
  Instant since_;  // the last reason to forward a write again
};

// A keep-alive or its response may be lost without notice. A follower that hears from its leader must not wait long.
class LostKeepAliveChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override {
    calls_.clear();
    sent_.clear();
  }
  void ClockChanged(const SimNode&) override { sent_.clear(); }
  void Resumed(const SimNode&) override { sent_.clear(); }
  void LossReported(const SimNode&, NodeId) override { sent_.clear(); }
  void ConnectionRefused(const SimNode&, NodeId) override { sent_.clear(); }

  void RequestArrives(const SimNode&, const Request& request) override {
    if (const auto* const renew = std::get_if<kv::RenewLease>(&request.body)) {
      calls_[request.id] = renew->lease;
    }
  }
  void Responds(const SimNode&, const Reply& reply) override {
    if (const auto call = calls_.extract(reply.id)) {
      sent_.erase(call.mapped());
    }
  }

  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    const auto* const forward = std::get_if<raft::Forward>(&message.body);
    const std::optional<kv::Command> command =
        forward == nullptr || forward->query || calls_.empty()
            ? std::nullopt
            : kv::DecodeCommand(forward->command.view());
    if (const auto* const renew = command ? std::get_if<kv::RenewLease>(&*command) : nullptr) {
      sent_[renew->lease] = RaftOf(node).now();
    }
  }

  void MessageHandled(const SimNode& node, const raft::Message& message) override {
    has_heard_leader_ |= message.from == RaftOf(node).leader();
  }

  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    const std::pair leader(raft.current_term(), raft.leader());
    if (std::exchange(leader_, leader) != leader) {
      sent_.clear();
    }
    if (!std::exchange(has_heard_leader_, false) || sent_.empty()) {
      return;
    }
    const Duration limit = raft.config().retransmit_timeout * 2 + raft.config().election_timeout;
    for (const auto& [id, lease] : calls_) {
      if (const auto sent = sent_.find(lease);
          sent != sent_.end() && raft.now() > sent->second + limit) {
        Fail("progress", node, "has held keep-alive ", id, " for ",
             (raft.now() - sent->second).ns / 1'000'000,
             " ms without sending it again, although it hears from its leader");
      }
    }
  }

 private:
  std::map<RequestId, LeaseId> calls_;
  std::map<LeaseId, Instant> sent_;  // the last time, to this leader
  std::pair<Term, NodeId> leader_;
  bool has_heard_leader_ = false;
};

// A write that a leader has appended completes once that node has applied an entry of a later term: the write is then
// applied, or can never be committed.
class DeposedWriteChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { terms_.clear(); }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const std::optional<kv::Command> command =
        RaftOf(node).role() == Role::kLeader ? CommandOf(request) : std::nullopt;
    payload_ = command ? kv::EncodeCommand(*command, request.credentials) : Bytes();
    index_ = RaftOf(node).log().last_index().Next();
  }
  void RequestHandled(const SimNode& node, RequestId id) override {
    const raft::Log& log = RaftOf(node).log();
    if (payload_.size() > 0 && log.last_index() == index_ &&
        log.At(index_).payload.view() == payload_.view()) {
      terms_[id] = log.last().term;
    }
  }
  void Responds(const SimNode&, const Reply& reply) override { terms_.erase(reply.id); }

  void StepDone(const SimNode& node) override {
    const Index applied = node.replica().machine().applied_index();
    if (!terms_.empty() && RaftOf(node).log().TermAt(applied) > terms_.begin()->second) {
      Fail("progress", node, "still holds write ", terms_.begin()->first, " of term ",
           terms_.begin()->second, ", but has applied an entry of a later term");
    }
  }

 private:
  // The entry of the last request, if it is appended immediately.
  Bytes payload_;
  Index index_;
  std::map<RequestId, Term> terms_;  // pending writes that were appended
};

// Client libraries repeat a write that has timed out, so a member reports that only if it does not know the outcome.
class KnownOutcomeChecker : public Checker {
 public:
  using Checker::Checker;

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto* const refusal = std::get_if<Refusal>(&reply.result);
    if (refusal != nullptr && refusal->reason == Reason::kTimedOut) {
      last_unknown_ = node.machine().world.scheduler.now();
    }
  }

  void StepDone(const SimNode& node) override {
    const RpcPort* const port =
        node.machine().world.calls.PortAt(node.addresses().client.ToString());
    if (port != nullptr && port->machine() == node.machine().number &&
        port->last_timed_out_write() > last_unknown_) {
      Fail("exactly-once", node,
           "ended a write with \"request timed out\", after which a client library sends it again, "
           "but knew its outcome");
    }
  }

 private:
  SimTime last_unknown_;
};

}  // namespace

void Checkers::AddWriteCheckers() {
  AddToEach<WriteTimeoutChecker>();
  AddToEach<KnownOutcomeChecker>();
  AddToEach<LostWriteChecker>();
  AddToEach<LostKeepAliveChecker>();
  AddToEach<DeposedWriteChecker>();
}

}  // namespace lockstep::sim
