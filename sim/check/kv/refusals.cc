// Checks the refusals of reads and commands.

#include <algorithm>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "core/state_machine.h"
#include "sim/check/checker.h"
#include "sim/check/model/memory_need.h"

namespace lockstep::sim {
namespace {

// Measures a request in each dimension that Limits bounds.
struct RequestSize {
  void Key(const std::string& key, std::uint64_t allowance = 0) {
    key_bytes = std::max(key_bytes, key.size() - std::min<std::uint64_t>(key.size(), allowance));
    bytes += key.size();
  }
  void Value(const std::string& value) {
    value_bytes = std::max<std::uint64_t>(value_bytes, value.size());
    bytes += value.size();
  }
  // The bounds of a range may be the successors of keys.
  void Add(const kv::KeyRange& keys) {
    Key(keys.key, keys.end.empty() ? 0 : 1);
    Key(keys.end, 1);
  }
  void Add(const kv::Get& get) { Key(get.key); }
  void Add(const kv::Delete& removal) { Key(removal.key); }
  void Add(const kv::Put& put) {
    Key(put.key);
    Value(put.value);
  }
  void Add(const kv::Range& range) { Add(range.keys); }
  void Add(const kv::DeleteRange& removal) { Add(removal.keys); }
  void Add(const kv::Nested& nested) { Add(nested.transaction.front()); }
  void Add(const kv::Transaction& transaction) {
    operations = std::max<std::uint64_t>({operations, transaction.conditions.size(),
                                          transaction.then.size(), transaction.otherwise.size()});
    for (const kv::Condition& condition : transaction.conditions) {
      Add(kv::KeyRange{condition.key, condition.end});
      Value(condition.value);
    }
    for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
      for (const kv::Operation& operation : *branch) {
        std::visit([this](const auto& each) { Add(each); }, operation);
      }
    }
  }
  void Add(const Read& read) {
    operations = read.keys.size();
    for (const std::string& key : read.keys) {
      Key(key);
    }
    if (read.range.has_value()) {
      Add(*read.range);
    }
    if (read.transaction.has_value()) {
      Add(*read.transaction);
    }
  }

