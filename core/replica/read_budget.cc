#include "core/replica/read_budget.h"

#include <algorithm>

namespace lockstep {

bool ReadBudget::Admit(RequestId id, std::uint64_t client, std::uint64_t bytes) {
  if (bytes < large_bytes_) {
    return true;
  }
  if (Holds(id)) {
    Release(id);  // its size may have changed
  } else if (!HasRoomFor(client, bytes) || waiting_.contains(client)) {
    waiting_[client].push_back({id, bytes});
    return false;
  }
  Reserve(id, client, bytes);
  return true;
}

std::optional<RequestId> ReadBudget::Next(const Requests& requests) {
  auto turn = waiting_.upper_bound(last_client_);
  for (std::size_t left = waiting_.size(); left > 0; --left) {
    turn = turn == waiting_.end() ? waiting_.begin() : turn;
    const std::uint64_t client = turn->first;
    std::deque<Waiting>& queue = turn->second;
    while (!queue.empty() && !requests.Holds(queue.front().id)) {
      queue.pop_front();
    }
    std::optional<RequestId> admitted;
    if (!queue.empty() && HasRoomFor(client, queue.front().bytes)) {
      admitted = queue.front().id;
      Reserve(*admitted, client, queue.front().bytes);
      queue.pop_front();
    }
    turn = queue.empty() ? waiting_.erase(turn) : std::next(turn);
    if (admitted.has_value()) {
      last_client_ = client;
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
  const auto [client, bytes] = share.mapped();
  bytes_ -= bytes;
  if ((bytes_of_.at(client) -= bytes) == 0) {
    bytes_of_.erase(client);
  }
}

bool ReadBudget::HasRoomFor(std::uint64_t client, std::uint64_t bytes) const {
  const auto held = bytes_of_.find(client);
  if (held == bytes_of_.end()) {
    return bytes_ < (bytes <= bytes_max_ / 4 ? 2 * bytes_max_ : bytes_max_);
  }
  return bytes_ < bytes_max_ && held->second < half();
}

// A read beyond a client's share counts as the share: it must not hold up other clients.
void ReadBudget::Reserve(RequestId id, std::uint64_t client, std::uint64_t bytes) {
  std::uint64_t& held = bytes_of_[client];
  const std::uint64_t counted =
      std::max<std::uint64_t>(std::min(bytes, half() - std::min(held, half())), 1);
  admitted_[id] = {client, counted};
  held += counted;
  bytes_ += counted;
}

}  // namespace lockstep
