// Remembers to which clients this member has granted leases. A lease has no owner in the replicated data, so this is how
// `doctor` and `usage` find the client that leaks them. A sample of the leases keeps the memory bounded.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_LEASE_HOLDERS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_LEASE_HOLDERS_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "core/types.h"
#include "net/environment.h"
#include "server/node/runtime/request_trace.h"

namespace lockstep {
class Replica;
}
namespace lockstep::v1 {
class ActivityResponse;
}

namespace lockstep::server {

// Thread-safe.
class LeaseHolders {
 public:
  static constexpr std::size_t kSamplesMax = 1024;

  explicit LeaseHolders(net::Environment& environment) : monitor_(environment.NewMonitor()) {}

  // Records a grant. Returns true if Prune() must follow.
  [[nodiscard]] bool Add(LeaseId lease, const RequestRecord& request);
  // Forgets the leases that have ended, and thins the sample if it is still too large.
  void Prune(const std::function<bool(LeaseId)>& exists);
  // The same with the leases of `replica`, which may be null. Call it on the core thread.
  void PruneBy(const Replica* replica);
  bool empty() const;

  void Describe(v1::ActivityResponse* response) const;

 private:
  struct Sample {
    std::shared_ptr<const std::string> peer;
    std::string user;
    std::uint64_t hash = 0;
    std::uint64_t weight = 1;  // the number of leases that it stands for
  };

  const std::unique_ptr<net::Monitor> monitor_;
  std::map<LeaseId, Sample> samples_ ABSL_GUARDED_BY(monitor_);
  // A lease is sampled if its hash is a multiple of this power of two.
  std::uint64_t weight_ ABSL_GUARDED_BY(monitor_) = 1;
  std::size_t added_ ABSL_GUARDED_BY(monitor_) = 0;  // since the last request to prune
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_LEASE_HOLDERS_H_
