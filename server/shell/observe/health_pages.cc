#include "server/shell/observe/health_pages.h"

#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/node/base/version.h"
#include "server/node/runtime/health_monitor.h"

namespace lockstep::server {
namespace {

constexpr int kOk = 200;
constexpr int kUnavailable = 503;

constexpr char kText[] = "text/plain; charset=utf-8";

// Why a live member should get no clients for now; empty if it should.
std::string WhyUnavailable(const Status& status) {
  return status.is_replaying     ? "the member has not replayed its log yet"
         : RefusesWrites(status) ? "the member's disk is stalled"
                                 : "";
}

// A parsed request target, such as "/livez?verbose&exclude=a".
class Target {
 public:
  explicit Target(const std::string& target) : path_(target.substr(0, target.find('?'))) {
    if (path_.size() < target.size()) {
      options_ = absl::StrSplit(target.substr(path_.size() + 1), '&');
    }
  }

  const std::string& path() const { return path_; }
  bool Has(const std::string& option) const { return absl::c_linear_search(options_, option); }

 private:
  std::string path_;
  std::vector<std::string> options_;
};

struct NamedCheck {
  std::string name;
  std::function<std::string()> failure;  // returns "" if the check passes
};

bool HasAlarm(const Status& status, kv::Alarm::Type type) {
  return absl::c_any_of(status.alarms,
                        [type](const kv::Alarm& alarm) { return alarm.type == type; });
}

std::string CorruptionOf(const Status& status) {
  return HasAlarm(status, kv::Alarm::Type::kCorrupt) ? "alarm activated: CORRUPT"
                                                     : status.inconsistency;
}

// Returns "" on success. `no_leader` is the text for a missing leader; if it is empty, no leader is required.
std::string WhyNoLinearizableRead(const std::optional<Status>& status, bool cluster_matches,
                                  const char* no_leader, const HealthChecks& checks) {
  if (!status) {
    return "the node does not respond";
  }
  if (!cluster_matches) {
    return "the data is of another cluster";
  }
  if (*no_leader == '\0' || status->leader == NodeId()) {
    return no_leader;
  }
  return checks.can_read() ? "" : "a linearizable read has failed";
}

Page Health(const Target& target, const std::optional<Status>& status, bool cluster_matches,
            const HealthChecks& checks) {
  std::string failure = WhyNoLinearizableRead(
      status, cluster_matches, target.Has("serializable=true") ? "" : "RAFT NO LEADER", checks);
  if (status && !CorruptionOf(*status).empty() && !target.Has("exclude=CORRUPT")) {
    failure = "ALARM CORRUPT";
  }
  // With serializable=true this is a liveness probe, and a restart does not help a replay.
  if (failure.empty() && !target.Has("serializable=true")) {
    failure = WhyUnavailable(*status);
  }
  if (failure.empty() && (status->short_of_space || HasAlarm(*status, kv::Alarm::Type::kNoSpace)) &&
      !target.Has("exclude=NOSPACE")) {
    failure = "ALARM NOSPACE";
  }
  return failure.empty()
             ? Page{kText, R"({"health":"true","reason":""})", kOk}
             : Page{kText, absl::StrCat(R"({"health":"false","reason":")", failure, "\"}\n"),
                    kUnavailable};
}

// Runs all `checks` for the target `path`, or one of them for `path`/NAME.
std::optional<Page> ChecksPage(const Target& target, const std::string& path,
                               const std::vector<NamedCheck>& checks) {
  const bool is_for_all = target.path() == path;
  bool is_known = is_for_all;
  bool is_healthy = true;
  std::string lines;
  for (const auto& [name, check] : checks) {
    if (is_for_all ? target.Has("exclude=" + name)
                   : target.path() != absl::StrCat(path, "/", name)) {
      continue;
    }
    const std::string failure = check();
    is_known = true;
    is_healthy = is_healthy && failure.empty();
    lines += failure.empty() ? absl::StrCat("[+]", name, " ok\n")
                             : absl::StrCat("[-]", name, " failed: ", failure, "\n");
  }
  if (!is_known) {
    return std::nullopt;
  }
  if (!is_healthy) {
    return Page{kText, lines, kUnavailable};
  }
  return Page{kText, (target.Has("verbose") ? lines : "") + "ok\n", kOk};
}

}  // namespace

Page VersionPage() {
  return Page{"application/json",
              absl::StrCat(R"({"lockstep":")", kVersion, R"(","etcdserver":")", etcd::kEtcdVersion,
                           R"(","etcdcluster":")", etcd::kEtcdClusterVersion, R"(","storage":")",
                           etcd::kEtcdClusterVersion, "\"}\n"),
              kOk};
}

std::optional<Page> HealthPage(const std::string& target, const std::optional<Status>& status,
                               bool cluster_matches, const HealthChecks& checks) {
  const Target parsed(target);
  if (parsed.path() == "/health") {
    return Health(parsed, status, cluster_matches, checks);
  }
  if (parsed.path() == "/version") {
    return VersionPage();
  }
  const NamedCheck alive{"serializable_read",
                         [&] { return status ? "" : "the node does not respond"; }};
  if (std::optional<Page> page = ChecksPage(parsed, "/livez", {alive})) {
    return page;
  }
  std::vector<NamedCheck> ready = {
      {"data_corruption", [&] { return status ? CorruptionOf(*status) : ""; }},
      {alive.name,
       [&] {
         const std::string why = status ? WhyUnavailable(*status) : "";
         return why.empty() ? alive.failure() : why;
       }},
      {"linearizable_read", [&] {
         return WhyNoLinearizableRead(status, cluster_matches, "there is no leader", checks);
       }}};
  if (checks.must_vote != NodeId()) {
    ready.push_back({"non_learner", [&] {
                       return status && status->membership.membership.IsVoter(checks.must_vote)
                                  ? ""
                                  : "the member is a learner";
                     }});
  }
  return ChecksPage(parsed, "/readyz", ready);
}

}  // namespace lockstep::server
