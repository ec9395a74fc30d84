#include "sim/clients/client.h"

#include <algorithm>
#include <type_traits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "core/kv/requests.h"
#include "sim/oracles/space_rule.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

// Whether the command can be recognised in the committed log: no other has the same bytes.
bool IsUnique(const kv::Transact& command) {
  const auto is_put = [](const kv::Operation& operation) {
    const auto* put = std::get_if<kv::Put>(&operation);
    return put != nullptr && !put->keeps_value;
  };
  return command.session != SessionId() ||
         std::any_of(command.transaction.then.begin(), command.transaction.then.end(), is_put);
}

// Whether members of the first release can read it.
bool IsOfFirstRelease(const ClientTransport::Body& body) {
  return std::visit(
      [](const auto& asked) {
        if constexpr (std::is_same_v<std::decay_t<decltype(asked)>, Read>) {
          return true;  // it is not written down
        } else {
          return kv::VersionOf(kv::Command(asked)) == 1;
        }
      },
      body);
}

bool NeedsSpace(const ClientTransport::Body& body) {
  const auto* transact = std::get_if<kv::Transact>(&body);
  return std::holds_alternative<kv::GrantLease>(body) ||
         (transact != nullptr && AddsData(transact->transaction));
}

}  // namespace

Clients::Clients(const Plan& plan, Random random, Scheduler& scheduler, Network& network,
                 Judge& judge, Trace& trace, ProbeCounts& probes, story::Teller& story,
                 const LivenessPhase& liveness,
                 std::function<bool(NodeId, Request, Duration)> submit)
    : plan_(plan),
      scheduler_(scheduler),
      judge_(judge),
      trace_(trace),
      probes_(probes),
      story_(story),
      liveness_(liveness),
      transport_(scheduler, network, judge, trace, story, std::move(submit)),
      clients_(static_cast<std::size_t>(plan.settings.clients)) {
  history_.model = history::Model::kStore;
  history_.name = "seed-" + std::to_string(plan.seed);
  history_.source = "lockstep-sim";
  for (std::size_t i = 0; i < clients_.size(); ++i) {
    Client& client = clients_[i];
    client.random = random.Child(i);
    client.reads = random.Child(clients_.size() + i);
    client.idle_processes.push_back(next_process_++);
    const bool in_session =
        client.random.Chance(static_cast<std::uint64_t>(plan.settings.session_permille), 1000);
    client.forwards = random.Child(3 * clients_.size() + i);
    client.store = random.Child(4 * clients_.size() + i);
    client.session = ClientSession(in_session, random.Child(2 * clients_.size() + i));
    TryNextNode(client);
  }
}

void Clients::Begin(const PlannedOperation& operation) {
  if (!liveness_.is_active() && std::cmp_greater_equal(clients_[operation.client].queue.size(),
                                                       plan_.settings.client_queue_max)) {
    return;
  }
  ++busy_;
  clients_[operation.client].queue.push_back(&operation);
  StartNext(operation.client);
}

void Clients::StartNext(std::size_t index) {
  Client& client = clients_[index];
  const auto in_flight_max =
      client.session.is_used() ? static_cast<std::size_t>(plan_.settings.in_flight_max) : 1;
  while (client.pauses == 0 && client.tasks.size() < in_flight_max) {
    const bool may_write = MayWrite(client);
    const auto next = std::find_if(
        client.queue.begin(), client.queue.end(),
        [&](const PlannedOperation* each) { return may_write || !RowOf(each->action).writes; });
    if (next == client.queue.end()) {
      return;
    }
    Task task{.operation = *next,
              .body = {},
              .begun = now(),
              .give_up = now() + Microseconds(plan_.settings.patience_us)};
    client.queue.erase(next);
    if (client.session.is_used() && RowOf(task.operation->action).writes) {
      MaybeCloseSession(index);
      if (!client.session.is_open()) {
        task.aim = Aim::kOpenSession;
        task.body =
            kv::OpenSession{.time_to_live = Microseconds(plan_.settings.session_ttl_us),
                            .owner = std::string(
                                static_cast<std::size_t>(plan_.settings.session_owner_bytes), 'o')};
        Start(index, std::move(task));
        continue;
      }
    }
    StartOperation(index, std::move(task));
  }
}

