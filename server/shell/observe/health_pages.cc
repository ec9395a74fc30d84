#include "server/shell/observe/health_pages.h"

#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/node/base/health_rules.h"
#include "server/node/base/version.h"

namespace lockstep::server {
namespace {

constexpr int kOk = 200;
constexpr int kUnavailable = 503;

constexpr char kText[] = "text/plain; charset=utf-8";

constexpr char kNoResponse[] = "the node does not respond";
constexpr char kOfOtherCluster[] = "the data is of another cluster";

// Why each of etcd's checks fails; empty if it passes.
struct CheckFailures {
  std::string data_corruption;
  std::string serializable_read;
  std::string linearizable_read;
};

// Assigns each of the member's problems to a check.
CheckFailures FailuresOf(const std::optional<Status>& status, bool cluster_matches,
                         const char* no_leader) {
  if (!status) {
    return {"", kNoResponse, kNoResponse};
  }
  CheckFailures failures;
  const auto fail = [](std::string& check, const std::string& reason) {
    if (check.empty()) {
      check = reason;
    }
  };
  for (const HealthProblem problem : HealthProblems(*status, !cluster_matches)) {
    switch (problem) {
      case HealthProblem::kInconsistent:
        fail(failures.data_corruption, status->inconsistency);
        break;
      case HealthProblem::kCorruptAlarm:
        fail(failures.data_corruption, "alarm activated: CORRUPT");
        break;
      case HealthProblem::kReplaying:
        fail(failures.serializable_read, "the member has not replayed its log yet");
        break;
      case HealthProblem::kDiskStalled:
        fail(failures.serializable_read, "the member's disk is stalled");
        break;
      case HealthProblem::kOtherCluster:
        fail(failures.linearizable_read, kOfOtherCluster);
        break;
      case HealthProblem::kNoLeader:
        fail(failures.linearizable_read, no_leader);
        break;
      case HealthProblem::kPartitioned:
      case HealthProblem::kLagging:
      case HealthProblem::kFenced:
      case HealthProblem::kUnprotected:
        fail(failures.linearizable_read, absl::StrCat("the member is ", NameOf(problem)));
        break;
    }
  }
  return failures;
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

// Returns "" on success. Makes a read only if no cause is known.
std::string WhyNoLinearizableRead(const CheckFailures& failures, const HealthChecks& checks) {
  return !failures.linearizable_read.empty() || checks.can_read()
             ? failures.linearizable_read
             : "a linearizable read has failed";
}

Page Health(const Target& target, const std::optional<Status>& status, bool cluster_matches,
            const HealthChecks& checks) {
  const CheckFailures failures = FailuresOf(status, cluster_matches, "RAFT NO LEADER");
  std::string failure;
  if (!failures.data_corruption.empty() && !target.Has("exclude=CORRUPT")) {
    failure = "ALARM CORRUPT";
  } else if (target.Has("serializable=true")) {
    // This is a liveness probe, and a restart helps neither a replay nor a member that lags.
    failure = !status ? kNoResponse : cluster_matches ? "" : kOfOtherCluster;
  } else {
    failure = WhyNoLinearizableRead(failures, checks);
    if (failure.empty()) {
      failure = failures.serializable_read;
    }
    // A proxy finds the active cluster by this. /readyz passes, or a rolling restart would wait for ever.
    if (failure.empty() && status->standby.mode != kv::ClusterMode::kActive) {
      failure = "the cluster is a standby";
    }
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
                               const std::vector<NamedCheck>& checks, const HealthChecks& options) {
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
    options.count(path.substr(1), name, failure.empty());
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
  const NamedCheck alive{"serializable_read", [&] { return status ? "" : kNoResponse; }};
  if (std::optional<Page> page = ChecksPage(parsed, "/livez", {alive}, checks)) {
    return page;
  }
  const CheckFailures failures = FailuresOf(status, cluster_matches, "there is no leader");
  std::vector<NamedCheck> ready = {
      {"data_corruption", [&] { return failures.data_corruption; }},
      {alive.name, [&] { return failures.serializable_read; }},
      {"linearizable_read", [&] { return WhyNoLinearizableRead(failures, checks); }}};
  if (checks.must_vote != NodeId()) {
    ready.push_back({"non_learner", [&] {
                       return status && status->membership.membership.IsVoter(checks.must_vote)
                                  ? ""
                                  : "the member is a learner";
                     }});
  }
  return ChecksPage(parsed, "/readyz", ready, checks);
}

}  // namespace lockstep::server
