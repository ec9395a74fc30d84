// Checks that the settings do not contradict each other.

#include <filesystem>
#include <map>
#include <set>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/shell/config/command_line.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

absl::Status Invalid(const std::string& text) { return absl::InvalidArgumentError(text); }

// The addresses of all members, and this node's listen addresses, must be distinct.
absl::Status CheckAddresses(const Settings& settings) {
  std::map<std::string, std::string> users;
  for (const auto& [id, member] : settings.members) {
    std::vector<std::pair<Address, std::string>> uses = {
        {member.peer, absl::StrCat("the peer address of node ", id.value)}};
    if (member.client) {
      uses.emplace_back(*member.client, absl::StrCat("the client address of node ", id.value));
    }
    for (const auto& [address, use] : uses) {
      const auto [found, added] = users.emplace(address.ToString(), use);
      if (!added) {
        return Invalid(
            absl::StrCat("peer: ", address.ToString(), " is both ", found->second, " and ", use));
      }
    }
  }
  const Address peer = settings.peer_address();
  const Address client = settings.client_address();
  if (peer == client && peer.port != 0) {
    return Invalid(absl::StrCat("listen-peer and listen-client are both ", peer.ToString()));
  }
  if (settings.listen_metrics && settings.listen_metrics->port != 0 &&
      (*settings.listen_metrics == peer || *settings.listen_metrics == client)) {
    return Invalid(absl::StrCat("listen-metrics is ", settings.listen_metrics->ToString(),
                                ", which is also this node's ",
                                *settings.listen_metrics == peer ? "peer" : "client", " address"));
  }
  return absl::OkStatus();
}

absl::Status CheckJoining(const Settings& settings) {
  if (settings.node_id != NodeId()) {
    return Invalid("node-id cannot be set with join: the cluster assigns the ID");
  }
  if (!settings.join.empty() && !settings.discovery_srv.empty()) {
    return Invalid("join and discovery-srv are mutually exclusive");
  }
  if (!settings.members.empty()) {
    return Invalid(
        "join and peer are mutually exclusive: a joining node learns the members from the cluster");
  }
  if (!settings.listen_peer || !settings.listen_client) {
    return Invalid("join: listen-peer and listen-client are required");
  }
  if (!IsDialable(settings.advertise_peer.value_or(*settings.listen_peer))) {
    return Invalid(absl::StrCat("advertise-peer is required: other members cannot connect to ",
                                settings.listen_peer->ToString()));
  }
  if (!IsDialable(settings.advertise_client.value_or(*settings.listen_client))) {
    return Invalid(absl::StrCat("advertise-client is required: clients cannot connect to ",
                                settings.listen_client->ToString()));
  }
  if (settings.join_as_learner && settings.join_replaces != NodeId()) {
    return Invalid("join-replaces requires join-as voter");
  }
  return absl::OkStatus();
}

absl::Status CheckBootstrap(const Settings& settings) {
  const std::pair<bool, const char*> contradicts[] = {
      {settings.node_id != NodeId(), "node-id"},
      {!settings.members.empty(), "peer"},
      {!settings.join.empty() && !settings.auto_join, "join"},
      {settings.join_as_learner, "join-as"},
      {settings.join_replaces != NodeId(), "join-replaces"},
      {settings.join_priority != 0, "join-priority"}};
  for (const auto& [given, name] : contradicts) {
    if (given) {
      return Invalid(absl::StrCat("bootstrap-expect and ", name, " are mutually exclusive"));
    }
  }
  if (settings.discover.empty() == settings.discovery_srv.empty()) {
    return Invalid("bootstrap-expect requires either discover or discovery-srv");
  }
  std::set<std::string> addresses;
  for (const Address& address : settings.discover) {
    if (!addresses.insert(address.ToString()).second) {
      return Invalid(absl::StrCat("discover: ", address.ToString(), " is listed twice"));
    }
  }
  if (!addresses.empty() && addresses.size() != settings.bootstrap_expect) {
    return Invalid(absl::StrCat("discover lists ", addresses.size(),
                                " nodes, but bootstrap-expect is ", settings.bootstrap_expect));
  }
  if (!settings.listen_peer || !settings.listen_client) {
    return Invalid("bootstrap-expect: listen-peer and listen-client are required");
  }
  if (settings.listen_peer->port == 0 || settings.listen_client->port == 0) {
    return Invalid("bootstrap-expect: listen-peer and listen-client need fixed ports, not 0");
  }
  if (settings.auto_join &&
      (!IsDialable(settings.advertise_peer.value_or(*settings.listen_peer)) ||
       !IsDialable(settings.advertise_client.value_or(*settings.listen_client)))) {
    return Invalid(
        "auto-join requires advertise-peer and advertise-client when listening on all interfaces");
  }
  return absl::OkStatus();
}

// Checks a node with a static ID and member list.
absl::Status CheckMembers(const Settings& settings) {
  if (settings.members.empty()) {
    return Invalid("peer is required, once for each member of the cluster");
  }
  const auto self = settings.members.find(settings.node_id);
  if (self == settings.members.end()) {
    return Invalid(
        absl::StrCat("peer: the list does not include this node, ", settings.node_id.value));
  }
  if (!settings.listen_client && !self->second.client) {
    return Invalid(absl::StrCat("no address for clients: give listen-client, or add one to peer ",
                                settings.node_id.value));
  }
  const std::pair<bool, const char*> only_joining[] = {
      {!settings.dns_server.empty(), "dns-server"},
      {!settings.discover.empty(), "discover"},
      {settings.join_as_learner, "join-as"},
      {settings.join_replaces != NodeId(), "join-replaces"},
      {settings.join_priority != 0, "join-priority"},
      {settings.advertise_peer.has_value(), "advertise-peer"},
      {settings.advertise_client.has_value(), "advertise-client"}};
  for (const auto& [given, name] : only_joining) {
    if (given) {
      return Invalid(absl::StrCat(name, " does not apply to a node with a static peer list"));
    }
  }
  if (const std::string error = raft::Validate(settings.initial_membership()); !error.empty()) {
    return Invalid(absl::StrCat("peer: ", error));
  }
  return absl::OkStatus();
}