// Whoever needs a session waits while another operation opens it, and nobody runs far ahead of a
// command whose reply is still to be kept.
bool Clients::MayWrite(const Client& client) const {
  return !client.session.IsFull() &&
         std::none_of(client.tasks.begin(), client.tasks.end(),
                      [](const auto& each) { return each.second.aim == Aim::kOpenSession; });
}

void Clients::MaybeCloseSession(std::size_t index) {
  Client& client = clients_[index];
  const std::optional<SessionId> session =
      plan_.settings.in_flight_max > 1 ? client.session.GiveBack() : std::nullopt;
  if (!session.has_value()) {
    return;
  }
  ++busy_;
  Start(index, {.aim = Aim::kCloseSession,
                .body = kv::CloseSession{*session},
                .begun = now(),
                .give_up = now() + Microseconds(plan_.settings.patience_us)});
}

void Clients::Start(std::size_t index, Task task) {
  task.number = ++last_task_;
  task.forwards = !std::holds_alternative<Read>(task.body) &&
                  clients_[index].forwards.Chance(
                      static_cast<std::uint64_t>(plan_.settings.forward_permille), 1000);
  task.attempts = 0;
  task.unresolved = 0;
  if (const auto* transact = std::get_if<kv::Transact>(&task.body)) {
    clients_[index].session.Begins(*transact);
  }
  Task& started = clients_[index].tasks.emplace(task.number, std::move(task)).first->second;
  Send(index, started);
}

void Clients::StartStoreOperation(std::size_t index, Task task) {
  Client& client = clients_[index];
  task.aim = Aim::kStore;
  const auto value_bytes = static_cast<std::uint64_t>(plan_.settings.value_bytes);
  StoreRequest asked =
      RowOf(task.operation->action)
          .ask_store({.operation = *task.operation,
                      .values = {.operation = last_task_ + 1, .bytes = value_bytes},
                      .known = client.known,
                      .random = client.store});
  std::visit(
      [&](auto& body) {
        if constexpr (std::is_same_v<std::decay_t<decltype(body)>, kv::Transaction>) {
          task.body = client.session.Next(std::move(body));
        } else {
          task.body = std::move(body);
        }
      },
      asked);
  task.call = story_.NextCall();
  if (story_.on()) {
    const auto request = [](const auto& body) { return Request{.id = {}, .body = body}; };
    story_.Called({.number = task.call, .client = index}, RowOf(task.operation->action).name,
                  Describe(std::visit(request, task.body)));
  }
  Start(index, std::move(task));
}

void Clients::StartOperation(std::size_t index, Task task) {
  Client& client = clients_[index];
  const PlannedOperation& operation = *task.operation;
  if (RowOf(operation.action).ask_store != nullptr) {
    return StartStoreOperation(index, std::move(task));
  }
  task.aim = Aim::kOperation;
  task.record = history_.operations.size();
  history::Operation& record = history_.operations.emplace_back();
  if (client.idle_processes.empty()) {
    client.idle_processes.push_back(next_process_++);
  }
  record.client = client.idle_processes.back();
  client.idle_processes.pop_back();
  record.called_at = now().ns;
  const auto value_bytes = static_cast<std::uint64_t>(plan_.settings.value_bytes);
  std::variant<Read, kv::Transaction> asked =
      RowOf(operation.action)
          .ask({.operation = operation,
                .values = {.operation = last_task_ + 1, .bytes = value_bytes},
                .believed = client.believed,
                .random = client.random,
                .record = record});
  if (auto* transaction = std::get_if<kv::Transaction>(&asked)) {
    task.body = client.session.Next(std::move(*transaction));
  } else {
    task.body = std::get<Read>(std::move(asked));
  }
  story_.Invoked(index, task.record, record);
  Start(index, std::move(task));
}

void Clients::TryNextNode(Client& client) { client.target = liveness_.DrawTarget(client.random); }

void Clients::Retarget() {
  for (Client& client : clients_) {
    TryNextNode(client);
  }
}

