// Holds back a source's changes until the standby has what no watch reports: the users that protect them, and the TTLs
// of their leases.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_CHANGE_GATE_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_CHANGE_GATE_H_

#include <set>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

class ChangeGate {
 public:
  explicit ChangeGate(Member source) : source_(std::move(source)) {}

  // Waits until the standby's users are at least as new as `revision`, which the source has already sent.
  absl::Status AwaitUsers(Revision revision);
  // Returns the TTLs of those `leases` that the standby lacks, unless they have ended.
  absl::StatusOr<std::vector<kv::GrantLease>> LearnLeases(const std::set<LeaseId>& leases) const;

  // Each question about the users is an entry in etcd's log, so changes should gather until this time.
  Instant gathers_until() const { return gathers_until_; }

 private:
  Member source_;
  Revision confirmed_;
  Instant gathers_until_;
};

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_CHANGE_GATE_H_
