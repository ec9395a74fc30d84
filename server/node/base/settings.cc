#include "server/node/base/settings.h"

namespace lockstep::server {

bool IsDialable(const Address& address) {
  return address.port != 0 && address.host != "0.0.0.0" && address.host != "::";
}

ClusterId ClusterIdFromName(std::string_view name) {
  // FNV-1a, 64 bits; the top bit is cleared because SQLite's integers are signed.
  std::uint64_t hash = 0xcbf29ce484222325;
  for (const char c : name) {
    hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  }
  hash &= INT64_MAX;
  return {hash == 0 ? 1 : hash};
}

ClusterId Settings::cluster_id() const {
  return etcd && etcd->cluster != ClusterId() ? etcd->cluster : ClusterIdFromName(cluster_name);
}

Address Settings::peer_address() const {
  return listen_peer ? *listen_peer : members.at(node_id).peer;
}

Address Settings::client_address() const {
  return listen_client ? *listen_client : members.at(node_id).client.value();
}

Address Settings::advertised_peer_address() const {
  const auto self = members.find(node_id);
  return self != members.end() ? self->second.peer : advertise_peer.value_or(peer_address());
}

Address Settings::advertised_client_address() const {
  const auto self = members.find(node_id);
  return self != members.end() && self->second.client ? *self->second.client
                                                      : advertise_client.value_or(client_address());
}

ReplicaConfig Settings::replica() const {
  ReplicaConfig config = core;
  config.raft.cluster = cluster_id();
  config.raft.id = node_id;
  return config;
}

raft::Membership Settings::initial_membership() const {
  raft::Membership membership;
  for (const auto& [id, member] : members) {
    membership.members[id] = {
        .voter = true,
        .peer_address = member.peer.ToString(),
        .client_address = member.client ? member.client->ToString() : std::string()};
    membership.next_id = id.Next();
  }
  return membership;
}

}  // namespace lockstep::server
