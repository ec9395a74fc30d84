// Takes keep-alives and reads of a lease to the leader's LeaseAuthority, and its replies back to the clients.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <variant>

#include "core/replica/impl.h"

namespace lockstep {

void Replica::Impl::CallLeaseAuthority(Request request) {
  const auto* const read = std::get_if<Read>(&request.body);
  const LeaseId lease = read != nullptr ? read->lease.value_or(LeaseId())
                                        : std::get<kv::RenewLease>(request.body).lease;
  if (node_.role() == raft::Role::kLeader) {
    requests_.Accept(request.id, request.deadline, AwaitsLeader{});
    LeaseCall call{.lease = lease,
                   .is_query = read != nullptr,
                   .credentials = request.credentials,
                   .deadline = request.deadline};
    call.request = std::make_unique<Request>(std::move(request));
    leases_.Submit(std::move(call), node_);
  } else if (read != nullptr || request.forwards) {
    forwarding_.EnqueueLeaseCall(std::move(request), lease, requests_);
  } else {
    requests_.Respond(request.id, NotLeaderRefusal(node_.leader()));
  }
}

void Replica::Impl::CallForFollower(const ForwardedCommand& received, LeaseId lease,
                                    kv::Credentials credentials) {
  leases_.Submit({.lease = lease,
                  .is_query = received.forward.query.has_value(),
                  .credentials = std::move(credentials),
                  .deadline = node_.now() + Forwarding::ResponseTimeout(config_.raft),
                  .follower = received.from,
                  .number = received.forward.number},
                 node_);
}

void Replica::Impl::HandleLeaseReply(const raft::ForwardReply& reply) {
  if (std::optional<Request> request = forwarding_.TakeLeaseCall(reply.number, requests_)) {
    FinishLeaseCall(*std::move(request), reply.lease.value_or(raft::LeaseReply()));
  }
}

void Replica::Impl::FinishLeaseCall(Request request, const raft::LeaseReply& reply) {
  if (std::holds_alternative<Read>(request.body)) {
    clock_.LeaderReports(
        {reply.expiry.value -
         std::min(reply.expiry.value, static_cast<std::uint64_t>(reply.time_to_live.ns))},
        node_);
    SubmitRead(std::move(request), node_.now(), reply.expiry);
  } else if (reply.error != 0) {
    requests_.Respond(request.id, kv::CommandResult(static_cast<Reason>(reply.error)));
  } else {
    // The leader may not have applied what this member has already reported.
    const Revision revision = std::max(reply.revision, machine_.revision());
    requests_.Respond(request.id,
                      kv::CommandResult(kv::LeaseRenewed{reply.time_to_live, revision}));
  }
}

void Replica::Impl::ProceedWithLeases() {
  leases_.Proceed(node_, machine_);
  for (LeaseCall& call : leases_.TakeFinished()) {
    if (call.request == nullptr) {
      // Without a reply, the follower asks the next leader.
      if (call.reply) {
        forwarding_.Respond(call.follower,
                            {.number = call.number, .position = {}, .lease = call.reply}, node_);
      }
    } else if (!requests_.Withdraw(call.request->id)) {
      continue;
    } else if (call.reply) {
      FinishLeaseCall(std::move(*call.request), *call.reply);
    } else if (call.is_query && !call.request->waits_for_leader) {
      requests_.Respond(call.request->id, NotLeaderRefusal(node_.leader()));
    } else {
      RouteRequest(std::move(*call.request), node_.now(), /*is_confirmed=*/true);
      forwarding_.SendAndExpire(node_, requests_);
    }
  }
}

}  // namespace lockstep
