// Ends calls whose clients want a member that is in touch with a leader: those with the header
// "hasleader: true", which Go's WithRequireLeader() sends. They look for another member then.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_LEADER_GUARD_H_
#define LOCKSTEP_SERVER_NODE_ETCD_LEADER_GUARD_H_

#include <cstdint>
#include <map>

#include "server/node/rpc/call.h"

namespace lockstep::server::etcd {

// Belongs to the thread of the port that has the methods.
class LeaderGuard {
 public:
  // From now on these methods look for the header, if streams of messages are what they take or give. The
  // guard must outlive them.
  void Guard(rpc::Methods* methods);

  // Without a leader, calls with the header end, and new ones are refused. There is one at first.
  void SetHasLeader(bool has_leader);

 private:
  class Guarded;

  bool has_leader_ = true;
  std::map<std::uint64_t, Guarded*> open_;  // in the order of their opening
  std::uint64_t last_opened_ = 0;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_LEADER_GUARD_H_
