#include "server/tools/ctl/commands/status.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/node/base/health_rules.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/doctor/finding.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server::ctl {
namespace {

const char* RoleName(v1::Role role) {
  switch (role) {
    case v1::FOLLOWER:
      return "follower";
    case v1::PRE_CANDIDATE:
      return "pre-candidate";
    case v1::CANDIDATE:
      return "candidate";
    case v1::LEADER:
      return "leader";
    default:
      return "unknown";
  }
}

std::string Hex(std::uint64_t number) { return absl::StrFormat("%016x", number); }

std::string EndpointJson(const EndpointStatus& response) {
  Json json;
  json.Text("endpoint", response.endpoint).Bool("reachable", response.status.has_value());
  if (!response.status) {
    return json.Text("reason", response.reason).Object();
  }
  const v1::StatusResponse& status = *response.status;
  json.Number("node_id", status.node_id())
      .Text("cluster_id", std::to_string(status.cluster_id()))
      .Text("role", RoleName(status.role()))
      .Bool("healthy", HealthProblems(status).empty())
      .Number("term", status.term())
      .Number("leader_id", status.leader_id())
      .Text("leader_address", status.leader_address())
      .Number("first_index", status.first_index())
      .Number("last_index", status.last_index())
      .Number("durable_index", status.durable_index())
      .Number("commit_index", status.commit_index())
      .Number("applied_index", status.applied_index())
      .Number("checkpoint_index", status.checkpoint_index())
      .Number("revision", status.revision())
      .Text("digest", Hex(status.digest()))
      .Number("keys", status.keys())
      .Number("sessions", status.sessions())
      .Number("pending_requests", status.pending_requests())
      .Number("log_db_bytes", status.log_db_bytes())
      .Number("state_db_bytes", status.state_db_bytes())
      .Number("disk_free_bytes", status.disk_free_bytes())
      .Bool("no_space", status.no_space())
      .Bool("other_cluster", status.other_cluster())
      .Bool("inconsistent", status.inconsistent())
      .Bool("replaying", status.replaying())
      .Bool("lagging", status.lagging())
      .Text("origin", std::to_string(status.origin()))
      .Raw("troubles", JsonArray(status.troubles(), JsonString))
      .Bool("client_tls", status.client_tls())
      .Bool("peer_tls", status.peer_tls())
      .Text("version", status.version())
      .Number("log_format_version", status.log_format_version())
      .Number("state_format_version", status.state_format_version())
      .Number("uptime_ms", status.uptime_ns() / 1'000'000);
  return json.Object();
}

std::string DescribeHealth(const v1::StatusResponse& status) {
  const std::vector<HealthProblem> problems = HealthProblems(status);
  const char* const health = !problems.empty()   ? NameOf(problems.front())
                             : status.no_space() ? "no space"
                                                 : "healthy";
  const char* const encrypted = status.client_tls() && status.peer_tls() ? ", TLS"
                                : status.client_tls()                    ? ", TLS with clients"
                                : status.peer_tls()                      ? ", TLS with peers"
                                                                         : "";
  const char* const mode = status.standby().mode() == v1::StandbyStatus::SEEDING ||
                                   status.standby().mode() == v1::StandbyStatus::FOLLOWING
                               ? ", standby"
                               : "";
  return absl::StrCat(health, mode, encrypted, status.alarms().empty() ? "" : ", alarm raised");
}

// Whether the member refuses its clients until the cluster or its operator acts.
bool IsOutOfService(const EndpointStatus& response) {
  return response.status &&
         std::ranges::any_of(HealthProblems(*response.status), [](HealthProblem problem) {
           return problem == HealthProblem::kNoLeader || problem == HealthProblem::kFenced ||
                  problem == HealthProblem::kOtherCluster ||
                  problem == HealthProblem::kCorruptAlarm || problem == HealthProblem::kUnprotected;
         });
}

std::vector<std::string> EndpointRow(const EndpointStatus& response) {
  if (!response.status) {
    return {response.endpoint, "-",
            absl::StrCat(response.is_denied ? "needs --user: " : "unreachable: ", response.reason)};
  }
  const v1::StatusResponse& status = *response.status;
  return {response.endpoint,
          std::to_string(status.node_id()),
          RoleName(status.role()),
          std::to_string(status.term()),
          status.leader_id() == 0 ? "-" : std::to_string(status.leader_id()),
          std::to_string(status.applied_index()),
          std::to_string(status.commit_index()),
          std::to_string(status.revision()),
          std::to_string(status.keys()),
          Hex(status.digest()),
          FormatSize(status.log_db_bytes()),
          FormatSize(status.state_db_bytes()),
          DescribeHealth(status)};
}

// Members compare their digests only now and then.
std::vector<EndpointStatus> WithDigestsCompared(std::vector<EndpointStatus> responses) {
  for (EndpointStatus& response : responses) {
    if (!response.status) {
      continue;
    }
    v1::StatusResponse& own = *response.status;
    for (const EndpointStatus& other : responses) {
      if (!own.inconsistent() && other.status && DigestsDiffer(own, *other.status)) {
        own.set_inconsistent(true);
        own.add_troubles(absl::StrCat("its digest at index ", own.applied_index(),
                                      " differs from that of node ", other.status->node_id(),
                                      ": they hold different data. Run 'lockstepctl doctor'"));
      }
    }
  }
  return responses;
}

// A follower does not know of uncommitted entries that it lacks.
std::vector<EndpointStatus> WithLagSeenBy(const ClusterView& view,
                                          std::vector<EndpointStatus> responses) {
  for (EndpointStatus& response : responses) {
    if (view && response.status && IsSameCluster(*view, *response.status)) {
      const v1::Member* const member = FindMember(*view, response.status->node_id());
      if (member != nullptr && IsLagging(*view, *member)) {
        response.status->set_lagging(true);
      }
    }
  }
  return responses;
}

std::vector<std::uint64_t> UnavailableIn(const ClusterView& view) {
  return view ? UnavailableMembers(*view) : std::vector<std::uint64_t>();
}

// Returns "" if all responses are from one cluster.
std::string DescribeDifferentClusters(const std::vector<EndpointStatus>& responses) {
  for (const EndpointStatus& a : responses) {
    for (const EndpointStatus& b : responses) {
      if (a.status && b.status && !IsSameCluster(*a.status, *b.status)) {
        return absl::StrCat(
            "\n", a.endpoint, " and ", b.endpoint,
            " belong to different clusters: check --endpoints, and run 'lockstepctl doctor'\n");
      }
    }
  }
  return "";
}

class StatusCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_flag("--cluster", cluster_,
                 "Also request the status of all other members, at their client addresses.");
  }

  Printed Run(const Context& context) override {
    Survey survey = QueryEndpoints(*context.client, context.endpoints, context.timeout);
    if (cluster_) {
      QueryOtherMembers(*context.client, context.timeout, &survey);
    }
    return Print(survey.responses, context.json,
                 QueryLeader(*context.client, ViewTimeout(context), survey));
  }

 private:
  bool cluster_ = false;
};

}  // namespace

