#include "server/shell/config/etcd/command_line.h"

#include <sys/utsname.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "core/raft/membership.h"
#include "core/tools/spelling.h"
#include "server/node/base/contact.h"
#include "server/node/base/etcd_version.h"
#include "server/node/base/version.h"
#include "server/shell/config/check.h"
#include "server/shell/config/etcd/flags.h"
#include "server/shell/config/table.h"

namespace lockstep::server::etcd {
namespace {

constexpr std::uint64_t kHeartbeatsMin = 5;  // in an election timeout
constexpr std::uint64_t kElectionTimeoutMax = 50'000;

absl::Status Invalid(const std::string& text) { return absl::InvalidArgumentError(text); }
absl::Status Wrong(std::string_view flag, const std::string& what) {
  return Invalid(absl::StrCat("--", std::string(flag), ": ", what));
}
absl::Status Wrong(std::string_view flag, const absl::Status& why) {
  return Wrong(flag, std::string(why.message()));
}

std::vector<std::string> PartsOf(const std::string& list) {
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
  return !value.empty() && value != FindFlag(flag)->initial;
}

// A member dials its peers with the scheme on which it listens.
absl::Status PlaintextPeer(std::string_view flag, const Url& url) {
  return Wrong(flag, absl::StrCat(url.ToString(),
                                  " would be dialed in plaintext, because --listen-peer-urls has "
                                  "http: use one scheme for all peer URLs"));
}

// A configuration file replaces all flags and variables.
absl::Status CheckNoSecurityLost(const Values& replaced, const Values& file) {
  for (const Flag& flag : AllFlags()) {
    const std::string lost = replaced.Get(flag.name);
    const std::string used = file.Get(flag.name);
    if ((flag.is_security() && IsActive(replaced, flag.name) && lost != used) ||
        (ListensWithTls(flag.name, lost) && !ListensWithTls(flag.name, used))) {
      return Wrong(flag.name,
                   "this flag or its variable would be ignored because of --config-file: move it "
                   "into the file");
    }
  }
  return absl::OkStatus();
}

// Makes settings of values, step by step. The first thing that is wrong ends it.
class Translation {
 public:
  explicit Translation(const Values& values) : values_(values) {
    settings_.etcd.emplace();
    settings_.etcd->notes = values.notes;
    settings_.log_format = LogFormat::kEtcd;
    settings_.listen_metrics = std::nullopt;  // the port for clients serves them as well
  }

  absl::StatusOr<Settings> Run() {
    for (absl::Status (Translation::*const step)() :
         {&Translation::RefuseOthers, &Translation::TakeSame, &Translation::TakeName,
          &Translation::TakeClients, &Translation::TakePeers, &Translation::TakeMetrics,
          &Translation::TakeInitialCluster, &Translation::TakeTiming, &Translation::TakeLimits,
          &Translation::TakeHistory, &Translation::TakeLog}) {
      if (absl::Status status = (this->*step)(); !status.ok()) {
        return status;
      }
    }
    for (const Flag& flag : AllFlags()) {
      const bool is_secret =
          std::string_view(flag.name).ends_with("-password") && values_.IsGiven(flag.name);
      settings_.etcd->flags.emplace_back(flag.name,
                                         is_secret ? "(redacted)" : values_.Get(flag.name));
    }
    if (absl::Status status = Check(settings_); !status.ok()) {
      return status;
    }
    return std::move(settings_);
  }

 private:
  StartedAsEtcd& etcd() { return *settings_.etcd; }

  absl::Status RefuseOthers() {
    for (const Flag& flag : AllFlags()) {
      if (flag.use == Use::kRefused && IsActive(values_, flag.name)) {
        return Wrong(flag.name, absl::StrCat("this is not served; ", flag.help));
      }
    }
    return absl::OkStatus();
  }

  // `flag` is the one that people know.
  absl::Status Hand(std::string_view flag, std::string_view setting, const std::string& value) {
    const absl::Status status = Give(*FindSetting(setting), {value}, &settings_);
    return status.ok() ? status : Wrong(flag, status);
  }

  absl::Status TakeSame() {
    for (const Flag& flag : AllFlags()) {
      const std::string value = values_.Get(flag.name);
      if (flag.setting != nullptr && !value.empty()) {
        if (absl::Status status = Hand(flag.name, flag.setting, value); !status.ok()) {
          return status;
        }
      }
    }
    return absl::OkStatus();
  }

  absl::Status TakeName() {
    etcd().name = values_.Get("name");
    const std::string& name = etcd().name;
    if (name.empty() || std::any_of(name.begin(), name.end(), [](char c) {
          return c == '=' || c == ',' || !absl::ascii_isgraph(static_cast<unsigned char>(c));
        })) {
      return Wrong("name", absl::StrCat("'", name, "' is empty or has a blank, '=' or ',' in it"));
    }
    const std::string folder = values_.Get("data-dir");
    return Hand("data-dir", "data-dir", folder.empty() ? name + ".etcd" : folder);
  }

