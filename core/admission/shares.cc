#include "core/admission/shares.h"

#include <algorithm>
#include <iterator>

namespace lockstep {

Shares::Lane& Shares::LaneOf(std::uint64_t client, RequestClass kind) {
  // Reads of both classes may wait for their client, who must not get two shares for that.
  kind = kind == RequestClass::kLocalRead ? RequestClass::kRead : kind;
  if (last_lane_ == nullptr || last_lane_->client != client || last_lane_->kind != kind) {
    last_lane_ = &lanes_.try_emplace({client, kind}, kind, client, kLargeResponseBytes, &responses_)
                      .first->second;
  }
  last_lane_->was_used = true;
  return *last_lane_;
}

void Shares::RemoveIdleLanes(Instant now) {
  if (now < next_cleanup_) {
    return;
  }
  next_cleanup_ = now + Seconds(2);
  last_lane_ = nullptr;
  for (auto each = lanes_.begin(); each != lanes_.end();) {
    Lane& lane = each->second;
    const bool is_idle = !std::exchange(lane.was_used, false) && lane.queued == 0 &&
                         lane.in_flight == 0 && lane.used_bytes() == 0;
    each = is_idle ? lanes_.erase(each) : std::next(each);
  }
}

// A large response has a reservation of its own, and a few of them must not fill their lane.
std::uint64_t Shares::ResponseBytesOf(const Lane& lane, const Cost& cost) const {
  return cost.returns_values ? std::min({lane.expected_bytes, capacity_.large_response_bytes,
                                         lane_bytes_max() / 8 + 1})
                             : 0;
}

bool Shares::HasResponseMemory(const Lane& lane, std::uint64_t bytes) const {
  const std::uint64_t used = lane.used_bytes();
  const std::uint64_t reserved = reserved_bytes_ + bytes;
  const std::uint64_t available = ledger_.Available(MemoryAccount::kSmallResponses);
  const std::uint64_t charged = responses_.charged_bytes();
  // Busy lanes leave half of the memory to those that have nothing.
  return used == 0 ? reserved <= available
                   : used + bytes <= lane_bytes_max() &&
                         charged + reserved <=
                             std::min(capacity_.response_bytes_max, charged + available) / 2;
}

// The last request may cross a limit, so small ones cannot starve a large one. Two of any size overlap commit and apply.
bool Shares::HasWorkCapacity(const Lane& lane, std::uint64_t work) const {
  if (lane.in_flight == 0 && work <= capacity_.work_max / 64) {
    return true;
  }
  return work_ < capacity_.work_max && (lane.in_flight < 2 || lane.work < capacity_.work_max / 4);
}

bool Shares::FitsLogShare(std::uint64_t used, std::uint64_t bytes) const {
  return used == 0 || (used + bytes) * members_ <= capacity_.log_bytes_max;
}

WaitReason Shares::WaitOf(const Lane& lane, const Cost& cost) const {
  if (in_flight_.size() >= capacity_.pending_requests_max) {
    return WaitReason::kPendingRequests;
  }
  if (lane.kind == RequestClass::kAdministration) {
    return WaitReason::kNone;
  }
  if (4 * lane.in_flight >= capacity_.pending_requests_max ||
      (lane.in_flight != 0 && is_crowded())) {
    return WaitReason::kPendingRequests;
  }
  if (const std::uint64_t bytes = ResponseBytesOf(lane, cost);
      bytes != 0 && !HasResponseMemory(lane, bytes)) {
    return WaitReason::kResponseMemory;
  }
  if (cost.work != 0 && !HasWorkCapacity(lane, cost.work)) {
    return WaitReason::kWork;
  }
  return FitsLogShare(log_bytes_[static_cast<std::size_t>(lane.kind)], cost.log_bytes)
             ? WaitReason::kNone
             : WaitReason::kLogShare;
}

void Shares::Start(RequestId id, Lane& lane, const Cost& cost) {
  const InFlight request{&lane, cost.log_bytes, cost.work, ResponseBytesOf(lane, cost)};
  ++lane.in_flight;
  lane.work += request.work;
  lane.reserved_bytes += request.response_bytes;
  LogBytesOf(lane) += request.log_bytes;
  work_ += request.work;
  reserved_bytes_ += request.response_bytes;
  in_flight_.emplace_hint(in_flight_.end(), id, request);
}

bool Shares::MoveToSecondShare(InFlight& write) {
  write.is_in_second_share = FitsLogShare(second_share_bytes_, write.log_bytes);
  if (write.is_in_second_share) {
    LogBytesOf(*write.lane) -= write.log_bytes;
    second_share_bytes_ += write.log_bytes;
  }
  return write.is_in_second_share;
}

void Shares::Suspend(RequestId id) {
  InFlight& request = in_flight_.at(id);
  if (!std::exchange(request.is_suspended, true)) {
    work_ -= request.work;
    reserved_bytes_ -= request.response_bytes;
    if (request.log_bytes != 0 && !MoveToSecondShare(request)) {
      blocking_writes_.insert(id);
    }
  }
}

std::optional<MemoryHold> Shares::Finish(RequestId id, std::uint64_t bytes) {
  // Most replies come in the order of their requests.
  const auto found = !in_flight_.empty() && in_flight_.begin()->first == id ? in_flight_.begin()
                                                                            : in_flight_.find(id);
  if (found == in_flight_.end()) {
    return MemoryHold();
  }
  const InFlight request = found->second;
  in_flight_.erase(found);
  Lane& lane = *request.lane;
  --lane.in_flight;
  lane.work -= request.work;
  lane.reserved_bytes -= request.response_bytes;
  (request.is_in_second_share ? second_share_bytes_ : LogBytesOf(lane)) -= request.log_bytes;
  if (request.is_suspended) {
    blocking_writes_.erase(id);
    while (has_blocking_write() && MoveToSecondShare(in_flight_.at(*blocking_writes_.begin()))) {
      blocking_writes_.erase(blocking_writes_.begin());
    }
  } else {
    work_ -= request.work;
    reserved_bytes_ -= request.response_bytes;
  }
  if (request.response_bytes != 0) {
    // The estimate decays slowly, and never reaches 0.
    lane.expected_bytes = std::max(bytes, lane.expected_bytes - lane.expected_bytes / 4);
  }
  if (bytes == 0) {
    return MemoryHold();
  }
  if (lane.responses.charged_bytes() > lane_bytes_max() &&
      (responses_.charged_bytes() > capacity_.response_bytes_max ||
       ledger_.Available(MemoryAccount::kSmallResponses) == 0)) {
    return std::nullopt;
  }
  return MemoryHold(lane.responses, bytes);
}

void Shares::UpdateContention() {
  responses_.SetContended(ledger_.IsBorrowing(MemoryAccount::kSmallResponses) &&
                          (ledger_.is_short() || ledger_.Available(MemoryAccount::kSmallResponses) <
                                                     kLargeResponseBytes));
}

}  // namespace lockstep
