#include "server/node/runtime/pending_calls.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <variant>

#include "core/admission/ledger.h"
#include "core/assert.h"
#include "core/base/buggify.h"
#include "core/kv/command/payload.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"

namespace lockstep::server {
namespace {

std::size_t PayloadBytes(const ReplyResult& reply) {
  if (const auto* read = std::get_if<ReadResult>(&reply)) {
    return PayloadOf(*read);
  }
  const auto* result = std::get_if<kv::TransactionResult>(std::get_if<kv::CommandResult>(&reply));
  return result == nullptr ? 0 : kv::PayloadOf(*result);
}

// A check of credentials returns the user's name. The methods that are served while keys are withheld need that.
bool HasOnlyNames(const ReplyResult& reply) {
  const auto* const read = std::get_if<ReadResult>(&reply);
  return read != nullptr && !read->auth.names.empty();
}

// Returns the time after which a write in flight is neither in the leader's log nor on its way there, or nullopt if
// that is unknown. A follower gives up on a silent leader within two election timeouts.
std::optional<Duration> WritesAreLostAfter(const Replica& replica) {
  const raft::Node& node = replica.node();
  if (node.leader() == NodeId()) {
    return Duration();
  }
  if (node.role() == raft::Role::kLeader ||
      replica.machine().applied_index() < node.log().last_index()) {
    return std::nullopt;
  }
  return node.config().election_timeout * 2;
}

}  // namespace

Request PendingCalls::Add(ClientRequest&& request, const Replica& replica, Instant now) {
  if (request.trace != nullptr && !request.credentials.name.empty()) {
    request.trace->user =
        replica.machine().auth().Resolve(request.credentials).name.substr(0, kLabelBytesMax);
  }
  last_id_ = last_id_.Next();
  calls_.emplace_hint(
      calls_.end(), last_id_,
      Call{.done = std::move(request.done),
           .ticket = inbox_.TicketOf(request),
           .cancellation = std::move(request.cancellation),
           .trace = request.trace,
           .arrived = request.arrived,
           .added = now,
           .sampled_at = now,
           .checked_at = now,
           .stuck_at =
               request.stuck_timeout == Duration() ? Instant::Never() : now + request.stuck_timeout,
           .stuck_timeout = request.stuck_timeout,
           .is_read = std::holds_alternative<Read>(request.body),
           .is_of_member = request.credentials.proof == kv::Credentials::Proof::kMember});
  return {.id = last_id_,
          .deadline = request.deadline,
          .body = std::move(request.body),
          .forwards = request.forwards,
          .waits_for_leader = request.waits_for_leader,
          .credentials = std::move(request.credentials),
          .client = request.client,
          .is_buffered = request.is_buffered,
          .encoded = std::move(request.encoded),
          .cost = request.cost,
          .continues_call = request.continues_call};
}

void PendingCalls::Start(const Admitted& admitted, Instant now) {
  const Request* const request = admitted.request();
  if (request == nullptr) {
    return;
  }
  const auto last = std::prev(calls_.end());
  Call& call = last->first == request->id ? last->second : calls_.at(request->id);
  if (now > call.sampled_at) {
    SpendWaiting(call, admitted.waited_for(), now);
  }
  if (!admitted.has_started()) {
    InboxLimits::Leave(call.ticket);
    call.started = now;
    // A write that timed out as soon as it has started would have an unknown outcome for nothing.
    if (call.stuck_at != Instant::Never()) {
      call.stuck_at =
          std::max(call.stuck_at + (now - call.checked_at), now + call.stuck_timeout / 3);
      call.checked_at = now;
    }
  }
}

void PendingCalls::SpendWaiting(Call& call, WaitReason reason, Instant now) {
  inbox_.CountWait(reason, std::max(now - std::exchange(call.sampled_at, now), Duration()));
  if (IsTraced(call, now)) {
    call.trace->Spend(RequestPhase::kQueue, call.added);
    call.trace->SpendWaiting(reason, now);
  }
}

void PendingCalls::Respond(Reply&& reply, Replica& replica, bool withholds_keys, Instant now) {
  // Most replies come in the order of their requests.
  auto found = !empty() && calls_.begin()->first == reply.id ? calls_.extract(calls_.begin())
                                                             : calls_.extract(reply.id);
  CORE_ASSERT(!found.empty());  // each request gets exactly one reply
  const Call& call = found.mapped();
  if (IsTraced(call, now)) {
    call.trace->Spend(RequestPhase::kQueue, call.started);
    call.trace->Spend(RequestPhase::kApply, now);
  }
  if (const auto* const refusal = std::get_if<Refusal>(&reply.result);
      refusal != nullptr && refusal->reason == Reason::kQueueFull &&
      !call.cancellation.is_canceled()) {
    inbox_.CountExpired();
  }
  const std::size_t bytes = PayloadBytes(reply.result);
  std::optional<MemoryHold> hold = replica.Deliver(reply, bytes);
  if (reply.is_counted) {  // the replica has reserved its memory
    hold = MemoryHold(large_responses_, bytes);
    unread_large_reads_.emplace_back(reply.id, hold->Observe());
  }
  // The request was admitted before this member had applied the reason.
  if (withholds_keys && bytes > 0 && !call.is_of_member && !HasOnlyNames(reply.result)) {
    call.done(Refusal{Reason::kStoppedInFlight}, {});
  } else if (hold && (bytes == 0 || !Buggify(BuggifyPoint::kDropResponse))) {
    call.done(std::move(reply.result), *std::move(hold));
  } else {
    inbox_.CountDroppedResponse();
    // A retry of a write with the same session and sequence number gets the saved response.
    call.done(std::holds_alternative<ReadResult>(reply.result)
                  ? Refusal{.reason = Reason::kOverloaded,
                            .text = "too many bytes of responses are in flight (answers-bytes-max)"}
                  : Refusal{Reason::kResponseDropped},
              {});
  }
}

bool PendingCalls::Call::HasTimedOut(bool may_be_stuck, Instant now) {
  if (const Duration elapsed = now - std::exchange(checked_at, now);
      stuck_at != Instant::Never() && !may_be_stuck) {
    stuck_at = stuck_at + elapsed;
  }
  return now >= stuck_at;
}

std::vector<RequestId> PendingCalls::TakeCanceled(Replica& replica, Instant now) {
  if (now < next_cancellation_) {
    return {};
  }
  constexpr Duration kInterval = Milliseconds(50);
  next_cancellation_ = now + kInterval;
  replica.GiveUpWaiting(
      [&](RequestId id, bool may_be_stuck) {
        Call& call = calls_.at(id);
        return call.cancellation.is_canceled() || call.HasTimedOut(may_be_stuck, now);
      },
      now);
  const std::optional<Duration> lost_after = WritesAreLostAfter(replica);
  std::vector<RequestId> canceled;
  for (auto& [id, call] : calls_) {
    if (call.started == Instant::Never()) {
      continue;
    }
    // A write keeps its share of the log while its bytes may be there or on their way: that is the backpressure.
    const bool is_abandoned =
        call.cancellation.is_canceled() &&
        (call.is_read || (lost_after.has_value() && now >= call.started + *lost_after));
    if (is_abandoned ||
        (call.stuck_at != Instant::Never() && call.HasTimedOut(replica.MayBeStuck(id), now))) {
      canceled.push_back(id);
    }
  }
  return canceled;
}

// Faster requests are never sampled. The interval grows with the cost of a sample.
Duration PendingCalls::SampleInterval() const {
  const Duration usual = Milliseconds(2) + Microseconds(20) * std::ssize(calls_);
  return slow_request_ == Duration() ? usual : std::clamp(slow_request_ / 4, usual / 10, usual);
}

void PendingCalls::SamplePhases(const Replica& replica, Instant now) {
  if (empty() || now < std::max(sampled_at_, calls_.begin()->second.added) + SampleInterval()) {
    return;
  }
  sampled_at_ = now;
  replica.VisitWaiting([this, now](RequestId id, WaitReason reason) {
    if (const auto found = calls_.find(id); found != calls_.end()) {
      SpendWaiting(found->second, reason, now);
    }
  });
  replica.VisitPending([this, now](RequestId id, RequestPhase phase) {
    if (const auto found = calls_.find(id); found != calls_.end()) {
      Call& call = found->second;
      call.sampled_at = now;
      if (call.trace != nullptr) {
        call.trace->Spend(RequestPhase::kQueue, call.started);
        call.trace->Spend(phase, now);
      }
    }
  });
}

std::vector<RequestId> PendingCalls::TakeConsumedReads() {
  std::vector<RequestId> consumed;
  std::erase_if(unread_large_reads_, [&consumed](const auto& each) {
    const bool is_consumed = each.second.expired();
    if (is_consumed) {
      consumed.push_back(each.first);
    }
    return is_consumed;
  });
  return consumed;
}

void PendingCalls::UpdateContention(const Replica& replica) {
  const MemoryLedger& memory = replica.memory();
  large_responses_.SetContended(
      memory.is_short() || memory.Available(MemoryAccount::kSmallResponses) < kLargeResponseBytes ||
      replica.has_starved_read());
}

void PendingCalls::Abandon() {
  for (const auto& [id, call] : std::exchange(calls_, {})) {
    if (call.started == Instant::Never()) {
      InboxLimits::Leave(call.ticket);
    }
    call.done(
        Refusal{call.started == Instant::Never() ? Reason::kStopping : Reason::kStoppedInFlight},
        {});
  }
}

}  // namespace lockstep::server
