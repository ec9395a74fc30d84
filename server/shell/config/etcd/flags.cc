#include "server/shell/config/etcd/flags.h"

#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "core/tools/spelling.h"
#include "server/shell/config/exit_code_help.h"

namespace lockstep::server::etcd {
namespace {

constexpr char kBeforeRelease[] = "experimental-";

// Names that etcd has given up.
struct Renamed {
  const char* before;
  const char* now;
};
constexpr Renamed kRenamed[] = {
    {"log-output", "log-outputs"},
    {"compact-hash-check-enabled", "compact-hash-check"},
};

constexpr char kOtherMaker[] = "it is for the insides of etcd's own storage";
constexpr char kTraces[] = "no traces are sent";
constexpr char kDiscovery[] = "list the members in --initial-cluster";
constexpr char kNoProxy[] = "this program is no proxy";

std::vector<Flag> MakeFlags() {
  return {
      {"name", "default", Use::kServed, "Name of this member."},
      {"data-dir", "", Use::kServed, "Folder of its data. Without it: NAME.etcd."},
      {"wal-dir", "", Use::kServed,
       "Directory of the Raft log, for a disk of its own. A start moves the log there, or back."},
      {"config-file", "", Use::kServed,
       "YAML or JSON with these flags as keys. All other flags and all variables are then "
       "ignored; a security setting among them must agree with the file."},

      {"listen-client-urls", "http://localhost:2379", Use::kServed,
       "Where to listen for clients: http, https, unix or unixs URLs, separated by commas."},
      {"advertise-client-urls", "http://localhost:2379", Use::kServed,
       "Where clients reach this member, as the list of members says it."},
      {"listen-peer-urls", "http://localhost:2380", Use::kServed,
       "Where to listen for other members; several with commas between."},
      {"initial-advertise-peer-urls", "http://localhost:2380", Use::kServed,
       "Where other members reach this one. Of several URLs they use the lowest address."},
      {"listen-metrics-urls", "", Use::kServed,
       "Where else to serve metrics and health. https uses the TLS settings for clients."},
      {"listen-client-http-urls", "", Use::kServed,
       "Further URLs for clients. All of them serve both gRPC and HTTP."},
      {"metrics", "basic", Use::kNothing, "basic or extensive: all metrics are always there"},

      {"initial-cluster", "", Use::kServed,
       "Members that a new cluster begins with, or all members and this one if it was added: "
       "NAME=URL,NAME=URL. Without it: this member alone."},
      {"initial-cluster-state", "new", Use::kServed,
       "'existing' if this member was added to a cluster that runs. Without effect, as the other "
       "initial- flags, once there is data."},
      {"initial-cluster-token", "etcd-cluster", Use::kServed,
       "Tells apart clusters that begin at the same URLs."},
      {"force-new-cluster", "false", Use::kServed,
       "After the loss of a majority: make a new cluster of this member alone, with its data."},
      {"discovery-srv", "", Use::kRefused, kDiscovery},
      {"discovery-srv-name", "", Use::kRefused, kDiscovery},
      {"discovery", "", Use::kRefused, kDiscovery},
      {"discovery-proxy", "", Use::kRefused, kDiscovery},
      {"discovery-fallback", "proxy", Use::kNothing, "there is no discovery"},
      {"discovery-token", "", Use::kRefused, kDiscovery},
      {"discovery-endpoints", "", Use::kRefused, kDiscovery},
      {"discovery-dial-timeout", "2s", Use::kNothing, "there is no discovery"},
      {"discovery-request-timeout", "5s", Use::kNothing, "there is no discovery"},
      {"discovery-keepalive-time", "2s", Use::kNothing, "there is no discovery"},
      {"discovery-keepalive-timeout", "6s", Use::kNothing, "there is no discovery"},
      {"discovery-insecure-transport", "true", Use::kNothing, "there is no discovery"},
      {"discovery-insecure-skip-tls-verify", "false", Use::kNothing, "there is no discovery"},
      {"discovery-cert", "", Use::kNothing, "there is no discovery"},
      {"discovery-key", "", Use::kNothing, "there is no discovery"},
      {"discovery-cacert", "", Use::kNothing, "there is no discovery"},
      {"discovery-user", "", Use::kNothing, "there is no discovery"},
      {"discovery-password", "", Use::kNothing, "there is no discovery"},

      {"cert-file", "", Use::kServed, "Certificate for clients, where the URLs begin with https."},
      {"key-file", "", Use::kServed, "Its key."},
      {"trusted-ca-file", "", Use::kServed,
       "Who signs clients' certificates. With it, a client must show one."},
      {"client-cert-auth", "false", Use::kServed, "Clients must show a certificate."},
      {"peer-cert-file", "", Use::kServed, "Certificate for other members."},
      {"peer-key-file", "", Use::kServed, "Its key."},
      {"peer-trusted-ca-file", "", Use::kServed,
       "Who signs members' certificates. Required with https."},
      {"peer-client-cert-auth", "false", Use::kServed,
       "Require certificates from peers. Implied by --peer-trusted-ca-file."},
      {"tls-min-version", "TLS1.2", Use::kServed, "TLS1.2 or TLS1.3.", "tls-min-version"},
      {"tls-max-version", "", Use::kServed, "TLS1.2 or TLS1.3.", "tls-max-version"},
      {"cipher-suites", "", Use::kServed, "Ciphers for TLS 1.2, with commas between.",
       "cipher-suites"},
      {"auto-tls", "false", Use::kServed,
       "Make a certificate for clients, without --cert-file. They cannot check it."},
      {"peer-auto-tls", "false", Use::kServed,
       "Make one for members, who do not check each other's then."},
      {"self-signed-cert-validity", "1", Use::kNothing,
       "certificates that are made here are renewed in time"},
      {"client-cert-file", "", Use::kNothing, "this program asks no client port of its own"},
      {"client-key-file", "", Use::kNothing, "this program asks no client port of its own"},
      {"peer-client-cert-file", "", Use::kServed,
       "Certificate for connections to other members, in place of --peer-cert-file."},
      {"peer-client-key-file", "", Use::kServed, "Its key."},
      {"client-crl-file", "", Use::kServed, "Revoked certificates of clients, as DER or PEM."},
      {"peer-crl-file", "", Use::kServed, "Revoked certificates of members."},
      {"client-cert-allowed-hostname", "", Use::kServed,
       "A client's certificate must be valid for one of these hosts."},
      {"peer-cert-allowed-cn", "", Use::kServed,
       "A member's certificate must have one of these common names."},
      {"peer-cert-allowed-hostname", "", Use::kServed,
       "A member's certificate must be valid for one of these hosts."},
      {"peer-skip-client-san-verification", "false", Use::kServed,
       "Accept a peer from an address that is not in its certificate's subjectAltName."},

      {"heartbeat-interval", "100", Use::kServed, "In milliseconds.", "heartbeat-ms"},
      {"election-timeout", "1000", Use::kServed,
       "In milliseconds; at least five times the heartbeat-interval.", "election-timeout-ms"},
      {"snapshot-count", "10000", Use::kServed, "Entries of the log between two checkpoints."},
      {"quota-backend-bytes", "0", Use::kServed,
       "With so many bytes of data and history, puts are refused until there are fewer. 0 or less: "
       "without a bound."},
      {"auto-compaction-mode", "periodic", Use::kServed, "periodic or revision."},
      {"auto-compaction-retention", "0", Use::kServed,
       "History that is kept: a time such as 30m, a number for hours, or with 'revision' so many "
       "revisions. 0: a day, and no more than 256 MiB."},
      {"max-txn-ops", "128", Use::kServed, "Operations in a transaction; at most 65536."},
      {"max-request-bytes", "1572864", Use::kServed,
       "Size of a request, and of a key or value in it; at most 15 MiB."},
      {"max-learners", "1", Use::kServed, "Learners that may be added."},
      {"watch-progress-notify-interval", "10m", Use::kServed,
       "How often watches that ask for it are told that nothing has changed."},
      {"max-concurrent-streams", "4294967295", Use::kNothing,
       "what clients ask for is bounded by its bytes"},
      {"grpc-keepalive-min-time", "5s", Use::kNothing, "pings are always answered"},
      {"grpc-keepalive-interval", "2h", Use::kServed,
       "A silent client is pinged after so long. 0: never."},
      {"grpc-keepalive-timeout", "20s", Use::kServed,
       "Its connection is closed if it does not respond within this time. 0: never."},
      {"strict-reconfig-check", "true", Use::kNothing,
       "no change of members takes the majority away"},
      {"pre-vote", "true", Use::kNothing, "it is always on"},
      {"initial-election-tick-advance", "true", Use::kServed,
       "After a restart, elect a leader without waiting for --election-timeout."},

      {"logger", "zap", Use::kNothing, "the log has the form of zap"},
      {"log-level", "info", Use::kServed, "debug, info, warn, error, panic or fatal."},
      {"log-outputs", "default", Use::kServed,
       "stderr, stdout or paths of files, with commas between."},
      {"log-format", "json", Use::kServed, "json, or console for lines of NAME=VALUE."},
      {"log-package-levels", "", Use::kNothing, "one level is for all"},
      {"debug", "false", Use::kServed, "As --log-level debug."},
      {"enable-log-rotation", "false", Use::kRefused, "let journald or logrotate do it"},
      {"log-rotation-config-json", "", Use::kNothing, "the log is not rotated"},
      {"warning-apply-duration", "100ms", Use::kNothing, "metrics tell how long things take"},
      {"warning-unary-request-duration", "300ms", Use::kNothing,
       "metrics tell how long things take"},

      {"auth-token", "simple", Use::kServed,
       "simple, or jwt,sign-method=RS256,priv-key=FILE[,pub-key=FILE][,ttl=5m].", "auth-token"},
      {"auth-token-ttl", "300", Use::kServed,
       "Seconds that a simple token stays valid after its last use."},
      {"bcrypt-cost", "10", Use::kServed,
       "Of new password hashes: 4 to 31. Any other number means 10."},
      {"enable-grpc-gateway", "true", Use::kServed, "Serve the API as JSON over HTTP."},
      {"cors", "*", Use::kServed,
       "Origins whose web pages may call this member, separated by commas."},
      {"host-whitelist", "*", Use::kServed,
       "Hosts that HTTP/1 requests without TLS may name, separated by commas."},
      {"enable-pprof", "false", Use::kNothing, "there are no profiles of Go"},
      {"enable-v2", "false", Use::kNothing, "only the v3 API is served, as by etcd 3.6"},
      {"enable-v2v3", "", Use::kRefused, "only the v3 API is served"},
      {"v2-deprecation", "", Use::kNothing, "only the v3 API is served"},
      {"proxy", "off", Use::kRefused, kNoProxy},
      {"proxy-failure-wait", "5000", Use::kNothing, kNoProxy},
      {"proxy-refresh-interval", "30000", Use::kNothing, kNoProxy},
      {"proxy-dial-timeout", "1000", Use::kNothing, kNoProxy},
      {"proxy-write-timeout", "5000", Use::kNothing, kNoProxy},
      {"proxy-read-timeout", "0", Use::kNothing, kNoProxy},
      {"enable-distributed-tracing", "false", Use::kRefused, kTraces},
      {"distributed-tracing-address", "localhost:4317", Use::kNothing, kTraces},
      {"distributed-tracing-service-name", "etcd", Use::kNothing, kTraces},
      {"distributed-tracing-instance-id", "", Use::kNothing, kTraces},
      {"distributed-tracing-sampling-rate", "0", Use::kNothing, kTraces},

      {"feature-gates", "", Use::kNothing, "members always compare their data"},
      {"initial-corrupt-check", "false", Use::kNothing, "members always compare their data"},
      {"corrupt-check-time", "0s", Use::kNothing, "members always compare their data"},
      {"compact-hash-check", "false", Use::kNothing, "members always compare their data"},
      {"compact-hash-check-time", "1m", Use::kNothing, "members always compare their data"},
      {"enable-lease-checkpoint", "false", Use::kNothing, "elections never prolong leases"},
      {"enable-lease-checkpoint-persist", "false", Use::kNothing, "elections never prolong leases"},
      {"stop-grpc-service-on-defrag", "false", Use::kNothing, "there is no defragmentation"},
      {"txn-mode-write-with-shared-buffer", "true", Use::kNothing, kOtherMaker},
      {"bootstrap-defrag-threshold-megabytes", "0", Use::kNothing, "there is no defragmentation"},
      {"snapshot-catchup-entries", "5000", Use::kNothing,
       "what members lack stays in the log, within 64 MiB"},
      {"max-snapshots", "5", Use::kNothing, kOtherMaker},
      {"max-wals", "5", Use::kNothing, kOtherMaker},
      {"compaction-batch-limit", "1000", Use::kNothing, kOtherMaker},
      {"compaction-sleep-interval", "10ms", Use::kNothing, kOtherMaker},
      {"backend-batch-interval", "0s", Use::kNothing, kOtherMaker},
      {"backend-batch-limit", "0", Use::kNothing, kOtherMaker},
      {"backend-bbolt-freelist-type", "map", Use::kNothing, kOtherMaker},
      {"memory-mlock", "false", Use::kNothing, kOtherMaker},
      {"unsafe-no-fsync", "false", Use::kNothing, "what is acknowledged is always on the disk"},
      {"downgrade-check-time", "5s", Use::kNothing, kOtherMaker},
      {"raft-read-timeout", "5s", Use::kNothing, "members notice lost connections by themselves"},
      {"raft-write-timeout", "5s", Use::kNothing, "members notice lost connections by themselves"},
      {"socket-reuse-port", "false", Use::kNothing, "each port belongs to one process"},
      {"socket-reuse-address", "false", Use::kNothing, "it is always on"},

      {"lockstep-settings", "", Use::kServed,
       "Limits and tuning of 'lockstepd --help', as NAME=VALUE,NAME=VALUE. They override other "
       "flags."},
      {"check-config", "false", Use::kServed, "Check the settings and the TLS files, and end."},
      {"version", "false", Use::kServed, "Print the version of etcd that this is like, and end."},
      {"help", "false", Use::kServed, "Print this, and end."},
  };
}

const Flag* Find(std::string_view name) {
  const std::vector<Flag>& flags = AllFlags();
  const auto found = std::find_if(flags.begin(), flags.end(),
                                  [name](const Flag& flag) { return name == flag.name; });
  return found == flags.end() ? nullptr : &*found;
}

void AppendFlags(const char* heading, Use use, std::string* text) {
  absl::StrAppend(text, "\n", heading, "\n");
  for (const Flag& flag : AllFlags()) {
    if (flag.use == use) {
      const std::string name = absl::StrCat("  --", flag.name);
      absl::StrAppend(
          text, name, std::string(name.size() < 37 ? 37 - name.size() : 1, ' '),
          *flag.initial == '\0' || flag.is_switch() ? "" : absl::StrCat("[", flag.initial, "] "),
          flag.help, "\n");
    }
  }
}

}  // namespace

bool Flag::is_switch() const {
  const std::string_view value = initial;
  return value == "true" || value == "false";
}

bool Flag::is_security() const { return use != Use::kNothing && SuggestsSecurity(name); }

const std::vector<Flag>& AllFlags() {
  static const std::vector<Flag> flags = MakeFlags();
  return flags;
}

const Flag* FindFlag(std::string_view name) {
  if (name.starts_with(kBeforeRelease)) {
    name.remove_prefix(sizeof(kBeforeRelease) - 1);
  }
  for (const Renamed& renamed : kRenamed) {
    if (name == renamed.before) {
      name = renamed.now;
    }
  }
  return Find(name);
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
      "A member of a Lockstep cluster that takes the place of etcd.\n"
      "Usage: lockstepd etcd [FLAGS]\n"
      "\n"
      "The same program under the name 'etcd' needs no 'etcd' before the flags. Flags may have "
      "one\n"
      "dash or two, and '=' or a blank before the value. Each is also a variable: ETCD_DATA_DIR "
      "for\n"
      "--data-dir. A flag counts before its variable; security settings must agree.\n";
  AppendFlags("Flags:", Use::kServed, &text);
  AppendFlags("Taken, with nothing to do, because:", Use::kNothing, &text);
  AppendFlags("Refused, unless they ask for what is so anyway; instead:", Use::kRefused, &text);
  return absl::StrCat(text, "\n", DescribeExitCodes());
}

}  // namespace lockstep::server::etcd