void Clients::CheckProgress(std::size_t index, const Task& task, const Refusal* failed) const {
  const Duration timeout = Microseconds(plan_.settings.election_timeout_us);
  // These clients bypass the queue of the services, so scripts may take each free slot first.
  const bool competes =
      task.attempts > 1 &&
      std::cmp_less(plan_.settings.pending_requests_max, kCoreDefaults.limits.pending_requests_max);
  // Less than a heartbeat interval in most plans, so that a wait for any timer is noticed.
  const Duration bound =
      competes ? timeout * 2 : std::max(timeout / 5, Network::kPerfectDelayMax * 40);
  if (!liveness_.Covers(task.begun) || (failed == nullptr && now() <= task.begun + bound)) {
    return;
  }
  throw Violation(
      kProgressProperty,
      absl::StrCat("client ", index,
                   failed != nullptr
                       ? absl::StrCat(" got \"", failed->text, "\"")
                       : absl::StrCat(" waited ", (now() - task.begun).ns / 1'000'000, " ms"),
                   " for ", task.operation != nullptr ? Describe(*task.operation) : "its session",
                   " in attempt ", task.attempts, ", but a healthy quorum must serve it within ",
                   bound.ns / 1'000'000, " ms"),
      Waiting());
}

void Clients::Send(std::size_t index, Task& task) {
  Client& client = clients_[index];
  ++task.attempts;
  if (auto* transact = std::get_if<kv::Transact>(&task.body);
      transact != nullptr && transact->session != SessionId()) {
    // Each attempt tells anew which replies nobody waits for.
    transact->acknowledged = client.session.FirstBeside(*transact) - 1;
  }
  NodeId target = client.target;
  // Whoever it is, it need not be the leader.
  if (std::holds_alternative<Read>(task.body) && client.reads.Chance(1, 2)) {
    target = liveness_.DrawTarget(client.reads);
  } else if (task.forwards && (!patient_ || (liveness_.is_active() && task.attempts == 1))) {
    target = liveness_.DrawTarget(client.forwards);
  }
  SendTo(index, task, target);
  if (client.duplicating > 0 && MayRepeat(client, task)) {
    probes_.Count(Probe::kRequestDuplicated);
    SendTo(index, task, liveness_.DrawTarget(client.random));
  }
  SetTimer(index, task, AttemptTimeout(task));
}

// Many commands can be more than a slow cluster gets done within a time-out, and each that is sent
// again adds to them. Those who wait as long as it takes wait longer for each attempt.
Duration Clients::AttemptTimeout(const Task& task) const {
  const std::int64_t more =
      patient_ && plan_.settings.in_flight_max > 1
          ? std::min<std::int64_t>(static_cast<std::int64_t>(task.attempts), 16)
          : 0;
  return Microseconds(plan_.settings.attempt_timeout_us +
                      more * plan_.settings.election_timeout_us);
}

void Clients::SendTo(std::size_t index, Task& task, NodeId target) {
  ++task.unresolved;
  transport_.Send(
      {.client = index,
       .task = task.number,
       .operation = task.aim == Aim::kOperation ? std::optional(task.record) : std::nullopt,
       .call = task.call},
      target, task.body, AttemptTimeout(task), task.forwards);
}

void Clients::SetTimer(std::size_t index, Task& task, Duration delay) {
  task.timer = ++last_timer_;
  scheduler_.After(delay, EventKind::kClientTimer, static_cast<std::uint16_t>(index), 0,
                   last_timer_);
}

void Clients::Handle(const Event& event) {
  switch (event.kind) {
    case EventKind::kRequest:
      return transport_.ArriveAtNode(event);
    case EventKind::kReply:
    case EventKind::kClientTimer:
      if (clients_[event.target].pauses > 0) {
        clients_[event.target].waiting.push_back(event);
      } else if (event.kind == EventKind::kReply) {
        ArriveAtClient(event);
      } else {
        Timer(event.target, event.payload);
      }
      return;
    default:
      return;
  }
}

void Clients::ArriveAtClient(const Event& event) {
  const ClientTransport::Arrived arrived = transport_.ArriveAtClient(event);
  const std::size_t index = event.target;
  Client& client = clients_[index];
  const auto found = client.tasks.find(arrived.task);
  if (found == client.tasks.end()) {
    probes_.Count(Probe::kLateReplyIgnored);
    return;
  }
  trace_.Add(arrived.task << 2 | arrived.result.index());
  Task& task = found->second;
  if (!arrived.linearizable && task.aim == Aim::kOperation) {
    history_.operations[task.record].linearizable = false;
  }
  std::visit([&](const auto& result) { Receive(index, task, arrived.from, result); },
             arrived.result);
}

