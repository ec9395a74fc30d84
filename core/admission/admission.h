// Admits each request, refuses it, or names what it waits for. docs/internals/admission.md has the design.
//
// A request needs a member that is ready (readiness.h), a log that takes it (write_gate.h), and its client's share of
// the capacity (shares.h). Otherwise it waits in the one queue of its class, where clients take turns by cost. At a
// leader, each follower is one more client.

#ifndef LOCKSTEP_CORE_ADMISSION_ADMISSION_H_
#define LOCKSTEP_CORE_ADMISSION_ADMISSION_H_

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <variant>
#include <vector>

#include "core/admission/cost.h"
#include "core/admission/fair_queue.h"
#include "core/admission/readiness.h"
#include "core/admission/reservations.h"
#include "core/admission/shares.h"
#include "core/admission/user_limiter.h"
#include "core/admission/write_gate.h"
#include "core/replica.h"
#include "core/replica/requests.h"

namespace lockstep {

class Admission {
 public:
  // The arguments must outlive this.
  Admission(const ReplicaConfig& config, MemoryLedger* ledger, const raft::Node& node,
            const kv::Machine& machine, const Readiness& readiness, const WriteGate& gate,
            UserLimiter* users, Requests* requests);

  // ---- See the functions of the same names in core/replica.h.

  void SetCapacity(const Capacity& capacity) { shares_.SetCapacity(capacity); }
  std::optional<Admitted> Admit(Request&& request, Instant now);
  std::optional<Admitted> TakeAdmitted(Instant now);
  Instant deadline() const;
  // `is_member_stuck` says whether the log's progress depends on other members or on a disk.
  void GiveUpWaiting(const std::function<bool(RequestId, bool may_be_stuck)>& gives_up,
                     bool is_member_stuck, Instant now);
  void VisitWaiting(const std::function<void(RequestId, WaitReason)>& visit) const;
  std::optional<MemoryHold> Deliver(const Reply& reply, std::uint64_t bytes);
  bool awaits_taken_responses() const;
  bool has_starved_read() const {
    return reservations_.has_starved_lane() || shares_.has_blocking_write();
  }

  // ---- Requests that have started

  // Returns what the request would have to wait for now, apart from its client's share.
  WaitReason WaitOf(const Request& request, Instant now) const;
  // Queues a request that has started, and now has to wait. It keeps its share and its turn.
  void PutBack(Request request, WaitReason reason);
  // Reservations::Admit(). While the request waits for that memory, it does not delay other clients.
  bool ReserveResponse(RequestId id, const Reservations::Lane& lane, std::uint64_t bytes);
  Reservations& reservations() { return reservations_; }
  const Reservations& reservations() const { return reservations_; }
  const UserLimiter& users() const { return users_; }
  // Call it after each step.
  void UpdateContention() { shares_.UpdateContention(); }

  // ---- Commands that followers have forwarded. Each follower has admitted only its share.

  // Whether a new one may be proposed without waiting for its turn.
  bool MayProposeForwarded(RequestClass kind, Instant now) const;
  // Queues it; with `has_had_turn`, as PutBack() does. If a follower has more here than its share, its oldest commands
  // have expired. They are returned once the limit is reached, and must be refused.
  std::vector<ForwardedCommand> QueueForwarded(ForwardedCommand forwarded,
                                               const kv::CommandView& command, bool has_had_turn);
  // Removes and returns all of them.
  std::vector<ForwardedCommand> TakeForwarded();

  std::size_t put_back() const { return put_back_; }
  std::size_t forwarded() const { return forwarded_; }

 private:
  struct Sender {
    std::uint64_t id = 0;  // of a client, or of a follower
    bool is_follower = false;

    auto operator<=>(const Sender&) const = default;
  };
  struct Waiting {
    Admitted admitted;
    Cost cost;
    Shares::Lane* lane = nullptr;  // null if it needs no share here
  };
  struct Queue {
    FairQueue<Sender, Waiting> waiting;
    // Whether one of them waited for more than its client's share, when they were last offered a turn.
    bool is_held = false;
    bool awaits_response_memory = false;
    Instant retry_at = Instant::Never();
  };
  struct FollowerShare {
    std::size_t commands = 0;
    std::uint64_t bytes = 0;
  };

  Queue& QueueOf(RequestClass kind) { return queues_[static_cast<std::size_t>(kind)]; }
  WaitReason WaitOf(const Request& request, RequestClass kind, Instant now) const;
  // Returns what the first of a sender's requests waits for. `is_log_share_taken` says whether it would overtake a
  // request that waits for the same share of the log.
  WaitReason WaitOf(const Waiting& first, RequestClass kind, bool is_log_share_taken,
                    Instant now) const;
  // Whether a new request would take what a waiting one is about to get.
  bool WouldOvertake(RequestClass kind) const;
  std::optional<Admitted> TakeFrom(RequestClass kind, Instant now);
  // Moves the requests that have not started to refused_, if `gives_up` says so or their deadline has passed.
  void Expire(const std::function<bool(const Request&, WaitReason)>& gives_up, Instant now);
  Refusal RefusalAfterWaiting(const Request& request, WaitReason reason, Instant now) const;
  // Updates the counts for a request that has left its queue.
  void Uncount(const Waiting& left);
  bool IsAbandoned(const Waiting& waiting) const;

  const ReplicaConfig& config_;
  const raft::Node& node_;
  const kv::Machine& machine_;
  const Readiness& readiness_;
  const WriteGate& gate_;
  UserLimiter& users_;
  Requests& requests_;
  Shares shares_;
  Reservations reservations_;

  std::array<Queue, kRequestClasses> queues_;
  std::deque<Admitted> refused_;
  std::size_t size_ = 0;  // of all queues
  std::size_t put_back_ = 0;
  std::size_t forwarded_ = 0;
  std::map<NodeId, FollowerShare> follower_shares_;
  Instant first_deadline_ = Instant::Never();  // no request that has not started has an earlier one
  std::optional<RequestClass> first_;          // has a command that the log has turned away
  // Classes take turns too.
  std::size_t turn_ = 0;
  std::size_t taken_in_turn_ = 0;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_ADMISSION_H_
