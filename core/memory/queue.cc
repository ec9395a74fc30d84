#include "core/memory/queue.h"

#include <algorithm>
#include <utility>

namespace lockstep {

bool MemoryQueue::Admit(RequestId id, const Lane& lane, std::uint64_t bytes) {
  if (bytes < large_bytes_) {
    return true;
  }
  const auto share = admitted_.find(id);
  const bool was_admitted = share != admitted_.end();
  const std::uint64_t admitted_bytes = was_admitted ? share->second.admitted_bytes : 0;
  if (bytes <= admitted_bytes) {
    return true;
  }
  Release(id);
  const bool has_memory = HasMemory(lane, bytes);
  if (has_memory && bytes <= 2 * admitted_bytes && !(has_exclusive_ && IsExclusive(lane, bytes))) {
    Reserve(id, lane, bytes);
    admitted_.at(id).admitted_bytes = admitted_bytes;
  } else if (has_memory && Fits(lane, bytes) && (was_admitted || !waiting_.contains(lane))) {
    Reserve(id, lane, bytes);
  } else if (was_admitted) {
    waiting_[lane].push_front({id, bytes});
  } else {
    waiting_[lane].push_back({id, bytes});
  }
  return Holds(id);
}

void MemoryQueue::Resize(RequestId id, std::uint64_t bytes) {
  if (const auto share = admitted_.find(id); share != admitted_.end()) {
    const Lane lane = share->second.lane;
    Release(id);
    Reserve(id, lane, bytes);
  }
}

std::optional<RequestId> MemoryQueue::Next(const std::function<bool(RequestId)>& is_pending) {
  auto turn = claimant_ ? waiting_.lower_bound(*claimant_) : waiting_.upper_bound(last_lane_);
  if (std::exchange(claimant_, std::nullopt)) {
    ledger_->Claim(0);
  }
  for (std::size_t left = waiting_.size(); left > 0; --left) {
    turn = turn == waiting_.end() ? waiting_.begin() : turn;
    const Lane lane = turn->first;
    std::deque<Waiting>& queue = turn->second;
    while (!queue.empty() && !is_pending(queue.front().id)) {
      queue.pop_front();
    }
    std::optional<RequestId> admitted;
    if (!queue.empty() && Fits(lane, queue.front().bytes)) {
      const auto [id, bytes] = queue.front();
      if (HasMemory(lane, bytes)) {
        Reserve(id, lane, bytes);
      }
      if (Holds(id) || bytes > Attainable(lane)) {
        admitted = id;
        queue.pop_front();
      } else if (!ledger_->has_claim()) {
        ledger_->Claim(bytes);
        claimant_ = lane;
      }
    }
    turn = queue.empty() ? waiting_.erase(turn) : std::next(turn);
    if (admitted.has_value()) {
      last_lane_ = lane;
      return admitted;
    }
  }
  return std::nullopt;
}

void MemoryQueue::Release(RequestId id) {
  const auto share = admitted_.extract(id);
  if (share.empty()) {
    return;
  }
  const Lane& lane = share.mapped().lane;
  has_exclusive_ &= !IsExclusive(lane, share.mapped().hold.bytes());
  bytes_ -= CountedBytesOf(lane.client);
  if ((bytes_of_.at(lane) -= share.mapped().hold.bytes()) == 0) {
    bytes_of_.erase(lane);
  }
  bytes_ += CountedBytesOf(lane.client);
}

bool MemoryQueue::has_starved_lane() const {
  return std::any_of(waiting_.begin(), waiting_.end(),
                     [this](const auto& each) { return BytesOf(each.first) == 0; });
}

std::uint64_t MemoryQueue::BytesOf(const Lane& lane) const {
  const auto found = bytes_of_.find(lane);
  return found == bytes_of_.end() ? 0 : found->second;
}

std::uint64_t MemoryQueue::CountedBytesOf(std::uint64_t client) const {
  std::uint64_t bytes = 0;
  for (auto each = bytes_of_.lower_bound({.client = client});
       each != bytes_of_.end() && each->first.client == client; ++each) {
    bytes += each->second;
  }
  return std::min(bytes, half());
}

bool MemoryQueue::Fits(const Lane& lane, std::uint64_t bytes) const {
  if (has_exclusive_ && IsExclusive(lane, bytes)) {
    return false;
  }
  if (BytesOf(lane) == 0 && (lane.is_get || bytes <= bytes_max_ / 4)) {
    return bytes_ < (lane.is_get ? 3 : 2) * bytes_max_;
  }
  return bytes_ < bytes_max_ && CountedBytesOf(lane.client) < half();
}

void MemoryQueue::Reserve(RequestId id, const Lane& lane, std::uint64_t bytes) {
  bytes = std::max<std::uint64_t>(bytes, 1);
  admitted_[id] = {lane, bytes, MemoryHold(ledger_->meter(AccountOf(lane)), bytes)};
  has_exclusive_ |= IsExclusive(lane, bytes);
  bytes_ -= CountedBytesOf(lane.client);
  bytes_of_[lane] += bytes;
  bytes_ += CountedBytesOf(lane.client);
}

}  // namespace lockstep
