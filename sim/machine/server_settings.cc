#include "sim/machine/server_settings.h"

#include <cstdint>
#include <string>
#include <variant>

#include "server/node/membership/initial_cluster.h"
#include "sim/base/pick.h"
#include "sim/machine/rpc_network.h"

namespace lockstep::sim {
namespace {

constexpr char kDomain[] = "cluster.test";

std::string EtcdNameOf(const server::Address& peer) { return "etcd-" + peer.host; }

server::Settings CommonSettings(const Settings& settings, NodeId id) {
  server::Settings server = ServerLimitsOf(settings, id);
  server.data_dir = "/";
  server.repair = settings.repair != 0;
  server.auto_move = settings.auto_move != 0;
  if (settings.backup_interval_us != 0) {
    server.backup_dir = "/backups";
    server.backup_interval = Microseconds(settings.backup_interval_us);
    server.backup_keep = 2;
  }
  if (!settings.serves_program) {
    server.client_cert_auth = settings.auth != 0;
    server.auth_token_ttl = Microseconds(4 * settings.election_timeout_us);
  }
  server.listen_peer = AddressesOf(id).peer;
  server.listen_client = AddressesOf(id).client;
  return server;
}

server::Settings EtcdSettings(const Settings& settings, NodeId id,
                              const std::vector<server::Address>& peers) {
  server::Settings server = CommonSettings(settings, id);
  const MachineAddresses own = AddressesOf(id);
  server.advertise_peer = own.peer;
  server.advertise_client = own.client;
  server::EtcdModeSettings& etcd = server.etcd.emplace();
  etcd.name = EtcdNameOf(own.peer);
  etcd.client_urls = {"http://" + own.client.ToString()};
  if (settings.etcd_srv != 0) {
    etcd.srv_domain = kDomain;
    return server;
  }
  for (const server::Address& peer : peers) {
    etcd.initial_cluster.push_back({EtcdNameOf(peer), peer});
  }
  return server;
}

}  // namespace

MachineAddresses AddressesOf(NodeId id) {
  return {.peer = *server::ParseAddress(PeerAddressOf(id)),
          .client = *server::ParseAddress(ClientAddressOf(id))};
}

server::Settings InitialMemberSettings(const Settings& settings, NodeId id) {
  server::Settings server = CommonSettings(settings, id);
  // Each machine lists the peers in a different order.
  std::vector<server::Address> peers;
  const std::uint64_t initial_members = InitialMemberCount(settings);
  for (std::uint64_t i = 0; i < initial_members; ++i) {
    peers.push_back(AddressesOf({1 + (id.value + i) % initial_members}).peer);
  }
  switch (settings.bootstrap) {
    case kBootstrapByList:
      server.bootstrap_expect = initial_members;
      server.discover = peers;
      return server;
    case kBootstrapByDns:
      // The node must discover which of the addresses is its own.
      server.bootstrap_expect = initial_members;
      server.discovery_srv = kDomain;
      server.listen_peer->host = "0.0.0.0";
      server.listen_client->host = "0.0.0.0";
      return server;
    case kBootstrapAsEtcd:
      server = EtcdSettings(settings, id, peers);
      break;
    default:
      server.node_id = id;
      server.listen_peer.reset();
      server.listen_client.reset();
      for (NodeId each{1}; each.value <= initial_members; each = each.Next()) {
        server.members[each] = {.peer = AddressesOf(each).peer, .client = AddressesOf(each).client};
      }
  }
  // An emptied member then starts unchecked, so that Raft must refuse it. The volume drill covers the check.
  server.allow_empty_cluster = true;
  return server;
}

server::Settings JoinSettings(const Settings& settings, NodeId id, NodeId replaces,
                              Random& random) {
  server::Settings server = CommonSettings(settings, id);
  server.join_replaces = replaces;
  server.join_as_learner = replaces == NodeId() && random.Chance(1, 4);
  server.join_priority = static_cast<std::uint64_t>(Pick(random, {0, 0, 0, 2}));
  if (random.Chance(1, 4)) {
    server.discovery_srv = kDomain;
    return server;
  }
  const std::uint64_t others = id.value - 1;
  const std::uint64_t first = random.Below(others);
  for (std::uint64_t i = 0; i < others; ++i) {
    const MachineAddresses other = AddressesOf({1 + (first + i) % others});
    if (random.Chance(1, 3)) {
      server.join.push_back(other.peer);
    }
    server.join.push_back(other.client);
  }
  return server;
}

server::Settings AutoJoinSettings(const Settings& settings, NodeId id,
                                  const MachineAddresses& own) {
  server::Settings server = CommonSettings(settings, id);
  server.listen_peer = own.peer;
  server.listen_client = own.client;
  server.auto_join = true;
  server.bootstrap_expect = static_cast<std::uint64_t>(settings.nodes);
  for (NodeId each{1}; each.value <= server.bootstrap_expect; each = each.Next()) {
    server.discover.push_back(AddressesOf(each).peer);
  }
  return server;
}

server::Settings AddedMemberSettings(const Settings& settings, NodeId id,
                                     const std::vector<server::Address>& peers) {
  std::vector<server::Address> all = peers;
  all.push_back(AddressesOf(id).peer);
  server::Settings server = EtcdSettings(settings, id, all);
  server.etcd->joins = true;
  server.etcd->srv_name = settings.etcd_srv != 0 ? std::to_string(id.value) : "";
  return server;
}

void SetPeerAddress(const server::Address& peer, server::Settings* server) {
  if (const auto self = server->members.find(server->node_id); self != server->members.end()) {
    self->second.peer = peer;
    server->given["peer"] = {};
  } else {
    server->listen_peer = peer;
    server->advertise_peer = peer;
    server->given["advertise-peer"] = {peer.ToString()};
  }
}

ClusterId ClusterOf(const Settings& settings) {
  if (settings.bootstrap != kBootstrapAsEtcd) {
    return kCluster;
  }
  Settings with_list = settings;
  with_list.etcd_srv = 0;
  const auto identity = server::IdentityInNewCluster(InitialMemberSettings(with_list, NodeId{1}));
  return std::get<server::InitialIdentity>(identity).cluster;
}

}  // namespace lockstep::sim
