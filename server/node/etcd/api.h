// etcd's v3 API, so that programs written for etcd can talk to this node. What its services say is told in
// net/proto/etcd/; this adds up what is served of it.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_API_H_
#define LOCKSTEP_SERVER_NODE_ETCD_API_H_

#include <utility>

#include "server/node/etcd/call.h"
#include "server/node/etcd/election_service.h"
#include "server/node/etcd/key_hash.h"
#include "server/node/etcd/kv_service.h"
#include "server/node/etcd/leader_guard.h"
#include "server/node/etcd/lease_service.h"
#include "server/node/etcd/lock_service.h"
#include "server/node/etcd/maintenance_service.h"
#include "server/node/etcd/member_changes.h"
#include "server/node/etcd/member_service.h"
#include "server/node/etcd/multi_step_call.h"
#include "server/node/etcd/range_stream.h"
#include "server/node/etcd/snapshot_service.h"
#include "server/node/etcd/streams.h"
#include "server/node/etcd/watch_service.h"

namespace lockstep::server::etcd {

// Belongs to the thread of the port that has its methods.
class Api {
 public:
  // `context` must outlive this; `run` is called from when the methods are.
  Api(const ServiceContext* context, const RunOnPort& run)
      : desk_(context),
        leases_(&desk_, run),
        watches_(context, run),
        errands_(context, run),
        snapshots_(context, run),
        members_(context) {}

  void AddTo(rpc::Methods* methods) {
    AddKv(&desk_, methods);
    AddMaintenance(&desk_, methods);
    AddMember(&members_, methods);
    leases_.AddTo(methods);
    watches_.AddTo(methods);
    AddKeyHash(&errands_, methods);
    AddRangeStream(&errands_, methods);
    AddLock(&errands_, methods);
    AddElection(&errands_, methods);
    snapshots_.AddTo(methods);
    leader_guard_.Guard(methods);
  }

  // Calls that need a leader end without one.
  void SetHasLeader(bool has_leader) { leader_guard_.SetHasLeader(has_leader); }

  // What other members pass on, for the port that they speak to. Any thread.
  void AddForMembers(rpc::Methods* methods) {
    AddMemberChanges(&members_, /*for_members=*/true, methods);
  }

  // Answers what the driver cannot answer any more. REQUIRES: it has stopped. Any thread.
  void DriverStopped() { members_.Stop(); }

  // Hands the requests that have come since the last time to the driver, in one step.
  void HandOn() { desk_.HandOn(); }

  // Ends what goes on beside the port's thread, and calls `run` no more. REQUIRES: that thread has ended.
  void PortStopped() { snapshots_.Stop(); }

 private:
  Desk desk_;
  LeaseService leases_;
  WatchService watches_;
  Errands errands_;
  SnapshotService snapshots_;
  MemberChanges members_;
  LeaderGuard leader_guard_;
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_API_H_
