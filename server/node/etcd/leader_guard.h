// Ends calls whose clients want a member that is in touch with a leader: those with the header
// "hasleader: true", which Go's WithRequireLeader() sends. They look for another member then. So do all clients
// that stream from a member whose disk is stalled.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_LEADER_GUARD_H_
#define LOCKSTEP_SERVER_NODE_ETCD_LEADER_GUARD_H_

#include <cstdint>
#include <map>

#include "server/node/rpc/call.h"
#include "server/node/runtime/dispatcher.h"

namespace lockstep::server::etcd {

// Belongs to the thread of the port that has the methods.
class LeaderGuard {
 public:
  // `dispatcher` must outlive the guard.
  explicit LeaderGuard(const Dispatcher* dispatcher) : dispatcher_(*dispatcher) {}

  // From now on these methods refuse a call with the header while the member knows no leader. The guard must
  // outlive them.
  void Guard(rpc::Methods* methods);

  // Ends the streams that have the header: the member has been without a leader for long.
  void EndStreams();
  // While it is set, streams that need new entries are ended and refused, with or without the header.
  void SetStalled(bool is_stalled);

 private:
  class Guarded;

  const Dispatcher& dispatcher_;
  std::map<std::uint64_t, Guarded*> open_;  // in the order of their opening
  std::uint64_t last_opened_ = 0;
  bool is_stalled_ = false;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_LEADER_GUARD_H_