absl::Status CheckEncryption(const Settings& settings) {
  if (settings.cert_file.empty() != settings.key_file.empty()) {
    return Invalid("cert-file and key-file must be set together");
  }
  if (!settings.clients_use_tls() &&
      (!settings.trusted_ca_file.empty() || settings.client_cert_auth)) {
    return Invalid("trusted-ca-file and client-cert-auth require cert-file");
  }
  if (settings.peer_cert_file.empty() != settings.peer_key_file.empty() ||
      settings.peer_cert_file.empty() != settings.peer_trusted_ca_file.empty()) {
    return Invalid("peer-cert-file, peer-key-file and peer-trusted-ca-file must be set together");
  }
  if (settings.auto_tls && (!settings.cert_file.empty() || !settings.trusted_ca_file.empty() ||
                            settings.client_cert_auth)) {
    return Invalid(
        "auto-tls cannot be combined with cert-file or with client certificate authentication");
  }
  if (settings.peer_auto_tls && !settings.peer_cert_file.empty()) {
    return Invalid("peer-auto-tls and peer-cert-file are mutually exclusive");
  }
  if (!settings.peer_skip_client_san_verification && settings.peer_cert_file.empty()) {
    return Invalid("peer-skip-client-san-verification: 'off' requires peer-cert-file");
  }
  if (settings.tls_version_min > settings.tls_version_max) {
    return Invalid("tls-min-version is higher than tls-max-version");
  }
  return absl::OkStatus();
}

absl::Status CheckBackups(const Settings& settings) {
  if (settings.backup_dir.empty()) {
    for (const char* name : {"backup-interval-ms", "backup-keep"}) {
      if (settings.given.contains(name)) {
        return Invalid(
            absl::StrCat(name, " requires backup-dir: no backups are written without it"));
      }
    }
    return absl::OkStatus();
  }
  const auto resolve = [](const std::string& path) {
    std::error_code error;  // the result is then empty
    return (std::filesystem::weakly_canonical(std::filesystem::absolute(path, error), error) / "")
        .string();
  };
  const std::string data = resolve(settings.data_dir);
  if (!data.empty() && resolve(settings.backup_dir).starts_with(data)) {
    return Invalid(
        "backup-dir is inside data-dir, and would be lost with it: choose another directory");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status Check(const Settings& settings) {
  const bool joining = settings.joins() || settings.bootstraps() || settings.etcd;
  if (!joining && settings.node_id == NodeId()) {
    return Invalid("node-id is required");
  }
  if (settings.data_dir.empty()) {
    return Invalid("data-dir is required");
  }
  LOCKSTEP_RETURN_IF_ERROR(settings.etcd           ? absl::OkStatus()
                           : settings.bootstraps() ? CheckBootstrap(settings)
                           : settings.joins()      ? CheckJoining(settings)
                                                   : CheckMembers(settings));
  LOCKSTEP_RETURN_IF_ERROR(CheckAddresses(settings));
  LOCKSTEP_RETURN_IF_ERROR(CheckEncryption(settings));
  LOCKSTEP_RETURN_IF_ERROR(CheckBackups(settings));
  if (settings.auto_join && !settings.bootstraps()) {
    return Invalid("auto-join requires bootstrap-expect");
  }
  ReplicaConfig config = settings.replica();
  if (config.raft.heartbeat_interval * 3 > config.raft.election_timeout) {
    return Invalid(absl::StrCat("heartbeat-ms (", config.raft.heartbeat_interval.ns / 1'000'000,
                                ") is more than a third of election-timeout-ms (",
                                config.raft.election_timeout.ns / 1'000'000, ")"));
  }
  const Limits& limits = config.limits;
  if (limits.key_bytes_max > limits.request_bytes_max) {
    return Invalid(absl::StrCat("key-bytes-max (", limits.key_bytes_max,
                                ") is more than request-bytes-max (", limits.request_bytes_max,
                                ")"));
  }
  // The default of value-bytes-max may be larger: request-bytes-max then bounds values.
  if (limits.value_bytes_max > limits.request_bytes_max &&
      limits.value_bytes_max != Limits().value_bytes_max) {
    return Invalid(absl::StrCat("value-bytes-max (", limits.value_bytes_max,
                                ") is more than request-bytes-max (", limits.request_bytes_max,
                                ")"));
  }
  if (settings.memory_bytes_max != 0 && settings.memory_bytes_max < std::uint64_t{64} << 20) {
    return Invalid(absl::StrCat("memory-bytes-max (", settings.memory_bytes_max,
                                ") is less than the minimum of 64 MiB"));
  }
  if (joining) {
    config.raft.id = {1};  // a placeholder until the cluster assigns the ID
  }
  if (const std::string error = raft::Validate(config.raft); !error.empty()) {
    return Invalid(error);
  }
  if (const std::string error = lockstep::Validate(limits); !error.empty()) {
    return Invalid(error);
  }
  return absl::OkStatus();
}

}  // namespace lockstep::server
