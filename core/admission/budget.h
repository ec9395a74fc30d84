// Divides memory-bytes-max. No other file takes a fraction of that limit; tests/repo/layers_test.py checks that.
// docs/internals/memory.md gives the reasons.

#ifndef LOCKSTEP_CORE_ADMISSION_BUDGET_H_
#define LOCKSTEP_CORE_ADMISSION_BUDGET_H_

#include <algorithm>
#include <cstdint>

namespace lockstep {

// In bytes.
struct Budget {
  // The limit of a member that has none. No sum of shares overflows.
  static constexpr std::uint64_t kNoLimit = std::uint64_t{1} << 62;

  static constexpr std::uint64_t kMiB = 1 << 20;

  // 0 means no limit.
  explicit constexpr Budget(std::uint64_t bytes_max)
      : limit(bytes_max == 0 ? kNoLimit : bytes_max) {}

  std::uint64_t limit;

  // ---- The program, the data, and the minimums of the ledger's other accounts. They add up to the limit.

  std::uint64_t program = limit / 8;  // with the allocator's waste
  std::uint64_t data = limit / 16 * 9;
  std::uint64_t raft = limit / 16 * 3;
  std::uint64_t connections = limit / 32;
  std::uint64_t requests = limit / 32;
  std::uint64_t each_response_account = limit / 64;  // there are four

  // ---- Caps within the data

  std::uint64_t watches = limit / 8;
  std::uint64_t saved_responses = limit / 16;                     // of sessions
  std::uint64_t pending_growth = std::min(limit / 8, 16 * kMiB);  // what unapplied entries will add
  std::uint64_t index_overshoot = limit / 32;  // by the one command that fills the index
  std::uint64_t fragmentation = limit / 32;    // of the index; `program` covers this much

  // ---- Caps within Raft's account

  std::uint64_t cache = limit / 16;  // unless it borrows from the data
  std::uint64_t snapshot_log = limit / 16;
  std::uint64_t retained_entries = limit / 32;
  std::uint64_t uncommitted_entries = limit / 32;
  std::uint64_t appends_in_flight = limit / 32;
  std::uint64_t queued_peer_messages = limit / 32;
  std::uint64_t copied_values = limit / 32;  // by one entry
  std::uint64_t checkpoint = limit / 128;
  std::uint64_t default_checkpoint = limit / 256;
  std::uint64_t backlog = limit / 16;  // if the checkpoints are too small to set a higher one
  // As the rows for the next checkpoint grow, it first becomes due, then writes wait, and then applying does.
  std::uint64_t rows_until_checkpoint = limit / 64;
  std::uint64_t rows_until_writes_wait = limit / 24;
  std::uint64_t rows_until_applying_waits = limit / 16;

  // ---- Caps on requests and responses

  std::uint64_t queued_requests = limit / 32;
  std::uint64_t unread_responses = limit / 4;
  std::uint64_t one_response = limit / 4;
  std::uint64_t exclusive_response = limit / 8;  // larger lists run one at a time
  std::uint64_t large_events = limit / 8;

  // ---- Within the minimums, what calls may take however little is free

  std::uint64_t decoded_requests = requests / 2;
  std::uint64_t streams_of_method = connections / 8;

  // ---- Caps of the ports

  std::uint64_t connection_overshoot = limit / 32;  // into what is lent to paused clients
  // With more, anonymous clients could exhaust the port's limits on streams and on requests being received.
  std::uint64_t anonymous_clients = std::min(limit / 8, 512 * kMiB);
  std::uint64_t uploads = std::min(limit / 16, 128 * kMiB);
  std::uint64_t http_connections = limit / 4;
  std::uint64_t http_uploads = std::min(limit / 16, 256 * kMiB);
  std::uint64_t json_streams = std::min(limit / 16, 256 * kMiB);
  std::uint64_t monitor_connections = std::min(limit / 16, 256 * kMiB);
  std::uint64_t monitor_reserve = std::min(limit / 128, 8 * kMiB);

  // ---- Parts of what an account can have now, which shrinks as the data grows

  // Shares of the connections' account.
  static constexpr std::uint64_t GreedyHost(std::uint64_t bytes) { return bytes / 8 * 7; }
  static constexpr std::uint64_t HttpConnections(std::uint64_t bytes) { return bytes / 2; }
  static constexpr std::uint64_t AnonymousConnections(std::uint64_t bytes) { return bytes / 3; }
  // Shares of the requests' account. Uploads take turns well before requests are refused.
  static constexpr std::uint64_t JsonRequests(std::uint64_t bytes) { return bytes / 4; }
  static constexpr std::uint64_t UploadTurns(std::uint64_t bytes) { return bytes / 8; }
  // One connection's share of the space for incomplete requests. Interleaved uploads complete late.
  static constexpr std::uint64_t InterleavedUploads(std::uint64_t bytes) { return bytes / 8; }
  static constexpr std::uint64_t GrantedUploads(std::uint64_t bytes) {
    return std::min(bytes / 64, 4 * kMiB - 1);
  }
  // The shares of the requests' account for one decoded request and for all transactions. They may wait for the rest
  // for their responses.
  static constexpr std::uint64_t OneDecodedRequest(std::uint64_t bytes) { return bytes / 4 * 3; }
  static constexpr std::uint64_t DecodedTransactions(std::uint64_t bytes) { return bytes / 4; }
  // The share of all watches for calls that wait, such as Lock. The rest is left to clients' own watches.
  static constexpr std::uint64_t WatchesOfWaiters(std::uint64_t count) { return count - count / 8; }
  // Shares of the events' account.
  static constexpr std::uint64_t UnreadEvents(std::uint64_t bytes) { return bytes / 2; }

  // ---- The part of `program` for the heap that no account counts, such as SQLite's. More is a shortfall.

  std::uint64_t uncounted_heap = std::max(limit / 32 * 3, 24 * kMiB);

  // ---- The allocator returns free pages at once from the first resident size on, until it is below the second.

  std::uint64_t purge_above = limit / 8 * 6;
  std::uint64_t purge_until = limit / 8 * 5;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_BUDGET_H_
