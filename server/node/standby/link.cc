#include "server/node/standby/link.h"

#include <algorithm>

#include "absl/strings/cord.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/node/base/address.h"
#include "server/node/base/settings.h"

namespace lockstep::server::standby {
namespace {

constexpr char kNotReadyPayload[] = "lockstep/not-ready";

v1::StandbyStatus::Mode ModeOf(kv::ClusterMode mode, const Link& link) {
  switch (mode) {
    case kv::ClusterMode::kSeeding:
      return v1::StandbyStatus::SEEDING;
    case kv::ClusterMode::kFollowing:
      return v1::StandbyStatus::FOLLOWING;
    case kv::ClusterMode::kFenced:
      return v1::StandbyStatus::FENCED;
    case kv::ClusterMode::kActive:
      break;
  }
  return IsReplaying(mode, link) ? v1::StandbyStatus::REPLAYING : v1::StandbyStatus::ACTIVE;
}

}  // namespace

Link NewLink(const Link& old, const Urls& urls) {
  Link link;
  *link.mutable_urls() = urls;
  link.set_attempts(old.attempts());
  link.set_last_fence(old.last_fence());
  link.set_fence_owner(old.fence_owner());
  *link.mutable_predecessors() = old.predecessors();
  link.set_reports_origin(old.reports_origin());
  return link;
}

Link LinkTo(const std::string& url) {
  Link link;
  link.add_urls(url);
  return link;
}

absl::Status NotReady(const std::string& text) {
  absl::Status status = absl::UnavailableError(text);
  status.SetPayload(kNotReadyPayload, absl::Cord());
  return status;
}

bool IsNotReady(const absl::Status& status) {
  return status.GetPayload(kNotReadyPayload).has_value();
}

std::string QuoteKey(std::string_view key) {
  constexpr std::size_t kBytesMax = 200;
  return absl::StrCat("\"", absl::CHexEscape(std::string(key.substr(0, kBytesMax))),
                      key.size() > kBytesMax ? "\"..." : "\"");
}

absl::StatusOr<Endpoints> EndpointsOf(const Link& link) {
  if (link.urls().empty() || link.urls_size() > kUrlsMax) {
    return absl::InvalidArgumentError(absl::StrCat("expected 1 to ", kUrlsMax, " URLs"));
  }
  Endpoints endpoints{.addresses = {}, .uses_tls = link.urls(0).starts_with("https://")};
  for (absl::string_view url : link.urls()) {
    if (url.find('@') != absl::string_view::npos) {
      return absl::InvalidArgumentError(
          "a URL must not have credentials: put them in standby-user-file on each member");
    }
    if (!absl::ConsumePrefix(&url, endpoints.uses_tls ? "https://" : "http://")) {
      return absl::InvalidArgumentError("all URLs must begin with http://, or all with https://");
    }
    const absl::StatusOr<Address> address = ParseAddress(std::string(url));
    if (!address.ok()) {
      return address.status();
    }
    endpoints.addresses.push_back(address->ToString());
  }
  return endpoints;
}

bool IsUsableFromHere(const std::string& url, const Link& link) {
  const auto is_loopback = [](const std::string& address) {
    const Address parsed = ParseAddress(address).value();
    return IsLoopback(parsed) || !IsDialable(parsed);
  };
  const absl::StatusOr<Endpoints> advertised = EndpointsOf(LinkTo(url));
  const absl::StatusOr<Endpoints> given = EndpointsOf(link);
  return advertised.ok() && given.ok() &&
         (!is_loopback(advertised->addresses.front()) ||
          std::ranges::any_of(given->addresses, is_loopback));
}

bool IsReplaying(kv::ClusterMode mode, const Link& link) {
  return !link.urls().empty() &&
         (mode == kv::ClusterMode::kActive || mode == kv::ClusterMode::kFenced);
}

std::string DivergenceOf(const Link& link, Revision revision) {
  return link.copied_revision() == 0 || revision.value <= link.copied_revision()
             ? link.divergence()
             : absl::StrCat("a promoted cluster has fenced this one, and lacks its revisions ",
                            link.copied_revision() + 1, " to ", revision.value);
}

v1::StandbyStatus DescribeStandby(const kv::StandbyState& state, Revision revision,
                                  const StandbyProgress::Values& progress, Instant now) {
  Link link;
  link.ParseFromString(state.link);
  v1::StandbyStatus status;
  status.set_mode(ModeOf(state.mode, link));
  status.set_revision(revision.value);
  status.set_divergence(DivergenceOf(link, revision));
  if (link.switchover() == Link::FINISHED) {
    status.set_switched_at(link.switched_at());
  }
  if (state.mode == kv::ClusterMode::kActive) {
    for (const v1::Predecessor& predecessor : link.predecessors()) {
      v1::StandbyStatus::Predecessor& added = *status.add_predecessors();
      *added.mutable_urls() = predecessor.urls();
      added.set_is_etcd(predecessor.origin() == 0);
      if (const auto checked = progress.predecessors.find(predecessor.urls(0));
          checked != progress.predecessors.end()) {
        added.set_is_fenced(checked->second.empty());
        added.set_problem(checked->second);
      }
    }
  }
  if (link.urls().empty()) {
    return status;
  }
  *status.mutable_urls() = link.urls();
  status.set_other_is_etcd(link.origin() == 0);
  status.set_switching(link.switchover() == Link::BEGUN || link.switchover() == Link::UNDOING);
  if (!progress.began) {
    return status;
  }
  status.set_other_revision(progress.other_revision.value);
  status.set_lag_ns((now - progress.caught_up_to.value_or(*progress.began)).ns);
  status.set_has_caught_up(progress.caught_up_to.has_value());
  status.set_error(progress.copy_error.empty() ? progress.poll_error : progress.copy_error);
  if (link.source_was_inactive() && !absl::StrContains(status.error(), "taken over")) {
    status.set_error(
        absl::StrCat(kSourceWasInactive, status.error().empty() ? "" : "; ", status.error()));
  }
  if (progress.compared_at) {
    status.set_compared_age_ns((now - *progress.compared_at).ns);
    status.set_compared_keys(progress.compared_keys);
  }
  status.set_comparing(progress.is_comparing);
  status.set_snapshot_bytes_left(progress.snapshot_bytes_left);
  return status;
}

}  // namespace lockstep::server::standby
