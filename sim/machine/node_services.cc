#include "sim/machine/node_services.h"

#include <algorithm>
#include <utility>

#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "server/node/datadir/clean_stop.h"
#include "server/node/runtime/shutdown.h"
#include "sim/base/pick.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

server::AdmissionLimits WithinReplica(server::AdmissionLimits limits, const ReplicaConfig& config) {
  limits.pending_requests_max =
      std::min(limits.pending_requests_max, config.limits.pending_requests_max);
  limits.uncommitted_bytes_max =
      std::min(limits.uncommitted_bytes_max, config.raft.uncommitted_bytes_max);
  return limits;
}

}  // namespace

ServiceLimits DrawServiceLimits(const Settings& settings, Random random) {
  ServiceLimits limits;
  server::ServiceThresholds& thresholds = limits.thresholds;
  const Duration election = Microseconds(settings.election_timeout_us);
  thresholds.request_timeout = election * 7;
  thresholds.default_lock_ttl = election * 8;
  thresholds.health_interval = election / 2;
  thresholds.compaction_interval = election * 4;
  limits.hash_time = election / 20;
  limits.uses_jwt = settings.jwt != 0;
  limits.verifies_peers = settings.auth == 1;
  if (settings.tiny_thresholds == 0) {
    return limits;
  }
  if (random.Child(0).Chance(1, 2)) {
    limits.thread_switch = election / 100;
  }
  // Half of them keep their default.
  const auto draw = [&random](auto* limit, std::initializer_list<std::int64_t> tiny) {
    if (random.Chance(1, 2)) {
      *limit = static_cast<std::uint64_t>(Pick(random, tiny));
    }
  };
  draw(&thresholds.encoded_piece_bytes, {1, 100});
  draw(&thresholds.watch_fragment_bytes, {1, 100});
  draw(&thresholds.watch_response_bytes, {1, 100});
  draw(&thresholds.scan_first_keys, {1, 2});
  draw(&thresholds.scan_keys, {1, 3});
  draw(&thresholds.scan_bytes, {1, 100});
  draw(&thresholds.snapshot_message_bytes, {1000, 4096});
  draw(&limits.window_bytes, {1, 200});
  if (settings.tiny_thresholds == 2) {
    draw(&limits.admission.queued_requests_max, {1, 2});
    draw(&limits.admission.queued_request_bytes_max, {1, 100});
    draw(&limits.admission.answers_bytes_max, {4, 400});
    draw(&limits.admission.large_response_bytes, {1, 100});
    draw(&thresholds.queued_passwords_max, {1, 2});
  }
  draw(&thresholds.password_tasks, {2, 3});
  draw(&thresholds.cached_tokens_max, {1, 2});
  draw(&thresholds.renewals_in_flight, {1, 2});
  if (settings.tiny_thresholds == 2) {
    draw(&limits.admission.pending_requests_max, {2, 4});
    draw(&limits.admission.uncommitted_bytes_max, {1, 2000});
  }
  return limits;
}

NodeServices::NodeServices(ReplicaHost& node, server::Settings settings,
                           const ServiceLimits& limits, server::FileSystem& files,
                           RpcNetwork& calls, NodeId machine)
    : Dispatcher(WithinReplica(limits.admission, node.config()), &node.process(), kIdBase),
      node_(node),
      process_(node.process()),
      thread_switch_(limits.thread_switch),
      window_bytes_(limits.window_bytes),
      calls_(calls),
      machine_(machine),
      settings_(std::move(settings)),
      transport_(calls, process_, {.machine = machine}),
      crypto_(process_, limits.hash_time, limits.uses_jwt),
      directory_(settings_.node_id, settings_.members, process_),
      context_{.settings = &settings_,
               .thresholds = limits.thresholds,
               .environment = &process_,
               .files = &files,
               .dispatcher = this,
               .metrics = this,
               .directory = &directory_,
               .peer_transport = &transport_,
               .client_transport = &transport_,
               .crypto = &crypto_,
               .verifies_peers = limits.verifies_peers,
               .incarnation = node.config().raft.incarnation,
               .links = [this] { return Stats(); },
               .started = process_.Now(),
               .log = &log_},
      services_(&context_, [this](std::function<void()> task) {
        process_.Post(thread_switch_, [this, task = std::move(task)] {
          task();
          services_.AfterTurn();
        });
      }) {
  directory_.SetMembership(node.replica().node().membership().membership);
  directory_.Serve(this);
}

