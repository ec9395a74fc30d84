#include "core/replica/read_budget.h"

#include <algorithm>

namespace lockstep {

bool ReadBudget::Admit(RequestId id, const Lane& lane, std::uint64_t bytes) {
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
  if (bytes <= 2 * admitted_bytes && !(has_exclusive_ && IsExclusive(lane, bytes))) {
    Reserve(id, lane, bytes);
    admitted_.at(id).admitted_bytes = admitted_bytes;
  } else if (Fits(lane, bytes) && (was_admitted || !waiting_.contains(lane))) {
    Reserve(id, lane, bytes);
  } else if (was_admitted) {
    waiting_[lane].push_front({id, bytes});
  } else {
    waiting_[lane].push_back({id, bytes});
  }
  return Holds(id);
}

void ReadBudget::Shrink(RequestId id, std::uint64_t bytes) {
  if (const auto share = admitted_.find(id); share != admitted_.end()) {
    const Lane lane = share->second.lane;
    Release(id);
    Reserve(id, lane, bytes);
  }
}

std::optional<RequestId> ReadBudget::Next(const Requests& requests) {
  auto turn = waiting_.upper_bound(last_lane_);
  for (std::size_t left = waiting_.size(); left > 0; --left) {
    turn = turn == waiting_.end() ? waiting_.begin() : turn;
    const Lane lane = turn->first;
    std::deque<Waiting>& queue = turn->second;
    while (!queue.empty() && !requests.IsPending(queue.front().id)) {
      queue.pop_front();
    }
    std::optional<RequestId> admitted;
    if (!queue.empty() && Fits(lane, queue.front().bytes)) {
      admitted = queue.front().id;
      Reserve(*admitted, lane, queue.front().bytes);
      queue.pop_front();
    }
    turn = queue.empty() ? waiting_.erase(turn) : std::next(turn);
    if (admitted.has_value()) {
      last_lane_ = lane;
      return admitted;
    }
  }
  return std::nullopt;
}

void ReadBudget::Release(RequestId id) {
  const auto share = admitted_.extract(id);
  if (share.empty()) {
    return;
  }
  const Lane& lane = share.mapped().lane;
  has_exclusive_ &= !IsExclusive(lane, share.mapped().bytes);
  bytes_ -= CountedBytesOf(lane.client);
  if ((bytes_of_.at(lane) -= share.mapped().bytes) == 0) {
    bytes_of_.erase(lane);
  }
  bytes_ += CountedBytesOf(lane.client);
}

bool ReadBudget::has_starved_lane() const {
  return std::any_of(waiting_.begin(), waiting_.end(),
                     [this](const auto& each) { return BytesOf(each.first) == 0; });
}

std::uint64_t ReadBudget::BytesOf(const Lane& lane) const {
  const auto found = bytes_of_.find(lane);
  return found == bytes_of_.end() ? 0 : found->second;
}

std::uint64_t ReadBudget::CountedBytesOf(std::uint64_t client) const {
  return std::min(BytesOf({client, false}) + BytesOf({client, true}), half());
}

bool ReadBudget::Fits(const Lane& lane, std::uint64_t bytes) const {
  if (has_exclusive_ && IsExclusive(lane, bytes)) {
    return false;
  }
  if (BytesOf(lane) == 0 && (lane.is_get || bytes <= bytes_max_ / 4)) {
    return bytes_ < (lane.is_get ? 3 : 2) * bytes_max_;
  }
  return bytes_ < bytes_max_ && CountedBytesOf(lane.client) < half();
}

void ReadBudget::Reserve(RequestId id, const Lane& lane, std::uint64_t bytes) {
  bytes = std::max<std::uint64_t>(bytes, 1);
  admitted_[id] = {lane, bytes, bytes};
  has_exclusive_ |= IsExclusive(lane, bytes);
  bytes_ -= CountedBytesOf(lane.client);
  bytes_of_[lane] += bytes;
  bytes_ += CountedBytesOf(lane.client);
}

}  // namespace lockstep
