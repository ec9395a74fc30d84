// A node's settings, from its flags and its configuration file.
//
// The settings of the core and their defaults are in ReplicaConfig (Settings::core). The names, limits and help texts
// of all settings are in server/shell/config/table.cc.

#ifndef LOCKSTEP_SERVER_NODE_BASE_SETTINGS_H_
#define LOCKSTEP_SERVER_NODE_BASE_SETTINGS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "core/replica.h"
#include "core/types.h"
#include "server/node/base/address.h"
#include "server/node/base/contact.h"
#include "server/node/base/tls_version.h"

namespace lockstep::server {

enum class LogLevel : std::uint8_t { kDebug, kInfo, kWarning, kError };
// kEtcd is JSON with etcd's field names.
enum class LogFormat : std::uint8_t { kLogfmt, kJson, kEtcd };

struct Member {
  Address peer;                   // where the other members reach it
  std::optional<Address> client;  // where clients reach it; used in redirects to the leader
};

// Additional settings of a node in etcd mode: started as `lockstepd etcd` or `etcd`, with etcd's flags. Its node ID
// comes from its data directory, or else from --initial-cluster.
struct EtcdModeSettings {
  struct Peer {
    std::string name;
    Address address;

    friend bool operator==(const Peer&, const Peer&) = default;
  };

  std::string name;
  std::vector<std::string> client_urls;  // advertised to clients
  std::vector<Peer> initial_cluster;     // includes this node
  bool joins = false;                    // --initial-cluster-state is "existing"
  bool forces_new_cluster = false;
  bool uses_member_directory =
      false;  // the node's files move into member/, and data_dir follows them
  // --discovery-srv and --discovery-srv-name. With a domain, initial_cluster is empty until a start needs it.
  std::string srv_domain;
  std::string srv_name;
  ClusterId cluster;  // 0: not known yet
  std::uint64_t learners_max = 1;
  std::vector<std::string> log_outputs;  // "stderr", "stdout" or paths of files
  // Logged at startup: all flags with their values, and remarks about them.
  std::vector<std::pair<std::string, std::string>> flags;
  std::vector<std::string> notes;
};

// Requirements for a certificate beyond a trusted signature. An empty field requires nothing.
struct CertificateLimits {
  std::string crl_file;
  std::vector<std::string> common_names;
  std::vector<std::string> hosts;
};

struct Settings {
  // The raw values of all settings that were given by flags or a file, even if equal to the default, by name.
  std::map<std::string, std::vector<std::string>> given;

  NodeId node_id;
  std::string cluster_name = "lockstep";
  std::string data_dir;
  std::string wal_dir;               // absolute; empty: the Raft log is in data_dir
  bool expects_data = false;         // the node has run before, so its files must exist
  bool repair = true;                // rebuild the node from its peers if its files are corrupt
  std::map<NodeId, Member> members;  // includes this node

  // Member addresses of the running cluster to join. If set, node_id and members are not.
  std::vector<Address> join;
  // A domain whose SRV records list the members instead, and the name server ("IP:PORT"; empty: the system's).
  std::string discovery_srv;
  std::string dns_server;
  // The number of machines that bootstrap the cluster together; 0 if this node does not. Their
  // peer addresses are in `discover`, unless `discovery_srv` finds them.
  std::uint64_t bootstrap_expect = 0;
  std::vector<Address> discover;
  bool auto_join = false;  // join if the others have bootstrapped the cluster without this node
  bool auto_move = true;   // the member's own directory may start at a new peer address
  std::optional<Address> moved_from;  // any directory of the member that was there may
  bool allow_empty_cluster = false;   // allow a bootstrap by a majority, and beside backups
  bool join_as_learner = false;
  NodeId join_replaces;                     // the member that this node replaces; 0: none
  std::uint64_t join_priority = 0;          // a higher priority is preferred as leader
  std::optional<Address> advertise_peer;    // unset: the listen address
  std::optional<Address> advertise_client;  // unset: the listen address

  std::optional<Address> listen_peer;    // unset: the node's own peer address
  std::optional<Address> listen_client;  // unset: the node's own client address
  std::optional<Address> listen_metrics = Address{"127.0.0.1", 7300};  // unset: not served

  // The core's configuration without the node's identity, which replica() adds. A server shares its disk with other
  // programs, so it keeps a reserve. Elections skip the full timeout when the leader is silent and refuses connections
  // (fast_failover), and after a restart (early_election).
  ReplicaConfig core = {.raft = {.cluster = {},
                                 .id = {},
                                 .incarnation = {},
                                 .fast_failover = true,
                                 .early_election = true,
                                 .spills_log = true},
                        .disk_reserve_bytes = 128 << 20};

