#include "server/shell/daemon/endpoints.h"

#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/admission/budget.h"
#include "net/client.h"
#include "server/shell/observe/diagnostics_rpc.h"
#include "server/shell/observe/health_pages.h"
#include "server/shell/rpc/reflection.h"

namespace lockstep::server {
namespace {

// One host may use this many client descriptors for each one that it leaves to other hosts.
constexpr int kGreedyToOthers = 7;

constexpr std::size_t kDescriptorsPerHttpClient = 3;  // its connection, and the relay

// Bounds the bytes that a connection can still send once its requests wait.
constexpr std::int32_t kClientConnectionWindow = 4 << 20;

// Covers all that our clients send, with slack, so that a slightly oversized request gets an error that names the
// limit. A far larger one is not read.
std::size_t MessageBytesMax(const Settings& settings) {
  return std::max(settings.core.limits.request_bytes_max * 2, net::kRequestBytesMax) + (1 << 20);
}

// As JSON, a request takes more bytes: a third more for keys and values, and the names of its fields.
std::size_t JsonBodyBytesMax(const Settings& settings) {
  return std::min(MessageBytesMax(settings) * 3 / 2,
                  settings.core.limits.request_bytes_max * 3 + (2 << 20));
}

rpc::Methods ClientMethods(LoopServices& services, const RpcTable& extra) {
  return services.ClientMethods(extra, rpc::ReflectionMethods());
}

OriginPolicy OriginPolicyOf(const Settings& settings) {
  OriginPolicy policy{.origins = settings.cors_origins, .own_hosts = settings.allowed_hosts};
  policy.own_hosts.push_back(settings.advertised_client_address().host);
  policy.own_hosts.push_back(settings.advertised_peer_address().host);
  for (const std::string& text :
       settings.etcd ? settings.etcd->client_urls : std::vector<std::string>()) {
    if (const absl::StatusOr<Url> url = ParseUrl(text); url.ok()) {
      policy.own_hosts.push_back(url->address.host);
    }
  }
  return policy;
}

// Load balancers use /version as a health check.
std::optional<Page> FindPeerPage(const std::string& target) {
  return target.substr(0, target.find('?')) == "/version" ? std::optional(VersionPage())
                                                          : std::nullopt;
}

}  // namespace

std::optional<StartFailure> Listeners::Bind(Address* first, const std::vector<Url>& urls) {
  const Address wanted = *first;
  // Without URLs, the port's TLS settings decide.
  const std::vector<Url> default_urls = {{.is_encrypted = true, .address = wanted}};
  for (const Url& url : urls.empty() ? default_urls : urls) {
    absl::StatusOr<std::unique_ptr<Listener>> bound =
        url.socket_path.empty() ? Listener::Bind(url.address) : Listener::BindUnix(url.socket_path);
    if (!bound.ok()) {
      return CannotListen(bound.status());
    }
    if (url.address == wanted) {
      *first = (*bound)->address();
    }
    listeners_.push_back({*std::move(bound), !url.is_encrypted});
  }
  return std::nullopt;
}

std::optional<StartFailure> Listeners::Start(const std::function<void(int, bool)>& serve) {
  for (const Bound& each : listeners_) {
    const absl::Status started = each.listener->Start(
        kept_descriptors_, [serve, is_plaintext = each.is_plaintext](int connection) {
          serve(connection, is_plaintext);
        });
    if (!started.ok()) {
      return CannotListen(started);
    }
  }
  return std::nullopt;
}

void Listeners::Stop() {
  for (const Bound& each : listeners_) {
    each.listener->Stop();
  }
}

std::uint64_t Listeners::refused() const {
  std::uint64_t refused = 0;
  for (const Bound& each : listeners_) {
    refused += each.listener->refused();
  }
  return refused;
}

StartFailure Listeners::CannotListen(const absl::Status& why) const {
  return {ExitCode::kAddressInUse, absl::StrCat(setting_, ": ", std::string(why.message()))};
}

std::optional<StartFailure> ClientEndpoint::Start(const Settings& settings,
                                                  rpc::PortOptions options, Services* services,
                                                  Metrics* metrics, const NodeLog* log,
                                                  const Pages& find_page) {
  rpc::PortOptions monitors = options;
  monitors.api.origin_policy = OriginPolicyOf(settings);
  monitors.memory = UnlimitedMemory();
  options.on_refused = [this] { ++refused_; };
  options.name = "clients";
  options.anonymous.requires_credentials = [services] { return services->requires_credentials(); };
  options.keepalive_interval = settings.client_keepalive_interval;
  options.keepalive_timeout = settings.client_keepalive_timeout;
  options.allows_pauses = !settings.etcd;  // etcd's flags state the timeout
  const RpcTable extra = {DiagnosticsRpc([find_page] { return find_page("/metrics")->text; }, log)};
  options.methods = ClientMethods(services->loop(0), extra);
  // Compute how many HTTP clients one host can have.
  constexpr std::uint64_t kKeptMin = 96;
  const std::uint64_t files = std::max(RaiseOpenFilesLimit(settings.open_files_max), kKeptMin);
  // LeavesDescriptors() scales the reserve down below a limit of 1024.
  const std::uint64_t kept =
      std::max(kKeptMin, kKeptFromClients * std::min<std::uint64_t>(files, 1024) / 1024);
  const std::size_t http_clients_max =
      (files - kept) * kGreedyToOthers / (kGreedyToOthers + 1) / kDescriptorsPerHttpClient;
  HttpLimits limits{.connections_bytes_max = Budget(settings.memory_bytes_max).http_connections,
                    .receiving_bytes_max = Budget(settings.memory_bytes_max).http_uploads,
                    .on_refused = options.on_refused,
                    .memory = options.memory};
  const std::size_t watches_max =
      std::min(http_clients_max, limits.connections_bytes_max / HttpLimits::kConnectionBytes) / 4 *
      3;
  // The first loop serves the calls of the gateway, whichever loop has their connection.
  gateway_ = std::make_unique<etcd::Gateway>(
      options.methods, [this](std::function<void()> task) { port_->Run(std::move(task)); },
      watches_max, Budget(settings.memory_bytes_max).json_streams, options.memory);
  if (settings.serves_json) {
    options.api = gateway_->Api(JsonBodyBytesMax(settings));
  }
  options.api.origin_policy = monitors.api.origin_policy;
  options.api.origin_policy.only_hosts = settings.allowed_hosts;
  absl::StatusOr<std::unique_ptr<HttpServer>> pages =
      HttpServer::Start(find_page, options.api, limits);
  if (!pages.ok()) {
    return client_listeners_.CannotListen(pages.status());
  }
  pages_ = *std::move(pages);
  metrics->AddMethods(options.methods);
  options.message_bytes_max = MessageBytesMax(settings);
  options.served = {
      .calls = settings.queued_requests_max + settings.core.limits.pending_requests_max,
      .bytes = settings.queued_request_bytes_max};
  options.SetBudget(Budget(settings.memory_bytes_max));
  options.connection_window = kClientConnectionWindow;
  options.admits_greedy = [this](int connection) {
    const bool admits =
        LeavesDescriptors(connection + connection / kGreedyToOthers, kKeptFromClients);
    refused_ += admits ? 0 : 1;
    return admits;
  };
  options.serve_http = [this](int connection, const std::string& peer, bool is_encrypted,
                              bool is_monitor) {
    // The relay needs extra descriptors, so check the reserve again.
    if (LeavesDescriptors(connection, kKeptFromClients)) {
      pages_->Serve(connection, peer, is_encrypted, is_monitor);
    } else {
      close(connection);
    }
  };
  options.pages = find_page;
  std::vector<rpc::PortOptions> loops(services->loops(), options);
  for (std::size_t i = 0; i < loops.size(); ++i) {
    LoopServices& loop = services->loop(i);
    loops[i].methods = ClientMethods(loop, extra);
    for (auto& [path, method] : loops[i].methods) {
      method.counts = options.methods.at(path).counts;
    }
    loops[i].anonymous.check = loop.CredentialCheck();
    loops[i].after_turn = [&loop] { loop.FlushRequests(); };
  }
  loops.front().after_turn = [this, flush = loops.front().after_turn] {
    gateway_->ExpireStreams();
    flush();
  };
  loops.front().next_deadline = [this] { return gateway_->next_expiry(); };
  port_ = std::make_unique<rpc::Port>(std::move(loops));
  if (std::optional<StartFailure> failure = client_listeners_.Start(
          [this](int connection, bool is_plaintext) { port_->Serve(connection, is_plaintext); })) {
    return failure;
  }
  if (!settings.listen_metrics) {
    return std::nullopt;
  }
  // A separate server, so that access to metrics gives no access to the API.
  limits.connections_bytes_max = Budget(settings.memory_bytes_max).monitor_connections;
  pages = HttpServer::Start(find_page, monitors.api, limits);
  if (!pages.ok()) {
    return metrics_listeners_.CannotListen(pages.status());
  }
  metrics_pages_ = *std::move(pages);
  if (std::any_of(settings.metrics_urls.begin(), settings.metrics_urls.end(),
                  [](const Url& url) { return url.is_encrypted; })) {
    monitors.name = "monitors";
    monitors.anonymous.requires_credentials = [] { return true; };
    monitors.pages = find_page;
    monitors.serve_http = [this](int connection, const std::string& peer, bool is_encrypted,
                                 bool is_monitor) {
      metrics_pages_->Serve(connection, peer, is_encrypted, is_monitor);
    };
    metrics_port_ = std::make_unique<rpc::Port>(std::move(monitors));
  }
  return metrics_listeners_.Start([this](int connection, bool is_plaintext) {
    if (metrics_port_ == nullptr || is_plaintext) {
      metrics_pages_->Serve(connection);
    } else {
      metrics_port_->Serve(connection);
    }
  });
}

void ClientEndpoint::Drain(Duration timeout) {
  client_listeners_.Stop();
  if (port_ != nullptr && timeout.ns > 0) {
    port_->Drain(timeout);
  }
}

void ClientEndpoint::Stop(Duration grace) {
  if (port_ != nullptr) {
    port_->Stop(grace);
  }
}

// Remaining HTTP requests post their cleanup to the port, whose thread has already stopped.
void ClientEndpoint::StopHttp() {
  pages_.reset();
  metrics_listeners_.Stop();
  metrics_port_.reset();
  metrics_pages_.reset();
  gateway_.reset();
}

PeerEndpoint::PeerEndpoint(ReplicaRuntime* runtime, rpc::PortOptions options, Listeners* listeners)
    : listeners_(*listeners),
      gate_(&runtime->context(), &runtime->secrets(),
            [runtime](NodeId peer) { runtime->transport().PeerAppeared(peer); }),
      handover_(&runtime->context(), &runtime->secrets()),
      service_(
          runtime->context().settings->cluster_id(), runtime->context().settings->node_id,
          [runtime](std::vector<raft::Message> messages) {
            runtime->driver().Receive(std::move(messages), Driver::Execution::kMayRunInline);
          },
          [runtime](const net::PeerAddress& peer, bool is_connected) {
            runtime->context().directory->SetInbound(peer, is_connected);
            if (is_connected) {
              runtime->transport().PeerAppeared(peer.id);
            }
          },
          runtime->context().incarnation),
      api_{.origin_policy = OriginPolicyOf(*runtime->context().settings)},
      port_(WithRaft(std::move(options))) {}

rpc::PortOptions PeerEndpoint::WithRaft(rpc::PortOptions options) {
  handover_.AddTo(&options.methods);
  gate_.Guard(&options.methods);
  service_.AddTo(&options.methods, std::bind_front(&PeerGate::CheckOf, &gate_));
  options.after_turn = [this] { service_.Flush(); };
  options.pages = &FindPeerPage;
  options.api = api_;
  options.serve_http = [this](int connection, const std::string& peer, bool is_encrypted,
                              bool is_monitor) {
    pages_->Serve(connection, peer, is_encrypted, is_monitor);
  };
  return options;
}

std::optional<StartFailure> PeerEndpoint::Listen() {
  absl::StatusOr<std::unique_ptr<HttpServer>> pages = HttpServer::Start(&FindPeerPage, api_);
  if (!pages.ok()) {
    return listeners_.CannotListen(pages.status());
  }
  pages_ = *std::move(pages);
  handover_.Start([this] { port_.Run([this] { service_.Flush(); }); });
  return listeners_.Start([this](int connection, bool) { port_.Serve(connection); });
}

void PeerEndpoint::Refuse() {
  service_.Refuse();
  handover_.Stop();
  listeners_.Stop();
}

}  // namespace lockstep::server
