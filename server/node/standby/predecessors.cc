#include "server/node/standby/predecessors.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"

namespace lockstep::server::standby {

Predecessor PredecessorOf(const Link& link, std::uint64_t fence) {
  Predecessor predecessor;
  *predecessor.mutable_urls() = link.urls();
  *predecessor.mutable_member_urls() = link.member_urls();
  predecessor.set_cluster_id(link.cluster_id());
  predecessor.set_origin(link.origin());
  predecessor.add_fences(fence);
  return predecessor;
}

bool AreSameCluster(const Predecessor& a, const Predecessor& b) {
  return a.origin() == b.origin() && (a.origin() != 0 || a.cluster_id() == b.cluster_id());
}

bool IsReplayTarget(const Predecessor& predecessor, kv::ClusterMode mode, const Link& link) {
  return IsReplaying(mode, link) && link.divergence().empty() &&
         AreSameCluster(predecessor, PredecessorOf(link, 0));
}

bool IsOfLineage(const Predecessor& predecessor, std::uint64_t fence) {
  return absl::c_any_of(predecessor.fences(),
                        [fence](std::uint64_t own) { return HaveSameOwner(own, fence); });
}

Revision CopiedRevision(const Predecessor& predecessor) {
  const auto [low, high] = std::minmax({predecessor.revision(), predecessor.copied_revision()});
  return Revision{low != 0 ? low : high};
}

void AddFence(std::uint64_t fence, Predecessor* predecessor) {
  auto& fences = *predecessor->mutable_fences();
  fences.erase(std::remove_if(fences.begin(), fences.end(),
                              [fence](std::uint64_t each) { return HaveSameOwner(each, fence); }),
               fences.end());
  fences.Add(fence);
}

void Remember(Predecessor predecessor, Link* link) {
  for (Predecessor& known : *link->mutable_predecessors()) {
    if (AreSameCluster(known, predecessor)) {
      for (const std::uint64_t fence : predecessor.fences()) {
        AddFence(fence, &known);
      }
      *predecessor.mutable_fences() = known.fences();
      known = std::move(predecessor);
      return;
    }
  }
  *link->add_predecessors() = std::move(predecessor);
}

void Forget(const Predecessor& predecessor, Link* link) {
  auto& all = *link->mutable_predecessors();
  all.erase(
      std::remove_if(all.begin(), all.end(),
                     [&](const Predecessor& each) { return AreSameCluster(each, predecessor); }),
      all.end());
}

Urls AllUrlsOf(const Predecessor& predecessor) {
  Urls urls = predecessor.urls();
  for (const Urls* more : {&predecessor.member_urls(), &predecessor.client_urls()}) {
    for (const std::string& url : *more) {
      if (!absl::c_linear_search(urls, url)) {
        *urls.Add() = url;
      }
    }
  }
  return urls;
}

}  // namespace lockstep::server::standby