void NodeServices::Listen(const MachineAddresses& addresses) {
  peer_port_.emplace(calls_, process_,
                     RpcPort::Options{.machine = machine_,
                                      .address = addresses.peer.ToString(),
                                      .methods = services_.PeerMethods()});
  server::rpc::Methods methods = services_.EtcdMethods();
  methods.merge(services_.NativeMethods());
  client_port_.emplace(calls_, process_,
                       RpcPort::Options{.machine = machine_,
                                        .address = addresses.client.ToString(),
                                        .methods = std::move(methods),
                                        .after_turn = [this] { services_.AfterTurn(); },
                                        .window_bytes = window_bytes_});
}

void NodeServices::ClosePorts() {
  for (std::optional<RpcPort>* const port : {&client_port_, &peer_port_}) {
    if (port->has_value()) {
      (*port)->Close();
    }
  }
}

// Nothing here reaches a client. It frees the calls that the callbacks own.
NodeServices::~NodeServices() {
  ClosePorts();
  services_.AfterTurn();
  for (Input& input : std::exchange(inbox_, {})) {
    std::visit([this](auto& one) { this->Reject(one); }, input);
  }
  AbandonInFlight();
  services_.StopTasks();
  services_.ReplicaStopped();  // its queued calls return to the ports, which are destroyed first
}

void NodeServices::Stop(Duration timeout, std::function<void()> exit) {
  process_.Start([this, timeout, exit = std::move(exit)] {
    services_.StopTasks();
    server::HandOverLeadership(context_, log_, timeout / 2);
    StopAdmitting();
    process_.Post(thread_switch_, [this, timeout, exit] {
      DrainStep(server::Drain(process_.Now(), timeout), node_.replica().machine().applied_index(),
                exit);
    });
  });
}

void NodeServices::DrainStep(server::Drain drain, Index applied,
                             const std::function<void()>& exit) {
  const Instant now = process_.Now();
  if (!node_.crash_is_due() && drain.TakeCheckpointRequest(now, has_requests_in_flight())) {
    node_.RequestCheckpoint();
  }
  if (node_.crash_is_due()) {
    return;
  }
  if (!drain.IsOver(now, has_requests_in_flight(),
                    node_.storing_state() != nullptr || node_.replica().defers_checkpoint())) {
    process_.Post(settings_.core.raft.heartbeat_interval / 4,
                  [this, drain, applied, exit] { DrainStep(drain, applied, exit); });
    return;
  }
  const Index stored = node_.replica().GetStatus(now).checkpoint_index;
  if (drain.is_complete() && stored < applied) {
    throw Violation("a clean stop stores all that was applied",
                    "node " + std::to_string(machine_.value) +
                        " stopped cleanly with a checkpoint at index " +
                        std::to_string(stored.value) + ", but had applied index " +
                        std::to_string(applied.value),
                    {{.kind = Evidence::Kind::kStored, .node = machine_}});
  }
  process_.Start([this, exit] {
    services_.ReplicaStopped();
    ClosePorts();
    services_.PortStopped();
    if (node_.crash_is_due()) {
      return;
    }
    // Without the record, the next start is as after a crash.
    server::RecordCleanStop(*context_.files, settings_.data_dir, node_.replica()).IgnoreError();
    exit();
  });
}

void NodeServices::Update() {
  const Replica& replica = node_.replica();
  SetTerm(replica.node().current_term(), replica.node().leader());
  SetApplied(replica);
  CompleteStores(replica, node_.LocalTime());
}

void NodeServices::PollCanceled() {
  if (next_cancellation() == Instant::Never() || std::exchange(polls_canceled_, true)) {
    return;
  }
  process_.Post(std::max(next_cancellation() - process_.Now(), thread_switch_), [this] {
    for (const RequestId id : TakeCanceled(node_.replica(), process_.Now())) {
      if (!node_.crash_is_due()) {
        node_.Cancel(id);
      }
    }
    polls_canceled_ = false;
    PollCanceled();
  });
}