void Clients::Receive(std::size_t index, Task& task, NodeId from, const kv::CommandResult& result) {
  Client& client = clients_[index];
  if (!task.forwards) {
    client.target = from;  // the leader
  }
  if (const auto* error = std::get_if<kv::CommandError>(&result)) {
    --task.unresolved;
    return Receive(index, task, *error);
  }
  if (task.aim == Aim::kStore) {
    return LearnOfStore(index, task, result);
  }
  if (const auto* done = std::get_if<kv::TransactionResult>(&result)) {
    if (task.aim != Aim::kOperation) {
      throw Violation(
          "closed sessions are unknown",
          "a command was answered in a session that had been closed before it was sent");
    }
    if (!done->succeeded) {
      probes_.Count(Probe::kTransactionConditionFailed);
    }
    return Learn(index, task, {.transaction = done});
  }
  if (const auto* opened = std::get_if<kv::SessionOpened>(&result)) {
    client.session.Opened(opened->session);
  }
  probes_.Count(task.aim == Aim::kOpenSession ? Probe::kSessionOpened : Probe::kSessionClosed);
  GoOn(index, task);
}

void Clients::GoOn(std::size_t index, Task& task) {
  if (task.aim != Aim::kOpenSession && task.forwards) {
    // The member that answered may have applied more than the leader, which still has the session's
    // commands in its log, and would answer with what they do.
    return End(index, task);
  }
  Task next = std::move(task);
  clients_[index].tasks.erase(next.number);
  if (next.aim == Aim::kOpenSession) {
    StartOperation(index, std::move(next));
    StartNext(index);  // what waited for the session
    return;
  }
  // The first command of the session, as if its reply had been lost.
  next.aim = Aim::kAskAfterwards;
  next.body = kv::Transact{.session = std::get<kv::CloseSession>(next.body).session,
                           .sequence = 1,
                           .transaction = kv::DeleteTransaction("k0")};
  Start(index, std::move(next));
}

void Clients::Receive(std::size_t index, Task& task, kv::CommandError error) {
  Client& client = clients_[index];
  switch (error) {
    case kv::CommandError::kUnknownSession:
      if (task.aim == Aim::kAskAfterwards) {
        return End(index, task);
      }
      // This attempt did nothing; one before it may have, while the session lived. What else is
      // under way in the session will be told so too.
      probes_.Count(Probe::kSessionExpired);
      client.session.Unknown(std::get<kv::Transact>(task.body).session);
      return EndWithout(index, task);
    case kv::CommandError::kTooManySessions:
    case kv::CommandError::kTooManyUnacknowledged:
      if (HasOwnBounds(plan_.settings)) {
        probes_.Count(Probe::kSessionBoundReached);
        return EndWithout(index, task);  // the reference has judged it
      }
      CheckSessionLimit(error, plan_, transport_.requests());
      return RetryOrEnd(index, task, Microseconds(plan_.settings.attempt_timeout_us));
    case kv::CommandError::kReplyForgotten:  // an attempt before this one was executed
      return EndWithout(index, task);
    case kv::CommandError::kReplyTooLarge:
      probes_.Count(Probe::kReplyTooLarge);
      return EndWithout(index, task);
    case kv::CommandError::kCompacted:
    case kv::CommandError::kFutureRevision:
    case kv::CommandError::kLeaseNotFound:
    case kv::CommandError::kLeaseExists:
    case kv::CommandError::kKeyNotFound:
      if (task.aim == Aim::kStore) {
        return EndWithout(index, task);  // whether it is so, the judge has looked at
      }
      [[fallthrough]];  // nobody asked for what these are about
    default:
      throw Violation("answers fit their requests",
                      "a client got an error that none of its commands can cause");
  }
}

void Clients::Receive(std::size_t, Task&, NodeId, const MembershipChanged&) {
  throw Violation("answers fit their requests", "a client was told of a change of members");
}

void Clients::Receive(std::size_t, Task&, NodeId, const LeadershipTransferred&) {
  throw Violation("answers fit their requests", "a client was told of a change of leaders");
}