  // All of them have one scheme, since they lead to one port.
  absl::StatusOr<std::vector<Url>> UrlsOf(std::string_view flag) {
    std::vector<Url> urls;
    for (const std::string& part : PartsOf(values_.Get(flag))) {
      const absl::StatusOr<Url> url = ParseUrl(part);
      if (!url.ok()) {
        return Wrong(flag, url.status());
      }
      if (!urls.empty() && urls.front().is_encrypted != url->is_encrypted) {
        return Wrong(flag, "http and https together are not served");
      }
      urls.push_back(*url);
    }
    if (urls.empty()) {
      return Wrong(flag, "a URL is required");
    }
    return urls;
  }

  static void Listen(const std::vector<Url>& urls, std::optional<Address>* first,
                     std::vector<Address>* more) {
    *first = urls.front().address;
    for (const Url& url : urls) {
      // What all interfaces have is bound once.
      if (!(url.address == **first) &&
          std::find(more->begin(), more->end(), url.address) == more->end()) {
        more->push_back(url.address);
      }
    }
  }

  absl::Status TakeClients() {
    const absl::StatusOr<std::vector<Url>> listen = UrlsOf("listen-client-urls");
    if (!listen.ok()) {
      return listen.status();
    }
    if (values_.IsGiven("listen-client-urls") && !values_.IsGiven("advertise-client-urls")) {
      return Wrong("advertise-client-urls", "is required with --listen-client-urls");
    }
    const absl::StatusOr<std::vector<Url>> advertised = UrlsOf("advertise-client-urls");
    if (!advertised.ok()) {
      return advertised.status();
    }
    Listen(*listen, &settings_.listen_client, &settings_.also_listen_client);
    settings_.advertise_client = advertised->front().address;
    for (const Url& url : *advertised) {
      etcd().client_urls.push_back(url.ToString());
    }
    if (const std::string text = ToText(Contact{etcd().name, etcd().client_urls});
        text.size() > raft::kAddressBytesMax) {
      return Wrong("advertise-client-urls",
                   absl::StrCat("with the name it takes ", text.size(), " bytes, and at most ",
                                raft::kAddressBytesMax, " are kept"));
    }
    if (!listen->front().is_encrypted) {
      return TakePlaintext("", "listen-client-urls");
    }
    if (values_.Get("cert-file").empty()) {
      settings_.auto_tls = values_.IsOn("auto-tls");
      return settings_.auto_tls
                 ? RefuseClientAuth("", "--auto-tls verifies no certificates; set --cert-file")
                 : Wrong("cert-file", "is required where --listen-client-urls has https");
    }
    settings_.cert_file = values_.Get("cert-file");
    settings_.key_file = values_.Get("key-file");
    settings_.trusted_ca_file = values_.Get("trusted-ca-file");
    settings_.client_cert_auth = values_.IsOn("client-cert-auth");
    return absl::OkStatus();
  }

  // For a port that cannot verify certificates. `prefix` is that of its flags.
  absl::Status RefuseClientAuth(const std::string& prefix, const std::string& why) {
    for (const std::string& flag : {prefix + "client-cert-auth", prefix + "trusted-ca-file"}) {
      if (IsActive(values_, flag)) {
        return Wrong(flag, absl::StrCat("cannot be enforced: ", why, ", or remove this setting"));
      }
    }
    return absl::OkStatus();
  }

  absl::Status TakePlaintext(const std::string& prefix, const char* urls) {
    for (const std::string& flag : {prefix + "cert-file", prefix + "auto-tls"}) {
      if (IsActive(values_, flag)) {
        etcd().notes.push_back(
            absl::StrCat("--", flag, " has no effect: --", urls, " has http, and not https"));
      }
    }
    return RefuseClientAuth(prefix, absl::StrCat("--", urls, " has http; use https"));
  }

