#include "server/shell/daemon/node.h"

#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/client.h"
#include "net/system_environment.h"
#include "server/node/assembly/services.h"
#include "server/node/base/contact.h"
#include "server/node/base/version.h"
#include "server/node/datadir/clean_stop.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/node_files.h"
#include "server/node/runtime/diagnostics.h"
#include "server/node/runtime/peer_directory.h"
#include "server/node/runtime/promise.h"
#include "server/node/runtime/service_context.h"
#include "server/shell/config/lapsed.h"
#include "server/shell/driver/driver.h"
#include "server/shell/http/gateway.h"
#include "server/shell/http/http_server.h"
#include "server/shell/observe/health_pages.h"
#include "server/shell/observe/metrics.h"
#include "server/shell/observe/monitor.h"
#include "server/shell/observe/observer.h"
#include "server/shell/os/listener.h"
#include "server/shell/os/port_watch.h"
#include "server/shell/os/sqlite_disk.h"
#include "server/shell/os/system_host.h"
#include "server/shell/peers/service.h"
#include "server/shell/peers/transport.h"
#include "server/shell/rpc/certificates.h"
#include "server/shell/rpc/node_transport.h"
#include "server/shell/rpc/port.h"
#include "server/shell/rpc/reflection.h"
#include "storage/node_store.h"

namespace lockstep::server {
namespace {

// How long a server waits for calls that are under way once the driver has answered them all.
constexpr Duration kServerGrace = Seconds(1);

// File descriptors that a port leaves to those below it, and the last to the node's own files: what
// keeps the cluster together goes before what watches it, and both before clients.
constexpr std::uint64_t kKeptFromClients = 96;
constexpr std::uint64_t kKeptFromMonitors = 64;
constexpr std::uint64_t kKeptFromPeers = 32;
// One host gets so many of the clients' descriptors for each that it must leave to the others.
constexpr int kGreedyToOthers = 7;

constexpr Duration kPortsAskedEvery = Seconds(5);

using Failure = std::optional<StartFailure>;

StartFailure CannotListen(const char* setting, const absl::Status& why) {
  return {ExitCode::kAddressInUse, absl::StrCat(setting, ": ", std::string(why.message()))};
}

class TransportSender final : public PeerSender {
 public:
  TransportSender(PeerTransport* transport, PeerDirectory* directory, Metrics* metrics,
                  MemberFileKeeper* keeper)
      : transport_(*transport), directory_(*directory), metrics_(*metrics), keeper_(*keeper) {}
  void Send(std::vector<raft::Message> messages) override { transport_.Send(std::move(messages)); }
  void SetMembership(const raft::Membership& membership) override {
    directory_.SetMembership(membership);
    keeper_.Keep(membership);
    std::vector<NodeId> peers;
    for (const PeerTarget& peer : directory_.Peers()) {
      peers.push_back(peer.id);
    }
    metrics_.AddPeers(peers);
  }

 private:
  PeerTransport& transport_;
  PeerDirectory& directory_;
  Metrics& metrics_;
  MemberFileKeeper& keeper_;
};

// Room for all that our clients send, and for what is a little too large: what is beyond a limit
// gets an answer that names the limit. What is far too large is not read.
std::size_t RequestRoom(const Settings& settings) {
  return std::max(settings.core.limits.request_bytes_max * 2, net::kRequestBytesMax) + (1 << 20);
}

}  // namespace

class Node::Impl {
 public:
  Impl(const Settings& settings, NodeLog* log, NodeEndings endings)
      : settings_(settings),
        log_(*log),
        directory_(std::make_unique<PeerDirectory>(settings_.node_id, settings_.members,
                                                   net::SystemEnvironment())),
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
    if (Failure failure = BindAll()) {
      return failure;
    }
    if (Failure failure = OpenFiles()) {
      return failure;
    }
    if (Failure failure = StartDriver()) {
      return failure;
    }
    if (Failure failure = StartServers()) {
      return failure;
    }
    services_->StartTasks(&log_);
    monitor_ = std::make_unique<Monitor>(peer_service_.get(), &log_, certificates_.get(),
                                         [this] { return refused_connections(); });
    port_watch_ = std::make_unique<PortWatch>(
        std::vector<PortWatch::Port>{{"listen-client", addresses_.client},
                                     {"listen-peer", addresses_.peer}},
        kPortsAskedEvery, [this](const PortWatch::Port& port, bool answered) {
          log_.Write(LogLevel::kError, "port-silent",
                     {Field("setting", port.setting), Field("address", port.address.ToString())});
          if (answered) {
            HandOver(kPortsAskedEvery);  // clients may reach another one
          }
        });
    return std::nullopt;
  }

