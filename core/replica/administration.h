// Handles requests for membership changes and leadership transfers.

#ifndef LOCKSTEP_CORE_REPLICA_ADMINISTRATION_H_
#define LOCKSTEP_CORE_REPLICA_ADMINISTRATION_H_

#include <optional>

#include "core/raft/membership_change.h"
#include "core/raft/node.h"
#include "core/replica/requests.h"
#include "core/request.h"
#include "core/types.h"

namespace lockstep {

class Administration {
 public:
  // Starts a membership change, and accepts, completes or refuses the request.
  //
  // A leader that is to be removed transfers leadership first, so that the others need not wait for an election. It
  // then refuses the request with the ID of the new leader, which performs the removal. If the transfer fails, this
  // node removes itself.
  // REQUIRES: the body of `request` is a MembershipChange.
  void Change(const Request& request, Instant now, raft::Node& node, Requests& requests);

  // Starts a leadership transfer. REQUIRES: the body of `request` is a TransferLeadership.
  void Transfer(const Request& request, Instant now, raft::Node& node, Requests& requests);

  // Completes the request that started the transfer, if any.
  void TransferEnded(const raft::TransferEnded& ended, Requests& requests);

  // Proposes the leader's own removal after a failed transfer.
  void ProposeOwnRemoval(Instant now, raft::Node& node, Requests& requests);
  // Whether ProposeOwnRemoval() has something to do.
  bool must_remove_self() const { return removal_.has_value(); }

 private:
  void Propose(const Request& request, Instant now, raft::Node& node, Requests& requests);

  struct PendingTransfer {
    RequestId request;
    std::optional<Request> removal;  // this node's removal, if that caused the transfer
  };
  std::optional<PendingTransfer> transfer_;
  std::optional<Request> removal_;  // to be proposed by this leader
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_ADMINISTRATION_H_
