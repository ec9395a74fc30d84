// etcd's Cluster service: lists members, and maps etcd's membership changes to core/raft/membership_change.h.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/raft/membership.h"
#include "core/raft/membership_change.h"
#include "core/types.h"
#include "net/environment.h"
#include "server/node/runtime/service_context.h"
#include "server/node/runtime/unary_call.h"

namespace lockstep::server::etcd {

// Executes the membership changes of etcd's API. Any member accepts them, and a follower forwards them to the leader.
// They are rare, and run one at a time in a background task.

// The leader's serialized response to a forwarded request.
struct LeaderReply {
  std::string message;
};

struct MemberChange {
  // Returns the change to make to the given membership, nullopt if none is needed, or an error.
  std::function<absl::StatusOr<std::optional<raft::MembershipChange>>(const raft::Membership&)>
      plan;
  Instant deadline;
  bool promotes = false;  // a learner, which must be in sync
  kv::Credentials credentials;
  // The method's path and the serialized request, for forwarding.
  std::string method;
  std::string request;
  bool is_forwarded = false;  // by another member; it is not forwarded again

  using Outcome = std::variant<absl::Status, raft::Membership, LeaderReply>;
  // Called exactly once, with an error, the resulting membership, or the leader's response.
  std::function<void(Outcome)> done;
};

class MemberChanges {
 public:
  // `node` must outlive this.
  explicit MemberChanges(const ServiceContext* node)
      : node_(*node), monitor_(node->environment->NewMonitor()) {}
  ~MemberChanges() { Stop(); }

  MemberChanges(const MemberChanges&) = delete;
  MemberChanges& operator=(const MemberChanges&) = delete;

  // Queues a change, or fails it if the queue is full. Thread-safe.
  void Submit(MemberChange change);

  // Fails all pending and future changes. REQUIRES: the replica has stopped, or will reply soon.
  void Stop();

 private:
  // Waits for the next change. Returns nullopt after Stop(), once the queue is empty.
  std::optional<MemberChange> Next();
  MemberChange::Outcome Execute(const MemberChange& change);
  // These make one attempt. Nullopt means retry; `last_error` is the error to report if the deadline passes.
  std::optional<MemberChange::Outcome> Try(const MemberChange& change, absl::Status* last_error);
  std::optional<MemberChange::Outcome> TryAsLeader(const MemberChange& change,
                                                   const raft::Membership& members,
                                                   absl::Status* last_error);
  std::optional<MemberChange::Outcome> Forward(const MemberChange& change, NodeId leader,
                                               absl::Status* last_error);

  const ServiceContext& node_;
  const std::unique_ptr<net::Monitor> monitor_;
  std::deque<MemberChange> waiting_ ABSL_GUARDED_BY(monitor_);
  bool stop_ ABSL_GUARDED_BY(monitor_) = false;
  std::unique_ptr<net::Task> task_ ABSL_GUARDED_BY(monitor_);  // started by the first change
};

// Returns the service's methods. With `for_peers`, returns only those that change the membership: they serve requests
// that other members have forwarded, and do not forward them again. `changes` must outlive the methods.
RpcTable MemberRpcs(MemberChanges* changes, bool for_peers);

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_MEMBER_SERVICE_H_
