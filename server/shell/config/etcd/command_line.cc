#include "server/shell/config/etcd/command_line.h"

#include <sys/utsname.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <initializer_list>
#include <map>
#include <optional>
#include <set>
#include <system_error>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/base/parsing.h"
#include "core/kv/codec.h"
#include "core/raft/membership.h"
#include "core/request_limits.h"
#include "net/srv.h"
#include "net/system_environment.h"
#include "server/node/base/address_matcher.h"
#include "server/node/base/contact.h"
#include "server/node/base/version.h"
#include "server/shell/config/command_line.h"
#include "server/shell/config/etcd/flags.h"
#include "server/shell/config/table.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

constexpr std::uint64_t kHeartbeatsMin = 5;  // in an election timeout
constexpr std::uint64_t kElectionTimeoutMax = 50'000;

absl::Status Invalid(const std::string& text) { return absl::InvalidArgumentError(text); }
absl::Status FlagError(std::string_view flag, const std::string& what) {
  return Invalid(absl::StrCat("--", std::string(flag), ": ", what));
}
absl::Status FlagError(std::string_view flag, const absl::Status& why) {
  return FlagError(flag, std::string(why.message()));
}

std::vector<std::string> SplitList(const std::string& list) {
  std::vector<std::string> parts;
  for (const absl::string_view part : absl::StrSplit(list, ',')) {
    if (const absl::string_view word = absl::StripAsciiWhitespace(part); !word.empty()) {
      parts.emplace_back(word);
    }
  }
  return parts;
}

// Whether the flag has a value other than its default.
bool IsActive(const Values& values, std::string_view flag) {
  const std::string value = values.Get(flag);
  return !value.empty() && value != FindFlag(flag)->default_value;
}

bool HasTls(const std::vector<Url>& urls) {
  return std::any_of(urls.begin(), urls.end(), [](const Url& url) { return url.is_encrypted; });
}

// Stands for a port that has only Unix sockets.
Address NoTcpAddress() { return {"localhost", 0}; }

Address TcpAddressOf(const Url& url) {
  return url.socket_path.empty() ? url.address : NoTcpAddress();
}

std::optional<Address> FirstTcpAddress(const std::vector<Url>& urls) {
  const auto found = std::find_if(urls.begin(), urls.end(),
                                  [](const Url& url) { return url.socket_path.empty(); });
  return found == urls.end() ? std::nullopt : std::optional(found->address);
}

// A member dials its peers with the scheme on which it listens.
absl::Status PlaintextPeer(std::string_view flag, const Url& url) {
  return FlagError(flag,
                   absl::StrCat(url.ToString(),
                                " would be dialed in plaintext, because --listen-peer-urls has "
                                "http: use one scheme for all peer URLs"));
}

// A configuration file replaces all flags and variables.
absl::Status CheckNoSecurityLost(const Values& replaced, const Values& file) {
  for (const Flag& flag : AllFlags()) {
    const std::string lost = replaced.Get(flag.name);
    const std::string used = file.Get(flag.name);
    // "*" restricts nothing.
    if ((flag.is_security() && IsActive(replaced, flag.name) && lost != used && lost != "*") ||
        (ListensWithTls(flag.name, lost) && !ListensWithTls(flag.name, used))) {
      return FlagError(
          flag.name,
          "this flag or its variable would be ignored because of --config-file: move it "
          "into the file");
    }
  }
  return absl::OkStatus();
}

// Translates the values of etcd's flags to settings. Stops at the first error.
class Translation {
 public:
  explicit Translation(const Values& values) : values_(values) {
    settings_.etcd.emplace().uses_member_directory = true;
    settings_.etcd->notes = values.notes;
    settings_.log_format = LogFormat::kEtcd;
    settings_.listen_metrics = std::nullopt;  // the client port serves metrics too
  }