  absl::Status TakePeers() {
    const absl::StatusOr<std::vector<Url>> listen = UrlsOf("listen-peer-urls");
    if (!listen.ok()) {
      return listen.status();
    }
    const absl::StatusOr<std::vector<Url>> advertised = UrlsOf("initial-advertise-peer-urls");
    if (!advertised.ok()) {
      return advertised.status();
    }
    if (advertised->size() > 1) {
      return Wrong("initial-advertise-peer-urls", "a member has one peer URL here");
    }
    Listen(*listen, &settings_.listen_peer, &settings_.also_listen_peer);
    settings_.advertise_peer = advertised->front().address;
    if (!listen->front().is_encrypted) {
      if (advertised->front().is_encrypted) {
        return PlaintextPeer("initial-advertise-peer-urls", advertised->front());
      }
      return TakePlaintext("peer-", "listen-peer-urls");
    }
    settings_.peer_auto_tls =
        values_.Get("peer-cert-file").empty() && values_.IsOn("peer-auto-tls");
    if (settings_.peer_auto_tls) {
      return RefuseClientAuth("peer-",
                              "--peer-auto-tls verifies no certificates; set --peer-cert-file");
    }
    for (const char* const flag : {"peer-cert-file", "peer-key-file", "peer-trusted-ca-file"}) {
      if (values_.Get(flag).empty()) {
        return Wrong(flag, "is required where --listen-peer-urls has https");
      }
    }
    settings_.peer_cert_file = values_.Get("peer-cert-file");
    settings_.peer_key_file = values_.Get("peer-key-file");
    settings_.peer_trusted_ca_file = values_.Get("peer-trusted-ca-file");
    settings_.peer_skip_client_san_verification = values_.IsOn("peer-skip-client-san-verification");
    return absl::OkStatus();
  }

  absl::Status TakeMetrics() {
    if (values_.Get("listen-metrics-urls").empty()) {
      return absl::OkStatus();
    }
    const absl::StatusOr<std::vector<Url>> urls = UrlsOf("listen-metrics-urls");
    if (!urls.ok()) {
      return urls.status();
    }
    if (urls->front().is_encrypted) {
      return Wrong("listen-metrics-urls", "only http is served there");
    }
    Listen(*urls, &settings_.listen_metrics, &settings_.also_listen_metrics);
    return absl::OkStatus();
  }

  absl::Status TakeInitialCluster() {
    constexpr char kFlag[] = "initial-cluster";
    std::set<std::string> found;
    for (const std::string& part : PartsOf(values_.Get(kFlag))) {
      const std::size_t equals = part.find('=');
      if (equals == std::string::npos) {
        return Wrong(kFlag, absl::StrCat("'", part, "' is not of the form NAME=URL"));
      }
      const absl::StatusOr<Url> url = ParseUrl(part.substr(equals + 1));
      if (!url.ok()) {
        return Wrong(kFlag, url.status());
      }
      if (url->is_encrypted && !settings_.peers_use_tls()) {
        return PlaintextPeer(kFlag, *url);
      }
      const std::string name = part.substr(0, equals);
      // 'etcdctl member add' has no names for members that were added and have yet to be started.
      if (!name.empty() && !found.insert(name).second) {
        return Wrong(kFlag, absl::StrCat(name, " comes twice: a member has one peer URL here"));
      }
      etcd().initial_cluster.push_back({name, url->address});
    }
    if (etcd().initial_cluster.empty()) {
      etcd().initial_cluster.push_back({etcd().name, *settings_.advertise_peer});
    }
    if (etcd().initial_cluster.size() > raft::kMembersMax) {
      return Wrong(kFlag, absl::StrCat("there are at most ", raft::kMembersMax, " members"));
    }
    const std::string state = values_.Get("initial-cluster-state");
    if (state != "new" && state != "existing") {
      return Wrong("initial-cluster-state",
                   absl::StrCat("'", state, "' is neither new nor existing"));
    }
    etcd().joins = state == "existing";
    return Hand("initial-cluster-token", "cluster-name", values_.Get("initial-cluster-token"));
  }

  absl::Status TakeTiming() {
    const std::uint64_t heartbeat = CountOf("heartbeat-ms");
    const std::uint64_t election = CountOf("election-timeout-ms");
    if (election > kElectionTimeoutMax) {
      return Wrong("election-timeout",
                   absl::StrCat(election, " is more than ", kElectionTimeoutMax));
    }
    if (election < kHeartbeatsMin * heartbeat) {
      return Wrong("election-timeout", absl::StrCat(election, " is less than ", kHeartbeatsMin,
                                                    " times --heartbeat-interval, ", heartbeat));
    }
    return absl::OkStatus();
  }

  // As TakeSame() has handed it on.
  std::uint64_t CountOf(const char* setting) const {
    std::uint64_t count = 0;
    const auto given = settings_.given.find(setting);
    return given != settings_.given.end() && absl::SimpleAtoi(given->second.front(), &count) ? count
                                                                                             : 0;
  }

