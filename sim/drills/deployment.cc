#include "sim/drills/deployment.h"

#include <variant>

#include "core/raft/node.h"
#include "net/introduction.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/node_files.h"
#include "server/node/membership/identity.h"
#include "server/node/membership/start.h"

namespace lockstep::sim {
namespace {

constexpr char kDeploymentKey[] = "k";
constexpr Duration kStepTime = Milliseconds(1);
constexpr Duration kRedialInterval = Milliseconds(500);
constexpr Duration kRestartDelay = Seconds(2);

MachineAddresses AddressesAt(std::size_t number, std::size_t site) {
  const std::string host = absl::StrCat("10.", site, ".0.", number);
  return {.peer = {host, 7101}, .client = {host, 7201}};
}

}  // namespace

DeployedNode::DeployedNode(Deployment* deployment, const MachineAddresses& addresses,
                           const Random& random)
    : deployment_(*deployment),
      random_(random.Child(0)),
      machine_(this, {}, addresses, {.work_unit_ns = deployment->work_unit_.ns}, {},
               random.Child(1), deployment->world_) {}

// ---- The process

void DeployedNode::Start(server::Settings flags) {
  Kill();
  machine_.flags = std::move(flags);
  last_exit_.reset();
  Launch();
}

void DeployedNode::Kill() {
  machine_.disk.KillProcess();
  for (const auto& [peer, link] : std::exchange(links_, {})) {
    if (link.is_open()) {
      Announce(*link.to, false);
    }
  }
  machine_.KillProcess();
  machine_.disk.StartProcess();
}

void DeployedNode::Launch() {
  machine_.StartProcess();
  machine_.process().Start([this] {
    server::Settings settings = flags();
    const auto outcome = server::StartMember(machine_.launcher(), &settings);
    if (const auto* failure = std::get_if<server::StartFailure>(&outcome);
        failure != nullptr && machine_.process().alive()) {
      Exit(*failure);
    }
  });
}

std::optional<server::StartFailure> DeployedNode::StartNode(const server::Settings& settings) {
  auto opened =
      server::OpenNodeFiles(machine_.launcher().host(), settings, &machine_.launcher().log());
  if (const auto* failure = std::get_if<server::StartFailure>(&opened)) {
    return *failure;
  }
  auto& [wal_lock, databases, stored] = std::get<server::OpenedFiles>(opened);
  server::Settings running = settings;
  running.core = settings.replica();
  running.core.raft.incarnation = databases.incarnation();
  std::string error;
  std::optional<Replica> started = Replica::Start(
      running.core, std::move(stored), Random(random_.Next()), machine_.process().Now(), &error);
  if (!started.has_value()) {
    return server::StartFailure{server::ExitCode::kDataFolder, error, true};
  }
  machine_.Serve(running, *std::move(started), std::move(databases), deployment_.limits_, true);
  machine_.services().Listen();
  machine_.services().StartTasks();
  machine_.process().Post({}, [this] {
    ReconnectPeriodically();
    machine_.services().driver().Run();
  });
  return std::nullopt;
}

void DeployedNode::Exit(server::StartFailure why) {
  last_exit_ = std::move(why);
  machine_.is_exiting = true;
  Scheduler& scheduler = deployment_.scheduler_;
  scheduler.Call(scheduler.now(), [this, &scheduler, exited = machine_.restart_count()] {
    if (machine_.restart_count() != exited) {
      return;
    }
    Kill();
    scheduler.Call(scheduler.now() + kRestartDelay, [this, killed = machine_.restart_count()] {
      if (machine_.restart_count() == killed) {
        Launch();
      }
    });
  });
}

void DeployedNode::OnEffects(const Effects& effects) {
  if (effects.diverged.has_value()) {
    deployment_.Check(server::MarkDiverged(files(), flags().data_dir, *effects.diverged));
    Exit({server::ExitCode::kDiskFailed, *effects.diverged});
  } else if (effects.expelled.has_value()) {
    deployment_.Check(server::RecordExpulsion(files(), flags()));
    Exit({server::ExitCode::kExpelled, *effects.expelled});
  } else if (effects.membership.has_value()) {
    machine_.process().Post({}, [this] { Reconnect(); });
  }
}

void DeployedNode::OnDiskFailure(const absl::Status& status, const char*) {
  deployment_.Check(status);
}

// ---- Peers

bool DeployedNode::IsConnected(NodeId peer, const std::string& address) const {
  const auto link = links_.find(peer);
  return link != links_.end() && link->second.is_open() && link->second.is_member &&
         link->second.to->addresses().peer.ToString() == WithIpAddress(address);
}

void DeployedNode::ReconnectPeriodically() {
  Reconnect();
  machine_.process().Post(kRedialInterval, [this] { ReconnectPeriodically(); });
}

void DeployedNode::Reconnect() {
  std::map<NodeId, Link> before = std::exchange(links_, {});
  for (const server::PeerTarget& peer : directory().Peers()) {
    if (const auto kept = before.find(peer.id);
        kept != before.end() && kept->second.is_open() &&
        (kept->second.is_member || peer.addresses.size() == 1)) {
      links_.insert(before.extract(kept));
      continue;
    }
    for (const std::string& address : peer.addresses) {
      if (const std::optional<Link> link = Dial(peer, address)) {
        links_.emplace(peer.id, *link);
        machine_.process().Post({}, [this, id = peer.id] {
          machine_.services().driver().Deliver(SimDriver::LostMessages{id});
        });
        break;
      }
    }
  }
  for (const auto& [peer, link] : before) {
    if (link.is_open()) {
      Announce(*link.to, false);
    }
  }
}

std::optional<DeployedNode::Link> DeployedNode::Dial(const server::PeerTarget& peer,
                                                     const std::string& address) {
  const auto found = deployment_.nodes_.find(WithIpAddress(address));
  if (found == deployment_.nodes_.end() || deployment_.calls_.PortAt(address) == nullptr) {
    return std::nullopt;
  }
  DeployedNode* const to = found->second.get();
  const raft::Config& own = config().raft;
  if (!to->has_replica()) {  // the peer is bootstrapping
    machine_.process().Start([this, address, own] {
      const std::string header = net::DescribeSender(own.cluster, {own.id, advertised_address()});
      SimTransport(deployment_.calls_, machine_.process(), {})
          .Call(address, net::kExchangeMethod, "",
                {.deadline = machine_.process().Now() + kRedialInterval,
                 .headers = {{net::kIntroductionKey, header}}});
    });
    return std::nullopt;
  }
  const raft::Config& other = to->config().raft;
  if (other.cluster != own.cluster) {
    return std::nullopt;
  }
  Announce(*to, true);
  if (other.id != peer.id) {
    Announce(*to, false);
    return std::nullopt;
  }
  if (const auto back = to->links_.find(own.id);
      back == to->links_.end() || !back->second.is_open()) {
    to->machine_.process().Post(kStepTime, [to] { to->Reconnect(); });
  }
  return Link{
      .to = to,
      .process = to->machine_.restart_count(),
      .is_member = peer.incarnation == Incarnation() || peer.incarnation == other.incarnation};
}

void DeployedNode::Announce(DeployedNode& to, bool is_present) {
  to.directory().SetInbound({config().raft.id, advertised_address()}, is_present);
}

void DeployedNode::Send(raft::Message message) {
  const auto link = links_.find(message.to);
  if (link == links_.end() || !link->second.is_open()) {
    return;
  }
  DeployedNode* const to = link->second.to;
  to->machine_.process().Post(kStepTime, [to, message = std::move(message)] {
    to->machine_.services().driver().Deliver(message);
  });
}

// ---- The deployment

Deployment::Deployment(const Random& random, bool verifies_peers, Duration work_unit)
    : parent_random_(random),
      network_({}, 0, 0, random.Child(0), scheduler_, ignored_probes_, fault_free_),
      calls_(scheduler_, network_, trace_, random.Child(1), Seconds(1)),
      limits_{.verifies_peers = verifies_peers},
      work_unit_(work_unit),
      client_(scheduler_, nullptr, random.Child(2)),
      transport_(calls_, client_, {}) {
  limits_.thresholds.health_interval = Milliseconds(500);
  calls_.SetLookUp([this](const std::string& service,
                          const std::string& domain) -> absl::StatusOr<std::vector<std::string>> {
    const auto found = srv_records_.find(absl::StrCat(service, ".", domain));
    if (found == srv_records_.end()) {
      return absl::NotFoundError("no such name");
    }
    return found->second;
  });
}

// Nodes refer to each other while they run.
Deployment::~Deployment() {
  client_.Kill();
  for (const auto& [address, node] : nodes_) {
    node->Kill();
  }
}

DeployedNode& Deployment::Node(std::size_t number, std::size_t site) {
  const MachineAddresses addresses = AddressesAt(number, site);
  std::unique_ptr<DeployedNode>& node = nodes_[addresses.peer.ToString()];
  if (node == nullptr) {
    node = std::make_unique<DeployedNode>(this, addresses,
                                          parent_random_.Child(3 + site).Child(number));
  }
  return *node;
}

server::Settings Deployment::CommonFlags(std::size_t number, std::size_t site) {
  const MachineAddresses own = AddressesAt(number, site);
  server::Settings flags;
  flags.data_dir = kDataDirectory;
  flags.listen_peer = flags.advertise_peer = own.peer;
  flags.listen_client = flags.advertise_client = own.client;
  flags.given["advertise-peer"] = flags.given["advertise-client"] = {};
  flags.client_cert_auth = true;
  flags.core.raft.heartbeat_interval = Milliseconds(250);  // fewer events
  flags.core.maintenance_interval = {};
  return flags;
}

server::Settings Deployment::ChartFlags(std::size_t number, std::size_t replicas,
                                        std::size_t site) {
  server::Settings flags = CommonFlags(number, site);
  flags.auto_join = true;
  flags.auto_move = false;
  flags.bootstrap_expect = replicas;
  for (std::size_t each = 0; each < replicas; ++each) {
    flags.discover.push_back(AddressesAt(each, site).peer);
  }
  flags.join = {AddressesAt(replicas, site).peer, AddressesAt(replicas + 1, site).peer};
  return flags;
}

server::Settings Deployment::EtcdFlags(std::size_t number, std::size_t members, std::size_t site) {
  server::Settings flags = CommonFlags(number, site);
  server::EtcdModeSettings& etcd = flags.etcd.emplace();
  etcd.name = absl::StrCat("m", number);
  etcd.client_urls = {"http://" + flags.advertise_client->ToString()};
  for (std::size_t each = 0; each < members; ++each) {
    etcd.initial_cluster.push_back({absl::StrCat("m", each), AddressesAt(each, site).peer});
  }
  return flags;
}

std::string Deployment::PublishSrvRecords(std::vector<std::string> peers) {
  std::string domain = absl::StrCat("zone-", srv_records_.size(), ".test");
  srv_records_["_etcd-server._tcp." + domain] = std::move(peers);
  return domain;
}

void Deployment::RunFor(Duration time) {
  const SimTime end = scheduler_.now() + time;
  while (!scheduler_.empty() && scheduler_.next_time() <= end) {
    RunNext();
  }
  scheduler_.IdleUntil(end);
}

bool Deployment::Await(Duration timeout, absl::FunctionRef<bool()> condition) {
  const SimTime end = scheduler_.now() + timeout;
  while (!condition()) {
    if (scheduler_.now() >= end) {
      return false;
    }
    RunFor(Milliseconds(500));
  }
  return true;
}

bool Deployment::Put(const DeployedNode& node, const std::string& value) {
  etcdserverpb::PutRequest request;
  request.set_key(kDeploymentKey);
  request.set_value(value);
  return Call<etcdserverpb::PutResponse>(node.addresses().client, "/etcdserverpb.KV/Put", request)
      .ok();
}

std::optional<std::string> Deployment::Get(const DeployedNode& node) {
  etcdserverpb::RangeRequest request;
  request.set_key(kDeploymentKey);
  const auto response =
      Call<etcdserverpb::RangeResponse>(node.addresses().client, "/etcdserverpb.KV/Range", request);
  if (!response.ok()) {
    return std::nullopt;
  }
  return response->kvs().empty() ? "" : response->kvs(0).value();
}

void Deployment::EnableAuth(const DeployedNode& node) {
  const auto call = [&](const char* method, const google::protobuf::MessageLite& request) {
    // All responses of this service begin with the header.
    CallOrFail<etcdserverpb::AuthEnableResponse>(
        node.addresses().client, absl::StrCat("/etcdserverpb.Auth/", method), request);
  };
  etcdserverpb::AuthUserAddRequest user;
  user.set_name(kv::kRoot);
  user.set_password(kRootPassword);
  call("UserAdd", user);
  etcdserverpb::AuthUserGrantRoleRequest grant;
  grant.set_user(kv::kRoot);
  grant.set_role(kv::kRoot);
  call("UserGrantRole", grant);
  call("AuthEnable", etcdserverpb::AuthEnableRequest());
}

void Deployment::Check(const absl::Status& status) const {
  if (!status.ok()) {
    Fail("drill-setup", "an operation failed without an injected fault: " + status.ToString());
  }
}

}  // namespace lockstep::sim
