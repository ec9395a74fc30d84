#include "core/admission/readiness.h"

namespace lockstep {

WaitReason Readiness::WaitOf(const Request& request, RequestClass kind) const {
  if (!is_listed_ && AwaitsListing(request, kind)) {
    return WaitReason::kMemberList;
  }
  if (AwaitsSkip()) {
    return WaitReason::kFirstLeader;
  }
  if (!EntersLog(kind)) {
    return WaitReason::kNone;
  }
  if ((request.forwards || node_.role() == raft::Role::kLeader) && AwaitsVersion()) {
    return WaitReason::kFirstLeader;
  }
  return request.waits_for_leader && node_.is_transferring() ? WaitReason::kTransfer
                                                             : WaitReason::kNone;
}

// The correction itself is a membership change, which may need a login. A request that is refused at once need not wait.
bool Readiness::AwaitsListing(const Request& request, RequestClass kind) const {
  return kind != RequestClass::kLocalRead && kind != RequestClass::kLogin &&
         !std::holds_alternative<raft::MembershipChange>(request.body) &&
         (request.waits_for_leader || node_.leader() != NodeId());
}

// The operator needs to be authorized, and to remove the member that is wrong.
bool Readiness::IsRefusedInDispute(const Request& request) const {
  if (!IsDisputed()) {
    return false;
  }
  const auto* const read = std::get_if<Read>(&request.body);
  return read != nullptr ? !read->auth.has_value()
                         : !IsExecutedInDispute(request.body) &&
                               ClassOf(request.body) != RequestClass::kAdministration;
}

bool Readiness::IsHeldBackByDisk(const Request& request, Instant now) const {
  if (node_.role() == raft::Role::kLeader) {
    return false;
  }
  if (const auto* const read = std::get_if<Read>(&request.body)) {
    return (read->consistency == Consistency::kLinearizable ||
            read->consistency == Consistency::kLease) &&
           node_.DiskHoldsBack();
  }
  if (std::holds_alternative<kv::RenewLease>(request.body)) {
    return request.forwards && node_.DiskHoldsBack();
  }
  return request.forwards &&
         (node_.DiskStalls() ||
          (std::holds_alternative<kv::Transact>(request.body) && gate_.CheckpointStalls(now)));
}

}  // namespace lockstep
