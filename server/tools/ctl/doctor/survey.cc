#include "server/tools/ctl/doctor/survey.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <tuple>
#include <utility>

namespace lockstep::server::ctl {
namespace {

void QueryStatus(net::Client& client, Duration timeout, EndpointStatus* response) {
  net::Outcome<v1::StatusResponse> outcome =
      client.Status(response->endpoint, {.timeout = timeout});
  if (const std::optional<net::Error> error = outcome.error()) {
    response->reason = error->text;
    response->is_denied = error->cause == net::ErrorCause::kUnauthenticated;
    response->lacks_leader = error->kind == net::ErrorKind::kNotLeader;
  } else {
    response->status = std::move(outcome.value());
  }
}

// Queries the endpoints from index `first` on, and waits for all. A node that hangs does not delay the others.
void QueryConcurrently(net::Client& client, Duration timeout, std::size_t first, Survey* survey) {
  std::vector<std::unique_ptr<net::Task>> tasks;
  for (std::size_t i = first; i < survey->responses.size(); ++i) {
    tasks.push_back(
        client.environment().Spawn("status", [&client, timeout, response = &survey->responses[i]] {
          QueryStatus(client, timeout, response);
        }));
  }
}

void AddIfNew(const std::string& address, Survey* survey) {
  const auto has_address = [&address](const EndpointStatus& response) {
    return response.endpoint == address;
  };
  if (!address.empty() &&
      std::none_of(survey->responses.begin(), survey->responses.end(), has_address)) {
    survey->responses.push_back(
        {.endpoint = address, .status = std::nullopt, .reason = "", .is_discovered = true});
  }
}

}  // namespace

std::string DescribeStaleness(const v1::StatusResponse& status) {
  if (status.leader_id() != 0 && !status.replaying()) {
    return "";
  }
  return "node " + std::to_string(status.node_id()) +
         (status.leader_id() == 0 ? " has no leader" : " is replaying its log") +
         ", so its data may be stale";
}

bool IsSameCluster(const v1::StatusResponse& a, const v1::StatusResponse& b) {
  return a.cluster_id() == b.cluster_id() &&
         (a.origin() == b.origin() || a.origin() == 0 || b.origin() == 0);
}

bool DigestsDiffer(const v1::StatusResponse& a, const v1::StatusResponse& b) {
  return a.cluster_id() == b.cluster_id() && a.origin() == b.origin() && a.applied_index() != 0 &&
         a.applied_index() == b.applied_index() && a.digest() != b.digest();
}

const v1::StatusResponse* Survey::View() const {
  const auto rank = [this](const v1::StatusResponse& status) {
    const auto same_cluster = std::count_if(
        responses.begin(), responses.end(),
        [&](const auto& other) { return other.status && IsSameCluster(status, *other.status); });
    return std::tuple(same_cluster, status.role() == v1::LEADER, status.term(),
                      status.last_index());
  };
  const v1::StatusResponse* best = nullptr;
  for (const EndpointStatus& response : responses) {
    if (response.status && (best == nullptr || rank(*response.status) > rank(*best))) {
      best = &*response.status;
    }
  }
  return best;
}

std::string Survey::ViewEndpoint() const {
  const auto found = std::ranges::find_if(responses, [view = View()](const EndpointStatus& each) {
    return each.status && &*each.status == view;
  });
  return found == responses.end() ? "" : found->endpoint;
}

net::Error EndpointError(const EndpointStatus& response) {
  return {.kind = response.is_denied ? net::ErrorKind::kInvalid : net::ErrorKind::kUnreachable,
          .certain = true,
          .text = response.endpoint + ": " + response.reason};
}

const v1::StatusResponse* Survey::StatusOf(std::uint64_t node) const {
  const v1::StatusResponse* const view = View();
  for (const EndpointStatus& response : responses) {
    if (response.status && response.status->node_id() == node &&
        IsSameCluster(*view, *response.status)) {
      return &*response.status;
    }
  }
  return nullptr;
}

std::vector<const v1::StatusResponse*> Survey::MemberStatuses() const {
  std::vector<const v1::StatusResponse*> statuses;
  if (const v1::StatusResponse* const view = View()) {
    for (const v1::Member& member : view->members()) {
      if (const v1::StatusResponse* const status = StatusOf(member.node_id())) {
        statuses.push_back(status);
      }
    }
  }
  return statuses;
}

Survey QueryEndpoints(net::Client& client, const std::vector<std::string>& endpoints,
                      Duration timeout) {
  Survey survey{.began = client.environment().Now(),
                .responses = {},
                .unix_time = client.environment().UnixTime()};
  for (const std::string& endpoint : endpoints) {
    survey.responses.push_back({.endpoint = endpoint, .status = std::nullopt, .reason = ""});
  }
  QueryConcurrently(client, timeout, 0, &survey);
  return survey;
}

void QueryOtherMembers(net::Client& client, Duration timeout, Survey* survey) {
  // The first list may be stale. The second is the leader's, if any member knows its address.
  constexpr int kRoundsMax = 3;
  for (int round = 0; round < kRoundsMax && survey->View() != nullptr; ++round) {
    const std::size_t queried = survey->responses.size();
    const v1::StatusResponse view = *survey->View();
    for (const v1::Member& member : view.members()) {
      if (survey->StatusOf(member.node_id()) == nullptr) {
        AddIfNew(member.client_address(), survey);
      }
    }
    QueryConcurrently(client, timeout, queried, survey);
  }
}

std::optional<v1::StatusResponse> QueryLeader(net::Client& client, Duration timeout,
                                              Survey survey) {
  const v1::StatusResponse* const view = survey.View();
  if (view == nullptr) {
    return std::nullopt;
  }
  if (view->role() != v1::LEADER) {
    const std::size_t queried = survey.responses.size();
    AddIfNew(std::string(view->leader_address()), &survey);
    QueryConcurrently(client, timeout, queried, &survey);
  }
  return *survey.View();
}

}  // namespace lockstep::server::ctl