  const Addresses& addresses() const { return addresses_; }

  bool IsPublished() {
    const std::optional<Status> status = driver_->GetStatusNow(Seconds(1));
    const raft::Member* const self =
        status ? status->membership.membership.Find(settings_.node_id) : nullptr;
    return self != nullptr && !ClientAddressIn(self->client_address).empty() &&
           status->membership.index <= status->commit_index && status->leader != NodeId();
  }

  bool Stop(Duration timeout) {
    port_watch_.reset();
    monitor_.reset();
    if (services_) {
      services_->StopTasks();
    }
    if (driver_ != nullptr && timeout.ns > 0) {
      HandOver(timeout / 2);
    }
    // Clients take what they ask next to other nodes, while this one can still answer.
    StopListeners(client_listener_.get(), more_client_listeners_);
    if (client_port_ != nullptr && timeout.ns > 0) {
      client_port_->Drain(std::min(timeout, kServerGrace));
    }
    // While it stops, the servers go on: members must hear from this node, and clients that have not
    // left get the answer that it is shutting down.
    const bool clean = driver_ != nullptr && driver_->Stop(timeout);
    if (driver_ != nullptr && timeout.ns > 0) {
      if (const absl::Status status =
              RecordCleanStop(SystemFileSystem(), settings_.data_dir, driver_->stopped_replica());
          !status.ok()) {
        log_.Write(LogLevel::kWarning, "clean-stop-not-recorded",
                   {Field("error", std::string(status.message()))});
      }
    }
    if (services_) {
      services_->ReplicaStopped();
    }
    if (peer_service_ != nullptr) {
      peer_service_->Refuse();
    }
    StopListeners(peer_listener_.get(), more_peer_listeners_);
    for (rpc::Port* const port : {client_port_.get(), peer_port_.get()}) {
      if (port != nullptr) {
        port->Stop(kServerGrace);
      }
    }
    if (services_) {
      services_->PortStopped();
    }
    // What they still serve ends by tasks for the port, which it has no thread for any more.
    pages_.reset();
    StopListeners(metrics_listener_.get(), more_metrics_listeners_);
    monitor_pages_.reset();
    gateway_.reset();
    client_port_.reset();
    peer_port_.reset();
    directory_->Serve(nullptr);
    if (transport_ != nullptr) {
      transport_->Shutdown();
    }
    // Its last callback has returned.
    transport_.reset();
    reachable_driver_ = nullptr;
    driver_.reset();
    keeper_.reset();
    disk_.reset();
    store_.reset();
    return clean;
  }

 private:
  // A leader that just goes would leave the others without one until they notice. One whose data is
  // not to be trusted answers nothing.
  void HandOver(Duration timeout) {
    const Promise<bool> answered(net::SystemEnvironment());
    driver_->Submit(TransferLeadership{}, Driver::Now() + timeout,
                    [this, answered](const ReplyResult& reply, AnswerBytes::Hold) {
                      if (const auto* moved = std::get_if<LeadershipTransferred>(&reply)) {
                        log_.Write(LogLevel::kInfo, "handed-over",
                                   {Field("leader", moved->target)});
                      }
                      answered.Set(true);
                    });
    answered.Take(Driver::Now() + timeout);
  }

  // Before anything else is touched: of two nodes that were started by mistake, the second ends
  // here.
  Failure BindAll() {
    const auto bind = [](const char* setting, Address* address,
                         std::unique_ptr<Listener>* listener) -> Failure {
      absl::StatusOr<std::unique_ptr<Listener>> bound = Listener::Bind(*address);
      if (!bound.ok()) {
        return CannotListen(setting, bound.status());
      }
      *listener = *std::move(bound);
      *address = (*listener)->address();
      return std::nullopt;
    };
    if (Failure failure = bind("listen-peer", &addresses_.peer, &peer_listener_)) {
      return failure;
    }
    if (Failure failure = bind("listen-client", &addresses_.client, &client_listener_)) {
      return failure;
    }
    if (addresses_.metrics) {
      if (Failure failure = bind("listen-metrics", &*addresses_.metrics, &metrics_listener_)) {
        return failure;
      }
    }
    for (const auto& [setting, addresses, listeners] :
         {std::tuple("listen-peer", &settings_.also_listen_peer, &more_peer_listeners_),
          std::tuple("listen-client", &settings_.also_listen_client, &more_client_listeners_),
          std::tuple("listen-metrics", &settings_.also_listen_metrics, &more_metrics_listeners_)}) {
      for (Address address : *addresses) {
        std::unique_ptr<Listener> listener;
        if (Failure failure = bind(setting, &address, &listener)) {
          return failure;
        }
        listeners->push_back(std::move(listener));
      }
    }
    return std::nullopt;
  }