  // Paths of PEM files; all empty for plaintext connections.
  std::string cert_file;
  std::string key_file;
  std::string trusted_ca_file;  // verifies client certificates
  bool client_cert_auth = false;
  std::string peer_cert_file;
  std::string peer_key_file;
  std::string peer_trusted_ca_file;
  std::string peer_secret_file;  // has secrets that prove membership, besides those in data_dir
  bool peer_skip_client_san_verification = true;  // etcd's flag defaults to false
  rpc::TlsVersion tls_version_min = rpc::TlsVersion::kTls12;
  rpc::TlsVersion tls_version_max = rpc::TlsVersion::kTls13;
  std::string cipher_suites;
  // Generate self-signed certificates instead of reading files.
  bool auto_tls = false;
  bool peer_auto_tls = false;
  bool clients_use_tls() const { return !cert_file.empty() || auto_tls; }
  bool peers_use_tls() const { return !peer_cert_file.empty() || peer_auto_tls; }
  // Whether a client's certificate identifies its user. In etcd, a trusted CA alone does not enable that.
  bool certificates_name_users() const {
    return client_cert_auth || (!etcd && !trusted_ca_file.empty());
  }

  // As etcd's flags of these names.
  std::string auth_token = "simple";
  Duration auth_token_ttl = Seconds(300);
  std::uint64_t bcrypt_cost = 10;
  std::string audit_log;  // a path; empty: there is none

  std::string backup_dir;  // empty: no scheduled backups
  Duration backup_interval = Seconds(3600);
  std::uint64_t backup_keep = 24;

  // The credentials for the cluster that a standby follows, or that this one replays to.
  std::string standby_trusted_ca_file;
  std::string standby_cert_file;
  std::string standby_key_file;
  std::string standby_user_file;  // holds NAME:PASSWORD
  std::vector<Address> standby_trusted_addresses;
  bool standby_allow_unprotected = false;  // a copy may be less protected than its original

  std::vector<std::string> cors_origins;  // "*" allows all origins

  Duration shutdown_timeout = Seconds(10);
  std::uint64_t queued_requests_max = 10'000;
  std::uint64_t memory_bytes_max = 0;  // 0: derived from what the process may use
  std::uint64_t queued_request_bytes_max = 64 << 20;
  std::uint64_t queued_peer_bytes_max = 256 << 20;
  std::uint64_t response_bytes_max = 256 << 20;
  std::uint64_t open_files_max = 16'384;
  std::uint64_t client_threads = 0;           // 0: DefaultClientThreads()
  Duration slow_request = Milliseconds(300);  // 0: no request is slow
  LogLevel log_level = LogLevel::kInfo;
  LogFormat log_format = LogFormat::kLogfmt;

  // The remaining fields are set only in etcd mode.
  std::optional<EtcdModeSettings> etcd;
  // All listen URLs of each port, including the address above. If empty, the port listens only on that address.
  std::vector<Url> peer_urls;
  std::vector<Url> client_urls;
  std::vector<Url> metrics_urls;
  CertificateLimits client_certificates;
  CertificateLimits peer_certificates;
  // Presented to the peers that this node connects to, in place of peer_cert_file.
  std::string peer_client_cert_file;
  std::string peer_client_key_file;
  // The idle time after which a client is pinged (0: never), and the time that it has to respond.
  Duration client_keepalive_interval = Seconds(10);
  Duration client_keepalive_timeout = Seconds(5);
  bool serves_json = true;  // etcd's JSON gateway
  // The hosts that plaintext HTTP requests may name. Empty, or with "*": all.
  std::vector<std::string> allowed_hosts;

  // Whether the node joins a running cluster.
  bool joins() const { return !bootstraps() && (!join.empty() || !discovery_srv.empty()); }
  // Whether the node bootstraps a cluster with other nodes.
  bool bootstraps() const { return bootstrap_expect > 0; }
  ClusterId cluster_id() const;
  Address peer_address() const;    // to listen on. REQUIRES: Check(*this) is OK.
  Address client_address() const;  // to listen on. REQUIRES: Check(*this) is OK.
  // The addresses at which peers and clients reach this node. REQUIRES: Check(*this) is OK.
  Address advertised_peer_address() const;
  Address advertised_client_address() const;
  // The address that this node sends to its peers: the advertised one, or if that is the wildcard, the listed one.
  std::string IntroducedPeerAddress(const raft::Membership& membership) const;
  ReplicaConfig replica() const;  // without the incarnation
  raft::Membership initial_membership() const;
};

// Whether the address has a port and a host other than the wildcard.
bool IsDialable(const Address& address);

// Hashes a cluster name to the ID that all messages and files carry; never 0. The ID is stored on disk, so the hash
// must not change between releases.
ClusterId ClusterIdFromName(std::string_view name);

// Derives all memory limits of a node from one ceiling, the setting memory-bytes-max (docs/reference/memory.md).
//
// Lowers each limit to its share of Settings::memory_bytes_max, except those that the operator has set.
// REQUIRES: memory_bytes_max is not 0.
// Returns the given settings that had to be lowered, with their new values.
std::map<std::string, std::uint64_t> ApplyMemoryCeiling(Settings* settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_SETTINGS_H_