  absl::Status TakeLimits() {
    const std::string entries = values_.Get("snapshot-count");
    if (entries != "0") {
      if (absl::Status status = Hand("snapshot-count", "checkpoint-entries", entries);
          !status.ok()) {
        return status;
      }
    }
    // A value may be as large as the request that has it.
    for (const char* const setting : {"request-bytes-max", "value-bytes-max"}) {
      if (absl::Status status =
              Hand("max-request-bytes", setting, values_.Get("max-request-bytes"));
          !status.ok()) {
        return status;
      }
    }
    std::int64_t quota = 0;
    if (!absl::SimpleAtoi(values_.Get("quota-backend-bytes"), &quota)) {
      return Wrong("quota-backend-bytes", "expected a whole number of bytes");
    }
    if (absl::Status status = Hand("quota-backend-bytes", "data-bytes-max",
                                   absl::StrCat(std::max<std::int64_t>(quota, 0)));
        !status.ok()) {
      return status;
    }
    if (!absl::SimpleAtoi(values_.Get("max-learners"), &etcd().learners_max)) {
      return Wrong("max-learners", "expected a whole number");
    }
    return absl::OkStatus();
  }

  // Of a flag that has times such as "10m".
  absl::StatusOr<std::string> MillisecondsOf(std::string_view flag, Duration unit) {
    const std::string text = values_.Get(flag);
    const std::optional<Duration> time = ParseDuration(text, unit);
    if (!time) {
      return Wrong(flag, absl::StrCat("'", text, "' is not a time such as 30m"));
    }
    return absl::StrCat(time->ns / 1'000'000);
  }

  absl::Status TakeHistory() {
    constexpr char kProgress[] = "watch-progress-notify-interval";
    std::uint64_t number = 0;
    if (!values_.from_file && absl::SimpleAtoi(values_.Get(kProgress), &number)) {
      return Wrong(kProgress, "a unit is missing, as in 10m");
    }
    const absl::StatusOr<std::string> progress = MillisecondsOf(kProgress, Duration{1});
    if (!progress.ok()) {
      return progress.status();
    }
    if (absl::Status status = Hand(kProgress, "watch-progress-ms", *progress); !status.ok()) {
      return status;
    }
    const std::string kept = values_.Get("auto-compaction-retention");
    const std::string mode = values_.Get("auto-compaction-mode");
    if (mode == "revision") {
      if (!absl::SimpleAtoi(kept, &settings_.history_revisions_max)) {
        return Wrong("auto-compaction-retention", "expected a number of revisions");
      }
      return absl::OkStatus();
    }
    if (mode != "periodic") {
      return Wrong("auto-compaction-mode",
                   absl::StrCat("'", mode, "' is neither periodic nor revision"));
    }
    const absl::StatusOr<std::string> age =
        MillisecondsOf("auto-compaction-retention", Seconds(3600));
    if (!age.ok()) {
      return age.status();
    }
    return *age == "0" ? absl::OkStatus()
                       : Hand("auto-compaction-retention", "history-age-ms", *age);
  }

  absl::Status TakeLog() {
    const std::string level = values_.Get("log-level");
    // The levels above have no lines of their own here.
    const bool is_above = level == "panic" || level == "dpanic" || level == "fatal";
    if (absl::Status status = Hand("log-level", "log-level",
                                   values_.IsOn("debug") ? "debug"
                                   : is_above            ? "error"
                                                         : level);
        !status.ok()) {
      return status;
    }
    const std::string format = values_.Get("log-format");
    if (format != "json" && format != "console") {
      return Wrong("log-format", absl::StrCat("'", format, "' is neither json nor console"));
    }
    settings_.log_format = format == "json" ? LogFormat::kEtcd : LogFormat::kLogfmt;
    for (const std::string& output : PartsOf(values_.Get("log-outputs"))) {
      // The journal has standard error.
      const bool is_error = output == "default" || output == "systemd/journal";
      etcd().log_outputs.push_back(is_error ? "stderr" : output);
    }
    return absl::OkStatus();
  }

  const Values& values_;
  Settings settings_;
};

// Scripts take the first line apart.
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
  absl::StatusOr<Values> values = ReadFlags(arguments);
  if (!values.ok()) {
    return values.status();
  }
  Invocation invocation;
  if (values->IsOn("help")) {
    invocation.print = DescribeFlags();
    return invocation;
  }
  if (values->IsOn("version")) {
    invocation.print = DescribeEtcdVersion();
    return invocation;
  }
  if (const absl::Status status = AddVariables(environment, &*values); !status.ok()) {
    return status;
  }
  if (const std::string file = values->Get("config-file"); !file.empty()) {
    const Values replaced = *values;
    values = ReadConfigFile(file);
    if (!values.ok()) {
      return values.status();
    }
    if (const absl::Status status = CheckNoSecurityLost(replaced, *values); !status.ok()) {
      return status;
    }
    values->notes.push_back(
        absl::StrCat("the settings are those of ", file, ", and no flags or variables"));
  }
  absl::StatusOr<Settings> settings = SettingsOf(*values);
  if (!settings.ok()) {
    return settings.status();
  }
  invocation.settings = *std::move(settings);
  return invocation;
}

}  // namespace lockstep::server::etcd