  // Lets `serve` have who connects to any of the addresses of a port.
  static Failure StartListeners(const char* setting, Listener* first,
                                const std::vector<std::unique_ptr<Listener>>& more,
                                std::uint64_t kept, const std::function<void(int)>& serve) {
    absl::Status started = first->Start(kept, serve);
    for (auto listener = more.begin(); started.ok() && listener != more.end(); ++listener) {
      started = (*listener)->Start(kept, serve);
    }
    return started.ok() ? std::nullopt : Failure(CannotListen(setting, started));
  }

  Failure OpenFiles() {
    const Instant begin = Driver::Now();
    auto opened = OpenNodeFiles(SystemHost(), settings_, &log_);
    if (const auto* failure = std::get_if<StartFailure>(&opened)) {
      return *failure;
    }
    auto& [store, stored] = std::get<OpenedFiles>(opened);
    store_.emplace(std::move(store));
    disk_.emplace(&*store_, settings_.data_dir);
    const std::size_t entries = stored.log.entries.size();
    const Index applied = stored.image.summary.applied_index;
    const Term term = stored.log.hard_state.current_term;
    const bool resumes = term != Term() || applied != Index();
    std::string error;
    ReplicaConfig config = settings_.replica();
    config.raft.incarnation = store_->incarnation();
    replica_ =
        Replica::Start(config, std::move(stored), Random(net::SystemEnvironment().RandomNumber()),
                       Driver::Now(), &error);
    if (!replica_) {
      // Each of the files may be whole by itself, and one of them older than it was.
      return StartFailure{ExitCode::kDataFolder, absl::StrCat(settings_.data_dir, ": ", error),
                          true};
    }
    log_.SetContext(term, Role::kFollower);
    log_.Write(LogLevel::kInfo, "recovered",
               {Field("log_entries", entries), Field("keys", replica_->machine().key_count()),
                Field("applied_index", applied), Field("took_ms", Driver::Now() - begin)});
    if (resumes) {
      for (const LapsedSetting& lapsed :
           LapsedSettings(settings_, replica_->GetStatus(Driver::Now()).membership.membership)) {
        log_.Write(LogLevel::kWarning, "setting-without-effect",
                   {Field("setting", lapsed.setting), Field("counts", lapsed.counts),
                    Field("change", lapsed.change)});
      }
    }
    return std::nullopt;
  }

  Failure StartDriver() {
    PeerTransportOptions options;
    // Each request that is forwarded is a message, and so is the answer to it.
    options.outbox.messages_max += settings_.core.limits.pending_requests_max;
    options.tls = certificates_->outgoing().peers;
    options.cluster = settings_.cluster_id();
    options.self = {settings_.node_id, settings_.advertised_peer_address().ToString()};
    options.election_timeout = settings_.replica().raft.election_timeout;
    options.on_lost = [this](NodeId peer) {
      if (Driver* driver = reachable_driver_) {
        driver->MessagesLost(peer);
      }
    };
    transport_ = std::make_unique<PeerTransport>(options, std::vector<PeerTarget>());
    keeper_.emplace(SystemHost(), settings_.data_dir, settings_.cluster_id(), settings_.node_id,
                    &log_);
    sender_.emplace(transport_.get(), directory_.get(), &metrics_, &*keeper_);
    // The driver tells of changes only.
    sender_->SetMembership(replica_->GetStatus(Driver::Now()).membership.membership);
    directory_->Serve(transport_.get());
    driver_ = std::make_unique<Driver>(
        *std::move(replica_),
        AdmissionLimits{settings_.queued_requests_max, settings_.queued_peer_bytes_max,
                        settings_.answers_bytes_max},
        &*disk_, &*sender_, &observer_);
    reachable_driver_ = driver_.get();
    replica_.reset();
    context_.settings = &settings_;
    context_.environment = &net::SystemEnvironment();
    context_.dispatcher = driver_.get();
    context_.metrics = &metrics_;
    context_.directory = directory_.get();
    context_.peer_transport =
        &peer_calls_.emplace(certificates_->outgoing().peers, settings_.dns_server);
    context_.client_transport =
        &client_calls_.emplace(certificates_->outgoing().clients, settings_.dns_server);
    context_.incarnation = store_->incarnation();
    context_.links = [this] { return transport_->Stats(); };
    context_.started = Driver::Now();
    context_.files = &SystemFileSystem();
    peer_service_ = std::make_unique<PeerService>(
        settings_.cluster_id(), settings_.node_id,
        [driver = driver_.get()](std::vector<raft::Message> messages) {
          driver->Receive(std::move(messages), Driver::Caller::kMayStandIn);
        },
        [directory = directory_.get()](const net::PeerAddress& peer, bool here) {
          directory->SetPresent(peer, here);
        },
        store_->incarnation());
    return std::nullopt;
  }