Duration ViewTimeout(const Context& context) { return std::min(context.timeout / 4, Seconds(2)); }

Json& AddAvailability(const ClusterView& view, Json& json) {
  if (!view) {
    return json;
  }
  const std::vector<std::uint64_t> unreachable = UnreachableMembers(*view);
  return json
      .Raw("unreachable_members",
           JsonArray(unreachable, [](std::uint64_t id) { return std::to_string(id); }))
      .Raw("fault_tolerance",
           std::to_string(CountVoters(*view, UnavailableMembers(*view)).fault_tolerance()));
}

std::string DescribeAvailability(const ClusterView& view) {
  const std::vector<std::uint64_t> unavailable = UnavailableIn(view);
  if (unavailable.empty()) {
    return "";
  }
  std::string text = "\n";
  for (const std::uint64_t id : unavailable) {
    if (IsLagging(*view, *FindMember(*view, id))) {
      absl::StrAppend(&text, "node ", id, " is lagging; ");
      continue;
    }
    const std::optional<Duration> silence = SilenceOf(*view, id);
    absl::StrAppend(&text, "node ", id,
                    silence ? absl::StrCat(" has not been heard for ", FormatDuration(*silence))
                            : absl::StrCat(" is not connected to node ", view->node_id()),
                    "; ");
  }
  const int tolerance = CountVoters(*view, unavailable).fault_tolerance();
  return absl::StrCat(text,
                      tolerance < 0 ? "the other voters are no quorum"
                      : tolerance == 0
                          ? "one more failure loses the quorum"
                          : absl::StrCat(tolerance + 1, " more failures lose the quorum"),
                      ". Run 'lockstepctl doctor'.\n");
}

Printed Print(const std::vector<EndpointStatus>& responses, bool json, const ClusterView& view) {
  const std::vector<EndpointStatus> nodes = WithLagSeenBy(view, WithDigestsCompared(responses));
  const bool all = std::all_of(nodes.begin(), nodes.end(), [](const EndpointStatus& response) {
    return response.status.has_value();
  });
  const bool differ = std::any_of(nodes.begin(), nodes.end(), [](const EndpointStatus& response) {
    return response.status && response.status->inconsistent();
  });
  const ExitCode code = !all                                         ? ExitCode::kNotDone
                        : differ                                     ? ExitCode::kConditionFailed
                        : std::ranges::any_of(nodes, IsOutOfService) ? ExitCode::kCritical
                                                                     : ExitCode::kOk;
  if (json) {
    return PrintJson(
        AddAvailability(
            view,
            Json().Bool("ok", code == ExitCode::kOk).Raw("nodes", JsonArray(nodes, EndpointJson))),
        code);
  }
  std::vector<std::vector<std::string>> rows = {{"ENDPOINT", "NODE", "ROLE", "TERM", "LEADER",
                                                 "APPLIED", "COMMITTED", "REVISION", "KEYS",
                                                 "DIGEST", "LOG.DB", "STATE.DB", "HEALTH"}};
  for (const EndpointStatus& response : nodes) {
    rows.push_back(EndpointRow(response));
    if (response.status && response.status->leader_id() != 0 && !UnavailableIn(view).empty()) {
      rows.back().back() += ", cluster degraded";
    }
  }
  std::string diagnostics;
  for (const EndpointStatus& response : nodes) {
    if (response.status) {
      for (const std::string& diagnostic : response.status->troubles()) {
        absl::StrAppend(&diagnostics, "\nnode ", response.status->node_id(), ": ", diagnostic,
                        "\n");
      }
    }
  }
  return {code,
          Table(rows) + DescribeDifferentClusters(nodes) + diagnostics + DescribeAvailability(view),
          ""};
}

void AddStatus(CLI::App& app, CommandSet& commands) {
  commands.Add<StatusCommand>(
      app, "status", "Show the status of each endpoint, and which members are unreachable.");
}

}  // namespace lockstep::server::ctl
