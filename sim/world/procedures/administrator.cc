#include "sim/world/procedures/administrator.h"

#include <memory>

#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::sim {
namespace {

// No client of the plan deletes a key that begins with "k", except those of the history.
constexpr char kAdministratorKey[] = "k-administrator";
// Differs from the streams of Cluster.
constexpr std::uint64_t kAdministratorStream = 2000;

MachineAddresses AddressesAt(std::size_t number, std::size_t site) {
  const std::string host = absl::StrCat("10.", site, ".0.", number);
  return {.peer = {host, 7101}, .client = {host, 7201}};
}

}  // namespace

Administrator::Administrator(Cluster& cluster)
    : cluster_(cluster),
      process_(cluster.scheduler(), nullptr,
               Random(cluster.plan().seed).Child(kAdministratorStream)),
      transport_(cluster.calls(), process_, {}) {
  if (!cluster.plan().settings.is_deployed) {
    return;
  }
  for (std::size_t i = 0; i < cluster.node_count(); ++i) {
    Node(i).machine().addresses = AddressesAt(i % kMachinesPerSite, i / kMachinesPerSite);
    Node(i).AddListener(this);
  }
  cluster.calls().SetLookUp(
      [this](const std::string& service,
             const std::string& domain) -> absl::StatusOr<std::vector<std::string>> {
        const auto found = srv_records_.find(absl::StrCat(service, ".", domain));
        if (found == srv_records_.end()) {
          return absl::NotFoundError("no such name");
        }
        return found->second;
      });
}

void Administrator::Start(SimNode& node, server::Settings flags) {
  node.Kill();
  node.Deploy(std::move(flags));
  cluster_.scheduler().After({}, EventKind::kRestart,
                             static_cast<std::uint16_t>(node.number().value), node.restart_count());
}

void Administrator::LeaveModel(SimNode& node) {
  EndClients();
  node.SetForeignIdentity(true);
  next_id_at_leaving_[node.number()] = cluster_.judge().committed_membership().next_id;
}

void Administrator::Loaded(const SimNode& node, const StoredState& /*stored*/) {
  const auto left = next_id_at_leaving_.find(node.number());
  const raft::Member* const member = cluster_.judge().committed_membership().Find(node.id());
  if (left != next_id_at_leaving_.end() && node.id() >= left->second && member != nullptr &&
      member->incarnation == node.config().raft.incarnation) {
    next_id_at_leaving_.erase(left);
    Node(node.number().value - 1).SetForeignIdentity(false);
  }
}

void Administrator::EndModel() {
  EndClients();
  next_id_at_leaving_.clear();
  for (const std::unique_ptr<SimNode>& node : cluster_.nodes()) {
    node->SetForeignIdentity(true);
  }
}

void Administrator::EndClients() {
  if (cluster_.is_open()) {
    cluster_.ResetClients(/*is_open=*/false);
    cluster_.CheckClients();
  }
}

server::Settings Administrator::CommonFlags(std::size_t number, std::size_t site) const {
  const MachineAddresses own = AddressesAt(number, site);
  server::Settings flags;
  flags.data_dir = kDataDirectory;
  flags.listen_peer = flags.advertise_peer = own.peer;
  flags.listen_client = flags.advertise_client = own.client;
  flags.given["advertise-peer"] = flags.given["advertise-client"] = {};
  flags.client_cert_auth = true;
  flags.core.raft.heartbeat_interval = Microseconds(cluster_.plan().settings.heartbeat_interval_us);
  flags.core.state_machine = StateMachineOf(cluster_.plan().settings);
  flags.core.maintenance_interval = {};
  return flags;
}

server::Settings Administrator::ChartFlags(std::size_t number, std::size_t replicas,
                                           std::size_t site) const {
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

server::Settings Administrator::EtcdFlags(std::size_t number, std::size_t members,
                                          std::size_t site) const {
  server::Settings flags = CommonFlags(number, site);
  server::EtcdModeSettings& etcd = flags.etcd.emplace();
  etcd.name = absl::StrCat("m", number);
  etcd.client_urls = {"http://" + flags.advertise_client->ToString()};
  for (std::size_t each = 0; each < members; ++each) {
    etcd.initial_cluster.push_back({absl::StrCat("m", each), AddressesAt(each, site).peer});
  }
  return flags;
}

std::string Administrator::PublishSrvRecords(std::vector<std::string> peers) {
  std::string domain = absl::StrCat("zone-", srv_records_.size(), ".test");
  srv_records_["_etcd-server._tcp." + domain] = std::move(peers);
  return domain;
}

bool Administrator::Await(Duration timeout, absl::FunctionRef<bool()> condition) {
  const SimTime end = cluster_.now() + timeout;
  while (!condition()) {
    if (cluster_.now() >= end) {
      return false;
    }
    RunFor(Milliseconds(500));
  }
  return true;
}

bool Administrator::Put(const SimNode& node, const std::string& value) {
  etcdserverpb::PutRequest request;
  request.set_key(kAdministratorKey);
  request.set_value(value);
  return Call<etcdserverpb::PutResponse>(node.addresses().client, methods::kPut.path, request).ok();
}

std::optional<std::string> Administrator::Get(const SimNode& node) {
  etcdserverpb::RangeRequest request;
  request.set_key(kAdministratorKey);
  const auto response =
      Call<etcdserverpb::RangeResponse>(node.addresses().client, methods::kRange.path, request);
  if (!response.ok()) {
    return std::nullopt;
  }
  return response->kvs().empty() ? "" : response->kvs(0).value();
}

void Administrator::EnableAuth(const SimNode& node) {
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

std::vector<server::ReplyResult> Administrator::ExecuteAll(const SimNode& node,
                                                           std::vector<RequestBody> requests) {
  // The callbacks may outlive this call.
  const auto replies = std::make_shared<std::map<std::size_t, server::ReplyResult>>();
  for (std::size_t i = 0; i < requests.size(); ++i) {
    node.services().context().dispatcher->Submit(
        std::move(requests[i]), kv::Credentials::Member(), node.LocalTime() + kCallTimeout,
        [replies, i](server::ReplyResult reply, const auto&) {
          replies->emplace(i, std::move(reply));
        });
  }
  for (const SimTime end = cluster_.now() + kCallTimeout;
       replies->size() < requests.size() && cluster_.now() < end;) {
    RunFor(Milliseconds(1));
  }
  std::vector<server::ReplyResult> results(requests.size(), Refusal{Reason::kStoppedInFlight});
  for (auto& [i, reply] : *replies) {
    results[i] = std::move(reply);
  }
  return results;
}

void Administrator::Check(const absl::Status& status) {
  if (!status.ok()) {
    Fail("drill-setup", "an operation failed without an injected fault: " + status.ToString());
  }
}

}  // namespace lockstep::sim
