#include "sim/drills/deployment.h"

#include <cstdint>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

constexpr char kDeploymentKey[] = "k";
constexpr Duration kCallTimeout = Milliseconds(300);

MachineAddresses AddressesAt(std::size_t number, std::size_t site) {
  const std::string host = absl::StrCat("10.", site, ".0.", number);
  return {.peer = {host, 7101}, .client = {host, 7201}};
}

}  // namespace

Deployment::Deployment(const Random& random, bool verifies_peers)
    : random_(random),
      network_({}, 0, 0, random.Child(0), scheduler_, probes_, quiet_),
      calls_(scheduler_, network_, trace_, random.Child(1), Seconds(1)),
      limits_{.verifies_peers = verifies_peers},
      client_(scheduler_, nullptr, random.Child(2)),
      transport_(calls_, client_, {}) {
  limits_.thresholds.health_interval = Milliseconds(500);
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
    node = std::make_unique<DeployedNode>(this, addresses, random_.Child(3 + site).Child(number));
  }
  return *node;
}

DeployedNode* Deployment::NodeAt(const std::string& address) {
  const auto found = nodes_.find(address);
  return found == nodes_.end() ? nullptr : found->second.get();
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
  server::StartedAsEtcd& etcd = flags.etcd.emplace();
  etcd.name = absl::StrCat("m", number);
  etcd.client_urls = {"http://" + flags.advertise_client->ToString()};
  for (std::size_t each = 0; each < members; ++each) {
    etcd.initial_cluster.push_back({absl::StrCat("m", each), AddressesAt(each, site).peer});
  }
  return flags;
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

net::CallParameters Deployment::NewCall(Client client) {
  net::CallParameters call{.deadline = client_.Now() + kCallTimeout};
  if (client == Client::kAnonymous) {
    call.headers.emplace_back(kCommonNameHeader, kNoCertificate);
  }
  return call;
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
    Check(Call<etcdserverpb::AuthEnableResponse>(
              node.addresses().client, absl::StrCat("/etcdserverpb.Auth/", method), request)
              .status());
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

void Deployment::Note(const std::string& step) {
  absl::StrAppend(&steps_, steps_.empty() ? "" : "; ", step);
}

void Deployment::Fail(Property property, const std::string& what) const {
  throw Violation(property, absl::StrCat("in a drill (", steps_, "), ", what));
}

void Deployment::Check(const absl::Status& status) const {
  if (!status.ok()) {
    Fail("drill-setup", "an operation failed without an injected fault: " + status.ToString());
  }
}

}  // namespace lockstep::sim