  std::uint64_t key_bytes = 0;
  std::uint64_t value_bytes = 0;
  std::uint64_t operations = 0;
  std::uint64_t bytes = 0;
};

// Ignores the fields that are only optimizations, which a member omits at an older cluster version.
std::uint32_t VersionNeededBy(kv::Command command) {
  if (auto* open = std::get_if<kv::OpenSession>(&command)) {
    open->owner.clear();
  } else if (auto* transact = std::get_if<kv::Transact>(&command)) {
    for (auto* branch : {&transact->transaction.then, &transact->transaction.otherwise}) {
      for (kv::Operation& operation : *branch) {
        if (auto* put = std::get_if<kv::Put>(&operation)) {
          put->without_previous = false;
          put->compressed.clear();
        }
      }
    }
  }
  return kv::VersionOf(command);
}

// Whether the request is for a state machine that the node does not host, or may change the rows of the hosted one. The
// workloads check the refusals of writes to their own keys.
bool MayConflict(const Request& request, const StateMachineType* type) {
  const auto is_foreign = [type](const std::optional<kv::Invocation>& invocation) {
    return invocation.has_value() && (type == nullptr || type->name != invocation->machine);
  };
  if (const auto* read = std::get_if<Read>(&request.body)) {
    return is_foreign(read->query);
  }
  const auto* transact = std::get_if<kv::Transact>(&request.body);
  return transact != nullptr && (is_foreign(transact->invocation) ||
                                 (type != nullptr && kv::CanWrite(transact->transaction)));
}

bool QuorumLacksSpace(const raft::Node& leader) {
  const auto has_space = [&leader](NodeId id) {
    return leader.progress(id) == nullptr || !leader.progress(id)->short_of_space();
  };
  const raft::Membership& membership = leader.membership().membership;
  return std::ranges::any_of(membership.members,
                             [&](const auto& each) { return !has_space(each.first); }) &&
         !LacksMajority(membership, has_space).empty();
}

// Whether commands may have to wait until earlier entries are committed or applied.
bool HasUnfinishedEntries(const SimNode& node) {
  return std::min(node.driver().commit_before(), node.replica().machine().applied_index()) <
         RaftOf(node).log().last_index();
}

// Every refusal has a reason that held at some step while the request waited, and a request beyond the node's limits is
// refused. membership/changes.cc covers membership changes and leadership transfers.
class RefusalChecker : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode&) override { state_ = {}; }
  void Stops(const SimNode& node, bool) override { SetCause(full_, node, false); }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const Instant now = std::max(RaftOf(node).now(), node.LocalTime());
    state_.pending.insert_or_assign(request.id,
                                    Pending{.request = request,
                                            .arrival = ArrivalAt(node),
                                            .arrived = now,
                                            .is_invalid = IsInvalid(request, node.config().limits),
                                            .has_expired = now >= request.deadline});
  }

  void MessageArrives(const SimNode& node, const raft::Message& message) override {
    if (const auto* const reply = std::get_if<raft::ForwardReply>(&message.body)) {
      // An acceptance excuses an unknown outcome only if the network has delivered the entry's commit before it.
      if (reply->refusal || reply->position.index <= state_.commit_delivered) {
        state_.relayed[reply->refusal] = state_.step + 1;
      }
    } else if (const auto* const append = std::get_if<raft::AppendEntries>(&message.body)) {
      state_.commit_delivered = std::max(state_.commit_delivered, append->leader_commit);
    } else if (const auto* const forward = std::get_if<raft::Forward>(&message.body);
               forward != nullptr && IsAddressedTo(node, message)) {
      // Shared bytes would count as a leak of the node.
      state_.forwards.try_emplace({message.from, forward->number}, Bytes::Copy(forward->command),
                                  ArrivalAt(node));
    }
  }

  // sim/check/kv/digests.cc checks when a member may report a difference.
  bool IsInconsistencyExplained(const SimNode& node, std::string_view text) const {
    return text == kDataInconsistent &&
           (judge_.HasSeenAlteredData() || node.has_foreign_identity());
  }

  // A leader refuses a forwarded command only for a reason that it could give its own clients, or if too many wait.
  void Sends(const SimNode& node, const raft::Message& message, std::uint64_t) override {
    const auto* const reply = std::get_if<raft::ForwardReply>(&message.body);
    if (reply == nullptr) {
      return;
    }
    const auto found = state_.forwards.extract({message.to, reply->number});
    if (found.empty() || !reply->refusal || IsInconsistencyExplained(node, reply->text)) {
      return;
    }
    const auto& [bytes, arrival] = found.mapped();
    kv::Credentials credentials;
    const std::optional<kv::Command> command = kv::DecodeCommand(bytes.view(), &credentials);
    const auto reason = *reply->refusal;
    const bool is_justified =
        reason == Reason::kNotLeader ? std::max(state_.followed, state_.transferred) >= arrival.step
        : reason == Reason::kInvalid || reason == Reason::kResponseTooLarge
            ? true  // checked at the forwarding member
        : reason == Reason::kHistoryLimit
            ? AddsData(command.value()) && HasHadLimit(credentials, kv::Limit::kBytes)
        : reason == Reason::kOverloaded ? HoldsTooMuch(node, message.to, bytes, arrival)
                                        : LeaderHasReason(command.value(), reason, arrival);
    if (!is_justified) {
      Fail("refusal-reason", node, "refused a command of node ", message.to, " with \"",
           reply->text, "\", but that reason never held while the command waited");
    }
  }

  void LossReported(const SimNode&, NodeId peer) override {
    if (peer == state_.leader) {
      state_.disconnected = state_.step;
    }
  }

  void RequestCanceled(const SimNode&, RequestId id) override {
    if (const auto found = state_.pending.find(id); found != state_.pending.end()) {
      found->second.request.deadline = {};
    }
  }

  void BeforeInput(const SimNode& node, Instant) override {
    ++state_.step;
    Observe(node);
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    using Kind = raft::Event::Kind;
    for (const raft::Event& event : effects.events) {
      if (event.kind == Kind::kTransferBegan || event.kind == Kind::kTransferEnded) {
        state_.transfers = event.kind == Kind::kTransferBegan;
        state_.transferred = state_.step;
      } else if (event.kind == Kind::kShortOfSpace || event.kind == Kind::kHasSpace) {
        state_.is_short = event.kind == Kind::kShortOfSpace;
        state_.lacked_space = state_.step;
      } else if (event.kind == Kind::kSnapshotInstalled) {
        state_.installed = state_.step;
      }
    }
    Observe(node);
  }

  void Responds(const SimNode& node, const Reply& reply) override {
    const auto found = state_.pending.extract(reply.id);
    if (found.empty()) {
      Fail("response-format", node, "responded to request ", reply.id,
           ", but that request was already answered or never sent");
    }
    const Pending& pending = found.mapped();
    const auto* refusal = std::get_if<Refusal>(&reply.result);
    if (pending.is_invalid && (refusal == nullptr || refusal->reason != Reason::kInvalid)) {
      Fail("request-validation", node, "did not refuse request ", reply.id,
           " as invalid, but it is malformed or exceeds the request limits");
    }
    if (refusal == nullptr || IsInconsistencyExplained(node, refusal->text)) {
      return;
    }
    // A new field of Refusal must be checked here.
    const auto& [reason, leader, text] = *refusal;
    const auto* read = std::get_if<Read>(&pending.request.body);
    const bool needs_no_leader = read != nullptr && read->consistency == Consistency::kSerializable;
    const bool has_wrong_leader = IsForAnotherMember(reason) && reason != Reason::kNoLeader &&
                                  state_.leader_changed < pending.arrival.step &&
                                  leader != RaftOf(node).leader();
    const bool lacks_memory =
        (reason == Reason::kInvalid || reason == Reason::kResponseTooLarge) &&
        MayExceedMemory(pending.request, reference().store(), node.config().memory_bytes_max);
    const bool is_justified =
        reason == Reason::kResponseTooLarge
            ? read != nullptr && node.config().bounds.reply_bytes_max < kv::kReplyBytesMax
            : reason == Reason::kDiskStalled ||  // checked in liveness/stalls.cc
                  HasReason(node, pending, reason);

    if (!(is_justified || lacks_memory) || has_wrong_leader || text.empty() ||
        (reason == Reason::kStateUnconfirmed) != (IsForAnotherMember(reason) && needs_no_leader)) {
      Fail("refusal-reason", node, "refused request ", reply.id, " with \"", text, "\", but ",
           !is_justified ? "that reason never held while the request waited"
           : has_wrong_leader
               ? absl::StrCat("named node ", leader.value, " as leader instead of node ",
                              RaftOf(node).leader().value)
           : text.empty()
               ? "a refusal must give a reason"
               : "only a serializable read needs its state confirmed instead of a leader");
    }
  }

 private:
  // The node's state when a request or a forwarded command arrived.
  struct Arrival {
    std::uint64_t step = 0;
    std::uint32_t version = 0;  // the applied cluster version
    bool has_unfinished_entries = false;
  };
  struct Pending {
    Request request;
    Arrival arrival;
    Instant arrived;
    bool is_invalid = false;
    bool has_expired = false;  // before it could start
  };
  struct State {
    std::map<RequestId, Pending> pending;
    // By sender and number.
    std::map<std::pair<NodeId, std::uint64_t>, std::pair<Bytes, Arrival>> forwards;
    std::uint64_t step = 0;
    Index commit_delivered;  // the highest commit index in a message to the node
    Term term;
    NodeId leader;
    bool transfers = false;
    bool is_short = false;
    // The last step in which each condition held.
    std::uint64_t followed = 0;
    std::uint64_t leader_changed = 0;  // or none was known
    std::uint64_t transferred = 0;
    std::uint64_t lacked_space = 0;
    std::uint64_t installed = 0;
    std::uint64_t disconnected = 0;  // from the leader, by a report of the network
    std::map<std::optional<Reason>, std::uint64_t> relayed;  // by ForwardReply::refusal
  };

  Arrival ArrivalAt(const SimNode& node) const {
    return {state_.step + 1, node.replica().machine().rules(), HasUnfinishedEntries(node)};
  }

  void Observe(const SimNode& node) {
    const raft::Node& raft = RaftOf(node);
    const auto note = [this](std::uint64_t& last, bool holds) {
      last = holds ? state_.step : last;
    };
    const bool leads = raft.role() == Role::kLeader;
    note(state_.followed, !leads);
    note(state_.leader_changed, raft.leader() == NodeId() || raft.leader() != state_.leader ||
                                    raft.current_term() != state_.term);
    note(state_.transferred, state_.transfers);
    note(state_.lacked_space, state_.is_short || (leads && QuorumLacksSpace(raft)));
    SetCause(full_, node, state_.lacked_space == state_.step);
    state_.leader = raft.leader();
    state_.term = raft.current_term();
  }

  // Whether the sender has another command waiting, and all with `refused` take more memory than the leader allows.
  // One of them must have had a reason to wait.
  bool HoldsTooMuch(const SimNode& node, NodeId sender, const Bytes& refused,
                    const Arrival& arrival) const {
    constexpr std::uint64_t kOverhead = sizeof(NodeId) + sizeof(raft::Forward);
    std::uint64_t bytes = kOverhead + refused.size();
    bool has_another = false;
    bool may_wait = HasHadBacklog(node) || arrival.has_unfinished_entries;
    for (const auto& [id, waiting] : state_.forwards) {
      bytes += kOverhead + waiting.first.size();
      has_another |= id.first == sender;
      may_wait |= waiting.second.has_unfinished_entries;
    }
    return has_another && may_wait && bytes > node.config().raft.uncommitted_bytes_max;
  }

  // A member may be in any committed state.
  bool HasHadLimit(const kv::Credentials& sender, kv::Limit limit) const {
    return std::ranges::any_of(reference().auth_history(), [&](const auto& each) {
      return each.second.LimitOf(sender, limit) != kv::kNoLimit;
    });
  }

  bool LeaderHasReason(const kv::Command& command, Reason reason, const Arrival& arrival) const {
    switch (reason) {
      case Reason::kNotReady:
        return VersionNeededBy(command) > arrival.version;
      case Reason::kNoSpace:
        return AddsData(command) && state_.lacked_space >= arrival.step;
      default:
        return false;
    }
  }

  bool HasReason(const SimNode& node, const Pending& pending, Reason reason) const {
    const raft::Node& raft = RaftOf(node);
    const auto held = [&pending](std::uint64_t last) { return last >= pending.arrival.step; };
    const bool is_read = std::holds_alternative<Read>(pending.request.body);
    const std::optional<kv::Command> command = CommandOf(pending.request);
    const bool administers = !is_read && !command.has_value();
    const bool may_forward = command.has_value() && pending.request.forwards;
    const auto was_relayed = [&](std::optional<Reason> refusal) {
      const auto found = state_.relayed.find(refusal);
      return may_forward && found != state_.relayed.end() && held(found->second);
    };
    if (command.has_value() && LeaderHasReason(*command, reason, pending.arrival)) {
      return true;
    }
    const bool waits =
        pending.request.waits_for_leader && !administers &&
        (is_read ? std::get<Read>(pending.request.body).consistency != Consistency::kSerializable
                 : pending.arrival.version >= raft::kOldestServedVersion);
    switch (reason) {
      case Reason::kNotLeader:
      case Reason::kStateUnconfirmed:
        if (waits) {
          return false;
        }
        return is_read ? held(state_.leader_changed) || raft.expelled() ||
                             (held(state_.followed) &&
                              raft.now() >= pending.arrived + raft.config().election_timeout)
                       : held(state_.followed);
      case Reason::kQueueFull:
      case Reason::kNoLeader:
        return pending.has_expired;
      case Reason::kOverloaded:
        return was_relayed(reason) || (command.has_value() && held(state_.transferred) &&
                                       !pending.request.waits_for_leader);
      case Reason::kInvalid:
        return pending.is_invalid || administers ||
               MayConflict(pending.request, node.config().state_machine);
      case Reason::kDropped:
        return !is_read && held(state_.leader_changed);
      case Reason::kTimedOut: {
        // The leader's response may be lost, or be overtaken by the entry.
        const bool may_lose_response =
            may_forward && !(waits && std::holds_alternative<kv::RenewLease>(*command)) &&
            (held(state_.leader_changed) || held(state_.disconnected) ||
             was_relayed(std::nullopt) ||
             raft.now() >= pending.arrived + ForwardingTimeout(raft.config()));
        return raft.now() >= pending.request.deadline || may_lose_response ||
               (!is_read && held(state_.installed)) || (administers && held(state_.transferred));
      }
      case Reason::kNotReady:
        return administers || was_relayed(reason);
      case Reason::kRateLimit:
        return !pending.request.continues_call &&
               !std::holds_alternative<kv::RenewLease>(pending.request.body) &&
               HasHadLimit(pending.request.credentials, kv::Limit::kRequestsPerSecond);
      case Reason::kHistoryLimit:
        return command.has_value() && AddsData(*command) &&
               HasHadLimit(pending.request.credentials, kv::Limit::kBytes);
      case Reason::kNoSpace:
        return was_relayed(reason);
      default:
        return false;
    }
  }

  State state_;
  LastingCause full_{Cause::kFull};
};

}  // namespace

bool IsInvalid(const Request& request, const Limits& limits) {
  constexpr std::uint64_t kAny = std::numeric_limits<std::uint32_t>::max();
  const bool is_malformed = std::visit(
      [](const auto& body) {
        if constexpr (requires { Check(body, Limits()); }) {
          return !Check(body, Limits{kAny, kAny, kAny, kAny, kAny}).empty();
        } else {
          return false;
        }
      },
      request.body);
  if (is_malformed) {
    return true;
  }
  RequestSize size;
  if (const auto* read = std::get_if<Read>(&request.body)) {
    size.Add(*read);
    size.bytes += read->query.has_value() ? read->query->input.size() : 0;
  } else if (const auto* transact = std::get_if<kv::Transact>(&request.body)) {
    size.Add(transact->transaction);
    size.bytes += transact->invocation.has_value() ? transact->invocation->input.size() : 0;
  }
  return size.key_bytes > limits.key_bytes_max || size.value_bytes > limits.value_bytes_max ||
         size.operations > limits.transaction_operations_max ||
         size.bytes > limits.request_bytes_max;
}

void Checkers::AddRefusalCheckers() { AddToEach<RefusalChecker>(); }

}  // namespace lockstep::sim
