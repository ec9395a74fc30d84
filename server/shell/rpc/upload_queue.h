// Backpressure for many connections that each send a large request. HTTP/2 flow control cannot limit their total,
// because every connection starts with an open window. Beyond a budget the server therefore reads such connections only
// in turn, and TCP holds the others back.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_UPLOAD_QUEUE_H_
#define LOCKSTEP_SERVER_SHELL_RPC_UPLOAD_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "core/types.h"

namespace lockstep::server::rpc {

// Not thread-safe.
class UploadQueue {
 public:
  // A turn expires after this time, so that a slow client does not block the queue.
  static constexpr Duration kTurnTimeout = Milliseconds(250);

  explicit UploadQueue(std::size_t budget_bytes) : budget_bytes_(budget_bytes) {}
  // A turn is long enough for a request of `message_bytes`, or the parts of all waiting requests would add up.
  void SetBudget(std::size_t bytes, std::size_t message_bytes) {
    budget_bytes_ = bytes;
    message_bytes_ = message_bytes;
  }

  // Returns whether `connection`, whose incomplete large requests have a size of `request_bytes`, may be read while the
  // server holds `held_bytes` of requests. If not, it is queued, and must not be read until StartTurns() returns it.
  bool TryRead(std::uint64_t connection, std::size_t request_bytes, std::size_t held_bytes);

  // Whether TryRead() would return false for a large request.
  bool MustWait(std::uint64_t connection, std::size_t held_bytes) const {
    return (!waiting_.empty() || held_bytes > budget_bytes_) && !active_.contains(connection);
  }

  // Records a read. A turn ends once its bytes were read, or no large request is incomplete.
  void OnRead(std::uint64_t connection, std::size_t bytes, bool has_large_request);

  // Returns the queued connections, oldest first, whose requests fit into the budget beside `serving_bytes` of requests
  // in service. Some of them may have been closed.
  std::vector<std::uint64_t> StartTurns(std::size_t serving_bytes, Instant now);

  bool has_waiting() const { return !waiting_.empty(); }

 private:
  struct Turn {
    std::uint64_t connection = 0;
    std::size_t bytes = 0;
    std::size_t bytes_read = 0;
    Instant expires = {};
  };

  std::size_t budget_bytes_;
  std::size_t message_bytes_ = 0;
  std::deque<Turn> waiting_;
  std::map<std::uint64_t, Turn> active_;  // by connection
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_UPLOAD_QUEUE_H_
