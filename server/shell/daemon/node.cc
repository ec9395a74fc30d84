#include "server/shell/daemon/node.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "core/admission/budget.h"
#include "net/system_environment.h"
#include "server/node/assembly/services.h"
#include "server/node/base/contact.h"
#include "server/node/native/cluster_service.h"
#include "server/node/runtime/shutdown.h"
#include "server/shell/auth/system_crypto.h"
#include "server/shell/daemon/endpoints.h"
#include "server/shell/daemon/replica_runtime.h"
#include "server/shell/observe/health_pages.h"
#include "server/shell/observe/metrics.h"
#include "server/shell/observe/monitor.h"
#include "server/shell/observe/observer.h"
#include "server/shell/observe/status_page.h"
#include "server/shell/os/memory.h"
#include "server/shell/os/port_watch.h"
#include "server/shell/rpc/certificates.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

// How long a port waits for calls in flight after the driver has responded to all requests.
constexpr Duration kServerGrace = Seconds(1);

constexpr Duration kPortProbeInterval = Seconds(5);
constexpr Duration kCertificateReloadInterval = Seconds(1);

using Failure = std::optional<StartFailure>;

}  // namespace

class Node::Impl {
 public:
  Impl(const Settings& settings, NodeLog* log, NodeEndings endings)
      : settings_(settings),
        log_(*log),
        observer_(log, &metrics_, std::move(endings.on_disk_failure),
                  std::move(endings.on_expelled), std::move(endings.on_diverged)),
        addresses_{settings.peer_address(), settings.client_address(), settings.listen_metrics} {}

  ~Impl() { Stop(Duration{0}); }

  Failure Start() {
    absl::StatusOr<std::unique_ptr<Certificates>> certificates =
        Certificates::Load(settings_, &log_);
    if (!certificates.ok()) {
      return StartFailure{ExitCode::kUsage, std::string(certificates.status().message())};
    }
    certificates_ = *std::move(certificates);
    if (const absl::Status status = PrepareAuth(); !status.ok()) {
      return StartFailure{ExitCode::kUsage, std::string(status.message())};
    }
    if (Failure failure = BindAll()) {
      return failure;
    }
    auto started =
        ReplicaRuntime::Start({settings_, *certificates_, *crypto_, log_, metrics_, observer_});
    if (const auto* failure = std::get_if<StartFailure>(&started)) {
      return *failure;
    }
    runtime_ = std::get<std::unique_ptr<ReplicaRuntime>>(std::move(started));
    if (settings_.core.state_machine == nullptr) {  // its instance is outside the limit
      heap_comparison_.emplace(&runtime_->context().dispatcher->memory());
    }
    runtime_->driver().SetListed(false);  // until the AddressKeeper has checked the member list
    if (Failure failure = StartEndpoints()) {
      return failure;
    }
    monitor_ = std::make_unique<Monitor>(&runtime_->context(), &peers_->service(),
                                         [this] { return refused_connections(); });
    services_->StartTasks(&log_, [this](const std::optional<Status>& status) {
      monitor_->Check(status);
      if (status) {
        status_page_->AddPointIfDue(*status);
      }
    });
    if (certificates_->has_tls()) {
      // Not part of the health checks, because reading a file may block.
      certificate_task_.emplace(net::SystemEnvironment(), "certificates",
                                kCertificateReloadInterval, PeriodicTask::First::kImmediately,
                                [this] { certificates_->Poll(); });
    }
    std::vector<PortWatch::Port> ports = {{"listen-peer", addresses_.peer},
                                          {"listen-client", addresses_.client}};
    // Such a port has only Unix sockets.
    std::erase_if(ports, [](const PortWatch::Port& port) { return port.address.port == 0; });
    port_watch_ = std::make_unique<PortWatch>(
        ports, kPortProbeInterval, [this](const PortWatch::Port& port, bool has_responded) {
          log_.Write(LogLevel::kError, "port-silent",
                     {Field("setting", port.setting), Field("address", port.address.ToString())});
          if (has_responded) {
            TransferLeadershipBeforeStop(runtime_->context(), log_,
                                         kPortProbeInterval);  // clients may reach another node
          }
        });
    return std::nullopt;
  }

  const Addresses& addresses() const { return addresses_; }