void Clients::Receive(std::size_t index, Task& task, NodeId from, const ReadResult& result) {
  if (result.path == ReadPath::kQuorum || result.path == ReadPath::kLease) {
    clients_[index].target = from;  // the leader
  }
  if (task.attempts > 1) {
    probes_.Count(Probe::kReadDuringLeaderChange);
  }
  if (task.aim == Aim::kStore) {
    return EndStoreOk(index, task, result.revision);
  }
  Learn(index, task, {.read = &result});
}

void Clients::Receive(std::size_t index, Task& task, NodeId from, const Refusal& refusal) {
  Client& client = clients_[index];
  const std::int64_t spread_us = liveness_.is_active() ? 0 : plan_.settings.attempt_timeout_us / 10;
  const Duration pause = Microseconds(1000 + client.random.Between(0, spread_us));
  if (refusal.kind == RefusalKind::kDropped || refusal.kind == RefusalKind::kUnknown) {
    CheckProgress(index, task, &refusal);
  }
  switch (refusal.kind) {
    case RefusalKind::kNotLeader:
      probes_.Count(Probe::kRequestRefusedNotLeader);
      --task.unresolved;
      if (refusal.leader != NodeId() && refusal.leader != from) {
        client.target = refusal.leader;
      } else {
        TryNextNode(client);
      }
      return RetryOrEnd(index, task, pause);
    case RefusalKind::kOverloaded:
      probes_.Count(Probe::kRequestRefusedOverloaded);
      --task.unresolved;
      if (task.attempts > 500) {
        TryNextNode(client);  // a node outside the cluster may stay overloaded for ever
      }
      return RetryOrEnd(index, task, pause);
    case RefusalKind::kNoSpace: {
      if (!NeedsSpace(task.body)) {
        throw Violation("full disks are read and emptied",
                        "a client that adds no data was told: " + refusal.text,
                        {{.kind = Evidence::Kind::kAnswered, .node = from}});
      }
      probes_.Count(Probe::kRefusedForSpace);
      --task.unresolved;
      if (plan_.settings.data_bytes_max != 0) {
        return EndWithout(index, task);  // only deletes release a quota, and none may follow
      }
      return RetryOrEnd(index, task, pause);
    }
    case RefusalKind::kNotReady:
      if (IsOfFirstRelease(task.body)) {
        throw Violation("answers fit their requests", "a client was told to wait for the cluster");
      }
      --task.unresolved;  // some member cannot read that yet, and perhaps never will
      return EndWithout(index, task);
    case RefusalKind::kDropped:
      probes_.Count(Probe::kRequestDropped);
      --task.unresolved;
      return RetryOrEnd(index, task, pause);
    case RefusalKind::kUnknown:
      probes_.Count(Probe::kRequestUnknown);
      if (!Retryable(client, task)) {
        return EndWithout(index, task);
      }
      TryNextNode(client);
      return RetryOrEnd(index, task, pause);
    case RefusalKind::kInvalid:
      probes_.Count(Probe::kRequestBeyondLimits);  // sim/rules/refusals.cc has judged it
      --task.unresolved;
      return EndWithout(index, task);
  }
}

// A write outside a session may take effect twice if it is sent again while its fate is open.
bool Clients::MayRepeat(const Client& client, const Task& task) {
  return client.session.is_used() || !RowOf(task.operation->action).writes;
}

bool Clients::Retryable(const Client& client, const Task& task) {
  return task.unresolved == 0 || MayRepeat(client, task);
}

void Clients::RetryOrEnd(std::size_t index, Task& task, Duration delay) {
  if (!patient_ && now() + delay >= task.give_up) {
    EndWithout(index, task);
  } else {
    // The timer sends the next attempt.
    SetTimer(index, task, delay);
  }
}

void Clients::Timer(std::size_t index, std::uint64_t timer) {
  Client& client = clients_[index];
  const auto found = std::find_if(client.tasks.begin(), client.tasks.end(),
                                  [&](const auto& each) { return each.second.timer == timer; });
  if (found == client.tasks.end()) {
    return;
  }
  trace_.Add(timer);
  Task& task = found->second;
  CheckProgress(index, task);
  if (!Retryable(client, task) || (!patient_ && now() >= task.give_up)) {
    EndWithout(index, task);
    return;
  }
  if (task.unresolved > 0) {
    TryNextNode(client);  // no answer from the last one
  }
  Send(index, task);
}

