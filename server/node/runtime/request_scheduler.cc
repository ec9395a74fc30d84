#include "server/node/runtime/request_scheduler.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/assert.h"

namespace lockstep::server {
namespace {

// Administrative requests are rare, and may be needed to end an overload.
bool IsAdministrative(const RequestBody& body) {
  return std::holds_alternative<raft::MembershipChange>(body) ||
         std::holds_alternative<TransferLeadership>(body);
}

}  // namespace

void RequestScheduler::SetMembers(std::size_t members) {
  log_bytes_max_ = limits_.uncommitted_bytes_max / std::max<std::size_t>(members, 1);
}

RequestScheduler::Lane& RequestScheduler::LaneOf(const ClientRequest& request) {
  const std::uint64_t key = request.client ^ (std::holds_alternative<Read>(request.body) ? 1 : 0);
  if (last_lane_ == nullptr || last_lane_->first != key) {
    last_lane_ = &*lanes_.try_emplace(key, &responses_).first;
  }
  Lane& lane = last_lane_->second;
  lane.was_used = true;
  return lane;
}

void RequestScheduler::RemoveIdleLanes(Instant now) {
  if (now < next_cleanup_) {
    return;
  }
  next_cleanup_ = now + Seconds(2);
  last_lane_ = nullptr;
  for (auto each = lanes_.begin(); each != lanes_.end();) {
    Lane& lane = each->second;
    const bool is_idle = !std::exchange(lane.was_used, false) && lane.waiting.empty() &&
                         lane.in_flight == 0 && lane.used_bytes() == 0;
    each = is_idle ? lanes_.erase(each) : std::next(each);
  }
}

RequestScheduler::Cost RequestScheduler::CostOf(const ClientRequest& request,
                                                const Lane& lane) const {
  // A large response waits in the replica, and a few of them must not fill their lane.
  const std::uint64_t response_bytes =
      std::min({lane.expected_bytes, limits_.large_response_bytes, lane_bytes_max() / 8 + 1});
  if (std::holds_alternative<Read>(request.body)) {
    return {.response_bytes = response_bytes};
  }
  if (IsAdministrative(request.body)) {
    return {};
  }
  // With an allowance for the command's encoding and credentials.
  Cost cost{.log_bytes = request.bytes + request.bytes / 16 + 256};
  if (request.returns_values) {
    cost.response_bytes = response_bytes;
  }
  return cost;
}

bool RequestScheduler::FitsLane(const Cost& cost, const Lane& lane) const {
  // Requests may wait in the replica for long, so busy lanes leave half of its capacity to those that have nothing.
  if (4 * lane.in_flight >= limits_.pending_requests_max ||
      (lane.in_flight != 0 && 2 * in_flight_.size() >= limits_.pending_requests_max)) {
    return false;
  }
  if (cost.response_bytes == 0) {
    return true;
  }
  const std::uint64_t used = lane.used_bytes();
  const std::uint64_t reserved = total_.response_bytes + cost.response_bytes;
  // Busy lanes leave half of the memory to those that have nothing.
  const std::uint64_t available = ledger_.Available(MemoryAccount::kSmallResponses);
  const std::uint64_t charged = responses_.charged_bytes();
  return used == 0 ? reserved <= available
                   : used + cost.response_bytes <= lane_bytes_max() &&
                         charged + reserved <=
                             std::min(limits_.response_bytes_max, charged + available) / 2;
}

bool RequestScheduler::FitsLog(const Cost& cost) const {
  return cost.log_bytes == 0 || total_.log_bytes == 0 ||
         total_.log_bytes + cost.log_bytes <= log_bytes_max_;
}

bool RequestScheduler::CanStart(const ClientRequest& request) {
  if (in_flight_.size() >= limits_.pending_requests_max) {
    return false;  // the replica would refuse it
  }
  if (IsAdministrative(request.body)) {
    return true;
  }
  if (has_waiting()) {
    return false;
  }
  const Lane& lane = LaneOf(request);
  const Cost cost = CostOf(request, lane);
  return FitsLane(cost, lane) && FitsLog(cost);
}

Request RequestScheduler::Start(ClientRequest& request, Instant now) {
  Lane& lane = LaneOf(request);
  const Cost cost = CostOf(request, lane);
  ++lane.in_flight;
  lane.reserved_bytes += cost.response_bytes;
  total_.response_bytes += cost.response_bytes;
  total_.log_bytes += cost.log_bytes;
  last_id_ = last_id_.Next();
  in_flight_.emplace_hint(
      in_flight_.end(), last_id_,
      InFlight{std::move(request.done), &lane, cost, std::holds_alternative<Read>(request.body),
               now, std::move(request.cancellation),
               request.stuck_timeout == Duration() ? Instant::Never() : now + request.stuck_timeout,
               now, request.trace, request.arrived,
               request.credentials.proof == kv::Credentials::Proof::kMember});
  return {last_id_,
          request.deadline,
          std::move(request.body),
          request.forwards,
          request.waits_for_leader,
          std::move(request.credentials),
          request.client,
          {},
          request.is_buffered,
          std::move(request.encoded)};
}

void RequestScheduler::Enqueue(ClientRequest request) {
  Lane& lane = LaneOf(request);
  if (lane.waiting.empty()) {
    turns_.push_back(&lane);
  }
  first_deadline_ = std::min(first_deadline_, request.deadline);
  lane.waiting.push_back(std::move(request));
}

std::optional<RequestScheduler::ClientRequest> RequestScheduler::TakeNext() {
  if (in_flight_.size() >= limits_.pending_requests_max) {
    return std::nullopt;
  }
  bool log_is_full = false;  // small commands must not starve a large one whose turn it is
  for (auto turn = turns_.begin(); turn != turns_.end(); ++turn) {
    Lane& lane = **turn;
    const Cost cost = CostOf(lane.waiting.front(), lane);
    if (!FitsLane(cost, lane)) {
      continue;
    }
    log_is_full = log_is_full || !FitsLog(cost);
    if (log_is_full && cost.log_bytes != 0) {
      continue;
    }
    std::optional<ClientRequest> next = std::move(lane.waiting.front());
    lane.waiting.pop_front();
    turns_.erase(turn);
    if (!lane.waiting.empty()) {
      turns_.push_back(&lane);
    }
    return next;
  }
  return std::nullopt;
}

std::vector<RequestScheduler::ClientRequest> RequestScheduler::TakeExpired(Instant now) {
  if (now < first_deadline_) {
    return {};
  }
  return TakeWaitingIf([now](const ClientRequest& request) { return request.deadline <= now; });
}

std::vector<RequestScheduler::ClientRequest> RequestScheduler::TakeWaitingIf(
    absl::FunctionRef<bool(const ClientRequest&)> matches) {
  std::vector<ClientRequest> taken;
  first_deadline_ = Instant::Never();
  for (Lane* const lane : turns_) {
    for (auto request = lane->waiting.begin(); request != lane->waiting.end();) {
      if (matches(*request)) {
        taken.push_back(std::move(*request));
        request = lane->waiting.erase(request);
      } else {
        first_deadline_ = std::min(first_deadline_, request->deadline);
        ++request;
      }
    }
  }
  std::erase_if(turns_, [](const Lane* lane) { return lane->waiting.empty(); });
  return taken;
}

std::vector<RequestId> RequestScheduler::FindCanceled(
    Instant now, std::optional<Duration> lost_after,
    absl::FunctionRef<bool(RequestId)> may_be_stuck) {
  std::vector<RequestId> canceled;
  for (auto& [id, request] : in_flight_) {
    if (request.stuck_at != Instant::Never() && !may_be_stuck(id)) {
      request.stuck_at = request.stuck_at + (now - request.sampled_at);
    }
    request.sampled_at = now;
    // A write keeps its share of the log while its bytes may be there or on their way: that is the backpressure.
    const bool is_abandoned =
        request.cancellation.is_canceled() &&
        (request.is_read || (lost_after.has_value() && now >= request.started + *lost_after));
    if (is_abandoned || now >= request.stuck_at) {
      canceled.push_back(id);
    }
  }
  return canceled;
}

// Faster requests are never sampled. The interval grows with the cost of a sample.
Duration RequestScheduler::SampleInterval() const {
  const Duration usual = Milliseconds(2) + Microseconds(20) * std::ssize(in_flight_);
  return limits_.slow_request == Duration()
             ? usual
             : std::clamp(limits_.slow_request / 4, usual / 10, usual);
}

bool RequestScheduler::MoveToSecondShare(InFlight& request) {
  if (queued_log_bytes_ != 0 && queued_log_bytes_ + request.cost.log_bytes > log_bytes_max_) {
    return false;
  }
  request.queued_log_bytes = std::exchange(request.cost.log_bytes, 0);
  total_.log_bytes -= request.queued_log_bytes;
  queued_log_bytes_ += request.queued_log_bytes;
  return true;
}

void RequestScheduler::SamplePhases(const Replica& replica, Instant now) {
  if (in_flight_.empty() ||
      now < std::max(phases_sampled_at_, in_flight_.begin()->second.started) + SampleInterval()) {
    return;
  }
  phases_sampled_at_ = now;
  blocking_write_ = {};
  replica.VisitPending([this, now](RequestId id, RequestPhase phase) {
    if (const auto found = in_flight_.find(id); found != in_flight_.end()) {
      InFlight& request = found->second;
      request.Spend(phase, now);
      if (phase == RequestPhase::kQueue && !std::exchange(request.is_queued, true)) {
        total_.response_bytes -= request.cost.response_bytes;
      }
      if (phase == RequestPhase::kQueue && request.cost.log_bytes != 0 &&
          !MoveToSecondShare(request)) {
        blocking_write_ = id;
      }
    }
  });
}

RequestScheduler::Finished RequestScheduler::Finish(RequestId id, std::uint64_t bytes,
                                                    Instant now) {
  // Most replies come in the order of their requests.
  auto node = has_in_flight() && in_flight_.begin()->first == id
                  ? in_flight_.extract(in_flight_.begin())
                  : in_flight_.extract(id);
  CORE_ASSERT(!node.empty());  // each started request gets exactly one reply
  InFlight& request = node.mapped();
  if (now >= request.arrived + SampleInterval()) {  // the trace is in another thread's cache
    request.Spend(RequestPhase::kApply, now);
  }
  Lane& lane = *request.lane;
  --lane.in_flight;
  lane.reserved_bytes -= request.cost.response_bytes;
  total_.response_bytes -= request.is_queued ? 0 : request.cost.response_bytes;
  total_.log_bytes -= request.cost.log_bytes;
  queued_log_bytes_ -= request.queued_log_bytes;
  Finished finished{
      .done = std::move(request.done), .hold = MemoryHold(), .is_of_member = request.is_of_member};
  if (request.cost.response_bytes != 0) {
    // The estimate decays slowly, and never reaches 0.
    lane.expected_bytes = std::max(bytes, lane.expected_bytes - lane.expected_bytes / 4);
  }
  if (bytes == 0) {
    return finished;
  }
  if (lane.responses.charged_bytes() > lane_bytes_max() &&
      (responses_.charged_bytes() > limits_.response_bytes_max ||
       ledger_.Available(MemoryAccount::kSmallResponses) == 0)) {
    finished.hold.reset();
  } else {
    finished.hold = MemoryHold(lane.responses, bytes);
  }
  return finished;
}

std::vector<ReplyCallback> RequestScheduler::Abandon() {
  std::vector<ReplyCallback> callbacks;
  for (auto& [id, request] : std::exchange(in_flight_, {})) {
    callbacks.push_back(std::move(request.done));
  }
  return callbacks;
}

}  // namespace lockstep::server