  absl::StatusOr<Settings> Run() {
    for (absl::Status (Translation::*const step)() :
         {&Translation::RejectUnsupported, &Translation::CopyEquivalents,
          &Translation::TranslateName, &Translation::TranslateWalDirectory,
          &Translation::TranslateClients, &Translation::TranslateMetrics,
          &Translation::TranslateClientTls, &Translation::TranslateClientProtocols,
          &Translation::TranslatePeers, &Translation::TranslateDiscovery,
          &Translation::TranslateInitialCluster, &Translation::TranslateTiming,
          &Translation::TranslateLimits, &Translation::TranslateAuth,
          &Translation::TranslateHistory, &Translation::TranslateLog,
          &Translation::ApplyLockstepSettings}) {
      LOCKSTEP_RETURN_IF_ERROR((this->*step)());
    }
    for (const Flag& flag : AllFlags()) {
      const bool is_secret =
          std::string_view(flag.name).ends_with("-password") && values_.IsGiven(flag.name);
      settings_.etcd->flags.emplace_back(flag.name,
                                         is_secret ? "(redacted)" : values_.Get(flag.name));
    }
    LOCKSTEP_RETURN_IF_ERROR(Check(settings_));
    return std::move(settings_);
  }

 private:
  EtcdModeSettings& etcd() { return *settings_.etcd; }

  absl::Status RejectUnsupported() {
    for (const Flag& flag : AllFlags()) {
      if (flag.use == Use::kRefused && IsActive(values_, flag.name)) {
        return FlagError(flag.name, absl::StrCat("not supported; ", flag.help));
      }
    }
    return absl::OkStatus();
  }

  // Sets `setting`. An error names `flag`, which the user gave.
  absl::Status Set(std::string_view flag, std::string_view setting, const std::string& value) {
    const absl::Status status = ApplySetting(*FindSetting(setting), {value}, &settings_);
    return status.ok() ? status : FlagError(flag, status);
  }

  absl::Status CopyEquivalents() {
    for (const Flag& flag : AllFlags()) {
      const std::string value = values_.Get(flag.name);
      if (flag.setting != nullptr && !value.empty()) {
        LOCKSTEP_RETURN_IF_ERROR(Set(flag.name, flag.setting, value));
      }
    }
    return absl::OkStatus();
  }

  absl::Status TranslateName() {
    etcd().name = values_.Get("name");
    const std::string& name = etcd().name;
    if (name.empty() || !IsUtf8(name) || name.find_first_of("=,") != std::string::npos ||
        std::any_of(name.begin(), name.end(), absl::ascii_iscntrl)) {
      return FlagError("name", "must be UTF-8 text without '=', ',' and control characters");
    }
    const std::string data_dir = values_.Get("data-dir");
    return Set("data-dir", "data-dir", data_dir.empty() ? name + ".etcd" : data_dir);
  }

  absl::Status TranslateWalDirectory() {
    namespace fs = std::filesystem;
    const std::string given = values_.Get("wal-dir");
    if (given.empty()) {
      return absl::OkStatus();
    }
    std::error_code error;
    const auto resolve = [&error](const fs::path& path) {
      const fs::path absolute = fs::absolute(path, error);
      return error ? absolute : fs::weakly_canonical(absolute, error);
    };
    const fs::path wal = resolve(given);
    if (error) {
      return FlagError("wal-dir", absl::StrCat(given, ": ", error.message()));
    }
    if (fs::exists(wal, error) && !fs::is_directory(wal, error)) {
      return FlagError("wal-dir", absl::StrCat(given, " is not a directory"));
    }
    if (wal.string().find('\n') != std::string::npos) {
      return FlagError("wal-dir", "the path has a line break");
    }
    const fs::path member = resolve(fs::path(settings_.data_dir) / "member");
    // etcd's default, spelled out.
    if (!error && absl::StrCat(wal.string(), "/").starts_with(absl::StrCat(member.string(), "/"))) {
      etcd().notes.emplace_back("--wal-dir is within member/: the log stays in --data-dir");
    } else {
      settings_.wal_dir = wal.string();
    }
    return absl::OkStatus();
  }

  // Returns the flag's URLs without duplicates.
  absl::StatusOr<std::vector<Url>> UrlsOf(std::string_view flag,
                                          absl::StatusOr<Url> (*parse)(std::string_view)) {
    std::vector<Url> urls;
    for (const std::string& part : SplitList(values_.Get(flag))) {
      const absl::StatusOr<Url> url = parse(part);
      if (!url.ok()) {
        return FlagError(flag, url.status());
      }
      if (std::find(urls.begin(), urls.end(), *url) == urls.end()) {
        urls.push_back(*url);
      }
    }
    return urls;
  }

