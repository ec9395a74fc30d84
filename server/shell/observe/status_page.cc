#include "server/shell/observe/status_page.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>
#include <set>
#include <vector>

#include "absl/strings/ascii.h"
#include "server/node/base/health_rules.h"
#include "server/node/native/cluster_service.h"
#include "server/node/rpc/invoke.h"
#include "server/shell/status_page_html.h"

namespace lockstep::server {
namespace {

constexpr Duration kSurveyPause = Milliseconds(500);
constexpr Duration kSurveyTimeout = Seconds(1);
constexpr Duration kSurveyLifetime = Seconds(5);
constexpr Duration kPointInterval = Seconds(2);
constexpr std::size_t kPointsMax = 300;

// Interpolates within a bucket, as Prometheus does. NaN, which is null in JSON, without requests.
double Quantile(const Metrics::Buckets& buckets, double fraction) {
  const double rank = fraction * buckets.rbegin()->second;
  double low = 0;
  double below = 0;
  for (const auto& [high, count] : buckets) {
    if (count > rank) {
      return std::isinf(high) ? low : std::lerp(low, high, (rank - below) / (count - below));
    }
    low = high;
    below = count;
  }
  return NAN;
}

// Only the leader knows the lag. Each member knows the standbys that poll it.
void AddStandbyState(const ctl::Survey& survey, bool is_full, nlohmann::json* json) {
  const v1::StandbyStatus& standby = survey.View()->standby();
  (*json)["mode"] = absl::AsciiStrToLower(v1::StandbyStatus::Mode_Name(standby.mode()));
  if (standby.has_lag_ns()) {
    (*json)["copy_lag_ns"] = standby.lag_ns();
  }
  std::set<std::string> standbys;
  for (const ctl::EndpointStatus& response : survey.responses) {
    if (response.status) {
      standbys.insert(response.status->standbys().begin(), response.status->standbys().end());
    }
  }
  (*json)["standbys"] = standbys.size();
  if (is_full) {
    (*json)["standby_names"] = standbys;
    (*json)["other_urls"] = std::vector(standby.urls().begin(), standby.urls().end());
  }
}

// Unless `is_full`, it has only the cluster's name and the kinds of data that /metrics has. That excludes addresses, and
// the texts of findings, which quote addresses, paths and errors.
// Node IDs are strings, since JavaScript would round them.
std::string SurveyJson(const ctl::Survey& survey, const ctl::Findings& findings,
                       const nlohmann::json& series, const std::string& cluster_name,
                       bool is_full) {
  const v1::StatusResponse& own = *survey.responses.front().status;
  const v1::StatusResponse& view = *survey.View();
  nlohmann::json json = {{"cluster", cluster_name},
                         {"node", std::to_string(own.node_id())},
                         {"leader", std::to_string(view.leader_id())},
                         {"term", view.term()},
                         {"keys", own.keys()},
                         {"quota_bytes", own.database_size().quota_bytes()},
                         {"series", series},
                         {"members", nlohmann::json::array()},
                         {"findings", nlohmann::json::array()}};
  AddStandbyState(survey, is_full, &json);
  for (const v1::Member& member : view.members()) {
    nlohmann::json row = {{"node", std::to_string(member.node_id())},
                          {"learner", member.standing() == v1::Member::LEARNER}};
    if (const v1::StatusResponse* const status = survey.StatusOf(member.node_id())) {
      row["role"] = v1::Role_Name(status->role());
      row["version"] = status->version();
      row["lag"] = view.commit_index() - std::min(view.commit_index(), status->applied_index());
      row["sync_ns"] = status->log_sync_median_ns();
      row["bytes"] = status->has_database_size() ? status->database_size().in_use_bytes()
                                                 : status->state_db_bytes();
    }
    if (is_full) {
      row["address"] = member.client_address();
      row["tls"] = own.client_tls();
    }
    json["members"].push_back(std::move(row));
  }
  for (const ctl::Finding& finding : findings) {
    json["findings"].push_back(
        {{"kind", finding.kind->name},
         {"critical", finding.kind->severity == ctl::Severity::kCritical},
         {"node", std::to_string(finding.node)},
         {"message", is_full ? finding.message : ""},
         {"next_step", is_full ? finding.next_step : "Run 'lockstepctl doctor' for details."}});
  }
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace

StatusPage::StatusPage(const ServiceContext* node, const BackupScheduler* backups,
                       const Metrics* metrics)
    : node_(*node),
      backups_(*backups),
      metrics_(*metrics),
      requests_(*node->environment),
      last_point_(node->Now()),
      task_(*node->environment, "status-page", kSurveyPause, {&requests_}, [this] {
        UpdateIfRequested();
        return Instant::Never();
      }) {}

Page StatusPage::Html() { return {"text/html; charset=utf-8", kStatusPageHtml}; }

Page StatusPage::Json() {
  is_requested_ = true;
  requests_.Notify();
  const bool needs_credentials = node_.dispatcher->auth_is_enabled() ||
                                 node_.settings->client_cert_auth ||
                                 !node_.settings->trusted_ca_file.empty();
  const net::MutexLock lock(mutex_);
  return node_.Now() < expires_
             ? Page{"application/json", needs_credentials ? public_json_ : full_json_}
             : Page{"application/json", "{}", 202};
}

void StatusPage::UpdateIfRequested() {
  if (is_stopping_ || !is_requested_.exchange(false)) {
    return;
  }
  if (const std::optional<Status> status = node_.dispatcher->GetStatusNow(kSurveyTimeout)) {
    const ctl::Survey survey = QueryMembers(*status);
    const ctl::Findings findings = ConfirmFindings(survey);
    const nlohmann::json series = CopySeries();
    const std::string& name = node_.settings->cluster_name;
    std::string full_json = SurveyJson(survey, findings, series, name, /*is_full=*/true);
    std::string public_json = SurveyJson(survey, findings, series, name, /*is_full=*/false);
    const net::MutexLock lock(mutex_);
    expires_ = is_stopping_ ? Instant() : survey.began + kSurveyLifetime;
    full_json_.swap(full_json);
    public_json_.swap(public_json);
  }
}

StatusPage::Series StatusPage::CopySeries() {
  const net::MutexLock lock(mutex_);
  return series_;
}

void StatusPage::AddPointIfDue(const Status& status) {
  const Instant now = node_.Now();
  const net::MutexLock lock(mutex_);
  if (now < last_point_ + kPointInterval) {
    return;
  }
  const auto since = [now](Instant then) { return static_cast<double>((now - then).ns) / 1e9; };
  Metrics::Buckets requests = metrics_.RequestDurations();
  for (auto& [bound, count] : requests) {
    count -= std::exchange(last_requests_[bound], count);
  }
  series_.push_back({since(node_.started), requests.rbegin()->second / since(last_point_),
                     Quantile(requests, 0.5), Quantile(requests, 0.99),
                     static_cast<double>(DescribeDatabase(node_, status).in_use_bytes())});
  last_point_ = now;
  if (series_.size() > kPointsMax) {
    series_.pop_front();
  }
}

ctl::Survey StatusPage::QueryMembers(const Status& status) const {
  const v1::StatusResponse own = DescribeNode(node_, status, backups_.status());
  const Instant began = node_.Now();
  const net::CallParameters call{.deadline = began + kSurveyTimeout,
                                 .cancelled = [this] { return is_stopping_.load(); }};
  // Diagnose() identifies a response by the member's client address.
  std::deque<ctl::EndpointStatus> responses = {
      {node_.directory->ClientAddressOf(node_.settings->node_id), own}};
  std::vector<std::unique_ptr<net::Task>> tasks;
  for (const v1::Member& member : own.members()) {
    if (member.node_id() != own.node_id()) {
      responses.push_back({.endpoint = member.client_address(),
                           .reason = "no status from its peer port",
                           .is_discovered = true});
    }
    // Only connected peers: the lookup of a lost host's name can take long, and cannot be canceled.
    if (!member.reached_at().empty()) {
      tasks.push_back(node_.environment->Spawn("status", [&, response = &responses.back()] {
        if (auto other = rpc::QueryStatus(*node_.peer_transport, member.reached_at(), call);
            other.ok()) {
          response->status = *std::move(other);
        }
      }));
    }
  }
  tasks.clear();  // waits for them
  return {began, {responses.begin(), responses.end()}};
}

ctl::Findings StatusPage::ConfirmFindings(const ctl::Survey& survey) {
  if (!surveys_.empty() && survey.began > surveys_.back().began + kSurveyLifetime) {
    surveys_.clear();
    found_since_.clear();
  }
  const Duration period =
      std::clamp(ElectionTimeoutOf(*survey.View()) * kUnreachableAfterElectionTimeouts, Seconds(2),
                 Seconds(30));
  surveys_.push_back(survey);
  while (surveys_.size() > 1 && surveys_[1].began + period <= survey.began) {
    surveys_.pop_front();
  }
  ctl::Findings findings = ctl::Diagnose(surveys_.front(), survey);
  auto earlier = std::exchange(found_since_, {});
  std::erase_if(findings, [&](const ctl::Finding& each) {
    const auto& entry = *earlier.try_emplace({each.kind->name, each.node}, survey.began).first;
    found_since_.insert(entry);
    // The fault tolerance follows from transient findings. No client port was queried.
    const bool waits =
        each.kind->may_be_transient || each.kind == &ctl::findings::kNoFaultTolerance;
    return (waits && survey.began < entry.second + period) ||
           each.kind == &ctl::findings::kClientPortUnreachable;
  });
  return findings;
}

}  // namespace lockstep::server
