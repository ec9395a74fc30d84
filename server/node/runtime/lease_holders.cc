#include "server/node/runtime/lease_holders.h"

#include <algorithm>
#include <utility>

#include "core/kv/format/digest.h"
#include "core/kv/machine/machine.h"
#include "core/replica.h"
#include "net/proto/inspect.pb.h"
#include "server/node/runtime/activity_table.h"

namespace lockstep::server {

bool LeaseHolders::Add(LeaseId lease, const RequestRecord& request) {
  if (request.peer == nullptr) {
    return false;
  }
  const std::uint64_t hash = kv::Hasher(lease.value).Finish();
  const net::MonitorLock lock(*monitor_);
  if (hash % weight_ == 0) {
    samples_[lease] = {request.peer, request.user, hash, weight_};
  } else {
    samples_.erase(lease);  // a client may choose the ID of a lease that has ended
  }
  // Every grant counts, so that a sparse sample becomes denser again after a leak has ended.
  added_ = (added_ + 1) % (kSamplesMax / 4);
  return added_ == 0;
}

void LeaseHolders::Prune(const std::function<bool(LeaseId)>& exists) {
  const net::MonitorLock lock(*monitor_);
  std::erase_if(samples_, [&exists](const auto& each) { return !exists(each.first); });
  if (samples_.size() < kSamplesMax / 4 && weight_ > 1) {
    weight_ /= 2;
  }
  while (samples_.size() > kSamplesMax) {
    const std::uint64_t weight = weight_ *= 2;
    std::erase_if(samples_, [weight](const auto& each) { return each.second.hash % weight != 0; });
    for (auto& [lease, sample] : samples_) {
      sample.weight = std::max(sample.weight, weight);
    }
  }
}

void LeaseHolders::PruneBy(const Replica* replica) {
  const bool has_leases = replica != nullptr && !replica->machine().is_unloaded();
  Prune([&](LeaseId lease) {
    return !has_leases || replica->machine().store().leases().Holds(lease);
  });
}

bool LeaseHolders::empty() const {
  const net::MonitorLock lock(*monitor_);
  return samples_.empty();
}

void LeaseHolders::Describe(v1::ActivityResponse* response) const {
  std::map<std::pair<std::string, std::string>, v1::LeaseHolder*> holders;  // by host and user
  const net::MonitorLock lock(*monitor_);
  for (const auto& [lease, sample] : samples_) {
    v1::LeaseHolder*& holder =
        holders[{sample.peer->substr(0, sample.peer->rfind(':')), sample.user}];
    if (holder == nullptr) {
      holder = response->add_lease_holders();
      SetActivityClient(*sample.peer, sample.user, *holder->mutable_client());
    }
    holder->set_leases(holder->leases() + sample.weight);
  }
}

}  // namespace lockstep::server
