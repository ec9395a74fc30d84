#include "core/admission/admission.h"

#include <algorithm>
#include <string>
#include <type_traits>
#include <utility>

#include "core/base/buggify.h"

namespace lockstep {
namespace {

// Requests of one class that start in a row while others wait.
constexpr std::size_t kRequestsPerTurn = 64;
// Logging and sending this much takes about as long as a unit of work.
constexpr std::uint64_t kLogBytesPerUnit = 256;

// Returns an error message, or an empty string if the request is well-formed and within the limits.
std::string ValidateRequest(const Request& request, const Limits& limits) {
  return std::visit(
      [&](const auto& body) {
        using T = std::decay_t<decltype(body)>;
        if constexpr (std::is_same_v<T, raft::MembershipChange> ||
                      std::is_same_v<T, TransferLeadership>) {
          return std::string();  // the leader validates these
        } else {
          return Check(body, limits);
        }
      },
      request.body);
}

// Whether the wait ends when requests of this member complete, whatever the state of the cluster.
bool IsForShare(WaitReason reason) { return reason <= WaitReason::kLogShare; }

std::uint64_t QueuedBytesOf(const ForwardedCommand& forwarded) {
  return sizeof(forwarded) + forwarded.forward.command.size();
}

}  // namespace

Admission::Admission(const ReplicaConfig& config, MemoryLedger* ledger, const raft::Node& node,
                     const kv::Machine& machine, const Readiness& readiness, const WriteGate& gate,
                     UserLimiter* users, Requests* requests)
    : config_(config),
      node_(node),
      machine_(machine),
      readiness_(readiness),
      gate_(gate),
      users_(*users),
      requests_(*requests),
      shares_({.pending_requests_max = config.limits.pending_requests_max,
               .log_bytes_max = config.raft.uncommitted_bytes_max},
              ledger),
      reservations_(ledger, config.large_reads_bytes_max, config.large_read_bytes,
                    config.exclusive_read_bytes) {}

std::optional<Admitted> Admission::Admit(Request&& request, Instant now) {
  std::optional<Admitted> result(Admitted(std::move(request)));
  Request& admitted = std::get<Request>(result->what_);
  if (std::string problem =
          admitted.encoded.empty() ? ValidateRequest(admitted, config_.limits) : std::string();
      !problem.empty()) {
    result->refusal_ = {.reason = Reason::kInvalid, .text = std::move(problem)};
    return result;
  }
  result->refusal_ = users_.Admit(admitted, now);
  if (result->refusal_) {
    return result;
  }
  Cost cost = admitted.cost ? *admitted.cost : CostOf(admitted.body);
  if (cost.depends_on_data) {
    cost.work += WorkOnData(admitted, machine_.store(), machine_.auth());
  }
  admitted.cost = cost;
  const RequestClass kind = ClassOf(admitted.body);
  Shares::Lane& lane = shares_.LaneOf(admitted.client, kind);
  shares_.SetMembers(node_.membership().membership.members.size());
  if (!WouldOvertake(kind) && shares_.WaitOf(lane, cost) == WaitReason::kNone &&
      WaitOf(admitted, kind, now) == WaitReason::kNone && !Buggify(BuggifyPoint::kQueueRequest)) {
    shares_.Start(admitted.id, lane, cost);
    return result;
  }
  first_deadline_ = std::min(first_deadline_, admitted.deadline);
  ++lane.queued;
  ++size_;
  QueueOf(kind).waiting.PushBack({.id = lane.client}, {*std::move(result), cost, &lane});
  return std::nullopt;
}

bool Admission::WouldOvertake(RequestClass kind) const {
  return size_ != 0 && kind != RequestClass::kAdministration &&
         (!queues_[static_cast<std::size_t>(kind)].waiting.empty() || shares_.is_crowded() ||
          (first_ && EntersLog(kind)));
}

WaitReason Admission::WaitOf(const Request& request, Instant now) const {
  return WaitOf(request, ClassOf(request.body), now);
}

WaitReason Admission::WaitOf(const Request& request, RequestClass kind, Instant now) const {
  const WaitReason reason = readiness_.WaitOf(request, kind);
  return reason != WaitReason::kNone ? reason : gate_.WaitOf(kind, now);
}

WaitReason Admission::WaitOf(const Waiting& first, RequestClass kind, bool is_log_share_taken,
                             Instant now) const {
  const Request* const request = first.admitted.request();
  if (request == nullptr) {
    return gate_.Leads() ? gate_.WaitOf(kind, now) : WaitReason::kNone;
  }
  // One that this member will refuse need not wait for that.
  if (const WaitReason reason = WaitOf(*request, kind, now);
      reason != WaitReason::kNone && !readiness_.IsRefusedInDispute(*request) &&
      (first.admitted.has_started() || !readiness_.IsHeldBackByDisk(*request, now))) {
    return reason;
  }
  if (first.lane == nullptr) {
    return WaitReason::kNone;
  }
  const WaitReason reason = shares_.WaitOf(*first.lane, first.cost);
  return reason == WaitReason::kNone && is_log_share_taken ? WaitReason::kLogShare : reason;
}

bool Admission::IsAbandoned(const Waiting& waiting) const {
  return waiting.admitted.has_started() && !requests_.IsPending(waiting.admitted.request()->id);
}

std::optional<Admitted> Admission::TakeAdmitted(Instant now) {
  if (now >= first_deadline_) {
    Expire([](const Request&, WaitReason) { return false; }, now);
  }
  if (!refused_.empty()) {
    std::optional<Admitted> refused = std::move(refused_.front());
    refused_.pop_front();
    return refused;
  }
  if (size_ == 0) {
    return std::nullopt;
  }
  shares_.SetMembers(node_.membership().membership.members.size());
  if (first_) {
    std::optional<Admitted> next = TakeFrom(*first_, now);
    if (next || QueueOf(*first_).waiting.empty()) {
      first_.reset();
    }
    if (next) {
      return next;
    }
  }
  // A class that has started nothing keeps its turn.
  for (std::size_t i = 0; i < kRequestClasses; ++i) {
    const std::size_t turn = (turn_ + i) % kRequestClasses;
    if (std::optional<Admitted> next = TakeFrom(static_cast<RequestClass>(turn), now)) {
      taken_in_turn_ = i == 0 ? taken_in_turn_ + 1 : 1;
      turn_ = turn;
      if (taken_in_turn_ == kRequestsPerTurn || shares_.is_crowded()) {
        taken_in_turn_ = 0;
        turn_ = (turn + 1) % kRequestClasses;
      }
      return next;
    }
  }
  return std::nullopt;
}

std::optional<Admitted> Admission::TakeFrom(RequestClass kind, Instant now) {
  Queue& queue = QueueOf(kind);
  while (true) {
    bool is_held = false;
    bool is_log_share_taken = false;
    bool awaits_response_memory = false;
    std::optional<Waiting> next =
        queue.waiting.TakeFirst([&](const Sender&, Waiting& first) -> std::optional<std::uint64_t> {
          if (IsAbandoned(first)) {
            return 0;
          }
          const WaitReason reason = WaitOf(first, kind, is_log_share_taken, now);
          if (reason == WaitReason::kNone) {
            return 1 + first.cost.work + first.cost.log_bytes / kLogBytesPerUnit;
          }
          first.admitted.waited_for_ = reason;
          is_held = is_held || !IsForShare(reason);
          is_log_share_taken = is_log_share_taken || reason == WaitReason::kLogShare;
          awaits_response_memory = awaits_response_memory || reason == WaitReason::kResponseMemory;
          return std::nullopt;
        });
    if (!next) {
      queue.is_held = is_held;
      queue.awaits_response_memory = awaits_response_memory;
      queue.retry_at =
          is_held && kind == RequestClass::kWrite ? gate_.PacedUntil(now) : Instant::Never();
      return std::nullopt;
    }
    Uncount(*next);
    if (next->lane != nullptr) {
      shares_.Start(next->admitted.request()->id, *next->lane, next->cost);
    }
    if (!next->admitted.has_started() || requests_.Withdraw(next->admitted.request()->id)) {
      return std::move(next->admitted);
    }
  }
}

void Admission::Uncount(const Waiting& left) {
  if (--size_ == 0) {
    first_deadline_ = Instant::Never();
    first_.reset();
  }
  if (const auto* const forwarded = std::get_if<ForwardedCommand>(&left.admitted.what_)) {
    --forwarded_;
    FollowerShare& share = follower_shares_.at(forwarded->from);
    share.bytes -= QueuedBytesOf(*forwarded);
    if (--share.commands == 0) {
      follower_shares_.erase(forwarded->from);
    }
  } else if (left.lane != nullptr) {
    --left.lane->queued;
  } else {
    --put_back_;
  }
}

Instant Admission::deadline() const {
  const Queue& writes = queues_[static_cast<std::size_t>(RequestClass::kWrite)];
  return std::min(first_deadline_, writes.waiting.empty() ? Instant::Never() : writes.retry_at);
}

bool Admission::awaits_taken_responses() const {
  return reservations_.has_waiting() ||
         (size_ != 0 && std::ranges::any_of(queues_, [](const Queue& queue) {
            return queue.awaits_response_memory && !queue.waiting.empty();
          }));
}

void Admission::GiveUpWaiting(const std::function<bool(RequestId, bool)>& gives_up,
                              bool is_member_stuck, Instant now) {
  shares_.RemoveIdleLanes(now);
  const bool has_leader = node_.leader() != NodeId();
  Expire(
      [&](const Request& request, WaitReason reason) {
        const bool lacks_leader = !has_leader && ClassOf(request.body) != RequestClass::kLocalRead;
        return gives_up(request.id, IsForShare(reason)
                                        ? lacks_leader
                                        : is_member_stuck || reason == WaitReason::kMemberList);
      },
      now);
}

void Admission::Expire(const std::function<bool(const Request&, WaitReason)>& gives_up,
                       Instant now) {
  first_deadline_ = Instant::Never();
  for (Queue& queue : queues_) {
    // Only the first of a lane is offered a turn, so the others wait for the same.
    WaitReason reason = WaitReason::kNone;
    std::optional<std::uint64_t> client;
    const auto leaves = [&](Waiting& each) {
      const Request* const request = each.admitted.request();
      if (request == nullptr) {
        return false;
      }
      if (std::exchange(client, request->client) != request->client) {
        reason = each.admitted.waited_for_;
      }
      each.admitted.waited_for_ = reason;
      if (each.lane == nullptr) {
        return IsAbandoned(each);
      }
      if (now >= request->deadline || gives_up(*request, reason)) {
        return true;
      }
      first_deadline_ = std::min(first_deadline_, request->deadline);
      return false;
    };
    for (Waiting& left : queue.waiting.TakeIf(leaves)) {
      Uncount(left);
      if (left.lane != nullptr) {
        Request& request = std::get<Request>(left.admitted.what_);
        left.admitted.refusal_ = RefusalAfterWaiting(request, left.admitted.waited_for_, now);
        request.deadline = std::min(request.deadline, now);
        refused_.push_back(std::move(left.admitted));
      }
    }
  }
}

// Clients move to another member after the first two, and slow down after the last.
Refusal Admission::RefusalAfterWaiting(const Request& request, WaitReason reason,
                                       Instant now) const {
  std::string text = "the request has waited too long; reason: " + std::string(Name(reason));
  if (!IsForShare(reason) && reason != WaitReason::kMemberList) {
    return {.reason = Reason::kTimedOut, .text = std::move(text)};
  }
  if (reason == WaitReason::kMemberList || (now < request.deadline && node_.leader() == NodeId() &&
                                            ClassOf(request.body) != RequestClass::kLocalRead)) {
    return {.reason = Reason::kNoLeader, .text = "there is no leader"};
  }
  return {.reason = Reason::kQueueFull, .text = std::move(text)};
}

void Admission::VisitWaiting(const std::function<void(RequestId, WaitReason)>& visit) const {
  for (const Queue& queue : queues_) {
    queue.waiting.VisitLanes([&](const Sender& sender, const auto& lane) {
      for (auto each = lane.begin(); each != lane.end() && !sender.is_follower; ++each) {
        visit(each->admitted.request()->id, lane.front().admitted.waited_for());
      }
    });
  }
  reservations_.VisitWaiting([&](RequestId id) { visit(id, WaitReason::kResponseMemory); });
}

void Admission::PutBack(Request request, WaitReason reason) {
  // While it is pending, its deadline and its cancellation are those of any request that has started.
  requests_.Accept(request.id, request.deadline, AwaitsLeader{});
  const RequestId id = request.id;
  const RequestClass kind = ClassOf(request.body);
  const Shares::Lane& lane = shares_.LaneOf(id);
  const Cost cost = request.cost.value_or(Cost{.log_bytes = request.encoded.size()});
  request.client = lane.client;
  Waiting waiting{Admitted(std::move(request)), cost};
  waiting.admitted.has_started_ = true;
  waiting.admitted.waited_for_ = reason;
  ++size_;
  ++put_back_;
  if (reason == WaitReason::kCommit || reason == WaitReason::kApplying) {
    first_ = first_.value_or(kind);
  }
  QueueOf(kind).is_held = true;
  QueueOf(kind).waiting.PutBack(
      {.id = lane.client}, std::move(waiting), [id](const Waiting& other) {
        return other.admitted.has_started() && other.admitted.request()->id < id;
      });
}

bool Admission::ReserveResponse(RequestId id, const Reservations::Lane& lane, std::uint64_t bytes) {
  if (reservations_.Admit(id, lane, bytes)) {
    return true;
  }
  shares_.Suspend(id);
  return false;
}

std::optional<MemoryHold> Admission::Deliver(const Reply& reply, std::uint64_t bytes) {
  return shares_.Finish(reply.id, reply.is_counted ? 0 : bytes);
}

bool Admission::MayProposeForwarded(RequestClass kind, Instant now) const {
  const Queue& queue = queues_[static_cast<std::size_t>(kind)];
  const bool would_overtake =
      first_ || (!queue.waiting.empty() && (queue.is_held || forwarded_ != 0));
  return !gate_.Leads() || (!would_overtake && gate_.WaitOf(kind, now) == WaitReason::kNone);
}

std::vector<ForwardedCommand> Admission::QueueForwarded(ForwardedCommand forwarded,
                                                        const kv::CommandView& command,
                                                        bool has_had_turn) {
  const RequestClass kind = ClassOf(command);
  const Sender sender{.id = forwarded.from.value, .is_follower = true};
  FollowerShare& own = follower_shares_[forwarded.from];
  own = {own.commands + 1, own.bytes + QueuedBytesOf(forwarded)};
  ++size_;
  ++forwarded_;
  const Cost cost =
      CostOf(command, forwarded.forward.command.size(), machine_.store(), machine_.auth());
  Waiting waiting{Admitted(std::move(forwarded)), cost};
  if (has_had_turn) {
    first_ = first_.value_or(kind);
    QueueOf(kind).waiting.PutBack(sender, std::move(waiting), [](const Waiting&) { return false; });
  } else {
    QueueOf(kind).waiting.PushBack(sender, std::move(waiting));
  }

  std::vector<ForwardedCommand> refused;
  const std::uint64_t bytes_max = config_.raft.uncommitted_bytes_max;
  while (true) {
    std::uint64_t bytes = 0;
    std::optional<Sender> excess;
    for (const auto& [follower, share] : follower_shares_) {
      bytes += share.bytes;
      if (!excess && share.commands > 1 && share.bytes > bytes_max / follower_shares_.size()) {
        excess = {.id = follower.value, .is_follower = true};
      }
    }
    if (bytes <= bytes_max || !excess) {
      return refused;
    }
    // Writes go first, since they take most of the bytes.
    const auto queue = std::find_if(queues_.rbegin(), queues_.rend(), [&](const Queue& each) {
      return each.waiting.Contains(*excess);
    });
    Waiting oldest = queue->waiting.TakeFirstOf(*excess);
    Uncount(oldest);
    refused.push_back(std::get<ForwardedCommand>(std::move(oldest.admitted.what_)));
  }
}

std::vector<ForwardedCommand> Admission::TakeForwarded() {
  std::vector<ForwardedCommand> taken;
  for (Queue& queue : queues_) {
    for (Waiting& left : queue.waiting.TakeIf(
             [](const Waiting& each) { return each.admitted.request() == nullptr; })) {
      Uncount(left);
      taken.push_back(std::get<ForwardedCommand>(std::move(left.admitted.what_)));
    }
  }
  return taken;
}

}  // namespace lockstep
