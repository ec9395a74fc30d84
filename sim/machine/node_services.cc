#include "sim/machine/node_services.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "server/node/datadir/markers.h"
#include "server/node/runtime/shutdown.h"
#include "sim/base/heap.h"
#include "sim/base/pick.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

server::AdmissionLimits WithSettings(server::AdmissionLimits limits,
                                     const server::Settings& settings) {
  const ReplicaConfig& config = settings.core;
  limits.slow_request = settings.slow_request;
  limits.response_bytes_max = std::min(limits.response_bytes_max, settings.response_bytes_max);
  limits.request_limits = config.limits;
  limits.pending_requests_max =
      std::min(limits.pending_requests_max, config.limits.pending_requests_max);
  limits.uncommitted_bytes_max =
      std::min(limits.uncommitted_bytes_max, config.raft.uncommitted_bytes_max);
  return limits;
}

}  // namespace

ServiceLimits DrawServiceLimits(const Settings& settings, Random random) {
  ServiceLimits limits;
  limits.admission.compressed_bytes_min =
      settings.compressed_bytes_min == 0
          ? kv::kUnlimited
          : static_cast<std::uint64_t>(settings.compressed_bytes_min);
  limits.value_file_bytes_min = static_cast<std::uint64_t>(settings.value_file_bytes_min);
  server::ServiceThresholds& thresholds = limits.thresholds;
  const Duration election = Microseconds(settings.election_timeout_us);
  thresholds.request_timeout = election * 7;
  if (!settings.serves_program) {
    thresholds.default_lock_ttl = election * 8;
    limits.read_timeouts = {.blocking_response = election * 3,
                            .blocking_stream = election * 3,
                            .over_budget = election * 15,
                            .overdrawn = election};
    limits.denied_requests = server::rpc::DeniedRequestAllowance(1000);
  }
  thresholds.health_interval = election / 2;
  limits.hash_time = election / (settings.serves_program ? 1000 : 20);
  limits.uses_jwt = settings.jwt != 0;
  limits.verifies_peers = settings.auth == 1;
  if (settings.own_limits >= 2 && random.Child(1).Chance(1, 2)) {
    limits.window_bytes = 200;  // so that a slow client reaches the limits of watches
  }
  // Only the clients of such plans expect that a compaction may interrupt a range.
  if (settings.reply_bytes_max < Settings().reply_bytes_max && random.Child(2).Chance(1, 2)) {
    thresholds.streamed_range_bytes = 500;
  }
  if (settings.memory_bytes != 0) {
    thresholds.streamed_range_bytes = ReplicaConfigOf(settings, NodeId{1}).exclusive_read_bytes;
    thresholds.cached_tokens_max = 2;  // a cache that is still filling looks like a leak
  }
  if (settings.contests == 1) {  // so that a few hundred keys make a write heavy
    limits.admission.work_max = 1024;
  }
  if (settings.tiny_thresholds == 2 && random.Child(3).Chance(1, 2)) {
    limits.admission.work_max = 16;
  }
  if (settings.tiny_thresholds == 0) {
    return limits;
  }
  if (random.Child(0).Chance(1, 2)) {
    limits.thread_switch = election / 100;
  }
  // Each limit keeps its default with probability 1/2.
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
    draw(&limits.admission.response_bytes_max, {4, 400});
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
  draw(&thresholds.usage_step_units, {3, 20});
  draw(&thresholds.standby_entry_bytes, {1, 200});
  draw(&thresholds.standby_buffer_bytes, {1, 300});
  draw(&thresholds.standby_page_keys, {2, 7});
  if (random.Chance(1, 2)) {
    thresholds.snapshot_send_timeout = election * 3;
  }
  return limits;
}

NodeServices::NodeServices(Machine& machine, server::Settings settings, Replica replica,
                           storage::NodeStore store, const ServiceLimits& limits)
    : machine_(machine),
      process_(machine.process()),
      limits_(limits),
      settings_(std::move(settings)),
      driver_(machine, std::move(replica), std::move(store),
              WithSettings(limits.admission, settings_), limits.thread_switch,
              limits.value_file_bytes_min),
      log_(machine.launcher().log()),
      transport_(machine.world.calls, process_, {.machine = machine.number}),
      crypto_(process_, limits.hash_time, limits.uses_jwt),
      directory_(settings_.node_id, settings_.members, process_),
      context_{.settings = &settings_,
               .thresholds = limits.thresholds,
               .environment = &process_,
               .files = &machine.files,
               .dispatcher = &driver_,
               .metrics = this,
               .directory = &directory_,
               .peer_transport = &transport_,
               .client_transport = &transport_,
               .crypto = &crypto_,
               .verifies_peers = limits.verifies_peers,
               .incarnation = driver_.replica().node().config().incarnation,
               .links = [this] { return links_.Stats(); },
               .started = process_.Now(),
               .log = &log_,
               .pin_value_files = [this] { return driver_.PinValueFiles(); },
               .remote_access =
                   [this](const std::vector<std::string>&, bool) {
                     return server::RemoteAccess{
                         machine_.remote_transport
                             ? machine_.remote_transport(process_)
                             : std::make_shared<SimTransport>(machine_.world.calls, process_,
                                                              Caller{.machine = machine_.number})};
                   },
               .accepts_connections =
                   [this](const std::string& address, Duration timeout) {
                     return Reaches(*context_.remote_access({}, false)->transport, address,
                                    process_.Now() + timeout);
                   }},
      services_(&context_, {[this, delay = limits.thread_switch](std::function<void()> task) {
        process_.Post(machine_.latency.ThreadSwitchDelay(delay), [this, task = std::move(task)] {
          task();
          services_.loop(0).FlushRequests();
        });
      }}) {
  directory_.SetMembership(driver_.replica().node().membership().membership);
  directory_.SetTransport(&links_);
}