  // Requires at least one URL, and the same scheme for all.
  absl::StatusOr<std::vector<Url>> PeerUrlsOf(std::string_view flag) {
    absl::StatusOr<std::vector<Url>> urls = UrlsOf(flag, &ParseClientUrl);
    if (urls.ok() && urls->empty()) {
      return FlagError(flag, "a URL is required");
    }
    if (urls.ok() && std::any_of(urls->begin(), urls->end(), [&urls](const Url& url) {
          return url.is_encrypted != urls->front().is_encrypted;
        })) {
      return FlagError(flag, "mixing http and https is not supported");
    }
    return urls;
  }

  // Adds the URLs of `flag` to `all`, and sets `first` to the first TCP address of these. Without one, its
  // port is 0, and it is never bound.
  absl::Status Listen(std::string_view flag, std::optional<Address>* first, std::vector<Url>* all) {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<Url> urls, UrlsOf(flag, &ParseClientUrl));
    for (const Url& url : urls) {
      if (std::any_of(all->begin(), all->end(), [&url](const Url& other) {
            return other.address == url.address && other.socket_path == url.socket_path;
          })) {
        return FlagError(flag,
                         absl::StrCat(url.ToString(),
                                      " has the address of another URL: give each its own port"));
      }
      all->push_back(url);
    }
    *first = FirstTcpAddress(*all).value_or(NoTcpAddress());
    return all->empty() ? FlagError(flag, "a URL is required") : absl::OkStatus();
  }

  absl::Status TranslateClients() {
    for (const char* const flag : {"listen-client-urls", "listen-client-http-urls"}) {
      LOCKSTEP_RETURN_IF_ERROR(Listen(flag, &settings_.listen_client, &settings_.client_urls));
    }
    if (values_.IsGiven("listen-client-urls") && !values_.IsGiven("advertise-client-urls") &&
        !values_.from_file) {
      return FlagError("advertise-client-urls", "is required with --listen-client-urls");
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<Url> advertised,
                              UrlsOf("advertise-client-urls", &ParseClientUrl));
    if (advertised.empty()) {
      return FlagError("advertise-client-urls", "a URL is required");
    }
    settings_.advertise_client = FirstTcpAddress(advertised).value_or(*settings_.listen_client);
    for (const Url& url : advertised) {
      etcd().client_urls.push_back(url.ToString());
    }
    std::vector<std::string>& urls = etcd().client_urls;
    while (ToText(Contact{etcd().name, urls}).size() > raft::kAddressBytesMax) {
      const std::string limit = absl::StrCat("the name and the client URLs may have ",
                                             raft::kAddressBytesMax, " bytes together");
      if (urls.size() == 1) {
        return FlagError("advertise-client-urls", limit);
      }
      etcd().notes.push_back(absl::StrCat(urls.back(), " is not in the member list: ", limit));
      urls.pop_back();
    }
    return absl::OkStatus();
  }

  absl::Status TranslateMetrics() {
    constexpr char kFlag[] = "listen-metrics-urls";
    return values_.Get(kFlag).empty()
               ? absl::OkStatus()
               : Listen(kFlag, &settings_.listen_metrics, &settings_.metrics_urls);
  }

  absl::Status TranslateClientTls() {
    const bool metrics_use_tls = HasTls(settings_.metrics_urls);
    if (!HasTls(settings_.client_urls)) {
      if (!metrics_use_tls) {
        return CheckPlaintext("", "listen-client-urls");
      }
      LOCKSTEP_RETURN_IF_ERROR(RefuseClientAuth("", "--listen-client-urls has http; use https"));
    }
    if (values_.Get("cert-file").empty()) {
      settings_.auto_tls = values_.IsOn("auto-tls");
      return settings_.auto_tls
                 ? RefuseClientAuth("", "--auto-tls verifies no certificates; set --cert-file")
                 : FlagError("cert-file",
                             absl::StrCat("is required where --listen-",
                                          HasTls(settings_.client_urls) ? "client" : "metrics",
                                          "-urls has https"));
    }
    settings_.cert_file = values_.Get("cert-file");
    settings_.key_file = values_.Get("key-file");
    settings_.trusted_ca_file = values_.Get("trusted-ca-file");
    settings_.client_cert_auth = values_.IsOn("client-cert-auth");
    if (settings_.trusted_ca_file.empty() && !settings_.client_cert_auth) {
      return RefuseClientAuth("", "clients present no certificates; set --trusted-ca-file");
    }
    if (settings_.trusted_ca_file.empty()) {
      return FlagError("client-cert-auth",
                       "needs --trusted-ca-file, or a certificate of any public CA would pass");
    }
    for (const Url& url : settings_.client_urls) {
      if (!url.is_encrypted) {
        etcd().notes.push_back(absl::StrCat("clients at ", url.ToString(), " need no certificate"));
      }
    }
    settings_.client_certificates = {
        .crl_file = values_.Get("client-crl-file"),
        .common_names = {},
        .hosts = SplitList(values_.Get("client-cert-allowed-hostname"))};
    return CheckLists({"client-cert-allowed-hostname"});
  }

  // A list of commas alone would allow everybody.
  absl::Status CheckLists(std::initializer_list<const char*> flags) const {
    for (const char* const flag : flags) {
      if (IsActive(values_, flag) && SplitList(values_.Get(flag)).empty()) {
        return FlagError(flag, "the list is empty");
      }
    }
    return absl::OkStatus();
  }

  absl::Status TranslateClientProtocols() {
    LOCKSTEP_ASSIGN_OR_RETURN(const Duration interval,
                              DurationOf("grpc-keepalive-interval", Duration{1}));
    LOCKSTEP_ASSIGN_OR_RETURN(const Duration timeout,
                              DurationOf("grpc-keepalive-timeout", Duration{1}));
    // gRPC pings at most once a second.
    const bool pings = interval != Duration() && timeout != Duration();
    settings_.client_keepalive_interval = pings ? std::max(interval, Seconds(1)) : Duration();
    settings_.client_keepalive_timeout = timeout;
    settings_.serves_json = values_.IsOn("enable-grpc-gateway");
    settings_.cors_origins = SplitList(values_.Get("cors"));
    settings_.allowed_hosts = SplitList(values_.Get("host-whitelist"));
    return CheckLists({"host-whitelist"});
  }

  // Rejects client authentication flags on a port that cannot verify certificates. `prefix` is "" or "peer-".
  absl::Status RefuseClientAuth(const std::string& prefix, const std::string& why) {
    std::vector<std::string> flags = {"client-crl-file", "client-cert-allowed-hostname"};
    if (!prefix.empty()) {
      flags = {"peer-crl-file", "peer-cert-allowed-cn", "peer-cert-allowed-hostname"};
    }
    flags.insert(flags.begin(), {prefix + "client-cert-auth", prefix + "trusted-ca-file"});
    for (const std::string& flag : flags) {
      if (IsActive(values_, flag)) {
        return FlagError(flag,
                         absl::StrCat("cannot be enforced: ", why, ", or remove this setting"));
      }
    }
    return absl::OkStatus();
  }

  absl::Status CheckPlaintext(const std::string& prefix, const char* urls) {
    for (const std::string& flag : {prefix + "cert-file", prefix + "auto-tls"}) {
      if (IsActive(values_, flag)) {
        etcd().notes.push_back(
            absl::StrCat("--", flag, " has no effect: --", urls, " has http, and not https"));
      }
    }
    return RefuseClientAuth(prefix, absl::StrCat("--", urls, " has http; use https"));
  }

  absl::Status TranslatePeers() {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<Url> listen, PeerUrlsOf("listen-peer-urls"));
    LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<Url> advertised,
                              PeerUrlsOf("initial-advertise-peer-urls"));
    const Url& chosen = ChoosePeerUrl(advertised);
    if (advertised.size() > 1 && !chosen.socket_path.empty()) {
      return FlagError("initial-advertise-peer-urls", "a Unix socket must be the only URL");
    }
    if (advertised.size() > 1) {
      etcd().notes.push_back(
          absl::StrCat("of --initial-advertise-peer-urls, peers use only ", chosen.ToString()));
    }
    settings_.listen_peer = FirstTcpAddress(listen).value_or(NoTcpAddress());
    settings_.peer_urls = listen;
    settings_.advertise_peer = TcpAddressOf(chosen);
    has_peer_socket_ = !FirstTcpAddress(listen) || !chosen.socket_path.empty();
    if (!listen.front().is_encrypted) {
      if (chosen.is_encrypted) {
        return PlaintextPeer("initial-advertise-peer-urls", chosen);
      }
      return CheckPlaintext("peer-", "listen-peer-urls");
    }
    settings_.peer_auto_tls =
        values_.Get("peer-cert-file").empty() && values_.IsOn("peer-auto-tls");
    if (settings_.peer_auto_tls) {
      return RefuseClientAuth("peer-",
                              "--peer-auto-tls verifies no certificates; set --peer-cert-file");
    }
    for (const char* const flag : {"peer-cert-file", "peer-key-file", "peer-trusted-ca-file"}) {
      if (values_.Get(flag).empty()) {
        return FlagError(flag, "is required where --listen-peer-urls has https");
      }
    }
    settings_.peer_cert_file = values_.Get("peer-cert-file");
    settings_.peer_key_file = values_.Get("peer-key-file");
    settings_.peer_trusted_ca_file = values_.Get("peer-trusted-ca-file");
    settings_.peer_skip_client_san_verification = values_.IsOn("peer-skip-client-san-verification");
    settings_.peer_client_cert_file = values_.Get("peer-client-cert-file");
    settings_.peer_client_key_file = values_.Get("peer-client-key-file");
    if (settings_.peer_client_cert_file.empty() != settings_.peer_client_key_file.empty()) {
      return FlagError("peer-client-cert-file", "must be set together with --peer-client-key-file");
    }
    settings_.peer_certificates = {.crl_file = values_.Get("peer-crl-file"),
                                   .common_names = SplitList(values_.Get("peer-cert-allowed-cn")),
                                   .hosts = SplitList(values_.Get("peer-cert-allowed-hostname"))};
    return CheckLists({"peer-cert-allowed-cn", "peer-cert-allowed-hostname"});
  }

  absl::Status TranslateDiscovery() {
    const std::string domain = values_.Get("discovery-srv");
    const std::string name = values_.Get("discovery-srv-name");
    const bool has_list = !values_.Get("initial-cluster").empty();
    if (domain.empty()) {
      if (name.empty()) {
        return absl::OkStatus();
      }
      etcd().notes.emplace_back("--discovery-srv-name has no effect without --discovery-srv");
      // Without a list, each member would bootstrap a cluster of its own.
      return has_list ? absl::OkStatus()
                      : FlagError("discovery-srv-name", "requires --discovery-srv");
    }
    if (has_list) {
      return Invalid("--discovery-srv and --initial-cluster are mutually exclusive");
    }
    if (const absl::Status valid = net::CheckDomain(domain); !valid.ok()) {
      return FlagError("discovery-srv", valid);
    }
    if (!net::CheckDomain(absl::StrCat("_etcd-server-ssl-", name, "._tcp")).ok()) {
      return FlagError("discovery-srv-name",
                       absl::StrCat("'", name, "' cannot be part of a DNS name"));
    }
    etcd().srv_domain = domain;
    etcd().srv_name = name;
    return absl::OkStatus();
  }

  absl::Status TranslateInitialCluster() {
    constexpr char kFlag[] = "initial-cluster";
    std::map<std::string, std::vector<Url>> urls_by_name;
    for (const std::string& part : SplitList(values_.Get(kFlag))) {
      const std::size_t equals = part.find('=');
      if (equals == std::string::npos) {
        return FlagError(kFlag, absl::StrCat("'", part, "' is not of the form NAME=URL"));
      }
      const absl::StatusOr<Url> url =
          (has_peer_socket_ ? ParseClientUrl : ParseUrl)(part.substr(equals + 1));
      if (!url.ok()) {
        return FlagError(kFlag, url.status());
      }
      if (url->is_encrypted && !settings_.peers_use_tls()) {
        return PlaintextPeer(kFlag, *url);
      }
      const std::string name = part.substr(0, equals);
      std::vector<Url>& urls = urls_by_name[name];
      urls.push_back(*url);
      // 'etcdctl member add' has no names for members that were added and have yet to be started.
      if (name.empty() || urls.size() == 1) {
        etcd().initial_cluster.push_back({name, url->address});
      }
    }
    for (EtcdModeSettings::Peer& peer : etcd().initial_cluster) {
      if (!peer.name.empty()) {
        peer.address = TcpAddressOf(ChoosePeerUrl(urls_by_name[peer.name]));
      }
    }
    if (etcd().initial_cluster.empty() && etcd().srv_domain.empty()) {
      etcd().initial_cluster.push_back({etcd().name, *settings_.advertise_peer});
    }
    if (etcd().initial_cluster.size() > raft::kMembersMax) {
      return FlagError(kFlag,
                       absl::StrCat("a cluster can have at most ", raft::kMembersMax, " members"));
    }
    const std::string state = values_.Get("initial-cluster-state");
    if (state != "new" && state != "existing") {
      return FlagError("initial-cluster-state",
                       absl::StrCat("'", state, "' is neither new nor existing"));
    }
    etcd().joins = state == "existing";
    if (has_peer_socket_ && etcd().initial_cluster.size() != 1) {
      return FlagError(
          FirstTcpAddress(settings_.peer_urls) ? "initial-advertise-peer-urls" : "listen-peer-urls",
          "a Unix socket suits only a cluster of one, because members communicate only over TCP");
    }
    // k3s and RKE2 give a joining member's peer URL only in --initial-cluster. If the two flags spell one address
    // differently, use the list's spelling, which all members share.
    AddressMatcher matcher(net::SystemEnvironment(), AddressMatcher::kTimeoutAtStart);
    const bool is_only_listed = etcd().joins && !IsActive(values_, "initial-advertise-peer-urls");
    for (const EtcdModeSettings::Peer& peer : etcd().initial_cluster) {
      if (peer.name == etcd().name &&
          (is_only_listed || matcher.ResolveAlike(peer.address, *settings_.advertise_peer))) {
        settings_.advertise_peer = peer.address;
      }
    }
    etcd().forces_new_cluster = values_.IsOn("force-new-cluster");
    const std::string token = values_.Get("initial-cluster-token");
    return Set("initial-cluster-token", "cluster-name",
               token.empty() ? FindFlag("initial-cluster-token")->default_value : token);
  }

  absl::Status TranslateTiming() {
    settings_.core.raft.early_election = values_.IsOn("initial-election-tick-advance");
    const std::uint64_t heartbeat = CountOf("heartbeat-ms");
    const std::uint64_t election = CountOf("election-timeout-ms");
    if (election > kElectionTimeoutMax) {
      return FlagError("election-timeout",
                       absl::StrCat(election, " is more than ", kElectionTimeoutMax));
    }
    if (election < kHeartbeatsMin * heartbeat) {
      return FlagError("election-timeout",
                       absl::StrCat(election, " is less than ", kHeartbeatsMin,
                                    " times --heartbeat-interval, ", heartbeat));
    }
    const auto stall =
        static_cast<std::uint64_t>(settings_.core.raft.disk_stall_timeout.ns / 1'000'000);
    return election <= stall
               ? absl::OkStatus()
               : Set("election-timeout", "disk-stall-timeout-ms", absl::StrCat(election));
  }

  // Returns the number that CopyEquivalents() has set, or 0.
  std::uint64_t CountOf(const char* setting) const {
    std::uint64_t count = 0;
    const auto given = settings_.given.find(setting);
    return given != settings_.given.end() && absl::SimpleAtoi(given->second.front(), &count) ? count
                                                                                             : 0;
  }

  // Like Set(), but clamps a number to [1, max].
  absl::Status SetClamped(std::string_view flag, std::string_view setting, std::uint64_t max) {
    std::uint64_t count = 0;
    if (!absl::SimpleAtoi(values_.Get(flag), &count)) {
      return Set(flag, setting, values_.Get(flag));  // it may have a unit
    }
    const std::string note =
        absl::StrCat("--", std::string(flag), " is capped at ", max, ", the maximum");
    if (count > max &&
        std::find(etcd().notes.begin(), etcd().notes.end(), note) == etcd().notes.end()) {
      etcd().notes.push_back(note);
    }
    return Set(flag, setting, absl::StrCat(std::clamp<std::uint64_t>(count, 1, max)));
  }

  absl::Status TranslateLimits() {
    absl::Status status = values_.Get("snapshot-count") == "0"
                              ? absl::OkStatus()
                              : SetClamped("snapshot-count", "checkpoint-entries", 1'000'000'000);
    status.Update(
        SetClamped("max-txn-ops", "transaction-operations-max", kv::kCommandOperationsMax));
    // A key or a value may be as large as the request that has it.
    for (const char* const setting : {"request-bytes-max", "key-bytes-max", "value-bytes-max"}) {
      status.Update(SetClamped("max-request-bytes", setting, kRequestBytesMaxMax));
    }
    LOCKSTEP_RETURN_IF_ERROR(status);
    for (const char* const flag : {"enable-v2", "enable-distributed-tracing"}) {
      if (IsActive(values_, flag)) {
        etcd().notes.push_back(absl::StrCat("--", flag, " has no effect: ", FindFlag(flag)->help));
      }
    }
    std::int64_t quota = 0;
    if (!absl::SimpleAtoi(values_.Get("quota-backend-bytes"), &quota)) {
      return FlagError("quota-backend-bytes", "expected a whole number of bytes");
    }
    constexpr std::int64_t kQuotaMax = std::int64_t{1} << 40;
    LOCKSTEP_RETURN_IF_ERROR(Set("quota-backend-bytes", "data-bytes-max",
                                 absl::StrCat(std::clamp<std::int64_t>(quota, 0, kQuotaMax))));
    if (!absl::SimpleAtoi(values_.Get("max-learners"), &etcd().learners_max)) {
      return FlagError("max-learners", "expected a whole number");
    }
    return absl::OkStatus();
  }

  // Parses a flag's duration, such as "10m". A bare number counts in `unit`.
  absl::StatusOr<Duration> DurationOf(std::string_view flag, Duration unit) const {
    const std::string text = values_.Get(flag);
    const std::optional<Duration> time = text.empty() ? Duration() : ParseDuration(text, unit);
    if (!time) {
      return FlagError(flag, absl::StrCat("'", text, "' is not a duration such as 30m"));
    }
    return *time;
  }

  // As in etcd, a number out of range means the default.
  absl::Status TranslateAuth() {
    std::int64_t ttl = 0;
    std::int64_t cost = 0;
    for (const auto& [flag, number] :
         {std::pair("auth-token-ttl", &ttl), std::pair("bcrypt-cost", &cost)}) {
      if (const std::string text = values_.Get(flag);
          !text.empty() && !absl::SimpleAtoi(text, number)) {
        return FlagError(flag, absl::StrCat("'", text, "' is not a whole number"));
      }
    }
    if (ttl > 0) {
      settings_.auth_token_ttl =
          Seconds(std::min<std::int64_t>(ttl, std::int64_t{365} * 24 * 3600));
    }
    if (cost >= 4 && cost <= 31) {
      settings_.bcrypt_cost = static_cast<std::uint64_t>(cost);
    }
    return absl::OkStatus();
  }

  absl::Status TranslateHistory() {
    constexpr char kProgress[] = "watch-progress-notify-interval";
    constexpr char kRetention[] = "auto-compaction-retention";
    constexpr Duration kYear = Seconds(365 * 24 * 3600);  // the longest time of a setting
    const auto milliseconds = [](Duration time) { return absl::StrCat(time.ns / 1'000'000); };
    std::uint64_t number = 0;
    if (!values_.from_file && absl::SimpleAtoi(values_.Get(kProgress), &number) && number != 0) {
      return FlagError(kProgress, "a unit is missing, as in 10m");
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const Duration progress, DurationOf(kProgress, Duration{1}));
    if (progress != Duration()) {
      LOCKSTEP_RETURN_IF_ERROR(Set(kProgress, "watch-progress-ms",
                                   milliseconds(std::clamp(progress, Milliseconds(100), kYear))));
    }
    const std::string mode = values_.Get("auto-compaction-mode");
    if (mode != "periodic" && mode != "revision") {
      return FlagError("auto-compaction-mode",
                       absl::StrCat("'", mode, "' is neither periodic nor revision"));
    }
    // In revision mode, etcd reads a duration's nanoseconds as a number of revisions.
    LOCKSTEP_ASSIGN_OR_RETURN(
        const Duration kept,
        DurationOf(kRetention, mode == "revision" ? Duration{1} : Seconds(3600)));
    if (mode == "revision") {
      settings_.core.history_revisions = static_cast<std::uint64_t>(kept.ns);
    }
    // As in etcd, history has no age limit of its own.
    const bool has_age_limit = mode == "periodic" && kept != Duration() && kept <= kYear;
    return Set(kRetention, "history-age-ms",
               has_age_limit ? milliseconds(std::max(kept, Milliseconds(1))) : "0");
  }

  // The member's identity, addresses and TLS settings can only be set through etcd's flags.
  absl::Status ApplyLockstepSettings() {
    constexpr char kFlag[] = "lockstep-settings";
    for (const std::string& part : SplitList(values_.Get(kFlag))) {
      const std::size_t equals = part.find('=');
      const std::string name = part.substr(0, equals);
      const Setting* const setting = FindSetting(name);
      if (setting == nullptr || equals == std::string::npos) {
        return FlagError(
            kFlag,
            absl::StrCat("'", part, "' is not NAME=VALUE with a setting of 'lockstepd --help'"));
      }
      const std::set<std::string> derived_groups = {"Node", "Joining", "Addresses", "Encryption",
                                                    "Log"};
      const std::set<std::string> without_flag = {"repair", "auto-move", "moved-from",
                                                  "allow-empty-cluster"};
      if (derived_groups.contains(setting->group) && !without_flag.contains(name)) {
        return FlagError(kFlag,
                         absl::StrCat(name, " is derived from etcd's flags: set those instead"));
      }
      if (const absl::Status status = ApplySetting(*setting, {part.substr(equals + 1)}, &settings_);
          !status.ok()) {
        return FlagError(kFlag, absl::StrCat(name, ": ", std::string(status.message())));
      }
    }
    return absl::OkStatus();
  }

  absl::Status TranslateLog() {
    constexpr char kSlow[] = "warning-unary-request-duration";
    LOCKSTEP_ASSIGN_OR_RETURN(const Duration slow, DurationOf(kSlow, Duration{1}));
    if (slow != Duration()) {  // in etcd, 0 selects the default
      settings_.slow_request = slow;
    }
    const std::string level = values_.Get("log-level");
    // Lockstep has no level above error.
    const bool is_above = level == "panic" || level == "dpanic" || level == "fatal";
    LOCKSTEP_RETURN_IF_ERROR(Set("log-level", "log-level",
                                 values_.IsOn("debug") ? "debug"
                                 : is_above            ? "error"
                                                       : level));
    const std::string format = values_.Get("log-format");
    if (format != "json" && format != "console") {
      return FlagError("log-format", absl::StrCat("'", format, "' is neither json nor console"));
    }
    settings_.log_format = format == "json" ? LogFormat::kEtcd : LogFormat::kLogfmt;
    for (const std::string& output : SplitList(values_.Get("log-outputs"))) {
      // systemd sends standard error to the journal.
      const bool is_error = output == "default" || output == "systemd/journal";
      etcd().log_outputs.push_back(is_error ? "stderr" : output);
    }
    return absl::OkStatus();
  }

  const Values& values_;
  Settings settings_;
  bool has_peer_socket_ = false;  // the peer URL is a Unix socket
};