  bool IsPublished() {
    const std::optional<Status> status = runtime_->driver().GetStatusNow(Seconds(1));
    const raft::Member* const self =
        status ? status->membership.membership.Find(settings_.node_id) : nullptr;
    if (self == nullptr || !runtime_->driver().is_listed()) {
      return false;
    }
    const std::optional<Contact> contact = ParseContact(self->client_address);
    return !(contact ? contact->urls.empty() : self->client_address.empty()) &&
           status->membership.index <= status->commit_index && status->leader != NodeId();
  }

  bool Stop(Duration timeout) {
    if (runtime_ == nullptr) {
      return false;
    }
    status_page_->Stop();
    heap_comparison_.reset();
    port_watch_.reset();
    certificate_task_.reset();
    services_->StopTasks();
    monitor_.reset();
    if (timeout.ns > 0) {
      TransferLeadershipBeforeStop(runtime_->context(), log_, timeout / 2);
    }
    clients_->Drain(std::min(timeout, kServerGrace));
    // The ports keep running meanwhile: Raft traffic must continue, and remaining clients get a shutdown error.
    const bool clean = runtime_->Stop(timeout);
    services_->ReplicaStopped();
    peers_->Refuse();
    clients_->Stop(kServerGrace);
    peers_->Stop(kServerGrace);
    services_->PortStopped();
    clients_->StopHttp();
    clients_.reset();
    peers_.reset();
    status_page_.reset();
    services_.reset();
    runtime_.reset();
    observer_.AuditTo(nullptr);  // writes its last lines
    return clean;
  }

 private:
  absl::Status PrepareAuth() {
    LOCKSTEP_ASSIGN_OR_RETURN(crypto_, LoadAuthCrypto(settings_));
    if (!settings_.audit_log.empty()) {
      LOCKSTEP_ASSIGN_OR_RETURN(std::unique_ptr<AuditLog> audit,
                                AuditLog::Open(settings_.audit_log, &log_));
      observer_.AuditTo(std::move(audit));
    }
    return absl::OkStatus();
  }

  // Runs before the data is opened, so that a second node started by mistake fails here.
  Failure BindAll() {
    if (Failure failure = peer_listeners_.Bind(&addresses_.peer, settings_.peer_urls)) {
      return failure;
    }
    if (Failure failure = client_listeners_.Bind(&addresses_.client, settings_.client_urls)) {
      return failure;
    }
    return addresses_.metrics
               ? metrics_listeners_.Bind(&*addresses_.metrics, settings_.metrics_urls)
               : std::nullopt;
  }

  Failure StartEndpoints() {
    std::vector<etcd::RunOnPort> loops(std::max<std::uint64_t>(settings_.client_threads, 1));
    for (std::size_t i = 0; i < loops.size(); ++i) {
      loops[i] = [this, i](std::function<void()> task) {
        clients_->port().Run(std::move(task), i);
      };
    }
    services_ = std::make_unique<Services>(&runtime_->context(), loops);
    status_page_ =
        std::make_unique<StatusPage>(&runtime_->context(), &services_->backups(), &metrics_);
    rpc::PortOptions peers = PeerPortOptions(settings_.replica().raft.election_timeout);
    peers.methods = services_->PeerMethods();
    rpc::PortOptions clients;
    clients.memory = &runtime_->context().dispatcher->memory();
    clients.anonymous_bytes_max = peers.anonymous_bytes_max =
        Budget(settings_.memory_bytes_max).anonymous_clients;
    clients.anonymous.on_closed = [this](std::size_t connections) {
      log_.WriteLimited(LogLevel::kWarning, "anonymous", Seconds(10), "anonymous-clients-closed",
                        {Field("connections", connections)});
    };
    peers.anonymous = clients.anonymous;
    certificates_->ConfigureTls(&clients, &peers);
    peers_ = std::make_unique<PeerEndpoint>(runtime_.get(), std::move(peers), &peer_listeners_);
    clients_ = std::make_unique<ClientEndpoint>(&client_listeners_, &metrics_listeners_);
    if (Failure failure = peers_->Listen()) {
      return failure;
    }
    return clients_->Start(settings_, std::move(clients), services_.get(), &metrics_, &log_,
                           [this](const std::string& target) { return FindPage(target); });
  }

  std::uint64_t refused_connections() const {
    return clients_->refused_connections() + peer_listeners_.refused();
  }

