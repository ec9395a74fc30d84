#include "server/shell/config/etcd/flags.h"

#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"
#include "server/shell/config/command_line.h"

namespace lockstep::server::etcd {
namespace {

constexpr char kExperimentalPrefix[] = "experimental-";

// Flags that etcd has renamed.
struct Renamed {
  const char* before;
  const char* now;
};
constexpr Renamed kRenamed[] = {
    {"log-output", "log-outputs"},
    {"compact-hash-check-enabled", "compact-hash-check"},
};

constexpr char kEtcdSpecific[] = "specific to etcd's implementation";
constexpr char kTraces[] = "distributed tracing is not implemented";
constexpr char kDiscovery[] = "list the members in --initial-cluster, or use --discovery-srv";
constexpr char kNoDiscoveryService[] = "the discovery service is not implemented";
constexpr char kNoProxy[] = "the v2 proxy is not implemented";

std::vector<Flag> MakeFlags() {
  return {
      {"name", "default", Use::kSupported, "Name of this member."},
      {"data-dir", "", Use::kSupported, "Path to the data directory. Default: NAME.etcd."},
      {"wal-dir", "", Use::kSupported,
       "Path to a dedicated directory for the Raft log. The log is moved there, or back, at "
       "startup."},
      {"config-file", "", Use::kSupported,
       "Path to a YAML or JSON file with these flags as keys. Other flags and environment "
       "variables are then ignored; a security setting among them must agree with the file."},

      {"listen-client-urls", "http://localhost:2379", Use::kSupported,
       "URLs to listen on for clients (http, https, unix or unixs), separated by commas."},
      {"advertise-client-urls", "http://localhost:2379", Use::kSupported,
       "Client URLs to advertise in the member list, separated by commas."},
      {"listen-peer-urls", "http://localhost:2380", Use::kSupported,
       "URLs to listen on for peers, separated by commas."},
      {"initial-advertise-peer-urls", "http://localhost:2380", Use::kSupported,
       "Peer URLs to advertise to the other members. Of several, they use the lowest address."},
      {"listen-metrics-urls", "", Use::kSupported,
       "Additional URLs for metrics, health checks and the status page. https uses the client TLS "
       "settings."},
      {"listen-client-http-urls", "", Use::kSupported,
       "Additional client URLs. Every client URL serves both gRPC and HTTP."},
      {"metrics", "basic", Use::kIgnored,
       "all metrics are always exported, whether basic or extensive"},

      {"initial-cluster", "", Use::kSupported,
       "Members of a new cluster, or all members including this one if it was added: "
       "NAME=URL,NAME=URL. Default: this member alone."},
      {"initial-cluster-state", "new", Use::kSupported,
       "State of the cluster: new, or existing if this member was added to a running one. Like the "
       "other initial- flags, ignored once the member has data."},
      {"initial-cluster-token", "etcd-cluster", Use::kSupported,
       "Token that distinguishes clusters bootstrapped at the same URLs."},
      {"force-new-cluster", "false", Use::kSupported,
       "Create a new one-member cluster from this member's data, after the permanent loss of a "
       "quorum."},
      {"discovery-srv", "", Use::kSupported,
       "Domain whose SRV records replace --initial-cluster: _etcd-server._tcp.DOMAIN, or with peer "
       "TLS _etcd-server-ssl._tcp.DOMAIN."},
      {"discovery-srv-name", "", Use::kSupported,
       "Suffix of the service that --discovery-srv queries, as in _etcd-server-NAME._tcp.DOMAIN."},
      {"discovery", "", Use::kRefused, kDiscovery},
      {"discovery-proxy", "", Use::kRefused, kDiscovery},
      {"discovery-fallback", "proxy", Use::kIgnored, kNoDiscoveryService},
      {"discovery-token", "", Use::kRefused, kDiscovery},
      {"discovery-endpoints", "", Use::kRefused, kDiscovery},
      {"discovery-dial-timeout", "2s", Use::kIgnored, kNoDiscoveryService},
      {"discovery-request-timeout", "5s", Use::kIgnored, kNoDiscoveryService},
      {"discovery-keepalive-time", "2s", Use::kIgnored, kNoDiscoveryService},
      {"discovery-keepalive-timeout", "6s", Use::kIgnored, kNoDiscoveryService},
      {"discovery-insecure-transport", "true", Use::kIgnored, kNoDiscoveryService},
      {"discovery-insecure-skip-tls-verify", "false", Use::kIgnored, kNoDiscoveryService},
      {"discovery-cert", "", Use::kIgnored, kNoDiscoveryService},
      {"discovery-key", "", Use::kIgnored, kNoDiscoveryService},
      {"discovery-cacert", "", Use::kIgnored, kNoDiscoveryService},
      {"discovery-user", "", Use::kIgnored, kNoDiscoveryService},
      {"discovery-password", "", Use::kIgnored, kNoDiscoveryService},

      {"cert-file", "", Use::kSupported,
       "Path to the server certificate (PEM) for https client URLs."},
      {"key-file", "", Use::kSupported, "Path to the private key (PEM) of --cert-file."},
      {"trusted-ca-file", "", Use::kSupported,
       "Path to the CA bundle (PEM) that verifies client certificates. If set, clients must "
       "present one."},
      {"client-cert-auth", "false", Use::kSupported,
       "Require a certificate from every client (mutual TLS)."},
      {"peer-cert-file", "", Use::kSupported, "Path to the certificate (PEM) for https peer URLs."},
      {"peer-key-file", "", Use::kSupported, "Path to the private key (PEM) of --peer-cert-file."},
      {"peer-trusted-ca-file", "", Use::kSupported,
       "Path to the CA bundle (PEM) that verifies peer certificates. Required with https peer "
       "URLs."},
      {"peer-client-cert-auth", "false", Use::kSupported,
       "Require certificates from peers. Implied by --peer-trusted-ca-file."},
      {"tls-min-version", "TLS1.2", Use::kSupported, "Minimum TLS version: TLS1.2 or TLS1.3.",
       "tls-min-version"},
      {"tls-max-version", "", Use::kSupported, "Maximum TLS version: TLS1.2 or TLS1.3.",
       "tls-max-version"},
      {"cipher-suites", "", Use::kSupported, "TLS 1.2 cipher suites, separated by commas.",
       "cipher-suites"},
      {"auto-tls", "false", Use::kSupported,
       "Generate a self-signed certificate for client URLs, in place of --cert-file. Clients "
       "cannot verify it."},
      {"peer-auto-tls", "false", Use::kSupported,
       "Generate a self-signed certificate for peer URLs. Members do not verify each other."},
      {"self-signed-cert-validity", "1", Use::kIgnored,
       "self-signed certificates are renewed automatically"},
      {"client-cert-file", "", Use::kIgnored, "the member never connects to its own client port"},
      {"client-key-file", "", Use::kIgnored, "the member never connects to its own client port"},
      {"peer-client-cert-file", "", Use::kSupported,
       "Path to the certificate (PEM) for outgoing peer connections, in place of "
       "--peer-cert-file."},
      {"peer-client-key-file", "", Use::kSupported,
       "Path to the private key (PEM) of --peer-client-cert-file."},
      {"client-crl-file", "", Use::kSupported,
       "Path to the revocation list (DER or PEM) for client certificates."},
      {"peer-crl-file", "", Use::kSupported,
       "Path to the revocation list (DER or PEM) for peer certificates."},
      {"client-cert-allowed-hostname", "", Use::kSupported,
       "Allowed host names; a client certificate must be valid for one of them."},
      {"peer-cert-allowed-cn", "", Use::kSupported,
       "Allowed common names; a peer certificate must have one of them."},
      {"peer-cert-allowed-hostname", "", Use::kSupported,
       "Allowed host names; a peer certificate must be valid for one of them."},
      {"peer-skip-client-san-verification", "false", Use::kSupported,
       "Accept a peer from an address that is not in its certificate's subjectAltName."},

      {"heartbeat-interval", "100", Use::kSupported, "Heartbeat interval in milliseconds.",
       "heartbeat-ms"},
      {"election-timeout", "1000", Use::kSupported,
       "Election timeout in milliseconds; at least five times --heartbeat-interval.",
       "election-timeout-ms"},
      {"snapshot-count", "10000", Use::kSupported,
       "Number of log entries between two checkpoints."},
      {"quota-backend-bytes", "0", Use::kSupported,
       "Quota in bytes for the current values; keys and history do not count. Beyond it, puts are "
       "refused until deletes free space. 0 or less: unlimited."},
      {"auto-compaction-mode", "periodic", Use::kSupported,
       "Meaning of --auto-compaction-retention: periodic or revision."},
      {"auto-compaction-retention", "0", Use::kSupported,
       "History to retain: a duration such as 30m, a number of hours, or in revision mode a number "
       "of revisions. 0: all, while there is space."},
      {"max-txn-ops", "128", Use::kSupported,
       "Maximum number of operations in a transaction, up to 65536."},
      {"max-request-bytes", "1572864", Use::kSupported,
       "Maximum size in bytes of a request, and of a key or value in it, up to 15 MiB."},
      {"max-learners", "1", Use::kSupported, "Maximum number of learners."},
      {"watch-progress-notify-interval", "10m", Use::kSupported,
       "Interval of progress notifications on idle watches."},
      {"max-concurrent-streams", "4294967295", Use::kIgnored,
       "requests are limited by their total size instead"},
      {"grpc-keepalive-min-time", "5s", Use::kIgnored, "pings are accepted at any rate"},
      {"grpc-keepalive-interval", "2h", Use::kSupported,
       "Idle time after which the server pings a client. 0: never."},
      {"grpc-keepalive-timeout", "20s", Use::kSupported,
       "Time to wait for the response to a ping before closing the connection. 0: unlimited."},
      {"strict-reconfig-check", "true", Use::kIgnored,
       "a membership change that would lose the quorum is always rejected"},
      {"pre-vote", "true", Use::kIgnored, "pre-vote is always enabled"},
      {"initial-election-tick-advance", "true", Use::kSupported,
       "After a restart, elect a leader without waiting for --election-timeout."},

      {"logger", "zap", Use::kIgnored, "the log always has zap's format"},
      {"log-level", "info", Use::kSupported,
       "Minimum level to log: debug, info, warn, error, panic or fatal."},
      {"log-outputs", "default", Use::kSupported,
       "Log destinations: stderr, stdout or file paths, separated by commas. SIGHUP reopens the "
       "files."},
      {"log-format", "json", Use::kSupported,
       "Log format: json, or console for lines of NAME=VALUE."},
      {"log-package-levels", "", Use::kIgnored, "--log-level applies to all components"},
      {"debug", "false", Use::kSupported, "Same as --log-level debug."},
      {"enable-log-rotation", "false", Use::kRefused, "use journald, or logrotate with SIGHUP"},
      {"log-rotation-config-json", "", Use::kIgnored, "the log is not rotated"},
      {"warning-apply-duration", "100ms", Use::kIgnored,
       "--warning-unary-request-duration covers all phases of a request"},
      {"warning-unary-request-duration", "300ms", Use::kSupported,
       "Duration from which a request is logged as slow."},

      {"auth-token", "simple", Use::kSupported,
       "Token type: simple, or jwt,sign-method=RS256,priv-key=FILE[,pub-key=FILE][,ttl=5m].",
       "auth-token"},
      {"auth-token-ttl", "300", Use::kSupported,
       "Time in seconds that a simple token stays valid after its last use."},
      {"bcrypt-cost", "10", Use::kSupported,
       "Cost of new bcrypt password hashes, 4 to 31. Any other number means 10."},
      {"enable-grpc-gateway", "true", Use::kSupported, "Serve the API as JSON over HTTP."},
      {"cors", "", Use::kSupported,
       "Origins of web pages that may use the API, separated by commas. '*' allows every page."},
      {"host-whitelist", "", Use::kSupported,
       "The only host names accepted in plaintext HTTP/1 requests, separated by commas. By default "
       "only browsers are restricted."},
      {"enable-pprof", "false", Use::kIgnored, "Go's profiler does not apply"},
      {"enable-v2", "false", Use::kIgnored, "only the v3 API is served, as by etcd 3.6"},
      {"enable-v2v3", "", Use::kRefused, "only the v3 API is served"},
      {"v2-deprecation", "", Use::kIgnored, "only the v3 API is served"},
      {"proxy", "off", Use::kRefused, kNoProxy},
      {"proxy-failure-wait", "5000", Use::kIgnored, kNoProxy},
      {"proxy-refresh-interval", "30000", Use::kIgnored, kNoProxy},
      {"proxy-dial-timeout", "1000", Use::kIgnored, kNoProxy},
      {"proxy-write-timeout", "5000", Use::kIgnored, kNoProxy},
      {"proxy-read-timeout", "0", Use::kIgnored, kNoProxy},
      {"enable-distributed-tracing", "false", Use::kIgnored, kTraces},
      {"distributed-tracing-address", "localhost:4317", Use::kIgnored, kTraces},
      {"distributed-tracing-service-name", "etcd", Use::kIgnored, kTraces},
      {"distributed-tracing-instance-id", "", Use::kIgnored, kTraces},
      {"distributed-tracing-sampling-rate", "0", Use::kIgnored, kTraces},

      {"feature-gates", "", Use::kIgnored, "members always compare their data"},
      {"initial-corrupt-check", "false", Use::kIgnored, "members always compare their data"},
      {"corrupt-check-time", "0s", Use::kIgnored, "members always compare their data"},
      {"compact-hash-check", "false", Use::kIgnored, "members always compare their data"},
      {"compact-hash-check-time", "1m", Use::kIgnored, "members always compare their data"},
      {"enable-lease-checkpoint", "false", Use::kIgnored, "an ordinary election resets no TTL"},
      {"enable-lease-checkpoint-persist", "false", Use::kIgnored,
       "an ordinary election resets no TTL"},
      {"stop-grpc-service-on-defrag", "false", Use::kIgnored, "defragmentation blocks nothing"},
      {"txn-mode-write-with-shared-buffer", "true", Use::kIgnored, kEtcdSpecific},
      {"bootstrap-defrag-threshold-megabytes", "0", Use::kIgnored, "space is freed automatically"},
      {"snapshot-catchup-entries", "5000", Use::kIgnored,
       "entries that a follower needs stay in the log, or on the disk of the leader"},
      {"max-snapshots", "5", Use::kIgnored, kEtcdSpecific},
      {"max-wals", "5", Use::kIgnored, kEtcdSpecific},
      {"compaction-batch-limit", "1000", Use::kIgnored, kEtcdSpecific},
      {"compaction-sleep-interval", "10ms", Use::kIgnored, kEtcdSpecific},
      {"backend-batch-interval", "0s", Use::kIgnored, kEtcdSpecific},
      {"backend-batch-limit", "0", Use::kIgnored, kEtcdSpecific},
      {"backend-bbolt-freelist-type", "map", Use::kIgnored, kEtcdSpecific},
      {"memory-mlock", "false", Use::kIgnored, kEtcdSpecific},
      {"unsafe-no-fsync", "false", Use::kIgnored, "acknowledged writes are always synced to disk"},
      {"downgrade-check-time", "5s", Use::kIgnored, kEtcdSpecific},
      {"raft-read-timeout", "5s", Use::kIgnored, "members detect lost connections automatically"},
      {"raft-write-timeout", "5s", Use::kIgnored, "members detect lost connections automatically"},
      {"socket-reuse-port", "false", Use::kIgnored, "each port belongs to one process"},
      {"socket-reuse-address", "false", Use::kIgnored, "SO_REUSEADDR is always set"},

      {"lockstep-settings", "", Use::kSupported,
       "Settings of 'lockstepd --help' that etcd has no flag for, as NAME=VALUE,NAME=VALUE. They "
       "override other flags."},
      {"check-config", "false", Use::kSupported,
       "Validate the settings and the TLS files, and exit."},
      {"version", "false", Use::kSupported,
       "Print the etcd version that this program is compatible with, and exit."},
      {"help", "false", Use::kSupported, "Print this help and exit."},
  };
}

void AppendFlags(const char* heading, Use use, std::string* text) {
  absl::StrAppend(text, "\n", heading, "\n");
  for (const Flag& flag : AllFlags()) {
    if (flag.use == use) {
      const std::string name = absl::StrCat("  --", flag.name);
      absl::StrAppend(text, name, std::string(name.size() < 37 ? 37 - name.size() : 1, ' '),
                      *flag.default_value == '\0' || flag.is_switch()
                          ? ""
                          : absl::StrCat("[", flag.default_value, "] "),
                      flag.help, "\n");
    }
  }
}

}  // namespace

bool Flag::is_switch() const {
  const std::string_view value = default_value;
  return value == "true" || value == "false";
}

bool Flag::is_security() const { return use != Use::kIgnored && SuggestsSecurity(name); }

const std::vector<Flag>& AllFlags() {
  static const std::vector<Flag> flags = MakeFlags();
  return flags;
}

const Flag* FindFlag(std::string_view name) {
  if (name.starts_with(kExperimentalPrefix)) {
    name.remove_prefix(sizeof(kExperimentalPrefix) - 1);
  }
  for (const Renamed& renamed : kRenamed) {
    if (name == renamed.before) {
      name = renamed.now;
    }
  }
  for (const Flag& flag : AllFlags()) {
    if (name == flag.name) {
      return &flag;
    }
  }
  return nullptr;
}

bool SuggestsSecurity(std::string_view name) {
  static constexpr std::array kWords = {"allowed", "auth",    "ca-file", "ca_file",  "cert",
                                        "cipher",  "cors",    "crl",     "security", "ssl",
                                        "tls",     "trusted", "verif",   "whitelist"};
  const std::string lower = absl::AsciiStrToLower(std::string(name));
  return std::any_of(kWords.begin(), kWords.end(),
                     [&lower](const char* word) { return lower.find(word) != std::string::npos; });
}

bool ListensWithTls(std::string_view name, std::string_view value) {
  return name.starts_with("listen-") && (LowerCase(value).find("https://") != std::string::npos ||
                                         LowerCase(value).find("unixs://") != std::string::npos);
}

std::string DescribeFlags() {
  std::string text =
      "Runs a Lockstep member as a drop-in replacement for etcd.\n"
      "Usage: lockstepd etcd [FLAGS]\n\n"
      "Invoked under the name 'etcd', the program takes these flags directly. A flag has one or "
      "two\n"
      "dashes, and '=' or a space before its value. Each flag is also an environment variable:\n"
      "ETCD_DATA_DIR for --data-dir. Flags override variables; security settings must agree.\n";
  AppendFlags("Flags:", Use::kSupported, &text);
  AppendFlags("Accepted without effect:", Use::kIgnored, &text);
  AppendFlags("Refused unless left at the default:", Use::kRefused, &text);
  return absl::StrCat(text, "\n", DescribeExitCodes());
}

}  // namespace lockstep::server::etcd
