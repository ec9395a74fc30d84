// Fails calls that require a leader while this member has none, so that their clients try another member. Such calls
// have the header "hasleader: true", from Go's WithRequireLeader(). Also closes streams while the disk is stalled.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_LEADER_GUARD_H_
#define LOCKSTEP_SERVER_NODE_ETCD_LEADER_GUARD_H_

#include <cstdint>
#include <map>

#include "server/node/rpc/call.h"
#include "server/node/runtime/dispatcher.h"

namespace lockstep::server::etcd {

// Used only on the port's thread.
class LeaderGuard {
 public:
  // `dispatcher` must outlive the guard.
  explicit LeaderGuard(const Dispatcher* dispatcher) : dispatcher_(*dispatcher) {}

  // Wraps `methods` to refuse calls with the header while no leader is known. The guard must outlive them.
  void Guard(rpc::Methods* methods);

  // Closes the streams that have the header. Called after a long time without a leader.
  void EndStreams();
  // While stalled, streams that need new entries are closed and refused, with or without the header.
  void SetStalled(bool is_stalled);

 private:
  class Guarded;

  const Dispatcher& dispatcher_;
  std::map<std::uint64_t, Guarded*> open_;  // oldest first
  std::uint64_t last_opened_ = 0;
  bool is_stalled_ = false;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_LEADER_GUARD_H_