  std::optional<Page> FindPage(const std::string& target) {
    const std::string path = target.substr(0, target.find('?'));
    if (path == "/" || path == "/status.json") {
      return path == "/" ? StatusPage::Html() : status_page_->Json();
    }
    NodeSample sample = Sample();
    if (path == "/metrics") {
      if (sample.status && sample.status->has_limited_users) {
        sample.limited_users = ReadLimitedUsers();
      }
      return Page{"text/plain; version=0.0.4; charset=utf-8", metrics_.Describe(sample)};
    }
    std::optional<Page> page = HealthPage(
        target, sample.status, !sample.described.other_cluster(),
        {.can_read = [this] { return runtime_->driver().CanRead(Seconds(1)); },
         .must_vote = settings_.etcd || settings_.auto_join ? settings_.node_id : NodeId(),
         .count = std::bind_front(&Metrics::CountCheck, &metrics_)});
    if (page && path == "/health") {
      metrics_.CountHealth(page->code == 200);
    }
    return page;
  }

  // Returns none if the replica is too busy.
  std::vector<kv::UserUsage> ReadLimitedUsers() {
    const ServiceContext& context = runtime_->context();
    ReplyResult reply =
        context.dispatcher->Execute(Read{.keys = {},
                                         .consistency = Consistency::kSerializable,
                                         .auth = kv::AuthQuery{kv::AuthQuery::Kind::kLimits}},
                                    kv::Credentials::Member(), context.Now() + Seconds(1));
    auto* const read = std::get_if<ReadResult>(&reply);
    return read == nullptr ? std::vector<kv::UserUsage>() : std::move(read->auth.usage);
  }

  NodeSample Sample() {
    const ServiceContext& context = runtime_->context();
    NodeSample sample;
    sample.status = runtime_->driver().GetStatusNow(Seconds(1));
    if (sample.status) {
      sample.described = DescribeNode(context, *sample.status);
    }
    sample.backups = services_->backups().status();
    sample.memory = &context.dispatcher->memory();
    sample.queues = runtime_->driver().queues();
    sample.waiting_responses = clients_->port().waiting_responses();
    sample.links = context.links();
    sample.incoming = peers_->service().stats();
    sample.log_db_bytes = context.log_db_bytes();
    sample.state_db_bytes = context.state_db_bytes();
    sample.refused_connections = refused_connections();
    sample.dropped_log_lines = log_.dropped();
    const rpc::Traffic traffic = clients_->port().traffic();
    sample.received_bytes = traffic.received_bytes;
    sample.sent_bytes = traffic.sent_bytes;
    return sample;
  }

  const Settings settings_;
  NodeLog& log_;
  Metrics metrics_;
  NodeObserver observer_;
  Addresses addresses_;
  Listeners peer_listeners_{"listen-peer", kKeptFromPeers};
  Listeners client_listeners_{"listen-client", kKeptFromClients};
  Listeners metrics_listeners_{"listen-metrics", kKeptFromMonitors};
  std::unique_ptr<Certificates> certificates_;
  std::unique_ptr<AuthCrypto> crypto_;

  // Each depends on those before it. The first five are either all set or all null.
  std::unique_ptr<ReplicaRuntime> runtime_;
  std::unique_ptr<Services> services_;
  std::unique_ptr<StatusPage> status_page_;
  std::unique_ptr<PeerEndpoint> peers_;
  std::unique_ptr<ClientEndpoint> clients_;
  std::unique_ptr<Monitor> monitor_;
  std::optional<PeriodicTask> certificate_task_;
  std::unique_ptr<PortWatch> port_watch_;
  std::optional<HeapComparison> heap_comparison_;
};

std::variant<std::unique_ptr<Node>, StartFailure> Node::Start(const Settings& settings,
                                                              NodeLog* log, NodeEndings endings) {
  auto impl = std::make_unique<Impl>(settings, log, std::move(endings));
  if (Failure failure = impl->Start()) {
    return *failure;
  }
  return std::unique_ptr<Node>(new Node(std::move(impl)));
}

Node::Node(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Node::~Node() = default;

const Node::Addresses& Node::addresses() const { return impl_->addresses(); }

bool Node::IsPublished() const { return impl_->IsPublished(); }

bool Node::Stop(Duration timeout) { return impl_->Stop(timeout); }

}  // namespace lockstep::server
