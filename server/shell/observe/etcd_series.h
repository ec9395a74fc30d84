// Helpers for the series that have etcd's names, labels and buckets.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_SERIES_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_SERIES_H_

#include <prometheus/counter.h>
#include <prometheus/histogram.h>
#include <prometheus/registry.h>

#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "core/raft/membership.h"
#include "core/types.h"

namespace lockstep::server {

inline prometheus::Histogram::BucketBoundaries ExponentialBuckets(double first, int count) {
  prometheus::Histogram::BucketBoundaries bounds;
  for (double bound = first; count > 0; --count, bound *= 2) {
    bounds.push_back(bound);
  }
  return bounds;
}

inline prometheus::Family<prometheus::Histogram>& RegisterHistogram(prometheus::Registry* registry,
                                                                    const char* name,
                                                                    const char* help) {
  return prometheus::BuildHistogram().Name(name).Help(help).Register(*registry);
}

inline prometheus::Family<prometheus::Counter>& RegisterCounter(prometheus::Registry* registry,
                                                                const char* name,
                                                                const char* help) {
  return prometheus::BuildCounter().Name(name).Help(help).Register(*registry);
}

// Formats a member ID as etcd does.
inline std::string MemberLabel(NodeId node) { return absl::StrCat(absl::Hex(node.value)); }

// Replaces the node IDs in such labels by the IDs of etcd's API, which are not yet known when a series is registered.
inline void UsePublicIds(const raft::Membership& membership,
                         std::vector<prometheus::MetricFamily>* families) {
  for (prometheus::MetricFamily& family : *families) {
    for (prometheus::ClientMetric& metric : family.metric) {
      for (auto& [name, value] : metric.label) {
        const bool is_member = name == "To" || name == "From" || name == "Local" ||
                               name == "Remote" || name == "server_id";
        if (NodeId node; is_member && absl::SimpleHexAtoi(value, &node.value)) {
          value = MemberLabel({raft::PublicIdOf(membership, node)});
        }
      }
    }
  }
}

inline double InSeconds(Duration duration) { return static_cast<double>(duration.ns) / 1e9; }

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_ETCD_SERIES_H_
