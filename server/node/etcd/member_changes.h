// Changes of members that etcd's clients ask for. Any member takes them: one that does not lead passes them
// on. They are rare and wait for one another, so that they have a task of their own.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_MEMBER_CHANGES_H_
#define LOCKSTEP_SERVER_NODE_ETCD_MEMBER_CHANGES_H_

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

namespace lockstep::server::etcd {

// The message with which the leader has answered the same request.
struct LeadersAnswer {
  std::string message;
};

struct MemberChange {
  // What is to be changed in `members`, nullopt if all is so already, or why it cannot be.
  std::function<absl::StatusOr<std::optional<raft::MembershipChange>>(const raft::Membership&)>
      plan;
  Instant deadline;
  bool waits = true;  // until the change can be made, and not only for others that are under way
  kv::Credentials credentials;
  // The request, for the leader.
  std::string method;
  std::string request;
  bool is_passed_on = false;  // by another member: it is passed on once

  using Outcome = std::variant<absl::Status, raft::Membership, LeadersAnswer>;
  // Called exactly once: why nothing was changed, or the members as they are then.
  std::function<void(Outcome)> done;
};

class MemberChanges {
 public:
  // `node` must outlive this.
  explicit MemberChanges(const ServiceContext* node)
      : node_(*node), monitor_(node->environment->NewMonitor()) {}
  // As Stop().
  ~MemberChanges() { Stop(); }

  MemberChanges(const MemberChanges&) = delete;
  MemberChanges& operator=(const MemberChanges&) = delete;

  const ServiceContext& node() const { return node_; }

  // Any thread.
  void Submit(MemberChange change);

  // Refuses what is under way and whatever comes. REQUIRES: the driver has stopped, or will answer soon.
  void Stop();

 private:
  // Nullopt once the task is to stop.
  std::optional<MemberChange> Next();
  MemberChange::Outcome Make(const MemberChange& change);
  // Nullopt, with `why`: it is to be tried again.
  std::optional<MemberChange::Outcome> Try(const MemberChange& change, absl::Status* why);
  std::optional<MemberChange::Outcome> TryAsLeader(const MemberChange& change,
                                                   const raft::Membership& members,
                                                   absl::Status* why);
  std::optional<MemberChange::Outcome> PassOn(const MemberChange& change, NodeId leader,
                                              absl::Status* why);

  const ServiceContext& node_;
  const std::unique_ptr<net::Monitor> monitor_;
  std::deque<MemberChange> waiting_;  // guarded by monitor_, as all below
  bool stop_ = false;
  std::unique_ptr<net::Task> task_;  // from the first change on
};

}  // namespace lockstep::server::etcd

#endif  // LOCKSTEP_SERVER_NODE_ETCD_MEMBER_CHANGES_H_