void Clients::Learn(std::size_t index, Task& task, const Answered& answer) {
  RowOf(task.operation->action)
      .learn({.operation = *task.operation,
              .answer = answer,
              .believed = clients_[index].believed,
              .record = history_.operations[task.record]});
  EndOk(index, task);
}

void Clients::LearnOfStore(std::size_t index, Task& task, const kv::CommandResult& result) {
  const Revision revision = std::visit(
      [](const auto& answer) {
        if constexpr (requires { answer.revision; }) {
          return answer.revision;
        } else {
          return Revision();
        }
      },
      result);
  if (const auto* granted = std::get_if<kv::LeaseGranted>(&result)) {
    const auto* asked = std::get_if<kv::GrantLease>(&task.body);
    if (asked != nullptr && asked->lease == LeaseId()) {
      clients_[index].known.leases.push_back(granted->lease);
    }
  }
  EndStoreOk(index, task, revision);
}

void Clients::EndStoreOk(std::size_t index, Task& task, Revision revision) {
  StoreKnowledge& known = clients_[index].known;
  known.revision = std::max(known.revision, revision);
  ++counts_.ok;
  RecordStoreEnd(index, task, history::Outcome::kOk, revision);
  End(index, task);
}

void Clients::RecordStoreEnd(std::size_t index, const Task& task, history::Outcome outcome,
                             Revision revision) {
  if (story_.on()) {
    story_.CallEnded({.number = task.call, .client = index}, outcome,
                     RowOf(task.operation->action).name,
                     revision == Revision() ? "" : "at revision " + std::to_string(revision.value));
  }
}

void Clients::EndOk(std::size_t index, Task& task) {
  Client& client = clients_[index];
  history::Operation& record = history_.operations[task.record];
  record.outcome = history::Outcome::kOk;
  record.returned_at = now().ns;
  ++counts_.ok;
  if (const auto* transact = std::get_if<kv::Transact>(&task.body);
      transact != nullptr && transact->session != SessionId()) {
    answered_.emplace_back(
        task.record, kv::Transact{.session = transact->session, .sequence = transact->sequence});
    if (client.session.FirstBeside(*transact) < transact->sequence) {
      probes_.Count(Probe::kCommandOvertaken);
    }
  }
  client.idle_processes.push_back(record.client);
  End(index, task);
}

void Clients::EndWithout(std::size_t index, Task& task) {
  Client& client = clients_[index];
  if (task.aim == Aim::kStore) {
    const auto* transact = std::get_if<kv::Transact>(&task.body);
    if (task.unresolved > 0) {
      ++counts_.unknown;
    } else {
      ++counts_.failed;
      if (transact != nullptr && IsUnique(*transact)) {
        judge_.Refused(*transact, std::nullopt);
      }
    }
    RecordStoreEnd(index, task,
                   task.unresolved > 0 ? history::Outcome::kUnknown : history::Outcome::kFail, {});
    return End(index, task);
  }
  if (task.aim != Aim::kOperation) {
    // An operation that needs a session was never sent. A session that was opened after all ends by
    // itself, and so does one that was not closed.
    counts_.failed += task.aim == Aim::kOpenSession ? 1 : 0;
    End(index, task);
    return;
  }
  history::Operation& record = history_.operations[task.record];
  const auto* transact = std::get_if<kv::Transact>(&task.body);
  if (task.unresolved == 0) {
    record.outcome = history::Outcome::kFail;
    record.returned_at = now().ns;
    ++counts_.failed;
    if (transact != nullptr && IsUnique(*transact)) {
      judge_.Refused(*transact, task.record);
    }
    client.idle_processes.push_back(record.client);
  } else {
    ++counts_.unknown;
    probes_.Count(Probe::kOperationUnknown);
    client.idle_processes.push_back(next_process_++);
    if (transact != nullptr) {
      unknown_.push_back({task.record, task.operation, *transact});
    }
  }
  End(index, task);
}

void Clients::End(std::size_t index, Task& task) {
  CheckProgress(index, task);
  if (task.aim == Aim::kOperation) {
    story_.Returned(index, task.record, history_.operations[task.record]);
  }
  if (const auto* transact = std::get_if<kv::Transact>(&task.body)) {
    clients_[index].session.Ends(*transact);
  }
  clients_[index].tasks.erase(task.number);
  --busy_;
  last_end_ = now();
  StartNext(index);
}