// Scripts parse the first line.
std::string DescribeEtcdVersion() {
  utsname system{};
  const std::string machine = uname(&system) == 0 ? system.machine : "unknown";
  return absl::StrCat("etcd Version: ", kEtcdVersion, "\nGit SHA: Lockstep ", kVersion,
                      "\nGo Version: none, this is C++\nGo OS/Arch: linux/",
                      machine == "x86_64"    ? "amd64"
                      : machine == "aarch64" ? "arm64"
                                             : machine,
                      "\n");
}

}  // namespace

absl::StatusOr<Settings> SettingsOf(const Values& values) { return Translation(values).Run(); }

absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments,
                                            const std::vector<std::string>& environment) {
  LOCKSTEP_ASSIGN_OR_RETURN(Values values, ReadFlags(arguments));
  Invocation invocation;
  if (values.IsOn("help")) {
    invocation.print = DescribeFlags();
    return invocation;
  }
  if (values.IsOn("version")) {
    invocation.print = DescribeEtcdVersion();
    return invocation;
  }
  invocation.checks_only = values.IsOn("check-config");
  LOCKSTEP_RETURN_IF_ERROR(AddVariables(environment, &values));
  if (const std::string file = values.Get("config-file"); !file.empty()) {
    const Values replaced = values;
    LOCKSTEP_ASSIGN_OR_RETURN(values, ReadConfigFile(file));
    LOCKSTEP_RETURN_IF_ERROR(CheckNoSecurityLost(replaced, values));
    values.notes.push_back(absl::StrCat("all settings are read from ", file,
                                        "; flags and environment variables are ignored"));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(invocation.settings, SettingsOf(values));
  return invocation;
}

}  // namespace lockstep::server::etcd
