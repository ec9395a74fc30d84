#include "core/leases/expiry_queue.h"

#include <algorithm>

namespace lockstep {

std::vector<LeaseId> ExpiryQueue::TakeExpired(const kv::Leases& leases, const RenewalTable& table,
                                              ClusterTime now, std::size_t count) {
  std::vector<LeaseId> expired;
  for (; count > 0; --count) {
    const std::optional<kv::Leases::Expiry> logged = leases.ExpiryAfter(walked_);
    const bool walks = logged && (postponed_.empty() || *logged < *postponed_.begin());
    if ((!walks && postponed_.empty()) || (walks ? logged->at : postponed_.begin()->at) > now) {
      break;
    }
    const kv::Leases::Expiry next = walks ? *logged : *postponed_.begin();
    if (walks) {
      walked_ = next;
    } else {
      postponed_.erase(postponed_.begin());
    }
    const kv::LeaseRow* const row = leases.Find(next.lease);
    if (row == nullptr || kv::Leases::ExpiryOf(*row) > walked_) {
      continue;  // it has ended, or the walk will reach it again
    }
    if (const ClusterTime expiry = table.ExpiryOf(*row); expiry > next.at) {
      postponed_.insert({expiry, next.lease});
    } else {
      expired.push_back(next.lease);
    }
  }
  return expired;
}

std::optional<ClusterTime> ExpiryQueue::Next(const kv::Leases& leases) const {
  const std::optional<kv::Leases::Expiry> logged = leases.ExpiryAfter(walked_);
  if (postponed_.empty()) {
    return logged ? std::optional(logged->at) : std::nullopt;
  }
  return std::min(postponed_.begin()->at, logged.value_or(*postponed_.begin()).at);
}

}  // namespace lockstep