  Failure StartServers() {
    rpc::PortOptions peers = PeerPortOptions(settings_.replica().raft.election_timeout);
    services_.emplace(&context_,
                      [this](std::function<void()> task) { client_port_->Run(std::move(task)); });
    peers.methods = services_->PeerMethods();
    peer_service_->AddTo(&peers.methods);
    peers.after_turn = [this] { peer_service_->HandOn(); };
    rpc::PortOptions clients;
    certificates_->Secure(&clients, &peers);
    peer_port_ = std::make_unique<rpc::Port>(std::move(peers));
    if (Failure failure = StartListeners(
            "listen-peer", peer_listener_.get(), more_peer_listeners_, kKeptFromPeers,
            [this](int connection) { peer_port_->Serve(connection); })) {
      return failure;
    }

    const Pages find_page = [this](const std::string& target) { return FindPage(target); };
    clients.name = "clients";
    clients.methods = services_->EtcdMethods();
    gateway_ = std::make_unique<etcd::Gateway>(clients.methods, [this](std::function<void()> task) {
      client_port_->Run(std::move(task));
    });
    // The bytes of a request take more room as JSON.
    absl::StatusOr<std::unique_ptr<HttpServer>> pages =
        HttpServer::Start(find_page, gateway_->Api(RequestRoom(settings_) * 3 / 2));
    if (!pages.ok()) {
      return CannotListen("listen-client", pages.status());
    }
    pages_ = *std::move(pages);
    clients.methods.merge(services_->NativeMethods());
    rpc::AddReflection(
        {kKvServiceName, "lockstep.v1.Cluster", "grpc.health.v1.Health", "etcdserverpb.KV",
         "etcdserverpb.Watch", "etcdserverpb.Lease", "etcdserverpb.Cluster",
         "etcdserverpb.Maintenance", "etcdserverpb.Auth", "v3lockpb.Lock", "v3electionpb.Election"},
        &clients.methods);
    metrics_.AddMethods(clients.methods);
    clients.message_bytes_max = RequestRoom(settings_);
    clients.after_turn = [this] { services_->AfterTurn(); };
    clients.admits_greedy = [this](int connection) {
      const bool admits =
          LeavesDescriptors(connection + connection / kGreedyToOthers, kKeptFromClients);
      refused_greedy_ += admits ? 0 : 1;
      return admits;
    };
    clients.serve_http = [this](int connection) {
      // It is another descriptor or two for a client that has one.
      if (LeavesDescriptors(connection, kKeptFromClients)) {
        pages_->Serve(connection);
      } else {
        close(connection);
      }
    };
    clients.pages = find_page;
    clients.needs_http1 = &etcd::Gateway::Serves;
    client_port_ = std::make_unique<rpc::Port>(std::move(clients));
    if (Failure failure = StartListeners(
            "listen-client", client_listener_.get(), more_client_listeners_, kKeptFromClients,
            [this](int connection) { client_port_->Serve(connection); })) {
      return failure;
    }
    if (addresses_.metrics) {
      // A server of its own: whoever may see how the node is may not use it.
      pages = HttpServer::Start(find_page);
      if (!pages.ok()) {
        return CannotListen("listen-metrics", pages.status());
      }
      monitor_pages_ = *std::move(pages);
      if (Failure failure = StartListeners(
              "listen-metrics", metrics_listener_.get(), more_metrics_listeners_, kKeptFromMonitors,
              [this](int connection) { monitor_pages_->Serve(connection); })) {
        return failure;
      }
    }
    return std::nullopt;
  }

