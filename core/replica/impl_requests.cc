// Starts the requests that were admitted, and turns commands into log entries.

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>

#include "core/assert.h"
#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "core/replica/impl.h"

namespace lockstep {
namespace {

// Moves the command out of the body, which keeps its alternative. REQUIRES: the body is a command.
kv::Command TakeCommand(Request& request) {
  return std::visit(
      [](auto& body) -> kv::Command {
        if constexpr (std::is_constructible_v<kv::Command, decltype(body)>) {
          return std::move(body);
        } else {
          CORE_ASSERT(false);
        }
      },
      request.body);
}

void SetCommand(Request& request, kv::Command command) {
  std::visit(
      [&request](auto& body) {
        if constexpr (std::is_assignable_v<decltype(Request::body), decltype(body)>) {
          request.body = std::move(body);
        } else {
          CORE_ASSERT(false);  // a leader's own command
        }
      },
      command);
}

// Returns the request's command as it enters the log. The request stays valid.
Bytes EncodeRequest(Request& request) {
  if (!request.encoded.empty()) {
    return request.encoded;
  }
  kv::Command command = TakeCommand(request);
  Bytes payload = kv::EncodeCommand(command, request.credentials);
  SetCommand(request, std::move(command));
  return payload;
}

}  // namespace

void Replica::Impl::Start(Request&& request, bool has_started, Instant now) {
  CORE_ASSERT(!requests_.IsPending(request.id));
  node_.TimeIs(now);
  if (!has_started && now >= request.deadline) {
    return Refuse(
        request.id,
        {.reason = Reason::kQueueFull, .text = "the deadline passed before the request began"},
        now);
  }
  if (!has_started && readiness_.IsHeldBackByDisk(request, now)) {
    return Refuse(request.id, {Reason::kDiskStalled, node_.leader(), kDiskStalled}, now);
  }
  const Index last = node_.log().last_index();
  const bool is_transaction = std::holds_alternative<kv::Transact>(request.body);
  RouteRequest(std::move(request), now);
  // An entry that is not durable yet lets nothing else proceed.
  if (!is_transaction || node_.log().last_index() == last) {
    ProcessAfterInput();
  }
}

void Replica::Impl::Refuse(RequestId id, Refusal refusal, Instant now) {
  node_.TimeIs(now);
  requests_.Respond(id, std::move(refusal));
  ProcessAfterInput();
}

void Replica::Impl::ResumeForwarded(ForwardedCommand forwarded, Instant now) {
  node_.TimeIs(now);
  const Index last = node_.log().last_index();
  ProposeForwarded(std::move(forwarded), /*has_turn=*/true, now);
  if (node_.log().last_index() == last) {
    ProcessAfterInput();
  }
}

// A read barrier holds a request until a linearizable read could be served. It then returns here with `is_confirmed`.
void Replica::Impl::RouteRequest(Request&& request, Instant now, bool is_confirmed) {
  if (readiness_.IsRefusedInDispute(request)) {
    requests_.Refuse(request.id, Reason::kDataInconsistent, kDataInconsistent);
  } else if (const WaitReason wait = admission_.WaitOf(request, now); wait != WaitReason::kNone) {
    admission_.PutBack(std::move(request), wait);
  } else if (const auto* read = std::get_if<Read>(&request.body)) {
    // A token that is not applied here yet must not be taken for an invalid one.
    const bool is_behind =
        machine_.auth().IsNewer(request.credentials, applied()) &&
        (!machine_.auth().is_enabled() || machine_.Authorize(request.credentials).Check(*read));
    // Without a permission, a client must not learn which state machine the cluster runs.
    std::string conflict = read->query ? ConflictWithMachine(read->query->machine) : std::string();
    const bool must_confirm = conflict.empty()
                                  ? is_behind && read->consistency != Consistency::kLinearizable
                                  : is_behind || MayRequireAuth();
    if (must_confirm && !is_confirmed) {
      reads_.AwaitReadBarrier(std::move(request), node_, requests_);
      return;
    }
    if (!conflict.empty()) {
      if (const auto denial = machine_.Authorize(request.credentials).Check(*read)) {
        requests_.Respond(request.id, kv::CommandResult(*denial));
      } else {
        requests_.Refuse(request.id, Reason::kInvalid, std::move(conflict));
      }
      return;
    }
    if (read->lease && read->consistency != Consistency::kSerializable) {
      CallLeaseAuthority(std::move(request));
    } else {
      SubmitRead(std::move(request), now);
    }
  } else if (std::holds_alternative<kv::RenewLease>(request.body)) {
    CallLeaseAuthority(std::move(request));
  } else if (std::holds_alternative<raft::MembershipChange>(request.body) ||
             std::holds_alternative<TransferLeadership>(request.body)) {
    Administer(std::move(request), now, is_confirmed);
  } else {
    StartCommand(std::move(request), now, is_confirmed);
  }
}

// After a restart, a local read needs the log to be replayed up to the state that was served before. EndsAt() returns
// that index if it is known to be committed and is not applied yet. With nullopt, the read needs the leader's
// confirmation.
void Replica::Impl::SubmitRead(Request&& request, Instant now, ClusterTime lease_expiry) {
  reads_.Submit(std::move(request), node_,
                MayServeLocalState() ? std::optional(applied()) : replay_.EndsAt(applied()), now,
                requests_, lease_expiry);
}

void Replica::Impl::Administer(Request request, Instant now, bool is_confirmed) {
  if ((machine_.auth().is_enabled() || LeadsWithStaleState()) &&
      request.credentials != kv::Credentials::Member() && !is_confirmed) {
    reads_.AwaitReadBarrier(std::move(request), node_, requests_);
  } else if (const auto denial = machine_.Authorize(request.credentials).RequireRoot()) {
    requests_.Respond(request.id, kv::CommandResult(*denial));
  } else if (std::holds_alternative<TransferLeadership>(request.body)) {
    administration_.Transfer(request, now, node_, requests_);
  } else {
    administration_.Change(request, now, node_, requests_);
  }
}

void Replica::Impl::StartCommand(Request&& request, Instant now, bool is_confirmed) {
  const Bytes payload = EncodeRequest(request);
  kv::CommandView command;
  if (!kv::ReadCommand(payload, command)) {
    requests_.Refuse(request.id, Reason::kInvalid,
                     "the request takes " + std::to_string(payload.size()) +
                         " bytes in the log; the limit of an entry is " +
                         std::to_string(kv::kCommandBytesMax));
    return;
  }
  const auto* const transact = std::get_if<kv::TransactView>(&command);
  const std::optional<Reason> denial = machine_.auth().is_enabled()
                                           ? machine_.Authorize(request.credentials).Check(command)
                                           : std::nullopt;
  if (denial && is_confirmed) {
    requests_.Respond(request.id, kv::CommandResult(*denial));
    return;
  }
  // The leader refuses such a command before any entry could authorize it, so the check above must be current.
  const bool must_confirm =
      !is_confirmed && transact != nullptr && !ConflictWithMachine(*transact).empty();
  if (denial || must_confirm) {
    reads_.AwaitReadBarrier(std::move(request), node_, requests_);
    return;
  }
  if (config_.memory_bytes_max != 0 && request.client != 0 && transact != nullptr &&
      !reads_.ReserveResponse(request, transact->transaction, machine_, node_, requests_)) {
    return;
  }
  ProposeOrForward(std::move(request), command, payload, now);
}

void Replica::Impl::ProposeOrForward(Request&& request, const kv::CommandView& command,
                                     const Bytes& payload, Instant now) {
  if (request.forwards && node_.role() != raft::Role::kLeader) {
    forwarding_.Enqueue(request, payload, requests_);
    return;
  }
  WriteGate::Outcome outcome = Propose(command, payload, request.credentials, now);
  if (const auto* const position = std::get_if<raft::LogPosition>(&outcome)) {
    requests_.Accept(request.id, request.deadline, AwaitsEntry{*position});
  } else if (const auto* const wait = std::get_if<WaitReason>(&outcome)) {
    admission_.PutBack(std::move(request), *wait);
  } else {
    requests_.Respond(request.id, std::get<Refusal>(std::move(outcome)));
  }
}

WriteGate::Outcome Replica::Impl::Propose(const kv::CommandView& command, const Bytes& payload,
                                          const kv::Credentials& credentials, Instant now) {
  if (node_.role() != raft::Role::kLeader) {
    return NotLeaderRefusal(node_.leader());
  }
  // It may come from a member that does not refuse it yet.
  if (readiness_.IsDisputed() && !IsExecutedInDispute(command)) {
    return Refusal{.reason = Reason::kDataInconsistent, .text = kDataInconsistent};
  }
  if (const WaitReason wait =
          gate_.Leads() ? gate_.WaitOf(ClassOf(command), now) : WaitReason::kNone;
      wait != WaitReason::kNone) {
    return wait;
  }
  const auto* transact = std::get_if<kv::TransactView>(&command);
  if (transact != nullptr) {
    // A retry (same session and sequence number) waits for its existing entry, unless that has started to apply.
    if (const auto position =
            proposed_.Find(*transact, credentials, node_.log(), last_started_index())) {
      return *position;
    }
    if (std::string conflict = ConflictWithMachine(*transact); !conflict.empty()) {
      return Refusal{.reason = Reason::kInvalid, .text = std::move(conflict)};
    }
  }
  WriteGate::Outcome outcome = gate_.Propose(command, payload, credentials, now);
  if (const auto* const position = std::get_if<raft::LogPosition>(&outcome)) {
    leases_.Proposed(command, position->index, node_, machine_);
    if (transact != nullptr) {
      proposed_.Add(*transact, credentials, *position);
    } else if (const auto* close = std::get_if<kv::CloseSession>(&command)) {
      proposed_.Close(close->session);
    }
  }
  return outcome;
}

std::string Replica::Impl::ConflictWithMachine(std::string_view invoked) const {
  if (machine_.hosted().Is(invoked)) {
    return {};
  }
  return "this cluster does not run the state machine \"" + std::string(invoked) + "\"";
}
std::string Replica::Impl::ConflictWithMachine(const kv::TransactView& command) const {
  if (command.invocation.has_value()) {
    return ConflictWithMachine(command.invocation->machine);
  }
  if (config_.state_machine == nullptr || !machine_.hosted().IsWrittenBy(command.transaction)) {
    return {};
  }
  return "the keys with the prefix " + machine_.hosted().rows().key +
         " are the rows of a state machine: only its commands can change them or their marker";
}

void Replica::Impl::ProposeForwarded(ForwardedCommand forwarded, bool has_turn, Instant now) {
  const auto refuse = [this](const ForwardedCommand& refused, Reason reason, std::string text) {
    // The follower sends it to the next leader.
    reason = node_.is_transferring() ? Reason::kNotLeader : reason;
    forwarding_.Respond(refused.from,
                        {.number = refused.forward.number,
                         .position = {},
                         .refusal = reason,
                         .text = std::move(text)},
                        node_);
  };
  kv::Credentials credentials;
  const Bytes payload = forwarded.forward.command;
  kv::CommandView command;
  const bool is_valid = kv::ReadCommand(payload, command, &credentials);
  if (node_.role() != raft::Role::kLeader) {
    return refuse(forwarded, Reason::kNotLeader, NotLeaderRefusal(node_.leader()).text);
  }
  const auto* const renew = is_valid ? std::get_if<kv::RenewLease>(&command) : nullptr;
  if (const std::optional<LeaseId> lease =
          renew != nullptr ? renew->lease : forwarded.forward.query) {
    return CallForFollower(forwarded, *lease, std::move(credentials));
  }
  if (!is_valid) {
    return refuse(forwarded, Reason::kInvalid, "the forwarded command cannot be decoded");
  }
  has_turn = has_turn || admission_.MayProposeForwarded(ClassOf(command), now);
  WriteGate::Outcome outcome =
      has_turn ? Propose(command, payload, credentials, now) : WaitReason::kNone;
  if (const auto* const position = std::get_if<raft::LogPosition>(&outcome)) {
    forwarding_.Respond(forwarded.from, {.number = forwarded.forward.number, .position = *position},
                        node_);
  } else if (auto* const refusal = std::get_if<Refusal>(&outcome)) {
    refuse(forwarded, refusal->reason, std::move(refusal->text));
  } else {
    for (const ForwardedCommand& excess :
         admission_.QueueForwarded(std::move(forwarded), command, has_turn)) {
      refuse(excess, Reason::kOverloaded,
             "too many writes wait at the leader; uncommitted-bytes-max is " +
                 std::to_string(config_.raft.uncommitted_bytes_max));
    }
  }
}

void Replica::Impl::RefuseQueuedForwards() {
  if (admission_.forwarded() != 0 && !gate_.Leads()) {
    for (ForwardedCommand& forwarded : admission_.TakeForwarded()) {
      ProposeForwarded(std::move(forwarded), /*has_turn=*/true, node_.now());
    }
  }
}

void Replica::Impl::VisitPending(const std::function<void(RequestId, RequestPhase)>& visit) const {
  using enum RequestPhase;
  const auto phase_of_entry = [this](Index index) {
    if (index > node_.durable_index() && node_.durable_index() < node_.log().last_index()) {
      return kSync;
    }
    return index > node_.commit_index() ? kReplication : applier_.is_loading() ? kLoad : kApply;
  };
  requests_.VisitAll([&](RequestId id, const Awaited& awaited) {
    if (const auto* const entry = std::get_if<AwaitsEntry>(&awaited)) {
      visit(id, phase_of_entry(entry->position.index));
    } else if (const auto* const read = std::get_if<AwaitsRead>(&awaited)) {
      visit(id, read->is_started ? reads_.PhaseOf(id)
                : read->index    ? phase_of_entry(*read->index)
                                 : kReplication);
    } else {
      visit(id, gate_.HoldsWrites(node_.now()) ? kSync : kReplication);
    }
  });
}

void Replica::Impl::ProposeQueued() {
  for (const Forwarding::Command& queued : forwarding_.TakeQueuedIfLeader(node_, requests_)) {
    if (queued.lease_call != nullptr) {
      RouteRequest(std::move(*queued.lease_call), node_.now(), /*is_confirmed=*/true);
      continue;
    }
    Request request{.id = queued.request,
                    .deadline = queued.deadline,
                    .body = {},
                    .forwards = true,
                    .waits_for_leader = queued.waits_for_leader};
    kv::CommandView command;
    const bool is_valid = kv::ReadCommand(queued.command, command, &request.credentials);
    CORE_ASSERT(is_valid);
    if (std::holds_alternative<kv::TransactView>(command)) {
      request.body = kv::Transact();
      request.encoded = queued.command;
    } else {
      SetCommand(request, kv::DecodeCommand(queued.command).value());
    }
    ProposeOrForward(std::move(request), command, queued.command, node_.now());
  }
}

}  // namespace lockstep
