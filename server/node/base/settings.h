// What a node was told by its flags and its configuration file.
//
// A setting of the core is a field of ReplicaConfig, which has its default; this holds one. Names,
// bounds and help texts of all settings are the rows of one table (server/shell/config/table.cc).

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
// kEtcd: JSON with the names that tools for etcd look for.
enum class LogFormat : std::uint8_t { kLogfmt, kJson, kEtcd };

// One member of the cluster.
struct Member {
  Address peer;                   // where the other members reach it
  std::optional<Address> client;  // where clients reach it, for answers that name the leader
};

// What only a node has that was started with etcd's flags (server/shell/config/etcd/). Which member it is,
// its data folder says, or else server/node/membership/initial_cluster.h.
struct StartedAsEtcd {
  struct Peer {
    std::string name;
    Address address;

    friend bool operator==(const Peer&, const Peer&) = default;
  };

  std::string name;
  std::vector<std::string> client_urls;  // where clients reach it
  std::vector<Peer> initial_cluster;     // of its first start; this node among them
  bool joins = false;                    // then it was added to a running cluster before
  bool forces_new_cluster = false;
  ClusterId cluster;  // 0: not known yet
  std::uint64_t learners_max = 1;
  std::vector<std::string> log_outputs;  // "stderr", "stdout" or paths of files
  // For the log, which begins with them: all flags with their values, and what is to be known of them.
  std::vector<std::pair<std::string, std::string>> flags;
  std::vector<std::string> notes;
};

// What a certificate must meet beyond a trusted signature. Empty: nothing.
struct CertificateLimits {
  std::string crl_file;
  std::vector<std::string> common_names;
  std::vector<std::string> hosts;
};

struct Settings {
  // The values of each setting that flags or a file have set, also if they set the default. By
  // name, as the table takes them.
  std::map<std::string, std::vector<std::string>> given;

  NodeId node_id;
  std::string cluster_name = "lockstep";
  std::string data_dir;
  std::string wal_dir;               // absolute; empty: the Raft log is in data_dir
  bool expects_data = false;         // this node was started before: its files must be there
  bool repair = true;                // it makes itself anew when its files are damaged
  std::map<NodeId, Member> members;  // this node among them

  // Addresses of members of a running cluster, which this node asks to take it in. Such a
  // node has no node_id and no members of its own.
  std::vector<Address> join;
  // A domain whose SRV records name them instead, and the name server to ask ("IP:PORT"; empty: the
  // system's).
  std::string discovery_srv;
  std::string dns_server;
  // The number of machines that bootstrap the cluster together; 0 if this node does not. Their
  // peer addresses are in `discover`, unless `discovery_srv` finds them.
  std::uint64_t bootstrap_expect = 0;
  std::vector<Address> discover;
  bool auto_join = false;  // it joins if the others have bootstrapped the cluster without it
  bool auto_move = true;   // it may start at another peer address than its listed one
  bool allow_empty_cluster = false;  // it may bootstrap although backup_dir has backups
  bool join_as_learner = false;
  NodeId join_replaces;  // 0: nobody
  std::uint64_t join_priority = 0;
  std::optional<Address> advertise_peer;    // unset: where it listens
  std::optional<Address> advertise_client;  // unset: where it listens

  std::optional<Address> listen_peer;    // unset: the node's own peer address
  std::optional<Address> listen_client;  // unset: the node's own client address
  std::optional<Address> listen_metrics = Address{"127.0.0.1", 7300};  // unset: not served

  // All that the core is told, but for who the node is: replica() adds that. A server shares its
  // disk with others, so that it keeps a reserve.
  ReplicaConfig core = {.raft = {.cluster = {},
                                 .id = {},
                                 .incarnation = {},
                                 .fast_failover = true,
                                 .early_election = true},
                        .disk_reserve_bytes = 128 << 20};

  // Paths of PEM files, all empty where connections are in the clear.
  std::string cert_file;
  std::string key_file;
  std::string trusted_ca_file;  // of clients' certificates
  bool client_cert_auth = false;
  std::string peer_cert_file;
  std::string peer_key_file;
  std::string peer_trusted_ca_file;
  bool peer_skip_client_san_verification = true;  // etcd's flag defaults to false
  rpc::TlsVersion tls_version_min = rpc::TlsVersion::kTls12;
  rpc::TlsVersion tls_version_max = rpc::TlsVersion::kTls13;
  std::string cipher_suites;
  // In place of files: certificates that the node makes for itself.
  bool auto_tls = false;
  bool peer_auto_tls = false;
  bool clients_use_tls() const { return !cert_file.empty() || auto_tls; }
  bool peers_use_tls() const { return !peer_cert_file.empty() || peer_auto_tls; }
  // A client's certificate names its user. In etcd a trusted CA alone does not mean that.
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

  Duration shutdown_timeout = Seconds(10);
  std::uint64_t queued_requests_max = 10'000;
  std::uint64_t memory_bytes_max = 0;  // 0: all that the process may use
  std::uint64_t queued_request_bytes_max = 64 << 20;
  std::uint64_t queued_peer_bytes_max = 256 << 20;
  std::uint64_t response_bytes_max = 256 << 20;
  std::uint64_t open_files_max = 16'384;
  LogLevel log_level = LogLevel::kInfo;
  LogFormat log_format = LogFormat::kLogfmt;

  // What only etcd's flags set.
  std::optional<StartedAsEtcd> etcd;
  // All that the ports above listen on, their own addresses included. Empty: only those.
  std::vector<Url> peer_urls;
  std::vector<Url> client_urls;
  std::vector<Url> metrics_urls;
  CertificateLimits client_certificates;
  CertificateLimits peer_certificates;
  // Shown to the peers that this node connects to, in place of peer_cert_file.
  std::string peer_client_cert_file;
  std::string peer_client_key_file;
  // A silent client is pinged after so long, and has so long to respond. 0: it is never pinged.
  Duration client_keepalive_interval = Seconds(10);
  Duration client_keepalive_timeout = Seconds(5);
  bool serves_json = true;
  std::vector<std::string> cors_origins;  // whose pages may call this node; "*": all
  // The hosts that plaintext HTTP requests may name. Empty, or with "*": all.
  std::vector<std::string> allowed_hosts;
  // History is compacted to so many revisions now and then. 0: it is not.
  std::uint64_t history_revisions_max = 0;

  // Whether it asks a running cluster to take it in.
  bool joins() const { return !bootstraps() && (!join.empty() || !discovery_srv.empty()); }
  // Whether it bootstraps a cluster with others.
  bool bootstraps() const { return bootstrap_expect > 0; }
  ClusterId cluster_id() const;
  Address peer_address() const;    // to listen on. REQUIRES: Check(*this) is OK.
  Address client_address() const;  // to listen on. REQUIRES: Check(*this) is OK.
  // Where others, and clients, reach this node. REQUIRES: Check(*this) is OK.
  Address advertised_peer_address() const;
  Address advertised_client_address() const;
  ReplicaConfig replica() const;       // but for the incarnation, which its files know
  raft::Membership beginning() const;  // the cluster's, as it begins
};

// Whether others can reach it: it has a port, and its host is not that of all interfaces.
bool IsDialable(const Address& address);

// The number that stands for a cluster's name in every message and file; never 0. Part of the
// on-disk identity: the same name gives the same id in every version.
ClusterId ClusterIdFromName(std::string_view name);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_SETTINGS_H_