  // They stay until the node goes: pages that are still served tell what they have refused.
  static void StopListeners(Listener* first, const std::vector<std::unique_ptr<Listener>>& more) {
    if (first != nullptr) {
      first->Stop();
    }
    for (const std::unique_ptr<Listener>& listener : more) {
      listener->Stop();
    }
  }

  std::uint64_t refused_connections() const {
    std::uint64_t refused =
        refused_greedy_ + client_listener_->refused() + peer_listener_->refused();
    for (const auto* const listeners : {&more_client_listeners_, &more_peer_listeners_}) {
      for (const std::unique_ptr<Listener>& listener : *listeners) {
        refused += listener->refused();
      }
    }
    return refused;
  }

  std::optional<Page> FindPage(const std::string& target) {
    const NodeSample sample = Sample();
    if (target.substr(0, target.find('?')) == "/metrics") {
      return Page{"text/plain; version=0.0.4; charset=utf-8", metrics_.Describe(sample)};
    }
    std::optional<Page> page = HealthPage(target, sample.status, !sample.other_cluster);
    if (page && target.substr(0, target.find('?')) == "/health") {
      metrics_.CountHealth(page->code == 200);
    }
    return page;
  }

  NodeSample Sample() {
    NodeSample sample;
    sample.status = driver_->GetStatusNow(Seconds(1));
    sample.other_cluster =
        sample.status && BelongingOf(settings_, *sample.status) != Belonging::kToThem;
    sample.queues = driver_->queues();
    sample.waiting_answers = client_port_->waiting_answers();
    sample.links = transport_->Stats();
    sample.incoming = peer_service_->stats();
    sample.log_db_bytes = context_.log_db_bytes();
    sample.state_db_bytes = context_.state_db_bytes();
    sample.quota_bytes = context_.quota_bytes(
        sample.status ? sample.status->disk.value_or(DiskSpace()) : DiskSpace());
    sample.refused_connections = refused_connections();
    sample.dropped_log_lines = log_.dropped();
    const rpc::Traffic traffic = client_port_->traffic();
    sample.received_bytes = traffic.received_bytes;
    sample.sent_bytes = traffic.sent_bytes;
    return sample;
  }

  const Settings settings_;
  NodeLog& log_;
  Metrics metrics_;
  const std::unique_ptr<PeerDirectory> directory_;
  NodeObserver observer_;
  Addresses addresses_;
  ServiceContext context_;
  std::optional<rpc::NodeTransport> peer_calls_;
  std::optional<rpc::NodeTransport> client_calls_;
  std::optional<Services> services_;

  std::unique_ptr<Certificates> certificates_;
  std::optional<storage::NodeStore> store_;
  std::optional<SqliteDisk> disk_;
  std::optional<Replica> replica_;  // until the driver has it
  std::unique_ptr<PeerTransport> transport_;
  std::optional<MemberFileKeeper> keeper_;
  std::optional<TransportSender> sender_;
  std::unique_ptr<Driver> driver_;
  std::atomic<Driver*> reachable_driver_ = nullptr;  // by the transport's threads
  std::unique_ptr<PeerService> peer_service_;
  std::unique_ptr<rpc::Port> peer_port_;
  std::unique_ptr<etcd::Gateway> gateway_;
  std::unique_ptr<HttpServer> pages_;              // for clients, with the gateway
  std::unique_ptr<HttpServer> monitor_pages_;      // for listen-metrics
  std::atomic<std::uint64_t> refused_greedy_ = 0;  // connections
  std::unique_ptr<rpc::Port> client_port_;
  std::unique_ptr<Listener> peer_listener_;
  std::unique_ptr<Listener> client_listener_;
  std::unique_ptr<Listener> metrics_listener_;
  std::vector<std::unique_ptr<Listener>> more_peer_listeners_;
  std::vector<std::unique_ptr<Listener>> more_client_listeners_;
  std::vector<std::unique_ptr<Listener>> more_metrics_listeners_;
  std::unique_ptr<Monitor> monitor_;
  std::unique_ptr<PortWatch> port_watch_;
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