history::History Clients::ResolvedHistory(const ExactlyOnce& committed, SimTime end,
                                          Writes writes) const {
  history::History resolved = history_;
  const auto pin = [writes](history::Operation& record) {
    if (writes == Writes::kAtCommit) {
      record.called_at = std::max(record.called_at, record.returned_at);
    }
  };
  for (const Unknown& unknown : unknown_) {
    if (!IsUnique(unknown.command)) {
      continue;
    }
    history::Operation& record = resolved.operations[unknown.record];
    const kv::TransactionResult* done = committed.ResultOf(unknown.command);
    if (done != nullptr) {
      record.outcome = history::Outcome::kOk;
      record.returned_at = committed.TimeOf(unknown.command).ns;
      pin(record);
      Beliefs nobodys;
      RowOf(unknown.operation->action)
          .learn({.operation = *unknown.operation,
                  .answer = {.transaction = done},
                  .believed = nobodys,
                  .record = record});
    } else {
      record.outcome = history::Outcome::kFail;
      record.returned_at = end.ns;
    }
  }
  for (const auto& [position, transact] : answered_) {
    history::Operation& record = resolved.operations[position];
    record.returned_at = std::min(record.returned_at, committed.TimeOf(transact).ns);
    pin(record);
  }
  std::stable_sort(resolved.operations.begin(), resolved.operations.end(),
                   [](const auto& a, const auto& b) { return a.called_at < b.called_at; });
  return resolved;
}

void Clients::Pause(std::size_t client) { ++clients_[client].pauses; }

void Clients::Resume(std::size_t client) {
  --clients_[client].pauses;
  if (clients_[client].pauses > 0) {
    return;
  }
  for (const Event& event : std::exchange(clients_[client].waiting, {})) {
    Handle(event);
  }
  StartNext(client);
}

void Clients::Duplicate(std::size_t client, bool on) {
  clients_[client].duplicating += on ? 1 : -1;
}

void Clients::Abandon(std::size_t client) {
  if (!clients_[client].tasks.empty()) {
    probes_.Count(Probe::kRequestAbandoned);
    EndAll(client);
  }
}

void Clients::EndAll(std::size_t index) {
  std::map<std::uint64_t, Task>& tasks = clients_[index].tasks;
  // What begins in the place of those that end has higher numbers.
  const std::uint64_t last = last_task_;
  while (!tasks.empty() && tasks.begin()->first <= last) {
    EndWithout(index, tasks.begin()->second);
  }
}

void Clients::GiveUp() {
  for (std::size_t i = 0; i < clients_.size(); ++i) {
    busy_ -= clients_[i].queue.size();
    clients_[i].queue.clear();
    EndAll(i);
  }
}

void Clients::Restart(std::size_t index) {
  Client& client = clients_[index];
  client.session.Forget();
  client.believed.clear();
  client.known = {};
  TryNextNode(client);
  Abandon(index);
}

SimTime Clients::waiting_since() const {
  SimTime since = SimTime::Never();
  for (const Client& client : clients_) {
    for (const auto& [number, task] : client.tasks) {
      since = std::min(since, task.begun);
    }
  }
  return since == SimTime::Never() ? last_end_ : since;
}

std::vector<Evidence> Clients::Waiting() const {
  std::vector<Evidence> waiting;
  for (const Client& client : clients_) {
    for (const auto& [number, task] : client.tasks) {
      if (task.aim == Aim::kOperation) {
        waiting.push_back({.kind = Evidence::Kind::kOperation, .operation = task.record});
      } else if (task.aim == Aim::kStore) {
        waiting.push_back({.kind = Evidence::Kind::kCall, .operation = task.call});
      }
    }
  }
  return waiting;
}

std::string Clients::DescribeWaiting() const {
  std::string text;
  for (std::size_t i = 0; i < clients_.size(); ++i) {
    for (const auto& [number, task] : clients_[i].tasks) {
      text += "client " + std::to_string(i) + " waits for " +
              (task.aim == Aim::kOpenSession ? "a session before " : "") +
              (task.operation != nullptr ? Describe(*task.operation) : "the end of a session") +
              ", attempt " + std::to_string(task.attempts) + "\n";
    }
  }
  return text;
}

}  // namespace lockstep::sim
