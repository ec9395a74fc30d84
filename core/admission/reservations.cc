#include "core/admission/reservations.h"

#include <algorithm>
#include <utility>

namespace lockstep {

bool Reservations::Admit(RequestId id, const Lane& lane, std::uint64_t bytes) {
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
  } else if (has_memory && Fits(lane, bytes) && (was_admitted || !waiting_.Contains(lane))) {
    Reserve(id, lane, bytes);
  } else if (was_admitted) {
    waiting_.PushFront(lane, {id, bytes});
  } else {
    waiting_.PushBack(lane, {id, bytes});
  }
  return Holds(id);
}

void Reservations::Resize(RequestId id, std::uint64_t bytes) {
  if (const auto share = admitted_.find(id); share != admitted_.end()) {
    const Lane lane = share->second.lane;
    Release(id);
    Reserve(id, lane, bytes);
  }
}

std::optional<RequestId> Reservations::Next(const std::function<bool(RequestId)>& is_pending) {
  if (std::exchange(has_claim_, false)) {
    ledger_->Claim(0);
  }
  const auto cost_of = [&](const Lane& lane, const Waiting& first) -> std::optional<std::uint64_t> {
    if (!is_pending(first.id)) {
      return 0;
    }
    if (!Fits(lane, first.bytes)) {
      return std::nullopt;
    }
    if (HasMemory(lane, first.bytes)) {
      Reserve(first.id, lane, first.bytes);
      return first.bytes;
    }
    if (first.bytes > Attainable(lane)) {
      return 0;
    }
    if (!ledger_->has_claim()) {
      ledger_->Claim(first.bytes);
      has_claim_ = true;
    }
    return std::nullopt;
  };
  while (const std::optional<Waiting> next = waiting_.TakeFirst(cost_of)) {
    if (is_pending(next->id)) {
      return next->id;
    }
  }
  return std::nullopt;
}

void Reservations::Release(RequestId id) {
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

void Reservations::VisitWaiting(const std::function<void(RequestId)>& visit) const {
  waiting_.VisitLanes([&](const Lane&, const auto& lane) {
    for (const Waiting& each : lane) {
      visit(each.id);
    }
  });
}

bool Reservations::has_starved_lane() const {
  bool is_starved = false;
  waiting_.VisitLanes(
      [&](const Lane& lane, const auto&) { is_starved = is_starved || BytesOf(lane) == 0; });
  return is_starved;
}

std::uint64_t Reservations::BytesOf(const Lane& lane) const {
  const auto found = bytes_of_.find(lane);
  return found == bytes_of_.end() ? 0 : found->second;
}

std::uint64_t Reservations::CountedBytesOf(std::uint64_t client) const {
  std::uint64_t bytes = 0;
  for (auto each = bytes_of_.lower_bound({.client = client});
       each != bytes_of_.end() && each->first.client == client; ++each) {
    bytes += each->second;
  }
  return std::min(bytes, half());
}

bool Reservations::Fits(const Lane& lane, std::uint64_t bytes) const {
  if (has_exclusive_ && IsExclusive(lane, bytes)) {
    return false;
  }
  if (BytesOf(lane) == 0 && (lane.is_get || bytes <= bytes_max_ / 4)) {
    return bytes_ < (lane.is_get ? 3 : 2) * bytes_max_;
  }
  return bytes_ < bytes_max_ && CountedBytesOf(lane.client) < half();
}

void Reservations::Reserve(RequestId id, const Lane& lane, std::uint64_t bytes) {
  bytes = std::max<std::uint64_t>(bytes, 1);
  admitted_[id] = {lane, bytes, MemoryHold(ledger_->meter(AccountOf(lane)), bytes)};
  has_exclusive_ |= IsExclusive(lane, bytes);
  bytes_ -= CountedBytesOf(lane.client);
  bytes_of_[lane] += bytes;
  bytes_ += CountedBytesOf(lane.client);
}

}  // namespace lockstep
