#include "server/shell/rpc/upload_queue.h"

#include <algorithm>

namespace lockstep::server::rpc {

bool UploadQueue::TryRead(std::uint64_t connection, std::size_t request_bytes,
                          std::size_t held_bytes) {
  if (request_bytes == 0 || !MustWait(connection, held_bytes)) {
    return true;
  }
  // One connection with many requests leaves most of the budget to the others.
  waiting_.push_back(
      {.connection = connection,
       .bytes = std::min(request_bytes, std::max(budget_bytes_ / 4, message_bytes_))});
  return false;
}

void UploadQueue::OnRead(std::uint64_t connection, std::size_t bytes, bool has_large_request) {
  const auto found = active_.find(connection);
  if (found == active_.end()) {
    return;
  }
  Turn& turn = found->second;
  turn.bytes_read += bytes;
  if (turn.bytes_read >= turn.bytes || !has_large_request) {
    active_.erase(found);
  }
}

std::vector<std::uint64_t> UploadQueue::StartTurns(std::size_t serving_bytes, Instant now) {
  std::erase_if(active_, [now](const auto& each) { return each.second.expires <= now; });
  std::size_t reserved = serving_bytes;
  for (const auto& [connection, turn] : active_) {
    reserved += turn.bytes;
  }
  std::vector<std::uint64_t> started;
  for (; !waiting_.empty() && reserved < budget_bytes_; waiting_.pop_front()) {
    Turn& turn = waiting_.front();
    turn.expires = now + kTurnTimeout;
    reserved += turn.bytes;
    active_[turn.connection] = turn;
    started.push_back(turn.connection);
  }
  return started;
}

}  // namespace lockstep::server::rpc
