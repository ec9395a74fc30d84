// Compares the keys of the two clusters: their values, revisions, versions and lease IDs.
//
// etcd's HashKV cannot serve for that, since its hash depends on when each cluster has compacted.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_COMPARISON_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_COMPARISON_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

// Both comparisons return Diverged() for a difference, and IsCompacted() if either cluster lacks the revision.

// Compares the key of one of the last puts up to `revision`. A cluster that was restored, and has reused that revision,
// has most likely made another change in it. REQUIRES: both clusters have reached `revision`.
absl::Status CompareLastChange(const Member& other, Revision revision);

// One pass over all keys, page by page. Each page is compared at a recent revision, so the pass may outlast compactions.
class Comparison {
 public:
  // Returns true after the last page.
  absl::StatusOr<bool> CompareNextPage(const Member& other);
  std::uint64_t keys() const { return keys_; }

 private:
  std::string next_{kv::kNoEnd};
  std::uint64_t keys_ = 0;
};

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_COMPARISON_H_
