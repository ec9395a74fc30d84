// Decides whether this member is in a state to serve a request at all, whatever the request costs.

#ifndef LOCKSTEP_CORE_ADMISSION_READINESS_H_
#define LOCKSTEP_CORE_ADMISSION_READINESS_H_

#include <optional>
#include <variant>

#include "core/admission/cost.h"
#include "core/admission/write_gate.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/replica/digest_exchange.h"
#include "core/request.h"

namespace lockstep {

// Whether a command is executed although the members' data differs. An operator must be able to log in, and a dispute
// that a majority settles a moment later must not cost a client its lease.
template <class Command>
bool IsExecutedInDispute(const Command& command) {
  return std::holds_alternative<kv::LogIn>(command) ||
         std::holds_alternative<kv::RenewToken>(command) ||
         std::holds_alternative<kv::SetAlarm>(command) ||
         std::holds_alternative<kv::RenewLease>(command) ||
         std::holds_alternative<kv::CloseSession>(command);
}

class Readiness {
 public:
  // The arguments must outlive this.
  Readiness(const raft::Node& node, const kv::Machine& machine, const DigestExchange& digests,
            const WriteGate& gate)
      : node_(node), machine_(machine), digests_(digests), gate_(gate) {}

  // See Replica::SetListed().
  void SetListed(bool is_listed) { is_listed_ = is_listed; }

  WaitReason WaitOf(const Request& request, RequestClass kind) const;

  // Whether the members' data differs, and no majority says which is right.
  bool IsDisputed() const { return digests_.disputed() != Index(); }
  bool IsRefusedInDispute(const Request& request) const;
  // Whether a new request must go to another member, because this one's disk keeps it from catching up.
  bool IsHeldBackByDisk(const Request& request, Instant now) const;

  // Whether the first leader after a restore has yet to skip revisions.
  bool AwaitsSkip() const { return machine_.store().history().awaits_skip(); }
  // The same, or it has yet to raise the cluster version to one that is served.
  bool AwaitsFirstLeader() const {
    return AwaitsSkip() || machine_.rules() < raft::kOldestServedVersion;
  }

 private:
  bool AwaitsListing(const Request& request, RequestClass kind) const;
  // Whether a higher cluster version than the applied one is in the log, or is about to be. Without it, a new or
  // restarted member would refuse commands that its cluster supports.
  bool AwaitsVersion() const {
    return node_.AwaitsVersion() || node_.membership().membership.rules > machine_.rules();
  }

  const raft::Node& node_;
  const kv::Machine& machine_;
  const DigestExchange& digests_;
  const WriteGate& gate_;
  bool is_listed_ = true;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_READINESS_H_
