// Admits requests, and turns commands into log entries.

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
#include "core/kv/mvcc/needed_values.h"
#include "core/replica/impl.h"

namespace lockstep {
namespace {

// Returns an error message, or an empty string if the request is well-formed and within the limits.
std::string ValidateRequest(const Request& request, const Limits& limits) {
  return std::visit(
      [&](const auto& body) {
        using T = std::decay_t<decltype(body)>;
        if constexpr (std::is_same_v<T, raft::MembershipChange> ||
                      std::is_same_v<T, TransferLeadership>) {
          return std::string();  // the leader validates these
        } else {
          return Check(body, limits);
        }
      },
      request.body);
}

// Returns true if the response may have to wait until this member has applied more entries.
bool NeedsNewEntries(const Request& request) {
  const auto* read = std::get_if<Read>(&request.body);
  return read == nullptr ? request.forwards
                         : read->consistency == Consistency::kLinearizable ||
                               read->consistency == Consistency::kLease;
}

// Returns true if the request must wait while checkpoints are behind.
bool WritesKeys(const Request& request) {
  const auto* standby = std::get_if<kv::StandbyCommand>(&request.body);
  return standby == nullptr ? std::holds_alternative<kv::Transact>(request.body)
                            : standby->action == kv::StandbyCommand::Action::kApply ||
                                  standby->action == kv::StandbyCommand::Action::kStage;
}

// Whether a command is executed although the members' data differs. An operator must be able to log in, and a dispute
// that a majority settles a moment later must not cost a client its lease.
template <class Command>
bool IsExecutedInDispute(const Command& command) {
  return std::holds_alternative<kv::LogIn>(command) ||
         std::holds_alternative<kv::RenewToken>(command) ||
         std::holds_alternative<kv::SetAlarm>(command) ||
         std::holds_alternative<kv::RenewLease>(command) ||
         std::holds_alternative<kv::CloseSession>(command);
}

// The operator also needs to be authorized, and to remove the member that is wrong.
bool IsServedInDispute(const Request& request) {
  const auto* read = std::get_if<Read>(&request.body);
  return (read != nullptr && read->auth.has_value()) || IsExecutedInDispute(request.body) ||
         std::holds_alternative<raft::MembershipChange>(request.body) ||
         std::holds_alternative<TransferLeadership>(request.body);
}

// Cheap filters that return false for nearly all transactions.
bool MaySort(const kv::TransactionView& transaction) {
  return !transaction.nested.empty() ||
         std::ranges::any_of(transaction.ranges, [](const kv::Range& range) {
           return range.target == kv::SortTarget::kValue;
         });
}
bool MayKeepValues(const kv::TransactionView& transaction) {
  return !transaction.nested.empty() ||
         std::ranges::any_of(transaction.then, &kv::OperationView::keeps_value) ||
         std::ranges::any_of(transaction.otherwise, &kv::OperationView::keeps_value);
}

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

void Replica::Impl::Submit(Request&& request, Instant now) {
  CORE_ASSERT(!requests_.IsPending(request.id));
  node_.TimeIs(now);
  std::string problem =
      request.encoded.empty() ? ValidateRequest(request, config_.limits) : std::string();
  const bool needs_no_write = std::holds_alternative<Read>(request.body) ||
                              std::holds_alternative<kv::RenewLease>(request.body);
  if (!problem.empty()) {
    requests_.Refuse(request.id, Reason::kInvalid, std::move(problem));
  } else if (requests_.size() >= config_.limits.pending_requests_max) {
    requests_.Refuse(request.id, Reason::kOverloaded,
                     "too many pending requests; pending-requests-max is " +
                         std::to_string(config_.limits.pending_requests_max));
  } else if (now >= request.deadline) {
    requests_.Refuse(request.id, Reason::kOverloaded,
                     "the deadline passed before the request began");
  } else if (node_.role() != raft::Role::kLeader && NeedsNewEntries(request) &&
             ((needs_no_write ? node_.DiskHoldsBack() : node_.DiskStalls()) ||
              (CheckpointStalls(now) && std::holds_alternative<kv::Transact>(request.body)))) {
    requests_.Respond(request.id, Refusal{Reason::kDiskStalled, node_.leader(), kDiskStalled});
  } else {
    const Index last = node_.log().last_index();
    const bool is_transaction = std::holds_alternative<kv::Transact>(request.body);
    RouteRequest(std::move(request), now);
    if (is_transaction && node_.log().last_index() > last) {
      return;  // an entry that is not durable yet lets nothing else proceed
    }
  }
  ProcessAfterInput();
}

// A read barrier holds a request until a linearizable read could be served. It then returns here with `is_confirmed`.
void Replica::Impl::RouteRequest(Request&& request, Instant now, bool is_confirmed) {
  if (IsDisputed() && !IsServedInDispute(request)) {
    requests_.Refuse(request.id, Reason::kDataInconsistent, kDataInconsistent);
  } else if (AwaitsSkip()) {
    held_.Hold(std::move(request), requests_);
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
  } else if ((AwaitsVersion() && (request.forwards || node_.role() == raft::Role::kLeader)) ||
             (request.waits_for_leader && node_.is_transferring()) ||
             ((HoldsWrites() || IsLogFull()) && WritesKeys(request))) {
    held_.Hold(std::move(request), requests_);
  } else {
    AdmitCommand(std::move(request), now, is_confirmed);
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

void Replica::Impl::AdmitCommand(Request&& request, Instant now, bool is_confirmed) {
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
  const Proposal proposed = Propose(command, payload, request.credentials, now);
  if (!proposed) {
    held_.Hold(std::move(request), requests_);
  } else if (const auto* refusal = std::get_if<Refusal>(&*proposed)) {
    requests_.Respond(request.id, *refusal);
  } else {
    requests_.Accept(request.id, request.deadline,
                     AwaitsEntry{std::get<raft::LogPosition>(*proposed)});
    is_forwards_turn_ = true;
  }
}

Replica::Impl::Proposal Replica::Impl::AwaitAppliedLog(bool lets_renewals_pass) {
  lets_renewals_pass_ = lets_renewals_pass;
  log_full_at_ = node_.commit_index();
  awaited_index_ = node_.log().last_index();
  return std::nullopt;
}

Replica::Impl::Proposal Replica::Impl::Propose(const kv::CommandView& command, const Bytes& payload,
                                               const kv::Credentials& credentials, Instant now) {
  const auto refuse = [](Reason reason, std::string text) {
    return Refusal{.reason = reason, .leader = {}, .text = std::move(text)};
  };
  if (node_.role() != raft::Role::kLeader) {
    return NotLeaderRefusal(node_.leader());
  }
  if (IsDisputed() &&
      !IsExecutedInDispute(command)) {  // forwarded by a member that does not refuse it yet
    return refuse(Reason::kDataInconsistent, kDataInconsistent);
  }
  const auto* transact = std::get_if<kv::TransactView>(&command);
  if (IsLogFull() && (transact != nullptr || std::holds_alternative<kv::GrantLease>(command) ||
                      !lets_renewals_pass_)) {
    return std::nullopt;
  }
  // A retry (same session and sequence number) waits for its existing entry, unless that has started to apply.
  if (const auto position =
          transact == nullptr
              ? std::nullopt
              : proposed_.Find(*transact, credentials, node_.log(), last_started_index())) {
    return *position;
  }
  if (std::string conflict = transact == nullptr ? "" : ConflictWithMachine(*transact);
      !conflict.empty()) {
    return refuse(Reason::kInvalid, std::move(conflict));
  }
  const std::uint64_t growth = memory_.has_limit() ? IndexGrowth::Of(command) : 0;
  const Fit fit = growth == 0 || node_.LacksSpace()             ? Fit::kYes
                  : transact != nullptr && PutsOutrunApplying() ? Fit::kUnknown
                                                                : FitsIndex(growth);
  if ((fit == Fit::kUnknown || (transact != nullptr && LogOutrunsApplying())) &&
      !node_.is_transferring()) {
    return AwaitAppliedLog(/*lets_renewals_pass=*/true);
  }
  if (fit == Fit::kNo || (node_.LacksSpace() && kv::AddsData(command))) {
    return refuse(Reason::kNoSpace, "no space for more data: only deletes and reads are served");
  }
  // The entry follows the log's latest configuration, which a restarted leader may not have applied
  // yet when a follower forwards a command.
  if (kv::VersionOf(command) > node_.membership().membership.rules) {
    return refuse(Reason::kNotReady,
                  "the cluster version is too low for this request: upgrade all members");
  }
  if (transact != nullptr && MaySort(transact->transaction) &&
      kv::SortsTooManyValues(machine_.store(), transact->transaction, kv::kReplyBytesMax)) {
    return refuse(Reason::kResponseTooLarge, "a transaction that writes may sort at most " +
                                                 std::to_string(kv::kSortedKeysMax) + " keys and " +
                                                 std::to_string(kv::kReplyBytesMax) +
                                                 " bytes by value: use smaller ranges");
  }
  if (transact != nullptr && MayKeepValues(transact->transaction)) {
    // Every member must apply the entry, so its cost must be certain. Entries that are not applied may enlarge the values.
    const kv::TransactionCost cost = kv::CostOf(machine_.store(), transact->transaction);
    const std::uint64_t bytes_max =
        std::max(cost.kept_bytes, cost.kept_values * config_.limits.request_bytes_max);
    if (bytes_max > CopiedBytesMax() && applied() < node_.log().last_index() &&
        !node_.is_transferring()) {
      return AwaitAppliedLog();
    }
    if (cost.kept_values > 1 && cost.kept_bytes > CopiedBytesMax()) {
      return refuse(Reason::kInvalid,
                    "the puts with ignore_value would copy " + std::to_string(cost.kept_bytes) +
                        " bytes, but memory-bytes-max allows " + std::to_string(CopiedBytesMax()) +
                        ": use several transactions");
    }
  }
  auto proposed = node_.Propose(payload, now);
  if (const auto* refusal = std::get_if<raft::ProposalRefusal>(&proposed)) {
    switch (*refusal) {
      case raft::ProposalRefusal::kNotLeader:
        return NotLeaderRefusal(node_.leader());
      case raft::ProposalRefusal::kTransferring:
        return refuse(Reason::kOverloaded, "a leadership transfer is in progress");
      case raft::ProposalRefusal::kTooMuchUncommitted:
        log_full_at_ = node_.commit_index();
        return std::nullopt;
    }
  }
  const auto position = std::get<raft::LogPosition>(proposed);
  growth_.Proposed(position.index, growth);
  if (transact != nullptr) {
    proposed_.Add(*transact, credentials, position);
  } else if (const auto* close = std::get_if<kv::CloseSession>(&command)) {
    proposed_.Close(close->session);
  }
  return position;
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

void Replica::Impl::ProposeForwarded(Forwarding::Received received, Instant now) {
  // Saves decoding the whole queue after each commit. A command for a lease is far shorter.
  constexpr std::size_t kShortCommandBytes = 1024;
  if (IsLogFull() && received.forward.command.size() > kShortCommandBytes) {
    return forwarding_.Hold(std::move(received), node_);
  }
  raft::ForwardReply reply{.number = received.forward.number, .position = {}};
  kv::Credentials credentials;
  const Bytes& payload = received.forward.command;
  kv::CommandView view;
  const kv::CommandView* const command =
      kv::ReadCommand(payload, view, &credentials) ? &view : nullptr;
  const bool leads = node_.role() == raft::Role::kLeader;
  const auto* const renew = std::get_if<kv::RenewLease>(command);
  if (const std::optional<LeaseId> lease = renew != nullptr ? renew->lease : received.forward.query;
      lease && leads) {
    return CallForFollower(received, *lease, std::move(credentials));
  }
  if (BlocksWrites() && std::get_if<kv::TransactView>(command) != nullptr) {
    return forwarding_.Hold(std::move(received), node_);
  }
  const Proposal proposed = command != nullptr ? Propose(*command, payload, credentials, now)
                            : !leads           ? NotLeaderRefusal(node_.leader())
                                               : Refusal{.reason = Reason::kInvalid,
                                                         .leader = {},
                                                         .text = "the forwarded command cannot be decoded"};
  if (!proposed) {
    return forwarding_.Hold(std::move(received), node_);
  }
  if (const auto* refusal = std::get_if<Refusal>(&*proposed)) {
    reply.refusal = node_.is_transferring() ? Reason::kNotLeader : refusal->reason;
    reply.text = refusal->text;
  } else {
    reply.position = std::get<raft::LogPosition>(*proposed);
    is_forwards_turn_ = false;
  }
  forwarding_.Respond(received.from, reply, node_);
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
      visit(id, HoldsWrites() ? kSync : kReplication);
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
    const bool is_transaction = std::holds_alternative<kv::TransactView>(command);
    if (is_transaction) {
      request.body = kv::Transact();
      request.encoded = queued.command;
    } else {
      SetCommand(request, kv::DecodeCommand(queued.command).value());
    }
    if (is_transaction && BlocksWrites()) {
      held_.Hold(std::move(request), requests_);
    } else {
      ProposeOrForward(std::move(request), command, queued.command, node_.now());
    }
  }
}

}  // namespace lockstep