void NodeServices::PollTakenResponses() {
  PollCanceled();
  if (has_waiting_requests() && !std::exchange(submits_waiting_, true)) {
    process_.Post(thread_switch_, [this] { SubmitWaiting(); });
  }
  if ((counted_responses() == 0 && !has_waiting_requests()) || std::exchange(polls_, true)) {
    return;
  }
  process_.Post(settings_.core.raft.heartbeat_interval / 16, [this] {
    if (const std::vector<RequestId> taken = TakeTakenResponses();
        !taken.empty() && !node_.crash_is_due()) {
      node_.ResponsesTaken(taken);
    }
    polls_ = false;
    PollTakenResponses();
  });
}

void NodeServices::SubmitWaiting() {
  submits_waiting_ = false;
  if (node_.crash_is_due()) {
    return;
  }
  for (Request& request : TakeWaiting(node_.LocalTime(), 1)) {
    node_.Submit(std::move(request), std::nullopt);
  }
}

void NodeServices::LookAtDisk() {
  process_.Post(thread_switch_, [this] { node_.LookAtDisk(); });
}

std::string NodeServices::Leftovers() const {
  const server::AdmissionCounts counts = admission();
  const std::pair<const char*, std::uint64_t> sizes[] = {
      {"queued requests", counts.requests},
      {"bytes of queued requests", counts.request_bytes},
      {"bytes of responses", counts.answer_bytes},
      {"watches", static_cast<std::uint64_t>(watches_)},
      {"watch streams", static_cast<std::uint64_t>(watch_streams_)},
      {"open calls", client_port_.has_value() ? client_port_->open_calls() : 0}};
  for (const auto& [what, size] : sizes) {
    if (size != 0) {
      return std::to_string(size) + " " + what;
    }
  }
  return "";
}

void NodeServices::Enqueue(std::vector<ClientRequest> requests, Caller) {
  for (ClientRequest& request : requests) {
    Queue(std::move(request));
  }
}

void NodeServices::Enqueue(Control control) { Queue(std::move(control)); }

void NodeServices::Queue(Input input) {
  if (!process_.alive()) {
    std::visit([this](auto& one) { this->Reject(one); }, input);
    return;
  }
  inbox_.push_back(std::move(input));
  process_.Post(thread_switch_, [this] { HandleNext(); });
}

void NodeServices::HandleNext() {
  if (node_.crash_is_due()) {
    return;
  }
  Input input = std::move(inbox_.front());
  inbox_.pop_front();
  if (auto* request = std::get_if<ClientRequest>(&input)) {
    if (std::optional<Request> started = Accept(std::move(*request), node_.replica())) {
      node_.Submit(*std::move(started), std::nullopt);
    } else {
      PollTakenResponses();
    }
  } else {
    Handle(std::get<Control>(std::move(input)));
  }
}

void NodeServices::Handle(Control control) {
  if (const auto* query = std::get_if<StatusQuery>(&control)) {
    const Status status = node_.replica().GetStatus(node_.LocalTime());
    query->done(&status);
  } else if (auto* store = std::get_if<StoreQuery>(&control)) {
    Accept(std::move(*store), node_.replica());
    node_.RequestCheckpoint();
  } else if (const auto* watch = std::get_if<WatchInput>(&control)) {
    Accept(*watch);
    node_.Watch(watch->stream, watch->request);
  } else if (const auto* taken = std::get_if<TakenAnswers>(&control)) {
    node_.WatchTaken(taken->stream, taken->bytes);
  } else {
    const EndedWatch& ended = std::get<EndedWatch>(control);
    Accept(ended);
    node_.EndWatch(ended.stream);
  }
}

std::vector<server::PeerLinkStats> NodeServices::Stats() const {
  std::vector<server::PeerLinkStats> links;
  for (const server::PeerTarget& peer : peers_) {
    const auto reached = std::find_if(
        peer.addresses.begin(), peer.addresses.end(),
        [&](const std::string& address) { return node_.IsConnected(peer.id, address); });
    const bool connected = reached != peer.addresses.end();
    links.push_back({.peer = peer.id,
                     .address = connected ? *reached : peer.addresses.front(),
                     .addresses = peer.addresses,
                     .connected = connected});
  }
  return links;
}

}  // namespace lockstep::sim
