#include "sim/workload/client.h"

#include <algorithm>
#include <set>
#include <string_view>
#include <variant>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "core/kv/command/requests.h"
#include "net/kv_codec.h"
#include "net/status.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/violation.h"
#include "sim/check/checker.h"
#include "sim/machine/network.h"
#include "sim/workload/etcd_form.h"

namespace lockstep::sim {
namespace {

constexpr const char* kNativeTxn = methods::kNativeTxn.path;

// Whether the command can be recognized in the committed log: no other has the same bytes.
bool IsUnique(const kv::Transact& command) {
  const auto& operations = command.transaction.then;
  return command.session != SessionId() ||
         std::ranges::any_of(operations, [](const kv::Operation& operation) {
           return std::holds_alternative<kv::Put>(operation);
         });
}

bool DrawForwarding(Random& random, const Settings& settings) {
  return random.Chance(static_cast<std::uint64_t>(settings.forward_permille), 1000);
}

}  // namespace

Clients::Clients(UserWorld& world, const Random& random)
    : world_(world), random_(random), clients_(static_cast<std::size_t>(settings().clients)) {
  history_.model = history::Model::kStore;
  history_.name = absl::StrCat("seed-", world.plan.seed);
  history_.source = "lockstep-sim";
  for (std::size_t i = 0; i < clients_.size(); ++i) {
    Client& client = clients_[i];
    client.index = i;
    client.random = random.Child(0).Child(i);
    client.session = ClientSession(
        client.random.Chance(static_cast<std::uint64_t>(settings().session_permille), 1000),
        random.Child(1).Child(i));
    StartProcess(client);
  }
  Retarget();
}

void Clients::StartProcess(Client& client) {
  client.process = std::make_unique<Process>(world_.scheduler, nullptr, Random(0));
  for (int i = 0; i < client.pauses; ++i) {
    client.process->Pause();
  }
}

void Clients::Retarget() {
  for (Client& client : clients_) {
    client.target = world_.liveness.DrawTarget(client.random);
  }
}

// ---- Operations

void Clients::Begin(const PlannedOperation& operation) {
  Client& client = clients_[operation.client];
  if (world_.liveness.is_active() ||
      std::cmp_less(client.queue.size(), settings().client_queue_max)) {
    client.queue.push_back(&operation);
    StartNext(client);
  }
}

void Clients::StartNext(Client& client) {
  const std::int64_t in_flight_max = client.session.is_used() ? settings().in_flight_max : 1;
  while (client.pauses == 0 && std::cmp_less(client.tasks.size(), in_flight_max)) {
    const bool may_write = !client.session.IsFull() && !client.opens_session;
    const auto next = std::ranges::find_if(client.queue, [&](const PlannedOperation* each) {
      return may_write || !RowOf(each->action).writes;
    });
    if (next == client.queue.end()) {
      return;
    }
    const PlannedOperation& operation = **next;
    client.queue.erase(next);
    const bool needs_session = client.session.is_used() && RowOf(operation.action).writes;
    if (const std::optional<SessionId> closed =
            needs_session && in_flight_max > 1 ? client.session.MaybeRelease() : std::nullopt) {
      Start(client, nullptr,
            [&, this, id = *closed](Task& task) { return CloseSession(client, task, id); });
    }
    Start(client, &operation, [&, this, needs_session](Task& task) {
      if (needs_session && !client.session.is_open() && !OpenSession(client, task)) {
        return false;
      }
      // Seeded by the operation's time, so that removing one operation from a plan does not change another.
      User user(world_, *client.process, operation,
                random_.Child(2).Child(static_cast<std::uint64_t>(operation.at.ns)), 's');
      return RowOf(operation.action).make_request != nullptr
                 ? PerformRecorded(client, task, user)
                 : PerformUnrecorded(client, task, user);
    });
  }
}

void Clients::Start(Client& client, const PlannedOperation* operation,
                    std::function<bool(Task&)> body) {
  const auto task =
      client.tasks.insert(client.tasks.end(), {.operation = operation, .begun = now()});
  client.process->Start([this, &client, task, body = std::move(body)] {
    const bool has_succeeded = body(*task);
    CheckProgress(client, *task);
    End(client, *task, has_succeeded);
    client.tasks.erase(task);
    StartNext(client);
  });
}

void Clients::End(Client& client, const Task& task, bool has_succeeded) {
  using history::Outcome;
  last_end_ = now();
  if (task.operation == nullptr) {
    return;
  }
  // An operation that could not open a session was never sent.
  const bool was_sent = task.record.has_value() || task.call != 0;
  const Outcome outcome = has_succeeded                     ? Outcome::kOk
                          : was_sent && task.unresolved > 0 ? Outcome::kUnknown
                                                            : Outcome::kFail;
  ++(has_succeeded ? counts_.ok : outcome == Outcome::kFail ? counts_.failed : counts_.unknown);
  if (task.command.has_value()) {
    if (has_succeeded && client.session.IsOvertaking(*task.command)) {
      world_.probes.Count(Probe::kCommandOvertaken);
    }
    client.session.Finish(*task.command);
    writes_.push_back({task.record, task.operation, *task.command, outcome});
  }
  if (task.record.has_value()) {
    history::Operation& record = history_.operations[*task.record];
    record.outcome = outcome;
    if (outcome == Outcome::kUnknown) {
      world_.probes.Count(Probe::kOperationOutcomeUnknown);
    } else {
      record.returned_at = now().ns;
      client.free_history_ids.push_back(record.client);
    }
    world_.recorder.Returned(client.index, *task.record, record);
  } else if (was_sent && world_.recorder.on()) {
    world_.recorder.CallEnded({.number = task.call, .client = client.index}, outcome,
                              RowOf(task.operation->action).name, "");
  }
}

bool Clients::OpenSession(Client& client, Task& task) {
  v1::OpenSessionRequest request;
  request.set_time_to_live_ms((settings().session_ttl_us + 999) / 1000);
  request.set_owner(std::string(static_cast<std::size_t>(settings().session_owner_bytes), 'o'));
  request.set_forward(DrawForwarding(client.random, settings()));
  client.opens_session = true;
  const std::optional<std::string> response = Send(client, task,
                                                   {.method = methods::kNativeOpenSession.path,
                                                    .request = request,
                                                    .to_any_member = request.forward()});
  client.opens_session = false;
  if (response.has_value()) {
    world_.probes.Count(Probe::kSessionOpened);
    client.session.Opened({ParseAs<v1::OpenSessionResponse>(*response).session_id()});
    // Deferred until this task has sent its own command.
    client.process->Post({}, [this, &client] { StartNext(client); });
  }
  return response.has_value();
}

bool Clients::CloseSession(Client& client, Task& task, SessionId session) {
  v1::CloseSessionRequest close;
  close.set_session_id(session.value);
  if (!Send(client, task, {.method = methods::kNativeCloseSession.path, .request = close})) {
    return false;
  }
  world_.probes.Count(Probe::kSessionClosed);
  // Retry the session's first command, as if its response had been lost.
  v1::TxnRequest repeated = net::EncodeTransaction(kv::DeleteTransaction("k0"));
  repeated.mutable_session()->set_id(session.value);
  repeated.mutable_session()->set_sequence(1);
  if (Send(client, task, {.method = kNativeTxn, .request = repeated})) {
    throw Violation("exactly-once", absl::StrCat("a command succeeded in session ", session.value,
                                                 ", which was closed before it was sent"));
  }
  return true;
}

bool Clients::PerformRecorded(Client& client, Task& task, User& user) {
  const PlannedOperation& operation = *task.operation;
  task.record = history_.operations.size();
  history::Operation& record = history_.operations.emplace_back();
  if (client.free_history_ids.empty()) {
    client.free_history_ids.push_back(next_history_id_++);
  }
  record.client = client.free_history_ids.back();
  client.free_history_ids.pop_back();
  record.called_at = now().ns;
  std::variant<Read, kv::Transaction> generated =
      RowOf(operation.action)
          .make_request({.operation = operation,
                         .values = {.operation = ++last_operation_,
                                    .bytes = static_cast<std::uint64_t>(settings().value_bytes)},
                         .last_seen = client.last_seen,
                         .random = user.random,
                         .record = record});
  world_.recorder.Invoked(client.index, *task.record, record);
  if (const auto* const read = std::get_if<Read>(&generated)) {
    task.recorded = {.body = *read};
  } else {
    task.recorded = {.body = kv::Transact{.transaction = std::get<kv::Transaction>(generated)}};
  }

  const auto check_header = [&](const v1::ResponseHeader& header) {
    if (world_.liveness.Covers(task.begun) &&
        !user.NamesMember(header.node_id(), header.cluster_id(), header.term())) {
      user.Fail("response-format", "got a response with a wrong header: " + ToText(header));
    }
  };
  kv::TransactionResult result;
  const bool uses_etcd = user.random.Child(0).Chance(
      static_cast<std::uint64_t>(settings().history_etcd_permille), 1000);
  if (const std::optional<StoreCall> call = uses_etcd ? ToEtcdCall(generated) : std::nullopt) {
    const std::optional<std::string> response =
        Send(client, task,
             {.method = call->method,
              .request = *call->request,
              .to_any_member = true,
              .is_repeatable = !RowOf(operation.action).writes});
    if (!response.has_value()) {
      return false;
    }
    result = ResultOfEtcdCall(*call, *response);
  } else if (const auto* read = std::get_if<Read>(&generated)) {
    v1::GetRequest request = net::EncodeRead(*read);
    const std::optional<std::string> response = Send(
        client, task,
        {.method = methods::kNativeGet.path, .request = request, .to_any_member = user.OneIn(2)});
    if (!response.has_value()) {
      return false;
    }
    const auto parsed = ParseAs<v1::GetResponse>(*response);
    check_header(parsed.header());
    for (const v1::GetResult& each : parsed.results()) {
      result.results.emplace_back(kv::GetResult{
          each.has_found() ? std::optional(net::DecodeKeyValue(each.found())) : std::nullopt});
    }
    if (read->consistency == Consistency::kLease && !world_.judge.clocks().LeasesHold()) {
      history_.operations[*task.record].linearizable = false;
    }
  } else {
    const std::optional<std::string> response =
        Transact(client, task, std::get<kv::Transaction>(std::move(generated)));
    if (!response.has_value()) {
      return false;
    }
    const auto parsed = ParseAs<v1::TxnResponse>(*response);
    check_header(parsed.header());
    result = net::DecodeResponse(parsed).value();
    if (!result.succeeded) {
      world_.probes.Count(Probe::kTransactionConditionFailed);
    }
  }
  RowOf(operation.action)
      .record_result({operation, result, client.last_seen, history_.operations[*task.record]});
  return true;
}

// The per-node checkers verify these responses.
bool Clients::PerformUnrecorded(Client& client, Task& task, User& user) {
  const ActionRow& row = RowOf(task.operation->action);
  StoreRequest generated = row.make_unrecorded(user);
  task.call = world_.recorder.NextCall();
  if (world_.recorder.on()) {
    world_.recorder.Called({.number = task.call, .client = client.index}, row.name, row.name);
  }
  if (auto* transaction = std::get_if<kv::Transaction>(&generated)) {
    return Transact(client, task, std::move(*transaction)).has_value();
  }
  const auto& [method, request] = std::get<StoreCall>(generated);
  if (method != kEtcdTxn || !row.writes || !client.session.is_used()) {
    return Send(client, task,
                {.method = method,
                 .request = *request,
                 .to_any_member = DrawForwarding(client.random, settings()),
                 .is_repeatable = !row.writes || method != kEtcdTxn})
        .has_value();
  }
  v1::ExecuteRequest execute;
  execute.set_txn(request->SerializeAsString());
  task.command = client.session.Begin({});
  return Send(client, task,
              {.method = methods::kNativeExecute.path,
               .request = execute,
               .session = JoinSession(client, task, execute.mutable_session())})
      .has_value();
}

std::optional<std::string> Clients::Transact(Client& client, Task& task,
                                             kv::Transaction transaction) {
  v1::TxnRequest request = net::EncodeTransaction(transaction);
  task.command = client.session.Begin(std::move(transaction));
  const bool has_session = client.session.is_used();
  return Send(
      client, task,
      {.method = kNativeTxn,
       .request = request,
       .session = has_session ? JoinSession(client, task, request.mutable_session()) : nullptr,
       .is_repeatable = has_session});
}

v1::Session* Clients::JoinSession(Client& client, Task& task, v1::Session* session) {
  session->set_id(task.command->session.value);
  session->set_sequence(task.command->sequence);
  session->set_forward(DrawForwarding(client.random, settings()));
  return session;
}

// ---- Attempts

std::optional<std::string> Clients::Send(Client& client, Task& task, const Rpc& rpc) {
  const bool to_any_member =
      rpc.to_any_member || (rpc.session != nullptr && rpc.session->forward());
  const SimTime deadline = task.begun + Microseconds(settings().patience_us);
  for (task.attempts = 1, task.unresolved = 0;; ++task.attempts) {
    if (rpc.session != nullptr) {
      rpc.session->set_acknowledged(client.session.OldestInFlight(*task.command) - 1);
    }
    const NodeId target = to_any_member && (!retries_forever_ || task.attempts == 1)
                              ? world_.liveness.DrawTarget(client.random)
                              : client.target;
    ++task.unresolved;
    const SimNode& member = *world_.nodes[target.value - 1];
    const std::uint32_t restarts = member.restart_count();
    net::CallResult result = Attempt(client, task, rpc, target);
    if (result.status.ok()) {
      if (task.attempts > 1 && task.operation != nullptr && !RowOf(task.operation->action).writes) {
        world_.probes.Count(Probe::kReadDuringLeaderChange);
      }
      return std::move(result.response);
    }
    const bool is_etcd = std::string_view(rpc.method).starts_with("/etcd");
    const net::Error error =
        is_etcd ? net::ErrorOfEtcd(result.status) : net::ErrorOf(result.status);
    task.unresolved -= error.certain ? 1 : 0;
    CheckProgress(client, task,
                  !error.certain || error.kind == net::ErrorKind::kDropped ? &error : nullptr);
    const std::int64_t spread_us =
        world_.liveness.is_active() ? 0 : settings().attempt_timeout_us / 10;
    const Duration pause = Microseconds(1000 + client.random.Between(0, spread_us));
    // Each process may have other limits.
    const Limits& limits = member.config().limits;
    const bool exceeds_limits = member.restart_count() != restarts ||
                                rpc.request.ByteSizeLong() > limits.request_bytes_max ||
                                (task.recorded && IsInvalid(*task.recorded, limits));
    if (!ShouldRetry(client, task, error, target, exceeds_limits) ||
        (task.unresolved > 0 && !rpc.is_repeatable) ||
        (!retries_forever_ && now() + pause >= deadline)) {
      return std::nullopt;
    }
    client.process->Sleep(pause);
  }
}

net::CallResult Clients::Attempt(Client& client, Task& task, const Rpc& rpc, NodeId target) {
  const auto address = [this](NodeId id) {
    return world_.nodes[id.value - 1]->addresses().client.ToString();
  };
  // Each retry adds load, so after the faults clients with concurrent commands wait longer each time.
  const std::int64_t more =
      retries_forever_ && settings().in_flight_max > 1
          ? std::min<std::int64_t>(static_cast<std::int64_t>(task.attempts), 16)
          : 0;
  const Instant end = client.process->Now() + Microseconds(settings().attempt_timeout_us +
                                                           more * settings().election_timeout_us);
  const bool has_deadline = task.operation == nullptr ||
                            settings().reads_wait < (RowOf(task.operation->action).writes ? 2 : 1);
  const net::CallParameters parameters{.deadline = has_deadline ? end : end + Seconds(3600)};
  const std::string request = rpc.request.SerializeAsString();

  story::TraceRecorder& recorder = world_.recorder;
  const story::Attempt traced{recorder.NextCall(), client.index, target};
  Caller caller{.client = client.index};
  std::unique_ptr<net::CallStream> duplicate;
  if (client.duplicating > 0 && rpc.is_repeatable) {
    world_.probes.Count(Probe::kRequestDuplicated);
    ++task.unresolved;
    duplicate =
        SimTransport(world_.calls, *client.process, caller)
            .Open(address(world_.liveness.DrawTarget(client.random)), rpc.method, parameters);
    duplicate->Write(request);
  }
  if (recorder.on()) {
    recorder.Requested(traced, ToText(rpc.request), task.record, task.call);
    caller.on_stage = [&recorder, traced](CallStage stage) { recorder.Reached(traced, stage); };
  }
  net::CallResult result = SimTransport(world_.calls, *client.process, caller)
                               .CallUntil(end, address(target), rpc.method, request, parameters);
  if (recorder.on()) {
    recorder.Replied(traced, result.status.ok() ? ResponseText(rpc.method, result.response)
                                                : result.status.text);
  }
  return result;
}

bool Clients::ShouldRetry(Client& client, const Task& task, const net::Error& error, NodeId from,
                          bool exceeds_limits) {
  // After the faults, a client prefers the member list to machines that have left or never joined.
  const auto try_another = [&] {
    int draws = retries_forever_ ? 16 : 1;
    do {
      client.target = world_.liveness.DrawTarget(client.random);
    } while (--draws > 0 && world_.judge.committed_membership().Find(
                                world_.nodes[client.target.value - 1]->id()) == nullptr);
  };
  switch (error.kind) {
    case net::ErrorKind::kNotLeader:
      world_.probes.Count(Probe::kRequestRefusedNotLeader);
      if (const SimNode* const leader = FindNode(world_.nodes, error.leader);
          leader == nullptr || leader->number() == from) {
        try_another();
      } else {
        client.target = leader->number();
      }
      return true;
    case net::ErrorKind::kUnknown:
    case net::ErrorKind::kDeadline:
      world_.probes.Count(Probe::kAttemptOutcomeUnknown);
      [[fallthrough]];
    case net::ErrorKind::kShuttingDown:
    case net::ErrorKind::kUnreachable:
      try_another();
      return true;
    case net::ErrorKind::kOverloaded:
      world_.probes.Count(Probe::kRequestRefusedOverloaded);
      if (task.attempts > 500) {
        try_another();  // a node outside the cluster may stay overloaded for ever
      }
      return true;
    case net::ErrorKind::kDropped:
      world_.probes.Count(Probe::kRequestEntryOverwritten);
      return true;
    case net::ErrorKind::kNoSpace:
      world_.probes.Count(Probe::kRefusedForSpace);
      return settings().data_bytes_max == 0;  // only deletes release a quota, and none may follow
    case net::ErrorKind::kUnknownSession:
      if (task.command.has_value()) {
        world_.probes.Count(Probe::kSessionExpired);
        client.session.OnUnknownSession(task.command->session);
      }
      return false;
    case net::ErrorKind::kTooManySessions:
    case net::ErrorKind::kTooManyUnacknowledged:
      world_.probes.Count(Probe::kSessionBoundReached);
      return false;
    case net::ErrorKind::kInvalid:
      if (error.cause == net::ErrorCause::kResponseTooLarge) {
        world_.probes.Count(Probe::kReplyTooLarge);
      } else if (exceeds_limits) {
        world_.probes.Count(Probe::kRequestBeyondLimits);
      } else if (absl::StrContains(absl::AsciiStrToLower(error.text), "corrupt") &&
                 world_.judge.reference().HasHadCorruptAlarm()) {
        world_.probes.Count(Probe::kRefusedByAlarm);
      } else if (task.operation != nullptr &&
                 task.call == 0) {  // a recorded operation, or its session
        throw Violation("refusal-reason",
                        absl::StrCat("node ", from.value, " refused ", Describe(*task.operation),
                                     ": ", error.text),
                        Waiting());
      }
      return false;
    default:
      return false;
  }
}

void Clients::CheckProgress(const Client& client, const Task& task,
                            const net::Error* failed) const {
  const Duration timeout = Microseconds(settings().election_timeout_us);
  // A new leader may wait for the renewal table of a member that is down.
  const bool may_await_table =
      task.operation != nullptr && task.operation->action == ClientAction::kRenewLease &&
      world_.causes.TouchedAny(Cause::kNewLeader, task.begun) &&
      world_.liveness.targets().size() < world_.judge.committed_membership().members.size();
  // In most plans the bound is below a heartbeat interval, so that a wait for any timer is detected.
  const Duration bound = may_await_table || world_.causes.TouchedAny(Cause::kOverload, task.begun)
                             ? timeout * 2
                             : std::max(timeout / 5, Network::kPerfectDelayMax * 40);
  if (!world_.liveness.Covers(task.begun) || (failed == nullptr && now() <= task.begun + bound)) {
    return;
  }
  throw Violation(
      "progress",
      absl::StrCat("client ", client.index,
                   failed != nullptr
                       ? absl::StrCat(" got \"", failed->text, "\"")
                       : absl::StrCat(" waited ", (now() - task.begun).ns / 1'000'000, " ms"),
                   " for ", task.operation != nullptr ? Describe(*task.operation) : "its session",
                   " in attempt ", task.attempts, ", but a healthy quorum must serve it within ",
                   bound.ns / 1'000'000, " ms"),
      Waiting());
}

// ---- Faults

void Clients::Pause(std::size_t client) {
  ++clients_[client].pauses;
  clients_[client].process->Pause();
}

void Clients::Resume(std::size_t client) {
  --clients_[client].pauses;
  clients_[client].process->Resume();
  StartNext(clients_[client]);
}

void Clients::Abandon(std::size_t index) {
  Client& client = clients_[index];
  StartProcess(client);
  for (const Task& task : std::exchange(client.tasks, {})) {
    world_.probes.Count(Probe::kRequestAbandoned);
    End(client, task, false);
  }
  client.opens_session = false;
  StartNext(client);
}

void Clients::Restart(std::size_t index) {
  Client& client = clients_[index];
  client.session.Reset();
  client.last_seen.clear();
  client.target = world_.liveness.DrawTarget(client.random);
  Abandon(index);
}

void Clients::GiveUp() {
  for (Client& client : clients_) {
    client.queue.clear();
    Abandon(client.index);
  }
}

// ---- Results

bool Clients::idle() const {
  return std::ranges::all_of(
      clients_, [](const Client& client) { return client.tasks.empty() && client.queue.empty(); });
}

SimTime Clients::waiting_since() const {
  SimTime since = SimTime::Never();
  for (const Client& client : clients_) {
    since = client.tasks.empty() ? since : std::min(since, client.tasks.front().begun);
  }
  return since == SimTime::Never() ? last_end_ : since;
}

std::vector<Evidence> Clients::Waiting() const {
  std::vector<Evidence> waiting;
  for (const Client& client : clients_) {
    for (const Task& task : client.tasks) {
      if (task.record.has_value()) {
        waiting.push_back({.kind = Evidence::Kind::kOperation, .operation = *task.record});
      } else if (task.call != 0) {
        waiting.push_back({.kind = Evidence::Kind::kCall, .operation = task.call});
      }
    }
  }
  return waiting;
}

std::string Clients::DescribeWaiting() const {
  std::string text;
  for (const Client& client : clients_) {
    for (const Task& task : client.tasks) {
      absl::StrAppend(
          &text, "client ", client.index, " waits for ",
          task.operation == nullptr ? "the end of a session" : Describe(*task.operation),
          ", attempt ", task.attempts, "\n");
    }
  }
  return text;
}

history::History Clients::ResolvedHistory(Writes writes) const {
  const ExactlyOnce& committed = world_.judge.exactly_once();
  history::History resolved = history_;
  for (const Write& write : writes_) {
    // Outside a session, a refused attempt of another operation may have had the same bytes.
    if (!write.record.has_value() || !IsUnique(write.command) ||
        write.outcome == history::Outcome::kFail) {
      continue;
    }
    history::Operation& record = resolved.operations[*write.record];
    const kv::TransactionResult* const result = committed.ResultOf(write.command);
    if (write.outcome == history::Outcome::kUnknown) {
      record.outcome = result != nullptr ? history::Outcome::kOk : history::Outcome::kFail;
      record.returned_at = now().ns;
      if (LastSeenValues ignored; result != nullptr) {
        RowOf(write.operation->action).record_result({*write.operation, *result, ignored, record});
      }
    }
    if (result != nullptr) {
      record.returned_at = std::min(record.returned_at, committed.TimeOf(write.command).ns);
      if (writes == Writes::kAtCommit) {
        record.called_at = std::max(record.called_at, record.returned_at);
      }
    }
  }
  // The log does not show which call of etcd's API an entry is from. But values are unique.
  std::set<std::string_view> written;
  for (const ModelStore::Change& change : committed.reference().store().changes()) {
    written.insert(change.key_value.has_value() ? change.key_value->value.view() : "");
  }
  for (history::Operation& record : resolved.operations) {
    history::Value put = record.value;
    for (const history::Step& step : record.steps) {
      put = step.value.has_value() ? step.value : put;
    }
    if (record.outcome == history::Outcome::kUnknown && put.has_value() &&
        !written.contains(*put)) {
      record.outcome = history::Outcome::kFail;
      record.returned_at = now().ns;
    }
  }
  std::stable_sort(resolved.operations.begin(), resolved.operations.end(),
                   [](const auto& a, const auto& b) { return a.called_at < b.called_at; });
  return resolved;
}

void Clients::CheckRefusals() const {
  for (const Write& write : writes_) {
    if (write.outcome == history::Outcome::kFail && IsUnique(write.command)) {
      world_.judge.exactly_once().CheckNotExecuted(write.command, write.record);
    }
  }
}

}  // namespace lockstep::sim
