#include "server/node/standby/isolation.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "server/node/base/address.h"

namespace lockstep::server::standby {
namespace {

constexpr Duration kIsolationProbeTimeout = Seconds(1);

// An advertised host, such as localhost, may mean another machine here. So its port also counts at the hosts of `link`.
absl::StatusOr<std::set<std::string>> AdvertisedUrls(const Member& etcd, const Link& link) {
  LOCKSTEP_ASSIGN_OR_RETURN(const Endpoints own, EndpointsOf(link));
  LOCKSTEP_ASSIGN_OR_RETURN(const pb::MemberListResponse list, etcd.EtcdMembers());
  std::set<std::string> urls;
  for (const pb::Member& member : list.members()) {
    for (const std::string& url : member.clienturls()) {
      const absl::StatusOr<Endpoints> advertised = EndpointsOf(LinkTo(url));
      if (!advertised.ok()) {
        continue;  // a Unix socket
      }
      if (IsUsableFromHere(url, link)) {
        urls.insert(url);
      }
      const std::string& address = advertised->addresses.front();
      for (const std::string& other : own.addresses) {
        urls.insert(absl::StrCat(advertised->uses_tls ? "https://" : "http://",
                                 other.substr(0, other.rfind(':')),
                                 address.substr(address.rfind(':'))));
      }
    }
  }
  return urls;
}

}  // namespace

absl::StatusOr<Link> WithReplayTarget(const Member& etcd, Link link, std::uint64_t fence) {
  LOCKSTEP_ASSIGN_OR_RETURN(std::set<std::string> client_urls, AdvertisedUrls(etcd, link));
  Predecessor target = PredecessorOf(link, fence);
  const auto known = link.predecessors();
  for (const Predecessor& each : known) {
    const Urls& urls = each.client_urls().empty() ? each.urls() : each.client_urls();
    // A restore may have given etcd another cluster ID.
    const bool is_replaced =
        each.origin() == 0 &&
        absl::c_any_of(urls, [&](const std::string& url) { return client_urls.contains(url); });
    if (AreSameCluster(each, target)) {
      client_urls.insert(urls.begin(), urls.end());
    } else if (is_replaced) {
      client_urls.insert(urls.begin(), urls.end());
      Forget(each, &link);
    }
  }
  target.mutable_client_urls()->Add(client_urls.begin(), client_urls.end());
  Remember(std::move(target), &link);
  return link;
}

const Predecessor& ReplayTargetOf(const Link& link) {
  return *absl::c_find_if(link.predecessors(), [&link](const Predecessor& each) {
    return AreSameCluster(each, PredecessorOf(link, 0));
  });
}

absl::Status CheckIsolated(const Local& local, const Predecessor& target) {
  for (const std::string& url :
       ListeningUrls(local, target.client_urls(), kIsolationProbeTimeout)) {
    // This cluster may have taken over the address. What does not identify itself counts as etcd.
    Remote remote(LinkTo(url));
    const absl::Status status = remote.Connect(local).status();
    if (!IsOwnCluster(status) &&
        (!status.ok() || AreSameCluster(target, PredecessorOf(remote.link(), 0)))) {
      LOCKSTEP_RETURN_IF_ERROR(local.CheckCanceled());
      return absl::FailedPreconditionError(absl::StrCat(
          "clients can reach etcd at ", QuoteKey(url),
          ", where a replay would let them write: restart its members with --listen-client-urls on "
          "another port only, keep --advertise-client-urls, and replay to that port"));
    }
  }
  return absl::OkStatus();
}

}  // namespace lockstep::server::standby
