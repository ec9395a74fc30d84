// Bounds the requests that the services have submitted, and that have not started at the replica.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_INBOX_LIMITS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_INBOX_LIMITS_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>

#include "core/kv/command/compressed_value.h"
#include "core/replica.h"
#include "server/node/runtime/client_request.h"

namespace lockstep::server {

struct AdmissionLimits {
  // Requests that are queued for the core thread, or wait there for capacity. More are refused, unless they are paced:
  // their sender has flow control.
  std::uint64_t queued_requests_max = 10'000;
  std::uint64_t queued_peer_bytes_max = 256 << 20;  // queued Raft messages; more are dropped
  // Key and value bytes in queued requests. An empty queue admits a request of any size.
  std::uint64_t queued_request_bytes_max = 64 << 20;
  // See Capacity for these five.
  std::uint64_t response_bytes_max = Capacity().response_bytes_max;
  std::uint64_t large_response_bytes = kLargeResponseBytes;
  std::uint64_t pending_requests_max = Limits().pending_requests_max;
  std::uint64_t uncommitted_bytes_max = raft::Config().uncommitted_bytes_max;
  std::uint64_t work_max = Capacity().work_max;
  // Limits for paced requests. Only very many connections reach them, or closed ones whose requests still wait.
  std::uint64_t paced_requests_max = 200'000;
  std::uint64_t paced_request_bytes_max = 512 << 20;
  // Values of this size are compressed on the thread that submits them.
  std::uint64_t compressed_bytes_min = kv::kCompressedBytesMin;
  // The replica's limits of a request. If they are set, transactions are also checked and encoded on that thread.
  std::optional<Limits> request_limits = {};
  // The phases of a request that takes this long are sampled several times. 0: no request is slow.
  Duration slow_request = {};
  // Whether clients must get no keys from this member while the cluster has that state. Null: they may.
  std::function<bool(const kv::StandbyState&)> withholds_keys = nullptr;
};

struct AdmissionCounts {
  std::size_t requests = 0;             // currently queued
  std::uint64_t request_bytes = 0;      // in queued requests
  std::uint64_t response_bytes = 0;     // in responses that clients have not read
  std::uint64_t responses_refused = 0;  // total dropped because the response budget was exhausted
  std::uint64_t refused = 0;            // total requests that overflowed the queue or expired in it
  std::array<Duration, kWaitReasonNames.size()> waited =
      {};  // by all requests, for each WaitReason
};

// Thread-safe.
class InboxLimits {
 public:
  struct Size {
    std::atomic<std::size_t> requests = 0;
    std::atomic<std::size_t> bytes = 0;
  };
  // Identifies a request that has entered.
  struct Ticket {
    Size* size = nullptr;
    std::size_t bytes = 0;
  };

  // `limits` must outlive this.
  explicit InboxLimits(const AdmissionLimits& limits) : limits_(limits) {}

  // Counts the request and sets its `bytes`, or returns why it is refused.
  std::optional<Refusal> Enter(ClientRequest& request);
  Ticket TicketOf(const ClientRequest& request) {
    return {request.is_background ? &background_
            : request.is_paced    ? &paced_
                                  : &unpaced_,
            request.bytes};
  }
  static void Leave(Ticket ticket) {
    ticket.size->requests.fetch_sub(1);
    ticket.size->bytes.fetch_sub(ticket.bytes);
  }

  void CountExpired() { ++refused_; }
  void CountDroppedResponse() { ++responses_refused_; }
  // Only one thread may call this.
  void CountWait(WaitReason reason, Duration time) {
    std::atomic<std::int64_t>& total = waited_ns_[static_cast<std::size_t>(reason)];
    total.store(total.load(std::memory_order_relaxed) + time.ns, std::memory_order_relaxed);
  }
  // Leaves `response_bytes` at 0.
  AdmissionCounts counts() const;

 private:
  const AdmissionLimits& limits_;
  Size paced_;
  Size unpaced_;
  Size background_;
  std::atomic<std::uint64_t> refused_ = 0;
  std::atomic<std::uint64_t> responses_refused_ = 0;
  std::array<std::atomic<std::int64_t>, kWaitReasonNames.size()> waited_ns_ = {};
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_INBOX_LIMITS_H_
