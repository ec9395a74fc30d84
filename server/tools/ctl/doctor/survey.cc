#include "server/tools/ctl/doctor/survey.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <tuple>
#include <utility>

namespace lockstep::server::ctl {
namespace {

void Ask(net::Client& client, Duration timeout, NodeAnswer* answer) {
  net::Outcome<v1::StatusResponse> outcome = client.Status(answer->endpoint, {.timeout = timeout});
  if (const std::optional<net::Error> error = outcome.error()) {
    answer->reason = error->text;
    answer->is_denied = error->cause == net::ErrorCause::kUnauthenticated;
    answer->lacks_leader = error->kind == net::ErrorKind::kNotLeader;
  } else {
    answer->status = std::move(outcome.value());
  }
}

// Fills in the answers from position `first` on. A node that hangs does not delay the others.
void AskConcurrently(net::Client& client, Duration timeout, std::size_t first, Survey* survey) {
  std::vector<std::unique_ptr<net::Task>> tasks;
  for (std::size_t i = first; i < survey->answers.size(); ++i) {
    tasks.push_back(client.environment().Spawn(
        "status",
        [&client, timeout, answer = &survey->answers[i]] { Ask(client, timeout, answer); }));
  }
}

void AddIfNew(const std::string& address, Survey* survey) {
  const auto has_it = [&address](const NodeAnswer& answer) { return answer.endpoint == address; };
  if (!address.empty() && std::none_of(survey->answers.begin(), survey->answers.end(), has_it)) {
    survey->answers.push_back(
        {.endpoint = address, .status = std::nullopt, .reason = "", .is_discovered = true});
  }
}

}  // namespace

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
    const auto responses = std::count_if(answers.begin(), answers.end(), [&](const auto& other) {
      return other.status && IsSameCluster(status, *other.status);
    });
    return std::tuple(responses, status.role() == v1::LEADER, status.term(), status.last_index());
  };
  const v1::StatusResponse* best = nullptr;
  for (const NodeAnswer& answer : answers) {
    if (answer.status && (best == nullptr || rank(*answer.status) > rank(*best))) {
      best = &*answer.status;
    }
  }
  return best;
}

const v1::StatusResponse* Survey::Of(std::uint64_t node) const {
  const v1::StatusResponse* const view = View();
  for (const NodeAnswer& answer : answers) {
    if (answer.status && answer.status->node_id() == node && IsSameCluster(*view, *answer.status)) {
      return &*answer.status;
    }
  }
  return nullptr;
}

std::vector<const v1::StatusResponse*> Survey::OfMembers() const {
  std::vector<const v1::StatusResponse*> responses;
  if (const v1::StatusResponse* const view = View()) {
    for (const v1::Member& member : view->members()) {
      if (const v1::StatusResponse* const status = Of(member.node_id())) {
        responses.push_back(status);
      }
    }
  }
  return responses;
}

Survey AskEndpoints(net::Client& client, const std::vector<std::string>& endpoints,
                    Duration timeout) {
  Survey survey{.began = client.environment().Now(), .answers = {}};
  for (const std::string& endpoint : endpoints) {
    survey.answers.push_back({.endpoint = endpoint, .status = std::nullopt, .reason = ""});
  }
  AskConcurrently(client, timeout, 0, &survey);
  return survey;
}

void AskOtherMembers(net::Client& client, Duration timeout, Survey* survey) {
  // The first list may be stale. The second is the leader's, if any member knows its address.
  constexpr int kRoundsMax = 3;
  for (int round = 0; round < kRoundsMax && survey->View() != nullptr; ++round) {
    const std::size_t asked = survey->answers.size();
    const v1::StatusResponse view = *survey->View();
    for (const v1::Member& member : view.members()) {
      if (survey->Of(member.node_id()) == nullptr) {
        AddIfNew(member.client_address(), survey);
      }
    }
    AskConcurrently(client, timeout, asked, survey);
  }
}

std::optional<v1::StatusResponse> AskLeader(net::Client& client, Duration timeout, Survey survey) {
  const v1::StatusResponse* const view = survey.View();
  if (view == nullptr) {
    return std::nullopt;
  }
  if (view->role() != v1::LEADER) {
    const std::size_t asked = survey.answers.size();
    AddIfNew(std::string(view->leader_address()), &survey);
    AskConcurrently(client, timeout, asked, &survey);
  }
  return *survey.View();
}

}  // namespace lockstep::server::ctl