void NodeServices::Listen() {
  const MachineAddresses& addresses = machine_.addresses;
  peer_port_.emplace(machine_.world.calls, process_,
                     RpcPort::Options{.machine = machine_.number,
                                      .address = addresses.peer.ToString(),
                                      .methods = services_.PeerMethods()});
  {
    // Protobuf builds its descriptors at their first use, once for all machines.
    const HeapScope unmeasured(nullptr);
    for (const methods::Row* const row :
         {&methods::kRange, &methods::kLock, &methods::kCampaign, &methods::kNativePut,
          &methods::kNativeStatus, &methods::kGetUsage, &methods::kStandbyStatus,
          &methods::kHealthCheck}) {
      methods::DescriptorOf(*row);
    }
  }
  server::rpc::Methods methods = services_.loop(0).ClientMethods();
  // Frames shrink with the plan's large responses, but always hold a response without events.
  const auto frame_bytes = std::clamp<std::size_t>(settings_.core.watch_limits.large_bytes, 64,
                                                   RpcPort::Options().frame_bytes);
  client_port_.emplace(
      machine_.world.calls, process_,
      RpcPort::Options{.machine = machine_.number,
                       .address = addresses.client.ToString(),
                       .methods = std::move(methods),
                       .after_turn = [this] { services_.loop(0).FlushRequests(); },
                       .window_bytes = limits_.window_bytes,
                       .frame_bytes = frame_bytes,
                       .timeouts = limits_.read_timeouts,
                       .check_credentials = settings_.client_cert_auth
                                                ? services_.loop(0).CredentialCheck()
                                                : nullptr,
                       .denied_requests = limits_.denied_requests,
                       .memory = &driver_.memory(),
                       .queued_passwords_max = limits_.thresholds.queued_passwords_max,
                       .snapshot_send_timeout = limits_.thresholds.snapshot_send_timeout});
}

void NodeServices::ClosePorts() {
  for (std::optional<RpcPort>* const port : {&client_port_, &peer_port_}) {
    if (port->has_value()) {
      (*port)->Close();
    }
  }
}

// Frees the calls that the callbacks own. No response reaches a client.
NodeServices::~NodeServices() {
  ClosePorts();
  services_.loop(0).FlushRequests();
  driver_.Abandon();
  services_.StopTasks();
  services_.ReplicaStopped();  // its queued calls return to the ports, which are destroyed first
}

void NodeServices::Stop(Duration timeout, std::function<void()> exit) {
  process_.Start([this, timeout, exit = std::move(exit)] {
    services_.StopTasks();
    server::TransferLeadershipBeforeStop(context_, log_, timeout / 2);
    driver_.Stop(timeout, [this, exit, applied = driver_.replica().machine().applied_index()](
                              bool is_complete) {
      if (const Index stored = driver_.replica().GetStatus({}).checkpoint_index;
          is_complete && stored < applied) {
        throw Violation("clean-shutdown",
                        absl::StrCat("node ", machine_.number.value,
                                     " stopped cleanly with a checkpoint at index ", stored.value,
                                     ", but had applied index ", applied.value),
                        {{.kind = Evidence::Kind::kStored, .node = machine_.number}});
      }
      process_.Start([this, exit] {
        services_.ReplicaStopped();
        ClosePorts();
        services_.PortStopped();
        // Without the record, the next start is as after a crash.
        server::RecordCleanStop(machine_.files, settings_.data_dir, driver_.replica())
            .IgnoreError();
        exit();
      });
    });
  });
}

std::string NodeServices::HeldResources() const {
  const server::AdmissionCounts counts = driver_.admission();
  const std::pair<const char*, std::uint64_t> sizes[] = {
      {"queued requests", counts.requests},
      {"bytes of queued requests", counts.request_bytes},
      {"bytes of responses", counts.response_bytes},
      {"bytes for small responses", driver_.memory().used(MemoryAccount::kSmallResponses)},
      {"bytes for large responses", driver_.memory().used(MemoryAccount::kLargeResponses)},
      {"bytes for large values", driver_.memory().used(MemoryAccount::kLargeValues)},
      {"bytes for requests", driver_.memory().used(MemoryAccount::kRequests)},
      {"bytes for connections", driver_.memory().used(MemoryAccount::kConnections)},
      {"claim on memory", driver_.memory().has_claim() ? 1 : 0},
      {"bytes for events", driver_.memory().used(MemoryAccount::kEvents)},
      {"requests of the replica", driver_.replica().pending_requests()},
      {"watches", static_cast<std::uint64_t>(watches_)},
      {"watches in the activity table", context_.dispatcher->activity().watches()},
      {"watch streams", static_cast<std::uint64_t>(watch_streams_)},
      {"watch streams of the replica", driver_.replica().GetSizes().watch_streams},
      {"open calls", client_port_.has_value() ? client_port_->open_calls() : 0}};
  for (const auto& [what, size] : sizes) {
    if (size != 0) {
      return std::to_string(size) + " " + what;
    }
  }
  return "";
}

}  // namespace lockstep::sim
